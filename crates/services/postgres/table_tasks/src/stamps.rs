//! Stamps: a member asks the counter at the first group's leader (`sql_transactions`).
//!
//! Each member has one call under way, and the leader serves the calls of all members with one read
//! barrier. A stamp comes with the first group's last change of shared rows, so a wide snapshot
//! needs no further word from that group. That holds up to the stamp, because a change of shared
//! rows takes its own stamp only after it is prepared.

use crate::limits::{CLUSTER_TIMEOUT, COMMIT_TIME_MAX, COMMIT_TIME_MIN, LOCK_INTERVAL, STAMP_CALL};
use crate::shared_calls::SharedCalls;
use crate::{Tables, lock, repair, unread};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::{GroupId, NodeId};
use mutants::{Bug, planted};
use replica::RequestError;
use sql_rows::limits::STAMPS_LEVEL;
use sql_rows::{Command, Outcome, Timestamp, stamp_step};
use sql_transactions::{StampCounter, StampRequest};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use store::DecodeError;
use store::codec::{get_flags, get_u32, get_u64};
use tasks::{Host, Pending, SharedHost};

/// The first byte of a call for a stamp.
pub(crate) const KIND: u8 = 70;

#[derive(Default)]
pub(crate) struct Stamps {
    calls: Arc<SharedCalls<StampRequest, Stamp>>,
    counter: Mutex<StampCounter>,
    /// The greatest one that this member has got.
    last: AtomicU64,
    /// The latest change of a locked row that a keeper has reported. That of a sequence may lie
    /// ahead of the counter, since its mark takes no stamp.
    floor: AtomicU64,
    /// How long this member's last stamped commit took, in microseconds.
    commit_micros: AtomicU64,
}

/// The counter's answer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stamp {
    pub(crate) at: Timestamp,
    /// Shared rows are the same from then until `at`. `None`: a change of them is prepared.
    pub(crate) shared_since: Option<Timestamp>,
    pub(crate) feature_level: u32,
}

impl Stamps {
    pub(crate) fn note_change(&self, at: Timestamp) {
        self.floor.fetch_max(at.0, Relaxed);
    }

    pub(crate) fn note_commit_time(&self, time: Duration) {
        self.commit_micros.store(time.min(COMMIT_TIME_MAX).as_micros() as u64, Relaxed);
    }

    /// The timestamp itself, if a group may take it for a stamp.
    pub(crate) fn vouch_for(&self, at: Timestamp) -> Option<Timestamp> {
        (at.0.is_multiple_of(stamp_step()) && at.0 <= self.last.load(Relaxed)).then_some(at)
    }

    /// A repair may have taken the counter back.
    pub(crate) fn forget(&self) {
        self.last.store(0, Relaxed);
    }
}

impl Tables {
    /// Whether the cluster has a counter of stamps, as far as this member knows.
    pub(crate) fn uses_stamps(&self) -> bool {
        self.routes.feature_level() >= STAMPS_LEVEL
            && self.routes().is_some_and(|routes| routes.groups().len() > 1)
    }

    /// The timestamp for a snapshot, which is not below `above`.
    pub(crate) async fn snapshot_stamp(
        self: &Arc<Tables>,
        host: &SharedHost,
        above: Timestamp,
    ) -> Result<Stamp, String> {
        let above = above.max(Timestamp(self.stamps.floor.load(Relaxed)));
        self.stamp(host, StampRequest { above, commits_within: None }).await
    }

    /// A stamp above this timestamp, for a transaction whose COMMIT has arrived.
    pub(crate) async fn commit_stamp(
        self: &Arc<Tables>,
        host: &SharedHost,
        above: Timestamp,
    ) -> Result<Timestamp, String> {
        let last = Timestamp(self.stamps.last.load(Relaxed) / stamp_step() * stamp_step());
        if last > above && planted(Bug::StampBeforeCommit) {
            return Ok(last);
        }
        let time = 2 * Duration::from_micros(self.stamps.commit_micros.load(Relaxed));
        let request = StampRequest { above, commits_within: Some(time.max(COMMIT_TIME_MIN)) };
        self.stamp(host, request).await.map(|stamp| stamp.at)
    }

    async fn stamp(
        self: &Arc<Tables>,
        host: &SharedHost,
        request: StampRequest,
    ) -> Result<Stamp, String> {
        let give_up = host.now().after(CLUSTER_TIMEOUT);
        loop {
            if let Some(stamp) = self.shared_stamp(host, request).await {
                self.stamps.last.fetch_max(stamp.at.0, Relaxed);
                return Ok(stamp);
            }
            let first = self.first().and_then(|first| self.newest_head(&**host, first));
            if first.is_some_and(|(head, _)| head.is_fenced) {
                return Err(repair::CLOSED.to_owned());
            }
            if host.now() >= give_up {
                return Err(unread(&RequestError::TimedOut));
            }
            host.pause(LOCK_INTERVAL).await;
        }
    }

    async fn shared_stamp(
        self: &Arc<Tables>,
        host: &SharedHost,
        request: StampRequest,
    ) -> Option<Stamp> {
        let (tables, calling) = (Arc::clone(self), Arc::clone(host));
        let call = move |request| {
            let (tables, host) = (Arc::clone(&tables), Arc::clone(&calling));
            async move { tables.call_counter(&*host, request).await }
        };
        self.stamps.calls.ask(host, (request, StampRequest::join), call).await
    }

    async fn call_counter(&self, host: &dyn Host, request: StampRequest) -> Option<Stamp> {
        let first = self.first()?;
        // Any member with a copy can count. Only one should, since each ends the other's block.
        if host.leads(first).is_some() || host.member() == NodeId(0) {
            return self.count_stamp(host, first, request).await;
        }
        let leader = self.likely_leader(host, first).filter(|leader| *leader != host.member());
        let answer = match leader {
            Some(leader) => host.within(STAMP_CALL, host.call(leader, encode(request))).await,
            None => None,
        };
        let stamp = answer.flatten().and_then(|answer| Stamp::decode(answer).ok());
        self.note_leader(first, leader.filter(|_| stamp.is_some()));
        stamp
    }

    /// No other call runs meanwhile. So a change of shared rows that has an earlier stamp is
    /// prepared in the head that this one reads.
    async fn count_stamp(
        &self,
        host: &dyn Host,
        first: GroupId,
        request: StampRequest,
    ) -> Option<Stamp> {
        if !planted(Bug::CounterRepeatsStamps) {
            host.barrier_within(first, STAMP_CALL).await.ok()?;
        }
        loop {
            let (head, reader) = self.newest_head(host, first).filter(|it| !it.0.is_fenced)?;
            let state = (head.clock, reader.reserved_stamps());
            drop(reader);
            if let Some(at) = lock(&self.stamps.counter).take(request, state, host.now()) {
                let shared_since = (!head.holds_shared_rows).then_some(head.shared_since);
                return Some(Stamp { at, shared_since, feature_level: head.feature_level });
            }
            // A block that ends at the greatest timestamp is of no use, and neither is the next.
            request.above.max(state.0).max(state.1).0.checked_add(2 * sql_rows::stamp_block())?;
            let reserve = Command::ReserveStamps(request.above).into();
            match host.write_within::<Command>(None, first, reserve, STAMP_CALL).await {
                Ok(Outcome::Stamps(start)) => {
                    let counter = &mut *lock(&self.stamps.counter);
                    if planted(Bug::CounterRepeatsStamps) {
                        *counter = StampCounter::default();
                    }
                    counter.on_reserved(start);
                }
                _ => return None,
            }
        }
    }

    pub(crate) fn on_stamp_call(
        self: &Arc<Tables>,
        host: SharedHost,
        call: Bytes,
    ) -> Pending<Option<Bytes>> {
        let tables = Arc::clone(self);
        Box::pin(async move {
            let (request, first) = (decode(call).ok()?, tables.find_first(&*host).ok()??);
            host.leads(first)?;
            tables.shared_stamp(&host, request).await.map(Stamp::encode)
        })
    }
}

fn encode(StampRequest { above, commits_within }: StampRequest) -> Bytes {
    let mut out = BytesMut::with_capacity(13);
    out.put_u8(KIND);
    out.put_u64(above.0);
    out.put_u32(commits_within.map_or(0, |time| time.as_micros() as u32));
    out.freeze()
}

fn decode(mut call: Bytes) -> Result<StampRequest, DecodeError> {
    let input = &mut call.split_off(1);
    let (above, time) = (Timestamp(get_u64(input)?), Duration::from_micros(get_u32(input)?.into()));
    let commits_within = (!time.is_zero()).then(|| time.min(2 * COMMIT_TIME_MAX));
    Ok(StampRequest { above, commits_within })
}

impl Stamp {
    fn encode(self) -> Bytes {
        let mut out = BytesMut::with_capacity(21);
        out.put_u64(self.at.0);
        out.put_u32(self.feature_level);
        out.put_u8(self.shared_since.is_some().into());
        self.shared_since.into_iter().for_each(|since| out.put_u64(since.0));
        out.freeze()
    }

    fn decode(mut answer: Bytes) -> Result<Stamp, DecodeError> {
        let input = &mut answer;
        let (at, feature_level) = (Timestamp(get_u64(input)?), get_u32(input)?);
        let shared_since = (get_flags(input, 1)? == 1).then(|| get_u64(input)).transpose()?;
        Ok(Stamp { at, shared_since: shared_since.map(Timestamp), feature_level })
    }
}
