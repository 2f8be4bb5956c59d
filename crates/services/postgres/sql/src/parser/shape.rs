//! Shape: a statement without its literals.
//!
//! Clients of the simple protocol send the same statements over and over with other values. Their
//! literals become parameters, so that each shape is parsed and planned once. Whatever this pass
//! does not understand has no shape, and is parsed as usual.

use crate::limits;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Literal {
    Integer(i64),
    /// Too large for an integer, or with a fraction.
    Numeric(String),
    Text(String),
}

#[derive(Debug, PartialEq)]
pub(crate) struct Shape {
    /// The statement with parameters, and the kinds of their literals.
    pub(crate) key: String,
    /// How much of `key` is the statement.
    pub(crate) statement_length: usize,
    pub(crate) literals: Vec<Literal>,
}

/// Words after which a literal is more than a value.
const REFUSED: [&str; 15] = [
    "order",
    "group",
    "union",
    "except",
    "intersect",
    "interval",
    "date",
    "time",
    "timestamp",
    "timestamptz",
    "with",
    "over",
    "array",
    "returning",
    "recursive",
];

impl Shape {
    pub(crate) fn statement(&self) -> &str {
        &self.key[..self.statement_length]
    }
}

pub(crate) fn shape(text: &str) -> Option<Shape> {
    let trimmed = text.trim();
    let trimmed = trimmed.strip_suffix(';').unwrap_or(trimmed);
    if trimmed.len() > limits::SHAPE_BYTES {
        return None;
    }
    let first = trimmed.split(|letter: char| !letter.is_ascii_alphabetic()).next()?;
    let is = |words: &[&str]| words.iter().any(|word| word.eq_ignore_ascii_case(first));
    if is(&["begin", "commit", "end", "rollback"]) {
        let (key, statement_length) = (trimmed.to_owned(), trimmed.len());
        return Some(Shape { key, statement_length, literals: Vec::new() });
    }
    if !is(&["select", "insert", "update", "delete"]) {
        return None;
    }
    let mut scanner = Scanner {
        text: trimmed,
        at: 0,
        out: String::new(),
        literals: Vec::new(),
        makes_table: false,
        is_in_arbiter: false,
    };
    while scanner.at < trimmed.len() {
        scanner.step()?;
    }
    if is(&["select"]) && scanner.makes_table {
        return None;
    }
    let (mut key, literals) = (scanner.out, scanner.literals);
    let statement_length = key.len();
    key.extend(literals.iter().map(|literal| match literal {
        Literal::Integer(value) if i32::try_from(*value).is_ok() => 'i',
        Literal::Integer(_) => 'l',
        Literal::Numeric(_) => 'n',
        Literal::Text(_) => 't',
    }));
    Some(Shape { key, statement_length, literals })
}

struct Scanner<'a> {
    text: &'a str,
    at: usize,
    out: String,
    literals: Vec<Literal>,
    /// SELECT … INTO.
    makes_table: bool,
    /// Between ON CONFLICT and DO, literals choose an index.
    is_in_arbiter: bool,
}

impl Scanner<'_> {
    /// Reads one token. `None` if the statement has no shape.
    fn step(&mut self) -> Option<()> {
        let rest = &self.text[self.at..];
        let bytes = rest.as_bytes();
        match bytes[0] {
            b'\'' => self.string(rest),
            b'"' => {
                let length = rest[1..].find('"')? + 2;
                self.copy(length);
                Some(())
            }
            b'0'..=b'9' => self.number(rest),
            b'a'..=b'z' | b'A'..=b'Z' | b'_' => {
                let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
                let length = bytes.iter().take_while(|byte| is_word(byte)).count();
                let word = &rest[..length];
                let refused = REFUSED.iter().any(|refused| refused.eq_ignore_ascii_case(word));
                // A string with a prefix has escapes, or is no text.
                if refused || bytes.get(length) == Some(&b'\'') {
                    return None;
                }
                self.makes_table |= word.eq_ignore_ascii_case("into");
                self.is_in_arbiter |= word.eq_ignore_ascii_case("conflict");
                self.is_in_arbiter &= !word.eq_ignore_ascii_case("do");
                self.copy(length);
                Some(())
            }
            b'$' | b';' | b'\\' | 128.. => None,
            b'-' if bytes.get(1) == Some(&b'-') => None,
            b'/' if bytes.get(1) == Some(&b'*') => None,
            b'.' if bytes.get(1).is_some_and(u8::is_ascii_digit) => None,
            _ => {
                self.copy(1);
                Some(())
            }
        }
    }

    fn copy(&mut self, length: usize) {
        self.out.push_str(&self.text[self.at..self.at + length]);
        self.at += length;
    }

    fn literal(&mut self, literal: Literal, length: usize) {
        if self.is_in_arbiter {
            return self.copy(length);
        }
        self.literals.push(literal);
        self.out.push_str(&format!("${}", self.literals.len()));
        self.at += length;
    }

    fn string(&mut self, rest: &str) -> Option<()> {
        let mut end = 1;
        loop {
            end += rest[end..].find('\'')? + 1;
            if rest.as_bytes().get(end) != Some(&b'\'') {
                break;
            }
            end += 1;
        }
        self.literal(Literal::Text(rest[1..end - 1].replace("''", "'")), end);
        Some(())
    }

    fn number(&mut self, rest: &str) -> Option<()> {
        let is_part = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_');
        let length = rest.bytes().take_while(is_part).count();
        let digits = &rest[..length];
        if !digits.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') {
            return None;
        }
        let literal = match digits.parse() {
            Ok(value) => Literal::Integer(value),
            Err(_) => Literal::Numeric(digits.to_owned()),
        };
        self.literal(literal, length);
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn literals_become_parameters() {
        let shape = shape("UPDATE t SET a = a + -12, b1 = 'it''s' WHERE \"x 5\" = 1.5;").unwrap();
        assert_eq!(shape.statement(), "UPDATE t SET a = a + -$1, b1 = $2 WHERE \"x 5\" = $3");
        let text = Literal::Text("it's".to_owned());
        assert_eq!(
            shape.literals,
            [Literal::Integer(12), text, Literal::Numeric("1.5".to_owned())]
        );
    }

    #[test]
    fn unusual_statements_have_no_shape() {
        for text in [
            "select a from t order by 1",
            "select E'a\\n'",
            "select 1; select 2",
            "select $1",
            "select 1 -- one",
            "select 'open",
            "create table t(a varchar(10))",
            "select date '2000-01-01'",
            "select 1e5",
            "select 'é' || ü",
        ] {
            assert_eq!(shape(text), None, "{text}");
        }
    }
}
