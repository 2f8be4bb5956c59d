//! Related Tables: what has to stay in one group, so that most transactions need only one.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use sql_transactions::{Check, OUTBOX_STORAGES, RowSnapshot, Transaction};

use crate::catalog::databases::Databases;
use crate::catalog::number_blocks;
use crate::catalog::{Catalog, ConstraintKind, load};
use crate::outcome::Result;
use crate::settings::{HISTORY_RETENTION, SLOT_LIMIT, read_duration, read_slot_limit};
use sql_transactions::DatabaseRows;

/// A table with its indexes, and all tables that foreign keys connect with it: the numbers of their
/// storages. With a changefeed, the outbox is among them, which stays in the first group.
pub type Family = BTreeSet<u32>;

/// The tables of all databases. `None` if they cannot be read now.
pub fn families(snapshot: Arc<dyn RowSnapshot>) -> Option<Vec<Family>> {
    all(&mut Transaction::new(snapshot)).ok()
}

/// The numbers of all databases. `None` if they cannot be read now.
pub fn database_numbers(snapshot: Arc<dyn RowSnapshot>) -> Option<Vec<u32>> {
    let databases = Databases::load(&mut Transaction::new(snapshot), Check::Never).ok()?;
    Some(databases.all().map(|(database, _)| database).collect())
}

/// The longest history that a database has asked for. `None` if that cannot be read now.
pub fn history_retention(snapshot: Arc<dyn RowSnapshot>) -> Option<Duration> {
    let databases = Databases::load(&mut Transaction::new(snapshot), Check::Never).ok()?;
    let wanted =
        |(database, _)| read_duration(databases.settings_of(database, "").get(HISTORY_RETENTION)?);
    Some(Duration::from_millis(databases.all().filter_map(wanted).max().unwrap_or(0)))
}

/// How many bytes of changes a slot of a database may retain. `None` if that cannot be read now.
pub fn slot_bytes(snapshot: Arc<dyn RowSnapshot>, database: u32) -> Option<u64> {
    let databases = Databases::load(&mut Transaction::new(snapshot), Check::Never).ok()?;
    let own =
        databases.settings_of(database, "").get(SLOT_LIMIT).and_then(|it| read_slot_limit(it));
    Some(own.unwrap_or(sql_replication::limits::RETAINED_BYTES))
}

/// The rows of one database. `None` if its catalog cannot be read now.
pub fn database_rows(snapshot: Arc<dyn RowSnapshot>, database: u32) -> Option<DatabaseRows> {
    let mut transaction = Transaction::new(snapshot);
    let catalog = load(&mut transaction, database).ok()?;
    number_blocks::rows_of(&mut transaction, &catalog).ok()
}

/// The number of the database with this name. The outer `None`: it cannot be read now.
pub fn database_named(snapshot: Arc<dyn RowSnapshot>, name: &str) -> Option<Option<u32>> {
    let databases = Databases::load(&mut Transaction::new(snapshot), Check::Never).ok()?;
    Some(databases.named(name))
}

fn all(transaction: &mut Transaction) -> Result<Vec<Family>> {
    let databases = Databases::load(transaction, Check::Never)?;
    let mut families = Vec::new();
    for (database, _) in databases.all() {
        families.extend(of(&*load(transaction, database)?));
    }
    Ok(families)
}

fn of(catalog: &Catalog) -> Vec<Family> {
    let mut related: Vec<BTreeSet<u32>> = Vec::new();
    for table in catalog.relations.values().filter(|relation| relation.storage != 0) {
        let referred = table.constraints.iter().filter_map(|constraint| match &constraint.kind {
            ConstraintKind::ForeignKey(key) => Some(key.table),
            ConstraintKind::Check(_) => None,
        });
        let mut family: BTreeSet<u32> = referred.chain([table.oid]).collect();
        for other in related.extract_if(.., |other| !other.is_disjoint(&family)).collect::<Vec<_>>()
        {
            family.extend(other);
        }
        related.push(family);
    }
    let storages = |family: BTreeSet<u32>| {
        let tables = family.iter().filter_map(|oid| catalog.relation(*oid));
        let storages = tables.flat_map(|table| {
            let indexes = table.stored_indexes().map(|index| index.storage);
            indexes.chain(table.witness).chain([table.storage])
        });
        let has_feed = catalog.changefeeds().any(|(table, _)| family.contains(&table.oid));
        let outbox = OUTBOX_STORAGES.into_iter().filter(|_| has_feed);
        storages.filter(|storage| *storage != 0).chain(outbox).collect()
    };
    related.into_iter().map(storages).collect()
}
