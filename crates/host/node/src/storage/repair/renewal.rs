//! Renewal: at its start, a member discards a damaged state, and goes on with an empty one.
//!
//! It drops its log too, but keeps its terms and votes. A leaderless state has no leader to
//! copy from, so it moves to the new state, as far as it is readable. The damaged files stay
//! until the member has all its copies again, if the disk has room for both.

use super::Others;
use crate::LeaderlessState;
use crate::metrics::meters::Meters;
use crate::storage::damage::{DamageLog, tells_of_damage};
use crate::storage::data_directory::DataDirectory;
use crate::storage::log_disk::{LogDisk, OnCompletion};
use crate::storage::lsm_engine::{EngineLimits, LsmEngine};
use std::ops::Bound;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use store::{Engine, EngineError, WriteBatch};

/// How long a member waits for the others to spare it, if it cannot start with its state …
const TIMEOUT: Duration = Duration::from_secs(60);
/// … and if it can.
const SHORT_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause between two rounds of questions.
const PAUSE: Duration = Duration::from_millis(200);

/// Bytes of the leaderless state that move as one batch.
const MOVED_AT_ONCE: usize = 1 << 20;

/// What the engine says of a full disk.
const NO_ROOM: &str = "no space left on the disk";

/// The start of a member, as far as damage concerns it.
pub(crate) struct Renewal<'a> {
    pub(crate) directory: &'a DataDirectory,
    pub(crate) others: &'a Others,
    pub(crate) damage: &'a Arc<DamageLog>,
    pub(crate) leaderless: Option<&'a Arc<dyn LeaderlessState>>,
    pub(crate) limits: EngineLimits,
}

impl Renewal<'_> {
    /// Calls `open`, which opens the state. Before that, or after it has failed, discards a state
    /// that is damaged.
    ///
    /// # Errors
    /// One sentence: `open` has failed, and a new state would not help or cannot be had.
    pub(crate) fn open<T>(&self, open: impl Fn() -> Result<T, String>) -> Result<T, String> {
        self.prepare_new_state()?;
        if let Some((kind, sentence)) = self.directory.take_damage_mark() {
            match self.objection(SHORT_TIMEOUT)? {
                None => {
                    self.damage.count(kind);
                    self.discard(&sentence)?;
                }
                Some(why) => {
                    tracing::warn!("this node keeps its corrupt state for now: {why}");
                    self.damage.wants_scrub.store(true, Ordering::Release);
                }
            }
        }
        let opened = match open() {
            Err(sentence) if tells_of_damage(&sentence) => {
                if let Some(why) = self.objection(TIMEOUT)? {
                    return Err(format!(
                        "{sentence}; this node cannot get a new replica, since {why}: start the \
                         other nodes, or restore a backup"
                    ));
                }
                self.discard(&sentence)?;
                open()
            }
            opened => opened,
        };
        let is_copying = self.directory.is_copying();
        self.damage.is_copying.store(is_copying, Ordering::Release);
        self.damage.is_behind.store(is_copying, Ordering::Release);
        opened
    }

    /// Asks the other members until they can spare this one. Returns why not, if they cannot.
    fn objection(&self, timeout: Duration) -> Result<Option<String>, String> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| format!("cannot start a runtime: {error}"))?;
        let (members, begun) = (self.directory.known_members(), Instant::now());
        let is_alone = members.iter().all(|member| member.id == self.others.own);
        loop {
            let objection = runtime.block_on(self.others.reports(members.clone())).objection();
            if objection.is_none() || is_alone || begun.elapsed() >= timeout {
                runtime.shutdown_background();
                return Ok(objection);
            }
            std::thread::sleep(PAUSE);
        }
    }

    fn discard(&self, sentence: &str) -> Result<(), String> {
        tracing::warn!(
            "this node discards its state, copies it from the others, and does not vote until \
             then: {sentence}"
        );
        self.directory.set_state_aside()?;
        self.damage.forget();
        self.prepare_new_state()
    }

    /// Does what is left to do once the state is set aside.
    fn prepare_new_state(&self) -> Result<(), String> {
        let damaged = self.directory.damaged_state();
        if !damaged.exists() || self.directory.state().exists() {
            return Ok(());
        }
        let (meters, ignored): (Arc<Meters>, OnCompletion) = (Arc::default(), Arc::new(|_| {}));
        let log = LogDisk::open(&self.directory.log(), crate::SyncForm::Real, &meters, &ignored);
        let mut log = log.map_err(|error| wal::WalError::Disk(error).to_string())?;
        replica::discard_whole_log(&wal::WalConfig::default(), &mut log)?;
        drop(log);
        match self.move_leaderless(&damaged, &self.directory.begin_new_state()?) {
            Ok(()) => {}
            Err(error) if tells_of_damage(&error.0) => {
                self.salvage(&damaged)?;
                let empty = LsmEngine::open(&self.directory.begin_new_state()?, self.limits);
                empty.map_err(|error| error.to_string())?;
            }
            // The others have that state too, but for what the log of changes tells.
            Err(error) if error.0.contains(NO_ROOM) => {
                let new = self.directory.begin_new_state()?;
                self.salvage(&damaged)?;
                self.directory.empty_damaged_state()?;
                LsmEngine::open(&new, self.limits).map_err(|error| error.to_string())?;
            }
            Err(error) => return Err(error.to_string()),
        }
        self.directory.use_new_state()?;
        // The new copy needs as much room as the old one, and merges as much again.
        let free = rustix::fs::statvfs(&damaged).map(|disk| disk.f_bavail * disk.f_frsize);
        if free.unwrap_or(0) < 2 * (bytes_in(&damaged) + self.limits.reserve_bytes) {
            self.directory.empty_damaged_state()?;
        }
        Ok(())
    }

    fn salvage(&self, damaged: &Path) -> Result<(), String> {
        let Some(state) = self.leaderless else { return Ok(()) };
        state.salvage(damaged, &self.directory.journals(state.place(), self.damage))
    }

    /// Copies all records of the leaderless state.
    fn move_leaderless(&self, from: &Path, to: &Path) -> Result<(), EngineError> {
        let (old, new) = (LsmEngine::open(from, self.limits)?, LsmEngine::open(to, self.limits)?);
        let Some(group) = self.leaderless.map(|state| state.place().group) else {
            return new.flush();
        };
        let [first, end] = [group.0, group.0 + 1].map(u32::to_be_bytes);
        let (snapshot, mut batch, mut bytes) = (old.snapshot(), WriteBatch::default(), 0);
        for pair in snapshot.scan(Bound::Included(&first), Bound::Excluded(&end)) {
            let (key, value) = pair?;
            bytes += key.len() + value.len();
            batch.put(key, value);
            if bytes >= MOVED_AT_ONCE {
                new.write(std::mem::take(&mut batch))?;
                if !new.can_flush(0) {
                    return Err(EngineError(NO_ROOM.to_owned()));
                }
                bytes = 0;
            }
        }
        new.write(batch)?;
        new.flush()
    }
}

fn bytes_in(directory: &Path) -> u64 {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let bytes = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => bytes_in(&entry.path()),
        found => found.map_or(0, |found| found.len()),
    };
    entries.map(bytes).sum()
}
