//! REINDEX.

use sqlparser::ast::{Ident, ObjectName};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::utility::{take_value, take_words};

#[derive(Debug)]
pub(crate) struct Reindex {
    pub(crate) object: Reindexed,
    pub(crate) concurrently: bool,
}

#[derive(Debug)]
pub(crate) enum Reindexed {
    Index(ObjectName),
    Table(ObjectName),
    Schema(Ident),
    Database(Option<Ident>),
    /// The system catalogs, which have no indexes here.
    System(Option<Ident>),
}

/// What follows the word REINDEX.
pub(super) fn parse(parser: &mut Parser<'_>) -> Result<Reindex, ParserError> {
    let mut concurrently = false;
    if parser.consume_token(&Token::LParen) {
        concurrently = parser.parse_comma_separated(parse_option)?.contains(&true);
        parser.expect_token(&Token::RParen)?;
    }
    let kinds = ["index", "table", "schema", "database", "system"];
    let Some(kind) = kinds.into_iter().find(|kind| take_words(parser, &[kind])) else {
        return parser.expected("INDEX, TABLE, SCHEMA, DATABASE or SYSTEM", parser.peek_token());
    };
    concurrently |= take_words(parser, &["concurrently"]);
    let has_name = parser.peek_token_ref().token != Token::EOF;
    let object = match kind {
        "index" => Reindexed::Index(parser.parse_object_name(false)?),
        "table" => Reindexed::Table(parser.parse_object_name(false)?),
        "schema" => Reindexed::Schema(parser.parse_identifier()?),
        "database" => Reindexed::Database(has_name.then(|| parser.parse_identifier()).transpose()?),
        _ => Reindexed::System(has_name.then(|| parser.parse_identifier()).transpose()?),
    };
    Ok(Reindex { object, concurrently })
}

/// Returns whether the option asks for CONCURRENTLY. The others have no effect.
fn parse_option(parser: &mut Parser<'_>) -> Result<bool, ParserError> {
    if take_words(parser, &["tablespace"]) {
        return parser.parse_identifier().map(|_| false);
    }
    let concurrently = take_words(parser, &["concurrently"]);
    if !concurrently && !take_words(parser, &["verbose"]) {
        return parser.expected("an option of REINDEX", parser.peek_token());
    }
    let is_off = ["off", "false", "0"].iter().any(|word| take_value(parser, word));
    let _ = !is_off && ["on", "true", "1"].iter().any(|word| take_value(parser, word));
    Ok(concurrently && !is_off)
}
