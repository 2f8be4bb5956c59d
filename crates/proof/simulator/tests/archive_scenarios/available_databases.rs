//! Counters and times to live of available databases, through a base and the replay after it.

use crate::model::{Model, YEAR_MS};
use archive::{Limits, Target};
use bytes::Bytes;
use clocks::{Monotonic, NodeId, WallTime};
use crdt_leaderless::Origin;
use crdt_merging::{Action, Deadline, KeyWrite, Kind, Merger, Reader, Start};
use tasks::Host;

const LIFE_MS: u64 = 100_000;

struct Database {
    model: Model,
    merger: Merger,
}

/// The database, the place of the key in it, and its name.
fn key(name: &str) -> Bytes {
    [b"\x08placed", name.as_bytes()].concat().into()
}

impl Database {
    /// The archive's base has the counter `old` at 1, which expires after `LIFE_MS`.
    fn new(limits: Limits) -> Database {
        let model = Model::new(None, limits);
        let start = Start { member: NodeId(1), origin: Origin(1), is_founder: true };
        let merger = Merger::open(model.engine(), start, model.now()).unwrap();
        let mut database = Database { model, merger };
        database.increment("old", Deadline::After(LIFE_MS));
        database.model.run(10);
        database
    }

    fn increment(&mut self, name: &str, deadline: Deadline) {
        self.merger.pass_time(self.model.now());
        self.merger.begin(WallTime(self.model.wall_ms().unsigned_abs()));
        let elements = vec![(Kind::Text, Bytes::new(), Action::Add(1))];
        self.merger.write_key(KeyWrite { key: key(name), elements, deadline }).unwrap();
        let batch = self.merger.finish().unwrap().unwrap();
        self.merger.publish(batch).unwrap();
    }

    /// A counter, and the whole seconds that it has left, in a cluster that starts now.
    fn restored(&self, name: &str) -> (Bytes, u64) {
        let engine = self.model.restore(&Target::Latest).unwrap();
        let now = WallTime(self.model.wall_ms().unsigned_abs());
        crdt_merging::advance_restored_clock(&*engine, now).unwrap();
        let reader = Reader::open(&engine, Monotonic(0)).unwrap();
        let (keys, key) = (reader.keys(), key(name));
        let ends_ms = keys.find(&key).unwrap().expect("it has not expired").ends_ms.unwrap();
        let value = keys.element(&key, Kind::Text, b"").unwrap().unwrap();
        (value, ends_ms.saturating_sub(reader.time_ms) / 1_000)
    }
}

#[test]
fn counters_count_once_and_keep_their_deadlines() {
    for rebase_bytes in [0, u64::MAX] {
        let mut database = Database::new(Limits { rebase_bytes, ..Limits::default() });
        database.increment("new", Deadline::After(LIFE_MS));
        // Also between a cut and the next base, which then has changes that are replayed.
        for _ in 0..40 {
            database.increment("old", Deadline::Kept);
            let model = &database.model;
            model.finish(model.sleep(model.now().after(std::time::Duration::from_millis(100))));
        }
        database.model.run(16);
        assert_eq!(database.restored("old"), ("41".into(), 70));
        assert_eq!(database.restored("new"), ("1".into(), 80));
    }
}

#[test]
fn a_clock_that_was_a_year_ahead_expires_no_restored_key() {
    let mut database = Database::new(Limits::default());
    for step in [YEAR_MS, -YEAR_MS] {
        database.model.state().epoch_ms += step;
        database.increment("other", Deadline::Kept);
        database.model.run(5);
    }
    assert_eq!(database.restored("old"), ("1".into(), 80));
}
