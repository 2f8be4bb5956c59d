//! Functions that show definitions: of functions, triggers, indexes, constraints and views.

use std::borrow::Cow;
use std::sync::Arc;

use sql_syntax::Parentheses;
use sql_syntax::tree::ExprKind;
use sql_types::functions::extensions::{armor, citext, fuzzy_match, hstore, unaccent};
use sql_types::identifier::quoted;
use sql_types::value::data_type::{DataType, oid::*};
use sql_types::value::datum::Datum;
use sql_types::value::text_form::input;
use sql_types::{cube, ltree, vector};

use super::{Function, cryptography, distance, function, trigram, uuid};
use crate::bind::builtins;
use crate::bind::definitions::{Shown, Site};
use crate::catalog::definition::{self, constraint_oid};
use crate::catalog::stored_text::{self, with_escaped_strings};
use crate::catalog::{Catalog, ConstraintKind, PUBLIC, Relation, Routine, Trigger};
use crate::context::Context;
use crate::outcome::Result;

pub(super) static FUNCTIONS: &[Function] = &[
    function("pg_get_functiondef", &[OID], TEXT, |c, a, _| {
        let body = standard_body(c, &a[0])?;
        // The rest of the text names all schemas.
        let own = std::mem::replace(&mut c.settings.search_path, Arc::from([]));
        let text = shown(c, &a[0], |catalog, routine, _| {
            let has_text = routine.aggregation.is_none() && routine.oid >= FIRST_USER;
            has_text.then(|| catalog.routine_definition(routine, body.as_deref()))
        });
        c.settings.search_path = own;
        text
    })
    .stable(),
    function("pg_get_function_arguments", &[OID], TEXT, |c, a, _| {
        shown(c, &a[0], |catalog, one, path| Some(catalog.shown_arguments(one, true, path)))
    })
    .stable(),
    function("pg_get_function_identity_arguments", &[OID], TEXT, |c, a, _| {
        shown(c, &a[0], |catalog, one, path| Some(catalog.shown_arguments(one, false, path)))
    })
    .stable(),
    function("pg_get_function_result", &[OID], TEXT, |c, a, _| {
        shown(c, &a[0], |catalog, routine, path| catalog.shown_result(routine, path))
    })
    .stable(),
    function("pg_get_function_arg_default", &[OID, INT4], TEXT, |c, a, _| {
        let place = (number(&a[1]) as usize).checked_sub(1);
        shown(c, &a[0], |_, routine, _| {
            Some(
                stored_text::without_callees(routine.parameters.get(place?)?.default.as_ref()?)
                    .to_owned(),
            )
        })
    })
    .stable(),
    function("pg_get_function_sqlbody", &[OID], TEXT, |c, a, _| {
        Ok(standard_body(c, &a[0])?.map_or(Datum::Null, Datum::text))
    })
    .stable(),
    function("pg_function_is_visible", &[OID], BOOL, |c, a, _| {
        let (catalog, path) = (c.catalog()?, c.settings.search_path.clone());
        let found = routine(&catalog, &a[0]);
        Ok(found.map_or(Datum::Null, |it| Datum::Bool(catalog.is_routine_visible(&it, &path))))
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

pub(super) fn number(value: &Datum) -> u32 {
    u32::try_from(value.as_int().unwrap_or(0)).unwrap_or(0)
}

fn routine<'a>(catalog: &'a Catalog, value: &Datum) -> Option<Cow<'a, Routine>> {
    let stored = catalog.routines.get(&number(value)).map(|routine| Cow::Borrowed(&**routine));
    stored.or_else(|| builtins::procedure(number(value))?.described(catalog).map(Cow::Owned))
}

/// Something about a function; NULL if there is none with this number.
fn shown(
    context: &mut Context,
    value: &Datum,
    show: impl FnOnce(&Catalog, &Routine, &[String]) -> Option<String>,
) -> Result<Datum> {
    let (catalog, path) = (context.catalog()?, context.settings.search_path.clone());
    let Some(mut routine) = routine(&catalog, value) else {
        return Ok(Datum::Null);
    };
    if routine.oid >= FIRST_USER
        && routine.parameters.iter().any(|parameter| parameter.default.is_some())
    {
        let schema = routine.schema;
        for parameter in &mut routine.to_mut().parameters {
            if let Some(text) = &mut parameter.default {
                let site = Site::Default(parameter.data_type);
                *text = showing(context, None).expression(site, schema, text)?;
            }
        }
    }
    let text = show(&catalog, &routine, &path);
    Ok(text.map_or(Datum::Null, |text| for_session(text, context)))
}

/// `pretty` is the argument of that name.
fn showing<'a>(context: &'a mut Context, pretty: Option<&Datum>) -> Shown<'a> {
    let is_pretty = pretty.is_some_and(Datum::is_true);
    Shown { context, parentheses: if is_pretty { Parentheses::Pretty } else { Parentheses::Full } }
}

fn trigger(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    let (catalog, path) = (context.catalog()?, context.settings.search_path.clone());
    let tables = catalog.relations.values();
    let mut all = tables.flat_map(|table| table.triggers.iter().map(move |one| (table, one)));
    let Some((table, trigger)) = all.find(|(_, one)| one.oid == number(&arguments[0])) else {
        return Ok(Datum::Null);
    };
    let mut shown = showing(context, arguments.get(1));
    let condition = trigger.condition.as_deref();
    let condition = condition.map(|it| shown.expression(Site::Trigger(table), table.schema, it));
    let trigger = Trigger { condition: condition.transpose()?, ..trigger.clone() };
    let text = catalog.trigger_definition(table, &trigger, shown.parentheses, &path);
    Ok(for_session(text, context))
}

/// `pg_get_expr`. The system catalogs hold stored text where PostgreSQL has a tree.
pub(super) fn expression(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    let (catalog, text) = (context.catalog()?, arguments[0].as_text());
    let (site, schema) = match catalog.relation(number(&arguments[1])) {
        Some(table) => (site_in_table(table, text), table.schema),
        None => site_in_domain(&catalog, text),
    };
    let mut shown = showing(context, arguments.get(2));
    let parts = listed(text).into_iter().map(|one| shown.expression(site, schema, &one));
    let text = parts.collect::<Result<Vec<String>>>()?.join(", ");
    Ok(for_session(text, context))
}

fn site_in_table<'a>(table: &'a Relation, text: &str) -> Site<'a> {
    let has_text = |stored: &Option<String>| stored.as_deref() == Some(text);
    let mut policies = table.row_security.policies.iter();
    match table.columns.iter().find(|column| !column.generated && has_text(&column.default)) {
        Some(column) => Site::Default(column.data_type),
        None if policies.any(|one| has_text(&one.using) || has_text(&one.check)) => {
            Site::Policy(table)
        }
        None if table.triggers.iter().any(|one| has_text(&one.condition)) => Site::Trigger(table),
        None => Site::Row(table, DataType::plain(ANY)),
    }
}

fn standard_body(context: &mut Context, oid: &Datum) -> Result<Option<String>> {
    let catalog = context.catalog()?;
    let Some(routine) = routine(&catalog, oid) else { return Ok(None) };
    Shown { context, parentheses: sql_syntax::Parentheses::Full }.body(&routine)
}

fn site_in_domain(catalog: &Catalog, text: &str) -> (Site<'static>, u32) {
    for domain in catalog.domains.values() {
        if domain.checks.iter().any(|check| check.condition == text) {
            return (Site::Domain(domain.base), domain.schema);
        } else if domain.default.as_deref() == Some(text) {
            return (Site::Default(domain.base), domain.schema);
        }
    }
    (Site::Default(DataType::plain(ANY)), PUBLIC)
}

/// The expressions of an index or a partitioned table stand in one text, with commas between them.
fn listed(text: &str) -> Vec<String> {
    let row = text.contains(',').then(|| stored_text::expression(&format!("ROW({text})")));
    match row.and_then(std::result::Result::ok).map(|row| row.kind) {
        Some(ExprKind::Row { fields, .. }) if fields.len() > 1 => {
            fields.iter().map(ToString::to_string).collect()
        }
        _ => vec![text.to_owned()],
    }
}

/// `column` counts the keys from 1; 0 asks for the whole statement.
pub(super) fn index_definition(
    context: &mut Context,
    arguments: &[Datum],
    column: i64,
) -> Result<Datum> {
    let (catalog, path) = (context.catalog()?, context.settings.search_path.clone());
    let Some((table, index)) = catalog.index(number(&arguments[0])) else { return Ok(Datum::Null) };
    let mut shown = showing(context, arguments.get(2));
    let index = shown.index(table, index)?;
    let text = match usize::try_from(column).ok().and_then(|column| column.checked_sub(1)) {
        None => definition::index(&catalog, table, &index, &path, shown.parentheses),
        Some(at) if at < index.keys.len() => definition::index_key(table, &index.keys[at]),
        Some(at) => {
            let included = index.included.get(at - index.keys.len());
            included.map(|&column| quoted(&table.columns[column].name)).unwrap_or_default()
        }
    };
    Ok(for_session(text, context))
}

/// PARTITION BY, without these words.
pub(super) fn partition_keys(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    let catalog = context.catalog()?;
    let Some(table) = catalog.relation(number(&arguments[0])) else { return Ok(Datum::Null) };
    let Some(partitioning) = &table.partitioning else { return Ok(Datum::Null) };
    let keys = shown_partition_keys(context, table)?.join(", ");
    Ok(for_session(format!("{} ({keys})", partitioning.strategy.name()), context))
}

pub(super) fn shown_partition_keys(context: &mut Context, table: &Relation) -> Result<Vec<String>> {
    let keys = table.partitioning.iter().flat_map(|partitioning| &partitioning.keys);
    let shown = keys.map(|key| match &key.expression {
        Some(text) => showing(context, None).key(table, text),
        None => Ok(quoted(&table.columns[key.column.unwrap_or(0)].name)),
    });
    shown.collect()
}

pub(super) fn constraint_definition(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    let found = constraint(&mut showing(context, arguments.get(1)), number(&arguments[0]))?;
    Ok(found.map_or(Datum::Null, |text| for_session(text, context)))
}

/// Finds a constraint by its number, whether it is one of a table or stands for an index.
fn constraint(shown: &mut Shown<'_>, oid: u32) -> Result<Option<String>> {
    let (catalog, path) = (shown.context.catalog()?, shown.context.settings.search_path.clone());
    for domain in catalog.domains.values() {
        if let Some(check) = domain.checks.iter().find(|check| check.oid == oid) {
            let text = shown.expression(Site::Domain(domain.base), domain.schema, &check.condition);
            let validity = if check.not_valid { " NOT VALID" } else { "" };
            return Ok(Some(format!("CHECK ({}){validity}", text?)));
        }
    }
    for table in catalog.relations.values() {
        if let Some(index) = table.indexes.iter().find(|index| constraint_oid(index) == oid) {
            return Ok(Some(definition::key_constraint(table, &shown.index(table, index)?)));
        }
        let mut triggers = table.triggers.iter().filter_map(|trigger| trigger.constraint);
        if let Some(found) = triggers.find(|one| one.oid == oid).map(|one| one.deferral) {
            let deferral = definition::deferral(found.deferrable, found.deferred);
            return Ok(Some(format!("TRIGGER{deferral}")));
        }
        if let Some(mut found) = table.constraints.iter().find(|one| one.oid == oid).cloned() {
            if let ConstraintKind::Check(check) = &mut found.kind {
                check.condition = shown.over_row(table, &check.condition)?;
            }
            return Ok(Some(definition::table_constraint(&catalog, table, &found, &path)));
        }
    }
    Ok(None)
}

pub(super) fn named_view_definition(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    context.catalog()?;
    let relation = input(arguments[0].as_text(), DataType::plain(REGCLASS), &context.forms())?;
    view_definition(context, &[relation])
}

pub(super) fn view_definition(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    let catalog = context.catalog()?;
    let Some(view) = catalog.relation(number(&arguments[0])).filter(|it| it.query.is_some()) else {
        return Ok(Datum::Null);
    };
    let query = showing(context, None).view(view)?;
    Ok(for_session(format!(" {query};"), context))
}

/// The extension that brings a function or operator in PostgreSQL. Here all are built in.
pub(crate) fn extension_of(function: &Function) -> Option<&'static str> {
    fn holds<T>(list: &[sql_types::functions::Function<T>], function: &Function) -> bool {
        list.iter().any(|one| (one.name, one.arguments) == (function.name, function.arguments))
    }
    let is_cryptographic = || {
        holds(cryptography::FUNCTIONS, function) && !function.name.starts_with("sha")
            || holds(cryptography::openpgp::FUNCTIONS, function)
            || holds(armor::FUNCTIONS, function)
    };
    Some(match () {
        () if holds(uuid::FUNCTIONS, function) => "uuid-ossp",
        () if holds(trigram::FUNCTIONS, function) => "pg_trgm",
        () if holds(citext::FUNCTIONS, function) => "citext",
        () if holds(hstore::FUNCTIONS, function) => "hstore",
        () if holds(unaccent::FUNCTIONS, function) => "unaccent",
        () if holds(ltree::functions::FUNCTIONS, function) => "ltree",
        () if holds(fuzzy_match::FUNCTIONS, function) => "fuzzystrmatch",
        () if holds(cube::functions::FUNCTIONS, function) => "cube",
        () if holds(cube::earth::FUNCTIONS, function) => "earthdistance",
        () if is_cryptographic() => "pgcrypto",
        () if holds(vector::functions::FUNCTIONS.as_flattened(), function) => "vector",
        () if holds(distance::FUNCTIONS, function) => "btree_gist",
        () => return None,
    })
}
