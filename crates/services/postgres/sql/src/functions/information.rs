//! Functions that tell about the session, the server and the catalog.

use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, oid::*, relation_of_rows};
use sql_types::value::datum::Datum;
use sql_types::value::text_form::input;

use super::definition::{
    constraint_definition, expression, index_definition, named_view_definition, partition_keys,
    view_definition,
};
use super::{Function, function};
use crate::activity::Activity;
use crate::bind::builtins;
use crate::catalog::PG_CATALOG;
use crate::catalog::definition;
use crate::catalog::extensions::installed;
use crate::catalog::operator_classes::{self, OperatorClass};
use crate::context::Context;
use crate::outcome::{Result, refuse};
use crate::outside::Reach;
use crate::plan::Signature;
use crate::settings::PostgresVersion::V15;
use crate::system_tables::ObjectNames;

pub(super) static FUNCTIONS: &[Function] = &[
    function("version", &[], TEXT, |c, _, _| {
        let (reported, own) = (c.version().text(), env!("CARGO_PKG_VERSION"));
        Ok(Datum::text(format!("PostgreSQL {reported} (Quorate {own})")))
    }),
    function("current_database", &[], NAME, |c, _, _| Ok(Datum::text(&c.database))).stable(),
    function("current_query", &[], TEXT, |c, _, _| Ok(Datum::Text(c.query_text.clone())))
        .volatile(),
    function("current_schema", &[], NAME, |c, _, _| {
        Ok(existing_schemas(c, false)?.first().map_or(Datum::Null, Datum::text))
    })
    .stable(),
    function("current_schemas", &[BOOL], 1003, |c, a, _| {
        Ok(Datum::array(
            NAME,
            existing_schemas(c, a[0].is_true())?.iter().map(Datum::text).collect(),
        ))
    })
    .stable(),
    function("pg_backend_pid", &[], INT4, |c, _, _| Ok(Datum::Int(i64::from(c.process_id))))
        .stable(),
    function("pg_typeof", &[ANY], REGTYPE, |_, _, s| Ok(Datum::Int(i64::from(s.arguments[0].oid))))
        .lenient(),
    function("current_setting", &[TEXT], TEXT, |c, a, _| setting(c, &a[0], false)).stable(),
    function("current_setting", &[TEXT, BOOL], TEXT, |c, a, _| setting(c, &a[0], a[1].is_true()))
        .stable(),
    function("set_config", &[TEXT, TEXT, BOOL], TEXT, |c, a, _| {
        if a[0].is_null() {
            return refuse(state::NULL_NOT_ALLOWED, "SET requires parameter name");
        }
        let value = (!a[1].is_null()).then(|| a[1].as_text().to_owned());
        c.set_within_statement(a[0].as_text().to_owned(), value, a[2].is_true())?;
        Ok(Datum::text(c.settings.get(a[0].as_text()).unwrap_or_default()))
    })
    .lenient()
    .volatile(),
    function("pg_table_is_visible", &[OID], BOOL, |c, a, _| {
        let (catalog, path) = (c.catalog()?, c.settings.search_path.clone());
        let found = catalog.relation_name(number(&a[0]));
        Ok(found.map_or(Datum::Null, |_| Datum::Bool(catalog.is_visible(number(&a[0]), &path))))
    })
    .stable(),
    function("pg_type_is_visible", &[OID], BOOL, |c, a, _| {
        let (catalog, kind) = (c.catalog()?, number(&a[0]));
        let is_visible = catalog.is_type_visible(kind, &c.settings.search_path);
        Ok(if catalog.is_type(kind) { Datum::Bool(is_visible) } else { Datum::Null })
    })
    .stable(),
    function("pg_opclass_is_visible", &[OID], BOOL, |c, a, _| {
        is_class_visible(c, |class| class.oid == number(&a[0]))
    })
    .stable(),
    function("pg_opfamily_is_visible", &[OID], BOOL, |c, a, _| {
        is_class_visible(c, |class| class.family == number(&a[0]))
    })
    .stable(),
    function("pg_operator_is_visible", &[OID], BOOL, |c, a, _| {
        let (catalog, operator) = (c.catalog()?, builtins::operator(number(&a[0])));
        let searched = catalog.searched_with_catalog(&c.settings.search_path);
        let schema = operator.and_then(|operator| operator.home.schema(&catalog));
        Ok(schema.map_or(Datum::Null, |schema| Datum::Bool(searched.contains(&schema))))
    })
    .stable(),
    function("pg_statistics_obj_is_visible", &[OID], BOOL, |_, _, _| Ok(Datum::Null)).stable(),
    function("pg_conversion_is_visible", &[OID], BOOL, |_, _, _| Ok(Datum::Null)).stable(),
    function("pg_collation_is_visible", &[OID], BOOL, |c, a, _| {
        let (catalog, path) = (c.catalog()?, &c.settings.search_path);
        let found = catalog.collation(number(&a[0]));
        Ok(found.map_or(Datum::Null, |one| Datum::Bool(catalog.is_collation_visible(one, path))))
    })
    .stable(),
    function("format_type", &[OID, INT4], TEXT, |c, a, _| {
        if a[0].is_null() {
            return Ok(Datum::Null);
        }
        let (catalog, path) = (c.catalog()?, c.settings.search_path.clone());
        Ok(Datum::text(match a[1].as_int().and_then(|modifier| i32::try_from(modifier).ok()) {
            _ if number(&a[0]) == 0 => "-".to_owned(),
            _ if !catalog.is_type(number(&a[0])) => "???".to_owned(),
            Some(modifier) => catalog.shown_type(DataType::new(number(&a[0]), modifier), &path),
            None => catalog.type_name(number(&a[0]), &path),
        }))
    })
    .lenient()
    .stable(),
    function("pg_get_expr", &[TEXT, OID], TEXT, |c, a, _| expression(c, a)).stable(),
    function("pg_get_expr", &[TEXT, OID, BOOL], TEXT, |c, a, _| expression(c, a)).stable(),
    function("pg_get_indexdef", &[OID], TEXT, |c, a, _| index_definition(c, a, 0)).stable(),
    function("pg_get_indexdef", &[OID, INT4, BOOL], TEXT, |c, a, _| {
        index_definition(c, a, a[1].as_int().unwrap_or(0))
    })
    .stable(),
    function("pg_get_constraintdef", &[OID], TEXT, |c, a, _| constraint_definition(c, a)).stable(),
    function("pg_get_constraintdef", &[OID, BOOL], TEXT, |c, a, _| constraint_definition(c, a))
        .stable(),
    function("pg_get_viewdef", &[OID], TEXT, |c, a, _| view_definition(c, a)).stable(),
    function("pg_get_viewdef", &[OID, BOOL], TEXT, |c, a, _| view_definition(c, a)).stable(),
    function("pg_get_viewdef", &[TEXT], TEXT, |c, a, _| named_view_definition(c, a)).stable(),
    function("pg_get_viewdef", &[TEXT, BOOL], TEXT, |c, a, _| named_view_definition(c, a)).stable(),
    function("pg_get_statisticsobjdef_columns", &[OID], TEXT, |_, _, _| Ok(Datum::Null)).stable(),
    function("pg_get_ruledef", &[OID, BOOL], TEXT, |_, _, _| Ok(Datum::Null)).stable(),
    function("pg_get_partkeydef", &[OID], TEXT, |c, a, _| partition_keys(c, a)).stable(),
    function("obj_description", &[OID], TEXT, |c, a, _| description(c, &a[0], 0)).stable(),
    function("obj_description", &[OID, NAME], TEXT, |c, a, _| description_in(c, a)).stable(),
    function("col_description", &[OID, INT4], TEXT, |c, a, _| {
        description(c, &a[0], a[1].as_int().unwrap_or(0))
    })
    .stable(),
    function("pg_encoding_to_char", &[INT4], NAME, |_, a, _| {
        Ok(Datum::text(if a[0].as_int() == Some(6) { "UTF8" } else { "" }))
    }),
    function("pg_char_to_encoding", &[NAME], INT4, |_, a, _| {
        Ok(Datum::Int(if a[0].as_text().eq_ignore_ascii_case("utf8") { 6 } else { -1 }))
    }),
    function("pg_is_in_recovery", &[], BOOL, |_, _, _| Ok(Datum::Bool(false))).stable(),
    function("pg_is_other_temp_schema", &[OID], BOOL, |_, _, _| Ok(Datum::Bool(false))).stable(),
    function("pg_my_temp_schema", &[], OID, |c, _, _| {
        let found = c.catalog()?.schema_named(crate::catalog::TEMPORARY_SCHEMA);
        Ok(Datum::Int(i64::from(found.unwrap_or(0))))
    })
    .stable(),
    function("pg_tablespace_location", &[OID], TEXT, |_, _, _| Ok(Datum::text(""))).stable(),
    function("pg_isolation_test_session_is_blocked", &[INT4, 1007], BOOL, |c, a, _| {
        Ok(Datum::Bool(!c.blocking_processes(a[0].as_int().unwrap_or(0))?.is_empty()))
    })
    .stable(),
    function("pg_cancel_backend", &[INT4], BOOL, |c, a, _| stop(c, &a[0], false)).volatile(),
    function("pg_terminate_backend", &[INT4], BOOL, |c, a, _| stop(c, &a[0], true)).volatile(),
    function("pg_terminate_backend", &[INT4, INT8], BOOL, |c, a, _| stop(c, &a[0], true))
        .volatile(),
    function("pg_trigger_depth", &[], INT4, |c, _, _| {
        Ok(Datum::Int(i64::try_from(c.programs.triggers()).unwrap_or(i64::MAX)))
    })
    .volatile(),
    function("gen_random_uuid", &[], UUID, random_uuid).volatile(),
    function("uuid_in", &[CSTRING], UUID, |c, a, s| {
        Ok(sql_types::value::text_form::input(a[0].as_text(), s.result, &c.forms())?)
    }),
    function("to_regclass", &[TEXT], REGCLASS, object_named).stable(),
    function("to_regtype", &[TEXT], REGTYPE, object_named).stable(),
    function("to_regoper", &[TEXT], REGOPER, object_named).stable(),
    function("to_regoperator", &[TEXT], REGOPERATOR, object_named).stable(),
    function("to_regcollation", &[TEXT], REGCOLLATION, object_named).stable(),
    function("to_regnamespace", &[TEXT], REGNAMESPACE, object_named).stable(),
    function("to_regproc", &[TEXT], REGPROC, object_named).stable(),
    function("to_regprocedure", &[TEXT], REGPROCEDURE, object_named).stable(),
    function("getdatabaseencoding", &[], NAME, |_, _, _| Ok(Datum::text("UTF8"))).stable(),
    function("pg_client_encoding", &[], NAME, |c, _, _| {
        setting(c, &Datum::text("client_encoding"), false)
    })
    .stable(),
    function("inet_client_addr", &[], INET, |c, _, s| match client(c) {
        Some(client) => Ok(input(&client.ip().to_string(), s.result, &c.forms())?),
        None => Ok(Datum::Null),
    })
    .stable(),
    function("inet_client_port", &[], INT4, |c, _, _| {
        Ok(client(c).map_or(Datum::Null, |client| Datum::Int(client.port().into())))
    })
    .stable(),
];

pub(super) fn random_uuid(context: &mut Context, _: &[Datum], _: &Signature) -> Result<Datum> {
    let mut bytes = context.secrets.draw();
    bytes[6] = bytes[6] & 0x0f | 0x40;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    Ok(Datum::Bytes(bytes.as_slice().into()))
}

fn stop(context: &mut Context, process: &Datum, ends_session: bool) -> Result<Datum> {
    context.refuse_lent_rights("Stopping a session", |_| {
        let message = "only the author of a function may stop sessions by it";
        Err(Error::new(state::INSUFFICIENT_PRIVILEGE, message))
    })?;
    context.begin_lasting_effect()?;
    let process = process.as_int().and_then(|id| i32::try_from(id).ok()).unwrap_or(0);
    let is_meant = |session: &Activity| session.process_id == process;
    let session = match context.outside.activity(Reach::All).into_iter().find(is_meant) {
        Some(session) => Some(session),
        None => context.cluster_activity()?.sessions.iter().find(|one| is_meant(one)).cloned(),
    };
    let principal = context.principal()?;
    let stop = |session: Activity| {
        let is_plain = !context.roles.principal(&session.user).attributes.superuser;
        let may_signal =
            principal.inherits(&session.user) || principal.inherits("pg_signal_backend");
        let may_stop = principal.attributes.superuser || (is_plain && may_signal);
        // The host checks only the login, which SET ROLE does not change.
        if !may_stop && !principal.permissions.manages_databases {
            let message = format!("permission denied to stop a session of \"{}\"", session.user);
            let hint = "This needs database:*, or pg_signal_backend if that user is no superuser.";
            return Err(Error::new(state::INSUFFICIENT_PRIVILEGE, message).hint(hint));
        }
        context.outside.stop(&session, ends_session, if may_stop { Reach::All } else { Reach::Own })
    };
    let is_there = session.map_or(Ok(false), stop)?;
    if !is_there {
        let message = format!("PID {process} is not a PostgreSQL server process");
        context.notice("WARNING", Error::new(state::WARNING, message));
    }
    Ok(Datum::Bool(is_there))
}

fn number(value: &Datum) -> u32 {
    u32::try_from(value.as_int().unwrap_or(0)).unwrap_or(0)
}

fn is_class_visible(
    context: &mut Context,
    is_meant: impl Fn(&OperatorClass) -> bool,
) -> Result<Datum> {
    let (catalog, path) = (context.catalog()?, &context.settings.search_path);
    let found = operator_classes::all().iter().find(|class| is_meant(class));
    let is_visible = |class: &OperatorClass| catalog.shown_class(class.name, path) == class.name;
    Ok(found.map_or(Datum::Null, |class| Datum::Bool(is_visible(class))))
}

fn existing_schemas(context: &mut Context, implicit: bool) -> Result<Vec<String>> {
    let catalog = context.catalog()?;
    let mut names: Vec<String> = context.usable_path()?.to_vec();
    names.retain(|name| catalog.schema_named(name).is_some());
    if implicit && !names.iter().any(|name| name == "pg_catalog") {
        names.insert(0, "pg_catalog".to_owned());
    }
    Ok(names)
}

fn setting(context: &Context, name: &Datum, missing_ok: bool) -> Result<Datum> {
    match context.shown_setting(name.as_text()) {
        Err(_) if missing_ok => Ok(Datum::Null),
        value => Ok(Datum::text(value?)),
    }
}

/// The second argument names the catalog. Only large objects have numbers of their own.
fn description_in(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    if arguments[1].as_text() != "pg_largeobject" {
        return description(context, &arguments[0], 0);
    }
    let object = arguments[0].as_int().and_then(|oid| u32::try_from(oid).ok()).unwrap_or(0);
    let found = crate::context::large_objects::comments(context, Some(object))?.pop();
    Ok(found.and_then(|mut row| row.pop()).unwrap_or(Datum::Null))
}

/// The comment on an object, or on one of its columns.
fn description(context: &mut Context, value: &Datum, column: i64) -> Result<Datum> {
    let catalog = context.catalog()?;
    let oid = relation_of_rows(number(value)).unwrap_or(number(value));
    let comment = match (catalog.relation(oid), usize::try_from(column)) {
        (Some(relation), Ok(0)) => relation.comment.clone(),
        (Some(relation), Ok(column)) => {
            relation.columns.get(column - 1).and_then(|column| column.comment.clone())
        }
        _ if catalog.enums.contains_key(&oid) => catalog.enums[&oid].comment.clone(),
        _ if catalog.domains.contains_key(&oid) => catalog.domains[&oid].comment.clone(),
        _ if catalog.collations.contains_key(&oid) => catalog.collations[&oid].comment.clone(),
        _ if let Some(found) = catalog.publications.get(&oid) => found.comment.clone(),
        _ if let Some(found) = catalog.search_configurations.get(&oid) => found.comment.clone(),
        _ if catalog.routines.contains_key(&oid) => {
            catalog.routines.get(&oid).and_then(|routine| routine.comment.clone())
        }
        _ if catalog.schemas.contains_key(&oid) && oid != PG_CATALOG => {
            catalog.schemas.get(&oid).and_then(|schema| schema.comment.clone())
        }
        _ => {
            let extension = installed(&catalog).find(|one| one.oid == oid);
            let of_extension = extension.and_then(|one| one.comment);
            of_extension
                .or_else(|| crate::system_tables::search::description(oid))
                .or_else(|| comment_within_table(&catalog, oid))
        }
    };
    Ok(comment.map_or(Datum::Null, Datum::text))
}

/// The comment on an index, constraint or trigger.
fn comment_within_table(catalog: &crate::catalog::Catalog, oid: u32) -> Option<String> {
    if let Some((_, index)) = catalog.index(oid) {
        return index.comment.clone();
    }
    catalog.relations.values().find_map(|table| {
        let keys = table.indexes.iter();
        let keys = keys.map(|key| (definition::constraint_oid(key), &key.constraint_comment));
        let constraints = table.constraints.iter().map(|one| (one.oid, &one.comment));
        let triggers = table.triggers.iter().map(|one| (one.oid, &one.comment));
        keys.chain(constraints).chain(triggers).find(|(own, _)| *own == oid)?.1.clone()
    })
}

/// As a cast to the type of the result, but NULL if the name finds nothing.
fn object_named(context: &mut Context, name: &[Datum], signature: &Signature) -> Result<Datum> {
    let (catalog, search_path) = (context.catalog()?, &context.settings.search_path);
    let names = ObjectNames { catalog: &catalog, search_path };
    let malformed = [state::SYNTAX_ERROR, state::INVALID_NAME, state::INVALID_TEXT];
    match names.find(name[0].as_text(), signature.result.oid) {
        Ok(found) => Ok(Datum::Int(found.into())),
        Err(error) if malformed.contains(&error.code) && context.version() == V15 => {
            Err(error.into())
        }
        Err(_) => Ok(Datum::Null),
    }
}

fn client(context: &Context) -> Option<std::net::SocketAddr> {
    context.activity().into_iter().find(|session| session.process_id == context.process_id)?.client
}
