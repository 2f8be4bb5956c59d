//! Indexes and constraints: ALTER INDEX, and the clauses that `sqlparser` does not read.

use sql_types::error::{Error, state};
use sqlparser::ast::{
    AlterTableOperation, ConstraintCharacteristics, ConstraintUsingIndex, DeferrableInitial, Expr,
    Ident, ObjectName, Statement, TableConstraint, TableFactor,
};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::rewrites::{closing, is, sign};
use super::spelling::words_at;
use super::utility::take_words;
use super::{ObjectChange, Utility};
use crate::catalog::Deferral;
use crate::catalog::definition::shown_option;
use crate::catalog::stored_text::string_in;
use crate::names::{folded, parts};

/// Stands for the index in the spelling of ALTER CONSTRAINT.
const ALTERED: &str = "(alter constraint)";

#[derive(Debug)]
pub(crate) enum IndexChange {
    Rename(ObjectName),
    Set(Vec<Expr>),
    Reset(Vec<Ident>),
    /// ATTACH PARTITION.
    Attach(ObjectName),
}

/// Reads what follows ALTER INDEX.
pub(super) fn parse_alter(parser: &mut Parser<'_>) -> Result<ObjectChange, ParserError> {
    let if_exists = take_words(parser, &["if", "exists"]);
    let name = parser.parse_object_name(false)?;
    let change = if take_words(parser, &["rename", "to"]) {
        IndexChange::Rename(parser.parse_object_name(false)?)
    } else if take_words(parser, &["attach", "partition"]) {
        IndexChange::Attach(parser.parse_object_name(false)?)
    } else {
        let verb = parser.expect_one_of_keywords(&[Keyword::SET, Keyword::RESET])?;
        parser.expect_token(&Token::LParen)?;
        let change = match verb {
            Keyword::SET => IndexChange::Set(parser.parse_comma_separated(Parser::parse_expr)?),
            _ => IndexChange::Reset(parser.parse_comma_separated(Parser::parse_identifier)?),
        };
        parser.expect_token(&Token::RParen)?;
        change
    };
    Ok(ObjectChange::AlterIndex { name, if_exists, change })
}

/// The constraint that ALTER CONSTRAINT names, and when it is to be checked.
pub(crate) fn altered_constraint(operation: &AlterTableOperation) -> Option<(String, Deferral)> {
    let AlterTableOperation::AddConstraint { constraint, .. } = operation else { return None };
    let TableConstraint::UniqueUsingIndex(key) = constraint else { return None };
    let ConstraintUsingIndex { name, index_name, characteristics } = key;
    let name = name.as_ref().filter(|_| index_name.value == ALTERED)?;
    Some((folded(name), deferral(characteristics.as_ref())))
}

pub(crate) fn deferral(given: Option<&ConstraintCharacteristics>) -> Deferral {
    let deferred = given.is_some_and(|one| one.initially == Some(DeferrableInitial::Deferred));
    let deferrable = deferred || given.is_some_and(|one| one.deferrable == Some(true));
    Deferral { deferrable, deferred }
}

/// The name of an operator class, and its parameters in their parentheses.
pub(crate) fn class_and_options(class: &ObjectName) -> (Vec<String>, Option<String>) {
    let mut name = parts(class);
    // Folding would cut it to the length of a name.
    let last = class.0.last().and_then(|part| part.as_ident());
    let options = last.filter(|last| last.quote_style == Some('[')).map(|last| last.value.clone());
    name.truncate(name.len() - usize::from(options.is_some()));
    (name, options)
}

/// Migrations switch indexes off through `pg_index.indisready`, and rebuild them afterwards.
pub(super) fn readiness_update(statement: &Statement) -> Option<Utility> {
    let Statement::Update(update) = statement else { return None };
    let TableFactor::Table { name, .. } = &update.table.relation else { return None };
    let last = name.0.last()?.as_ident()?;
    let is_one = last.value.eq_ignore_ascii_case("pg_index")
        && matches!(parts(name).join(".").as_str(), "pg_index" | "pg_catalog.pg_index")
        && update.returning.is_none()
        && update
            .assignments
            .iter()
            .all(|one| one.target.to_string().eq_ignore_ascii_case("indisready"));
    let message = "setting pg_index.indisready has no effect: writes maintain all indexes";
    is_one
        .then(|| Utility::Ignored { tag: "UPDATE 0", warning: Error::new(state::WARNING, message) })
}

pub(super) fn spell(tokens: &mut Vec<TokenWithSpan>) {
    let creates =
        |kind| words_at(tokens, 0, &["create"]) && (1..3).any(|at| words_at(tokens, at, &[kind]));
    let (is_index, is_alter) = (creates("index"), words_at(tokens, 0, &["alter", "table"]));
    if !is_index && !is_alter && !creates("table") {
        return;
    }
    if is_alter {
        // `ALTER TABLE t *` includes the children, as without the star.
        let is_name = |one: &TokenWithSpan| matches!(one.token, Token::Word(_) | Token::Period);
        let name = if words_at(tokens, 2, &["if", "exists"]) { 4 } else { 2 };
        let star = tokens.iter().take(name + 4).position(|one| !is_name(one));
        if let Some(star) = star.filter(|at| is(tokens, *at, &Token::Mul)) {
            tokens.remove(star);
        }
    }
    let (mut at, mut depth) = (2, 0_usize);
    while at + 1 < tokens.len() {
        if !is_index
            && (is_alter || depth > 0)
            && let Some(end) = storage_clause_end(tokens, at)
        {
            tokens.drain(at..=end);
            continue;
        }
        depth += usize::from(is(tokens, at, &Token::LParen));
        depth = depth.saturating_sub(is(tokens, at, &Token::RParen).into());
        if is_alter && at + 2 < tokens.len() && words_at(tokens, at, &["alter", "constraint"]) {
            // `ALTER CONSTRAINT c` is read as `ADD CONSTRAINT c UNIQUE USING INDEX`.
            tokens[at].token = Token::make_keyword("ADD");
            let words = ["UNIQUE", "USING", "INDEX"].map(Token::make_keyword).into_iter();
            let words = words.chain([Token::make_word(ALTERED, Some('"'))]);
            tokens.splice(at + 3..at + 3, words.map(TokenWithSpan::wrap));
        } else if is_index
            && is(tokens, at - 1, &Token::RParen)
            && words_at(tokens, at, &["tablespace"])
        {
            tokens.drain(at..at + 2);
        } else if is_index {
            name_class_options(tokens, at);
        }
        at += 1;
    }
}

/// The last token of `WITH (fillfactor = 70)` or `USING INDEX TABLESPACE t` in a constraint.
fn storage_clause_end(tokens: &[TokenWithSpan], at: usize) -> Option<usize> {
    match tokens.get(at + 3)?.token {
        Token::Word(_) if words_at(tokens, at, &["using", "index", "tablespace"]) => Some(at + 3),
        Token::Eq if words_at(tokens, at, &["with"]) && is(tokens, at + 1, &Token::LParen) => {
            closing(tokens, at + 1)
        }
        _ => None,
    }
}

/// `a gist_trgm_ops (siglen = 32)` gets the parameters as the last part of the class's name, in
/// quotes that no client can write.
fn name_class_options(tokens: &mut Vec<TokenWithSpan>, at: usize) -> Option<()> {
    let Token::Word(class) = &tokens[at].token else { return None };
    if !is(tokens, at + 1, &Token::LParen)
        || !class.value.to_lowercase().ends_with("_ops")
        || matches!(tokens[at - 1].token, Token::LParen | Token::Comma)
    {
        return None;
    }
    let close = closing(tokens, at + 1)?;
    let options = tokens[at + 2..close].split(|one| one.token == Token::Comma).map(|option| {
        let [name, TokenWithSpan { token: Token::Eq, .. }, value @ ..] = option else {
            return None;
        };
        let text = |one: &TokenWithSpan| {
            string_in(&one.token).map_or_else(|| one.to_string(), str::to_owned)
        };
        Some(shown_option(&text(name).to_lowercase(), &value.iter().map(text).collect::<String>()))
    });
    let options = format!("({})", options.collect::<Option<Vec<_>>>()?.join(", "));
    let name = [Token::Period, Token::make_word(&options, Some('['))];
    let name = name.map(|token| sign(token, &tokens[at]));
    tokens.splice(at + 1..=close, name);
    Some(())
}
