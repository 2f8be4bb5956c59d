//! Matching: whether a text meets a query.
//!
//! Above phrases it only counts whether a lexeme is there. Within them, each part has the positions
//! at which it ends, and a distance says how far the next part is.

use super::query::{Node, Operand, Operator};
use super::vector::{Lexeme, Position};

/// Where a part of a phrase is found.
#[derive(Debug, Default)]
struct Places {
    /// Sorted, each once.
    ends: Vec<u16>,
    /// It is found everywhere else.
    is_inverted: bool,
    /// From its first word to its last one.
    width: u16,
}

/// What a query looks into.
pub(super) trait Text {
    fn has(&self, operand: &Operand) -> bool;
    /// `None` if the lexeme is there without positions.
    fn places(&self, operand: &Operand) -> Option<Vec<u16>>;
}

pub fn matches(lexemes: &[Lexeme<'_>], query: &Node) -> bool {
    holds(query, lexemes)
}

pub(super) fn holds(query: &Node, text: &(impl Text + ?Sized)) -> bool {
    match query {
        Node::StopWord => false,
        Node::Lexeme(operand) => text.has(operand),
        Node::Not(node) => !holds(node, text),
        Node::Chain(Operator::And, links) => links.iter().all(|link| holds(&link.node, text)),
        Node::Chain(Operator::Or, links) => links.iter().any(|link| holds(&link.node, text)),
        // Without positions, no phrase is found.
        Node::Chain(Operator::Phrase, _) => {
            places(query, text).is_some_and(|places| !places.is_nowhere())
        }
    }
}

/// Where a part of a phrase is found; `None` if the positions are not known.
fn places(query: &Node, text: &(impl Text + ?Sized)) -> Option<Places> {
    match query {
        Node::StopWord => Some(Places::default()),
        Node::Lexeme(operand) => Some(Places { ends: text.places(operand)?, ..Places::default() }),
        Node::Not(node) => {
            let found = places(node, text)?;
            Some(Places { is_inverted: !found.is_inverted, ..found })
        }
        Node::Chain(operator, links) => {
            let mut links = links.iter();
            let mut left = places(&links.next()?.node, text)?;
            for link in links {
                if left.is_nowhere() && *operator != Operator::Or {
                    return Some(Places::default());
                }
                let right = places(&link.node, text)?;
                left = combined(*operator, left, link.distance, right);
            }
            Some(left)
        }
    }
}

impl Places {
    fn is_nowhere(&self) -> bool {
        self.ends.is_empty() && !self.is_inverted
    }
}

fn combined(operator: Operator, left: Places, distance: u16, right: Places) -> Places {
    let (left_shift, right_shift, width) = match operator {
        Operator::Phrase => {
            let shift = distance.saturating_add(right.width);
            (shift, 0, shift.saturating_add(left.width))
        }
        // The narrower part is aligned to the end of the wider one.
        _ => {
            let left_width = if left.is_nowhere() { 0 } else { left.width };
            let right_width = if right.is_nowhere() { 0 } else { right.width };
            let width = left_width.max(right_width);
            (width - left_width, width - right_width, width)
        }
    };
    let is_or = operator == Operator::Or;
    // By De Morgan's laws, negations move outwards.
    let (keeps_left, keeps_both, keeps_right, is_inverted) =
        match (left.is_inverted, right.is_inverted) {
            (false, false) => (is_or, true, is_or, false),
            (true, true) => (!is_or, true, !is_or, true),
            (true, false) if is_or => (true, false, false, true),
            (true, false) => (false, false, true, false),
            (false, true) if is_or => (false, false, true, true),
            (false, true) => (true, false, false, false),
        };
    let shifted = |places: &Places, by: u16| -> Vec<u16> {
        places.ends.iter().map(|end| end.saturating_add(by)).collect()
    };
    let (left, right) = (shifted(&left, left_shift), shifted(&right, right_shift));
    let mut ends = Vec::new();
    let (mut left, mut right) = (left.into_iter().peekable(), right.into_iter().peekable());
    loop {
        let (end, is_kept) = match (left.peek().copied(), right.peek().copied()) {
            (None, None) => break,
            (Some(one), Some(other)) if one == other => {
                right.next();
                (left.next(), keeps_both)
            }
            (Some(one), other) if other.is_none_or(|other| one < other) => {
                (left.next(), keeps_left)
            }
            _ => (right.next(), keeps_right),
        };
        ends.extend(end.filter(|_| is_kept));
    }
    Places { ends, is_inverted, width }
}

/// The lexemes that an operand means, as a part of the sorted ones.
pub(super) fn found<'a, 'b>(lexemes: &'a [Lexeme<'b>], operand: &Operand) -> &'a [Lexeme<'b>] {
    let wanted = operand.text.as_str();
    let start = lexemes.partition_point(|lexeme| lexeme.text < wanted);
    let rest = &lexemes[start..];
    let count = match operand.is_prefix {
        true => rest.partition_point(|lexeme| lexeme.text.starts_with(wanted)),
        false => usize::from(rest.first().is_some_and(|lexeme| lexeme.text == wanted)),
    };
    &rest[..count]
}

/// Whether an operand wants words of this weight.
pub(super) fn has_weight(operand: &Operand, position: Position) -> bool {
    operand.weights == 0 || operand.weights & (1 << position.weight()) != 0
}

impl Text for [Lexeme<'_>] {
    fn has(&self, operand: &Operand) -> bool {
        found(self, operand).iter().any(|lexeme| {
            // Without positions, any weight is taken for the right one.
            !lexeme.has_positions()
                || lexeme.positions().any(|position| has_weight(operand, position))
        })
    }

    fn places(&self, operand: &Operand) -> Option<Vec<u16>> {
        let mut ends = Vec::new();
        for lexeme in found(self, operand) {
            if !lexeme.has_positions() {
                return None;
            }
            let wanted = lexeme.positions().filter(|position| has_weight(operand, *position));
            ends.extend(wanted.map(Position::place));
        }
        ends.sort_unstable();
        ends.dedup();
        Some(ends)
    }
}

#[cfg(test)]
mod tests {
    use super::super::query::read;
    use super::super::query_text::read_text;
    use super::super::vector::{self, lexemes};
    use super::*;

    fn found(text: &str, query: &str) -> bool {
        let (text, query) = (vector::read_text(text).unwrap(), read_text(query).unwrap());
        matches(&lexemes(&text), &read(&query).unwrap())
    }

    #[test]
    fn phrases_ask_for_distances() {
        let text = "a:1 b:2 c:4A d:5";
        for query in ["a <-> b", "b <2> c", "a <-> b <2> c", "a <-> (b <2> c)", "!x <-> a"] {
            assert!(found(text, query), "{query}");
        }
        for query in ["b <-> a", "a <2> b", "!a <-> b", "a <-> (b <-> c)", "x <-> b"] {
            assert!(!found(text, query), "{query}");
        }
        assert!(found(text, "c:A & d:*") && !found(text, "c:B") && found("a b", "a:A"));
        assert!(!found("a b", "a <-> b") && found("a b", "!(a <-> b)"));
    }
}
