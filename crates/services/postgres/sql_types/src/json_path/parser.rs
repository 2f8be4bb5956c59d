//! Parser of paths: operators by their priority, and steps that follow a value.

use super::tokens::{Token, refused, tokens};
use super::{Method, Node, Operator, Path, Start, Step};
use crate::error::{Error, state};
use crate::value::numeric::Numeric;

/// Parentheses and filters within each other, and steps in one chain.
const NESTING: usize = 60;
const STEPS: usize = 400;

pub fn parse(text: &str) -> Result<Path, Error> {
    if text.trim().is_empty() {
        let message = format!("invalid input syntax for type jsonpath: \"{text}\"");
        return Err(Error::new(state::INVALID_TEXT, message));
    }
    let mut parser = Parser { tokens: tokens(text)?, at: 0, depth: 0, in_filter: 0, in_index: 0 };
    let is_strict = parser.takes_word("strict");
    if !is_strict {
        parser.takes_word("lax");
    }
    let root = parser.binary(0)?;
    match parser.tokens.get(parser.at) {
        None => Ok(Path { is_strict, root }),
        Some(_) => Err(parser.refused()),
    }
}

struct Parser {
    tokens: Vec<Token>,
    at: usize,
    depth: usize,
    in_filter: usize,
    in_index: usize,
}

const OPERATORS: [(&str, Operator); 14] = [
    ("||", Operator::Or),
    ("&&", Operator::And),
    ("==", Operator::Equal),
    ("!=", Operator::NotEqual),
    ("<>", Operator::NotEqual),
    ("<", Operator::Less),
    ("<=", Operator::LessOrEqual),
    (">", Operator::Greater),
    (">=", Operator::GreaterOrEqual),
    ("+", Operator::Add),
    ("-", Operator::Subtract),
    ("*", Operator::Multiply),
    ("/", Operator::Divide),
    ("%", Operator::Remainder),
];

fn too_complex() -> Error {
    Error::new(state::TOO_COMPLEX, "the jsonpath is nested too deeply")
}

impl Parser {
    fn refused(&self) -> Error {
        match self.tokens.get(self.at) {
            None => refused(""),
            Some(Token::Sign(sign)) => refused(sign),
            Some(
                Token::Word(text) | Token::Text(text) | Token::Number(text) | Token::Variable(text),
            ) => refused(text),
        }
    }

    fn takes(&mut self, sign: &str) -> bool {
        let is_next = matches!(self.tokens.get(self.at), Some(Token::Sign(next)) if *next == sign);
        self.at += usize::from(is_next);
        is_next
    }

    fn expect(&mut self, sign: &str) -> Result<(), Error> {
        if self.takes(sign) { Ok(()) } else { Err(self.refused()) }
    }

    fn is_word(&self, at: usize, word: &str) -> bool {
        matches!(self.tokens.get(at), Some(Token::Word(next)) if next.eq_ignore_ascii_case(word))
    }

    fn takes_word(&mut self, word: &str) -> bool {
        let is_next = self.is_word(self.at, word);
        self.at += usize::from(is_next);
        is_next
    }

    fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T, Error>) -> Result<T, Error> {
        self.depth += 1;
        if self.depth > NESTING {
            return Err(too_complex());
        }
        let found = read(self);
        self.depth -= 1;
        found
    }

    fn operator(&self) -> Option<Operator> {
        let Some(Token::Sign(sign)) = self.tokens.get(self.at) else { return None };
        OPERATORS.iter().find(|(known, _)| known == sign).map(|(_, operator)| *operator)
    }

    /// Operators that bind at least as much as `least`.
    fn binary(&mut self, least: u8) -> Result<Node, Error> {
        let mut left = self.operand()?;
        let mut count = 0;
        loop {
            if least <= 2 && !left.is_condition() && self.takes_word("like_regex") {
                left = self.like_regex(left)?;
                continue;
            }
            if least <= 2 && self.is_word(self.at, "starts") && self.is_word(self.at + 1, "with") {
                self.at += 2;
                let initial = match self.tokens.get(self.at).cloned() {
                    Some(Token::Text(text)) => Start::Text(text),
                    Some(Token::Variable(name)) => Start::Variable(name),
                    _ => return Err(self.refused()),
                };
                self.at += 1;
                left = Start::Binary(Operator::StartsWith, left.into(), Node::from(initial).into())
                    .into();
                continue;
            }
            let Some(operator) = self.operator().filter(|one| one.priority() >= least) else {
                return Ok(left);
            };
            let connects = operator.priority() < 2;
            if left.is_condition() != connects {
                return Err(self.refused());
            }
            count += 1;
            if count > STEPS {
                return Err(too_complex());
            }
            self.at += 1;
            let right = self.nested(|parser| parser.binary(operator.priority() + 1))?;
            if right.is_condition() != connects {
                return Err(self.refused());
            }
            left = Start::Binary(operator, left.into(), right.into()).into();
        }
    }

    fn like_regex(&mut self, value: Node) -> Result<Node, Error> {
        let Some(Token::Text(pattern)) = self.tokens.get(self.at).cloned() else {
            return Err(self.refused());
        };
        self.at += 1;
        let mut flags = String::new();
        if self.takes_word("flag") {
            let Some(Token::Text(text)) = self.tokens.get(self.at).cloned() else {
                return Err(self.refused());
            };
            self.at += 1;
            if let Some(other) = text.chars().find(|flag| !"ismxq".contains(*flag)) {
                let message = "invalid input syntax for type jsonpath";
                let detail =
                    format!("Unrecognized flag character \"{other}\" in LIKE_REGEX predicate.");
                return Err(Error::new(state::SYNTAX_ERROR, message).detail(detail));
            }
            flags = "ismxq".chars().filter(|flag| text.contains(*flag)).collect();
            if flags.contains('x') && !flags.contains('q') {
                let message = "XQuery \"x\" flag (expanded regular expressions) is not implemented";
                return Err(Error::new(state::FEATURE_NOT_SUPPORTED, message));
            }
        }
        // A pattern that cannot be read is refused now.
        super::execute::matcher_of(&pattern, &flags)?;
        Ok(Start::LikeRegex { value: value.into(), pattern, flags }.into())
    }

    fn operand(&mut self) -> Result<Node, Error> {
        for (sign, is_negative) in [("-", true), ("+", false)] {
            if self.takes(sign) {
                let node = self.nested(|parser| parser.binary(5))?;
                if node.is_condition() {
                    return Err(self.refused());
                }
                return Ok(match (&node.start, is_negative) {
                    (Start::Number(number), true) if node.steps.is_empty() => {
                        Start::Number(number.negate()).into()
                    }
                    (Start::Number(_), false) if node.steps.is_empty() => node,
                    (_, true) => Start::Negative(node.into()).into(),
                    (_, false) => Start::Positive(node.into()).into(),
                });
            }
        }
        if self.takes("!") {
            let node = self.nested(Self::operand)?;
            let is_enclosed = node.is_condition()
                && (matches!(self.tokens.get(self.at - 1), Some(Token::Sign(")"))));
            if !is_enclosed {
                return Err(self.refused());
            }
            return Ok(Start::Not(node.into()).into());
        }
        let mut node = self.primary()?;
        while let Some(step) = self.step()? {
            node.steps.push(step);
            if node.steps.len() > STEPS {
                return Err(too_complex());
            }
        }
        Ok(node)
    }

    fn primary(&mut self) -> Result<Node, Error> {
        if self.takes("(") {
            let node = self.nested(|parser| parser.binary(0))?;
            self.expect(")")?;
            if node.is_condition() && self.is_word(self.at, "is") {
                self.at += 1;
                if !self.takes_word("unknown") {
                    return Err(self.refused());
                }
                return Ok(Start::IsUnknown(node.into()).into());
            }
            // Steps after parentheses belong to all that is within.
            return Ok(node);
        }
        if self.is_word(self.at, "exists") {
            self.at += 1;
            self.expect("(")?;
            let node = self.nested(|parser| parser.binary(0))?;
            if node.is_condition() {
                return Err(self.refused());
            }
            self.expect(")")?;
            return Ok(Start::Exists(node.into()).into());
        }
        let start = match self.tokens.get(self.at).cloned() {
            Some(Token::Sign("$")) => Start::Root,
            Some(Token::Sign("@")) if self.in_filter == 0 => {
                let message = "@ is not allowed in root expressions";
                return Err(Error::new(state::SYNTAX_ERROR, message));
            }
            Some(Token::Sign("@")) => Start::Current,
            Some(Token::Text(text)) => Start::Text(text),
            Some(Token::Variable(name)) => Start::Variable(name),
            Some(Token::Number(digits)) => {
                let invalid = || refused(&digits);
                Start::Number(Numeric::parse(&digits).ok_or_else(invalid)??)
            }
            Some(Token::Word(word)) => match word.as_str() {
                "null" => Start::Null,
                "true" => Start::Bool(true),
                "false" => Start::Bool(false),
                word if word.eq_ignore_ascii_case("last") => {
                    if self.in_index == 0 {
                        let message = "LAST is allowed only in array subscripts";
                        return Err(Error::new(state::SYNTAX_ERROR, message));
                    }
                    Start::Last
                }
                _ => return Err(self.refused()),
            },
            _ => return Err(self.refused()),
        };
        self.at += 1;
        Ok(start.into())
    }

    fn step(&mut self) -> Result<Option<Step>, Error> {
        if self.takes("?") {
            self.expect("(")?;
            self.in_filter += 1;
            let condition = self.nested(|parser| parser.binary(0))?;
            self.in_filter -= 1;
            if !condition.is_condition() {
                return Err(self.refused());
            }
            self.expect(")")?;
            return Ok(Some(Step::Filter(condition.into())));
        }
        if self.takes("[") {
            return self.elements().map(Some);
        }
        if !self.takes(".") {
            return Ok(None);
        }
        if self.takes("**") {
            return self.any_depth().map(Some);
        }
        if self.takes("*") {
            return Ok(Some(Step::AnyKey));
        }
        let name = match self.tokens.get(self.at).cloned() {
            Some(Token::Text(name)) => {
                self.at += 1;
                return Ok(Some(Step::Key(name)));
            }
            Some(Token::Word(name)) => name,
            _ => return Err(self.refused()),
        };
        self.at += 1;
        let is_call = matches!(self.tokens.get(self.at), Some(Token::Sign("(")));
        if !is_call {
            return Ok(Some(Step::Key(name)));
        }
        self.at += 1;
        let known = Method::ALL.into_iter().find(|one| name.eq_ignore_ascii_case(one.name()));
        let step = match known {
            Some(method) => Step::Method(method),
            None if name.eq_ignore_ascii_case("datetime") => {
                match self.tokens.get(self.at).cloned() {
                    Some(Token::Text(template)) => {
                        self.at += 1;
                        Step::DateTime(Some(template))
                    }
                    _ => Step::DateTime(None),
                }
            }
            None => {
                self.at -= 1;
                return Err(self.refused());
            }
        };
        self.expect(")")?;
        Ok(Some(step))
    }

    fn elements(&mut self) -> Result<Step, Error> {
        if self.takes("*") {
            self.expect("]")?;
            return Ok(Step::AnyElement);
        }
        let mut elements = Vec::new();
        self.in_index += 1;
        loop {
            let from = self.nested(|parser| parser.binary(3))?;
            let to = match self.takes_word("to") {
                true => Some(self.nested(|parser| parser.binary(3))?),
                false => None,
            };
            elements.push((from, to));
            if !self.takes(",") {
                break;
            }
        }
        self.in_index -= 1;
        self.expect("]")?;
        Ok(Step::Elements(elements))
    }

    fn any_depth(&mut self) -> Result<Step, Error> {
        if !self.takes("{") {
            return Ok(Step::AnyDepth(Some(0), None));
        }
        let first = self.level()?;
        let last = if self.takes_word("to") { self.level()? } else { first };
        self.expect("}")?;
        Ok(Step::AnyDepth(first, last))
    }

    fn level(&mut self) -> Result<Option<u32>, Error> {
        if self.takes_word("last") {
            return Ok(None);
        }
        let Some(Token::Number(digits)) = self.tokens.get(self.at) else {
            return Err(self.refused());
        };
        let level = digits.parse().map_err(|_| self.refused())?;
        self.at += 1;
        Ok(Some(level))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(text: &str) -> String {
        parse(text).map_or_else(|error| error.message.clone(), |path| path.to_string())
    }

    #[test]
    fn paths_are_shown_as_postgresql_shows_them() {
        assert_eq!(shown("lax $.a[*].b"), r#"$."a"[*]."b""#);
        assert_eq!(shown("strict $.* ? (@.x > 1 + 2 * 3)"), r#"strict $.*?(@."x" > 1 + 2 * 3)"#);
        assert_eq!(shown("$.a + -1"), r#"($."a" + -1)"#);
        assert_eq!(shown("$[last - 1, 0 to 2]"), "$[last - 1,0 to 2]");
        assert_eq!(shown("$.**{2 to last}"), "$.**{2 to last}");
        assert_eq!(shown("$ ? (!(@ == 1) && exists(@.a))"), r#"$?(!(@ == 1) && exists (@."a"))"#);
        assert_eq!(shown("(1).type()"), "(1).type()");
    }

    #[test]
    fn what_is_no_path_is_refused() {
        assert_eq!(shown("@ + 1"), "@ is not allowed in root expressions");
        assert_eq!(shown("last"), "LAST is allowed only in array subscripts");
        assert_eq!(
            shown("1a"),
            "trailing junk after numeric literal at or near \"1a\" of jsonpath input"
        );
        assert_eq!(shown("$ ? (1)"), "syntax error at or near \")\" of jsonpath input");
        assert!(shown(&"(".repeat(100_000)).contains("too deeply"));
        assert!(shown(&("$".to_owned() + &".a".repeat(100_000))).contains("too deeply"));
    }
}
