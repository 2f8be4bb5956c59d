//! Contention: writers at all members work on the same few rows at READ COMMITTED, while those rows
//! move and leaders hand over. Neither is a fault, so no transaction may get 40001.
//!
//! A commit relies on each row that it has locked. So a lock that ends early shows as 40001 too,
//! since the transactions forbid their replay. This runs only in the closing.

use super::connection::{Connection, Member};
use super::ledger::{SharedLedger, Stop};
use crate::cluster::witness::Violation;
use crate::mark::Mark;
use determinism::{MILLISECOND, Rng};
use replica::Ask;
use sql::state;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tasks::DirectHost;

const COMMITS: &str = "without a fault, READ COMMITTED commits";

/// Transactions of each member's writer.
pub(super) const TRANSACTIONS: usize = 10;
/// Mean nanoseconds between two statements.
const PAUSE: u64 = 10 * MILLISECOND;
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

/// `@` stands for the schema, and `#` for the number of a row. No index has the children's parent.
const TABLES: &str = "create schema @;
    create table @.parents (id int primary key, name int unique, n int);
    create table @.children (id int primary key, parent int references @.parents on delete cascade);
    insert into @.parents select g, g, 0 from generate_series(0, 5) g;
    insert into @.children select id, id from @.parents";
const ROWS: u64 = 6;
const STATEMENTS: [&str; 12] = [
    "update @.parents set n = n + 1 where id = #",
    "update @.parents set n = n + 1 where id % 2 = # % 2",
    "select from @.parents where id = # for update; select from @.children where parent = #",
    "select from @.parents where id > # for share",
    "delete from @.parents where id = #",
    "delete from @.parents where id = (select id from @.parents limit 1 for update skip locked)",
    "insert into @.parents select g, g, 0 from generate_series(0, #) g on conflict do nothing",
    "insert into @.parents values (#, #, 0) on conflict (id) do update set n = parents.n + 1",
    "insert into @.children select id, id from @.parents where id < # on conflict do nothing",
    "delete from @.children where id = #",
    "savepoint s; delete from @.parents where id > #; rollback to s",
    "select pg_advisory_xact_lock(# % 2)",
];
const MOVES: [&str; 3] = [
    "alter table @.parents move",
    "alter table @.parents move before values (3)",
    "alter table @.children move",
];

/// What the writers of one closing share.
#[derive(Clone, Default)]
pub(super) struct Contention(Arc<Mutex<Progress>>);

#[derive(Default)]
struct Progress {
    /// Known once the tables exist.
    schema: Option<String>,
    /// A process has ended, and its locks with it.
    is_called_off: bool,
}

/// One call of a client.
#[derive(Clone, Copy)]
pub(super) enum Step {
    Create,
    Write,
    Move,
    MoveDatabase,
    TransferLeadership,
}

impl Contention {
    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_awaited(&self) -> bool {
        let progress = self.progress();
        progress.schema.is_none() && !progress.is_called_off
    }

    pub(super) fn call_off(&self) {
        self.progress().is_called_off = true;
    }

    pub(super) async fn run(
        &self,
        step: Step,
        (member, connection): (&Member, &mut Connection),
        ledger: &SharedLedger,
        rng: &mut Rng,
    ) -> Result<(), Stop> {
        let schema = self.progress().schema.clone();
        match (step, schema) {
            (Step::Create, _) => {
                let schema = format!("contention_{}", rng.bits());
                connection.query(&TABLES.replace('@', &schema)).await?;
                self.progress().schema = Some(schema);
            }
            (_, None) => {}
            (Step::Write, Some(schema)) => {
                self.judge(write(connection, &schema, rng).await)?;
                ledger.reach(Mark::SqlWritten);
            }
            (Step::Move, Some(schema)) => {
                connection.query(&rng.pick(&MOVES).replace('@', &schema)).await?;
                ledger.reach(Mark::RowsMoved);
            }
            (Step::MoveDatabase, _) => {
                connection.query("alter database postgres move").await?;
                ledger.reach(Mark::DatabaseMoved);
            }
            (Step::TransferLeadership, _) => {
                let (group, ask) = (member.tables.first(), Ask::TransferLeadership { to: None });
                if let Some(group) = group {
                    // Only the leader's member succeeds.
                    drop(member.host.request(group, ask, TRANSFER_TIMEOUT).await);
                }
            }
        }
        Ok(())
    }

    fn judge(&self, written: Result<(), sql::Error>) -> Result<(), Stop> {
        match written {
            Err(error)
                if error.code == state::SERIALIZATION_FAILURE && !self.progress().is_called_off =>
            {
                let detail =
                    format!("{}. {}", error.message, error.hint.as_deref().unwrap_or_default());
                Err(Violation { invariant: COMMITS, detail }.into())
            }
            written => Ok(written?),
        }
    }
}

/// Runs one transaction. The hint of its error has all its statements.
async fn write(connection: &mut Connection, schema: &str, rng: &mut Rng) -> Result<(), sql::Error> {
    let mut statements = vec!["begin; prepare p as select 1; deallocate p".to_owned()];
    for _ in 0..rng.between(1, 3) {
        let row = rng.below(ROWS).to_string();
        statements.push(rng.pick(&STATEMENTS).replace('@', schema).replace('#', &row));
    }
    statements.push("commit".to_owned());
    for (count, statement) in statements.iter().enumerate() {
        let sent = || format!("It was sent: {}", statements[..=count].join("; "));
        connection.query(statement).await.map_err(|error| error.hint(sent()))?;
        connection.pause(rng.exponential(PAUSE)).await;
    }
    Ok(())
}
