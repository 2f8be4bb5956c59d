//! Admission Control: decides when the writes of this node's clients go to one group's leader.
//!
//! All groups share the log and the links, whose queues cannot be reordered. So writes wait here,
//! before they have a sequence number, and those queues stay short. CockroachDB's flow tokens
//! have the same purpose, and the same two classes:
//!
//! - A *light* write is one of a flow with few bytes outstanding. It passes at once, within a small
//!   allowance.
//! - All others are *bulk*. They take turns (`fair_queue`) for room in a window that follows the
//!   speed of the majority (`window`), and wait for replicas that fall behind (`pacing`).
//!
//! Each node limits its own writes, so a leader needs no second queue. Each group has its own
//! window, so a group without a majority blocks no other.
//!
//! Invariants: a flow keeps its order. A write that is rejected here was never sent. Each permit
//! comes back once, so an idle group has no bytes in flight.

mod fair_queue;
mod pacing;
mod progress_reports;
mod statistics;
mod window;

pub(crate) use pacing::Pacing;
pub(crate) use progress_reports::ProgressReports;
pub use progress_reports::ReplicaProgress;
pub use statistics::{AdmissionStatus, Bottleneck, Stage, Throttle};
pub(crate) use window::Path;

use crate::limits::{LIGHT_FLOW_BYTES, LIGHT_FLOWS};
use crate::{FlowId, RequestId};
use clocks::Monotonic;
use fair_queue::{Class, FairQueue, Queued};
use mutants::{Bug, Threshold, planted};
use statistics::Statistics;
use std::collections::BTreeMap;
use std::time::Duration;
use store::{Caller, Proposal};
use window::{Sent, Window};

/// A write is rejected this long before its deadline at most. Admitted later, it would time out
/// with an unknown outcome.
const COMMIT_TIME: Duration = Duration::from_secs(1);

/// A write of a client or task.
pub(crate) struct ClientWrite {
    pub(crate) request: RequestId,
    pub(crate) flow: FlowId,
    pub(crate) caller: Option<Caller>,
    pub(crate) command: Proposal,
    /// Of its log entry.
    pub(crate) bytes: usize,
    pub(crate) deadline: Monotonic,
}

/// The room that an admitted write takes until it ends.
pub(crate) struct Permit {
    flow: FlowId,
    bytes: usize,
    /// `None` if it has passed as a light write.
    bulk: Option<Sent>,
}

impl Permit {
    pub(crate) fn is_bulk(&self) -> bool {
        self.bulk.is_some()
    }
}

/// The queued and the admitted writes of this node in one group.
#[derive(Default)]
pub(crate) struct Admission {
    queue: FairQueue,
    /// Bytes of each flow that are queued or in flight. Invariant: none is zero.
    outstanding: BTreeMap<FlowId, usize>,
    /// Bytes of light writes in flight.
    light_bytes: usize,
    window: Window,
    /// Exists while this node sends bulk writes, and for a moment afterwards.
    pub(crate) pacing: Option<Pacing>,
    pub(crate) statistics: Statistics,
}

impl Admission {
    /// Returns a write that may pass at once, and queues any other.
    pub(crate) fn offer(
        &mut self,
        write: ClientWrite,
        now: Monotonic,
    ) -> Option<(ClientWrite, Permit)> {
        let outstanding = self.outstanding.entry(write.flow).or_default();
        *outstanding += write.bytes;
        let is_heavy = Threshold::LightFlowBytes.is_exceeded(*outstanding, LIGHT_FLOW_BYTES);
        let class = if is_heavy || planted(Bug::OneQueue) { Class::Heavy } else { Class::Light };
        let is_next = class == Class::Light && !self.queue.has_flow(write.flow);
        if (is_next || planted(Bug::FlowOvertaken)) && self.has_light_room(write.bytes) {
            return Some(self.admit_light(write));
        }
        let timeout = write.deadline.since(now);
        let expires = now.after(timeout - COMMIT_TIME.min(timeout / 4));
        self.queue.push(Queued { write, class, arrived: now, expires });
        None
    }

    /// Whether no write waits or is paced, and `offer` would pass this one as light.
    pub(crate) fn is_free_for(&self, flow: FlowId, bytes: usize) -> bool {
        let outstanding = self.outstanding.get(&flow).unwrap_or(&0) + bytes;
        let is_light = outstanding <= Threshold::LightFlowBytes.of(LIGHT_FLOW_BYTES);
        !self.is_busy() && is_light && self.has_light_room(bytes)
    }

    /// The next queued write that has room.
    pub(crate) fn next(&mut self, now: Monotonic) -> Option<(ClientWrite, Permit)> {
        if let Some(turn) = self.queue.first_light()
            && self.has_light_room(self.queue.bytes_of(turn))
        {
            let Queued { write, arrived, .. } = self.queue.pop(turn);
            self.statistics.on_dequeued(write.bytes, now.since(arrived));
            return Some(self.admit_light(write));
        }
        let turn = self.queue.first()?;
        if self.bottleneck().is_some() || !self.window.has_room(self.queue.bytes_of(turn)) {
            return None;
        }
        let Queued { write, arrived, .. } = self.queue.pop(turn);
        self.statistics.on_dequeued(write.bytes, now.since(arrived));
        let bulk = Some(self.window.take(write.bytes, now));
        let permit = Permit { flow: write.flow, bytes: write.bytes, bulk };
        Some((write, permit))
    }

    /// An admitted write has ended. Without a `path`, its latency does not change the window.
    pub(crate) fn release(&mut self, permit: Permit, now: Monotonic, path: Option<Path>) {
        let Permit { flow, bytes, bulk } = permit;
        self.forget(flow, bytes);
        let Some(sent) = bulk else {
            self.light_bytes -= bytes;
            return;
        };
        self.window.give_back(bytes);
        if let Some(path) = path {
            self.window.adapt(sent, now, path, self.queue.bytes());
        }
    }

    /// Takes a queued write that has waited too long.
    pub(crate) fn next_expired(&mut self, now: Monotonic) -> Option<RequestId> {
        let Queued { write, .. } = self.queue.pop_expired(now)?;
        self.forget(write.flow, write.bytes);
        self.statistics.expired += 1;
        Some(write.request)
    }

    pub(crate) fn deadline(&self) -> Option<Monotonic> {
        self.queue.deadline()
    }

    pub(crate) fn queued(&self) -> usize {
        self.queue.len()
    }

    pub(crate) fn queued_bytes(&self) -> usize {
        self.queue.bytes()
    }

    pub(crate) fn bulk_bytes(&self) -> usize {
        self.window.in_flight()
    }

    /// Whether writes are queued, or bulk writes are in flight.
    pub(crate) fn is_busy(&self) -> bool {
        self.queued() + self.bulk_bytes() > 0
    }

    /// The replica that bulk writes wait for now.
    pub(crate) fn bottleneck(&self) -> Option<Bottleneck> {
        self.pacing.as_ref()?.bottleneck()
    }

    pub(crate) fn status(&self) -> AdmissionStatus {
        AdmissionStatus {
            queued: self.queued(),
            queued_bytes: self.queued_bytes(),
            in_flight_bytes: self.light_bytes + self.bulk_bytes(),
            window_bytes: self.window.bytes(),
            unpaced: self.pacing.iter().flat_map(Pacing::unpaced).collect(),
            ..self.statistics.status()
        }
    }

    /// A write leaves as much room as it takes, so a crowd of larger ones never blocks small ones.
    fn has_light_room(&self, bytes: usize) -> bool {
        self.light_bytes + 2 * bytes <= LIGHT_FLOWS * Threshold::LightFlowBytes.of(LIGHT_FLOW_BYTES)
    }

    fn admit_light(&mut self, write: ClientWrite) -> (ClientWrite, Permit) {
        self.light_bytes += write.bytes;
        let permit = Permit { flow: write.flow, bytes: write.bytes, bulk: None };
        (write, permit)
    }

    fn forget(&mut self, flow: FlowId, bytes: usize) {
        let left = self.outstanding.remove(&flow).expect("the write was counted") - bytes;
        if left > 0 {
            self.outstanding.insert(flow, left);
        }
    }
}
