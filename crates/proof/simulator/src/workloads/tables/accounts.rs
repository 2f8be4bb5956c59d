//! Accounts in tables: transfers that keep the sum, audits of it, and withdrawals from two accounts
//! that may not be overdrawn together.
//!
//! An account without money has no row. Every transaction checks what it sees, whether it commits
//! or not, since a snapshot is never half of something.

use crate::cluster::witness::Violation;
use crate::workloads::tables::lists::{key, number, numbers, scan};
use crate::workloads::tables::table_client::{Next, Script, Statement, Stop};
use bytes::Bytes;
use checkers::serializability::Isolation;
use determinism::{MILLISECOND, Rng};
use sql_rows::Span;
use sql_transactions::{Check, Row, Transaction, Unready};

pub(crate) const ACCOUNTS: u32 = 103;
const ACCOUNT_COUNT: u64 = 6;
pub(crate) const PAIRS: u32 = 104;
const PAIR_COUNT: u64 = 3;

/// Moves money between accounts. The sum of all is always zero.
pub(crate) struct Transfers {
    rng: Rng,
    /// What was taken from one account and not yet given to another.
    taken: i64,
}

/// Reads all accounts again and again in one transaction, and always sees the same.
pub(crate) struct Audits {
    rng: Rng,
    seen: Option<Vec<Row>>,
}

/// Withdraws money if two accounts have it together. Read alone, neither tells.
pub(crate) struct Withdrawals {
    rng: Rng,
}

impl Transfers {
    /// A client that has moved nothing.
    pub(crate) fn new(rng: Rng) -> Transfers {
        Transfers { rng, taken: 0 }
    }
}

impl Audits {
    /// An auditor who has seen nothing.
    pub(crate) fn new(rng: Rng) -> Audits {
        Audits { rng, seen: None }
    }
}

impl Withdrawals {
    /// A client that has withdrawn nothing.
    pub(crate) fn new(rng: Rng) -> Withdrawals {
        Withdrawals { rng }
    }
}

fn amount(value: &Bytes) -> i64 {
    numbers(value)[0].cast_signed()
}

fn balance(transaction: &mut Transaction, account: &Bytes) -> Result<i64, Unready> {
    Ok(transaction.get(account, Check::AtCommit)?.as_ref().map_or(0, amount))
}

fn set_balance(transaction: &mut Transaction, account: Bytes, balance: i64) {
    match balance {
        0 => transaction.delete(account),
        _ => transaction.put(account, number(balance.cast_unsigned())),
    }
}

impl Script for Transfers {
    fn begin(&mut self) -> Isolation {
        self.taken = 0;
        self.rng.pick(&[Isolation::Serializable, Isolation::ReadCommitted])
    }

    fn run(
        &mut self,
        Statement { transaction, look, .. }: &mut Statement<'_>,
    ) -> Result<Next, Stop> {
        let account = key(ACCOUNTS, &[self.rng.below(ACCOUNT_COUNT)]);
        if self.taken != 0 {
            let before = balance(transaction, &account)?;
            set_balance(transaction, account, before + self.taken);
            return Ok(Next::Commit);
        }
        let all = scan(transaction, Span::prefix(&key(ACCOUNTS, &[])), *look)?;
        let sum: i64 = all.iter().map(|(_, value)| amount(value)).sum();
        if sum != 0 {
            let detail = format!("at {:?}, the sum is {sum}: {all:?}", transaction.timestamp());
            return Err(Stop::Violation(Violation { invariant: "transfers keep the sum", detail }));
        }
        if self.rng.below(4) == 0 {
            return Ok(Next::Commit);
        }
        let before = balance(transaction, &account)?;
        // Often all that there is, so that rows come and go.
        self.taken = if before != 0 && self.rng.flip() { before } else { 5 };
        set_balance(transaction, account, before - self.taken);
        Ok(Next::Statement)
    }
}

impl Script for Audits {
    fn begin(&mut self) -> Isolation {
        self.seen = None;
        Isolation::Serializable
    }

    fn pause(&self) -> u64 {
        300 * MILLISECOND
    }

    fn run(
        &mut self,
        Statement { transaction, look, .. }: &mut Statement<'_>,
    ) -> Result<Next, Stop> {
        let all = scan(transaction, Span::prefix(&key(ACCOUNTS, &[])), *look)?;
        if let Some(seen) = self.seen.as_ref().filter(|seen| **seen != all) {
            let detail = format!("at {:?}: {seen:?}, then {all:?}", transaction.timestamp());
            return Err(Stop::Violation(Violation {
                invariant: "a snapshot does not change",
                detail,
            }));
        }
        self.seen = Some(all);
        Ok(if self.rng.below(6) == 0 { Next::Commit } else { Next::Statement })
    }
}

impl Script for Withdrawals {
    fn begin(&mut self) -> Isolation {
        Isolation::Serializable
    }

    fn run(
        &mut self,
        Statement { transaction, look, .. }: &mut Statement<'_>,
    ) -> Result<Next, Stop> {
        let pair = self.rng.below(PAIR_COUNT);
        let accounts = [0, 1].map(|account| key(PAIRS, &[pair, account]));
        let sum = if self.rng.flip() {
            balance(transaction, &accounts[0])? + balance(transaction, &accounts[1])?
        } else {
            let rows = scan(transaction, Span::prefix(&key(PAIRS, &[pair])), *look)?;
            rows.iter().map(|(_, value)| amount(value)).sum()
        };
        if sum < 0 {
            let detail = format!("pair {pair} has {sum} at {:?}", transaction.timestamp());
            return Err(Stop::Violation(Violation { invariant: "no pair is overdrawn", detail }));
        }
        let account = self.rng.pick(&[0, 1]);
        let change = if sum > 0 { -sum } else { 3 };
        let before = balance(transaction, &accounts[account])?;
        set_balance(transaction, accounts[account].clone(), before + change);
        Ok(Next::Commit)
    }
}
