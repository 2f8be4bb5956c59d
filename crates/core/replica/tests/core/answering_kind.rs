//! Keyspaces whose answers reach members without a copy, as those of tables and topics do.

use bytes::{Buf, Bytes};
use clocks::Monotonic;
use keyspace::reply::Outcome;
use std::sync::Arc;
use store::{
    Decider, DecodeError, Kind, LeaderSide, Machine, MachineKind, Needs, Parcel, Proposal,
    SnapshotParts, SnapshotSink, StateView, StoreFailure,
};

#[derive(Debug)]
struct AnsweringKind(Kind, Option<Unchanged>);

pub(crate) fn kind() -> Kind {
    Arc::new(AnsweringKind(keyspace::kind(), None))
}

/// The same, but each request passes the leader's decider.
pub(crate) fn deciding_kind() -> Kind {
    Arc::new(AnsweringKind(keyspace::kind(), Some(Unchanged)))
}

#[derive(Clone, Copy, Debug)]
struct Unchanged;

impl Decider for Unchanged {
    fn decide(
        &mut self,
        _: &StateView,
        request: Bytes,
        _: Monotonic,
    ) -> Result<Bytes, StoreFailure> {
        Ok(request)
    }
}

impl MachineKind for AnsweringKind {
    fn code(&self) -> u8 {
        self.0.code()
    }

    fn open(&self, view: &StateView) -> Result<Box<dyn Machine>, StoreFailure> {
        self.0.open(view)
    }

    fn takes(&self, command: &Proposal) -> bool {
        self.0.takes(command)
    }

    fn needs(&self, command: &Bytes) -> Result<Needs, DecodeError> {
        self.0.needs(command)
    }

    /// The revision of a put.
    fn encode_answer(&self, answer: &Parcel) -> Option<Bytes> {
        match answer.open()? {
            Outcome::Put { revision, .. } => Some(revision.to_be_bytes().to_vec().into()),
            _ => None,
        }
    }

    fn decode_answer(&self, mut answer: Bytes) -> Result<Parcel, DecodeError> {
        Ok(Parcel::new(Outcome::Put { revision: answer.get_i64(), previous: None }))
    }

    fn follows_writers(&self) -> bool {
        true
    }

    fn decider(&self) -> Option<Box<dyn Decider>> {
        Some(Box::new(self.1?))
    }

    fn leader_side(&self) -> Box<dyn LeaderSide> {
        self.0.leader_side()
    }

    fn snapshot_parts(&self) -> Box<dyn SnapshotParts> {
        self.0.snapshot_parts()
    }

    fn snapshot_sink(
        &self,
        layout: store::Layout,
        own: &Bytes,
    ) -> Result<Box<dyn SnapshotSink>, DecodeError> {
        self.0.snapshot_sink(layout, own)
    }
}
