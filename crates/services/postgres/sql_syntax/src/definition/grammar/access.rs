//! GRANT, REVOKE, owners and policies.

use super::roles::{self, role};
use super::{cascade, ident_after, name_on_table, routine_kind, routines};
use crate::definition::{
    AccessChange, AccessStatement, Definition, Grant, Granted, GrantedKind, GuardedCommand,
    Membership, MembershipOptions, NamedPrivilege, ObjectRef, PolicyChange, PolicyClauses,
    RoleChange, RoleName, RoutineKind,
};
use crate::tree::{Ident, Name, Span};
use crate::{Parser, Result};

pub(super) fn statement(tag: &'static str, change: AccessChange) -> Definition {
    Definition::Access(Box::new(AccessStatement { tag, change }))
}

pub(super) fn owner(
    tag: &'static str,
    object: ObjectRef,
    if_exists: bool,
    owner: RoleName,
) -> Definition {
    statement(tag, AccessChange::Owner { object, if_exists, owner })
}

pub(super) fn owner_to(
    parser: &mut Parser<'_>,
    tag: &'static str,
    object: ObjectRef,
) -> Result<Definition> {
    parser.expect_all(&["owner", "to"])?;
    Ok(owner(tag, object, false, role(parser)?))
}

pub(super) fn reassign(parser: &mut Parser<'_>) -> Result<Definition> {
    parser.expect_all(&["reassign", "owned", "by"])?;
    let roles = parser.list(role)?;
    parser.expect("to")?;
    Ok(statement("REASSIGN OWNED", AccessChange::ReassignOwned { roles, to: role(parser)? }))
}

pub(super) fn grant(parser: &mut Parser<'_>) -> Result<Definition> {
    grant_on(parser, None)
}

pub(super) fn alter_default_privileges(parser: &mut Parser<'_>) -> Result<Definition> {
    parser.expect_all(&["default", "privileges"])?;
    let (mut roles, mut schemas) = (Vec::new(), Vec::new());
    loop {
        if parser.take_all(&["for", "role"]) || parser.take_all(&["for", "user"]) {
            roles = parser.list(role)?;
        } else if parser.take_all(&["in", "schema"]) {
            schemas = parser.list(plain_name)?;
        } else {
            return grant_on(parser, Some(Granted::Future { roles, schemas }));
        }
    }
}

fn grant_on(parser: &mut Parser<'_>, future: Option<Granted>) -> Result<Definition> {
    let revokes = parser.expect_any(&["grant", "revoke"])? == "revoke";
    let tag = if revokes { "REVOKE" } else { "GRANT" };
    let tag = if future.is_some() { "ALTER DEFAULT PRIVILEGES" } else { tag };
    let mut options = MembershipOptions::default();
    if revokes && parser.word_at(1) == "option" {
        *option(parser, &mut options)? = Some(false);
        parser.expect_all(&["option", "for"])?;
    }
    let privileges = parser.list(privilege)?;
    let objects = match future {
        Some(_) if parser.take_all(&["on", "large", "objects"]) => {
            Some((GrantedKind::Type, Granted::Other))
        }
        Some(future) => {
            parser.expect("on")?;
            Some((plural(parser)?, future))
        }
        None => parser.after("on", objects)?,
    };
    parser.expect(if revokes { "from" } else { "to" })?;
    let grantees = parser.list(|parser| {
        parser.take("group");
        role(parser)
    })?;
    let mut has_option = !revokes && parser.take("with");
    while has_option {
        let named = option(parser, &mut options)?;
        *named = Some(parser.expect_any(&["option", "true", "false"])? != "false");
        has_option = parser.take(",");
    }
    let grantor = parser.take_all(&["granted", "by"]).then(|| role(parser)).transpose()?;
    let cascade = revokes && cascade(parser);
    let Some((kind, objects)) = objects else {
        let roles = privileges.into_iter().map(|role| RoleName::Named(role.name)).collect();
        let membership = Membership { revokes, roles, members: grantees, options };
        let tag = if revokes { "REVOKE ROLE" } else { "GRANT ROLE" };
        return Ok(roles::statement(tag, RoleChange::Membership(membership)));
    };
    if options.inherit.or(options.set).is_some() {
        return Err(parser.error("42601", "INHERIT and SET are options of roles", Span::NONE));
    }
    let grant_option = options.admin == Some(!revokes);
    let grant =
        Grant { revokes, privileges, kind, objects, grantees, grant_option, grantor, cascade };
    Ok(statement(tag, AccessChange::Grant(grant)))
}

/// GRANT, ADMIN, INHERIT or SET. The grant option of a privilege counts as its admin option.
fn option<'a>(
    parser: &mut Parser<'_>,
    options: &'a mut MembershipOptions,
) -> Result<&'a mut Option<bool>> {
    Ok(match parser.expect_any(&["grant", "admin", "inherit", "set"])? {
        "inherit" => &mut options.inherit,
        "set" => &mut options.set,
        _ => &mut options.admin,
    })
}

fn plain_name(parser: &mut Parser<'_>) -> Result<String> {
    Ok(parser.ident()?.value)
}

fn privilege(parser: &mut Parser<'_>) -> Result<NamedPrivilege> {
    let name = match parser.take_any(&["all", "select", "references", "create"]) {
        Some(word) => word.to_owned(),
        None if parser.take_all(&["alter", "system"]) => "alter system".to_owned(),
        None => plain_name(parser)?,
    };
    if name == "all" {
        parser.take("privileges");
    }
    let columns = if parser.at("(") { parser.enclosed_list(plain_name)? } else { Vec::new() };
    Ok(NamedPrivilege { name, columns })
}

/// TABLES and its like.
fn plural(parser: &mut Parser<'_>) -> Result<GrantedKind> {
    const KINDS: [(&str, GrantedKind); 7] = [
        ("tables", GrantedKind::Table),
        ("sequences", GrantedKind::Sequence),
        ("functions", GrantedKind::Routine(RoutineKind::Function)),
        ("procedures", GrantedKind::Routine(RoutineKind::Procedure)),
        ("routines", GrantedKind::Routine(RoutineKind::Any)),
        ("schemas", GrantedKind::Schema),
        ("types", GrantedKind::Type),
    ];
    let found = KINDS.into_iter().find(|(word, _)| parser.take(word));
    found.map(|(_, kind)| kind).ok_or_else(|| parser.unexpected())
}

fn objects(parser: &mut Parser<'_>) -> Result<(GrantedKind, Granted)> {
    if parser.take("all") {
        let kind = plural(parser)?;
        parser.expect_all(&["in", "schema"])?;
        return Ok((kind, Granted::AllIn { schemas: parser.list(plain_name)? }));
    }
    // A table may be called `language` or `domain`.
    let word =
        if matches!(parser.word_at(1), "to" | "from" | "," | ".") { "" } else { parser.word() };
    if !word.is_empty()
        && let Some(kind) = routine_kind(parser)
    {
        let routines = parser.list(routines::signature)?.into_iter();
        let routines = routines.map(|routine| ObjectRef::Routine(kind, routine));
        return Ok((GrantedKind::Routine(kind), Granted::Named(routines.collect())));
    }
    let kind = match word {
        "language" | "tablespace" | "foreign" | "parameter" => {
            while !parser.at_end() && !matches!(parser.word(), "to" | "from") {
                parser.advance();
            }
            return Ok((GrantedKind::Type, Granted::Other));
        }
        "large" => {
            parser.expect_all(&["large", "object"])?;
            let objects = parser.list(|parser| parser.oid().map(ObjectRef::LargeObject))?;
            return Ok((GrantedKind::LargeObject, Granted::Named(objects)));
        }
        "sequence" => GrantedKind::Sequence,
        "schema" => GrantedKind::Schema,
        "type" | "domain" => GrantedKind::Type,
        "database" => GrantedKind::Database,
        _ => GrantedKind::Table,
    };
    if kind != GrantedKind::Table || word == "table" {
        parser.advance();
    }
    let objects = parser.list(match kind {
        GrantedKind::Schema => |parser| plain_name(parser).map(ObjectRef::Schema),
        GrantedKind::Database => |parser| plain_name(parser).map(ObjectRef::Database),
        GrantedKind::Type => |parser| parser.name().map(ObjectRef::Type),
        _ => |parser| parser.name().map(ObjectRef::Relation),
    })?;
    Ok((kind, Granted::Named(objects)))
}

pub(super) fn policy(
    tag: &'static str,
    name: Ident,
    table: Name,
    change: PolicyChange,
) -> Definition {
    statement(tag, AccessChange::Policy { name: name.value, table, change: Box::new(change) })
}

pub(super) fn create_policy(parser: &mut Parser<'_>) -> Result<Definition> {
    parser.expect("policy")?;
    let (name, table) = name_on_table(parser)?;
    let kind = parser.after("as", |parser| parser.expect_any(&["permissive", "restrictive"]))?;
    let words =
        |it: &mut Parser<'_>| it.expect_any(&["all", "select", "insert", "update", "delete"]);
    let command = match parser.after("for", words)? {
        Some("select") => GuardedCommand::Select,
        Some("insert") => GuardedCommand::Insert,
        Some("update") => GuardedCommand::Update,
        Some("delete") => GuardedCommand::Delete,
        _ => GuardedCommand::All,
    };
    let (is_permissive, clauses) = (kind != Some("restrictive"), policy_clauses(parser)?);
    let change = PolicyChange::Create { command, is_permissive, clauses };
    Ok(policy("CREATE POLICY", name, table, change))
}

pub(super) fn alter_policy(parser: &mut Parser<'_>) -> Result<Definition> {
    parser.expect("policy")?;
    let (name, table) = name_on_table(parser)?;
    let change = match ident_after(parser, &["rename", "to"])? {
        Some(to) => PolicyChange::Rename(to.value),
        None => PolicyChange::Alter(policy_clauses(parser)?),
    };
    Ok(policy("ALTER POLICY", name, table, change))
}

fn policy_clauses(parser: &mut Parser<'_>) -> Result<PolicyClauses> {
    let roles = parser.after("to", |parser| parser.list(role))?;
    let using = parser.after("using", |parser| parser.enclosed(Parser::expression))?;
    let check = parser.take_all(&["with", "check"]).then(|| parser.enclosed(Parser::expression));
    Ok(PolicyClauses { roles, using, check: check.transpose()? })
}
