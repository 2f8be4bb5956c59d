//! What operators ask, by `quorate workflows` and `quorate queue`.

use crate::limits::BREAKERS_ASKED;
use crate::refusals::of_read;
use crate::shared::Shared;
use bytes::Bytes;
use etcd_api::quorate::{
    ActivityFlow, DescribeQueueRequest, DescribeQueueResponse, ListWorkflowsRequest,
    ListWorkflowsResponse, OpenWorkflow, QueueLimits,
};
use node::{NodeHandle, wall_now};
use prost::Message;
use std::sync::Arc;
use structures::Reader;
use tonic::Status;
use workflows::operator_reading::{self, OpenBreakers};
use workflows::{Ask, Call, QueueFlow, QueueFlows};

/// Workflows in one answer.
const LISTED_MAX: usize = 1000;

fn decode<M: Message + Default>(request: Bytes) -> Result<M, Status> {
    M::decode(request).map_err(|error| Status::invalid_argument(format!("the request: {error}")))
}

/// The leader knows which breakers are open, and each member what workflows wait for.
pub(crate) async fn open_workflows(
    node: &NodeHandle,
    shared: &Arc<Shared>,
    request: Bytes,
) -> Result<Bytes, Status> {
    let request: ListWorkflowsRequest = decode(request)?;
    let namespace =
        if request.namespace.is_empty() { "default" } else { &request.namespace }.to_owned();
    let name = namespace.clone();
    let limited =
        move |reader: &Reader| operator_reading::limited_queues(reader, &name).map_err(of_read);
    let limited = shared.read(node, limited).await?.into_iter();
    let with_breakers = limited.filter(|limits| limits.breaker != 0).map(|limits| limits.queue);
    let mut open_breakers = OpenBreakers::new();
    for queue in with_breakers.take(BREAKERS_ASKED) {
        // The list matters most when something is wrong, so it does without the leader's word.
        let Ok(flows) = flows(node, shared, &namespace, &queue).await else { break };
        let open = flows.into_iter().filter(|flow| flow.is_open);
        open_breakers.insert(queue, open.map(|flow| flow.activity_type).collect());
    }
    shared.read_apart(node, move |reader, _| listed(reader, &request, &open_breakers)).await
}

/// What the leader has given out of a queue with limits.
pub(crate) async fn flows(
    node: &NodeHandle,
    shared: &Shared,
    namespace: &str,
    queue: &str,
) -> Result<Vec<QueueFlow>, Status> {
    let asked = workflows::QueueLimits {
        namespace: namespace.to_owned(),
        queue: queue.to_owned(),
        ..workflows::QueueLimits::default()
    };
    let asked: Bytes = asked.encode_to_vec().into();
    let answer = shared.ask(node, Call::DescribeQueue, asked, Ask::default()).await?;
    Ok(QueueFlows::decode(answer.message).unwrap_or_default().flows)
}

fn listed(
    reader: &Reader,
    request: &ListWorkflowsRequest,
    open_breakers: &OpenBreakers,
) -> Result<Bytes, Status> {
    let limit = match request.limit as usize {
        0 => LISTED_MAX,
        limit => limit.min(LISTED_MAX),
    };
    let found = operator_reading::open_workflows(
        reader,
        &request.namespace,
        request.stuck,
        limit,
        open_breakers,
        wall_now().0,
    );
    let (found, has_more) = found.map_err(of_read)?;
    let shown = |one: operator_reading::OpenWorkflow| OpenWorkflow {
        is_stuck: one.is_stuck(),
        id: one.id,
        run_id: one.run_id,
        r#type: one.workflow_type,
        queue: one.queue,
        started: one.started_ms,
        waits_for: one.waits_for,
    };
    let workflows = found.into_iter().map(shown).collect();
    Ok(ListWorkflowsResponse { workflows, has_more }.encode_to_vec().into())
}

/// The leader knows what it has given out, and each member what waits.
pub(crate) async fn queue(
    node: &NodeHandle,
    shared: &Arc<Shared>,
    request: Bytes,
) -> Result<Bytes, Status> {
    let request: DescribeQueueRequest = decode(request)?;
    let flows = flows(node, shared, &request.namespace, &request.queue).await?;
    let (namespace, queue) = (request.namespace.clone(), request.queue.clone());
    let read =
        move |reader: &Reader| operator_reading::queue(reader, &namespace, &queue).map_err(of_read);
    let (limits, length) = shared.read(node, read).await?;
    let shown = DescribeQueueResponse {
        limits: Some(QueueLimits {
            namespace: request.namespace,
            queue: request.queue,
            in_flight: limits.in_flight,
            rate: limits.rate,
            breaker: limits.breaker,
            retry_budget: limits.retry_budget,
        }),
        workflow_tasks: length.workflow_tasks as u64,
        activity_tasks: length.activity_tasks as u64,
        workers: length.workers as u64,
        activities: flows
            .into_iter()
            .map(|flow| ActivityFlow {
                r#type: flow.activity_type,
                in_flight: flow.in_flight,
                failed_percent: flow.failed_percent,
                is_open: flow.is_open,
            })
            .collect(),
    };
    Ok(shown.encode_to_vec().into())
}
