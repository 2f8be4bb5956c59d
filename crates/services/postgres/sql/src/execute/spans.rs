//! Spans: where the rows or index entries of an access lie, given the values of a run.
//!
//! Invariant: the spans hold all wanted rows. Where a value has no key of its own, they hold more.

use rows::Span;
use sql_types::matcher::beginning_of_matches;
use sql_types::value::cast::{Strictness, cast};
use sql_types::value::data_type::{DataType, category, is_integer, oid};
use sql_types::value::datum::Datum;
use sql_types::value::key_encoding;
use transactions::{Check, Direction};

use super::evaluate;
use super::scan::has_more_entries;
use crate::bind::Dependence;
use crate::catalog::{Index, Relation, storage_prefix};
use crate::context::Context;
use crate::inverted::{Elements, Range, entry_prefix};
use crate::outcome::Result;
use crate::plan::{Access, Comparison, KeyBound, KeyPart, KeyRange, Pattern};
use crate::planner::unless_refused;

/// How many entries of an element are counted, and of how many elements.
const COUNTED_ENTRIES: usize = 128;
const COUNTED_ELEMENTS: usize = 16;
/// How the keys of [`transactions::Pieces`] go on behind their storage. No row's key does.
const PIECES: [u8; 8] = [0xff; 8];

pub(crate) struct Spans {
    /// In the table or its indexes. The span of a single key is read with a get.
    pub(crate) spans: Vec<Span>,
    /// The rows come in the order that the planner expects of the access.
    pub(super) keeps_order: bool,
    /// Several spans may name the same row.
    pub(super) repeats: bool,
}

impl Spans {
    pub(super) fn none() -> Self {
        Self { spans: Vec::new(), keeps_order: true, repeats: false }
    }

    fn whole(table: &Relation) -> Self {
        let spans = vec![Span::prefix(&storage_prefix(table.storage))];
        Self { spans, keeps_order: false, repeats: false }
    }

    pub(crate) fn of(table: &Relation, access: &Access, context: &mut Context) -> Result<Self> {
        let is_english = |index: usize| {
            let known = table.indexes[index].bound.get();
            known.is_some_and(|known| known.dependence == Dependence::SearchLanguage)
        };
        match access {
            Access::All => Ok(Self::whole(table)),
            Access::Inverted { index, .. } | Access::Index { index, .. }
                if !context.settings.searches_english && is_english(*index) =>
            {
                Ok(Self::whole(table))
            }
            Access::Index { index, ranges } => {
                let (index, mut all) = (&table.indexes[*index], Self::none());
                for range in ranges {
                    all.add_range(table, index, range, context)?;
                }
                Ok(Self { spans: without_overlaps(all.spans), ..all })
            }
            Access::Inverted { index, key, operator, value } => {
                let value = evaluate(value, &[], context)?;
                let key = Key::of(table, &table.indexes[*index], *key);
                let Some(spans) = element_spans(&key, operator, value, context)? else {
                    return Ok(Self::whole(table));
                };
                // A row may have several elements of those that are wanted.
                let repeats =
                    spans.len() > 1 || spans.iter().any(|one| *one != Span::prefix(&one.start));
                Ok(Self { spans, keeps_order: false, repeats })
            }
            Access::Keys(keys) => {
                let keys = values_of(keys, context)?;
                let spans = keys.iter().filter_map(|key| span_of_row(table, key)).collect();
                Ok(Self { spans: without_overlaps(spans), keeps_order: false, repeats: false })
            }
            Access::Union(accesses) => {
                let mut spans = Vec::new();
                for access in accesses {
                    spans.extend(Self::of(table, access, context)?.spans);
                }
                Ok(Self { spans: without_overlaps(spans), keeps_order: false, repeats: true })
            }
            Access::Guarded { guards, access, otherwise } => {
                if guards.iter().all(|guard| guard.holds(&context.statement.run.parameters)) {
                    return Self::of(table, access, context);
                }
                Ok(Self { keeps_order: false, ..Self::of(table, otherwise, context)? })
            }
            Access::Counted { access, entries_max, otherwise, .. } => {
                // The other way may never come to a bound that fails.
                let Some(counted) = unless_refused(Self::of(table, access, context))? else {
                    return Self::of(table, otherwise, context);
                };
                match has_more_entries(&counted.spans, *entries_max, context)? {
                    true => Self::of(table, otherwise, context),
                    false => Ok(Self { keeps_order: false, ..counted }),
                }
            }
        }
    }

    fn add_range(
        &mut self,
        table: &Relation,
        index: &Index,
        range: &KeyRange,
        context: &mut Context,
    ) -> Result<()> {
        let mut prefixes = vec![storage_prefix(index.storage)];
        for (position, part) in range.parts.iter().enumerate() {
            if !Key::of(table, index, position).extend(&mut prefixes, part, context)? {
                self.spans.extend(prefixes.iter().map(|prefix| Span::prefix(prefix)));
                self.keeps_order = false;
                return Ok(());
            }
        }
        // The entry of a unique key has nothing behind it, unless it has a NULL.
        let is_key = index.unique
            && range.parts.len() == index.keys.len()
            && !range.parts.contains(&KeyPart::Null);
        for prefix in prefixes {
            if is_key {
                self.spans.push(Span::of_key(prefix));
            } else if range.bounds.is_empty() {
                self.spans.push(Span::prefix(&prefix));
            } else {
                let key = Key::of(table, index, range.parts.len());
                self.spans.extend(key.within_bounds(&prefix, &range.bounds, context)?);
            }
        }
        Ok(())
    }
}

/// The values of a part in this run, without NULL.
pub(super) fn values_of(part: &KeyPart, context: &mut Context) -> Result<Vec<Datum>> {
    let mut values = match part {
        KeyPart::Null => Vec::new(),
        KeyPart::Equal(value) => vec![evaluate(value, &[], context)?],
        KeyPart::Any(array) => match evaluate(array, &[], context)? {
            Datum::Array(array) => array.values.clone(),
            _ => Vec::new(),
        },
    };
    context.burn(values.len())?;
    values.retain(|value| !value.is_null());
    Ok(values)
}

/// A client can write any key as a `ctid`, also one of another table or of a long row's piece.
fn span_of_row(table: &Relation, key: &Datum) -> Option<Span> {
    let Datum::Bytes(key) = key else { return None };
    let place = key.strip_prefix(&storage_prefix(table.storage)[..])?;
    (!place.starts_with(&PIECES)).then(|| Span::of_key(key.to_vec()))
}

/// The same keys in ascending spans that do not meet.
fn without_overlaps(mut spans: Vec<Span>) -> Vec<Span> {
    spans.retain(|span| !span.is_empty());
    spans.sort_unstable();
    spans.dedup_by(|next, span| {
        let meets = next.start < span.end;
        if meets && next.end > span.end {
            span.end = next.end.clone();
        }
        meets
    });
    spans
}

/// One of the keys of an index; see [`Index::entry_keys`].
struct Key<'a> {
    /// The primary key, for the keys that follow an index's own.
    index: &'a Index,
    position: usize,
    /// `None` if an expression is not known.
    data_type: Option<u32>,
}

/// A value that an index is searched for.
enum KeyValue {
    Fits(Datum),
    /// No row has it.
    Never,
    /// It has another type: the condition decides row by row.
    Unknown,
}

impl<'a> Key<'a> {
    fn of(table: &'a Relation, index: &'a Index, position: usize) -> Self {
        let Some(key) = index.keys.get(position) else {
            let primary = table.indexes.iter().find(|one| one.primary && !index.primary);
            let primary = primary.expect("only the primary key follows an index's own keys");
            return Self::of(table, primary, position - index.keys.len());
        };
        let data_type = match key.column {
            Some(column) => Some(table.columns[column].data_type.oid),
            None => index.indexed(table).and_then(|known| Some(known.keys.get(position)?.1)),
        };
        Self { index, position, data_type }
    }

    fn is_descending(&self) -> bool {
        self.index.keys[self.position].descending
    }

    /// See [`key_encoding::encode_equal`].
    fn put(&self, value: &Datum, key: &mut Vec<u8>) -> bool {
        let nulls_first = self.index.keys[self.position].nulls_first;
        key_encoding::encode_equal(value, self.is_descending(), nulls_first, key)
    }

    fn fitted(&self, value: Datum, context: &Context) -> Result<KeyValue> {
        if value.is_null() {
            return Ok(KeyValue::Never);
        }
        let Some(kind) = self.data_type else { return Ok(KeyValue::Unknown) };
        Ok(match (&value, kind) {
            (Datum::Int(_), kind)
                if is_integer(kind) || kind == oid::OID || category(kind) != 'N' =>
            {
                KeyValue::Fits(value)
            }
            (Datum::Int(_), oid::NUMERIC | oid::FLOAT8) => {
                let (from, to) = (DataType::INT8, DataType::plain(kind));
                KeyValue::Fits(cast(value, from, to, Strictness::Explicit, &context.forms())?)
            }
            (Datum::Numeric(_), oid::NUMERIC) | (Datum::Float(_), oid::FLOAT8 | oid::FLOAT4) => {
                KeyValue::Fits(value)
            }
            (Datum::Int(_) | Datum::Numeric(_) | Datum::Float(_), _) => KeyValue::Unknown,
            _ => KeyValue::Fits(value),
        })
    }

    /// Appends each value of a part to each prefix. Returns whether further keys can follow.
    fn extend(
        &self,
        prefixes: &mut Vec<Vec<u8>>,
        part: &KeyPart,
        context: &mut Context,
    ) -> Result<bool> {
        let values = match part {
            KeyPart::Null => {
                return Ok(prefixes.iter_mut().all(|prefix| self.put(&Datum::Null, prefix)));
            }
            KeyPart::Equal(value) => {
                return Ok(match self.fitted(evaluate(value, &[], context)?, context)? {
                    KeyValue::Fits(value) => {
                        context.burn(prefixes.len())?;
                        let mut is_whole = true;
                        for prefix in prefixes.iter_mut() {
                            is_whole &= self.put(&value, prefix);
                        }
                        is_whole
                    }
                    KeyValue::Never => {
                        prefixes.clear();
                        true
                    }
                    KeyValue::Unknown => false,
                });
            }
            KeyPart::Any(array) => match evaluate(array, &[], context)? {
                Datum::Array(array) => array.values.clone(),
                _ => Vec::new(),
            },
        };
        let (mut longer, mut is_whole) = (Vec::new(), true);
        for value in values {
            let value = match self.fitted(value, context)? {
                KeyValue::Fits(value) => value,
                KeyValue::Never => continue,
                KeyValue::Unknown => return Ok(false),
            };
            context.burn(prefixes.len())?;
            for prefix in prefixes.iter() {
                let mut key = prefix.clone();
                is_whole &= self.put(&value, &mut key);
                longer.push(key);
            }
        }
        *prefixes = longer;
        Ok(is_whole)
    }

    /// The entries behind a prefix whose next key meets the bounds; `None` if none can.
    fn within_bounds(
        &self,
        prefix: &[u8],
        bounds: &[KeyBound],
        context: &mut Context,
    ) -> Result<Option<Span>> {
        let behind = |put: &dyn Fn(&mut Vec<u8>)| {
            let mut key = prefix.to_vec();
            put(&mut key);
            Span::prefix(&key)
        };
        let mut span = behind(&key_encoding::encode_any_value);
        for bound in bounds {
            let (comparison, value) = match bound {
                KeyBound::NotNull => continue,
                KeyBound::Compare(comparison, value) => (*comparison, value),
                KeyBound::Begins(kind, pattern) => {
                    let text = beginning(*kind, evaluate(pattern, &[], context)?.as_text());
                    let descending = self.is_descending();
                    let like =
                        behind(&|key| key_encoding::encode_beginning(&text, descending, key));
                    span = Span { start: span.start.max(like.start), end: span.end.min(like.end) };
                    continue;
                }
            };
            let value = match self.fitted(evaluate(value, &[], context)?, context)? {
                KeyValue::Fits(value) if key_encoding::sorts_as_value(&value) => value,
                KeyValue::Never => return Ok(None),
                KeyValue::Fits(_) | KeyValue::Unknown => continue,
            };
            let equal = behind(&|key| _ = self.put(&value, key));
            // Arrays with the same elements share a key, whatever their dimensions.
            let excludes = !matches!(value, Datum::Array(_));
            match if self.is_descending() { comparison.mirrored() } else { comparison } {
                Comparison::Greater if excludes => span.start = span.start.max(equal.end),
                Comparison::Less if excludes => span.end = span.end.min(equal.start),
                Comparison::Greater | Comparison::GreaterOrEqual => {
                    span.start = span.start.max(equal.start);
                }
                Comparison::Less | Comparison::LessOrEqual => span.end = span.end.min(equal.end),
                Comparison::Equal | Comparison::NotEqual => {}
            }
        }
        Ok(Some(span))
    }
}

/// What all texts begin with that match a pattern.
fn beginning(kind: Pattern, pattern: &str) -> String {
    match kind {
        Pattern::Like => beginning_of_like(pattern),
        Pattern::Regex => beginning_of_matches(pattern),
        Pattern::Prefix => pattern.to_owned(),
    }
}

fn beginning_of_like(pattern: &str) -> String {
    let mut letters = pattern.chars();
    let next = || match letters.next()? {
        '%' | '_' => None,
        '\\' => letters.next(),
        letter => Some(letter),
    };
    std::iter::from_fn(next).collect()
}

/// The entries of an inverted index that name all wanted rows; `None` if all rows may be wanted.
fn element_spans(
    key: &Key<'_>,
    operator: &str,
    mut value: Datum,
    context: &mut Context,
) -> Result<Option<Vec<Span>>> {
    if operator == "=" {
        value = match key.fitted(value, context)? {
            KeyValue::Fits(value) => value,
            KeyValue::Never => Datum::Null,
            KeyValue::Unknown => return Ok(None),
        };
    }
    let Key { index, position, data_type } = *key;
    let span = |(first, last): &Range| {
        let [first, last] = [first, last]
            .map(|element| Span::prefix(&entry_prefix(index.storage, position, *element)));
        Span { start: first.start, end: last.end }
    };
    let elements = Elements::of(&index.keys[position], data_type.unwrap_or(0));
    let clauses = elements.search(operator, &value);
    let clauses = clauses.iter().map(|ranges| ranges.iter().map(span).collect());
    rarest(clauses.take(COUNTED_ELEMENTS).collect(), context)
}

/// The clause with the fewest entries, as far as a short look tells.
fn rarest(mut clauses: Vec<Vec<Span>>, context: &mut Context) -> Result<Option<Vec<Span>>> {
    let Some(mut best) = clauses.pop() else { return Ok(None) };
    if clauses.is_empty() {
        return Ok(Some(best));
    }
    let mut count = |spans: &[Span], limit: usize| -> Result<usize> {
        let mut entries = 0;
        for span in spans {
            let left = limit - entries;
            entries += context.scan(span, Direction::Ascending, left, Check::Never)?.len();
            if entries >= limit {
                break;
            }
        }
        Ok(entries)
    };
    let mut fewest = count(&best, COUNTED_ENTRIES)?;
    for spans in clauses {
        if fewest == 0 {
            break;
        }
        let entries = count(&spans, fewest)?;
        if entries < fewest {
            (best, fewest) = (spans, entries);
        }
    }
    Ok(Some(best))
}
