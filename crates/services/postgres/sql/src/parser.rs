//! Parser: text into statements.
//!
//! `sqlparser` reads most of PostgreSQL's syntax. What it does not read is either brought into a
//! form that it does (`spelling`, `lifted`), or parsed here on its tokens (`utility`). What it
//! reads beyond PostgreSQL's syntax is rejected (`query_clauses`, `statement_clauses`).

pub(crate) mod access;
mod atomic_bodies;
mod changefeeds;
mod collations;
mod database;
mod escapes;
pub(crate) mod indexes;
mod leftovers;
mod lifted;
mod nesting;
mod objects;
mod operators;
mod parts;
pub(crate) mod query_clauses;
mod reindex;
mod rewrites;
pub(crate) mod routine;
mod shape;
mod shards;
mod spelling;
mod statement_clauses;
mod table_sample;
mod utility;

use sql_types::error::{Error, state};
use sqlparser::ast::Statement;
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Location, Token, TokenWithSpan, Tokenizer};

pub(crate) use changefeeds::{ChangefeedStatement, NewChangefeed};
pub(crate) use collations::{
    CollationChange, CollationSource, CollationStatement, LocaleOptions, collated_type,
    split_collation,
};
pub(crate) use database::{DatabaseChange, DatabaseOptions, NewValue};
pub(crate) use escapes::{string_length, with_escapes};
pub(crate) use lifted::{index_options, is_on_only, sequence_name};
pub(crate) use objects::{
    DomainChange, IdentityChange, LIKE_COLUMN, NewCheck, NewDomain, ObjectChange,
};
pub(crate) use parts::{PART, VARIADIC};
pub(crate) use reindex::{Reindex, Reindexed};
pub(crate) use rewrites::{EXCLUDE, ROWS_FROM, SYMMETRIC};
pub(crate) use shape::{Literal, shape};
pub(crate) use shards::{MoveRows, Part};
pub(crate) use spelling::{ALL_FIELDS, EXPRESSION};
pub(crate) use table_sample::Sample;
pub(crate) use utility::{
    Copy, CopyFormat, CopyOptions, CopySource, Motion, SequenceChange, Utility,
};

use crate::limits;

/// One statement of a query.
#[derive(Debug)]
pub(crate) struct Parsed {
    pub(crate) command: Command,
}

#[derive(Debug)]
pub(crate) enum Command {
    Statement(Box<Statement>),
    Utility(Utility),
    /// No statement at all, which the extended protocol allows.
    Empty,
}

impl Parsed {
    pub(crate) fn empty() -> Self {
        Self { command: Command::Empty }
    }
}

/// Memory for each word or sign of a text, and for what becomes of it.
const MEMORY_PER_TOKEN: usize = 256;

/// About what it takes to parse a text. Words within single quotes are one.
pub(crate) fn memory_for(text: &str) -> usize {
    let (mut tokens, mut in_quotes, mut in_word) = (0_usize, false, false);
    for byte in text.bytes() {
        let continues = in_word && (byte.is_ascii_alphanumeric() || byte >= 0x80 || byte == b'_');
        in_word = byte.is_ascii_alphanumeric() || byte >= 0x80 || byte == b'_';
        if byte == b'\'' {
            in_quotes = !in_quotes;
        } else if !in_quotes && !continues {
            tokens += 1;
        }
    }
    tokens.saturating_mul(MEMORY_PER_TOKEN).saturating_add(text.len())
}

/// Reads the statements of a query. Empty ones are left out.
pub(crate) fn parse(text: &str) -> Result<Vec<Parsed>, Error> {
    if text.len() > limits::QUERY_BYTES {
        let message = format!("a query may have up to {} bytes", limits::QUERY_BYTES);
        return Err(Error::new(state::PROGRAM_LIMIT, message));
    }
    let text = &*escapes::with_letters(text);
    let dialect = PostgreSqlDialect {};
    let all = Tokenizer::new(&dialect, text).tokenize_with_location().map_err(|error| {
        let position = position_of(text, error.location);
        let message = match error.message.to_ascii_lowercase() {
            message if message.contains("unterminated") => message,
            _ => "syntax error".to_owned(),
        };
        Error::new(state::SYNTAX_ERROR, message).at(position)
    })?;
    let all = atomic_bodies::quote(all, text);
    let mut statements = Vec::new();
    let mut end = 0;
    for tokens in all.split(|token| token.token == Token::SemiColon) {
        end += tokens.len() + 1;
        let is_blank = |token: &&TokenWithSpan| matches!(token.token, Token::Whitespace(_));
        if tokens.iter().all(|token| is_blank(&token)) {
            continue;
        }
        let semicolon = all.get(end - 1).map(|token| token.span.start);
        let command =
            parse_one(tokens, &dialect).map_err(|error| error.located(text, semicolon))?;
        statement_clauses::check(&command)?;
        statements.push(Parsed { command });
    }
    Ok(statements)
}

/// Reads an expression that is stored as text, such as a default.
pub(crate) fn parse_expression(text: &str) -> Result<sqlparser::ast::Expr, Error> {
    let dialect = PostgreSqlDialect {};
    let tokens = Tokenizer::new(&dialect, text).tokenize_with_location();
    let parsed = tokens.map_err(ParserError::from).and_then(|mut tokens| {
        operators::join(&mut tokens);
        Parser::new(&dialect).with_tokens_with_locations(tokens).parse_expr()
    });
    parsed.map_err(|error| SyntaxError(error).located(text, None))
}

/// Reads one statement from tokens of a longer text.
pub(crate) fn parse_tokens(tokens: &[TokenWithSpan], text: &str) -> Result<Command, Error> {
    let parsed = parse_one(tokens, &PostgreSqlDialect {});
    let command = parsed.map_err(|error| error.located(text, None))?;
    statement_clauses::check(&command)?;
    Ok(command)
}

/// Reads a type from tokens of a longer text.
pub(crate) fn parse_data_type(
    tokens: &[TokenWithSpan],
    text: &str,
) -> Result<sqlparser::ast::DataType, Error> {
    let dialect = PostgreSqlDialect {};
    let mut parser = Parser::new(&dialect).with_tokens_with_locations(tokens.to_vec());
    let parsed = parser.parse_data_type().map_err(SyntaxError::from);
    let parsed = parsed.and_then(|found| expect_end(&mut parser).map(|()| found));
    parsed.map_err(|error| error.located(text, None))
}

fn parse_one(
    tokens: &[TokenWithSpan],
    dialect: &PostgreSqlDialect,
) -> Result<Command, SyntaxError> {
    let mut tokens = spelling::adapt(tokens);
    let elements = rewrites::schema_elements(&mut tokens);
    if !elements.is_empty() {
        let schema = Box::new(parse_one(&tokens, dialect)?);
        let elements = elements.iter().map(|element| parse_one(element, dialect));
        let elements = elements.collect::<Result<_, _>>()?;
        return Ok(Command::Utility(Utility::CreateSchema { schema, elements }));
    }
    if !nesting::is_acceptable(&tokens) {
        return Err(SyntaxError(ParserError::RecursionLimitExceeded));
    }
    if let Some((tag, name)) = leftovers::without_effect(&mut tokens) {
        let is_optional = (2..name).any(|at| spelling::words_at(&tokens, at, &["exists"]));
        let tables = Vec::from_iter((!is_optional).then(|| leftovers::object_name(&tokens, name)));
        return Ok(Command::Utility(Utility::Maintenance { tag, tables }));
    }
    if let Some(word) = statement_clauses::skipped_word(&tokens) {
        return Ok(Parser::new(dialect).expected("a constraint", word.clone())?);
    }
    indexes::spell(&mut tokens);
    let collations = collations::NewCollations::take(&mut tokens);
    let lifted = lifted::Lifted::take(&mut tokens);
    let mut parser = Parser::new(dialect).with_tokens_with_locations(tokens);
    if let Some(utility) = utility::parse(&mut parser)? {
        expect_end(&mut parser)?;
        return Ok(Command::Utility(utility));
    }
    let mut statement = parser.parse_statement()?;
    expect_end(&mut parser)?;
    lifted.put_into(&mut statement);
    collations.put_into(&mut statement);
    if let Some(ignored) = indexes::readiness_update(&statement) {
        return Ok(Command::Utility(ignored));
    }
    Ok(Command::Statement(Box::new(objects::with_new_table(statement))))
}

fn expect_end(parser: &mut Parser<'_>) -> Result<(), SyntaxError> {
    match parser.peek_token() {
        TokenWithSpan { token: Token::EOF, .. } => Ok(()),
        other => Ok(parser.expected("end of statement", other)?),
    }
}

struct SyntaxError(ParserError);

impl From<ParserError> for SyntaxError {
    fn from(error: ParserError) -> Self {
        Self(error)
    }
}

impl SyntaxError {
    /// PostgreSQL's message, which names the first token that does not fit. That may be the
    /// semicolon behind the statement.
    fn located(self, text: &str, semicolon: Option<Location>) -> Error {
        let message = match self.0 {
            ParserError::RecursionLimitExceeded => {
                return Error::new(state::TOO_COMPLEX, "the statement is nested too deeply")
                    .hint("Use lists, such as IN (...), instead of long chains of operators.");
            }
            ParserError::TokenizerError(message) | ParserError::ParserError(message) => message,
        };
        let (reason, location) = match message.rsplit_once(" at Line: ") {
            Some((reason, location)) => (reason, read_location(location)),
            None => (message.as_str(), None),
        };
        let found = reason.rsplit_once("found: ").map(|(_, found)| found);
        match found {
            Some("EOF") if semicolon.is_some() => {
                let position = semicolon.and_then(|location| position_of(text, location));
                Error::new(state::SYNTAX_ERROR, "syntax error at or near \";\"").at(position)
            }
            Some("EOF") => Error::new(state::SYNTAX_ERROR, "syntax error at end of input")
                .at(u32::try_from(text.chars().count() + 1).ok()),
            Some(found) => {
                let message = format!("syntax error at or near \"{found}\"");
                let position = location.and_then(|location| position_of(text, location));
                Error::new(state::SYNTAX_ERROR, message).at(position)
            }
            None => Error::new(state::SYNTAX_ERROR, format!("syntax error: {reason}")),
        }
    }
}

fn read_location(text: &str) -> Option<Location> {
    let (line, column) = text.split_once(", Column: ")?;
    Some(Location { line: line.parse().ok()?, column: column.trim().parse().ok()? })
}

/// The character at a place of the text; the first one is 1.
pub(crate) fn position_of(text: &str, location: Location) -> Option<u32> {
    if location.line == 0 {
        return None;
    }
    let offset = Lines::new(text).offset(location);
    u32::try_from(text.get(..offset)?.chars().count() + 1).ok()
}

/// The byte at a place of the text.
pub(crate) fn offset_of(text: &str, location: Location) -> usize {
    Lines::new(text).offset(location)
}

/// Where the lines of a text begin.
struct Lines<'a> {
    text: &'a str,
    starts: Vec<usize>,
}

impl<'a> Lines<'a> {
    fn new(text: &'a str) -> Self {
        let ends = text.bytes().enumerate().filter(|&(_, byte)| byte == b'\n');
        let starts = std::iter::once(0).chain(ends.map(|(at, _)| at + 1)).collect();
        Self { text, starts }
    }

    /// The byte at which a location lies. Lines and columns count from 1.
    fn offset(&self, location: Location) -> usize {
        let line = usize::try_from(location.line).unwrap_or(1).max(1) - 1;
        let start = self.starts.get(line).copied().unwrap_or(self.text.len());
        let column = usize::try_from(location.column).unwrap_or(1).max(1) - 1;
        let mut letters = self.text[start..].char_indices();
        letters.nth(column).map_or(self.text.len(), |(at, _)| start + at)
    }
}
