//! Reads a range with all options of etcd's `RangeRequest` (etcd `server/etcdserver/txn`,
//! `executeRange`), at once or in chunks.
//!
//! Invariant: the memory for a read depends on the size of its result and not of the range, and the
//! result is limited. The steps have the same order as in etcd: revision filters, sorting, limit,
//! projection. `count` is the number of keys in the range before all these steps.

use super::{KeyspaceView, Stop};
use crate::range::{KeyValue, Projection, Range, Revision, SortOrder, SortTarget};
use crate::reply::{KeyspaceError, RangeReply};
use crate::request_memory::{RequestMemory, weigh};
use bytes::Bytes;
use std::cmp::Ordering;
use store::StoreFailure;

impl KeyspaceView<'_> {
    /// Executes a range read.
    pub(crate) fn range(
        &self,
        range: &Range,
        memory: &RequestMemory<'_>,
    ) -> Result<RangeReply, Stop> {
        let revision = self.resolve(range.revision)?;
        let reply = RangeReply { revision: self.revision, ..RangeReply::default() };
        if range.projection == Projection::CountOnly {
            return Ok(RangeReply { count: self.count(&range.keys, revision)?, ..reply });
        }
        let mut reply = match Plan::of(range) {
            Plan::InOrder { sort } => self.read_in_order(range, revision, sort, reply, memory)?,
            Plan::Everything { order } => {
                self.read_sorted(range, revision, order, reply, memory)?
            }
        };
        if range.projection == Projection::KeysOnly {
            reply.pairs.iter_mut().for_each(|pair| pair.value = Bytes::new());
        }
        Ok(reply)
    }

    /// Reads the first pairs in key order, up to the limit.
    fn read_in_order(
        &self,
        range: &Range,
        revision: Revision,
        sort: Option<SortTarget>,
        mut reply: RangeReply,
        memory: &RequestMemory<'_>,
    ) -> Result<RangeReply, Stop> {
        let limit = limit_of(range);
        // etcd reads one pair more than the limit and then sorts. So a sort without an order sees
        // exactly these pairs.
        let wanted = limit.saturating_add(usize::from(sort.is_some()));
        let mut pairs = self.pairs(&range.keys, revision)?;
        while reply.pairs.len() < wanted {
            let Some(mut pair) = pairs.next()? else { break };
            reply.count += 1;
            if range.projection == Projection::KeysOnly {
                detach(&mut pair, range.projection, sort);
            }
            memory.take(weigh(&pair))?;
            reply.pairs.push(pair);
        }
        while pairs.skip_one()? {
            reply.count += 1;
        }
        reply.more = reply.count > i64::try_from(limit).unwrap_or(i64::MAX);
        if let Some(target) = sort {
            reply.pairs.sort_by(|a, b| compare_by(target, a, b));
            memory.truncate(&mut reply.pairs, limit);
        }
        Ok(reply)
    }

    /// Visits every pair, and keeps those that may be among the first `limit` after sorting.
    fn read_sorted(
        &self,
        range: &Range,
        revision: Revision,
        order: (SortTarget, SortOrder),
        mut reply: RangeReply,
        memory: &RequestMemory<'_>,
    ) -> Result<RangeReply, Stop> {
        let limit = limit_of(range);
        let by = |a: &KeyValue, b: &KeyValue| match order {
            (target, SortOrder::Descend) => compare_by(target, b, a),
            (target, _) => compare_by(target, a, b),
        };
        let mut matching = 0usize;
        let mut pairs = self.pairs(&range.keys, revision)?;
        while let Some(mut pair) = pairs.next()? {
            reply.count += 1;
            if !passes(range, &pair) {
                continue;
            }
            matching += 1;
            detach(&mut pair, range.projection, Some(order.0));
            memory.take(weigh(&pair))?;
            reply.pairs.push(pair);
            if reply.pairs.len() > limit.saturating_mul(2).saturating_add(SLACK) {
                reply.pairs.sort_by(by);
                memory.truncate(&mut reply.pairs, limit);
            }
        }
        reply.pairs.sort_by(by);
        memory.truncate(&mut reply.pairs, limit);
        reply.more = matching > limit;
        Ok(reply)
    }
}

/// A sorted read keeps up to twice the limit plus this many pairs before it drops the last ones.
const SLACK: usize = 64;
/// Values that are longer than this usually have an engine block of their own.
const BLOCK_BYTES: usize = 4096;

/// Drops the value if it is neither requested nor needed for sorting. Copies small data, so that
/// the pair does not keep a whole engine block in memory.
fn detach(pair: &mut KeyValue, projection: Projection, sort: Option<SortTarget>) {
    pair.key = Bytes::copy_from_slice(&pair.key);
    if projection == Projection::KeysOnly && sort != Some(SortTarget::Value) {
        pair.value = Bytes::new();
    } else if pair.value.len() < BLOCK_BYTES {
        pair.value = Bytes::copy_from_slice(&pair.value);
    }
}

enum Plan {
    /// There are no filters, and the reply is in key order, so the read stops at the limit. `sort`
    /// only reorders the pairs that were read.
    InOrder { sort: Option<SortTarget> },
    /// The read must visit all pairs, because of a filter or a sort order.
    Everything { order: (SortTarget, SortOrder) },
}

impl Plan {
    fn of(range: &Range) -> Plan {
        let filtered = range.min_mod_revision != 0
            || range.max_mod_revision != 0
            || range.min_create_revision != 0
            || range.max_create_revision != 0;
        match (range.sort_target, range.sort_order) {
            (SortTarget::Key, SortOrder::None | SortOrder::Ascend) if !filtered => {
                Plan::InOrder { sort: None }
            }
            (target, SortOrder::None) if !filtered => Plan::InOrder { sort: Some(target) },
            order => Plan::Everything { order },
        }
    }
}

fn limit_of(range: &Range) -> usize {
    match usize::try_from(range.limit) {
        Ok(0) | Err(_) => usize::MAX,
        Ok(limit) => limit,
    }
}

fn passes(range: &Range, pair: &KeyValue) -> bool {
    let within = |value, min, max| (min == 0 || value >= min) && (max == 0 || value <= max);
    within(pair.mod_revision, range.min_mod_revision, range.max_mod_revision)
        && within(pair.create_revision, range.min_create_revision, range.max_create_revision)
}

fn compare_by(target: SortTarget, a: &KeyValue, b: &KeyValue) -> Ordering {
    match target {
        SortTarget::Key => a.key.cmp(&b.key),
        SortTarget::Version => a.version.cmp(&b.version),
        SortTarget::Create => a.create_revision.cmp(&b.create_revision),
        SortTarget::Mod => a.mod_revision.cmp(&b.mod_revision),
        SortTarget::Value => a.value.cmp(&b.value),
    }
}

/// The position of a range read in chunks. It holds no pairs, so it may wait for a slow client. The
/// reader's snapshot stays open as long.
#[derive(Clone, Debug)]
pub struct RangeCursor {
    range: Range,
    revision: Revision,
    /// Pairs returned so far.
    returned: usize,
    count: i64,
    finished: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RangeChunk {
    pub pairs: Vec<KeyValue>,
    /// Set in the last chunk.
    pub end: Option<RangeEnd>,
}

/// The information that is available only at the end of the range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RangeEnd {
    /// Whether there are more pairs than `limit`.
    pub more: bool,
    /// Number of keys in the range, regardless of the limit.
    pub count: i64,
}

/// Why a range cannot be read in chunks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StreamError {
    /// The read was refused, as any read may be.
    Store(KeyspaceError),
    /// The read sorts or filters by revision, which needs the whole range at once.
    NotInKeyOrder,
}

impl RangeCursor {
    pub(crate) fn new(view: &KeyspaceView<'_>, range: &Range) -> Result<RangeCursor, StreamError> {
        let revision = view.resolve(range.revision).map_err(StreamError::Store)?;
        match Plan::of(range) {
            Plan::InOrder { sort: None } => Ok(RangeCursor {
                range: range.clone(),
                revision,
                returned: 0,
                count: 0,
                finished: false,
            }),
            _ => Err(StreamError::NotInKeyOrder),
        }
    }

    pub(crate) fn next_chunk(
        &mut self,
        view: &KeyspaceView<'_>,
        bytes_max: usize,
    ) -> Result<Option<RangeChunk>, StoreFailure> {
        if self.finished {
            return Ok(None);
        }
        let limit = match self.range.projection {
            Projection::CountOnly => 0,
            _ => limit_of(&self.range),
        };
        let mut chunk = RangeChunk::default();
        let mut bytes = 0;
        let mut pairs = view.pairs(&self.range.keys, self.revision)?;
        while self.returned < limit {
            let Some(mut pair) = pairs.next()? else { return Ok(Some(self.finish(chunk, false))) };
            self.count += 1;
            self.returned += 1;
            if self.range.projection == Projection::KeysOnly {
                detach(&mut pair, Projection::KeysOnly, None);
            }
            bytes += weigh(&pair);
            chunk.pairs.push(pair);
            if bytes >= bytes_max {
                if let Some(last) = chunk.pairs.last() {
                    self.range.keys = self.range.keys.behind(&last.key);
                }
                return Ok(Some(chunk));
            }
        }
        let before = self.count;
        while pairs.skip_one()? {
            self.count += 1;
        }
        let more = self.count > before && self.range.projection != Projection::CountOnly;
        Ok(Some(self.finish(chunk, more)))
    }

    fn finish(&mut self, mut chunk: RangeChunk, more: bool) -> RangeChunk {
        self.finished = true;
        chunk.end = Some(RangeEnd { more, count: self.count });
        chunk
    }
}
