//! Salvage: keeps the changes that lie behind damage, until the keeper has merged them again.
//!
//! After damage in the journal, the member goes on from the last batch before it, as from an older
//! disk. After damage in its tables, it begins without keys and copies them like a new member. In
//! both cases the others bring what they have, and the salvaged entries add what only this member
//! had (`merging::salvage`).
//!
//! ```text
//! available/salvaged/  a journal of the entries that wait
//! available/copying    empty; the keys were lost, so even a founder has to copy them
//! ```
//! Invariant: the entries are durable there before the files that they came from are removed.

use super::journal::{self, Journal};
use super::keeper::Keeper;
use crate::damage::{Damage, DamageLog};
use crate::lsm_engine::readable_pairs;
use crate::private_files::create_file;
use bytes::{Bytes, BytesMut};
use merging::salvage::{Salvaged, behind_gap, entry_keys, may_be_batch};
use std::collections::VecDeque;
use std::fs::File;
use std::io::Error;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use store::codec::{get_bytes, put_bytes};
use store::{Engine, StoreFailure};

const SALVAGED: &str = "salvaged";
const COPYING: &str = "copying";

/// Bytes of entries that are stored, or merged, as one batch. The last one may exceed it.
const BATCH_BYTES: usize = 256 << 10;

/// How long clients wait while no salvaged entry can be merged. The member then serves what it has:
/// the others may be out of reach.
const CLIENTS_WAIT: Duration = Duration::from_secs(5);

/// The salvaged entries of a member.
pub(super) struct Salvage {
    directory: PathBuf,
    entries: VecDeque<Bytes>,
    /// Whether they have files.
    is_stored: bool,
    /// Whether the member has lost its keys, and has no new copy yet.
    pub(super) is_copying: bool,
    /// When the last entry was merged, or the first one could have been.
    advanced: Instant,
}

impl Salvage {
    /// Whether clients have to wait, since they would miss writes that they have seen here.
    pub(super) fn is_mending(&self) -> bool {
        !self.entries.is_empty() && self.advanced.elapsed() < CLIENTS_WAIT
    }
}

/// Writes the batches to the engine that it lacks, and salvages those behind a lost one.
///
/// # Errors
/// One sentence: the directory cannot be used, or the engine has failed.
pub(super) fn open_journal(
    engine: &dyn Engine,
    directory: &Path,
    log: &DamageLog,
) -> Result<(Journal, Salvage), String> {
    let (mut behind, mut has_gap) = (Vec::new(), false);
    let mut replay = |batch: Bytes| match behind_gap(engine, batch.clone())? {
        None => merging::replay(engine, batch),
        Some(entries) => {
            has_gap = true;
            behind.extend(entries);
            Ok(())
        }
    };
    let take = |batch| replay(batch).map_err(|failure: StoreFailure| failure.to_string());
    let (journal, damage) = Journal::open(directory, may_be_batch, take)?;
    report(&damage, log);
    if has_gap {
        tracing::warn!(
            "the journal of available databases lacks batches: {} writes behind them are saved, \
             and the other members bring what they have",
            behind.len()
        );
        store(directory, behind)?;
        // New batches get the numbers of those behind the gap, which must not be replayed then.
        engine.flush().map_err(|error| error.to_string())?;
        journal.earlier().remove().map_err(|error| cannot_use(directory, &error))?;
    }
    let is_stored = directory.join(SALVAGED).exists();
    let entries = if is_stored { load(directory, log)? } else { VecDeque::new() };
    let is_copying = directory.join(COPYING).exists();
    let (directory, advanced) = (directory.to_owned(), Instant::now());
    Ok((journal, Salvage { directory, entries, is_stored, is_copying, advanced }))
}

/// Saves what is readable of the available databases in a damaged engine, before the member goes on
/// with an empty one.
///
/// # Errors
/// One sentence: the directory cannot be used.
pub(crate) fn salvage_engine(damaged: &Path, directory: &Path) -> Result<(), String> {
    if !directory.exists() {
        return Ok(());
    }
    let entries = readable_pairs(damaged, &entry_keys());
    tracing::warn!(
        "the keys of available databases are damaged: {} writes are saved that other members may \
         lack, and the rest is copied from these",
        entries.len()
    );
    store(directory, entries.into_values().collect())?;
    let marked = create_file(&directory.join(COPYING));
    marked.and_then(|_| File::open(directory)?.sync_all()).map_err(|e| cannot_use(directory, &e))
}

/// Reports the damage in a journal that is in use. Returns whether there is any.
pub(crate) fn scrub_journal(directory: &Path, log: &DamageLog) -> bool {
    let damage = journal::check(directory, may_be_batch);
    report(&damage, log);
    !damage.is_empty()
}

/// The keeper removes these files next, so the places need no further repair.
fn report(damage: &[Damage], log: &DamageLog) {
    for damage in damage {
        log.report(damage);
        log.resolve(&damage.file, damage.offset);
    }
}

fn store(directory: &Path, entries: Vec<Bytes>) -> Result<(), String> {
    if entries.is_empty() {
        return Ok(());
    }
    let (mut stored, _) = Journal::open(&directory.join(SALVAGED), |_| true, |_| Ok(()))?;
    let (mut entries, mut batch) = (entries.into_iter().peekable(), BytesMut::new());
    while let Some(entry) = entries.next() {
        put_bytes(&mut batch, &entry);
        if batch.len() >= BATCH_BYTES || entries.peek().is_none() {
            stored.add(&batch.split().freeze()).map_err(|error| cannot_use(directory, &error))?;
        }
    }
    File::open(directory).and_then(|above| above.sync_all()).map_err(|e| cannot_use(directory, &e))
}

fn load(directory: &Path, log: &DamageLog) -> Result<VecDeque<Bytes>, String> {
    let mut entries = VecDeque::new();
    let take = |mut batch: Bytes| {
        entries.extend(std::iter::from_fn(|| get_bytes(&mut batch).ok()));
        Ok(())
    };
    let (_, damage) = Journal::open(&directory.join(SALVAGED), |_| true, take)?;
    report(&damage, log);
    Ok(entries)
}

fn cannot_use(directory: &Path, error: &Error) -> String {
    format!("cannot use {}: {error}", directory.display())
}

impl Keeper {
    /// Merges the next salvaged entries. Returns whether it has merged any. What it merged before
    /// must be synced.
    pub(super) fn merge_salvaged(&mut self) -> Result<bool, StoreFailure> {
        let salvage = &mut self.salvage;
        if !self.merger.is_ready() {
            salvage.advanced = Instant::now();
        }
        self.shared.available.is_mending.store(salvage.is_mending(), Ordering::Release);
        // Files that stay do no harm: the next start finds that their work is done.
        if salvage.is_copying && merging::Backup::open(&self.shared.state)?.is_some_and(is_whole) {
            salvage.is_copying = std::fs::remove_file(salvage.directory.join(COPYING)).is_err();
        }
        if salvage.entries.is_empty() && std::mem::take(&mut salvage.is_stored) {
            let _ = std::fs::remove_dir_all(salvage.directory.join(SALVAGED));
            tracing::info!("all saved writes of available databases are merged again");
        }
        if salvage.entries.is_empty() {
            return Ok(false);
        }
        let others = self.exchange.vectors().filter(|_| !self.electorate.members.is_empty());
        let mut bytes = 0;
        while let Some(entry) = salvage.entries.front().filter(|_| bytes < BATCH_BYTES) {
            match self.merger.salvage(entry, others.as_deref())? {
                Salvaged::Later => break,
                Salvaged::Merged => {}
                Salvaged::MergedAfterLoss(changes) => tracing::error!(
                    "{changes} changes of available databases are lost to damage, at all members"
                ),
            }
            bytes += entry.len();
            salvage.entries.pop_front();
            salvage.advanced = Instant::now();
        }
        Ok(bytes > 0)
    }
}

fn is_whole(copy: merging::Backup) -> bool {
    copy.has().is_ok_and(|has| has.is_some())
}
