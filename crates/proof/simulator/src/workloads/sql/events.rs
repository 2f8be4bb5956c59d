//! Events: writers stamp their rows with their transaction's id, and followers read only below the
//! lower bound of their snapshot, as event stores do.
//!
//! The rows below a bound that any client has seen must never change again.

use super::connection::Connection;
use super::ledger::{SharedLedger, Stop};
use crate::cluster::witness::{Violation, violation};
use crate::mark::Mark;
use determinism::{Chance, Rng, SECOND};
use sql::{Error, state};
use std::collections::BTreeSet;

const FOLLOWED: &str = "a reader below the lower bound misses no row";
const IDS: &str = "a transaction has one id of its own";

/// How often a writer keeps its transaction open, and for how many nanoseconds at most. That is
/// longer than the lease of its id.
const LINGERS: Chance = Chance::percent(30);
const LINGER: u64 = 3 * SECOND;
const ROLLS_BACK: Chance = Chance::percent(15);

/// What the clients were told.
#[derive(Default)]
pub(super) struct Events {
    has_table: bool,
    /// All ids that writers have got, and those whose commits were acknowledged.
    given: BTreeSet<u64>,
    committed: BTreeSet<u64>,
    /// The greatest bound that a follower has seen, and the rows below it.
    bound: u64,
    below: BTreeSet<u64>,
}

impl Events {
    fn note_read(&mut self, bound: u64, rows: BTreeSet<u64>) -> Result<(), Violation> {
        let common = ..bound.min(self.bound);
        let (new, known) = (rows.range(common), self.below.range(common));
        if !new.clone().eq(known.clone()) {
            let (new, known) = (BTreeSet::from_iter(new), BTreeSet::from_iter(known));
            let odd = Vec::from_iter(new.symmetric_difference(&known));
            return violation(
                FOLLOWED,
                format!("two readers disagree on {odd:?} below {common:?}"),
            );
        }
        if bound > self.bound {
            (self.bound, self.below) = (bound, rows);
        }
        self.check_committed()
    }

    fn check_committed(&self) -> Result<(), Violation> {
        match self.committed.range(..self.bound).find(|id| !self.below.contains(id)) {
            Some(id) => violation(FOLLOWED, format!("{id} has committed below {}", self.bound)),
            None => Ok(()),
        }
    }
}

async fn create_table(connection: &mut Connection, ledger: &SharedLedger) -> Result<(), Stop> {
    if !ledger.lock().events.has_table {
        let create = "create table events (stamp xid8 not null default pg_current_xact_id())";
        match connection.query(create).await {
            Err(error) if error.code != state::DUPLICATE_TABLE => return Err(error.into()),
            _ => ledger.lock().events.has_table = true,
        }
    }
    Ok(())
}

async fn numbers(connection: &mut Connection, query: &str) -> Result<Vec<u64>, Stop> {
    let rows = connection.query(query).await?.rows;
    Ok(rows.iter().flatten().map(|text| text.parse().expect("an id is a number")).collect())
}

/// Writes one event, by a single statement or in a block.
pub(super) async fn write_event(
    connection: &mut Connection,
    ledger: &SharedLedger,
    rng: &mut Rng,
) -> Result<(), Stop> {
    create_table(connection, ledger).await?;
    let is_block = rng.flip();
    if is_block {
        connection.query("begin").await?;
    }
    let id = numbers(connection, "insert into events default values returning stamp").await?[0];
    if !ledger.lock().events.given.insert(id) {
        violation(IDS, format!("two transactions have got {id}"))?;
    }
    if is_block {
        if rng.chance(LINGERS) {
            connection.pause(rng.below(LINGER)).await;
        }
        let again = numbers(connection, "select txid_current()").await?;
        if again != [id] {
            violation(IDS, format!("transaction {id} is {again:?} now"))?;
        }
        if rng.chance(ROLLS_BACK) {
            return Ok(());
        }
        connection.query("commit").await?;
    }
    ledger.reach(Mark::SqlWritten);
    let events = &mut ledger.lock().events;
    events.committed.insert(id);
    Ok(events.check_committed()?)
}

/// Reads the events below the lower bound.
pub(super) async fn follow_events(
    connection: &mut Connection,
    ledger: &SharedLedger,
) -> Result<(), Stop> {
    create_table(connection, ledger).await?;
    let query = "select stamp from events where stamp < pg_snapshot_xmin(pg_current_snapshot())
        union all select pg_snapshot_xmin(pg_current_snapshot()) order by 1";
    let mut rows = numbers(connection, query).await?;
    let bound = rows.pop().expect("the bound is the last row");
    Ok(ledger.lock().events.note_read(bound, rows.into_iter().collect())?)
}

/// Fails until the bound has passed all ids, also those of dead processes.
pub(super) async fn judge_events(
    connection: &mut Connection,
    ledger: &SharedLedger,
) -> Result<(), Stop> {
    follow_events(connection, ledger).await?;
    let Events { given, bound, .. } = &ledger.lock().events;
    match given.range(bound..).next() {
        Some(id) => Err(Error::new(state::IO_ERROR, format!("the bound stays at {id}")).into()),
        None => Ok(()),
    }
}
