//! Preparation: turns the commit of a transaction into that of its PREPARE.
//!
//! The reads stay, so PREPARE is refused whenever COMMIT would be. The writes of rows go into the
//! payload. Invariant: the result changes no row of a table.

use super::cover::Cover;
use super::{Lane, PreparedRecord, payload, payload_key};
use crate::spill::SpillError;
use crate::{Bulk, DatabaseRows, KeyStream, SortedKeys, TransactionId};
use bytes::Bytes;
use sql_rows::limits::FIXED_STORAGES;
use sql_rows::{
    Commit, Intent, Pledge, PledgeName, Read, Span, StagedKey, Write, encode_writes, is_lock_mark,
    is_piece, is_table_row,
};
use std::sync::Arc;

/// A row of a payload ends with the write that fills so many bytes.
const CHUNK_BYTES: usize = 32 << 10;

/// PREPARE of a transaction that has written its record, and else only rows of tables.
#[derive(Clone, Debug)]
pub struct Preparation {
    name: PledgeName,
    record: Bytes,
    id: Option<TransactionId>,
}

/// What the pledge has to cover of a transaction's bulk.
#[derive(Clone, Debug, Default)]
pub struct StagedPart {
    writes: Cover,
    reads: Cover,
}

/// The keys of a bulk, with its writes of rows in a payload.
struct PreparedKeys {
    name: PledgeName,
    keys: Arc<dyn SortedKeys>,
}

impl Preparation {
    #[must_use]
    pub fn of(record: &PreparedRecord) -> Preparation {
        let key = PreparedRecord::key(record.name.database(), &record.gid);
        Preparation { name: record.name, record: key, id: record.id }
    }

    /// The bulk to stage instead. It reads all keys, which may lie in temporary files.
    ///
    /// # Errors
    /// Such a file cannot be read.
    pub fn bulk(&self, bulk: Bulk) -> Result<(Bulk, StagedPart), SpillError> {
        let mut part = StagedPart::default();
        for staged in Arc::clone(&bulk.keys).within(&tables()) {
            let StagedKey { key, intent, .. } = staged?;
            match intent {
                Intent::Read => part.reads.add(Span::key(&key)),
                Intent::Put(_) | Intent::Delete => part.add_write(&key),
            }
        }
        bulk.ranges.iter().for_each(|read| self.add_read(&mut part, read));
        let keys = Arc::new(PreparedKeys { name: self.name, keys: bulk.keys });
        Ok((Bulk { keys, ..bulk }, part))
    }

    /// The commit to send instead. `part` is empty unless the transaction has a bulk.
    #[must_use]
    pub fn commit(&self, mut commit: Commit, mut part: StagedPart) -> Commit {
        let is_row = |write: &mut Write| is_table_row(&write.key) && !is_lock_mark(&write.key);
        let rows: Vec<Write> = commit.writes.extract_if(.., is_row).collect();
        rows.iter().for_each(|write| part.add_write(&write.key));
        let mut written: Vec<&Bytes> = rows.iter().map(|write| &write.key).collect();
        written.sort_unstable();
        let is_written =
            |read: &Read| read.span.is_key() && written.binary_search(&&read.span.start).is_ok();
        for read in commit.reads.iter().filter(|read| !is_written(read)) {
            self.add_read(&mut part, read);
        }
        if let Some(id) = self.id {
            // No lease ends the id while the pledge has its row.
            let open_row = id.read();
            part.writes.add(open_row.span.clone());
            commit.reads.push(open_row);
        }
        let pledge = Pledge {
            record: self.record.clone(),
            writes: part.writes.into_spans(),
            reads: part.reads.into_spans(),
            marks: marks_among(commit.writes.iter().map(|write| &write.key)),
            excluded_marks: marks_among(commit.reads.iter().map(|read| &read.span.start)),
        };
        let chunks = chunks(self.name, Lane::Direct, rows.into_iter().map(Ok)).flatten();
        let copy = (PreparedRecord::pledge_key(self.name), pledge.encode());
        commit
            .writes
            .extend(chunks.chain([copy]).map(|(key, value)| Write { key, value: Some(value) }));
        pledge.make(self.name, &mut commit);
        commit
    }

    /// Other rows, such as those of roles and guards, are checked only by PREPARE. They must be
    /// able to change while the transaction waits.
    fn add_read(&self, part: &mut StagedPart, read: &Read) {
        let database = DatabaseRows { database: self.name.database(), ..DatabaseRows::default() };
        if !read.is_of_lock_mark() {
            part.reads.add(common(&read.span, &database.definitions()));
            part.reads.add(common(&read.span, &tables()));
        }
    }
}

impl StagedPart {
    /// A commit that writes a piece writes its row too.
    fn add_write(&mut self, key: &Bytes) {
        if !is_piece(key) {
            self.writes.add(Span::key(key));
        }
    }
}

impl SortedKeys for PreparedKeys {
    fn within(self: Arc<Self>, span: &Span) -> KeyStream {
        let original = |area: &Span| -> KeyStream {
            if area.is_empty() {
                Box::new(std::iter::empty())
            } else {
                Arc::clone(&self.keys).within(area)
            }
        };
        let own = payload(self.name);
        let before = original(&common(span, &Span { start: Bytes::new(), end: own.start.clone() }));
        let between =
            original(&common(span, &Span { start: own.end.clone(), end: tables().start }));
        let writes = span.meets(&own).then(|| original(&tables())).into_iter().flatten();
        let writes = writes.filter_map(|staged| staged.map(write_of).transpose());
        let wanted = span.clone();
        let payload = chunks(self.name, Lane::Staged, writes)
            .filter(move |chunk| !matches!(chunk, Ok((key, _)) if !wanted.contains(key)))
            .map(|chunk| {
                chunk.map(|(key, value)| StagedKey { key, since: None, intent: Intent::Put(value) })
            });
        let reads = original(&common(span, &tables()))
            .filter(|staged| !matches!(staged, Ok(StagedKey { since: None, .. })))
            .map(|staged| staged.map(|staged| StagedKey { intent: Intent::Read, ..staged }));
        Box::new(before.chain(payload).chain(between).chain(reads))
    }
}

/// Has the rows of all tables and indexes. The storage before it holds the databases' prefixes.
fn tables() -> Span {
    let start = Bytes::copy_from_slice(&(FIXED_STORAGES + 1).to_be_bytes());
    Span { start, end: Bytes::from_static(&[0xff; 16]) }
}

fn common(one: &Span, other: &Span) -> Span {
    Span { start: (&one.start).max(&other.start).clone(), end: (&one.end).min(&other.end).clone() }
}

/// The marks of advisory locks are left out: those locks stay with their session.
fn marks_among<'a>(keys: impl Iterator<Item = &'a Bytes>) -> Vec<Bytes> {
    let mut marks: Vec<Bytes> =
        keys.filter(|key| is_lock_mark(key) && is_table_row(key)).cloned().collect();
    marks.sort_unstable();
    marks.dedup();
    marks
}

fn write_of(StagedKey { key, intent, .. }: StagedKey) -> Option<Write> {
    match intent {
        Intent::Put(value) => Some(Write { key, value: Some(value) }),
        Intent::Delete => Some(Write { key, value: None }),
        Intent::Read => None,
    }
}

/// The rows of a payload that hold these writes.
fn chunks(
    name: PledgeName,
    lane: Lane,
    mut writes: impl Iterator<Item = Result<Write, SpillError>>,
) -> impl Iterator<Item = Result<(Bytes, Bytes), SpillError>> {
    (0..).map_while(move |number| {
        let (mut chunk, mut bytes) = (Vec::new(), 0);
        while bytes < CHUNK_BYTES {
            match writes.next() {
                Some(Ok(write)) => {
                    bytes += write.weight();
                    chunk.push(write);
                }
                Some(Err(error)) => return Some(Err(error)),
                None => break,
            }
        }
        (!chunk.is_empty()).then(|| Ok((payload_key(name, lane, number), encode_writes(&chunk))))
    })
}
