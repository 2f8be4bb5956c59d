//! Decides what happens to a header or parameter that a request's call does not take.
//!
//! Invariant: it is rejected if ignoring it would break a promise, or if it selects another call, a
//! version or a part. All others are ignored and counted, since SDKs and proxies add their own.

use crate::operations::{COPY_SOURCE, OPERATIONS, OTHER_CALLS, Operation, Row, is_subresource};
use crate::refusal::{Refusal, Result};
use crate::wire::head::Head;
use crate::wire::{acl, checksums};
use hyper::Method;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FieldKind {
    Header,
    Parameter,
}

/// A field without an effect. A parameter without a value has no name here, since that is data.
pub(crate) type Ignored = (FieldKind, Option<String>);

/// Every call takes these. `x-id` repeats the call's name.
const ALWAYS: [&str; 4] = ["x-id", "x-amz-date", "x-amz-content-sha256", "x-amz-user-agent"];

/// It only adds the checksum of the bytes that a client gets in any case.
const CHECKSUM_MODE: &str = "x-amz-checksum-mode";

/// The beginnings of the headers that ask for encryption.
const ENCRYPTION: [&str; 2] =
    ["x-amz-server-side-encryption", "x-amz-copy-source-server-side-encryption"];

/// The beginnings of the headers that ask for retention, a grant, an append or a renaming.
const STORAGE_PROMISES: [&str; 5] = [
    "x-amz-object-lock-",
    "x-amz-bucket-object-lock-enabled",
    "x-amz-grant-",
    "x-amz-write-offset-bytes",
    "x-amz-rename-source",
];

/// With these values, such headers ask for nothing.
const SWITCHED_OFF: [(&str, &str); 4] = [
    ("x-amz-server-side-encryption-bucket-key-enabled", "false"),
    ("x-amz-bucket-object-lock-enabled", "false"),
    ("x-amz-object-lock-legal-hold", "OFF"),
    ("x-amz-object-lock-event-hold", "OFF"),
];

/// Only reads have these conditions (RFC 9110, sections 13.1.3 and 13.1.5).
const READ_CONDITIONS: [&str; 2] = ["if-modified-since", "if-range"];

/// Without a value, these select calls that read a bucket or a part, and are not built.
const OTHER_READS: [&str; 6] = [
    "default-storage-class",
    "part",
    "replication-check",
    "replication-metrics",
    "replication-reset-status",
    "session",
];

/// MinIO's headers that give a call another meaning unless they are `false`.
const MINIO_SWITCHES: [(Operation, &str); 8] = [
    // Stores the files in an archive, and not the archive.
    (Operation::PutObject, SNOWBALL),
    (Operation::PostObject, SNOWBALL),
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

/// Returns the fields that the call ignores. It runs before the call, since a parameter may select
/// another one: `PUT ?retention` must not replace a file.
pub(crate) fn check(row: &Row, head: &Head) -> Result<Vec<Ignored>> {
    let mut ignored = Vec::new();
    for (name, value) in &head.query {
        if !is_header(name) && (row.takes(name) || ALWAYS.contains(&name.as_str())) {
            continue;
        }
        if rejects_parameter(row, name, value) {
            return Err(Refusal::unbuilt(&match value.as_str() {
                "" => format!("the call {} ?{name}", head.method),
                _ => format!("the parameter {name} in {}", row.name),
            }));
        }
        ignored.push((FieldKind::Parameter, (!value.is_empty()).then(|| name.clone())));
    }
    for (name, value) in &head.headers {
        let (name, value) = (name.as_str(), String::from_utf8_lossy(value.as_bytes()));
        if !is_header(name) || ALWAYS.contains(&name) {
            continue;
        }
        if rejects_header(row, name, &value) {
            // Other values may be keys.
            let shown = if name == acl::HEADER { format!(": {value}") } else { String::new() };
            let what = format!("the header {name}{shown} in {}", row.name);
            return Err(Refusal::unbuilt(&what).with("Header", name));
        }
        if !row.takes(name) {
            ignored.push((FieldKind::Header, Some(name.to_owned())));
        }
    }
    check_version(head.parameter("versionId")).map(|()| ignored)
}

/// Whether an `x-amz-` header can change the outcome of a request with this method. Only then must
/// it be signed, and come once.
pub(crate) fn has_effect(method: &Method, name: &str) -> bool {
    let mut rows = OPERATIONS.iter().filter(|row| method == row.method);
    name != CHECKSUM_MODE && rows.any(|row| row.takes(name) || is_promise(row, name))
}

/// Every file has the one version `null`. Some clients send an empty id for none.
pub(crate) fn check_version(version: Option<&str>) -> Result<()> {
    match version {
        None | Some("" | "null") => Ok(()),
        Some(_) => Err(Refusal::unbuilt("versions")),
    }
}

/// Whether S3 or MinIO may give a header of this name a meaning that the call lacks.
fn is_header(name: &str) -> bool {
    ["x-amz-", "x-minio-", "if-"].iter().any(|start| name.starts_with(start))
        || name == "content-range"
}

fn rejects_header(row: &Row, name: &str, value: &str) -> bool {
    if MINIO_SWITCHES.contains(&(row.operation, name)) {
        return !value.eq_ignore_ascii_case("false");
    }
    let is_off = |(switch, off): &(&str, &str)| *switch == name && off.eq_ignore_ascii_case(value);
    match (name, row.takes(name)) {
        _ if value.is_empty() || SWITCHED_OFF.iter().any(is_off) => false,
        (acl::HEADER, true) => !acl::CANNED.iter().any(|one| one.eq_ignore_ascii_case(value)),
        (_, true) => false,
        (_, false) => is_promise(row, name),
    }
}

/// Whether the call must not ignore a header that it does not take.
fn is_promise(row: &Row, name: &str) -> bool {
    let begins = |starts: &[&str]| starts.iter().any(|start| name.starts_with(start));
    let is_condition = name.starts_with("if-") && !READ_CONDITIONS.contains(&name)
        || name.contains("-if-") && !name.starts_with("x-amz-meta-");
    // The write is to fail unless its body has this checksum.
    let is_checksum = checksums::is_header_of_any(name) && row.takes("x-amz-checksum-crc32");
    let stores = ["PUT", "POST"].contains(&row.method) && row.operation != Operation::DeleteObjects;
    // `content-range` would replace the whole file by a part.
    !row.is_read() && (is_condition || is_checksum || name == "content-range")
        || (stores || row.is_download()) && begins(&ENCRYPTION)
        || stores && begins(&STORAGE_PROMISES)
        || row.method == "PUT" && [COPY_SOURCE, "x-amz-copy-source-range"].contains(&name)
}

/// For a parameter that the call does not take. Applications add their own, such as `?v=3`.
fn rejects_parameter(row: &Row, name: &str, value: &str) -> bool {
    // Only a presigned URL can carry headers as parameters, and its signature has moved those.
    let header = name.to_ascii_lowercase();
    if header.starts_with("x-amz-") || header.starts_with("if-") {
        let would_be_lost = !row.is_read() && (row.takes(&header) || value.is_empty());
        return would_be_lost || rejects_header(row, &header, value);
    }
    if row.is_download() {
        return OTHER_CALLS.contains(&name);
    }
    let may_be_call = match row.is_read() {
        true => OTHER_READS.contains(&name),
        // S3 may have gained it since.
        false => !OPERATIONS.iter().any(|row| row.takes(name)),
    };
    is_subresource(name) || value.is_empty() && may_be_call
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A request's line, and one header on each further line.
    fn checked(request: &str) -> Result<(&'static str, Vec<Ignored>)> {
        let mut lines = request.lines();
        let (method, target) = lines.next().and_then(|it| it.split_once(' ')).expect("two parts");
        let request = hyper::Request::builder().method(method).uri(target);
        let headers = lines.map(|line| line.split_once(": ").expect("two parts"));
        let request = headers.fold(request, |request, (name, value)| request.header(name, value));
        let head = Head::of(request.body(()).expect("it is sound").into_parts().0)?;
        let row = Row::of(&head)?;
        Ok((row.name, check(row, &head)?))
    }

    #[test]
    fn a_parameter_is_ignored_only_if_it_cannot_mean_another_call() {
        for (request, name) in [
            ("GET /web/a.css?v=3&12345&location=berlin&part=2", Some("GetObject")),
            ("GET /web/a?X-Amz-Acl=x&if-match=1&versionId=&response-other=1", Some("GetObject")),
            ("PUT /web/a?x-user=7&x-amz-new=1", Some("PutObject")),
            ("GET /web?list-type=2&allow-unordered=true&marker=&12345", Some("ListObjectsV2")),
            ("GET /web?website", Some("GetBucketSetting")),
            ("DELETE /web?website", Some("DeleteBucketSetting")),
            ("GET /web/a?torrent", None),
            ("GET /web/a?versionId=3", None),
            ("GET /web?session", None),
            ("GET /web?events=s3:ObjectCreated:*", None),
            ("PUT /web/a?retention", None),
            ("PUT /web/a?renameObject", None),
            ("PUT /web/a?partNumber=1", None),
            ("PUT /web/a?X-Amz-Acl=public-read", None),
            ("PUT /web/a?If-None-Match=*", None),
            ("PUT /web/a?x-amz-server-side-encryption=AES256", None),
            ("PUT /web/a?newCall", None),
            ("DELETE /web/a?acl=x", None),
            ("DELETE /web?acl", None),
        ] {
            assert_eq!(checked(request).ok().map(|(name, _)| name), name, "{request}");
        }
    }

    #[test]
    fn a_header_that_promises_something_is_rejected_by_name() {
        for request in [
            "PUT /web/a\nx-amz-server-side-encryption: AES256",
            "PUT /web/a\nx-amz-server-side-encryption-bucket-key-enabled: true",
            "GET /web/a\nx-amz-server-side-encryption-customer-key: secret",
            "PUT /web/a\nx-amz-copy-source: b/c\nx-amz-copy-source-server-side-encryption-a: 1",
            "POST /web/a?uploads\nx-amz-object-lock-mode: COMPLIANCE",
            "PUT /web/a\nx-amz-object-lock-legal-hold: ON",
            "PUT /web\nx-amz-bucket-object-lock-enabled: true",
            "PUT /web?acl\nx-amz-grant-write: id=ann",
            "POST /web\nx-amz-acl: public-read-write",
            "PUT /web/a\nx-amz-write-offset-bytes: 0",
            "PUT /web/a\ncontent-range: bytes 1-1/5",
            "PUT /web/a\nx-amz-rename-source: /web/b",
            "PUT /web/a\nx-amz-copy-source: b/c\nx-amz-copy-source-range: bytes=0-1",
            "PUT /web/a\nx-amz-checksum-xxhash3: AAAAAAAAAAA=",
            "PUT /web/a\nif-unmodified-since: Thu, 01 Jan 1970 00:00:00 GMT",
            "PUT /web/a?tagging\nif-match: 1",
            "DELETE /web/a\nif-none-match: *",
            "DELETE /web/a\nx-amz-if-match-size: 1",
            "DELETE /web/a?uploadId=1\nx-amz-if-match-initiated-time: 1",
            "DELETE /web/a\nx-minio-force-delete: true",
            "PUT /web/a\nx-amz-meta-snowball-auto-extract: true",
        ] {
            let refusal = checked(request).expect_err(request);
            let (name, _) = request.lines().last().and_then(|it| it.split_once(':')).expect("one");
            assert_eq!(refusal.code, "NotImplemented", "{request}");
            assert_eq!(refusal.fields, [("Header", name.to_owned())]);
            assert!(!refusal.text.contains("secret"));
        }
    }

    #[test]
    fn other_headers_are_ignored_and_named() {
        for request in [
            "GET /web/a\nx-amz-checksum-crc32: AAAAAA==",
            "GET /web/a\nx-amz-acl: authenticated-read",
            "GET /web/a\nx-amz-object-lock-mode: COMPLIANCE",
            "GET /web\nif-none-match: 1",
            "PUT /web/a\nx-amz-expected-bucket-owner: 123456789012",
            "PUT /web/a\nx-amz-server-side-encryption-bucket-key-enabled: False",
            "PUT /web/a\nx-amz-server-side-encryption: ",
            "PUT /web/a\nx-amz-object-lock-legal-hold: OFF",
            "PUT /web/a\nx-amz-storage-class: GLACIER",
            "PUT /web/a\nx-amz-checksum-algorithm: CRC32",
            "PUT /web/a\nif-modified-since: Thu, 01 Jan 1970 00:00:00 GMT",
            "PUT /web/a\nx-minio-source-mtime: 1",
            "PUT /web/a?uploadId=1&partNumber=1\nx-amz-meta-what-if-not: 1",
            "DELETE /web/a\nx-amz-checksum-crc32: AAAAAA==",
        ] {
            let (name, _) = request.lines().last().and_then(|it| it.split_once(':')).expect("one");
            let (_, ignored) = checked(request).expect(request);
            assert_eq!(ignored, [(FieldKind::Header, Some(name.to_owned()))]);
        }
        let usual = "PUT /web/a?x-id=PutObject\nx-amz-date: 1\nx-amz-meta-a: 1\nuser-agent: a";
        assert_eq!(checked(usual), Ok(("PutObject", Vec::new())));
    }

    #[test]
    fn a_header_that_a_call_obeys_or_rejects_must_be_signed() {
        let names =
            ["meta-a", "acl", "tagging", "copy-source", "copy-source-if-match", "grant-read"];
        for name in names.into_iter().chain(["trailer", "checksum-sha1", "server-side-encryption"])
        {
            assert!(has_effect(&Method::PUT, &format!("x-amz-{name}")), "{name}");
        }
        assert!(has_effect(&Method::GET, "x-amz-tagging-directive"));
        for name in ["x-amz-cf-id", "x-amz-te", "x-amz-meta-a", CHECKSUM_MODE] {
            assert!(!has_effect(&Method::GET, name), "{name}");
        }
        assert!(!has_effect(&Method::PUT, "x-amz-cf-id"));
    }
}
