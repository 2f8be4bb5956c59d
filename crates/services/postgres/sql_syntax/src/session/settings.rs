//! SET, RESET and SHOW.

use super::{SessionStatement, TransactionStatement, transactions};
use crate::definition::SettingChange;
use crate::{Parser, Result};

pub(super) fn set(parser: &mut Parser<'_>) -> Result<SessionStatement> {
    parser.advance();
    let is_local = take_keyword(parser, "local");
    if !is_local && !matches!(parser.word_at(1), "authorization" | "characteristics") {
        take_keyword(parser, "session");
    }
    if take_keyword(parser, "transaction") {
        return Ok(SessionStatement::Transaction(match parser.take("snapshot") {
            true => TransactionStatement::SetSnapshot(parser.string()?),
            false => TransactionStatement::SetModes(transactions::modes(parser)?),
        }));
    }
    if parser.take_all(&["session", "characteristics"]) {
        parser.expect_all(&["as", "transaction"])?;
        return transactions::modes(parser).map(SessionStatement::SetDefaultModes);
    }
    if take_keyword(parser, "constraints") {
        let names = if parser.take("all") { Vec::new() } else { parser.list(Parser::name)? };
        let deferred = parser.expect_any(&["deferred", "immediate"])? == "deferred";
        return Ok(SessionStatement::SetConstraints { names, deferred });
    }
    let start = parser.mark();
    if parser.take_all(&["time", "zone"]) && (parser.at_number() || parser.at("interval")) {
        let offset = Box::new(parser.restricted_expression()?);
        return Ok(SessionStatement::SetZoneOffset { offset, is_local });
    }
    parser.rewind(start);
    Ok(SessionStatement::Set { change: setting(parser)?, is_local, tag: "SET" })
}

/// Consumes the word, unless it begins the name of a setting.
fn take_keyword(parser: &mut Parser<'_>, word: &str) -> bool {
    !matches!(parser.word_at(1), "=" | "to" | "." | "from") && parser.take(word)
}

/// What follows SET, also in the definition of a function, role or database.
pub(crate) fn setting(parser: &mut Parser<'_>) -> Result<SettingChange> {
    let (name, value) = if parser.take_all(&["time", "zone"]) {
        let is_reset = parser.take_any(&["default", "local"]).is_some();
        ("TimeZone".to_owned(), (!is_reset).then(|| value(parser)))
    } else if parser.take_all(&["session", "authorization"]) {
        let value = (!parser.take("default")).then(|| word_or_string(parser));
        ("session_authorization".to_owned(), value)
    } else if parser.take_all(&["xml", "option"]) {
        let value = parser.expect_any(&["document", "content"]).map(str::to_owned);
        ("xmloption".to_owned(), Some(value))
    } else if take_keyword(parser, "role") {
        ("role".to_owned(), Some(word_or_string(parser)))
    } else if take_keyword(parser, "schema") {
        ("search_path".to_owned(), Some(parser.string()))
    } else if take_keyword(parser, "names") {
        let is_reset = parser.take("default") || parser.at_end();
        ("client_encoding".to_owned(), (!is_reset).then(|| word_or_string(parser)))
    } else if parser.at("catalog") && parser.word_at(1).is_empty() {
        return Err(parser.error(
            "0A000",
            "current database cannot be changed",
            parser.peek_at(1).span,
        ));
    } else {
        let name = name(parser)?;
        if parser.take("from") {
            return parser.expect("current").map(|()| SettingChange::FromCurrent(name));
        }
        parser.expect_any(&["=", "to"])?;
        (name, (!parser.take("default")).then(|| parser.list(value).map(|all| all.join(", "))))
    };
    Ok(match value.transpose()? {
        Some(value) => SettingChange::Set { name, value },
        None => SettingChange::Reset(name),
    })
}

/// What follows RESET.
pub(crate) fn reset(parser: &mut Parser<'_>) -> Result<SettingChange> {
    Ok(name_or_all(parser)?.map_or(SettingChange::ResetAll, SettingChange::Reset))
}

pub(super) fn reset_statement(parser: &mut Parser<'_>) -> Result<SessionStatement> {
    parser.advance();
    Ok(SessionStatement::Set { change: reset(parser)?, is_local: false, tag: "RESET" })
}

pub(super) fn show(parser: &mut Parser<'_>) -> Result<SessionStatement> {
    parser.advance();
    name_or_all(parser).map(SessionStatement::Show)
}

fn name_or_all(parser: &mut Parser<'_>) -> Result<Option<String>> {
    const PHRASES: [(&[&str], &str); 3] = [
        (&["time", "zone"], "timezone"),
        (&["transaction", "isolation", "level"], "transaction_isolation"),
        (&["session", "authorization"], "session_authorization"),
    ];
    match PHRASES.iter().find(|(words, _)| parser.take_all(words)) {
        Some((_, name)) => Ok(Some((*name).to_owned())),
        None if parser.take("all") => Ok(None),
        None => name(parser).map(Some),
    }
}

fn name(parser: &mut Parser<'_>) -> Result<String> {
    Ok(parser.name()?.parts().join("."))
}

/// A number, a string, a truth value, or a word that is not reserved.
pub(super) fn value(parser: &mut Parser<'_>) -> Result<String> {
    match parser.take_any(&["true", "false", "on"]) {
        Some(word) => Ok(word.to_owned()),
        None if parser.at_number() => parser.number(),
        None => word_or_string(parser),
    }
}

pub(super) fn word_or_string(parser: &mut Parser<'_>) -> Result<String> {
    if parser.at_string() { parser.string() } else { Ok(parser.non_reserved()?.value) }
}
