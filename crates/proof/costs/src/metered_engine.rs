//! An engine in memory that counts snapshots, gets and scans. On a node, each look into the tables
//! takes more instructions than the rest of a small request.

use crate::meter::Counter;
use bytes::Bytes;
use clocks::GroupId;
use std::ops::Bound;
use store::{Checkpoint, Engine, EngineError, EngineSnapshot, MemEngine, Pair, WriteBatch};

type Pairs<'a> = Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a>;

#[derive(Default)]
pub struct MeteredEngine(MemEngine);

struct MeteredSnapshot(Box<dyn EngineSnapshot>);

impl Engine for MeteredEngine {
    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        self.0.write(batch)
    }

    fn snapshot(&self) -> Box<dyn EngineSnapshot> {
        Counter::Snapshots.add(1);
        Box::new(MeteredSnapshot(self.0.snapshot()))
    }

    fn flush(&self) -> Result<(), EngineError> {
        self.0.flush()
    }

    fn checkpoint_by(&self, group: GroupId, checkpoint: Checkpoint) {
        self.0.checkpoint_by(group, checkpoint);
    }

    fn disk_bytes(&self) -> u64 {
        self.0.disk_bytes()
    }
}

impl EngineSnapshot for MeteredSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        Counter::Gets.add(1);
        self.0.get(key)
    }

    fn scan<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Pairs<'a> {
        Counter::Scans.add(1);
        self.0.scan(from, to)
    }

    fn scan_back<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Pairs<'a> {
        Counter::Scans.add(1);
        self.0.scan_back(from, to)
    }
}
