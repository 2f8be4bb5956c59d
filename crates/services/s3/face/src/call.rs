//! Call: one admitted request, with what all services read from it.

use crate::form_service::Form;
use crate::front_end::Connection;
use crate::incoming::RequestBody;
use crate::limits::{FILE_HEADER_BYTES_MAX, METADATA_BYTES_MAX};
use crate::login::{Login, Permission};
use crate::operations::{COPY_SOURCE, Right};
use crate::refusal::{Refusal, Result, refuse};
use crate::request_fields::check_version;
use crate::wire::dates;
use crate::wire::head::{Head, decode, escape_path};
use crate::wire::signature::ChunkSigner;
use clocks::WallTime;
use node::audit::Outcome;
use s3_file_tasks::{FileStore, Writer};
use s3_files::exchange::{self, Answer, Path, Purpose};
use s3_files::limits::{CONTENT_BYTES_MAX, NAME_BYTES_MAX};
use s3_files::{Bucket, Failure, File, Header, PublicRead, ReadCondition, Reader, WriteCondition};

/// The headers that a file keeps, beside the user's metadata.
pub(crate) const FILE_HEADERS: [&str; 6] = [
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-type",
    "expires",
];

pub(crate) struct Call<'a> {
    pub(crate) connection: &'a Connection,
    pub(crate) head: Head,
    pub(crate) body: &'a mut RequestBody,
    pub(crate) login: Login,
    /// What the call was admitted with.
    pub(crate) permission: Permission,
    pub(crate) signer: Option<ChunkSigner>,
    /// If the caller lacks that permission.
    pub(crate) visit: Option<Visit>,
    /// Of PostObject.
    pub(crate) form: Option<Form>,
}

/// A call without its permission. It gets only what [`Call::read`] finds to be public.
pub(crate) struct Visit {
    pub(crate) read: PublicRead,
    /// The answer otherwise. It does not reveal what exists.
    pub(crate) denial: Refusal,
}

impl Call<'_> {
    pub(crate) fn store(&self) -> &FileStore {
        &self.connection.store
    }

    pub(crate) fn path(&self) -> Path {
        Path { bucket: self.head.bucket.clone(), name: self.head.name.clone() }
    }

    pub(crate) fn check(&self, permission: &Permission) -> Result<()> {
        self.login.check(&self.connection.node, permission)
    }

    /// Fails if the user has lost the right with which the call was admitted.
    pub(crate) fn check_again(&self) -> Result<()> {
        self.check(&self.permission)
    }

    /// Fails unless the user may also read what the call writes.
    pub(crate) fn check_may_publish(&self) -> Result<()> {
        self.check(&Permission { right: Right::Both, ..self.permission.clone() })
    }

    /// Has the leader decide a write. The right is checked again, since a body can take long.
    pub(crate) async fn decide(&self, call: exchange::Call) -> Result<Answer> {
        self.check_again()?;
        Ok(self.store().decide(&self.head.bucket, call).await?)
    }

    /// Begins to write a file or a part of so many bytes.
    pub(crate) async fn open(&self, purpose: Purpose, bytes: u64) -> Result<Writer> {
        self.store().open(purpose, bytes).await.map_err(|error| match Refusal::from(error) {
            refusal if refusal.code == "EntityTooLarge" => {
                refusal.with("ProposedSize", bytes).with("MaxSizeAllowed", CONTENT_BYTES_MAX)
            }
            refusal => refusal,
        })
    }

    pub(crate) fn report_destructive(&self, began: WallTime, what: &str) {
        let actor = self.connection.actor(&self.login);
        self.connection.node.report_destructive(began, &actor, what, Outcome::Ok);
    }

    /// A linearizable read of the names.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Reader) -> std::result::Result<T, Failure> + Send + 'static,
    ) -> Result<T> {
        let Some(Visit { read: wanted, denial }) = &self.visit else {
            return Ok(self.store().read(&self.head.bucket, read).await?);
        };
        let (bucket, wanted) = (self.head.bucket.clone(), wanted.clone());
        let reading = self.store().read_all(move |names| {
            names.is_public(&bucket, &wanted)?.then(|| read(names)).transpose()
        });
        reading.await?.flatten().ok_or_else(|| denial.clone())
    }

    /// The URL of the call's file, as its client reaches it.
    pub(crate) fn location(&self) -> String {
        let Head { bucket, name, is_virtual_hosted, .. } = &self.head;
        let forwarded = self.head.header("x-forwarded-proto");
        let is_secure = forwarded.map_or(self.connection.has_tls, |list| list.starts_with("https"));
        let scheme = if is_secure { "https" } else { "http" };
        let folder = if *is_virtual_hosted { String::new() } else { format!("/{bucket}") };
        let site = self.head.header("host").map(|host| format!("{scheme}://{host}"));
        format!("{}{folder}/{}", site.unwrap_or_default(), escape_path(name))
    }

    pub(crate) fn write_condition(&self) -> WriteCondition {
        let [if_match, if_none_match] =
            ["if-match", "if-none-match"].map(|name| self.head.owned_header(name));
        WriteCondition { if_match, if_none_match }
    }

    /// From the headers that begin with `prefix`. A date that cannot be read is no condition
    /// (RFC 9110, section 13.1.3).
    pub(crate) fn read_condition(&self, prefix: &str) -> ReadCondition {
        let header = |name: &str| self.head.owned_header(&format!("{prefix}if-{name}"));
        let date = |name: &str| dates::parse_http(&header(name)?);
        ReadCondition {
            if_match: header("match"),
            // A proxy that compresses makes ETags weak (RFC 9110, section 13.1.2).
            if_none_match: header("none-match").map(|tags| tags.replace("W/", "")),
            if_modified_since: date("modified-since"),
            if_unmodified_since: date("unmodified-since"),
        }
    }

    /// The source of a copy, if the user may read it, and the condition on it.
    pub(crate) fn source(&self) -> Result<(Path, ReadCondition)> {
        let text = self.head.header(COPY_SOURCE).unwrap_or_default();
        let (path, version) = text.split_once("?versionId=").unzip();
        check_version(version)?;
        let path = decode(path.unwrap_or(text))?;
        let parts = path.strip_prefix('/').unwrap_or(&path).split_once('/');
        let (bucket, name) = parts.ok_or_else(|| Refusal::invalid(COPY_SOURCE, text))?;
        self.check(&Permission::on_file(bucket, name, Right::Read))?;
        let source = Path { bucket: bucket.to_owned(), name: name.to_owned() };
        check_path(bucket, name).map_err(|refusal| of_source(refusal, &source))?;
        Ok((source, self.read_condition("x-amz-copy-source-")))
    }

    /// Reads the source of a copy.
    pub(crate) async fn read_source(&self, source: &Path) -> Result<File> {
        let path = source.clone();
        let file = self.read(move |names| names.file(&path)).await;
        file.map_err(|refusal| of_source(refusal, source))
    }

    /// The headers that the new file is to have.
    pub(crate) fn file_headers(&self) -> Result<Vec<Header>> {
        let (mut headers, mut metadata, mut all) = (Vec::new(), 0, 0);
        for name in self.head.headers.keys().map(|name| name.as_str()) {
            let own = name.strip_prefix("x-amz-meta-");
            if own.is_none() && !FILE_HEADERS.contains(&name) {
                continue;
            }
            let values = self.head.headers.get_all(name).iter().map(|value| value.as_bytes());
            let mut value = values.collect::<Vec<_>>().join(&b',');
            if name == "content-encoding" {
                // That one belongs to the request, and not to the file.
                let codings = value.split(|byte| *byte == b',');
                let kept = codings.filter(|coding| coding.trim_ascii() != b"aws-chunked");
                value = kept.collect::<Vec<_>>().join(&b',').trim_ascii().to_vec();
                if value.is_empty() {
                    continue;
                }
            }
            metadata += own.map_or(0, |own| own.len() + value.len());
            all += name.len() + value.len();
            headers.push(Header { name: name.to_owned(), value: value.into() });
        }
        if metadata > METADATA_BYTES_MAX || all > FILE_HEADER_BYTES_MAX {
            let text = format!(
                "an object may have {METADATA_BYTES_MAX} bytes of metadata, and \
                 {FILE_HEADER_BYTES_MAX} of headers"
            );
            let (size, most) = match metadata > METADATA_BYTES_MAX {
                true => (metadata, METADATA_BYTES_MAX),
                false => (all, FILE_HEADER_BYTES_MAX),
            };
            let refusal = Refusal::new("MetadataTooLarge", text);
            return Err(refusal.with("Size", size).with("MaxSizeAllowed", most));
        }
        Ok(headers)
    }
}

/// Makes the error of a copy name its source, if that is what is missing. Only the text of the
/// leader's refusal tells the source from the destination.
pub(crate) fn of_source(refusal: Refusal, source: &Path) -> Refusal {
    let is_missing = match refusal.code {
        "NoSuchBucket" => s3_files::Refusal::no_bucket(&source.bucket).text == refusal.text,
        "NoSuchKey" => s3_files::Refusal::no_file(&source.name).text == refusal.text,
        _ => false,
    };
    match is_missing {
        true => refusal.with("Key", &source.name).with("BucketName", &source.bucket),
        false => refusal,
    }
}

/// Refuses names that nothing can have, before they cost the leader anything.
pub(crate) fn check_path(bucket: &str, name: &str) -> Result<()> {
    if !Bucket::allows_name(bucket) {
        return refuse(
            "NoSuchBucket",
            format!("there is no bucket {}", format!("{bucket:.100}").escape_debug()),
        );
    }
    if name.len() > NAME_BYTES_MAX {
        let text = format!("a name has at most {NAME_BYTES_MAX} bytes");
        let refusal = Refusal::new("KeyTooLongError", text);
        return Err(refusal.with("Size", name.len()).with("MaxSizeAllowed", NAME_BYTES_MAX));
    }
    Ok(())
}
