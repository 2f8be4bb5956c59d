//! Lost Copy: the state of a group at a member that does not answer.

use bytes::Bytes;
use clocks::GroupId;
use std::iter::once;
use std::ops::Bound;
use store::{Checkpoint, Engine, EngineError, EngineSnapshot, Pair, WriteBatch};

pub(crate) struct LostCopy;

fn lost<T>() -> Result<T, EngineError> {
    Err(EngineError("the member does not answer".to_owned()))
}

impl Engine for LostCopy {
    fn write(&self, _: WriteBatch) -> Result<(), EngineError> {
        lost()
    }

    fn snapshot(&self) -> Box<dyn EngineSnapshot> {
        Box::new(LostCopy)
    }

    fn flush(&self) -> Result<(), EngineError> {
        lost()
    }

    fn checkpoint_by(&self, _: GroupId, _: Checkpoint) {}

    fn disk_bytes(&self) -> u64 {
        0
    }
}

impl EngineSnapshot for LostCopy {
    fn get(&self, _: &[u8]) -> Result<Option<Bytes>, EngineError> {
        lost()
    }

    fn scan<'a>(
        &'a self,
        _: Bound<&[u8]>,
        _: Bound<&[u8]>,
    ) -> Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a> {
        Box::new(once(lost()))
    }

    fn scan_back<'a>(
        &'a self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
    ) -> Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a> {
        self.scan(from, to)
    }
}
