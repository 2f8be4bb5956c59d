//! Transfers: coordinators prepare them, and other clients finish them at any member. Payers commit
//! transfers between the same wallets at once, and the wallets move between groups.
//!
//! The number of a prepared transfer decides its outcome, so all clients agree on that without a
//! log. Each transfer writes an entry for both of its wallets.

use super::connection::Connection;
use super::homes::create;
use super::ledger::{SharedLedger, Stop};
use crate::cluster::witness::{Violation, violation};
use crate::mark::Mark;
use determinism::{Chance, Rng};
use sql::{Error, state};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const BANK: &str = "bank";
const BALANCED: &str = "each wallet holds the sum of its entries";
const KEPT: &str = "a prepared transaction ends only as it is told";

const TENANTS: u64 = 3;
const WALLETS: u64 = 4 * TENANTS;
/// How often a coordinator finishes its transfer by itself.
const FINISHES: Chance = Chance::percent(30);

const TABLES: [&str; 2] = [
    "create table wallets (tenant int, id int, balance int default 0, primary key (tenant, id))",
    "create table postings (tenant int, wallet int, transfer int, amount int,
        primary key (tenant, wallet, transfer), foreign key (tenant, wallet) references wallets)",
];

/// What a client of the bank does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Task {
    Prepare,
    Finish,
    Pay,
    Move,
    /// Fails until no prepared transfer is left.
    Judge,
}

/// What the clients were told.
#[derive(Default)]
pub(super) struct Transfers {
    pub(super) exists: bool,
    is_ready: bool,
    last: u64,
    /// Those whose PREPARE was sent.
    prepared: BTreeMap<u64, Progress>,
}

#[derive(Clone, Copy, Default)]
struct Progress {
    /// PREPARE was acknowledged, or a client has seen the transfer.
    is_prepared: bool,
    finishes_sent: u32,
    is_finished: bool,
    id: Option<u64>,
}

fn commits(transfer: u64) -> bool {
    !transfer.is_multiple_of(4)
}

/// In a session of the main database.
pub(super) async fn create_bank(
    connection: &mut Connection,
    ledger: &SharedLedger,
) -> Result<(), Stop> {
    create(connection, &format!("create database {BANK}")).await?;
    ledger.lock().transfers.exists = true;
    Ok(())
}

impl Task {
    pub(super) async fn run(
        self,
        connection: &mut Connection,
        ledger: &SharedLedger,
        rng: &mut Rng,
    ) -> Result<(), Stop> {
        let mut teller = Teller { connection, ledger, rng };
        if !ledger.lock().transfers.is_ready {
            teller.set_up().await?;
        }
        match self {
            Task::Prepare => teller.prepare().await,
            Task::Finish => teller.finish_some().await.map(drop),
            Task::Pay => {
                teller.write_transfer().await?;
                Ok(teller.connection.query("commit").await.map(drop)?)
            }
            Task::Move => teller.move_wallets().await,
            Task::Judge => match teller.finish_some().await? {
                0 => Ok(()),
                left => Err(Error::new(state::IO_ERROR, format!("{left} are prepared")).into()),
            },
        }
    }
}

struct Teller<'a> {
    connection: &'a mut Connection,
    ledger: &'a SharedLedger,
    rng: &'a mut Rng,
}

impl Teller<'_> {
    async fn set_up(&mut self) -> Result<(), Stop> {
        for table in TABLES {
            create(self.connection, table).await?;
        }
        // A client that comes late may meet a prepared transfer.
        let fill = format!(
            "set local lock_timeout = '2s'; insert into wallets select id % {TENANTS}, id
             from generate_series(0, {WALLETS} - 1) id on conflict do nothing"
        );
        self.connection.query(&fill).await?;
        self.ledger.lock().transfers.is_ready = true;
        Ok(())
    }

    async fn numbers(&mut self, query: &str) -> Result<Vec<Vec<i64>>, Stop> {
        let number = |text: &String| text.parse().expect("it is a number");
        let rows = self.connection.query(query).await?.rows;
        Ok(rows.iter().map(|row| row.iter().map(number).collect()).collect())
    }

    /// Leaves the transaction open, and returns the transfer's number.
    async fn write_transfer(&mut self) -> Result<u64, Stop> {
        let transfer = {
            let last = &mut self.ledger.lock().transfers.last;
            *last += 1;
            *last
        };
        let isolation = self.rng.pick(&["read committed", "read committed", "serializable"]);
        let begin = format!("begin isolation level {isolation}; set local lock_timeout = '2s'");
        self.connection.query(&begin).await?;
        let (first, amount) = (self.rng.below(WALLETS - 1), 1 + self.rng.below(9).cast_signed());
        let second = first + 1 + self.rng.below(WALLETS - 1 - first);
        for (wallet, amount) in [(first, -amount), (second, amount)] {
            let tenant = wallet % TENANTS;
            let write = format!(
                "update wallets set balance = balance + {amount}
                     where tenant = {tenant} and id = {wallet};
                 insert into postings values ({tenant}, {wallet}, {transfer}, {amount})"
            );
            self.connection.query(&write).await?;
        }
        Ok(transfer)
    }

    async fn prepare(&mut self) -> Result<(), Stop> {
        let transfer = self.write_transfer().await?;
        let id = match self.rng.flip() {
            true => Some(self.numbers("select txid_current()").await?[0][0].cast_unsigned()),
            false => None,
        };
        self.note(transfer, |progress| progress.id = id);
        self.connection.query(&format!("prepare transaction '{transfer}'")).await?;
        self.note(transfer, |progress| progress.is_prepared = true);
        self.ledger.reach(Mark::SqlWritten);
        if self.rng.chance(FINISHES) { self.finish(transfer).await } else { Ok(()) }
    }

    fn note<T>(&self, transfer: u64, change: impl FnOnce(&mut Progress) -> T) -> T {
        change(self.ledger.lock().transfers.prepared.entry(transfer).or_default())
    }

    /// Audits the bank, and finishes about half of the prepared transfers. Returns their number.
    async fn finish_some(&mut self) -> Result<usize, Stop> {
        let listed = self.audit().await?;
        for transfer in &listed {
            if self.rng.flip() {
                self.finish(*transfer).await?;
            }
        }
        Ok(listed.len())
    }

    async fn finish(&mut self, transfer: u64) -> Result<(), Stop> {
        self.note(transfer, |progress| progress.finishes_sent += 1);
        let verb = if commits(transfer) { "commit" } else { "rollback" };
        match self.connection.query(&format!("{verb} prepared '{transfer}'")).await {
            Ok(_) => self.ledger.reach(Mark::PreparedFinished),
            Err(error) if error.code != state::UNDEFINED_OBJECT => return Err(error.into()),
            Err(_) if self.note(transfer, |progress| progress.finishes_sent > 1) => {}
            Err(_) => violation(KEPT, format!("{transfer} is gone before its first {verb}"))?,
        }
        self.note(transfer, |progress| progress.is_finished = true);
        Ok(())
    }

    /// Reads all in one snapshot. Returns the transfers that are prepared there.
    async fn audit(&mut self) -> Result<BTreeSet<u64>, Stop> {
        let before = self.ledger.lock().transfers.prepared.clone();
        let all = "select 0, gid::bigint, 0, 0 from pg_prepared_xacts
            union all select 1, txid_snapshot_xmin(txid_current_snapshot()), 0, 0
            union all select 2, id, balance, 0 from wallets
            union all select 3, wallet, amount, transfer from postings";
        let mut seen = Seen::default();
        for row in self.numbers(all).await? {
            match row[0] {
                0 => _ = seen.listed.insert(row[1].cast_unsigned()),
                1 => seen.lower_bound = row[1].cast_unsigned(),
                2 => *seen.unexplained.entry(row[1]).or_default() += row[2],
                _ => {
                    *seen.unexplained.entry(row[1]).or_default() -= row[2];
                    *seen.entries.entry(row[3].cast_unsigned()).or_default() += 1;
                }
            }
        }
        seen.check(&before, &self.ledger.lock().transfers.prepared)?;
        for transfer in &seen.listed {
            self.note(*transfer, |progress| progress.is_prepared = true);
        }
        Ok(seen.listed)
    }

    async fn move_wallets(&mut self) -> Result<(), Stop> {
        let tenant = self.rng.below(TENANTS);
        let range = format!("from values ({tenant}) before values ({})", tenant + 1);
        let statement = match self.rng.below(5) {
            0 => format!("alter database {BANK} move"),
            1 => format!("alter database {BANK} split by tenant at values (1), (2)"),
            2 => format!("alter database {BANK} move by tenant {range}"),
            3 => format!("alter table wallets move before values ({})", tenant + 1),
            _ => "alter table postings move".to_owned(),
        };
        self.connection.query(&statement).await?;
        self.ledger.reach(Mark::RowsMoved);
        Ok(())
    }
}

/// One snapshot of the bank.
#[derive(Default)]
struct Seen {
    listed: BTreeSet<u64>,
    lower_bound: u64,
    /// By wallet: its balance, less its entries.
    unexplained: BTreeMap<i64, i64>,
    /// How many each transfer has.
    entries: BTreeMap<u64, u32>,
}

impl Seen {
    /// Compares it with what the clients were told before the read, and after it.
    fn check(
        &self,
        before: &BTreeMap<u64, Progress>,
        after: &BTreeMap<u64, Progress>,
    ) -> Result<(), Violation> {
        if let Some((wallet, rest)) = self.unexplained.iter().find(|(_, rest)| **rest != 0) {
            return violation(BALANCED, format!("wallet {wallet} has {rest} beyond its entries"));
        }
        if let Some((transfer, _)) = self.entries.iter().find(|(_, entries)| **entries != 2) {
            return violation(BALANCED, format!("transfer {transfer} lacks an entry"));
        }
        for (transfer, now) in after {
            let known = before.get(transfer).copied().unwrap_or_default();
            let is_listed = self.listed.contains(transfer);
            let is_written = self.entries.contains_key(transfer);
            let may_be_committed = commits(*transfer) && now.finishes_sent > 0;
            let is_gone = known.is_prepared && !is_listed;
            let wrong = match () {
                () if is_written && (is_listed || !may_be_committed) => "is written too early",
                () if is_listed && known.is_finished => "is prepared after its end",
                () if is_gone && now.finishes_sent == 0 => "has ended by itself",
                () if is_gone && commits(*transfer) && !is_written => "has lost its writes",
                () if is_listed && now.id.is_some_and(|id| id < self.lower_bound) => {
                    "lies below the lower bound"
                }
                () => continue,
            };
            return violation(KEPT, format!("transfer {transfer} {wrong}"));
        }
        Ok(())
    }
}
