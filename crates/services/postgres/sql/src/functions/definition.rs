//! Functions that show the definitions of functions and triggers.

use sql_types::value::data_type::{DataType, display_name, oid::*};
use sql_types::value::datum::Datum;

use super::{Function, function};
use crate::catalog::definition::Form;
use crate::catalog::stored_calls::shown_calls;
use crate::catalog::stored_text::with_escaped_strings;
use crate::catalog::{Catalog, Relation, Routine, Trigger, procedures};
use crate::context::Context;
use crate::outcome::Result;

pub(super) static FUNCTIONS: &[Function] = &[
    function("pg_get_functiondef", &[OID], TEXT, |c, a, _| {
        shown(c, &a[0], |catalog, routine, _| Some(catalog.routine_definition(routine)))
    })
    .stable(),
    function("pg_get_function_arguments", &[OID], TEXT, |c, a, _| {
        match shown(c, &a[0], |catalog, one, path| Some(catalog.shown_arguments(one, true, path)))?
        {
            Datum::Null => Ok(own_arguments(&a[0])),
            found => Ok(found),
        }
    })
    .stable(),
    function("pg_get_function_identity_arguments", &[OID], TEXT, |c, a, _| {
        match shown(c, &a[0], |catalog, one, path| Some(catalog.shown_arguments(one, false, path)))?
        {
            Datum::Null => Ok(own_arguments(&a[0])),
            found => Ok(found),
        }
    })
    .stable(),
    function("pg_get_function_result", &[OID], TEXT, |c, a, _| {
        match shown(c, &a[0], |catalog, routine, path| catalog.shown_result(routine, path))? {
            Datum::Null => Ok(own_result(&a[0])),
            found => Ok(found),
        }
    })
    .stable(),
    // No body is parsed when it is stored.
    function("pg_get_function_sqlbody", &[OID], TEXT, |_, _, _| Ok(Datum::Null)).stable(),
    function("pg_function_is_visible", &[OID], BOOL, |c, a, _| {
        let (catalog, path) = (c.catalog()?, c.settings.search_path.clone());
        let Some(routine) = routine(&catalog, &a[0]) else { return Ok(Datum::Bool(true)) };
        let schema = catalog.schema_name(routine.schema);
        Ok(Datum::Bool(path.iter().any(|name| name == schema)))
    })
    .stable(),
    function("pg_get_triggerdef", &[OID], TEXT, |c, a, _| trigger(c, a)).stable(),
    function("pg_get_triggerdef", &[OID, BOOL], TEXT, |c, a, _| trigger(c, a)).stable(),
];

/// A definition with its strings as the session reads them.
pub(super) fn for_session(definition: String, context: &Context) -> Datum {
    Datum::text(match context.settings.get("standard_conforming_strings") {
        Some("off") => with_escaped_strings(&definition),
        _ => definition,
    })
}

fn number(value: &Datum) -> u32 {
    u32::try_from(value.as_int().unwrap_or(0)).unwrap_or(0)
}

fn routine<'a>(catalog: &'a Catalog, value: &Datum) -> Option<&'a Routine> {
    catalog.routines.get(&number(value)).map(|routine| &**routine)
}

/// Something about a function that a user has written; NULL for others.
fn shown(
    context: &mut Context,
    value: &Datum,
    show: impl FnOnce(&Catalog, &Routine, &[String]) -> Option<String>,
) -> Result<Datum> {
    let (catalog, path) = (context.catalog()?, context.settings.search_path.clone());
    let text = routine(&catalog, value).and_then(|routine| show(&catalog, routine, &path));
    Ok(text.map_or(Datum::Null, |text| for_session(text, context)))
}

/// The arguments of a function that is part of the server.
fn own_arguments(value: &Datum) -> Datum {
    let Some(procedure) = procedures::numbered(number(value)) else { return Datum::Null };
    let types = procedure.arguments.iter().map(|kind| display_name(DataType::plain(*kind)));
    Datum::text(types.collect::<Vec<_>>().join(", "))
}

fn own_result(value: &Datum) -> Datum {
    let Some(procedure) = procedures::numbered(number(value)) else { return Datum::Null };
    let set = if procedure.returns_set { "SETOF " } else { "" };
    Datum::text(format!("{set}{}", display_name(DataType::plain(procedure.result))))
}

fn trigger(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    let (catalog, path) = (context.catalog()?, context.settings.search_path.clone());
    let form = if arguments.get(1).is_some_and(Datum::is_true) { Form::Pretty } else { Form::Full };
    let oid = number(&arguments[0]);
    let all = catalog
        .relations
        .values()
        .flat_map(|table| table.triggers.iter().map(move |trigger| (&**table, trigger)));
    let mut found = all.filter(|(_, trigger): &(&Relation, &Trigger)| trigger.oid == oid);
    Ok(found.next().map_or(Datum::Null, |(table, trigger)| {
        let condition = trigger.condition.as_deref().map(|text| shown_calls(text, &catalog, &path));
        let trigger = Trigger { condition, ..trigger.clone() };
        for_session(catalog.trigger_definition(table, &trigger, form, &path), context)
    }))
}
