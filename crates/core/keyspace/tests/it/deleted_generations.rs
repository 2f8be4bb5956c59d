//! The state that a snapshot replaced is deleted in steps. The test uses an engine in which scans
//! must visit deleted keys.

use crate::support::Group;
use bytes::Bytes;
use clocks::GroupId;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use store::{
    Checkpoint, Engine, EngineError, EngineSnapshot, FrameCommand, MemEngine, Pair, SnapshotWrite,
    StateMachine, StoreLimits, WriteBatch,
};

/// An engine that counts the deleted keys which a scan has to pass, as one of merged tables does.
#[derive(Clone, Default)]
struct Buried {
    engine: MemEngine,
    /// Holds a pair for each key that was deleted here.
    deleted: MemEngine,
    passed: Arc<AtomicUsize>,
}

struct BuriedSnapshot {
    snapshot: Box<dyn EngineSnapshot>,
    buried: Buried,
}

impl Engine for Buried {
    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        let mut deleted = WriteBatch::default();
        for (key, value) in &batch.changes {
            match value {
                Some(_) => deleted.delete(key.clone()),
                None => deleted.put(key.clone(), Bytes::new()),
            }
        }
        self.deleted.write(deleted)?;
        self.engine.write(batch)
    }
    fn snapshot(&self) -> Box<dyn EngineSnapshot> {
        Box::new(BuriedSnapshot { snapshot: self.engine.snapshot(), buried: self.clone() })
    }
    fn flush(&self) -> Result<(), EngineError> {
        self.engine.flush()
    }
    fn checkpoint_by(&self, group: GroupId, checkpoint: Checkpoint) {
        self.engine.checkpoint_by(group, checkpoint);
    }
    fn disk_bytes(&self) -> u64 {
        0
    }
}

impl EngineSnapshot for BuriedSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.snapshot.get(key)
    }
    fn scan<'a>(
        &'a self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
    ) -> Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a> {
        let end = to.map(Bytes::copy_from_slice);
        let mut at = from.map(Bytes::copy_from_slice);
        let mut pairs = self.snapshot.scan(from, to);
        Box::new(std::iter::from_fn(move || {
            let pair = pairs.next();
            let until = match &pair {
                Some(Ok((key, _))) => Bound::Excluded(key.clone()),
                _ => end.clone(),
            };
            let (from, to) = (at.as_ref().map(|key| &key[..]), until.as_ref().map(|key| &key[..]));
            let passed = self.buried.deleted.snapshot().scan(from, to).count();
            self.buried.passed.fetch_add(passed, Ordering::Relaxed);
            at = until;
            pair
        }))
    }
    fn scan_back<'a>(
        &'a self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
    ) -> Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a> {
        self.snapshot.scan_back(from, to)
    }
}

/// The applier does it between batches: no step may take longer, the more was deleted before.
#[test]
fn deleting_what_a_snapshot_replaced_looks_at_every_key_once() {
    const KEYS: usize = 1_000;
    let (buried, kind) = (Buried::default(), keyspace::kind());
    let engine = Arc::new(buried.clone());
    let machine = StateMachine::open(engine, GroupId::KEYSPACE, kind, StoreLimits::default());
    let mut follower = Group::of(machine.unwrap());
    follower.enter(FrameCommand::OpenSession).unwrap();
    let mut leader = Group::keyspace();
    for number in 0..KEYS {
        follower.put(&number.to_string(), "1");
        leader.put(&number.to_string(), "1");
    }
    leader.put("one", "more");
    assert_eq!(follower.install(&leader), SnapshotWrite::Installed);
    buried.passed.store(0, Ordering::Relaxed);
    while follower.machine.delete_step(16).unwrap() {}
    let deleted = buried.deleted.contents().len();
    let passed = buried.passed.load(Ordering::Relaxed);
    assert!(deleted > 3 * KEYS, "current, history and events: {deleted}");
    assert!(passed <= 2 * deleted, "{passed} deleted keys passed to delete {deleted}");
}
