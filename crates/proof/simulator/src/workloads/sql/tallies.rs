//! Tallies: a database that is split by tenant, and the order in which its commits are seen.
//!
//! Each row counts its commits. Its last commit has also stored all counts that were acknowledged
//! or seen when it was sent. So a statement or a snapshot that shows the row must show at least
//! these counts, and those that were known when it began.

use super::connection::Connection;
use super::homes::create;
use super::ledger::{SharedLedger, Stop};
use crate::cluster::witness::Violation;
use crate::mark::Mark;
use determinism::{MILLISECOND, Rng};
use sql::state;
use std::collections::BTreeMap;

pub(super) const SPLIT: &str = "split";
const FRESH: &str = "a statement sees what was acknowledged or seen";
const ORDERED: &str = "a snapshot has the commits before those that it shows";
const RISING: &str = "a later time has the commits of an earlier one";
const KEPT: &str = "a session keeps its state";

const TENANTS: usize = 3;
const ROWS: usize = 2 * TENANTS;
/// Mean nanoseconds between two statements of a block.
const PAUSE: u64 = 25 * MILLISECOND;
/// Mean milliseconds that a read of the past goes back.
const AGE_MS: u64 = 1_500;

const TABLE: &str = "create table tallies (
    tenant int, id int, n bigint default 0, follows text default '', primary key (tenant, id))";
const FILL: &str = "insert into tallies select id / 2, id from generate_series(0, 5) id
    on conflict do nothing";
const SPLIT_UP: &str = "alter database split split by tenant at values (1), (2)";
const COLUMNS: &str = "id, n, follows, current_setting('app.mark', true)";

type Counts = [u64; ROWS];
/// By id: the count of a row, and those that its last commit has followed.
type View = BTreeMap<usize, (u64, Vec<u64>)>;

/// What the clients of this database were told.
#[derive(Default)]
pub(super) struct Tallies {
    pub(super) exists: bool,
    is_ready: bool,
    known: Counts,
    /// What reads of the past have returned, by their time in milliseconds.
    past: BTreeMap<u64, Counts>,
}

/// In a session of the main database.
pub(super) async fn create_split(
    connection: &mut Connection,
    ledger: &SharedLedger,
) -> Result<(), Stop> {
    create(connection, &format!("create database {SPLIT}")).await?;
    ledger.lock().tallies.exists = true;
    Ok(())
}

/// The first client that has filled the table splits it, while the others begin to count.
async fn set_up(connection: &mut Connection, ledger: &SharedLedger) -> Result<(), Stop> {
    create(connection, TABLE).await?;
    connection.query(FILL).await?;
    if !std::mem::replace(&mut ledger.lock().tallies.is_ready, true) {
        connection.query(SPLIT_UP).await?;
    }
    Ok(())
}

/// Moves a tenant, or gathers the tenants and splits them again.
pub(super) async fn move_tenants(
    connection: &mut Connection,
    ledger: &SharedLedger,
    rng: &mut Rng,
) -> Result<(), Stop> {
    if !ledger.lock().tallies.is_ready {
        return set_up(connection, ledger).await;
    }
    if rng.below(6) == 0 {
        connection.query(&format!("alter database {SPLIT} move")).await?;
    } else if rng.below(4) == 0 {
        let tenant = rng.index(TENANTS);
        let range = format!("from values ({tenant}) before values ({})", tenant + 1);
        connection.query(&format!("alter database {SPLIT} move by tenant {range}")).await?;
        return Ok(());
    }
    connection.query(SPLIT_UP).await?;
    ledger.reach(Mark::DatabaseSplit);
    Ok(())
}

/// Runs one transaction.
pub(super) async fn tally(
    connection: &mut Connection,
    ledger: &SharedLedger,
    rng: &mut Rng,
) -> Result<(), Stop> {
    if !ledger.lock().tallies.is_ready {
        return set_up(connection, ledger).await;
    }
    let mut client = TallyClient { connection, ledger, local_mark: None };
    let (id, tenant) = (rng.index(ROWS), rng.index(TENANTS));
    match rng.below(20) {
        0 => client.set_mark(rng.bits()).await,
        1..=6 => client.count_one(id).await,
        7..=10 => client.count_several(rng).await,
        11..=15 => client.read_alone(&format!("where tenant = {tenant}")).await,
        16 | 17 => client.read_alone("").await,
        _ => client.read_snapshot(rng).await,
    }
}

/// Reads all rows as of an earlier time, which must be a cut of all tenants.
pub(super) async fn read_past(
    connection: &mut Connection,
    ledger: &SharedLedger,
    rng: &mut Rng,
) -> Result<(), Stop> {
    let wall_ms = connection.host.wall_ms().unsigned_abs().saturating_sub(rng.exponential(AGE_MS));
    let least = {
        let Tallies { is_ready: true, past, .. } = &ledger.lock().tallies else { return Ok(()) };
        past.range(..=wall_ms).next_back().map_or([0; ROWS], |(_, counts)| *counts)
    };
    let time = format!("timestamptz 'epoch' + interval '{wall_ms} ms'");
    let select = format!("select {COLUMNS} from tallies as of system time {time}");
    let mut client = TallyClient { connection, ledger, local_mark: None };
    // The time may lie before the database, or after the clock of the session's member.
    let of_time = [state::INVALID_DATABASE, state::INVALID_PARAMETER_VALUE];
    let view = match client.query(&select).await {
        Err(Stop::Failed(error)) if of_time.contains(&error.code) => return Ok(()),
        view => view?,
    };
    let counts = std::array::from_fn(|id| view.get(&id).map_or(0, |row| row.0));
    if counts.iter().zip(least).any(|(count, least)| *count < least) {
        let detail = format!("{counts:?} was read as of {wall_ms} ms, after {least:?}");
        return Err(Violation { invariant: RISING, detail }.into());
    }
    if !view.is_empty() {
        client.check(&view, least, ROWS)?;
        if counts != client.known() {
            ledger.reach(Mark::PastRead);
        }
    }
    ledger.lock().tallies.past.insert(wall_ms, counts);
    Ok(())
}

struct TallyClient<'a> {
    connection: &'a mut Connection,
    ledger: &'a SharedLedger,
    /// What SET LOCAL has set in the open block.
    local_mark: Option<u64>,
}

fn row(id: usize) -> String {
    format!("where tenant = {} and id = {id}", id / 2)
}

fn listed(counts: &Counts) -> String {
    counts.map(|count| count.to_string()).join(" ")
}

impl TallyClient<'_> {
    fn known(&self) -> Counts {
        self.ledger.lock().tallies.known
    }

    async fn set_mark(&mut self, mark: u64) -> Result<(), Stop> {
        self.connection.habits.mark = None;
        self.connection.query(&format!("set app.mark = '{mark}'")).await?;
        self.connection.habits.mark = Some(mark);
        Ok(())
    }

    async fn count_one(&mut self, id: usize) -> Result<(), Stop> {
        let known = self.known();
        let change = format!("set n = n + 1, follows = '{}'", listed(&known));
        let update = format!("update tallies {change} {} returning {COLUMNS}", row(id));
        let view = self.query(&update).await?;
        self.ledger.reach(Mark::SqlWritten);
        self.check(&view, known.map(|count| count + 1), 1)
    }

    /// Takes the rows in any order, so some of these transactions meet in a deadlock.
    async fn count_several(&mut self, rng: &mut Rng) -> Result<(), Stop> {
        self.connection.query("begin").await?;
        if rng.flip() {
            let mark = *self.local_mark.insert(rng.bits());
            self.connection.query(&format!("set local app.mark = '{mark}'")).await?;
        }
        let mut own = View::new();
        for _ in 0..=rng.below(3) {
            let update = format!("update tallies set n = n + 1 {} returning", row(rng.index(ROWS)));
            own.extend(self.query(&format!("{update} {COLUMNS}")).await?);
            self.connection.pause(rng.exponential(PAUSE)).await;
        }
        let mut counts = self.known();
        own.iter().for_each(|(id, (count, _))| counts[*id] = *count);
        let note = |id| format!("update tallies set follows = '{}' {};", listed(&counts), row(id));
        let notes: String = own.keys().copied().map(note).collect();
        self.connection.query(&format!("{notes} commit")).await?;
        self.learn(counts.into_iter().enumerate());
        Ok(())
    }

    async fn read_alone(&mut self, condition: &str) -> Result<(), Stop> {
        let known = self.known();
        let view = self.query(&format!("select {COLUMNS} from tallies {condition}")).await?;
        self.check(&view, known, if condition.is_empty() { ROWS } else { 2 })
    }

    /// Reads each tenant, and the first one again.
    async fn read_snapshot(&mut self, rng: &mut Rng) -> Result<(), Stop> {
        let isolation = rng.pick(&["repeatable read", "serializable"]);
        self.connection.query(&format!("begin isolation level {isolation}")).await?;
        let (known, first, mut view) = (self.known(), rng.index(TENANTS), View::new());
        for tenant in (first..=first + TENANTS).map(|tenant| tenant % TENANTS) {
            let select = format!("select {COLUMNS} from tallies where tenant = {tenant}");
            for (id, found) in self.query(&select).await? {
                if view.entry(id).or_insert_with(|| found.clone()).0 != found.0 {
                    let detail = format!("row {id} is {found:?} after {view:?}");
                    return Err(Violation { invariant: ORDERED, detail }.into());
                }
            }
            self.connection.pause(rng.exponential(2 * PAUSE)).await;
        }
        self.connection.query("commit").await?;
        self.check(&view, known, ROWS)
    }

    /// For a statement that returns [`COLUMNS`].
    async fn query(&mut self, statement: &str) -> Result<View, Stop> {
        let rows = self.connection.query(statement).await?.rows;
        let mark = self.local_mark.or(self.connection.habits.mark);
        if mark.is_some_and(|mark| rows.iter().any(|row| row[3] != mark.to_string())) {
            let detail = format!("`{statement}` has returned {rows:?} with the mark {mark:?}");
            return Err(Violation { invariant: KEPT, detail }.into());
        }
        let number = |text: &str| text.parse::<u64>().expect("it is a count");
        let follows = |row: &[String]| row[2].split_whitespace().map(number).collect();
        Ok(rows.iter().map(|it| (number(&it[0]) as usize, (number(&it[1]), follows(it)))).collect())
    }

    /// The view must have so many rows, with at least these counts.
    fn check(&self, view: &View, least: Counts, rows: usize) -> Result<(), Stop> {
        let lacks = |counts: &[u64]| view.iter().any(|(id, row)| counts.get(*id) > Some(&row.0));
        let invariant = match () {
            () if view.len() != rows || lacks(&least) => FRESH,
            () if view.values().any(|(_, follows)| lacks(follows)) => ORDERED,
            () => {
                for (id, (count, follows)) in view {
                    self.learn(follows.iter().copied().enumerate().chain([(*id, *count)]));
                }
                return Ok(());
            }
        };
        Err(Violation { invariant, detail: format!("{view:?} was read after {least:?}") }.into())
    }

    fn learn(&self, counts: impl Iterator<Item = (usize, u64)>) {
        let known = &mut self.ledger.lock().tallies.known;
        counts.for_each(|(id, count)| known[id] = known[id].max(count));
    }
}
