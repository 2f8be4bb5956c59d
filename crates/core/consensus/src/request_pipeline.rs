//! Request Pipeline: the leader sends appends without waiting for earlier answers, within a window
//! of messages and bytes.
//!
//! Used by Raft (thesis, section 10.2.1), Kafka producers and HTTP/2. Invariants: `matched < next`
//! while replicating; `window_bytes` is the sum over the window; `vouched` never regresses within a
//! leadership. Not here: building the messages (`append_entries`).

use crate::snapshot_transfer::OutgoingSnapshot;
use crate::{Config, PeerProgress, ProgressState};
use alloc::collections::VecDeque;
use clocks::{LogIndex, LogPosition, Monotonic, NodeId};
use core::time::Duration;

/// An unanswered append.
#[derive(Clone, Copy, Debug)]
struct Request {
    last: LogIndex,
    bytes: usize,
    sent: Sent,
}

/// When a message was sent, in time and in heartbeat rounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sent {
    /// The latest heartbeat round at that time.
    pub(crate) round: u64,
    pub(crate) at: Monotonic,
}

impl Sent {
    /// Whether this message may be lost: the peer has just answered the later `round`, and
    /// `timeout` has passed.
    pub(crate) fn is_overdue(self, now: Monotonic, round: u64, timeout: Duration) -> bool {
        self.round < round && now.since(self.at) >= timeout
    }
}

/// An append that finds out whether the peer holds `previous`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Probe {
    pub(crate) previous: LogPosition,
    pub(crate) committed: LogIndex,
    pub(crate) sent: Sent,
}

#[derive(Debug)]
pub(crate) enum Sending {
    /// One append at a time, until the leader finds the last entry that both logs share. `None` if
    /// no append is in flight.
    Probe(Option<Probe>),
    /// Several appends in flight.
    Replicate,
    /// A snapshot, chunk by chunk.
    Snapshot(OutgoingSnapshot),
}

/// A leader's view of one other member.
#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) sending: Sending,
    /// The peer durably holds the leader's log up to this index. Lowered if the peer lost its log.
    pub(crate) matched: LogIndex,
    /// The part of `matched` that counts for commits. A damaged peer does not raise it.
    pub(crate) vouched: LogIndex,
    /// The next entry to send.
    pub(crate) next: LogIndex,
    window: VecDeque<Request>,
    window_bytes: usize,
    /// The host is reading entries from this index on for the peer.
    pub(crate) reading: Option<LogIndex>,
    /// The highest committed index that the peer was told, of the entries that it holds.
    pub(crate) told: LogIndex,
    /// The same, as of the last `announce_commits`.
    pub(crate) announced: LogIndex,
    /// When the peer last answered.
    pub(crate) heard: Monotonic,
    /// The latest heartbeat round that the peer answered.
    pub(crate) answered_round: u64,
    /// Send time of the latest answered round that counts for the lease.
    pub(crate) promised_from: Option<Monotonic>,
    /// When the window was last checked for lost appends.
    checked: Monotonic,
    /// Since when the peer has been denying entries that it had acknowledged.
    denies_since: Option<Monotonic>,
    /// If the peer returned damaged: the nonce of its return, and the entry appended after it.
    pub(crate) returned: Option<(u64, LogPosition)>,
}

impl Peer {
    /// A peer whose log is unknown. The leader first probes at `next`.
    pub(crate) fn new(next: LogIndex, now: Monotonic) -> Peer {
        Peer {
            sending: Sending::Probe(None),
            matched: 0,
            vouched: 0,
            next,
            window: VecDeque::new(),
            window_bytes: 0,
            reading: None,
            told: 0,
            announced: 0,
            heard: now,
            answered_round: 0,
            promised_from: None,
            checked: now,
            denies_since: None,
            returned: None,
        }
    }

    /// Whether no append is in flight.
    pub(crate) fn is_idle(&self) -> bool {
        self.window.is_empty()
    }

    pub(crate) fn has_room(&self, config: &Config) -> bool {
        self.window.len() < config.max_inflight_messages
            && (self.window.is_empty() || self.window_bytes < config.max_inflight_bytes)
    }

    /// Most bytes that the next append may have.
    pub(crate) fn room_bytes(&self, config: &Config) -> usize {
        config.max_append_bytes.min(config.max_inflight_bytes.saturating_sub(self.window_bytes))
    }

    /// An append with entries up to `last` was sent.
    pub(crate) fn sent(&mut self, last: LogIndex, bytes: usize, sent: Sent) {
        assert!(last >= self.next, "an append in the window has entries");
        self.window.push_back(Request { last, bytes, sent });
        self.window_bytes += bytes;
        self.next = last + 1;
    }

    /// Probes from `next` on, and forgets all appends in flight.
    pub(crate) fn probe_from(&mut self, next: LogIndex) {
        self.sending = Sending::Probe(None);
        self.next = next;
        self.clear_window();
        self.reading = None;
    }

    /// The peer denies entries that it had acknowledged. One such answer may just be late. Returns
    /// true, meaning that the peer has lost entries, if it keeps denying them for `timeout` and
    /// acknowledges nothing in between.
    pub(crate) fn has_lost_entries(&mut self, now: Monotonic, timeout: Duration) -> bool {
        let since = *self.denies_since.get_or_insert(now);
        let has_lost = now.since(since) >= timeout;
        if has_lost {
            self.denies_since = None;
        }
        has_lost
    }

    /// The peer acknowledged everything up to `matched`.
    pub(crate) fn acknowledged(&mut self, matched: LogIndex, log_start: LogIndex) {
        if matched >= self.matched {
            self.denies_since = None;
        }
        // A late answer does not lower `matched`.
        let matched = self.matched.max(matched);
        self.matched = matched;
        while let Some(request) = self.window.pop_front_if(|request| request.last <= matched) {
            self.window_bytes -= request.bytes;
        }
        match &self.sending {
            Sending::Replicate => self.next = self.next.max(matched + 1),
            Sending::Probe(probe) => {
                let told = probe.map_or(0, |probe| probe.committed.min(matched));
                self.replicate_after(matched, told);
            }
            Sending::Snapshot(snapshot) if matched >= log_start => {
                let told = snapshot.index().min(matched);
                self.replicate_after(matched, told);
            }
            // The peer installed the snapshot, but the log now begins even later: it needs another.
            Sending::Snapshot(snapshot) if (1..=matched).contains(&snapshot.index()) => {
                self.needs_snapshot();
            }
            Sending::Snapshot(_) => {}
        }
    }

    fn replicate_after(&mut self, matched: LogIndex, told: LogIndex) {
        self.sending = Sending::Replicate;
        self.matched = matched;
        self.next = matched + 1;
        self.told = told;
        self.clear_window();
        self.reading = None;
    }

    /// The peer needs entries that the log no longer holds.
    pub(crate) fn needs_snapshot(&mut self) {
        self.sending = Sending::Snapshot(OutgoingSnapshot::new());
        self.clear_window();
        self.reading = None;
    }

    /// The peer answered heartbeat round `round`. A message sent before that round that is still
    /// unanswered after `timeout` may be lost, or its answer may wait for a slow disk. Returns
    /// whether the leader should send an empty append to find out.
    pub(crate) fn unpause(&mut self, now: Monotonic, round: u64, timeout: Duration) -> bool {
        match &mut self.sending {
            Sending::Probe(probe) => {
                probe.take_if(|probe| probe.sent.is_overdue(now, round, timeout));
                false
            }
            Sending::Replicate => {
                let first = self.window.front();
                let overdue = first.is_some_and(|r| r.sent.is_overdue(now, round, timeout));
                // A member that is no longer damaged has not yet vouched for its older entries.
                let ask =
                    (overdue || self.vouched < self.matched) && now.since(self.checked) >= timeout;
                if ask {
                    self.checked = now;
                }
                ask
            }
            Sending::Snapshot(snapshot) => {
                snapshot.unpause(now, round, timeout);
                false
            }
        }
    }

    /// A new connection was opened: all messages in flight count as lost.
    pub(crate) fn reconnected(&mut self) {
        if let Sending::Snapshot(snapshot) = &mut self.sending {
            snapshot.send_again();
        } else {
            self.probe_from(if self.matched > 0 { self.matched + 1 } else { self.next });
        }
    }

    fn clear_window(&mut self) {
        self.window.clear();
        self.window_bytes = 0;
    }

    pub(crate) fn progress(&self, node: NodeId) -> PeerProgress {
        PeerProgress {
            node,
            state: match self.sending {
                Sending::Probe(_) => ProgressState::Probe,
                Sending::Replicate => ProgressState::Replicate,
                Sending::Snapshot(_) => ProgressState::Snapshot,
            },
            matched: self.matched,
            vouched: self.vouched,
            next: self.next,
            inflight_messages: self.window.len(),
            inflight_bytes: self.window_bytes,
            heard: self.heard,
        }
    }

    pub(crate) fn check_invariants(&self, last: LogIndex, config: &Config) {
        let bytes: usize = self.window.iter().map(|request| request.bytes).sum();
        assert!(bytes == self.window_bytes, "the window knows its size");
        assert!(self.window.len() <= config.max_inflight_messages, "the window is bounded");
        assert!(self.vouched <= last && self.matched <= last, "matched <= last");
        assert!(self.next <= last + 1, "only entries of the log are sent");
        if matches!(self.sending, Sending::Replicate) {
            assert!(self.matched < self.next, "matched < next while replicating");
        }
    }
}
