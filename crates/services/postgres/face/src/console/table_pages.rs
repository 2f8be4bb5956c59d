//! Pages of databases, tables and rows. They show what is stored, and run no statement.

use crate::accounts::{NodeAccounts, is_logged_in};
use crate::connection::now_micros;
use memory::Account;
use node::data_page::{
    DataPage, EXCERPT_BYTES, check_read, excerpt_of, from_hex, read_apart, to_hex, unavailable,
};
use node::{Access, NodeHandle, Question, ReportError, user_name};
use serde_json::{Value, json};
use sql::stored_tables::{StoredDatabase, StoredRow, StoredTable, Unread, Viewer, database_names};
use sql::{Error, state};
use std::cmp::Reverse;
use std::sync::{Arc, PoisonError};
use store::Caller;
use table_tasks::{ClusterSnapshot, LastWaitReason, Tables};
use tasks::SharedHost;

/// Rows that are fetched at once.
const FETCHED_ROWS: usize = 32;
/// What is shown of all values of a row together.
const ROW_BYTES: usize = 64 << 10;
/// What one read may take of the memory that clients share.
const READ_MEMORY_BYTES: usize = 256 << 20;
/// Tables that the page Space gets.
const LARGEST_MAX: usize = 100;
/// How often a read begins again that meets unfinished transactions or moves.
const ATTEMPTS_MAX: usize = 20;

/// Reads for one viewer.
pub(super) struct TablePages {
    pub(super) node: NodeHandle,
    pub(super) tables: Arc<Tables>,
    pub(super) caller: Option<Caller>,
}

impl TablePages {
    /// Answers `tables.databases`: those that the caller may read.
    pub(super) async fn databases(self) -> Result<Value, ReportError> {
        Ok(json!({ "databases": self.open_databases().await? }))
    }

    /// Answers `tables.names?database=&contains=&from=`.
    pub(super) async fn names(self, question: Question) -> Result<Value, ReportError> {
        let name: String = question.required("database")?;
        let viewer = self.viewer_of(&name).await?;
        let wanted: String = question.optional("contains")?.unwrap_or_default();
        let from: String = question.optional("from")?.unwrap_or_default();
        let read = self.read(move |snapshot| {
            let database = viewer.open(snapshot, &name)?;
            let (tables, mut page) = (database.tables(), DataPage::begin());
            for table in tables.into_iter().filter(|table| table.name >= from) {
                if page.is_full() {
                    return Ok(page.end(Some(table.name)));
                }
                if table.name.contains(&wanted) {
                    let size = database.size(&table)?;
                    page.push(
                        json!({ "name": table.name, "rows": size.rows, "bytes": size.bytes }),
                    );
                } else {
                    page.pass(1);
                }
            }
            Ok(page.end(None))
        });
        Ok(read.await?.unwrap_or_else(|| DataPage::begin().end(None)))
    }

    /// Answers `tables.rows?database=&table=&contains=&from=`.
    pub(super) async fn rows(self, question: Question) -> Result<Value, ReportError> {
        let name: String = question.required("database")?;
        let viewer = self.viewer_of(&name).await?;
        let table: String = question.required("table")?;
        let wanted: String = question.optional("contains")?.unwrap_or_default();
        let from = from_hex(&question.optional::<String>("from")?.unwrap_or_default())?;
        let missing = ReportError::Invalid(format!("database {name} has no table {table}"));
        let read = self.read(move |snapshot| {
            let mut database = viewer.open(snapshot, &name)?;
            let found = database.tables().into_iter().find(|known| known.name == table);
            let page = |table| rows(&mut database, &table, from.clone(), &wanted);
            found.map(page).transpose()
        });
        read.await?.flatten().ok_or(missing)
    }

    /// Answers `tables.space`, for all viewers.
    pub(super) async fn space(self) -> Result<Value, ReportError> {
        let read = self.read(|snapshot| {
            let mut all = Vec::new();
            for name in database_names(Arc::clone(&snapshot) as _)? {
                let database = StoredDatabase::open(Arc::clone(&snapshot) as _, &name)?;
                for table in database.tables() {
                    all.push((database.size(&table)?, name.clone(), table.name));
                }
            }
            all.sort_by_key(|(size, ..)| Reverse(size.bytes));
            Ok(all)
        });
        let all = read.await?.unwrap_or_default();
        let items = all.iter().take(LARGEST_MAX).map(|(size, database, table)| {
            json!({
                "kind": "table",
                "name": format!("{database}.{table}"),
                "bytes": size.bytes,
                "count": size.rows,
                "needs": format!("database:{database}"),
            })
        });
        let items: Vec<Value> = items.collect();
        Ok(json!({ "more": all.len() > items.len(), "items": items }))
    }

    fn viewer(&self) -> Viewer {
        let user =
            if self.node.is_guarded() { user_name(self.caller.as_ref()) } else { "postgres" };
        let accounts = Arc::new(NodeAccounts(self.node.clone()));
        Viewer { user: user.to_owned(), accounts, now: now_micros() }
    }

    async fn open_databases(&self) -> Result<Vec<String>, ReportError> {
        if !is_logged_in(&self.node, self.caller.as_ref()) {
            return Ok(Vec::new());
        }
        let viewer = self.viewer();
        Ok(self.read(move |snapshot| viewer.databases(snapshot)).await?.unwrap_or_default())
    }

    /// Without a permission or CONNECT, nothing tells whether the database exists.
    async fn viewer_of(&self, database: &String) -> Result<Viewer, ReportError> {
        match check_read(&self.node, self.caller.as_ref(), &format!("database:{database}")) {
            Err(denied) if !self.open_databases().await?.contains(database) => Err(denied),
            _ => Ok(self.viewer()),
        }
    }

    /// Reads a snapshot on another thread. `None` if no client has used tables yet: looking at them
    /// founds no group.
    async fn read<T: Send + 'static>(
        &self,
        read: impl Fn(Arc<ClusterSnapshot>) -> Result<T, Unread> + Send + Sync + 'static,
    ) -> Result<Option<T>, ReportError> {
        let groups = self.node.cluster().and_then(|core| core.groups()).map_err(unavailable)?;
        if groups.values().all(|group| group.kind != sql_rows::CODE) {
            return Ok(None);
        }
        let (host, read): (SharedHost, _) = (Arc::new(self.node.clone()), Arc::new(read));
        let wait_reason = LastWaitReason::default();
        let snapshot = Arc::new(self.tables.read(&host, &wait_reason).await.map_err(unavailable)?);
        for _ in 0..ATTEMPTS_MAX {
            let (read, snapshot) = (Arc::clone(&read), Arc::clone(&snapshot));
            let mut account = Account::new(Arc::clone(self.node.memory()), READ_MEMORY_BYTES);
            let counted = move || {
                account.begin_turn();
                let found = read(snapshot);
                account.end_turn();
                Ok(found)
            };
            match read_apart(counted).await? {
                Ok(found) => return Ok(Some(found)),
                Err(Unread::Failed(error)) => return Err(refusal(&error)),
                Err(Unread::Unsettled) => {}
            }
            let met = wait_reason.lock().unwrap_or_else(PoisonError::into_inner).take();
            if let Some(met) = met {
                self.tables.settle(&*host, met).await.map_err(unavailable)?;
            }
        }
        Err(unavailable("the rows are being committed or moved: try again"))
    }
}

fn refusal(error: &Error) -> ReportError {
    if error.code == state::INVALID_DATABASE {
        return ReportError::Invalid(error.message.clone());
    }
    if error.code == state::INSUFFICIENT_PRIVILEGE {
        return ReportError::Denied(error.message.clone());
    }
    unavailable(&error.message)
}

fn rows(
    database: &mut StoredDatabase,
    table: &StoredTable,
    from: Vec<u8>,
    wanted: &str,
) -> Result<Value, Unread> {
    let (mut page, mut next) = (DataPage::begin(), Some(from));
    while !page.is_full()
        && let Some(from) = next.take()
    {
        for found in database.rows(table, &from, FETCHED_ROWS)? {
            let found = found?;
            if page.is_full() {
                next = Some(found.key.to_vec());
                break;
            }
            let mut texts = found.values.iter().flatten().flatten();
            if wanted.is_empty() || texts.any(|text| text.contains(wanted)) {
                page.push(row(&found));
            } else {
                page.pass(1);
            }
            next = Some([&found.key[..], &[0]].concat());
        }
    }
    if let Some(from) = &next
        && database.rows(table, from, 1)?.next().is_none()
    {
        next = None;
    }
    let mut page = page.end(next.as_deref().map(to_hex));
    page["columns"] = table.columns().collect();
    page["total"] = database.size(table)?.rows.into();
    Ok(page)
}

fn row(row: &StoredRow) -> Value {
    let shown = |values: &Vec<Option<String>>| {
        let each = (ROW_BYTES / values.len().max(1)).min(EXCERPT_BYTES);
        let cut = |text: &String| excerpt_of(&text.as_bytes()[..text.len().min(each)], text.len());
        values.iter().map(|value| value.as_ref().map(cut)).collect::<Vec<_>>()
    };
    json!({ "values": row.values.as_ref().map(shown) })
}
