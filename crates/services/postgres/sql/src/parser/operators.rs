//! Operators of extensions that `sqlparser` splits into several tokens, or binds too loosely.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::spelling::words_at;

const OPERATORS: [&str; 7] = ["@@@", "<=>", "<+>", "?<@", "?@>", "?@", "?~"];

/// Makes one token of each, with the precedence of all user-defined operators.
pub(super) fn join(tokens: &mut Vec<TokenWithSpan>) {
    tokens.retain(|token| !matches!(token.token, Token::Whitespace(_)));
    for at in 1..tokens.len() {
        // `path @ query` would be read as a value of the type `path`.
        if tokens[at].token == Token::AtSign && words_at(tokens, at - 1, &["path"]) {
            tokens[at].token = Token::CustomBinaryOperator("@".to_owned());
        }
    }
    join_quantifiers(tokens);
    if !(0..tokens.len()).any(|at| operator_at(&tokens[at..]).is_some()) {
        return;
    }
    let (given, mut at) = (std::mem::take(tokens), 0);
    while let Some(mut next) = given.get(at).cloned() {
        if let Some((operator, count)) = operator_at(&given[at..]) {
            at += count - 1;
            next.token = Token::CustomBinaryOperator(operator.to_owned());
            next.span.end = given[at].span.end;
        }
        tokens.push(next);
        at += 1;
    }
}

/// The operator that the first tokens spell without a gap, and their number.
fn operator_at(tokens: &[TokenWithSpan]) -> Option<(&'static str, usize)> {
    let count = match (&tokens.first()?.token, &tokens.get(1)?.token) {
        (Token::Spaceship, _) => 1,
        (Token::Question, _) | (Token::AtAt, Token::AtSign) => 2,
        (Token::Lt, Token::Plus) => 3,
        _ => return None,
    };
    let parts = tokens.get(..count)?;
    if parts.windows(2).any(|pair| pair[0].span.end != pair[1].span.start) {
        return None;
    }
    let text: String = parts.iter().map(|part| part.token.to_string()).collect();
    Some((OPERATORS.into_iter().find(|operator| *operator == text)?, count))
}

/// `sqlparser` reads ANY and ALL only behind comparisons and pattern matching. Behind other
/// operators, they become a part of the operator: `<@ ANY`.
fn join_quantifiers(tokens: &mut Vec<TokenWithSpan>) {
    tokens.dedup_by(|next, operator| {
        use Token::{
            ArrowAt, AtArrow, AtAt, AtQuestion, CaretAt, CustomBinaryOperator, Mod, Overlap,
            Question, ShiftLeft, ShiftRight,
        };
        let quantifier = match &next.token {
            Token::Word(word) if matches!(word.keyword, Keyword::ANY | Keyword::SOME) => "ANY",
            Token::Word(word) if word.keyword == Keyword::ALL => "ALL",
            _ => return false,
        };
        let joins = matches!(operator.token, CustomBinaryOperator(_))
            || [
                ArrowAt, AtArrow, AtAt, AtQuestion, CaretAt, Mod, Overlap, Question, ShiftLeft,
                ShiftRight,
            ]
            .contains(&operator.token);
        if joins {
            operator.token = CustomBinaryOperator(format!("{} {quantifier}", operator.token));
        }
        joins
    });
}
