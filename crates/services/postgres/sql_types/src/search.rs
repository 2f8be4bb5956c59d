//! Full-text search: what becomes of texts and queries, and how they meet.
//!
//! Not here: SQL's functions over it (`functions::search`), and its indexes (`inverted`).

pub mod dictionaries;
pub mod document;
pub mod headline;
pub mod headline_options;
pub mod json_texts;
pub mod mapping;
pub mod matching;
pub mod query;
pub mod query_text;
pub mod ranking;
pub mod rewrite;
pub mod tokens;
pub mod vector;
mod words;

use self::dictionaries::{Configuration, Dictionary};
use crate::error::{Error, state};
use crate::identifier::split_name;

/// Finds a configuration by what a client writes, such as `pg_catalog.english`.
pub fn configuration_named(name: &str) -> Result<Configuration, Error> {
    let parts = split_name(name);
    let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
    let message = format!("text search configuration \"{name}\" does not exist");
    Configuration::named(&parts).ok_or_else(|| Error::new(state::UNDEFINED_OBJECT, message))
}

pub fn dictionary_named(name: &str) -> Result<Dictionary, Error> {
    let parts = split_name(name);
    let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
    let message = format!("text search dictionary \"{name}\" does not exist");
    Dictionary::named(&parts).ok_or_else(|| Error::new(state::UNDEFINED_OBJECT, message))
}
