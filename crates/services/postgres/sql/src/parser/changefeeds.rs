//! `CREATE CHANGEFEED` and `DROP CHANGEFEED`.

use sqlparser::ast::{Ident, ObjectName};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::objects::ObjectChange;
use super::utility::{Utility, take_words};

#[derive(Debug)]
pub(crate) enum ChangefeedStatement {
    Create(Box<NewChangefeed>),
    Drop {
        name: Ident,
        if_exists: bool,
    },
    /// CREATE PUBLICATION, whose users need a changefeed.
    Publication,
}

#[derive(Debug)]
pub(crate) struct NewChangefeed {
    pub(crate) name: Ident,
    pub(crate) if_not_exists: bool,
    pub(crate) table: ObjectName,
    /// Empty for all.
    pub(crate) columns: Vec<Ident>,
    pub(crate) topic: Option<String>,
    pub(crate) options: Vec<(Ident, u64)>,
}

/// `None` leaves the statement to others.
pub(super) fn parse(parser: &mut Parser<'_>) -> Result<Option<Utility>, ParserError> {
    let statement = if take_words(parser, &["create", "changefeed"]) {
        ChangefeedStatement::Create(Box::new(parse_create(parser)?))
    } else if take_words(parser, &["drop", "changefeed"]) {
        let if_exists = take_words(parser, &["if", "exists"]);
        ChangefeedStatement::Drop { name: parser.parse_identifier()?, if_exists }
    } else if take_words(parser, &["create", "publication"]) {
        while parser.next_token().token != Token::EOF {}
        ChangefeedStatement::Publication
    } else {
        return Ok(None);
    };
    Ok(Some(Utility::Object(ObjectChange::Changefeed(statement))))
}

fn parse_create(parser: &mut Parser<'_>) -> Result<NewChangefeed, ParserError> {
    let if_not_exists = take_words(parser, &["if", "not", "exists"]);
    let name = parser.parse_identifier()?;
    if !take_words(parser, &["for", "table"]) {
        return parser.expected("FOR TABLE", parser.peek_token());
    }
    let table = parser.parse_object_name(false)?;
    let (mut columns, mut topic, mut options) = (Vec::new(), None, Vec::new());
    if parser.consume_token(&Token::LParen) {
        columns = parser.parse_comma_separated(Parser::parse_identifier)?;
        parser.expect_token(&Token::RParen)?;
    }
    if take_words(parser, &["into"]) {
        let token = parser.next_token();
        match &token.token {
            Token::SingleQuotedString(name) => topic = Some(name.clone()),
            _ => return parser.expected("a topic's name in quotes", token),
        }
    }
    if take_words(parser, &["with"]) {
        parser.expect_token(&Token::LParen)?;
        options = parser.parse_comma_separated(|parser| {
            let name = parser.parse_identifier()?;
            parser.expect_token(&Token::Eq)?;
            Ok((name, parser.parse_literal_uint()?))
        })?;
        parser.expect_token(&Token::RParen)?;
    }
    Ok(NewChangefeed { name, if_not_exists, table, columns, topic, options })
}
