//! Routes: which group has which rows.
//!
//! They follow from the groups' own tables of shards: the first group has all rows that did not
//! move away, and where they went is noted there. A member may have old tables. Then a group
//! refuses the transaction, and the member looks again.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use clocks::GroupId;
use sql_rows::{Commit, Place, Read, ShardTable, Span, Staged, Write, is_shared};

/// Where a row is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    In(GroupId),
    /// It is about to arrive there.
    MovingTo(GroupId),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Routes {
    /// All groups with rows, the first one first.
    groups: Vec<GroupId>,
    /// The first key of each piece. The first piece begins with the empty key.
    pieces: BTreeMap<Bytes, Route>,
}

/// No row has a key from this one on.
const END: Bytes = Bytes::from_static(&[u8::MAX; 5]);

impl Routes {
    /// All rows are in one group.
    #[must_use]
    pub fn only(group: GroupId) -> Routes {
        Routes { groups: vec![group], pieces: [(Bytes::new(), Route::In(group))].into() }
    }

    /// `tables` are those of all groups with rows, the first one first.
    ///
    /// # Panics
    /// If `tables` is empty.
    #[must_use]
    pub fn new(tables: &[(GroupId, ShardTable)]) -> Routes {
        let everything = Span { start: Bytes::new(), end: END };
        let mut pieces = Vec::new();
        follow(tables, (tables[0].0, false), everything, 0, &mut pieces);
        let mut routes = Routes {
            groups: tables.iter().map(|(group, _)| *group).collect(),
            pieces: BTreeMap::new(),
        };
        let mut last = None;
        for (start, route) in pieces {
            if last.replace(route) != Some(route) {
                routes.pieces.insert(start, route);
            }
        }
        routes
    }

    /// The rows that have arrived in a group other than the first. All others count as moving.
    #[must_use]
    pub fn of_arrivals(group: GroupId, table: &ShardTable) -> Routes {
        let route = |(piece, place): (Span, _)| match place {
            Some(Place::Here { .. }) => (piece.start, Route::In(group)),
            _ => (piece.start, Route::MovingTo(group)),
        };
        let pieces = table.pieces(&Span { start: Bytes::new(), end: END });
        Routes { groups: vec![group], pieces: pieces.into_iter().map(route).collect() }
    }

    /// All groups with rows, the first one first.
    #[must_use]
    pub fn groups(&self) -> &[GroupId] {
        &self.groups
    }

    /// Where the row with this key is, or would be.
    #[must_use]
    pub fn of(&self, key: &[u8]) -> Route {
        let piece =
            self.pieces.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back();
        piece.map_or(Route::In(self.groups[0]), |(_, route)| *route)
    }

    /// Whether all rows of a span are in this group.
    #[must_use]
    pub fn are_in(&self, span: &Span, group: GroupId) -> bool {
        self.cut(span).iter().all(|(_, route)| *route == Route::In(group))
    }

    /// How many pieces a group has.
    #[must_use]
    pub fn pieces_in(&self, group: GroupId) -> usize {
        self.pieces.values().filter(|route| **route == Route::In(group)).count()
    }

    /// All rows, in pieces that lie in one group each.
    #[must_use]
    pub fn all(&self) -> Vec<(Span, Route)> {
        self.cut(&Span { start: Bytes::new(), end: END })
    }

    /// Cuts a span at the borders between groups.
    #[must_use]
    pub fn cut(&self, span: &Span) -> Vec<(Span, Route)> {
        if self.groups.len() == 1 || span.is_empty() {
            return vec![(span.clone(), Route::In(self.groups[0]))];
        }
        let (mut pieces, mut start) = (Vec::new(), span.start.clone());
        let mut route = self.of(&start);
        let borders = self
            .pieces
            .range::<[u8], _>((Bound::Excluded(&span.start[..]), Bound::Excluded(&span.end[..])));
        for (border, next) in borders {
            pieces.push((Span { start, end: border.clone() }, route));
            (start, route) = (border.clone(), *next);
        }
        pieces.push((Span { start, end: span.end.clone() }, route));
        pieces
    }

    /// The part of a transaction that each group has to check and write. Fails with the group that
    /// some of its rows are moving to.
    pub fn split(&self, commit: Commit) -> Result<BTreeMap<GroupId, Commit>, GroupId> {
        self.split_staged(commit, &[])
    }

    /// The same for a transaction that has stages in some groups.
    pub fn split_staged(
        &self,
        commit: Commit,
        stages: &[(GroupId, Staged)],
    ) -> Result<BTreeMap<GroupId, Commit>, GroupId> {
        let first = self.groups[0];
        if self.groups.len() == 1 && stages.iter().all(|(group, _)| *group == first) {
            let stage = stages.first().map(|(_, stage)| *stage);
            return Ok([(first, Commit { stage, ..commit })].into());
        }
        let start = commit.start();
        let mut parts: BTreeMap<GroupId, Commit> = BTreeMap::new();
        for (group, stage) in stages {
            parts.entry(*group).or_default().stage = Some(*stage);
        }
        let group = |route| match route {
            Route::In(group) => Ok(group),
            Route::MovingTo(group) => Err(group),
        };
        let mut pledge = None;
        for Write { key, value } in commit.writes {
            let write = |key: &Bytes| Write { key: key.clone(), value: value.clone() };
            if sql_rows::is_pledge(&key) {
                pledge = Some(write(&key));
            } else if is_shared(&key) {
                for group in &self.groups {
                    parts.entry(*group).or_default().writes.push(write(&key));
                }
            } else {
                parts.entry(group(self.of(&key))?).or_default().writes.push(write(&key));
            }
        }
        let (shared, own): (Vec<Read>, Vec<Read>) =
            commit.reads.into_iter().partition(|read| is_shared(&read.span.start));
        for Read { span, since } in own.into_iter().filter(|read| !read.span.is_empty()) {
            for (span, route) in self.cut(&span) {
                parts.entry(group(route)?).or_default().reads.push(Read { span, since });
            }
        }
        // Every group can check these, so they cost no further participant.
        let checking = parts.keys().next().copied().unwrap_or(first);
        parts.entry(checking).or_default().reads.extend(shared);
        parts.values_mut().for_each(|part| part.writes.extend(pledge.clone()));
        for part in parts.values_mut().filter(|part| part.start() < start) {
            // Has the group commit after everything that the transaction has read elsewhere.
            let nothing = Span { start: Bytes::new(), end: Bytes::new() };
            part.reads.push(Read { span: nothing, since: start });
        }
        Ok(parts)
    }
}

/// Looks for the rows of a span, from a group on that may know where they are. `have_left` says
/// that they were on their way to that group when they were seen last.
fn follow(
    tables: &[(GroupId, ShardTable)],
    (group, have_left): (GroupId, bool),
    span: Span,
    steps: usize,
    pieces: &mut Vec<(Bytes, Route)>,
) {
    // Tables of different ages can lead in a circle, or to a group that is not known here yet.
    let known = tables.iter().find(|(known, _)| *known == group);
    let Some((_, table)) = known.filter(|_| steps <= 2 * tables.len()) else {
        return pieces.push((span.start, Route::MovingTo(group)));
    };
    for (piece, place) in table.pieces(&span) {
        let route = match place {
            Some(Place::Here { .. }) => Route::In(group),
            None if group == tables[0].0 => Route::In(group),
            Some(Place::Away { to, has_arrived, .. }) => {
                follow(tables, (to, !has_arrived), piece, steps + 1, pieces);
                continue;
            }
            // They come back, and are still used where they went.
            Some(Place::Arriving { gone: Some((to, _)), .. }) if !have_left => {
                follow(tables, (to, false), piece, steps + 1, pieces);
                continue;
            }
            None | Some(Place::Arriving { .. }) => Route::MovingTo(group),
        };
        pieces.push((piece.start, route));
    }
}
