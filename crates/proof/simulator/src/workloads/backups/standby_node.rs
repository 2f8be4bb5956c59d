//! The nodes of a simulated standby. They only read the store, so they run between the events of a
//! world and do not change its course. Their store fails, and they lose power at any write.

use super::SOUND;
use super::object_store::at_once;
use crate::workloads::available::archived_copy::{AVAILABLE, renumbered};
use archive::{Creation, Error, MemoryStore, ObjectStore, Standby, StandbySettings, Step};
use bytes::Bytes;
use determinism::{Chance, Rng};
use std::sync::{Arc, Mutex};
use store::{Engine, MemEngine, WriteBatch};
use tasks::Pending;

pub(super) struct StandbyNode<'a> {
    pub(super) settings: StandbySettings<'a>,
    pub(super) engine: MemEngine,
    pub(super) process: Standby<'a>,
}

impl<'a> StandbyNode<'a> {
    pub(super) fn start(settings: StandbySettings<'a>, engine: MemEngine, rng: &mut Rng) -> Self {
        let process = Standby::open(settings, Arc::new(engine.clone()), rng.between(0, 1 << 60));
        StandbyNode { settings, engine, process: process.expect(SOUND) }
    }

    /// The same node after a loss of power.
    pub(super) fn restarted(&self, rng: &mut Rng) -> Self {
        let kept = rng.index(self.engine.unflushed() + 1);
        StandbyNode::start(self.settings, self.engine.crash(kept), rng)
    }

    /// `None` after an error that a retry mends.
    pub(super) fn step(&mut self) -> Result<Option<Step>, Error> {
        match at_once(self.process.step()) {
            Ok(step) => Ok(Some(step)),
            // Retention can be faster than a node, which then takes newer bases.
            Err(Error::Unavailable(_) | Error::NoSuchPoint(_) | Error::Missing { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// What an engine has flushed: the Raft groups, and the available databases.
pub(super) fn split(engine: &MemEngine) -> [MemEngine; 2] {
    let (mut logged, mut available) = (WriteBatch::default(), WriteBatch::default());
    for (key, value) in engine.crash(0).contents() {
        match key.starts_with(&AVAILABLE.0.to_be_bytes()) {
            true => available.put(renumbered(&key, -1), value),
            false => logged.put(key, value),
        }
    }
    [logged, available].map(|batch| {
        let part = MemEngine::new();
        part.write(batch).and_then(|()| part.flush()).expect(SOUND);
        part
    })
}

/// Answers at once, or loses the answer.
pub(super) struct FlakyStore {
    pub(super) objects: MemoryStore,
    pub(super) faults: Mutex<(Chance, Rng)>,
}

impl FlakyStore {
    fn carry<T: Send + 'static>(
        &self,
        answer: Pending<Result<T, Error>>,
    ) -> Pending<Result<T, Error>> {
        let (chance, rng) = &mut *self.faults.lock().expect("one thread");
        let lost = Err(Error::Unavailable("the store does not answer".to_owned()));
        if rng.chance(*chance) { Box::pin(std::future::ready(lost)) } else { answer }
    }
}

impl ObjectStore for FlakyStore {
    fn create(&self, name: &str, content: Bytes) -> Pending<Result<Creation, Error>> {
        self.carry(self.objects.create(name, content))
    }

    fn get(&self, name: &str) -> Pending<Result<Option<Bytes>, Error>> {
        self.carry(self.objects.get(name))
    }

    fn peek(&self, name: &str, length: usize) -> Pending<Result<Option<Bytes>, Error>> {
        self.carry(self.objects.peek(name, length))
    }

    fn list(&self, folder: &str) -> Pending<Result<Vec<String>, Error>> {
        self.carry(self.objects.list(folder))
    }

    fn delete(&self, name: &str) -> Pending<Result<(), Error>> {
        unreachable!("a standby deletes {name}")
    }
}
