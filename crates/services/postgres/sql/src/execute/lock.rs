//! SELECT … FOR UPDATE and FOR SHARE.
//!
//! The leader is asked for many rows at once, so the cursor reads ahead. Two locks for a row give
//! PostgreSQL's conflicts between the four modes, and with writers. Below feature level 6, the
//! leader keeps two others, and writers of other nodes meet only what `locked_rows` adds to the
//! commit.
//!
//! | Mode              | The row   | Its keys  | Below level 6: the row | Its second lock |
//! |-------------------|-----------|-----------|------------------------|-----------------|
//! | FOR KEY SHARE     |           | shared    | shared                 |                 |
//! | FOR SHARE         | shared    |           | shared                 | shared          |
//! | FOR NO KEY UPDATE | exclusive |           | shared                 | exclusive       |
//! | FOR UPDATE        | exclusive | exclusive | exclusive              |                 |

use std::collections::VecDeque;

use bytes::Bytes;
use sql_transactions::{LockMode, LockName, WaitPolicy};
use sql_types::error::state;
use sql_types::value::datum::{Datum, Row};

use super::locked_rows::LockedRows;
use super::{Cursor, Demand, open_for};
use crate::context::{Claim, Context};
use crate::locks::Strength;
use crate::outcome::{Result, refuse};
use crate::plan::{Node, RowLock, Waiting};

/// Rows that are asked for at once.
const AHEAD_MAX: usize = 1000;
/// Rows that are looked at for one, if others may have some of them.
const SKIPPED: usize = 32;

struct Lock {
    input: Box<dyn Cursor>,
    /// The columns that hold keys of rows.
    keys: Vec<usize>,
    mode: RowLock,
    is_delegated: bool,
    /// The tables that rows have come from.
    tables: Vec<LockedRows>,
    wait: Waiting,
    /// Rows that are still needed.
    wanted: usize,
    ahead: VecDeque<Row>,
    /// The first lock of those rows that the leader was not asked for.
    unclaimed: Option<Bytes>,
}

pub(super) fn open(node: &Node, demand: Demand, context: &mut Context) -> Result<Box<dyn Cursor>> {
    let Node::Lock { input, keys, mode, wait, is_temporary } = node else {
        unreachable!("it is a lock")
    };
    if context.transaction.read_only && !is_temporary {
        context.refuse_if_read_only(&format!("SELECT {}", mode.clause()))?;
    }
    context.locker().resume_row_sets()?;
    context.depend_on_resolved(None)?;
    let wanted = demand.most().unwrap_or(usize::MAX);
    Ok(Box::new(Lock {
        input: open_for(input, Demand::About(rows_ahead(*wait, wanted)), context)?,
        keys: keys.clone(),
        mode: *mode,
        is_delegated: context.locks.are_delegated(),
        tables: Vec::new(),
        wait: *wait,
        wanted,
        ahead: VecDeque::new(),
        unclaimed: None,
    }))
}

/// How many rows are read before their locks are asked for.
fn rows_ahead(wait: Waiting, wanted: usize) -> usize {
    let each = if wait == Waiting::Skip { SKIPPED } else { 1 };
    wanted.saturating_mul(each).min(AHEAD_MAX)
}

fn second_lock(row: &[u8]) -> Bytes {
    LockName::SecondOf(row).key()
}

fn is_ours(claim: &Bytes, context: &Context) -> bool {
    context.locks.claim_of(claim) == Claim::Ours
}

fn key_of(row: &Row, column: usize) -> Option<Bytes> {
    match &row[column] {
        Datum::Bytes(key) => Some(Bytes::copy_from_slice(key)),
        _ => None,
    }
}

impl Lock {
    /// Reads some rows, and asks for their locks.
    fn read_ahead(&mut self, context: &mut Context) -> Result<()> {
        let wait_policy = match self.wait {
            Waiting::Wait => WaitPolicy::Waits,
            Waiting::Refuse => WaitPolicy::Refuses,
            Waiting::Skip => WaitPolicy::Skips,
        };
        while self.ahead.len() < rows_ahead(self.wait, self.wanted)
            && let Some(row) = self.input.next(context)?
        {
            self.ahead.push_back(row);
        }
        let keys = self.ahead.iter().flat_map(|row| self.keys.iter().map(|at| key_of(row, *at)));
        let keys: Vec<Bytes> = keys.flatten().collect();
        // A joined row takes several locks, and skipping some of them would not do.
        let enough = if self.keys.len() == 1 { self.wanted } else { usize::MAX };
        if self.is_delegated {
            let mode = match self.mode {
                RowLock::KeyShare | RowLock::Share => LockMode::Shared,
                RowLock::NoKeyUpdate => LockMode::Exclusive,
                RowLock::Update => LockMode::WithKeys,
            };
            let stored = keys.iter().filter(|key| !crate::catalog::temporary::is_key(key));
            let mut names: Vec<Bytes> = stored.flat_map(|key| self.claims(key)).collect();
            if self.wait == Waiting::Wait {
                let count = context.locker().claimable_in_order(&names, mode);
                self.unclaimed = names.drain(count..).next();
            }
            return context.locker().claim_rows(&names, mode, wait_policy, enough);
        }
        let second = match self.mode {
            RowLock::Update => {
                return context.locker().claim_rows(
                    &keys,
                    LockMode::Exclusive,
                    wait_policy,
                    enough,
                );
            }
            RowLock::KeyShare => {
                return context.locker().claim_rows(&keys, LockMode::Shared, wait_policy, enough);
            }
            RowLock::Share => LockMode::Shared,
            RowLock::NoKeyUpdate => LockMode::Exclusive,
        };
        // The second locks decide which rows are taken. If the row's own one is refused then,
        // another row takes its place.
        let is_chosen = |key: &&Bytes| is_ours(&second_lock(key), context);
        let chosen: Vec<Bytes> = keys.iter().filter(is_chosen).cloned().collect();
        context.locker().claim_rows(&chosen, LockMode::Shared, wait_policy, usize::MAX)?;
        let is_open = |key: &&Bytes| {
            let is_done = context.locks.has_claimed_alone(key) && wait_policy != WaitPolicy::Skips;
            !is_done
                && context.locks.claim_of(key) != Claim::Others
                && !crate::catalog::temporary::is_key(key)
        };
        let open: Vec<Bytes> = keys.iter().filter(is_open).map(|key| second_lock(key)).collect();
        context.locker().claim_rows(&open, second, wait_policy, enough)
    }

    /// Whether the leader has to be asked before the next row is taken.
    fn has_reached_unclaimed(&self) -> bool {
        let Some((name, row)) = self.unclaimed.as_ref().zip(self.ahead.front()) else {
            return false;
        };
        let mut keys = self.keys.iter().filter_map(|at| key_of(row, *at));
        keys.any(|key| self.claims(&key).contains(name))
    }

    /// The names by which the leader is asked for a row.
    fn claims(&self, key: &Bytes) -> Vec<Bytes> {
        match (self.is_delegated, self.mode) {
            (true, RowLock::KeyShare) => vec![LockName::KeysOf(key).key()],
            (false, RowLock::Share | RowLock::NoKeyUpdate) => vec![second_lock(key), key.clone()],
            _ => vec![key.clone()],
        }
    }

    /// Whether the session has the row now.
    fn take(&mut self, key: &Bytes, context: &mut Context) -> Result<bool> {
        let claims = self.claims(key);
        // A change of other columns does not matter to the lock of the keys.
        let ignores_changes = self.is_delegated && self.mode == RowLock::KeyShare;
        for claim in &claims {
            let claim = if ignores_changes {
                context.locks.claim_of(claim)
            } else {
                context.locker().claimed(claim)?
            };
            if claim == Claim::Others {
                return Ok(false);
            }
        }
        let known = self.tables.iter().position(|rows| rows.has(key));
        if known.is_none() {
            self.tables.push(LockedRows::of(key, self.mode, context)?);
        }
        let rows = &self.tables[known.unwrap_or(self.tables.len() - 1)];
        let waits = self.wait == Waiting::Wait;
        let is_in_set = context.locker().lock_in_set(key, self.mode, waits)?;
        let has = match self.mode {
            _ if is_in_set => true,
            RowLock::KeyShare => {
                context.locker().lock_key(&rows.table, key, Strength::Shared, waits)?
            }
            RowLock::Share => context.locker().lock(key, Strength::Shared, waits)?,
            RowLock::NoKeyUpdate => context.locker().lock(key, Strength::Exclusive, waits)?,
            RowLock::Update => {
                context.locker().lock(key, Strength::Exclusive, waits)?
                    && context.locker().lock_key(&rows.table, key, Strength::Exclusive, waits)?
            }
        };
        if has {
            for claim in claims {
                if is_ours(&claim, context) {
                    context.locks.hold(&claim);
                }
            }
            rows.add(key, context)?;
        } else if self.wait == Waiting::Skip
            && (context.locks.has_unasked_claims() || claims.iter().any(|it| is_ours(it, context)))
        {
            // This row has counted among those that are enough. In a split table, that can also be
            // one whose lock this node gives by itself.
            context.locks.pass_claims(claims);
            self.read_ahead(context)?;
        }
        Ok(has)
    }
}

impl Cursor for Lock {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        'rows: loop {
            if self.ahead.is_empty() || self.has_reached_unclaimed() {
                self.read_ahead(context)?;
            }
            let Some(row) = self.ahead.pop_front() else { return Ok(None) };
            let keys: Vec<Bytes> = self.keys.iter().filter_map(|at| key_of(&row, *at)).collect();
            for key in keys {
                if self.take(&key, context)? {
                    continue;
                }
                if self.wait == Waiting::Skip {
                    continue 'rows;
                }
                let message = "could not obtain lock on row in relation";
                return refuse(state::LOCK_NOT_AVAILABLE, message);
            }
            self.wanted = self.wanted.saturating_sub(1);
            return Ok(Some(row));
        }
    }
}
