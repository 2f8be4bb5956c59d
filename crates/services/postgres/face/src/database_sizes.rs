//! Database Sizes: adds up the groups' counts of rows and index entries, by database.
//!
//! The catalogs say which storages belong to a database, so a dropped table stops counting at once.
//! They are read without a barrier, and again only after a definition has changed. Old versions of
//! rows do not count.

use bytes::Bytes;
use clocks::GroupId;
use node::{NodeHandle, UsageMeter};
use sql::stored_tables::{StoredDatabase, Unread, database_names};
use sql::{Error, state};
use sql_rows::{ReadError, Reader, RowCount, Span, Timestamp};
use sql_transactions::{Direction, OUTBOX_STORAGES, Row, RowSnapshot, Unready};
use std::sync::Arc;
use store::{BudgetExceeded, StoreFailure, Usage};

pub(crate) fn meter() -> UsageMeter {
    let mut sizes = DatabaseSizes::default();
    Box::new(move |node, group| sizes.measure(node, group))
}

pub(crate) fn budget_error(exceeded: BudgetExceeded) -> Error {
    Error::new(state::DISK_FULL, exceeded.to_string())
        .hint("Delete data, or raise the limit with quorate budget set.")
}

#[derive(Default)]
struct DatabaseSizes {
    /// The last change of a definition that `storages` reflects.
    defined_at: Option<Timestamp>,
    /// By the name of the database.
    storages: Vec<(String, Vec<u32>)>,
}

impl DatabaseSizes {
    fn measure(&mut self, node: &NodeHandle, group: GroupId) -> Result<Usage, StoreFailure> {
        let first = node.cluster()?.groups()?.into_values().find(|one| one.kind == sql_rows::CODE);
        let first = Reader::open(node.engine(), first.map_or(group, |first| first.id))?;
        let defined_at = Some(first.shared_since()?);
        // While a definition is being committed, the old catalogs apply.
        if self.defined_at != defined_at
            && let Ok(storages) = storages(&(Arc::new(Definitions(first)) as _))
        {
            *self = DatabaseSizes { defined_at, storages };
        }
        let reader = Reader::open(node.own_engine(), group)?;
        let bytes_of = |storages: &[u32]| -> Result<u64, StoreFailure> {
            storages.iter().map(|storage| Ok(reader.count(*storage)?.bytes)).sum()
        };
        let is_counting = self.defined_at != defined_at;
        let mut usage =
            Usage { bytes: bytes_of(&OUTBOX_STORAGES)?, is_counting, ..Usage::default() };
        for (database, storages) in &self.storages {
            usage.add(format!("database:{database}"), bytes_of(storages)?);
        }
        Ok(usage)
    }
}

fn storages(snapshot: &Arc<dyn RowSnapshot>) -> Result<Vec<(String, Vec<u32>)>, Unread> {
    let with_storages = |name: String| {
        let storages = StoredDatabase::open(Arc::clone(snapshot), &name)?.storages();
        Ok((name, storages))
    };
    database_names(Arc::clone(snapshot))?.into_iter().map(with_storages).collect()
}

/// The newest rows of the first group, which has all definitions.
pub(crate) struct Definitions(pub(crate) Reader);

impl RowSnapshot for Definitions {
    fn timestamp(&self) -> Timestamp {
        self.0.clock()
    }

    fn feature_level(&self) -> u32 {
        self.0.feature_level()
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Unready> {
        self.0.get(key, self.0.clock()).map_err(unready)
    }

    fn scan(&self, span: &Span, direction: Direction, limit: usize) -> Result<Vec<Row>, Unready> {
        self.0.scan(span, direction, limit, self.0.clock()).map_err(unready)
    }

    /// It does not know where rows lie.
    fn places(&self, _: &Span) -> Result<Vec<(Span, u32)>, Unready> {
        Ok(Vec::new())
    }

    fn count(&self, storage: u32) -> Result<RowCount, Unready> {
        self.0.count(storage).map_err(|failure| unready(failure.into()))
    }
}

fn unready(error: ReadError) -> Unready {
    match error {
        ReadError::Failed(failure) => Unready::Failed(failure.to_string()),
        ReadError::TooOld | ReadError::Behind | ReadError::Held(_) => Unready::Unsettled,
    }
}
