//! Appending: `a := a || x` and `a := array_append(a, x)` let the variable's array grow in place.

use std::sync::Arc;

use sql_types::functions::part::unshared;
use sql_types::value::array_text::check_bounds;
use sql_types::value::built::check_added;
use sql_types::value::data_type::{DataType, oid};
use sql_types::value::datum::Datum;
use sql_types::work::units;

use super::code::{Sql, Target};
use super::frame::{Frame, convert};
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::{Call, Expr};

impl Frame {
    /// Runs an assignment if it appends to its own target. Returns whether it does.
    pub(super) fn append(
        &mut self,
        target: &Target,
        value: &Sql,
        context: &mut Context,
    ) -> Result<bool> {
        let &Target::Variable(slot) = target else { return Ok(false) };
        let has_domain = self.program.slots[slot].domain.is_some();
        let (length, element) = match &self.values[slot] {
            Datum::Array(array) if array.dimensions.len() == 1 && !has_domain => {
                (array.values.len(), array.element)
            }
            _ => return Ok(false),
        };
        let Some(bound) = self.expression(value, context)? else { return Ok(false) };
        let typed = &bound.typed;
        let (from, to) = (typed.data_type, self.program.slots[slot].data_type);
        let Some(call) = appending_to(slot, &typed.expr).filter(|_| from.oid == to.oid) else {
            return Ok(false);
        };
        let other = self.compute(&call.arguments[1], bound.is_pure, context)?;
        let added = match &other {
            _ if call.function.arguments[1] == oid::ANYELEMENT => {
                Datum::array(element, vec![other.clone()])
            }
            other => other.clone(),
        };
        // Each time that it doubles, the whole array is checked against the limit of its size.
        let is_short = |more: usize| (length + more).leading_zeros() == length.leading_zeros();
        if let Datum::Array(more) = &added
            && more.dimensions.len() == 1
            && is_short(more.values.len())
        {
            self.extend(slot, added, from, context)?;
        } else {
            let arguments = [self.values[slot].clone(), other];
            context.charge(arguments.iter().map(units).sum())?;
            let whole = call.function.body.call(context, &arguments, &call.signature)?;
            self.assign(target, whole, from, context)?;
        }
        Ok(true)
    }

    /// Both arrays have one dimension.
    fn extend(
        &mut self,
        slot: usize,
        added: Datum,
        from: DataType,
        context: &mut Context,
    ) -> Result<()> {
        context.charge(1 + units(&added))?;
        let added = convert(added, from, self.program.slots[slot].data_type, context)?;
        let known = &mut Arc::make_mut(&mut self.values)[slot];
        if let (Datum::Array(array), Datum::Array(added)) = (known, added) {
            added.values.iter().try_for_each(|value| check_added(array, value, &context.work))?;
            let array = unshared(array, &mut context.for_call())?;
            let length = i32::try_from(array.values.len() + added.values.len()).unwrap_or(i32::MAX);
            check_bounds(&[(length, array.dimensions[0].1)])?;
            array.values.extend_from_slice(&added.values);
            array.dimensions[0].0 = length;
        }
        Ok(())
    }
}

/// The call, if it puts an element or an array behind the variable.
fn appending_to(slot: usize, expr: &Expr) -> Option<&Call> {
    let Expr::Call(call) = expr else { return None };
    let appends = matches!(call.function.name, "||" | "array_append" | "array_cat")
        && call.function.arguments[0] == oid::ANYARRAY
        && matches!(call.arguments[..], [Expr::Parameter(first), _] if first == slot);
    appends.then_some(call)
}
