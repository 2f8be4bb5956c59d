//! Periods: a reader-writer invariant, kept by locks alone.
//!
//! A poster takes a period's shared lock, and adds a posting to the period's open round. A closer
//! takes the exclusive lock, counts the round's postings, and closes the round with that count.
//! Both run as functions or as transaction blocks, in each mode of lock.
//!
//! Invariant: a closed round has as many postings as its closer has counted. It breaks if a
//! function reads in a snapshot from before its lock, or if a lost lock lets both holders commit.

use super::connection::Connection;
use super::ledger::{SharedLedger, Stop};
use super::sequences::SequenceLedger;
use crate::cluster::witness::Violation;
use determinism::{Chance, MILLISECOND, Rng};
use sql::state;

const COUNTED: &str = "a closed round has the postings that were counted";

/// How often a poster checks the invariant instead.
const AUDITS: Chance = Chance::percent(10);
/// Mean nanoseconds for which a poster keeps its lock, and a closer.
const POSTING: u64 = 20 * MILLISECOND;
const CLOSING: u64 = 150 * MILLISECOND;
/// The most for which a slow poster keeps its lock.
const SLOW_POSTING: u64 = 2_000 * MILLISECOND;

const TABLES: &str = "create table periods (id int primary key, n int);
    insert into periods values (0, 0), (1, 0);
    create table postings (period int, round int, id bigserial, primary key (period, round, id));
    create table rounds (period int, round int, counted int, primary key (period, round));
    create function open_round(p int) returns int language sql stable
        as 'select coalesce(max(round), 0) + 1 from rounds where period = p';
    create function post(p int, locking text, hold float8) returns bigint language plpgsql as $$
    declare
        number bigint := nextval('postings_id_seq');
    begin
        execute locking;
        insert into postings values (p, open_round(p), number);
        if hold > 0 then perform pg_sleep(hold); end if;
        return number;
    end $$;
    create function close(p int, locking text, hold float8) returns void language plpgsql as $$
    begin
        perform count(*) from rounds where period = p;
        execute locking;
        insert into rounds select p, open_round(p), count(*) from postings
            where period = p and round = open_round(p);
        if hold > 0 then perform pg_sleep(hold); end if;
    end $$";
const POST: &str = "insert into postings values (#, open_round(#))";
const CLOSE: &str = "insert into rounds select #, open_round(#), count(*) from postings
    where period = # and round = open_round(#)";
const MISCOUNTED: &str = "select period, round, counted, count(id)
    from rounds left join postings using (period, round)
    group by period, round, counted having counted <> count(id)";

/// For each period, the locks of its posters and those of its closers.
const LOCKS: [(&[&str], &[&str]); 4] = [
    (
        &["select from periods where id = 0 for share"],
        &[
            "select from periods where id = 0 for update",
            "select from periods where id = 0 for no key update",
            "update periods set n = n + 1 where id = 0",
            "insert into periods values (0) on conflict (id) do update set n = 0 where false",
        ],
    ),
    (
        &[
            "select from periods where id = 1 for key share",
            "select from periods where id = 1 for share",
        ],
        &["select from periods where id = 1 for update"],
    ),
    (&["select pg_advisory_xact_lock_shared(2)"], &["select pg_advisory_xact_lock(2)"]),
    (
        &["lock table postings in row exclusive mode"],
        &["lock table postings in share row exclusive mode"],
    ),
];
/// The table's lock stops the posters of all periods, so its period is rare.
const PERIODS: [usize; 8] = [0, 0, 0, 1, 1, 2, 2, 3];

/// What the posters and closers were told.
#[derive(Default)]
pub(super) struct Periods {
    has_tables: bool,
    /// The ids that `post` has drawn before its lock.
    numbers: SequenceLedger,
}

/// Adds a posting, or checks the invariant.
pub(super) async fn post(
    connection: &mut Connection,
    ledger: &SharedLedger,
    rng: &mut Rng,
) -> Result<(), Stop> {
    create_tables(connection, ledger).await?;
    if rng.chance(AUDITS) {
        return audit_periods(connection, ledger).await;
    }
    let period = rng.pick(&PERIODS);
    let (lock, hold) = (rng.pick(LOCKS[period].0), hold(POSTING, rng));
    if rng.flip() {
        return run_block(connection, [lock, POST], period, hold).await;
    }
    let floor = ledger.lock().periods.numbers.reached();
    let rows = connection.query(&call("post", period, lock, hold)).await?.rows;
    let number = rows[0][0].parse().expect("it is a bigint");
    Ok(ledger.lock().periods.numbers.note(floor, &[number])?)
}

/// Adds a posting under a row's lock, and waits long before it commits.
pub(super) async fn post_slowly(
    connection: &mut Connection,
    ledger: &SharedLedger,
    rng: &mut Rng,
) -> Result<(), Stop> {
    create_tables(connection, ledger).await?;
    let period = rng.index(2);
    let (lock, hold) = (rng.pick(LOCKS[period].0), rng.below(SLOW_POSTING));
    run_block(connection, [lock, POST], period, hold).await
}

/// Closes the open round of a period.
pub(super) async fn close(
    connection: &mut Connection,
    ledger: &SharedLedger,
    rng: &mut Rng,
) -> Result<(), Stop> {
    create_tables(connection, ledger).await?;
    let period = rng.pick(&PERIODS);
    let (lock, hold) = (rng.pick(LOCKS[period].1), hold(CLOSING, rng));
    if rng.flip() {
        return run_block(connection, [lock, CLOSE], period, hold).await;
    }
    connection.query(&call("close", period, lock, hold)).await?;
    Ok(())
}

/// Checks the invariant, if there are periods.
pub(super) async fn audit_periods(
    connection: &mut Connection,
    ledger: &SharedLedger,
) -> Result<(), Stop> {
    if !ledger.lock().periods.has_tables {
        return Ok(());
    }
    let rows = connection.query(MISCOUNTED).await?.rows;
    if rows.is_empty() {
        return Ok(());
    }
    let detail = format!("period, round, counted and present postings: {rows:?}");
    Err(Violation { invariant: COUNTED, detail }.into())
}

async fn create_tables(connection: &mut Connection, ledger: &SharedLedger) -> Result<(), Stop> {
    if !ledger.lock().periods.has_tables {
        match connection.query(TABLES).await {
            Err(error) if error.code != state::DUPLICATE_TABLE => return Err(error.into()),
            _ => ledger.lock().periods.has_tables = true,
        }
    }
    Ok(())
}

/// Half of the holders commit at once, between another one's snapshot and its lock.
fn hold(mean: u64, rng: &mut Rng) -> u64 {
    if rng.flip() { rng.exponential(mean) } else { 0 }
}

fn call(function: &str, period: usize, lock: &str, hold: u64) -> String {
    format!("select {function}({period}, '{lock}', {hold} / 1e9)")
}

async fn run_block(
    connection: &mut Connection,
    statements: [&str; 2],
    period: usize,
    hold: u64,
) -> Result<(), Stop> {
    connection.query("begin").await?;
    for statement in statements {
        connection.query(&statement.replace('#', &period.to_string())).await?;
    }
    connection.pause(hold).await;
    connection.query("commit").await?;
    Ok(())
}
