//! Decisions on multipart uploads.
//!
//! A completion moves no bytes: it makes a joined content, which takes over the references of the
//! chosen parts. The upload's record goes in the same decision, so a late part or abort finds
//! nothing to change.

use crate::buckets::check_room;
use crate::checksum::{Checksum, Scheme, hex};
use crate::exchange::{Answer, BeginUpload, ChosenPart, Complete, Open, PutPart, UploadPath};
use crate::lifecycle::Lifecycle;
use crate::limits::{FILE_BYTES_MAX, PARTS_MAX, STRETCHES_KNOWN};
use crate::records::{Bucket, Completed, Content, File, Id, Part, Stretch, Upload};
use crate::refusal::{Code, Refusal, Result, refuse};
use crate::work::{Due, Work};
use crate::{contents, names, objects, public_access};
use md5::{Digest, Md5};
use mutants::{Bug, planted};
use std::collections::BTreeMap;

pub(crate) fn begin(work: &mut Work<'_>, call: BeginUpload) -> Result<Answer> {
    let BeginUpload { path, headers, scheme, lifetime_ms, tags, is_public } = call;
    let mut bucket = work.bucket(&path.bucket)?;
    objects::check_name(&path.name)?;
    public_access::admit_acl(work, &bucket, is_public)?;
    bucket.uploads += 1;
    work.put_bucket(&bucket);
    let (id, name, date_ms) = (work.id, path.name.clone(), work.date_ms);
    let lifecycle = work.setting::<Lifecycle>(&bucket)?;
    let expiry = lifecycle.and_then(|rules| rules.of_upload(&name, date_ms));
    let of_file = Upload { name, headers, tags, is_public, ..Upload::default() };
    let upload = Upload { id, date_ms, scheme, lifetime_ms, ..of_file };
    keep(work, &bucket, UploadPath { path, id }, upload);
    Ok(Answer { upload: Some(id), expiry, ..Answer::default() })
}

/// Lets a part begin. Returns the group for its first chunk, and the upload's scheme.
///
/// Neighbouring parts share a group for a chunk's length of the file, so that a reader of that
/// stretch finds all of it at one member. A new stretch goes to `emptiest`.
pub(crate) fn admit_part(
    work: &mut Work<'_>,
    call: &Open,
    id: Id,
    emptiest: u32,
) -> Result<(u32, Option<Scheme>)> {
    let (path, number) = (UploadPath { path: call.purpose.path.clone(), id }, call.purpose.part);
    let (bucket, mut upload) = find(work, &path)?;
    replaceable_part(work, &bucket, id, number, call.bytes)?;
    upload.longest_part = upload.longest_part.max(call.bytes);
    let stretch = u64::from(number - 1) * upload.longest_part / call.shape.chunk_bytes();
    upload.stretches.retain(|known| call.groups.contains(&known.group));
    let known = upload.stretches.iter().find(|known| known.number == stretch).copied();
    if known.is_none() {
        if upload.stretches.len() >= STRETCHES_KNOWN {
            upload.stretches.remove(0);
        }
        upload.stretches.push(Stretch { number: stretch, group: emptiest });
    }
    let scheme = upload.scheme;
    keep(work, &bucket, path, upload);
    Ok((known.map_or(emptiest, |known| known.group), scheme))
}

pub(crate) fn put_part(work: &mut Work<'_>, call: PutPart) -> Result<()> {
    let PutPart { upload: path, part } = call;
    let (mut bucket, upload) = find(work, &path)?;
    let bytes = contents::commit(work, part.content)?;
    if let Some(old) = replaceable_part(work, &bucket, upload.id, part.number, bytes)? {
        bucket.part_bytes -= old.bytes;
        contents::release(work, old.content)?;
    }
    bucket.part_bytes += bytes;
    work.put_bucket(&bucket);
    let part = Part { bytes, date_ms: work.date_ms, ..part };
    work.put(names::part(upload.id, part.number), &part);
    keep(work, &bucket, path, upload);
    Ok(())
}

pub(crate) fn complete(work: &mut Work<'_>, call: &Complete) -> Result<Answer> {
    let UploadPath { path, id } = &call.upload;
    let mut bucket = work.bucket(&path.bucket)?;
    let (etag, memory) =
        (multipart_etag(&call.parts), names::completed(bucket.number, &path.name, *id));
    let before = work.get::<Completed>(&memory)?;
    if let Some(Completed { file }) = before.filter(|before| before.file.etag == etag) {
        return Ok(Answer::of_file(file));
    }
    let (_, upload) = find(work, &call.upload)?;
    let mut unused = end(work, &mut bucket, &upload)?;
    let parts = choose(call, &mut unused)?;
    unused.into_values().try_for_each(|part| contents::release(work, part.content))?;
    let checksum = checksum(&upload, &parts, call.checksum.as_ref())?;
    let (count, Upload { headers, tags, is_public, .. }) = (parts.len() as u32, upload);
    let bytes = join(work, parts);
    if bytes > FILE_BYTES_MAX {
        return refuse(
            Code::EntityTooLarge,
            format!("an object has at most {FILE_BYTES_MAX} bytes"),
        );
    }
    if let Some(expected) = call.bytes.filter(|expected| *expected != bytes) {
        return refuse(
            Code::InvalidRequest,
            format!("the parts have {bytes} bytes, not {expected}"),
        );
    }
    let content = Some(work.id);
    let file =
        File { content, bytes, etag, checksum, date_ms: 0, headers, parts: count, tags, is_public };
    let answer = objects::switch(work, bucket, &path.name, &call.condition, file)?;
    work.put(memory.clone(), &Completed { file: answer.file.clone().unwrap_or_default() });
    work.set_deadline(work.after(call.remembered_ms), *id, Due::Record(memory));
    Ok(answer)
}

pub(crate) fn abort(work: &mut Work<'_>, path: &UploadPath) -> Result<()> {
    if planted(Bug::LateAbortDrops) {
        let memory =
            names::completed(work.bucket(&path.path.bucket)?.number, &path.path.name, path.id);
        if let Some(content) = work.get::<Completed>(&memory)?.and_then(|done| done.file.content) {
            return contents::release(work, content);
        }
    }
    let (mut bucket, upload) = find(work, path)?;
    discard(work, &mut bucket, &upload)?;
    work.put_bucket(&bucket);
    Ok(())
}

/// Ends an upload without a file. The caller stores the bucket, if it still exists.
pub(crate) fn discard(work: &mut Work<'_>, bucket: &mut Bucket, upload: &Upload) -> Result<()> {
    let parts = end(work, bucket, upload)?;
    parts.into_values().try_for_each(|part| contents::release(work, part.content))
}

fn find(work: &Work<'_>, upload: &UploadPath) -> Result<(Bucket, Upload)> {
    let bucket = work.bucket(&upload.path.bucket)?;
    let found = work.get(&names::upload(bucket.number, &upload.path.name, upload.id))?;
    Ok((bucket, found.ok_or_else(Refusal::no_upload)?))
}

/// Stores an upload with a new lifetime.
fn keep(work: &mut Work<'_>, bucket: &Bucket, path: UploadPath, mut upload: Upload) {
    if upload.until_ms > 0 {
        work.clear_deadline(upload.until_ms, upload.id);
    }
    upload.until_ms = work.after(upload.lifetime_ms);
    work.put(names::upload(bucket.number, &upload.name, upload.id), &upload);
    work.set_deadline(upload.until_ms, upload.id, Due::Upload(path));
}

/// Deletes the records of an upload. Returns its parts, whose references the caller now has.
fn end(work: &mut Work<'_>, bucket: &mut Bucket, upload: &Upload) -> Result<BTreeMap<u32, Part>> {
    work.draft.delete(names::upload(bucket.number, &upload.name, upload.id));
    work.clear_deadline(upload.until_ms, upload.id);
    bucket.uploads = bucket.uploads.saturating_sub(1);
    let mut parts = BTreeMap::new();
    for (name, part) in work.under::<Part>(&names::parts(upload.id), usize::MAX)? {
        work.draft.delete(name);
        bucket.part_bytes = bucket.part_bytes.saturating_sub(part.bytes);
        parts.insert(part.number, part);
    }
    Ok(parts)
}

/// The part that a new one would replace, if the new one is allowed.
fn replaceable_part(
    work: &Work<'_>,
    bucket: &Bucket,
    upload: Id,
    number: u32,
    bytes: u64,
) -> Result<Option<Part>> {
    if !(1..=PARTS_MAX).contains(&number) {
        let text = format!("parts have the numbers 1 to {PARTS_MAX}, not {number}");
        return refuse(Code::InvalidRequest, text);
    }
    let old: Option<Part> = work.get(&names::part(upload, number))?;
    check_room(work, bucket, bytes, old.as_ref().map_or(0, |old| old.bytes))?;
    Ok(old)
}

/// Takes the parts that the client names out of those that it has sent.
fn choose(call: &Complete, sent: &mut BTreeMap<u32, Part>) -> Result<Vec<Part>> {
    if call.parts.is_empty() {
        return refuse(Code::InvalidRequest, "an upload needs at least one part");
    }
    if !call.parts.is_sorted_by(|one, next| one.number < next.number) {
        return refuse(Code::InvalidPartOrder, "the numbers of the parts must ascend");
    }
    let mut parts: Vec<Part> = Vec::with_capacity(call.parts.len());
    for ChosenPart { number, md5, checksum } in &call.parts {
        let is_it =
            |part: &Part| part.md5 == md5 && (checksum.is_none() || part.checksum == *checksum);
        let Some(part) = sent.remove(number).filter(is_it) else {
            let text = format!("there is no part {number} with this ETag and checksum");
            return refuse(Code::InvalidPart, text);
        };
        if let Some(short) = parts.last().filter(|before| before.bytes < call.part_bytes_min) {
            let (number, bytes, least) = (short.number, short.bytes, call.part_bytes_min);
            let text = format!("part {number} has {bytes} bytes; all but the last need {least}");
            return refuse(Code::EntityTooSmall, text);
        }
        parts.push(part);
    }
    Ok(parts)
}

/// The checksum of the file. An upload that named no algorithm gets one only if its client expects
/// one.
fn checksum(
    upload: &Upload,
    parts: &[Part],
    expected: Option<&Checksum>,
) -> Result<Option<Checksum>> {
    let implied = expected.map(|expected| Scheme {
        algorithm: expected.algorithm,
        is_composite: expected.parts > 0 || !expected.algorithm().is_linear(),
    });
    let Some(scheme) = upload.scheme.or(implied) else { return Ok(None) };
    let mut sums = Vec::with_capacity(parts.len());
    for part in parts {
        let Some(sum) = part.checksum.as_ref().filter(|sum| sum.algorithm == scheme.algorithm)
        else {
            let text = format!("part {} has no {}", part.number, scheme.algorithm().name());
            return refuse(Code::InvalidRequest, text);
        };
        sums.push((&sum.value[..], part.bytes));
    }
    let sum = Checksum::of_parts(scheme, &sums);
    // Clients write a composite checksum with or without the number of parts.
    let is_it = |expected: &Checksum| {
        (expected.algorithm, &expected.value) == (sum.algorithm, &sum.value)
            && [0, sum.parts].contains(&expected.parts)
    };
    if expected.is_some_and(|expected| !is_it(expected)) {
        return refuse(Code::BadDigest, "the parts do not have the checksum that is expected");
    }
    Ok(Some(sum))
}

/// Makes this decision's content from the parts. Returns its length.
fn join(work: &mut Work<'_>, parts: Vec<Part>) -> u64 {
    let (id, mut bytes) = (work.id, 0);
    for part in parts {
        let part = Part { offset: bytes, ..part };
        bytes += part.bytes;
        work.put(names::joined_part(id, bytes, part.number), &part);
    }
    let content = Content { id, bytes, is_joined: true, references: 1, ..Content::default() };
    work.put(names::content(id), &content);
    bytes
}

/// S3's ETag of a multipart upload: the MD5 of the parts' MD5s, and their number.
#[must_use]
pub fn multipart_etag(parts: &[ChosenPart]) -> String {
    let mut hasher = Md5::new();
    parts.iter().for_each(|part| hasher.update(&part.md5));
    format!("{}-{}", hex(&hasher.finalize()), parts.len())
}
