//! Row locks: which rows FOR UPDATE and FOR SHARE lock, and in which mode.
//!
//! The keys of the rows travel up to the lock as hidden columns, also out of views and subqueries
//! in FROM. So only the rows that the locking query returns are locked. Not here: how locks are
//! taken (`execute::lock`).

use sql_types::error::state;
use sqlparser::ast::{Distinct, GroupByExpr, LockClause, LockType, NonBlock, Select};

use super::Binder;
use super::select::Item;
use super::system_columns::ROW_KEY;
use crate::names;
use crate::outcome::{Result, refuse};
use crate::plan::{Expr, OutputColumn, RowLock, Waiting};

/// Whether a query in FROM adds the keys of its tables to its columns.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Keys {
    #[default]
    Omitted,
    Returned,
}

/// The parts of a query's FROM whose rows are locked.
#[derive(Default)]
pub(super) enum Locked {
    #[default]
    Nothing,
    Named(Vec<String>),
    All,
}

impl Locked {
    pub(super) fn by(locks: &[LockClause]) -> Self {
        let named =
            clauses(locks).into_iter().map(|(_, lock)| names::parts(lock.of.as_ref()?).pop());
        named.collect::<Option<_>>().map_or(Self::All, Self::Named)
    }

    pub(super) fn includes(&self, table: &str) -> bool {
        match self {
            Self::Nothing => false,
            Self::Named(names) => names.iter().any(|name| name == table),
            Self::All => true,
        }
    }
}

impl Binder<'_> {
    /// FOR UPDATE needs rows that are those of tables.
    pub(super) fn check_locks(&self, select: &Select, locks: &[LockClause]) -> Result<()> {
        let (Some(lock), Some(what)) = (locks.first(), self.merges_rows(select)) else {
            return Ok(());
        };
        let lock = if lock.lock_type == LockType::Share { "FOR SHARE" } else { "FOR UPDATE" };
        refuse(state::FEATURE_NOT_SUPPORTED, format!("{lock} is not allowed with {what}"))
    }

    /// What makes the rows of a query others than those of its tables.
    fn merges_rows(&self, select: &Select) -> Option<&'static str> {
        let is_grouped =
            !matches!(&select.group_by, GroupByExpr::Expressions(values, _) if values.is_empty());
        Some(match &self.calls {
            _ if !matches!(select.distinct, None | Some(Distinct::All)) => "DISTINCT clause",
            _ if is_grouped => "GROUP BY clause",
            _ if select.having.is_some() => "HAVING clause",
            calls if !calls.aggregates.is_empty() => "aggregate functions",
            calls if !calls.windows.is_empty() => "window functions",
            calls if !calls.sets.is_empty() => "set-returning functions in the target list",
            _ => return None,
        })
    }

    /// The keys that a query returns behind its select list.
    pub(super) fn key_items(&self, select: &Select) -> Vec<Item> {
        let Some(scope) = self.scopes.last().filter(|_| self.merges_rows(select).is_none()) else {
            return Vec::new();
        };
        let keys = scope.columns.iter().enumerate().filter(|(_, key)| key.origin.1 == ROW_KEY);
        keys.map(|(position, key)| {
            let mut column = OutputColumn::computed("", key.data_type);
            (column.table, column.attribute) = key.origin;
            Item { value: Expr::Column(position), column }
        })
        .collect()
    }

    /// Where the keys of the tables are that FOR UPDATE locks.
    pub(super) fn lock_keys(&self, locks: &[LockClause]) -> Result<Vec<usize>> {
        let Some(scope) = self.scopes.last().filter(|_| !locks.is_empty()) else {
            return Ok(Vec::new());
        };
        let wanted: Vec<String> =
            locks.iter().filter_map(|lock| names::parts(lock.of.as_ref()?).pop()).collect();
        if let Some(name) = wanted.iter().find(|name| !self.is_table(scope, name)) {
            let message =
                format!("relation \"{name}\" in FOR UPDATE clause not found in FROM clause");
            return refuse(state::UNDEFINED_TABLE, message);
        }
        let locks_all = clauses(locks).iter().any(|(_, lock)| lock.of.is_none());
        let keys = scope.columns.iter().enumerate().filter(|(_, column)| {
            let is_named = column.table.as_ref().is_some_and(|table| wanted.contains(table));
            column.origin.1 == ROW_KEY && (locks_all || is_named)
        });
        Ok(keys.map(|(position, _)| position).collect())
    }
}

/// How the rows are locked, if they are. Of several clauses, the strongest mode holds for all, and
/// so does NOWAIT, or else SKIP LOCKED. PostgreSQL merges the clauses of one table in this way.
pub(super) fn row_lock(locks: &[LockClause]) -> Option<(RowLock, Waiting)> {
    const BY_STRENGTH: [RowLock; 4] =
        [RowLock::Update, RowLock::NoKeyUpdate, RowLock::Share, RowLock::KeyShare];
    let clauses = clauses(locks);
    let is_wanted = |mode: &RowLock| clauses.iter().any(|(wanted, _)| wanted == mode);
    let mode = BY_STRENGTH.into_iter().find(is_wanted)?;
    let has = |option| clauses.iter().any(|(_, lock)| lock.nonblock == Some(option));
    let wait = match (has(NonBlock::Nowait), has(NonBlock::SkipLocked)) {
        (true, _) => Waiting::Refuse,
        (false, true) => Waiting::Skip,
        (false, false) => Waiting::Wait,
    };
    Some((mode, wait))
}

/// The clauses as the client wrote them. The parser puts a bare clause before one with KEY.
fn clauses(mut locks: &[LockClause]) -> Vec<(RowLock, &LockClause)> {
    let mut found = Vec::new();
    while let [first, rest @ ..] = locks {
        let LockClause { lock_type, of, nonblock } = first;
        let is_bare = of.is_none() && nonblock.is_none();
        let with_key = rest.first().filter(|next| is_bare && next.lock_type == *lock_type);
        found.push(match (lock_type, with_key) {
            (LockType::Share, Some(next)) => (RowLock::KeyShare, next),
            (LockType::Update, Some(next)) => (RowLock::NoKeyUpdate, next),
            (LockType::Share, None) => (RowLock::Share, first),
            (LockType::Update, None) => (RowLock::Update, first),
        });
        locks = &rest[usize::from(with_key.is_some())..];
    }
    found
}
