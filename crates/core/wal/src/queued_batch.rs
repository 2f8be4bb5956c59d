//! Request Batch: collects the records that arrive during a sync. The next write takes all of them
//! together.
//!
//! This is group commit, as in PostgreSQL, InnoDB, etcd and Kafka. It needs no timer: the longer a
//! sync takes, the larger the next batch is.

use crate::batch_buffer::BatchBuffer;
use crate::batch_codec::{BATCH_HEADER_BYTES, BatchHeader};
use crate::low_water_mark::Touch;
use crate::record_codec::{self, RecordHeader, RecordKind};
use crate::{AppendToken, EntryRecord, GroupState, Record};
use clocks::{GroupId, LogIndex};
use std::collections::BTreeMap;
use std::ops::Range;

/// Encoded records that will be written together.
#[derive(Debug)]
pub(crate) struct QueuedBatch {
    /// Sequence number of the batch.
    pub(crate) sequence: u64,
    /// The newest append whose last record is in this batch.
    pub(crate) through: Option<AppendToken>,
    /// The effect of the batch on each group's log.
    pub(crate) touched: BTreeMap<GroupId, Touch>,
    /// The new group states in the batch.
    pub(crate) states: BTreeMap<GroupId, GroupState>,
    /// Whether the batch ends the damage mark.
    pub(crate) clears_damage: bool,
    /// Room for the header, then the records without their checksums.
    buffer: BatchBuffer,
    records: u32,
}

impl QueuedBatch {
    pub(crate) fn new(sequence: u64) -> QueuedBatch {
        QueuedBatch::within(BatchBuffer::default(), sequence)
    }

    /// A batch in an empty buffer.
    pub(crate) fn within(mut buffer: BatchBuffer, sequence: u64) -> QueuedBatch {
        buffer.extend(&[0; BATCH_HEADER_BYTES]);
        QueuedBatch {
            sequence,
            through: None,
            touched: BTreeMap::new(),
            states: BTreeMap::new(),
            clears_damage: false,
            buffer,
            records: 0,
        }
    }

    /// Length in bytes, including the header.
    pub(crate) fn len(&self) -> usize {
        self.buffer.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.records == 0
    }

    /// Whether the batch stays within `max_bytes` with `record`. An empty batch accepts any record.
    pub(crate) fn has_room(&self, record: &Record, max_bytes: usize) -> bool {
        self.records == 0 || self.buffer.len() + encoded_len(record) <= max_bytes
    }

    /// Adds a record, and returns its byte range in the batch.
    pub(crate) fn push(&mut self, record: &Record) -> Range<u32> {
        match record {
            Record::State { group, state } => {
                self.states.insert(*group, state.clone());
                self.touched.entry(*group).or_default();
                self.encode(&RecordHeader::mark(RecordKind::State, *group, 0), &state.0)
            }
            Record::Entry { group, entry } => {
                self.touched.entry(*group).or_default().entry(entry.position.index);
                let header = RecordHeader {
                    kind: RecordKind::Entry,
                    group: *group,
                    entry_kind: entry.kind,
                    position: entry.position,
                };
                self.encode(&header, &entry.payload)
            }
            Record::Reset { group, start } => {
                self.touched.entry(*group).or_default().reset(*start);
                self.encode(&RecordHeader::mark(RecordKind::Reset, *group, *start), &[])
            }
        }
    }

    /// Adds the record that ends the damage mark.
    pub(crate) fn push_damage_cleared(&mut self) {
        self.clears_damage = true;
        self.encode(&RecordHeader::mark(RecordKind::DamageCleared, GroupId(0), 0), &[]);
    }

    /// Adds the records without payloads that `encode` writes. It returns their number.
    pub(crate) fn extend(&mut self, encode: impl FnOnce(&mut Vec<u8>) -> u32) {
        let mut records = Vec::new();
        self.records += encode(&mut records);
        self.buffer.extend(&records);
    }

    /// The lowest index of `group` that the batch appends or replaces.
    pub(crate) fn floor(&self, group: GroupId) -> Option<LogIndex> {
        self.touched.get(&group).and_then(|touch| touch.floor)
    }

    /// The final bytes of the batch, without padding. `header` names the place that they are
    /// written to, which the checksums cover.
    pub(crate) fn seal(mut self, header: BatchHeader) -> BatchBuffer {
        let body_len = self.buffer.len() - BATCH_HEADER_BYTES;
        let body_len = u32::try_from(body_len).expect("batches are below 4 GiB");
        let header = BatchHeader { body_len, records: self.records, ..header };
        header.encode(&mut self.buffer);
        record_codec::seal(&mut self.buffer, BATCH_HEADER_BYTES, &header.belonging());
        self.buffer
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.buffer
    }

    fn encode(&mut self, header: &RecordHeader, payload: &[u8]) -> Range<u32> {
        let offset = |buffer: &[u8]| u32::try_from(buffer.len()).expect("below 4 GiB");
        let start = offset(&self.buffer);
        self.buffer.push_record(header, payload);
        self.records += 1;
        start..offset(&self.buffer)
    }
}

fn encoded_len(record: &Record) -> usize {
    let payload = match record {
        Record::State { state, .. } => state.0.len(),
        Record::Entry { entry, .. } => entry.payload.len(),
        Record::Reset { .. } => 0,
    };
    record_codec::RECORD_HEADER_BYTES + payload
}

/// The entries `from..=last` of `group` in `bytes`. Does not check checksums, since these bytes
/// were never on disk.
pub(crate) fn entries_in_memory(
    bytes: &[u8],
    range: Range<usize>,
    group: GroupId,
    from: LogIndex,
    last: LogIndex,
) -> Vec<EntryRecord> {
    let mut entries = Vec::new();
    let (mut at, mut wanted) = (range.start, from);
    while wanted <= last {
        let found =
            record_codec::parse(bytes, at, range.end).expect("the index names whole records");
        at = found.payload.end;
        let header = found.header;
        let ours = header.kind == RecordKind::Entry && header.group == group;
        if ours && header.position.index == wanted {
            let payload = found.copy_payload(bytes);
            let kind = header.entry_kind;
            entries.push(EntryRecord { position: header.position, kind, payload });
            wanted += 1;
        }
    }
    entries
}
