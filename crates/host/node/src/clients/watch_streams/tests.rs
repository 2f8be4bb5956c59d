//! Watch streams with a hub on its own thread: limits, isolation, and a hub that falls behind.

use super::*;
use bytes::Bytes;
use keyspace::range::{KeyRange, KeyValue};
use keyspace::{EventKind, NO_WATCH};
use store::MemEngine;

struct Hub {
    streams: WatchStreams,
    thread: Option<std::thread::JoinHandle<Result<(), StoreFailure>>>,
}

/// Of progress.
const SELDOM: Duration = Duration::from_secs(600);

const LIMITS: WatchLimits = WatchLimits {
    stream_bytes_max: 10_000,
    response_bytes_max: 5_000,
    stream_watchers_max: 1000,
    catch_up_watchers_max: 16,
    catch_up_bytes_max: 100_000,
};

fn hub() -> Hub {
    hub_that_tells(SELDOM)
}

fn hub_that_tells(progress: Duration) -> Hub {
    let streams = WatchStreams::new();
    let engine: Arc<dyn Engine> = Arc::new(MemEngine::new());
    let running = streams.clone();
    let thread =
        std::thread::spawn(move || running.run(&engine, GroupId::KEYSPACE, LIMITS, progress));
    Hub { streams, thread: Some(thread) }
}

impl Drop for Hub {
    fn drop(&mut self) {
        self.streams.close();
        let ended = self.thread.take().map(|thread| thread.join().is_ok_and(|end| end.is_ok()));
        assert!(std::thread::panicking() || ended == Some(true), "the hub ended badly");
    }
}

fn changes(revision: Revision, bytes: usize) -> Arc<[RevisionEvents]> {
    let pair = KeyValue {
        key: Bytes::from_static(b"key"),
        value: Bytes::from(vec![0; bytes]),
        create_revision: revision,
        mod_revision: revision,
        version: 1,
        lease: 0,
    };
    let event = Event { kind: EventKind::Put, pair, previous: None };
    [RevisionEvents { revision, events: [event].into() }].into()
}

fn watch_key() -> WatchRequest {
    WatchRequest {
        watch_id: None,
        keys: KeyRange::Key(Bytes::from_static(b"key")),
        start_revision: 0,
        no_put: false,
        no_delete: false,
        prev_kv: false,
        progress_notify: false,
        fragment: false,
    }
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let max_wait = Duration::from_secs(20);
    runtime.expect("runtime").block_on(async {
        tokio::time::timeout(max_wait, future).await.expect("within the test's timeout")
    })
}

async fn next(receiver: &mut WatchReceiver) -> WatchResponse {
    receiver.next().await.expect("the hub runs").response.clone()
}

#[test]
fn a_watcher_hears_what_is_applied_after_it_was_created() {
    let hub = hub();
    hub.streams.applied(2, changes(2, 1));
    let (sender, mut receiver) = hub.streams.open(None, |refusal| format!("{refusal:?}"));
    block_on(async {
        sender.create(None, watch_key()).await;
        let created = next(&mut receiver).await;
        assert!(created.created && created.revision == 2, "{created:?}");
        hub.streams.applied(3, changes(3, 1));
        let heard = next(&mut receiver).await;
        assert_eq!((heard.revision, heard.events[0].pair.mod_revision), (3, 3));
        sender.request_progress().await;
        let progress = next(&mut receiver).await;
        assert_eq!((progress.watch_id, progress.revision), (NO_WATCH, 3));
        sender.cancel(created.watch_id).await;
        assert!(next(&mut receiver).await.canceled);
    });
}

#[test]
fn a_watcher_without_events_hears_of_progress_as_often_as_is_set() {
    let hub = hub_that_tells(Duration::from_millis(100));
    let (sender, mut receiver) = hub.streams.open(None, |refusal| format!("{refusal:?}"));
    block_on(async {
        sender.create(None, WatchRequest { progress_notify: true, ..watch_key() }).await;
        let created = next(&mut receiver).await;
        for _ in 0..2 {
            let told = next(&mut receiver).await;
            assert_eq!((told.watch_id, told.events.len()), (created.watch_id, 0), "{told:?}");
        }
    });
}

#[test]
fn without_watchers_the_hub_is_told_only_the_revision() {
    let hub = hub();
    for revision in 2..=100 {
        hub.streams.applied(revision, changes(revision, 1_000));
        assert!(hub.streams.queue_len() <= 1);
    }
    let (sender, mut receiver) = hub.streams.open(None, |refusal| format!("{refusal:?}"));
    block_on(async {
        sender.create(None, watch_key()).await;
        let created = next(&mut receiver).await;
        assert_eq!((created.created, created.revision), (true, 100));
        hub.streams.applied(101, changes(101, 1));
        assert_eq!(next(&mut receiver).await.revision, 101);
    });
}

#[test]
fn a_stream_that_is_not_read_takes_no_more_requests_and_others_go_on() {
    let hub = hub();
    let (slow, mut unread) = hub.streams.open(None, |refusal| format!("{refusal:?}"));
    let (sender, mut receiver) = hub.streams.open(None, |refusal| format!("{refusal:?}"));
    block_on(async {
        let mut accepted = 0;
        // More requests than the stream accepts at a time.
        for _ in 0..5_000 {
            let create = slow.create(None, watch_key());
            if tokio::time::timeout(Duration::from_millis(200), create).await.is_err() {
                break;
            }
            accepted += 1;
        }
        assert!(accepted < 2_000, "{accepted} requests were taken");
        sender.create(None, watch_key()).await;
        assert!(next(&mut receiver).await.created, "another stream is served");
        // Reading makes room again.
        for _ in 0..accepted / 2 {
            next(&mut unread).await;
        }
        slow.create(None, watch_key()).await;
    });
}

#[test]
fn a_closed_stream_leaves_nothing_behind() {
    let hub = hub();
    let (sender, mut receiver) = hub.streams.open(None, |refusal| format!("{refusal:?}"));
    let (other, mut heard) = hub.streams.open(None, |refusal| format!("{refusal:?}"));
    block_on(async {
        sender.create(None, watch_key()).await;
        assert!(next(&mut receiver).await.created);
        drop(receiver);
        other.create(None, watch_key()).await;
        assert!(next(&mut heard).await.created);
        hub.streams.applied(2, changes(2, 1));
        next(&mut heard).await;
    });
    let stats = hub.streams.stats();
    assert_eq!((stats.streams, stats.watchers), (1, 1));
}

#[test]
fn a_hub_that_fell_behind_skips_and_goes_on() {
    let streams = WatchStreams::new();
    // The hub does not run yet, and these are more than its queue holds.
    let last = 200;
    for revision in 2..=last {
        streams.applied(revision, changes(revision, 1 << 20));
    }
    assert!(streams.shared.inbox.len() < 100, "dropped instead of queued");
    let engine: Arc<dyn Engine> = Arc::new(MemEngine::new());
    let running = streams.clone();
    let thread =
        std::thread::spawn(move || running.run(&engine, GroupId::KEYSPACE, LIMITS, SELDOM));
    let hub = Hub { streams, thread: Some(thread) };
    let (sender, mut receiver) = hub.streams.open(None, |refusal| format!("{refusal:?}"));
    block_on(async {
        sender.create(None, watch_key()).await;
        assert_eq!(next(&mut receiver).await.revision, last);
        hub.streams.applied(last + 1, changes(last + 1, 1));
        assert_eq!(next(&mut receiver).await.revision, last + 1);
    });
}

/// Otherwise a watcher would get events from after it lost its permission.
#[test]
fn a_skip_that_is_told_to_go_further_brings_the_accounts_along() {
    let streams = WatchStreams::new();
    let (_sender, _receiver) = streams.open(None, |refusal| format!("{refusal:?}"));
    streams.skip(5);
    // The hub has taken the skip from the queue, but not processed it.
    let mut batch = VecDeque::new();
    assert!(streams.shared.inbox.take(&mut batch, Some(Duration::ZERO)));
    assert!(matches!(batch.back(), Some(Input::Skip)));
    streams.accounts_changed(Arc::default());
    streams.skip(9);
    let lag = lock(&streams.shared.lag);
    assert!(lag.revision == 9 && lag.accounts.is_some());
}
