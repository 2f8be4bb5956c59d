//! Tally: what one session has counted since its last transaction ended.
//!
//! A plain statement that waits runs again from its beginning, and so does a transaction after a
//! conflict. Only the last run counts, so the numbers are those that the client has caused.

use std::sync::Arc;

use super::{DatabaseCounts, RelationCounts, Statistics};
use crate::catalog::Catalog;
use crate::catalog::temporary;

/// A session keeps room for so many relations between its transactions.
const KEPT_RELATIONS: usize = 32;

#[derive(Default)]
pub(crate) struct Tally {
    pub(crate) node: Arc<Statistics>,
    /// `None` until the session has opened one.
    database: Option<u32>,
    /// Sorted by their numbers.
    relations: Vec<Counted>,
    /// Of the running attempt, or of the last one.
    attempt: u64,
    pub(crate) counts: DatabaseCounts,
}

/// The counts where a statement of a function has begun.
pub(crate) struct TallyMark(Vec<Counted>);

#[derive(Clone, Default)]
struct Counted {
    oid: u32,
    /// The attempt that `latest` belongs to.
    attempt: u64,
    latest: RelationCounts,
    earlier: RelationCounts,
}

impl Tally {
    pub(crate) fn open(&mut self, database: u32) {
        if self.database.replace(database).is_none() {
            let opened = DatabaseCounts { sessions: 1, connected: 1, ..DatabaseCounts::default() };
            self.node.count(database, |it| it.counts.add(&opened));
        }
    }

    /// The same for a session that another node has counted.
    pub(crate) fn reopen(&mut self, database: u32) {
        if self.database.replace(database).is_none() {
            self.node.count(database, |it| it.counts.connected += 1);
        }
    }

    /// The counts of a table or index in the running attempt.
    pub(crate) fn of(&mut self, oid: u32) -> &mut RelationCounts {
        let place =
            self.relations.binary_search_by_key(&oid, |it| it.oid).unwrap_or_else(|place| {
                self.relations.insert(place, Counted { oid, ..Counted::default() });
                place
            });
        let counted = &mut self.relations[place];
        if std::mem::replace(&mut counted.attempt, self.attempt) != self.attempt {
            counted.earlier.add(&std::mem::take(&mut counted.latest));
        }
        &mut counted.latest
    }

    /// The rows of a table that the ended transactions of this node have written.
    pub(crate) fn changes_of(&self, oid: u32) -> u64 {
        let databases = self.node.databases();
        let counts =
            self.database.and_then(|database| databases.get(&database)?.relations.get(&oid));
        counts.map_or(0, |it| it.inserted.saturating_add(it.updated).saturating_add(it.deleted))
    }

    pub(crate) fn begin_attempt(&mut self) {
        self.attempt += 1;
    }

    /// The statement will run again.
    pub(crate) fn forget_attempt(&mut self) {
        self.latest().for_each(|counts| *counts = RelationCounts::default());
    }

    pub(crate) fn mark(&self) -> TallyMark {
        TallyMark(self.relations.clone())
    }

    /// That statement will run again.
    pub(crate) fn go_back_to(&mut self, mark: TallyMark) {
        self.relations = mark.0;
    }

    /// The query will read its rows again.
    pub(crate) fn forget_reads(&mut self) {
        self.latest().for_each(|it| (it.scans, it.read, it.fetched) = (0, 0, 0));
    }

    /// The transaction may run again.
    pub(crate) fn forget_transaction(&mut self) {
        self.relations.clear();
    }

    /// Hands the counts to the node. `catalog` is the one that the transaction has ended with.
    pub(crate) fn flush(&mut self, catalog: &Catalog) {
        let Some(database) = self.database else { return };
        self.node.count(database, |database| {
            database.counts.add(&std::mem::take(&mut self.counts));
            for Counted { oid, mut latest, earlier, .. } in self.relations.drain(..) {
                latest.add(&earlier);
                database.counts.rows.add(&latest);
                // Other sessions give the same numbers to their temporary tables.
                if !temporary::is_number(oid) {
                    database.relations.entry(oid).or_default().add(&latest);
                }
            }
            database.follow(catalog);
        });
        self.relations.shrink_to(KEPT_RELATIONS);
    }

    /// The session ends.
    pub(crate) fn close(&mut self, catalog: &Catalog) {
        self.flush(catalog);
        if let Some(database) = self.database.take() {
            self.node.count(database, |it| it.counts.connected -= 1);
        }
    }

    fn latest(&mut self) -> impl Iterator<Item = &mut RelationCounts> {
        let own = self.relations.iter_mut().filter(|counted| counted.attempt == self.attempt);
        own.map(|counted| &mut counted.latest)
    }
}
