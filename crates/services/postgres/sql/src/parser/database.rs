//! Statements about whole databases.

use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::LocaleOptions;
use super::access::{RoleName, parse_role};
use super::utility::{Utility, take_words};
use crate::names::{folded, parts};

#[derive(Debug)]
pub(crate) enum DatabaseChange {
    Create {
        name: String,
        options: DatabaseOptions,
    },
    Alter {
        name: String,
        options: DatabaseOptions,
    },
    Rename {
        name: String,
        to: String,
    },
    Drop {
        name: String,
        if_exists: bool,
    },
    /// What sessions begin with. `None` stands for all roles, databases or settings.
    Set {
        role: Option<RoleName>,
        database: Option<String>,
        name: Option<String>,
        value: NewValue,
    },
}

/// `None` where the statement says nothing.
#[derive(Debug, Default)]
pub(crate) struct DatabaseOptions {
    pub(crate) owner: Option<String>,
    /// Negative for none.
    pub(crate) connection_limit: Option<i32>,
    pub(crate) allows_connections: Option<bool>,
    pub(crate) locale: LocaleOptions,
}

#[derive(Debug)]
pub(crate) enum NewValue {
    Given(String),
    /// That of the session which sets it.
    Current,
    Default,
}

impl DatabaseChange {
    pub(crate) fn needs_own_transaction(&self) -> bool {
        !matches!(self, Self::Set { .. } | Self::Alter { .. })
    }

    pub(crate) fn tag(&self) -> &'static str {
        match self {
            Self::Create { .. } => "CREATE DATABASE",
            Self::Set { database: Some(_), role: None, .. }
            | Self::Rename { .. }
            | Self::Alter { .. } => "ALTER DATABASE",
            Self::Set { .. } => "ALTER ROLE",
            Self::Drop { .. } => "DROP DATABASE",
        }
    }
}

/// `None` leaves the statement to others.
pub(super) fn parse(parser: &mut Parser<'_>) -> Result<Option<Utility>, ParserError> {
    let change = if take_words(parser, &["create", "database"]) {
        let name = folded(&parser.parse_identifier()?);
        let Some(options) = parse_options(parser) else {
            let what = "A TEMPLATE with content, or an ENCODING other than UTF8,";
            return Ok(Some(Utility::Unsupported(what)));
        };
        DatabaseChange::Create { name, options }
    } else if take_words(parser, &["drop", "database"]) {
        let if_exists = take_words(parser, &["if", "exists"]);
        let name = folded(&parser.parse_identifier()?);
        // Sessions of a dropped database fail by themselves, as FORCE has them do.
        let _ = take_words(parser, &["with"]);
        if parser.consume_token(&Token::LParen) {
            take_words(parser, &["force"]);
            parser.expect_token(&Token::RParen)?;
        }
        DatabaseChange::Drop { name, if_exists }
    } else if take_words(parser, &["alter", "database"]) {
        let name = folded(&parser.parse_identifier()?);
        if take_words(parser, &["rename", "to"]) {
            DatabaseChange::Rename { name, to: folded(&parser.parse_identifier()?) }
        } else if let Some((setting, value)) = parse_setting(parser)? {
            DatabaseChange::Set { role: None, database: Some(name), name: setting, value }
        } else if let Some(options) = parse_options(parser)
            && (options.connection_limit.is_some() || options.allows_connections.is_some())
        {
            DatabaseChange::Alter { name, options }
        } else {
            while parser.next_token().token != Token::EOF {}
            return Ok(Some(Utility::Unsupported("This form of ALTER DATABASE")));
        }
    } else if take_words(parser, &["alter", "role"]) || take_words(parser, &["alter", "user"]) {
        let role = match take_words(parser, &["all"]) {
            true => None,
            false => Some(parse_role(parser)?),
        };
        let database = match take_words(parser, &["in", "database"]) {
            true => Some(folded(&parser.parse_identifier()?)),
            false => None,
        };
        let Some((name, value)) = parse_setting(parser)? else {
            return parser.expected("SET or RESET", parser.peek_token());
        };
        DatabaseChange::Set { role, database, name, value }
    } else {
        return Ok(None);
    };
    Ok(Some(Utility::Database(change)))
}

/// Reads `SET name TO value`, `SET name FROM CURRENT`, `RESET name` or `RESET ALL`.
fn parse_setting(
    parser: &mut Parser<'_>,
) -> Result<Option<(Option<String>, NewValue)>, ParserError> {
    if take_words(parser, &["reset", "all"]) {
        return Ok(Some((None, NewValue::Default)));
    }
    if take_words(parser, &["reset"]) {
        return Ok(Some((
            Some(parts(&parser.parse_object_name(false)?).join(".")),
            NewValue::Default,
        )));
    }
    if !take_words(parser, &["set"]) {
        return Ok(None);
    }
    let name = match take_words(parser, &["time", "zone"]) {
        true => "TimeZone".to_owned(),
        false => parts(&parser.parse_object_name(false)?).join("."),
    };
    if take_words(parser, &["from", "current"]) {
        return Ok(Some((Some(name), NewValue::Current)));
    }
    let _ = parser.consume_token(&Token::Eq) || take_words(parser, &["to"]);
    if take_words(parser, &["default"]) {
        return Ok(Some((Some(name), NewValue::Default)));
    }
    let mut value = String::new();
    loop {
        match parser.next_token().token {
            Token::EOF if value.is_empty() => {
                return parser.expected("a value", parser.peek_token());
            }
            Token::EOF => return Ok(Some((Some(name), NewValue::Given(value)))),
            Token::Comma => value.push_str(", "),
            Token::Word(word) => value.push_str(&word.value),
            Token::SingleQuotedString(text) | Token::Number(text, _) => value.push_str(&text),
            Token::Minus => value.push('-'),
            _ => return parser.expected("a value", parser.peek_token()),
        }
    }
}

/// Reads `WITH OWNER = ann ENCODING 'UTF8' …` of a database. `None` if one is not supported.
fn parse_options(parser: &mut Parser<'_>) -> Option<DatabaseOptions> {
    take_words(parser, &["with"]);
    let (mut options, mut is_supported) = (DatabaseOptions::default(), true);
    while let Token::Word(option) = parser.next_token().token {
        if option.value.eq_ignore_ascii_case("connection") {
            take_words(parser, &["limit"]);
        }
        let _ = parser.consume_token(&Token::Eq);
        let sign = if parser.consume_token(&Token::Minus) { "-" } else { "" };
        let value = match parser.next_token().token {
            Token::Word(word) if word.quote_style.is_none() => word.value.to_lowercase(),
            Token::Word(word) => word.value,
            Token::SingleQuotedString(text) | Token::Number(text, _) => format!("{sign}{text}"),
            _ => String::new(),
        };
        let is = |known: &[&str]| known.iter().any(|one| one.eq_ignore_ascii_case(&value));
        match option.value.to_lowercase().as_str() {
            _ if is(&["default"]) => {}
            "template" => is_supported &= is(&["template0", "template1"]),
            "encoding" => is_supported &= is(&["utf8", "utf-8", "unicode", "6"]),
            "owner" => options.owner = Some(value),
            name @ ("locale" | "lc_collate" | "lc_ctype" | "locale_provider" | "icu_locale"
            | "icu_rules") => _ = options.locale.insert(name.to_owned(), value),
            "connection" | "connection_limit" => options.connection_limit = value.parse().ok(),
            "allow_connections" => options.allows_connections = Some(is(&["true", "on", "1"])),
            _ => {}
        }
    }
    is_supported.then_some(options)
}
