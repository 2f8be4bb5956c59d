//! Domains in programs: arguments, variables and results meet the rules of their domains.
//!
//! Values have the base type throughout, so each place that takes one checks it.

use sql_types::value::data_type::{oid, relation_of_rows};
use sql_types::value::datum::Datum;

use crate::catalog::{Catalog, Routine};
use crate::context::Context;
use crate::functions::domain::DomainRules;
use crate::outcome::Result;

pub(super) fn check(domain: Option<u32>, value: &Datum, context: &mut Context) -> Result<()> {
    match domain {
        Some(domain) => DomainRules::of(context, domain)?.check(value, context),
        None => Ok(()),
    }
}

pub(super) fn check_fields(row: &Datum, context: &mut Context) -> Result<()> {
    let Datum::Record(record) = row else { return Ok(()) };
    let mut fields = record.fields.iter().zip(&record.values);
    fields.try_for_each(|((_, kind), value)| check(kind.domain(), value, context))
}

pub(super) fn check_arguments(
    routine: &Routine,
    arguments: &[Datum],
    context: &mut Context,
) -> Result<()> {
    routine.inputs().zip(arguments).try_for_each(|(one, value)| check(one.domain, value, context))
}

/// Checks what a function returns: a value, or all rows of a set.
pub(super) fn check_result(routine: &Routine, result: &Datum, context: &mut Context) -> Result<()> {
    let rows = match result {
        Datum::Array(rows) if routine.returns_set => &rows.values[..],
        value => std::slice::from_ref(value),
    };
    if let Some(domain) = routine.domain {
        let rules = DomainRules::of(context, domain)?;
        rows.iter().try_for_each(|row| rules.check(row, context))?;
    }
    for (position, domain) in of_fields(routine, &context.known_catalog) {
        let rules = DomainRules::of(context, domain)?;
        for row in rows {
            if let Datum::Record(record) = row
                && let Some(value) = record.values.get(position)
            {
                rules.check(value, context)?;
            }
        }
    }
    Ok(())
}

/// The positions and domains of those fields of a function's result that have one.
pub(super) fn of_fields(routine: &Routine, catalog: &Catalog) -> Vec<(usize, u32)> {
    let known = |(position, domain): (usize, Option<u32>)| Some((position, domain?));
    if routine.result.oid == oid::RECORD {
        return routine.outputs().map(|one| one.domain).enumerate().filter_map(known).collect();
    }
    let relation = relation_of_rows(routine.result.oid).and_then(|oid| catalog.relation(oid));
    let columns = relation.into_iter().flat_map(|relation| relation.live_columns());
    columns.map(|(_, column)| column.domain).enumerate().filter_map(known).collect()
}
