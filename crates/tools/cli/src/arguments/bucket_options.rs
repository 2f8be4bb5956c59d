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

/// Commands for buckets. S3's clients create and delete them.
#[derive(Debug, Subcommand)]
pub enum BucketTask {
    /// Limit the bytes of a bucket's files and unfinished uploads.
    Quota {
        /// The bucket.
        bucket: String,
        /// Such as 500MiB, 20GiB or 1TB, or none.
        #[arg(value_parser = parse_quota)]
        bytes: Quota,
    },
    /// Read every file of a bucket, and name those that are damaged.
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
    /// Create a key with the rights of a user, and print its id and, only now, its secret.
    Add {
        /// The user.
        name: String,
    },
    /// Show the ids of the keys and their users.
    List,
    /// Delete a key.
    Remove {
        /// The id of the key.
        id: String,
    },
}

fn parse_quota(text: &str) -> Result<Quota, String> {
    if text == "none" {
        return Ok(Quota(None));
    }
    let (number, unit) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    let place = |units: [&'static str; 5]| (0..).zip(units).find(|(_, one)| *one == unit.trim());
    let binary = place(["", "KiB", "MiB", "GiB", "TiB"]).map(|(power, _)| 1024_u64.pow(power));
    let decimal = place(["B", "kB", "MB", "GB", "TB"]).map(|(power, _)| 1000_u64.pow(power));
    let factors = number.parse::<u64>().ok().zip(binary.or(decimal));
    let bytes = factors.and_then(|(number, unit)| number.checked_mul(unit));
    bytes.map(|bytes| Quota(Some(bytes))).ok_or_else(|| "it should look like 20GiB, or none".into())
}
