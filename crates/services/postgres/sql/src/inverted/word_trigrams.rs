//! The trigrams of `pg_trgm`: the groups of three characters in the words of a text.

use std::collections::BTreeSet;

pub(crate) type Trigram = [char; 3];

pub(crate) fn trigrams(text: &str) -> BTreeSet<Trigram> {
    in_order(&text.to_lowercase()).collect()
}

/// Of each word, with two blanks before and one after it.
pub(crate) fn in_order(text: &str) -> impl Iterator<Item = Trigram> {
    let words =
        text.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty());
    words.flat_map(|word| {
        word.chars().chain([' ']).scan([' '; 3], |last, letter| {
            *last = [last[1], last[2], letter];
            Some(*last)
        })
    })
}
