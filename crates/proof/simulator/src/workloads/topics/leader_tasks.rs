//! The work that members do for topics without a request (`topic_tasks`), and whether it is done.

use crate::client::State;
use crate::cluster::network::Slot;
use crate::cluster::world::World;
use crate::feature::Feature;
use kafka_coordinators::{Transaction, TransactionCall, TransactionPhase};
use std::sync::Arc;
use std::time::Duration;
use tasks::SharedHost;
use topic_tasks::Coordinator;
use topics::Reader;

/// Old records are deleted much sooner than in production, so that clients meet that.
const MOVED_RECORDS_KEPT: Duration = Duration::from_secs(1);
const BALANCE_INTERVAL: Duration = Duration::from_secs(1);
const DROP_INTERVAL: Duration = Duration::from_secs(1);

/// Begins the tasks that the features of the seed need.
pub(crate) fn begin_tasks(world: &mut World, slot: Slot) {
    let host = world.process(slot).tasks.host();
    if world.swarm.features.contains(&Feature::TRANSACTIONS) {
        let coordinator = Arc::clone(world.process(slot).workloads.of::<Arc<Coordinator>>());
        let groups = topic_tasks::coordinate_groups(Arc::clone(&host), Arc::clone(&coordinator));
        world.begin_background(slot, Box::pin(groups));
        let abandoned = topic_tasks::end_abandoned_transactions(Arc::clone(&host), coordinator);
        world.begin_background(slot, Box::pin(abandoned));
    }
    let spreads = world.swarm.features.contains(&Feature::PARTITION_SPREAD);
    if spreads {
        let balancer = topic_tasks::balance_partitions(Arc::clone(&host), BALANCE_INTERVAL);
        world.begin_background(slot, Box::pin(balancer));
    }
    if spreads || world.swarm.features.contains(&Feature::PARTITION_MOVES) {
        let moves = topic_tasks::move_partitions(Arc::clone(&host), MOVED_RECORDS_KEPT);
        world.begin_background(slot, Box::pin(moves));
        world.begin_background(slot, Box::pin(drop_old_places(host)));
    }
}

async fn drop_old_places(host: SharedHost) {
    loop {
        host.pause(DROP_INTERVAL).await;
        // What fails is tried again in the next round.
        _ = topic_tasks::drop_abandoned(&*host, |group| host.leads(group).is_some()).await;
    }
}

/// Whether a member sees every move ended, and every decided transaction marked in all partitions.
pub(crate) fn are_done(state: &State) -> bool {
    let core = cluster::Reader::open(&state.0).expect("memory does not fail");
    let groups = core.groups().expect("memory does not fail");
    let Some(first) = groups.values().find(|group| group.kind == topics::CODE) else { return true };
    let reader = Reader::open(&state.0, first.id).expect("memory does not fail");
    let kept = reader.all_kept(TransactionCall::RECORDS).expect("memory does not fail");
    let mut transactions = kept
        .into_iter()
        .map(|(_, record)| Transaction::decode(record).expect("this build wrote it"));
    !transactions.any(|known| matches!(known.phase, TransactionPhase::Ending { .. }))
        && core.partition_moves().expect("memory does not fail").is_empty()
        && core.abandoned_partitions().expect("memory does not fail").is_empty()
}
