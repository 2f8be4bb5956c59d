//! Holds: a member keeps the horizon from passing a snapshot that it still uses.
//!
//! The member renews its hold regularly. One that was not renewed for the retention time lapses,
//! so a dead member keeps no versions for long. While disk space is short, the retention time is
//! short, and only a transaction that deletes can renew: long readers fail, and space comes back.
//!
//! Invariant: the horizon that the leader proposes never passes a hold that has not lapsed.

use crate::commit::Timestamp;
use crate::key_layout::HOLDS;
use crate::reader::Reader;
use crate::row_machine::RowMachine;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::NodeId;
use mutants::{Bug, planted};
use std::collections::BTreeMap;
use store::codec::get_u64;
use store::{Batch, DecodeError, PREFIX_LENGTH, StateView, StoreFailure, as_slices};

/// Stands for the member whose hold keeps the history that databases have asked for.
pub const RETENTION_HOLDER: NodeId = NodeId(0);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Hold {
    at: Timestamp,
    renewed: Timestamp,
}

#[derive(Debug)]
pub(crate) struct Holds(BTreeMap<NodeId, Hold>);

impl Hold {
    fn encode(self) -> Bytes {
        let mut out = BytesMut::with_capacity(16);
        out.put_u64(self.at.0);
        out.put_u64(self.renewed.0);
        out.freeze()
    }

    pub(crate) fn decode(mut record: Bytes) -> Result<Hold, DecodeError> {
        let input = &mut record;
        let hold = Hold { at: Timestamp(get_u64(input)?), renewed: Timestamp(get_u64(input)?) };
        if record.is_empty() { Ok(hold) } else { Err(DecodeError("a hold is too long")) }
    }
}

fn key(batch: &Batch, member: NodeId) -> Bytes {
    batch.layout.key(HOLDS, &member.0.to_be_bytes())
}

impl Holds {
    pub(crate) fn open(view: &StateView) -> Result<Holds, StoreFailure> {
        let mut holds = BTreeMap::new();
        let bounds = view.layout().space_bounds(HOLDS);
        let (from, to) = as_slices(&bounds);
        for pair in view.snapshot().scan(from, to) {
            let (key, record) = pair?;
            let corrupt = || view.corrupt("a hold");
            let member = key[PREFIX_LENGTH..].try_into().map_err(|_| corrupt())?;
            let hold = Hold::decode(record).map_err(|_| corrupt())?;
            holds.insert(NodeId(u64::from_be_bytes(member)), hold);
        }
        Ok(Holds(holds))
    }

    /// Ends the holds that were not renewed after a proposed horizon. Returns how far the others
    /// let the horizon move.
    pub(crate) fn limit(&mut self, batch: &mut Batch, proposed: Timestamp) -> Timestamp {
        let lapsed = self.0.iter().filter(|(_, hold)| hold.renewed <= proposed);
        let lapsed: Vec<NodeId> = lapsed.map(|(member, _)| *member).collect();
        lapsed.into_iter().for_each(|member| self.end(batch, member));
        if planted(Bug::HoldPassed) {
            return proposed;
        }
        self.0.values().map(|hold| hold.at).fold(proposed, Timestamp::min)
    }

    /// For a new cluster, which has none of the readers.
    pub(crate) fn end_all(&mut self, batch: &mut Batch) {
        while let Some(member) = self.0.keys().next().copied() {
            self.end(batch, member);
        }
    }

    fn end(&mut self, batch: &mut Batch, member: NodeId) {
        if self.0.remove(&member).is_some() {
            batch.hash.note("hold ended", &member.0.to_be_bytes());
            batch.overlay.delete(key(batch, member));
        }
    }
}

impl RowMachine {
    /// Sets or ends the hold of a member.
    pub(crate) fn hold_snapshot(
        &mut self,
        batch: &mut Batch,
        member: NodeId,
        at: Option<Timestamp>,
    ) {
        // The leader proposes a horizon only after the clock has moved, also in an idle group.
        self.main.clock.0 += 1;
        let Some(at) = at else { return self.holds.end(batch, member) };
        let hold = Hold { at, renewed: self.main.clock };
        let (key, record) = (key(batch, member), hold.encode());
        batch.hash.note("hold", &member.0.to_be_bytes());
        batch.hash.absorb_bytes(&record);
        batch.overlay.put(key, record);
        self.holds.0.insert(member, hold);
    }
}

impl Reader {
    /// The oldest snapshot that a member holds.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn oldest_hold(&self) -> Result<Option<Timestamp>, StoreFailure> {
        let holds = Holds::open(&self.view)?.0.into_iter();
        Ok(holds.filter(|(member, _)| *member != RETENTION_HOLDER).map(|(_, hold)| hold.at).min())
    }
}
