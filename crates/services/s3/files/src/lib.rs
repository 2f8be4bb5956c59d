//! The master of a distributed file system: the names of files, and S3's rules for them.
//!
//! All names lie in one group, as at GFS's master (Ghemawat et al., 2003); the bytes lie in groups
//! of `s3_chunks`. The group's leader decides each request before it is logged (`structures`), so
//! these rules can be corrected in any release.
//!
//! A write first *opens* a [`Content`], which allots its chunks. Once all blocks are stored, one
//! decision *commits* it: it tests the condition and points the name at the content. A copy is one
//! more reference to the same content. A content without references is *garbage*, and its chunks
//! are dropped after a delay.
//!
//! Not here: sending and reading blocks (`s3_file_tasks`), and S3's wire format (`s3`).
#![forbid(unsafe_code)]

mod buckets;
pub mod checksum;
mod conditions;
mod contents;
mod cors;
mod decider;
pub mod exchange;
mod garbage;
mod lifecycle;
pub mod limits;
pub mod listing;
mod names;
mod objects;
mod public_access;
mod reader;
mod records;
mod refusal;
mod settings;
#[cfg(test)]
mod tests;
mod uploads;
mod work;

pub use conditions::{ReadCondition, Unmet, WriteCondition};
pub use cors::{Cors, CorsRule};
pub use decider::{CODE, decider, kind_with};
pub use lifecycle::{Expiry, Lifecycle, LifecycleRule};
pub use public_access::{Policy, PublicAccessBlock, PublicRead};
pub use reader::{Census, Reader};
pub use records::{Bucket, Content, File, Header, Id, Part, Shape, Tag, Upload};
pub use refusal::{Code, Failure, Refusal};
pub use settings::{BucketTags, Setting, SettingKind};
pub use uploads::multipart_etag;
