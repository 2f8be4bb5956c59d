//! Statements about whole databases.

use sql_types::error::{Error, state};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::collations;
use super::utility::{Utility, take_words};
use crate::names::folded;

#[derive(Debug)]
pub(crate) enum DatabaseChange {
    Create {
        name: String,
        owner: Option<String>,
        /// About options that have no effect, and that a user would rely on.
        warnings: Vec<Error>,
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
        role: Option<String>,
        database: Option<String>,
        name: Option<String>,
        value: NewValue,
    },
}

#[derive(Debug)]
pub(crate) enum NewValue {
    Given(String),
    /// That of the session which sets it.
    Current,
    Default,
}

impl DatabaseChange {
    pub(crate) fn tag(&self) -> &'static str {
        match self {
            Self::Create { .. } => "CREATE DATABASE",
            Self::Set { database: Some(_), role: None, .. } | Self::Rename { .. } => {
                "ALTER DATABASE"
            }
            Self::Set { .. } => "ALTER ROLE",
            Self::Drop { .. } => "DROP DATABASE",
        }
    }
}

/// `None` leaves the statement to others.
pub(super) fn parse(parser: &mut Parser<'_>) -> Result<Option<Utility>, ParserError> {
    let change = if take_words(parser, &["create", "database"]) {
        let name = folded(&parser.parse_identifier()?);
        return Ok(Some(parse_options(parser, name)));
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
        } else {
            while parser.next_token().token != Token::EOF {}
            let what = "ALTER DATABASE other than RENAME, OWNER, SET and RESET";
            return Ok(Some(Utility::Unsupported(what)));
        }
    } else if take_words(parser, &["alter", "role"]) || take_words(parser, &["alter", "user"]) {
        let role = match take_words(parser, &["all"]) {
            true => None,
            false => Some(folded(&parser.parse_identifier()?)),
        };
        let database = match take_words(parser, &["in", "database"]) {
            true => Some(folded(&parser.parse_identifier()?)),
            false => None,
        };
        let Some((name, value)) = parse_setting(parser)? else {
            while parser.next_token().token != Token::EOF {}
            return Ok(Some(Utility::Unsupported("ALTER ROLE other than SET and RESET")));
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
        return Ok(Some((Some(parser.parse_object_name(false)?.to_string()), NewValue::Default)));
    }
    if !take_words(parser, &["set"]) {
        return Ok(None);
    }
    let name = match take_words(parser, &["time", "zone"]) {
        true => "TimeZone".to_owned(),
        false => parser.parse_object_name(false)?.to_string(),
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

/// Reads `WITH OWNER = ann ENCODING 'UTF8' …` of CREATE DATABASE.
fn parse_options(parser: &mut Parser<'_>, name: String) -> Utility {
    take_words(parser, &["with"]);
    let (mut owner, mut warnings, mut is_supported) = (None, Vec::new(), true);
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
        let no_effect = |option| Error::new(state::WARNING, format!("{option} has no effect"));
        let warning = match option.value.to_lowercase().as_str() {
            _ if is(&["default"]) => continue,
            "template" => {
                is_supported &= is(&["template0", "template1"]);
                continue;
            }
            "encoding" => {
                is_supported &= is(&["utf8", "utf-8", "unicode", "6"]);
                continue;
            }
            "owner" => {
                owner = Some(value);
                continue;
            }
            "locale" | "lc_collate" | "icu_locale" if !collations::is_byte_order(&value) => {
                collations::no_effect(&value)
            }
            "connection" | "connection_limit" if !is(&["-1"]) => no_effect("CONNECTION LIMIT"),
            "allow_connections" if !is(&["true", "on", "1"]) => no_effect("ALLOW_CONNECTIONS"),
            _ => continue,
        };
        if !warnings.contains(&warning) {
            warnings.push(warning);
        }
    }
    match is_supported {
        true => Utility::Database(DatabaseChange::Create { name, owner, warnings }),
        false => Utility::Unsupported("A TEMPLATE with content, or an ENCODING other than UTF8,"),
    }
}
