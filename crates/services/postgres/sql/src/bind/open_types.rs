//! Open types: functions that take `anyelement`, `anyarray` or any number of arguments.

use std::sync::Arc;

use sql_types::error::state;
use sql_types::value::cast::{Strictness, strictness};
use sql_types::value::data_type::{DataType, array_of, element_of, oid};

use super::{Binder, Typed};
use crate::catalog::{Parameter, Routine};
use crate::outcome::{Result, refuse};
use crate::plan::Expr;

impl Routine {
    pub(crate) fn is_variadic(&self) -> bool {
        self.parameters.iter().any(|parameter| parameter.is_variadic)
    }

    pub(crate) fn is_open(&self) -> bool {
        self.inputs().any(|input| is_open(input.data_type.oid))
    }
}

pub(crate) fn is_open(kind: u32) -> bool {
    matches!(as_open(kind), oid::ANYELEMENT | oid::ANYARRAY)
}

/// `anycompatible` counts as `anyelement`, so its arguments must have one type.
pub(super) fn as_open(kind: u32) -> u32 {
    match kind {
        oid::ANYCOMPATIBLE => oid::ANYELEMENT,
        oid::ANYCOMPATIBLEARRAY => oid::ANYARRAY,
        other => other,
    }
}

impl Binder<'_> {
    /// The arguments as the function takes them: further ones become an array. `None` if they do
    /// not fit.
    pub(super) fn gathered<'n>(
        &mut self,
        routine: &Routine,
        values: &[Typed],
        names: &[Option<&'n str>],
    ) -> Option<(Vec<Typed>, Vec<Option<&'n str>>)> {
        let (mut values, mut names) = (values.to_vec(), names.to_vec());
        if !routine.is_variadic() {
            return Some((values, names));
        }
        let fixed = routine.inputs().count() - 1;
        if names.iter().any(Option::is_some) || values.len() <= fixed {
            return Some((values, names));
        }
        let rest = values.split_off(fixed);
        names.truncate(fixed + 1);
        let wanted = routine.inputs().last()?.data_type.oid;
        let element = match element_of(wanted) {
            Some(element) => DataType::plain(element),
            None => {
                let types: Vec<DataType> = rest.iter().map(|value| value.data_type).collect();
                Self::common_type(&types, "VARIADIC").ok()?
            }
        };
        let fits = |value: &Typed| {
            strictness(value.data_type.oid, element.oid) == Some(Strictness::Implicit)
        };
        if !rest.iter().all(fits) {
            return None;
        }
        let collation = self.derived(&rest).ok()?;
        let coerced = rest.into_iter().map(|one| self.coerce(one, element, Strictness::Implicit));
        let all = coerced.collect::<Result<Vec<Expr>>>().ok()?;
        let array = Expr::Array { element: element.oid, values: all };
        let data_type = DataType::plain(array_of(element.oid)?).collated(collation);
        values.push(Typed { expr: array, data_type });
        Some((values, names))
    }

    /// The function with the types that its arguments settle.
    pub(super) fn settled(
        &self,
        routine: &Arc<Routine>,
        given: &[Option<DataType>],
    ) -> Result<Arc<Routine>> {
        if !routine.is_open() {
            return Ok(routine.clone());
        }
        let mut element = None;
        for (input, given) in routine.inputs().zip(given) {
            let Some(given) = given.filter(|given| given.oid != oid::UNKNOWN) else { continue };
            let found = match as_open(input.data_type.oid) {
                oid::ANYELEMENT => given.oid,
                oid::ANYARRAY => element_of(given.oid).unwrap_or(given.oid),
                _ => continue,
            };
            if element.is_some_and(|known| known != found) {
                let message = "arguments declared \"anyelement\" are not all alike";
                return refuse(state::DATATYPE_MISMATCH, message);
            }
            element = Some(found);
        }
        let Some(element) = element else {
            let message = "could not determine polymorphic type because input has type unknown";
            return refuse(state::DATATYPE_MISMATCH, message);
        };
        let settle = |kind: DataType| match as_open(kind.oid) {
            oid::ANYELEMENT => DataType::plain(element),
            oid::ANYARRAY => DataType::plain(array_of(element).unwrap_or(oid::ANYARRAY)),
            _ => kind,
        };
        let mut settled = (**routine).clone();
        if routine.result.oid == oid::ANYELEMENT && routine.aggregation.is_none() {
            settled.domain = shared_domain(routine, given);
        }
        settled.result = settle(settled.result);
        let settle_one = |one: &mut Parameter| one.data_type = settle(one.data_type);
        settled.parameters.iter_mut().for_each(settle_one);
        settled.aggregation.iter_mut().for_each(|it| it.state = settle(it.state));
        settled.settled_for = element;
        Ok(Arc::new(settled))
    }
}

/// The domain that all arguments for `anyelement` have, if they have the same one.
fn shared_domain(routine: &Routine, given: &[Option<DataType>]) -> Option<u32> {
    let open = routine.inputs().zip(given).filter(|(input, _)| is_open(input.data_type.oid));
    let known = open.filter_map(|(input, given)| Some((input.data_type.oid, (*given)?)));
    let mut domains = known
        .filter(|(_, given)| given.oid != oid::UNKNOWN)
        .map(|(kind, given)| given.domain().filter(|_| kind == oid::ANYELEMENT));
    let first = domains.next()??;
    domains.all(|other| other == Some(first)).then_some(first)
}
