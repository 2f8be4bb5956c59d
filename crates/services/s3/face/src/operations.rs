//! The table of all calls: how a request selects each, what it may carry, and the right it needs.

use crate::login::{Permission, Scope};
use crate::refusal::{Refusal, Result, refuse};
use crate::wire::checksums;
use crate::wire::head::Head;
use Level::{Bucket, Object, Service};
use Right::{Either, Login, Read, Write};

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
    method: &'static str,
    level: Level,
    /// Parameters, or [`COPY_SOURCE`].
    selectors: &'static [&'static str],
    right: Right,
    /// Its other parameters, and its `x-amz-` and `if-` headers. A final `*` matches the rest.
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
}

pub(crate) const COPY_SOURCE: &str = "x-amz-copy-source";

/// `x-id` repeats the call's name. S3 has one version, and a user agent asks for nothing.
const ALWAYS: &[&str] =
    &["x-id", "x-amz-date", "x-amz-content-sha256", "x-amz-user-agent", "x-amz-api-version"];
const BODY: &[&str] =
    &["x-amz-decoded-content-length", "x-amz-trailer", "x-amz-sdk-checksum-algorithm", SUM];
/// Stands for the header of each algorithm.
const SUM: &str = "x-amz-checksum-ALGORITHM";
const NEW_FILE: &[&str] = &["x-amz-meta-*", "x-amz-acl", "x-amz-storage-class"];
const ON_WRITE: &[&str] = &["if-match", "if-none-match"];
const ON_READ: &[&str] =
    &["if-match", "if-none-match", "if-modified-since", "if-unmodified-since", "versionId"];
const DOWNLOAD: &[&str] =
    &["if-range", "partNumber", "response-*", "x-amz-checksum-mode", "x-amz-te"];
const SOURCE: &[&str] = &[
    "x-amz-copy-source-if-match",
    "x-amz-copy-source-if-none-match",
    "x-amz-copy-source-if-modified-since",
    "x-amz-copy-source-if-unmodified-since",
];
const COPY: &[&str] = &[
    "x-amz-metadata-directive",
    "x-amz-tagging-directive",
    "x-amz-object-annotation-directive",
    "x-amz-checksum-algorithm",
];
const LIST: &[&str] = &["prefix", "delimiter", "encoding-type"];

operations! {
    ListBuckets: "GET" Service [], Login, [&["prefix", "max-buckets", "continuation-token"]];
    CreateBucket: "PUT" Bucket [], Write,
        [BODY, &["x-amz-acl", "x-amz-bucket-object-lock-enabled", "x-amz-object-ownership"]];
    HeadBucket: "HEAD" Bucket [], Either, [];
    DeleteBucket: "DELETE" Bucket [], Write, [];
    DeleteObjects: "POST" Bucket ["delete"], Write, [BODY, &["x-amz-bypass-governance-retention"]];
    GetBucketLocation: "GET" Bucket ["location"], Either, [];
    GetBucketVersioning: "GET" Bucket ["versioning"], Either, [];
    ListMultipartUploads: "GET" Bucket ["uploads"], Read,
        [LIST, &["key-marker", "upload-id-marker", "max-uploads"]];
    ListObjectVersions: "GET" Bucket ["versions"], Read,
        [LIST, &["key-marker", "version-id-marker", "max-keys"]];
    ListObjectsV2: "GET" Bucket ["list-type"], Read,
        [LIST, &["continuation-token", "start-after", "fetch-owner", "max-keys"]];
    ListObjects: "GET" Bucket [], Read, [LIST, &["marker", "max-keys"]];
    CreateMultipartUpload: "POST" Object ["uploads"], Write,
        [NEW_FILE, &["x-amz-checksum-algorithm", "x-amz-checksum-type"]];
    UploadPartCopy: "PUT" Object ["uploadId", COPY_SOURCE], Write,
        [SOURCE, &["partNumber", "x-amz-copy-source-range"]];
    UploadPart: "PUT" Object ["uploadId"], Write, [BODY, &["partNumber"]];
    CompleteMultipartUpload: "POST" Object ["uploadId"], Write,
        [ON_WRITE, &[SUM, "x-amz-checksum-type", "x-amz-mp-object-size"]];
    AbortMultipartUpload: "DELETE" Object ["uploadId"], Write, [];
    ListParts: "GET" Object ["uploadId"], Either, [&["max-parts", "part-number-marker"]];
    CopyObject: "PUT" Object [COPY_SOURCE], Write, [NEW_FILE, ON_WRITE, SOURCE, COPY];
    PutObject: "PUT" Object [], Write, [BODY, NEW_FILE, ON_WRITE];
    GetObjectTagging: "GET" Object ["tagging"], Read, [&["versionId"]];
    GetObjectAttributes: "GET" Object ["attributes"], Read,
        [&["versionId", "x-amz-object-attributes", "x-amz-max-parts", "x-amz-part-number-marker"]];
    GetObject: "GET" Object [], Read, [ON_READ, DOWNLOAD];
    HeadObject: "HEAD" Object [], Read, [ON_READ, DOWNLOAD];
    DeleteObject: "DELETE" Object [], Write, [&["if-match", "versionId"]];
}

/// Headers of which only some values ask for nothing that is missing here.
const PLAIN_VALUES: [(&str, &[&str]); 8] = [
    ("x-amz-acl", &["private", "bucket-owner-full-control"]),
    ("x-amz-storage-class", &["STANDARD"]),
    ("x-amz-bucket-object-lock-enabled", &["false"]),
    ("x-amz-object-ownership", &["BucketOwnerEnforced"]),
    ("x-amz-tagging-directive", &["COPY", "REPLACE"]),
    ("x-amz-object-annotation-directive", &["COPY", "EXCLUDE"]),
    // It would replace the whole file by a part.
    ("content-range", &[]),
    ("x-amz-checksum-mode", &["ENABLED"]),
];

/// MinIO's headers that give a call another meaning unless they are `false`.
const MINIO_SWITCHES: [(Operation, &str); 7] = [
    // Stores the files in an archive, and not the archive.
    (Operation::PutObject, SNOWBALL),
    (Operation::CreateMultipartUpload, SNOWBALL),
    // Reads within a zip file.
    (Operation::GetObject, EXTRACT),
    (Operation::HeadObject, EXTRACT),
    (Operation::ListObjects, EXTRACT),
    (Operation::ListObjectsV2, EXTRACT),
    // Deletes all files with the prefix.
    (Operation::DeleteObject, "x-minio-force-delete"),
];
const SNOWBALL: &str = "x-amz-meta-snowball-auto-extract";
const EXTRACT: &str = "x-minio-extract";

impl Row {
    pub(crate) fn of(head: &Head) -> Result<&'static Row> {
        let level = match (head.bucket.is_empty(), head.name.is_empty()) {
            (true, true) => Service,
            (false, true) => Bucket,
            (_, false) => Object,
        };
        let has = |name: &&str| match *name {
            COPY_SOURCE => head.headers.contains_key(COPY_SOURCE),
            name => head.query.contains_key(name),
        };
        let mut rows =
            OPERATIONS.iter().filter(|row| row.level == level && head.method == row.method);
        match rows.find(|row| row.selectors.iter().all(has)) {
            Some(row) => Ok(row),
            None if head.method == "POST" || head.method == "OPTIONS" => {
                Err(Refusal::unbuilt("forms, CORS, Select or restores"))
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
            (Object, ..) => Scope::File(head.name.clone()),
            (_, Operation::DeleteObjects, _) | (_, _, Either) => Scope::AnyFiles,
            (_, _, Read) => Scope::Prefix(head.parameter("prefix").unwrap_or_default().to_owned()),
            _ => Scope::Bucket,
        };
        Permission { bucket: head.bucket.clone(), scope, right: self.right }
    }

    /// Refuses what the call would ignore. It runs before the call, since an unknown parameter may
    /// select another one: `PUT ?acl` must not replace a file.
    pub(crate) fn check(&self, head: &Head) -> Result<()> {
        // No parameter stands for a header here: signatures have moved those.
        let is_parameter = |name: &str| !name.starts_with("x-amz-") && !name.starts_with("if-");
        if let Some(name) = head.query.keys().find(|name| !is_parameter(name) || !self.knows(name))
        {
            return Err(Refusal::unbuilt(&match head.parameter(name) {
                Some("") => format!("the call {} ?{name}", head.method),
                _ => format!("the parameter {name} in {}", self.name),
            }));
        }
        let instructions = head.headers.keys().map(|name| name.as_str());
        if let Some(name) =
            instructions.filter(|name| !is_parameter(name)).find(|name| !self.knows(name))
        {
            return Err(Refusal::unbuilt(&format!("the header {name} in {}", self.name)));
        }
        for (name, plain) in PLAIN_VALUES {
            let is_plain = |value: &&str| {
                value.is_empty() || plain.iter().any(|one| one.eq_ignore_ascii_case(value))
            };
            if let Some(value) = head.header(name).filter(|value| !is_plain(value)) {
                return Err(Refusal::unbuilt(&format!("{name}: {value}")));
            }
        }
        for (_, name) in MINIO_SWITCHES.iter().filter(|(call, _)| *call == self.operation) {
            if head.header(name).is_some_and(|value| !value.eq_ignore_ascii_case("false")) {
                return Err(Refusal::unbuilt(&format!("the header {name} in {}", self.name)));
            }
        }
        check_version(head.parameter("versionId"))
    }

    fn knows(&self, name: &str) -> bool {
        let lists = [ALWAYS, self.selectors].into_iter().chain(self.takes.iter().copied());
        lists.flatten().any(|known| match known.strip_suffix('*') {
            Some(prefix) => name.starts_with(prefix),
            None if *known == SUM => checksums::of_header_name(name).is_some(),
            None => name == *known,
        })
    }
}

/// Every file has the one version `null`.
pub(crate) fn check_version(version: Option<&str>) -> Result<()> {
    match version {
        None | Some("null") => Ok(()),
        Some(_) => Err(Refusal::unbuilt("versions")),
    }
}
