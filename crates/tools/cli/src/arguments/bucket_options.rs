//! Options of `buckets` and `access-key`.

use clap::{Args, Subcommand};

use super::Contact;

/// Options of `buckets`.
#[derive(Debug, Args)]
pub struct BucketOptions {
    /// The command [default: list the buckets].
    #[command(subcommand)]
    pub task: Option<BucketTask>,
    #[command(flatten)]
    pub contact: Contact,
}

/// Commands for buckets. S3 clients delete them.
#[derive(Debug, Subcommand)]
pub enum BucketTask {
    /// Create a bucket.
    Create {
        /// The bucket.
        bucket: String,
        /// Succeed, and change nothing, if it exists already.
        #[arg(long)]
        if_not_exists: bool,
    },
    /// Limit the total size of a bucket's objects and incomplete multipart uploads.
    Quota {
        /// The bucket.
        bucket: String,
        /// Such as 500MiB, 20GiB or 1TB, or none.
        #[arg(value_parser = parse_quota)]
        bytes: Quota,
    },
    /// Read every object in a bucket, and list those that are corrupt.
    Check {
        /// The bucket.
        bucket: String,
    },
}

/// Most bytes of a bucket, if there is a limit.
#[derive(Clone, Copy, Debug)]
pub struct Quota(pub Option<u64>);

/// Options of `access-key`.
#[derive(Debug, Args)]
pub struct AccessKeyOptions {
    /// The command.
    #[command(subcommand)]
    pub task: AccessKeyTask,
    #[command(flatten)]
    pub contact: Contact,
}

/// Commands for access keys.
#[derive(Debug, Subcommand)]
pub enum AccessKeyTask {
    /// Create an access key with a user's permissions, and print its id and secret. The secret is
    /// shown only once.
    Add {
        /// The user.
        name: String,
    },
    /// Add an access key that clients already use with S3 or MinIO. Its secret is read from the
    /// terminal or from standard input.
    Import {
        /// The user whose permissions the key gets.
        name: String,
        /// The access key id.
        id: String,
    },
    /// List the access key ids and their users.
    List,
    /// Delete an access key.
    Remove {
        /// The access key id.
        id: String,
    },
}

fn parse_quota(text: &str) -> Result<Quota, String> {
    if text == "none" {
        return Ok(Quota(None));
    }
    let bytes = parse_size(text);
    bytes.map(|bytes| Quota(Some(bytes))).ok_or_else(|| "it should look like 20GiB, or none".into())
}

/// The bytes in a whole number with a binary or decimal unit.
pub(super) fn parse_size(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    let place = |units: [&'static str; 5]| (0..).zip(units).find(|(_, one)| *one == unit.trim());
    let binary = place(["", "KiB", "MiB", "GiB", "TiB"]).map(|(power, _)| 1024_u64.pow(power));
    let decimal = place(["B", "kB", "MB", "GB", "TB"]).map(|(power, _)| 1000_u64.pow(power));
    let factors = number.parse::<u64>().ok().zip(binary.or(decimal));
    factors.and_then(|(number, unit)| number.checked_mul(unit))
}
