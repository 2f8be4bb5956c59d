//! BEGIN ATOMIC … END: such a body of a function is read as `LANGUAGE sql AS '…'`, before its
//! semicolons could end the statement.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::Lines;

pub(super) fn quote(tokens: Vec<TokenWithSpan>, text: &str) -> Vec<TokenWithSpan> {
    if !tokens.iter().any(|token| keyword(token) == Keyword::ATOMIC) {
        return tokens;
    }
    let lines = Lines::new(text);
    let mut kept: Vec<TokenWithSpan> = Vec::new();
    let (mut defines, mut rest) = (false, &tokens[..]);
    while let Some(token) = rest.split_off_first() {
        defines &= token.token != Token::SemiColon;
        defines |= matches!(keyword(token), Keyword::FUNCTION | Keyword::PROCEDURE);
        if defines
            && keyword(token) == Keyword::ATOMIC
            && let Some(begin) = kept.iter().rposition(|one| !is_blank(one))
            && keyword(&kept[begin]) == Keyword::BEGIN
        {
            let Some(end) = end_of_body(rest) else { return tokens };
            let body = lines.offset(token.span.end)..lines.offset(rest[end].span.start);
            let body = Token::SingleQuotedString(text.get(body).unwrap_or_default().to_owned());
            let words = ["LANGUAGE", "SQL", "AS"].map(Token::make_keyword).into_iter();
            kept.truncate(begin);
            kept.extend(words.chain([body]).map(|word| super::rewrites::sign(word, token)));
            rest = &rest[end + 1..];
        } else {
            kept.push(token.clone());
        }
    }
    kept
}

/// The first END that stands where a statement would begin.
fn end_of_body(tokens: &[TokenWithSpan]) -> Option<usize> {
    let mut is_first = true;
    tokens.iter().position(|token| {
        !is_blank(token)
            && std::mem::replace(&mut is_first, token.token == Token::SemiColon)
            && keyword(token) == Keyword::END
    })
}

fn is_blank(token: &TokenWithSpan) -> bool {
    matches!(token.token, Token::Whitespace(_))
}

fn keyword(token: &TokenWithSpan) -> Keyword {
    if let Token::Word(word) = &token.token { word.keyword } else { Keyword::NoKeyword }
}
