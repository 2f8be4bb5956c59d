//! What quorum views need of the keys (`crdt_leaderless`, quorum calls).
//!
//! A deletion through such a view leaves a mark, which competes with values like a value. Without
//! it, the deletion of the newest value would show an older one again that another member has
//! written at the same time.

use crate::change::ElementChange;
use crate::element_state::{Item, Sum};
use crate::key_layout::{Element, Kind, element_name};
use crate::limits::REMOVED_AT_ONCE;
use crate::merger::Merger;
use crate::reader::read_element;
use bytes::Bytes;
use clocks::NodeId;
use crdt_leaderless::{Dot, Origin, Vector};
use std::collections::{BTreeMap, BTreeSet};
use store::StoreFailure;

/// The changes by which keys may have expired. They leave nothing in the keys, and a view must not
/// show an expiry that only this member has.
pub(crate) struct Expiries {
    /// Those that have removed a deadline, by the databases.
    removals: BTreeMap<u8, Vector>,
    /// What came before this start, or by a comparison.
    pub(crate) unread: Vector,
}

impl Expiries {
    pub(crate) fn among(unread: Vector) -> Expiries {
        Expiries { removals: BTreeMap::new(), unread }
    }

    pub(crate) fn note(&mut self, dot: Dot, change: &ElementChange) {
        let only_removes = change.value.is_none() && !change.drops.is_empty();
        if only_removes && Element::of(&change.name).is_some_and(|it| it.kind == Kind::Deadline) {
            self.removals.entry(change.name[0]).or_default().advance(dot);
        }
    }

    fn of(&self, database: u8) -> Vector {
        let removals = self.removals.get(&database).into_iter().flat_map(Vector::dots);
        removals.chain(self.unread.dots()).collect()
    }
}

impl Merger {
    /// Merges under another list of members from now on. It is published with the batch, so an
    /// answer under the new list tells everything that was merged under the old one.
    pub fn adopt_list(&mut self, list: u64) {
        self.record.list = list;
    }

    /// Whether no comparison has changed some keys and not yet others.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.decided.is_empty()
    }

    /// The changes that made a key what it is, or absent. A client may see it once a quorum has
    /// them. See `KeyWrite::key` for the name of the key.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn changes_of(&mut self, key: &[u8]) -> Result<Vector, StoreFailure> {
        let state = read_element(self.overlay(), &element_name(key, Kind::Text, b""))?;
        let deadline = read_element(self.overlay(), &element_name(key, Kind::Deadline, b""))?;
        if state.is_empty() {
            // Otherwise it is no string, or only a part of its removal is here.
            let is_gone = deadline.is_empty() && self.keys().find(key)?.is_none();
            return Ok(if is_gone { self.expiries.of(key[0]) } else { self.seen.clone() });
        }
        let last = |(origin, sum): (&Origin, &Sum)| Dot { origin: *origin, number: sum.last.0 };
        let items = state.items.keys().chain(deadline.items.keys()).copied();
        Ok(items.chain(state.sums.iter().map(last)).collect())
    }

    /// Removes a key now if its deadline has passed, and not with the next housekeeping.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn remove_if_expired(&mut self, key: &Bytes) -> Result<(), StoreFailure> {
        let ends_ms = self.keys().find(key)?.and_then(|found| found.ends_ms);
        if ends_ms.is_some_and(|ends_ms| ends_ms <= self.time_ms()) {
            // Housekeeping removes the rest of a large key.
            self.remove_expired(key, &mut { REMOVED_AT_ONCE })?;
        }
        Ok(())
    }

    /// Ends the marks of an element that all members have, with the values that they have outlived.
    /// One member does this for all.
    pub(crate) fn end_marks(
        &mut self,
        name: &Bytes,
        members: &BTreeSet<NodeId>,
        others: Option<&[&Vector]>,
    ) -> Result<(), StoreFailure> {
        let is_first = members.first() == Some(&self.start.member);
        let Some(others) = others.filter(|_| is_first) else { return Ok(()) };
        if !others.iter().all(|other| self.seen.covers(other)) {
            return Ok(());
        }
        let state = read_element(self.overlay(), name)?;
        let marks = state.items.iter().filter(|(dot, item)| {
            let is_everywhere = self.seen.has(**dot) && others.iter().all(|other| other.has(**dot));
            item.value.is_none() && is_everywhere
        });
        let Some(last) = marks.map(|(dot, item)| (item.stamp, *dot)).max() else { return Ok(()) };
        let is_outlived = |(dot, item): &(&Dot, &Item)| (item.stamp, **dot) <= last;
        let drops = state.items.iter().filter(is_outlived).map(|(dot, _)| *dot).collect();
        self.write(ElementChange { name: name.clone(), drops, ..ElementChange::default() })
    }
}
