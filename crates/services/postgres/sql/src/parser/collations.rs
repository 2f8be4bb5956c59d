//! Collations: text is always compared by its bytes, so a statement that asks for another order
//! gets a warning.
//!
//! The clause is found among the tokens, since it can stand in columns, expressions, indexes,
//! domains, types and partition keys. A language's collation is then removed, so that no stored
//! definition claims an order that it does not have.

use sql_types::error::{Error, state};
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer};

use super::rewrites::is;
use super::spelling::{is_label, words_at};
use super::utility::{Utility, take_words};
use crate::names;

/// Collations and locales that order by bytes, in lower case.
const BYTE_ORDERS: [&str; 7] =
    ["default", "c", "posix", "ucs_basic", "c.utf8", "c.utf-8", "pg_c_utf8"];

/// One COLLATE clause.
struct Clause {
    name: String,
    /// Where the next token is.
    end: usize,
}

pub(crate) fn is_byte_order(name: &str) -> bool {
    BYTE_ORDERS.iter().any(|known| known.eq_ignore_ascii_case(name))
}

/// Whether this is a name that PostgreSQL gives to a language: `de_DE.utf8` or `de-x-icu`.
fn is_language(name: &str) -> bool {
    let locale = name.split(['.', '@']).next().and_then(|locale| locale.split_once('_'));
    let is_locale = locale.is_some_and(|(language, region)| {
        (2..=3).contains(&language.len())
            && region.len() == 2
            && region.bytes().all(|letter| letter.is_ascii_uppercase())
    });
    is_locale || name.ends_with("-x-icu") || name == "unicode"
}

pub(super) fn no_effect(name: &str) -> Error {
    let message = format!("collation \"{name}\" has no effect: text is compared by its bytes");
    Error::new(state::WARNING, message).hint("The order is that of the collation \"C\".")
}

/// One warning for each collation that a statement names in vain, also in the body of a function.
pub(super) fn warnings(tokens: &[TokenWithSpan]) -> Vec<Error> {
    let mut found = ignored(tokens);
    let is_code = |token: &&TokenWithSpan| !matches!(token.token, Token::Whitespace(_));
    let first = tokens.iter().position(|token| is_code(&token)).unwrap_or(0);
    if words_at(tokens, first, &["do"]) || words_at(tokens, first, &["create"]) {
        for token in tokens {
            let Token::DollarQuotedString(body) = &token.token else { continue };
            let body = Tokenizer::new(&PostgreSqlDialect {}, &body.value).tokenize_with_location();
            found.extend(ignored(&body.unwrap_or_default()));
        }
    }
    found.sort_unstable();
    found.dedup();
    found.iter().map(|name| no_effect(name)).collect()
}

/// `tokens` still have their whitespace.
fn ignored(tokens: &[TokenWithSpan]) -> Vec<String> {
    if !(0..tokens.len()).any(|at| words_at(tokens, at, &["collate"])) {
        return Vec::new();
    }
    let code = tokens.iter().filter(|token| !matches!(token.token, Token::Whitespace(_)));
    let code: Vec<TokenWithSpan> = code.cloned().collect();
    let names = (0..code.len()).filter_map(|at| clause_at(&code, at)).map(|clause| clause.name);
    names.filter(|name| !is_byte_order(name)).collect()
}

fn clause_at(tokens: &[TokenWithSpan], at: usize) -> Option<Clause> {
    if !words_at(tokens, at, &["collate"]) || is_label(tokens, at) {
        return None;
    }
    let last = at + if is(tokens, at + 2, &Token::Period) { 3 } else { 1 };
    let TokenWithSpan { token: Token::Word(word), span } = tokens.get(last)? else { return None };
    Some(Clause { name: names::folded(&word.clone().into_ident(*span)), end: last + 1 })
}

/// Removes the clauses that name a language. In ALTER TABLE it removes all, since `sqlparser` reads
/// none after a new type.
pub(super) fn remove(tokens: &mut Vec<TokenWithSpan>) {
    let removes_all = words_at(tokens, 0, &["alter", "table"]);
    let mut at = 0;
    while at < tokens.len() {
        match clause_at(tokens, at).filter(|clause| removes_all || is_language(&clause.name)) {
            Some(clause) => drop(tokens.drain(at..clause.end)),
            None => at += 1,
        }
    }
}

/// CREATE COLLATION and DROP COLLATION, which store nothing. `None` leaves the statement to others.
pub(super) fn parse(parser: &mut Parser<'_>) -> Result<Option<Utility>, ParserError> {
    let creates = take_words(parser, &["create", "collation"]);
    if !creates && !take_words(parser, &["drop", "collation"]) {
        return Ok(None);
    }
    let _ = take_words(parser, &["if", "not", "exists"]) || take_words(parser, &["if", "exists"]);
    let name = names::parts(&parser.parse_object_name(false)?).pop().unwrap_or_default();
    let mut is_deterministic = true;
    while parser.peek_token_ref().token != Token::EOF {
        if take_words(parser, &["deterministic"]) && parser.consume_token(&Token::Eq) {
            let value = parser.next_token().to_string().replace('\'', "").to_lowercase();
            is_deterministic = ["true", "on", "1"].contains(&value.as_str());
        } else {
            parser.next_token();
        }
    }
    Ok(Some(match (creates, is_deterministic) {
        // It would make different texts equal, which unique constraints then miss.
        (true, false) => Utility::Unsupported("A nondeterministic collation"),
        (true, true) => Utility::Ignored { tag: "CREATE COLLATION", warning: no_effect(&name) },
        (false, _) => Utility::Maintenance { tag: "DROP COLLATION", tables: Vec::new() },
    }))
}
