//! `unaccent`: a text without accents and other marks.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use crate::functions::{CallContext, Function, Signature, function};
use crate::value::data_type::oid::*;
use crate::value::datum::Datum;
use crate::work::Result;

/// The number of the extension's dictionary.
pub const DICTIONARY: u32 = 16_200;

/// PostgreSQL takes a dictionary first, of which there is one.
pub static FUNCTIONS: &[Function] = &[
    function("unaccent", &[TEXT], TEXT, unaccented).stable(),
    function("unaccent", &[REGDICTIONARY, TEXT], TEXT, unaccented).stable(),
];

static LETTERS: LazyLock<BTreeMap<char, &'static str>> = LazyLock::new(|| {
    let mut letters = BTreeMap::new();
    for line in include_str!("../unaccent.txt").lines() {
        if let Some((plain, accented)) = line.split_once('\t') {
            letters.extend(accented.chars().map(|letter| (letter, plain)));
        }
    }
    letters
});

fn unaccented(context: &mut CallContext<'_>, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    let Some(value) = arguments.last() else { return Ok(Datum::Null) };
    let text = value.as_text();
    if text.is_ascii() {
        return Ok(value.clone());
    }
    context.charge(1 + text.len() / 64)?;
    Ok(Datum::text(without_accents(text)))
}

pub fn without_accents(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    for letter in text.chars() {
        match LETTERS.get(&letter).filter(|_| !letter.is_ascii()) {
            Some(known) => plain.push_str(known),
            None => plain.push(letter),
        }
    }
    plain
}
