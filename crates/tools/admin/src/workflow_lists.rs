//! Workflows and their task queues, as operators see them, read from a port for Temporal's clients.

use std::time::Duration;

use clients::client_access::{ClientAccess, Transport};
use etcd_api::quorate::workflows_client::WorkflowsClient;
use etcd_api::quorate::{
    DescribeQueueRequest, DescribeQueueResponse, ListWorkflowsRequest, ListWorkflowsResponse,
    QueueLimits,
};

use crate::advertised;
use crate::command_error::CommandError;
use crate::target_cluster::TargetCluster;
use crate::topic_lists::{plain, table};

/// Time limit of one request.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The limits of a queue, for each type of activity; 0: none.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Limits {
    pub in_flight: u32,
    pub rate: f64,
    pub breaker: u32,
    pub retry_budget: u32,
}

/// Where the members serve Temporal's clients.
pub async fn addresses(cluster: TargetCluster<'_>) -> Result<Vec<String>, CommandError> {
    let asked = cluster.contact().await?;
    let addresses = advertised::addresses(&asked, "temporal").await;
    if addresses.is_empty() {
        return Err(CommandError::Refused(format!(
            "{} names no address for Temporal clients that can be reached from here: use \
             --temporal HOST:PORT",
            asked.endpoint
        )));
    }
    Ok(addresses)
}

async fn client(
    access: &ClientAccess,
    addresses: &[String],
) -> Result<WorkflowsClient<Transport>, String> {
    let mut errors: Vec<String> = Vec::new();
    for address in addresses {
        match access.temporal_channel(address, TIMEOUT).await {
            Ok(channel) => return Ok(WorkflowsClient::new(channel)),
            Err(error) => errors.push(String::from(error)),
        }
    }
    Err(format!("no node answers Temporal clients: {}", errors.join("; ")))
}

/// Open workflows, one in each line.
///
/// # Errors
/// One sentence: no member answers, or it refuses.
pub async fn workflows(
    access: &ClientAccess,
    addresses: &[String],
    namespace: &str,
    stuck: bool,
) -> Result<String, String> {
    let request = ListWorkflowsRequest { namespace: namespace.to_owned(), stuck, limit: 0 };
    let listed = client(access, addresses).await?.list(request).await.map_err(plain)?;
    Ok(show(listed.into_inner()))
}

fn show(listed: ListWorkflowsResponse) -> String {
    if listed.workflows.is_empty() {
        return "none".to_owned();
    }
    let mut rows = vec![["WORKFLOW", "TYPE", "QUEUE", "STUCK", "WAITS FOR"].map(String::from)];
    for one in listed.workflows {
        let stuck = if one.is_stuck { "yes" } else { "" }.to_owned();
        rows.push([one.id, one.r#type, one.queue, stuck, one.waits_for]);
    }
    let more = if listed.has_more { "and more\n" } else { "" };
    format!("{}{more}", table(&rows))
}

/// A task queue: its limits, and what waits there.
///
/// # Errors
/// As [`workflows`].
pub async fn queue(
    access: &ClientAccess,
    addresses: &[String],
    (namespace, queue): (&str, &str),
) -> Result<String, String> {
    let request = DescribeQueueRequest { namespace: namespace.to_owned(), queue: queue.to_owned() };
    let found = client(access, addresses).await?.describe_queue(request).await.map_err(plain)?;
    Ok(show_queue(found.into_inner()))
}

fn show_queue(found: DescribeQueueResponse) -> String {
    let limits = found.limits.unwrap_or_default();
    let limit = |value: String, is_set: bool| if is_set { value } else { "none".to_owned() };
    let mut text = format!(
        "workflow tasks that wait: {}\nactivities that wait: {}\nworkers that wait: {}\n",
        found.workflow_tasks, found.activity_tasks, found.workers
    );
    text += &format!(
        "limits: in flight {}, a second {}, breaker {}, retry budget {}\n",
        limit(limits.in_flight.to_string(), limits.in_flight != 0),
        limit(limits.rate.to_string(), limits.rate != 0.0),
        limit(format!("{}%", limits.breaker), limits.breaker != 0),
        limit(format!("{}%", limits.retry_budget), limits.retry_budget != 0),
    );
    if !found.activities.is_empty() {
        let mut rows = vec![["ACTIVITY", "IN FLIGHT", "FAILED", "BREAKER"].map(String::from)];
        rows.extend(found.activities.into_iter().map(|of| {
            let breaker = if of.is_open { "open" } else { "closed" }.to_owned();
            [of.r#type, of.in_flight.to_string(), format!("{}%", of.failed_percent), breaker]
        }));
        text += &table(&rows);
    }
    text
}

/// Sets the limits of a task queue.
///
/// # Errors
/// As [`workflows`].
pub async fn limit_queue(
    access: &ClientAccess,
    addresses: &[String],
    (namespace, queue): (&str, &str),
    limits: Limits,
) -> Result<(), String> {
    let Limits { in_flight, rate, breaker, retry_budget } = limits;
    let (namespace, queue) = (namespace.to_owned(), queue.to_owned());
    let request = QueueLimits { namespace, queue, in_flight, rate, breaker, retry_budget };
    client(access, addresses).await?.limit_queue(request).await.map_err(plain).map(drop)
}
