//! Statements that move rows of a table between groups: `ALTER TABLE … SPLIT` and `… MOVE`.

use sqlparser::ast::{Expr, ObjectName};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::utility::{Utility, take_words};

#[derive(Debug)]
pub(crate) struct MoveRows {
    pub(crate) table: ObjectName,
    pub(crate) part: Part,
    /// `None`: another one than now.
    pub(crate) to: Option<u32>,
}

/// Rows by their primary key.
#[derive(Debug)]
pub(crate) enum Part {
    Whole,
    From(Vec<Expr>),
    Before(Vec<Expr>),
}

/// `None` leaves the statement to others.
pub(super) fn parse(parser: &mut Parser<'_>) -> Result<Option<Utility>, ParserError> {
    let start = parser.maybe_parse(|parser| {
        if !take_words(parser, &["alter", "table"]) {
            return parser.expected("ALTER TABLE", parser.peek_token());
        }
        let table = parser.parse_object_name(false)?;
        match (take_words(parser, &["split"]), take_words(parser, &["move"])) {
            (false, false) => parser.expected("SPLIT or MOVE", parser.peek_token()),
            (splits, _) => Ok((table, splits)),
        }
    })?;
    let Some((table, splits)) = start else { return Ok(None) };
    if splits {
        let part = match take_words(parser, &["at"]) {
            true => Part::From(parse_values(parser)?),
            false => return parser.expected("AT VALUES", parser.peek_token()),
        };
        return Ok(Some(Utility::MoveRows(MoveRows { table, part, to: None })));
    }
    let part = if take_words(parser, &["from"]) {
        Part::From(parse_values(parser)?)
    } else if take_words(parser, &["before"]) {
        Part::Before(parse_values(parser)?)
    } else {
        Part::Whole
    };
    let to = match take_words(parser, &["to", "group"]) {
        true => Some(parser.parse_literal_uint()?),
        false => None,
    };
    let to = to.map(u32::try_from).transpose();
    let to = to.map_err(|_| ParserError::ParserError("there is no such group".to_owned()))?;
    Ok(Some(Utility::MoveRows(MoveRows { table, part, to })))
}

fn parse_values(parser: &mut Parser<'_>) -> Result<Vec<Expr>, ParserError> {
    if !take_words(parser, &["values"]) {
        return parser.expected("VALUES", parser.peek_token());
    }
    parser.expect_token(&Token::LParen)?;
    let values = parser.parse_comma_separated(Parser::parse_expr)?;
    parser.expect_token(&Token::RParen)?;
    Ok(values)
}
