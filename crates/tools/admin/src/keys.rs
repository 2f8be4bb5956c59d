//! The commands for keys: writes, reads, deletes and watches them, through the first endpoint that
//! answers.

use std::time::Duration;

use bytes::Bytes;
use clients::client_access::{ClientAccess, ConnectError, Transport};
use clients::first_answering::first_answering;
use clients::member_client::{CallError, MemberClient, prefix_range};
use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::watch_request::RequestUnion;
use etcd_api::etcdserverpb::{
    DeleteRangeRequest, PutRequest, RangeRequest, WatchCreateRequest, WatchRequest, WatchResponse,
};
use etcd_api::mvccpb::event::EventType;
use tokio_stream::StreamExt;

use crate::status_report;

/// Time limit of one request.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Pairs in one answer. A longer range is read in pages, all at the same revision.
const PAGE: i64 = 1_000;

/// How often a watch tries to find a member, and the pause between attempts.
const ATTEMPTS: u32 = 120;
const PAUSE: Duration = Duration::from_millis(500);

/// The keys that a command selects.
#[derive(Debug, Clone)]
pub struct Selection {
    /// The key, or the prefix.
    pub key: Vec<u8>,
    /// Whether `key` is a prefix.
    pub prefix: bool,
}

impl Selection {
    fn range(&self) -> (Bytes, Bytes) {
        if self.prefix { prefix_range(&self.key) } else { (self.key.clone().into(), Bytes::new()) }
    }
}

/// A key and its value; `None` if it was deleted.
pub type Found = (Vec<u8>, Option<Vec<u8>>);

/// Called for each key. Returns false to stop.
pub type Taker<'a> = &'a mut dyn FnMut(Found) -> bool;

async fn keys(access: &ClientAccess, endpoints: &[String]) -> Result<KvClient<Transport>, String> {
    let (member, _) = first_answering(access, endpoints, TIMEOUT).await?;
    Ok(KvClient::new(member.channel()).max_decoding_message_size(usize::MAX))
}

/// Writes a key.
///
/// # Errors
/// One sentence. It tells whether the value may have been written.
pub async fn put(
    access: &ClientAccess,
    endpoints: &[String],
    key: Vec<u8>,
    value: Vec<u8>,
) -> Result<(), String> {
    let put = PutRequest { key: key.into(), value: value.into(), ..PutRequest::default() };
    let answer = keys(access, endpoints).await?.put(put).await;
    match answer.map_err(CallError::from) {
        Ok(_) => Ok(()),
        Err(error) => Err(explain(access, endpoints, &error, error.to_string()).await),
    }
}

/// The text of an error. If the cluster has lost its majority, that is the cause and comes first.
async fn explain(
    access: &ClientAccess,
    endpoints: &[String],
    error: &CallError,
    text: String,
) -> String {
    let report = match error {
        CallError::Refused(_) => None,
        CallError::Unknown(_) => status_report::collect(access, endpoints).await.ok(),
    };
    let cause = report.and_then(|report| report.lost_majority());
    cause.map_or(text.clone(), |cause| format!("{cause} ({text})"))
}

/// Deletes keys. Returns their number.
///
/// # Errors
/// One sentence. It tells whether the keys may have been deleted.
pub async fn delete(
    access: &ClientAccess,
    endpoints: &[String],
    selection: &Selection,
) -> Result<i64, String> {
    let (key, range_end) = selection.range();
    let delete = DeleteRangeRequest { key, range_end, ..DeleteRangeRequest::default() };
    let answer = keys(access, endpoints).await?.delete_range(delete).await;
    match answer.map_err(CallError::from) {
        Ok(reply) => Ok(reply.into_inner().deleted),
        Err(error) => Err(explain(access, endpoints, &error, error.to_string()).await),
    }
}

/// Reads keys in order, all at the same revision.
///
/// # Errors
/// One sentence.
pub async fn get(
    access: &ClientAccess,
    endpoints: &[String],
    selection: &Selection,
    take: Taker<'_>,
) -> Result<(), String> {
    let mut client = keys(access, endpoints).await?;
    let (mut key, range_end) = selection.range();
    let mut revision = 0;
    loop {
        let range_end = range_end.clone();
        let page =
            RangeRequest { key, range_end, revision, limit: PAGE, ..RangeRequest::default() };
        let reply = match client.range(page).await.map_err(CallError::from) {
            Ok(reply) => reply.into_inner(),
            Err(error) => {
                return Err(explain(access, endpoints, &error, error.why().to_owned()).await);
            }
        };
        if revision == 0 {
            revision = reply.header.map_or(0, |header| header.revision);
        }
        let last = reply.kvs.last().map(|pair| pair.key.clone());
        for pair in reply.kvs {
            if !take((pair.key.into(), Some(pair.value.into()))) {
                return Ok(());
            }
        }
        match last {
            // Continue with the smallest key after the last one.
            Some(last) if reply.more => key = [&last[..], &[0]].concat().into(),
            _ => return Ok(()),
        }
    }
}

/// Passes on every change from now on, and changes to another member if necessary.
///
/// # Errors
/// One sentence: no member answers for a minute, or it refuses.
pub async fn watch(
    access: &ClientAccess,
    endpoints: &[String],
    selection: &Selection,
    take: Taker<'_>,
) -> Result<(), String> {
    let (mut next, mut failures) = (0, 0);
    loop {
        match first_answering(access, endpoints, TIMEOUT).await {
            Ok((member, _)) => {
                let before = next;
                if follow(&member, selection, &mut next, take).await? {
                    return Ok(());
                }
                failures = if next > before { 0 } else { failures + 1 };
                if failures >= ATTEMPTS {
                    return Err("nodes answer, and end the watch each time".to_owned());
                }
            }
            // On the first attempt, report the error at once, because a user is waiting.
            Err(error @ ConnectError::Refused(_)) => return Err(error.into()),
            Err(error) if next == 0 || failures >= ATTEMPTS => return Err(error.into()),
            Err(_) => failures += 1,
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Reads one stream to its end. Returns true if `take` wants no more.
async fn follow(
    member: &MemberClient,
    selection: &Selection,
    next: &mut i64,
    take: Taker<'_>,
) -> Result<bool, String> {
    let (key, range_end) = selection.range();
    let create = WatchCreateRequest {
        key,
        range_end,
        start_revision: *next,
        ..WatchCreateRequest::default()
    };
    let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    // Keep the request stream open: its end would cancel the watch.
    let requests = tokio_stream::once(request).chain(tokio_stream::pending());
    let Ok(stream) = member.watch_client().watch(requests).await else { return Ok(false) };
    let mut stream = stream.into_inner();
    while let Some(Ok(response)) = stream.next().await {
        refusal(&response).map_or(Ok(()), Err)?;
        let revision = response.header.as_ref().map_or(0, |header| header.revision);
        let told = response.events.last().and_then(|event| event.kv.as_ref());
        // The confirmation of the watch has a current revision, while older events may still
        // follow.
        match told {
            Some(pair) => *next = pair.mod_revision + 1,
            None if response.created && *next != 0 => {}
            None => *next = (*next).max(revision + 1),
        }
        for event in response.events {
            let deleted = event.r#type() == EventType::Delete;
            let Some(pair) = event.kv else { continue };
            if !take((pair.key.into(), (!deleted).then(|| pair.value.into()))) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

fn refusal(response: &WatchResponse) -> Option<String> {
    if response.compact_revision != 0 {
        let compacted = response.compact_revision;
        return Some(format!("changes were missed: history up to {compacted} is compacted"));
    }
    // If the member forgot the token, the watch continues with a new one.
    let refused = response.canceled && !response.cancel_reason.contains("auth token");
    refused.then(|| format!("the watch was cancelled: {}", response.cancel_reason))
}
