//! Calls on the settings of a bucket, and on the tags and the ACL of a file. Not here: settings
//! that are not built (`unset_settings`).

use crate::bucket_service::find;
use crate::call::Call;
use crate::incoming::Payload;
use crate::limits::{BUCKET_TAGS_MAX, FILE_TAGS_MAX};
use crate::outgoing::Reply;
use crate::refusal::{Refusal, Result};
use crate::wire::xml::Element;
use crate::wire::{acl, bucket_policy, cors_rules, lifecycle_rules, tags};
use bytes::Bytes;
use hyper::StatusCode;
use s3_files::exchange::{self, Configure, SetPublic, SetTags};
use s3_files::{BucketTags, PublicAccessBlock, Setting, SettingKind};

/// Terraform waits until it reads back what it has sent. No object is ever moved.
const TRANSITION_HEADER: &str = "x-amz-transition-default-minimum-object-size";

pub(crate) async fn get(call: &Call<'_>, kind: SettingKind) -> Result<Reply> {
    let bucket = call.head.bucket.clone();
    let document = call.read(move |names| names.document(&bucket, kind)).await?;
    let (code, what) = match kind {
        SettingKind::Cors => ("NoSuchCORSConfiguration", "CORS rules"),
        SettingKind::Policy => ("NoSuchBucketPolicy", "policy"),
        SettingKind::Lifecycle => ("NoSuchLifecycleConfiguration", "lifecycle rules"),
        SettingKind::Tags => ("NoSuchTagSet", "tags"),
        SettingKind::PublicAccessBlock | SettingKind::PublicListing => {
            ("NoSuchPublicAccessBlockConfiguration", "block of public access")
        }
    };
    let document = document.ok_or_else(|| Refusal::new(code, format!("the bucket has no {what}")));
    let reply = Reply::document(call.connection, document?)?;
    Ok(match kind {
        SettingKind::Policy => reply.with("content-type", "application/json"),
        SettingKind::Lifecycle => reply.with(TRANSITION_HEADER, "all_storage_classes_128K"),
        _ => reply,
    })
}

pub(crate) async fn delete(call: &Call<'_>, kind: SettingKind) -> Result<Reply> {
    call.decide(exchange::Call::Configure(Configure::removal(&call.head.bucket, kind))).await?;
    Ok(Reply::empty().status(StatusCode::NO_CONTENT))
}

pub(crate) async fn put_cors(call: &mut Call<'_>) -> Result<Reply> {
    put(call, cors_rules::parse).await
}

pub(crate) async fn put_policy(call: &mut Call<'_>) -> Result<Reply> {
    let bucket = call.head.bucket.clone();
    let reply = put(call, move |body| bucket_policy::parse(body, &bucket)).await?;
    Ok(reply.status(StatusCode::NO_CONTENT))
}

pub(crate) async fn put_lifecycle(call: &mut Call<'_>) -> Result<Reply> {
    let (began, day_ms) = (node::wall_now(), call.store().limits().day.as_millis() as u64);
    let reply = put(call, move |body| lifecycle_rules::parse(body, day_ms)).await?;
    call.report_destructive(began, &format!("PutBucketLifecycle {}", call.head.bucket));
    Ok(reply)
}

pub(crate) async fn put_bucket_tags(call: &mut Call<'_>) -> Result<Reply> {
    let parse = |body: &[u8]| {
        let all = tags::in_document(body, BUCKET_TAGS_MAX)?;
        Ok(BucketTags { document: tags::document(&all).into() })
    };
    Ok(put(call, parse).await?.status(StatusCode::NO_CONTENT))
}

pub(crate) async fn put_public_access_block(call: &mut Call<'_>) -> Result<Reply> {
    let parse = |body: &[u8]| {
        let root = Element::parse(body, "PublicAccessBlockConfiguration")?;
        let names =
            ["BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets"];
        root.has_only(&names, &[])?;
        let [blocks_acls, ignores_acls, blocks_policy, ignores_policy] =
            names.map(|name| root.number::<bool>(name).map(Option::unwrap_or_default));
        Ok(PublicAccessBlock {
            document: root.document().into(),
            blocks_acls: blocks_acls?,
            ignores_acls: ignores_acls?,
            blocks_policy: blocks_policy?,
            ignores_policy: ignores_policy?,
        })
    };
    put(call, parse).await
}

async fn put<S: Setting>(
    call: &mut Call<'_>,
    parse: impl FnOnce(&[u8]) -> Result<S> + Send + 'static,
) -> Result<Reply> {
    let bucket = call.head.bucket.clone();
    let parsing =
        Payload::of(call)?.parse(call, move |body, _| Ok(parse(body)?.for_bucket(&bucket)));
    let configure = parsing.await?;
    call.decide(exchange::Call::Configure(configure)).await.map(|_| Reply::empty())
}

pub(crate) async fn policy_status(call: &Call<'_>) -> Result<Reply> {
    let bucket = find(call).await?;
    let is_public = bucket.has(SettingKind::Policy) || bucket.has(SettingKind::PublicListing);
    Reply::xml(call.connection, "PolicyStatus", |xml| _ = xml.text("IsPublic", is_public))
}

pub(crate) async fn bucket_acl(call: &Call<'_>) -> Result<Reply> {
    let is_public = find(call).await?.has(SettingKind::PublicListing);
    Reply::document(call.connection, acl::document(is_public).into())
}

pub(crate) async fn put_bucket_acl(call: &mut Call<'_>) -> Result<Reply> {
    let is_public = read_acl(call).await?;
    set_bucket_acl(call, is_public).await.map(|()| Reply::empty())
}

/// As at S3, `public-read` on a bucket lets anyone list it, but not read its files.
pub(crate) async fn set_bucket_acl(call: &Call<'_>, is_public: bool) -> Result<()> {
    let private = Configure::removal(&call.head.bucket, SettingKind::PublicListing);
    let configure = Configure { record: is_public.then(Bytes::new), ..private };
    call.decide(exchange::Call::Configure(configure)).await.map(drop)
}

pub(crate) async fn file_acl(call: &Call<'_>) -> Result<Reply> {
    let path = call.path();
    let file = call.read(move |names| names.file(&path)).await?;
    Reply::document(call.connection, acl::document(file.is_public).into())
}

pub(crate) async fn put_file_acl(call: &mut Call<'_>) -> Result<Reply> {
    let is_public = read_acl(call).await?;
    let set = SetPublic { path: call.path(), is_public };
    call.decide(exchange::Call::SetPublic(set)).await.map(|_| Reply::empty())
}

/// Returns whether it is public. Then the caller must be able to read what it publishes.
async fn read_acl(call: &mut Call<'_>) -> Result<bool> {
    let has_canned = call.head.header(acl::HEADER).is_some_and(|name| !name.is_empty());
    let canned = has_canned.then(|| acl::is_public(&call.head));
    let is_public = Payload::of(call)?.parse(call, move |body, _| acl::parse(canned, body)).await?;
    if is_public {
        call.check_may_publish()?;
    }
    Ok(is_public)
}

pub(crate) async fn file_tags(call: &Call<'_>) -> Result<Reply> {
    let path = call.path();
    let file = call.read(move |names| names.file(&path)).await?;
    Reply::document(call.connection, tags::document(&file.tags).into())
}

pub(crate) async fn put_file_tags(call: &mut Call<'_>) -> Result<Reply> {
    let parsing = Payload::of(call)?.parse(call, |body, _| tags::in_document(body, FILE_TAGS_MAX));
    let tags = parsing.await?;
    let set = SetTags { path: call.path(), tags };
    call.decide(exchange::Call::SetTags(set)).await.map(|_| Reply::empty())
}

pub(crate) async fn delete_file_tags(call: &Call<'_>) -> Result<Reply> {
    call.decide(exchange::Call::SetTags(SetTags { path: call.path(), tags: Vec::new() })).await?;
    Ok(Reply::empty().status(StatusCode::NO_CONTENT))
}
