//! Calls on multipart uploads. Not here: their listings (`listing_service`).

use crate::call::Call;
use crate::incoming::{Digester, Digests, Payload};
use crate::limits::{COPY_BYTES, UPLOAD_BYTES};
use crate::login::Permission;
use crate::operations::Right;
use crate::outgoing::Reply;
use crate::refusal::{Refusal, Result, refuse};
use crate::wire::checksums::{self, COMPOSITE, FULL_OBJECT};
use crate::wire::signature::from_hex;
use crate::wire::xml::{Element, malformed};
use crate::wire::{acl, dates, tags};
use hyper::StatusCode;
use s3_file_tasks::Writer;
use s3_files::checksum::{Algorithm, Scheme, hex};
use s3_files::exchange::{self, BeginUpload, ChosenPart, Complete, Purpose, PutPart, UploadPath};
use s3_files::limits::PARTS_MAX;
use s3_files::{Id, Part};
use std::ops::Range;

pub(crate) fn upload_path(call: &Call<'_>) -> Result<UploadPath> {
    let id = call.head.parameter("uploadId").and_then(Id::parse);
    Ok(UploadPath { path: call.path(), id: id.ok_or_else(s3_files::Refusal::no_upload)? })
}

pub(crate) async fn create(call: &Call<'_>) -> Result<Reply> {
    let algorithm =
        call.head.header("x-amz-checksum-algorithm").map(checksums::named).transpose()?;
    let is_composite = match (algorithm, call.head.header("x-amz-checksum-type")) {
        (Some(Algorithm::Crc64Nvme) | None, None) => false,
        (Some(algorithm), Some(FULL_OBJECT)) if algorithm.is_linear() => false,
        (Some(algorithm), None | Some(COMPOSITE)) if algorithm != Algorithm::Crc64Nvme => true,
        _ => return refuse("InvalidRequest", "x-amz-checksum-type does not fit the algorithm"),
    };
    let scheme = algorithm.map(|algorithm| Scheme { algorithm: algorithm as i32, is_composite });
    let lifetime_ms = call.store().limits().upload_lifetime.as_millis() as u64;
    let (path, headers, tags) = (call.path(), call.file_headers()?, tags::in_header(&call.head)?);
    let is_public = acl::is_public(&call.head);
    let begin = BeginUpload { path, headers, scheme, lifetime_ms, tags, is_public };
    let answer = call.decide(exchange::Call::BeginUpload(begin)).await?;
    let id = answer.upload.unwrap_or_default();
    let reply = Reply::xml(call.connection, "InitiateMultipartUploadResult", |xml| {
        xml.text("Bucket", &call.head.bucket).text("Key", &call.head.name).text("UploadId", id);
    })?;
    let reply = reply.abort_date(answer.expiry.as_ref());
    let Some(algorithm) = algorithm else { return Ok(reply) };
    let reply = reply.with("x-amz-checksum-algorithm", algorithm.name());
    Ok(reply.with("x-amz-checksum-type", checksums::type_name(is_composite)))
}

pub(crate) async fn put_part(call: &mut Call<'_>) -> Result<Reply> {
    let mut payload = Payload::of(call)?;
    let _memory =
        call.connection.reserve_soon(payload.bytes.saturating_mul(2).min(UPLOAD_BYTES)).await?;
    let mut writer = open_part(call, payload.bytes).await?;
    writer.scheme().map_or(Ok(()), |scheme| payload.sum_with(scheme.algorithm()))?;
    let digests = payload.store(call, &mut writer).await?;
    let part = commit_part(call, writer, digests).await?;
    Ok(Reply::empty().etag(&hex(&part.md5)).checksum(part.checksum.as_ref()))
}

/// Unlike the copy of a file, this writes the bytes again: a part needs an MD5 of its own.
pub(crate) async fn copy_part(call: &Call<'_>) -> Result<Reply> {
    let (source, condition) = call.source()?;
    let to_read = Permission::on_file(&source.bucket, &source.name, Right::Read);
    let file = call.read_source(&source).await?;
    condition.require(&file)?;
    let range = call.head.header("x-amz-copy-source-range");
    let range = range.map_or(Ok(0..file.bytes), |text| source_range(text, file.bytes))?;
    let _memory = call.connection.reserve_soon(file.bytes.min(COPY_BYTES)).await?;
    let mut writer = open_part(call, range.end - range.start).await?;
    let mut digester = Digester::with(writer.scheme().map(|scheme| scheme.algorithm()));
    let mut download = call.store().download(&file, range);
    while let Some(blocks) = download.next().await? {
        for block in digester.feed(blocks.bytes).await? {
            writer.write(&block).await?;
        }
        call.check(&to_read)?;
    }
    let part = commit_part(call, writer, digester.finish()).await?;
    Reply::xml(call.connection, "CopyPartResult", |xml| {
        xml.text("LastModified", dates::iso(node::wall_now().0)).etag(&hex(&part.md5));
        xml.checksum(part.checksum.as_ref());
    })
}

pub(crate) async fn complete(call: &mut Call<'_>) -> Result<Reply> {
    let (upload, limits) = (upload_path(call)?, *call.store().limits());
    // In this call, the header is about the file and not about the body.
    let mut checksum = checksums::in_headers(&call.head)?;
    if let Some(checksum) = &checksum {
        call.head.headers.remove(checksums::header_name(checksum.algorithm()));
    }
    let parts = Payload::of(call)?.parse(call, |body, _| chosen_parts(body)).await?;
    match (call.head.header("x-amz-checksum-type"), &mut checksum) {
        (Some(COMPOSITE), Some(checksum)) if checksum.parts == 0 => {
            checksum.parts = parts.len() as u32
        }
        (None | Some(COMPOSITE | FULL_OBJECT), _) => {}
        (Some(other), _) => return Err(Refusal::invalid("x-amz-checksum-type", other)),
    }
    let complete = Complete {
        upload,
        condition: call.write_condition(),
        parts,
        checksum,
        bytes: call.head.header_number("x-amz-mp-object-size")?,
        part_bytes_min: limits.part_bytes_min,
        remembered_ms: limits.completion_memory.as_millis() as u64,
    };
    let answer = call.decide(exchange::Call::Complete(complete)).await?;
    let (file, head) = (answer.file.unwrap_or_default(), &call.head);
    let reply = Reply::xml(call.connection, "CompleteMultipartUploadResult", |xml| {
        xml.text("Location", call.location());
        xml.text("Bucket", &head.bucket).text("Key", &head.name).etag(&file.etag);
        xml.checksum(file.checksum.as_ref()).checksum_type(file.checksum.as_ref());
    });
    Ok(reply?.expiration(answer.expiry.as_ref()))
}

pub(crate) async fn abort(call: &Call<'_>) -> Result<Reply> {
    call.decide(exchange::Call::Abort(upload_path(call)?)).await?;
    Ok(Reply::empty().status(StatusCode::NO_CONTENT))
}

fn part_number(call: &Call<'_>) -> Result<u32> {
    let number = call.head.number("partNumber")?.filter(|number| (1..=PARTS_MAX).contains(number));
    number.ok_or_else(|| {
        Refusal::new("InvalidArgument", format!("partNumber must be 1 to {PARTS_MAX}"))
            .with("ArgumentName", "partNumber")
            .with("ArgumentValue", call.head.parameter("partNumber").unwrap_or_default())
    })
}

async fn open_part(call: &Call<'_>, bytes: u64) -> Result<Writer> {
    let (UploadPath { path, id }, part) = (upload_path(call)?, part_number(call)?);
    let purpose = Purpose { path, upload: Some(id), part, ..Purpose::default() };
    call.open(purpose, bytes).await
}

async fn commit_part(call: &Call<'_>, writer: Writer, digests: Digests) -> Result<Part> {
    call.check_again()?;
    let (Digests { md5, checksum }, number) = (digests, part_number(call)?);
    let part = Part { number, content: writer.content(), md5, checksum, ..Part::default() };
    let put = PutPart { upload: upload_path(call)?, part: part.clone() };
    writer.commit(exchange::Call::PutPart(put)).await?;
    Ok(part)
}

/// Unlike a download's range, it has both ends and lies within the file.
fn source_range(text: &str, bytes: u64) -> Result<Range<u64>> {
    let ends = text.strip_prefix("bytes=").and_then(|ends| ends.split_once('-'));
    let ends = ends.and_then(|(first, last)| first.parse::<u64>().ok().zip(last.parse().ok()));
    match ends.filter(|(first, last)| first <= last) {
        Some((first, last)) if last < bytes => Ok(first..last + 1),
        Some(_) => Err(Refusal::unsatisfiable(text, bytes)),
        None => Err(Refusal::invalid("x-amz-copy-source-range", text)),
    }
}

fn chosen_parts(body: &[u8]) -> Result<Vec<ChosenPart>> {
    let request = Element::parse(body, "CompleteMultipartUpload")?;
    request.takes_only(|name| name == "Part")?;
    if !(1..=PARTS_MAX as usize).contains(&request.children.len()) {
        return Err(malformed(&format!("it must name 1 to {PARTS_MAX} parts")));
    }
    let sums = Algorithm::ALL.map(checksums::element_name);
    let chosen = |part: &Element| {
        part.takes_only(|name| {
            name == "PartNumber" || name == "ETag" || sums.iter().any(|sum| sum == name)
        })?;
        let number = part.child("PartNumber").and_then(|number| number.trim().parse().ok());
        let (number, etag) = number
            .zip(part.child("ETag"))
            .ok_or_else(|| malformed("a part lacks its number or ETag"))?;
        // Any other ETag matches no part.
        let md5 = from_hex(etag.trim().trim_matches('"')).filter(|md5| md5.len() == 16);
        let checksum = checksums::one_of(|algorithm| {
            part.child(&sums[algorithm as usize]).filter(|text| !text.is_empty())
        })?;
        Ok(ChosenPart { number, md5: md5.unwrap_or_default().into(), checksum })
    };
    request.children.iter().map(chosen).collect()
}
