//! MinIO's health checks, which `mc ready`, probes and load balancers call without a signature.

use crate::front_end::Connection;
use crate::limits::HEALTH_TIMEOUT;
use crate::outgoing::Reply;
use crate::refusal::{Result, refuse};
use crate::wire::head::Head;
use hyper::Method;
use tokio::time::timeout;

/// Answers an unsigned request, if it is a health check.
pub(crate) async fn answer(connection: &Connection, head: &Head) -> Option<Result<Reply>> {
    let reads = [Method::GET, Method::HEAD].contains(&head.method);
    if !reads || head.is_virtual_hosted || head.bucket != "minio" {
        return None;
    }
    match head.name.strip_prefix("health/")? {
        "live" => Some(Ok(Reply::empty())),
        "ready" | "cluster" | "cluster/read" => Some(readiness(connection).await),
        _ => None,
    }
}

async fn readiness(connection: &Connection) -> Result<Reply> {
    match timeout(HEALTH_TIMEOUT, connection.store.read_all(|_| Ok(()))).await {
        Ok(Ok(_)) => Ok(Reply::empty()),
        _ => refuse("ServiceUnavailable", "this node does not reach a majority"),
    }
}
