//! Where the leader begins to look for deadlines. An engine passes deleted ones on its way.

use crate::server::Server;
use crate::timer;
use bytes::Bytes;
use clocks::GroupId;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use store::{
    Checkpoint, Engine, EngineError, EngineSnapshot, MemEngine, PREFIX_LENGTH, Pair, WriteBatch,
};
use structures::Space;

/// The date at which the last search began, in milliseconds.
type Begun = Arc<AtomicU64>;

/// Notes where searches for deadlines begin.
struct NotingEngine(MemEngine, Begun);

struct NotingSnapshot(Box<dyn EngineSnapshot>, Begun);

impl Engine for NotingEngine {
    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        self.0.write(batch)
    }

    fn snapshot(&self) -> Box<dyn EngineSnapshot> {
        Box::new(NotingSnapshot(self.0.snapshot(), Arc::clone(&self.1)))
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

impl EngineSnapshot for NotingSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.0.get(key)
    }

    fn scan<'a>(
        &'a self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
    ) -> Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a> {
        if let Bound::Included(key) = from
            && key[PREFIX_LENGTH - 1] == Space::Deadlines as u8
        {
            let date = key[PREFIX_LENGTH..].first_chunk().map_or(0, |at| u64::from_be_bytes(*at));
            self.1.store(date, Ordering::Relaxed);
        }
        self.0.scan(from, to)
    }

    fn scan_back<'a>(
        &'a self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
    ) -> Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a> {
        self.0.scan_back(from, to)
    }
}

#[test]
fn the_search_for_deadlines_begins_behind_those_that_have_passed() {
    let begun = Begun::default();
    let engine = NotingEngine(MemEngine::new(), Arc::clone(&begun));
    let mut server = Server::on(Arc::new(engine));
    let run = server.start("a");
    for second in 1..=5_u64 {
        let task = server.poll().0.expect("there is news");
        server.complete(&task, vec![timer(&second.to_string(), 1)]);
        server.pass(1);
        // A new leader begins at the first of all.
        let date = begun.load(Ordering::Relaxed);
        let passed = if second == 1 { 0 } else { 1_700_000_000_000 + (second - 1) * 1000 };
        assert!(date >= passed, "{date} after {second} s");
        let fired = server.history("a", &run).into_iter().filter(|event| event == "timer_fired");
        assert_eq!(fired.count() as u64, second);
    }
}
