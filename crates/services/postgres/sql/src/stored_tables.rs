//! Stored Tables: tables and their rows as they are stored, for people who look at them.
//!
//! No statement is parsed or planned here. So nothing is written, and no function, default or view
//! of a user runs.

mod integrity;
mod pieces;
pub(crate) mod related_tables;

pub use integrity::{Rebuild, ReferenceCheck, TableIntegrity, table_integrity, unused_storages};
pub use pieces::PieceCheck;

use std::sync::Arc;

use bytes::Bytes;
use sql_rows::Span;
use sql_transactions::{Check, Direction, RowSnapshot, Transaction};
use sql_types::error::{Error, state};
use sql_types::identifier::quoted;
use sql_types::value::composite::name_fields;
use sql_types::value::datum::Datum;
use sql_types::value::row_encoding::decode_row;
use sql_types::value::text_form::{Forms, Style, to_text_within};

use crate::access::{Accounts, Directory, DirectoryCache, Principal, Privileges, Roles};
use crate::catalog::databases::Databases;
use crate::catalog::{Catalog, Column, Relation, RelationKind, load, storage_prefix};
use crate::execute::{whole_bytes, whole_row};
use crate::outcome::{Fail, Result, refuse};

/// Rows that are longer, as stored or as text, are not shown.
const ROW_BYTES_MAX: usize = 32 << 20;

/// Why tables cannot be read.
#[derive(Clone, Debug)]
pub enum Unread {
    /// Resolve what has blocked the read, and read again.
    Unsettled,
    Failed(Box<Error>),
}

impl From<Fail> for Unread {
    fn from(fail: Fail) -> Self {
        match fail {
            Fail::Error(error) => Self::Failed(error),
            Fail::Pause(_) => Self::Unsettled,
        }
    }
}

/// The names of all databases.
///
/// # Errors
/// See [`Unread`].
pub fn database_names(snapshot: Arc<dyn RowSnapshot>) -> std::result::Result<Vec<String>, Unread> {
    let databases = Databases::load(&mut Transaction::new(snapshot), Check::Never)?;
    Ok(databases.all().map(|(_, name)| name.to_owned()).collect())
}

/// One database at one moment.
pub struct StoredDatabase {
    transaction: Transaction,
    catalog: Arc<Catalog>,
    /// `None` sees everything.
    viewer: Option<Principal>,
}

/// A user who looks at tables.
#[derive(Clone)]
pub struct Viewer {
    pub user: String,
    pub accounts: Arc<dyn Accounts>,
    /// Microseconds since 1970.
    pub now: i64,
}

impl Viewer {
    /// `None` if the user cannot connect to this database.
    fn principal(&self, directory: Arc<Directory>, database: u32, name: &str) -> Option<Principal> {
        let roles = Roles {
            directory,
            accounts: self.accounts.clone(),
            revision: self.accounts.revision(),
            pending: Vec::new(),
            login: self.user.clone(),
            database,
            database_name: name.to_owned(),
        };
        let now = self.now - crate::context::UNIX_EPOCH_MICROS;
        roles.check_login(now).ok().map(|()| roles.principal(&self.user))
    }

    /// The names of the databases that the user may connect to.
    ///
    /// # Errors
    /// See [`Unread`].
    pub fn databases(
        &self,
        snapshot: Arc<dyn RowSnapshot>,
    ) -> std::result::Result<Vec<String>, Unread> {
        let mut transaction = Transaction::new(snapshot);
        let directory = DirectoryCache::default().read(&mut transaction)?;
        let databases = Databases::load(&mut transaction, Check::Never)?;
        let open = databases
            .all()
            .filter(|(oid, name)| self.principal(directory.clone(), *oid, name).is_some());
        Ok(open.map(|(_, name)| name.to_owned()).collect())
    }

    /// The database with the tables on which the user has SELECT.
    ///
    /// # Errors
    /// The user cannot connect to it, or see [`Unread`].
    pub fn open(
        &self,
        snapshot: Arc<dyn RowSnapshot>,
        name: &str,
    ) -> std::result::Result<StoredDatabase, Unread> {
        let mut database = StoredDatabase::open(snapshot, name)?;
        let directory = DirectoryCache::default().read(&mut database.transaction)?;
        database.viewer = self.principal(directory, database.catalog.database, name);
        if database.viewer.is_none() {
            let message = format!("this needs the right to read database:{name}");
            refuse::<()>(state::INSUFFICIENT_PRIVILEGE, message)?;
        }
        Ok(database)
    }
}

/// A table, partition or materialized view.
pub struct StoredTable {
    /// With its schema, as a statement would name it.
    pub name: String,
    relation: Arc<Relation>,
}

/// The size of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TableSize {
    pub rows: u64,
    /// With its indexes.
    pub bytes: u64,
}

/// A row in PostgreSQL's text forms, with times in UTC.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredRow {
    /// Its place in the table.
    pub key: Bytes,
    /// `None` if the row is too long to be shown. A value that is `None` is NULL.
    pub values: Option<Vec<Option<String>>>,
}

impl StoredDatabase {
    /// Reads the catalog.
    ///
    /// # Errors
    /// There is no such database, or see [`Unread`].
    pub fn open(snapshot: Arc<dyn RowSnapshot>, name: &str) -> std::result::Result<Self, Unread> {
        let mut transaction = Transaction::new(snapshot);
        let number = match Databases::load(&mut transaction, Check::Never)?.named(name) {
            Some(number) => number,
            None => refuse(state::INVALID_DATABASE, format!("there is no database {name}"))?,
        };
        let catalog = load(&mut transaction, number)?;
        Ok(Self { transaction, catalog, viewer: None })
    }

    /// All that have rows of their own, in the order of their names.
    pub fn tables(&self) -> Vec<StoredTable> {
        let has_rows = |relation: &&Arc<Relation>| {
            matches!(relation.kind, RelationKind::Table | RelationKind::MaterializedView)
                && relation.storage != 0
                && relation.partitioning.is_none()
                && self.viewer.as_ref().is_none_or(|viewer| {
                    let schema = self.catalog.securable(relation.schema);
                    schema.is_some_and(|schema| viewer.has(Privileges::USAGE, schema))
                        && viewer.has(Privileges::SELECT, relation.securable())
                })
        };
        let named = |relation: &Arc<Relation>| {
            let schema = quoted(self.catalog.schema_name(relation.schema));
            let name = format!("{schema}.{}", quoted(&relation.name));
            StoredTable { name, relation: Arc::clone(relation) }
        };
        let mut tables: Vec<_> =
            self.catalog.relations.values().filter(has_rows).map(named).collect();
        tables.sort_by(|one, other| one.name.cmp(&other.name));
        tables
    }

    /// The storages of all of its tables and indexes.
    pub fn storages(&self) -> Vec<u32> {
        let mut storages = Vec::new();
        for StoredTable { relation, .. } in self.tables() {
            let indexes = relation.stored_indexes().filter(|index| !index.primary);
            storages.extend(indexes.map(|index| index.storage).chain([relation.storage]));
        }
        storages
    }

    /// # Errors
    /// See [`Unread`].
    pub fn size(&self, table: &StoredTable) -> std::result::Result<TableSize, Unread> {
        let count = |storage| self.transaction.count(storage).map_err(Fail::from);
        let own = count(table.relation.storage)?;
        let mut size = TableSize { rows: own.rows, bytes: own.bytes };
        for index in table.relation.stored_indexes().filter(|index| !index.primary) {
            size.bytes += count(index.storage)?.bytes;
        }
        Ok(size)
    }

    /// Up to `limit` rows in the order of the primary key, from a [`StoredRow::key`] on. Each is
    /// decoded when it is taken.
    ///
    /// # Errors
    /// See [`Unread`].
    pub fn rows<'a>(
        &'a mut self,
        table: &'a StoredTable,
        from: &[u8],
        limit: usize,
    ) -> std::result::Result<impl Iterator<Item = RowRead> + use<'a>, Unread> {
        if self.viewer.iter().any(|viewer| {
            viewer.is_restricted_on(&table.relation)
                || viewer.is_restricted_above(&table.relation, &self.catalog)
        }) {
            let message = format!("{} has row-level security: read it with SQL", table.name);
            refuse::<()>(state::INSUFFICIENT_PRIVILEGE, message)?;
        }
        let prefix = storage_prefix(table.relation.storage);
        let span = Span { start: [&prefix, from].concat().into(), ..Span::prefix(&prefix) };
        let found = self.transaction.scan(&span, Direction::Ascending, limit, Check::Never);
        let database = &*self;
        Ok(found.map_err(Fail::from)?.into_iter().map(move |(key, stored)| {
            let values = database.values(&table.relation, &key, &stored)?;
            Ok(StoredRow { key: key.slice(prefix.len()..), values })
        }))
    }

    fn values(
        &self,
        table: &Relation,
        key: &[u8],
        stored: &Bytes,
    ) -> Result<Option<Vec<Option<String>>>> {
        if whole_bytes(key, stored) > ROW_BYTES_MAX {
            return Ok(None);
        }
        match self.texts(table, &whole_row(&self.transaction, key, stored)?) {
            Err(Fail::Error(error))
                if [state::PROGRAM_LIMIT, state::OUT_OF_MEMORY].contains(&error.code) =>
            {
                Ok(None)
            }
            texts => texts.map(Some),
        }
    }

    fn texts(&self, table: &Relation, row: &[u8]) -> Result<Vec<Option<String>>> {
        let mut values = decode_row(row)?.into_iter();
        let (style, catalog) = (Style::default(), &*self.catalog);
        let forms = Forms { style: &style, roles: None, catalog, search_path: &[], now: 0 };
        let (mut texts, mut room) = (Vec::new(), ROW_BYTES_MAX);
        for column in &table.columns {
            let value = values.next().map_or_else(|| older_than(column), Ok)?;
            match value {
                _ if column.dropped => {}
                Datum::Null => texts.push(None),
                mut value => {
                    name_fields(&mut value, column.data_type.oid, catalog);
                    let text = to_text_within(&value, column.data_type, &forms, room)?;
                    room = room.saturating_sub(text.len());
                    texts.push(Some(text));
                }
            }
        }
        Ok(texts)
    }
}

/// A row, or why it cannot be read.
pub type RowRead = std::result::Result<StoredRow, Unread>;

impl StoredTable {
    /// The names of its columns, in the order of [`StoredRow::values`].
    pub fn columns(&self) -> impl Iterator<Item = &str> {
        let columns = self.relation.columns.iter().filter(|column| !column.dropped);
        columns.map(|column| column.name.as_str())
    }
}

/// The value of a column in rows that were written before it was added.
fn older_than(column: &Column) -> Result<Datum> {
    let missing = column.missing.as_deref().map(decode_row).transpose()?;
    Ok(missing.and_then(|mut values| values.pop()).unwrap_or_default())
}
