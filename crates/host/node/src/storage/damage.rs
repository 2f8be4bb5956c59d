//! Damage: stored bytes that are not as they were written, and what this node knows of them.
//!
//! Whatever reads a file reports here, so each damaged place is logged and counted once, whichever
//! protocol met it. Invariant: a place stays listed until it is repaired or no longer needed.
//!
//! Not here: looking for damage (`scrub`), and repairing it (`repair`).

use crate::metrics::log_throttle::LogThrottle;
use crate::metrics::meters::Counter;
use crate::metrics::metric_family::{MetricFamily, MetricKind};
use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;
use store::EngineError;
use tokio::sync::Notify;

/// Every error that damage has caused contains these words, in whatever type it travels.
const MARK: &str = "damaged data: ";

/// Most places that are listed. Further ones are reported when a read meets them again.
pub(crate) const PLACES_MAX: usize = 1024;

/// The kinds of stored files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileKind {
    Log,
    Table,
    /// The engine's list of its tables.
    Manifest,
    /// A file with record batches of topics.
    Values,
    /// The journal of available databases.
    Journal,
}

impl FileKind {
    const ALL: [FileKind; 5] =
        [FileKind::Log, FileKind::Table, FileKind::Manifest, FileKind::Values, FileKind::Journal];

    pub(crate) fn label(self) -> &'static str {
        match self {
            FileKind::Log => "log",
            FileKind::Table => "table",
            FileKind::Manifest => "manifest",
            FileKind::Values => "values",
            FileKind::Journal => "journal",
        }
    }

    pub(crate) fn labelled(label: &str) -> Option<FileKind> {
        FileKind::ALL.into_iter().find(|kind| kind.label() == label)
    }
}

/// One damaged place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Damage {
    pub(crate) kind: FileKind,
    pub(crate) file: PathBuf,
    /// The first byte that cannot be trusted.
    pub(crate) offset: u64,
    /// What is wrong there.
    pub(crate) detail: String,
}

impl Damage {
    /// The error for a read that needed these bytes.
    pub(crate) fn error(&self) -> EngineError {
        damage_error(self)
    }
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is corrupt at byte {}: {}", self.file.display(), self.offset, self.detail)
    }
}

/// An error that [`tells_of_damage`] recognizes.
pub(crate) fn damage_error(what: impl fmt::Display) -> EngineError {
    EngineError(format!("{MARK}{what}"))
}

/// Whether damage in the state has caused the error with this text.
#[must_use]
pub fn tells_of_damage(sentence: &str) -> bool {
    sentence.contains(MARK)
}

/// The text of an error that damage has not caused after all.
pub(crate) fn without_damage(sentence: &str) -> String {
    sentence.replace(MARK, "")
}

/// What a node knows of damage in its files. All its threads share it.
#[derive(Debug, Default)]
pub(crate) struct DamageLog {
    places: Mutex<Places>,
    found: [Counter; FileKind::ALL.len()],
    /// Reads of the state that gave an error.
    pub(crate) failed_reads: Counter,
    repaired: Counter,
    throttle: LogThrottle,
    /// Notified when there is more to repair.
    pub(crate) changes: Notify,
    /// Whether damage has outlasted the attempts to repair it.
    pub(crate) is_lasting: AtomicBool,
    /// Whether a committed entry needs damaged data, so that another start would stall too.
    pub(crate) is_stalled_for_good: AtomicBool,
    /// Whether changes of users and rights no longer reach this member, while others make them.
    pub(crate) has_old_rights: AtomicBool,
    /// Whether all files are to be read now, and quickly.
    pub(crate) wants_scrub: AtomicBool,
    /// Whether the log machine is to read its entries.
    pub(crate) wants_log_scrub: AtomicBool,
    /// When the last scrub ended, in seconds since the epoch.
    pub(crate) scrubbed_at: AtomicU64,
    /// Whether the state was discarded, and some group is not copied again yet.
    pub(crate) is_copying: AtomicBool,
    /// Whether keys, users or members are not copied again yet. Clients are turned away then.
    pub(crate) is_behind: AtomicBool,
}

#[derive(Debug, Default)]
struct Places {
    open: BTreeMap<(PathBuf, u64), Damage>,
    /// The file that was logged last.
    logged: PathBuf,
    stall: Option<Stall>,
}

/// A thread of the node has stopped, because it cannot go on without damaged data.
#[derive(Clone, Debug)]
pub(crate) struct Stall {
    pub(crate) sentence: String,
    pub(crate) since: Instant,
}

impl DamageLog {
    /// Lists a damaged place. Logs and counts it if it is new.
    pub(crate) fn report(&self, damage: &Damage) {
        let mut places = self.lock();
        let place = (damage.file.clone(), damage.offset);
        if places.open.contains_key(&place) {
            return;
        }
        // Places in one file may be many. They must not keep other files out.
        let is_first = !places.open.keys().any(|(file, _)| *file == damage.file);
        if places.open.len() < PLACES_MAX || is_first && places.open.len() < 2 * PLACES_MAX {
            places.open.insert(place, damage.clone());
        }
        let is_other = std::mem::replace(&mut places.logged, damage.file.clone()) != damage.file;
        drop(places);
        self.count(damage.kind);
        if self.throttle.may_log() || is_other {
            tracing::error!("{MARK}{damage}");
        }
        self.changes.notify_one();
    }

    /// Counts damage that needs no listing, since the start of the node deals with it.
    pub(crate) fn count(&self, kind: FileKind) {
        self.found[kind as usize].increment();
    }

    /// A listed place is sound again, or nothing needs it any more.
    pub(crate) fn resolve(&self, file: &Path, offset: u64) {
        if self.lock().open.remove(&(file.to_owned(), offset)).is_some() {
            self.count_repair();
        }
    }

    /// Empties the list, since the whole state was discarded.
    pub(crate) fn forget(&self) {
        self.lock().open.clear();
    }

    pub(crate) fn count_repair(&self) {
        self.repaired.increment();
    }

    pub(crate) fn repairs(&self) -> u64 {
        self.repaired.get()
    }

    /// Places that were found since the process started.
    pub(crate) fn findings(&self) -> u64 {
        self.found.iter().map(Counter::get).sum()
    }

    /// The places that are not repaired.
    pub(crate) fn open(&self) -> Vec<Damage> {
        self.lock().open.values().cloned().collect()
    }

    /// The first place of this kind that is not repaired.
    pub(crate) fn first(&self, kind: FileKind) -> Option<Damage> {
        self.lock().open.values().find(|damage| damage.kind == kind).cloned()
    }

    /// Notes that a thread has stopped because of damage. The other threads go on.
    pub(crate) fn note_stall(&self, sentence: String) {
        self.lock().stall.get_or_insert(Stall { sentence, since: Instant::now() });
        self.changes.notify_one();
    }

    pub(crate) fn stall(&self) -> Option<Stall> {
        self.lock().stall.clone()
    }

    /// Whether other members can copy the state of this one, as far as it knows.
    pub(crate) fn is_state_sound(&self) -> bool {
        let kinds = [FileKind::Table, FileKind::Values];
        kinds.into_iter().all(|kind| self.first(kind).is_none()) && self.stall().is_none()
    }

    /// Appends the metrics as Prometheus text.
    pub(crate) fn render(&self, text: &mut String) {
        let name = "quorate_damage_found_total";
        let help = "Corrupt locations that were found in stored files.";
        let mut counter = MetricFamily::counter(text, name, help);
        for (kind, found) in FileKind::ALL.iter().zip(&self.found) {
            counter.sample(&[("kind", kind.label())], found.get());
        }
        let places = self.lock();
        let is_copying = self.is_copying.load(Ordering::Acquire);
        let open = places.open.len().max(usize::from(places.stall.is_some() || is_copying));
        let scrubbed_at = self.scrubbed_at.load(Ordering::Relaxed);
        for (name, help, value) in [
            ("quorate_damage_repaired_total", "Repairs of corruption.", self.repaired.get()),
            ("quorate_damage_unrepaired", "Corrupt locations that are not repaired.", open as u64),
            (
                "quorate_failed_reads_total",
                "Reads that corruption made fail.",
                self.failed_reads.get(),
            ),
            ("quorate_scrub_timestamp_seconds", "End of the last scrub.", scrubbed_at),
        ] {
            let kind =
                if name.ends_with("_total") { MetricKind::Counter } else { MetricKind::Gauge };
            MetricFamily::new(text, kind, name, help).sample(&[], value);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Places> {
        self.places.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(kind: FileKind, file: &str, offset: u64) -> Damage {
        Damage { kind, file: file.into(), offset, detail: "wrong".to_owned() }
    }

    #[test]
    fn a_place_counts_once_and_is_listed_until_it_is_repaired() {
        let (log, damage) = (DamageLog::default(), at(FileKind::Values, "7", 10));
        log.report(&damage);
        log.report(&damage);
        assert_eq!((log.findings(), log.is_state_sound()), (1, false));
        assert!(tells_of_damage(&damage.error().to_string()));
        log.resolve(&damage.file, damage.offset);
        assert_eq!((log.repairs(), log.is_state_sound()), (1, true));
    }

    #[test]
    fn many_places_in_one_file_do_not_hide_another_file() {
        let log = DamageLog::default();
        (0..=PLACES_MAX as u64).for_each(|offset| log.report(&at(FileKind::Values, "7", offset)));
        assert_eq!(log.open().len(), PLACES_MAX);
        log.report(&at(FileKind::Table, "8", 0));
        assert!(log.first(FileKind::Table).is_some());
    }
}
