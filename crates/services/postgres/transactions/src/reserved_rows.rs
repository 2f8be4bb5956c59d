//! Reserved Rows: let a large transaction end although others change rows all the time.
//!
//! A transaction that was refused for a change runs again. One that takes long is refused each
//! time if others change its rows meanwhile. So after [`REFUSALS`] in a row, it reserves what it
//! has read (`sql_rows`, reservations) and runs once more. Others wait before they write there.
//!
//! A transaction that meets the reservation of another one first gives these rows back. So none
//! waits for each other.
//!
//! A transaction that has locked tables reserves their rows at once, and keeps them until it ends.
//! Both kinds have one number, since a commit carries only one.

use std::collections::{BTreeMap, BTreeSet};

use clocks::GroupId;
use sql_rows::limits::RESERVED_SPANS_MAX;
use sql_rows::{Command, Commit, Parts, Read, ShardCommand, Span, Timestamp, is_shared};

use crate::read_set::ReadSet;
use crate::{Route, Routes};

/// Refusals in a row after which a transaction reserves its rows.
const REFUSALS: u32 = 2;
/// Most spans that a transaction reserves. They are coarser than what it has read.
const SPANS_MAX: usize = 64;
/// Most spans for locked tables. Beyond that, neighbours are joined with what lies between them.
const TABLE_SPANS_MAX: usize = RESERVED_SPANS_MAX - SPANS_MAX;

pub struct ReservedRows {
    transaction: u128,
    refusals: u32,
    /// What refused attempts have read, and whether it is to be reserved now.
    spans: Vec<Span>,
    wants_spans: bool,
    /// The rows of locked tables.
    tables: Vec<Span>,
    /// Groups that may have a reservation.
    asked: BTreeSet<GroupId>,
    /// Counts the changes of what is wanted.
    version: u64,
}

/// What has the groups reserve the wanted rows, and no others.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ReservationRequests {
    pub commands: Vec<(GroupId, Command)>,
    /// Some of the rows are on their way to this group, and are left out.
    pub moving: Option<GroupId>,
}

impl ReservedRows {
    /// `transaction` is a number that no other one uses.
    #[must_use]
    pub fn new(transaction: u128) -> ReservedRows {
        ReservedRows {
            transaction,
            refusals: 0,
            spans: Vec::new(),
            wants_spans: false,
            tables: Vec::new(),
            asked: BTreeSet::new(),
            version: 0,
        }
    }

    /// Under this number the parts of a large transaction are logged, so that the groups know its
    /// commit.
    #[must_use]
    pub fn transaction(&self) -> u128 {
        self.transaction
    }

    /// Notes what an attempt had read that was refused for a change.
    pub fn on_refusal(&mut self, reads: &[Read]) {
        self.refusals += 1;
        // Few transactions change definitions, and all groups would have to reserve them.
        let own = reads.iter().filter(|read| !read.span.is_empty() && !is_shared(&read.span.start));
        let mut all = ReadSet::default();
        let spans = own.map(|read| &read.span).chain(&self.spans);
        spans.for_each(|span| all.note(span.clone(), Timestamp::default()));
        self.spans = all.into_spans(SPANS_MAX);
    }

    /// Whether groups may have a reservation.
    #[must_use]
    pub fn are_reserved(&self) -> bool {
        !self.asked.is_empty()
    }

    /// Whether nothing is reserved, and nothing is to be.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.asked.is_empty() && self.tables.is_empty() && !self.wants_spans
    }

    /// Call it before an attempt reads. Returns whether that is to reserve what it will read.
    pub fn begin_attempt(&mut self) -> bool {
        self.wants_spans = self.refusals >= REFUSALS;
        self.version += u64::from(self.wants_spans);
        self.wants_spans
    }

    /// Wants no more than the locked tables. Returns whether that is less than before.
    pub fn give_back(&mut self) -> bool {
        self.version += u64::from(self.wants_spans);
        std::mem::take(&mut self.wants_spans)
    }

    /// Further attempts reserve nothing until they are refused again.
    pub fn forget_refusals(&mut self) {
        self.refusals = 0;
    }

    /// Sets the rows of the locked tables, and returns those before.
    pub fn set_tables(&mut self, mut tables: Vec<Span>) -> Vec<Span> {
        tables.sort_unstable();
        while tables.len() > TABLE_SPANS_MAX {
            let gap = |at: &usize| {
                storage_of(&tables[*at].start).abs_diff(storage_of(&tables[at - 1].end))
            };
            // Sequences share a storage, and their holder takes numbers from those between them.
            let shares =
                |at: &usize| storage_of(&tables[*at].start) == storage_of(&tables[at - 1].start);
            let nearest = (1..tables.len()).min_by_key(|at| (shares(at), gap(at)));
            let nearest = nearest.expect("there are several");
            let end = tables.remove(nearest).end;
            tables[nearest - 1].end = end.max(tables[nearest - 1].end.clone());
        }
        self.version += 1;
        std::mem::replace(&mut self.tables, tables)
    }

    /// Changes whenever other rows are wanted.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.version
    }

    /// What to send after a change, and again and again as a sign of life.
    pub fn requests(&mut self, routes: &Routes) -> ReservationRequests {
        let wanted = self.tables.iter().chain(self.spans.iter().filter(|_| self.wants_spans));
        let (mut spans, mut moving) = (BTreeMap::<GroupId, Vec<Span>>::new(), None);
        for (span, route) in wanted.flat_map(|span| routes.cut(span)) {
            match route {
                Route::In(group) => spans.entry(group).or_default().push(span),
                Route::MovingTo(group) => moving = Some(group),
            }
        }
        self.asked.retain(|group| !spans.contains_key(group));
        let mut commands = self.releases();
        self.asked.extend(spans.keys());
        let transaction = self.transaction;
        let reserve =
            |(group, spans)| (group, Command::Shard(ShardCommand::Reserve { transaction, spans }));
        commands.extend(spans.into_iter().map(reserve));
        ReservationRequests { commands, moving }
    }

    /// These groups may have got a request after a later one.
    pub fn on_outdated(&mut self, groups: impl IntoIterator<Item = GroupId>) {
        self.asked.extend(groups);
    }

    /// Whether some of these rows are wanted.
    #[must_use]
    pub fn wants_any(&self, rows: &[Span]) -> bool {
        let mut wanted = self.tables.iter().chain(self.spans.iter().filter(|_| self.wants_spans));
        wanted.any(|own| rows.iter().any(|other| own.meets(other)))
    }

    /// Marks a commit as this transaction's, unless its parts do so.
    pub fn claim(&self, commit: &mut Commit) {
        let parts = Parts { transaction: self.transaction, count: 0 };
        commit.parts.get_or_insert(parts);
    }

    /// Ends all reservations, once the transaction has ended.
    pub fn releases(&mut self) -> Vec<(GroupId, Command)> {
        let release = ShardCommand::Release { transaction: self.transaction, renewed: None };
        let release = |group| (group, Command::Shard(release.clone()));
        std::mem::take(&mut self.asked).into_iter().map(release).collect()
    }
}

/// The number of the storage that a key lies in.
pub(crate) fn storage_of(key: &[u8]) -> u32 {
    if let Some(storage) = key.first_chunk() {
        return u32::from_be_bytes(*storage);
    }
    let mut bytes = [0; 4];
    bytes.iter_mut().zip(key).for_each(|(byte, own)| *byte = *own);
    u32::from_be_bytes(bytes)
}
