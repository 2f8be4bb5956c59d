//! Inverted Index: the elements of a value, by which a GIN index finds its row.
//!
//! A row has one entry for each element. A search intersects the entries of some elements, and
//! the condition is checked again. Elements are hashes: values that share one cost time only.
//! Those of lexemes begin with their first bytes, so that a search for a beginning is a range.
//!
//! What the elements of a value are never changes: entries are removed by computing them again.

use sql_types::error::Error;
use sql_types::search::query::{self, Node, Operator};
use sql_types::search::vector;
use sql_types::value::data_type::{category, oid};
use sql_types::value::datum::Datum;
use sql_types::value::json::Json;
use sql_types::value::key_encoding;

use crate::catalog::{IndexKey, storage_prefix};
use crate::functions::word_trigrams;

/// The method's name in descriptors and in `pg_am`.
pub(crate) const METHOD: &str = "gin";

/// The length of an [`entry_prefix`]. The place of a row follows it.
pub(crate) const ENTRY_PREFIX_BYTES: usize = 13;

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
    /// Each three characters in a row.
    Trigrams,
    /// The words of a text.
    Lexemes,
}

/// The name of the operator class for texts with their words.
pub(crate) const LEXEME_CLASS: &str = "tsvector_ops";

/// Elements from the first to the last one. Most ranges have one.
pub(crate) type Range = (u64, u64);

/// Every row that meets a condition has an element of each clause. So none with an empty one does,
/// and without clauses the elements do not tell.
pub(crate) type Clauses = Vec<Vec<Range>>;

fn any_of(elements: Vec<u64>) -> Clauses {
    vec![sorted(elements).into_iter().map(|element| (element, element)).collect()]
}

fn all_of(elements: Vec<u64>) -> Clauses {
    sorted(elements).into_iter().map(|element| vec![(element, element)]).collect()
}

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
            Self::Array => &["@>", "&&"],
            Self::Document => &["@>", "?", "?|", "?&"],
            Self::Paths => &["@>"],
            Self::Trigrams => &["=", "~~", "~~*", "%"],
            Self::Lexemes => &["@@"],
        };
        operators.contains(&operator)
    }

    /// `value` is what the column is compared with. For `%`, see [`similar`].
    pub(crate) fn search(self, operator: &str, value: &Datum) -> Clauses {
        if value.is_null() {
            return any_of(Vec::new());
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
        all_of(match (self, operator) {
            (Self::Lexemes, _) => {
                // An empty query finds nothing.
                return query::read(value).map_or_else(|| any_of(Vec::new()), |one| of_query(&one));
            }
            (Self::Array, "&&") => return any_of(array(value)),
            (Self::Document, "?|") => return any_of(texts(value)),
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
            (Self::Array, _) => array(value),
            (Self::Trigrams, "=") => trigrams(value.as_text().chars()),
            (Self::Trigrams, _) => trigrams_of_pattern(value.as_text()),
            (Self::Whole, _) => vec![LEAF.datum(value).0],
        })
    }
}

/// Trigrams of a text that a search for similar ones reads.
const SIMILAR_ELEMENTS: usize = 256;

/// For `%`: some elements, and how many of them each text has whose similarity to this one reaches
/// the threshold. `None` if such a text may have none.
///
/// The similarity is at most the share of this text's trigrams that the other one has. The index
/// lacks those at the edges of words, so they all count as shared.
pub(crate) fn similar(text: &str, threshold: f64) -> Option<(Vec<Range>, usize)> {
    let all = word_trigrams(text);
    let shared = (0..all.len()).filter(|few| (*few as f64 / all.len() as f64) < threshold).count();
    let inner = all.iter().filter(|three| !three.contains(&' '));
    let mut elements = sorted(inner.flat_map(|three| trigrams(three.iter().copied())).collect());
    elements.truncate(SIMILAR_ELEMENTS);
    let needed = (shared + elements.len()).checked_sub(all.len()).filter(|needed| *needed > 0)?;
    Some((elements.into_iter().map(|element| (element, element)).collect(), needed))
}

/// Ranges in one clause; more are no help.
const CLAUSE_RANGES: usize = 200;

/// What a text must have to meet a query.
fn of_query(query: &Node) -> Clauses {
    match query {
        Node::StopWord | Node::Not(_) => Vec::new(),
        Node::Lexeme(operand) => vec![vec![lexemes_from(&operand.text, operand.is_prefix)]],
        Node::Chain(Operator::Or, links) => {
            let mut joined = Vec::new();
            for link in links {
                // One clause of each side is enough; short ones have fewer rows.
                let clauses = of_query(&link.node).into_iter();
                let Some(best) = clauses.min_by_key(Vec::len) else { return Vec::new() };
                joined.extend(best);
                if joined.len() > CLAUSE_RANGES {
                    return Vec::new();
                }
            }
            joined.sort_unstable();
            joined.dedup();
            vec![joined]
        }
        Node::Chain(_, links) => links.iter().flat_map(|link| of_query(&link.node)).collect(),
    }
}

/// The element of a lexeme: five bytes of its text, and three of a hash.
fn lexeme(text: &str) -> u64 {
    lexemes_from(text, false).0
}

fn lexemes_from(text: &str, is_prefix: bool) -> Range {
    let beginning = |filling: u8| {
        let bytes = text.bytes().chain(std::iter::repeat(filling)).take(5);
        bytes.fold(0, |number, byte| number << 8 | u64::from(byte)) << 24
    };
    if is_prefix {
        return (beginning(0), beginning(u8::MAX) | 0xff_ffff);
    }
    let element = beginning(0) | (LEAF.text(text).0 & 0xff_ffff);
    (element, element)
}

/// The elements of a column's value, or of an expression's.
pub(crate) fn elements(key: &IndexKey, value: &Datum) -> Result<Vec<u64>, Error> {
    Ok(sorted(match (value, key.operator_class.as_deref()) {
        (Datum::Null, _) => Vec::new(),
        (Datum::Json(json), class) => {
            let (json, mut found) = (json.tree()?, Vec::new());
            add_leaves(json, LEAF, &mut found);
            if class != Some("jsonb_path_ops") {
                add_keys(json, &mut found);
            }
            found
        }
        (Datum::Array(_), _) => array(value),
        (Datum::Text(text), Some("gin_trgm_ops" | "gist_trgm_ops")) => trigrams(text.chars()),
        (Datum::Bytes(_), Some(LEXEME_CLASS)) => {
            vector::lexemes(value).iter().map(|one| lexeme(one.text)).collect()
        }
        (value, _) => vec![LEAF.datum(value).0],
    }))
}

/// How the entries of an element begin. `position` is that of the column in the index.
pub(crate) fn entry_prefix(storage: u32, position: usize, element: u64) -> Vec<u8> {
    let mut key = storage_prefix(storage);
    key.push(u8::try_from(position).unwrap_or(u8::MAX));
    key.extend_from_slice(&element.to_be_bytes());
    key
}

fn sorted(mut elements: Vec<u64>) -> Vec<u64> {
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

    /// Equal values have equal hashes, such as 1 and 1.0.
    fn datum(self, value: &Datum) -> Self {
        let mut encoded = Vec::new();
        key_encoding::encode(value, false, false, &mut encoded);
        self.bytes(&encoded)
    }
}

fn array(value: &Datum) -> Vec<u64> {
    let Datum::Array(array) = value else { return Vec::new() };
    let values = array.values.iter().filter(|value| !value.is_null());
    values.map(|value| LEAF.datum(value).0).collect()
}

/// Arrays have no part in a path, so a leaf of a wanted document is found wherever it may lie.
fn add_leaves(json: &Json, path: Hash, found: &mut Vec<u64>) {
    found.push(match json {
        Json::Object(fields) => {
            return fields.iter().for_each(|(name, value)| {
                add_leaves(value, path.byte(b'.').text(name), found);
            });
        }
        Json::Array(values) => {
            return values.iter().for_each(|value| add_leaves(value, path, found));
        }
        Json::Null => path.byte(b'0').0,
        Json::Bool(value) => path.byte(if *value { b't' } else { b'f' }).0,
        Json::Number(number) => path.byte(b'#').datum(&Datum::numeric(number.clone())).0,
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

/// Whatever its case. Both small forms of the Greek sigma are one letter.
fn trigrams(text: impl Iterator<Item = char>) -> Vec<u64> {
    let small = text.flat_map(char::to_lowercase);
    let letters: Vec<char> = small.map(|letter| if letter == 'ς' { 'σ' } else { letter }).collect();
    let hash = |three: &[char]| {
        three.iter().fold(LEAF, |hash, letter| hash.bytes(&u32::from(*letter).to_be_bytes())).0
    };
    letters.windows(3).map(hash).collect()
}

/// Those between the wildcards of LIKE.
fn trigrams_of_pattern(pattern: &str) -> Vec<u64> {
    let (mut found, mut part) = (Vec::new(), String::new());
    let mut letters = pattern.chars();
    while let Some(letter) = letters.next() {
        match letter {
            '%' | '_' => found.extend(trigrams(std::mem::take(&mut part).chars())),
            '\\' => part.extend(letters.next()),
            letter => part.push(letter),
        }
    }
    found.extend(trigrams(part.chars()));
    found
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
        let elements = |key: &IndexKey, value: &Datum| elements(key, value).unwrap();
        let json = Json::parse(r#"{"a": [1.0, {"b": "x"}], "c": null}"#).unwrap();
        let json = Datum::json(json);
        assert_eq!(
            elements(&key(None), &json),
            [
                0x293c_daa7_7c4d_2361,
                0x60e2_d180_fb6c_ef06,
                0x7a6d_7418_366f_96f8,
                0x7a75_7418_3677_68a6,
                0xcba0_d09f_2906_031a
            ]
        );
        assert_eq!(
            elements(&key(Some("jsonb_path_ops")), &json),
            [0x293c_daa7_7c4d_2361, 0x60e2_d180_fb6c_ef06, 0xcba0_d09f_2906_031a]
        );
        assert_eq!(
            elements(&key(Some("gin_trgm_ops")), &Datum::text("Word")),
            [0x0daf_c447_c0c4_cfaa, 0xab87_e952_043d_7f37]
        );
        assert_eq!(
            elements(&key(None), &Datum::array(oid::INT4, vec![Datum::Int(7)])),
            [0xcffd_b062_079a_4279]
        );
        let words = vector::read_text("word wordless:3").unwrap();
        let found = elements(&key(Some(LEXEME_CLASS)), &words);
        assert_eq!(
            found.iter().map(|one| one >> 24).collect::<Vec<_>>(),
            [0x0077_6f72_6400, 0x0077_6f72_646c]
        );
        let (first, last) = lexemes_from("wor", true);
        assert!(found.iter().all(|element| (first..=last).contains(element)));
        assert_eq!(entry_prefix(17, 1, 2), [0, 0, 0, 17, 1, 0, 0, 0, 0, 0, 0, 0, 2]);
        assert_eq!(entry_prefix(17, 1, 2).len(), ENTRY_PREFIX_BYTES);
    }

    #[test]
    fn a_pattern_asks_for_what_any_match_contains() {
        let value = sorted(trigrams("say ΟΔΟΣ%now".chars()));
        for pattern in ["%οδος%", "%οδοσ%", r"s%\%now", "%___ %"] {
            let wanted = trigrams_of_pattern(pattern);
            assert!(wanted.iter().all(|one| value.contains(one)), "{pattern}");
        }
        assert!(Elements::Trigrams.search("~~", &Datum::text("%ab%")).is_empty());
    }

    #[test]
    fn queries_ask_for_words_that_any_match_has() {
        let clauses = |text: &str| {
            let value = sql_types::search::query_text::read_text(text).unwrap();
            Elements::Lexemes.search("@@", &value).iter().map(Vec::len).collect::<Vec<_>>()
        };
        assert_eq!(clauses("a & b & !c"), [1, 1]);
        assert_eq!(clauses("a | b & c"), [2]);
        assert_eq!(clauses("(a | b | d) & c"), [3, 1]);
        assert!(clauses("a | !b").is_empty() && clauses("!a").is_empty());
        assert_eq!(clauses(""), [0]);
    }
}
