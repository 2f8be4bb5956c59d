//! Decisions on the names of files. Each tests its condition and switches the name at once.

use crate::buckets::check_room;
use crate::conditions::{WriteCondition, matches};
use crate::exchange::{Answer, CopyFile, Delete, Path, Purpose, Put, SetPublic, SetTags};
use crate::limits::{NAME_BYTES_MAX, PAGE_ENTRIES_MAX};
use crate::records::{Bucket, File};
use crate::refusal::{Code, Refusal, Result, refuse};
use crate::work::Work;
use crate::{contents, lifecycle, names, public_access};
use mutants::{Bug, planted};

/// Refuses a write before its bytes are sent, if its commit would fail now.
pub(crate) fn admit(work: &Work<'_>, purpose: &Purpose, bytes: u64) -> Result<()> {
    let (bucket, name) = (work.bucket(&purpose.path.bucket)?, &purpose.path.name);
    replaceable(work, &bucket, name, &purpose.condition, bytes).map(drop)
}

pub(crate) fn put(work: &mut Work<'_>, call: Put) -> Result<Answer> {
    let Put { path, mut condition, file } = call;
    if planted(Bug::ConditionAtOpen) && file.content.is_some() {
        condition = WriteCondition::default();
    }
    let bucket = work.bucket(&path.bucket)?;
    let bytes = file.content.map_or(Ok(0), |content| contents::commit(work, content))?;
    switch(work, bucket, &path.name, &condition, File { bytes, ..file })
}

pub(crate) fn copy(work: &mut Work<'_>, call: CopyFile) -> Result<Answer> {
    let bucket = work.bucket(&call.path.bucket)?;
    let (_, mut file) = find(work, &call.source)?;
    call.source_condition.require(&file)?;
    if call.replaces_headers {
        file.headers = call.headers;
    }
    if call.replaces_tags {
        file.tags = call.tags;
    }
    file.is_public = call.is_public;
    if call.checksum.is_some() {
        if file.content != call.summed {
            return refuse(Code::Expired, "the source has changed during the copy; try again");
        }
        file.checksum = call.checksum;
    }
    if let Some(content) = file.content.filter(|_| !planted(Bug::CopyUnreferenced)) {
        contents::retain(work, content)?;
    }
    switch(work, bucket, &call.path.name, &call.condition, file)
}

pub(crate) fn set_tags(work: &mut Work<'_>, call: SetTags) -> Result<()> {
    let (bucket, file) = find(work, &call.path)?;
    work.put(names::file(bucket.number, &call.path.name), &File { tags: call.tags, ..file });
    Ok(())
}

pub(crate) fn set_public(work: &mut Work<'_>, call: &SetPublic) -> Result<()> {
    let ((bucket, file), is_public) = (find(work, &call.path)?, call.is_public);
    public_access::admit_acl(work, &bucket, is_public)?;
    work.put(names::file(bucket.number, &call.path.name), &File { is_public, ..file });
    Ok(())
}

fn find(work: &Work<'_>, path: &Path) -> Result<(Bucket, File)> {
    let bucket = work.bucket(&path.bucket)?;
    let file = work.get(&names::file(bucket.number, &path.name))?;
    Ok((bucket, file.ok_or_else(|| Refusal::no_file(&path.name))?))
}

/// A file that does not exist counts as deleted.
pub(crate) fn delete(work: &mut Work<'_>, call: &Delete) -> Result<Answer> {
    if call.files.len() > PAGE_ENTRIES_MAX {
        return refuse(Code::InvalidRequest, format!("delete at most {PAGE_ENTRIES_MAX} objects"));
    }
    let (mut bucket, mut kept) = (work.bucket(&call.bucket)?, Vec::new());
    for (place, deletion) in (0..).zip(&call.files) {
        let name = names::file(bucket.number, &deletion.name);
        let Some(file) = work.get::<File>(&name)? else { continue };
        if deletion.if_match.as_ref().is_some_and(|tags| !matches(tags, &file)) {
            kept.push(place);
            continue;
        }
        remove(work, &mut bucket, &deletion.name, &file)?;
    }
    work.put_bucket(&bucket);
    Ok(Answer { kept, ..Answer::default() })
}

/// Deletes a file that exists. The caller stores the bucket.
pub(crate) fn remove(
    work: &mut Work<'_>,
    bucket: &mut Bucket,
    name: &str,
    file: &File,
) -> Result<()> {
    work.draft.delete(names::file(bucket.number, name));
    unlink(work, bucket, file)
}

/// Points the name at a file whose reference to its content is counted. The answer has its date.
pub(crate) fn switch(
    work: &mut Work<'_>,
    mut bucket: Bucket,
    name: &str,
    condition: &WriteCondition,
    mut file: File,
) -> Result<Answer> {
    public_access::admit_acl(work, &bucket, file.is_public)?;
    file.date_ms = work.date_ms;
    if let Some(old) = replaceable(work, &bucket, name, condition, file.bytes)? {
        unlink(work, &mut bucket, &old)?;
        // The clocks of members differ, and `If-Modified-Since` needs dates that do not fall.
        file.date_ms = file.date_ms.max(old.date_ms);
    }
    bucket.files += 1;
    bucket.bytes += file.bytes;
    work.put(names::file(bucket.number, name), &file);
    work.put_bucket(&bucket);
    lifecycle::answer(work, &bucket, name, file)
}

/// The file that a write of so many bytes would replace, if the write is allowed.
fn replaceable(
    work: &Work<'_>,
    bucket: &Bucket,
    name: &str,
    condition: &WriteCondition,
    bytes: u64,
) -> Result<Option<File>> {
    check_name(name)?;
    let old: Option<File> = work.get(&names::file(bucket.number, name))?;
    condition.test(name, old.as_ref())?;
    check_room(work, bucket, bytes, old.as_ref().map_or(0, |old| old.bytes))?;
    Ok(old)
}

pub(crate) fn check_name(name: &str) -> Result<()> {
    if name.is_empty() || name.len() > NAME_BYTES_MAX || name.contains('\0') {
        return refuse(
            Code::InvalidRequest,
            format!("a name has 1 to {NAME_BYTES_MAX} bytes, and no NUL"),
        );
    }
    Ok(())
}

fn unlink(work: &mut Work<'_>, bucket: &mut Bucket, file: &File) -> Result<()> {
    bucket.files -= 1;
    bucket.bytes -= file.bytes;
    file.content.map_or(Ok(()), |content| contents::release(work, content))
}
