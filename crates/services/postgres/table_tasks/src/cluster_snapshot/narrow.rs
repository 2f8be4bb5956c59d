//! Narrow: a snapshot of a spread database that has only the clock of one group.
//!
//! After that group's read barrier, its clock covers all its commits that were acknowledged or
//! seen, except for prepared parts: another group may have committed those at any later timestamp.
//! So the snapshot reads no other group, and waits for no part. Its statement restarts instead, in
//! the one group that it has asked for, or in a wide snapshot.
//!
//! Invariant: until it is replaced, a narrow snapshot returns only rows that are current.

use super::ClusterSnapshot;
use crate::limits::LONG_SCAN_ROWS;
use crate::lock;
use clocks::GroupId;
use mutants::{Bug, planted};
use sql_rows::{Reader, Span, Timestamp, is_shared};
use sql_transactions::{Route, Routes, SnapshotScope, Unready};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};

/// The groups whose rows a snapshot of a spread database was asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Touched {
    None,
    One(GroupId),
    /// Also rows that no narrow snapshot can serve now.
    Several,
}

#[derive(Default)]
pub(super) struct Reads {
    /// A group, [`NONE`] or [`SEVERAL`].
    touched: AtomicU32,
    /// Parts were prepared at its beginning, so only its first reader finds them.
    needs_first_reader: bool,
    is_replaced: AtomicBool,
}

/// No group of tables has these numbers.
const NONE: u32 = 0;
const SEVERAL: u32 = u32::MAX;

impl ClusterSnapshot {
    pub(crate) fn with_scope(self, scope: SnapshotScope, needs_first_reader: bool) -> Self {
        ClusterSnapshot { scope, narrow: Reads { needs_first_reader, ..Reads::default() }, ..self }
    }

    /// [`Touched::None`] unless it is narrow or wide.
    #[must_use]
    pub fn touched(&self) -> Touched {
        match self.narrow.touched.load(Relaxed) {
            NONE => Touched::None,
            SEVERAL => Touched::Several,
            group => Touched::One(GroupId(group)),
        }
    }

    /// Its transaction has a newer snapshot. This one now serves any row as of its own timestamp,
    /// for checks that compare the two.
    pub fn note_replaced(&self) {
        self.narrow.is_replaced.store(true, Relaxed);
    }

    #[must_use]
    pub fn is_narrow(&self) -> bool {
        self.narrow_group().is_some()
    }

    /// The only group that it may read.
    fn narrow_group(&self) -> Option<GroupId> {
        let SnapshotScope::Group(group) = self.scope else { return None };
        (!self.narrow.is_replaced.load(Relaxed)).then_some(GroupId(group))
    }

    fn is_of_spread_database(&self) -> bool {
        matches!(self.scope, SnapshotScope::Group(_) | SnapshotScope::Database)
    }

    /// Must come before each read of a row.
    pub(super) fn touch(&self, key: &[u8], route: Route) -> Result<(), Unready> {
        if !self.is_of_spread_database() || is_shared(key) {
            return Ok(());
        }
        let Route::In(group) = route else { return self.touch_several() };
        let is_only = [NONE, group.0].contains(&self.narrow.touched.load(Relaxed));
        self.narrow.touched.store(if is_only { group.0 } else { SEVERAL }, Relaxed);
        match self.narrow_group() {
            Some(own) if own != group && !planted(Bug::NarrowReadsTwoGroups) => Err(self.leave()),
            _ => Ok(()),
        }
    }

    /// Must come before a scan. A long one will come to its next ranges, so their groups are
    /// advanced together.
    pub(super) fn touch_all(&self, pieces: &[(Span, Route)], limit: usize) -> Result<(), Unready> {
        if pieces.len() < 2 || limit < LONG_SCAN_ROWS || !self.is_of_spread_database() {
            return Ok(());
        }
        self.touch_several()?;
        let groups = pieces.iter().map(|(_, Route::In(group) | Route::MovingTo(group))| *group);
        lock(&self.announced).expect(groups);
        Ok(())
    }

    /// For a row whose last change is compared with the timestamp. `None` stands for any rows.
    pub(super) fn check_reach(&self, key: Option<&[u8]>) -> Result<(), Unready> {
        match (self.home.as_ref().filter(|_| self.narrow_group().is_some()), key) {
            (None, _) => Ok(()),
            (Some((_, routes)), Some(key)) => self.touch(key, routes.of(key)),
            (Some(_), None) => self.touch_several(),
        }
    }

    /// Must come before a wait for a part that is prepared in this group.
    pub(super) fn check_wait(&self, group: GroupId) -> Result<(), Unready> {
        match self.narrow_group() == Some(group) && !planted(Bug::NarrowKeepsTimestamp) {
            true => self.touch_several(),
            false => Ok(()),
        }
    }

    pub(super) fn check_reopening(&self) -> Result<(), Unready> {
        match self.narrow.needs_first_reader && !planted(Bug::NarrowKeepsTimestamp) {
            true => self.touch_several(),
            false => Ok(()),
        }
    }

    /// Must follow each reopening. Rows that have arrived since may have acknowledged changes from
    /// before the snapshot's beginning, with later timestamps.
    pub(super) fn check_routes(&self, routes: &Arc<Routes>) -> Result<(), Unready> {
        let first = self.home.as_ref().filter(|_| self.is_narrow());
        match first.is_some_and(|(_, first)| !Arc::ptr_eq(first, routes)) {
            true => self.touch_several(),
            false => Ok(()),
        }
    }

    fn touch_several(&self) -> Result<(), Unready> {
        self.narrow.touched.store(SEVERAL, Relaxed);
        match self.narrow_group().is_some() && !planted(Bug::NarrowReadsTwoGroups) {
            true => Err(self.leave()),
            false => Ok(()),
        }
    }

    fn leave(&self) -> Unready {
        self.has_left_home.store(true, Relaxed);
        Unready::TooNarrow
    }

    /// The timestamp at which a planted bug reads a row.
    pub(super) fn planted_moment(&self, key: &[u8], reader: &Reader) -> Option<Timestamp> {
        let at = match self.scope {
            SnapshotScope::Database if planted(Bug::WideSnapshotNotAdvanced) => reader.clock(),
            SnapshotScope::Group(_) if planted(Bug::NarrowReadsTwoGroups) => reader.clock(),
            SnapshotScope::Group(_) if planted(Bug::NarrowIgnoresPrepared) => {
                let earliest = reader.held().ok()?.into_iter().map(|(_, at)| at).min()?;
                Timestamp(earliest.0 - 1)
            }
            _ => return None,
        };
        (!is_shared(key)).then_some(at.min(self.moment.timestamp))
    }
}
