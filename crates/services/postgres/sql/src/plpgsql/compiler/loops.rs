//! Loops.

use sql_syntax::lexer::TokenKind;
use sql_types::error::state;
use sql_types::value::data_type::DataType;

use super::{Around, Compiler};
use crate::outcome::{Result, refuse};
use crate::plpgsql::code::{Destination, Instruction, Target};

impl Compiler<'_> {
    pub(super) fn starts_loop(&self) -> bool {
        ["loop", "while", "for", "foreach"].iter().any(|word| self.is_next(word))
    }

    pub(super) fn a_loop(&mut self, label: Option<String>) -> Result<()> {
        let visible = self.names.len();
        let outside = self.heights;
        let mut exits = Vec::new();
        let next = if self.take("loop") {
            self.code.len()
        } else if self.take("while") {
            let next = self.code.len();
            exits.push(self.unless(&["loop"])?);
            self.expect("loop")?;
            next
        } else {
            let is_array = self.is_next("foreach");
            self.at += 1;
            let into = match is_array {
                true => self.elements()?,
                false => self.rows_or_range(label.as_deref().unwrap_or_default())?,
            };
            self.expect("loop")?;
            self.heights.loops += 1;
            let next = self.code.len();
            self.code.push(Instruction::Next { into, end: usize::MAX });
            // The loop ends itself there.
            exits.push(next);
            next
        };
        let inside = self.heights;
        self.around.push(Around {
            label: label.clone(),
            is_loop: true,
            next,
            outside,
            inside,
            exits,
        });
        self.statements(&["end"])?;
        self.code.push(Instruction::Jump(next));
        self.expect("end")?;
        self.expect("loop")?;
        self.end_label(label.as_ref())?;
        self.heights = outside;
        let around = self.around.pop().expect("it was pushed above");
        self.land(&around.exits);
        self.names.truncate(visible);
        self.shared_names = None;
        Ok(())
    }

    /// `FOREACH x SLICE 1 IN ARRAY a`
    fn elements(&mut self) -> Result<Destination> {
        let mut targets = vec![self.variable()?];
        while self.take(",") {
            targets.push(self.variable()?);
        }
        let mut slice = 0;
        if self.take("slice") {
            let Some(digits) = self.take_kind(TokenKind::Number) else {
                return refuse(state::SYNTAX_ERROR, "SLICE takes a number of dimensions");
            };
            slice = digits.parse().unwrap_or(usize::MAX);
        }
        self.expect("in")?;
        self.expect("array")?;
        let array = self.sql_until(&["loop"])?;
        self.code.push(Instruction::Elements { array, slice });
        Ok(Destination { targets, strict: false })
    }

    /// `FOR i IN [REVERSE] 1..10 [BY 2]`, or `FOR row IN query`.
    fn rows_or_range(&mut self, label: &str) -> Result<Destination> {
        if let Some(row) = self.cursor_rows(label)? {
            return Ok(row);
        }
        let start = self.at;
        self.until(&["in"]);
        self.expect("in")?;
        let reverse = self.take("reverse");
        let after_in = self.at;
        self.until(&["..", "loop"]);
        let is_range = self.is_next("..");
        self.at = after_in;
        if !is_range {
            self.at = start;
            let mut targets = vec![self.variable()?];
            while self.take(",") {
                targets.push(self.variable()?);
            }
            self.expect("in")?;
            let source = self.source(&["loop"])?;
            self.code.push(Instruction::Rows { source, position: None });
            return Ok(Destination { targets, strict: false });
        }
        let from = self.sql_until(&[".."])?;
        self.expect("..")?;
        let to = self.sql_until(&["by", "loop"])?;
        let step = match self.take("by") {
            true => Some(self.sql_until(&["loop"])?),
            false => None,
        };
        self.code.push(Instruction::Range { from, to, step, reverse });
        let end = self.at;
        self.at = start;
        let name = self.name()?;
        self.at = end;
        let slot = self.declare(label, &name, DataType::INT4);
        Ok(Destination { targets: vec![Target::Variable(slot)], strict: false })
    }
}
