//! The requests of Redis, Redis Cluster and etcd.

use super::Cluster;
use bytes::Bytes;
use clocks::GroupId;
use keyspace::command::{Command, Put};
use keyspace::range::{KeyRange, Range};
use redis_commands::ranges::{self, Order, SlotCall, SlotProgram};
use redis_commands::{Answer, Call, Ending, Program, Surroundings};
use redis_slot_tasks::{Router, Unserved, catch_up, decide};
use std::sync::Arc;
use structures::Reader;
use tasks::{DecidedGroup, Host, Pending, SharedHost};

/// Stored keys. An `MGET` reads each fourth one.
const KEYS: usize = 200;

fn words(line: &str) -> Vec<Bytes> {
    line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
}

pub(super) fn count_redis(cluster: &mut Cluster) {
    let decided = Arc::new(DecidedGroup::new(structures::CODE, 3));
    let pairs: Vec<String> = (0..KEYS).map(|key| format!("k{key} value")).collect();
    let fill = redis(cluster.host(0), &decided, &format!("mset {}", pairs.join(" ")));
    cluster.run(0, fill);
    cluster.await_placement();
    let group = decided.known(&*cluster.host(0)).expect("it was founded");
    let keys: Vec<String> = (0..KEYS / 4).map(|key| format!("k{}", key * 28 % KEYS)).collect();
    let mget = format!("mget {}", keys.join(" "));
    for (name, line) in [("get", "get k7"), ("mget-50", &mget), ("set", "set k7 value")] {
        let begin = |cluster: &mut Cluster, slot| redis(cluster.host(slot), &decided, line);
        cluster.count(&format!("redis-{name}"), group, begin);
    }
}

fn redis(host: SharedHost, decided: &Arc<DecidedGroup>, line: &str) -> Pending<()> {
    let (decided, calls) = (Arc::clone(decided), [Call { database: 0, arguments: words(line) }]);
    Box::pin(async move {
        if !calls[0].only_reads() {
            let program = Program::encode(0, &[], &calls);
            decided.run(&*host, true, program).await.expect("it is decided");
            return;
        }
        let group = decided.caught_up(&*host).await.expect("the leader answers");
        let reader = Reader::open(&host.engine(), group).expect("memory does not fail");
        let read = redis_commands::read(&reader, &calls, &Surroundings::default());
        assert!(matches!(read, Ok(Ending::Done(answers)) if answers != [Answer::Null]));
    })
}

pub(super) fn count_slots(cluster: &mut Cluster) {
    let fill = in_slot(cluster.host(0), "set k value");
    cluster.run(0, fill);
    cluster.await_placement();
    let map = Router::default().known(&*cluster.host(0)).ok().flatten().expect("it was founded");
    let group = map.place(ranges::range_of(ranges::slot(b"k"))).owner;
    for (name, line) in [("redis-cluster-get", "get k"), ("redis-cluster-set", "set k value")] {
        cluster.count(name, group, |cluster, slot| in_slot(cluster.host(slot), line));
    }
}

fn in_slot(host: SharedHost, line: &str) -> Pending<()> {
    let calls = [SlotCall::new(Some(ranges::slot(b"k")), words(line))];
    Box::pin(async move {
        let router = Router::default();
        let served = router.run(&*host, &calls, |group, calls| serve(&*host, group, calls)).await;
        assert!(matches!(&served[..], [Ok(answer)] if *answer != Answer::Null), "{served:?}");
    })
}

async fn serve(host: &dyn Host, group: GroupId, calls: Vec<SlotCall>) -> Result<Ending, Unserved> {
    if calls[0].call.only_reads() {
        catch_up(host, group).await?;
        let reader = Reader::open(&host.engine(), group)?;
        return Ok(ranges::read(&reader, &calls, &Surroundings::default())?);
    }
    let program = SlotProgram { wall_ms: 0, watched: Vec::new(), watched_since: 0, calls };
    decide(host, group, true, Order::Run(program)).await
}

pub(super) fn count_etcd(cluster: &mut Cluster) {
    const KEY: Bytes = Bytes::from_static(b"key");
    let group = GroupId::KEYSPACE;
    cluster.await_placement();
    cluster.count("etcd-put", group, |cluster, slot| {
        // The judge of keys tells writes apart by their values.
        let value = cluster.world.heap.now().0.to_string().into();
        let (host, put) = (cluster.host(slot), Put { key: KEY, value, ..Put::default() });
        Box::pin(async move { drop(host.write(group, Command::Put(put)).await.expect("written")) })
    });
    cluster.count("etcd-get", group, |cluster, slot| {
        let host = cluster.host(slot);
        Box::pin(async move {
            host.barrier(group).await.expect("the leader answers");
            let reader = keyspace::Reader::open(&host.engine(), group);
            let found = reader.and_then(|reader| reader.range(&Range::of(KeyRange::Key(KEY))));
            assert!(matches!(found, Ok(Ok(reply)) if reply.count == 1));
        })
    });
}
