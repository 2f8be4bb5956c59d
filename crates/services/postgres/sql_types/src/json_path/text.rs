//! The text of a path.

use std::fmt::{Display, Formatter, Result};

use super::{Node, Path, Start, Step};
use crate::value::json::write_string;

impl Display for Path {
    fn fmt(&self, formatter: &mut Formatter<'_>) -> Result {
        let mut out = String::from(if self.is_strict { "strict " } else { "" });
        self.root.write(true, &mut out);
        formatter.write_str(&out)
    }
}

impl Node {
    fn priority(&self) -> u8 {
        match &self.start {
            Start::Binary(operator, ..) => operator.priority(),
            Start::LikeRegex { .. } => 2,
            Start::Negative(_) | Start::Positive(_) => 5,
            _ => 6,
        }
    }

    fn write(&self, is_enclosed: bool, out: &mut String) {
        let own = self.priority();
        let is_enclosed = is_enclosed && own < 6;
        out.push_str(if is_enclosed { "(" } else { "" });
        match &self.start {
            Start::Root => out.push('$'),
            Start::Current => out.push('@'),
            Start::Last => out.push_str("last"),
            Start::Null => out.push_str("null"),
            Start::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
            Start::Number(number) if self.steps.is_empty() => out.push_str(&number.to_string()),
            Start::Number(number) => out.push_str(&format!("({number})")),
            Start::Text(text) => write_string(text, out),
            Start::Variable(name) => {
                out.push('$');
                write_string(name, out);
            }
            Start::Binary(operator, left, right) => {
                left.write(left.priority() <= own, out);
                out.push_str(&format!(" {} ", operator.symbol()));
                right.write(right.priority() <= own, out);
            }
            Start::Negative(node) => {
                out.push('-');
                node.write(node.priority() <= own, out);
            }
            Start::Positive(node) => {
                out.push('+');
                node.write(node.priority() <= own, out);
            }
            Start::Not(node) => node.write_within("!(", ")", out),
            Start::IsUnknown(node) => node.write_within("(", ") is unknown", out),
            Start::Exists(node) => node.write_within("exists (", ")", out),
            Start::LikeRegex { value, pattern, flags } => {
                value.write(value.priority() <= own, out);
                out.push_str(" like_regex ");
                write_string(pattern, out);
                if !flags.is_empty() {
                    out.push_str(&format!(" flag \"{flags}\""));
                }
            }
        }
        out.push_str(if is_enclosed { ")" } else { "" });
        self.steps.iter().for_each(|step| step.write(out));
    }

    fn write_within(&self, before: &str, after: &str, out: &mut String) {
        out.push_str(before);
        self.write(false, out);
        out.push_str(after);
    }
}

impl Step {
    fn write(&self, out: &mut String) {
        let level = |level: &Option<u32>| level.map_or("last".to_owned(), |one| one.to_string());
        match self {
            Self::Key(name) => {
                out.push('.');
                write_string(name, out);
            }
            Self::AnyKey => out.push_str(".*"),
            Self::AnyElement => out.push_str("[*]"),
            Self::AnyDepth(Some(0), None) => out.push_str(".**"),
            Self::AnyDepth(first, last) if first == last => {
                out.push_str(&format!(".**{{{}}}", level(first)));
            }
            Self::AnyDepth(first, last) => {
                out.push_str(&format!(".**{{{} to {}}}", level(first), level(last)));
            }
            Self::Elements(elements) => {
                out.push('[');
                for (position, (from, to)) in elements.iter().enumerate() {
                    out.push_str(if position > 0 { "," } else { "" });
                    from.write(false, out);
                    if let Some(to) = to {
                        out.push_str(" to ");
                        to.write(false, out);
                    }
                }
                out.push(']');
            }
            Self::Filter(condition) => condition.write_within("?(", ")", out),
            Self::Method(method) => out.push_str(&format!(".{}()", method.name())),
            Self::DateTime(template) => {
                out.push_str(".datetime(");
                if let Some(template) = template {
                    write_string(template, out);
                }
                out.push(')');
            }
        }
    }
}
