//! Buckets and access keys, as operators see and change them.

use etcd_api::quorate::access_keys_client::AccessKeysClient;
use etcd_api::quorate::buckets_client::BucketsClient;
use etcd_api::quorate::{
    AddKeyRequest, AddKeyResponse, BucketUsage, CheckBucketRequest, CheckBucketResponse,
    CreateBucketRequest, ImportKeyRequest, ListBucketsRequest, ListKeysRequest, RemoveKeyRequest,
    SetQuotaRequest,
};

use crate::command_error::CommandError;
use crate::target_cluster::TargetCluster;
use crate::topic_lists::table;

/// Four keys for each of 65,536 users with long names fit.
const REPLY_BYTES_MAX: usize = 320 << 20;

/// A table of the buckets that the user may read.
pub async fn list(cluster: TargetCluster<'_>) -> Result<String, CommandError> {
    let mut client = BucketsClient::new(cluster.channel().await?);
    let buckets = client.list_buckets(ListBucketsRequest {}).await?.into_inner().buckets;
    if buckets.is_empty() {
        return Ok("no buckets".to_owned());
    }
    let row = |bucket: BucketUsage| {
        let uploads = match bucket.part_bytes {
            0 => bucket.uploads.to_string(),
            bytes => format!("{} with {}", bucket.uploads, size(bytes)),
        };
        let quota = bucket.quota.map_or("none".to_owned(), size);
        [bucket.name, bucket.files.to_string(), size(bucket.bytes), quota, uploads]
    };
    let head = ["BUCKET", "FILES", "BYTES", "QUOTA", "OPEN UPLOADS"].map(String::from);
    Ok(table(&[head].into_iter().chain(buckets.into_iter().map(row)).collect::<Vec<_>>()))
}

/// Returns whether the bucket is new.
pub async fn create(cluster: TargetCluster<'_>, bucket: &str) -> Result<bool, CommandError> {
    let request = CreateBucketRequest { bucket: bucket.to_owned() };
    let answer = BucketsClient::new(cluster.channel().await?).create_bucket(request).await?;
    Ok(!answer.into_inner().existed)
}

pub async fn set_quota(
    cluster: TargetCluster<'_>,
    bucket: &str,
    bytes: Option<u64>,
) -> Result<(), CommandError> {
    let request = SetQuotaRequest { bucket: bucket.to_owned(), bytes };
    BucketsClient::new(cluster.channel().await?).set_quota(request).await?;
    Ok(())
}

/// Has a member read the whole bucket, and tells of each step.
pub async fn check(
    cluster: TargetCluster<'_>,
    bucket: &str,
    mut on_step: impl FnMut(&CheckBucketResponse),
) -> Result<(), CommandError> {
    let (mut client, mut from) = (BucketsClient::new(cluster.channel().await?), None);
    loop {
        let request = CheckBucketRequest { bucket: bucket.to_owned(), from };
        let step = client.check_bucket(request).await?.into_inner();
        on_step(&step);
        from = step.next;
        if from.is_none() {
            return Ok(());
        }
    }
}

pub async fn add_key(
    cluster: TargetCluster<'_>,
    user: &str,
) -> Result<AddKeyResponse, CommandError> {
    let mut client = AccessKeysClient::new(cluster.channel().await?);
    Ok(client.add_key(AddKeyRequest { user: user.to_owned() }).await?.into_inner())
}

pub async fn import_key(
    cluster: TargetCluster<'_>,
    user: &str,
    id: &str,
    secret: String,
) -> Result<(), CommandError> {
    let request = ImportKeyRequest { user: user.to_owned(), id: id.to_owned(), secret };
    AccessKeysClient::new(cluster.channel().await?).import_key(request).await?;
    Ok(())
}

pub async fn remove_key(cluster: TargetCluster<'_>, id: &str) -> Result<(), CommandError> {
    let mut client = AccessKeysClient::new(cluster.channel().await?);
    client.remove_key(RemoveKeyRequest { id: id.to_owned() }).await?;
    Ok(())
}

/// A table of the keys that the user may see.
pub async fn keys(cluster: TargetCluster<'_>) -> Result<String, CommandError> {
    let client = AccessKeysClient::new(cluster.channel().await?);
    let mut client = client.max_decoding_message_size(REPLY_BYTES_MAX);
    let mut keys = client.list_keys(ListKeysRequest {}).await?.into_inner().keys;
    if keys.is_empty() {
        return Ok("no access keys".to_owned());
    }
    keys.sort_by(|one, other| (&one.user, one.created).cmp(&(&other.user, other.created)));
    let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let rows = keys.into_iter().map(|key| {
        let days = now.saturating_sub(key.created / 1000) / (24 * 60 * 60);
        [key.id, key.user.escape_debug().to_string(), days.to_string()]
    });
    let head = ["ID", "USER", "AGE IN DAYS"].map(String::from);
    Ok(table(&[head].into_iter().chain(rows).collect::<Vec<_>>()))
}

/// Bytes in the largest binary unit that they fill.
#[must_use]
pub fn size(bytes: u64) -> String {
    let units = [("TiB", 40), ("GiB", 30), ("MiB", 20), ("KiB", 10)];
    match units.into_iter().find(|(_, shift)| bytes >> shift > 0) {
        Some((unit, shift)) => format!("{:.1} {unit}", bytes as f64 / (1_u64 << shift) as f64),
        None => format!("{bytes} B"),
    }
}
