//! Judges changefeeds once their writers have ended: replays each topic, and compares it with the
//! table. The topic of a dropped feed only has to be a whole chain.

use super::connection::Connection;
use super::feeds::ROW;
use super::ledger::{SharedLedger, Stop};
use crate::cluster::witness::Violation;
use crate::mark::Mark;
use checkers::change_chain::{self, Change, ChangeChain};
use clocks::GroupId;
use determinism::MILLISECOND;
use serde_json::Value;
use sql::{Error, state};
use std::collections::{BTreeMap, BTreeSet};
use store::StoreFailure;
use tasks::Host;
use topics::{BatchContents, BatchHeader};

const CHAIN: &str = "a changefeed has each change once, in order";

/// Records may be under way, so a topic that lags is read until so many looks find no new one …
const LOOKS: usize = 60;
/// … with so many nanoseconds in between. The closing's deadline bounds the whole wait.
const PAUSE: u64 = 500 * MILLISECOND;

/// What a topic lacks so far.
struct Lag {
    detail: String,
    /// In all topics up to this one.
    records: usize,
}

/// A record that is no tombstone.
struct Record {
    change: Change,
    is_snapshot: bool,
    /// Its time and number, from the feature level on that has them.
    stamp: Option<(i64, u64)>,
}

pub(super) async fn judge_feeds(
    connection: &mut Connection,
    ledger: &SharedLedger,
) -> Result<(), Stop> {
    let (mut records, mut idle_looks) = (0, 0);
    while let Some(lag) = compare(connection, ledger).await? {
        idle_looks = if lag.records > records { 0 } else { idle_looks + 1 };
        records = lag.records;
        if idle_looks == LOOKS {
            return Err(Violation { invariant: CHAIN, detail: lag.detail }.into());
        }
        connection.pause(PAUSE).await;
    }
    Ok(())
}

async fn compare(connection: &mut Connection, ledger: &SharedLedger) -> Result<Option<Lag>, Stop> {
    let pair = |row: Vec<String>| (row[0].clone(), row[1].clone());
    let feeds = connection.query("select name, state from quorate_changefeeds").await?.rows;
    let feeds: BTreeMap<_, _> = feeds.into_iter().map(pair).collect();
    let table = connection.query(&format!("select id, {ROW} from items")).await?.rows;
    let table: BTreeMap<_, _> = table.into_iter().map(pair).collect();
    let last_feed = ledger.lock().feeds.last_feed;
    let mut records = 0;
    for name in (1..=last_feed).map(|number| format!("feed_{number}")) {
        let mut chain = ChangeChain::default();
        for partition in partitions(&*connection.host, name.clone()).await? {
            let broken = |why| Violation { invariant: CHAIN, detail: format!("{name}: {why}") };
            records += partition.len();
            let may_repeat = ledger.lock().feeds.snapshot_again.contains(&name);
            replay(&mut chain, partition, may_repeat).map_err(broken)?;
        }
        let Some(state) = feeds.get(&name) else { continue };
        if state != "live" {
            return Ok(Some(Lag { detail: format!("{name} is {state}"), records }));
        }
        if let Err(lag) = chain.check_table(&table).and(check_written(&chain, ledger, &name)) {
            return Ok(Some(Lag { detail: format!("{name}: {lag}"), records }));
        }
        ledger.reach(Mark::ChangefeedReplayed);
    }
    Ok(None)
}

/// With `may_repeat`, a snapshot may send a row again, as the records before have left it.
fn replay(chain: &mut ChangeChain, records: Vec<Record>, may_repeat: bool) -> Result<(), String> {
    let (mut present, mut last) = (BTreeSet::new(), None);
    for Record { mut change, is_snapshot, stamp } in records {
        if let Some(((last_ms, last_number), (time_ms, number))) = last.zip(stamp)
            && (time_ms < last_ms || number <= last_number)
        {
            return Err(format!("the stamp {stamp:?} of {change:?} follows {last:?}"));
        }
        last = stamp.or(last);
        if present.remove(&change.key) && is_snapshot && may_repeat {
            change.before.clone_from(&change.after);
        }
        present.extend(change.after.is_some().then(|| change.key.clone()));
        chain.apply(change).map_err(|why| why.to_string())?;
    }
    Ok(())
}

fn check_written(
    chain: &ChangeChain,
    ledger: &SharedLedger,
    name: &str,
) -> Result<(), change_chain::Violation> {
    let feeds = &ledger.lock().feeds;
    let Some(since) = feeds.live_since.get(name) else { return Ok(()) };
    let mut rows = feeds.written.range(since + 1..).flat_map(|(_, rows)| rows);
    rows.try_for_each(|row| chain.check_sent(row))
}

/// The records of a topic, partition by partition. One that does not exist has none.
async fn partitions(host: &dyn Host, name: String) -> Result<Vec<Vec<Record>>, Error> {
    let unread = |why: String| Error::new(state::IO_ERROR, why);
    host.barrier(GroupId::CONSISTENT_CORE).await.map_err(|why| unread(why.to_string()))?;
    let topic = host.cluster().and_then(|core| core.topic_named(&name));
    let topic = topic.map_err(|why| unread(why.to_string()))?;
    let mut partitions = Vec::new();
    for place in topic.into_iter().flat_map(|topic| topic.partitions) {
        host.barrier(place.group).await.map_err(|why| unread(why.to_string()))?;
        let read = host.read(move |engine| -> Result<_, StoreFailure> {
            topics::Reader::open(engine, place.group)?.fetch(place.id, 0, u64::MAX, usize::MAX)
        });
        let read = read.await.ok_or_else(|| unread("the member stops".to_owned()))?;
        let mut records = Vec::new();
        for batch in read.map_err(|why| unread(why.to_string()))?.batches {
            let header = BatchHeader::read(&batch).expect("the partition has checked it");
            let contents = BatchContents::of(&batch, header).expect("the relay has made it");
            records.extend(contents.records().filter_map(|one| Some(record(one.key?, one.value?))));
        }
        partitions.push(records);
    }
    Ok(partitions)
}

fn record(key: &[u8], value: &[u8]) -> Record {
    let [key, value] =
        [key, value].map(|text| serde_json::from_slice::<Value>(text).expect("records are JSON"));
    let row = |row: &Value| {
        Some(format!("{} {} {}", row["id"], row["version"], row["filler"].as_str()?.len()))
    };
    let change = Change {
        key: key["id"].to_string(),
        before: row(&value["before"]),
        after: row(&value["after"]),
    };
    let stamp = value["source"]["ts_ms"].as_i64().zip(value["source"]["lsn"].as_u64());
    Record { change, is_snapshot: value["op"] == "r", stamp }
}
