//! Variables: what the statements of a program can name besides columns.
//!
//! They are parameters of the plan, one for each slot of the program's variables.

use std::borrow::Cow;
use std::sync::Arc;

use sql_syntax::tree::{self as ast, ExprKind, Ident, Name, Step};
use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, oid, relation_of_rows};

use super::select::{expanded_record, is_expanded};
use super::{Binder, Typed};
pub(crate) use crate::catalog::Fields;
use crate::execute::RowSpool;
use crate::names;
use crate::outcome::{Result, refuse};
use crate::plan::{Expr, OutputColumn};

#[derive(Clone, Debug)]
pub(crate) struct Variable {
    /// The label of its block, or the name of the function; empty if there is none.
    pub(crate) block: Arc<str>,
    pub(crate) name: Arc<str>,
    pub(crate) slot: usize,
}

/// What a name means that both a column and a variable have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Preferred {
    Neither,
    Column,
    Variable,
}

/// A table that only a program's own statements see, such as the rows that a trigger follows.
#[derive(Clone, Debug)]
pub(crate) struct GivenTable {
    pub(crate) name: String,
    /// Under which its rows are kept while a statement runs.
    pub(crate) id: usize,
    pub(crate) columns: Vec<OutputColumn>,
    pub(crate) rows: Arc<RowSpool>,
}

#[derive(Clone, Debug)]
pub(crate) struct Variables {
    /// The innermost last.
    pub(crate) names: Arc<[Variable]>,
    /// By slot.
    pub(crate) types: Arc<[DataType]>,
    /// By slot: the fields of records whose type tells none.
    pub(crate) fields: Vec<Option<Fields>>,
    pub(crate) tables: Arc<[GivenTable]>,
    /// Slots of the arguments, for `$1`.
    pub(crate) arguments: Arc<[usize]>,
    pub(crate) preferred: Preferred,
}

/// A name that a variable has.
enum Found {
    Whole(usize),
    Field(usize, String),
}

impl Variables {
    fn find(&self, names: &[String]) -> Option<Found> {
        let is_record = |slot: usize| {
            let kind = self.types[slot].oid;
            kind == oid::RECORD || relation_of_rows(kind).is_some()
        };
        self.names.iter().rev().find_map(|variable| {
            let (block, name, slot) = (&*variable.block, &*variable.name, variable.slot);
            match names {
                [only] if name == only => Some(Found::Whole(slot)),
                [first, field] if name == first && is_record(slot) => {
                    Some(Found::Field(slot, field.clone()))
                }
                [first, second] if block == first && name == second => Some(Found::Whole(slot)),
                [first, second, field] if block == first && name == second && is_record(slot) => {
                    Some(Found::Field(slot, field.clone()))
                }
                _ => None,
            }
        })
    }

    fn name_of(&self, slot: usize) -> &str {
        let found = self.names.iter().rev().find(|variable| variable.slot == slot);
        found.map_or("", |variable| &variable.name)
    }
}

impl<'a> Binder<'a> {
    /// For a statement of a program.
    pub(crate) fn of_program(
        context: &'a mut crate::context::Context,
        variables: Arc<Variables>,
    ) -> Self {
        let parameters = variables.types.to_vec();
        Self { variables: Some(variables), ..Self::new(context, parameters) }
    }

    /// Views, defaults and the like see none.
    pub(super) fn visible_variables(&self) -> Option<&Arc<Variables>> {
        self.variables.as_ref().filter(|_| self.views == 0 && !self.is_kept)
    }

    pub(super) fn given_table(&self, name: &str) -> Option<&GivenTable> {
        self.visible_variables()?.tables.iter().find(|table| table.name == name)
    }

    /// The variable with this name, or the field of one.
    pub(super) fn variable(&mut self, names: &[String]) -> Result<Option<Typed>> {
        let Some(variables) = self.visible_variables().cloned() else { return Ok(None) };
        let (slot, field) = match variables.find(names) {
            None => return Ok(None),
            Some(Found::Whole(slot)) => return Ok(Some(whole(&variables, slot))),
            Some(Found::Field(slot, field)) => (slot, field),
        };
        let record = whole(&variables, slot);
        let name = variables.name_of(slot).to_owned();
        let Some(fields) = self.fields_of(&record)? else {
            let message = format!("record \"{name}\" is not assigned yet");
            return Err(Error::new(state::NOT_IN_PREREQUISITE_STATE, message)
                .detail("The tuple structure of a not-yet-assigned record is indeterminate.")
                .into());
        };
        let Some(position) = fields.iter().position(|(known, _)| *known == field) else {
            let message = format!("record \"{name}\" has no field \"{field}\"");
            return refuse(state::UNDEFINED_COLUMN, message);
        };
        let expr = Expr::Field(Box::new(record.expr), position);
        Ok(Some(Typed { expr, data_type: fields[position].1 }))
    }

    /// The record variable that `name.*` means, unless it means a table.
    pub(super) fn record_variable(&mut self, name: &Name) -> Result<Option<Typed>> {
        let parts = names::parts(name);
        let is_table = self.scopes.last().is_some_and(|scope| {
            scope.columns.iter().any(|column| column.table.as_ref() == parts.last())
        });
        if is_table || self.visible_variables().is_none() {
            return Ok(None);
        }
        self.variable(&parts)
    }

    /// Puts the fields of records in the place of `record.*` and `(record).*`.
    pub(super) fn expanded<'v>(&mut self, values: &'v [ast::Expr]) -> Result<Cow<'v, [ast::Expr]>> {
        if !values.iter().any(is_expanded) {
            return Ok(Cow::Borrowed(values));
        }
        let mut all = Vec::new();
        for value in values {
            if !is_expanded(value) {
                all.push(value.clone());
                continue;
            }
            let record = expanded_record(value).unwrap_or(Cow::Borrowed(value));
            let bound = self.expression(&record)?;
            let Some(fields) = self.fields_of(&bound)? else {
                return refuse(state::WRONG_OBJECT_TYPE, "type record is not composite");
            };
            all.extend(fields.iter().map(|(field, _)| field_of(&record, field)));
        }
        Ok(Cow::Owned(all))
    }

    /// Refuses a name that means a column and a variable. Returns whether the variable counts.
    pub(super) fn prefers_variable(&self, names: &[String]) -> Result<bool> {
        let Some(variables) = self.visible_variables() else { return Ok(false) };
        if variables.preferred == Preferred::Column || variables.find(names).is_none() {
            return Ok(false);
        }
        if variables.preferred == Preferred::Variable {
            return Ok(true);
        }
        let message = format!("column reference \"{}\" is ambiguous", names.join("."));
        Err(Error::new(state::AMBIGUOUS_COLUMN, message)
            .detail("It could refer to either a PL/pgSQL variable or a table column.")
            .into())
    }

    /// The argument that `$1` means in a function.
    pub(super) fn numbered_argument(&self, position: usize) -> Option<Typed> {
        let variables = self.visible_variables()?;
        Some(whole(variables, *variables.arguments.get(position)?))
    }

    /// The fields of a record; `None` for other values, and for records of which nothing is known.
    pub(crate) fn fields_of(&mut self, value: &Typed) -> Result<Option<Fields>> {
        if relation_of_rows(value.data_type.oid).is_some() {
            return Ok(self.catalog()?.row_fields(value.data_type.oid));
        }
        let column = |level: usize, column: usize| {
            self.scopes.iter().nth_back(level)?.columns.get(column)?.fields.clone()
        };
        Ok(match &value.expr {
            Expr::Column(position) => column(0, *position),
            Expr::Outer { level, column: position } => column(*level, *position),
            Expr::Set(set) => self.calls.sets.get(*set).and_then(super::expression::set_fields),
            Expr::Parameter(slot) => {
                self.variables.as_ref().and_then(|known| known.fields.get(*slot)?.clone())
            }
            other => super::expression::set_fields(other),
        })
    }
}

/// `t.field` for `t.*`, and `(record).field` for another record.
pub(super) fn field_of(record: &ast::Expr, field: &str) -> ast::Expr {
    let field = Ident::new(field);
    ast::Expr::from(match &record.kind {
        ExprKind::Star(Some(table)) => ExprKind::Column(Name([&table.0[..], &[field]].concat())),
        _ => ExprKind::Indirection { base: record.clone().into(), steps: vec![Step::Field(field)] },
    })
}

fn whole(variables: &Variables, slot: usize) -> Typed {
    Typed { expr: Expr::Parameter(slot), data_type: variables.types[slot] }
}
