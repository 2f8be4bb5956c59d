//! Cuts: how far each database is taken back.
//!
//! No transaction writes two databases, so each can be cut at a timestamp of its own. A whole
//! database loses commits only if its home was revived, or if one of its commits had a part in a
//! first group that was revived. Such commits are schema changes and those that write the outbox,
//! and both leave a trace in the home. All other rows share the plan's common timestamp.

use crate::DatabaseCatalog;
use bytes::Bytes;
use clocks::GroupId;
use sql_rows::limits::{DATABASE_PREFIX, HOMES_LEVEL, MOVED_CHANGES_MAX, SHARED_STORAGES};
use sql_rows::{Direction, LostTail, Reader, Row, RowCount, Span, Timestamp};
use sql_transactions::{DatabaseRows, Home, HomeState, RowSnapshot, Unready};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use store::StoreFailure;

/// Rows that are taken back to a timestamp of their own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Cut {
    pub(super) span: Span,
    /// `None`: they keep all their commits.
    pub(super) until: Option<Timestamp>,
}

/// A whole database, with the timestamp that its own commits need.
pub(super) struct OwnCut {
    pub(super) rows: DatabaseRows,
    pub(super) home: GroupId,
    pub(super) until: Option<Timestamp>,
}

/// The databases of the first group's list.
#[derive(Default)]
pub(super) struct Databases {
    pub(super) whole: Vec<OwnCut>,
    pub(super) others: Vec<DatabaseRows>,
}

/// The shared rows of a fenced first group.
struct Definitions {
    first: Reader,
    at: Timestamp,
}

impl Databases {
    /// `first` is another reader of `groups[0]`. There are none unless some have homes.
    pub(super) fn read(
        catalog: DatabaseCatalog,
        first: Reader,
        groups: &[(GroupId, Reader)],
        torn: &[&LostTail],
    ) -> Result<Databases, StoreFailure> {
        let (mut found, first_group) = (Databases::default(), groups[0].0);
        let end_of =
            |group| torn.iter().find(|tail| tail.group == group).map(|it| it.complete_until);
        let definitions = Span::prefix(&SHARED_STORAGES[0].to_be_bytes());
        let at = first.settled(&definitions)?.min(end_of(first_group).unwrap_or(first.clock()));
        if torn.is_empty() || first.feature_level() < HOMES_LEVEL {
            return Ok(found);
        }
        let rows: Arc<dyn RowSnapshot> = Arc::new(Definitions { first, at });
        let mut traces = BTreeMap::new();
        for database in (catalog.numbers)(Arc::clone(&rows)).unwrap_or_default() {
            let Some(own) = (catalog.rows)(Arc::clone(&rows), database) else {
                return Ok(Databases::default());
            };
            let home = Home::read(&*rows, database).ok().flatten();
            let home = home.filter(|home| home.state == HomeState::Whole);
            let Some((home, reader)) =
                groups.iter().find(|(id, _)| home.is_some_and(|it| it.group == *id))
            else {
                found.others.push(own);
                continue;
            };
            let mut until = end_of(*home);
            if let Some(end) = end_of(first_group).filter(|_| *home != first_group) {
                if !traces.contains_key(home) {
                    traces.insert(*home, traces_after(reader, end)?);
                }
                if has_trace(reader, traces[home].as_ref(), &own)? {
                    until = Some(until.map_or(end, |own| own.min(end)));
                }
            }
            found.whole.push(OwnCut { rows: own, home: *home, until });
        }
        Ok(found)
    }

    /// The first cut that has a key counts. `definitions_until` is where the first group's log has
    /// ended, and `common` the timestamp for all rows without a cut.
    pub(super) fn cuts(&self, definitions_until: Option<Timestamp>, common: Timestamp) -> Vec<Cut> {
        if self.whole.is_empty() {
            return Vec::new();
        }
        let mut cuts = Vec::new();
        for OwnCut { rows, until, .. } in &self.whole {
            cuts.extend(rows.spans().into_iter().map(|span| Cut { span, until: *until }));
            let until = until.iter().chain(&definitions_until).min().copied();
            let shared = rows.abandoned().chain([rows.definitions()]);
            cuts.extend(shared.map(|span| Cut { span, until }));
        }
        cuts.extend(
            self.others.iter().map(|rows| Cut { span: rows.definitions(), until: Some(common) }),
        );
        // Roles, the list of databases and the counters of numbers serve all databases.
        cuts.push(Cut {
            span: Span::prefix(&SHARED_STORAGES[0].to_be_bytes()),
            until: definitions_until,
        });
        cuts
    }
}

/// The keys that show which databases of a home have written in the first group after a timestamp.
/// `None` if the home cannot tell.
fn traces_after(home: &Reader, since: Timestamp) -> Result<Option<BTreeSet<Bytes>>, StoreFailure> {
    let mut keys = home.changed(&Span::prefix(&SHARED_STORAGES[0].to_be_bytes()), since)?;
    keys.extend(home.changed(&Span::prefix(&DATABASE_PREFIX), since)?);
    Ok((home.horizon() <= since && keys.len() <= MOVED_CHANGES_MAX).then_some(keys))
}

fn has_trace(
    home: &Reader,
    traces: Option<&BTreeSet<Bytes>>,
    rows: &DatabaseRows,
) -> Result<bool, StoreFailure> {
    let Some(traces) = traces else { return Ok(true) };
    for span in [rows.root(), Span::key(&Home::key(rows.database)), rows.outbox_traces()] {
        let is_prepared = home.settled(&span)? < home.clock();
        if is_prepared || traces.range(span.start..span.end).next().is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

impl RowSnapshot for Definitions {
    fn timestamp(&self) -> Timestamp {
        self.at
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Unready> {
        self.first.get(key, self.at).map_err(|_| unread())
    }

    fn scan(&self, span: &Span, direction: Direction, limit: usize) -> Result<Vec<Row>, Unready> {
        self.first.scan(span, direction, limit, self.at).map_err(|_| unread())
    }

    fn places(&self, _: &Span) -> Result<Vec<(Span, u32)>, Unready> {
        Err(unread())
    }

    fn count(&self, _: u32) -> Result<RowCount, Unready> {
        Err(unread())
    }
}

fn unread() -> Unready {
    Unready::Failed("a repair reads only definitions".to_owned())
}
