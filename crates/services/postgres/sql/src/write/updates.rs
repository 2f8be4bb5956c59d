//! Updates: changed rows are written in passes over a queue, so there may be any number of them.
//!
//! All old entries go before new ones come, so that rows can exchange their values. Checks and
//! conditions can call functions that write: none runs while a row lacks entries.

use bytes::{Buf, BufMut, Bytes};
use sql_replication::Action;
use sql_transactions::{Check, Phase};
use sql_types::error::state;
use sql_types::value::datum::Row;

use super::{Queue, Queued, TableWriter, next_version};
use crate::catalog::TriggerEvent;
use crate::changefeeds::{RowChange, capture};
use crate::context::Context;
use crate::outcome::{Fail, Result};
use crate::plan::RowCheck;

/// A row before and after.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    pub(crate) key: Bytes,
    pub(crate) old: Row,
    pub(crate) new: Row,
    /// What the statement has joined to the row. It passes through unchanged.
    pub(crate) joined: Row,
    /// That of the new row, if it is needed before the row is written, or afterwards.
    pub(crate) version: Option<u32>,
    pub(super) is_xmin_returned: bool,
    /// The row was deleted from its partition, and is to be inserted into another one.
    pub(super) leaves: bool,
}

impl Change {
    pub(crate) fn new(key: Bytes, old: Row, new: Row) -> Self {
        let joined = Row::new();
        Self { key, old, new, joined, version: None, is_xmin_returned: false, leaves: false }
    }

    /// Must come before the write, if [`TableWriter::xmin_after`] is to follow it.
    pub(crate) fn return_xmin(&mut self, context: &mut Context) -> Result<()> {
        (self.version, self.is_xmin_returned) = (next_version(&self.key, context)?, true);
        Ok(())
    }
}

impl Queued for Change {
    fn bytes(&self) -> usize {
        self.key.len() + self.old.bytes() + self.new.bytes() + self.joined.bytes()
    }

    fn is_like(&self, other: &Self) -> bool {
        (self.leaves, self.is_xmin_returned) == (other.leaves, other.is_xmin_returned)
    }

    fn encode(&self, out: &mut Vec<u8>) {
        self.key.encode(out);
        [&self.old, &self.new, &self.joined].into_iter().for_each(|row| row.encode(out));
        // No version is 0.
        out.put_u32(self.version.unwrap_or(0));
    }

    fn decode(&self, bytes: &mut &[u8]) -> Result<Self> {
        Ok(Self {
            key: self.key.decode(bytes)?,
            old: self.old.decode(bytes)?,
            new: self.new.decode(bytes)?,
            joined: self.joined.decode(bytes)?,
            version: Some(bytes.get_u32()).filter(|version| *version != 0),
            is_xmin_returned: self.is_xmin_returned,
            leaves: self.leaves,
        })
    }
}

/// A pass over changes that stay in their tables.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pass {
    ClearOld,
    WriteNew,
    /// AFTER triggers and the conditions of views.
    Follow,
}

/// Writes rows one after the other, so that functions see what became of the rows before. Rows can
/// exchange unique values, though not in that way: then all are written at once.
pub(crate) fn in_turn<Given: Queued, Written: Default>(
    rows: Queue<Given>,
    context: &mut Context,
    mut write: impl FnMut(Queue<Given>, &mut Written, &mut Context) -> Result<()>,
) -> Result<Written> {
    let (before, mut written) = (context.mark(), Written::default());
    let one_by_one = rows.items(0).enumerate().try_for_each(|(number, row)| {
        context.report(Phase::Writing, number);
        write(Queue::of(row?.into_owned()), &mut written, context)
    });
    match one_by_one {
        Err(Fail::Error(error)) if error.code == state::UNIQUE_VIOLATION && rows.len() > 1 => {
            context.go_back_to(&before);
            written = Written::default();
            write(rows, &mut written, context)?;
        }
        other => other?,
    }
    Ok(written)
}

/// The changes that `step` does not leave out, as it returns them.
fn map(
    changes: Queue<Change>,
    context: &mut Context,
    mut step: impl FnMut(Change, &mut Context) -> Result<Option<Change>>,
) -> Result<Queue<Change>> {
    let mut mapped = Queue::default();
    for change in changes.into_items() {
        context.charge(1)?;
        if let Some(change) = step(change?, context)? {
            mapped.add(change, context)?;
        }
    }
    Ok(mapped)
}

impl TableWriter {
    /// Writes changed rows. `set` are the columns that the statement names. Returns those that no
    /// trigger has left out, as they were stored.
    pub(crate) fn update(
        &self,
        changes: Queue<Change>,
        set: &[usize],
        checks: &[RowCheck],
        context: &mut Context,
    ) -> Result<Queue<Change>> {
        match self.children.is_empty() {
            true => self.update_own(changes, set, checks, context),
            false => self.update_with_children(changes, set, checks, context),
        }
    }

    /// As [`Self::update`], for rows that lie in no child.
    pub(super) fn update_own(
        &self,
        changes: Queue<Change>,
        set: &[usize],
        checks: &[RowCheck],
        context: &mut Context,
    ) -> Result<Queue<Change>> {
        if changes.len() < 2 || !self.precede_updates() {
            return self.update_at_once(changes, set, checks, context);
        }
        // The triggers of a row see what became of the rows before it.
        in_turn(changes, context, |changes, written: &mut Queue<Change>, context| {
            written.append(self.update_at_once(changes, set, checks, context)?, context)
        })
    }

    /// Returns the new row as it was stored; `None` if a trigger leaves it out.
    pub(crate) fn update_one(
        &self,
        change: Change,
        set: &[usize],
        checks: &[RowCheck],
        context: &mut Context,
    ) -> Result<Option<Row>> {
        let written = self.update(Queue::of(change), set, checks, context)?.into_items().next();
        Ok(written.transpose()?.map(|change| change.new))
    }

    fn update_at_once(
        &self,
        mut changes: Queue<Change>,
        set: &[usize],
        checks: &[RowCheck],
        context: &mut Context,
    ) -> Result<Queue<Change>> {
        if self.precede_updates() {
            changes = map(changes, context, |one, context| self.before_update(one, set, context))?;
        }
        let mut some_leave = false;
        let changes = map(changes, context, |change, context| {
            let settled = self.settled(change, context)?;
            let mut staying = settled.iter().filter(|change| !change.leaves);
            staying.try_for_each(|change| super::check_policies(checks, &change.new, context))?;
            some_leave |= settled.as_ref().is_some_and(|change| change.leaves);
            Ok(settled)
        })?;
        let follows = self.parts.is_some() || self.triggers.is_some() || !self.views.is_empty();
        let passes = [Pass::ClearOld, Pass::WriteNew].into_iter();
        for pass in passes.chain(follows.then_some(Pass::Follow)) {
            for (number, change) in changes.items(0).enumerate() {
                let change = change?;
                context.charge(1)?;
                context.report(Phase::Writing, number);
                self.prefetch_pass(pass, &changes, number, context);
                if !change.leaves {
                    self.pass(pass, &change, set, context)?;
                }
            }
        }
        let Some(parts) = self.parts.as_ref().filter(|_| some_leave || self.has_triggers()) else {
            return Ok(changes);
        };
        map(changes, context, |mut change, context| {
            if change.leaves {
                let Some(new) = parts.prepared(change.new, context)? else { return Ok(None) };
                super::check_policies(checks, &new, context)?;
                change.new = parts.insert_prepared(new, change.version, context)?;
            }
            self.capture(TriggerEvent::Update, Some(&change.old), Some(&change.new), context)?;
            Ok(Some(change))
        })
    }

    /// Whether triggers fire for single rows before they are changed.
    fn precede_updates(&self) -> bool {
        match &self.parts {
            Some(parts) => parts.precede_updates,
            None => self.triggers.as_ref().is_some_and(|all| all.precede(TriggerEvent::Update)),
        }
    }

    pub(super) fn before_update(
        &self,
        mut change: Change,
        set: &[usize],
        context: &mut Context,
    ) -> Result<Option<Change>> {
        if let Some(parts) = &self.parts {
            return parts.before_update(change, set, context);
        }
        let Some(triggers) = self.triggers.as_ref().filter(|_| self.precede_updates()) else {
            return Ok(Some(change));
        };
        let (event, old) = (TriggerEvent::Update, Some(&change.old));
        let Some(new) = triggers.before_row(event, old, Some(change.new), set, context)? else {
            return Ok(None);
        };
        change.new = new;
        Ok(Some(change))
    }

    /// Completes and checks the new row, or deletes the old one if it leaves its partition.
    pub(super) fn settled(
        &self,
        mut change: Change,
        context: &mut Context,
    ) -> Result<Option<Change>> {
        if let Some(parts) = &self.parts {
            return parts.settled(change, context);
        }
        match self.complete(&mut change.new, &change.old, context) {
            Err(Fail::Error(error)) if self.read.is_some() && error.code.0.starts_with("23") => {
                // The error shows the whole row.
                self.read_rest(&change.key, &mut change.new, context)?;
                self.complete(&mut change.new, &change.old, context)?;
                return Err(Fail::Error(error));
            }
            completed => completed?,
        }
        if change.version.is_none() && self.moves(&change.old, &change.new) {
            // The old row is gone by the time that the new one is written.
            change.version = next_version(&change.key, context)?;
        }
        Ok(Some(change))
    }

    pub(super) fn pass(
        &self,
        pass: Pass,
        change: &Change,
        set: &[usize],
        context: &mut Context,
    ) -> Result<()> {
        if let Some(parts) = &self.parts {
            return parts.pass(pass, change, set, context);
        }
        match pass {
            Pass::ClearOld | Pass::WriteNew if self.is_view() => Ok(()),
            Pass::ClearOld => self.clear_old(change, context),
            Pass::WriteNew => self.write_new(change, context),
            Pass::Follow => {
                if let Some(triggers) = self.triggers.as_ref().filter(|_| !self.is_view()) {
                    let (old, new) = (Some(&change.old), Some(&change.new));
                    triggers.after_row(TriggerEvent::Update, old, new, set, context)?;
                }
                self.check_views(&change.new, context)
            }
        }
    }

    /// Removes what a changed row no longer has: entries, and its place if its key changes. A row
    /// that stays is written here, where its stored form is at hand.
    fn clear_old(&self, change: &Change, context: &mut Context) -> Result<()> {
        let stored = self.take_row("updated", &change.key, &change.old, context)?;
        let moves = self.moves(&change.old, &change.new);
        if moves {
            self.delete_row(&change.key, &stored, context)?;
            self.remove_witness(&change.key, context)?;
        }
        if self.changes_record_key(change, context)? {
            capture::record(context, &self.table, &change.key, RowChange::Delete(&change.old))?;
        }
        self.publish_update(change, context)?;
        self.remove_entries(&change.key, &change.old, Some(&change.new), moves, context)?;
        if moves { Ok(()) } else { self.replace_row(change, &stored, context) }
    }

    /// A subscriber checks each row at once. So if another row of the statement still has one of
    /// the new unique keys, this one is deleted now, and inserted after all have left their keys.
    fn publish_update(&self, change: &Change, context: &mut Context) -> Result<()> {
        let (Some(published), Change { old, new, .. }) = (&self.published, change) else {
            return Ok(());
        };
        if !published.sends(Action::Update) {
            return Ok(());
        }
        let (mut key, mut is_taken) = (change.key.clone(), false);
        for writer in self.indexes.iter().filter(|it| it.index.unique && !it.is_unchanged(old, new))
        {
            let Some(entry) = writer.entry(new, &[], context)?.filter(|it| it.unique) else {
                continue;
            };
            if writer.entry(old, &[], context)?.is_none_or(|own| own.key != entry.key) {
                is_taken = is_taken || context.get(&entry.key, Check::Never)?.is_some();
                key = if writer.index.primary { entry.key } else { key };
            }
        }
        if is_taken {
            context.transaction.late_inserts.insert(key);
            return published.add(context, Action::UpdateAsDelete, Some(old), None);
        }
        context.transaction.late_inserts.remove(&key);
        published.record(context, RowChange::Update { old, new })
    }

    /// Whether changefeeds see a deletion and a new row. All deletions come first, or a tombstone
    /// would erase the row that has taken over its key.
    fn changes_record_key(&self, change: &Change, context: &Context) -> Result<bool> {
        let Change { old, new, .. } = change;
        Ok(!self.table.changefeeds.is_empty()
            && (self.moves(old, new) || capture::has_other_key(context, &self.table, old, new)?))
    }

    /// Writes the entries of a changed row, and the row itself if its key changes.
    fn write_new(&self, change: &Change, context: &mut Context) -> Result<()> {
        let mut key = change.key.clone();
        let moves = self.moves(&change.old, &change.new);
        if moves {
            context.transaction.has_moved_rows = true;
            key = self.new_key(&change.new, context)?;
            self.write_witness(&key, context)?;
            context.note_written(&key)?;
        }
        if let Some(published) = &self.published
            && context.transaction.late_inserts.remove(&key)
        {
            published.add(context, Action::UpdateAsInsert, None, Some(&change.new))?;
        }
        self.write_changed_entries(&key, change, context)?;
        let kept = (key == change.key).then_some(&change.old[..]);
        self.queue_key_checks(&key, &change.new, kept, context)?;
        let captured = match self.changes_record_key(change, context)? {
            true => RowChange::Create(&change.new),
            false => RowChange::Update { old: &change.old, new: &change.new },
        };
        capture::record(context, &self.table, &key, captured)?;
        if moves {
            self.put_row(key, &change.new, change.version, context)?;
        }
        context.tally.of(self.table.oid).updated += 1;
        self.queue_references(&change.new, Some(&change.old), context)?;
        self.queue_referring(&change.old, Some(&change.new), context)
    }
}
