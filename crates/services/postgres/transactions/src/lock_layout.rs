//! Lock Layout: which keeper has which locks of a database.
//!
//! The *main keeper* is the leader of the database's home. In a spread database, the leader of each
//! other group keeps the locks of the rows in that group. Locks of tables and advisory locks stay
//! with the main keeper, which delegates the shared ones to all members. A set of rows is locked at
//! each keeper whose ranges it meets.
//!
//! The ranges are stored in a shared row, which follows the rows after they have moved. Invariant:
//! that row changes only together with the epoch of the database's home, so all members of one
//! epoch ask the same keeper for a lock.

use crate::{DatabaseRows, Home, LockName, Route, Routes, RowSnapshot, Unready};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::GroupId;
use sql_rows::is_table_row;
use std::collections::BTreeMap;
use std::ops::Bound;
use store::DecodeError;
use store::codec::{get_bytes, get_flags, get_u8, get_u32, put_bytes};

/// The stored ranges end after so many bytes. Further rows have their locks at the main keeper.
const RANGE_BYTES_MAX: usize = 512 << 10;

/// Names a keeper of locks: the leader of `group` keeps those of `database`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LockSite {
    /// [`LockSite::COMMON`] stands for all databases that have no home.
    pub database: u32,
    pub group: GroupId,
    /// See [`Home::epoch`].
    pub epoch: u32,
    pub role: KeeperRole,
}

/// Which locks of its database a keeper has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeeperRole {
    Only,
    /// All that no other keeper has.
    Main,
    /// Those of the rows in its group.
    Rows,
}

/// Names a keeper in any epoch: its database, and its group unless it is the main one.
pub type SiteId = (u32, Option<GroupId>);

/// The keepers of one database in one epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockLayout {
    pub main: LockSite,
    pub ranges: LockRanges,
}

/// By the first key of each range: its group, or `None` for the main keeper.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LockRanges(BTreeMap<Bytes, Option<GroupId>>);

const ROLES: [KeeperRole; 3] = [KeeperRole::Only, KeeperRole::Main, KeeperRole::Rows];

impl LockSite {
    pub const COMMON: u32 = 0;
    /// The first byte of a call about the locks of one database.
    pub const KIND: u8 = 66;

    /// The keeper for the databases that have no home.
    #[must_use]
    pub fn common(first: GroupId) -> LockSite {
        LockSite { database: LockSite::COMMON, group: first, epoch: 0, role: KeeperRole::Only }
    }

    #[must_use]
    pub fn is_common(self) -> bool {
        self.database == LockSite::COMMON
    }

    #[must_use]
    pub fn id(self) -> SiteId {
        (self.database, (self.role == KeeperRole::Rows).then_some(self.group))
    }

    /// Addresses an encoded call to this keeper, or from it. A member cannot answer a keeper
    /// without its layout, so the keeper's first call brings that.
    #[must_use]
    pub fn wrap(self, layout: Option<&LockLayout>, call: Bytes) -> Bytes {
        if self.is_common() {
            return call;
        }
        let mut out = BytesMut::with_capacity(15 + call.len());
        out.put_u8(LockSite::KIND);
        [self.database, self.group.0, self.epoch].into_iter().for_each(|it| out.put_u32(it));
        out.put_u8(self.role as u8);
        out.put_u8(layout.is_some().into());
        if let Some(LockLayout { main, ranges }) = layout {
            out.put_u32(main.group.0);
            put_bytes(&mut out, &ranges.encode());
        }
        out.put_slice(&call);
        out.freeze()
    }

    /// Takes the site from the front of a call, and its layout if the call tells that. `None`: the
    /// call concerns the common keeper.
    ///
    /// # Errors
    /// The call is damaged.
    pub fn unwrap(call: &mut Bytes) -> Result<Option<(LockSite, Option<LockLayout>)>, DecodeError> {
        if call.first() != Some(&LockSite::KIND) {
            return Ok(None);
        }
        get_u8(call)?;
        let (database, group, epoch) = (get_u32(call)?, GroupId(get_u32(call)?), get_u32(call)?);
        let role = ROLES.get(usize::from(get_u8(call)?)).filter(|_| database != LockSite::COMMON);
        let role = *role.ok_or(DecodeError("a call names no keeper"))?;
        let layout = match get_flags(call, 1)? {
            0 => (role == KeeperRole::Only).then(|| (group, LockRanges::default())),
            _ => Some((GroupId(get_u32(call)?), LockRanges::decode(get_bytes(call)?)?)),
        };
        let layout = layout.map(|(home, ranges)| LockLayout::new(database, (home, epoch), ranges));
        Ok(Some((LockSite { database, group, epoch, role }, layout)))
    }
}

impl LockLayout {
    #[must_use]
    pub fn new(database: u32, (group, epoch): (GroupId, u32), ranges: LockRanges) -> LockLayout {
        let role = if ranges.is_empty() { KeeperRole::Only } else { KeeperRole::Main };
        LockLayout { main: LockSite { database, group, epoch, role }, ranges }
    }

    /// The keeper in this group, or the main one.
    #[must_use]
    pub fn site(&self, group: Option<GroupId>) -> LockSite {
        group.map_or(self.main, |group| LockSite { group, role: KeeperRole::Rows, ..self.main })
    }

    /// Whether this keeper belongs to the layout's epoch.
    #[must_use]
    pub fn has(&self, site: LockSite) -> bool {
        self.site(site.id().1) == site
    }
}

impl LockRanges {
    /// Where the rows of a database are that lie outside its home.
    #[must_use]
    pub fn of(rows: &DatabaseRows, routes: &Routes, home: GroupId) -> LockRanges {
        let spans = rows.spans().into_iter().filter(|span| is_table_row(&span.start));
        let (mut ranges, mut bytes) = (BTreeMap::new(), 0);
        for (piece, Route::In(group) | Route::MovingTo(group)) in
            spans.flat_map(|span| routes.cut(&span))
        {
            if group != home && bytes < RANGE_BYTES_MAX {
                bytes += 16 + piece.start.len() + piece.end.len();
                ranges.extend([(piece.start, Some(group)), (piece.end, None)]);
            }
        }
        LockRanges(ranges)
    }

    /// The key of the row that stores them. There is none if they are empty.
    #[must_use]
    pub fn key(database: u32) -> Bytes {
        Home::neighbour_key(2, database)
    }

    /// # Errors
    /// The row cannot be read now, or is damaged.
    pub fn read(snapshot: &dyn RowSnapshot, database: u32) -> Result<LockRanges, Unready> {
        let damaged = |_| Unready::Failed("the ranges of a database's locks are damaged".into());
        let stored = snapshot.get(&LockRanges::key(database))?;
        LockRanges::decode(stored.unwrap_or_default()).map_err(damaged)
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether this group has a range.
    #[must_use]
    pub fn has(&self, group: GroupId) -> bool {
        self.0.values().any(|own| *own == Some(group))
    }

    /// The keepers of a lock, in the order of its rows. One may come several times.
    pub fn keepers<'a>(&'a self, lock: &'a [u8]) -> impl Iterator<Item = Option<GroupId>> + 'a {
        let (first, last): (&[u8], &[u8]) = match (!self.is_empty()).then(|| LockName::of(lock)) {
            Some(LockName::Row(row) | LockName::KeysOf(row) | LockName::GapBehind(row)) => {
                (row, row)
            }
            Some(LockName::Rows(set)) => (set.first, set.last),
            _ => (&[], &[]),
        };
        let up_to_first = self.0.range::<[u8], _>((Bound::Unbounded, Bound::Included(first)));
        let own = up_to_first.into_iter().next_back().and_then(|(_, group)| *group);
        let rest = (Bound::Excluded(first), Bound::Included(last));
        let later = (first < last).then(|| self.0.range::<[u8], _>(rest));
        [own].into_iter().chain(later.into_iter().flatten().map(|(_, group)| *group))
    }

    /// Whether the keeper in this group, or the main one, has a part in the lock.
    #[must_use]
    pub fn is_kept_by(&self, lock: &[u8], group: Option<GroupId>) -> bool {
        self.keepers(lock).any(|keeper| keeper == group)
    }

    /// No group of tables has the number zero.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        for (start, group) in &self.0 {
            put_bytes(&mut out, start);
            out.put_u32(group.map_or(0, |group| group.0));
        }
        out.freeze()
    }

    fn decode(mut stored: Bytes) -> Result<LockRanges, DecodeError> {
        let (input, mut ranges) = (&mut stored, BTreeMap::new());
        while !input.is_empty() {
            let (start, group) = (get_bytes(input)?, get_u32(input)?);
            ranges.insert(start, (group != 0).then_some(GroupId(group)));
        }
        Ok(LockRanges(ranges))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{RowParts, RowSet};

    const SECOND: Option<GroupId> = Some(GroupId(17));
    const THIRD: Option<GroupId> = Some(GroupId(18));

    fn row(number: u8) -> Bytes {
        vec![0, 0, 0, 20, number].into()
    }

    fn ranges() -> LockRanges {
        LockRanges([(row(3), SECOND), (row(5), THIRD), (row(7), None)].into())
    }

    fn keepers(lock: LockName<'_>) -> Vec<Option<GroupId>> {
        ranges().keepers(&lock.key()).collect()
    }

    #[test]
    fn the_locks_of_a_row_lie_with_it_and_those_of_its_table_at_the_main_keeper() {
        for (number, keeper) in [(2, None), (3, SECOND), (4, SECOND), (5, THIRD), (7, None)] {
            let row = row(number);
            for name in [LockName::Row(&row), LockName::KeysOf(&row), LockName::GapBehind(&row)] {
                assert_eq!(keepers(name), [keeper]);
            }
        }
        for name in [LockName::Writers(20), LockName::Table(20), LockName::Advisory(b"x")] {
            assert_eq!(keepers(name), [None]);
        }
    }

    #[test]
    fn a_set_is_locked_at_each_keeper_that_it_meets() {
        let (first, last) = (row(2), row(5));
        let set = RowSet { parts: RowParts::Row, first: &first, last: &last, hashes: &[] };
        assert_eq!(keepers(LockName::Rows(set)), [None, SECOND, THIRD]);
    }

    #[test]
    fn a_call_carries_its_site_and_layout() {
        let layout = LockLayout::new(5, (GroupId(16), 3), ranges());
        let site = layout.site(THIRD);
        for sent in [Some(&layout), None] {
            let mut call = site.wrap(sent, Bytes::from_static(b"rest"));
            assert_eq!(LockSite::unwrap(&mut call), Ok(Some((site, sent.cloned()))));
            assert_eq!(call, "rest");
        }
    }
}
