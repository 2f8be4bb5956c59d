//! Nesting: refuses statements whose syntax tree would be too deep for a thread's stack.
//!
//! The parser, the binder and the destructor of the tree all descend into it. So the depth is
//! bounded by counting tokens, before any tree exists.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::limits;

/// What has been counted since the last parenthesis or comma.
#[derive(Default)]
struct Level {
    /// Operators of a chain, those written as words included: each nests the tree by one.
    operators: usize,
    /// AND, OR and the parts of CASE, whose chains are read without recursion.
    connectives: usize,
    /// BETWEENs whose AND has not come yet.
    ranges: usize,
    /// `OPERATOR(…)` was seen. What follows it is hard to tell from a value.
    names_operators: bool,
    /// UNION and its like.
    queries: usize,
    /// NOT and signs before a value.
    prefixes: usize,
}

/// What the token before was, which decides what a word means.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Before {
    Value,
    Operator,
    /// The next word is a name, even if it reads `case` or `and`.
    Qualifier,
}

/// Whether no part of the statement is nested deeper than the limits allow.
pub(super) fn is_acceptable(tokens: &[TokenWithSpan]) -> bool {
    let mut levels = vec![Level::default()];
    let mut before = Before::Operator;
    for token in tokens {
        before = count(&token.token, before, &mut levels);
        let level = levels.last_mut().expect("the outermost level stays");
        if before == Before::Value {
            // Prefixes nest only what follows them.
            level.prefixes = 0;
        }
        let too_deep = level.prefixes > limits::NESTING
            || level.queries > limits::COMBINED_QUERIES
            || level.operators > limits::NESTED_OPERATORS
            || level.connectives > limits::CONNECTED_CONDITIONS;
        if too_deep || levels.len() > limits::NESTING {
            return false;
        }
    }
    true
}

fn count(token: &Token, before: Before, levels: &mut Vec<Level>) -> Before {
    let level = levels.last_mut().expect("the outermost level stays");
    match token {
        Token::Whitespace(_) => return before,
        Token::LParen => levels.push(Level::default()),
        Token::LBracket => {
            // A subscript, or an array's type.
            level.operators += usize::from(before == Before::Value);
            levels.push(Level::default());
        }
        Token::RParen | Token::RBracket => {
            if levels.len() > 1 {
                levels.pop();
            }
            return Before::Value;
        }
        Token::Comma => *level = Level { queries: level.queries, ..Level::default() },
        Token::Word(word) if word.quote_style.is_none() && before != Before::Qualifier => {
            return count_word(&word.value.to_ascii_lowercase(), before, levels);
        }
        Token::Word(_)
        | Token::Number(..)
        | Token::Placeholder(_)
        | Token::SingleQuotedString(_)
        | Token::DollarQuotedString(_)
        | Token::EscapedStringLiteral(_)
        | Token::UnicodeStringLiteral(_)
        | Token::NationalStringLiteral(_)
        | Token::HexStringLiteral(_) => return Before::Value,
        Token::Period => return Before::Qualifier,
        Token::DoubleColon => {
            level.operators += 1;
            return Before::Qualifier;
        }
        Token::Plus | Token::Minus | Token::Tilde if before != Before::Value => {
            level.prefixes += 1;
        }
        _ => level.operators += 1,
    }
    Before::Operator
}

fn count_word(word: &str, before: Before, levels: &mut Vec<Level>) -> Before {
    let is_nested = levels.len() > 1;
    let level = levels.last_mut().expect("the outermost level stays");
    match word {
        "and" if before == Before::Value && level.ranges > 0 => level.ranges -= 1,
        "and" | "or" | "when" | "then" | "else" if before == Before::Value => {
            level.connectives += 1;
            // They bind less than all other operators, whose chains end here.
            if !level.names_operators {
                level.operators = 0;
            }
        }
        "union" | "except" | "intersect" => level.queries += 1,
        "not" if before != Before::Value => level.prefixes += 1,
        "case" => levels.push(Level::default()),
        "end" if is_nested => {
            levels.pop();
            return Before::Value;
        }
        "between" => {
            level.operators += 1;
            level.ranges += 1;
        }
        "operator" => {
            level.operators += 1;
            level.names_operators = true;
        }
        "collate" => {
            level.operators += 1;
            return Before::Qualifier;
        }
        "isnull" | "notnull" => {
            level.operators += 1;
            return Before::Value;
        }
        "not" | "is" | "in" | "like" | "ilike" | "similar" | "at" | "overlaps" | "xor" | "div"
        | "regexp" | "rlike" | "match" | "glob" | "member" | "global" => level.operators += 1,
        // They belong to an operator such as AT TIME ZONE, and a value follows.
        "zone" | "from" | "to" | "of" | "any" | "all" | "escape" | "symmetric" | "interval" => {}
        "as" => return Before::Qualifier,
        _ => return Before::Value,
    }
    Before::Operator
}

#[cfg(test)]
mod tests {
    use crate::parser::parse;
    use sql_types::error::state;

    #[track_caller]
    fn is_refused(start: &str, link: &str) {
        let few = parse(&format!("select {start}{}", link.repeat(10)));
        assert!(few.is_ok_and(|parsed| parsed.len() == 1), "{link}");
        let many = format!("select {start}{}", link.repeat(2_000));
        let refused = parse(&many).expect_err(link);
        assert_eq!(refused.code, state::TOO_COMPLEX, "{link}");
    }

    #[test]
    fn chains_of_every_operator_have_a_limit() {
        let links = [
            " is null",
            " is not true",
            " is distinct from 1",
            " at time zone 'utc'",
            "::int",
            " collate \"C\"",
            " in (1)",
            " not in (1)",
            " between 1 and 2",
            " like 'a'",
            " operator(pg_catalog.+) 1",
            " + 1",
            "[1]",
        ];
        for link in links {
            is_refused("a", link);
        }
        is_refused("1::int", "[]");
    }

    #[test]
    fn a_connective_does_not_hide_the_chain_after_it() {
        is_refused(&format!("true{}", " and true".repeat(15_000)), " is null");
        // This is a name, though it reads like a connective.
        is_refused("1", " + t.and");
    }

    #[test]
    fn many_conditions_are_accepted() {
        let one = " or (a is null and b between $1 and 2) or c = $2";
        assert!(parse(&format!("select true{}", one.repeat(2_000))).is_ok());
    }
}
