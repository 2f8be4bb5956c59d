//! Data Page: a bounded part of what users have stored, as the console's page Data shows it.
//!
//! A page ends after so many rows, bytes or milliseconds, and says how much it has read and where
//! the next one begins. Values are cut. Not here: reading them (the faces).

use crate::{Access, NodeHandle, ReportError};
use keyspace::command::PermissionKind;
use serde_json::{Value, json};
use std::fmt::Display;
use std::time::{Duration, Instant};
use store::Caller;
use tokio::sync::Semaphore;

/// Rows of one page.
pub const PAGE_ROWS: usize = 100;
/// A page ends once its JSON text has so many bytes, or once it has taken so long.
const PAGE_BYTES: usize = 1 << 20;
const PAGE_TIME: Duration = Duration::from_millis(200);
/// What is shown of a value.
pub const EXCERPT_BYTES: usize = 4 << 10;
/// Reads of this process that run, or are queued for a thread.
const READS_MAX: usize = 16;

/// The rows of a page so far.
#[derive(Debug)]
pub struct DataPage {
    rows: Vec<Value>,
    bytes: usize,
    read: u64,
    begun: Instant,
}

impl DataPage {
    #[must_use]
    pub fn begin() -> DataPage {
        DataPage { rows: Vec::new(), bytes: 0, read: 0, begun: Instant::now() }
    }

    /// Whether the page has to end. It never does before it has read something.
    #[must_use]
    pub fn is_full(&self) -> bool {
        let is_late = self.read > 0 && self.begun.elapsed() >= PAGE_TIME;
        self.room() == 0 || self.bytes >= PAGE_BYTES || is_late
    }

    /// Rows that still fit.
    #[must_use]
    pub fn room(&self) -> usize {
        PAGE_ROWS.saturating_sub(self.rows.len())
    }

    /// Counts entries that were read and are not shown.
    pub fn pass(&mut self, entries: u64) {
        self.read += entries;
    }

    pub fn push(&mut self, row: Value) {
        self.read += 1;
        self.bytes += row.to_string().len();
        self.rows.push(row);
    }

    /// `{"rows", "read", "next"}`. `next` is the parameter `from` of the next page, if any.
    #[must_use]
    pub fn end(self, next: Option<String>) -> Value {
        let mut page = json!({ "read": self.read, "next": next });
        page["rows"] = self.rows.into();
        page
    }
}

/// The beginning of a value: `{"text", "shown", "bytes", "is_binary"}`. In a binary value, bytes
/// other than printable ASCII are written as `\xNN`.
#[must_use]
pub fn excerpt(value: &[u8]) -> Value {
    excerpt_of(&value[..value.len().min(EXCERPT_BYTES)], value.len())
}

/// As [`excerpt`], for the `beginning` of a value with so many `bytes`.
#[must_use]
pub fn excerpt_of(beginning: &[u8], bytes: usize) -> Value {
    let whole_characters = match std::str::from_utf8(beginning) {
        Err(error) if error.error_len().is_none() && beginning.len() < bytes => error.valid_up_to(),
        _ => beginning.len(),
    };
    let is_unprintable =
        |letter: char| letter.is_control() && !matches!(letter, '\n' | '\r' | '\t');
    match std::str::from_utf8(&beginning[..whole_characters]) {
        Ok(text) if !text.contains(is_unprintable) => {
            json!({ "text": text, "shown": text.len(), "bytes": bytes, "is_binary": false })
        }
        _ => {
            let text = beginning.escape_ascii().to_string();
            json!({ "text": text, "shown": beginning.len(), "bytes": bytes, "is_binary": true })
        }
    }
}

/// The first rows, as far as their JSON text has at most `bytes`; and whether some are left out.
pub fn first_rows(rows: impl IntoIterator<Item = Value>, bytes: usize) -> (Vec<Value>, bool) {
    let (mut first, mut used) = (Vec::new(), 0);
    for row in rows {
        used += row.to_string().len();
        if used > bytes {
            return (first, true);
        }
        first.push(row);
    }
    (first, false)
}

/// Whether a value contains what a viewer searches for.
#[must_use]
pub fn contains(value: &[u8], wanted: &str) -> bool {
    String::from_utf8_lossy(value).contains(wanted)
}

/// A key as a parameter.
#[must_use]
pub fn to_hex(key: &[u8]) -> String {
    data_encoding::HEXLOWER.encode(key)
}

/// Reads what [`to_hex`] has written.
///
/// # Errors
/// It is something else.
pub fn from_hex(text: &str) -> Result<Vec<u8>, ReportError> {
    let bytes = data_encoding::HEXLOWER_PERMISSIVE.decode(text.as_bytes());
    bytes.map_err(|_| ReportError::Invalid(format!("{text:?} is no key in hexadecimal digits")))
}

/// Checks the right to read `topic:NAME` or `database:NAME`. Call it first, so that the answer does
/// not tell what exists.
///
/// # Errors
/// The caller lacks it.
pub fn check_read(
    node: &NodeHandle,
    caller: Option<&Caller>,
    resource: &str,
) -> Result<(), ReportError> {
    let allowed = node.may_use(caller, resource, PermissionKind::Read);
    allowed.map_err(|_| ReportError::Denied(format!("this needs the right to read {resource}")))
}

/// Reads on a thread that answers no other question. A read that has begun keeps its permit until
/// it ends, even if the viewer has gone; one that still waits for a permit is dropped.
///
/// # Errors
/// Those of the read.
pub async fn read_apart<T: Send + 'static>(
    read: impl FnOnce() -> Result<T, ReportError> + Send + 'static,
) -> Result<T, ReportError> {
    static PERMITS: Semaphore = Semaphore::const_new(READS_MAX);
    let permit = PERMITS.acquire().await.map_err(unavailable)?;
    let reading = tokio::task::spawn_blocking(move || {
        let _held = permit;
        read()
    });
    reading.await.map_err(unavailable)?
}

/// A read has failed, and may succeed later.
pub fn unavailable(why: impl Display) -> ReportError {
    ReportError::Unavailable(why.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_cut_between_characters() {
        let shown = excerpt(format!("a{}", "é".repeat(6 << 20)).as_bytes());
        assert_eq!((&shown["shown"], &shown["bytes"]), (&json!(4095), &json!((12 << 20) + 1)));
        assert_eq!(shown["is_binary"], false);
        for (value, text) in [(&b"a\xc3"[..], r"a\xc3"), (b"\x1b[2J", r"\x1b[2J")] {
            let shown = excerpt(value);
            assert_eq!((&shown["text"], &shown["is_binary"]), (&json!(text), &json!(true)));
        }
    }

    #[test]
    fn a_page_ends_by_rows_by_bytes_and_by_time() {
        let late = Instant::now().checked_sub(PAGE_TIME).expect("the machine has run for a while");
        let early = Instant::now() + Duration::from_secs(3600);
        let rows = |begun, row: Value| {
            let mut page = DataPage { begun, ..DataPage::begin() };
            while !page.is_full() {
                page.push(row.clone());
            }
            page.rows.len()
        };
        assert_eq!(rows(early, json!(1)), PAGE_ROWS);
        assert_eq!(rows(early, json!("x".repeat(PAGE_BYTES / 4))), 4);
        assert_eq!(rows(late, json!(1)), 1);
        assert_eq!(first_rows([json!(10), json!(20), json!(3)], 3), (vec![json!(10)], true));
    }

    #[test]
    fn abandoned_reads_do_not_pile_up() {
        let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
        let _entered = runtime.enter();
        let gate = std::sync::Arc::new(std::sync::RwLock::new(()));
        let closed = gate.write().expect("no thread died");
        for _ in 0..4 * READS_MAX {
            let gate = std::sync::Arc::clone(&gate);
            let reading = std::pin::pin!(read_apart(move || Ok(gate.read().is_ok())));
            let mut context = std::task::Context::from_waker(std::task::Waker::noop());
            assert!(reading.poll(&mut context).is_pending());
        }
        let kept = std::sync::Arc::strong_count(&gate) - 1;
        drop(closed);
        assert!(kept <= READS_MAX, "{kept} reads are kept");
        assert_eq!(runtime.block_on(read_apart(|| Ok(7))), Ok(7));
    }

    #[test]
    fn only_whole_hexadecimal_bytes_are_a_key() {
        assert_eq!(from_hex(&to_hex(b"\0a\xff")), Ok(b"\0a\xff".to_vec()));
        for wrong in ["0", "+1", "zz", "é"] {
            assert!(from_hex(wrong).is_err(), "{wrong}");
        }
    }
}
