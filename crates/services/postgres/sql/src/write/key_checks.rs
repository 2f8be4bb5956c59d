//! Key checks: deferrable keys and exclusion constraints, checked after their rows are written.
//!
//! Their index entries may repeat. An entry begins with the keys that are compared by `=`, and only
//! rows of one such *group* can conflict. A check reads the group, and the commit depends on that
//! read. So of two transactions with conflicting rows, the second to commit fails at any node.
//!
//! If the only other key is a range with `&&`, the group is sorted by it. Sorted ranges overlap
//! only if two neighbours do, so a check reads just the entries before and after its own. With
//! other ranges or shapes, it searches their cells (`inverted::cells`).

use std::sync::Arc;

use bytes::Bytes;
use mutants::Threshold;
use sql_rows::Span;
use sql_rows::limits::STORAGE_BYTES;
use sql_syntax::parse_expression;
use sql_transactions::{Check, Direction};
use sql_types::value::data_type::DataType;
use sql_types::value::datum::{Datum, Row};
use sql_types::value::key_encoding::keeps_order;
use sql_types::value::range;

use super::entries::{IndexWriter, violation};
use super::event::Event;
use super::{Queued, TableWriter, named_columns};
use crate::bind::bind_over;
use crate::bind::definitions::typed_stored;
use crate::catalog::{Index, Relation, Structure, storage_prefix};
use crate::context::Context;
use crate::execute::evaluate::is_true;
use crate::execute::{row_key, spans_of_searches, stored_row};
use crate::outcome::{Fail, Result};
use crate::plan::Expr;

/// Entries of a group that one read fetches.
const CHUNK: usize = 64;

/// How a constraint compares the keys of two rows.
#[derive(Debug)]
pub(crate) struct Comparison {
    types: Vec<DataType>,
    /// Positions of the keys that make a group.
    equal: Vec<usize>,
    /// Position of the range that sorts a group.
    range: Option<usize>,
    /// For the keys that are not `equal`: over those of one row, then those of the other.
    conditions: Vec<Expr>,
}

#[derive(Debug)]
pub(super) struct CheckedKey {
    pub(super) table: u32,
    /// With all keys, also those that its entries lack.
    pub(super) writer: IndexWriter,
    comparison: Comparison,
    /// Positions of the keys that its entries have.
    stored: Vec<usize>,
}

/// An entry that was written, and may be gone by the time that it is checked.
#[derive(Clone, Debug)]
pub(super) struct KeyCheck {
    pub(super) key: Arc<CheckedKey>,
    group: Bytes,
    /// The entry without the place of its row, which may be another one in each attempt.
    keys: Bytes,
    entry: Bytes,
    locks_gap: bool,
}

/// A row of a group.
struct Member {
    key: Bytes,
    row: Row,
    values: Row,
}

impl Comparison {
    pub(crate) fn of(context: &mut Context, table: &Relation, index: &Index) -> Result<Self> {
        let (columns, mut types) = (named_columns(table), Vec::new());
        for key in &index.keys {
            types.push(match &key.expression {
                Some(text) => typed_stored(context, table, text)?.data_type,
                None => columns[key.column.unwrap_or(0)].1,
            });
        }
        let (equal, others): (Vec<_>, Vec<_>) =
            (0..types.len()).partition(|key| index.operator(*key) == "=");
        let both = types.iter().chain(&types).enumerate();
        let both: Vec<_> = both.map(|(position, kind)| (format!("k{position}"), *kind)).collect();
        let mut conditions = Vec::new();
        for &key in &others {
            let text = format!("k{key} {} k{}", index.operator(key), types.len() + key);
            conditions.push(bind_over(context, &parse_expression(&text)?, &both, DataType::BOOL)?);
        }
        let range = others.first().copied().filter(|key| {
            others.len() == 1
                && index.operator(*key) == "&&"
                && range::bound_type(types[*key].oid).is_some_and(keeps_order)
        });
        Ok(Self { types, equal, range, conditions })
    }

    /// Positions of the keys that a check needs in the entries, in their order there.
    pub(crate) fn stored_keys(&self) -> Vec<usize> {
        self.equal.iter().copied().chain(self.range).collect()
    }

    /// For the keys of two rows of one group.
    fn conflicts(&self, one: &[Datum], other: &[Datum], context: &mut Context) -> Result<bool> {
        let both = [one, other].concat();
        for condition in &self.conditions {
            if !is_true(condition, &both, context)? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

impl CheckedKey {
    /// Also leaves each writer with the keys that its entries have.
    pub(super) fn all(
        context: &mut Context,
        table: &Relation,
        writers: &mut [IndexWriter],
    ) -> Result<Vec<Arc<Self>>> {
        let mut all = Vec::new();
        for own in writers.iter_mut().filter(|writer| writer.index.rule.is_some()) {
            let (writer, comparison) = (own.clone(), Comparison::of(context, table, &own.index)?);
            let stored = match own.index.structure {
                Some(Structure::Exclusion) => comparison.stored_keys(),
                _ => (0..own.keys.len()).collect(),
            };
            own.keys = stored.iter().map(|key| writer.keys[*key].clone()).collect();
            // While REINDEX builds a copy, the original enforces the constraint.
            if !own.index.building {
                all.push(Arc::new(Self { table: table.oid, writer, comparison, stored }));
            }
        }
        Ok(all)
    }

    /// `None` if the row can conflict with no other.
    fn check_of(
        self: &Arc<Self>,
        row: &[Datum],
        place: &[u8],
        context: &mut Context,
    ) -> Result<Option<KeyCheck>> {
        let IndexWriter { index, keys, .. } = &self.writer;
        if self.writer.leaves_out(row, context)? {
            return Ok(None);
        }
        let values = self.writer.values(row, context)?;
        if values.iter().any(Datum::is_null) && !index.nulls_not_distinct {
            return Ok(None);
        }
        let (mut entry, mut group_bytes) = (storage_prefix(index.storage), STORAGE_BYTES);
        for &key in &self.stored {
            let (_, descending, nulls_first) = keys[key];
            index.key_format.encode(&values[key], descending, nulls_first, &mut entry);
            if self.comparison.equal.contains(&key) {
                group_bytes = entry.len();
            }
        }
        entry.extend_from_slice(place);
        let entry = Bytes::from(entry);
        Ok(Some(KeyCheck::new(self, entry.slice(..group_bytes), entry, place)))
    }

    fn member(
        &self,
        table: &Relation,
        place: &[u8],
        check: Check,
        context: &mut Context,
    ) -> Result<Member> {
        // A change of any key changes an entry that has them all.
        let check = if self.stored.len() == self.writer.keys.len() { Check::Never } else { check };
        let key = row_key(table, place);
        let stored = context.get(&key, check)?.unwrap_or_default();
        let row = stored_row(table, &key, &stored, context)?;
        Ok(Member { key, values: self.writer.values(&row, context)?, row })
    }
}

impl KeyCheck {
    fn new(key: &Arc<CheckedKey>, group: Bytes, entry: Bytes, place: &[u8]) -> Self {
        let keys = entry.slice(..entry.len().saturating_sub(place.len()));
        Self { key: key.clone(), group, keys, entry, locks_gap: true }
    }

    /// Others may change the rows beside its own before the commit, unless they then conflict.
    pub(super) fn enforce(&self, context: &mut Context) -> Result<()> {
        let again = Self { locks_gap: false, ..self.clone() };
        let holds = move |context: &mut Context| match again.run(Check::AtCommit, context) {
            Err(Fail::Error(error)) if error.code.0.starts_with("23") => Ok(false),
            checked => checked.map(|()| true),
        };
        context.with_recheck(|context| self.run(Check::AtCommit, context), holds)
    }

    fn run(&self, check: Check, context: &mut Context) -> Result<()> {
        let (key, catalog) = (&self.key, context.catalog()?);
        let Some(table) = catalog.relation(key.table) else { return Ok(()) };
        // An index that was built again has been checked for all rows.
        let is_same = |index: &&Index| index.storage == key.writer.index.storage;
        let Some(index) = table.indexes.iter().find(is_same) else { return Ok(()) };
        let Some(place) = context.get(&self.entry, Check::Never)? else {
            // The row may have stood between two that overlap when those were checked.
            return match self.neighbour(Direction::Ascending, check, context)? {
                Some((entry, place)) => {
                    let next = Self::new(key, self.group.clone(), entry, &place);
                    Self { locks_gap: self.locks_gap, ..next }.run(check, context)
                }
                None => Ok(()),
            };
        };
        let own = key.member(table, &place, Check::Never, context)?;
        let Some(other) = self.conflicting_row(table, &own.values, check, context)? else {
            return Ok(());
        };
        if self.locks_gap && check == Check::AtCommit {
            context.locker().await_change(&other.key)?;
        }
        let types = &key.comparison.types;
        Err(violation(table, index, types, [&own.values, &other.values], context).into())
    }

    /// Another row of the group that conflicts with these keys.
    fn conflicting_row(
        &self,
        table: &Relation,
        values: &[Datum],
        check: Check,
        context: &mut Context,
    ) -> Result<Option<Member>> {
        let among = |entries: &[sql_transactions::Row], context: &mut Context| -> Result<_> {
            let own_place = &self.entry[self.keys.len()..];
            for (_, place) in entries.iter().filter(|(_, place)| place != own_place) {
                let other = self.key.member(table, place, check, context)?;
                if self.key.comparison.conflicts(values, &other.values, context)? {
                    return Ok(Some(other));
                }
            }
            Ok(None)
        };
        let before = self.neighbour(Direction::Descending, check, context)?;
        if self.locks_gap && check == Check::AtCommit && !table.is_temporary() {
            // Writers wait for each other, and so get the constraint's own error.
            let gap = before.as_ref().map_or(&self.group, |(entry, _)| entry);
            context.locker().lock_new_key(&sql_transactions::LockName::GapBehind(gap).key())?;
        }
        if self.key.comparison.range.is_some() {
            let after = self.neighbour(Direction::Ascending, check, context)?;
            return among(&before.into_iter().chain(after).collect::<Vec<_>>(), context);
        }
        let chunk = Threshold::ScanChunk.of(CHUNK);
        for mut rest in self.candidates(table, values, context)? {
            loop {
                let entries = context.scan(&rest, Direction::Ascending, chunk, check)?;
                match (among(&entries, context)?, entries.get(chunk - 1)) {
                    (None, Some((last, _))) => rest.start = Span::key(last).end,
                    (None, None) => break,
                    (found, _) => return Ok(found),
                }
            }
        }
        Ok(None)
    }

    /// The entries of all rows that can conflict with these keys.
    fn candidates(
        &self,
        table: &Relation,
        values: &[Datum],
        context: &mut Context,
    ) -> Result<Vec<Span>> {
        let (index, group) = (&self.key.writer.index, vec![Span::prefix(&self.group)]);
        let is_own = |copy: &&Index| copy.copy_of == Some(index.storage) && copy.has_cells();
        let Some(cells) = table.collated_copies.iter().find(is_own) else { return Ok(group) };
        let serves =
            |key: &usize| cells.key_kind(*key).is_some_and(|it| it.serves(index.operator(*key)));
        let keys: Vec<usize> = (0..values.len()).filter(serves).collect();
        if !keys.contains(&cells.first_area()) {
            return Ok(group);
        }
        let searches = Vec::from_iter(
            keys.iter().map(|key| (*key, index.operator(*key), values[*key].clone())),
        );
        Ok(spans_of_searches(cells, &searches, context)?.unwrap_or(group))
    }

    /// The next entry, if a range sorts the group. Those with the same range count as later ones.
    fn neighbour(
        &self,
        direction: Direction,
        check: Check,
        context: &mut Context,
    ) -> Result<Option<sql_transactions::Row>> {
        if self.key.comparison.range.is_none() {
            return Ok(None);
        }
        let group = Span::prefix(&self.group);
        let (span, limit) = match direction {
            Direction::Ascending => (Span { start: self.keys.clone(), ..group }, 2),
            Direction::Descending => (Span { end: self.keys.clone(), ..group }, 1),
        };
        let entries = context.scan(&span, direction, limit, check)?;
        Ok(entries.into_iter().find(|(entry, _)| *entry != self.entry))
    }
}

impl TableWriter {
    /// `old` is what lay under the same key before.
    pub(super) fn queue_key_checks(
        &self,
        key: &Bytes,
        row: &[Datum],
        old: Option<&[Datum]>,
        context: &mut Context,
    ) -> Result<()> {
        for checked in &self.checked_keys {
            if !old.is_some_and(|old| checked.writer.is_unchanged(old, row))
                && let Some(check) = checked.check_of(row, &key[STORAGE_BYTES..], context)?
            {
                context.statement.after.queue.push(Event::Key(check));
                context.spill_queues()?;
            }
        }
        Ok(())
    }

    /// Checks a row in a new index, which no other transaction knows.
    pub(crate) fn prove_key(
        &self,
        index: u32,
        key: &Bytes,
        row: &[Datum],
        context: &mut Context,
    ) -> Result<()> {
        for checked in self.checked_keys.iter().filter(|one| one.writer.index.oid == index) {
            if let Some(check) = checked.check_of(row, &key[STORAGE_BYTES..], context)? {
                check.run(Check::Never, context)?;
            }
        }
        Ok(())
    }

    /// See [`Self::find_conflict`].
    pub(super) fn find_checked_conflict(
        &self,
        row: &[Datum],
        indexes: &[u32],
        context: &mut Context,
    ) -> Result<Option<(Bytes, Row)>> {
        for checked in &self.checked_keys {
            if (indexes.is_empty() || indexes.contains(&checked.writer.index.oid))
                && let Some(check) = checked.check_of(row, &[], context)?
            {
                let values = checked.writer.values(row, context)?;
                if let Some(other) =
                    check.conflicting_row(&self.table, &values, Check::AtCommit, context)?
                {
                    context.transaction()?.depend_on_row(&other.key);
                    return Ok(Some((other.key, other.row)));
                }
            }
        }
        Ok(None)
    }
}

impl Queued for KeyCheck {
    fn bytes(&self) -> usize {
        self.group.len() + self.entry.len()
    }

    fn is_like(&self, other: &Self) -> bool {
        self.key.writer.index.storage == other.key.writer.index.storage
    }

    fn encode(&self, out: &mut Vec<u8>) {
        self.group.encode(out);
        self.keys.encode(out);
        self.entry.encode(out);
    }

    fn decode(&self, bytes: &mut &[u8]) -> Result<Self> {
        let (group, keys) = (self.group.decode(bytes)?, self.keys.decode(bytes)?);
        Ok(Self { key: self.key.clone(), group, keys, entry: self.entry.decode(bytes)?, ..*self })
    }
}
