//! Fair Queue: flows get equal shares of bytes, however much each has queued.
//!
//! Self-clocked fair queueing (Golestani, 1994): the first write of a flow gets a *finish time*,
//! which is that of the last write served plus its own bytes. The earliest one is served next, so
//! small writes pass large ones, and none starves. Each step costs O(log n).
//!
//! Invariant: of each flow, exactly the oldest write has a turn.

use super::ClientWrite;
use crate::FlowId;
use clocks::Monotonic;
use mutants::{Bug, planted};
use std::collections::{BTreeMap, BTreeSet};

/// How much the flow of a write had outstanding when the write arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    Light,
    Heavy,
}

pub(super) struct Queued {
    pub(super) write: ClientWrite,
    pub(super) class: Class,
    pub(super) arrived: Monotonic,
    pub(super) expires: Monotonic,
}

/// Sorts the writes of a flow by arrival.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    flow: FlowId,
    number: u64,
}

/// The place of a flow's first write in the order of service.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Turn {
    finish: u64,
    number: u64,
    flow: FlowId,
}

impl Turn {
    fn key(self) -> Key {
        Key { flow: self.flow, number: self.number }
    }
}

#[derive(Default)]
pub(super) struct FairQueue {
    writes: BTreeMap<Key, Queued>,
    flows: BTreeMap<FlowId, Turn>,
    turns: BTreeSet<Turn>,
    /// The turns of light writes among them.
    light_turns: BTreeSet<Turn>,
    expiries: BTreeSet<(Monotonic, Key)>,
    /// The latest finish time that was served.
    virtual_time: u64,
    arrivals: u64,
    bytes: usize,
}

impl FairQueue {
    pub(super) fn push(&mut self, queued: Queued) {
        self.arrivals += 1;
        let key = Key { flow: queued.write.flow, number: self.arrivals };
        self.bytes += queued.write.bytes;
        self.expiries.insert((queued.expires, key));
        self.writes.insert(key, queued);
        if !self.has_flow(key.flow) {
            self.give_turn(key.flow);
        }
    }

    pub(super) fn first(&self) -> Option<Turn> {
        self.turns.first().copied()
    }

    pub(super) fn first_light(&self) -> Option<Turn> {
        self.light_turns.first().copied()
    }

    pub(super) fn bytes_of(&self, turn: Turn) -> usize {
        self.writes[&turn.key()].write.bytes
    }

    pub(super) fn pop(&mut self, turn: Turn) -> Queued {
        self.virtual_time = self.virtual_time.max(turn.finish);
        self.remove(turn.key())
    }

    pub(super) fn pop_expired(&mut self, now: Monotonic) -> Option<Queued> {
        let (expires, key) = *self.expiries.first()?;
        (expires <= now).then(|| self.remove(key))
    }

    pub(super) fn deadline(&self) -> Option<Monotonic> {
        self.expiries.first().map(|(expires, _)| *expires)
    }

    pub(super) fn has_flow(&self, flow: FlowId) -> bool {
        self.flows.contains_key(&flow)
    }

    pub(super) fn len(&self) -> usize {
        self.writes.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    fn remove(&mut self, key: Key) -> Queued {
        let queued = self.writes.remove(&key).expect("turns and expiries name queued writes");
        self.bytes -= queued.write.bytes;
        self.expiries.remove(&(queued.expires, key));
        let turn = self.flows[&key.flow];
        if turn.key() == key {
            self.flows.remove(&key.flow);
            self.turns.remove(&turn);
            self.light_turns.remove(&turn);
            self.give_turn(key.flow);
        }
        assert!(self.turns.len() == self.flows.len(), "each flow has one turn");
        queued
    }

    fn give_turn(&mut self, flow: FlowId) {
        let of_flow = Key { flow, number: 0 }..=Key { flow, number: u64::MAX };
        let Some((key, queued)) = self.writes.range(of_flow).next() else { return };
        let bytes = if planted(Bug::OneQueue) { 0 } else { queued.write.bytes as u64 };
        let turn = Turn { finish: self.virtual_time + bytes, number: key.number, flow };
        self.flows.insert(flow, turn);
        self.turns.insert(turn);
        if queued.class == Class::Light {
            self.light_turns.insert(turn);
        }
    }
}
