//! Listings of files, uploads and parts. Each page is one linearizable read.

use crate::call::Call;
use crate::front_end::Memory;
use crate::limits::{ENTRY_BYTES, PUBLIC_BOUNDS, WHOLE_ENTRY_BYTES};
use crate::outgoing::Reply;
use crate::refusal::{Refusal, Result};
use crate::upload_service::upload_path;
use crate::wire::head::escape_path;
use crate::wire::xml::Xml;
use crate::wire::{checksums, dates, tags};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use s3_files::checksum::{Scheme, hex};
use s3_files::limits::PAGE_ENTRIES_MAX;
use s3_files::listing::{Page, Query};
use s3_files::{File, Header, Id, Lifecycle, Part, Reader};

/// What all listings of a bucket take.
struct Listing {
    query: Query,
    /// Whether names are escaped as in URLs, since XML cannot carry all of them.
    is_escaped: bool,
    /// Whether files come with their headers and tags, as MinIO's `metadata=true` asks.
    is_whole: bool,
    _memory: Memory,
}

impl Listing {
    /// `count` is the parameter with the length of the page.
    fn of(call: &Call<'_>, count: &str, after: Option<&str>) -> Result<Listing> {
        let text = |name| call.head.parameter(name).unwrap_or_default().to_owned();
        let is_escaped = match call.head.parameter("encoding-type") {
            None => false,
            Some("url") => true,
            Some(other) => return Err(Refusal::invalid("encoding-type", other)),
        };
        let query = Query {
            bucket: call.head.bucket.clone(),
            prefix: text("prefix"),
            delimiter: text("delimiter"),
            after: after.unwrap_or_default().to_owned(),
            count: page_length(call.head.number(count)?),
        };
        // A public listing does not make the files' metadata public.
        let is_whole = call.head.parameter("metadata") == Some("true") && call.visit.is_none();
        let entry_bytes = if is_whole { WHOLE_ENTRY_BYTES } else { ENTRY_BYTES };
        if call.visit.is_some() && call.connection.sixteenths_taken() >= PUBLIC_BOUNDS.read {
            return Err(Refusal::new("SlowDown", "there are too many visitors for clients-mib"));
        }
        let memory = call.connection.reserve(query.count * entry_bytes)?;
        Ok(Listing { query, is_escaped, is_whole, _memory: memory })
    }

    async fn files(&self, call: &Call<'_>) -> Result<Page<File>> {
        let query = self.query.clone();
        let list = if self.is_whole { Reader::list_whole_files } else { Reader::list_files };
        call.read(move |names| list(names, &query)).await
    }

    fn shown(&self, name: &str) -> String {
        if self.is_escaped { escape_path(name) } else { name.to_owned() }
    }

    /// Writes what all pages have, and each entry that is no prefix as an `element`.
    fn write<T>(&self, xml: &mut Xml, page: &Page<T>, element: &str, fill: impl Fn(&mut Xml, &T)) {
        let delimiter = Some(&self.query.delimiter).filter(|delimiter| !delimiter.is_empty());
        xml.optional("Delimiter", delimiter.map(|delimiter| self.shown(delimiter)))
            .optional("EncodingType", self.is_escaped.then_some("url"))
            .text("IsTruncated", page.has_more);
        for (name, entry) in
            page.entries.iter().filter_map(|(name, entry)| Some((name, entry.as_ref()?)))
        {
            xml.group(element, |xml| fill(xml.text("Key", self.shown(name)), entry));
        }
        for (prefix, _) in page.entries.iter().filter(|(_, entry)| entry.is_none()) {
            xml.group("CommonPrefixes", |xml| _ = xml.text("Prefix", self.shown(prefix)));
        }
    }

    fn write_bucket(&self, xml: &mut Xml) {
        let Query { bucket, prefix, count, .. } = &self.query;
        xml.text("Name", bucket).text("Prefix", self.shown(prefix)).text("MaxKeys", count);
    }
}

pub(crate) fn page_length(wanted: Option<usize>) -> usize {
    wanted.unwrap_or(PAGE_ENTRIES_MAX).min(PAGE_ENTRIES_MAX)
}

/// The entry after which the next page begins.
fn last<T>(page: &Page<T>) -> Option<&(String, Option<T>)> {
    page.entries.last().filter(|_| page.has_more)
}

fn describe<'a>(xml: &'a mut Xml, file: &File) -> &'a mut Xml {
    let checksum = file.checksum.as_ref();
    xml.text("LastModified", dates::iso(file.date_ms))
        .etag(&file.etag)
        .optional("ChecksumAlgorithm", checksum.map(|sum| sum.algorithm().name()))
        .checksum_type(checksum)
        .text("Size", file.bytes)
        .text("StorageClass", "STANDARD");
    if !file.headers.is_empty() {
        xml.group("UserMetadata", |xml| {
            file.headers.iter().for_each(|one| describe_header(xml, one))
        });
    }
    xml.optional("UserTags", Some(tags::text(&file.tags)).filter(|text| !text.is_empty()))
}

/// As MinIO writes it. A name that XML cannot carry is left out.
fn describe_header(xml: &mut Xml, Header { name, value }: &Header) {
    let capital = |word: &str| {
        let (first, rest) = word.split_at(word.len().min(1));
        first.to_ascii_uppercase() + rest
    };
    if name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte)) {
        let own = name.starts_with("x-amz-meta-").then(|| name.split('-').map(capital));
        let shown = own.map_or_else(|| name.clone(), |words| words.collect::<Vec<_>>().join("-"));
        xml.text(&shown, String::from_utf8_lossy(value));
    }
}

fn describe_scheme(xml: &mut Xml, scheme: Option<Scheme>) {
    xml.owner("Initiator").owner("Owner").text("StorageClass", "STANDARD");
    xml.optional("ChecksumAlgorithm", scheme.map(|scheme| scheme.algorithm().name()));
    xml.optional("ChecksumType", scheme.map(|scheme| checksums::type_name(scheme.is_composite)));
}

pub(crate) async fn objects(call: &Call<'_>) -> Result<Reply> {
    let listing = Listing::of(call, "max-keys", call.head.parameter("marker"))?;
    let page = listing.files(call).await?;
    Reply::xml(call.connection, "ListBucketResult", |xml| {
        listing.write_bucket(xml);
        xml.text("Marker", listing.shown(&listing.query.after));
        xml.optional("NextMarker", last(&page).map(|(name, _)| listing.shown(name)));
        listing.write(xml, &page, "Contents", |xml, file| _ = describe(xml, file).owner("Owner"));
    })
}

pub(crate) async fn objects_v2(call: &Call<'_>) -> Result<Reply> {
    if let Some(other) = call.head.parameter("list-type").filter(|kind| *kind != "2") {
        return Err(Refusal::invalid("list-type", other));
    }
    let (token, start) =
        (call.head.parameter("continuation-token"), call.head.parameter("start-after"));
    let after = token.filter(|token| !token.is_empty()).map(|token| {
        let name =
            BASE64_URL_SAFE_NO_PAD.decode(token).ok().and_then(|name| String::from_utf8(name).ok());
        name.ok_or_else(|| Refusal::invalid("continuation-token", token))
    });
    let listing = Listing::of(call, "max-keys", after.transpose()?.as_deref().or(start))?;
    let page = listing.files(call).await?;
    let shows_owner = call.head.parameter("fetch-owner") == Some("true");
    Reply::xml(call.connection, "ListBucketResult", |xml| {
        listing.write_bucket(xml);
        xml.text("KeyCount", page.entries.len())
            .optional("StartAfter", start.map(|start| listing.shown(start)))
            .optional("ContinuationToken", token)
            .optional(
                "NextContinuationToken",
                last(&page).map(|(name, _)| BASE64_URL_SAFE_NO_PAD.encode(name)),
            );
        listing.write(xml, &page, "Contents", |xml, file| {
            describe(xml, file);
            if shows_owner {
                xml.owner("Owner");
            }
        });
    })
}

/// Each file has one version, so the marker of versions skips nothing.
pub(crate) async fn versions(call: &Call<'_>) -> Result<Reply> {
    let listing = Listing::of(call, "max-keys", call.head.parameter("key-marker"))?;
    let page = listing.files(call).await?;
    Reply::xml(call.connection, "ListVersionsResult", |xml| {
        listing.write_bucket(xml);
        xml.text("KeyMarker", listing.shown(&listing.query.after))
            .text("VersionIdMarker", call.head.parameter("version-id-marker").unwrap_or_default())
            .optional("NextKeyMarker", last(&page).map(|(name, _)| listing.shown(name)))
            .optional("NextVersionIdMarker", last(&page).map(|_| "null"));
        listing.write(xml, &page, "Version", |xml, file| {
            describe(xml, file).text("VersionId", "null").text("IsLatest", true).owner("Owner");
        });
    })
}

pub(crate) async fn uploads(call: &Call<'_>) -> Result<Reply> {
    let listing = Listing::of(call, "max-uploads", call.head.parameter("key-marker"))?;
    let marker = call.head.parameter("upload-id-marker").filter(|marker| !marker.is_empty());
    let after_id =
        marker.map(|id| Id::parse(id).ok_or_else(|| Refusal::invalid("upload-id-marker", id)));
    let (query, after_id) = (listing.query.clone(), after_id.transpose()?);
    let page = call.read(move |names| names.list_uploads(&query, after_id)).await?;
    Reply::xml(call.connection, "ListMultipartUploadsResult", |xml| {
        let Query { bucket, prefix, after, count, .. } = &listing.query;
        xml.text("Bucket", bucket).text("Prefix", listing.shown(prefix)).text("MaxUploads", count);
        xml.text("KeyMarker", listing.shown(after))
            .text("UploadIdMarker", marker.unwrap_or_default())
            .optional("NextKeyMarker", last(&page).map(|(name, _)| listing.shown(name)))
            .optional(
                "NextUploadIdMarker",
                last(&page).and_then(|(_, upload)| Some(upload.as_ref()?.id)),
            );
        listing.write(xml, &page, "Upload", |xml, upload| {
            xml.text("UploadId", upload.id).text("Initiated", dates::iso(upload.date_ms));
            describe_scheme(xml, upload.scheme);
        });
    })
}

pub(crate) async fn parts(call: &Call<'_>) -> Result<Reply> {
    let (path, count) = (upload_path(call)?, page_length(call.head.number("max-parts")?));
    let after = call.head.number("part-number-marker")?.unwrap_or(0);
    let reading = call.read(move |names| {
        let parts = names.parts(path.id, after).take(count + 1);
        let upload = names.upload(&path)?;
        let lifecycle = names.setting::<Lifecycle>(&names.bucket(&path.path.bucket)?)?;
        let expiry = lifecycle.and_then(|rules| rules.of_upload(&upload.name, upload.date_ms));
        Ok((upload, expiry, parts.collect::<std::result::Result<Vec<Part>, _>>()?))
    });
    let (upload, expiry, parts) = reading.await?;
    let shown = &parts[..parts.len().min(count)];
    let reply = Reply::xml(call.connection, "ListPartsResult", |xml| {
        xml.text("Bucket", &call.head.bucket).text("Key", &upload.name).text("UploadId", upload.id);
        xml.text("PartNumberMarker", after)
            .text("NextPartNumberMarker", shown.last().map_or(after, |part| part.number))
            .text("MaxParts", count)
            .text("IsTruncated", parts.len() > count);
        describe_scheme(xml, upload.scheme);
        for part in shown {
            xml.group("Part", |xml| {
                xml.text("PartNumber", part.number).text("LastModified", dates::iso(part.date_ms));
                xml.etag(&hex(&part.md5)).text("Size", part.bytes).checksum(part.checksum.as_ref());
            });
        }
    });
    Ok(reply?.abort_date(expiry.as_ref()))
}
