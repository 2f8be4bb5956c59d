//! Cursors: declarations, OPEN, FETCH, MOVE, CLOSE, and loops over what they return.

use std::ops::Range;

use sql_syntax::lexer::Token;
use sql_syntax::tree::{ExprKind, Literal, Query};
use sql_types::value::data_type::{DataType, oid};

use super::Compiler;
use crate::bind::{Variable, position_variable};
use crate::command::Command;
use crate::outcome::Result;
use crate::plpgsql::code::{Destination, Instruction, Source, Step, Target};
use crate::session::prepared::Prepared;

/// A cursor whose query is declared with it.
pub(super) struct BoundCursor {
    slot: usize,
    parameters: Vec<Variable>,
    /// Its tokens.
    query: Range<usize>,
}

impl Compiler<'_> {
    /// `[NO SCROLL] CURSOR [(a int)] FOR query`, behind the name. False for other variables.
    pub(super) fn cursor(&mut self, label: &str, name: &str) -> Result<bool> {
        let start = self.at;
        let _ = self.take_words(&["no", "scroll"]) || self.take("scroll");
        if !self.take("cursor") {
            self.at = start;
            return Ok(false);
        }
        let mut parameters = Vec::new();
        if self.take("(") {
            let visible = self.names.len();
            loop {
                let name = self.name()?;
                let (kind, _) = self.data_type(&[",", ")"])?;
                self.declare(label, &name, kind);
                if !self.take(",") {
                    break;
                }
            }
            self.expect(")")?;
            parameters = self.names.split_off(visible);
            self.shared_names = None;
        }
        if !self.take("for") {
            self.expect("is")?;
        }
        let query = self.closed_until(&[";"])?;
        let slot = self.declare(label, name, DataType::plain(oid::REFCURSOR));
        // The variable holds the name of what it opens.
        let value = self.expression(ExprKind::Literal(Literal::String(name.to_owned())).into());
        self.code.push(Instruction::Assign { target: Target::Variable(slot), value });
        self.cursors.push(BoundCursor { slot, parameters, query });
        self.expect(";")?;
        Ok(true)
    }

    /// Whether a token is the name of a declared cursor.
    pub(super) fn names_cursor(&self, token: usize) -> bool {
        let name = self.tokens.get(token).map(|token| &*token.text);
        let found = self.names.iter().rev().find(|known| Some(&*known.name) == name);
        found.is_some_and(|found| self.bound_cursor(found.slot).is_some())
    }

    fn bound_cursor(&self, slot: usize) -> Option<usize> {
        self.cursors.iter().rposition(|cursor| cursor.slot == slot)
    }

    /// The query of a declared cursor, once its parameters have the values that follow.
    fn bound_query(&mut self, cursor: usize) -> Result<Source> {
        let parameters = self.cursors[cursor].parameters.clone();
        if !parameters.is_empty() {
            self.expect("(")?;
            for (place, parameter) in parameters.iter().enumerate() {
                if place > 0 {
                    self.expect(",")?;
                }
                // `name := value` names it.
                let mut slot = parameter.slot;
                if matches!(self.word(1), ":=" | "=>") {
                    let name = self.name()?;
                    self.at += 1;
                    let named = parameters.iter().find(|parameter| *parameter.name == *name);
                    slot = named.ok_or_else(|| self.unexpected())?.slot;
                }
                let value = self.sql_until(&[",", ")"])?;
                self.code.push(Instruction::Assign { target: Target::Variable(slot), value });
            }
            self.expect(")")?;
        }
        let query = self.cursors[cursor].query.clone();
        let visible = self.names.len();
        self.names.extend(parameters);
        self.shared_names = None;
        let query = self.statement(query);
        self.names.truncate(visible);
        self.shared_names = None;
        query.map(Source::Fixed)
    }

    fn cursor_variable(&mut self) -> Result<usize> {
        let target = self.variable()?;
        self.whole_variable(&target)
    }

    pub(super) fn open(&mut self) -> Result<()> {
        self.at += 1;
        let slot = self.cursor_variable()?;
        let _ = self.take_words(&["no", "scroll"]) || self.take("scroll");
        let source = match (self.take("for"), self.bound_cursor(slot)) {
            (true, _) => self.source(&[";"])?,
            (false, Some(cursor)) => self.bound_query(cursor)?,
            (false, None) => return Err(self.unexpected()),
        };
        self.code.push(Instruction::Open { slot, source: self.with_keys(source) });
        Ok(())
    }

    /// Has a query return the keys that WHERE CURRENT OF needs.
    fn with_keys(&self, mut source: Source) -> Source {
        if let Source::Fixed(sql) = &mut source
            && let Command::Query(query) = &sql.prepared.command
        {
            let query = Box::new(Query { is_cursor: true, ..Query::clone(query) });
            sql.prepared = Prepared::new(Command::Query(query), Vec::new(), self.text.clone());
        }
        source
    }

    pub(super) fn close(&mut self) -> Result<()> {
        self.at += 1;
        let slot = self.cursor_variable()?;
        self.code.push(Instruction::Close(slot));
        Ok(())
    }

    /// FETCH, or MOVE.
    pub(super) fn fetch(&mut self) -> Result<()> {
        let moves = self.is_next("move");
        self.at += 1;
        let step = self.fetch_step()?;
        let slot = self.cursor_variable()?;
        let into = match moves {
            true => None,
            false => {
                self.expect("into")?;
                Some(self.into()?)
            }
        };
        self.code.push(Instruction::Fetch { slot, step, into });
        Ok(())
    }

    fn fetch_step(&mut self) -> Result<Step> {
        let plain = [
            ("next", Step::Relative(None, 1)),
            ("prior", Step::Relative(None, -1)),
            ("first", Step::First),
            ("last", Step::Last),
        ];
        for (word, step) in plain {
            if self.take(word) {
                self.skip_from();
                return Ok(step);
            }
        }
        let counted = ["absolute", "relative", "forward", "backward"];
        let Some(word) = counted.into_iter().find(|word| self.is_next(word)) else {
            self.skip_from();
            return Ok(Step::Relative(None, 1));
        };
        self.at += 1;
        let sign = if word == "backward" { -1 } else { 1 };
        if self.skip_from() {
            return Ok(Step::Relative(None, sign));
        }
        if self.take("all") {
            self.skip_from();
            return Ok(if sign > 0 { Step::Last } else { Step::First });
        }
        let count = self.sql_until(&["from", "in"])?;
        self.skip_from();
        Ok(match word {
            "absolute" => Step::Absolute(count),
            _ => Step::Relative(Some(count), sign),
        })
    }

    fn skip_from(&mut self) -> bool {
        self.take("from") || self.take("in")
    }

    /// `FOR row IN cursor`, which declares the row. `None` if no cursor follows.
    pub(super) fn cursor_rows(&mut self, label: &str) -> Result<Option<Destination>> {
        let start = self.at;
        let name = self.name()?;
        let names_cursor =
            self.take("in") && self.is_name(0) && matches!(self.word(1), "(" | "loop");
        let cursor = self.tokens.get(self.at).filter(|_| names_cursor).and_then(|token| {
            let found = self.names.iter().rev().find(|known| *known.name == *token.text)?;
            self.bound_cursor(found.slot)
        });
        let Some(cursor) = cursor else {
            self.at = start;
            return Ok(None);
        };
        let variable = position_variable(&self.name()?);
        let mut source = self.bound_query(cursor)?;
        let is_current_of =
            |pair: &[Token<'_>; 2]| pair.each_ref().map(Token::word) == ["current", "of"];
        let mut position = None;
        if self.tokens.array_windows().any(is_current_of) {
            source = self.with_keys(source);
            position = Some(self.declare(label, &variable, DataType::plain(oid::BYTEA)));
        }
        self.code.push(Instruction::Rows { source, position });
        let slot = self.declare(label, &name, DataType::plain(oid::RECORD));
        Ok(Some(Destination { targets: vec![Target::Variable(slot)], strict: false }))
    }
}
