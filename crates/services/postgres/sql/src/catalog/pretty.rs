//! Pretty form of stored expressions: without the parentheses that their operators' order makes
//! superfluous, as PostgreSQL's `pg_get_expr(…, true)` and `\d` show them.
//!
//! Stored texts have parentheses around each operator (`ddl::expression_text`), so a pair of them
//! holds exactly one operation.

use std::ops::Range;

use sqlparser::tokenizer::{Token, Word};

use super::stored_text::{StoredText, tokens_of};

/// What stands between two parentheses.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Operation {
    /// A name, a literal or a call.
    Single,
    Sum,
    Product,
    Other,
    /// `= ANY (…)`
    AnyOf,
    And,
    Or,
    Not,
}

/// What the parentheses stand in.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    /// At the beginning, or as an argument.
    Free,
    Cast,
    /// An operand, and whether it is the first one.
    Operand(Operation, bool),
}

/// The text in its pretty form.
pub(crate) fn pretty(text: &str) -> String {
    let stored = StoredText::of(text);
    if stored.tokens.is_empty() {
        return text.to_owned();
    }
    let mut result = String::with_capacity(text.len());
    write(&stored, 0..stored.tokens.len(), Place::Free, &mut result);
    result
}

/// Whether the text has operands on its outermost level.
pub(crate) fn is_operation(text: &str) -> bool {
    operation(&tokens_of(text)) != Operation::Single
}

/// Whether the text is a call of a function, and nothing more.
pub(crate) fn is_call(text: &str) -> bool {
    let tokens = tokens_of(text);
    let name = if tokens.get(1) == Some(&Token::Period) { 2 } else { 0 };
    matches!(tokens.get(name..), Some([Token::Word(_), Token::LParen, ..]))
        && name + closing(&tokens[name + 1..]) + 2 == tokens.len()
}

/// Writes the tokens in `part`.
fn write(stored: &StoredText<'_>, part: Range<usize>, place: Place, out: &mut String) {
    let (first, tokens) = (part.start, &stored.tokens[part]);
    let own = operation(tokens);
    let mut at = 0;
    while let Some(token) = tokens.get(at) {
        if *token != Token::LParen {
            out.push_str(stored.source(first + at));
            at += 1;
            continue;
        }
        let end = at + closing(&tokens[at..]);
        let inner = first + at + 1..first + end.max(at + 1);
        let before = tokens[..at].iter().rfind(|token| !matches!(token, Token::Whitespace(_)));
        let is_list = matches!(before, Some(Token::Word(word)) if !is_operator(word));
        let inside = if is_list {
            Place::Free
        } else if tokens.get(end + 1) == Some(&Token::DoubleColon) {
            Place::Cast
        } else if own == Operation::Single {
            place
        } else {
            Place::Operand(own, at == 0)
        };
        if is_list || needs_parentheses(operation(&stored.tokens[inner.clone()]), inside) {
            out.push('(');
            write(stored, inner, Place::Free, out);
            out.push(')');
        } else {
            write(stored, inner, inside, out);
        }
        at = end + 1;
    }
}

/// PostgreSQL's own rules.
fn needs_parentheses(inner: Operation, place: Place) -> bool {
    use Operation::{And, AnyOf, Not, Or, Product, Single, Sum};
    match (inner, place) {
        (Single, _) | (_, Place::Free) => false,
        (_, Place::Cast) => true,
        (And | Not, Place::Operand(And | Or, _)) | (Or, Place::Operand(Or, _)) => false,
        (And | Not | Or | AnyOf, Place::Operand(..)) => true,
        (_, Place::Operand(And | Or | Not, _)) => false,
        (Product, Place::Operand(Sum, _)) => false,
        (Sum, Place::Operand(Sum, first)) | (Product, Place::Operand(Product, first)) => !first,
        _ => true,
    }
}

/// Words around which operands stand, unlike the name of a function.
fn is_operator(word: &Word) -> bool {
    let words = ["and", "or", "not", "is", "when", "then", "else", "case", "distinct", "from"];
    word.quote_style.is_none() && words.iter().any(|known| word.value.eq_ignore_ascii_case(known))
}

/// The operation whose operands these tokens are.
fn operation(tokens: &[Token]) -> Operation {
    let (mut depth, mut found) = (0, Operation::Single);
    for token in tokens {
        match token {
            Token::LParen | Token::LBracket => depth += 1,
            Token::RParen | Token::RBracket => depth -= 1,
            _ if depth > 0 => {}
            Token::Word(word) if word.quote_style.is_none() => {
                match word.value.to_ascii_lowercase().as_str() {
                    "case" => return Operation::Single,
                    "and" => return Operation::And,
                    "or" => return Operation::Or,
                    "not" if found == Operation::Single => return Operation::Not,
                    "any" | "all" => return Operation::AnyOf,
                    "is" => found = Operation::Other,
                    // Keywords are in capitals, unlike columns of these names.
                    _ if ["IN", "LIKE", "ILIKE", "SIMILAR"].contains(&word.value.as_str()) => {
                        found = Operation::Other;
                    }
                    _ => {}
                }
            }
            Token::Plus | Token::Minus => found = Operation::Sum,
            Token::Mul | Token::Div | Token::Mod => found = Operation::Product,
            Token::Word(_)
            | Token::Whitespace(_)
            | Token::DoubleColon
            | Token::Comma
            | Token::Period
            | Token::Number(..)
            | Token::SingleQuotedString(_)
            | Token::EscapedStringLiteral(_) => {}
            _ => found = Operation::Other,
        }
    }
    found
}

/// The place of the parenthesis that closes the first one.
fn closing(tokens: &[Token]) -> usize {
    let mut depth = 0;
    let ends = tokens.iter().position(|token| {
        match token {
            Token::LParen => depth += 1,
            Token::RParen => depth -= 1,
            _ => {}
        }
        depth == 0
    });
    ends.unwrap_or(tokens.len())
}
