//! Printer: a tree as plain PostgreSQL, on one line and with its keywords in upper case.
//!
//! Invariant: the text parses to an equal tree. `Display` writes few parentheses. The other styles
//! are those in which PostgreSQL shows stored expressions.

mod expression;
mod json;
mod parentheses;
mod query;
mod write;

use std::borrow::Cow;
use std::fmt::{self, Display, Formatter};

pub use parentheses::Parentheses;

use crate::keywords::{self, Class};
use crate::tree::{Expr, Ident, IndexElement, Name, Operator, Query, SortKey, TypeName};

/// How a tree is written.
#[derive(Clone, Copy, Debug, Default)]
pub struct Printer {
    pub parentheses: Parentheses,
    /// Further words, sorted, that get quotes as the name of a column or table.
    pub quoted_words: &'static [&'static str],
    /// The column `value` is written `VALUE`, as in the check of a domain.
    pub domain_value: bool,
}

impl Printer {
    pub fn new(parentheses: Parentheses) -> Self {
        Self { parentheses, ..Self::default() }
    }

    pub fn expression(self, expr: &Expr) -> String {
        self.print(|output| output.expr(expr))
    }

    /// Without the parentheses that [`Parentheses::Full`] puts around the whole.
    pub fn unenclosed(self, expr: &Expr) -> String {
        self.print(|output| output.bare(expr))
    }

    pub fn query(self, query: &Query) -> String {
        self.print(|output| output.query(query))
    }

    fn print(self, write: impl FnOnce(&mut Output)) -> String {
        let mut output = Output { style: self, text: String::new() };
        write(&mut output);
        output.text
    }
}

/// Quotes a name if it would not come back as written.
pub fn quote_name(name: &str) -> Cow<'_, str> {
    let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
    if name.starts_with(|letter: char| !letter.is_ascii_digit())
        && name.bytes().all(is_plain)
        && matches!(keywords::class(name), Class::Name | Class::Unreserved)
    {
        return Cow::Borrowed(name);
    }
    Cow::Owned(format!("\"{}\"", name.replace('"', "\"\"")))
}

/// A string as the standard writes it: a backslash is a character like others.
pub fn quote_string(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// The text so far.
struct Output {
    style: Printer,
    text: String,
}

impl Output {
    fn push(&mut self, text: &str) {
        self.text.push_str(text);
    }

    fn push_if(&mut self, condition: bool, text: &str) {
        if condition {
            self.push(text);
        }
    }

    fn separated<T>(&mut self, all: &[T], separator: &str, write: fn(&mut Self, &T)) {
        for (position, one) in all.iter().enumerate() {
            self.push_if(position > 0, separator);
            write(self, one);
        }
    }

    fn list<T>(&mut self, all: &[T], write: fn(&mut Self, &T)) {
        self.separated(all, ", ", write);
    }

    /// Writes nothing for an empty list.
    fn clause<T>(&mut self, before: &str, all: &[T], write: fn(&mut Self, &T)) {
        self.push_if(!all.is_empty(), before);
        self.list(all, write);
    }

    fn enclosed(&mut self, write: impl FnOnce(&mut Self)) {
        self.push("(");
        write(self);
        self.push(")");
    }

    fn ident(&mut self, ident: &Ident) {
        match self.style.quoted_words.binary_search(&ident.value.as_str()) {
            Ok(_) => ["\"", &ident.value, "\""].into_iter().for_each(|part| self.push(part)),
            Err(_) => self.push(&quote_name(&ident.value)),
        }
    }

    /// `(a, b)`, or nothing.
    fn idents(&mut self, all: &[Ident]) {
        if !all.is_empty() {
            self.enclosed(|output| output.list(all, Self::ident));
        }
    }

    /// Of a column or table.
    fn name(&mut self, name: &Name) {
        self.separated(&name.0, ".", Self::ident);
    }

    /// Of a function, type or collation.
    fn object_name(&mut self, name: &Name) {
        match &name.0[..] {
            [only] => self.push(&quote_name(&only.value)),
            _ => self.name(name),
        }
    }

    fn operator(&mut self, operator: &Operator) {
        let Some(schema) = &operator.schema else { return self.push(&operator.symbol) };
        self.push(&format!("OPERATOR({}.{})", quote_name(&schema.value), operator.symbol));
    }

    fn type_name(&mut self, type_name: &TypeName) {
        match standard_spelling(type_name) {
            Some(("interval", _)) => {
                self.push("interval");
                self.interval_qualifier(type_name);
            }
            Some((before, after)) => {
                self.push(before);
                self.modifiers(&type_name.modifiers);
                self.push(after);
            }
            None => {
                self.object_name(&type_name.name);
                self.modifiers(&type_name.modifiers);
            }
        }
        self.push_if(type_name.is_array, "[]");
    }

    /// `(3)` or ` day to second(3)`.
    fn interval_qualifier(&mut self, type_name: &TypeName) {
        if let Some(fields) = type_name.interval_fields {
            self.push(&format!(" {}", fields.first));
            self.push_if(fields.last != fields.first, &format!(" to {}", fields.last));
        }
        self.modifiers(&type_name.modifiers);
    }

    fn modifiers(&mut self, modifiers: &[String]) {
        if !modifiers.is_empty() {
            self.enclosed(|output| output.separated(modifiers, ",", |it, one| it.word(one)));
        }
    }

    /// A number, or else a string.
    fn word(&mut self, text: &str) {
        match text.parse::<i64>().is_ok_and(|number| number.to_string() == text) {
            true => self.push(text),
            false => self.push(&quote_string(text)),
        }
    }
}

/// The words before and behind the modifiers, for a type that the standard spells with keywords.
fn standard_spelling(type_name: &TypeName) -> Option<(&'static str, &'static str)> {
    let name = type_name.name.builtin().filter(|_| type_name.name.0.len() == 2)?;
    let is_number = |one: &String| one.bytes().all(|byte| byte.is_ascii_digit());
    let is_plain = type_name.modifiers.iter().all(is_number);
    Some(match (name, type_name.modifiers.len()) {
        ("numeric", _) => ("numeric", ""),
        _ if !is_plain => return None,
        ("int2", 0) => ("smallint", ""),
        ("int4", 0) => ("integer", ""),
        ("int8", 0) => ("bigint", ""),
        ("float4", 0) => ("real", ""),
        ("float8", 0) => ("double precision", ""),
        ("bool", 0) => ("boolean", ""),
        ("json", 0) => ("json", ""),
        // Without a length, these two words would mean a length of one.
        ("bpchar", 1) => ("character", ""),
        ("bit", 1) => ("bit", ""),
        ("varchar", 0 | 1) => ("character varying", ""),
        ("varbit", 0 | 1) => ("bit varying", ""),
        ("time", 0 | 1) => ("time", " without time zone"),
        ("timetz", 0 | 1) => ("time", " with time zone"),
        ("timestamp", 0 | 1) => ("timestamp", " without time zone"),
        ("timestamptz", 0 | 1) => ("timestamp", " with time zone"),
        ("interval", 0 | 1) => ("interval", ""),
        _ => return None,
    })
}

macro_rules! display {
    ($($node:ty => $write:ident),*) => {$(
        impl Display for $node {
            fn fmt(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
                formatter.write_str(&Printer::default().print(|output| output.$write(self)))
            }
        }
    )*};
}

display!(Ident => ident, Name => name, TypeName => type_name, Operator => operator, Expr => expr);
display!(Query => query, SortKey => sort_key, IndexElement => index_element);
