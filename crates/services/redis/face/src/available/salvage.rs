//! Salvage: keeps the changes that lie behind damage, until the keeper has merged them again.
//!
//! After damage in the journal, the member goes on from the last batch before it, as from an older
//! disk. After damage in its tables, it begins without keys and copies them like a new member. In
//! both cases the others bring what they have, and the salvaged entries add what only this member
//! had (`crdt_merging::salvage`).
//!
//! ```text
//! available/salvaged/  a journal of the entries that wait
//! available/copying    empty; the keys were lost, so even a founder has to copy them
//! ```
//! Invariant: the entries are durable there before the files that they came from are removed.

use bytes::{Bytes, BytesMut};
use crdt_available::{SALVAGED_AT_ONCE, Salvage};
use crdt_merging::salvage::{behind_gap, entry_keys, may_be_batch};
use node::{Journal, Journals, readable_pairs};
use std::collections::VecDeque;
use std::io::Error;
use std::path::Path;
use store::codec::{get_bytes, put_bytes};
use store::{Engine, StoreFailure};

const SALVAGED: &str = "salvaged";
const COPYING: &str = "copying";

/// Writes the batches to the engine that it lacks, and salvages those behind a lost one.
///
/// # Errors
/// One sentence: the directory cannot be used, or the engine has failed.
pub(super) fn open_journal(
    engine: &dyn Engine,
    journals: &Journals,
) -> Result<(Journal, Salvage), String> {
    let (mut behind, mut has_gap) = (Vec::new(), false);
    let mut replay = |batch: Bytes| match behind_gap(engine, batch.clone())? {
        None => crdt_merging::replay(engine, batch),
        Some(entries) => {
            has_gap = true;
            behind.extend(entries);
            Ok(())
        }
    };
    let take = |batch| replay(batch).map_err(|failure: StoreFailure| failure.to_string());
    let journal = journals.open(may_be_batch, take)?;
    if has_gap {
        tracing::warn!(
            "the journal of active-active databases lacks batches: {} writes behind them are \
             saved, and the other nodes bring what they have",
            behind.len()
        );
        store(journals, behind)?;
        // New batches get the numbers of those behind the gap, which must not be replayed then.
        engine.flush().map_err(|error| error.to_string())?;
        journal.earlier().remove().map_err(|error| cannot_use(journals, &error))?;
    }
    let stored = journals.named(SALVAGED);
    let stored = stored.path().exists().then(|| load(&stored)).transpose()?;
    Ok((journal, Salvage::new(stored, journals.path().join(COPYING).exists())))
}

/// Saves what is readable of the available databases in a damaged engine, before the member goes on
/// with an empty one.
///
/// # Errors
/// One sentence: the directory cannot be used.
pub(super) fn salvage_engine(damaged: &Path, journals: &Journals) -> Result<(), String> {
    if !journals.path().exists() {
        return Ok(());
    }
    let entries = readable_pairs(damaged, &entry_keys());
    tracing::warn!(
        "the keys of active-active databases are corrupt: {} writes are saved that other nodes may \
         lack, and the rest is copied from these",
        entries.len()
    );
    store(journals, entries.into_values().collect())?;
    journals.mark(COPYING).map_err(|error| cannot_use(journals, &error))
}

/// Returns whether the mark is gone.
pub(super) fn end_copying(journals: &Journals) -> bool {
    std::fs::remove_file(journals.path().join(COPYING)).is_ok()
}

/// Removes the salvaged entries.
pub(super) fn discard(journals: &Journals) {
    // Files that stay do no harm: the next start finds that their work is done.
    let _ = std::fs::remove_dir_all(journals.named(SALVAGED).path());
}

fn store(journals: &Journals, entries: Vec<Bytes>) -> Result<(), String> {
    if entries.is_empty() {
        return Ok(());
    }
    let mut stored = journals.named(SALVAGED).open_to_add()?;
    let (mut entries, mut batch) = (entries.into_iter().peekable(), BytesMut::new());
    while let Some(entry) = entries.next() {
        put_bytes(&mut batch, &entry);
        if batch.len() >= SALVAGED_AT_ONCE || entries.peek().is_none() {
            stored.add(&batch.split().freeze()).map_err(|error| cannot_use(journals, &error))?;
        }
    }
    journals.sync().map_err(|error| cannot_use(journals, &error))
}

fn load(stored: &Journals) -> Result<VecDeque<Bytes>, String> {
    let mut entries = VecDeque::new();
    let take = |mut batch: Bytes| {
        entries.extend(std::iter::from_fn(|| get_bytes(&mut batch).ok()));
        Ok(())
    };
    stored.open(|_| true, take)?;
    Ok(entries)
}

fn cannot_use(journals: &Journals, error: &Error) -> String {
    format!("cannot use {}: {error}", journals.path().display())
}
