//! Spelling: forms of PostgreSQL that `sqlparser` does not read, as ones with the same effect.

use sqlparser::tokenizer::{Token, TokenWithSpan};

/// Words that may be left out, where they follow the words before them.
const OMITTED: [(&[&str], &[&str]); 3] = [
    (&["only"], &["not", "deferrable"]),
    (&["only"], &["deferrable"]),
    (&["write"], &["deferrable"]),
];

/// Leaves out blanks, comments, and words without effect.
pub(super) fn adapt(tokens: &[TokenWithSpan]) -> Vec<TokenWithSpan> {
    let blank = |token: &&TokenWithSpan| !matches!(token.token, Token::Whitespace(_));
    let mut kept: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    for token in tokens.iter().filter(blank) {
        match (&token.token, kept.last_mut()) {
            // Texts on lines of their own are parts of one.
            (
                Token::SingleQuotedString(next),
                Some(TokenWithSpan { token: Token::SingleQuotedString(text), span }),
            ) if span.end.line < token.span.start.line => {
                text.push_str(next);
                span.end = token.span.end;
            }
            (Token::CustomBinaryOperator(symbol), _) => match before_minus(symbol) {
                Some(operator) => {
                    kept.push(TokenWithSpan { token: operator, span: token.span });
                    kept.push(TokenWithSpan { token: Token::Minus, span: token.span });
                }
                None => kept.push(token.clone()),
            },
            _ => kept.push(token.clone()),
        }
    }
    let mut at = 0;
    while at < kept.len() {
        let omitted = OMITTED.iter().find(|(before, words)| {
            at >= before.len()
                && words_at(&kept, at - before.len(), before)
                && words_at(&kept, at, words)
        });
        match omitted {
            Some((_, words)) => {
                kept.drain(at..at + words.len());
            }
            None => at += 1,
        }
    }
    super::operators::join(&mut kept);
    spell_set_role(&mut kept);
    spell_key_locks(&mut kept);
    spell_concurrent_drop(&mut kept);
    super::rewrites::rewrite(&mut kept);
    requote_texts(&mut kept);
    name_all_fields(&mut kept);
    name_conflicts(&mut kept);
    spell_out_is_null(&mut kept);
    end_select(&mut kept);
    super::collations::spell(&mut kept);
    super::table_sample::spell(&mut kept);
    super::objects::spell_like(&mut kept);
    super::parts::name_parts(&mut kept);
    super::parts::name_lists(&mut kept);
    let starts_with_table = words_at(&kept, 0, &["table"]);
    if starts_with_table {
        let span = kept[0].span;
        let word = |text: &str| TokenWithSpan { token: Token::make_keyword(text), span };
        let select = [word("SELECT"), TokenWithSpan { token: Token::Mul, span }, word("FROM")];
        kept.splice(0..1, select);
    }
    kept
}

/// `$$text$$` and `E'text'` are `'text'` in statements whose texts are no expressions.
fn requote_texts(tokens: &mut [TokenWithSpan]) {
    let starts =
        [&["comment"][..], &["notify"], &["create", "type"], &["alter", "type"], &["copy"]];
    if !starts.iter().any(|words| words_at(tokens, 0, words)) {
        return;
    }
    for token in tokens {
        let text = match &mut token.token {
            Token::DollarQuotedString(text) => &mut text.value,
            Token::EscapedStringLiteral(text) | Token::UnicodeStringLiteral(text) => text,
            _ => continue,
        };
        token.token = Token::SingleQuotedString(std::mem::take(text));
    }
}

/// The field that stands for all of a record: `(f()).*` is read as `(f())."*"`.
pub(crate) const ALL_FIELDS: &str = "*";

fn name_all_fields(tokens: &mut [TokenWithSpan]) {
    for at in 2..tokens.len() {
        if tokens[at].token == Token::Mul
            && tokens[at - 1].token == Token::Period
            && tokens[at - 2].token == Token::RParen
        {
            tokens[at].token = Token::make_word(ALL_FIELDS, Some('"'));
        }
    }
}

/// What the name of an expression in ON CONFLICT begins with; the rest is the expression.
pub(crate) const EXPRESSION: &str = "=";

/// `ON CONFLICT (lower(a))` is read as if `lower(a)` were the name of a column.
fn name_conflicts(tokens: &mut Vec<TokenWithSpan>) {
    let Some(start) = (0..tokens.len()).find(|&at| words_at(tokens, at, &["on", "conflict"]))
    else {
        return;
    };
    let mut at = start + 2;
    if tokens.get(at).is_none_or(|token| token.token != Token::LParen) {
        return;
    }
    at += 1;
    while at < tokens.len() && tokens[at - 1].token != Token::RParen {
        let (mut end, mut depth) = (at, 0_usize);
        while let Some(next) = tokens.get(end) {
            match next.token {
                Token::LParen => depth += 1,
                Token::Comma | Token::RParen if depth == 0 => break,
                Token::RParen => depth -= 1,
                _ => {}
            }
            // All collations find the same conflicts.
            if depth > 0 || super::collations::take_clause(tokens, end).is_none() {
                end += 1;
            }
        }
        if end > at + 1 && tokens[at..end].iter().any(|token| token.token == Token::LParen) {
            let text = EXPRESSION.to_owned() + &text_of(&tokens[at..end]);
            let span = tokens[at].span;
            let name = TokenWithSpan { token: Token::make_word(&text, Some('"')), span };
            tokens.splice(at..end, [name]);
            end = at + 1;
        }
        at = end + 1;
    }
}

/// A text that has these tokens. `sqlparser` prints strings and quoted names without their escapes.
pub(super) fn text_of(tokens: &[TokenWithSpan]) -> String {
    let words = tokens.iter().map(|token| match &token.token {
        Token::SingleQuotedString(text)
        | Token::EscapedStringLiteral(text)
        | Token::UnicodeStringLiteral(text) => format!("'{}'", text.replace('\'', "''")),
        Token::Word(word) if word.quote_style == Some('"') => {
            format!("\"{}\"", word.value.replace('"', "\"\""))
        }
        other => other.to_string(),
    });
    words.collect::<Vec<_>>().join(" ")
}

/// `a ISNULL` is `a IS NULL`.
fn spell_out_is_null(tokens: &mut Vec<TokenWithSpan>) {
    let mut at = 1;
    while at < tokens.len() {
        let is_name = is_label(tokens, at)
            || tokens.get(at + 1).is_some_and(|next| next.token == Token::LParen);
        if words_at(tokens, at, &["isnull"]) && !is_name {
            let span = tokens[at].span;
            let word = |text| TokenWithSpan { token: Token::make_keyword(text), span };
            tokens.splice(at..=at, [word("IS"), word("NULL")]);
        }
        at += 1;
    }
}

/// Without FROM, `select 1 on conflict` reads as a column named `on`. A condition stands between.
fn end_select(tokens: &mut Vec<TokenWithSpan>) {
    const ENDS: [&str; 9] =
        ["from", "where", "group", "having", "window", "order", "limit", "offset", "values"];
    if !words_at(tokens, 0, &["insert"]) {
        return;
    }
    let (mut depth, mut is_open) = (0_usize, false);
    for at in 0..tokens.len() {
        match &tokens[at].token {
            Token::LParen => depth += 1,
            Token::RParen => depth = depth.saturating_sub(1),
            _ if depth > 0 => {}
            _ if words_at(tokens, at, &["select"]) => is_open = true,
            _ if is_open && words_at(tokens, at, &["on", "conflict"]) => {
                let span = tokens[at].span;
                let word = |text| TokenWithSpan { token: Token::make_keyword(text), span };
                tokens.splice(at..at, [word("WHERE"), word("TRUE")]);
                return;
            }
            _ if ENDS.iter().any(|end| words_at(tokens, at, &[end])) => is_open = false,
            _ => {}
        }
    }
}

/// `a>-1` compares with a negative number: these operators do not end with a minus.
fn before_minus(symbol: &str) -> Option<Token> {
    Some(match symbol.strip_suffix('-')? {
        "=" => Token::Eq,
        "<" => Token::Lt,
        ">" => Token::Gt,
        "<=" => Token::LtEq,
        ">=" => Token::GtEq,
        "<>" => Token::Neq,
        "*" => Token::Mul,
        "/" => Token::Div,
        "+" => Token::Plus,
        "->" => Token::Arrow,
        "->>" => Token::LongArrow,
        _ => return None,
    })
}

/// `SET ROLE ann` is read as `SET "role" = 'ann'`, and SET SESSION AUTHORIZATION likewise.
fn spell_set_role(tokens: &mut Vec<TokenWithSpan>) {
    const SETTINGS: [&[&str]; 3] =
        [&["role"], &["session", "authorization"], &["session_authorization"]];
    if !words_at(tokens, 0, &["set"]) {
        return;
    }
    let mut all = [1, 2].into_iter().flat_map(|at| SETTINGS.map(|words| (at, words)));
    let Some((at, words)) = all.find(|(at, words)| words_at(tokens, *at, words)) else { return };
    let value = match &tokens[at + words.len()..] {
        [value] => value,
        [sign, value] if sign.token == Token::Eq || is_word(sign, "to") => value,
        _ => return,
    };
    let value = match &value.token {
        Token::Word(word) => {
            Token::SingleQuotedString(crate::names::folded(&word.clone().into_ident(value.span)))
        }
        other => other.clone(),
    };
    let spelled = [Token::make_word(&words.join("_"), Some('"')), Token::Eq, value];
    tokens.splice(at.., spelled.map(TokenWithSpan::wrap));
}

/// `FOR KEY SHARE` is read as `FOR SHARE FOR SHARE`, and `FOR NO KEY UPDATE` likewise. A version
/// that finds this in a view takes the stronger lock.
fn spell_key_locks(tokens: &mut Vec<TokenWithSpan>) {
    const LOCKS: [&[&str]; 2] = [&["for", "key", "share"], &["for", "no", "key", "update"]];
    let mut at = 0;
    while at < tokens.len() {
        if let Some(words) = LOCKS.iter().find(|words| words_at(tokens, at, words)) {
            let last = at + words.len() - 1;
            let again = [tokens[last].clone(), tokens[at].clone()];
            tokens.splice(at + 1..last, again);
        }
        at += 1;
    }
}

/// `DROP INDEX CONCURRENTLY i` is read as `DROP INDEX i PURGE`.
fn spell_concurrent_drop(tokens: &mut Vec<TokenWithSpan>) {
    if words_at(tokens, 0, &["drop", "index", "concurrently"]) {
        let span = tokens.remove(2).span;
        tokens.push(TokenWithSpan { token: Token::make_keyword("PURGE"), span });
    }
}

pub(super) fn words_at(tokens: &[TokenWithSpan], at: usize, words: &[&str]) -> bool {
    let found = tokens.get(at..at + words.len());
    found.is_some_and(|found| found.iter().zip(words).all(|(token, word)| is_word(token, word)))
}

/// Whether a reserved word is the name of a column here: `AS word` or `t.word`.
pub(super) fn is_label(tokens: &[TokenWithSpan], at: usize) -> bool {
    at > 0 && (words_at(tokens, at - 1, &["as"]) || tokens[at - 1].token == Token::Period)
}

fn is_word(token: &TokenWithSpan, word: &str) -> bool {
    matches!(&token.token, Token::Word(found)
        if found.quote_style.is_none() && found.value.eq_ignore_ascii_case(word))
}
