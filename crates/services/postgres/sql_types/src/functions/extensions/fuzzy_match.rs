//! `fuzzystrmatch`: edit distances, and codes that are equal for words that sound alike.
//!
//! The phonetic codes know only the letters of ASCII, and read a text byte by byte.

mod double_metaphone;
mod metaphone;

use crate::error::state;
use crate::functions::{CallContext, Function, Signature, function, refuse};
use crate::value::data_type::oid::*;
use crate::value::datum::Datum;
use crate::work::Result;

/// The characters of an edit distance's arguments, and the bytes of `metaphone`'s.
const LONGEST: usize = 255;
const SOUNDEX_LETTERS: usize = 4;

pub static FUNCTIONS: &[Function] = &[
    function("levenshtein", &[TEXT, TEXT], INT4, levenshtein),
    function("levenshtein", &[TEXT, TEXT, INT4, INT4, INT4], INT4, levenshtein),
    function("levenshtein_less_equal", &[TEXT, TEXT, INT4], INT4, levenshtein),
    function("levenshtein_less_equal", &[TEXT, TEXT, INT4, INT4, INT4, INT4], INT4, levenshtein),
    function("soundex", &[TEXT], TEXT, |_, a, _| Ok(Datum::text(soundex(a[0].as_text())))),
    function("text_soundex", &[TEXT], TEXT, |_, a, _| Ok(Datum::text(soundex(a[0].as_text())))),
    function("difference", &[TEXT, TEXT], INT4, |_, a, _| {
        let [one, other] = [0, 1].map(|at| soundex(a[at].as_text()).into_bytes());
        let same = (0..SOUNDEX_LETTERS).filter(|at| one.get(*at) == other.get(*at));
        Ok(Datum::Int(same.count() as i64))
    }),
    function("metaphone", &[TEXT, INT4], TEXT, limited_metaphone),
    function("dmetaphone", &[TEXT], TEXT, |c, a, _| either_code(c, &a[0], 0)),
    function("dmetaphone_alt", &[TEXT], TEXT, |c, a, _| either_code(c, &a[0], 1)),
];

/// A word in upper case, and a place in it. Blanks follow its end.
struct Letters {
    bytes: Vec<u8>,
    at: usize,
}

impl Letters {
    fn new(text: &str) -> Self {
        Self { bytes: text.as_bytes().to_ascii_uppercase(), at: 0 }
    }

    /// The letter so far from the place; 0 before the word.
    fn get(&self, offset: isize) -> u8 {
        let place = self.at.checked_add_signed(offset);
        place.map_or(0, |place| self.bytes.get(place).copied().unwrap_or(b' '))
    }

    fn is(&self, offset: isize, letters: &str) -> bool {
        letters.as_bytes().contains(&self.get(offset))
    }

    /// Whether one of the texts between the bars begins so far from the place.
    fn has(&self, offset: isize, texts: &str) -> bool {
        let begins = |text: &str| text.bytes().zip(offset..).all(|(it, at)| self.get(at) == it);
        texts.split('|').any(begins)
    }

    fn begins_with(&self, texts: &str) -> bool {
        self.has(-self.at.cast_signed(), texts)
    }

    /// How many letters follow the one at the place.
    fn following(&self) -> usize {
        self.bytes.len().saturating_sub(self.at + 1)
    }
}

/// The texts may be followed by the costs of an insertion, a deletion and a substitution, and then
/// by a bound. Any distance above the bound counts as the next number.
fn levenshtein(context: &mut CallContext<'_>, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    let numbers: Vec<i64> = arguments[2..].iter().filter_map(Datum::as_int).collect();
    let ([insertion, deletion, substitution], bound) = match numbers.split_first_chunk() {
        Some((costs, rest)) => (*costs, rest.first()),
        None => ([1; 3], numbers.first()),
    };
    let [source, target] = [0, 1].map(|at| arguments[at].as_text());
    let [deleted, inserted] = [source, target].map(|text| text.chars().count());
    if deleted == 0 || inserted == 0 {
        return integer(deleted as i64 * deletion + inserted as i64 * insertion);
    }
    if deleted.max(inserted) > LONGEST {
        let message =
            format!("levenshtein argument exceeds maximum length of {LONGEST} characters");
        return refuse(state::INVALID_PARAMETER_VALUE, message);
    }
    context.charge(1 + deleted * inserted / 64)?;
    // The distance from each beginning of the source to the part of the target that is read.
    let mut row: Vec<i64> = (0..=deleted as i64).map(|count| count * deletion).collect();
    for wanted in target.chars() {
        let mut diagonal = row[0];
        row[0] += insertion;
        for (at, letter) in source.chars().enumerate() {
            let substituted = diagonal + if letter == wanted { 0 } else { substitution };
            diagonal = row[at + 1];
            row[at + 1] = substituted.min(diagonal + insertion).min(row[at] + deletion);
        }
    }
    let most = bound.filter(|bound| **bound >= 0).map_or(i64::MAX, |bound| bound + 1);
    integer(row[deleted].min(most))
}

fn integer(value: i64) -> Result<Datum> {
    match i32::try_from(value) {
        Ok(_) => Ok(Datum::Int(value)),
        Err(_) => refuse(state::NUMERIC_OUT_OF_RANGE, "integer out of range"),
    }
}

/// The first letter, and a digit for each of the next groups of similar consonants.
fn soundex(text: &str) -> String {
    const GROUPS: [&str; 6] = ["BFPV", "CGJKQSXZ", "DT", "L", "MN", "R"];
    let digit = |byte: u8| match byte.to_ascii_uppercase() {
        letter @ b'A'..=b'Z' => {
            let group = GROUPS.iter().position(|group| group.as_bytes().contains(&letter));
            group.map_or(b'0', |group| b'1' + group as u8)
        }
        other => other,
    };
    let word = text.trim_start_matches(|letter: char| !letter.is_ascii_alphabetic()).as_bytes();
    let Some(first) = word.first() else { return String::new() };
    let digits = word.array_windows().filter_map(|&[before, byte]| {
        let is_heard = byte.is_ascii_alphabetic() && ![b'0', digit(before)].contains(&digit(byte));
        is_heard.then(|| digit(byte))
    });
    let code =
        [first.to_ascii_uppercase()].into_iter().chain(digits).chain(std::iter::repeat(b'0'));
    code.take(SOUNDEX_LETTERS).map(char::from).collect()
}

fn limited_metaphone(_: &mut CallContext<'_>, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    let (text, most) = (arguments[0].as_text(), arguments[1].as_int().unwrap_or(0));
    let too_long = |what| {
        let message = format!("{what} exceeds the maximum length of {LONGEST} bytes");
        refuse(state::INVALID_PARAMETER_VALUE, message)
    };
    match usize::try_from(most).unwrap_or(0) {
        _ if text.is_empty() => Ok(Datum::text("")),
        _ if text.len() > LONGEST => too_long("argument"),
        0 => refuse(state::ZERO_LENGTH, "output cannot be empty string"),
        most if most > LONGEST => too_long("output"),
        most => Ok(Datum::text(metaphone::code(text, most))),
    }
}

fn either_code(context: &mut CallContext<'_>, text: &Datum, which: usize) -> Result<Datum> {
    context.charge(1 + text.as_text().len() / 8)?;
    Ok(Datum::text(&double_metaphone::codes(text.as_text())[which]))
}
