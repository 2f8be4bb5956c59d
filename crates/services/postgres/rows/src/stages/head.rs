//! Head: the record that says how far a stage is, and between which keys it lies.

use super::ingestion::Claim;
use crate::command::{get_list, put_list};
use crate::commit::{Holder, Timestamp};
use crate::limits::STORAGE_BYTES;
use crate::piece::is_piece;
use crate::row_counts::{RowCount, storage_of};
use crate::span::Span;
use crate::two_phase::held_transactions::{get_holder, put_holder};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::GroupId;
use std::collections::BTreeMap;
use store::codec::{
    get_bytes, get_flags, get_u8, get_u32, get_u64, get_u128, put_bytes, put_count,
};
use store::{ChainHash, DecodeError, after_prefix};

/// Bounds have at most so many bytes of a key.
const BOUND_BYTES: usize = 64;

/// How far a stage is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StageState {
    Open,
    /// It commits at this timestamp or later, or is open again if its holder is aborted.
    Prepared(Holder, Timestamp),
    Committed(Timestamp),
    Discarded,
}

/// Names an open stage that holds some keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StageHolder {
    pub transaction: u128,
    pub group: GroupId,
    /// See [`crate::StageEntry::began`].
    pub began: u64,
}

/// What others see of a stage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StageStatus {
    pub transaction: u128,
    pub state: StageState,
    /// Its last sign of life.
    pub renewed: Timestamp,
    /// Grows with each command that folds it.
    pub folds: u32,
    /// It has ingested rows. Even if it is discarded, writers of their storages wait.
    pub has_claim: bool,
}

/// Keys that are only depended on lie apart, so that no reader has to pass them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lane {
    Written = 0,
    Read = 1,
}

/// By how much rows change a [`RowCount`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Growth {
    rows: i64,
    bytes: i64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Head {
    pub(crate) transaction: u128,
    pub(crate) state: StageState,
    pub(super) began: u64,
    pub(super) renewed: Timestamp,
    pub(super) entries: u32,
    pub(super) folds: u32,
    /// Further keys must be at least this one.
    pub(super) next_key: Bytes,
    /// What lies before this place is folded or removed.
    pub(super) swept: (Lane, Bytes),
    /// For each lane: a span around its keys of each storage, ascending.
    pub(super) bounds: [Vec<Span>; 2],
    /// What the writes that are not folded add to the counts of their storages.
    pub(super) growth: Growths,
    /// The storages that it has ingested rows into, until it is committed.
    pub(super) claim: Claim,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Growths(BTreeMap<[u8; STORAGE_BYTES], Growth>);

impl Growths {
    /// Notes that a value of one size replaces one of another. Folding notes the opposite.
    pub(super) fn change(&mut self, key: &[u8], before: Option<usize>, after: Option<usize>) {
        let growth = self.0.entry(storage_of(key)).or_default();
        let bytes = |size: Option<usize>| size.map_or(0, |size| (key.len() + size) as i64);
        if !is_piece(key) {
            growth.rows += i64::from(after.is_some()) - i64::from(before.is_some());
        }
        growth.bytes += bytes(after) - bytes(before);
    }

    pub(super) fn added_to(&self, storage: [u8; STORAGE_BYTES], count: RowCount) -> RowCount {
        let Growth { rows, bytes } = self.0.get(&storage).copied().unwrap_or_default();
        RowCount {
            rows: count.rows.saturating_add_signed(rows),
            bytes: count.bytes.saturating_add_signed(bytes),
        }
    }
}

impl Head {
    pub(super) fn new(transaction: u128, began: u64) -> Head {
        Head {
            transaction,
            state: StageState::Open,
            began,
            renewed: Timestamp::default(),
            entries: 0,
            folds: 0,
            next_key: Bytes::new(),
            swept: (Lane::Written, Bytes::new()),
            bounds: Default::default(),
            growth: Growths::default(),
            claim: Claim::default(),
        }
    }

    pub(super) fn is_undecided(&self) -> bool {
        matches!(self.state, StageState::Open | StageState::Prepared(..))
    }

    pub(super) fn committed_at(&self) -> Option<Timestamp> {
        if let StageState::Committed(at) = self.state { Some(at) } else { None }
    }

    pub(super) fn holder(&self) -> Option<Holder> {
        if let StageState::Prepared(holder, _) = self.state { Some(holder) } else { None }
    }

    pub(super) fn name(&self, group: GroupId) -> StageHolder {
        StageHolder { transaction: self.transaction, group, began: self.began }
    }

    pub(super) fn status(&self) -> StageStatus {
        let Head { transaction, state, renewed, folds, .. } = *self;
        StageStatus { transaction, state, renewed, folds, has_claim: !self.claim.is_empty() }
    }

    /// Has the bounds of a lane cover its next keys, which are those of one storage.
    pub(super) fn cover(&mut self, lane: Lane, first: &[u8], last: &[u8]) {
        let start = Bytes::copy_from_slice(&first[..first.len().min(BOUND_BYTES)]);
        let end = last.get(..BOUND_BYTES).map(after_prefix).filter(|end| !end.is_empty());
        let end = end.unwrap_or_else(|| [last, &[0]].concat().into());
        let bounds = &mut self.bounds[lane as usize];
        match bounds.last_mut() {
            Some(span) if storage_of(&span.start) == storage_of(first) || start < span.end => {
                span.end = end;
            }
            _ => bounds.push(Span { start, end }),
        }
    }

    /// Whether a lane can still have a key from `start` on and before `end`.
    pub(super) fn may_have(&self, lane: Lane, start: &[u8], end: &[u8]) -> bool {
        let start = start.max(self.first_left(lane));
        let bounds = &self.bounds[lane as usize];
        let next = bounds.get(bounds.partition_point(|span| span.end[..] <= *start));
        lane >= self.swept.0 && start < end && next.is_some_and(|span| span.start[..] < *end)
    }

    pub(super) fn may_have_key(&self, lane: Lane, key: &[u8]) -> bool {
        let bounds = &self.bounds[lane as usize];
        let next = bounds.get(bounds.partition_point(|span| span.end[..] <= *key));
        (lane, key) >= (self.swept.0, &self.swept.1) && next.is_some_and(|span| span.contains(key))
    }

    /// No key of the lane that is left is smaller than this one.
    pub(super) fn first_left(&self, lane: Lane) -> &[u8] {
        if self.swept.0 == lane { &self.swept.1 } else { &[] }
    }

    /// Leaves out the growth. Members remove the rows of a dropped table in their own time, so it
    /// can differ for a stage that will be refused.
    pub(super) fn note(&self, hash: &mut ChainHash) {
        let mut out = BytesMut::new();
        self.put_progress(&mut out);
        self.claim.encode(&mut out);
        hash.note("stage", &out);
    }

    fn put_progress(&self, out: &mut BytesMut) {
        out.put_u128(self.transaction);
        match self.state {
            StageState::Open => out.put_u8(0),
            StageState::Prepared(holder, at) => {
                out.put_u8(1);
                put_holder(out, &holder, at);
            }
            StageState::Committed(at) => {
                out.put_u8(2);
                out.put_u64(at.0);
            }
            StageState::Discarded => out.put_u8(3),
        }
        out.put_u64(self.began);
        out.put_u64(self.renewed.0);
        out.put_u32(self.entries);
        out.put_u32(self.folds);
        put_bytes(out, &self.next_key);
        out.put_u8(self.swept.0 as u8);
        put_bytes(out, &self.swept.1);
    }

    pub(super) fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        self.put_progress(&mut out);
        for bounds in &self.bounds {
            put_list(&mut out, bounds, |out, span| {
                put_bytes(out, &span.start);
                put_bytes(out, &span.end);
            });
        }
        put_count(&mut out, self.growth.0.len());
        for (storage, growth) in &self.growth.0 {
            out.put_slice(storage);
            out.put_i64(growth.rows);
            out.put_i64(growth.bytes);
        }
        self.claim.encode(&mut out);
        out.freeze()
    }

    pub(crate) fn decode(mut record: Bytes) -> Result<Head, DecodeError> {
        let input = &mut record;
        let span =
            |input: &mut Bytes| Ok(Span { start: get_bytes(input)?, end: get_bytes(input)? });
        let growth = |input: &mut Bytes| {
            let storage = get_u32(input)?.to_be_bytes();
            let (rows, bytes) = (get_u64(input)?.cast_signed(), get_u64(input)?.cast_signed());
            Ok((storage, Growth { rows, bytes }))
        };
        let head = Head {
            transaction: get_u128(input)?,
            state: match get_u8(input)? {
                0 => StageState::Open,
                1 => get_holder(input).map(|(holder, at)| StageState::Prepared(holder, at))?,
                2 => StageState::Committed(Timestamp(get_u64(input)?)),
                3 => StageState::Discarded,
                _ => return Err(DecodeError("the state of a stage is unknown")),
            },
            began: get_u64(input)?,
            renewed: Timestamp(get_u64(input)?),
            entries: get_u32(input)?,
            folds: get_u32(input)?,
            next_key: get_bytes(input)?,
            swept: (
                if get_flags(input, 1)? == 0 { Lane::Written } else { Lane::Read },
                get_bytes(input)?,
            ),
            bounds: [get_list(input, span)?, get_list(input, span)?],
            growth: Growths(get_list(input, growth)?.into_iter().collect()),
            claim: Claim::decode(input)?,
        };
        if record.is_empty() { Ok(head) } else { Err(DecodeError("a stage's head is too long")) }
    }
}
