//! Thaws a frozen clone.

use std::time::Duration;

use clients::client_access::ClientAccess;
use clients::first_answering::first_answering;
use etcd_api::quorate::ThawRequest;
use etcd_api::quorate::shards_client::ShardsClient;
use tonic::Code;

use crate::topic_lists::plain;

/// Time limit of the request.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Returns whether the node was frozen.
///
/// # Errors
/// One sentence: the node is down, or the caller is not root.
pub async fn thaw(access: &ClientAccess, endpoints: &[String]) -> Result<bool, String> {
    let (member, _) = first_answering(access, endpoints, TIMEOUT).await?;
    match ShardsClient::new(member.channel()).thaw(ThawRequest {}).await {
        Ok(response) => Ok(response.into_inner().was_frozen),
        // Older versions have no clones.
        Err(status) if status.code() == Code::Unimplemented => Ok(false),
        Err(status) => Err(plain(status)),
    }
}
