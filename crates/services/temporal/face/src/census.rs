//! Takes the census of all namespaces, for metrics and the console: once a minute, and more often
//! while the console shows it.
//!
//! A census reads every open run. It rests between its steps, so that it takes a fixed share of a
//! processor however many there are. A member without a copy of the group takes one only for the
//! console. Not here: what is counted (`workflows::census`).

use crate::limits::{
    BREAKERS_ASKED, CENSUS_INTERVAL, CENSUS_REST_FACTOR, FIRST_CENSUS_AFTER, LEADER_TIMEOUT,
    WATCHED_CENSUS_INTERVAL,
};
use crate::operator;
use crate::refusals::of_read;
use crate::shared::Shared;
use clocks::GroupId;
use node::{NodeHandle, processor_time, wall_now};
use std::collections::BTreeMap;
use std::sync::Arc;
use structures::Reader;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;
use workflows::census::{Census, CensusTaker};
use workflows::{QueueFlow, operator_reading};

/// The last census of each namespace.
#[derive(Default)]
pub(crate) struct Censuses {
    pub(crate) latest: watch::Sender<BTreeMap<String, Arc<Counted>>>,
    /// The console shows them.
    pub(crate) wanted: Notify,
}

/// The census of one namespace.
pub(crate) struct Counted {
    pub(crate) census: Census,
    /// What the leader has given out of queues with limits, as far as it answered.
    pub(crate) flows: BTreeMap<String, Vec<QueueFlow>>,
    pub(crate) begun: Instant,
    /// Only the first census of a namespace is shown before it is whole.
    pub(crate) is_whole: bool,
}

/// Runs until it is dropped.
pub(crate) async fn run(node: NodeHandle, shared: Arc<Shared>) {
    let censuses = &shared.censuses;
    let (group, mut is_wanted) = loop {
        let is_wanted = timeout(FIRST_CENSUS_AFTER, censuses.wanted.notified()).await.is_ok();
        if let Some(group) = shared.group.known(&node) {
            break (group, is_wanted);
        }
    };
    loop {
        if !is_wanted && !node.engine().holds(group) {
            censuses.latest.send_modify(BTreeMap::clear);
        } else if let Err(status) = count_all(&node, &shared, group).await {
            tracing::debug!("open workflows are counted later: {}", status.message());
        }
        sleep(WATCHED_CENSUS_INTERVAL).await;
        let rest = CENSUS_INTERVAL.saturating_sub(WATCHED_CENSUS_INTERVAL);
        is_wanted = timeout(rest, censuses.wanted.notified()).await.is_ok();
    }
}

async fn count_all(node: &NodeHandle, shared: &Shared, group: GroupId) -> Result<(), Status> {
    let names = |reader: &Reader| operator_reading::namespace_names(reader).map_err(of_read);
    let mut is_leader_there = true;
    let names = paced(node, shared, group, names).await?;
    shared.censuses.latest.send_modify(|latest| latest.retain(|name, _| names.contains(name)));
    for namespace in names {
        let (name, begun) = (namespace.clone(), Instant::now());
        let limited =
            move |reader: &Reader| operator_reading::limited_queues(reader, &name).map_err(of_read);
        let mut flows = BTreeMap::new();
        for limits in paced(node, shared, group, limited).await?.into_iter().take(BREAKERS_ASKED) {
            // A census matters most when something is wrong, so it does without the leader's word.
            if is_leader_there {
                let asked = operator::flows(node, shared, &namespace, &limits.queue);
                let answer = timeout(LEADER_TIMEOUT, asked).await.ok().and_then(Result::ok);
                is_leader_there = answer.is_some();
                flows.extend(answer.map(|answer| (limits.queue, answer)));
            }
        }
        count(node, shared, group, namespace, flows, begun).await?;
    }
    Ok(())
}

async fn count(
    node: &NodeHandle,
    shared: &Shared,
    group: GroupId,
    namespace: String,
    flows: BTreeMap<String, Vec<QueueFlow>>,
    begun: Instant,
) -> Result<(), Status> {
    let open = |(queue, flows): (&String, &Vec<QueueFlow>)| {
        let open = flows.iter().filter(|flow| flow.is_open);
        (queue.clone(), open.map(|flow| flow.activity_type.clone()).collect())
    };
    let mut taker = CensusTaker::new(namespace.clone(), flows.iter().map(open).collect());
    let latest = &shared.censuses.latest;
    let is_first = latest.borrow().get(&namespace).is_none_or(|last| !last.is_whole);
    while !taker.is_done() {
        let step = move |reader: &Reader| {
            taker.step(reader, wall_now().0).map_err(of_read)?;
            Ok(taker)
        };
        taker = paced(node, shared, group, step).await?;
        if is_first || taker.is_done() {
            let (census, is_whole) = (taker.census().clone(), taker.is_done());
            let counted = Arc::new(Counted { census, flows: flows.clone(), begun, is_whole });
            latest.send_modify(|latest| drop(latest.insert(namespace.clone(), counted)));
        }
    }
    Ok(())
}

/// Reads on another thread, and then rests in proportion to the work.
async fn paced<T: Send + 'static>(
    node: &NodeHandle,
    shared: &Shared,
    group: GroupId,
    read: impl FnOnce(&Reader) -> Result<T, Status> + Send + 'static,
) -> Result<T, Status> {
    let timed = move |reader: &Reader| {
        let begun = processor_time();
        Ok((read(reader)?, processor_time().since(begun)))
    };
    let (found, took) = shared.read_applied(node, group, timed).await?;
    sleep(took * CENSUS_REST_FACTOR).await;
    Ok(found)
}
