//! Shard Table: which rows of a group have moved, here or to another group.
//!
//! The first group of the cluster begins with all rows, the others with none. A move leaves an
//! entry at both: where the rows went, and where they arrived. Following the entries from the first
//! group on leads to any row, so there is no other directory that could disagree.

use crate::commit::Timestamp;
use crate::key_layout::{self, SHARDS};
use crate::span::Span;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::GroupId;
use mutants::{Bug, planted};
use std::collections::BTreeMap;
use store::codec::{get_bytes, get_flags, get_u8, get_u32, get_u64, get_u128, put_bytes};
use store::{Batch, DecodeError, PREFIX_LENGTH, StateView, StoreFailure, as_slices};

/// Where the rows of a shard are, as its group knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// They left another group at this timestamp.
    Here { since: Timestamp },
    /// This move is copying them here. Until the other group lets them go, transactions use them
    /// there.
    Arriving {
        id: u128,
        /// Where they went when they were here before, and at which timestamp they left.
        gone: Option<(GroupId, Timestamp)>,
    },
    /// Since this timestamp, the group takes no transaction on them.
    Away {
        to: GroupId,
        since: Timestamp,
        /// Whether they have arrived there, so that they can be removed here.
        has_arrived: bool,
    },
}

impl Place {
    /// Whether the rows went to this group.
    pub(crate) fn leads_to(self, group: GroupId) -> bool {
        matches!(self, Place::Away { to, .. } if to == group)
    }
}

/// Neighbouring rows that move together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shard {
    pub span: Span,
    pub place: Place,
}

const HERE: u8 = 0;
const ARRIVING: u8 = 1;
const AWAY: u8 = 2;

fn encode(end: &Bytes, place: Place) -> Bytes {
    let mut out = BytesMut::new();
    put_bytes(&mut out, end);
    match place {
        Place::Here { since } => {
            out.put_u8(HERE);
            out.put_u64(since.0);
        }
        Place::Arriving { id, gone } => {
            out.put_u8(ARRIVING);
            out.put_u128(id);
            out.put_u8(gone.is_some().into());
            if let Some((to, since)) = gone {
                out.put_u32(to.0);
                out.put_u64(since.0);
            }
        }
        Place::Away { to, since, has_arrived } => {
            out.put_u8(AWAY);
            out.put_u32(to.0);
            out.put_u64(since.0);
            out.put_u8(has_arrived.into());
        }
    }
    out.freeze()
}

pub(crate) fn decode(mut record: Bytes) -> Result<(Bytes, Place), DecodeError> {
    let input = &mut record;
    let end = get_bytes(input)?;
    let place = match get_u8(input)? {
        HERE => Place::Here { since: Timestamp(get_u64(input)?) },
        ARRIVING => Place::Arriving {
            id: get_u128(input)?,
            gone: match get_flags(input, 1)? {
                0 => None,
                _ => Some((GroupId(get_u32(input)?), Timestamp(get_u64(input)?))),
            },
        },
        AWAY => Place::Away {
            to: GroupId(get_u32(input)?),
            since: Timestamp(get_u64(input)?),
            has_arrived: get_flags(input, 1)? == 1,
        },
        _ => return Err(DecodeError("the place of a shard is unknown")),
    };
    if record.is_empty() { Ok((end, place)) } else { Err(DecodeError("a shard is too long")) }
}

/// Invariant: no two shards have a row in common.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShardTable(BTreeMap<Bytes, (Bytes, Place)>);

/// No two of them may have a row in common.
impl FromIterator<Shard> for ShardTable {
    fn from_iter<T: IntoIterator<Item = Shard>>(shards: T) -> Self {
        let entry = |Shard { span, place }: Shard| (span.start, (span.end, place));
        ShardTable(shards.into_iter().map(entry).collect())
    }
}

impl ShardTable {
    pub(crate) fn open(view: &StateView) -> Result<ShardTable, StoreFailure> {
        let mut table = ShardTable::default();
        let bounds = view.layout().space_bounds(SHARDS);
        let (from, to) = as_slices(&bounds);
        for pair in view.snapshot().scan(from, to) {
            let (key, record) = pair?;
            let shard = decode(record).map_err(|_| view.corrupt("a shard"))?;
            table.0.insert(key.slice(PREFIX_LENGTH..), shard);
        }
        Ok(table)
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// All shards, in the order of their rows.
    pub fn iter(&self) -> impl Iterator<Item = Shard> {
        self.0.iter().map(|(start, (end, place))| Shard {
            span: Span { start: start.clone(), end: end.clone() },
            place: *place,
        })
    }

    /// Cuts a span at the borders of shards. Pieces without a place never moved.
    #[must_use]
    pub fn pieces(&self, span: &Span) -> Vec<(Span, Option<Place>)> {
        let mut pieces = Vec::new();
        let mut from = span.start.clone();
        let before = self.0.range(..=span.start.clone()).next_back();
        let after = self.0.range::<[u8], _>((
            std::ops::Bound::Excluded(&span.start[..]),
            std::ops::Bound::Unbounded,
        ));
        for (start, (end, place)) in before.into_iter().chain(after) {
            if *start >= span.end {
                break;
            }
            if *end <= from {
                continue;
            }
            if *start > from {
                pieces.push((Span { start: from, end: start.clone() }, None));
                from = start.clone();
            }
            let end = end.min(&span.end).clone();
            pieces.push((Span { start: from, end: end.clone() }, Some(*place)));
            from = end;
        }
        if from < span.end {
            pieces.push((Span { start: from, end: span.end.clone() }, None));
        }
        pieces
    }

    /// Whether all these rows have arrived here after they left another group at a timestamp. They
    /// may have gone on since.
    #[must_use]
    pub fn had_after(&self, span: &Span, departure: Timestamp) -> bool {
        self.pieces(span).iter().all(|(_, place)| match place {
            Some(Place::Here { since }) => *since >= departure,
            Some(Place::Away { since, .. } | Place::Arriving { gone: Some((_, since)), .. }) => {
                *since > departure
            }
            Some(Place::Arriving { gone: None, .. }) | None => false,
        })
    }

    /// When rows left this group or another one last, as far as the table tells.
    pub(crate) fn last_departure(&self) -> Timestamp {
        let departures = self.0.values().filter_map(|(_, place)| match place {
            Place::Here { since } | Place::Away { since, .. } => Some(*since),
            Place::Arriving { gone, .. } => gone.map(|(_, since)| since),
        });
        departures.max().unwrap_or_default()
    }

    /// The place of a shard that has exactly these rows.
    pub(crate) fn place(&self, span: &Span) -> Option<Place> {
        self.0.get(&span.start).filter(|(end, _)| *end == span.end).map(|(_, place)| *place)
    }

    /// Whether there is a move that brings all these rows, and no others.
    #[must_use]
    pub fn expects_exactly(&self, span: &Span) -> bool {
        let id_of = |place| match place {
            Some(Place::Arriving { id, .. }) => Some(id),
            _ => None,
        };
        let pieces = self.pieces(span);
        let id = pieces.first().and_then(|(_, place)| id_of(*place));
        let is_inside =
            |shard: &Shard| span.start <= shard.span.start && shard.span.end <= span.end;
        id.is_some()
            && pieces.iter().all(|(_, place)| id_of(*place) == id)
            && self.iter().filter(|shard| id_of(Some(shard.place)) == id).all(|one| is_inside(&one))
    }

    /// When the rows of a shard left for a group, if they may not have arrived there.
    #[must_use]
    pub fn departure(&self, span: &Span, group: GroupId) -> Option<Timestamp> {
        match self.place(span) {
            Some(Place::Away { to, since, has_arrived: false }) if to == group => Some(since),
            _ => None,
        }
    }

    /// Whether transactions on these rows are this group's.
    #[must_use]
    pub fn has(&self, span: &Span) -> bool {
        let is_here = |place: &Option<Place>| matches!(place, None | Some(Place::Here { .. }));
        self.is_empty()
            || self.pieces(span).iter().all(|(_, place)| is_here(place))
            || planted(Bug::MovedRowsTaken)
    }

    /// Gives the rows of a span a new place.
    pub(crate) fn set(&mut self, batch: &mut Batch, span: &Span, place: Place) {
        let before = self.0.range(..span.start.clone()).next_back();
        let cut = before.filter(|(_, (end, _))| *end > span.start);
        let cut = cut.map(|(start, (end, place))| (start.clone(), end.clone(), *place));
        let inside = self.0.range(span.start.clone()..span.end.clone());
        let inside: Vec<_> =
            inside.map(|(start, (end, place))| (start.clone(), end.clone(), *place)).collect();
        for (start, end, place) in cut.into_iter().chain(inside) {
            self.remove(batch, &start);
            if start < span.start {
                self.put(batch, start, span.start.clone(), place);
            }
            if end > span.end {
                self.put(batch, span.end.clone(), end, place);
            }
        }
        self.put(batch, span.start.clone(), span.end.clone(), place);
    }

    fn put(&mut self, batch: &mut Batch, start: Bytes, end: Bytes, place: Place) {
        let record = encode(&end, place);
        batch.hash.note("shard", &start);
        batch.hash.absorb_bytes(&record);
        batch.overlay.put(key_layout::shard(batch.layout, &start), record);
        self.0.insert(start, (end, place));
    }

    fn remove(&mut self, batch: &mut Batch, start: &Bytes) {
        batch.overlay.delete(key_layout::shard(batch.layout, start));
        self.0.remove(start);
    }
}
