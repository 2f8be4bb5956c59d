//! Shapes: statements that differ only in their literals share one plan.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use sql_types::error::Error;
use sql_types::value::cast::fits;
use sql_types::value::data_type::{DataType, is_integer, oid};
use sql_types::value::datum::Datum;
use sql_types::value::text_form::input;

use super::Session;
use super::portal::Portal;
use crate::command::Command;
use crate::limits;
use crate::outcome::{Fail, Result};
use crate::parser::{self, Literal};
use crate::session::prepared::Prepared;

/// A statement that stands for another one with literals.
pub(super) struct Shaped {
    key: String,
    literals: Vec<Literal>,
    /// As the client wrote it.
    text: String,
}

fn declared(literal: &Literal) -> DataType {
    DataType::plain(match literal {
        Literal::Integer(value) if fits(*value, oid::INT4) => oid::INT4,
        Literal::Integer(_) => oid::INT8,
        Literal::Numeric(_) => oid::NUMERIC,
        Literal::Text(_) => oid::UNKNOWN,
    })
}

fn hash(key: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(key)
}

impl Session {
    /// A portal for a query that has a shape.
    pub(super) fn shaped_portal(&mut self, text: String) -> Result<Portal, String> {
        let syntax = self.context.syntax();
        let Some(shape) = parser::shape(&text).filter(|_| !syntax.has_escapes) else {
            return Err(text);
        };
        if !self.unshaped.is_empty() && self.unshaped.contains(&hash(&shape.key)) {
            return Err(text);
        }
        let types = shape.literals.iter().map(declared).collect();
        match self.context.prepare(shape.statement(), types, syntax) {
            Ok(statement) if statement.command.as_of().is_none() => {
                let shaped = Shaped { key: shape.key, literals: shape.literals, text };
                Ok(Portal::plain(statement, Some(shaped)))
            }
            // Several statements have no shape. A query of the past needs its time before a plan.
            _ => {
                self.give_up_shape(&shape.key);
                Err(text)
            }
        }
    }

    fn give_up_shape(&mut self, key: &str) {
        if self.unshaped.len() >= limits::CACHED_PLANS {
            self.unshaped.clear();
        }
        self.unshaped.insert(hash(key));
    }

    /// Gives the statement its literals as parameters. One that cannot be planned this way is
    /// parsed as the client wrote it, now and later. Each run reads them again: a migration may
    /// have changed their types meanwhile.
    pub(super) fn bind_literals(&mut self, portal: &mut Portal) -> Result<()> {
        let Some(shaped) = &portal.shaped else { return Ok(()) };
        let types = match portal.statement.command.is_planned() {
            true => self.plan(&portal.statement).map(|plan| plan.parameters.clone()),
            false => Ok(Vec::new()),
        };
        let values = match types {
            Ok(types) => self.literal_values(&shaped.literals, &types),
            Err(Fail::Error(error)) => {
                self.give_up_shape(&shaped.key);
                Err(*error)
            }
            Err(pause) => return Err(pause),
        };
        match values {
            Ok(values) => portal.parameters = values,
            Err(_) => {
                let parsed = parser::parse(&shaped.text)?.pop();
                let parsed = parsed.map_or(Command::Empty, Command::from);
                let text = Arc::from(shaped.text.as_str());
                portal.statement = Prepared::new(parsed, Vec::new(), text);
                portal.shaped = None;
            }
        }
        Ok(())
    }

    fn literal_values(
        &self,
        literals: &[Literal],
        types: &[DataType],
    ) -> Result<Arc<[Datum]>, Error> {
        let value = |(literal, &data_type): (&Literal, &DataType)| match literal {
            Literal::Integer(value) if is_integer(data_type.oid) => Ok(Datum::Int(*value)),
            Literal::Integer(value) => input(&value.to_string(), data_type, &self.context.forms()),
            Literal::Numeric(text) | Literal::Text(text) => {
                input(text, data_type, &self.context.forms())
            }
        };
        literals.iter().zip(types).map(value).collect()
    }
}
