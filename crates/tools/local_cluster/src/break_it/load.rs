//! Load: each member gets its share of the writes of both lanes, whatever becomes of it.
//!
//! Puts are an open loop: each is sent when it is due. Writes to the available database wait for
//! each other, since they share a connection. No write is repeated.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::task::JoinSet;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, timeout};

use super::board::Lane;
use super::ledger::Write;
use super::limits::{KEYS, PREFIX, REQUEST_TIMEOUT, WRITES_PER_SECOND};
use super::stage::{Redis, Stage};

/// The tasks end when the result is dropped.
pub(super) fn start(stage: &Arc<Stage>) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    // Microseconds grow faster than the numbers, so those of earlier loads never come again.
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let first = u64::try_from(since_epoch.as_micros()).unwrap_or_default();
    let members = stage.cast.members.len();
    for member in 0..members {
        tasks.spawn(put_keys(Arc::clone(stage), member, Pace::new(first, member, members)));
        tasks.spawn(add_elements(Arc::clone(stage), member, Pace::new(first, member, members)));
    }
    let oldest =
        stage.board().lanes[Lane::Available as usize].ledger.iter().map(|it| it.number).min();
    let stage = Arc::clone(stage);
    // If it fails, the next load tries again.
    tasks.spawn(async move { drop(remove_elements(&stage, oldest.unwrap_or(first)).await) });
    tasks
}

/// The key of the write with this number.
pub(super) fn key(number: u64) -> String {
    format!("{PREFIX}{}", number % KEYS)
}

/// One member's turns in a lane, and their numbers.
struct Pace {
    ticks: Interval,
    number: u64,
    members: u64,
}

impl Pace {
    fn new(first: u64, member: usize, members: usize) -> Pace {
        let turns = |turns: usize| {
            let turns = u32::try_from(turns).expect("a local cluster is small");
            Duration::from_secs(1) * turns / WRITES_PER_SECOND
        };
        let mut ticks = interval_at(Instant::now() + turns(member), turns(members));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        Pace { ticks, number: first + member as u64, members: members as u64 }
    }

    /// Waits until a write is due, and returns its number.
    async fn next(&mut self) -> u64 {
        self.ticks.tick().await;
        self.number += self.members;
        self.number
    }
}

async fn put_keys(stage: Arc<Stage>, member: usize, mut pace: Pace) {
    // The time limit of a request bounds their number.
    let mut puts = JoinSet::new();
    loop {
        let number = pace.next().await;
        while puts.try_join_next().is_some() {}
        let Ok(client) = stage.client(member).await else { continue };
        let stage = Arc::clone(&stage);
        puts.spawn(async move {
            let sent = stage.now();
            let (key, value) = (key(number), number.to_string());
            match timeout(REQUEST_TIMEOUT, client.put(key.as_bytes(), value.as_bytes())).await {
                Ok(Ok(revision)) => {
                    let write = Write { number, revision };
                    stage.board().on_write(Lane::Strong, member, write, sent, stage.now());
                }
                Ok(Err(error)) => drop(stage.failed(member, &error)),
                Err(_) => {}
            }
        });
    }
}

async fn add_elements(stage: Arc<Stage>, member: usize, mut pace: Pace) {
    let mut connection: Option<Redis> = None;
    loop {
        let number = pace.next().await;
        let Some(database) = stage.board().database else { continue };
        let mut redis = match connection.take() {
            Some(redis) => redis,
            None => match stage.redis(member, database).await {
                Ok(redis) => redis,
                Err(_) => continue,
            },
        };
        let sent = stage.now();
        if redis.ask(&["SADD", &key(number), &number.to_string()]).await.is_ok() {
            let write = Write { number, revision: 0 };
            stage.board().on_write(Lane::Available, member, write, sent, stage.now());
            connection = Some(redis);
        }
    }
}

/// Removes the elements of earlier ledgers, so that the sets do not grow for ever. `DEL` could
/// overtake the first writes of this one.
async fn remove_elements(stage: &Stage, below: u64) -> Result<(), String> {
    let Some(database) = stage.board().database else { return Ok(()) };
    let mut redis = stage.redis(0, database).await?;
    for key in (0..KEYS).map(key) {
        let mut old = redis.ask(&["SMEMBERS", &key]).await?;
        old.retain(|element| element.parse::<u64>().is_ok_and(|number| number < below));
        if !old.is_empty() {
            let words = ["SREM", &key].into_iter().chain(old.iter().map(String::as_str));
            redis.ask(&words.collect::<Vec<_>>()).await?;
        }
    }
    Ok(())
}
