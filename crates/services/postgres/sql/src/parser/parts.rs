//! Assignments to parts of a column, which `sqlparser` does not read: `set list[2] = 7` becomes
//! `set "[]list [ 2 ]" = 7`. And lists of arguments: `f(VARIADIC list)` becomes
//! `f("VARIADIC" => list)`.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::spelling::{text_of, words_at};

/// What the name of a column begins with that stands for a part of it; the part follows.
pub(crate) const PART: &str = "[]";

/// The name of an argument that is a list of arguments.
pub(crate) const VARIADIC: &str = "VARIADIC";

pub(super) fn name_lists(tokens: &mut Vec<TokenWithSpan>) {
    // Parameters have the word, too.
    let defines = ["create", "alter", "drop", "comment"];
    let is_routine =
        |at| ["function", "procedure"].iter().any(|kind| words_at(tokens, at, &[kind]));
    if defines.iter().any(|word| words_at(tokens, 0, &[word])) && (1..5).any(is_routine) {
        return;
    }
    let mut at = 1;
    while at < tokens.len() {
        let is_first = matches!(tokens[at - 1].token, Token::LParen | Token::Comma);
        if is_first && words_at(tokens, at, &["variadic"]) {
            let span = tokens[at].span;
            let name = TokenWithSpan { token: Token::make_word(VARIADIC, Some('"')), span };
            tokens.splice(at..=at, [name, TokenWithSpan { token: Token::RArrow, span }]);
        }
        at += 1;
    }
}

pub(super) fn name_parts(tokens: &mut Vec<TokenWithSpan>) {
    if !tokens.iter().any(|token| matches!(token.token, Token::LBracket | Token::Period)) {
        return;
    }
    let (mut at, mut updates) = (0, false);
    while at < tokens.len() {
        // Other statements set parameters, whose names can have dots.
        updates |= words_at(tokens, at, &["update"]);
        if updates && words_at(tokens, at, &["set"]) {
            name_parts_of_list(tokens, at + 1, &Token::Eq);
        }
        if words_at(tokens, at, &["insert", "into"]) {
            // The columns follow the table, which may have another name.
            let is_name =
                |token: &TokenWithSpan| matches!(token.token, Token::Word(_) | Token::Period);
            let named = tokens[at + 2..].iter().take_while(|token| is_name(token)).count();
            let open = at + 2 + named;
            let has_query = ["select", "values", "default", "with"]
                .iter()
                .any(|word| (at + 2..open).any(|at| words_at(tokens, at, &[word])));
            if tokens.get(open).is_some_and(|token| token.token == Token::LParen) && !has_query {
                name_parts_of_list(tokens, open + 1, &Token::RParen);
            }
        }
        at += 1;
    }
}

/// The columns from here to the end of the list. `end` stands behind a part, if no comma does.
fn name_parts_of_list(tokens: &mut Vec<TokenWithSpan>, mut at: usize, end: &Token) {
    loop {
        if *end == Token::Eq && tokens.get(at).is_some_and(|token| token.token == Token::LParen) {
            name_parts_of_list(tokens, at + 1, &Token::RParen);
        }
        let close = subscripts_end(tokens, at + 1);
        let is_part = close > at + 1
            && matches!(tokens[at].token, Token::Word(_))
            && tokens.get(close).is_some_and(|next| {
                next.token == *end || (*end != Token::Eq && next.token == Token::Comma)
            });
        if is_part {
            let span = tokens[at].span;
            let name = format!("{PART}{}", text_of(&tokens[at..close]));
            let name = TokenWithSpan { token: Token::make_word(&name, Some('"')), span };
            tokens.splice(at..close, [name]);
        }
        at = value_end(tokens, at);
        if tokens.get(at).is_none_or(|token| token.token != Token::Comma) {
            return;
        }
        at += 1;
    }
}

/// Where the subscripts and fields end that begin here, if any do.
fn subscripts_end(tokens: &[TokenWithSpan], mut at: usize) -> usize {
    while let Some([first, second]) = tokens.get(at..at + 2) {
        match (&first.token, &second.token) {
            (Token::Period, Token::Word(_)) => {
                at += 2;
                continue;
            }
            (Token::LBracket, _) => {}
            _ => break,
        }
        let mut depth = 0_usize;
        let close = (at..tokens.len()).find(|&place| {
            match tokens[place].token {
                Token::LBracket | Token::LParen => depth += 1,
                Token::RBracket | Token::RParen => depth = depth.saturating_sub(1),
                _ => {}
            }
            depth == 0
        });
        let Some(close) = close else { return at };
        at = close + 1;
    }
    at
}

/// Where an assignment ends that goes on here.
fn value_end(tokens: &[TokenWithSpan], from: usize) -> usize {
    let mut depth = 0_usize;
    for at in from..tokens.len() {
        match tokens[at].token {
            Token::LParen | Token::LBracket => depth += 1,
            Token::RParen | Token::RBracket if depth == 0 => return at,
            Token::RParen | Token::RBracket => depth -= 1,
            _ if depth > 0 => {}
            Token::Comma | Token::SemiColon => return at,
            _ => {}
        }
        let is_distinct = at > 0 && words_at(tokens, at - 1, &["distinct"]);
        let ends = ["from", "where", "returning"].iter().any(|end| words_at(tokens, at, &[end]));
        if depth == 0 && ends && !is_distinct {
            return at;
        }
    }
    tokens.len()
}
