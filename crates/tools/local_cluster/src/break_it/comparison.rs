//! Comparison: reads at every member what it holds of the load, for the ledgers' tally.
//!
//! Invariant: only writes that were acknowledged before all members caught up are compared, so a
//! write on its way is not counted as lost.

use std::time::Duration;

use clients::member_client::{CallError, MemberClient, prefix_range, revision};
use etcd_api::etcdserverpb::watch_request::RequestUnion;
use etcd_api::etcdserverpb::{WatchCreateRequest, WatchProgressRequest, WatchRequest};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;

use super::ledger::{Holdings, Tally, Write};
use super::limits::{KEYS, KEYS_PER_READ, PREFIX, READ_TIMEOUT, REQUEST_TIMEOUT, TICK};
use super::load::key;
use super::stage::Stage;
use crate::fault_endpoint::has_caught_up;

/// Compares all acknowledged writes. Fails with one sentence about a member that is behind or does
/// not answer.
pub(super) async fn compare(stage: &Stage) -> Result<Tally, String> {
    let [strong, available] = stage.board().lanes.each_ref().map(|lane| lane.ledger.clone());
    let tally = compare_once(stage, &strong, &available).await?;
    if tally.lost == 0 {
        return Ok(tally);
    }
    // A member catches up with those that it reaches, and a link may have been down just then.
    sleep(REQUEST_TIMEOUT).await;
    compare_once(stage, &strong, &available).await
}

async fn compare_once(
    stage: &Stage,
    strong: &[Write],
    available: &[Write],
) -> Result<Tally, String> {
    let members = stage.members();
    for (_, spec) in &members {
        let caught_up = has_caught_up(&spec.addresses.admin).await;
        caught_up.map_err(|why| format!("{} has not caught up: {why}", spec.name))?;
    }
    let first = strong.iter().map(|write| write.revision).min();
    let database = stage.board().database;
    let (mut histories, mut sets) = (Vec::new(), Vec::new());
    for (member, spec) in members {
        let unread = |why| format!("{} cannot be read: {why}", spec.name);
        if let Some(first) = first {
            let client = stage.client(member).await.map_err(unread)?;
            let history = history(&client, first).await;
            histories.push(history.map_err(|error| unread(stage.failed(member, &error)))?);
        }
        if let (Some(database), Some(_)) = (database, spec.addresses.redis()) {
            sets.push(elements(stage, member, database).await.map_err(unread)?);
        }
    }
    Ok(Tally::of(strong, &histories) + Tally::of(available, &sets))
}

/// All values that the keys have had since revision `first`, as the member's watch tells them.
async fn history(client: &MemberClient, first: u64) -> Result<Holdings, CallError> {
    let (current, _) = client.get(PREFIX.as_bytes()).await?;
    let mut holdings = Holdings::default();
    let mut from = first;
    while from <= current {
        let Some(compacted) = watch(client, from, current, &mut holdings).await? else { break };
        from = from.max(compacted) + 1;
        holdings.compacted = from;
    }
    Ok(holdings)
}

/// Adds the values of the revisions `from..=to`. Returns the revision of a compaction that is in
/// the way.
async fn watch(
    client: &MemberClient,
    from: u64,
    to: u64,
    holdings: &mut Holdings,
) -> Result<Option<u64>, CallError> {
    let request = |union| WatchRequest { request_union: Some(union) };
    let (key, range_end) = prefix_range(PREFIX.as_bytes());
    let start_revision = i64::try_from(from).unwrap_or(i64::MAX);
    let create = WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
    let (requests, stream) = mpsc::channel(1);
    drop(requests.try_send(request(RequestUnion::CreateRequest(create))));
    let mut answers = client.watch_client().watch(ReceiverStream::new(stream)).await?.into_inner();
    let mut silence = Duration::ZERO;
    while silence < READ_TIMEOUT {
        let Ok(answer) = timeout(TICK, answers.message()).await else {
            // The member answers this once it has sent all events.
            let progress = RequestUnion::ProgressRequest(WatchProgressRequest {});
            drop(requests.try_send(request(progress)));
            silence += TICK;
            continue;
        };
        let Some(answer) = answer? else { break };
        if answer.compact_revision > 0 {
            return Ok(Some(revision(Some(answer.compact_revision))));
        }
        if answer.canceled {
            return Err(CallError::Refused(answer.cancel_reason));
        }
        let mut reached = match answer.events.is_empty() && !answer.created {
            true => revision(answer.header.map(|header| header.revision)),
            false => 0,
        };
        for version in answer.events.into_iter().filter_map(|event| event.kv) {
            reached = revision(Some(version.mod_revision));
            holdings.numbers.extend(String::from_utf8_lossy(&version.value).parse::<u64>());
        }
        if reached >= to {
            return Ok(None);
        }
        silence = Duration::ZERO;
    }
    Err(CallError::Unknown("its watch has stopped".to_owned()))
}

async fn elements(stage: &Stage, member: usize, database: u8) -> Result<Holdings, String> {
    let mut redis = stage.redis(member, database).await?;
    let mut holdings = Holdings::default();
    let keys: Vec<String> = (0..KEYS).map(key).collect();
    for keys in keys.chunks(KEYS_PER_READ) {
        let words = ["SUNION"].into_iter().chain(keys.iter().map(String::as_str));
        let elements = redis.ask(&words.collect::<Vec<_>>()).await?;
        holdings.numbers.extend(elements.iter().filter_map(|it| it.parse::<u64>().ok()));
    }
    Ok(holdings)
}
