//! Calls that read a file, or what is known about it.

use crate::call::{Call, FILE_HEADERS};
use crate::download_body;
use crate::listing_service::page_length;
use crate::outgoing::Reply;
use crate::refusal::{Refusal, Result, refuse};
use crate::wire::head::{Head, escape};
use crate::wire::{dates, tags};
use hyper::header::HeaderValue;
use hyper::{Method, StatusCode};
use s3_file_tasks::Error;
use s3_files::checksum::Checksum;
use s3_files::{Failure, File, Part, Reader, Unmet};
use std::ops::Range;

/// Quorate's own headers. A request with [`COPIES`] is told in it which members hold most of the
/// first 64 MiB of its range, and in [`MEMBER`] which one answers.
const COPIES: &str = "x-quorate-copies";
pub(crate) const MEMBER: &str = "x-quorate-member";

/// `GetObject` and `HeadObject`.
pub(crate) async fn get(call: &Call<'_>) -> Result<Reply> {
    let (head, path) = (&call.head, call.path());
    let number: Option<usize> = head.number("partNumber")?;
    let reading = call.read(move |names| {
        let (file, expiry) = names.file_with_expiry(&path)?;
        let skipped = number.and_then(|number| number.checked_sub(1));
        let part = skipped.and_then(|skipped| parts(names, &file).nth(skipped)).transpose()?;
        Ok((file, part, expiry))
    });
    let (file, part, expiry) = reading.await?;
    let mut reply = describe(call, &file)?.expiration(expiry.as_ref());
    let condition = call.read_condition("");
    if condition.test(&file) == Err(Unmet::NotModified) {
        return Ok(not_modified(&reply));
    }
    condition.require(&file)?;
    let (range, checksum) = selection(head, &file, number, part)?;
    let bytes = range.clone().unwrap_or(0..file.bytes);
    let is_head = head.method == Method::HEAD;
    if head.headers.contains_key(COPIES) && call.visit.is_none() {
        reply = reply.with(COPIES, copies(call, &file, bytes.clone()).await?);
        reply = reply.with(MEMBER, escape(&call.connection.node.identity().name));
    }
    if head.headers.contains_key("x-amz-checksum-mode") && checksum.is_some() {
        reply = reply.checksum(checksum.as_ref()).checksum_type(file.checksum.as_ref());
    }
    if number.is_some() && file.parts > 0 {
        reply = reply.with("x-amz-mp-parts-count", file.parts.to_string());
    }
    if let Some(Range { start, end }) = range.filter(|range| !range.is_empty()) {
        reply = reply.status(StatusCode::PARTIAL_CONTENT);
        reply = reply.with("content-range", format!("bytes {start}-{}/{}", end - 1, file.bytes));
    }
    reply = reply.with("content-length", (bytes.end - bytes.start).to_string());
    if !is_head {
        *reply.0.body_mut() = download_body::begin(call, &file, bytes).await?;
    }
    Ok(reply)
}

/// The range that a request asks for, if any, and the checksum of exactly the bytes that it gets.
fn selection(
    head: &Head,
    file: &File,
    number: Option<usize>,
    part: Option<Part>,
) -> Result<(Option<Range<u64>>, Option<Checksum>)> {
    let is_current = |known: &str| known.trim_matches('"') == file.etag;
    let range = head.header("range").filter(|_| head.header("if-range").is_none_or(is_current));
    match (number, part, range.and_then(parse_range)) {
        (Some(_), _, Some(_)) => refuse("InvalidRequest", "ask for a range or a part, not both"),
        (Some(_), Some(part), None) => {
            Ok((Some(part.offset..part.offset + part.bytes), part.checksum))
        }
        (Some(number), None, None) if number != 1 || file.parts > 0 => {
            Err(Refusal::new("InvalidPart", format!("the object has no part {number}"))
                .with("PartNumberRequested", number)
                .with("ActualPartCount", file.parts.max(1)))
        }
        (Some(_), None, None) => Ok((Some(0..file.bytes), file.checksum.clone())),
        (None, _, Some(ends)) => match cut_range(ends, file.bytes) {
            cut if cut.is_empty() => {
                Err(Refusal::unsatisfiable(range.unwrap_or_default(), file.bytes))
            }
            cut => Ok((Some(cut), None)),
        },
        (None, _, None) => Ok((None, file.checksum.clone())),
    }
}

/// The numbers before and after the hyphen of a range (RFC 9110, section 14.1.2).
type RangeEnds = (Option<u64>, Option<u64>);

/// As at S3, a request for several ranges or an unreadable one gets the whole file.
fn parse_range(text: &str) -> Option<RangeEnds> {
    let (first, last) = text.strip_prefix("bytes=")?.trim().split_once('-')?;
    let number =
        |text: &str| if text.is_empty() { Some(None) } else { text.parse().ok().map(Some) };
    Some((number(first)?, number(last)?)).filter(|ends| *ends != (None, None))
}

fn cut_range(ends: RangeEnds, bytes: u64) -> Range<u64> {
    match ends {
        (None, length) => bytes.saturating_sub(length.unwrap_or(0))..bytes,
        (Some(first), last) => first..last.map_or(bytes, |last| bytes.min(last.saturating_add(1))),
    }
}

fn describe(call: &Call<'_>, file: &File) -> Result<Reply> {
    let reply = Reply::empty().etag(&file.etag).with("last-modified", dates::http(file.date_ms));
    let reply = reply.with("accept-ranges", "bytes").with("content-type", "binary/octet-stream");
    let mut reply = file.headers.iter().fold(reply, |reply, one| reply.with(&one.name, &one.value));
    if !file.tags.is_empty() && call.visit.is_none() {
        reply = reply.with("x-amz-tagging-count", file.tags.len().to_string());
        // MinIO's extension, by which `mc mirror --preserve` copies tags.
        let asks = call.head.header("x-amz-tagging-directive") == Some("ACCESS");
        reply = reply.optional(tags::HEADER, asks.then(|| tags::text(&file.tags)));
    }
    for (parameter, value) in &call.head.query {
        let name = parameter.strip_prefix("response-");
        let Some(name) = name.filter(|name| FILE_HEADERS.contains(name)) else { continue };
        if HeaderValue::try_from(value).is_err() {
            return Err(Refusal::invalid(parameter, value));
        }
        // Otherwise an unsigned link could show a public image as a page.
        if call.visit.is_some() && name != "content-disposition" {
            return refuse("InvalidRequest", format!("{parameter} needs a permission to read"));
        }
        reply = reply.with(name, value);
    }
    Ok(reply)
}

/// Repeats the headers by which a cache renews its copy (RFC 9110, section 15.4.5).
fn not_modified(whole: &Reply) -> Reply {
    let names = ["etag", "last-modified", "cache-control", "expires"].into_iter();
    let reply = Reply::empty().status(StatusCode::NOT_MODIFIED);
    names.fold(reply, |reply, name| reply.optional(name, whole.0.headers().get(name)))
}

/// The names of the members that keep a range, escaped and joined by commas.
async fn copies(call: &Call<'_>, file: &File, range: Range<u64>) -> Result<String> {
    let Some(group) = call.store().group_of(file, range).await? else { return Ok(String::new()) };
    let core = call.connection.node.cluster().map_err(Error::from)?;
    let placed = core.groups().map_err(Error::from)?.remove(&group).map(|group| group.placement);
    let (placed, mut members) = (placed.unwrap_or_default(), core.members().map_err(Error::from)?);
    members.retain(|member| placed.is_empty() || placed.contains(&member.id));
    Ok(members.iter().map(|member| escape(&member.name)).collect::<Vec<_>>().join(","))
}

/// The parts of a file that was uploaded in parts.
fn parts<'a>(
    names: &'a Reader,
    file: &File,
) -> impl Iterator<Item = std::result::Result<Part, Failure>> + use<'a> {
    let joined = file.content.filter(|_| file.parts > 0);
    joined.into_iter().flat_map(|content| names.joined_parts(content, 0))
}

pub(crate) async fn attributes(call: &Call<'_>) -> Result<Reply> {
    let (path, count) = (call.path(), page_length(call.head.header_number("x-amz-max-parts")?));
    let after: usize = call.head.header_number("x-amz-part-number-marker")?.unwrap_or(0);
    let reading = call.read(move |names| {
        let file = names.file(&path)?;
        let page = parts(names, &file).skip(after).take(count);
        Ok((page.collect::<std::result::Result<Vec<Part>, _>>()?, file))
    });
    let (page, file) = reading.await?;
    let lists = call.head.headers.get_all("x-amz-object-attributes").iter();
    let wanted: Vec<&str> =
        lists.flat_map(|list| list.to_str().unwrap_or_default().split(',')).collect();
    let wants = |attribute: &str| wanted.iter().any(|one| one.trim() == attribute);
    let reply = Reply::xml(call.connection, "GetObjectAttributesResponse", |xml| {
        xml.optional("ETag", wants("ETag").then_some(&file.etag));
        xml.optional("ObjectSize", wants("ObjectSize").then_some(file.bytes));
        xml.optional("StorageClass", wants("StorageClass").then_some("STANDARD"));
        if let Some(sum) = file.checksum.as_ref().filter(|_| wants("Checksum")) {
            xml.group("Checksum", |xml| _ = xml.checksum(Some(sum)).checksum_type(Some(sum)));
        }
        if file.parts > 0 && wants("ObjectParts") {
            let next = after + page.len();
            xml.group("ObjectParts", |xml| {
                xml.text("PartsCount", file.parts).text("MaxParts", count);
                xml.text("PartNumberMarker", after).text("NextPartNumberMarker", next);
                xml.text("IsTruncated", next < file.parts as usize);
                for (part, place) in page.iter().zip(1..) {
                    xml.group("Part", |xml| {
                        xml.text("PartNumber", after + place).text("Size", part.bytes);
                        xml.checksum(part.checksum.as_ref());
                    });
                }
            });
        }
    });
    Ok(reply?.with("last-modified", dates::http(file.date_ms)))
}
