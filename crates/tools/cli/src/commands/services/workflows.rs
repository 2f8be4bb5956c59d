//! `quorate workflows` and `quorate queue`: what runs, what is stuck, and what queues allow.

use admin::target_cluster::TargetCluster;
use admin::workflow_lists::{self, Limits};
use clients::client_access::ClientAccess;

use crate::arguments::{QueueOptions, QueueTask, TemporalContact, WorkflowOptions};
use crate::commands::{Failure, on_one_thread, say};

/// Those of `quorate dev`. `quorate server start-dev` has the first, and no standard port for etcd.
const STANDARD_ADDRESSES: [&str; 3] = ["127.0.0.1:7233", "127.0.0.1:17233", "127.0.0.1:27233"];

pub(in crate::commands) fn list(options: &WorkflowOptions) -> Result<(), Failure> {
    let (at, stuck) = (&options.at, options.stuck);
    let access = at.contact.access.access()?;
    let addresses = addresses(at, &access)?;
    let listed = workflow_lists::workflows(&access, &addresses, &at.namespace, stuck);
    say(on_one_thread(listed)?.trim_end());
    Ok(())
}

pub(in crate::commands) fn queue(options: &QueueOptions) -> Result<(), Failure> {
    let at = &options.at;
    let access = at.contact.access.access()?;
    let addresses = addresses(at, &access)?;
    match &options.task {
        QueueTask::Show { queue } => {
            let name = (at.namespace.as_str(), queue.as_str());
            say(on_one_thread(workflow_lists::queue(&access, &addresses, name))?.trim_end());
        }
        QueueTask::Set { queue, in_flight, rate, breaker, retry_budget } => {
            let name = (at.namespace.as_str(), queue.as_str());
            let limits = Limits {
                in_flight: *in_flight,
                rate: *rate,
                breaker: *breaker,
                retry_budget: *retry_budget,
            };
            on_one_thread(workflow_lists::limit_queue(&access, &addresses, name, limits))?;
            say(format!("queue {queue} has new limits"));
        }
    }
    Ok(())
}

/// Where Temporal's clients reach the cluster.
fn addresses(at: &TemporalContact, access: &ClientAccess) -> Result<Vec<String>, Failure> {
    if !at.temporal.is_empty() {
        return Ok(at.temporal.clone());
    }
    let cluster = TargetCluster { access, endpoints: &at.contact.endpoints };
    match on_one_thread(async { Ok(workflow_lists::addresses(cluster).await) })? {
        Err(_) if at.contact.is_default() => Ok(STANDARD_ADDRESSES.map(String::from).to_vec()),
        told => Ok(told?),
    }
}
