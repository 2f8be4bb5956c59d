//! Rewrites: statements of PostgreSQL that mean the same as others which `sqlparser` reads.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::spelling::words_at;

/// What the name of a key in a window's order begins with that stands for EXCLUDE.
pub(crate) const EXCLUDE: &str = "exclude ";

/// A function in FROM whose arguments are functions, side by side: ROWS FROM (…).
pub(crate) const ROWS_FROM: &str = "rows from";

/// Stands around the first bound of BETWEEN SYMMETRIC.
pub(crate) const SYMMETRIC: &str = "between symmetric";

pub(super) fn rewrite(tokens: &mut Vec<TokenWithSpan>) {
    move_exclusions(tokens);
    name_records(tokens);
    mark_symmetric(tokens);
    separate_patterns(tokens);
    enclose_offsets(tokens);
    unwrap_quantified_operators(tokens);
    let mut at = 0;
    while at < tokens.len() {
        if words_at(tokens, at, &["rows", "from"]) && is(tokens, at + 2, &Token::LParen) {
            let span = tokens[at].span;
            let name = TokenWithSpan { token: Token::make_word(ROWS_FROM, Some('"')), span };
            tokens.splice(at..at + 2, [name]);
        }
        at += 1;
    }
    if words_at(tokens, 0, &["create"]) {
        leave_out_storage(tokens);
        name_columns_of_query(tokens);
        move_check_option(tokens);
        unfold_recursive_view(tokens);
    }
    if words_at(tokens, 0, &["reset", "time", "zone"]) {
        tokens.truncate(2);
        tokens[1].token = Token::make_word("timezone", None);
    }
    let begins = [&["begin"][..], &["start", "transaction"], &["set", "transaction"]];
    if begins.iter().any(|words| words_at(tokens, 0, words)) {
        leave_out_deferrable(tokens);
    }
}

/// `CREATE VIEW … WITH LOCAL CHECK OPTION` is one of the view's settings.
fn move_check_option(tokens: &mut Vec<TokenWithSpan>) {
    const ENDS: [(&[&str], &str); 3] = [
        (&["with", "local", "check", "option"], "local"),
        (&["with", "cascaded", "check", "option"], "cascaded"),
        (&["with", "check", "option"], "cascaded"),
    ];
    let end = ENDS.iter().find(|(words, _)| {
        tokens.len() > words.len() && words_at(tokens, tokens.len() - words.len(), words)
    });
    let Some((words, value)) = end else { return };
    let Some(start) = (2..tokens.len()).find(|&at| words_at(tokens, at, &["as"])) else { return };
    tokens.truncate(tokens.len() - words.len());
    let like = tokens[start].clone();
    let word = |text: &str| sign(Token::make_word(text, None), &like);
    let setting = [word("check_option"), sign(Token::Eq, &like), word(value)];
    let known = (tokens[start - 1].token == Token::RParen)
        .then(|| opening(tokens, start - 1))
        .flatten()
        .filter(|&open| words_at(tokens, open - 1, &["with"]));
    if known.is_some() {
        let comma = sign(Token::Comma, &like);
        tokens.splice(start - 1..start - 1, std::iter::once(comma).chain(setting));
        return;
    }
    let before = [word("with"), sign(Token::LParen, &like)];
    let after = [sign(Token::RParen, &like)];
    tokens.splice(start..start, before.into_iter().chain(setting).chain(after));
}

pub(super) fn is(tokens: &[TokenWithSpan], at: usize, token: &Token) -> bool {
    tokens.get(at).is_some_and(|found| found.token == *token)
}

pub(super) fn sign(token: Token, like: &TokenWithSpan) -> TokenWithSpan {
    TokenWithSpan { token, span: like.span }
}

/// Where the parenthesis closes that opens here.
pub(super) fn closing(tokens: &[TokenWithSpan], open: usize) -> Option<usize> {
    let mut depth = 0_usize;
    (open..tokens.len()).find(|&at| {
        match tokens[at].token {
            Token::LParen => depth += 1,
            Token::RParen => depth = depth.saturating_sub(1),
            _ => {}
        }
        depth == 0
    })
}

/// Where the parenthesis opens that closes here.
fn opening(tokens: &[TokenWithSpan], close: usize) -> Option<usize> {
    let mut depth = 0_usize;
    (0..=close).rev().find(|&at| {
        match tokens[at].token {
            Token::RParen => depth += 1,
            Token::LParen => depth = depth.saturating_sub(1),
            _ => {}
        }
        depth == 0
    })
}

/// `OVER (ORDER BY a ROWS … EXCLUDE TIES)` gets another key in its order, which says so.
fn move_exclusions(tokens: &mut Vec<TokenWithSpan>) {
    let mut at = 1;
    while at < tokens.len() {
        let kinds = [
            (&["exclude", "current", "row"][..], "current"),
            (&["exclude", "group"], "group"),
            (&["exclude", "ties"], "ties"),
            (&["exclude", "no", "others"], "nothing"),
        ];
        let found = kinds.iter().find(|(words, _)| {
            words_at(tokens, at, words) && is(tokens, at + words.len(), &Token::RParen)
        });
        let Some((words, kind)) = found else {
            at += 1;
            continue;
        };
        let Some(open) = opening(tokens, at + words.len()) else { return };
        // The frame begins with its unit, outside of all parentheses.
        let (mut depth, mut unit, mut has_order) = (0_usize, None, false);
        for place in open + 1..at {
            match tokens[place].token {
                Token::LParen => depth += 1,
                Token::RParen => depth = depth.saturating_sub(1),
                _ if depth > 0 || unit.is_some() => {}
                _ if words_at(tokens, place, &["order", "by"]) => has_order = true,
                _ => {
                    let units = ["rows", "range", "groups"];
                    let begins = units.iter().any(|unit| words_at(tokens, place, &[unit]));
                    unit = begins.then_some(place);
                }
            }
        }
        let Some(unit) = unit else { return };
        tokens.drain(at..at + words.len());
        let like = tokens[unit].clone();
        let name = Token::make_word(&format!("{EXCLUDE}{kind}"), Some('"'));
        let mut key = match has_order {
            true => vec![sign(Token::Comma, &like)],
            false => ["ORDER", "BY"].map(|text| sign(Token::make_keyword(text), &like)).to_vec(),
        };
        key.push(sign(name, &like));
        tokens.splice(unit..unit, key);
        at = unit + 1;
    }
}

/// `f() AS (a int)` needs a name for its rows, which is that of the function.
fn name_records(tokens: &mut Vec<TokenWithSpan>) {
    const QUERIES: [&str; 8] =
        ["select", "values", "with", "table", "insert", "update", "delete", "merge"];
    let mut at = 1;
    while at + 3 < tokens.len() {
        let is_list = is(tokens, at - 1, &Token::RParen)
            && words_at(tokens, at, &["as"])
            && is(tokens, at + 1, &Token::LParen)
            && matches!(tokens[at + 2].token, Token::Word(_))
            && matches!(tokens[at + 3].token, Token::Word(_))
            && !QUERIES.iter().any(|query| words_at(tokens, at + 2, &[query]));
        if is_list
            && let Some(open) = opening(tokens, at - 1)
            && let Some(name) = open.checked_sub(1).map(|at| tokens[at].clone())
            && matches!(name.token, Token::Word(_))
        {
            tokens.insert(at + 1, name);
        }
        at += 1;
    }
}

/// `BETWEEN SYMMETRIC a AND b` is `BETWEEN "between symmetric"(a) AND b`.
fn mark_symmetric(tokens: &mut Vec<TokenWithSpan>) {
    let mut at = 0;
    while at < tokens.len() {
        if words_at(tokens, at, &["between", "symmetric"]) {
            let mut depth = 0_usize;
            let end = (at + 2..tokens.len()).find(|&place| {
                match tokens[place].token {
                    Token::LParen => depth += 1,
                    Token::RParen => depth = depth.saturating_sub(1),
                    _ => {}
                }
                depth == 0 && words_at(tokens, place, &["and"])
            });
            let Some(end) = end else { return };
            let like = tokens[at].clone();
            tokens.insert(end, sign(Token::RParen, &like));
            let name = sign(Token::make_word(SYMMETRIC, Some('"')), &like);
            tokens.splice(at + 1..at + 2, [name, sign(Token::LParen, &like)]);
        } else if words_at(tokens, at, &["between", "asymmetric"]) {
            tokens.remove(at + 1);
        }
        at += 1;
    }
}

/// `SUBSTRING(a SIMILAR b ESCAPE c)` is a call with three arguments.
fn separate_patterns(tokens: &mut [TokenWithSpan]) {
    for open in 1..tokens.len() {
        if !words_at(tokens, open - 1, &["substring"]) || !is(tokens, open, &Token::LParen) {
            continue;
        }
        let Some(close) = closing(tokens, open) else { return };
        let mut depth = 0_usize;
        for at in open + 1..close {
            match tokens[at].token {
                Token::LParen => depth += 1,
                Token::RParen => depth = depth.saturating_sub(1),
                _ if depth > 0 => {}
                _ => {
                    let separates = ["similar", "escape"];
                    if separates.iter().any(|separator| words_at(tokens, at, &[separator])) {
                        tokens[at].token = Token::Comma;
                    }
                }
            }
        }
    }
}

/// `RANGE '1 year'::interval PRECEDING` gets parentheses around its offset. Without them, a text
/// is read as an interval, and the rest of the offset not at all.
fn enclose_offsets(tokens: &mut Vec<TokenWithSpan>) {
    const BEFORE: [&str; 5] = ["between", "and", "rows", "range", "groups"];
    let mut at = 2;
    while at < tokens.len() {
        if words_at(tokens, at, &["preceding"]) || words_at(tokens, at, &["following"]) {
            let mut depth = 0_usize;
            let start = (0..at).rev().find(|&place| {
                match tokens[place].token {
                    Token::RParen => depth += 1,
                    Token::LParen => depth = depth.saturating_sub(1),
                    _ => {}
                }
                depth == 0 && BEFORE.iter().any(|word| words_at(tokens, place, &[word]))
            });
            if let Some(start) = start.map(|start| start + 1)
                && matches!(tokens[start].token, Token::SingleQuotedString(_))
            {
                let like = tokens[at].clone();
                tokens.insert(at, sign(Token::RParen, &like));
                tokens.insert(start, sign(Token::LParen, &like));
                at += 2;
            }
        }
        at += 1;
    }
}

/// `OPERATOR(pg_catalog.=) ANY` is `= ANY`. `pg_dump --table` writes it.
fn unwrap_quantified_operators(tokens: &mut Vec<TokenWithSpan>) {
    let mut at = 0;
    while at < tokens.len() {
        if is(tokens, at + 3, &Token::Period)
            && words_at(tokens, at, &["operator"])
            && is(tokens, at + 1, &Token::LParen)
            && words_at(tokens, at + 2, &["pg_catalog"])
            && is(tokens, at + 5, &Token::RParen)
            && ["any", "some", "all"].iter().any(|word| words_at(tokens, at + 6, &[word]))
        {
            let operator = tokens[at + 4].clone();
            tokens.splice(at..at + 6, [operator]);
        }
        at += 1;
    }
}

/// No table has oids, so `WITHOUT OIDS` says nothing.
fn leave_out_storage(tokens: &mut Vec<TokenWithSpan>) {
    if let Some(at) = (1..tokens.len()).find(|&at| words_at(tokens, at, &["without", "oids"])) {
        tokens.drain(at..at + 2);
    }
}

/// `CREATE TABLE t (a, b) AS query` names the columns of the query.
fn name_columns_of_query(tokens: &mut Vec<TokenWithSpan>) {
    let Some(table) = (1..4).find(|&at| words_at(tokens, at, &["table"])) else { return };
    let Some(open) = (table..tokens.len()).find(|&at| is(tokens, at, &Token::LParen)) else {
        return;
    };
    let Some(close) = closing(tokens, open) else { return };
    let is_plain = tokens[open + 1..close].iter().enumerate().all(|(at, token)| match at % 2 {
        0 => matches!(token.token, Token::Word(_)),
        _ => token.token == Token::Comma,
    });
    let before =
        tokens[table..open].iter().any(|token| token.token.to_string().eq_ignore_ascii_case("as"));
    let start = (close + 1..tokens.len()).find(|&at| words_at(tokens, at, &["as"]));
    let (Some(start), true, false) = (start, is_plain && close > open + 1, before) else { return };
    let mut end = tokens.len();
    for words in [&["with", "no", "data"][..], &["with", "data"]] {
        if end >= words.len() && words_at(tokens, end - words.len(), words) {
            end -= words.len();
            break;
        }
    }
    let like = tokens[start].clone();
    let mut names: Vec<TokenWithSpan> = tokens[open..=close].to_vec();
    names.insert(0, sign(Token::make_word("query", Some('"')), &like));
    names.insert(0, sign(Token::RParen, &like));
    tokens.splice(end..end, names);
    let select = [
        sign(Token::make_keyword("SELECT"), &like),
        sign(Token::Mul, &like),
        sign(Token::make_keyword("FROM"), &like),
        sign(Token::LParen, &like),
    ];
    tokens.splice(start + 1..start + 1, select);
    tokens.drain(open..=close);
}

/// `CREATE RECURSIVE VIEW v (a) AS query` is a view over `WITH RECURSIVE v (a) AS (query)`.
fn unfold_recursive_view(tokens: &mut Vec<TokenWithSpan>) {
    let Some(at) = (1..5).find(|&at| words_at(tokens, at, &["recursive", "view"])) else { return };
    let Some(open) = (at..tokens.len()).find(|&at| is(tokens, at, &Token::LParen)) else { return };
    let Some(close) = closing(tokens, open) else { return };
    if !words_at(tokens, close + 1, &["as"]) || open < at + 3 {
        return;
    }
    let like = tokens[at].clone();
    let (name, names) = (tokens[open - 1].clone(), tokens[open + 1..close].to_vec());
    let keyword = |text: &str| sign(Token::make_keyword(text), &like);
    let mut table = vec![keyword("WITH"), keyword("RECURSIVE"), name.clone()];
    table.extend_from_slice(&tokens[open..=close]);
    table.extend([keyword("AS"), sign(Token::LParen, &like)]);
    tokens.push(sign(Token::RParen, &like));
    tokens.push(keyword("SELECT"));
    tokens.extend(names);
    tokens.extend([keyword("FROM"), name]);
    tokens.splice(close + 2..close + 2, table);
    tokens.drain(open..=close);
    tokens.remove(at);
}

/// Transactions are never deferred.
fn leave_out_deferrable(tokens: &mut Vec<TokenWithSpan>) {
    while let Some(at) = (1..tokens.len()).find(|&at| words_at(tokens, at, &["deferrable"])) {
        let start = at - usize::from(words_at(tokens, at - 1, &["not"]));
        let start = start - usize::from(is(tokens, start - 1, &Token::Comma));
        tokens.drain(start..=at);
    }
}

/// The statements within CREATE SCHEMA, in the order in which they can be run.
pub(super) fn schema_elements(tokens: &mut Vec<TokenWithSpan>) -> Vec<Vec<TokenWithSpan>> {
    if !words_at(tokens, 0, &["create", "schema"]) {
        return Vec::new();
    }
    let mut depth = 0_usize;
    let mut starts = Vec::new();
    for at in 2..tokens.len() {
        match tokens[at].token {
            Token::LParen => depth += 1,
            Token::RParen => depth = depth.saturating_sub(1),
            _ if depth > 0 => {}
            _ if ["create", "grant"].iter().any(|word| words_at(tokens, at, &[word])) => {
                starts.push(at);
            }
            _ => {}
        }
    }
    let mut elements = Vec::new();
    while let Some(start) = starts.pop() {
        elements.insert(0, tokens.split_off(start));
    }
    const KINDS: [&str; 5] = ["sequence", "table", "view", "index", "trigger"];
    elements.sort_by_key(|element| {
        let kind = |kind: &&str| (1..4).any(|at| words_at(element, at, &[kind]));
        KINDS.iter().position(kind).unwrap_or(KINDS.len())
    });
    elements
}

#[cfg(test)]
mod tests {
    use sqlparser::dialect::PostgreSqlDialect;
    use sqlparser::tokenizer::Tokenizer;

    use super::super::spelling::adapt;

    fn adapted(text: &str) -> String {
        let tokens = Tokenizer::new(&PostgreSqlDialect {}, text).tokenize_with_location().unwrap();
        let words = adapt(&tokens).into_iter().map(|token| token.token.to_string());
        words.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn other_spellings_mean_the_same() {
        for (text, expected) in [
            (
                "create table t (a, b) as select 1, 2 with no data",
                "create table t as SELECT * FROM ( select 1 , 2 ) \"query\" ( a , b ) with no data",
            ),
            (
                "create recursive view v (n) as select 1",
                "create view v as WITH RECURSIVE v ( n ) AS ( select 1 ) SELECT n FROM v",
            ),
            (
                "select sum(a) over (order by b rows 1 preceding exclude ties)",
                "select sum ( a ) over ( order by b , \"exclude ties\" rows 1 preceding )",
            ),
            ("select * from f(1) as (a int)", "select * from f ( 1 ) as f ( a int )"),
            ("reset time zone", "reset timezone"),
            (
                "select a between symmetric 3 and 1",
                "select a between \"between symmetric\" ( 3 ) and 1",
            ),
        ] {
            assert_eq!(adapted(text), expected);
        }
    }
}
