//! TABLESAMPLE as PostgreSQL writes it.
//!
//! `sqlparser` takes only a number as the seed, and takes the query's OFFSET for a part of the
//! clause. So `method (percent) REPEATABLE (seed)` is read as one expression, in which the method
//! is a function and REPEATABLE an operator. Printed, that is PostgreSQL's syntax again.

use sql_types::error::Error;
use sqlparser::ast::{
    BinaryOperator, Expr, Function, TableSample, TableSampleKind, TableSampleModifier,
    TableSampleQuantity,
};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::query_clauses::foreign;
use super::rewrites::{closing, is, sign};
use super::spelling::{is_label, words_at};

const REPEATABLE: &str = "REPEATABLE";

/// The parts of a TABLESAMPLE clause.
pub(crate) struct Sample<'a> {
    /// The method with its arguments.
    pub(crate) method: &'a Function,
    pub(crate) seed: Option<&'a Expr>,
}

impl<'a> Sample<'a> {
    /// Fails for the forms of other dialects.
    pub(crate) fn of(clause: &'a TableSampleKind) -> Result<Self, Error> {
        let (TableSampleKind::BeforeTableAlias(clause) | TableSampleKind::AfterTableAlias(clause)) =
            clause;
        let other_form = || foreign("this form of TABLESAMPLE");
        let TableSample {
            modifier: TableSampleModifier::TableSample,
            name: None,
            quantity: Some(TableSampleQuantity { parenthesized: false, value, unit: None }),
            seed: None,
            bucket: None,
            offset: None,
        } = &**clause
        else {
            return Err(other_form());
        };
        let (method, seed) = match value {
            Expr::BinaryOp { left, op: BinaryOperator::Custom(word), right }
                if word == REPEATABLE =>
            {
                (&**left, Some(&**right))
            }
            method => (method, None),
        };
        match (method, seed) {
            (Expr::Function(method), None | Some(Expr::Nested(_))) => Ok(Self { method, seed }),
            _ => Err(other_form()),
        }
    }
}

pub(super) fn spell(tokens: &mut Vec<TokenWithSpan>) {
    let mut at = 0;
    while at < tokens.len() {
        if words_at(tokens, at, &["tablesample"]) && !is_label(tokens, at) {
            spell_clause(tokens, at + 1);
        }
        at += 1;
    }
}

fn spell_clause(tokens: &mut Vec<TokenWithSpan>, method: usize) -> Option<()> {
    let open = method + if is(tokens, method + 1, &Token::Period) { 3 } else { 1 };
    if !is(tokens, open, &Token::LParen) {
        return None;
    }
    let mut end = closing(tokens, open)? + 1;
    let Token::Word(word) = &mut tokens[method].token else { return None };
    word.keyword = Keyword::NoKeyword;
    if words_at(tokens, end, &["repeatable"]) && is(tokens, end + 1, &Token::LParen) {
        tokens[end].token = Token::CustomBinaryOperator(REPEATABLE.to_owned());
        end = closing(tokens, end + 1)? + 1;
    }
    if words_at(tokens, end, &["offset"]) {
        let condition = ["WHERE", "TRUE"].map(|word| sign(Token::make_keyword(word), &tokens[end]));
        tokens.splice(end..end, condition);
    }
    Some(())
}
