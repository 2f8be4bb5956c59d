//! `dht`: each write has a key of its own, and reads ask for keys whose write was acknowledged. At
//! the close each of those is read.

use protocol::{NodeId, Operation, Reply, Rng, Value};

use crate::promises::Call;
use crate::workloads::{Close, Generator, Shape};

/// One operation in so many is a write.
const WRITE_EVERY: u64 = 8;

pub(super) struct Dht {
    shape: Shape,
    next_value: i64,
    stored: Vec<Value>,
}

impl Dht {
    pub(super) fn new(shape: Shape) -> Dht {
        Dht { shape, next_value: shape.first_value, stored: Vec::new() }
    }
}

impl Generator for Dht {
    fn next(&mut self, _: NodeId, random: &mut Rng) -> Operation {
        let only_writes = self.stored.is_empty() || self.shape.conflicts.is_some();
        if !only_writes && random.below(WRITE_EVERY) > 0 {
            return Operation::Read { key: self.stored[random.index(self.stored.len())].clone() };
        }
        let value = self.next_value;
        self.next_value += 1;
        Operation::Write { key: Value::Text(format!("k{value}")), value: value.into() }
    }

    fn observe(&mut self, _: NodeId, operation: &Operation, reply: &Reply) {
        if let (Operation::Write { key, .. }, Reply::Done) = (operation, reply) {
            self.stored.push(key.clone());
        }
    }

    fn resume(&mut self, history: &[Call]) {
        for call in history {
            if let Some(reply) = call.answer() {
                self.observe(call.request.id.client, &call.request.operation, reply);
            }
        }
    }

    fn closing(&mut self, _: NodeId) -> Option<Operation> {
        self.stored.pop().map(|key| Operation::Read { key })
    }

    /// Long enough for routing tables to be mended, and then for values to be stored again.
    fn close(&self) -> Close {
        Close { quiet_timeouts: 20, ..Close::default() }
    }
}
