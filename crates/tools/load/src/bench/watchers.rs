//! Watchers of single keys. Each value begins with a number that identifies its write.

use std::time::Duration;

use bytes::Bytes;
use clients::client_access::Transport;
use etcd_api::etcdserverpb::watch_client::WatchClient;
use etcd_api::etcdserverpb::watch_request::RequestUnion;
use etcd_api::etcdserverpb::{WatchCreateRequest, WatchRequest};
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, spawn_local};
use tokio_stream::wrappers::ReceiverStream;

use super::operations::{key, said};

/// Number of watchers that share a stream, as in one client.
const PER_STREAM: usize = 100;

/// Time limit for creating the watchers of one stream.
const CREATION_TIMEOUT: Duration = Duration::from_secs(60);

/// Digits of the number at the begin of each value.
const DIGITS: usize = 20;

/// A value with this number. It has `value_bytes` bytes, or more if the number needs them.
pub(super) fn numbered_value(number: u64, value_bytes: usize) -> Bytes {
    format!("{number:0DIGITS$}{:v<1$}", "", value_bytes.saturating_sub(DIGITS)).into()
}

/// Opens a watcher for each of these keys, and returns once all are created. `heard` is then called
/// with the number in each event's value. The watchers end only when the returned tasks are
/// aborted, not when they are dropped.
pub(super) async fn open(
    channels: &[Transport],
    keys: &[u64],
    heard: impl Fn(u64) + Clone + 'static,
) -> Result<Vec<JoinHandle<()>>, String> {
    let mut streams = Vec::new();
    for (channel, keys) in channels.iter().cycle().zip(keys.chunks(PER_STREAM)) {
        let stream = stream(channel.clone(), keys, heard.clone());
        let stream = tokio::time::timeout(CREATION_TIMEOUT, stream).await;
        streams.push(stream.map_err(|_| "the watchers are not created in time".to_owned())??);
    }
    Ok(streams)
}

async fn stream(
    channel: Transport,
    keys: &[u64],
    heard: impl Fn(u64) + 'static,
) -> Result<JoinHandle<()>, String> {
    let (requests, stream) = mpsc::channel(PER_STREAM);
    for number in keys {
        let create = WatchCreateRequest { key: key(*number), ..WatchCreateRequest::default() };
        let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        requests.try_send(request).map_err(|error| error.to_string())?;
    }
    let mut client = WatchClient::new(channel);
    let replies = client.watch(ReceiverStream::new(stream)).await.map_err(said)?;
    let mut replies = replies.into_inner();
    let mut created = 0;
    while created < keys.len() {
        match replies.message().await.map_err(said)? {
            Some(reply) if reply.canceled => {
                return Err(format!("a watch was refused: {}", reply.cancel_reason));
            }
            Some(reply) => created += usize::from(reply.created),
            None => return Err("the watch ended".to_owned()),
        }
    }
    Ok(spawn_local(async move {
        // The stream lives as long as its requests.
        let _open = requests;
        while let Ok(Some(reply)) = replies.message().await {
            let values = reply.events.into_iter().filter_map(|event| Some(event.kv?.value));
            values.filter_map(|value| number(&value)).for_each(&heard);
        }
    }))
}

fn number(value: &[u8]) -> Option<u64> {
    str::from_utf8(value.get(..DIGITS)?).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_has_its_size_and_begins_with_its_number() {
        for (bytes, length) in [(0, 20), (20, 20), (256, 256)] {
            let value = numbered_value(u64::MAX, bytes);
            assert_eq!((value.len(), number(&value)), (length, Some(u64::MAX)));
        }
        assert_eq!(number(b"another value"), None);
    }
}
