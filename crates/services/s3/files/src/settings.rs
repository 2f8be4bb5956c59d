//! Settings of a bucket: one record for each kind, so that a request reads only those it needs.
//!
//! Invariant: [`Bucket::settings`] has the bit of a kind exactly if its record exists. Field 1 of
//! every record is the document that clients read back. Not here: what the settings mean (`cors`,
//! `lifecycle`, `public_access`).

use crate::exchange::Configure;
use crate::limits::SETTING_BYTES_MAX;
use crate::reader::Reader;
use crate::records::Bucket;
use crate::refusal::{Code, Result, refuse};
use crate::work::Work;
use crate::{names, public_access};
use bytes::Bytes;
use prost::{Enumeration, Message};

/// A number never changes its meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum SettingKind {
    Cors = 0,
    Policy = 1,
    Lifecycle = 2,
    Tags = 3,
    /// The bucket's ACL is `public-read`. The record is empty.
    PublicListing = 4,
    PublicAccessBlock = 5,
}

impl SettingKind {
    const ALL: [SettingKind; 6] = [
        SettingKind::Cors,
        SettingKind::Policy,
        SettingKind::Lifecycle,
        SettingKind::Tags,
        SettingKind::PublicListing,
        SettingKind::PublicAccessBlock,
    ];

    fn bit(self) -> u32 {
        1 << self as u32
    }
}

/// The record of a setting.
pub trait Setting: Message + Default {
    const KIND: SettingKind;

    /// The call that gives it to a bucket.
    fn for_bucket(&self, bucket: &str) -> Configure {
        let record = Some(self.encode_to_vec().into());
        Configure { record, ..Configure::removal(bucket, Self::KIND) }
    }
}

/// The tags of a bucket decide nothing.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct BucketTags {
    #[prost(bytes = "bytes", tag = "1")]
    pub document: Bytes,
}

impl Setting for BucketTags {
    const KIND: SettingKind = SettingKind::Tags;
}

/// What the records of all kinds begin with.
#[derive(Clone, PartialEq, Eq, Message)]
struct AnySetting {
    #[prost(bytes = "bytes", tag = "1")]
    document: Bytes,
}

impl Configure {
    #[must_use]
    pub fn removal(bucket: &str, kind: SettingKind) -> Configure {
        Configure { bucket: bucket.to_owned(), kind: kind as i32, record: None }
    }
}

impl Bucket {
    #[must_use]
    pub fn has(&self, kind: SettingKind) -> bool {
        self.settings & kind.bit() != 0
    }
}

impl Reader {
    pub fn setting<S: Setting>(&self, bucket: &Bucket) -> Result<Option<S>> {
        if bucket.has(S::KIND) {
            self.get(&names::setting(S::KIND, &bucket.name))
        } else {
            Ok(None)
        }
    }

    /// A setting as clients read it.
    pub fn document(&self, bucket: &str, kind: SettingKind) -> Result<Option<Bytes>> {
        let found = self.get::<AnySetting>(&names::setting(kind, &self.bucket(bucket)?.name))?;
        Ok(found.map(|setting| setting.document))
    }
}

impl Work<'_> {
    pub(crate) fn setting<S: Setting>(&self, bucket: &Bucket) -> Result<Option<S>> {
        if bucket.has(S::KIND) {
            self.get(&names::setting(S::KIND, &bucket.name))
        } else {
            Ok(None)
        }
    }
}

pub(crate) fn configure(work: &mut Work<'_>, call: Configure) -> Result<()> {
    let Ok(kind) = SettingKind::try_from(call.kind) else {
        return refuse(Code::NotImplemented, "the leader lacks this setting; upgrade all nodes");
    };
    let mut bucket = work.bucket(&call.bucket)?;
    let name = names::setting(kind, &bucket.name);
    match call.record {
        Some(record) if record.len() > SETTING_BYTES_MAX => {
            let text = format!("a setting has at most {SETTING_BYTES_MAX} bytes with its rules");
            return refuse(Code::InvalidRequest, text);
        }
        Some(record) => {
            public_access::admit_setting(work, &bucket, kind)?;
            bucket.settings |= kind.bit();
            work.draft.put(name, record);
        }
        None => {
            bucket.settings &= !kind.bit();
            work.draft.delete(name);
        }
    }
    work.put_bucket(&bucket);
    Ok(())
}

/// A later bucket with the same name inherits nothing.
pub(crate) fn delete_all(work: &mut Work<'_>, bucket: &Bucket) {
    for kind in SettingKind::ALL.into_iter().filter(|kind| bucket.has(*kind)) {
        work.draft.delete(names::setting(kind, &bucket.name));
    }
}
