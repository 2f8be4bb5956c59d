//! Statements about collations, and the COLLATE clauses that `sqlparser` does not read.

use std::collections::BTreeMap;

use sqlparser::ast::{
    AlterColumnOperation, AlterTableOperation, DataType, Expr, Ident, ObjectName, Statement,
};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Span, Token, TokenWithSpan};

use super::ObjectChange;
use super::leftovers::object_name;
use super::rewrites::is;
use super::routine::{expect_words, parse_text};
use super::spelling::{is_label, words_at};
use super::utility::{Utility, take_words};
use crate::catalog::stored_text::string_in;
use crate::names::folded;

type Parsing<T> = Result<T, ParserError>;

/// By their names in lower case.
pub(crate) type LocaleOptions = BTreeMap<String, String>;

#[derive(Debug)]
pub(crate) enum CollationStatement {
    Create { name: ObjectName, if_not_exists: bool, source: CollationSource },
    Alter { name: ObjectName, change: CollationChange },
    Drop { names: Vec<ObjectName>, if_exists: bool, cascade: bool },
}

#[derive(Debug)]
pub(crate) enum CollationSource {
    Options(LocaleOptions),
    Copy(ObjectName),
}

#[derive(Debug)]
pub(crate) enum CollationChange {
    Rename(Ident),
    SetSchema(Ident),
    Comment(Option<String>),
    RefreshVersion,
}

/// `None` leaves the statement to others.
pub(super) fn parse(parser: &mut Parser<'_>) -> Parsing<Option<Utility>> {
    let statement = if take_words(parser, &["create", "collation"]) {
        let if_not_exists = take_words(parser, &["if", "not", "exists"]);
        let name = parser.parse_object_name(false)?;
        let source = if take_words(parser, &["from"]) {
            CollationSource::Copy(parser.parse_object_name(false)?)
        } else {
            parser.expect_token(&Token::LParen)?;
            let options = LocaleOptions::from_iter(parser.parse_comma_separated(parse_option)?);
            parser.expect_token(&Token::RParen)?;
            let is_on = |value: &String| ["true", "on", "1"].contains(&&*value.to_lowercase());
            if !options.get("deterministic").is_none_or(is_on) {
                // Unique keys would then depend on the version of the library.
                return Ok(Some(Utility::Unsupported("A nondeterministic collation")));
            }
            CollationSource::Options(options)
        };
        CollationStatement::Create { name, if_not_exists, source }
    } else if take_words(parser, &["alter", "collation"]) {
        let name = parser.parse_object_name(false)?;
        let change = if take_words(parser, &["rename", "to"]) {
            CollationChange::Rename(parser.parse_identifier()?)
        } else if take_words(parser, &["set", "schema"]) {
            CollationChange::SetSchema(parser.parse_identifier()?)
        } else {
            expect_words(parser, &["refresh", "version"])?;
            CollationChange::RefreshVersion
        };
        CollationStatement::Alter { name, change }
    } else if take_words(parser, &["comment", "on", "collation"]) {
        let name = parser.parse_object_name(false)?;
        expect_words(parser, &["is"])?;
        let comment = if take_words(parser, &["null"]) { None } else { Some(parse_text(parser)?) };
        CollationStatement::Alter { name, change: CollationChange::Comment(comment) }
    } else if take_words(parser, &["drop", "collation"]) {
        let if_exists = take_words(parser, &["if", "exists"]);
        let names = parser.parse_comma_separated(|parser| parser.parse_object_name(false))?;
        let cascade = !take_words(parser, &["restrict"]) && take_words(parser, &["cascade"]);
        CollationStatement::Drop { names, if_exists, cascade }
    } else {
        return Ok(None);
    };
    Ok(Some(Utility::Object(ObjectChange::Collation(statement))))
}

fn parse_option(parser: &mut Parser<'_>) -> Parsing<(String, String)> {
    let name = folded(&parser.parse_identifier()?);
    if !parser.consume_token(&Token::Eq) {
        return Ok((name, "true".to_owned()));
    }
    let next = parser.next_token();
    let value = match &next.token {
        Token::Word(word) => Some(word.value.clone()),
        Token::Number(digits, _) => Some(digits.clone()),
        other => string_in(other).map(str::to_owned),
    };
    value.map_or_else(|| parser.expected("a value", next), |value| Ok((name, value)))
}

/// A type, and the COLLATE clause behind it.
pub(super) fn parse_type(parser: &mut Parser<'_>) -> Parsing<DataType> {
    let kind = parser.parse_data_type()?;
    let name = take_words(parser, &["collate"]).then(|| parser.parse_object_name(false));
    Ok(collated_type(&kind, name.transpose()?.as_ref()))
}

/// The form in which the binder reads a declaration.
pub(crate) fn collated_type(kind: &DataType, collation: Option<&ObjectName>) -> DataType {
    match collation {
        Some(name) => DataType::Collate(Box::new(kind.clone()), name.clone()),
        None => kind.clone(),
    }
}

/// The key of an index without the COLLATE clause at its end, and the name in that clause.
pub(crate) fn split_collation(key: &Expr) -> (&Expr, Option<&ObjectName>) {
    let mut inner = key;
    while let Expr::Nested(nested) = inner {
        inner = nested;
    }
    match inner {
        Expr::Collate { expr, collation } => (expr, Some(collation)),
        _ => (key, None),
    }
}

/// `COLLATION FOR (a)` is read as `pg_collation_for(a)`.
pub(super) fn spell(tokens: &mut Vec<TokenWithSpan>) {
    let mut at = 0;
    while at < tokens.len() {
        if words_at(tokens, at, &["collation", "for"]) && is(tokens, at + 2, &Token::LParen) {
            tokens[at].token = Token::make_word("pg_collation_for", None);
            tokens.remove(at + 1);
        }
        at += 1;
    }
}

/// Removes the COLLATE clause at this place, if there is one.
pub(super) fn take_clause(tokens: &mut Vec<TokenWithSpan>, at: usize) -> Option<ObjectName> {
    let last = at + if is(tokens, at + 2, &Token::Period) { 3 } else { 1 };
    let has_name = matches!(tokens.get(last)?.token, Token::Word(_));
    if !has_name || !words_at(tokens, at, &["collate"]) || is_label(tokens, at) {
        return None;
    }
    let name = object_name(tokens, at + 1);
    tokens.drain(at..=last);
    Some(name)
}

/// The clauses of `ALTER COLUMN … TYPE … COLLATE`, each with the place of its column's name.
pub(super) struct NewCollations(Vec<(Span, ObjectName)>);

impl NewCollations {
    pub(super) fn take(tokens: &mut Vec<TokenWithSpan>) -> Self {
        let (mut found, mut column, mut at) = (Vec::new(), None, 3);
        while at < tokens.len() && words_at(tokens, 0, &["alter", "table"]) {
            let is_type = words_at(tokens, at, &["type"]) || words_at(tokens, at, &["set", "data"]);
            let is_altered = words_at(tokens, at - 2, &["alter"])
                || words_at(tokens, at - 3, &["alter", "column"]);
            if is_type && is_altered {
                column = Some(tokens[at - 1].span);
            } else if is(tokens, at, &Token::Comma)
                || ["using", "default"].iter().any(|word| words_at(tokens, at, &[word]))
            {
                column = None;
            } else if let Some(span) = column
                && let Some(name) = take_clause(tokens, at)
            {
                found.push((span, name));
                column = None;
            }
            at += 1;
        }
        Self(found)
    }

    pub(super) fn put_into(self, statement: &mut Statement) {
        let Statement::AlterTable(alter) = statement else { return };
        for operation in &mut alter.operations {
            if let AlterTableOperation::AlterColumn { column_name, op } = operation
                && let AlterColumnOperation::SetDataType { data_type, .. } = op
                && let Some((_, name)) = self.0.iter().find(|(span, _)| *span == column_name.span)
            {
                *data_type = collated_type(data_type, Some(name));
            }
        }
    }
}
