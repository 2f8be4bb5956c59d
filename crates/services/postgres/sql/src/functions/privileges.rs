//! Functions that tell about roles and privileges.

use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, oid::*};
use sql_types::value::datum::{Datum, Record};
use sql_types::value::text_form::input;
use sql_types::value::type_catalog::RoleNames;

use super::{Function, function};
use crate::access::acl_value;
use crate::access::{
    Access, Acl, AclItem, ObjectKind as Kind, PUBLIC_ROLE, Principal, Privileges, Securable,
    missing_role,
};
use crate::bind::column_of;
use crate::catalog::FIRST_STORAGE;
use crate::catalog::databases::Databases;
use crate::context::Context;
use crate::outcome::{Result, refuse};

const ACL_ITEMS: u32 = 1034;
/// The object and the privileges, for the current role.
const OWN: &[u32] = &[ANY, TEXT];
/// The same behind a role.
const OF_ROLE: &[u32] = &[ANY, ANY, TEXT];

/// The two forms of a function that asks for a privilege.
const fn inquiry(name: &'static str, body: super::SessionBody) -> [Function; 2] {
    [function(name, OWN, BOOL, body).stable(), function(name, OF_ROLE, BOOL, body).stable()]
}

pub(super) static INQUIRIES: &[[Function; 2]] = &[
    inquiry("has_table_privilege", |c, a, _| on_object(c, a, Kind::Table, REGCLASS)),
    inquiry("has_any_column_privilege", |c, a, _| on_object(c, a, Kind::Column, REGCLASS)),
    inquiry("has_sequence_privilege", |c, a, _| on_object(c, a, Kind::Sequence, REGCLASS)),
    inquiry("has_function_privilege", |c, a, _| on_object(c, a, Kind::Function, REGPROCEDURE)),
    inquiry("has_schema_privilege", |c, a, _| on_object(c, a, Kind::Schema, REGNAMESPACE)),
    inquiry("has_type_privilege", |c, a, _| on_object(c, a, Kind::Type, REGTYPE)),
    inquiry("has_database_privilege", |c, a, _| on_database(c, a)),
    inquiry("has_language_privilege", |c, a, _| on_fixed(c, a, "language", Kind::Type)),
    inquiry("has_tablespace_privilege", |c, a, _| on_fixed(c, a, "tablespace", Kind::Schema)),
    inquiry("pg_has_role", |c, a, _| on_role(c, a)),
];

pub(super) static FUNCTIONS: &[Function] = &[
    function("quorate.createrole_version", &[], INT4, |c, _, _| {
        Ok(Datum::Int(if c.needs_admin_option()? { 17 } else { 15 }))
    })
    .stable(),
    function("quorate.set_createrole_version", &[INT4], VOID, |c, a, _| set_createrole(c, a))
        .volatile(),
    function("current_user", &[], NAME, |c, _, _| Ok(Datum::text(&c.principal()?.name))).stable(),
    function("session_user", &[], NAME, |c, _, _| {
        c.principal().map(|_| Datum::text(&*c.settings.session_user))
    })
    .stable(),
    function("pg_get_userbyid", &[OID], NAME, |c, a, _| role_name(c, &a[0]).map(Datum::text))
        .stable(),
    function("to_regrole", &[TEXT], REGROLE, |c, a, _| {
        c.roles()?;
        Ok(input(a[0].as_text(), DataType::plain(REGROLE), &c.forms()).unwrap_or_default())
    })
    .stable(),
    function("shobj_description", &[OID, NAME], TEXT, |c, a, _| {
        let name = role_name(c, &a[0])?;
        let comment = c.roles()?.role(&name).comment.filter(|_| a[1].as_text() == "pg_authid");
        Ok(comment.map_or(Datum::Null, Datum::text))
    })
    .stable(),
    function("has_column_privilege", OF_ROLE, BOOL, |c, a, _| on_column(c, a)).stable(),
    function("has_column_privilege", &[ANY, ANY, ANY, TEXT], BOOL, |c, a, _| on_column(c, a))
        .stable(),
    function("row_security_active", &[ANY], BOOL, |c, a, _| {
        let (table, principal) = (oid_of(c, &a[0], REGCLASS)?, c.principal()?);
        Ok(Datum::Bool(
            c.catalog()?.relation(table).is_some_and(|it| principal.is_restricted_on(it)),
        ))
    })
    .stable(),
    function("acldefault", &[CHAR, OID], ACL_ITEMS, |c, a, _| {
        let kind = match a[0].as_text() {
            "r" => Kind::Table,
            "c" => Kind::Column,
            "s" => Kind::Sequence,
            "f" => Kind::Function,
            "n" => Kind::Schema,
            "T" | "l" => Kind::Type,
            "d" => Kind::Database,
            "L" => Kind::LargeObject,
            _ => return Ok(Datum::Null),
        };
        Ok(acl_value(Some(&Acl::initial(kind, &role_name(c, &a[1])?))))
    })
    .stable(),
    function("aclexplode", &[ACL_ITEMS], RECORD, |c, a, s| {
        let fields = super::record_fields("aclexplode", s).unwrap_or_default();
        exploded(c, &a[0], &fields)
    })
    .stable()
    .set(),
];

/// A role by its name or number.
fn role_name(context: &mut Context, role: &Datum) -> Result<String> {
    let (roles, catalog) = (context.roles()?, context.catalog()?);
    let Some(number) = role.as_int() else {
        return match role.as_text() {
            "public" => Ok(PUBLIC_ROLE.to_owned()),
            name if roles.exists(name) => Ok(name.to_owned()),
            name => Err(missing_role(name).into()),
        };
    };
    let oid = u32::try_from(number).unwrap_or(0);
    let left_behind = || catalog.named_roles().into_iter().find(|name| roles.oid(name) == oid);
    let name = roles.name_of_role(oid).or_else(|| left_behind().map(str::to_owned));
    Ok(name.unwrap_or_else(|| format!("unknown (OID={number})")))
}

/// The role that is asked about, and the `count` arguments behind it.
fn subject<'a>(
    context: &mut Context,
    all: &'a [Datum],
    count: usize,
) -> Result<(Arc<Principal>, &'a [Datum])> {
    if all.len() == count {
        return Ok((context.principal()?, all));
    }
    let name = role_name(context, &all[0])?;
    Ok((context.roles.principal(&name), &all[1..]))
}

/// The privileges on languages and tablespaces are PostgreSQL's initial ones, and cannot change.
fn on_fixed(context: &mut Context, all: &[Datum], noun: &str, kind: Kind) -> Result<Datum> {
    let (principal, rest) = subject(context, all, 2)?;
    let is_public = match (noun, rest[0].as_int(), rest[0].as_text()) {
        (_, Some(_), _) => noun == "language",
        ("language", _, "sql" | "plpgsql" | "c" | "internal") => true,
        ("tablespace", _, "pg_default" | "pg_global") => false,
        (_, _, name) => {
            return refuse(state::UNDEFINED_OBJECT, format!("{noun} \"{name}\" does not exist"));
        }
    };
    any_asked(rest, kind, |_, option| principal.attributes.superuser || (is_public && !option))
}

/// An object by its number, or by its name as a value of this type.
fn oid_of(context: &mut Context, object: &Datum, kind: u32) -> Result<u32> {
    let catalog = context.catalog()?;
    let number = match object.as_int() {
        Some(number) => Some(number),
        None if kind == REGNAMESPACE
            && let Some(oid) = catalog.schema_named(object.as_text()) =>
        {
            return Ok(oid);
        }
        None => input(object.as_text(), DataType::plain(kind), &context.forms())?.as_int(),
    };
    Ok(number.and_then(|number| u32::try_from(number).ok()).unwrap_or(0))
}

/// The words of the last argument, and whether each has WITH GRANT OPTION.
fn asked(arguments: &[Datum]) -> Vec<(String, bool)> {
    let list = arguments.last().map_or("", Datum::as_text).to_lowercase();
    let one = |name: &str| {
        let bare =
            name.strip_suffix(" with grant option").or(name.strip_suffix(" with admin option"));
        (bare.unwrap_or(name).to_owned(), bare.is_some())
    };
    list.split(',').map(str::trim).map(one).collect()
}

fn unrecognized<T>(name: &str) -> Result<T> {
    refuse(state::INVALID_PARAMETER_VALUE, format!("unrecognized privilege type: \"{name}\""))
}

fn any_asked(
    arguments: &[Datum],
    kind: Kind,
    has: impl Fn(Privileges, bool) -> bool,
) -> Result<Datum> {
    let mut has_one = false;
    for (name, option) in asked(arguments) {
        match Privileges::named(&name).filter(|one| kind.grantable().has_any(*one)) {
            Some(one) => has_one |= has(one, option),
            None => return unrecognized(&name),
        }
    }
    Ok(Datum::Bool(has_one))
}

fn may_grant(role: &Principal, one: Privileges, object: Securable<'_>, at: Option<usize>) -> bool {
    !role.best_grantor(one, object, at).1.is_empty()
}

/// For what is not in the catalog: part of the server, or gone.
fn on_builtin(role: &Principal, oid: u32, arguments: &[Datum], kind: Kind) -> Result<Datum> {
    let has = |one, option: bool| role.administers() || (!option && kind.reading().has_any(one));
    any_asked(arguments, kind, has).map(|has| if oid < FIRST_STORAGE { has } else { Datum::Null })
}

fn on_object(
    context: &mut Context,
    arguments: &[Datum],
    kind: Kind,
    name_type: u32,
) -> Result<Datum> {
    let (role, arguments) = subject(context, arguments, 2)?;
    let (oid, catalog) = (oid_of(context, &arguments[0], name_type)?, context.catalog()?);
    let found = match name_type {
        REGCLASS => catalog.relation_or_indexed(oid).map(|relation| relation.securable()),
        REGTYPE => catalog.securable_of_type(oid),
        _ => catalog.securable(oid),
    };
    let Some(mut object) = found else { return on_builtin(&role, oid, arguments, kind) };
    let of_rows = Access::owned_by(object.access.owner());
    if kind == Kind::Type && object.kind != kind {
        (object.kind, object.access) = (kind, &of_rows);
    }
    any_asked(arguments, kind, |one, option| match (option, kind) {
        (true, _) => may_grant(&role, one, object, None),
        (false, Kind::Column) => role.has_on_any_column(one, object),
        (false, _) => role.has(one, object),
    })
}

fn on_column(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    let (role, arguments) = subject(context, arguments, 3)?;
    let (oid, catalog) = (oid_of(context, &arguments[0], REGCLASS)?, context.catalog()?);
    let Some(table) = catalog.relation(oid) else {
        return on_builtin(&role, oid, arguments, Kind::Column);
    };
    let at = match arguments[1].as_int() {
        Some(number) => usize::try_from(number.saturating_sub(1)).unwrap_or(usize::MAX),
        None => column_of(table, arguments[1].as_text())?,
    };
    // System columns have negative numbers.
    let is_system = arguments[1].as_int().is_some_and(|number| number < 0);
    if !is_system && table.columns.get(at).is_none_or(|column| column.dropped) {
        return Ok(Datum::Null);
    }
    any_asked(arguments, Kind::Column, |one, option| match option {
        true => may_grant(&role, one, table.securable(), Some(at)),
        false => role.has_on_column(one, table, at),
    })
}

fn on_database(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    let (role, arguments) = subject(context, arguments, 2)?;
    let databases = Databases::load(context.transaction()?, sql_transactions::Check::Never)?;
    let name = match arguments[0].as_int() {
        Some(number) => databases.all().find(|(oid, _)| i64::from(*oid) == number).unzip().1,
        None => Some(arguments[0].as_text()),
    };
    let Some(name) = name else { return Ok(Datum::Null) };
    let roles = crate::ddl::access::roles_in(context, name)?;
    let role = roles.principal(&role.name);
    any_asked(arguments, Kind::Database, |one, option| match option {
        true => may_grant(&role, one, roles.database(), None),
        false if one == Privileges::CONNECT => role.may_connect(&roles),
        false => role.has(one, roles.database()),
    })
}

fn set_createrole(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    let Some(version @ (15 | 17)) = arguments[0].as_int() else {
        return refuse(state::INVALID_PARAMETER_VALUE, "the version must be 15 or 17");
    };
    crate::ddl::access::choose_createrole_rule(context, version == 17)?;
    Ok(Datum::text(""))
}

fn on_role(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    let (member, arguments) = subject(context, arguments, 2)?;
    let (role, roles) = (role_name(context, &arguments[0])?, context.roles()?);
    let mut has_one = false;
    for (name, option) in asked(arguments) {
        has_one |= match name.as_str() {
            "member" | "usage" | "set" if option => member.is_admin_of(&role, &roles),
            "member" => {
                member.is_member_of(&role)
                    || roles.reached(&member.name, |_, _| true).contains(&role)
                    || member.reaches(&roles, |one| one.administers.contains(&role))
            }
            "set" => member.is_member_of(&role),
            "usage" => member.inherits(&role),
            _ => return unrecognized(&name),
        };
    }
    Ok(Datum::Bool(has_one))
}

/// One record for each single privilege.
fn exploded(
    context: &mut Context,
    acl: &Datum,
    fields: &Arc<[(String, DataType)]>,
) -> Result<Datum> {
    let (roles, mut records) = (context.roles()?, Vec::new());
    for text in sql_types::functions::operator::elements(acl).iter().map(Datum::as_text) {
        context.charge(10)?;
        let invalid = || Error::new(state::INVALID_TEXT, format!("invalid aclitem: \"{text}\""));
        let item = AclItem::parse(text).ok_or_else(invalid)?;
        for one in item.privileges.each() {
            let mut values =
                [&item.grantor, &item.grantee].map(|it| Datum::Int(roles.oid(it).into())).to_vec();
            values.extend([Datum::text(one.name()), Datum::Bool(item.grantable.has_any(one))]);
            records.push(Datum::Record(Arc::new(Record { fields: fields.clone(), values })));
        }
    }
    Ok(Datum::array(RECORD, records))
}
