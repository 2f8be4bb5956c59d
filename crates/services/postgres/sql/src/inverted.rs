//! Inverted Index: the elements of a value, by which a GIN index finds its row.
//!
//! A row has one entry for each element. A search intersects the entries of some elements. Most
//! elements are hashes, so the condition is checked again: values that share one cost time only.
//!
//! What the elements of a value are never changes: entries are removed by computing them again.
//! Other elements need another [`Format`].

pub(crate) mod cells;
mod clauses;
mod json_paths;
mod lexemes;
mod trigrams;
pub(crate) mod word_trigrams;

use sql_types::error::Error;
use sql_types::functions::pattern::similar_pattern;
use sql_types::json_path::parser::parse;
use sql_types::search::{query, vector};
use sql_types::value::data_type::{category, oid};
use sql_types::value::datum::Datum;
use sql_types::value::json::Json;
use sql_types::value::key_encoding::KeyFormat;

pub(crate) use self::clauses::{Clauses, Range};
pub(crate) use self::trigrams::similar;
use crate::catalog::{Index, IndexKey, Structure, storage_prefix};

/// The method's name in descriptors and in `pg_am`.
pub(crate) const METHOD: &str = "gin";

/// The feature level from which indexes are built in [`Format::Words`].
pub(crate) const WORDS_LEVEL: u32 = 7;

/// How an element is written in the key of an entry. None is the beginning of another.
pub(crate) type Element = Vec<u8>;

/// What the elements of texts are in an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// Of indexes that were built below [`WORDS_LEVEL`].
    Hashes,
    /// Whole lexemes, and the trigrams of words.
    Words,
}

impl Index {
    pub(crate) fn format(&self) -> Format {
        if self.structure == Some(Structure::Words) { Format::Words } else { Format::Hashes }
    }

    /// For an index that has no entries yet.
    pub(crate) fn take_newest_format(&mut self, feature_level: u32) {
        let is_of_words = |key: &IndexKey| {
            matches!(Elements::of(key, oid::TSVECTOR), Elements::Lexemes | Elements::Trigrams)
        };
        if feature_level >= WORDS_LEVEL && self.is_inverted() && self.keys.iter().any(is_of_words) {
            self.structure = Some(Structure::Words);
        }
    }
}

/// What the elements of a column are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Elements {
    /// The value itself.
    Whole,
    /// Those of an array.
    Array,
    /// Keys of a document, and its leaves with their paths.
    Document,
    /// Its leaves only.
    Paths,
    /// Groups of three characters.
    Trigrams,
    /// The words of a text.
    Lexemes,
}

/// The name of the operator class for texts with their words.
pub(crate) const LEXEME_CLASS: &str = "tsvector_ops";

impl Elements {
    /// Of a column with this type.
    pub(crate) fn of(key: &IndexKey, data_type: u32) -> Self {
        match (key.operator_class.as_deref(), data_type) {
            (Some("gin_trgm_ops" | "gist_trgm_ops"), _) => Self::Trigrams,
            (Some(LEXEME_CLASS), oid::TSVECTOR) => Self::Lexemes,
            (Some("jsonb_path_ops"), _) => Self::Paths,
            (_, oid::JSONB | oid::HSTORE) => Self::Document,
            (_, kind) if category(kind) == 'A' => Self::Array,
            _ => Self::Whole,
        }
    }

    /// Whether a condition with this operator can be searched for.
    pub(crate) fn serves(self, operator: &str) -> bool {
        let operators: &[&str] = match self {
            Self::Whole => &["="],
            Self::Array => &["@>", "&&", "="],
            Self::Document => &["@>", "?", "?|", "?&", "@?", "@@"],
            Self::Paths => &["@>", "@?", "@@"],
            Self::Trigrams => &[
                "=",
                "~~",
                "~~*",
                "~",
                "~*",
                "similar_to",
                "~~ any",
                "~ any",
                "~* any",
                "%",
                "%>",
                "%>>",
            ],
            Self::Lexemes => &["@@"],
        };
        operators.contains(&operator)
    }

    /// `value` is what the column is compared with. For `%` and its like, see [`similar`].
    pub(crate) fn search(
        self,
        operator: &str,
        value: &Datum,
        format: Format,
        keys: KeyFormat,
    ) -> Clauses {
        if value.is_null() {
            return Clauses::any_of(Vec::new());
        }
        if let (Some(operator), Datum::Array(all)) = (operator.strip_suffix(" any"), value) {
            let each = all.values.iter().map(|one| self.search(operator, one, format, keys));
            return Clauses::or(each).inexact();
        }
        let texts = |value: &Datum| {
            match value {
                Datum::Array(array) => array.values.iter().filter(|text| !text.is_null()).collect(),
                text => vec![text],
            }
            .into_iter()
            .map(|text| KEY.text(text.as_text()).0)
            .collect::<Vec<u64>>()
        };
        Clauses::all_of(match (self, operator) {
            (Self::Lexemes, _) => match query::read(value) {
                Some(query) => return lexemes::of_query(&query, format),
                // An empty query finds nothing.
                None => return Clauses::any_of(Vec::new()),
            },
            (Self::Document | Self::Paths, "@?" | "@@") => {
                let asked = if operator == "@?" { json_paths::exists } else { json_paths::holds };
                let clauses = parse(value.as_text()).map(|path| asked(&path.root, None));
                return clauses.unwrap_or_default().inexact();
            }
            (Self::Trigrams, "~" | "~*") => {
                return trigrams::of_regex(value.as_text(), operator == "~*", format);
            }
            (Self::Trigrams, "similar_to") => {
                let pattern = similar_pattern(value.as_text(), Some('\\'));
                return trigrams::of_regex(&pattern, false, format);
            }
            (Self::Array, "&&") => return Clauses::any_of(array(value, keys)),
            (Self::Document, "?|") => return Clauses::any_of(texts(value)),
            (Self::Document, "?" | "?&") => texts(value),
            (Self::Document | Self::Paths, _) => {
                let mut found = Vec::new();
                // Without elements all rows are read, and the condition reports the error.
                if let Datum::Json(json) = value
                    && let Ok(json) = json.tree()
                {
                    add_leaves(json, LEAF, &mut found);
                }
                found
            }
            (Self::Array, _) => array(value, keys),
            (Self::Trigrams, "=") => trigrams::of_text(value.as_text(), format),
            (Self::Trigrams, _) => trigrams::of_like(value.as_text(), format),
            (Self::Whole, _) => vec![LEAF.datum(value, keys).0],
        })
    }
}

/// The elements of a column's value, or of an expression's.
pub(crate) fn elements(
    key: &IndexKey,
    value: &Datum,
    format: Format,
    keys: KeyFormat,
) -> Result<Vec<Element>, Error> {
    Ok(of_hashes(match (value, key.operator_class.as_deref()) {
        (Datum::Null, _) => Vec::new(),
        (Datum::Json(json), class) => {
            let (json, mut found) = (json.tree()?, Vec::new());
            add_leaves(json, LEAF, &mut found);
            if class != Some("jsonb_path_ops") {
                add_keys(json, &mut found);
            }
            found
        }
        (Datum::Array(_), _) => array(value, keys),
        (Datum::Text(text), Some("gin_trgm_ops" | "gist_trgm_ops")) => {
            trigrams::of_text(text, format)
        }
        (Datum::Bytes(_), Some(LEXEME_CLASS)) => {
            let all = vector::lexemes(value).into_iter();
            return Ok(sorted(all.map(|one| lexemes::element(one.text, format)).collect()));
        }
        (value, _) => vec![LEAF.datum(value, keys).0],
    }))
}

/// How the entries of an element begin. `position` is that of the column in the index.
pub(crate) fn entry_prefix(storage: u32, position: usize, element: &[u8]) -> Vec<u8> {
    let mut key = storage_prefix(storage);
    key.push(u8::try_from(position).unwrap_or(u8::MAX));
    key.extend_from_slice(element);
    key
}

fn of_hashes(hashes: Vec<u64>) -> Vec<Element> {
    sorted(hashes).into_iter().map(|hash| hash.to_be_bytes().into()).collect()
}

fn sorted<T: Ord>(mut elements: Vec<T>) -> Vec<T> {
    elements.sort_unstable();
    elements.dedup();
    elements
}

/// FNV-1a, a hash that is the same on all members and in all releases.
#[derive(Clone, Copy)]
struct Hash(u64);

const LEAF: Hash = Hash(0xcbf2_9ce4_8422_2325);
const KEY: Hash = LEAF.byte(b'?');

impl Hash {
    const fn byte(self, byte: u8) -> Self {
        Self((self.0 ^ byte as u64).wrapping_mul(0x0100_0000_01b3))
    }

    fn bytes(self, bytes: &[u8]) -> Self {
        bytes.iter().fold(self, |hash, byte| hash.byte(*byte))
    }

    /// No text has the byte at the end.
    fn text(self, text: &str) -> Self {
        self.bytes(text.as_bytes()).byte(u8::MAX)
    }

    /// The path of an object's member.
    fn member(self, name: &str) -> Self {
        self.byte(b'.').text(name)
    }

    /// Equal values have equal hashes, such as 1 and 1.0.
    fn datum(self, value: &Datum, keys: KeyFormat) -> Self {
        let mut encoded = Vec::new();
        keys.encode(value, false, false, &mut encoded);
        self.bytes(&encoded)
    }
}

fn array(value: &Datum, keys: KeyFormat) -> Vec<u64> {
    let Datum::Array(array) = value else { return Vec::new() };
    let values = array.values.iter().filter(|value| !value.is_null());
    values.map(|value| LEAF.datum(value, keys).0).collect()
}

/// Arrays have no part in a path, so a leaf of a wanted document is found wherever it may lie.
fn add_leaves(json: &Json, path: Hash, found: &mut Vec<u64>) {
    found.push(match json {
        Json::Object(fields) => {
            return fields.iter().for_each(|(name, value)| {
                add_leaves(value, path.member(name), found);
            });
        }
        Json::Array(values) => {
            return values.iter().for_each(|value| add_leaves(value, path, found));
        }
        Json::Null => path.byte(b'0').0,
        Json::Bool(value) => path.byte(if *value { b't' } else { b'f' }).0,
        Json::Number(number) => {
            path.byte(b'#').datum(&Datum::numeric(number.clone()), KeyFormat::Canonical).0
        }
        Json::String(text) => path.byte(b'\'').text(text).0,
    });
}

/// What the operator `?` finds.
fn add_keys(json: &Json, found: &mut Vec<u64>) {
    match json {
        Json::Object(fields) => found.extend(fields.iter().map(|(name, _)| KEY.text(name).0)),
        Json::Array(values) => found.extend(values.iter().filter_map(|value| match value {
            Json::String(text) => Some(KEY.text(text).0),
            _ => None,
        })),
        Json::String(text) => found.push(KEY.text(text).0),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Entries outlive the release that has written them.
    #[test]
    fn elements_stay_the_same() {
        let key = |class: Option<&str>| IndexKey {
            column: Some(0),
            expression: None,
            descending: false,
            nulls_first: false,
            operator_class: class.map(str::to_owned),
            class_options: None,
            collation: None,
            locale: None,
        };
        let elements = |key: &IndexKey, value: &Datum, format| {
            elements(key, value, format, KeyFormat::Original).unwrap()
        };
        let hashes = |key: &IndexKey, value: &Datum, format| {
            let number = |element: Element| u64::from_be_bytes(element.try_into().unwrap());
            elements(key, value, format).into_iter().map(number).collect::<Vec<_>>()
        };
        let old = |key: &IndexKey, value: &Datum| hashes(key, value, Format::Hashes);
        let json = Json::parse(r#"{"a": [1.0, {"b": "x"}], "c": null}"#).unwrap();
        let json = Datum::json(json);
        assert_eq!(
            old(&key(None), &json),
            [
                0x293c_daa7_7c4d_2361,
                0x60e2_d180_fb6c_ef06,
                0x7a6d_7418_366f_96f8,
                0x7a75_7418_3677_68a6,
                0xcba0_d09f_2906_031a
            ]
        );
        assert_eq!(
            old(&key(Some("jsonb_path_ops")), &json),
            [0x293c_daa7_7c4d_2361, 0x60e2_d180_fb6c_ef06, 0xcba0_d09f_2906_031a]
        );
        assert_eq!(
            old(&key(Some("gin_trgm_ops")), &Datum::text("Word")),
            [0x0daf_c447_c0c4_cfaa, 0xab87_e952_043d_7f37]
        );
        assert_eq!(
            old(&key(None), &Datum::array(oid::INT4, vec![Datum::Int(7)])),
            [0xcffd_b062_079a_4279]
        );
        let words = vector::read_text("word wordless:3").unwrap();
        let found = old(&key(Some(LEXEME_CLASS)), &words);
        assert_eq!(
            found.iter().map(|one| one >> 24).collect::<Vec<_>>(),
            [0x0077_6f72_6400, 0x0077_6f72_646c]
        );
        let whole = elements(&key(Some(LEXEME_CLASS)), &words, Format::Words);
        assert_eq!(whole, [&b"word\0"[..], b"wordless\0"]);
        assert_eq!(
            hashes(&key(Some("gin_trgm_ops")), &Datum::text("Wo"), Format::Words),
            [0x1ad7_e094_ef43_bb2d, 0x7cf9_b377_339f_6aa0, 0xab87_bb52_043d_310d]
        );
        assert_eq!(entry_prefix(17, 1, b"a\0"), [0, 0, 0, 17, 1, b'a', 0]);
    }
}
