//! Calls that write, copy and delete whole files.

use crate::call::{Call, of_source};
use crate::incoming::{Digester, Digests, Payload};
use crate::limits::{COPY_BYTES, UPLOAD_BYTES};
use crate::login::Permission;
use crate::operations::Right;
use crate::outgoing::Reply;
use crate::refusal::{Refusal, Result, refuse};
use crate::request_fields::check_version;
use crate::wire::xml::{Element, malformed};
use crate::wire::{acl, checksums, dates, tags};
use hyper::StatusCode;
use node::archive::Archive;
use s3_files::checksum::hex;
use s3_files::exchange::{self, CopyFile, Delete, Deletion, Purpose, Put};
use s3_files::limits::{CONTENT_BYTES_MAX, NAME_BYTES_MAX, PAGE_ENTRIES_MAX};
use s3_files::{File, Id};

/// What a request says about the file that it writes at once.
pub(crate) struct NewFile(Put);

impl NewFile {
    pub(crate) fn of(call: &Call<'_>) -> Result<NewFile> {
        if Archive::begins_with(call.connection.node.cluster_id(), &call.head.name) {
            let why = "a cluster cannot archive into itself: give --archive a store outside it";
            return refuse("InvalidRequest", why);
        }
        let (headers, tags) = (call.file_headers()?, tags::in_header(&call.head)?);
        let file = File { headers, tags, is_public: acl::is_public(&call.head), ..File::default() };
        Ok(NewFile(Put { path: call.path(), condition: call.write_condition(), file }))
    }

    pub(crate) fn purpose(&self) -> Purpose {
        let Put { path, condition, .. } = &self.0;
        Purpose { path: path.clone(), condition: condition.clone(), ..Purpose::default() }
    }

    pub(crate) fn commit(self, content: Option<Id>, digests: Digests) -> exchange::Call {
        let (etag, checksum) = (hex(&digests.md5), digests.checksum);
        exchange::Call::Put(Put { file: File { content, etag, checksum, ..self.0.file }, ..self.0 })
    }
}

pub(crate) async fn put(call: &mut Call<'_>) -> Result<Reply> {
    let (file, payload) = (NewFile::of(call)?, Payload::of(call)?);
    let answer = if payload.bytes == 0 {
        let digests = payload.parse(call, |_, digests| Ok(digests)).await?;
        call.decide(file.commit(None, digests)).await?
    } else {
        let bytes = payload.bytes.saturating_mul(2).min(UPLOAD_BYTES);
        let _memory = call.connection.reserve_soon(bytes).await?;
        let mut writer = call.open(file.purpose(), payload.bytes).await?;
        let digests = payload.store(call, &mut writer).await?;
        let content = Some(writer.content());
        writer.commit(file.commit(content, digests)).await?
    };
    Ok(Reply::empty().written(&answer))
}

/// Moves no bytes. They are read only if the copy is to have another checksum.
pub(crate) async fn copy(call: &Call<'_>) -> Result<Reply> {
    let (source, source_condition) = call.source()?;
    let replaces_headers = match call.head.header("x-amz-metadata-directive") {
        None | Some("COPY") => false,
        Some("REPLACE") => true,
        Some(other) => return Err(Refusal::invalid("x-amz-metadata-directive", other)),
    };
    let directive = call.head.header("x-amz-tagging-directive").unwrap_or_default();
    let replaces_tags = match directive.to_ascii_uppercase().as_str() {
        "" | "COPY" | "ACCESS" => false,
        "REPLACE" => true,
        _ => return Err(Refusal::invalid("x-amz-tagging-directive", directive)),
    };
    let algorithm =
        call.head.header("x-amz-checksum-algorithm").map(checksums::named).transpose()?;
    let (path, condition, headers) = (call.path(), call.write_condition(), call.file_headers()?);
    if source == path && !replaces_headers && !replaces_tags && algorithm.is_none() {
        return refuse(
            "InvalidRequest",
            "a copy of an object onto itself must replace its metadata",
        );
    }
    let (mut checksum, mut summed) = (None, None);
    if let Some(algorithm) = algorithm {
        let file = call.read_source(&source).await?;
        if !file.checksum.as_ref().is_some_and(|sum| sum.algorithm() == algorithm) {
            if file.bytes > CONTENT_BYTES_MAX {
                return refuse("InvalidRequest", "a copy with another checksum has at most 5 GiB");
            }
            let _memory = call.connection.reserve_soon(file.bytes.min(COPY_BYTES)).await?;
            let mut digester = Digester::with(Some(algorithm));
            let mut download = call.store().download(&file, 0..file.bytes);
            while let Some(blocks) = download.next().await? {
                digester.feed(blocks.bytes).await?;
                call.check(&Permission::on_file(&source.bucket, &source.name, Right::Read))?;
            }
            (checksum, summed) = (digester.finish().checksum, file.content);
        }
    }
    let copy = CopyFile {
        source: source.clone(),
        source_condition,
        path,
        condition,
        replaces_headers,
        headers,
        checksum,
        summed,
        replaces_tags,
        tags: if replaces_tags { tags::in_header(&call.head)? } else { Vec::new() },
        is_public: acl::is_public(&call.head),
    };
    let answer = call.decide(exchange::Call::Copy(copy)).await;
    let answer = answer.map_err(|refusal| of_source(refusal, &source))?;
    let file = answer.file.unwrap_or_default();
    let reply = Reply::xml(call.connection, "CopyObjectResult", |xml| {
        xml.text("LastModified", dates::iso(file.date_ms)).etag(&file.etag);
        xml.checksum(file.checksum.as_ref()).checksum_type(file.checksum.as_ref());
    });
    Ok(reply?.expiration(answer.expiry.as_ref()))
}

pub(crate) async fn delete(call: &Call<'_>) -> Result<Reply> {
    let file =
        Deletion { name: call.head.name.clone(), if_match: call.head.owned_header("if-match") };
    let delete = Delete { bucket: call.head.bucket.clone(), files: vec![file] };
    if !call.decide(exchange::Call::Delete(delete)).await?.kept.is_empty() {
        return refuse("PreconditionFailed", "the object has another ETag");
    }
    Ok(Reply::empty().status(StatusCode::NO_CONTENT))
}

/// All files go in one decision.
pub(crate) async fn delete_many(call: &mut Call<'_>) -> Result<Reply> {
    let (files, is_quiet) = Payload::of(call)?.parse(call, |body, _| deletions(body)).await?;
    for Deletion { name, .. } in &files {
        call.check(&Permission::on_file(&call.head.bucket, name, Right::Write))?;
    }
    let delete = Delete { bucket: call.head.bucket.clone(), files: files.clone() };
    let began = node::wall_now();
    let kept = call.decide(exchange::Call::Delete(delete)).await?.kept;
    let mut deleted = (0..).zip(&files).filter(|(place, _)| kept.binary_search(place).is_err());
    if let Some((_, Deletion { name, .. })) = deleted.next()
        && let more @ 1.. = deleted.count()
    {
        let what =
            format!("DeleteObjects in bucket {}: {name:?} and {more} more", call.head.bucket);
        call.report_destructive(began, &what);
    }
    Reply::xml(call.connection, "DeleteResult", |xml| {
        for (place, Deletion { name, .. }) in (0..).zip(&files) {
            if kept.binary_search(&place).is_ok() {
                xml.group("Error", |xml| {
                    xml.text("Key", name).text("Code", "PreconditionFailed");
                    xml.text("Message", "the object has another ETag");
                });
            } else if !is_quiet {
                xml.group("Deleted", |xml| _ = xml.text("Key", name));
            }
        }
    })
}

/// The files of a request, and whether only failures are to be listed.
fn deletions(body: &[u8]) -> Result<(Vec<Deletion>, bool)> {
    let request = Element::parse(body, "Delete")?;
    request.takes_only(|name| name == "Object" || name == "Quiet")?;
    let deletion = |object: &Element| {
        object.takes_only(|name| ["Key", "VersionId", "ETag"].contains(&name))?;
        check_version(object.child("VersionId"))?;
        let (name, etag) = (object.child("Key").unwrap_or_default(), object.child("ETag"));
        if name.is_empty() || name.len().max(etag.map_or(0, str::len)) > NAME_BYTES_MAX {
            return Err(malformed(&format!("a key has 1 to {NAME_BYTES_MAX} bytes")));
        }
        Ok(Deletion { name: name.to_owned(), if_match: etag.map(str::to_owned) })
    };
    let objects = request.children.iter().filter(|child| child.name == "Object");
    let files = objects.map(deletion).collect::<Result<Vec<_>>>()?;
    if !(1..=PAGE_ENTRIES_MAX).contains(&files.len()) {
        return Err(malformed(&format!("it must name 1 to {PAGE_ENTRIES_MAX} objects")));
    }
    Ok((files, request.child("Quiet") == Some("true")))
}
