//! Spans: where the rows or index entries of an access lie, given the values of a run.
//!
//! Invariant: the spans hold all wanted rows. Where a value has no key of its own, they hold more.

use std::borrow::Cow;

use mutants::Threshold;
use sql_rows::Span;
use sql_types::matcher::beginning_of_matches;
use sql_types::value::data_type::{is_integer, oid};
use sql_types::value::datum::Datum;
use sql_types::value::key_encoding;
use sql_types::work::units;

use super::evaluate::{evaluate, evaluate_all, is_spilled};
use super::intersection::{self, Clause};
use super::scan::{Blocks, has_more_entries, spans_of_searches};
use crate::bind::Dependence;
use crate::catalog::{Index, Relation, storage_prefix};
use crate::context::Context;
use crate::inverted::cells::KeyKind;
use crate::inverted::{Clauses, Elements, Range, entry_prefix, similar};
use crate::limits::{MULTIPLIED_SPAN_BYTES, MULTIPLIED_SPANS};
use crate::outcome::Result;
use crate::plan::indexed::Indexed;
use crate::plan::{Access, Comparison, ElementSearch, Expr, KeyBound, KeyPart, KeyRange, Pattern};
use crate::planner::unless_refused;
use crate::settings::{STRICT_WORD_SIMILARITY, WORD_SIMILARITY};

/// How the keys of [`sql_transactions::Pieces`] go on behind their storage. No row's key does.
const PIECES: [u8; 8] = [0xff; 8];

/// A larger sample of blocks reads the whole table.
const SKIPPING_PERCENT: f64 = 10.0;

pub(crate) struct Spans {
    /// In the table or its indexes. The span of a single key is read with a get.
    pub(super) spans: Vec<Span>,
    /// Searches in inverted indexes, each of which finds further rows.
    pub(super) searches: Vec<Vec<Clause>>,
    /// The rows come in the order that the planner expects of the access.
    pub(super) keeps_order: bool,
    /// If the spans have to be merged for that: the ascending prefixes that they lie in.
    pub(super) merged: Option<Vec<Vec<u8>>>,
    /// Several spans may name the same row.
    pub(super) repeats: bool,
    /// The number of the table or index that is searched; `None` for rows named by `ctid`.
    pub(super) searched: Option<u32>,
    /// Those of further indexes.
    pub(super) also_searched: Vec<u32>,
    /// Conjuncts of the scan's condition that hold for each row which meets all clauses.
    pub(super) proven: Vec<usize>,
    /// Spans of another index. Only the rows that their entries name can meet the condition.
    pub(super) filter: Option<Vec<Span>>,
}

impl Spans {
    pub(super) fn none() -> Self {
        let (spans, searches, searched, also_searched, proven) = Default::default();
        Self {
            spans,
            searches,
            keeps_order: true,
            merged: None,
            repeats: false,
            searched,
            also_searched,
            proven,
            filter: None,
        }
    }

    fn unordered(spans: Vec<Span>) -> Self {
        Self { spans, keeps_order: false, ..Self::none() }
    }

    pub(super) fn of_index(index: &Index, spans: Vec<Span>) -> Self {
        Self { searched: Some(index.oid), ..Self::unordered(spans) }
    }

    pub(super) fn whole(table: &Relation) -> Self {
        let spans = vec![Span::prefix(&storage_prefix(table.storage))];
        Self { searched: Some(table.oid), ..Self::unordered(spans) }
    }

    fn searching(mut also_searched: Vec<u32>) -> Self {
        Self { searched: also_searched.pop(), also_searched, ..Self::unordered(Vec::new()) }
    }

    /// Spans with about as many entries as the access finds rows.
    pub(crate) fn to_count(&self, context: &mut Context) -> Result<Cow<'_, [Span]>> {
        let mut spans = Cow::Borrowed(&self.spans[..]);
        for clauses in &self.searches {
            spans.to_mut().extend(intersection::sample(clauses, context)?);
        }
        Ok(spans)
    }

    pub(crate) fn of(table: &Relation, access: &Access, context: &mut Context) -> Result<Self> {
        match access {
            Access::All | Access::Nearest(_) => Ok(Self::whole(table)),
            Access::Blocks(values) => Self::of_blocks(table, values, context),
            Access::Index { index, .. }
                if Self::is_unreliable(table.stored_index(*index), context)? =>
            {
                Ok(Self::whole(table))
            }
            Access::Index { index, ranges } => {
                let (index, mut all) = (table.stored_index(*index), Self::none());
                for range in ranges {
                    all.add_range(table, index, range, context)?;
                }
                all.merged.iter_mut().for_each(|prefixes| prefixes.sort_unstable());
                Ok(Self { spans: without_overlaps(all.spans), searched: Some(index.oid), ..all })
            }
            Access::Inverted(searches) if table.stored_index(searches[0].index).has_cells() => {
                Self::of_cells(table, searches, context)
            }
            Access::Inverted(searches) => Self::of_searches(table, searches, context),
            Access::Keys(KeyPart::Any(keys)) if is_spilled(keys, context)? => {
                Ok(Self::whole(table))
            }
            Access::Keys(keys) => {
                let keys = values_of(keys, context)?;
                let spans = keys.iter().filter_map(|key| span_of_row(table, key)).collect();
                Ok(Self::unordered(without_overlaps(spans)))
            }
            Access::Union(accesses) => {
                let (mut spans, mut searches, mut searched) = (Vec::new(), Vec::new(), Vec::new());
                for access in accesses {
                    let own = Self::of(table, access, context)?;
                    spans.extend(own.spans);
                    searches.extend(own.searches);
                    searched.extend(own.searched.into_iter().chain(own.also_searched));
                }
                let spans = without_overlaps(spans);
                Ok(Self { spans, searches, repeats: true, ..Self::searching(searched) })
            }
            Access::Both { access, filter } => Self::of_both(table, access, filter, context),
            Access::Guarded { guards, access, otherwise } => {
                if guards.iter().all(|guard| guard.holds(&context.statement.run.parameters)) {
                    return Self::of(table, access, context);
                }
                Ok(Self { keeps_order: false, ..Self::of(table, otherwise, context)? })
            }
            Access::Counted { access, entries_max, sample, otherwise, .. } => {
                // The other way may never come to a bound that fails.
                let Some(counted) = unless_refused(Self::of(table, access, context))? else {
                    return Self::of(table, otherwise, context);
                };
                let sampled = sample.as_ref().map_or(0, |sample| sample.entries_in(&counted.spans));
                let has_more = match access.is_merged() {
                    true => sampled > *entries_max,
                    false => {
                        sampled / 2 > *entries_max
                            || has_more_entries(&counted.to_count(context)?, *entries_max, context)?
                    }
                };
                match has_more {
                    true => Self::of(table, otherwise, context),
                    false => Ok(Self {
                        keeps_order: counted.keeps_order && access.is_merged(),
                        ..counted
                    }),
                }
            }
        }
    }

    fn of_both(
        table: &Relation,
        access: &Access,
        filter: &Access,
        context: &mut Context,
    ) -> Result<Self> {
        let mut spans = Self::of(table, access, context)?;
        // No row may come to a bound that fails.
        let filter = unless_refused(Self::of(table, filter, context))?;
        let has_entries = |spans: &Self| spans.searched != Some(table.oid);
        if let Some(filter) = filter.filter(|filter| has_entries(filter) && has_entries(&spans)) {
            spans.also_searched.extend(filter.searched);
            spans.filter = Some(filter.spans);
        }
        Ok(spans)
    }

    fn of_blocks(table: &Relation, values: &[Expr], context: &mut Context) -> Result<Self> {
        let values = evaluate_all(values, &[], context)?;
        let (percent, seed) = (values[0].as_float(), values[1].as_float());
        let Some(blocks) =
            Blocks::decode(values[2].as_bytes()).filter(|_| percent <= SKIPPING_PERCENT)
        else {
            return Ok(Self::whole(table));
        };
        Ok(Self {
            spans: blocks.selected(table.storage, percent, seed, context)?,
            ..Self::whole(table)
        })
    }

    /// All searches are in one index.
    fn of_cells(
        table: &Relation,
        searches: &[ElementSearch],
        context: &mut Context,
    ) -> Result<Self> {
        let (index, mut known) = (table.stored_index(searches[0].index), Vec::new());
        for ElementSearch { key, operator, value, .. } in searches {
            // Other conditions may leave no row for which it is computed.
            let Some(mut value) = unless_refused(evaluate(value, &[], context))? else { continue };
            if index.key_kind(*key) == Some(KeyKind::Scalar) {
                match Key::of(table, index, *key).fitted(value) {
                    KeyValue::Fits(fitted) => value = fitted,
                    KeyValue::Never => return Ok(Self::none()),
                    KeyValue::Unknown => continue,
                }
            }
            known.push((*key, *operator, value));
        }
        if Self::is_unreliable(index, context)? {
            known.clear();
        }
        let spans = spans_of_searches(index, &known, context)?;
        Ok(spans.map_or_else(|| Self::whole(table), |spans| Self::of_index(index, spans)))
    }

    pub(super) fn is_unreliable(index: &Index, context: &mut Context) -> Result<bool> {
        Ok(has_other_language(index, context) || index.lacks_entries(context)?)
    }

    fn of_searches(
        table: &Relation,
        searches: &[ElementSearch],
        context: &mut Context,
    ) -> Result<Self> {
        let (mut clauses, mut proven) = (Vec::new(), Vec::new());
        for (place, search) in searches.iter().enumerate() {
            let (own, is_exact) = match clauses_of(table, search, context) {
                found if place == 0 => found?,
                // The conditions before it may leave no row for which it is computed.
                found => unless_refused(found)?.unwrap_or_default(),
            };
            clauses.extend(own);
            proven.extend(search.conjunct.filter(|_| is_exact));
        }
        let indexes = searches.iter().map(|search| table.stored_index(search.index).oid);
        Ok(match clauses.is_empty() {
            true => Self::whole(table),
            false => Self { searches: vec![clauses], proven, ..Self::searching(indexes.collect()) },
        })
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
        if range.is_merged {
            self.merged.get_or_insert_default().extend_from_slice(&prefixes);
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
    context.charge(values.len())?;
    values.retain(|value| !value.is_null());
    Ok(values)
}

/// A client can write any key as a `ctid`, also one of another table or of a piece.
fn span_of_row(table: &Relation, key: &Datum) -> Option<Span> {
    let Datum::Bytes(key) = key else { return None };
    let place = key.strip_prefix(&storage_prefix(table.storage)[..])?;
    (!place.starts_with(&PIECES) && !sql_rows::is_piece(key)).then(|| Span::of_key(key.to_vec()))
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

    /// See [`key_encoding::KeyFormat::encode_equal`].
    fn put(&self, value: &Datum, key: &mut Vec<u8>) -> bool {
        let nulls_first = self.index.keys[self.position].nulls_first;
        self.index.key_format.encode_equal(value, self.is_descending(), nulls_first, key)
    }

    fn fitted(&self, value: Datum) -> KeyValue {
        if value.is_null() {
            return KeyValue::Never;
        }
        let Some(kind) = self.data_type else { return KeyValue::Unknown };
        match (&value, kind) {
            // Each of these is converted as its comparison with a key converts it.
            (Datum::Int(_) | Datum::Numeric(_), oid::NUMERIC) => {
                KeyValue::Fits(Datum::numeric(value.as_numeric()))
            }
            (Datum::Int(_) | Datum::Numeric(_) | Datum::Float(_), oid::FLOAT8 | oid::FLOAT4) => {
                KeyValue::Fits(Datum::Float(value.as_float()))
            }
            (Datum::Numeric(number), kind) if is_integer(kind) && number.is_whole() => {
                number.to_integer().map_or(KeyValue::Unknown, |it| KeyValue::Fits(Datum::Int(it)))
            }
            (Datum::Numeric(_) | Datum::Float(_), _) => KeyValue::Unknown,
            _ => KeyValue::Fits(value),
        }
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
                return Ok(match self.fitted(evaluate(value, &[], context)?) {
                    KeyValue::Fits(value) => {
                        context.charge(prefixes.len())?;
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
            // A span for each value would take more memory than the values.
            KeyPart::Any(array) if is_spilled(array, context)? => return Ok(false),
            KeyPart::Any(array) => match evaluate(array, &[], context)? {
                Datum::Array(array) => array.values.clone(),
                _ => Vec::new(),
            },
        };
        let spans = prefixes.len().saturating_mul(values.len());
        let is_product = spans > prefixes.len().max(values.len());
        if is_product && spans > Threshold::ScanChunk.of(MULTIPLIED_SPANS) {
            return Ok(false);
        }
        let (mut longer, mut bytes, mut is_whole) = (Vec::new(), 0, true);
        for value in values {
            let value = match self.fitted(value) {
                KeyValue::Fits(value) => value,
                KeyValue::Never => continue,
                KeyValue::Unknown => return Ok(false),
            };
            context.charge(prefixes.len())?;
            for prefix in prefixes.iter() {
                let mut key = prefix.clone();
                is_whole &= self.put(&value, &mut key);
                bytes += key.len();
                if prefixes.len() > 1 && bytes > MULTIPLIED_SPAN_BYTES {
                    return Ok(false);
                }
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
                    // A `char(n)` is stored without the blanks that a pattern sees.
                    let is_padded = self.data_type == Some(oid::BPCHAR);
                    let text = if is_padded { text.trim_end_matches(' ') } else { &text };
                    let descending = self.is_descending();
                    let like = behind(&|key| key_encoding::encode_beginning(text, descending, key));
                    span = Span { start: span.start.max(like.start), end: span.end.min(like.end) };
                    continue;
                }
            };
            let value = match self.fitted(evaluate(value, &[], context)?) {
                KeyValue::Fits(value) if key_encoding::sorts_as_value(&value) => value,
                KeyValue::Never => return Ok(None),
                KeyValue::Fits(_) | KeyValue::Unknown => continue,
            };
            let equal = behind(&|key| _ = self.put(&value, key));
            // In the original format, arrays with the same elements share a key.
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
        Pattern::Similar => beginning_of_similar(pattern),
        Pattern::Prefix => pattern.to_owned(),
    }
}

fn beginning_of_similar(pattern: &str) -> String {
    let end = pattern.find(|letter| r"%_*+?{}()[]\".contains(letter)).unwrap_or(pattern.len());
    let mut beginning = if pattern.contains('|') { "" } else { &pattern[..end] }.to_owned();
    // A quantifier may leave out the letter before it.
    if pattern[end..].starts_with(|letter| !"%_[".contains(letter)) {
        beginning.pop();
    }
    beginning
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

/// Whether the entries of an index were made with another language than the session's.
fn has_other_language(index: &Index, context: &Context) -> bool {
    !context.settings.searches_english
        && index
            .bound
            .get::<Indexed>()
            .is_some_and(|known| known.dependence == Dependence::SearchLanguage)
}

/// What entries all rows have that meet a condition, and whether no other rows have them. Without
/// clauses, any row may meet it.
fn clauses_of(
    table: &Relation,
    search: &ElementSearch,
    context: &mut Context,
) -> Result<(Vec<Clause>, bool)> {
    let key = Key::of(table, table.stored_index(search.index), search.key);
    let Key { index, position, data_type } = key;
    if Spans::is_unreliable(index, context)? {
        return Ok(Default::default());
    }
    let (mut value, format) = (evaluate(&search.value, &[], context)?, index.format());
    if search.operator == "=" {
        value = match key.fitted(value) {
            KeyValue::Fits(value) => value,
            KeyValue::Never => Datum::Null,
            KeyValue::Unknown => return Ok(Default::default()),
        };
    }
    let span = |(first, last): Range| {
        let [first, last] = [first, last]
            .map(|element| Span::prefix(&entry_prefix(index.storage, position, &element)));
        Span { start: first.start, end: last.end }
    };
    let clause = |ranges: Vec<Range>, needed| Clause {
        spans: ranges.into_iter().map(span).collect(),
        needed,
    };
    if let (ElementSearch::ANY, Datum::Array(array)) = (search.operator, &value) {
        let mut ranges = Vec::new();
        for value in array.values.iter().filter(|value| !value.is_null()) {
            context.charge(1)?;
            match key.fitted(value.clone()) {
                KeyValue::Fits(value) => ranges.extend(
                    Elements::Whole.search("=", &value, format, index.key_format).all.concat(),
                ),
                KeyValue::Never => {}
                KeyValue::Unknown => return Ok(Default::default()),
            }
        }
        ranges.sort_unstable();
        ranges.dedup();
        return Ok((vec![clause(ranges, 1)], false));
    }
    if let Some(threshold) = threshold_of(search.operator, context).filter(|_| !value.is_null()) {
        let shared = similar(value.as_text(), threshold, format);
        return Ok((Vec::from_iter(shared.map(|(ranges, needed)| clause(ranges, needed))), false));
    }
    context.charge(units(&value))?;
    let elements = Elements::of(&index.keys[position], data_type.unwrap_or(0));
    let Clauses { all, is_exact } =
        elements.search(search.operator, &value, format, index.key_format);
    Ok((all.into_iter().map(|ranges| clause(ranges, 1)).collect(), is_exact))
}

/// For the operators that compare texts by their trigrams.
fn threshold_of(operator: &str, context: &Context) -> Option<f64> {
    let name = match operator {
        "%" => return Some(context.settings.similarity_threshold),
        "%>" => WORD_SIMILARITY,
        "%>>" => STRICT_WORD_SIMILARITY,
        _ => return None,
    };
    Some(context.settings.get(name).and_then(|value| value.trim().parse().ok()).unwrap_or(0.0))
}
