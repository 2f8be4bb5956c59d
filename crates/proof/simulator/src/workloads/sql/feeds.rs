//! Changefeeds: one client keeps creating them for a table that others write, rewrite and move.
//!
//! Each write of `items` has a version of its own, so no two states of a row are equal. Not here:
//! the comparison of the topics with the table (`feed_judge`).

use super::connection::Connection;
use super::ledger::{SharedLedger, Stop};
use crate::mark::Mark;
use bytes::Bytes;
use determinism::{MILLISECOND, Rng};
use sql::{Activity, Error, Outside, Reach, StatementCost, state};
use std::collections::{BTreeMap, BTreeSet};

/// Ids are drawn below this. The table begins with every second one.
const IDS: u64 = 48;
/// Older feeds are dropped.
const FEEDS_MAX: usize = 3;
/// Mean nanoseconds for which a writer leaves its transaction open.
const OPEN: u64 = 25 * MILLISECOND;

/// A row of `items`, as the judge compares it.
pub(super) const ROW: &str = "id || ' ' || version || ' ' || length(filler)";

/// What clients were told of feeds and their table.
#[derive(Default)]
pub(super) struct FeedLedger {
    has_table: bool,
    last_version: u64,
    /// Feeds are numbered from one, and named as their topics.
    pub(super) last_feed: u64,
    /// The rows that acknowledged transactions have written, by version.
    pub(super) written: BTreeMap<u64, Vec<String>>,
    /// By name: the last version that was given out before the feed was seen live.
    pub(super) live_since: BTreeMap<String, u64>,
    /// The feeds that were asked for a later snapshot.
    pub(super) snapshot_again: BTreeSet<String>,
}

/// A host at which every topic's name is free, as those of the workload are.
pub(super) struct FreeTopics;

/// Creates the table, unless it is there.
pub(super) async fn create_items(
    connection: &mut Connection,
    ledger: &SharedLedger,
) -> Result<(), Stop> {
    if ledger.lock().feeds.has_table {
        return Ok(());
    }
    let create = format!(
        "create table items (id int primary key, version int, filler text); \
         insert into items select id, 0, '' from generate_series(0, {IDS} - 1, 2) id"
    );
    match connection.query(&create).await {
        Err(error) if error.code != state::DUPLICATE_TABLE => return Err(error.into()),
        _ => ledger.lock().feeds.has_table = true,
    }
    Ok(())
}

/// Runs one transaction that inserts, updates, deletes or renames rows.
pub(super) async fn write_items(
    connection: &mut Connection,
    ledger: &SharedLedger,
    rng: &mut Rng,
) -> Result<(), Stop> {
    let version = {
        let feeds = &mut ledger.lock().feeds;
        feeds.last_version += 1;
        feeds.last_version
    };
    let (id, other, length) = (rng.below(IDS), rng.below(IDS), rng.pick(&[0, 10, 900]));
    let set = format!("version = {version}, filler = repeat('x', {length})");
    let statement = match rng.below(10) {
        0..=3 => format!(
            "insert into items (id, version, filler) values ({id}, {version}, '') \
             on conflict (id) do update set {set}"
        ),
        4..=5 => format!("update items set {set} where id = {id}"),
        6 => format!("update items set {set} where id between {id} and {id} + 6"),
        7 => format!("update items set id = {other}, {set} where id = {id}"),
        _ => format!("delete from items where id = {id}"),
    };
    let returning = if statement.starts_with("delete") { "" } else { &format!("returning {ROW}") };
    let begin = rng.pick(&["", "begin", "begin", "begin isolation level serializable"]);
    let answer = connection.query(&format!("{begin}; {statement} {returning}")).await?;
    if !begin.is_empty() {
        connection.pause(rng.exponential(OPEN)).await;
        connection.query("commit").await?;
    }
    ledger.lock().feeds.written.insert(version, answer.rows.concat());
    Ok(())
}

/// Notes which feeds are live, and then changes the feeds or their table.
pub(super) async fn manage_feeds(
    connection: &mut Connection,
    ledger: &SharedLedger,
    rng: &mut Rng,
    may_move: bool,
) -> Result<(), Stop> {
    let feeds = connection.query("select name, state from quorate_changefeeds").await?.rows;
    for feed in feeds.iter().filter(|feed| feed[1] == "live") {
        let known = &mut ledger.lock().feeds;
        known.live_since.entry(feed[0].clone()).or_insert(known.last_version);
    }
    let statement = match rng.below(10) {
        // A default that is computed for each row rewrites the table.
        0 => "alter table items add drawn float8 default random(); alter table items drop drawn",
        1 if rng.below(4) == 0 => "truncate items",
        2 if may_move => "alter table items move",
        3 if may_move => &format!("alter table items split at values ({})", rng.below(IDS)),
        4 if feeds.last().is_some_and(|feed| feed[1] == "live") => {
            return snapshot_again(connection, ledger, &feeds[feeds.len() - 1][0]).await;
        }
        _ if feeds.len() > FEEDS_MAX => &format!("drop changefeed if exists {}", feeds[0][0]),
        _ => return create_feed(connection, ledger).await,
    };
    connection.query(statement).await?;
    Ok(())
}

async fn snapshot_again(
    connection: &mut Connection,
    ledger: &SharedLedger,
    name: &str,
) -> Result<(), Stop> {
    ledger.lock().feeds.snapshot_again.insert(name.to_owned());
    // A drop with an unknown outcome may commit late.
    let harmless = [state::FEATURE_NOT_SUPPORTED, state::UNDEFINED_OBJECT];
    match connection.query(&format!("alter changefeed {name} snapshot")).await {
        Err(error) if !harmless.contains(&error.code) => Err(error.into()),
        _ => Ok(()),
    }
}

async fn create_feed(connection: &mut Connection, ledger: &SharedLedger) -> Result<(), Stop> {
    let number = {
        let feeds = &mut ledger.lock().feeds;
        feeds.last_feed += 1;
        feeds.last_feed
    };
    let create = format!("create changefeed feed_{number} for table items (id, version, filler)");
    match connection.query(&create).await {
        Ok(_) => ledger.reach(Mark::ChangefeedCreated),
        Err(error) if error.message.ends_with("needs feature level 6") => {}
        Err(error) => return Err(error.into()),
    }
    Ok(())
}

impl Outside for FreeTopics {
    fn topic(&self, _: &str, _: bool, _: usize) -> Result<u128, Error> {
        Err(Error::unsupported("A record here"))
    }

    fn check_new_topic(&self, _: &str) -> Result<(), Error> {
        Ok(())
    }

    fn check_put(&self, _: &Bytes, _: &Bytes) -> Result<(), Error> {
        Err(Error::unsupported("A keyspace here"))
    }

    fn activity(&self, _: Reach) -> Vec<Activity> {
        Vec::new()
    }

    fn statements(&self, _: Reach) -> Vec<StatementCost> {
        Vec::new()
    }

    fn stop(&self, _: &Activity, _: bool, _: Reach) -> Result<bool, Error> {
        Ok(false)
    }
}
