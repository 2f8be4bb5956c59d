//! Asks a running cluster about its archive, and a standby about its state.

use std::time::Duration;

use clients::client_access::ClientAccess;
use clients::http_connection::{HttpConnection, HttpRequest};
use etcd_api::quorate::archive_client::ArchiveClient;
use etcd_api::quorate::{
    ArchiveStatusRequest, ListEventsRequest, MarkArchiveRequest, RepairArchiveRequest,
};

use crate::command_error::CommandError;
use crate::target_cluster::TargetCluster;

/// The most events with the longest texts fit.
const REPLY_BYTES_MAX: usize = 64 << 20;
const ADMIN_TIMEOUT: Duration = Duration::from_secs(3);

pub enum Question {
    Status,
    Repair,
    Mark { name: String },
    Events { since_ms: u64, limit: u32 },
}

/// Returns the answer as JSON.
pub async fn ask(cluster: TargetCluster<'_>, question: Question) -> Result<String, CommandError> {
    let member = cluster.contact().await?;
    let call = async |channel| {
        let mut client = ArchiveClient::new(channel).max_decoding_message_size(REPLY_BYTES_MAX);
        let response = match question {
            Question::Status => client.archive_status(ArchiveStatusRequest {}).await,
            Question::Repair => client.repair_archive(RepairArchiveRequest {}).await,
            Question::Mark { name } => client.mark_archive(MarkArchiveRequest { name }).await,
            Question::Events { since_ms, limit } => {
                client.list_events(ListEventsRequest { since_ms, limit }).await
            }
        };
        Ok(response?.into_inner().json)
    };
    cluster.at_length(&member, call).await
}

/// The body of a page of a node's admin port, or why there is none.
pub async fn read_admin_port(address: &str, path: &str) -> Result<String, String> {
    let exchange = async {
        let connection = HttpConnection::open(&ClientAccess::default(), address).await?;
        connection.with_body_limit(REPLY_BYTES_MAX).send(HttpRequest::new("GET", path)).await
    };
    match tokio::time::timeout(ADMIN_TIMEOUT, exchange).await {
        Ok(Ok(page)) if page.is_success() => Ok(String::from_utf8_lossy(&page.body).into_owned()),
        Ok(Ok(page)) => Err(format!("{path} has the HTTP status {}", page.status)),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err("it does not answer".to_owned()),
    }
}
