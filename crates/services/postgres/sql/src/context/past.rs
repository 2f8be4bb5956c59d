//! The past: a transaction that reads its tables as of an earlier time.
//!
//! It reads the catalog, the roles and the sequences as they are now. So today's privileges and
//! policies apply, and it shares the plans of other transactions. Today's definition must fit the
//! old rows, though. It does not if the table has been created, emptied or rewritten since, or has
//! got other partitions. Such a table cannot be read.
//!
//! Invariant: no storage is read that the past catalog lacks.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use sql_rows::{PackedRows, RowCount, Span, Timestamp, is_table_row};
use sql_transactions::{Direction, Row, RowSnapshot, SnapshotScope, Transaction, Unready};
use sql_types::error::{Error, state};

use super::Context;
use crate::catalog::{self, Catalog, Relation, RelationKind, Root};
use crate::outcome::{Result, refuse};
use crate::settings::Isolation;
use crate::step::PastRows;

pub(crate) struct Past {
    wall_ms: u64,
    rows: Arc<dyn RowSnapshot>,
    changes: Changes,
}

/// How the catalog has changed since.
#[derive(Default)]
struct Changes {
    /// Tables whose old rows cannot be found by today's definition.
    unreadable: BTreeSet<u32>,
    /// Those that did not exist then, or were being filled.
    new_storages: BTreeSet<u32>,
    /// Some table has indexes or constraints now that its old rows may lack or break.
    needs_plain_plans: bool,
}

/// The rows of tables are those of the past, and all others those of the present.
struct PastSnapshot {
    present: Arc<dyn RowSnapshot>,
    past: Arc<Past>,
}

impl Changes {
    fn between(old: &Catalog, new: &Catalog) -> Self {
        let mut changes = Self::default();
        for change in catalog::differences(&old.relations, &new.relations) {
            let [before, after] = [change.old, change.new].map(|it| it.map(Arc::as_ref));
            if before.map(parents) != after.map(parents) {
                // A new child has had no rows then, and cannot be read either.
                changes.unreadable.extend([before, after].into_iter().flatten().flat_map(parents));
            }
            let Some(after) = after.filter(|it| has_rows(it) && !it.is_temporary()) else {
                continue;
            };
            let indexes = after.indexes.iter().chain(&after.collated_copies);
            let storages = indexes.map(|index| index.storage).chain(after.witness);
            match before {
                Some(before)
                    if before.storage == after.storage && rules(before) == rules(after) => {}
                Some(before) if before.storage == after.storage => {
                    changes.needs_plain_plans = true;
                    changes.new_storages.extend(storages.filter(|it| *it != after.storage));
                }
                _ => {
                    changes.unreadable.insert(after.oid);
                    changes.new_storages.extend(storages.chain([after.storage]));
                }
            }
        }
        let mut open = Vec::from_iter(changes.unreadable.iter().copied());
        while let Some(table) = open.pop() {
            let above = new.relation(table).into_iter().flat_map(|table| parents(table));
            open.extend(above.filter(|parent| changes.unreadable.insert(*parent)));
        }
        changes
    }
}

fn has_rows(relation: &Relation) -> bool {
    !matches!(relation.kind, RelationKind::View | RelationKind::Sequence) && relation.storage != 0
}

fn parents(table: &Relation) -> Vec<u32> {
    table.partition.iter().map(|it| it.parent).chain(table.parents.iter().copied()).collect()
}

/// What a planner may conclude from.
fn rules(table: &Relation) -> Option<Vec<u8>> {
    let required =
        Vec::from_iter(table.columns.iter().enumerate().filter(|it| it.1.not_null).map(|it| it.0));
    serde_json::to_vec(&(&table.indexes, &table.collated_copies, &table.constraints, required)).ok()
}

impl Context {
    /// Makes the transaction one of the past. Returns whether its plans must use no indexes.
    pub(crate) fn enter_past(&mut self, rows: PastRows, wall_ms: u64) -> Result<bool> {
        let PastRows { present, past } = rows;
        let database = self.known_catalog.database;
        let changes = match [Root::of(&*past, database)?, Root::of(&*present, database)?] {
            [Some(old), Some(new)] if old == new => Changes::default(),
            [Some(old), Some(new)] => {
                let mut load = |rows: &Arc<dyn RowSnapshot>, root| {
                    let (rows, cache) =
                        (&mut Transaction::new(rows.clone()), &mut self.catalog_cache);
                    catalog::reload(rows, cache, root, &self.known_catalog, false)
                };
                Changes::between(&*load(&past, old)?, &*load(&present, new)?)
            }
            _ => {
                let message = format!("database \"{}\" did not exist at that time", self.database);
                return refuse(state::INVALID_DATABASE, message);
            }
        };
        let (needs_plain_plans, at) = (changes.needs_plain_plans, past.timestamp());
        self.transaction.past = Some(Arc::new(Past { wall_ms, rows: past, changes }));
        (self.transaction.isolation, self.transaction.read_only) =
            (Isolation::RepeatableRead, true);
        self.provide_snapshot(present);
        (self.transaction.first_snapshot, self.transaction.is_snapshot_used) = (Some(at), true);
        Ok(needs_plain_plans)
    }

    /// The time that the transaction reads as of, in milliseconds since 1970.
    pub(crate) fn past_wall_ms(&self) -> Option<u64> {
        self.transaction.past.as_ref().map(|past| past.wall_ms)
    }

    /// Must wrap each snapshot that the transaction gets.
    pub(super) fn with_past(&self, present: Arc<dyn RowSnapshot>) -> Arc<dyn RowSnapshot> {
        match &self.transaction.past {
            Some(past) => Arc::new(PastSnapshot { present, past: Arc::clone(past) }),
            None => present,
        }
    }

    pub(crate) fn refuse_in_past(&self, what: &str) -> Result<()> {
        if self.transaction.past.is_some() {
            let message = format!("{what} cannot be used with AS OF SYSTEM TIME");
            return refuse(state::FEATURE_NOT_SUPPORTED, message);
        }
        Ok(())
    }

    /// Must come before a statement reads these relations.
    #[inline]
    pub(crate) fn check_past(&mut self, relations: &[u32]) -> Result<()> {
        let Some(past) = self.transaction.past.clone() else { return Ok(()) };
        let catalog = self.catalog()?;
        let tables = || relations.iter().filter_map(|oid| catalog.relation(*oid));
        let is_indirect = self.settings.has_definer() || tables().any(|it| it.is_view());
        if is_indirect {
            // A view or function may grant access by rows that were deleted since, to end it.
            // A plan does not list the materialized views that it reads, so all of them count.
            let all = catalog.relations.values();
            let stored = all.filter(|it| it.kind == RelationKind::MaterializedView);
            let read = tables().filter(|it| !it.is_view() && !it.is_temporary());
            let invoker = self.invoker()?;
            if let Some(table) = read.chain(stored).find(|it| !invoker.reads_whole(it)) {
                let message = format!("permission denied for the past of table {}", table.name);
                let detail = "With a view or a SECURITY DEFINER function, AS OF SYSTEM TIME needs \
                              the right to read all rows and columns of each table, and of all \
                              materialized views.";
                let error = Error::new(state::INSUFFICIENT_PRIVILEGE, message);
                return Err(error.detail(detail).into());
            }
        }
        for table in tables() {
            if past.changes.unreadable.contains(&table.oid) {
                let message = format!("table \"{}\" cannot be read as of that time", table.name);
                let detail = "Since then, it or one of its partitions was created, truncated, \
                              rewritten, attached or removed.";
                return Err(Error::new(state::NOT_IN_PREREQUISITE_STATE, message)
                    .detail(detail)
                    .into());
            }
            // The rows that such a policy reads would grant what they have granted then.
            if has_reading_policy(table, &catalog) && self.principal()?.is_restricted_on(table) {
                self.refuse_in_past(&format!(
                    "the policies of \"{}\" may read tables, so it",
                    table.name
                ))?;
            }
        }
        Ok(())
    }
}

/// Whether a policy has a subquery or names a function of a user. Any word counts.
fn has_reading_policy(table: &Relation, catalog: &Catalog) -> bool {
    let texts = table.row_security.policies.iter().filter_map(|policy| policy.using.as_deref());
    texts.map(str::to_lowercase).any(|text| {
        let mut words = text.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
        words.any(|word| matches!(word, "select" | "table"))
            || catalog.routines.values().any(|routine| text.contains(&routine.name.to_lowercase()))
    })
}

impl PastSnapshot {
    fn of(&self, key: &[u8]) -> Result<&dyn RowSnapshot, Unready> {
        let storage = key.first_chunk().map(|storage| u32::from_be_bytes(*storage));
        if storage.is_some_and(|storage| self.past.changes.new_storages.contains(&storage)) {
            return Err(Unready::Failed("a table or index did not exist at that time".to_owned()));
        }
        Ok(if is_table_row(key) { &*self.past.rows } else { &*self.present })
    }
}

impl RowSnapshot for PastSnapshot {
    /// Sessions share catalogs by this timestamp.
    fn timestamp(&self) -> Timestamp {
        self.present.timestamp()
    }

    fn feature_level(&self) -> u32 {
        self.present.feature_level()
    }

    fn shared_since(&self) -> Option<Timestamp> {
        self.present.shared_since()
    }

    fn with_newer_shared_rows(&self, read: &mut dyn FnMut(Arc<dyn RowSnapshot>)) {
        self.present.with_newer_shared_rows(read);
    }

    fn scope(&self) -> SnapshotScope {
        self.present.scope()
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Unready> {
        self.of(key)?.get(key)
    }

    fn get_sorted(&self, keys: &[&[u8]], bytes_max: usize) -> Result<PackedRows, Unready> {
        self.of(keys.first().copied().unwrap_or_default())?.get_sorted(keys, bytes_max)
    }

    fn scan(&self, span: &Span, direction: Direction, limit: usize) -> Result<Vec<Row>, Unready> {
        self.of(&span.start)?.scan(span, direction, limit)
    }

    fn scan_packed(
        &self,
        span: &Span,
        direction: Direction,
        limit: usize,
    ) -> Result<PackedRows, Unready> {
        self.of(&span.start)?.scan_packed(span, direction, limit)
    }

    fn is_remote(&self, span: Option<&Span>) -> bool {
        self.past.rows.is_remote(span)
    }

    fn check_thread(&self, key: Option<&[u8]>) -> Result<(), Unready> {
        self.past.rows.check_thread(key)
    }

    fn prefetch(&self, spans: &[Span], direction: Direction, limit: usize) {
        self.past.rows.prefetch(spans, direction, limit);
    }

    fn piece_keys(&self, span: &Span, limit: usize) -> Result<Vec<Bytes>, Unready> {
        self.of(&span.start)?.piece_keys(span, limit)
    }

    fn places(&self, span: &Span) -> Result<Vec<(Span, u32)>, Unready> {
        self.present.places(span)
    }

    fn count(&self, storage: u32) -> Result<RowCount, Unready> {
        self.present.count(storage)
    }

    fn estimate(&self, storage: u32) -> Result<RowCount, Unready> {
        self.present.estimate(storage)
    }

    fn count_in(&self, group: u32, storage: u32) -> Result<RowCount, Unready> {
        self.present.count_in(group, storage)
    }
}
