//! Call stack: where each running program is, for the CONTEXT of errors and for `pg_context`.
//!
//! The lines have PostgreSQL's form, since tools and programs parse them. An error gets all lines
//! in the innermost program, because a handler may ask for them before the others have ended.

use std::sync::Arc;

use sql_types::error::Error;

use super::code::Program;
use crate::context::Context;
use crate::outcome::{Fail, Result};

/// Bytes of a statement that a line quotes. A deep recursion repeats them for each level.
const QUOTED_BYTES: usize = 16 << 10;

/// Where an instruction comes from.
#[derive(Clone, Copy, Debug)]
pub(super) enum Place {
    /// A line of PL/pgSQL, and the kind of its statement.
    Statement(usize, &'static str),
    /// The line of a variable with a first value.
    Declaration(usize),
}

/// How the line of a program tells where it is.
#[derive(Debug)]
pub(super) enum Places {
    /// By instruction.
    Lines(Vec<Option<Place>>),
    /// A function in SQL has one instruction for each statement.
    Statements,
    /// One that only computes a value has no line, since PostgreSQL inlines it.
    Omitted,
}

/// The SQL that an instruction runs.
#[derive(Clone, Debug)]
pub(super) struct Quote {
    /// Such as `SQL statement`.
    pub(super) kind: &'static str,
    pub(super) text: Arc<str>,
}

impl Quote {
    pub(super) const STATEMENT: &str = "SQL statement";
    pub(super) const EXPRESSION: &str = "SQL expression";
    pub(super) const ASSIGNMENT: &str = "PL/pgSQL assignment";
}

/// The innermost program is last.
#[derive(Default)]
pub(super) struct CallStack(Vec<Call>);

struct Call {
    program: Arc<Program>,
    /// The instruction that runs.
    at: Option<usize>,
    quote: Option<Quote>,
}

impl CallStack {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The innermost program goes on to an instruction, or has left its last one.
    pub(super) fn go_to(&mut self, at: Option<usize>) {
        if let Some(call) = self.0.last_mut() {
            (call.at, call.quote) = (at, None);
        }
    }

    /// One line for each program and each statement that they run, the innermost first.
    pub(super) fn lines(&self) -> String {
        let mut lines = Vec::new();
        for Call { program, at, quote } in self.0.iter().rev() {
            let name = &program.name;
            let places = match (&program.places, at) {
                (Places::Lines(places), _) => places,
                (Places::Statements, Some(at)) => {
                    lines.push(format!("SQL function \"{name}\" statement {}", at + 1));
                    continue;
                }
                _ => continue,
            };
            if let Some(Quote { kind, text }) = quote {
                let shown = &text[..text.floor_char_boundary(QUOTED_BYTES)];
                let rest = if shown.len() < text.len() { "..." } else { "" };
                lines.push(format!("{kind} \"{shown}{rest}\""));
            }
            let place = match at.and_then(|at| *places.get(at)?) {
                Some(Place::Statement(line, kind)) => format!(" line {line} at {kind}"),
                Some(Place::Declaration(line)) => {
                    format!(" line {line} during statement block local variable initialization")
                }
                None => String::new(),
            };
            lines.push(format!("PL/pgSQL function {name}{place}"));
        }
        lines.join("\n")
    }

    /// Adds the lines to an error or notice that has none yet.
    pub(super) fn trace(&self, error: &mut Error) {
        if std::mem::replace(&mut error.has_call_stack, true) {
            return;
        }
        let lines = error.context.take().into_iter().chain([self.lines()]);
        let lines: Vec<String> = lines.filter(|line| !line.is_empty()).collect();
        error.context = (!lines.is_empty()).then(|| lines.join("\n"));
        // They count in another text than the client's.
        (error.position, error.location) = (None, None);
    }
}

impl Context {
    /// Runs a program, with all that its entry and its result need.
    pub(super) fn running<T>(
        &mut self,
        program: Arc<Program>,
        inside: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.programs.calls.0.push(Call { program, at: None, quote: None });
        let mut result = inside(self);
        if let Err(Fail::Error(error)) = &mut result {
            self.programs.calls.trace(error);
        }
        self.programs.calls.0.pop();
        result
    }

    /// Runs SQL for the instruction at hand. The quote stays for an error.
    pub(super) fn quoting<T>(
        &mut self,
        quote: &Quote,
        inside: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let set = |context: &mut Self, quote| {
            if let Some(call) = context.programs.calls.0.last_mut() {
                call.quote = quote;
            }
        };
        set(self, Some(quote.clone()));
        let result = inside(self)?;
        set(self, None);
        Ok(result)
    }
}
