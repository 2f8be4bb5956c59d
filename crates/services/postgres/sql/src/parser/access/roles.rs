//! CREATE, ALTER and DROP ROLE.

use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::{
    AccessChange, Parsing, RoleName, Tagged, expect_words, is_at_end, parse_name,
    parse_optional_text, parse_role, parse_roles, parse_text, take_words,
};
use crate::access::Password;

#[derive(Debug)]
pub(crate) enum RoleChange {
    Create { name: String, options: RoleOptions },
    Alter { role: RoleName, options: RoleOptions },
    Rename { role: RoleName, to: String },
    Drop { roles: Vec<RoleName>, if_exists: bool },
    Comment { role: RoleName, comment: Option<String> },
    Membership(Membership),
}

/// `GRANT role TO member`, or its REVOKE.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Membership {
    pub(crate) revokes: bool,
    pub(crate) roles: Vec<RoleName>,
    pub(crate) members: Vec<RoleName>,
    /// The admin option is granted too, or revoked alone.
    pub(crate) admin_option: bool,
}

/// `None` where the statement says nothing.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct RoleOptions {
    pub(crate) superuser: Option<bool>,
    pub(crate) inherit: Option<bool>,
    pub(crate) create_role: Option<bool>,
    pub(crate) create_database: Option<bool>,
    pub(crate) login: Option<bool>,
    pub(crate) replication: Option<bool>,
    pub(crate) bypass_row_security: Option<bool>,
    /// Negative for none.
    pub(crate) connection_limit: Option<i32>,
    /// Empty for none.
    pub(crate) password: Option<Password>,
    pub(crate) valid_until: Option<String>,
    pub(crate) memberships: Vec<Membership>,
}

pub(super) fn parse(parser: &mut Parser<'_>) -> Parsing<Option<Tagged>> {
    let mut begins =
        |verb| ["role", "user", "group"].into_iter().find(|noun| take_words(parser, &[verb, noun]));
    let (tag, change) = if let Some(noun) = begins("create") {
        let name = parse_name(parser)?;
        let mut options = parse_options(parser, &RoleName::Named(name.clone()))?;
        options.login.get_or_insert(noun == "user");
        ("CREATE ROLE", RoleChange::Create { name, options })
    } else if begins("drop").is_some() {
        let if_exists = take_words(parser, &["if", "exists"]);
        ("DROP ROLE", RoleChange::Drop { roles: parse_roles(parser)?, if_exists })
    } else if begins("alter").is_some() {
        let Some(change) = parse_alter(parser)? else { return Ok(None) };
        ("ALTER ROLE", change)
    } else if take_words(parser, &["comment", "on", "role"]) {
        let role = parse_role(parser)?;
        expect_words(parser, &["is"])?;
        ("COMMENT", RoleChange::Comment { role, comment: parse_optional_text(parser)? })
    } else {
        return Ok(None);
    };
    Ok(Some((tag, AccessChange::Role(change))))
}

/// Leaves the statement to `parser::database` if it changes a setting.
fn parse_alter(parser: &mut Parser<'_>) -> Parsing<Option<RoleChange>> {
    let action = parser.peek_nth_token(1).to_string().to_lowercase();
    if ["set", "reset", "in"].contains(&action.as_str()) {
        (0..2).for_each(|_| parser.prev_token());
        return Ok(None);
    }
    let role = parse_role(parser)?;
    Ok(Some(if take_words(parser, &["rename", "to"]) {
        RoleChange::Rename { role, to: parse_name(parser)? }
    } else if take_words(parser, &["add", "user"]) || take_words(parser, &["drop", "user"]) {
        let (revokes, roles, members) = (action == "drop", vec![role], parse_roles(parser)?);
        RoleChange::Membership(Membership { revokes, roles, members, admin_option: false })
    } else {
        RoleChange::Alter { options: parse_options(parser, &role)?, role }
    }))
}

fn parse_options(parser: &mut Parser<'_>, role: &RoleName) -> Parsing<RoleOptions> {
    let mut options = RoleOptions::default();
    take_words(parser, &["with"]);
    while !is_at_end(parser) {
        let own = vec![role.clone()];
        let granted = |roles, members, admin_option| Membership {
            revokes: false,
            roles,
            members,
            admin_option,
        };
        if take_words(parser, &["password"]) || take_words(parser, &["encrypted", "password"]) {
            options.password = Some(Password(parse_optional_text(parser)?.unwrap_or_default()));
        } else if take_words(parser, &["connection", "limit"]) {
            options.connection_limit = Some(parse_limit(parser)?);
        } else if take_words(parser, &["valid", "until"]) {
            options.valid_until = Some(parse_text(parser)?);
        } else if take_words(parser, &["in", "role"]) || take_words(parser, &["in", "group"]) {
            options.memberships.push(granted(parse_roles(parser)?, own, false));
        } else if take_words(parser, &["role"]) || take_words(parser, &["user"]) {
            options.memberships.push(granted(own, parse_roles(parser)?, false));
        } else if take_words(parser, &["admin"]) {
            options.memberships.push(granted(own, parse_roles(parser)?, true));
        } else {
            parse_attribute(parser, &mut options)?;
        }
    }
    Ok(options)
}

/// LOGIN, NOLOGIN and their like.
fn parse_attribute(parser: &mut Parser<'_>, options: &mut RoleOptions) -> Parsing<()> {
    let token = parser.next_token();
    let word = token.to_string().to_lowercase();
    let attribute = match word.strip_prefix("no").unwrap_or(&word) {
        "superuser" => &mut options.superuser,
        "inherit" => &mut options.inherit,
        "createrole" => &mut options.create_role,
        "createdb" => &mut options.create_database,
        "login" => &mut options.login,
        "replication" => &mut options.replication,
        "bypassrls" => &mut options.bypass_row_security,
        _ => return parser.expected("an option of a role", token),
    };
    match attribute.replace(!word.starts_with("no")) {
        Some(_) => parser.expected("each option once", token),
        None => Ok(()),
    }
}

/// The number of CONNECTION LIMIT.
fn parse_limit(parser: &mut Parser<'_>) -> Parsing<i32> {
    let sign = if parser.consume_token(&Token::Minus) { "-" } else { "" };
    let token = parser.next_token();
    match format!("{sign}{token}").parse() {
        Ok(limit) if limit >= -1 => Ok(limit),
        _ => parser.expected("a connection limit", token),
    }
}
