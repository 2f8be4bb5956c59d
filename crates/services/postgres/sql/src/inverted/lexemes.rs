//! Lexemes: the elements of a `tsvector`, and those that a `tsquery` asks for.
//!
//! An element is the whole lexeme, so AND, OR and prefixes need no second look at the row. Entries
//! have no positions or weights. Older indexes have five bytes of the lexeme and three of a hash.

use mutants::{Bug, planted};
use sql_types::search::query::{Node, Operand, Operator};

use super::clauses::{Clauses, Range};
use super::{Element, Format, LEAF};

/// No lexeme contains this byte.
const END: u8 = 0;
/// Sorts behind each byte of UTF-8.
const BEHIND_LETTERS: u8 = 0xfe;

pub(super) fn element(text: &str, format: Format) -> Element {
    match format {
        Format::Words => [text.as_bytes(), &[END]].concat(),
        Format::Hashes => {
            (beginning(text, 0) | (LEAF.text(text).0 & 0xff_ffff)).to_be_bytes().into()
        }
    }
}

/// What a text must have to meet a query.
pub(super) fn of_query(query: &Node, format: Format) -> Clauses {
    match query {
        Node::StopWord | Node::Not(_) => Clauses::default(),
        Node::Lexeme(operand) => Clauses {
            all: vec![vec![range(operand, format)]],
            is_exact: format == Format::Words && operand.weights == 0,
        },
        Node::Chain(operator, links) => {
            let parts = links.iter().map(|link| of_query(&link.node, format));
            match operator {
                Operator::Or => Clauses::or(parts),
                Operator::Phrase if !planted(Bug::PhraseNotRechecked) => {
                    Clauses::and(parts).inexact()
                }
                Operator::And | Operator::Phrase => Clauses::and(parts),
            }
        }
    }
}

fn range(Operand { text, is_prefix, .. }: &Operand, format: Format) -> Range {
    let first = element(text, format);
    match (is_prefix, format) {
        (false, _) => (first.clone(), first),
        (true, Format::Words) => (first, [text.as_bytes(), &[BEHIND_LETTERS]].concat()),
        (true, Format::Hashes) => {
            let [first, last] = [beginning(text, 0), beginning(text, u8::MAX) | 0xff_ffff];
            (first.to_be_bytes().into(), last.to_be_bytes().into())
        }
    }
}

fn beginning(text: &str, filling: u8) -> u64 {
    let bytes = text.bytes().chain(std::iter::repeat(filling)).take(5);
    bytes.fold(0, |number, byte| number << 8 | u64::from(byte)) << 24
}

#[cfg(test)]
mod tests {
    use sql_types::search::{query, query_text};

    use super::*;

    #[test]
    fn queries_ask_for_words_that_any_match_has() {
        for (text, lengths, is_exact) in [
            ("a & b:*", &[1, 1][..], true),
            ("a | b & c", &[2, 2], true),
            ("(a | b | d) & c", &[3, 1], true),
            ("a & b & !c", &[1, 1], false),
            ("a <-> b", &[1, 1], false),
            ("a:A", &[1], false),
            ("a | !b", &[], false),
            ("a & b & c | d & e & f | g & h & i", &[3; 8], false),
        ] {
            let query = query::read(&query_text::read_text(text).unwrap()).unwrap();
            let clauses = of_query(&query, Format::Words);
            assert_eq!(Vec::from_iter(clauses.all.iter().map(Vec::len)), lengths, "{text}");
            assert_eq!(clauses.is_exact, is_exact, "{text}");
            assert!(!of_query(&query, Format::Hashes).is_exact, "{text}");
        }
    }
}
