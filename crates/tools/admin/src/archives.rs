//! Asks a running cluster about its archive.

use etcd_api::quorate::archive_client::ArchiveClient;
use etcd_api::quorate::{ArchiveStatusRequest, ListEventsRequest, MarkArchiveRequest};

use crate::command_error::CommandError;
use crate::target_cluster::TargetCluster;

/// The most events with the longest texts fit.
const REPLY_BYTES_MAX: usize = 64 << 20;

pub enum Question {
    Status,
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
            Question::Mark { name } => client.mark_archive(MarkArchiveRequest { name }).await,
            Question::Events { since_ms, limit } => {
                client.list_events(ListEventsRequest { since_ms, limit }).await
            }
        };
        Ok(response?.into_inner().json)
    };
    cluster.at_length(&member, call).await
}
