//! Utility statements: those that `sqlparser` does not read, parsed on its tokens.

use sql_types::error::Error;
use sqlparser::ast::{Expr, Ident, ObjectName, Query};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::Command;
use super::access::{self, AccessStatement};
use super::database::{self, DatabaseChange};
use super::objects::{self, ObjectChange};
use super::reindex::{self, Reindex};
use super::routine::{self, Program};
use super::shards::{self, MoveRows};
use super::{changefeeds, collations, leftovers};
use crate::changefeeds::CopyStep;

#[derive(Debug)]
pub(crate) enum Utility {
    Copy(Copy),
    /// The server's own request. No text stands for it.
    CopyChangefeed(CopyStep),
    /// The same, for the table with this number.
    ResetWitnesses(u32),
    /// VACUUM and others that keep PostgreSQL's files in order: accepted without effect.
    Maintenance {
        tag: &'static str,
        tables: Vec<ObjectName>,
    },
    /// Accepted without the effect that its user expects.
    Ignored {
        tag: &'static str,
        warning: Error,
    },
    Reindex(Reindex),
    /// FETCH, or MOVE.
    Fetch {
        cursor: Ident,
        motion: Motion,
        moves: bool,
    },
    SetConstraints {
        names: Vec<ObjectName>,
        deferred: bool,
    },
    AlterSequence {
        name: ObjectName,
        if_exists: bool,
        changes: Vec<SequenceChange>,
    },
    /// ALTER TABLE … SET SCHEMA, and the same for views and sequences.
    SetSchema {
        tag: &'static str,
        name: ObjectName,
        if_exists: bool,
        schema: Ident,
    },
    Database(DatabaseChange),
    Access(Box<AccessStatement>),
    MoveRows(MoveRows),
    Program(Program),
    Object(ObjectChange),
    /// With the statements that it contains.
    CreateSchema {
        schema: Box<Command>,
        elements: Vec<Command>,
    },
    /// DROP of something of which there is none.
    DropMissing {
        tag: &'static str,
        kind: &'static str,
        name: String,
        if_exists: bool,
    },
    CommentConstraint {
        constraint: Ident,
        owner: ObjectName,
        is_domain: bool,
        comment: Option<String>,
    },
    /// Known, and not served.
    Unsupported(&'static str),
}

/// Where FETCH and MOVE go.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Motion {
    /// To each of so many rows; `None` for all that are left.
    Forward(Option<u64>),
    Backward(Option<u64>),
    /// To one row, counted from the first one, or backwards from behind the last one.
    Absolute(i64),
    /// To one row, counted from the current one.
    Relative(i64),
}

#[derive(Debug)]
pub(crate) enum SequenceChange {
    Increment(Expr),
    Least(Option<Expr>),
    Greatest(Option<Expr>),
    Start(Expr),
    Restart(Option<Expr>),
    Cache(Expr),
    Cycle(bool),
    OwnedBy(Option<ObjectName>),
    DataType(sqlparser::ast::DataType),
    RenameTo(Ident),
}

#[derive(Debug)]
pub(crate) struct Copy {
    pub(crate) source: CopySource,
    pub(crate) to_client: bool,
    pub(crate) options: CopyOptions,
    /// The rows of COPY FROM that are written.
    pub(crate) condition: Option<Box<Expr>>,
}

#[derive(Debug)]
pub(crate) enum CopySource {
    Table { name: ObjectName, columns: Vec<Ident> },
    Query(Box<Query>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CopyFormat {
    Text,
    Csv,
    Binary,
}

#[derive(Clone, Debug)]
pub(crate) struct CopyOptions {
    pub(crate) format: CopyFormat,
    pub(crate) delimiter: Option<char>,
    pub(crate) null: Option<String>,
    pub(crate) header: bool,
    /// It has to name the columns.
    pub(crate) header_matches: bool,
    pub(crate) quote: char,
    pub(crate) escape: Option<char>,
    /// `None`: that of the client.
    pub(crate) encoding: Option<String>,
    pub(crate) force_quote_all: bool,
    pub(crate) force_quote: Vec<Ident>,
    /// Columns whose quoted values can be NULL, too, and those in which none is.
    pub(crate) force_null: Vec<Ident>,
    pub(crate) force_not_null: Vec<Ident>,
}

impl Default for CopyOptions {
    fn default() -> Self {
        Self {
            format: CopyFormat::Text,
            delimiter: None,
            null: None,
            header: false,
            header_matches: false,
            quote: '"',
            escape: None,
            encoding: None,
            force_quote_all: false,
            force_quote: Vec::new(),
            force_null: Vec::new(),
            force_not_null: Vec::new(),
        }
    }
}

type Parsing<T> = Result<T, ParserError>;

/// The next words, whatever their case; nothing is consumed unless all are there.
pub(super) fn take_words(parser: &mut Parser<'_>, words: &[&str]) -> bool {
    for (taken, word) in words.iter().enumerate() {
        let is_next = matches!(&parser.peek_token_ref().token, Token::Word(found)
            if found.quote_style.is_none() && found.value.eq_ignore_ascii_case(word));
        if !is_next {
            (0..taken).for_each(|_| parser.prev_token());
            return false;
        }
        parser.next_token();
    }
    true
}

/// `None` leaves the statement to `sqlparser`.
pub(super) fn parse(parser: &mut Parser<'_>) -> Parsing<Option<Utility>> {
    if take_words(parser, &["copy"]) {
        return Ok(Some(Utility::Copy(parse_copy(parser)?)));
    }
    if take_words(parser, &["reindex"]) {
        return Ok(Some(Utility::Reindex(reindex::parse(parser)?)));
    }
    let maintenance: [(&str, &'static str); 5] = [
        ("vacuum", "VACUUM"),
        ("analyze", "ANALYZE"),
        ("analyse", "ANALYZE"),
        ("cluster", "CLUSTER"),
        ("checkpoint", "CHECKPOINT"),
    ];
    for (word, tag) in maintenance {
        if take_words(parser, &[word]) {
            return Ok(Some(Utility::Maintenance { tag, tables: parse_maintenance(parser)? }));
        }
    }
    for (word, moves) in [("fetch", false), ("move", true)] {
        if take_words(parser, &[word]) {
            return parse_fetch(parser, moves).map(Some);
        }
    }
    if take_words(parser, &["set", "constraints"]) {
        let names = match take_words(parser, &["all"]) {
            true => Vec::new(),
            false => parser.parse_comma_separated(|parser| parser.parse_object_name(false))?,
        };
        let deferred = take_words(parser, &["deferred"]);
        if !deferred && !take_words(parser, &["immediate"]) {
            return parser.expected("DEFERRED or IMMEDIATE", parser.peek_token());
        }
        return Ok(Some(Utility::SetConstraints { names, deferred }));
    }
    if let Some(statement) = changefeeds::parse(parser)? {
        return Ok(Some(statement));
    }
    if let Some(statement) = access::parse(parser)? {
        return Ok(Some(statement));
    }
    if let Some(leftover) = leftovers::parse(parser)? {
        return Ok(Some(leftover));
    }
    if take_words(parser, &["alter", "sequence"]) {
        return parse_alter_sequence(parser).map(Some);
    }
    for parse in [routine::parse, objects::parse, database::parse, shards::parse, collations::parse]
    {
        if let Some(utility) = parse(parser)? {
            return Ok(Some(utility));
        }
    }
    let unsupported: [(&[&str], &str); 3] = [
        (&["prepare", "transaction"], "PREPARE TRANSACTION"),
        (&["commit", "prepared"], "COMMIT PREPARED"),
        (&["rollback", "prepared"], "ROLLBACK PREPARED"),
    ];
    for (words, what) in unsupported {
        if take_words(parser, words) {
            while parser.next_token().token != Token::EOF {}
            return Ok(Some(Utility::Unsupported(what)));
        }
    }
    Ok(None)
}

fn parse_fetch(parser: &mut Parser<'_>, moves: bool) -> Parsing<Utility> {
    let motion = if take_words(parser, &["next"]) {
        Motion::Forward(Some(1))
    } else if take_words(parser, &["prior"]) {
        Motion::Backward(Some(1))
    } else if take_words(parser, &["first"]) {
        Motion::Absolute(1)
    } else if take_words(parser, &["last"]) {
        Motion::Absolute(-1)
    } else if take_words(parser, &["absolute"]) {
        Motion::Absolute(parse_whole_number(parser)?.unwrap_or(1))
    } else if take_words(parser, &["relative"]) {
        Motion::Relative(parse_whole_number(parser)?.unwrap_or(1))
    } else {
        let is_backward = take_words(parser, &["backward"]);
        let _ = !is_backward && take_words(parser, &["forward"]);
        let (is_backward, count) = match take_words(parser, &["all"]) {
            true => (is_backward, None),
            false => {
                let count = parse_whole_number(parser)?.unwrap_or(1);
                (is_backward != (count < 0), Some(count.unsigned_abs()))
            }
        };
        if is_backward { Motion::Backward(count) } else { Motion::Forward(count) }
    };
    let _ = take_words(parser, &["from"]) || take_words(parser, &["in"]);
    Ok(Utility::Fetch { cursor: parser.parse_identifier()?, motion, moves })
}

/// `None` if no number comes next.
fn parse_whole_number(parser: &mut Parser<'_>) -> Parsing<Option<i64>> {
    let is_negative = parser.consume_token(&Token::Minus);
    let _ = !is_negative && parser.consume_token(&Token::Plus);
    match parser.peek_token().token {
        Token::Number(digits, _) => {
            parser.next_token();
            let value: i64 = digits.parse().unwrap_or(i64::MAX);
            Ok(Some(if is_negative { -value } else { value }))
        }
        _ if is_negative => parser.expected("a number", parser.peek_token()),
        _ => Ok(None),
    }
}

/// `(options) words table (columns), table …`
fn parse_maintenance(parser: &mut Parser<'_>) -> Parsing<Vec<ObjectName>> {
    skip_parentheses(parser);
    let words = ["full", "freeze", "verbose", "analyze"];
    while words.iter().any(|word| take_words(parser, &[word])) {}
    let mut tables = Vec::new();
    while parser.peek_token_ref().token != Token::EOF {
        tables.push(parser.parse_object_name(false)?);
        skip_parentheses(parser);
        if !parser.consume_token(&Token::Comma) {
            break;
        }
    }
    Ok(tables)
}

fn skip_parentheses(parser: &mut Parser<'_>) {
    if parser.peek_token_ref().token != Token::LParen {
        return;
    }
    let mut depth = 0;
    loop {
        match parser.next_token().token {
            Token::LParen => depth += 1,
            Token::RParen => depth -= 1,
            Token::EOF => return,
            _ => {}
        }
        if depth == 0 {
            return;
        }
    }
}

fn parse_alter_sequence(parser: &mut Parser<'_>) -> Parsing<Utility> {
    let if_exists = take_words(parser, &["if", "exists"]);
    let name = parser.parse_object_name(false)?;
    let mut changes = Vec::new();
    while parser.peek_token_ref().token != Token::EOF {
        changes.push(parse_sequence_change(parser)?);
    }
    Ok(Utility::AlterSequence { name, if_exists, changes })
}

pub(super) fn parse_sequence_change(parser: &mut Parser<'_>) -> Parsing<SequenceChange> {
    let number = |parser: &mut Parser<'_>| {
        let _ = take_words(parser, &["with"]) || take_words(parser, &["by"]);
        parser.parse_expr()
    };
    let is_number = |parser: &Parser<'_>| {
        matches!(parser.peek_token_ref().token, Token::Number(..) | Token::Minus | Token::Plus)
    };
    if take_words(parser, &["restart"]) {
        let given = take_words(parser, &["with"]) || is_number(parser);
        return Ok(SequenceChange::Restart(if given { Some(parser.parse_expr()?) } else { None }));
    }
    Ok(if take_words(parser, &["increment"]) {
        SequenceChange::Increment(number(parser)?)
    } else if take_words(parser, &["start"]) {
        SequenceChange::Start(number(parser)?)
    } else if take_words(parser, &["cache"]) {
        SequenceChange::Cache(number(parser)?)
    } else if take_words(parser, &["no", "minvalue"]) {
        SequenceChange::Least(None)
    } else if take_words(parser, &["no", "maxvalue"]) {
        SequenceChange::Greatest(None)
    } else if take_words(parser, &["minvalue"]) {
        SequenceChange::Least(Some(number(parser)?))
    } else if take_words(parser, &["maxvalue"]) {
        SequenceChange::Greatest(Some(number(parser)?))
    } else if take_words(parser, &["no", "cycle"]) {
        SequenceChange::Cycle(false)
    } else if take_words(parser, &["cycle"]) {
        SequenceChange::Cycle(true)
    } else if take_words(parser, &["owned", "by"]) {
        let nothing = take_words(parser, &["none"]);
        SequenceChange::OwnedBy(if nothing { None } else { Some(parser.parse_object_name(false)?) })
    } else if take_words(parser, &["rename", "to"]) {
        SequenceChange::RenameTo(parser.parse_identifier()?)
    } else if take_words(parser, &["as"]) {
        SequenceChange::DataType(parser.parse_data_type()?)
    } else {
        return parser.expected("an option of a sequence", parser.peek_token());
    })
}

fn parse_copy(parser: &mut Parser<'_>) -> Parsing<Copy> {
    let source = if parser.consume_token(&Token::LParen) {
        let query = parser.parse_query()?;
        parser.expect_token(&Token::RParen)?;
        CopySource::Query(query)
    } else {
        let name = parser.parse_object_name(false)?;
        let mut columns = Vec::new();
        if parser.consume_token(&Token::LParen) {
            columns = parser.parse_comma_separated(Parser::parse_identifier)?;
            parser.expect_token(&Token::RParen)?;
        }
        CopySource::Table { name, columns }
    };
    let to_client = take_words(parser, &["to"]);
    if !to_client {
        parser.expect_keyword(Keyword::FROM)?;
    }
    if !take_words(parser, &["stdin"]) && !take_words(parser, &["stdout"]) {
        return Err(ParserError::ParserError("COPY serves STDIN and STDOUT only".to_owned()));
    }
    let options = parse_copy_options(parser)?;
    let has_condition = !to_client && take_words(parser, &["where"]);
    let condition = has_condition.then(|| parser.parse_expr()).transpose()?.map(Box::new);
    Ok(Copy { source, to_client, options, condition })
}

fn parse_copy_options(parser: &mut Parser<'_>) -> Parsing<CopyOptions> {
    let mut options = CopyOptions::default();
    take_words(parser, &["with"]);
    let listed = parser.consume_token(&Token::LParen);
    while !matches!(parser.peek_token_ref().token, Token::EOF | Token::RParen)
        && !parser.peek_keyword(Keyword::WHERE)
    {
        parse_copy_option(parser, &mut options)?;
        if listed && !parser.consume_token(&Token::Comma) {
            break;
        }
    }
    if listed {
        parser.expect_token(&Token::RParen)?;
    }
    Ok(options)
}

/// `(a, b)`, or without parentheses in the old syntax.
fn parse_columns(parser: &mut Parser<'_>) -> Parsing<Vec<Ident>> {
    let is_enclosed = parser.consume_token(&Token::LParen);
    let columns = parser.parse_comma_separated(Parser::parse_identifier)?;
    if is_enclosed {
        parser.expect_token(&Token::RParen)?;
    }
    Ok(columns)
}

/// Takes the value of an option, which clients write bare or in either kind of quotes.
pub(super) fn take_value(parser: &mut Parser<'_>, value: &str) -> bool {
    let is_next = match &parser.peek_token_ref().token {
        Token::Word(word) => word.value.eq_ignore_ascii_case(value),
        Token::SingleQuotedString(text) | Token::Number(text, _) => {
            text.eq_ignore_ascii_case(value)
        }
        _ => false,
    };
    if is_next {
        parser.next_token();
    }
    is_next
}

fn parse_copy_option(parser: &mut Parser<'_>, options: &mut CopyOptions) -> Parsing<()> {
    let text = |parser: &mut Parser<'_>| {
        take_words(parser, &["as"]);
        match parser.next_token().token {
            Token::SingleQuotedString(text) | Token::EscapedStringLiteral(text) => Ok(text),
            _ => Err(ParserError::ParserError("COPY: a quoted text is expected".to_owned())),
        }
    };
    let letter = |parser: &mut Parser<'_>| {
        let text = text(parser)?;
        let mut letters = text.chars();
        match (letters.next(), letters.next()) {
            (Some(letter), None) if letter.is_ascii() => Ok(letter),
            _ => Err(ParserError::ParserError("COPY: a single character is expected".to_owned())),
        }
    };
    let switch = |parser: &mut Parser<'_>| {
        let off = ["off", "false", "0"].iter().any(|word| take_value(parser, word));
        let _ = ["on", "true", "1", "match"].iter().any(|word| take_value(parser, word));
        !off
    };
    take_value(parser, "format");
    let formats =
        [("text", CopyFormat::Text), ("csv", CopyFormat::Csv), ("binary", CopyFormat::Binary)];
    if let Some((_, format)) = formats.iter().find(|(name, _)| take_value(parser, name)) {
        options.format = *format;
    } else if take_words(parser, &["freeze"]) {
        switch(parser);
    } else if take_words(parser, &["delimiter"]) {
        options.delimiter = Some(letter(parser)?);
    } else if take_words(parser, &["null"]) {
        options.null = Some(text(parser)?);
    } else if take_words(parser, &["header"]) {
        options.header_matches = take_value(parser, "match");
        options.header = options.header_matches || switch(parser);
    } else if take_words(parser, &["quote"]) {
        options.quote = letter(parser)?;
    } else if take_words(parser, &["escape"]) {
        options.escape = Some(letter(parser)?);
    } else if take_words(parser, &["encoding"]) {
        options.encoding = Some(text(parser)?);
    } else if take_words(parser, &["force_quote"]) || take_words(parser, &["force", "quote"]) {
        match parser.consume_token(&Token::Mul) {
            true => options.force_quote_all = true,
            false => options.force_quote = parse_columns(parser)?,
        }
    } else if take_words(parser, &["force_not_null"])
        || take_words(parser, &["force", "not", "null"])
    {
        options.force_not_null = parse_columns(parser)?;
    } else if take_words(parser, &["force_null"]) || take_words(parser, &["force", "null"]) {
        options.force_null = parse_columns(parser)?;
    } else {
        return parser.expected("an option of COPY", parser.peek_token());
    }
    Ok(())
}
