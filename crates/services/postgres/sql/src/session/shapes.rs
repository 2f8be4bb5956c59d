//! Shapes: statements that differ only in their literals share one plan.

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

impl Session {
    /// A portal for a query that has a shape.
    pub(super) fn shaped_portal(&mut self, text: String) -> Result<Portal, String> {
        if self.context.settings.get("standard_conforming_strings") == Some("off") {
            return Err(text);
        }
        let Some(shape) = parser::shape(&text) else { return Err(text) };
        let statement = match self.shapes.get(&shape.key) {
            Some(known) => known.clone(),
            None => {
                let text = Arc::from(shape.statement());
                let parsed = parser::parse(shape.statement()).ok();
                // Several statements have no shape.
                let parsed = parsed.filter(|all| all.len() == 1).and_then(|mut all| all.pop());
                let types = shape.literals.iter().map(declared).collect();
                let statement =
                    parsed.map(|parsed| Arc::new(Prepared::new(parsed.into(), types, text)));
                self.cached_bytes += parser::memory_for(&shape.key);
                if self.shapes.len() >= limits::CACHED_PLANS
                    || self.cached_bytes > limits::CACHED_BYTES
                {
                    self.shapes.clear();
                    self.plans.clear();
                    self.cached_bytes = 0;
                }
                self.shapes.insert(shape.key.clone(), statement.clone());
                statement
            }
        };
        match statement {
            Some(statement) => {
                let shaped = Shaped { key: shape.key, literals: shape.literals, text };
                Ok(Portal::plain(statement, Some(shaped)))
            }
            None => Err(text),
        }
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
                self.shapes.insert(shaped.key.clone(), None);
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
                portal.statement = Arc::new(Prepared::new(parsed, Vec::new(), text));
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
