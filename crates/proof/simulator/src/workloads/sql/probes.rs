//! Probes: writes that also read rows which they do not lock. A follower takes their snapshot from
//! the read index that comes with its locks, and that snapshot must have all acknowledged writes.

use super::connection::Connection;
use super::ledger::{SharedLedger, Stop};
use crate::cluster::witness::Violation;
use crate::mark::Mark;
use determinism::Rng;
use sql::state;

const FRESH: &str = "a write sees what was acknowledged";
const ROWS: usize = 8;

/// What the probing clients were told.
#[derive(Default)]
pub(super) struct Probes {
    has_table: bool,
    /// The greatest count of each row.
    counts: [u64; ROWS],
}

/// Counts one row on, and sums up all of them.
pub(super) async fn probe(
    connection: &mut Connection,
    ledger: &SharedLedger,
    rng: &mut Rng,
) -> Result<(), Stop> {
    if !ledger.lock().probes.has_table {
        match connection.query("create table probes (id int primary key, n bigint)").await {
            Err(error) if error.code != state::DUPLICATE_TABLE => return Err(error.into()),
            _ => ledger.lock().probes.has_table = true,
        }
    }
    let (row, known) = (rng.index(ROWS), ledger.lock().probes.counts);
    let returning = "returning n, (select coalesce(sum(n), 0) from probes)";
    let statement = match known[row] {
        0 => format!(
            "insert into probes values ({row}, 1)
            on conflict (id) do update set n = probes.n + 1 {returning}"
        ),
        // A stale snapshot may not lead to the row at all.
        last => format!("update probes set n = n + 1 where id = {row} and n >= {last} {returning}"),
    };
    let rows = connection.query(&statement).await?.rows;
    let numbers: Vec<u64> = rows.iter().flatten().filter_map(|text| text.parse().ok()).collect();
    match numbers[..] {
        [count, sum] if count > known[row] && sum >= known.iter().sum() => {
            ledger.reach(Mark::SqlWritten);
            let greatest = &mut ledger.lock().probes.counts[row];
            *greatest = count.max(*greatest);
            Ok(())
        }
        _ => {
            let detail = format!("`{statement}` has returned {rows:?} after the counts {known:?}");
            Err(Violation { invariant: FRESH, detail }.into())
        }
    }
}
