//! tsquery: lexemes that are connected by `&`, `|`, `!` and `<->`.
//!
//! Kept as bytes: the number of items and PostgreSQL's size, by which queries sort, and then the
//! items of its binary form. Not here: reading queries (`query_text`), and finding (`matching`).

use super::vector::{LEXEME_BYTES, write_quoted};
use crate::error::{Error, state};
use crate::value::datum::Datum;

/// Parentheses and negations within each other.
const NESTING: usize = 100;
/// Bytes of all lexemes and operators.
const QUERY_BYTES: usize = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operator {
    Or = 1,
    And,
    Phrase,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operand {
    pub text: String,
    /// One bit for each weight, D first; none for all.
    pub weights: u8,
    pub is_prefix: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Node {
    Lexeme(Operand),
    Not(Box<Self>),
    /// From left to right, so that long chains nest nothing.
    Chain(Operator, Vec<Link>),
    /// Left out before a query is complete.
    StopWord,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Link {
    /// How many words after what is left of it; 0 if the chain is no phrase.
    pub distance: u16,
    pub node: Node,
}

impl Node {
    pub fn joined(operator: Operator, left: Self, distance: u16, right: Self) -> Self {
        let distance = if operator == Operator::Phrase { distance } else { 0 };
        let right = Link { distance, node: right };
        match left {
            Self::Chain(known, mut links) if known == operator => {
                links.push(right);
                Self::Chain(operator, links)
            }
            left => Self::Chain(operator, vec![Link { distance: 0, node: left }, right]),
        }
    }

    /// Levels of recursion that it takes, up to one more than are allowed.
    fn depth(&self, left: usize) -> usize {
        if left == 0 {
            return 1;
        }
        match self {
            Self::Lexeme(_) | Self::StopWord => 1,
            Self::Not(node) => 1 + node.depth(left - 1),
            Self::Chain(_, links) => {
                1 + links.iter().map(|link| link.node.depth(left - 1)).max().unwrap_or(0)
            }
        }
    }

    /// Lexemes and operators between two.
    pub fn count(&self) -> usize {
        match self {
            Self::Lexeme(_) | Self::StopWord => 1,
            Self::Not(node) => 1 + node.count(),
            Self::Chain(_, links) => {
                links.iter().map(|link| link.node.count()).sum::<usize>() + links.len() - 1
            }
        }
    }

    pub fn operands<'a>(&'a self, found: &mut Vec<&'a Operand>) {
        match self {
            Self::Lexeme(operand) => found.push(operand),
            Self::Not(node) => node.operands(found),
            Self::Chain(_, links) => links.iter().for_each(|link| link.node.operands(found)),
            Self::StopWord => {}
        }
    }

    /// Takes out stop words. Distances grow by what was between two lexemes.
    pub(super) fn without_stop_words(self) -> Option<Self> {
        self.cleaned().node
    }

    fn cleaned(self) -> Cleaned {
        match self {
            Self::StopWord => Cleaned::default(),
            Self::Lexeme(_) => Cleaned { node: Some(self), ..Cleaned::default() },
            Self::Not(node) => {
                let inner = node.cleaned();
                Cleaned { node: inner.node.map(|node| Self::Not(Box::new(node))), ..inner }
            }
            Self::Chain(operator, links) => {
                let mut links = links.into_iter();
                let first = links.next().map_or_else(Cleaned::default, |link| link.node.cleaned());
                links.fold(first, |left, link| {
                    left.joined(operator, link.distance, link.node.cleaned())
                })
            }
        }
    }

    /// What an index can look for: without negations, which may be met by any row.
    fn without_negations(self) -> Option<Self> {
        match self {
            Self::Not(_) | Self::StopWord => None,
            Self::Lexeme(_) => Some(self),
            Self::Chain(operator, links) => {
                let mut links = links.into_iter();
                let first = links.next()?.node.without_negations();
                links.fold(first, |left, link| match (left, link.node.without_negations()) {
                    (Some(left), Some(right)) => {
                        Some(Self::joined(operator, left, link.distance, right))
                    }
                    _ if operator == Operator::Or => None,
                    (left, right) => left.or(right),
                })
            }
        }
    }

    fn write(&self, around: usize, is_right_of_phrase: bool, out: &mut String) {
        /// `!` binds more than all that connects.
        const OF_NOT: usize = 4;
        match self {
            Self::Lexeme(operand) => operand.write(out),
            Self::Not(node) => {
                out.push('!');
                node.write(OF_NOT, false, out);
            }
            Self::Chain(operator, links) => {
                let (own, is_phrase) = (*operator as usize, *operator == Operator::Phrase);
                let is_enclosed = own < around || (is_phrase && is_right_of_phrase);
                out.push_str(if is_enclosed { "( " } else { "" });
                for (position, link) in links.iter().enumerate() {
                    match operator {
                        _ if position == 0 => {}
                        Operator::Or => out.push_str(" | "),
                        Operator::And => out.push_str(" & "),
                        Operator::Phrase if link.distance == 1 => out.push_str(" <-> "),
                        Operator::Phrase => out.push_str(&format!(" <{}> ", link.distance)),
                    }
                    link.node.write(own, is_phrase && position > 0, out);
                }
                out.push_str(if is_enclosed { " )" } else { "" });
            }
            Self::StopWord => {}
        }
    }
}

impl Operand {
    fn write(&self, out: &mut String) {
        write_quoted(&self.text, out);
        if self.weights == 0 && !self.is_prefix {
            return;
        }
        out.push(':');
        if self.is_prefix {
            out.push('*');
        }
        let weights = (0..4_u8).rev().filter(|weight| self.weights & (1 << weight) != 0);
        out.extend(weights.map(super::vector::weight_letter));
    }
}

/// A part of a query without its stop words.
#[derive(Default)]
struct Cleaned {
    node: Option<Node>,
    /// Words that were taken out before and after it. Both are the same if nothing is left.
    before: u16,
    after: u16,
}

impl Cleaned {
    fn joined(self, operator: Operator, distance: u16, right: Self) -> Self {
        let is_phrase = operator == Operator::Phrase;
        let sum = |words: [u16; 3]| words.into_iter().fold(0, u16::saturating_add);
        match (self.node, right.node) {
            (None, None) => {
                let all = sum([self.before, distance, right.before]);
                let all = if is_phrase { all } else { self.before.max(right.before) };
                Self { node: None, before: all, after: all }
            }
            (None, node) => {
                let all = sum([self.before, distance, right.before]);
                Self { node, before: if is_phrase { all } else { right.before }, ..right }
            }
            (node, None) => {
                let all = sum([self.after, distance, right.after]);
                let (before, after) = (self.before, if is_phrase { all } else { self.after });
                Self { node, before, after }
            }
            (Some(left), Some(node)) => {
                let distance = sum([distance, self.after, right.before]);
                let node = Some(Node::joined(operator, left, distance, node));
                let (before, after) = if is_phrase { (self.before, right.after) } else { (0, 0) };
                Self { node, before, after }
            }
        }
    }
}

/// The query that a value holds; `None` if it is empty.
pub fn read(value: &Datum) -> Option<Node> {
    let Datum::Bytes(bytes) = value else { return None };
    let mut rest = bytes.get(8..)?;
    read_node(&mut rest, NESTING)
}

/// Makes a value of a query, which may have become too large.
pub fn to_datum(query: Option<&Node>) -> Result<Datum, Error> {
    let Some(query) = query else { return Ok(Datum::Bytes([0; 8].as_slice().into())) };
    if query.depth(NESTING) > NESTING {
        return Err(Error::new(state::TOO_COMPLEX, "the tsquery is nested too deeply"));
    }
    let (mut items, mut operands) = (Vec::new(), Vec::new());
    write_items(query, &mut items);
    query.operands(&mut operands);
    let count = query.count();
    let size = 8 + 12 * count + operands.iter().map(|one| one.text.len() + 1).sum::<usize>();
    if size > QUERY_BYTES {
        return Err(Error::new(state::PROGRAM_LIMIT, "tsquery is too large"));
    }
    let mut out = Vec::with_capacity(8 + items.len());
    for number in [count, size] {
        out.extend_from_slice(&u32::try_from(number).unwrap_or(u32::MAX).to_be_bytes());
    }
    out.extend_from_slice(&items);
    Ok(Datum::Bytes(out.into()))
}

const VALUE: u8 = 1;
const OPERATOR: u8 = 2;
const NOT: u8 = 1;

fn code(operator: Operator) -> u8 {
    match operator {
        Operator::And => 2,
        Operator::Or => 3,
        Operator::Phrase => 4,
    }
}

/// An operator comes before its right side, and that before the left one.
fn write_items(node: &Node, out: &mut Vec<u8>) {
    match node {
        Node::Lexeme(operand) => {
            out.extend_from_slice(&[VALUE, operand.weights, u8::from(operand.is_prefix)]);
            out.extend_from_slice(operand.text.as_bytes());
            out.push(0);
        }
        Node::Not(node) => {
            out.extend_from_slice(&[OPERATOR, NOT]);
            write_items(node, out);
        }
        Node::Chain(operator, links) => {
            for (position, link) in links.iter().enumerate().rev() {
                if position > 0 {
                    out.extend_from_slice(&[OPERATOR, code(*operator)]);
                    if *operator == Operator::Phrase {
                        out.extend_from_slice(&link.distance.to_be_bytes());
                    }
                }
                write_items(&link.node, out);
            }
        }
        Node::StopWord => {}
    }
}

fn take<'a>(rest: &mut &'a [u8], count: usize) -> Option<&'a [u8]> {
    let (taken, after) = rest.split_at_checked(count)?;
    *rest = after;
    Some(taken)
}

fn read_node(rest: &mut &[u8], depth: usize) -> Option<Node> {
    let depth = depth.checked_sub(1)?;
    let mut right_sides = Vec::new();
    // The left side of an operator is often one itself.
    let mut node = loop {
        match take(rest, 2)? {
            [VALUE, weights] => {
                let is_prefix = take(rest, 1)? != [0];
                let end = rest.iter().position(|&byte| byte == 0)?;
                let text = std::str::from_utf8(take(rest, end)?).ok()?.to_owned();
                take(rest, 1)?;
                let is_valid = *weights < 16 && text.len() <= LEXEME_BYTES;
                let operand = Operand { text, weights: *weights, is_prefix };
                break is_valid.then_some(Node::Lexeme(operand))?;
            }
            [OPERATOR, NOT] => break Node::Not(Box::new(read_node(rest, depth)?)),
            [OPERATOR, number] => {
                let all = [Operator::And, Operator::Or, Operator::Phrase];
                let operator = all.into_iter().find(|one| code(*one) == *number)?;
                let distance = match operator {
                    Operator::Phrase => u16::from_be_bytes(take(rest, 2)?.try_into().ok()?),
                    _ => 0,
                };
                right_sides.push((operator, distance, read_node(rest, depth)?));
            }
            _ => return None,
        }
    };
    for (operator, distance, right) in right_sides.into_iter().rev() {
        node = Node::joined(operator, node, distance, right);
    }
    Some(node)
}

pub fn to_text(value: &Datum) -> String {
    shown(read(value).as_ref())
}

fn shown(query: Option<&Node>) -> String {
    let mut out = String::new();
    if let Some(query) = query {
        query.write(0, false, &mut out);
    }
    out
}

/// `querytree`: what an index can look for, `T` if that is every row.
pub fn tree_text(value: &Datum) -> String {
    match read(value) {
        None => String::new(),
        Some(query) => match query.without_negations() {
            None => "T".to_owned(),
            found => shown(found.as_ref()),
        },
    }
}

pub(crate) fn write_binary(bytes: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(bytes.get(..4).unwrap_or_default());
    out.extend_from_slice(bytes.get(8..).unwrap_or_default());
}

pub fn read_binary(bytes: &[u8]) -> Result<Datum, Error> {
    let invalid = || Error::new(state::INVALID_BINARY, "invalid tsquery");
    let (count, mut rest) = bytes.split_first_chunk::<4>().ok_or_else(invalid)?;
    if *count == [0; 4] && rest.is_empty() {
        return to_datum(None);
    }
    let query = read_node(&mut rest, NESTING).ok_or_else(invalid)?;
    if !rest.is_empty() || u32::try_from(query.count()) != Ok(u32::from_be_bytes(*count)) {
        return Err(invalid());
    }
    to_datum(Some(&query))
}

#[cfg(test)]
mod tests {
    use super::super::query_text::read_text;
    use super::*;

    fn round_trip(text: &str) -> String {
        let value = read_text(text).unwrap();
        let Datum::Bytes(bytes) = &value else { panic!("a query is bytes") };
        let mut binary = Vec::new();
        write_binary(bytes, &mut binary);
        assert_eq!(read_binary(&binary).unwrap(), value, "{text}");
        assert!(read_binary(&binary[..binary.len() - 1]).is_err());
        to_text(&value)
    }

    #[test]
    fn both_forms_keep_the_query() {
        assert_eq!(round_trip("a&b|c"), "'a' & 'b' | 'c'");
        assert_eq!(round_trip("a&(b|c)"), "'a' & ( 'b' | 'c' )");
        assert_eq!(round_trip("a <-> (b <-> c) <3> d"), "'a' <-> ( 'b' <-> 'c' ) <3> 'd'");
        assert_eq!(round_trip("!(a&b) & !!c:AB*"), "!( 'a' & 'b' ) & !!'c':*AB");
        assert_eq!(round_trip(r"'it''s'"), "'it''s'");
    }

    /// Trap: each level takes a part of the thread's stack.
    #[test]
    fn long_chains_are_accepted_and_deep_ones_refused() {
        let chain = vec!["a"; 20_000].join(" & ");
        assert_eq!(read(&read_text(&chain).unwrap()).unwrap().count(), 39_999);
        let deep = "(!".repeat(100_000) + "a" + &")".repeat(100_000);
        assert!(read_text(&deep).is_err());
        let binary = [&[0, 0, 0, 2][..], &[OPERATOR, NOT].repeat(100_000)].concat();
        assert!(read_binary(&binary).is_err());
    }
}
