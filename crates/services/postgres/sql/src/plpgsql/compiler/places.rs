//! Places: the line and statement that an instruction comes from, and the text of its SQL.

use std::ops::Range;

use sql_syntax::visit::{Flow, Node};

use super::Compiler;
use crate::bind::bare_value;
use crate::catalog::Routine;
use crate::command::Command;
use crate::plpgsql::call_stack::{Place, Places, Quote};
use crate::plpgsql::code::{Instruction, Source};

impl Compiler<'_> {
    pub(super) fn line_of(&self, token: usize) -> usize {
        let start = self.tokens.get(token).map_or(0, |token| token.span.start as usize);
        1 + self.line_ends.partition_point(|end| *end < start)
    }

    /// Gives a place to the instructions from this one on, except for those of inner statements.
    pub(super) fn place_from(&mut self, first: usize, place: Place) {
        self.places.resize(self.code.len(), None);
        self.places[first..].iter_mut().for_each(|own| *own = own.or(Some(place)));
    }

    /// The same for the statement that has just been compiled, which begins with this token.
    pub(super) fn place_statement(&mut self, first: usize, token: usize) {
        let kind = self.kind_of(&self.code[first..], token);
        self.place_from(first, Place::Statement(self.line_of(token), kind));
    }

    fn kind_of(&self, code: &[Instruction], token: usize) -> &'static str {
        match (self.tokens[token].word(), code) {
            ("if", _) => "IF",
            ("case", _) => "CASE",
            ("begin" | "declare", _) => "statement block",
            ("loop", _) => "LOOP",
            ("while", _) => "WHILE",
            ("foreach", _) => "FOREACH over array",
            ("for", [Instruction::Range { .. }, ..]) => "FOR with integer loop variable",
            ("for", [Instruction::Rows { source: Source::Computed { .. }, .. }, ..]) => {
                "FOR over EXECUTE statement"
            }
            ("for", _) if self.names_cursor(token + 3) => "FOR over cursor",
            ("for", _) => "FOR over SELECT rows",
            (_, [Instruction::Assign { .. }]) => "assignment",
            (_, [Instruction::ReturnNext(_)]) => "RETURN NEXT",
            (_, [Instruction::ReturnQuery(_)]) => "RETURN QUERY",
            (_, [Instruction::Diagnostics { stacked: true, .. }]) => "GET STACKED DIAGNOSTICS",
            (_, [Instruction::Diagnostics { .. }]) => "GET DIAGNOSTICS",
            (word, _) => {
                let named = WORDS.into_iter().find(|known| known.eq_ignore_ascii_case(word));
                named.unwrap_or("SQL statement")
            }
        }
    }

    pub(super) fn quote(&self, kind: &'static str, tokens: Range<usize>) -> Quote {
        Quote { kind, text: self.text[self.bytes_of(tokens)].into() }
    }

    /// A statement with blanks in the place of its INTO clause.
    pub(super) fn quote_without(&self, tokens: Range<usize>, into: Range<usize>) -> Quote {
        let (all, start) = (self.bytes_of(tokens.clone()), self.bytes_of(into.clone()).start);
        let end =
            if into.end < tokens.end { self.bytes_of(into.end..tokens.end).start } else { all.end };
        let (before, after) = (&self.text[all.start..start], &self.text[end..all.end]);
        let text = [before, &" ".repeat(end - start), after].concat();
        Quote { kind: Quote::STATEMENT, text: text.trim_end().into() }
    }

    fn bytes_of(&self, tokens: Range<usize>) -> Range<usize> {
        let tokens = &self.tokens[tokens];
        let ends = tokens.first().zip(tokens.last());
        ends.map_or(0..0, |(first, last)| first.span.start as usize..last.span.end as usize)
    }
}

pub(super) fn of_sql_function(routine: &Routine, code: &[Instruction]) -> Places {
    let [Instruction::ReturnRow(sql)] = code else { return Places::Statements };
    let Command::Query(query) = &sql.prepared.command else { return Places::Statements };
    let is_plain = bare_value(query).is_some_and(|value| {
        !Node::Expr(value).walk(&mut |node| match node {
            Node::Query(_) => Flow::Stop,
            _ => Flow::Descend,
        })
    });
    match is_plain && !routine.security_definer && routine.settings.is_empty() {
        true => Places::Omitted,
        false => Places::Statements,
    }
}

/// Statements that go by their first word.
const WORDS: [&str; 15] = [
    "ASSERT", "CALL", "CLOSE", "COMMIT", "CONTINUE", "DO", "EXECUTE", "EXIT", "FETCH", "MOVE",
    "OPEN", "PERFORM", "RAISE", "RETURN", "ROLLBACK",
];
