//! Statements about roles, owners, privileges and policies.

mod grants;
mod policies;
mod roles;

use sqlparser::ast::ObjectName;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

pub(crate) use self::grants::{Grant, Granted};
pub(crate) use self::policies::{PolicyChange, PolicyClauses};
pub(crate) use self::roles::{Membership, RoleChange, RoleOptions};
use super::routine::{RoutineKind, Signature, expect_words, parse_signature, parse_text};
use super::utility::{Utility, take_words};
use crate::names::folded;

type Parsing<T> = Result<T, ParserError>;

#[derive(Debug)]
pub(crate) struct AccessStatement {
    pub(crate) tag: &'static str,
    pub(crate) change: AccessChange,
}

#[derive(Debug)]
pub(crate) enum AccessChange {
    Role(RoleChange),
    Grant(Grant),
    Owner { object: ObjectRef, if_exists: bool, owner: RoleName },
    ReassignOwned { roles: Vec<RoleName>, to: RoleName },
    DropOwned { roles: Vec<RoleName>, cascade: bool },
    Policy { name: String, table: ObjectName, change: Box<PolicyChange> },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RoleName {
    Named(String),
    Public,
    CurrentUser,
    SessionUser,
}

/// An object as a statement names it.
#[derive(Debug)]
pub(crate) enum ObjectRef {
    Relation(ObjectName),
    Routine(RoutineKind, Signature),
    Schema(String),
    Type(ObjectName),
    Collation(ObjectName),
    Database(String),
}

/// `None` leaves the statement to others.
pub(super) fn parse(parser: &mut Parser<'_>) -> Parsing<Option<Utility>> {
    for parse in [roles::parse, grants::parse, policies::parse, parse_ownership] {
        if let Some((tag, change)) = parse(parser)? {
            return Ok(Some(Utility::Access(Box::new(AccessStatement { tag, change }))));
        }
    }
    Ok(None)
}

/// A change and its command tag.
type Tagged = (&'static str, AccessChange);

fn parse_ownership(parser: &mut Parser<'_>) -> Parsing<Option<Tagged>> {
    if take_words(parser, &["reassign", "owned", "by"]) {
        let roles = parse_roles(parser)?;
        expect_words(parser, &["to"])?;
        let to = parse_role(parser)?;
        return Ok(Some(("REASSIGN OWNED", AccessChange::ReassignOwned { roles, to })));
    }
    if take_words(parser, &["drop", "owned", "by"]) {
        let (roles, cascade) = (parse_roles(parser)?, take_cascade(parser));
        return Ok(Some(("DROP OWNED", AccessChange::DropOwned { roles, cascade })));
    }
    if !take_words(parser, &["alter"]) {
        return Ok(None);
    }
    let found = parser.maybe_parse(parse_owner_change)?;
    if found.is_none() {
        parser.prev_token();
    }
    Ok(found)
}

/// What follows ALTER in `ALTER TABLE t OWNER TO ann`.
fn parse_owner_change(parser: &mut Parser<'_>) -> Parsing<Tagged> {
    const TAGS: [&str; 12] = [
        "ALTER TABLE",
        "ALTER VIEW",
        "ALTER MATERIALIZED VIEW",
        "ALTER SEQUENCE",
        "ALTER FUNCTION",
        "ALTER PROCEDURE",
        "ALTER ROUTINE",
        "ALTER SCHEMA",
        "ALTER TYPE",
        "ALTER DOMAIN",
        "ALTER COLLATION",
        "ALTER DATABASE",
    ];
    let words = |tag: &'static str| tag.split(' ').skip(1).collect::<Vec<_>>();
    let Some(tag) = TAGS.into_iter().find(|tag| take_words(parser, &words(tag))) else {
        return parser.expected("a kind of object", parser.peek_token());
    };
    let if_exists = take_words(parser, &["if", "exists"]);
    take_words(parser, &["only"]);
    let object = parse_object(parser, &words(tag)[0].to_lowercase())?;
    expect_words(parser, &["owner", "to"])?;
    let owner = parse_role(parser)?;
    if !is_at_end(parser) {
        return parser.expected("end of statement", parser.peek_token());
    }
    Ok((tag, AccessChange::Owner { object, if_exists, owner }))
}

fn parse_object(parser: &mut Parser<'_>, kind: &str) -> Parsing<ObjectRef> {
    Ok(match kind {
        "function" => ObjectRef::Routine(RoutineKind::Function, parse_signature(parser)?),
        "procedure" => ObjectRef::Routine(RoutineKind::Procedure, parse_signature(parser)?),
        "routine" => ObjectRef::Routine(RoutineKind::Any, parse_signature(parser)?),
        "schema" => ObjectRef::Schema(parse_name(parser)?),
        "database" => ObjectRef::Database(parse_name(parser)?),
        "collation" => ObjectRef::Collation(parser.parse_object_name(false)?),
        "type" | "domain" => ObjectRef::Type(parser.parse_object_name(false)?),
        _ => ObjectRef::Relation(parser.parse_object_name(false)?),
    })
}

fn parse_name(parser: &mut Parser<'_>) -> Parsing<String> {
    let next = parser.peek_token();
    match folded(&parser.parse_identifier()?) {
        name if name.is_empty() => parser.expected("a name", next),
        name => Ok(name),
    }
}

pub(super) fn parse_role(parser: &mut Parser<'_>) -> Parsing<RoleName> {
    take_words(parser, &["group"]);
    if take_words(parser, &["current_user"]) || take_words(parser, &["current_role"]) {
        return Ok(RoleName::CurrentUser);
    }
    if take_words(parser, &["session_user"]) {
        return Ok(RoleName::SessionUser);
    }
    let name = parse_name(parser)?;
    Ok(if name == "public" { RoleName::Public } else { RoleName::Named(name) })
}

fn parse_roles(parser: &mut Parser<'_>) -> Parsing<Vec<RoleName>> {
    parser.parse_comma_separated(parse_role)
}

/// A text or NULL.
fn parse_optional_text(parser: &mut Parser<'_>) -> Parsing<Option<String>> {
    if take_words(parser, &["null"]) { Ok(None) } else { parse_text(parser).map(Some) }
}

fn take_cascade(parser: &mut Parser<'_>) -> bool {
    !take_words(parser, &["restrict"]) && take_words(parser, &["cascade"])
}

fn is_at_end(parser: &Parser<'_>) -> bool {
    parser.peek_token_ref().token == Token::EOF
}
