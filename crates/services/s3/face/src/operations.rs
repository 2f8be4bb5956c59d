//! The table of all calls: how a request selects each, what it takes, and the right it needs.
//! Not here: the fields that a call does not take (`request_fields`).

use crate::login::{Permission, Scope};
use crate::refusal::{Refusal, Result, refuse};
use crate::unset_settings;
use crate::wire::checksums;
use crate::wire::head::Head;
use Level::{Bucket, Object, Service};
use Right::{Both, Either, Login, Read, Write};
use s3_files::PublicRead;

macro_rules! operations {
    ($($name:ident: $method:literal $level:ident $selectors:expr, $right:ident, $takes:expr;)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Operation { $($name),* }

        /// The first row whose selectors a request has is its call.
        pub(crate) const OPERATIONS: &[Row] = &[$(Row {
            operation: Operation::$name,
            name: stringify!($name),
            method: $method,
            level: $level,
            selectors: &$selectors,
            right: $right,
            takes: &$takes,
        }),*];
    };
}

pub(crate) struct Row {
    pub(crate) operation: Operation,
    pub(crate) name: &'static str,
    pub(crate) method: &'static str,
    level: Level,
    /// Parameters, [`COPY_SOURCE`] or [`UNSET`].
    selectors: &'static [&'static str],
    right: Right,
    /// The other parameters, and the `x-amz-` and `if-` headers, that it obeys. A final `*` matches
    /// the rest.
    takes: &'static [&'static [&'static str]],
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Level {
    Service,
    Bucket,
    Object,
}

/// On the request's bucket. A copy also needs to read its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Right {
    /// The answer has only the buckets on which the user has a right.
    Login,
    Either,
    Read,
    Write,
    /// The call can publish files that are there, so a writer could otherwise read them.
    Both,
}

pub(crate) const COPY_SOURCE: &str = "x-amz-copy-source";

/// Stands for the parameter of each of the `unset_settings`.
const UNSET: &str = "UNSET SETTING";

const BODY: &[&str] =
    &["x-amz-decoded-content-length", "x-amz-trailer", "x-amz-sdk-checksum-algorithm", SUM];
/// Stands for the header of each algorithm.
const SUM: &str = "x-amz-checksum-ALGORITHM";
const NEW_FILE: &[&str] = &["x-amz-meta-*", "x-amz-acl", "x-amz-tagging"];
const VERSION: &[&str] = &["versionId"];
const ON_WRITE: &[&str] = &["if-match", "if-none-match"];
const ON_READ: &[&str] =
    &["if-match", "if-none-match", "if-modified-since", "if-unmodified-since", "versionId"];
const DOWNLOAD: &[&str] = &[
    "if-range",
    "partNumber",
    "response-cache-control",
    "response-content-disposition",
    "response-content-encoding",
    "response-content-language",
    "response-content-type",
    "response-expires",
    "x-amz-checksum-mode",
    "x-amz-tagging-directive",
];
const SOURCE: &[&str] = &[
    "x-amz-copy-source-if-match",
    "x-amz-copy-source-if-none-match",
    "x-amz-copy-source-if-modified-since",
    "x-amz-copy-source-if-unmodified-since",
];
const COPY: &[&str] =
    &["x-amz-metadata-directive", "x-amz-tagging-directive", "x-amz-checksum-algorithm"];
const LIST: &[&str] = &["prefix", "delimiter", "encoding-type"];

operations! {
    ListBuckets: "GET" Service [], Login, [&["prefix", "max-buckets", "continuation-token"]];
    GetBucketAcl: "GET" Bucket ["acl"], Read, [];
    PutBucketAcl: "PUT" Bucket ["acl"], Write, [BODY, &["x-amz-acl"]];
    GetBucketCors: "GET" Bucket ["cors"], Read, [];
    PutBucketCors: "PUT" Bucket ["cors"], Write, [BODY];
    DeleteBucketCors: "DELETE" Bucket ["cors"], Write, [];
    GetBucketLifecycle: "GET" Bucket ["lifecycle"], Read, [];
    PutBucketLifecycle: "PUT" Bucket ["lifecycle"], Write, [BODY];
    DeleteBucketLifecycle: "DELETE" Bucket ["lifecycle"], Write, [];
    GetBucketPolicy: "GET" Bucket ["policy"], Read, [];
    GetBucketPolicyStatus: "GET" Bucket ["policyStatus"], Read, [];
    PutBucketPolicy: "PUT" Bucket ["policy"], Both, [BODY];
    DeleteBucketPolicy: "DELETE" Bucket ["policy"], Write, [];
    GetBucketTagging: "GET" Bucket ["tagging"], Read, [];
    PutBucketTagging: "PUT" Bucket ["tagging"], Write, [BODY];
    DeleteBucketTagging: "DELETE" Bucket ["tagging"], Write, [];
    GetPublicAccessBlock: "GET" Bucket ["publicAccessBlock"], Read, [];
    PutPublicAccessBlock: "PUT" Bucket ["publicAccessBlock"], Both, [BODY];
    DeletePublicAccessBlock: "DELETE" Bucket ["publicAccessBlock"], Both, [];
    GetBucketSetting: "GET" Bucket [UNSET], Either, [&["id", "continuation-token"]];
    PutBucketSetting: "PUT" Bucket [UNSET], Write, [BODY];
    DeleteBucketSetting: "DELETE" Bucket [UNSET], Write, [&["id"]];
    CreateBucket: "PUT" Bucket [], Write, [BODY, &["x-amz-acl"]];
    HeadBucket: "HEAD" Bucket [], Either, [];
    DeleteBucket: "DELETE" Bucket [], Write, [];
    DeleteObjects: "POST" Bucket ["delete"], Write, [BODY];
    PostObject: "POST" Bucket [], Write, [NEW_FILE, ON_WRITE, &[SUM, "x-amz-checksum-algorithm"]];
    GetBucketLocation: "GET" Bucket ["location"], Either, [];
    ListMultipartUploads: "GET" Bucket ["uploads"], Read,
        [LIST, &["key-marker", "upload-id-marker", "max-uploads"]];
    ListObjectVersions: "GET" Bucket ["versions"], Read,
        [LIST, &["key-marker", "version-id-marker", "max-keys", "metadata"]];
    ListObjectsV2: "GET" Bucket ["list-type"], Read,
        [LIST, &["continuation-token", "start-after", "fetch-owner", "max-keys", "metadata"]];
    ListObjects: "GET" Bucket [], Read, [LIST, &["marker", "max-keys"]];
    CreateMultipartUpload: "POST" Object ["uploads"], Write,
        [NEW_FILE, &["x-amz-checksum-algorithm", "x-amz-checksum-type"]];
    UploadPartCopy: "PUT" Object ["uploadId", COPY_SOURCE], Write,
        [SOURCE, &["partNumber", "x-amz-copy-source-range"]];
    UploadPart: "PUT" Object ["uploadId"], Write, [BODY, &["partNumber"]];
    CompleteMultipartUpload: "POST" Object ["uploadId"], Write,
        [BODY, ON_WRITE, &["x-amz-checksum-type", "x-amz-mp-object-size"]];
    AbortMultipartUpload: "DELETE" Object ["uploadId"], Write, [];
    ListParts: "GET" Object ["uploadId"], Either, [&["max-parts", "part-number-marker"]];
    GetObjectAcl: "GET" Object ["acl"], Read, [VERSION];
    PutObjectAcl: "PUT" Object ["acl"], Write, [BODY, VERSION, &["x-amz-acl"]];
    GetObjectTagging: "GET" Object ["tagging"], Read, [VERSION];
    PutObjectTagging: "PUT" Object ["tagging"], Write, [BODY, VERSION];
    DeleteObjectTagging: "DELETE" Object ["tagging"], Write, [VERSION];
    GetObjectRetention: "GET" Object ["retention"], Read, [VERSION];
    GetObjectLegalHold: "GET" Object ["legal-hold"], Read, [VERSION];
    CopyObject: "PUT" Object [COPY_SOURCE], Write, [NEW_FILE, ON_WRITE, SOURCE, COPY];
    PutObject: "PUT" Object [], Write, [BODY, NEW_FILE, ON_WRITE];
    GetObjectAttributes: "GET" Object ["attributes"], Read,
        [&["versionId", "x-amz-object-attributes", "x-amz-max-parts", "x-amz-part-number-marker"]];
    GetObject: "GET" Object [], Read, [ON_READ, DOWNLOAD];
    HeadObject: "HEAD" Object [], Read, [ON_READ, DOWNLOAD];
    DeleteObject: "DELETE" Object [], Write, [VERSION, &["if-match"]];
}

/// Parameters that select calls of S3 or MinIO which are not built.
pub(crate) const OTHER_CALLS: [&str; 8] =
    ["annotation", "append", "events", "lambdaArn", "renameObject", "restore", "select", "torrent"];

impl Row {
    /// Whether the call creates, deletes or configures a bucket, or sets who may read a file.
    pub(crate) fn is_administrative(&self) -> bool {
        self.level == Bucket && ["PUT", "DELETE"].contains(&self.method)
            || self.operation == Operation::PutObjectAcl
    }

    pub(crate) fn of(head: &Head) -> Result<&'static Row> {
        let level = match (head.bucket.is_empty(), head.name.is_empty()) {
            (true, true) => Service,
            (false, true) => Bucket,
            (_, false) => Object,
        };
        let has = |name: &&str| match *name {
            COPY_SOURCE => head.headers.contains_key(COPY_SOURCE),
            UNSET => head.query.keys().any(|name| unset_settings::is_selector(name)),
            name => head.query.contains_key(name),
        };
        let mut rows =
            OPERATIONS.iter().filter(|row| row.level == level && head.method == row.method);
        match rows.find(|row| row.selectors.iter().all(has)) {
            Some(row) => Ok(row),
            None if head.method == "POST" && OTHER_CALLS.iter().any(has) => {
                Err(Refusal::unbuilt("Select or restores"))
            }
            None => refuse(
                "MethodNotAllowed",
                format!("{:.20} means nothing here", head.method.as_str()),
            ),
        }
    }

    /// What a user needs for this call.
    pub(crate) fn permission(&self, head: &Head) -> Permission {
        let scope = match (self.level, self.operation, self.right) {
            (Object, ..) | (_, Operation::PostObject, _) => Scope::File(head.name.clone()),
            (_, Operation::DeleteObjects, _) | (_, _, Either) => Scope::AnyFiles,
            (_, _, Read) if self.takes("prefix") => Scope::Prefix(prefix(head)),
            _ => Scope::Bucket,
        };
        Permission { bucket: head.bucket.clone(), scope, right: self.right }
    }

    /// What must be public for a caller without that permission. Other calls always need it.
    pub(crate) fn public_read(&self, head: &Head) -> Option<PublicRead> {
        use Operation::{GetObject, HeadObject, ListObjects, ListObjectsV2};
        match self.operation {
            GetObject | HeadObject => Some(PublicRead::File(head.name.clone())),
            ListObjects | ListObjectsV2 => Some(PublicRead::Listing(prefix(head))),
            Operation::HeadBucket => Some(PublicRead::Listing(String::new())),
            Operation::GetBucketLocation => Some(PublicRead::Location),
            _ => None,
        }
    }

    pub(crate) fn is_read(&self) -> bool {
        ["GET", "HEAD"].contains(&self.method)
    }

    pub(crate) fn is_download(&self) -> bool {
        [Operation::GetObject, Operation::HeadObject].contains(&self.operation)
    }

    /// Whether the call obeys this header or parameter.
    pub(crate) fn takes(&self, name: &str) -> bool {
        let lists = [self.selectors].into_iter().chain(self.takes.iter().copied());
        lists.flatten().any(|known| match known.strip_suffix('*') {
            Some(prefix) => name.starts_with(prefix),
            None if *known == UNSET => unset_settings::is_selector(name),
            None if *known == SUM => checksums::of_header_name(name).is_some(),
            None => name == *known,
        })
    }
}

fn prefix(head: &Head) -> String {
    head.parameter("prefix").unwrap_or_default().to_owned()
}

/// Whether a parameter selects a call, or a part or a version of a file.
pub(crate) fn is_subresource(name: &str) -> bool {
    OPERATIONS.iter().any(|row| row.selectors.contains(&name))
        || unset_settings::is_selector(name)
        || OTHER_CALLS.contains(&name)
        || ["partNumber", "versionId"].contains(&name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn head(request: &str) -> Head {
        let (method, target) = request.split_once(' ').expect("it has two parts");
        let request = hyper::Request::builder().method(method).uri(target).body(());
        Head::of(request.expect("it is sound").into_parts().0).expect("it is sound")
    }

    #[test]
    fn only_reads_can_be_public_and_only_listings_follow_a_prefix() {
        let head = head("GET /web?prefix=up/");
        for row in OPERATIONS {
            let is_public = row.public_read(&head).is_some();
            assert!(!is_public || row.is_read(), "{}", row.name);
            let follows = matches!(row.permission(&head).scope, Scope::Prefix(_));
            assert!(!follows || row.name.starts_with("List"), "{}", row.name);
        }
    }
}
