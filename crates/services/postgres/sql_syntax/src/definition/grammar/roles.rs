//! CREATE and ALTER ROLE.

use super::{access, databases, ident_after, string_or_null};
use crate::definition::{
    AccessChange, DatabaseChange, Definition, Membership, MembershipOptions, RoleChange, RoleName,
    RoleOptions, Secret,
};
use crate::{Parser, Result};

pub(super) fn statement(tag: &'static str, change: RoleChange) -> Definition {
    access::statement(tag, AccessChange::Role(change))
}

pub(super) fn role(parser: &mut Parser<'_>) -> Result<RoleName> {
    Ok(match parser.take_any(&["session_user", "current_user", "current_role"]) {
        Some("session_user") => RoleName::SessionUser,
        Some(_) => RoleName::CurrentUser,
        None => match parser.non_reserved()?.value {
            name if name == "public" => RoleName::Public,
            name => RoleName::Named(name),
        },
    })
}

pub(super) fn create(parser: &mut Parser<'_>) -> Result<Definition> {
    let noun = parser.expect_any(&["role", "user", "group"])?;
    let name = parser.non_reserved()?.value;
    let mut options = options(parser, &RoleName::Named(name.clone()))?;
    options.login.get_or_insert(noun == "user");
    Ok(statement("CREATE ROLE", RoleChange::Create { name, options }))
}

pub(super) fn alter(parser: &mut Parser<'_>) -> Result<Definition> {
    parser.expect_any(&["role", "user", "group"])?;
    let role = match (!parser.take("all")).then(|| role(parser)).transpose()? {
        Some(role) if !matches!(parser.word(), "in" | "set" | "reset") => role,
        role => {
            let database = ident_after(parser, &["in", "database"])?.map(|name| name.value);
            let change = databases::setting(parser)?;
            return Ok(Definition::Database(DatabaseChange::Set { role, database, change }));
        }
    };
    let change = if parser.take_all(&["rename", "to"]) {
        RoleChange::Rename { role, to: parser.non_reserved()?.value }
    } else if let Some(verb) = parser.take_any(&["add", "drop"]) {
        parser.expect("user")?;
        let (revokes, roles, members) = (verb == "drop", vec![role], parser.list(self::role)?);
        let options = MembershipOptions::default();
        RoleChange::Membership(Membership { revokes, roles, members, options })
    } else {
        RoleChange::Alter { options: options(parser, &role)?, role }
    };
    Ok(statement("ALTER ROLE", change))
}

fn options(parser: &mut Parser<'_>, own: &RoleName) -> Result<RoleOptions> {
    let mut options = RoleOptions::default();
    let granted = |roles, members, is_admin: bool| {
        let options = MembershipOptions { admin: is_admin.then_some(true), ..Default::default() };
        Membership { revokes: false, roles, members, options }
    };
    parser.take("with");
    while !parser.at_end() {
        if parser.take("password") || parser.take_all(&["encrypted", "password"]) {
            options.password = Some(Secret(string_or_null(parser)?.unwrap_or_default()));
        } else if parser.at_all(&["unencrypted", "password"]) {
            return Err(parser.unsupported("UNENCRYPTED PASSWORD"));
        } else if parser.take_all(&["connection", "limit"]) {
            options.connection_limit = Some(connection_limit(parser)?);
        } else if parser.take_all(&["valid", "until"]) {
            options.valid_until = Some(parser.string()?);
        } else if parser.take_all(&["in", "role"]) || parser.take_all(&["in", "group"]) {
            options.memberships.push(granted(parser.list(role)?, vec![own.clone()], false));
        } else if let Some(word) = parser.take_any(&["role", "user", "admin"]) {
            let members = parser.list(role)?;
            options.memberships.push(granted(vec![own.clone()], members, word == "admin"));
        } else if parser.after("sysid", Parser::unsigned)?.is_none() {
            attribute(parser, &mut options)?;
        }
    }
    Ok(options)
}

/// LOGIN, NOLOGIN and their like.
fn attribute(parser: &mut Parser<'_>, options: &mut RoleOptions) -> Result<()> {
    let word = parser.word();
    let attribute = match word.strip_prefix("no").unwrap_or(word) {
        "superuser" => &mut options.superuser,
        "inherit" => &mut options.inherit,
        "createrole" => &mut options.create_role,
        "createdb" => &mut options.create_database,
        "login" => &mut options.login,
        "replication" => &mut options.replication,
        "bypassrls" => &mut options.bypass_row_security,
        _ => return Err(parser.unexpected()),
    };
    let span = parser.advance().span;
    match attribute.replace(!word.starts_with("no")) {
        Some(_) => Err(parser.error("42601", "conflicting or redundant options", span)),
        None => Ok(()),
    }
}

fn connection_limit(parser: &mut Parser<'_>) -> Result<i32> {
    let (span, limit) = (parser.peek().span, parser.integer()?);
    let valid = i32::try_from(limit).ok().filter(|limit| *limit >= -1);
    valid.ok_or_else(|| parser.error("22023", format!("invalid connection limit: {limit}"), span))
}
