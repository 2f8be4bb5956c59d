//! The requests of Kafka's clients, which go to the leader of their partition.

use super::{Cluster, NODES, Place};
use crate::workloads::topics::records::encode;
use checkers::record_log::Record;
use clocks::GroupId;
use cluster::TopicCommand;
use std::collections::BTreeMap;
use tasks::GroupKind;
use topics::{Append, Command, Outcome, Reader};

const TOPIC: u128 = 1;

pub(super) fn count(cluster: &mut Cluster) {
    let host = cluster.host(0);
    let place = cluster.run(0, async move {
        let (kind, timeout) = (topics::CODE, tasks::limits::CLUSTER_TIMEOUT);
        let founded = tasks::found_groups(&*host, GroupKind { code: kind, since: 3 }, 1, timeout);
        founded.await.expect("a group is founded");
        let (name, settings) = ("records".to_owned(), BTreeMap::new());
        let create = TopicCommand::Create { name, id: TOPIC, partitions: 1, kind, settings };
        let created = host.write(GroupId::CONSISTENT_CORE, cluster::Command::Topics(create));
        created.await.expect("a topic is created");
        let topic = host.cluster().and_then(|core| core.topic(TOPIC));
        topic.ok().flatten().expect("it exists").partitions[0]
    });
    cluster.await_placement();
    let (group, partition) = (place.group, place.id);
    let leader =
        Vec::from_iter((0..NODES).find(|slot| cluster.place(*slot, group) == Place::Leader));
    cluster.count_at(&leader, "kafka-produce", group, |cluster, slot| {
        let host = cluster.host(slot);
        let batch = encode(&[Record { producer: 1, number: 1, transaction: 0 }], None, 0);
        let append = Command::Append { appends: vec![Append { partition, batch }], at_ms: 0 };
        Box::pin(async move {
            let outcome = host.write(group, append).await;
            assert!(matches!(outcome, Ok(Outcome::Appended(all)) if all[0].is_ok()));
        })
    });
    cluster.count_at(&leader, "kafka-fetch", group, |cluster, slot| {
        let host = cluster.host(slot);
        Box::pin(async move {
            let reader = Reader::open(&host.engine(), group);
            let fetched = reader.and_then(|reader| reader.fetch(partition, 0, 1, 1 << 10));
            assert!(fetched.is_ok_and(|fetched| !fetched.batches.is_empty()));
        })
    });
}
