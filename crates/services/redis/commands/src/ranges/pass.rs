//! Pass: reads what a mover sends to the target of a range, from one snapshot of the source.
//!
//! The first pass has all records of the range. Each further one has those that the journal names
//! since the last pass, with their present values. A pass holds about one part in memory.

use super::journal::{SPACES, entry_name, prefix};
use super::record::{Attempt, Phase, database_name, record};
use crate::limits::{PART_RECORD_BYTES, SENT_NAMES_BYTES};
use crate::value::DatabaseRecord;
use bytes::Bytes;
use mutants::Threshold;
use std::collections::{BTreeSet, VecDeque};
use store::codec::get_bytes;
use store::{StoreFailure, after_prefix};
use structures::{Change, Reader, Space};

/// It holds a snapshot of the engine.
pub struct Pass {
    reader: Reader,
    cursor: Cursor,
}

enum Cursor {
    /// The names that are left, from the first to the one behind the last.
    Whole(VecDeque<(Bytes, Bytes)>),
    Changed(Changed),
}

struct Changed {
    /// The records of the journal that are left.
    entries: (Bytes, Bytes),
    /// What was read of the journal, and is not sent.
    names: VecDeque<Bytes>,
    /// Some names that were sent, and their bytes. The journal names a busy key again and again.
    sent: BTreeSet<Bytes>,
    sent_bytes: usize,
}

struct Part {
    changes: Vec<Change>,
    room: usize,
}

impl Part {
    /// Returns whether there was room. A large record gets a part of its own.
    fn add(&mut self, change: Change) -> bool {
        let bytes = PART_RECORD_BYTES + change.0.len() + change.1.as_ref().map_or(0, Bytes::len);
        if bytes > self.room && !self.changes.is_empty() {
            return false;
        }
        self.room = self.room.saturating_sub(bytes);
        self.changes.push(change);
        true
    }
}

impl Pass {
    /// The changes after a decision of the source; without one, all records. `None` if the attempt
    /// has ended.
    ///
    /// # Errors
    /// If the state cannot be read.
    pub fn open(
        reader: Reader,
        range: u8,
        attempt: Attempt,
        after: Option<u64>,
    ) -> Result<Option<Pass>, StoreFailure> {
        let record = record(&reader, range)?;
        let Some(journal) = record.journal.filter(|_| record.attempt == attempt) else {
            return Ok(None);
        };
        let cursor = match after {
            None => {
                let database = DatabaseRecord::decode(0, reader.get(&database_name(range))?);
                let database = database.map_err(|_| reader.corrupt("the database of a range"))?;
                let starts = SPACES.map(|space| prefix(space, database.number).freeze());
                Cursor::Whole(
                    starts.iter().map(|from| (from.clone(), after_prefix(from))).collect(),
                )
            }
            Some(after) => Cursor::Changed(Changed {
                entries: (entry_name(journal, after + 1), entry_name(journal, u64::MAX)),
                names: VecDeque::new(),
                sent: BTreeSet::new(),
                sent_bytes: 0,
            }),
        };
        Ok(Some(Pass { reader, cursor }))
    }

    /// As [`Pass::open`], for the rest of a fenced range. Also `None` if the snapshot is older than
    /// the fence, as that of another member may be.
    ///
    /// # Errors
    /// If the state cannot be read.
    pub fn open_last(
        reader: Reader,
        range: u8,
        attempt: Attempt,
        after: Option<u64>,
    ) -> Result<Option<Pass>, StoreFailure> {
        match record(&reader, range)?.phase {
            Phase::Fenced { .. } => Pass::open(reader, range, attempt, after),
            _ => Ok(None),
        }
    }

    /// The last decision of the source whose changes the target has after this pass.
    #[must_use]
    pub fn through(&self) -> u64 {
        self.reader.progress().number
    }

    /// About so many bytes of records. Nothing once the pass has ended.
    ///
    /// # Errors
    /// If the state cannot be read.
    pub fn next_part(&mut self, bytes: usize) -> Result<Vec<Change>, StoreFailure> {
        let mut part = Part { changes: Vec::new(), room: bytes };
        match &mut self.cursor {
            Cursor::Whole(spaces) => fill_whole(&self.reader, spaces, &mut part)?,
            Cursor::Changed(changed) => changed.fill(&self.reader, &mut part)?,
        }
        Ok(part.changes)
    }
}

fn fill_whole(
    reader: &Reader,
    spaces: &mut VecDeque<(Bytes, Bytes)>,
    part: &mut Part,
) -> Result<(), StoreFailure> {
    while let Some((from, to)) = spaces.pop_front() {
        for pair in reader.scan(&from, &to) {
            let (name, value) = pair?;
            if !part.add((name.clone(), Some(value))) {
                spaces.push_front((name, to.clone()));
                return Ok(());
            }
        }
    }
    Ok(())
}

impl Changed {
    fn fill(&mut self, reader: &Reader, part: &mut Part) -> Result<(), StoreFailure> {
        loop {
            if self.names.is_empty() {
                self.read_journal(reader, part.room)?;
            }
            let Some(name) = self.names.pop_front() else { return Ok(()) };
            if self.sent.contains(&name) {
                continue;
            }
            // This member may have removed the structure already, and with it the marker.
            let is_marker = name.first() == Some(&(Space::Deleted as u8));
            let value = if is_marker { Some(Bytes::new()) } else { reader.get(&name)? };
            if !part.add((name.clone(), value)) {
                self.names.push_front(name);
                return Ok(());
            }
            if Threshold::SentNameBytes.is_exceeded(self.sent_bytes, SENT_NAMES_BYTES) {
                (self.sent, self.sent_bytes) = (BTreeSet::new(), 0);
            }
            self.sent_bytes += PART_RECORD_BYTES + name.len();
            self.sent.insert(Bytes::copy_from_slice(&name));
        }
    }

    /// Reads at least one record of the journal, if one is left.
    fn read_journal(&mut self, reader: &Reader, mut bytes: usize) -> Result<(), StoreFailure> {
        let (from, to) = self.entries.clone();
        for pair in reader.scan(&from, &to) {
            let (entry, mut names) = pair?;
            self.entries.0 = after_prefix(&entry);
            bytes = bytes.saturating_sub(names.len());
            while !names.is_empty() {
                let name = get_bytes(&mut names).map_err(|_| reader.corrupt("a journal"))?;
                self.names.push_back(name);
            }
            if bytes == 0 {
                break;
            }
        }
        Ok(())
    }
}
