//! Row locks: which rows FOR UPDATE and FOR SHARE lock, and in which mode.
//!
//! The keys of the rows travel up to the lock as hidden columns, also out of views and subqueries
//! in FROM. So only the rows that the locking query returns are locked. Not here: how locks are
//! taken (`execute::lock`).

use sql_syntax::tree::{LockStrength, LockWait, Name, RowLock as LockClause, Select};
use sql_types::error::state;

use super::Binder;
use super::select::Item;
use super::system_columns::ROW_KEY;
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
        if locks.iter().any(|lock| lock.of.is_empty()) {
            return Self::All;
        }
        Self::Named(named_tables(locks).map(str::to_owned).collect())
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
        let lock = mode_of(lock).clause();
        refuse(state::FEATURE_NOT_SUPPORTED, format!("{lock} is not allowed with {what}"))
    }

    /// What makes the rows of a query others than those of its tables.
    fn merges_rows(&self, select: &Select) -> Option<&'static str> {
        Some(match &self.calls {
            _ if select.distinct.is_some() => "DISTINCT clause",
            _ if !select.group_by.is_empty() => "GROUP BY clause",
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
        if let Some(name) = named_tables(locks).find(|name| !self.is_table(scope, name)) {
            let message =
                format!("relation \"{name}\" in FOR UPDATE clause not found in FROM clause");
            return refuse(state::UNDEFINED_TABLE, message);
        }
        let locked = Locked::by(locks);
        let keys = scope.columns.iter().enumerate().filter(|(_, column)| {
            column.origin.1 == ROW_KEY
                && locked.includes(column.table.as_deref().unwrap_or_default())
        });
        Ok(keys.map(|(position, _)| position).collect())
    }

    /// Whether all of these keys are those of temporary tables.
    pub(super) fn are_temporary(&self, keys: &[usize]) -> bool {
        let table = |key: usize| {
            self.context.known_catalog.relation(self.scopes.last()?.columns[key].origin.0)
        };
        keys.iter().all(|key| table(*key).is_some_and(|table| table.is_temporary()))
    }
}

/// How the rows are locked, if they are. Of several clauses, the strongest mode holds for all, and
/// so does NOWAIT, or else SKIP LOCKED. PostgreSQL merges the clauses of one table in this way.
pub(super) fn row_lock(locks: &[LockClause]) -> Result<Option<(RowLock, Waiting)>> {
    let modes = locks.iter().map(mode_of);
    let has = |wait| locks.iter().any(|lock| lock.wait == wait);
    let wait = match (has(LockWait::NoWait), has(LockWait::SkipLocked)) {
        (true, _) => Waiting::Refuse,
        (false, true) => Waiting::Skip,
        (false, false) => Waiting::Wait,
    };
    let (skipping, others): (Vec<_>, Vec<_>) =
        locks.iter().cloned().partition(|lock| lock.wait == LockWait::SkipLocked);
    let covers_others = match (Locked::by(&skipping), Locked::by(&others)) {
        (Locked::Named(own), Locked::Named(others)) => others.iter().all(|it| own.contains(it)),
        (own, _) => matches!(own, Locked::All),
    };
    if matches!(wait, Waiting::Skip) && !covers_others {
        let message = "SKIP LOCKED for only some of the locked tables is not supported";
        return refuse(state::FEATURE_NOT_SUPPORTED, message);
    }
    Ok(modes.max().map(|mode| (mode, wait)))
}

fn mode_of(lock: &LockClause) -> RowLock {
    match lock.strength {
        LockStrength::KeyShare => RowLock::KeyShare,
        LockStrength::Share => RowLock::Share,
        LockStrength::NoKeyUpdate => RowLock::NoKeyUpdate,
        LockStrength::Update => RowLock::Update,
    }
}

/// The tables behind OF.
fn named_tables(locks: &[LockClause]) -> impl Iterator<Item = &str> {
    locks.iter().flat_map(|lock| &lock.of).map(Name::last)
}
