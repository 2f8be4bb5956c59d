//! Lifecycle rules: when files expire, and when unfinished uploads are aborted.
//!
//! A task looks for what is due (`s3_file_tasks`), on a state that may be old. Invariant: the
//! leader tests each file again, with the rules of that moment, in the decision that deletes it.

use crate::exchange::{Answer, ExpireFiles, Path, UploadPath};
use crate::limits::PAGE_ENTRIES_MAX;
use crate::reader::Reader;
use crate::records::{Bucket, File, Tag, Upload};
use crate::refusal::{Code, Refusal, Result, refuse};
use crate::settings::{Setting, SettingKind};
use crate::work::Work;
use crate::{names, objects, uploads};
use bytes::Bytes;
use mutants::{Bug, planted};
use prost::Message;
use store::after_prefix;

#[derive(Clone, PartialEq, Eq, Message)]
pub struct Lifecycle {
    #[prost(bytes = "bytes", tag = "1")]
    pub document: Bytes,
    /// Those that are enabled.
    #[prost(message, repeated, tag = "2")]
    pub rules: Vec<LifecycleRule>,
    /// The length of a day. Simulations have short ones.
    #[prost(uint64, tag = "3")]
    pub day_ms: u64,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct LifecycleRule {
    #[prost(string, tag = "1")]
    pub id: String,
    /// A file needs the prefix, all the tags, and a length between the two bounds.
    #[prost(string, tag = "2")]
    pub prefix: String,
    #[prost(message, repeated, tag = "3")]
    pub tags: Vec<Tag>,
    #[prost(uint64, optional, tag = "4")]
    pub longer_than: Option<u64>,
    #[prost(uint64, optional, tag = "5")]
    pub shorter_than: Option<u64>,
    /// Files expire at this age, or from this date on.
    #[prost(uint32, optional, tag = "6")]
    pub days: Option<u32>,
    #[prost(uint64, optional, tag = "7")]
    pub date_ms: Option<u64>,
    /// Uploads with the prefix are aborted at this age.
    #[prost(uint32, optional, tag = "8")]
    pub upload_days: Option<u32>,
}

/// When a file or an upload is due, and by which rule.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Expiry {
    #[prost(uint64, tag = "1")]
    pub date_ms: u64,
    #[prost(string, tag = "2")]
    pub rule: String,
}

impl Setting for Lifecycle {
    const KIND: SettingKind = SettingKind::Lifecycle;
}

impl Lifecycle {
    #[must_use]
    pub fn of_file(&self, name: &str, file: &File) -> Option<Expiry> {
        self.earliest(name, |rule| {
            let fits = rule.tags.iter().all(|tag| file.tags.contains(tag))
                && rule.longer_than.is_none_or(|bytes| file.bytes > bytes)
                && rule.shorter_than.is_none_or(|bytes| file.bytes < bytes);
            let by_age = rule.days.map(|days| self.after(file.date_ms, days));
            by_age.or(rule.date_ms).filter(|_| fits)
        })
    }

    #[must_use]
    pub fn of_upload(&self, name: &str, begun_ms: u64) -> Option<Expiry> {
        self.earliest(name, |rule| Some(self.after(begun_ms, rule.upload_days?)))
    }

    /// The prefixes of the chosen rules, without those that another one covers.
    pub fn prefixes(&self, is_chosen: impl Fn(&LifecycleRule) -> bool) -> Vec<String> {
        let chosen = self.rules.iter().filter(|rule| is_chosen(rule));
        let mut prefixes: Vec<String> = chosen.map(|rule| rule.prefix.clone()).collect();
        prefixes.sort();
        prefixes.dedup_by(|later, kept| later.starts_with(kept.as_str()));
        prefixes
    }

    fn earliest(&self, name: &str, due: impl Fn(&LifecycleRule) -> Option<u64>) -> Option<Expiry> {
        let covering = self.rules.iter().filter(|rule| name.starts_with(&rule.prefix));
        let dates = covering.filter_map(|rule| Some((due(rule)?, &rule.id)));
        dates.min().map(|(date_ms, rule)| Expiry { date_ms, rule: rule.clone() })
    }

    /// As at S3, an age is rounded up to midnight in UTC.
    fn after(&self, date_ms: u64, days: u32) -> u64 {
        let begun = date_ms.div_ceil(self.day_ms.max(1));
        begun.saturating_add(days.into()).saturating_mul(self.day_ms)
    }
}

impl Expiry {
    #[must_use]
    pub fn is_due(&self, date_ms: u64) -> bool {
        self.date_ms <= date_ms
    }
}

impl Reader {
    /// A file, and when it expires.
    pub fn file_with_expiry(&self, path: &Path) -> Result<(File, Option<Expiry>)> {
        let bucket = self.bucket(&path.bucket)?;
        let file: Option<File> = self.get(&names::file(bucket.number, &path.name))?;
        let file = file.ok_or_else(|| Refusal::no_file(&path.name))?;
        let lifecycle = self.setting::<Lifecycle>(&bucket)?;
        let expiry = lifecycle.and_then(|rules| rules.of_file(&path.name, &file));
        Ok((file, expiry))
    }

    /// The buckets with lifecycle rules, each with a checksum that changes with its rules.
    pub fn lifecycles(&self) -> Result<Vec<(String, u32)>> {
        let first = names::setting(SettingKind::Lifecycle, "");
        let listed = |(name, record): (Bytes, Bytes)| {
            (String::from_utf8_lossy(&name[first.len()..]).into_owned(), crc32c::crc32c(&record))
        };
        self.records.scan(&first, &after_prefix(&first)).map(|pair| Ok(listed(pair?))).collect()
    }
}

/// Deletes those of the files that are due.
pub(crate) fn expire_files(work: &mut Work<'_>, call: &ExpireFiles) -> Result<Answer> {
    if call.names.len() > PAGE_ENTRIES_MAX {
        return refuse(Code::InvalidRequest, format!("expire at most {PAGE_ENTRIES_MAX} objects"));
    }
    let (mut bucket, mut expired) = (work.bucket(&call.bucket)?, 0);
    let lifecycle = work.setting::<Lifecycle>(&bucket)?.unwrap_or_default();
    for name in &call.names {
        let Some(file) = work.get::<File>(&names::file(bucket.number, name))? else { continue };
        let is_due = lifecycle.of_file(name, &file).is_some_and(|it| it.is_due(work.date_ms));
        if is_due || planted(Bug::ExpiryUntested) {
            objects::remove(work, &mut bucket, name, &file)?;
            expired += 1;
        }
    }
    work.put_bucket(&bucket);
    Ok(Answer { expired, ..Answer::default() })
}

/// Aborts the upload, if it still exists and is due.
pub(crate) fn expire_upload(work: &mut Work<'_>, call: &UploadPath) -> Result<Answer> {
    let (bucket, name) = (work.bucket(&call.path.bucket)?, &call.path.name);
    let lifecycle = work.setting::<Lifecycle>(&bucket)?.unwrap_or_default();
    let upload = work.get::<Upload>(&names::upload(bucket.number, name, call.id))?;
    let expiry = upload.and_then(|upload| lifecycle.of_upload(name, upload.date_ms));
    if !expiry.is_some_and(|expiry| expiry.is_due(work.date_ms)) {
        return Ok(Answer::default());
    }
    uploads::abort(work, call).map(|()| Answer { expired: 1, ..Answer::default() })
}

/// What the writer of a file is told.
pub(crate) fn answer(work: &Work<'_>, bucket: &Bucket, name: &str, file: File) -> Result<Answer> {
    let expiry = work.setting::<Lifecycle>(bucket)?.and_then(|rules| rules.of_file(name, &file));
    Ok(Answer { expiry, ..Answer::of_file(file) })
}
