//! Frozen Kind: a kind of groups whose decider and leader's side run by the expiry clock.

use super::Freeze;
use bytes::Bytes;
use clocks::{LogIndex, Monotonic, Term};
use replica::CoreConfig;
use std::sync::Arc;
use std::time::Duration;
use store::{
    Allowance, Decider, DecodeError, Kind, Layout, LeaderSide, Machine, MachineKind, Needs, Parcel,
    Proposal, Shortage, SnapshotParts, SnapshotSink, StateView, StoreFailure,
};

/// How often a leader's side checks whether the node was thawed.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

impl Freeze {
    /// Wraps the kinds that keep deadlines: the keyspace, and all whose leader decides requests.
    pub(crate) fn wrap_kinds(self: &Arc<Self>, core: &mut CoreConfig) {
        for kind in core.groups.iter_mut().map(|(_, kind)| kind).chain(&mut core.kinds) {
            if kind.code() == keyspace::kind().code() || kind.decider().is_some() {
                *kind = Arc::new(FrozenKind { inner: Arc::clone(kind), freeze: Arc::clone(self) });
            }
        }
    }
}

#[derive(Debug)]
struct FrozenKind {
    inner: Kind,
    freeze: Arc<Freeze>,
}

impl MachineKind for FrozenKind {
    fn decider(&self) -> Option<Box<dyn Decider>> {
        let (inner, freeze) = (self.inner.decider()?, Arc::clone(&self.freeze));
        Some(Box::new(FrozenDecider { inner, freeze }))
    }

    fn leader_side(&self) -> Box<dyn LeaderSide> {
        let (inner, freeze) = (self.inner.leader_side(), Arc::clone(&self.freeze));
        Box::new(FrozenSide { inner, freeze, polled: self.freeze.began })
    }

    fn code(&self) -> u8 {
        self.inner.code()
    }

    fn open(&self, view: &StateView) -> Result<Box<dyn Machine>, StoreFailure> {
        self.inner.open(view)
    }

    fn takes(&self, command: &Proposal) -> bool {
        self.inner.takes(command)
    }

    fn needs(&self, command: &Bytes) -> Result<Needs, DecodeError> {
        self.inner.needs(command)
    }

    fn encode_answer(&self, answer: &Parcel) -> Option<Bytes> {
        self.inner.encode_answer(answer)
    }

    fn decode_answer(&self, answer: Bytes) -> Result<Parcel, DecodeError> {
        self.inner.decode_answer(answer)
    }

    fn gives_way_at(&self) -> Option<Shortage> {
        self.inner.gives_way_at()
    }

    fn face(&self, feature_level: u32) -> Option<&'static str> {
        self.inner.face(feature_level)
    }

    fn follows_writers(&self) -> bool {
        self.inner.follows_writers()
    }

    fn repetition(&self, request: &Proposal) -> Option<Proposal> {
        self.inner.repetition(request)
    }

    fn events_can_wait(&self) -> bool {
        self.inner.events_can_wait()
    }

    fn snapshot_parts(&self) -> Box<dyn SnapshotParts> {
        self.inner.snapshot_parts()
    }

    fn snapshot_sink(
        &self,
        layout: Layout,
        own: &Bytes,
    ) -> Result<Box<dyn SnapshotSink>, DecodeError> {
        self.inner.snapshot_sink(layout, own)
    }
}

struct FrozenDecider {
    inner: Box<dyn Decider>,
    freeze: Arc<Freeze>,
}

impl Decider for FrozenDecider {
    fn begin(&mut self, term: Term) {
        self.inner.begin(term);
    }

    fn inherit(&mut self, legacy: Parcel) {
        self.inner.inherit(legacy);
    }

    fn allow(&mut self, allowance: &Allowance) {
        self.inner.allow(allowance);
    }

    fn decide(
        &mut self,
        state: &StateView,
        request: Bytes,
        now: Monotonic,
    ) -> Result<Bytes, StoreFailure> {
        self.inner.decide(state, request, self.freeze.expiry_time(now))
    }
}

/// Fires no timer while frozen. A stopped clock is not enough, since workflows follow the date.
struct FrozenSide {
    inner: Box<dyn LeaderSide>,
    freeze: Arc<Freeze>,
    polled: Monotonic,
}

impl LeaderSide for FrozenSide {
    fn deadline(&self) -> Option<Monotonic> {
        let due = self.inner.deadline()?;
        Some(match self.freeze.length() {
            Some(length) => due.after(length),
            None => self.polled.after(POLL_INTERVAL),
        })
    }

    fn on_time(&mut self, now: Monotonic) -> Option<Bytes> {
        self.polled = now;
        self.freeze.length().and_then(|_| self.inner.on_time(self.freeze.expiry_time(now)))
    }

    fn on_lead(&mut self, term: Term, applied: LogIndex, now: Monotonic) {
        self.inner.on_lead(term, applied, self.freeze.expiry_time(now));
    }

    fn on_deposed(&mut self) {
        self.inner.on_deposed();
    }

    fn on_applied(&mut self, applied: LogIndex, told: Option<&Parcel>, now: Monotonic) {
        self.inner.on_applied(applied, told, self.freeze.expiry_time(now));
    }

    fn on_shortage(&mut self, refuses: bool) {
        self.inner.on_shortage(refuses);
    }

    fn on_proposed(&mut self, at: Option<LogIndex>, now: Monotonic) {
        self.inner.on_proposed(at, self.freeze.expiry_time(now));
    }

    fn before(&mut self, kinds: &mut dyn Iterator<Item = u8>, now: Monotonic) -> Option<Bytes> {
        self.inner.before(kinds, self.freeze.expiry_time(now))
    }

    fn on_proposed_before(&mut self, now: Monotonic) {
        self.inner.on_proposed_before(self.freeze.expiry_time(now));
    }
}
