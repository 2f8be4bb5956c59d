//! Settings that are not built. Reading one gets S3's answer for a bucket that lacks it, and so
//! does a request that leaves it unset. Libraries ask for them before their real work.

use crate::bucket_service::find;
use crate::call::Call;
use crate::incoming::Payload;
use crate::outgoing::Reply;
use crate::refusal::{Refusal, Result, refuse};
use crate::wire::head::Head;
use crate::wire::xml::Element;
use Unset::{Absent, Empty, Fixed, List, Off};
use hyper::StatusCode;

/// What S3 answers.
#[derive(Clone, Copy)]
enum Unset {
    /// A document with only this root.
    Empty(&'static str),
    /// The same. Its `Status` can be set to `Suspended`.
    Off(&'static str),
    /// A root, its only child, and the child's text.
    Fixed(&'static str, &'static str, &'static str),
    /// An empty list with this root, or an error for one `id`.
    List(&'static str),
    /// The error with this code.
    Absent(&'static str),
}

/// By the parameter that selects each.
const SETTINGS: [(&str, Unset); 17] = [
    ("abac", Fixed("AbacStatus", "Status", "Disabled")),
    ("accelerate", Off("AccelerateConfiguration")),
    ("analytics", List("ListBucketAnalyticsConfigurationResult")),
    ("encryption", Absent("ServerSideEncryptionConfigurationNotFoundError")),
    ("intelligent-tiering", List("ListBucketIntelligentTieringConfigurationsOutput")),
    ("inventory", List("ListInventoryConfigurationsResult")),
    ("logging", Empty("BucketLoggingStatus")),
    ("metadataConfiguration", Absent("MetadataConfigurationNotFound")),
    ("metadataTable", Absent("MetadataTableConfigurationNotFound")),
    ("metrics", List("ListMetricsConfigurationsResult")),
    ("notification", Empty("NotificationConfiguration")),
    ("object-lock", Absent("ObjectLockConfigurationNotFoundError")),
    ("ownershipControls", Absent("OwnershipControlsNotFoundError")),
    ("replication", Absent("ReplicationConfigurationNotFoundError")),
    ("requestPayment", Fixed("RequestPaymentConfiguration", "Payer", "BucketOwner")),
    ("versioning", Off("VersioningConfiguration")),
    ("website", Absent("NoSuchWebsiteConfiguration")),
];

pub(crate) fn is_selector(parameter: &str) -> bool {
    SETTINGS.iter().any(|(name, _)| *name == parameter)
}

fn selected(head: &Head) -> (&'static str, Unset) {
    let found = SETTINGS.into_iter().find(|(name, _)| head.query.contains_key(*name));
    found.expect("one of them has selected the call")
}

pub(crate) async fn get(call: &Call<'_>) -> Result<Reply> {
    find(call).await?;
    let (name, unset) = selected(&call.head);
    let absent = |code| refuse(code, format!("the bucket has no setting {name}"));
    match unset {
        Empty(root) | Off(root) => Reply::xml(call.connection, root, |_| {}),
        Fixed(root, child, text) => {
            Reply::xml(call.connection, root, |xml| _ = xml.text(child, text))
        }
        List(_) if call.head.query.contains_key("id") => absent("NoSuchConfiguration"),
        List(root) => Reply::xml(call.connection, root, |xml| _ = xml.text("IsTruncated", false)),
        Absent(code) => absent(code),
    }
}

/// Succeeds only if the body asks for what holds already.
pub(crate) async fn put(call: &mut Call<'_>) -> Result<Reply> {
    let (name, unset) = selected(&call.head);
    let unbuilt = move || Refusal::unbuilt(&format!("the setting {name} of a bucket"));
    let (root, allowed) = match unset {
        Empty(root) => (root, None),
        Off(root) => (root, Some(("Status", "Suspended"))),
        Fixed(root, child, text) => (root, Some((child, text))),
        List(_) | Absent(_) => return Err(unbuilt()),
    };
    let parsing = Payload::of(call)?.parse(call, move |body, _| {
        let changes_nothing = |child: &Element| {
            [allowed, Some(("MfaDelete", "Disabled"))].contains(&Some((&child.name, &child.text)))
        };
        let is_unset = Element::parse(body, root)?.children.iter().all(changes_nothing);
        if is_unset { Ok(()) } else { Err(unbuilt()) }
    });
    parsing.await?;
    find(call).await.map(|_| Reply::empty())
}

pub(crate) async fn delete(call: &Call<'_>) -> Result<Reply> {
    find(call).await.map(|_| Reply::empty().status(StatusCode::NO_CONTENT))
}

/// GetObjectRetention and GetObjectLegalHold.
pub(crate) async fn object_lock(call: &Call<'_>) -> Result<Reply> {
    let path = call.path();
    call.read(move |names| names.file(&path)).await?;
    // Clients compare this text.
    refuse("InvalidRequest", "Bucket is missing ObjectLockConfiguration")
}
