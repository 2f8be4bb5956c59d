//! Calls that read a file, or what is known about it.

use crate::call::{Call, FILE_HEADERS};
use crate::limits::{DOWNLOAD_BYTES, SMALL_REPLY_BYTES};
use crate::listing_service::page_length;
use crate::outgoing::{Outflow, Reply, ReplyBody};
use crate::refusal::{Refusal, Result, refuse};
use crate::wire::dates;
use crate::wire::head::{Head, escape};
use file_tasks::Error;
use files::checksum::Checksum;
use files::{Failure, File, Part, Reader, Unmet};
use hyper::header::HeaderValue;
use hyper::{Method, StatusCode};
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
        let file = names.file(&path)?;
        let skipped = number.and_then(|number| number.checked_sub(1));
        let part = skipped.and_then(|skipped| parts(names, &file).nth(skipped)).transpose()?;
        Ok((file, part))
    });
    let (file, part) = reading.await?;
    let condition = call.read_condition("");
    if condition.test(&file) == Err(Unmet::NotModified) {
        let reply = Reply::empty().status(StatusCode::NOT_MODIFIED);
        return Ok(reply.etag(&file.etag).with("last-modified", dates::http(file.date_ms)));
    }
    condition.require(&file)?;
    let (range, checksum) = selection(head, &file, number, part)?;
    let bytes = range.clone().unwrap_or(0..file.bytes);
    let is_head = head.method == Method::HEAD;
    let mut reply = describe(Reply::empty(), head, &file)?;
    if head.headers.contains_key(COPIES) {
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
        *reply.0.body_mut() = body(call, &file, bytes).await?;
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
    match (number, part, range) {
        (Some(_), _, Some(_)) => refuse("InvalidRequest", "ask for a range or a part, not both"),
        (Some(_), Some(part), None) => {
            Ok((Some(part.offset..part.offset + part.bytes), part.checksum))
        }
        (Some(number), None, None) if number != 1 || file.parts > 0 => {
            refuse("InvalidPart", format!("the file has no part {number}"))
        }
        (None, _, Some(text)) => Ok((Some(parse_range(text, file.bytes)?), None)),
        _ => Ok((None, file.checksum.clone())),
    }
}

/// One range of RFC 9110, section 14.1.2, cut to the file.
fn parse_range(text: &str, bytes: u64) -> Result<Range<u64>> {
    if text.contains(',') {
        return Err(Refusal::unbuilt("several ranges in one request"));
    }
    let ends = text.strip_prefix("bytes=").and_then(|ends| ends.trim().split_once('-'));
    let range =
        match ends.map(|(first, last)| (first, first.parse::<u64>(), last, last.parse::<u64>())) {
            Some(("", _, _, Ok(length))) => bytes.saturating_sub(length)..bytes,
            Some((_, Ok(first), "", _)) => first..bytes,
            Some((_, Ok(first), _, Ok(last))) => first..bytes.min(last.saturating_add(1)),
            _ => return Err(Refusal::invalid("Range", text)),
        };
    if range.is_empty() {
        return refuse("InvalidRange", format!("{text:.100} has none of the file's {bytes} bytes"));
    }
    Ok(range)
}

fn describe(reply: Reply, head: &Head, file: &File) -> Result<Reply> {
    let reply = reply.etag(&file.etag).with("last-modified", dates::http(file.date_ms));
    let reply = reply.with("accept-ranges", "bytes").with("content-type", "binary/octet-stream");
    let mut reply = file.headers.iter().fold(reply, |reply, one| reply.with(&one.name, &one.value));
    for (parameter, value) in &head.query {
        let Some(name) = parameter.strip_prefix("response-") else { continue };
        if !FILE_HEADERS.contains(&name) || HeaderValue::try_from(value).is_err() {
            return Err(Refusal::invalid("a parameter", &format!("{parameter}={value}")));
        }
        reply = reply.with(name, value);
    }
    Ok(reply)
}

/// Reads the first blocks before the answer begins, so that most failures get a status.
async fn body(call: &Call<'_>, file: &File, range: Range<u64>) -> Result<ReplyBody> {
    let (connection, bytes) = (call.connection.clone(), range.end - range.start);
    // A short range keeps the whole blocks that it lies in.
    let block_bytes = u64::from(call.store().limits().shape.block_bytes);
    let memory =
        connection.reserve(file.bytes.min(bytes + 2 * block_bytes).min(DOWNLOAD_BYTES) as usize)?;
    let mut download = call.store().download(file, range);
    let Some(mut blocks) = download.next().await? else {
        return Ok(ReplyBody::whole(Vec::new().into()));
    };
    if download.is_done() && bytes < SMALL_REPLY_BYTES as u64 {
        connection.shared.meters.count_read(&blocks);
        return Ok(ReplyBody::whole(blocks.bytes.concat().into()));
    }
    let (outflow, body) = Outflow::new(&connection, bytes, memory);
    let (login, permission) = (call.login.clone(), call.permission.clone());
    tokio::spawn(async move {
        loop {
            connection.shared.meters.count_read(&blocks);
            if !outflow.send(blocks.bytes).await {
                return;
            }
            if login.check(&connection.node, &permission).is_err() {
                break;
            }
            blocks = match download.next().await {
                Ok(Some(blocks)) => blocks,
                Ok(None) => break,
                Err(error) => {
                    let bucket = &permission.bucket;
                    tracing::warn!(%bucket, %error, "a download was broken off");
                    break;
                }
            };
        }
        outflow.finish().await;
    });
    Ok(body)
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

/// No file has tags.
pub(crate) async fn tags(call: &Call<'_>) -> Result<Reply> {
    let path = call.path();
    call.read(move |names| names.file(&path)).await?;
    Reply::xml(call.connection, "Tagging", |xml| _ = xml.group("TagSet", |_| {}))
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
