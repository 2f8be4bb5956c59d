//! Trigrams: the elements of a text, and those that a pattern or a similar text asks for.
//!
//! They are those of each word, with two blanks before and one after it, as `pg_trgm` compares
//! them. Older indexes have each three characters in a row. Case never counts.

use sql_types::matcher::{Required, required_text};

use super::clauses::{Clauses, Range, ranges};
use super::word_trigrams::trigrams as word_trigrams;
use super::{Format, LEAF, sorted};

/// Trigrams of a text that a search for similar ones reads.
const SIMILAR_ELEMENTS: usize = 256;

/// Whether a part of a text is known to begin or end with the text.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Edge {
    Known,
    Open,
}

pub(super) fn of_text(text: &str, format: Format) -> Vec<u64> {
    of_part(text, [Edge::Known; 2], format)
}

/// Those that each text has which contains this part.
fn of_part(part: &str, [start, end]: [Edge; 2], format: Format) -> Vec<u64> {
    let small = part.chars().flat_map(char::to_lowercase);
    if format == Format::Hashes {
        let letters: Vec<char> = small.collect();
        return letters.windows(3).map(|three| hash(three, format)).collect();
    }
    let blank = |edge: Edge| (edge == Edge::Known).then_some(' ');
    let mut letters = Vec::new();
    for letter in blank(start).into_iter().chain(small).chain(blank(end)) {
        match letter.is_alphanumeric() {
            true => letters.push(letter),
            false => letters.extend([' '; 2]),
        }
    }
    let of_words = letters.windows(3).filter(|three| three[1..] != [' '; 2]);
    of_words.map(|three| hash(three, format)).collect()
}

fn hash(three: &[char], format: Format) -> u64 {
    let bytes = three.iter().map(|letter| u32::from(folded(*letter, format)).to_be_bytes());
    bytes.fold(LEAF, |hash, letter| hash.bytes(&letter)).0
}

/// One of the small letters that share a capital, such as the two forms of the Greek sigma.
fn folded(small: char, format: Format) -> char {
    match format {
        _ if small.is_ascii() => small,
        Format::Hashes if small == 'ς' => 'σ',
        Format::Words if small.to_uppercase().len() == 1 => {
            small.to_uppercase().flat_map(char::to_lowercase).next().unwrap_or(small)
        }
        _ => small,
    }
}

/// Those between the wildcards of LIKE.
pub(super) fn of_like(pattern: &str, format: Format) -> Vec<u64> {
    let (mut found, mut part, mut start) = (Vec::new(), String::new(), Edge::Known);
    let mut letters = pattern.chars();
    while let Some(letter) = letters.next() {
        match letter {
            '%' | '_' => {
                found.extend(of_part(&std::mem::take(&mut part), [start, Edge::Open], format));
                start = Edge::Open;
            }
            '\\' => part.extend(letters.next()),
            letter => part.push(letter),
        }
    }
    found.extend(of_part(&part, [start, Edge::Known], format));
    found
}

pub(super) fn of_regex(pattern: &str, ignore_case: bool, format: Format) -> Clauses {
    // Whether all letters that match this one in any case have the same trigrams.
    let is_usable: fn(char) -> bool = match format {
        Format::Words => |letter| letter.to_lowercase().flat_map(char::to_uppercase).count() == 1,
        Format::Hashes => |letter| letter.is_ascii(),
    };
    of_required(&required_text(pattern, ignore_case, is_usable), format)
}

fn of_required(required: &Required, format: Format) -> Clauses {
    let of = |part| of_required(part, format);
    match required {
        Required::Text(text) => Clauses::all_of(of_part(text, [Edge::Open; 2], format)),
        Required::All(parts) => Clauses::and(parts.iter().map(of)).inexact(),
        Required::Any(branches) => Clauses::or(branches.iter().map(of)).inexact(),
    }
}

/// For `%` and `<%`: some elements, and how many of them each text has whose similarity to this one
/// reaches the threshold. `None` if such a text may have none.
///
/// The similarity is at most the share of this text's trigrams that the other one has. Those that
/// are not searched for count as shared, such as the edges of words in an older index.
pub(crate) fn similar(text: &str, threshold: f64, format: Format) -> Option<(Vec<Range>, usize)> {
    let all = word_trigrams(text);
    // Word similarity is rounded to single precision.
    let share = |few: usize| (few as f64 / all.len() as f64) * (1.0 + f64::from(f32::EPSILON));
    let shared = (0..all.len()).filter(|few| share(*few) < threshold).count();
    let known = all.iter().filter(|three| format == Format::Words || !three.contains(&' '));
    let mut elements = sorted(known.map(|three| hash(three, format)).collect());
    elements.truncate(SIMILAR_ELEMENTS);
    let needed = (shared + elements.len()).checked_sub(all.len()).filter(|needed| *needed > 0)?;
    Some((ranges(elements).collect(), needed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_asks_for_what_any_match_contains() {
        for format in [Format::Hashes, Format::Words] {
            let value = of_text("say ΟΔΟΣ%now", format);
            for pattern in ["%οδος%", "%οδοσ%", r"s%\%now", "%___ %", "say _%", "%y ο%w"] {
                let wanted = of_like(pattern, format);
                assert!(wanted.iter().all(|one| value.contains(one)), "{pattern}");
            }
            assert!(of_like("%ab%", format).is_empty());
        }
    }

    #[test]
    fn a_text_has_the_trigrams_that_similarity_compares() {
        for text in ["", "a", "Two  words, a-b 1x", "İſ ΟΔΟΣ!"] {
            let compared = word_trigrams(text).into_iter().map(|three| hash(&three, Format::Words));
            assert_eq!(sorted(of_text(text, Format::Words)), sorted(compared.collect()), "{text}");
        }
    }
}
