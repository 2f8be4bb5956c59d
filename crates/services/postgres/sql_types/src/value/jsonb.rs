//! jsonb in memory: a tree that a statement has made, or the text that a row has stored.
//!
//! A stored text is what [`Json::write`] gives, so output and keys use it as it is. Operators walk
//! it, which costs about a tenth of building its tree. The tree is built for functions that need
//! one, and for a text that is walked again and again.
//!
//! Invariant: both forms give the same answers. A damaged text causes no panic.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

use super::datum::Datum;
use super::json::Json;
use super::json_text::{self, Items, content};
use super::numeric::Numeric;
use crate::error::Error;
use crate::limits::JSON_DEPTH;

/// Walks of one text after which its tree is built, so that a loop over its parts stays linear.
const WALKS: u32 = 32;
/// Members or elements of a pattern that are each looked for by a walk.
const WALKED_PATTERN: usize = 8;
/// Digits that every numeric of the older form of rows holds.
const NARROW_DIGITS: usize = 18;

#[derive(Clone, Debug)]
pub enum Jsonb {
    Tree(Arc<Json>),
    Stored(Arc<StoredJson>),
}

#[derive(Debug)]
pub struct StoredJson {
    text: Box<str>,
    tree: OnceLock<Arc<Json>>,
    walks: AtomicU32,
}

/// A document, or a value within it.
#[derive(Clone, Copy, Debug)]
pub enum JsonRef<'a> {
    Tree(&'a Json),
    Text(&'a str),
}

impl Jsonb {
    /// `text` comes from [`Self::text`].
    pub(crate) fn stored(text: &str) -> Self {
        let (tree, walks) = (OnceLock::new(), AtomicU32::new(0));
        Self::Stored(Arc::new(StoredJson { text: text.into(), tree, walks }))
    }

    pub fn text(&self) -> Cow<'_, str> {
        match self {
            Self::Tree(tree) => JsonRef::Tree(tree).text(),
            Self::Stored(stored) => Cow::Borrowed(&stored.text),
        }
    }

    /// Fails if the session has no memory for it, or the stored text is damaged.
    pub fn tree(&self) -> Result<&Arc<Json>, Error> {
        let stored = match self {
            Self::Tree(tree) => return Ok(tree),
            Self::Stored(stored) => stored,
        };
        if let Some(tree) = stored.tree.get() {
            return Ok(tree);
        }
        let tree = Arc::new(Json::parse(&stored.text)?);
        Ok(stored.tree.get_or_init(|| tree))
    }

    /// The form that is cheaper to look into.
    pub fn root(&self) -> JsonRef<'_> {
        let stored = match self {
            Self::Tree(tree) => return JsonRef::Tree(tree),
            Self::Stored(stored) => stored,
        };
        let tree = match stored.tree.get() {
            None if stored.walks.fetch_add(1, Relaxed) == WALKS => self.tree().ok(),
            known => known,
        };
        tree.map_or(JsonRef::Text(&stored.text), |tree| JsonRef::Tree(tree))
    }

    /// jsonb's `@>`: see [`Json::contains`].
    pub fn contains<E: From<Error>>(
        &self,
        pattern: &Self,
        charge: &mut impl FnMut(usize) -> Result<(), E>,
    ) -> Result<bool, E> {
        let pattern = pattern.tree()?;
        let is_narrow = pattern.count() <= WALKED_PATTERN;
        match self.root() {
            JsonRef::Text(text) if json_text::is_array(text) && !pattern.is_nested() => {
                any_includes(text, pattern, charge)
            }
            JsonRef::Text(text) if is_narrow => includes(text, pattern, charge),
            _ => self.tree()?.contains(pattern, charge),
        }
    }

    /// Whether it has a number that the older form of rows does not hold.
    pub(crate) fn has_wide_number(&self) -> bool {
        match self {
            Self::Tree(tree) => tree.has_wide_number(),
            Self::Stored(stored) => json_text::numbers(&stored.text)
                .filter(|text| text.len() > NARROW_DIGITS)
                .any(|text| number(text).is_none_or(|number| number.small_parts().is_none())),
        }
    }
}

impl<'a> JsonRef<'a> {
    pub fn get(self, key: &str) -> Option<Self> {
        match self {
            Self::Tree(tree) => tree.get(key).map(Self::Tree),
            Self::Text(text) => member(text, key).map(Self::Text),
        }
    }

    /// Negative positions count from the end.
    pub fn index(self, position: i64) -> Option<Self> {
        match self {
            Self::Tree(tree) => tree.index(position).map(Self::Tree),
            Self::Text(text) => json_text::element(text, position).map(Self::Text),
        }
    }

    /// Follows keys of objects and positions in arrays.
    pub fn at_path(self, path: &[Datum]) -> Option<Self> {
        path.iter().try_fold(self, |json, step| match json.type_name() {
            _ if step.is_null() => None,
            "array" => json.index(step.as_text().parse().ok()?),
            _ => json.get(step.as_text()),
        })
    }

    /// jsonb's `?`: whether it has this key, or this string as an element, or is this string.
    pub fn has_key(self, key: &str) -> bool {
        let is_key = |value: Self| value.string().is_some_and(|text| text == key);
        match self {
            Self::Tree(Json::Array(values)) => values.iter().map(Self::Tree).any(is_key),
            Self::Text(text) if json_text::is_array(text) => {
                Items::of(text).map(|(_, value)| Self::Text(value)).any(is_key)
            }
            other => is_key(other) || other.get(key).is_some(),
        }
    }

    /// How many values it has directly.
    pub fn count(self) -> usize {
        match self {
            Self::Tree(tree) => tree.count(),
            Self::Text(text) => Items::of(text).count(),
        }
    }

    pub fn type_name(self) -> &'static str {
        match self {
            Self::Tree(tree) => tree.type_name(),
            Self::Text(text) => TYPE_NAMES[rank(text)],
        }
    }

    /// The content, if it is a string.
    pub fn string(self) -> Option<Cow<'a, str>> {
        match self {
            Self::Tree(Json::String(text)) => Some(Cow::Borrowed(text)),
            Self::Text(text) if text.starts_with('"') => Some(content(text)),
            _ => None,
        }
    }

    pub fn text(self) -> Cow<'a, str> {
        match self {
            Self::Tree(tree) => {
                let mut text = String::new();
                tree.write(&mut text);
                Cow::Owned(text)
            }
            Self::Text(text) => Cow::Borrowed(text),
        }
    }

    /// As `->` gives it.
    pub fn to_jsonb(self) -> Datum {
        match self {
            Self::Tree(tree) => Datum::json(tree.clone()),
            Self::Text(text) => Datum::Json(Jsonb::stored(text)),
        }
    }

    /// As `->>` gives it: strings without their quotes, and null as NULL.
    pub fn to_text(self) -> Datum {
        match self {
            Self::Tree(Json::Null) | Self::Text("null") => Datum::Null,
            other => Datum::text(other.string().unwrap_or_else(|| other.text())),
        }
    }
}

/// The keys of a stored object are unique, and shorter ones come first.
fn member<'a>(text: &'a str, key: &str) -> Option<&'a str> {
    let mut members = Items::of(text);
    loop {
        let name = content(members.key()?);
        if name.len() > key.len() {
            return None;
        }
        let value = members.value()?;
        if name == key {
            return Some(value);
        }
    }
}

fn number(text: &str) -> Option<Numeric> {
    Numeric::parse(text)?.ok()
}

/// Whether a value contains a pattern. It passes the members that the pattern does not name.
fn includes<E: From<Error>>(
    text: &str,
    pattern: &Json,
    charge: &mut impl FnMut(usize) -> Result<(), E>,
) -> Result<bool, E> {
    if JsonRef::Text(text).type_name() != pattern.type_name() {
        return Ok(false);
    }
    charge(pattern.count() * text.len() / 1024)?;
    match pattern {
        _ if pattern.count() > WALKED_PATTERN => {
            return Json::parse(text)?.contains(pattern, charge);
        }
        Json::Object(wanted) => {
            for (key, value) in wanted {
                let Some(found) = member(text, key) else { return Ok(false) };
                if !includes(found, value, charge)? {
                    return Ok(false);
                }
            }
        }
        Json::Array(wanted) => {
            for value in wanted {
                if !any_includes(text, value, charge)? {
                    return Ok(false);
                }
            }
        }
        Json::String(wanted) => return Ok(content(text) == *wanted),
        Json::Number(wanted) => return Ok(number(text).as_ref() == Some(wanted)),
        Json::Bool(wanted) => return Ok(text.starts_with('t') == *wanted),
        Json::Null => {}
    }
    Ok(true)
}

fn any_includes<E: From<Error>>(
    array: &str,
    pattern: &Json,
    charge: &mut impl FnMut(usize) -> Result<(), E>,
) -> Result<bool, E> {
    for (position, (_, element)) in Items::of(array).enumerate() {
        charge(usize::from(position % 8 == 7))?;
        if includes(element, pattern, charge)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// In the order in which values of different types sort.
const TYPE_NAMES: [&str; 6] = ["null", "string", "number", "boolean", "array", "object"];

fn rank(text: &str) -> usize {
    match text.as_bytes().first() {
        None | Some(b'n') => 0,
        Some(b'"') => 1,
        Some(b't' | b'f') => 3,
        Some(b'[') => 4,
        Some(b'{') => 5,
        Some(_) => 2,
    }
}

/// The order of [`Json`], which needs no memory here and so cannot fail.
fn compare(left: &str, right: &str, depth: usize) -> Ordering {
    if left == right {
        return Ordering::Equal;
    }
    rank(left).cmp(&rank(right)).then_with(|| match TYPE_NAMES[rank(left)] {
        "string" => content(left).cmp(&content(right)),
        "number" => number(left).cmp(&number(right)),
        "array" | "object" if depth <= JSON_DEPTH => {
            let (mut left, mut right) = (Items::of(left), Items::of(right));
            let mut order = Ordering::Equal;
            loop {
                match (left.next(), right.next()) {
                    (Some((one_key, one)), Some((other_key, other))) => {
                        order = order
                            .then_with(|| one_key.map(content).cmp(&other_key.map(content)))
                            .then_with(|| compare(one, other, depth + 1));
                    }
                    (one, other) => return one.is_some().cmp(&other.is_some()).then(order),
                }
            }
        }
        _ => left.cmp(right),
    })
}

impl Ord for Jsonb {
    fn cmp(&self, other: &Self) -> Ordering {
        // In PostgreSQL, a document that is an empty array sorts before all others.
        let is_empty_array = |document: JsonRef<'_>| match document {
            JsonRef::Tree(tree) => matches!(tree, Json::Array(items) if items.is_empty()),
            JsonRef::Text(text) => text == "[]",
        };
        let [own, theirs] = [self, other].map(|it| is_empty_array(it.root()));
        if own || theirs {
            return theirs.cmp(&own);
        }
        match (self.root(), other.root()) {
            (JsonRef::Tree(left), JsonRef::Tree(right)) => left.cmp(right),
            (JsonRef::Text(left), JsonRef::Text(right)) => compare(left, right, 0),
            _ => match (self.tree(), other.tree()) {
                (Ok(left), Ok(right)) => left.cmp(right),
                _ => compare(&self.text(), &other.text(), 0),
            },
        }
    }
}

impl PartialOrd for Jsonb {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Jsonb {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Jsonb {}
