//! Idempotency key of a command: a file in the store that has the id of the command's job.
//!
//! It is named after the job's definition. It is written before the job starts, and removed by a
//! command that has told its user how the job ended. It outlives the job's plan and its workflow.
//! Its first line is the entry; each later phase appends a line, so a crash loses no earlier one.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use mapreduce_jobs::location::is_name;
use serde::{Deserialize, Serialize};

use crate::buckets::Object;
use crate::job_store::create_durably;
use crate::named_file::{at, sync};

const EXTENSION: &str = "ticket";

pub(super) struct Ticket {
    path: PathBuf,
    file: File,
}

/// What a ticket says of its job.
#[derive(Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) job: String,
    /// What tells the job's cluster from others; none if it uses no cluster.
    pub(super) cluster: Option<String>,
    /// Its outputs that are tables or topics. A second job would write their lines again.
    pub(super) appended: Vec<String>,
    #[serde(skip)]
    pub(super) phase: Phase,
}

/// How far a command has come with the start of its job.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Phase {
    #[default]
    Planning,
    /// The start may have arrived, or may still do so.
    Sent,
    Started,
}

impl Phase {
    fn line(self) -> &'static str {
        match self {
            Phase::Planning => "planning",
            Phase::Sent => "sent",
            Phase::Started => "started",
        }
    }
}

impl Ticket {
    /// Waits while the same command holds it elsewhere.
    pub(super) fn lock(store: &Path, digest: &str) -> io::Result<Ticket> {
        let path = directory_for(store)?.join(digest).with_extension(EXTENSION);
        loop {
            let mut options = File::options();
            options.read(true).write(true).create(true).truncate(false);
            let file = options.open(&path).map_err(at(&path))?;
            file.lock().map_err(at(&path))?;
            // The last holder may have removed it.
            if file.metadata()?.nlink() > 0 {
                return Ok(Ticket { path, file });
            }
        }
    }

    /// All tickets of a store.
    pub(super) fn all(store: &Path) -> Vec<PathBuf> {
        let paths = std::fs::read_dir(store).into_iter().flatten().flatten().map(|it| it.path());
        paths.filter(|path| path.extension().is_some_and(|it| it == EXTENSION)).collect()
    }

    pub(super) fn entry_in(path: &Path) -> io::Result<Option<Entry>> {
        let text = match std::fs::read_to_string(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            text => text.map_err(at(path))?,
        };
        let has = |phase: &Phase| text.lines().any(|line| line == phase.line());
        let phase = [Phase::Started, Phase::Sent].into_iter().find(has).unwrap_or_default();
        let entry = text.lines().next().and_then(|line| serde_json::from_str::<Entry>(line).ok());
        let entry = entry.filter(|entry| is_name(&entry.job) && !entry.job.starts_with('.'));
        Ok(entry.map(|entry| Entry { phase, ..entry }))
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn entry(&self) -> io::Result<Option<Entry>> {
        Ticket::entry_in(&self.path)
    }

    pub(super) fn begin(&mut self, entry: &Entry) -> io::Result<()> {
        self.file.set_len(0).map_err(at(&self.path))?;
        self.append(&serde_json::to_string(entry)?)?;
        sync(self.path.parent().unwrap_or(&self.path))
    }

    pub(super) fn reach(&mut self, phase: Phase) -> io::Result<()> {
        self.append(&format!("\n{}", phase.line()))
    }

    fn append(&mut self, text: &str) -> io::Result<()> {
        let written = self.file.write_all_at(text.as_bytes(), self.file.metadata()?.len());
        written.and_then(|()| self.file.sync_all()).map_err(at(&self.path))
    }

    pub(super) fn unlock(self) -> io::Result<Ticket> {
        self.file.unlock().map_err(at(&self.path)).map(|()| self)
    }

    /// Removes it, unless it is that of a later job by now.
    pub(super) fn discard(self, job: &str) -> io::Result<()> {
        self.file.lock().map_err(at(&self.path))?;
        if self.entry()?.is_none_or(|entry| entry.job != job) {
            return Ok(());
        }
        std::fs::remove_file(&self.path).map_err(at(&self.path))
    }
}

/// A bucket has no locks, so the tickets of such a store lie in the user's directory for state.
fn directory_for(store: &Path) -> io::Result<PathBuf> {
    let Some(prefix) = Object::of(store) else { return Ok(store.to_owned()) };
    let home = || std::env::home_dir().map(|home| home.join(".local/state"));
    let state = std::env::var_os("XDG_STATE_HOME").map(PathBuf::from).or_else(home);
    let state = state.ok_or_else(|| io::Error::other("set HOME or XDG_STATE_HOME"))?;
    let directory =
        state.join("quorate/jobs").join(&crate::digest(prefix.to_string().as_bytes())[..16]);
    create_durably(&directory).map(|()| directory)
}
