//! The handover: one member alone writes a new table, so its locks are delegated to that member.
//! While a transaction there holds a row, writers at all members come for it. Each has to wait.
//!
//! A fault may cost a lock, so this runs only in the closing.

use super::connection::Connection;
use super::ledger::{SharedLedger, Stop};
use crate::cluster::witness::Violation;
use crate::mark::Mark;
use determinism::{MILLISECOND, Rng, SECOND};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

const EXCLUSIVE: &str = "one writer holds a row at a time";

/// Nanoseconds until the leader has heard again from members that it had given up.
const CALM: u64 = 2 * SECOND;
/// The first writer holds the row for so many nanoseconds at most, which is several rounds of the
/// leader, and each other one for so many.
const FIRST_HOLD: u64 = 2 * SECOND;
const HOLD: u64 = 50 * MILLISECOND;

/// What the writers of one closing share.
#[derive(Clone, Default)]
pub(super) struct Handover(Arc<Mutex<Row>>);

#[derive(Default)]
struct Row {
    /// Known once the first writer holds the row.
    table: Option<String>,
    /// From the answer to an UPDATE until COMMIT is sent.
    is_held: bool,
    /// A process has ended, and its locks with it.
    is_called_off: bool,
}

impl Handover {
    fn row(&self) -> MutexGuard<'_, Row> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn has_begun(&self) -> bool {
        self.row().table.is_some()
    }

    pub(super) fn is_awaited(&self) -> bool {
        !self.has_begun() && !self.row().is_called_off
    }

    pub(super) fn call_off(&self) {
        self.row().is_called_off = true;
    }

    /// Runs the first writer, or one of the others once that has begun.
    pub(super) async fn write(
        &self,
        connection: &mut Connection,
        ledger: &SharedLedger,
        rng: &mut Rng,
    ) -> Result<(), Stop> {
        let known = self.row().table.clone();
        let (table, hold) = match known {
            Some(table) => (table, HOLD),
            None => (create_table(connection, rng).await?, FIRST_HOLD),
        };
        let lock = rng.pick(&["update TABLE set n = n + 1", "select from TABLE for no key update"]);
        connection.query(&format!("begin; {}", lock.replace("TABLE", &table))).await?;
        self.row().table = Some(table);
        let was_held = std::mem::replace(&mut self.row().is_held, true);
        if was_held && !self.row().is_called_off {
            let detail = format!("`{lock}` has not waited for an open transaction");
            return Err(Violation { invariant: EXCLUSIVE, detail }.into());
        }
        connection.pause(rng.below(hold)).await;
        self.row().is_held = false;
        connection.query("commit").await?;
        ledger.reach(Mark::SqlWritten);
        Ok(())
    }
}

/// Returns its name. Its row is written once, which gets the delegation.
async fn create_table(connection: &mut Connection, rng: &mut Rng) -> Result<String, Stop> {
    let table = format!("counter_{}", rng.bits());
    connection.pause(CALM).await;
    connection.query(&format!("create table {table} (id int primary key, n int)")).await?;
    connection.query(&format!("insert into {table} values (1, 0)")).await?;
    connection.pause(rng.below(HOLD)).await;
    Ok(table)
}
