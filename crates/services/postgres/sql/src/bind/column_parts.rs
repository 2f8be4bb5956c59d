//! Assignments to parts of a column: `set list[2] = 7`, `set list[2:3] = '{7,8}'`, and
//! `insert into t (list[1])`.

use sql_types::error::{Error, state};
use sql_types::functions::part::{WITH_PART, WITH_SLICE};
use sql_types::value::cast::Strictness;
use sql_types::value::data_type::{DataType, display_name, element_of, oid};
use sql_types::value::datum::Datum;
use sqlparser::ast::{AccessExpr, Expr as Ast};

use super::expression::is_slice;
use super::{Binder, Typed};
use crate::catalog::Column;
use crate::names;
use crate::outcome::{Result, refuse};
use crate::parser::{self, PART};
use crate::plan::Expr;

/// The column and its subscripts, if a name stands for a part: see [`crate::parser::PART`].
pub(super) fn written_part(name: &str) -> Result<Option<(String, Vec<AccessExpr>)>> {
    let Some(text) = name.strip_prefix(PART) else { return Ok(None) };
    match parser::parse_expression(text)? {
        Ast::CompoundFieldAccess { root, access_chain } => match *root {
            Ast::Identifier(column) => Ok(Some((names::folded(&column), access_chain))),
            other => Err(Error::unsupported(format!("Assignment to {other}")).into()),
        },
        other => Err(Error::unsupported(format!("Assignment to {other}")).into()),
    }
}

/// Whether an expression is a column with another part, so that more parts can be changed.
pub(super) fn changes_part(value: &Expr) -> bool {
    matches!(value, Expr::Call(call) if [WITH_PART, WITH_SLICE].contains(&call.function.name))
}

/// Where a value of INSERT goes.
pub(super) struct Goal {
    pub(super) column: usize,
    /// Subscripts, if it becomes a part of the column.
    pub(super) part: Vec<AccessExpr>,
}

impl Binder<'_> {
    /// A new value of a column, which may have got other parts already.
    pub(super) fn inserted(
        &mut self,
        goal: &Goal,
        column: &Column,
        before: &Expr,
        value: Typed,
    ) -> Result<Expr> {
        if goal.part.is_empty() {
            return self.assigned(value, column);
        }
        let whole = match changes_part(before) {
            true => before.clone(),
            false => Expr::Constant(Datum::Null),
        };
        let value = self.with_part(column, whole, &goal.part, value)?;
        self.assigned(value, column)
    }

    /// The value of a column with another part.
    pub(super) fn with_part(
        &mut self,
        column: &Column,
        whole: Expr,
        subscripts: &[AccessExpr],
        value: Typed,
    ) -> Result<Typed> {
        let kind = column.data_type;
        let is_slice = is_slice(subscripts);
        let part = match element_of(kind.oid) {
            Some(_) if is_slice => kind,
            Some(element) => DataType { oid: element, modifier: kind.modifier },
            None if kind.oid == oid::JSONB && !is_slice => DataType::plain(oid::JSONB),
            None if kind.oid == oid::JSONB => {
                return refuse(state::DATATYPE_MISMATCH, "jsonb subscript does not support slices");
            }
            None => {
                let kind = display_name(kind);
                let message = format!(
                    "cannot subscript type {kind} because it does not support subscripting"
                );
                return refuse(state::DATATYPE_MISMATCH, message);
            }
        };
        let expr = self.coerce(value, part, Strictness::Assignment)?;
        let mut arguments =
            vec![Typed { expr: whole, data_type: kind }, Typed { expr, data_type: part }];
        arguments.extend(self.bounds(subscripts)?);
        self.call(if is_slice { WITH_SLICE } else { WITH_PART }, arguments)
    }
}
