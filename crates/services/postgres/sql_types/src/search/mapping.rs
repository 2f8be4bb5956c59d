//! Mapping: what a configuration makes of each kind of token.
//!
//! A configuration lists dictionaries for a kind, and asks them in turn. `unaccent` passes a token
//! on to the next one, and each other dictionary knows every word. So only the first of these
//! counts.

use super::dictionaries::{Configuration, Dictionary};
use super::tokens::{ALL_KINDS, Kind};
use crate::functions::extensions::unaccent::{self, without_accents};

#[derive(Clone, Copy, Debug)]
pub enum Mapping<'a> {
    Builtin(Configuration),
    /// The numbers of the dictionaries of each kind, in the order of the kinds.
    Listed(&'a [Vec<u32>]),
}

/// How the tokens of one kind become lexemes.
#[derive(Clone, Copy, Debug)]
pub struct Rule {
    removes_accents: bool,
    dictionary: Dictionary,
}

/// The place of a kind in [`Mapping::Listed`].
pub fn place_of(kind: Kind) -> usize {
    kind as usize - 1
}

impl Mapping<'_> {
    /// `None` if tokens of this kind are left out, and take no position.
    pub fn rule(self, kind: Kind) -> Option<Rule> {
        let (removes_accents, dictionary) = match self {
            Self::Builtin(configuration) => (false, configuration.dictionary(kind)?),
            Self::Listed(lists) => {
                let list = lists.get(place_of(kind))?;
                let last = list.iter().position(|oid| *oid != unaccent::DICTIONARY)?;
                (last > 0, Dictionary::numbered(list[last])?)
            }
        };
        Some(Rule { removes_accents, dictionary })
    }

    /// As in [`Self::Listed`].
    pub fn lists(self) -> Vec<Vec<u32>> {
        match self {
            Self::Builtin(configuration) => {
                let list =
                    |kind| Vec::from_iter(configuration.dictionary(kind).map(Dictionary::oid));
                ALL_KINDS.map(list).into()
            }
            Self::Listed(lists) => lists.to_vec(),
        }
    }
}

impl Rule {
    /// `None` for a stop word.
    pub fn lexeme(self, token: &str) -> Option<String> {
        match self.removes_accents && !token.is_ascii() {
            true => self.dictionary.lexeme(&without_accents(token)).filter(|it| !it.is_empty()),
            false => self.dictionary.lexeme(token),
        }
    }
}
