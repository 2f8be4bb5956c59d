//! Statements about things that the server has no use for: statistics, files, casts and the like.

use sqlparser::ast::ObjectName;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::routine::{expect_words, parse_text};
use super::spelling::words_at;
use super::utility::{Utility, take_words};

type Parsing<T> = Result<T, ParserError>;

/// Kinds of objects that nobody can have created: their words, the tag of DROP, and the name in
/// messages.
const MISSING: [(&[&str], &str, &str); 15] = [
    (&["aggregate"], "DROP AGGREGATE", "aggregate"),
    (&["operator", "class"], "DROP OPERATOR CLASS", "operator class"),
    (&["operator", "family"], "DROP OPERATOR FAMILY", "operator family"),
    (&["operator"], "DROP OPERATOR", "operator"),
    (&["cast"], "DROP CAST", "cast"),
    (&["conversion"], "DROP CONVERSION", "conversion"),
    (&["text", "search", "parser"], "DROP TEXT SEARCH PARSER", "text search parser"),
    (&["text", "search", "dictionary"], "DROP TEXT SEARCH DICTIONARY", "text search dictionary"),
    (&["text", "search", "template"], "DROP TEXT SEARCH TEMPLATE", "text search template"),
    (
        &["text", "search", "configuration"],
        "DROP TEXT SEARCH CONFIGURATION",
        "text search configuration",
    ),
    (&["foreign", "data", "wrapper"], "DROP FOREIGN DATA WRAPPER", "foreign-data wrapper"),
    (&["foreign", "table"], "DROP FOREIGN TABLE", "foreign table"),
    (&["server"], "DROP SERVER", "server"),
    (&["access", "method"], "DROP ACCESS METHOD", "access method"),
    (&["language"], "DROP LANGUAGE", "language"),
];

/// `None` leaves the statement to others.
pub(super) fn parse(parser: &mut Parser<'_>) -> Parsing<Option<Utility>> {
    if take_words(parser, &["drop"]) {
        for (words, tag, kind) in MISSING {
            if take_words(parser, words) {
                let if_exists = take_words(parser, &["if", "exists"]);
                let name = rest(parser);
                return Ok(Some(Utility::DropMissing { tag, kind, name, if_exists }));
            }
        }
        if take_words(parser, &["statistics"]) {
            rest(parser);
            return Ok(Some(Utility::Maintenance { tag: "DROP STATISTICS", tables: Vec::new() }));
        }
        parser.prev_token();
    }
    if let Some(moved) = parse_move(parser)? {
        return Ok(Some(moved));
    }
    if take_words(parser, &["create", "statistics"]) {
        while !take_words(parser, &["from"]) && parser.peek_token_ref().token != Token::EOF {
            parser.next_token();
        }
        let tables = vec![parser.parse_object_name(false)?];
        return Ok(Some(Utility::Maintenance { tag: "CREATE STATISTICS", tables }));
    }
    if take_words(parser, &["comment", "on", "constraint"]) {
        let constraint = parser.parse_identifier()?;
        if !take_words(parser, &["on"]) {
            return parser.expected("ON", parser.peek_token());
        }
        let is_domain = take_words(parser, &["domain"]);
        let owner = parser.parse_object_name(false)?;
        expect_words(parser, &["is"])?;
        let comment = if take_words(parser, &["null"]) { None } else { Some(parse_text(parser)?) };
        return Ok(Some(Utility::CommentConstraint { constraint, owner, is_domain, comment }));
    }
    Ok(None)
}

/// `ALTER TABLE t SET SCHEMA s` and the like.
fn parse_move(parser: &mut Parser<'_>) -> Parsing<Option<Utility>> {
    const KINDS: [(&[&str], &str); 5] = [
        (&["alter", "type"], "ALTER TYPE"),
        (&["alter", "table"], "ALTER TABLE"),
        (&["alter", "view"], "ALTER VIEW"),
        (&["alter", "materialized", "view"], "ALTER MATERIALIZED VIEW"),
        (&["alter", "sequence"], "ALTER SEQUENCE"),
    ];
    parser.maybe_parse(|parser| {
        let kind = KINDS.iter().find(|(words, _)| take_words(parser, words));
        let Some((_, tag)) = kind else { return Err(ParserError::ParserError(String::new())) };
        let if_exists = take_words(parser, &["if", "exists"]);
        take_words(parser, &["only"]);
        let name = parser.parse_object_name(false)?;
        if !take_words(parser, &["set", "schema"]) {
            return Err(ParserError::ParserError(String::new()));
        }
        let schema = parser.parse_identifier()?;
        Ok(Utility::SetSchema { tag, name, if_exists, schema })
    })
}

fn rest(parser: &mut Parser<'_>) -> String {
    let mut words = Vec::new();
    loop {
        match parser.next_token().token {
            Token::EOF => return words.join(" "),
            token => words.push(token.to_string()),
        }
    }
}

/// Leaves out the actions of ALTER TABLE that change nothing: `ALTER c SET STORAGE plain` and
/// others about files and statistics. If none is left, returns the tag and where the name is.
pub(super) fn without_effect(tokens: &mut Vec<TokenWithSpan>) -> Option<(&'static str, usize)> {
    let (tag, mut at) = match () {
        () if words_at(tokens, 0, &["alter", "table"]) => ("ALTER TABLE", 2),
        () if words_at(tokens, 0, &["alter", "index"]) => ("ALTER INDEX", 2),
        () if words_at(tokens, 0, &["alter", "materialized", "view"]) => {
            ("ALTER MATERIALIZED VIEW", 3)
        }
        () => return None,
    };
    for words in [&["if", "exists"][..], &["only"]] {
        if words_at(tokens, at, words) {
            at += words.len();
        }
    }
    let name = at;
    at += 1;
    while tokens.get(at).is_some_and(|token| token.token == Token::Period) {
        at += 2;
    }
    if tokens.get(at).is_some_and(|token| token.token == Token::Mul) {
        at += 1;
    }
    let mut depth = 0_usize;
    let actions = tokens.get(at..)?.split(|token| {
        depth += usize::from(matches!(token.token, Token::LParen | Token::LBracket));
        depth = depth.saturating_sub(matches!(token.token, Token::RParen | Token::RBracket).into());
        depth == 0 && token.token == Token::Comma
    });
    let (idle, kept): (Vec<_>, Vec<_>) = actions.partition(|action| changes_nothing(action));
    if kept.is_empty() {
        return Some((tag, name));
    }
    if !idle.is_empty() {
        let kept = kept.join(&TokenWithSpan::wrap(Token::Comma));
        tokens.splice(at.., kept);
    }
    None
}

fn changes_nothing(action: &[TokenWithSpan]) -> bool {
    const WHOLE: [&[&str]; 5] = [
        &["cluster", "on"],
        &["set", "without", "cluster"],
        &["set", "without", "oids"],
        &["set", "tablespace"],
        &["set", "unlogged"],
    ];
    if !words_at(action, 0, &["alter"]) {
        return WHOLE.iter().any(|words| words_at(action, 0, words));
    }
    let at = if words_at(action, 1, &["column"]) { 3 } else { 2 };
    let settings: [&[&str]; 3] =
        [&["set", "storage"], &["set", "statistics"], &["set", "compression"]];
    let has_options = action.get(at + 1).is_some_and(|token| token.token == Token::LParen);
    settings.iter().any(|words| words_at(action, at, words))
        || (has_options && ["set", "reset"].iter().any(|word| words_at(action, at, &[word])))
}

/// The name that begins at a token.
pub(super) fn object_name(tokens: &[TokenWithSpan], mut at: usize) -> ObjectName {
    let mut parts = Vec::new();
    while let Some(TokenWithSpan { token: Token::Word(word), span }) = tokens.get(at) {
        parts.push(word.clone().into_ident(*span));
        at += 1;
        if tokens.get(at).is_none_or(|token| token.token != Token::Period) {
            break;
        }
        at += 1;
    }
    ObjectName::from(parts)
}
