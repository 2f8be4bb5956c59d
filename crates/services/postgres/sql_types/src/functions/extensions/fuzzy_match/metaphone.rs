//! Metaphone (Lawrence Philips, 1990): the consonant sounds of an English word. `0` stands for TH.

use super::Letters;

const VOWELS: &str = "AEIOU";
/// The vowels that soften a C or G.
const FRONT: &str = "EIY";

/// The code has at most so many letters.
pub(super) fn code(text: &str, most: usize) -> String {
    let mut word = Letters::new(text);
    let Some(first) = word.bytes.iter().position(u8::is_ascii_alphabetic) else {
        return String::new();
    };
    word.at = first;
    let (sound, read) = beginning(&word);
    let mut code = sound.to_owned();
    word.at += read;
    while word.at < word.bytes.len() && code.len() < most {
        let is_repeated = word.get(0) == word.get(-1) && word.get(0) != b'C';
        let (sound, read) = if is_repeated { ("", 1) } else { sound_of(&word) };
        code.push_str(sound);
        word.at += read;
    }
    code.truncate(most);
    code
}

/// The letter at this offset as a sound.
fn itself(word: &Letters, offset: isize) -> &'static str {
    let place = usize::from(word.get(offset) - b'A');
    &"ABCDEFGHIJKLMNOPQRSTUVWXYZ"[place..=place]
}

/// A sound that only the beginning of a word has, and how many letters make it.
fn beginning(word: &Letters) -> (&'static str, usize) {
    match word.get(0) {
        _ if word.has(0, "AE|GN|KN|PN|WH|WR") => (itself(word, 1), 2),
        b'W' if word.is(1, VOWELS) => ("W", 2),
        b'X' => ("S", 1),
        _ if word.is(0, VOWELS) => (itself(word, 0), 1),
        _ => ("", 0),
    }
}

fn sound_of(word: &Letters) -> (&'static str, usize) {
    match word.get(0) {
        b'B' if word.is(-1, "M") => ("", 1),
        b'C' if word.has(1, "IA") => ("X", 1),
        b'C' if word.is(1, FRONT) => (if word.is(-1, "S") { "" } else { "S" }, 1),
        b'C' if word.has(1, "HR") || word.has(-1, "SCH") => ("K", 2),
        b'C' if word.is(1, "H") => ("X", 2),
        b'D' if word.is(1, "G") && word.is(2, FRONT) => ("J", 2),
        b'D' => ("T", 1),
        b'G' if word.is(1, "H") && (word.is(-3, "BDH") || word.is(-4, "H")) => ("", 1),
        b'G' if word.is(1, "H") => ("F", 2),
        b'G' if word.is(1, "N") && (!word.get(2).is_ascii_alphabetic() || word.has(2, "ED")) => {
            ("", 1)
        }
        b'G' if word.is(1, FRONT) => ("J", 1),
        b'H' if word.is(-1, "CGPST") => ("", 1),
        b'H' | b'W' | b'Y' if word.is(1, VOWELS) => (itself(word, 0), 1),
        b'K' if word.is(-1, "C") => ("", 1),
        b'C' | b'G' | b'K' | b'Q' => ("K", 1),
        b'P' if word.is(1, "H") => ("F", 1),
        b'S' | b'T' if word.has(1, "IO|IA") => ("X", 1),
        b'S' if word.is(1, "H") => ("X", 2),
        b'S' if word.has(1, "CHW") => ("X", 3),
        b'T' if word.is(1, "H") => ("0", 2),
        b'V' => ("F", 1),
        b'X' => ("KS", 1),
        b'Z' => ("S", 1),
        _ if word.is(0, "BFJLMNPRST") => (itself(word, 0), 1),
        _ => ("", 1),
    }
}
