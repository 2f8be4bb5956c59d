//! Calls on buckets. Not here: their listings (`listing_service`) and settings (`setting_service`).

use crate::call::Call;
use crate::download_service::MEMBER;
use crate::incoming::Payload;
use crate::limits::BUCKET_TAGS_MAX;
use crate::login::{Permission, Scope};
use crate::operations::Right;
use crate::outgoing::Reply;
use crate::refusal::{Result, refuse};
use crate::setting_service::set_bucket_acl;
use crate::wire::head::escape;
use crate::wire::xml::Element;
use crate::wire::{acl, dates, tags};
use hyper::StatusCode;
use s3_files::{Bucket, BucketTags, Reader, Setting, Tag, exchange};

pub(crate) async fn list(call: &Call<'_>) -> Result<Reply> {
    let (prefix, after) =
        (call.head.parameter("prefix"), call.head.parameter("continuation-token"));
    let count = call.head.number("max-buckets")?.unwrap_or(usize::MAX).max(1);
    let mut buckets = call.store().read_all(Reader::buckets).await?.unwrap_or_default();
    buckets.retain(|Bucket { name, .. }| {
        let (scope, right) = (Scope::AnyFiles, Right::Either);
        name.starts_with(prefix.unwrap_or_default())
            && after.is_none_or(|after| name.as_str() > after)
            && call.check(&Permission { bucket: name.clone(), scope, right }).is_ok()
    });
    let next = (buckets.len() > count).then(|| &buckets[count - 1].name);
    let reply = Reply::xml(call.connection, "ListAllMyBucketsResult", |xml| {
        xml.owner("Owner").optional("Prefix", prefix).optional("ContinuationToken", next);
        xml.group("Buckets", |xml| {
            for Bucket { name, date_ms, .. } in buckets.iter().take(count) {
                xml.group("Bucket", |xml| {
                    _ = xml.text("Name", name).text("CreationDate", dates::iso(*date_ms))
                });
            }
        });
    });
    Ok(reply?.with(MEMBER, escape(&call.connection.node.identity().name)))
}

pub(crate) async fn create(call: &mut Call<'_>) -> Result<Reply> {
    if !Bucket::allows_name(&call.head.bucket) {
        let text = "the name of a bucket has 3 to 63 small letters, digits, dots and hyphens";
        return refuse("InvalidBucketName", text);
    }
    let tags = Payload::of(call)?.parse(call, |body, _| configured_tags(body)).await?;
    call.check_again()?;
    let is_public = acl::is_public(&call.head);
    if is_public {
        call.check_may_publish()?;
    }
    call.store().create_bucket(&call.head.bucket).await?;
    if is_public {
        set_bucket_acl(call, true).await?;
    }
    if !tags.is_empty() {
        let setting = BucketTags { document: tags::document(&tags).into() };
        call.decide(exchange::Call::Configure(setting.for_bucket(&call.head.bucket))).await?;
    }
    Ok(Reply::empty().with("location", format!("/{}", call.head.bucket)))
}

fn configured_tags(body: &[u8]) -> Result<Vec<Tag>> {
    if body.is_empty() {
        return Ok(Vec::new());
    }
    let configuration = Element::parse(body, "CreateBucketConfiguration")?;
    // Any region is this cluster.
    configuration.takes_only(|name| name == "LocationConstraint" || name == "Tags")?;
    let Some(list) = configuration.all("Tags").next() else { return Ok(Vec::new()) };
    list.has_only(&[], &["Tag"])?;
    tags::among_children(list, BUCKET_TAGS_MAX)
}

pub(crate) async fn head(call: &Call<'_>) -> Result<Reply> {
    find(call).await?;
    Ok(Reply::empty())
}

pub(crate) async fn delete(call: &Call<'_>) -> Result<Reply> {
    let began = node::wall_now();
    call.decide(exchange::Call::DeleteBucket(call.head.bucket.clone())).await?;
    call.report_destructive(began, &format!("DeleteBucket {}", call.head.bucket));
    Ok(Reply::empty().status(StatusCode::NO_CONTENT))
}

/// The empty one stands for `us-east-1`.
pub(crate) async fn location(call: &Call<'_>) -> Result<Reply> {
    find(call).await?;
    Reply::xml(call.connection, "LocationConstraint", |_| {})
}

pub(crate) async fn find(call: &Call<'_>) -> Result<Bucket> {
    let name = call.head.bucket.clone();
    call.read(move |names| names.bucket(&name)).await
}
