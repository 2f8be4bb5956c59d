//! Pledges: keep writers away from the rows of a transaction that SQL has prepared.
//!
//! A pledge is a row that names what the transaction has read and will write. Each group with some
//! of those keys has a copy under the same key. It is versioned as other rows are, so snapshots,
//! restores and repairs take it along, and a move copies it.
//!
//! ```text
//! commit x@1 pledge{writes x}     committed at 2
//! get x at=2                      the old value: readers ignore pledges
//! commit x@2 x=7                  refused: pledged
//! commit x=6 delete pledge        committed at 3
//! ```
//!
//! A commit that writes or deletes a pledge has *claims*: reads without a time, which lead it to
//! all groups that own pledged keys. One that deletes a pledge passes all pledges and reservations.
//!
//! Invariant: a group that owns a key of an unfinished transaction has its pledge. A group that
//! has given those keys away may keep it for longer. Not here: the values that the transaction will
//! write (`sql_transactions`), and the removal of such leftovers (`table_tasks`).

mod pledge;

pub use pledge::{PLEDGE_STORAGE, Pledge, PledgeName, is_pledge};

use crate::command::Outcome;
use crate::commit::{Read, Timestamp, Write};
use crate::key_layout::{self, NOW};
use crate::limits::MOVED_PLEDGES_MAX;
use crate::reader::{Direction, Reader};
use crate::row_machine::RowMachine;
use crate::span::Span;
use crate::version::Version;
use bytes::Bytes;
use clocks::GroupId;
use std::collections::BTreeMap;
use store::{DecodeError, StateView, StoreFailure};

/// The pledges of a group, as its newest rows have them.
#[derive(Debug, Default)]
pub(crate) struct Pledges(BTreeMap<PledgeName, Pledge>);

/// What a commit does to a pledge.
pub(crate) enum PledgeStep {
    Make(Pledge),
    End,
}

impl PledgeStep {
    pub(crate) fn of<'a>(
        mut writes: impl Iterator<Item = &'a Write>,
    ) -> Result<Option<PledgeStep>, DecodeError> {
        let step = |write: &Write| match &write.value {
            Some(value) => Pledge::decode(value.clone()).map(PledgeStep::Make),
            None => Ok(PledgeStep::End),
        };
        writes.find(|write| is_pledge(&write.key)).map(step).transpose()
    }
}

impl Read {
    /// In a commit that makes or ends a pledge, such a read is held but not checked.
    pub(crate) fn is_claim(&self) -> bool {
        self.since == Timestamp(0)
    }
}

impl Pledges {
    pub(crate) fn open(view: &StateView, names: &[PledgeName]) -> Result<Pledges, StoreFailure> {
        let read = |name: &PledgeName| {
            let now = key_layout::now(view.layout(), &name.key());
            let version = Version::found(&now, view.snapshot().get(&now)?).ok().flatten();
            let pledge = version.and_then(|version| Pledge::decode(version.value?).ok());
            Ok((*name, pledge.ok_or_else(|| view.corrupt("a pledge"))?))
        };
        names.iter().map(read).collect::<Result<_, _>>().map(Pledges)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (PledgeName, &Pledge)> {
        self.0.iter().map(|(name, pledge)| (*name, pledge))
    }

    /// Whether the transaction with this number has one.
    pub(crate) fn has_number(&self, number: u128) -> bool {
        self.0.keys().any(|name| name.number() == number)
    }
}

impl RowMachine {
    /// Must follow each change of a pledge's newest version.
    pub(crate) fn follow_pledge(&mut self, key: &[u8], value: Option<&Bytes>) {
        let Some(name) = PledgeName::of_key(key) else { return };
        // A copy, since the value may be a part of a large log entry.
        match value.and_then(|value| Pledge::decode(Bytes::copy_from_slice(value)).ok()) {
            Some(pledge) => self.pledges.0.insert(name, pledge),
            None => self.pledges.0.remove(&name),
        };
        self.main.pledges = Some(self.pledges.0.keys().copied().collect());
    }

    /// The refusal of a commit that would break a pledge.
    pub(crate) fn meets_pledge<'a>(
        &self,
        group: GroupId,
        step: Option<&PledgeStep>,
        writes: impl Iterator<Item = &'a Write> + Clone,
    ) -> Option<Outcome> {
        let made = match step {
            Some(PledgeStep::End) => return None,
            Some(PledgeStep::Make(made)) => Some(made),
            None => None,
        };
        let is_met = |(_, pledge): &(PledgeName, &Pledge)| {
            made.is_some_and(|made| made.meets(pledge))
                || writes.clone().any(|write| pledge.excludes(&write.key))
        };
        if let Some((name, _)) = self.pledges.iter().find(is_met) {
            return Some(Outcome::Pledged(group, name));
        }
        // A part that is not resolved may become a pledge. Its reads cover what it would name.
        let made = made?;
        let mut pending = self.held.writers_of(&PledgeName::all_keys());
        let met = pending.find(|held| held.reads.iter().any(|span| made.meets_claim(span)))?;
        Some(Outcome::Held(met.holder))
    }
}

impl Reader {
    /// Whether the group takes transactions on this row.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn owns(&self, key: &Bytes) -> Result<bool, StoreFailure> {
        Ok(self.shards()?.has(&Span::key(key)))
    }

    /// Whether the group has ever had a pledge.
    #[must_use]
    pub fn has_had_pledges(&self) -> bool {
        self.main.pledges.is_some()
    }

    /// Those that the group has now.
    #[must_use]
    pub fn pledge_names(&self) -> &[PledgeName] {
        self.main.pledges.as_deref().unwrap_or_default()
    }

    /// The same with their contents.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn pledges(&self) -> Result<impl Iterator<Item = (PledgeName, &Pledge)>, StoreFailure> {
        if let Some(pledges) = self.pledges.get() {
            return Ok(pledges.iter());
        }
        let pledges = Pledges::open(&self.view, self.pledge_names())?;
        Ok(self.pledges.get_or_init(|| pledges).iter())
    }

    /// The keys of the pledges that have to move with these rows: the current ones, and those that
    /// have ended after a timestamp. A restore or a repair can bring the latter back.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn pledges_on(&self, rows: &Span, after: Timestamp) -> Result<Vec<Bytes>, StoreFailure> {
        let names_rows = |version: &Version| {
            let pledge = version.value.clone().and_then(|value| Pledge::decode(value).ok());
            pledge.is_some_and(|pledge| pledge.claimed().iter().any(|span| span.meets(rows)))
        };
        let (mut keys, mut ended) = (Vec::new(), 0);
        // Their numbers begin with the time, so the limit leaves out the oldest of a database.
        for pair in self.newest_in(NOW, &PledgeName::all_keys(), Direction::Descending) {
            let (key, newest) = pair?;
            let has_ended = newest.value.is_none();
            if has_ended && (newest.at <= after || ended >= MOVED_PLEDGES_MAX) {
                continue;
            }
            if self.copy_row(key.clone())?.is_some_and(|row| row.versions.iter().any(names_rows)) {
                keys.push(key);
                ended += usize::from(has_ended);
            }
        }
        Ok(keys)
    }
}
