//! `ltxtquery`: a condition on the labels of a path in any order, such as `Europe & !Russia*@`.

use std::fmt;

use super::{LabelPattern, Scanner};
use crate::error::{Error, state};
use crate::limits::LTXTQUERY_DEPTH;
use crate::work::{Result, Work};

pub(super) enum WordQuery<'a> {
    Label(LabelPattern<'a>),
    Not(Box<Self>),
    All(Vec<Self>),
    Any(Vec<Self>),
}

impl<'a> WordQuery<'a> {
    pub(super) fn parse(text: &'a str) -> Result<Self, Error> {
        let mut scanner = Scanner::new("ltxtquery", text);
        let query = Self::alternatives(&mut scanner, 0)?;
        scanner.end()?;
        Ok(query)
    }

    fn alternatives(scanner: &mut Scanner<'a>, depth: usize) -> Result<Self, Error> {
        let mut any = Vec::new();
        while any.is_empty() || take(scanner, '|') {
            let mut all = Vec::new();
            while all.is_empty() || take(scanner, '&') {
                all.push(Self::operand(scanner, depth)?);
            }
            any.push(if all.len() == 1 { all.remove(0) } else { Self::All(all) });
        }
        Ok(if any.len() == 1 { any.remove(0) } else { Self::Any(any) })
    }

    fn operand(scanner: &mut Scanner<'a>, depth: usize) -> Result<Self, Error> {
        if depth > LTXTQUERY_DEPTH {
            return Err(Error::new(state::TOO_COMPLEX, "the ltxtquery is nested too deeply"));
        }
        if take(scanner, '!') {
            return Ok(Self::Not(Box::new(Self::operand(scanner, depth + 1)?)));
        }
        if !take(scanner, '(') {
            return scanner.pattern().map(Self::Label);
        }
        let inner = Self::alternatives(scanner, depth + 1)?;
        if take(scanner, ')') { Ok(inner) } else { Err(scanner.unexpected()) }
    }

    pub(super) fn matches(&self, labels: &[&str], work: &mut Work) -> Result<bool> {
        let (parts, decides) = match self {
            Self::Label(pattern) => {
                work.charge(1 + labels.len())?;
                return Ok(labels.iter().any(|label| pattern.matches(label)));
            }
            Self::Not(inner) => return Ok(!inner.matches(labels, work)?),
            Self::All(parts) => (parts, false),
            Self::Any(parts) => (parts, true),
        };
        for part in parts {
            if part.matches(labels, work)? == decides {
                return Ok(decides);
            }
        }
        Ok(!decides)
    }
}

fn take(scanner: &mut Scanner<'_>, sign: char) -> bool {
    scanner.take_while(char::is_whitespace);
    scanner.take(sign)
}

/// The text is never nested more deeply than the one that was read.
impl fmt::Display for WordQuery<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (parts, between) = match self {
            Self::Label(pattern) => return pattern.fmt(out),
            Self::Not(inner) if matches!(**inner, Self::All(_) | Self::Any(_)) => {
                return write!(out, "!( {inner} )");
            }
            Self::Not(inner) => return write!(out, "!{inner}"),
            Self::All(parts) => (parts, " & "),
            Self::Any(parts) => (parts, " | "),
        };
        let shown = parts.iter().map(|part| match part {
            Self::Any(_) => format!("( {part} )"),
            _ => part.to_string(),
        });
        out.write_str(&shown.collect::<Vec<_>>().join(between))
    }
}
