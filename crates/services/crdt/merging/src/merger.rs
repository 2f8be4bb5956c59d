//! Merger: changes the keys of this member, and merges the changes of the others.
//!
//! The host calls it on one thread. It gathers changes in a batch, which the host syncs
//! ([`Merger::finish`]) and then makes visible ([`Merger::publish`]).

use crate::change::{Change, ElementChange, Entry};
use crate::comparison::{Comparison, Decided};
use crate::element_state::{ElementState, Item, Reset, Sum};
use crate::key_layout::{self, LAYOUT, META_STATE};
use crate::key_writes::Removal;
use crate::limits::{
    CLOCK_KEPT_MS, COMPARED_AT_ONCE, ENTRY_BYTES_MAX, LOG_BYTES_MAX, STAMPS_AHEAD_MS,
};
use crate::quorum_views::Expiries;
use crate::reader::{Keys, read_element};
use crate::records::{Origins, Past, StateRecord, SyncedBatch, read_origins, vector_of};
use bytes::Bytes;
use clocks::{HybridClock, HybridTimestamp, Monotonic, NodeId, WallTime};
use crdt_leaderless::{Dot, Origin, Step, Vector};
use mutants::{Bug, planted};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use store::{Engine, EngineSnapshot, Overlay, StoreFailure};

pub(crate) type Checked<T> = Result<T, StoreFailure>;

/// One start of a member.
#[derive(Clone, Copy, Debug)]
pub struct Start {
    pub member: NodeId,
    /// A random number that no start had before, and not 0. It stays unused after a `resumption`.
    pub origin: Origin,
    /// Whether the member was there when the first database was declared. Others need a copy first.
    pub is_founder: bool,
}

pub struct Merger {
    engine: Arc<dyn Engine>,
    /// `None` between batches, since a snapshot keeps deleted data on the disk.
    overlay: Option<Overlay>,
    pub(crate) start: Start,
    /// The last own change that the disk had at the start, until a resumption is decided.
    pub(crate) resumable: Option<Dot>,
    pub(crate) record: StateRecord,
    /// The record as the last batch holds it.
    written: Option<StateRecord>,
    pub(crate) origins: Origins,
    /// The origins whose records change with this batch.
    pub(crate) touched: BTreeSet<Origin>,
    /// The log keeps so many bytes for members that are away.
    pub log_bytes_max: u64,
    /// What the archive has, if there is one. The log keeps the rest as for a member that is away.
    pub archived: Option<Vector>,
    /// Own elements that are compared at once with those of another member.
    pub compared_at_once: usize,
    /// What is merged, the current batch included.
    pub(crate) seen: Vector,
    /// The entry that is being written.
    open: Option<Entry>,
    open_bytes: usize,
    now: WallTime,
    /// See [`Merger::begin_after_all`].
    follows_all: bool,
    /// How many removed changes have not arrived yet.
    pub(crate) ahead: usize,
    /// What unfinished comparisons have decided, by number.
    pub(crate) decided: BTreeMap<u64, Decided>,
    pub(crate) comparisons: BTreeMap<NodeId, Comparison>,
    /// Whether more keys are to be removed whose deadlines have passed.
    pub(crate) has_expired: bool,
    /// No deadline comes before this place in their order. What has been removed there would slow
    /// down each look at it.
    pub(crate) due_from: Bytes,
    /// Expired keys that are removed in steps.
    pub(crate) expiring: BTreeMap<Bytes, Removal>,
    /// Where housekeeping goes on looking for reset sums.
    pub(crate) settled_after: Bytes,
    pub(crate) expiries: Expiries,
    /// Ended sums. Empty but for a planted bug.
    pub(crate) carried: BTreeMap<Bytes, Sum>,
}

impl Merger {
    /// Opens what the engine holds, after the host has replayed its journal. `now` is the clock
    /// that measures deadlines from now on.
    ///
    /// # Errors
    /// If the engine fails or its records cannot be read.
    pub fn open(engine: Arc<dyn Engine>, mut start: Start, now: Monotonic) -> Checked<Merger> {
        let snapshot = engine.snapshot();
        let written = StateRecord::read(&*snapshot)?;
        let new =
            StateRecord { first: 1, next: 1, is_ready: start.is_founder, ..Default::default() };
        let mut record = written.unwrap_or(new);
        // No member of a new cluster has more, though this one may still have copied in an old one.
        record.is_ready |= start.is_founder;
        record.clock.start(now);
        let origins = read_origins(&*snapshot)?;
        if planted(Bug::ReuseOrigin) {
            let own = origins.iter().find(|(_, past)| past.member == start.member);
            start.origin = own.map_or(start.origin, |(origin, _)| *origin);
        }
        let (ahead, decided) = crate::comparison::read_memory(&*snapshot)?;
        drop(snapshot);
        if written.is_some() {
            // Readers must not measure by the clock of an earlier start. It needs no sync: without
            // this record, the next start reads the same time.
            engine.write(record.batch())?;
        }
        let mut merger = Merger {
            engine,
            resumable: None,
            overlay: None,
            start,
            record,
            written,
            seen: vector_of(&origins),
            expiries: Expiries::among(vector_of(&origins)),
            origins,
            log_bytes_max: LOG_BYTES_MAX,
            archived: None,
            compared_at_once: COMPARED_AT_ONCE,
            touched: BTreeSet::new(),
            open: None,
            open_bytes: 0,
            now: WallTime::default(),
            follows_all: false,
            ahead,
            decided,
            comparisons: BTreeMap::new(),
            has_expired: false,
            due_from: Bytes::new(),
            expiring: BTreeMap::new(),
            settled_after: Bytes::new(),
            carried: BTreeMap::new(),
        };
        merger.resumable = merger.last_own_change();
        Ok(merger)
    }

    /// What is merged here, whether it is synced or not. Between batches, all of it is.
    #[must_use]
    pub fn seen(&self) -> &Vector {
        &self.seen
    }

    /// Whether this member has a copy.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.record.is_ready
    }

    pub(crate) fn overlay(&mut self) -> &mut Overlay {
        let engine = &self.engine;
        self.overlay.get_or_insert_with(|| Overlay::new(engine.snapshot()))
    }

    /// The keys, with the changes of the current batch.
    pub fn keys(&mut self) -> Keys<'_> {
        Keys::new(self.overlay())
    }

    /// Tells this member's steady clock the time.
    pub fn pass_time(&mut self, now: Monotonic) {
        self.record.clock.pass(now);
    }

    /// The time by which this member measures deadlines.
    #[must_use]
    pub fn time_ms(&self) -> u64 {
        self.record.clock.read_ms
    }

    pub(crate) fn date(&self) -> WallTime {
        self.now
    }

    /// Begins changes that stay together, up to [`ENTRY_BYTES_MAX`]. `now` is this member's clock.
    pub fn begin(&mut self, now: WallTime) {
        (self.now, self.follows_all) = (now, false);
    }

    /// As [`Merger::begin`], with a later stamp than all that are known, however wrong their clocks
    /// were. Quorum views need that order.
    pub fn begin_after_all(&mut self, now: WallTime) {
        (self.now, self.follows_all) = (now, true);
    }

    /// Stamps only decide between concurrent changes: a change names those that it has seen. So a
    /// stamp from a clock that was far ahead need not be passed on.
    fn next_stamp(&self) -> HybridTimestamp {
        let known = self.record.stamp;
        let is_near = known.wall.0 <= self.now.0.saturating_add(STAMPS_AHEAD_MS);
        let latest = if is_near || self.follows_all { known } else { HybridTimestamp::default() };
        HybridClock::new(latest, Duration::MAX).issue(self.now, None).0
    }

    /// Ends what [`Merger::begin`] began. Returns the last change, if there is any.
    pub fn end(&mut self) -> Option<Dot> {
        let entry = self.open.take()?;
        self.open_bytes = 0;
        let last =
            Dot { number: entry.first.number + entry.changes.len() as u64 - 1, ..entry.first };
        self.append(entry.encode());
        Some(last)
    }

    /// Names everything that this member sees of an element. The own sum ends at once, and the next
    /// increment begins a new one.
    pub(crate) fn removal(&self, name: &Bytes, state: &ElementState) -> ElementChange {
        let own = self.start.origin;
        let others = state.sums.iter().filter(|(origin, sum)| **origin != own && !sum.is_settled());
        let reset = |(origin, sum): (&Origin, &Sum)| Reset {
            origin: *origin,
            life: sum.life,
            number: sum.last.0,
            total: sum.last.1,
        };
        ElementChange {
            name: name.clone(),
            drops: state.items.keys().copied().collect(),
            resets: others.map(reset).collect(),
            ends: state.sums.get(&own).map(|sum| sum.life),
            ..ElementChange::default()
        }
    }

    /// Ends the own sum of an element that another member has reset.
    pub(crate) fn end_sum(&mut self, name: Bytes, life: u64) -> Checked<()> {
        self.write(ElementChange { name, ends: Some(life), ..ElementChange::default() })
    }

    pub(crate) fn write(&mut self, change: ElementChange) -> Checked<()> {
        let change = Change::Element(change);
        if self.open_bytes + change.weight() > ENTRY_BYTES_MAX {
            self.end();
        }
        if self.open.is_none() && self.seen.of(self.start.origin) == 0 {
            self.end_origins()?;
        }
        self.write_on(change)
    }

    /// The earlier origins of this member that no change has ended. An older disk may not know all
    /// of them at first.
    pub(crate) fn unended(&self) -> impl Iterator<Item = Origin> + '_ {
        let is_unended = |(origin, past): &(&Origin, &Past)| {
            past.member == self.start.member
                && past.ended_by.is_none()
                && **origin != self.start.origin
        };
        self.origins.iter().filter(is_unended).map(|(origin, _)| *origin)
    }

    pub(crate) fn has_unended_origins(&self) -> bool {
        self.unended().next().is_some()
    }

    pub(crate) fn end_origins(&mut self) -> Checked<()> {
        let ended = self.unended().collect();
        self.write_on(Change::Begin { member: self.start.member, ended })
    }

    fn write_on(&mut self, change: Change) -> Checked<()> {
        let mut entry = match self.open.take() {
            Some(entry) => entry,
            None => {
                let (origin, stamp) = (self.start.origin, self.next_stamp());
                let first = Dot { origin, number: self.seen.of(origin) + 1 };
                Entry { first, stamp, changes: Vec::new() }
            }
        };
        let number = entry.first.number + entry.changes.len() as u64;
        self.apply(Dot { number, ..entry.first }, entry.stamp, &change)?;
        self.open_bytes += change.weight();
        entry.changes.push(change);
        self.open = Some(entry);
        Ok(())
    }

    /// Goes on with what takes long: comparisons, and the removal of expired keys. Returns whether
    /// something is left to do.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn go_on(&mut self) -> Checked<bool> {
        if self.has_expired {
            self.expire()?;
        }
        Ok(self.compare_on()? || self.has_expired)
    }

    /// Takes what another member has answered. Returns false if it is of no use, so that the other
    /// member has to be read again.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn take(&mut self, member: NodeId, step: Step) -> Checked<bool> {
        match step {
            Step::Nothing => Ok(true),
            Step::Merge { entries, has } => {
                for entry in entries {
                    if !self.merge(entry)? {
                        return Ok(false);
                    }
                }
                if !self.record.is_ready && self.seen.covers(&has) {
                    self.record.is_ready = true;
                }
                Ok(true)
            }
            Step::Compare { after, has, memory, records, has_more } => {
                self.compare(member, &after, (&has, memory), records, has_more)
            }
        }
    }

    /// Merges an entry of another member. Returns false if it cannot be the next one of its origin.
    pub(crate) fn merge(&mut self, bytes: Bytes) -> Checked<bool> {
        let Ok(entry) = Entry::decode(bytes.clone()) else { return Ok(false) };
        let Dot { origin, number } = entry.first;
        let next = self.seen.of(origin) + 1;
        if number < next {
            // Another member has sent it before.
            return Ok(true);
        }
        if number > next || origin == self.start.origin {
            return Ok(false);
        }
        for (change, number) in entry.changes.iter().zip(number..) {
            self.apply(Dot { origin, number }, entry.stamp, change)?;
        }
        self.append(bytes);
        Ok(true)
    }

    fn apply(&mut self, dot: Dot, stamp: HybridTimestamp, change: &Change) -> Checked<()> {
        match change {
            Change::Begin { member, ended } => {
                self.origins.entry(dot.origin).or_default().member = *member;
                for ended in ended {
                    self.origins.entry(*ended).or_default().ended_by = Some(dot);
                    self.touched.insert(*ended);
                }
            }
            Change::Element(change) => self.change_element(dot, stamp, change)?,
        }
        self.record.stamp = self.record.stamp.max(stamp);
        self.seen.advance(dot);
        self.origins.entry(dot.origin).or_default().number = dot.number;
        self.touched.insert(dot.origin);
        Ok(())
    }

    fn change_element(
        &mut self,
        dot: Dot,
        stamp: HybridTimestamp,
        change: &ElementChange,
    ) -> Checked<()> {
        let name = &change.name;
        self.expiries.note(dot, change);
        let old = read_element(self.overlay(), name)?;
        let mut new = old.clone();
        if (change.value.is_some() || change.marks) && !self.is_removed(name, dot)? {
            let stamp = change.since.unwrap_or(stamp);
            new.items.insert(dot, Item { stamp, value: change.value.clone() });
        }
        for dropped in &change.drops {
            new.items.remove(dropped);
            self.remember(name, *dropped)?;
        }
        if let Some((life, total)) = change.sum {
            let sum = Sum { life, last: (dot.number, total), reset: (0, 0) };
            self.put_sum(&mut new, name, dot.origin, sum);
        }
        for reset in &change.resets {
            self.put_sum(&mut new, name, reset.origin, reset.sum());
        }
        let own = new.sums.get(&dot.origin);
        if change.ends.is_some_and(|life| own.is_some_and(|own| own.life <= life)) {
            new.sums.remove(&dot.origin);
        }
        if planted(Bug::ContinueSum)
            && dot.origin == self.start.origin
            && let Some(ended) = old.sums.get(&dot.origin)
        {
            self.carried.insert(name.clone(), Sum { reset: (0, 0), ..*ended });
        }
        self.put_state(name, &old, &new)
    }

    /// A sum that is not here, though its changes are merged or decided, was ended by its owner.
    pub(crate) fn put_sum(&self, state: &mut ElementState, name: &Bytes, origin: Origin, sum: Sum) {
        let dot = Dot { origin, number: sum.last.0 };
        let is_known = self.seen.has(dot) || self.is_decided(name, dot);
        if state.sums.contains_key(&origin) || !is_known {
            state.join_sum(origin, sum);
        }
    }

    /// Remembers the removal of a change that has not arrived yet.
    pub(crate) fn remember(&mut self, name: &Bytes, dot: Dot) -> Checked<()> {
        let key = key_layout::ahead(dot, name);
        let is_ahead = !self.seen.has(dot) && !planted(Bug::ForgetAhead);
        if is_ahead && self.overlay().get(&key)?.is_none() {
            self.overlay().put(key, Bytes::new());
            self.ahead += 1;
        }
        Ok(())
    }

    /// Whether a removal or a comparison has already decided what this change left in an element.
    pub(crate) fn is_removed(&mut self, name: &Bytes, dot: Dot) -> Checked<bool> {
        if self.is_decided(name, dot) {
            return Ok(true);
        }
        Ok(self.ahead > 0 && self.overlay().get(&key_layout::ahead(dot, name))?.is_some())
    }

    pub(crate) fn is_decided(&self, name: &Bytes, dot: Dot) -> bool {
        self.decided.values().any(|decided| decided.covers(name, dot))
    }

    pub(crate) fn put_state(
        &mut self,
        name: &Bytes,
        old: &ElementState,
        new: &ElementState,
    ) -> Checked<()> {
        if old == new {
            return Ok(());
        }
        let key = key_layout::element(name);
        let overlay = self.overlay();
        match new.is_empty() {
            true => overlay.delete(key),
            false => overlay.put(key, new.encode()),
        }
        if old.has_leftover() != new.has_leftover() {
            let settled = key_layout::settled(name);
            match new.has_leftover() {
                true => overlay.put(settled, Bytes::new()),
                false => overlay.delete(settled),
            }
        }
        self.derive(name, old, new)
    }

    /// Ends the batch. The host has to sync it, if there is one, and then to publish it.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn finish(&mut self) -> Checked<Option<SyncedBatch>> {
        self.end();
        self.forget_what_arrived()?;
        for origin in std::mem::take(&mut self.touched) {
            let past = self.origins.get(&origin).copied().unwrap_or_default();
            self.overlay().put(key_layout::origin(origin), past.encode());
        }
        let mut batch = self.overlay.take().map(Overlay::into_batch).unwrap_or_default();
        let is_written = self.written.is_some_and(|written| {
            let is_recent = self.time_ms() < written.clock.read_ms + CLOCK_KEPT_MS;
            is_recent && StateRecord { clock: self.record.clock, ..written } == self.record
        });
        if batch.changes.is_empty() && is_written {
            return Ok(None);
        }
        self.record.version += 1;
        self.written = Some(self.record);
        batch.put(LAYOUT.meta(META_STATE), self.record.encode());
        Ok(Some(SyncedBatch { version: self.record.version, batch }))
    }

    /// Shows a batch to readers and other members, now that it is synced.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn publish(&mut self, batch: SyncedBatch) -> Checked<()> {
        Ok(self.engine.write(batch.batch)?)
    }

    /// Counts what is published. It grows with each batch.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.record.version
    }
}
