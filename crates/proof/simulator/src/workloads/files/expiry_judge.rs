//! Judges lifecycle rules: a file disappears only when a rule has made it due, and all that is due
//! disappears once faults end.
//!
//! Each name has one client, so the judge knows its file until an outcome is unknown. It reads the
//! rules of `expiring_files` by itself, without the code that ships.

use super::LIMITS;
use super::file_contents::Stored;
use crate::cluster::witness::{Violation, violation};
use std::collections::BTreeMap;
use std::sync::Arc;
use store::Engine;

const ONLY_DUE: &str = "a file expires only when it is due";
const ALL_DUE: &str = "files that are due expire";

/// Files here expire at once if they have a tag.
pub(super) const TAGGED: &str = "tagged/";
/// Files and uploads here expire after [`DAYS`].
pub(super) const AGED: &str = "aged/";
pub(super) const DAYS: u32 = 2;

/// The file that a name has, unless it has expired.
#[derive(Clone, Debug)]
pub(super) struct Written {
    pub(super) etag: String,
    pub(super) date_ms: u64,
    pub(super) is_tagged: bool,
}

#[derive(Default)]
pub(super) struct ExpiryJudge {
    /// Then the ages of files cannot be judged.
    pub(super) clocks_step: bool,
    files: BTreeMap<String, Written>,
}

impl ExpiryJudge {
    /// A change of the name begins. Returns its file, which is unknown until [`Self::set`].
    pub(super) fn take(&mut self, name: &str) -> Option<Written> {
        self.files.remove(name)
    }

    pub(super) fn set(&mut self, name: &str, file: Written) {
        self.files.insert(name.to_owned(), file);
    }

    /// A client has found this ETag, or no file, by this date.
    pub(super) fn check_found(
        &self,
        name: &str,
        written: &Written,
        etag: Option<&str>,
        date_ms: u64,
    ) -> Result<(), Violation> {
        let day_ms = LIMITS.day.as_millis() as u64;
        let last_midnight = date_ms - date_ms % day_ms;
        let is_old = written.date_ms + u64::from(DAYS) * day_ms <= last_midnight;
        let is_due = name.starts_with(TAGGED) && written.is_tagged
            || name.starts_with(AGED) && (is_old || self.clocks_step);
        if etag.map_or(is_due, |etag| etag == written.etag) {
            return Ok(());
        }
        violation(ONLY_DUE, format!("at {date_ms}, {name} has {etag:?} in place of {written:?}"))
    }

    /// Whether a member's final state has the files that never become due.
    pub(super) fn check_kept(&self, engine: &Arc<dyn Engine>) -> Result<(), Violation> {
        let stored = Stored::open(engine).map(|stored| stored.files()).unwrap_or_default();
        self.files.iter().try_for_each(|(name, written)| {
            self.check_found(name, written, stored.get(name).map(|file| &*file.etag), u64::MAX)
        })
    }

    /// Whether all files are gone that become due.
    pub(super) fn check_expired(&self, engine: &Arc<dyn Engine>) -> Result<(), Violation> {
        let stored = Stored::open(engine).map(|stored| stored.files()).unwrap_or_default();
        let left = stored.into_iter().find(|(name, file)| {
            name.starts_with(TAGGED) && !file.tags.is_empty()
                || name.starts_with(AGED) && !self.clocks_step
        });
        left.map_or(Ok(()), |(name, _)| violation(ALL_DUE, format!("{name} stays")))
    }
}
