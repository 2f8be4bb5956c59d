//! Index samples: the entries that the sampled rows of a table have in one of its B-trees.
//!
//! They tell how many entries lie in some spans, without a read. Probes are left for the spans that
//! hold few of them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use sql_rows::Span;
use sql_types::value::datum::Datum;

use super::Planner;
use super::samples::{COMMON_ROWS, Sample};
use crate::catalog::{Index, Relation, storage_prefix};
use crate::context::Context;
use crate::execute::evaluate::{evaluate, is_true};
use crate::outcome::Result;
use crate::plan::Expr;
use crate::plan::indexed::EntryKey;

/// Rare keys whose entries are counted, and how many entries of each.
const PROBED_KEYS: usize = 12;
const PROBED_ENTRIES: usize = 32;

#[derive(Debug)]
pub(crate) struct IndexSample {
    /// Ascending.
    entries: Vec<Entry>,
    /// Each of them stands for so many.
    pub(super) weight: f64,
    /// By a number of keys.
    per_key: Mutex<BTreeMap<usize, PerKey>>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    key: Box<[u8]>,
    /// Where each of its values ends, up to the first NULL.
    ends: Box<[usize]>,
}

/// How many entries share their first keys.
#[derive(Clone, Copy, Debug)]
pub(super) struct PerKey {
    /// Over all different keys.
    pub(super) mean: f64,
    /// For a key that another table refers to. Such keys are usually the popular ones, so this
    /// lies between the mean over all keys and the mean over all entries.
    pub(super) referred: f64,
}

impl IndexSample {
    fn of(
        table: &Relation,
        index: &Index,
        sample: &Sample,
        context: &mut Context,
    ) -> Result<Option<Self>> {
        let (keys, Some(indexed)) = (index.entry_keys(table), index.indexed(table)) else {
            return Ok(None);
        };
        let is_known = |expr: &Expr| {
            sample.has_columns(expr) && !expr.contains(|part, _| matches!(part, Expr::Program(_)))
        };
        if index.is_inverted()
            || !keys.iter().map(|key| &key.value).chain(&indexed.predicate).all(is_known)
        {
            return Ok(None);
        }
        let (predicate, mut entries) = (Expr::and(indexed.predicate.clone()), Vec::new());
        for row in &sample.rows {
            let entry = context.on_sample(|context| {
                let is_listed = is_true(&predicate, row, context)?;
                is_listed.then(|| Entry::of(table, index, &keys, row, context)).transpose()
            })?;
            let Some(entry) = entry else { return Ok(None) };
            entries.extend(entry);
        }
        entries.sort_unstable();
        let weight = sample.table_rows / sample.rows.len() as f64;
        Ok(Some(Self { entries, weight, per_key: Mutex::default() }))
    }

    /// How many of its own entries lie in spans that do not meet.
    pub(super) fn count(&self, spans: &[Span]) -> usize {
        let before = |end: &[u8]| self.entries.partition_point(|entry| *entry.key < *end);
        spans.iter().map(|span| before(&span.end).saturating_sub(before(&span.start))).sum()
    }

    /// How many entries of the index lie there. One sampled entry may be chance, and counts as
    /// none.
    pub(crate) fn entries_in(&self, spans: &[Span]) -> usize {
        (self.count(spans).saturating_sub(1) as f64 * self.weight) as usize
    }
}

impl Entry {
    fn of(
        table: &Relation,
        index: &Index,
        keys: &[EntryKey],
        row: &[Datum],
        context: &mut Context,
    ) -> Result<Self> {
        let (mut bytes, mut ends) = (storage_prefix(index.storage), Vec::new());
        for (position, key) in keys.iter().enumerate() {
            let owner = table.primary_key().filter(|_| position >= index.keys.len());
            let value = evaluate(&key.value, row, context)?;
            owner.unwrap_or(index).key_format.encode(
                &value,
                key.descending,
                key.nulls_first,
                &mut bytes,
            );
            if ends.len() == position && !value.is_null() {
                ends.push(bytes.len());
            }
        }
        Ok(Self { key: bytes.into(), ends: ends.into() })
    }
}

impl Planner<'_> {
    pub(super) fn sample_of_index(
        &mut self,
        table: &Arc<Relation>,
        position: usize,
    ) -> Result<Option<Arc<IndexSample>>> {
        let Some(sample) = self.sample_of(table)? else { return Ok(None) };
        let index = table.stored_index(position);
        let known = || sample.indexes.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = known().get(&index.storage) {
            return Ok(known.clone());
        }
        let new = IndexSample::of(table, index, &sample, self.context)?.map(Arc::new);
        // After a rollback, another index can get the same storage.
        if !self.context.transaction.catalog_is_changed {
            known().insert(index.storage, new.clone());
        }
        Ok(new)
    }

    /// How many entries of an index share their first `depth` keys. `None` if nothing tells.
    pub(super) fn rows_per_key(
        &mut self,
        table: &Arc<Relation>,
        index: usize,
        depth: usize,
    ) -> Result<Option<PerKey>> {
        if let Some(sample) = self.sample_of_index(table, index)?
            && let Some(known) = self.sampled_per_key(&sample, depth)?
        {
            return Ok(Some(known));
        }
        Ok(self
            .rows_per_key_at_ends(table, index, depth)?
            .map(|mean| PerKey { mean, referred: mean }))
    }

    /// The sample tells the sizes of the common keys. Some of the others are counted, since the
    /// sample cannot tell a key with one entry from a key with a hundred.
    fn sampled_per_key(&mut self, sample: &IndexSample, depth: usize) -> Result<Option<PerKey>> {
        let known = || sample.per_key.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = known().get(&depth) {
            return Ok(Some(*known));
        }
        let keys = sample.entries.iter().filter_map(|it| Some(&it.key[..*it.ends.get(depth - 1)?]));
        let keys: Vec<&[u8]> = keys.collect();
        if keys.is_empty() {
            return Ok(None);
        }
        let (mut distinct, mut squares, mut rare) = (0.0, 0.0, Vec::new());
        for group in keys.chunk_by(|one, next| one == next) {
            match group.len() >= COMMON_ROWS || sample.weight == 1.0 {
                true => {
                    (distinct, squares) =
                        (distinct + 1.0, squares + (group.len() as f64 * sample.weight).powi(2))
                }
                false => rare.extend_from_slice(group),
            }
        }
        let probed = rare.iter().step_by(rare.len().div_ceil(PROBED_KEYS).max(1));
        let weight = rare.len() as f64 * sample.weight / probed.len().max(1) as f64;
        for key in probed {
            let counted = self.entries_in(&Span::prefix(key), PROBED_ENTRIES)?;
            let entries = counted.clamp(1.0, COMMON_ROWS as f64 * sample.weight);
            (distinct, squares) = (distinct + weight / entries, squares + weight * entries);
        }
        let all = keys.len() as f64 * sample.weight;
        let per_key = PerKey { mean: all / distinct, referred: (squares / distinct).sqrt() };
        known().insert(depth, per_key);
        Ok(Some(per_key))
    }
}
