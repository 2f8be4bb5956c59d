//! The events for watchers are stored only once, and their memory is counted.

use super::*;
use std::sync::Arc;

#[test]
fn watchers_of_the_same_events_share_them() {
    let mut world = World::new(WatchLimits::default());
    for _ in 0..3 {
        world.hub.create(STREAM, watch(key("a"), 0));
    }
    world.drain();
    world.put("a", "1");
    let responses = world.drain();
    assert!(responses.windows(2).all(|two| Arc::ptr_eq(&two[0].events, &two[1].events)));
}

/// Also when they are left to history, since there are too many to hold.
#[test]
fn watchers_of_a_large_deletion_share_its_events() {
    let mut world = World::new(WatchLimits { response_bytes_max: 300, ..WatchLimits::default() });
    for stream in 2..=9 {
        world.hub.open_stream(StreamId(stream));
        // All of the deletion, all but its first event, and one of its keys.
        for keys in [span("a", "z"), span("b", "z"), key("c")] {
            world.hub.create(StreamId(stream), watch(keys, 0));
        }
    }
    for skips in [false, true] {
        for name in ["a", "b", "c", "d", "e"] {
            world.put(name, "0123456789");
        }
        world.settle();
        world.group.delete(span("a", "z"));
        if skips {
            world.skip()
        } else {
            world.tell()
        }
        let responses = world.settle();
        assert_eq!(responses.len(), 8 * 3);
        for (id, deleted) in [(0, 5), (1, 4)] {
            let of = responses.iter().filter(|response| response.watch_id == id);
            let events: Vec<_> = of.map(|response| &response.events).collect();
            assert!(events.iter().all(|events| events.len() == deleted));
            assert!(events.windows(2).all(|two| Arc::ptr_eq(two[0], two[1])), "skips: {skips}");
        }
    }
}

/// A client that reads nothing holds what its watch was sent, also what it did not ask for.
#[test]
fn versions_replaced_count_as_outstanding() {
    let mut world = World::new(WatchLimits { stream_bytes_max: 1_000, ..WatchLimits::default() });
    for name in ["a", "b", "c"] {
        world.put(name, &"0".repeat(600));
    }
    world.hub.create(STREAM, watch(span("a", "z"), 0));
    world.drain();
    for name in ["a", "b", "c"] {
        world.group.delete(key(name));
    }
    world.tell();
    let stats = world.hub.stats();
    assert_eq!(stats.blocked, 1, "{stats:?}");
    assert!((600..=1_000).contains(&stats.outstanding_bytes), "{stats:?}");
    assert_eq!(revisions(&world.settle()), [5, 6, 7]);
}

/// All watches of an etcd client share a stream.
#[test]
fn a_heavy_response_is_not_passed_for_ever_by_light_ones() {
    let mut world = World::new(small());
    for number in 0..40 {
        world.put(&format!("a{number:02}"), "0123456789");
    }
    world.hub.create(STREAM, watch(span("a", "b"), 0));
    world.hub.create(STREAM, watch(key("busy"), 0));
    world.drain();
    world.put("busy", "");
    let mut unread = world.hub.poll().expect("an event").1.weight;
    world.group.delete(span("a", "b"));
    world.tell();
    // There is always something on its way to the client, and never much.
    for _ in 0..10 {
        world.put("busy", "");
        world.hub.consumed(STREAM, std::mem::take(&mut unread));
        world.catch_up();
        while let Some((_, response)) = world.hub.poll() {
            if response.events.len() == 40 {
                return;
            }
            unread += response.weight;
        }
    }
    panic!("the deletion was never told");
}

#[test]
fn a_watcher_that_catches_up_does_not_keep_the_stream_from_others() {
    let mut world = World::new(small());
    // Each of them is more than the stream may have outstanding.
    for _ in 0..40 {
        world.put("old", &"0".repeat(2_000));
    }
    world.hub.create(STREAM, watch(key("old"), 1));
    world.hub.create(STREAM, watch(key("new"), 0));
    world.drain();
    world.catch_up();
    world.put("new", "");
    for _ in 0..4 {
        let (_, response) = world.hub.poll().expect("there is more to be sent");
        if response.watch_id == 1 {
            return;
        }
        world.hub.consumed(STREAM, response.weight);
        world.catch_up();
    }
    panic!("the new event waits for all the old ones");
}

#[test]
fn a_watcher_that_is_read_steadily_does_not_keep_the_stream_from_others() {
    let mut world = World::new(small());
    world.hub.create(STREAM, watch(key("busy"), 0));
    world.hub.create(STREAM, watch(key("rare"), 0));
    world.drain();
    // More than half of what may be outstanding, from now on always.
    for _ in 0..5 {
        world.put("busy", "");
    }
    world.put("rare", &"0".repeat(250));
    for _ in 0..20 {
        world.put("busy", "");
        let (_, response) = world.hub.poll().expect("there is more to be sent");
        if response.watch_id == 1 {
            return;
        }
        world.hub.consumed(STREAM, response.weight);
        world.catch_up();
    }
    panic!("the rare event is passed by all the others");
}
