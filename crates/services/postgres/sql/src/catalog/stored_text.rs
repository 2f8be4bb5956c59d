//! Stored text: SQL that is kept as text and parsed again.
//!
//! Invariant: strings and names keep their values. `sqlparser` does not print them faithfully: a
//! token loses its escapes, and a syntax tree takes `''` and `\'` for quotes that are escaped
//! already. So a tree becomes text through [`printed`], and text changes through [`edited`], which
//! copies all that it does not replace.

use std::convert::Infallible;
use std::fmt::Display;
use std::ops::ControlFlow;

use sqlparser::ast::{Ident, Value, ValueWithSpan, VisitMut, VisitorMut};
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::tokenizer::{Location, Token, TokenWithSpan, Tokenizer};

/// A text with its tokens, blanks included.
pub(crate) struct StoredText<'a> {
    text: &'a str,
    /// Empty if the text cannot be read.
    pub(crate) tokens: Vec<Token>,
    /// The byte at which each token begins, and the length of the text.
    starts: Vec<usize>,
}

/// New text in the place of some tokens.
pub(crate) struct Edit {
    /// At least one.
    pub(crate) tokens: usize,
    pub(crate) text: String,
}

impl Edit {
    pub(crate) fn of_token(text: String) -> Self {
        Self { tokens: 1, text }
    }
}

impl<'a> StoredText<'a> {
    pub(crate) fn of(text: &'a str) -> Self {
        let all = Tokenizer::new(&PostgreSqlDialect {}, text).tokenize_with_location();
        let (mut tokens, mut starts) = (Vec::new(), Vec::new());
        let (mut letters, mut place) = (text.chars(), Location::new(1, 1));
        for TokenWithSpan { token, span } in all.unwrap_or_default() {
            while place < span.start
                && let Some(letter) = letters.next()
            {
                place = match letter {
                    '\n' => Location::new(place.line + 1, 1),
                    _ => Location::new(place.line, place.column + 1),
                };
            }
            tokens.push(token);
            starts.push(text.len() - letters.as_str().len());
        }
        starts.push(text.len());
        Self { text, tokens, starts }
    }

    /// A token as it is written.
    pub(crate) fn source(&self, at: usize) -> &'a str {
        &self.text[self.starts[at]..self.starts[at + 1]]
    }
}

pub(crate) fn tokens_of(text: &str) -> Vec<Token> {
    StoredText::of(text).tokens
}

/// Whether a text may hold a name, also within a string. That is much cheaper than its tokens.
pub(crate) fn may_hold_name(text: &str, name: &str) -> bool {
    let is_name = |part: &[u8]| part.eq_ignore_ascii_case(name.as_bytes());
    let may_be_escaped = name.bytes().any(|byte| !byte.is_ascii() || b"\"'\\".contains(&byte));
    may_be_escaped || name.is_empty() || text.as_bytes().windows(name.len()).any(is_name)
}

/// The text with the edits that `edit_at` has for the places of its tokens. A text that cannot be
/// read stays as it is.
pub(crate) fn edited(text: &str, edit_at: impl Fn(&[Token], usize) -> Option<Edit>) -> String {
    let StoredText { tokens, starts, .. } = StoredText::of(text);
    let (mut result, mut copied, mut at) = (String::with_capacity(text.len()), 0, 0);
    while at < tokens.len() {
        let Some(edit) = edit_at(&tokens, at) else {
            at += 1;
            continue;
        };
        assert!(edit.tokens > 0, "an edit replaces no token");
        result.push_str(&text[copied..starts[at]]);
        result.push_str(&edit.text);
        at += edit.tokens;
        copied = starts[at];
    }
    result + &text[copied..]
}

/// A part of a syntax tree as text that parses to the same values.
pub(crate) fn printed<T: Clone + Display + VisitMut>(node: &T) -> String {
    let mut node = node.clone();
    let ControlFlow::Continue(()) = node.visit(&mut Quoter);
    node.to_string()
}

/// Replaces strings and quoted names by nodes that print their text unchanged.
struct Quoter;

impl VisitorMut for Quoter {
    type Break = Infallible;

    fn pre_visit_value(&mut self, value: &mut ValueWithSpan) -> ControlFlow<Infallible> {
        if let Some(text) = string_of(&value.value) {
            value.value = Value::Placeholder(quoted_literal(text));
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_ident(&mut self, name: &mut Ident) -> ControlFlow<Infallible> {
        if let Some(quote) = name.quote_style.take_if(|quote| matches!(quote, '"' | '\'')) {
            name.value = enclosed(&name.value, quote);
        }
        ControlFlow::Continue(())
    }
}

/// The value of a string, however it is quoted.
pub(crate) fn string_of(value: &Value) -> Option<&str> {
    match value {
        Value::SingleQuotedString(text)
        | Value::EscapedStringLiteral(text)
        | Value::UnicodeStringLiteral(text)
        | Value::NationalStringLiteral(text) => Some(text),
        Value::DollarQuotedString(text) => Some(&text.value),
        _ => None,
    }
}

/// As [`string_of`], for a token.
pub(crate) fn string_in(token: &Token) -> Option<&str> {
    match token {
        Token::SingleQuotedString(text)
        | Token::EscapedStringLiteral(text)
        | Token::UnicodeStringLiteral(text)
        | Token::NationalStringLiteral(text) => Some(text),
        Token::DollarQuotedString(text) => Some(&text.value),
        _ => None,
    }
}

/// A string as the standard writes it: a backslash is a character like others.
pub(crate) fn quoted_literal(text: &str) -> String {
    enclosed(text, '\'')
}

/// A name in quotes, whether or not it needs them.
pub(super) fn quoted_name(name: &str) -> String {
    enclosed(name, '"')
}

fn enclosed(text: &str, quote: char) -> String {
    format!("{quote}{}{quote}", text.replace(quote, &format!("{quote}{quote}")))
}

/// The text with all strings in the standard's form. Earlier releases stored `E'…'`.
pub(crate) fn with_standard_strings(text: &str) -> String {
    edited(text, |tokens, at| string_in(&tokens[at]).map(quoted_literal).map(Edit::of_token))
}

/// The text as a session reads it whose `standard_conforming_strings` is off.
pub(crate) fn with_escaped_strings(text: &str) -> String {
    edited(text, |tokens, at| match &tokens[at] {
        Token::SingleQuotedString(value) => {
            Some(Edit::of_token(sql_types::functions::text::quoted(value)))
        }
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parser::parse_expression;

    #[test]
    fn an_edit_leaves_all_else_as_it_was_written() {
        let text = "(é ~ E'\\\\d\\'' /* ü\n*/ || $a$\r\n'$a$ || U&'\\00e4' || \"x\"\"\"\"\" || a)";
        let renamed = edited(text, |tokens, at| {
            (tokens[at] == Token::make_word("a", None)).then(|| Edit::of_token("b".to_owned()))
        });
        assert_eq!(renamed, text.replace(" a)", " b)"));
        assert_eq!(edited(r"a = E'\'", |_, _| Some(Edit::of_token(String::new()))), r"a = E'\'");
    }

    #[test]
    fn a_printed_tree_parses_to_the_same_tree() {
        let text = r#"CASE "a""""\""" WHEN '''''' THEN '\''' ELSE f('\', - -1) END"#;
        let tree = parse_expression(text).unwrap();
        assert_eq!(parse_expression(&printed(&tree)).unwrap(), tree);
    }

    #[test]
    fn strings_of_earlier_releases_get_the_standard_form() {
        assert_eq!(with_standard_strings(r"a ~ E'\\d''' || $$'$$"), r"a ~ '\d''' || ''''");
    }
}
