//! GRANT, REVOKE and ALTER DEFAULT PRIVILEGES.

use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::{
    AccessChange, Membership, ObjectRef, Parsing, RoleChange, RoleName, RoutineKind, Tagged,
    expect_words, is_at_end, parse_name, parse_object, parse_role, parse_roles, take_cascade,
    take_words,
};
use crate::access::ObjectKind;

#[derive(Debug)]
pub(crate) struct Grant {
    pub(crate) revokes: bool,
    pub(crate) privileges: Vec<NamedPrivilege>,
    pub(crate) kind: ObjectKind,
    pub(crate) objects: Granted,
    pub(crate) grantees: Vec<RoleName>,
    /// The grant option is granted too, or revoked alone.
    pub(crate) grant_option: bool,
    pub(crate) grantor: Option<RoleName>,
    pub(crate) cascade: bool,
}

#[derive(Debug)]
pub(crate) struct NamedPrivilege {
    /// In lower case; may be `all`.
    pub(crate) name: String,
    /// Empty for the whole object.
    pub(crate) columns: Vec<String>,
}

#[derive(Debug)]
pub(crate) enum Granted {
    Named(Vec<ObjectRef>),
    AllIn {
        schemas: Vec<String>,
        routines: RoutineKind,
    },
    /// Those that these roles will create. No role means the current one, and no schema all.
    Future {
        roles: Vec<RoleName>,
        schemas: Vec<String>,
    },
    /// Languages, tablespaces and others on which no privileges are kept.
    Other,
}

const KINDS: [(&str, ObjectKind); 9] = [
    ("table", ObjectKind::Table),
    ("sequence", ObjectKind::Sequence),
    ("function", ObjectKind::Function),
    ("procedure", ObjectKind::Function),
    ("routine", ObjectKind::Function),
    ("schema", ObjectKind::Schema),
    ("type", ObjectKind::Type),
    ("domain", ObjectKind::Type),
    ("database", ObjectKind::Database),
];

pub(super) fn parse(parser: &mut Parser<'_>) -> Parsing<Option<Tagged>> {
    let is_default = take_words(parser, &["alter", "default", "privileges"]);
    let future = is_default.then(|| parse_creators(parser)).transpose()?;
    let revokes = take_words(parser, &["revoke"]);
    if !revokes && !take_words(parser, &["grant"]) {
        return if is_default { parser.expected("GRANT", parser.peek_token()) } else { Ok(None) };
    }
    let take_option = |parser: &mut Parser<'_>| {
        ["grant", "admin"].into_iter().any(|kind| match revokes {
            true => take_words(parser, &[kind, "option", "for"]),
            false => take_words(parser, &["with", kind, "option"]),
        })
    };
    let mut option = revokes && take_option(parser);
    let privileges = parser.parse_comma_separated(parse_privilege)?;
    let objects = match future {
        Some(future) => {
            expect_words(parser, &["on"])?;
            Some((parse_plural(parser)?.1, future))
        }
        None => take_words(parser, &["on"]).then(|| parse_objects(parser)).transpose()?,
    };
    expect_words(parser, &[if revokes { "from" } else { "to" }])?;
    let grantees = parse_roles(parser)?;
    option |= !revokes && take_option(parser);
    let grantor = take_words(parser, &["granted", "by"]).then(|| parse_role(parser)).transpose()?;
    let cascade = revokes && take_cascade(parser);
    let Some((kind, objects)) = objects else {
        let roles = privileges.into_iter().map(|role| RoleName::Named(role.name)).collect();
        let membership = Membership { revokes, roles, members: grantees, admin_option: option };
        let tag = if revokes { "REVOKE ROLE" } else { "GRANT ROLE" };
        return Ok(Some((tag, AccessChange::Role(RoleChange::Membership(membership)))));
    };
    let tag = match (is_default, revokes) {
        (true, _) => "ALTER DEFAULT PRIVILEGES",
        (false, true) => "REVOKE",
        (false, false) => "GRANT",
    };
    let grant_option = option;
    let grant =
        Grant { revokes, privileges, kind, objects, grantees, grant_option, grantor, cascade };
    Ok(Some((tag, AccessChange::Grant(grant))))
}

fn parse_creators(parser: &mut Parser<'_>) -> Parsing<Granted> {
    let (mut roles, mut schemas) = (Vec::new(), Vec::new());
    loop {
        if take_words(parser, &["for", "role"]) || take_words(parser, &["for", "user"]) {
            roles = parse_roles(parser)?;
        } else if take_words(parser, &["in", "schema"]) {
            schemas = parser.parse_comma_separated(parse_name)?;
        } else {
            return Ok(Granted::Future { roles, schemas });
        }
    }
}

fn parse_privilege(parser: &mut Parser<'_>) -> Parsing<NamedPrivilege> {
    let (name, mut columns) = (parse_name(parser)?, Vec::new());
    let _ = name == "all" && take_words(parser, &["privileges"]);
    if parser.consume_token(&Token::LParen) {
        columns = parser.parse_comma_separated(parse_name)?;
        parser.expect_token(&Token::RParen)?;
    }
    Ok(NamedPrivilege { name, columns })
}

/// TABLES and its like.
fn parse_plural(parser: &mut Parser<'_>) -> Parsing<(&'static str, ObjectKind)> {
    let mut kinds = KINDS.into_iter().filter(|(word, _)| !["domain", "database"].contains(word));
    let found = kinds.find(|(word, _)| take_words(parser, &[&format!("{word}s")]));
    found.map_or_else(|| parser.expected("a kind of objects", parser.peek_token()), Ok)
}

fn parse_objects(parser: &mut Parser<'_>) -> Parsing<(ObjectKind, Granted)> {
    if take_words(parser, &["all"]) {
        let (word, kind) = parse_plural(parser)?;
        expect_words(parser, &["in", "schema"])?;
        let routines = match word {
            "function" => RoutineKind::Function,
            "procedure" => RoutineKind::Procedure,
            _ => RoutineKind::Any,
        };
        let schemas = parser.parse_comma_separated(parse_name)?;
        return Ok((kind, Granted::AllIn { schemas, routines }));
    }
    let word = |parser: &Parser<'_>, at| parser.peek_nth_token(at).to_string().to_lowercase();
    // A table may be called `language` or `domain`.
    let has_kind = !["to", "from", ",", "."].contains(&word(parser, 1).as_str());
    let others = ["language", "tablespace", "foreign", "large", "parameter"];
    if has_kind && others.contains(&word(parser, 0).as_str()) {
        while !["to", "from"].contains(&word(parser, 0).as_str()) && !is_at_end(parser) {
            parser.next_token();
        }
        return Ok((ObjectKind::Type, Granted::Other));
    }
    let found = KINDS.into_iter().find(|(word, _)| has_kind && take_words(parser, &[word]));
    let (word, kind) = found.unwrap_or(KINDS[0]);
    Ok((kind, Granted::Named(parser.parse_comma_separated(|parser| parse_object(parser, word))?)))
}
