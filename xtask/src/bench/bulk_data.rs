//! Rows, objects and records in bulk, and the stock clients that send them.

use std::fmt::Write as _;
use std::path::PathBuf;
use std::process::Command;

use super::postgres::{PROGRAMS, query};
use super::turns::{Options, fresh_directory};
use crate::suites::shell::{ensure_installed, output};

const ROWS: u32 = 400_000;
const OBJECTS: u32 = 32;
const OBJECT_BYTES: u32 = 8 << 20;
const RECORD_BYTES: u32 = 1 << 10;
/// `--quick` has so many times less data.
const QUICK_PART: u32 = 32;
const COLUMNS: &str = "id bigint primary key, customer int, cents int, state text, note text";

/// Id and secret of the access key.
pub(super) const ACCESS_KEY: [&str; 2] = ["benchmark", "benchmark-secret"];

/// Files for the clients. They are removed when this is dropped.
pub(super) struct BulkData {
    directory: PathBuf,
    pub(super) rows: u32,
    objects: u32,
}

impl BulkData {
    pub(super) fn write(options: &Options) -> Result<BulkData, String> {
        ensure_installed(&format!("{PROGRAMS}/psql"), "postgresql-client-15")?;
        ensure_installed("curl", "curl")?;
        ensure_installed("kcat", "kcat")?;
        let part = if options.is_quick { QUICK_PART } else { 1 };
        let directory = fresh_directory("bulk-data")?;
        let data = BulkData { directory, rows: ROWS / part, objects: OBJECTS / part };
        let mut rows = String::new();
        for id in 0..data.rows {
            let (mixed, state) = (id.wrapping_mul(2_654_435_761), id % 5);
            let (customer, cents) = (mixed % 50_000, mixed % 9_973);
            writeln!(
                rows,
                "{id}\t{customer}\t{cents}\tstate {state}\tparcel {mixed:x} for {customer}"
            )
            .expect("a string takes any text");
        }
        std::fs::write(data.directory.join("rows"), rows).map_err(|error| error.to_string())?;
        // Random bytes, so that no server gains by compression.
        let random = format!(
            "head -c {OBJECT_BYTES} /dev/urandom > object && \
             base64 -w {RECORD_BYTES} /dev/urandom | head -n {} > records",
            data.objects * OBJECT_BYTES / RECORD_BYTES
        );
        output(Command::new("sh").args(["-c", &random]).current_dir(&data.directory))?;
        Ok(data)
    }

    /// Of the objects, and also of the records.
    pub(super) fn megabytes(&self) -> f64 {
        f64::from(self.objects * OBJECT_BYTES) / 1e6
    }

    /// Creates a table with the rows.
    pub(super) fn copy(&self, port: &str, table: &str) -> Result<(), String> {
        query(port, &format!("create table {table} ({COLUMNS})"))?;
        let file = self.directory.join("rows").display().to_string().replace('\'', "''");
        query(port, &format!("\\copy {table} from '{file}'")).map(drop)
    }

    pub(super) fn upload(&self, port: &str, bucket: &str) -> Result<(), String> {
        let mut curl = signed(port, &format!("{bucket}/[1-{}]", self.objects));
        output(curl.arg("--upload-file").arg(self.directory.join("object"))).map(drop)
    }

    pub(super) fn produce(&self, port: &str, topic: &str) -> Result<(), String> {
        let mut kcat = Command::new("kcat");
        kcat.args(["-P", "-b", &format!("127.0.0.1:{port}"), "-t", topic, "-X", "acks=all", "-l"]);
        output(kcat.arg(self.directory.join("records"))).map(drop)
    }
}

impl Drop for BulkData {
    fn drop(&mut self) {
        drop(std::fs::remove_dir_all(&self.directory));
    }
}

pub(super) fn create_bucket(port: &str, bucket: &str) -> Result<(), String> {
    output(signed(port, bucket).args(["--request", "PUT"])).map(drop)
}

/// curl expands a range in the path to one request each.
fn signed(port: &str, path: &str) -> Command {
    let mut curl = Command::new("curl");
    curl.args(["--silent", "--show-error", "--fail", "--fail-early", "--noproxy", "*"]);
    curl.args(["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", &ACCESS_KEY.join(":")]);
    curl.args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]);
    curl.arg(format!("http://127.0.0.1:{port}/{path}"));
    curl
}
