//! Finalizes an upgrade, through the first endpoint that answers.

use std::time::Duration;

use clients::client_access::ClientAccess;
use clients::first_answering::first_answering;
use etcd_api::quorate::shards_client::ShardsClient;
use etcd_api::quorate::{FinalizeUpgradeRequest, FinalizeUpgradeResponse};
use tonic::Code;

use crate::topic_lists::plain;

/// Time limit of the request.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Returns once the highest feature level of the members' build is in force.
///
/// # Errors
/// One sentence: a member is down or not upgraded, or the caller is not root.
pub async fn finalize(
    access: &ClientAccess,
    endpoints: &[String],
) -> Result<FinalizeUpgradeResponse, String> {
    let (member, _) = first_answering(access, endpoints, TIMEOUT).await?;
    match ShardsClient::new(member.channel()).finalize_upgrade(FinalizeUpgradeRequest {}).await {
        Ok(response) => Ok(response.into_inner()),
        Err(status) if status.code() == Code::Unimplemented => {
            Err("the node that answered runs an older version: upgrade every node first".into())
        }
        Err(status) => Err(plain(status)),
    }
}
