//! Assignments to parts of a column: `set list[2] = 7`, `set list[2:3] = '{7,8}'`,
//! `set address.city = 'Oslo'`, and `insert into t (list[1])`.

use sql_syntax::tree::{Step, TargetColumn};
use sql_types::error::state;
use sql_types::functions::part::{WITH_FIELD, WITH_PART, WITH_SLICE};
use sql_types::value::cast::Strictness;
use sql_types::value::data_type::{DataType, display_name, element_of, oid};
use sql_types::value::datum::Datum;

use super::target::Target;
use crate::bind::expression::{is_slice, is_subscript};
use crate::bind::operands::Operands;
use crate::bind::{Binder, Typed};
use crate::catalog::Column;
use crate::outcome::{Result, refuse};
use crate::plan::Expr;

/// The column, and the steps to its part. Unlike in PostgreSQL, `set t.a = 1` may name the table.
pub(in crate::bind) fn written_part<'a>(
    written: &'a TargetColumn,
    target: &Target,
) -> (&'a str, &'a [Step]) {
    match &written.steps[..] {
        [Step::Field(column)] if target.column(&written.name.value).is_err() => {
            (&column.value, &[])
        }
        steps => (&written.name.value, steps),
    }
}

/// Whether an expression is a column with another part, so that more parts can be changed.
pub(in crate::bind) fn changes_part(value: &Expr) -> bool {
    let names = [WITH_PART, WITH_SLICE, WITH_FIELD];
    match value {
        Expr::Let { body, .. } => changes_part(body),
        value => matches!(value, Expr::Call(call) if names.contains(&call.function.name)),
    }
}

/// Where a value of INSERT goes.
pub(in crate::bind) struct Goal {
    pub(in crate::bind) column: usize,
    /// Subscripts, if it becomes a part of the column.
    pub(in crate::bind) part: Vec<Step>,
}

impl Binder<'_> {
    /// A new value of a column, which may have got other parts already.
    pub(in crate::bind) fn inserted(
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
    pub(in crate::bind) fn with_part(
        &mut self,
        column: &Column,
        whole: Expr,
        subscripts: &[Step],
        value: Typed,
    ) -> Result<Typed> {
        self.with_path(
            &column.name,
            Typed { expr: whole, data_type: column.data_type },
            subscripts,
            value,
        )
    }

    /// A value with another part, to which fields and subscripts lead.
    fn with_path(
        &mut self,
        name: &str,
        whole: Typed,
        path: &[Step],
        value: Typed,
    ) -> Result<Typed> {
        let count = path.iter().take_while(|step| is_subscript(step)).count();
        match path.split_at(count) {
            ([], []) => Ok(value),
            ([], [Step::Field(field), rest @ ..]) => {
                self.with_field(name, whole, &field.value, rest, value)
            }
            ([], [_, ..]) => {
                let message = "row expansion via \"*\" is not supported here";
                refuse(state::FEATURE_NOT_SUPPORTED, message)
            }
            (subscripts, []) => {
                let bounds = self.bounds(subscripts)?;
                self.with_element(whole, is_slice(subscripts), bounds, value)
            }
            (subscripts, rest) => self.within_element(name, whole, subscripts, rest, value),
        }
    }

    /// `array[i].field`: the subscripts find the old element, and then place the new one.
    fn within_element(
        &mut self,
        name: &str,
        whole: Typed,
        subscripts: &[Step],
        rest: &[Step],
        value: Typed,
    ) -> Result<Typed> {
        let mut operands = Operands::default();
        let [whole, value] = [whole, value].map(|one| operands.share_inner(one));
        let bounds = self.bounds(subscripts)?.into_iter().map(|one| operands.share(one));
        let (bounds, is_slice): (Vec<Typed>, _) = (bounds.collect(), is_slice(subscripts));
        let arguments = std::iter::once(&whole).chain(&bounds).cloned().collect();
        let old = self.call(if is_slice { "slice" } else { "subscript" }, arguments)?;
        let new = self.with_path(name, old, rest, value)?;
        let changed = self.with_element(whole, is_slice, bounds, new)?;
        Ok(Typed { expr: operands.around(changed.expr), ..changed })
    }

    /// Each nested assignment to a column repeats the earlier ones, which counts as work.
    fn copy_of(&mut self, whole: &Typed) -> Result<Typed> {
        let mut size = 0;
        whole.expr.walk(0, &mut |_, _| size += 1);
        self.context.charge(size)?;
        Ok(whole.clone())
    }

    fn with_field(
        &mut self,
        name: &str,
        whole: Typed,
        field: &str,
        rest: &[Step],
        value: Typed,
    ) -> Result<Typed> {
        let catalog = self.catalog()?;
        let kind = catalog.shown_type(whole.data_type, &self.context.settings.search_path);
        let refused = format!("cannot assign to field \"{field}\" of column \"{name}\" because");
        let Some(fields) = catalog.row_fields(whole.data_type.oid) else {
            let message = format!("{refused} its type {kind} is not a composite type");
            return refuse(state::DATATYPE_MISMATCH, message);
        };
        let Some(position) = fields.iter().position(|(known, _)| known == field) else {
            let message = format!("{refused} there is no such column in data type {kind}");
            return refuse(state::UNDEFINED_COLUMN, message);
        };
        let data_type = fields[position].1;
        let old = Expr::Field(Box::new(self.copy_of(&whole)?.expr), position);
        let new = self.with_path(field, Typed { expr: old, data_type }, rest, value)?;
        let new = Typed { expr: self.coerce(new, data_type, Strictness::Assignment)?, data_type };
        let position = Typed::new(Expr::Constant(Datum::Int(position as i64)), oid::INT4);
        self.call(WITH_FIELD, vec![whole, new, position])
    }

    fn with_element(
        &mut self,
        whole: Typed,
        is_slice: bool,
        bounds: Vec<Typed>,
        value: Typed,
    ) -> Result<Typed> {
        let kind = whole.data_type;
        let part = match element_of(kind.oid) {
            Some(_) if is_slice => kind,
            Some(element) => DataType::new(element, kind.modifier),
            None if kind.oid == oid::JSONB && !is_slice => DataType::plain(oid::JSONB),
            None if kind.oid == oid::HSTORE && !is_slice => DataType::TEXT,
            None if kind.oid == oid::POINT && !is_slice => DataType::plain(oid::FLOAT8),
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
        let mut arguments = vec![whole, Typed { expr, data_type: part }];
        arguments.extend(bounds);
        self.call(if is_slice { WITH_SLICE } else { WITH_PART }, arguments)
    }
}
