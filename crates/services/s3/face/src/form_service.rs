//! PostObject: the upload of an HTML form, usually presigned.
//!
//! The form's fields take the place of a request's headers, so they are read before the request is
//! admitted. A form does not announce its file's length: the content is opened for the most that
//! the body can hold, and shortened at the end.

use crate::call::{Call, FILE_HEADERS};
use crate::incoming::{Digester, RequestBody};
use crate::limits::{FILE_TAGS_MAX, FORM_FIELDS_BYTES_MAX, HASHED_AT_ONCE, SILENCE, UPLOAD_BYTES};
use crate::object_service::NewFile;
use crate::outgoing::Reply;
use crate::refusal::{Refusal, Result, refuse};
use crate::wire::form::{Fields, FormReader, malformed};
use crate::wire::head::{Head, escape};
use crate::wire::signature::FORM_FIELDS;
use crate::wire::{acl, checksums, form_policy, tags};
use hyper::StatusCode;
use hyper::header::{HeaderName, HeaderValue};
use s3_file_tasks::Writer;
use s3_files::checksum::Checksum;
use std::ops::RangeInclusive;
use tokio::time::Instant;

/// A form that is read up to its file.
pub(crate) struct Form {
    pub(crate) fields: Fields,
    reader: FormReader,
    file_bytes_max: u64,
}

impl Form {
    /// Reads the fields, and makes `head` say what they say.
    pub(crate) async fn read(head: &mut Head, body: &mut RequestBody) -> Result<Form> {
        let mut reader = FormReader::new(head.header("content-type").unwrap_or_default())?;
        let Some(body_bytes) = head.header_number("content-length")? else {
            return refuse("MissingContentLength", "the length of a form must be announced");
        };
        let give_up = Instant::now() + SILENCE;
        let fields = loop {
            match reader.fields()? {
                Some(fields) => break fields,
                None => reader.feed(&body.next_by(give_up).await?.ok_or_else(ends_early)?),
            }
        };
        replace_headers(head, &fields)?;
        Ok(Form { fields, file_bytes_max: reader.file_bytes_max(body_bytes), reader })
    }
}

/// No signature covers the request's own headers, so none of them may describe the file.
fn replace_headers(head: &mut Head, fields: &Fields) -> Result<()> {
    let key = fields.get("key").filter(|key| !key.is_empty());
    head.name =
        key.cloned().ok_or_else(|| Refusal::new("InvalidArgument", "the form lacks key"))?;
    let describes = |name: &str| {
        name.starts_with("x-amz-") || FILE_HEADERS.contains(&name) || name == "content-md5"
    };
    let own = head.headers.keys().filter(|name| describes(name.as_str()));
    for name in own.cloned().collect::<Vec<_>>() {
        head.headers.remove(name);
    }
    for (field, value) in fields.iter().filter(|(name, _)| !FORM_FIELDS.contains(&name.as_str())) {
        let (name, text) = match field.as_str() {
            "acl" => (acl::HEADER, value.clone()),
            "tagging" => {
                (tags::HEADER, tags::text(&tags::in_document(value.as_bytes(), FILE_TAGS_MAX)?))
            }
            name @ ("if-match" | "if-none-match") => (name, value.clone()),
            name if describes(name) => (name, value.clone()),
            _ => continue,
        };
        let header = HeaderName::try_from(name).ok().zip(HeaderValue::try_from(text).ok());
        let (name, text) = header.ok_or_else(|| Refusal::invalid("a field", field))?;
        head.headers.insert(name, text);
    }
    Ok(())
}

pub(crate) async fn post(call: &mut Call<'_>) -> Result<Reply> {
    let mut form = call.form.take().expect("dispatch reads the form of this call");
    let lengths = form_policy::check(&form.fields, &call.head.bucket, node::wall_now().0 / 1000)?;
    // The bound is above the file's length only by what follows the file.
    if form.file_bytes_max.saturating_sub(FORM_FIELDS_BYTES_MAX) > *lengths.end() {
        return Err(too_large(form.file_bytes_max, &lengths));
    }
    let (file, md5) = (NewFile::of(call)?, checksums::content_md5(&call.head)?);
    let checksum = checksums::in_headers(&call.head)?;
    let named = call.head.header("x-amz-checksum-algorithm").map(checksums::named).transpose()?;
    let mut digester = Digester::with(checksum.as_ref().map(Checksum::algorithm).or(named));
    let most = form.file_bytes_max.min(*lengths.end());
    let _memory = call.connection.reserve_soon(most.saturating_mul(2).min(UPLOAD_BYTES)).await?;
    let mut writer = call.open(file.purpose(), most).await?;
    store(call, &mut form, &lengths, &mut digester, &mut writer).await?;
    let digests = digester.finish();
    digests.require(md5.as_deref(), checksum.iter())?;
    writer.end_here().await?;
    writer.flush().await?;
    call.check_again()?;
    let content = Some(writer.content());
    let answer = writer.commit(file.commit(content, digests)).await?;
    let etag = answer.file.as_ref().map(|file| file.etag.clone()).unwrap_or_default();
    Ok(success(call, &form.fields, &etag)?.written(&answer))
}

async fn store(
    call: &mut Call<'_>,
    form: &mut Form,
    lengths: &RangeInclusive<u64>,
    digester: &mut Digester,
    writer: &mut Writer,
) -> Result<()> {
    let (mut received, mut has_ended) = (0, false);
    loop {
        let (give_up, mut fed) = (Instant::now() + SILENCE, 0);
        while fed < HASHED_AT_ONCE && !has_ended {
            let bytes = call.body.next_by(give_up).await?;
            has_ended = bytes.is_none();
            fed += bytes.inspect(|bytes| form.reader.feed(bytes)).map_or(0, |bytes| bytes.len());
        }
        let (bytes, is_last) = form.reader.file_bytes();
        received += bytes.len() as u64;
        if has_ended && !is_last || received > form.file_bytes_max {
            return Err(ends_early());
        }
        if received > *lengths.end() {
            return Err(too_large(received, lengths));
        }
        call.check_again()?;
        for piece in digester.feed(vec![bytes]).await? {
            writer.write(&piece).await?;
            call.connection.shared.meters.written.add(piece.len() as u64);
        }
        if is_last && received < *lengths.start() {
            let text = format!("the policy asks for at least {} bytes", lengths.start());
            let refusal = Refusal::new("EntityTooSmall", text).with("ProposedSize", received);
            return Err(refusal.with("MinSizeAllowed", lengths.start()));
        }
        if is_last {
            return Ok(());
        }
    }
}

/// The answer that the form asks for.
fn success(call: &Call<'_>, fields: &Fields, etag: &str) -> Result<Reply> {
    let (Head { bucket, name, .. }, location) = (&call.head, call.location());
    let target = fields.get("success_action_redirect").or(fields.get("redirect"));
    if let Some(target) =
        target.filter(|it| it.starts_with("http://") || it.starts_with("https://"))
    {
        let (page, fragment) = target.split_at(target.find('#').unwrap_or(target.len()));
        let (joint, key) = (if page.contains('?') { '&' } else { '?' }, escape(name));
        let url = format!("{page}{joint}bucket={bucket}&key={key}&etag=%22{etag}%22{fragment}");
        return Ok(Reply::empty().status(StatusCode::SEE_OTHER).with("location", url));
    }
    let reply = match fields.get("success_action_status").map(String::as_str) {
        Some("200") => Reply::empty(),
        Some("201") => Reply::xml(call.connection, "PostResponse", |xml| {
            xml.text("Location", &location).text("Bucket", bucket).text("Key", name).etag(etag);
        })?
        .status(StatusCode::CREATED),
        _ => Reply::empty().status(StatusCode::NO_CONTENT),
    };
    Ok(reply.with("location", location))
}

fn too_large(bytes: u64, lengths: &RangeInclusive<u64>) -> Refusal {
    Refusal::new("EntityTooLarge", format!("the policy allows at most {} bytes", lengths.end()))
        .with("ProposedSize", bytes)
        .with("MaxSizeAllowed", lengths.end())
}

fn ends_early() -> Refusal {
    malformed("it ends before the boundary after its file")
}
