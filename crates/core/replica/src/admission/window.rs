//! Congestion Window: how many bytes of bulk writes this node has in flight in one group.
//!
//! It follows latency, as in FAST TCP (Wei, Jin, Low and Hegde, 2006). Once in a round trip, it
//! moves to `base + window * target / latency`, or to twice its size while latency is below the
//! target. It settles at the base plus what the group finishes within the target, so remote
//! members get a large window and slow disks a small one. Windows that share a bottleneck become
//! equal.
//!
//! Invariant: an empty window takes a write of any size.

use crate::limits::{QUEUEING_TARGET, WINDOW_BASE_BYTES, WINDOW_GROWTH_MAX};
use clocks::Monotonic;
use mutants::{Bug, Threshold, planted};
use std::time::Duration;

/// What a window depends on besides the latency of its writes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Path {
    /// The time that a write spends in an idle network.
    pub(crate) delay: Duration,
    /// The busy windows, of all groups and nodes, that share this node's log. They share the base.
    pub(crate) senders: usize,
    /// The leader takes no more uncommitted bytes.
    pub(crate) bytes_max: usize,
}

/// A write, and the window when it was admitted.
#[derive(Clone, Copy)]
pub(super) struct Sent {
    at: Monotonic,
    bytes: usize,
    window_bytes: usize,
}

pub(super) struct Window {
    /// Never zero.
    bytes: usize,
    in_flight: usize,
}

impl Default for Window {
    fn default() -> Window {
        Window { bytes: base_bytes(), in_flight: 0 }
    }
}

impl Window {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn in_flight(&self) -> usize {
        self.in_flight
    }

    /// The last write may overdraw the window.
    pub(super) fn has_room(&self, bytes: usize) -> bool {
        let needed = if planted(Bug::LargeWriteNeverFits) { bytes } else { 1 };
        !Threshold::WindowBaseBytes.crossed_if(self.in_flight + needed > self.bytes)
    }

    pub(super) fn take(&mut self, bytes: usize, now: Monotonic) -> Sent {
        self.in_flight += bytes;
        Sent { at: now, bytes, window_bytes: self.bytes }
    }

    pub(super) fn give_back(&mut self, bytes: usize) {
        self.in_flight -= bytes;
    }

    /// A write has ended. It moves the window towards its goal by its share of the window.
    pub(super) fn adapt(&mut self, sent: Sent, now: Monotonic, path: Path, queued_bytes: usize) {
        let target = path.delay.saturating_add(path.delay / 4 + QUEUEING_TARGET).as_micros();
        let scaled = match now.since(sent.at).as_micros() {
            latency if latency <= target => 2 * sent.window_bytes,
            latency => (sent.window_bytes as u128 * target / latency) as usize,
        };
        let most = path.bytes_max.min(base_bytes() * WINDOW_GROWTH_MAX);
        let goal = (base_bytes().div_ceil(path.senders.max(1)) + scaled).min(most);
        // Low latency proves nothing about a window that is not used up.
        if goal > self.bytes && queued_bytes == 0 {
            return;
        }
        let whole = sent.window_bytes as u64;
        let share = whole.min(sent.bytes as u64);
        self.bytes = ((goal as u64 * share + self.bytes as u64 * (whole - share)) / whole) as usize;
        assert!(self.bytes > 0, "a window never closes");
    }
}

fn base_bytes() -> usize {
    Threshold::WindowBaseBytes.of(WINDOW_BASE_BYTES)
}
