//! Backup: this member's keys in pages, with which all members of a new cluster begin.
//!
//! The changes keep their origins. All members of the new cluster have the same ones, and each
//! counts on in an origin of its own, so nothing is added twice. Left out are the log and what is
//! remembered for changes that have not arrived: none of the old cluster can arrive any more.

use crate::comparison::read_memory;
use crate::key_layout::{AHEAD, DECIDED, LAYOUT, LOG, META_STATE, ORIGINS};
use crate::records::{Past, StateRecord, corrupt, read_origins, vector_of};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::Monotonic;
use crdt_leaderless::Vector;
use std::ops::Bound;
use std::sync::Arc;
use store::codec::{get_bytes, put_bytes};
use store::{
    DecodeError, Engine, EngineSnapshot, LONG_VALUES, META, PREFIX_LENGTH, StoreFailure, WriteBatch,
};

/// Names the databases in backups, among the kinds of groups.
pub const CODE: u8 = 7;

/// A page ends after the record that exceeds this.
const PAGE_BYTES: usize = 1 << 20;

/// The spaces that backups have, each with the first one after them.
const KEPT: [(u8, u8); 3] = [(ORIGINS, LOG), (LOG + 1, AHEAD), (DECIDED + 1, LONG_VALUES)];
/// Those of a base in the archive. Changes can still arrive there, so it remembers their removals.
const KEPT_IN_BASES: [(u8, u8); 3] = [KEPT[0], (LOG + 1, AHEAD + 1), KEPT[2]];

/// Reads the keys as of one moment. Holds a snapshot of the engine, so drop it when done.
pub struct Backup {
    snapshot: Box<dyn EngineSnapshot>,
    record: StateRecord,
    spaces: [(u8, u8); 3],
}

/// Records of a backup.
pub struct Page {
    pub records: Bytes,
    /// Where the next page begins. `None` after the last one.
    pub next: Option<Bytes>,
}

impl Backup {
    /// `None` if this member has never had an available database.
    ///
    /// # Errors
    /// If the engine fails; the same holds for the other functions.
    pub fn open(engine: &Arc<dyn Engine>) -> Result<Option<Backup>, StoreFailure> {
        let snapshot = engine.snapshot();
        let record = StateRecord::read(&*snapshot)?;
        Ok(record.map(|record| Backup { snapshot, record, spaces: KEPT }))
    }

    /// The same moment, as a base on which archived changes are replayed.
    #[must_use]
    pub fn into_base(self) -> Backup {
        Backup { spaces: KEPT_IN_BASES, ..self }
    }

    /// For how long the clock has run since it had the reading in this backup.
    #[must_use]
    pub fn clock_age_ms(&self, now: Monotonic) -> u64 {
        self.record.clock.read(now) - self.record.clock.read_ms
    }

    /// Counts what this member has changed and merged.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.record.version
    }

    /// Bytes of the log, which backups leave out.
    #[must_use]
    pub fn log_bytes(&self) -> u64 {
        self.record.log_bytes
    }

    /// What is merged here. `None` while this member copies or compares keys.
    ///
    /// # Errors
    /// See [`Backup::open`].
    pub fn has(&self) -> Result<Option<Vector>, StoreFailure> {
        let (_, unfinished) = read_memory(&*self.snapshot)?;
        let is_whole = self.record.is_ready && unfinished.is_empty();
        Ok(is_whole.then_some(vector_of(&read_origins(&*self.snapshot)?)))
    }

    /// Reads a page. The first one begins at the empty place.
    ///
    /// # Errors
    /// See [`Backup::open`].
    pub fn page(&self, from: &Bytes) -> Result<Page, StoreFailure> {
        let mut records = BytesMut::new();
        if from.is_empty() {
            let log = StateRecord { first: 1, next: 1, log_bytes: 0, ..self.record };
            put(&mut records, &LAYOUT.meta(META_STATE), &log.encode());
        }
        for (first, end) in self.spaces {
            let (first, end) = (LAYOUT.key(first, &[]), LAYOUT.key(end, &[]));
            let from = first.max(from.clone());
            if from >= end {
                continue;
            }
            let (from, to) = (Bound::Included(&from[..]), Bound::Excluded(&end[..]));
            for pair in self.snapshot.scan(from, to) {
                let (key, record) = pair?;
                if records.len() >= PAGE_BYTES {
                    return Ok(Page { records: records.freeze(), next: Some(key) });
                }
                put(&mut records, &key, &without_log(&key, record)?);
            }
        }
        Ok(Page { records: records.freeze(), next: None })
    }
}

fn put(out: &mut BytesMut, key: &Bytes, record: &[u8]) {
    put_bytes(out, &key[PREFIX_LENGTH - 1..]);
    put_bytes(out, record);
}

/// Members that lack changes of an origin find none of them in a log.
fn without_log(key: &Bytes, record: Bytes) -> Result<Bytes, StoreFailure> {
    if key[PREFIX_LENGTH - 1] != ORIGINS {
        return Ok(record);
    }
    let past = Past::decode(record).map_err(|_| corrupt("an origin"))?;
    Ok(Past { trimmed: past.number, ..past }.encode())
}

/// What a page of a backup brings into an engine without available databases.
///
/// # Errors
/// If the bytes are no page.
pub fn restored(mut records: Bytes) -> Result<WriteBatch, DecodeError> {
    let mut batch = WriteBatch::default();
    while !records.is_empty() {
        let (name, record) = (get_bytes(&mut records)?, get_bytes(&mut records)?);
        let is_kept =
            |space| KEPT_IN_BASES.iter().any(|(first, end)| (*first..*end).contains(&space));
        match name.split_first() {
            Some((space, name)) if is_kept(*space) || (*space, name) == (META, &[META_STATE]) => {
                let mut key = LAYOUT.prefix(*space, name.len());
                key.put_slice(name);
                batch.put(key.freeze(), record);
            }
            _ => return Err(DecodeError("a record of the active-active databases is unknown")),
        }
    }
    Ok(batch)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Action, Deadline, KeyWrite, Kind, Merger, Reader, Start, answer};
    use clocks::{NodeId, WallTime};
    use crdt_leaderless::{Answer, Exchange, Origin, Question, ReadUpTo};
    use proptest::prelude::*;
    use store::MemEngine;

    fn open(engine: &Arc<dyn Engine>, member: u64, origin: u64) -> Merger {
        let start = Start { member: NodeId(member), origin: Origin(origin), is_founder: true };
        Merger::open(Arc::clone(engine), start, Monotonic(0)).expect("memory does not fail")
    }

    fn key(name: &str) -> Bytes {
        [b"\x08placed", name.as_bytes()].concat().into()
    }

    fn write(merger: &mut Merger, name: &str, action: Action) {
        let elements = vec![(Kind::Text, Bytes::new(), action)];
        let write = KeyWrite { key: key(name), elements, deadline: Deadline::Kept };
        merger.write_key(write).expect("memory does not fail");
    }

    fn publish(merger: &mut Merger) {
        if let Some(batch) = merger.finish().expect("memory does not fail") {
            merger.publish(batch).expect("memory does not fail");
        }
    }

    fn restore(backup: &Backup) -> Arc<dyn Engine> {
        let engine: Arc<dyn Engine> = Arc::new(MemEngine::new());
        let mut next = Some(Bytes::new());
        while let Some(from) = next {
            let page = backup.page(&from).expect("memory does not fail");
            engine.write(restored(page.records).expect("it is whole")).expect("written");
            next = page.next;
        }
        engine
    }

    fn shown(engine: &Arc<dyn Engine>, key: &str) -> Option<Bytes> {
        let reader = Reader::open(engine, Monotonic(0)).expect("memory does not fail");
        reader.keys().element(&self::key(key), Kind::Text, b"").expect("memory does not fail")
    }

    #[test]
    fn restored_members_have_the_same_keys_and_count_on_together() {
        let old: Arc<dyn Engine> = Arc::new(MemEngine::new());
        let mut merger = open(&old, 1, 10);
        merger.begin(WallTime(5));
        write(&mut merger, "sum", Action::Add(40));
        write(&mut merger, "large", Action::Set(vec![7; PAGE_BYTES].into()));
        write(&mut merger, "text", Action::Set("old".into()));
        publish(&mut merger);
        let backup = Backup::open(&old).expect("readable").expect("it has keys");
        let engines = [restore(&backup), restore(&backup)];
        let mut members = [(2, 20), (3, 30)].into_iter().zip(&engines);
        let mut members: [Merger; 2] = std::array::from_fn(|_| {
            let ((member, origin), engine) = members.next().expect("two");
            open(engine, member, origin)
        });
        for member in &mut members {
            member.begin(WallTime(6));
            write(member, "sum", Action::Add(1));
            publish(member);
        }
        let mut exchange = Exchange::default();
        exchange.set_members(1, &[NodeId(3)].into());
        let question =
            Question::Changes { read: ReadUpTo::default(), has: members[0].seen().clone() };
        let answer = answer(&engines[1], 7, &question).expect("memory does not fail");
        assert!(matches!(&answer, Answer::Changes { entries, .. } if entries.len() == 1));
        let step = exchange.on_answer(NodeId(3), answer, 0, clocks::Monotonic::default());
        assert!(members[0].take(NodeId(3), step).expect("memory does not fail"));
        publish(&mut members[0]);
        assert_eq!(shown(&engines[0], "sum"), Some("42".into()));
        assert_eq!(shown(&engines[1], "sum"), Some("41".into()));
        assert_eq!(shown(&engines[1], "text"), Some("old".into()));
        let reader = Reader::open(&engines[0], Monotonic(0)).expect("memory does not fail");
        assert_eq!(reader.keys().count(8).expect("memory does not fail").keys, 3);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(16))]

        #[test]
        fn pages_join_to_the_whole_for_any_sizes(
            sizes in prop::collection::vec(prop_oneof![0..10_usize, 0..PAGE_BYTES + 99], 1..12),
        ) {
            let old: Arc<dyn Engine> = Arc::new(MemEngine::new());
            let mut merger = open(&old, 1, 10);
            merger.begin(WallTime(5));
            for (name, size) in sizes.iter().enumerate() {
                write(&mut merger, &name.to_string(), Action::Set(vec![7; *size].into()));
            }
            publish(&mut merger);
            let new = restore(&Backup::open(&old).expect("readable").expect("it has keys"));
            let size_of = |name: usize| shown(&new, &name.to_string()).map(|value| value.len());
            prop_assert_eq!((0..sizes.len()).map(size_of).collect::<Option<Vec<_>>>(), Some(sizes));
        }
    }

    #[test]
    fn members_of_a_new_cluster_serve_what_an_unfinished_copy_had() {
        let old: Arc<dyn Engine> = Arc::new(MemEngine::new());
        let start = Start { member: NodeId(4), origin: Origin(40), is_founder: false };
        let mut joined = Merger::open(Arc::clone(&old), start, Monotonic(0)).expect("it is empty");
        publish(&mut joined);
        assert!(!joined.is_ready());
        let backup = Backup::open(&old).expect("readable").expect("it has a state");
        assert!(open(&restore(&backup), 1, 10).is_ready());
    }

    #[test]
    fn pages_that_are_cut_or_unknown_are_refused() {
        let engine: Arc<dyn Engine> = Arc::new(MemEngine::new());
        assert!(Backup::open(&engine).expect("readable").is_none());
        let mut merger = open(&engine, 1, 10);
        merger.begin(WallTime(5));
        write(&mut merger, "sum", Action::Add(1));
        publish(&mut merger);
        let backup = Backup::open(&engine).expect("readable").expect("it has keys");
        let records = backup.page(&Bytes::new()).expect("memory does not fail").records;
        let whole = restored(records.clone()).expect("it is whole").changes.len();
        for length in 0..records.len() {
            let cut = restored(records.slice(..length));
            assert!(cut.is_err() || cut.is_ok_and(|batch| batch.changes.len() < whole));
        }
        let mut foreign = BytesMut::new();
        put_bytes(&mut foreign, &[LOG, 1]);
        put_bytes(&mut foreign, b"entry");
        assert!(restored(foreign.freeze()).is_err());
    }
}
