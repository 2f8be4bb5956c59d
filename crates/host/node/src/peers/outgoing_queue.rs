//! The messages that wait to be sent to one member.
//!
//! Urgent messages (heartbeats, votes, acknowledgements) overtake those that carry data. Data waits
//! in one *lane* for each group, and the lanes take turns. So a member that lags in topics stays
//! current in keys.
//!
//! Invariant: each lane keeps its order. The queue drops messages when it is full or there is no
//! connection. The protocols above repeat them.

use clocks::GroupId;
use consensus::Body;
use replica::PeerMessage;
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;

/// Most bytes of data that wait. The last message may exceed the limit.
const DATA_BYTES_MAX: usize = 32 << 20;
/// A lane with fewer bytes takes a message even if the others have filled the queue.
const LANE_BYTES_MIN: usize = 256 << 10;
/// Most urgent messages that wait.
const URGENT_MAX: usize = 8192;
/// Weight of a message beyond its payload.
const OVERHEAD: usize = 64;
/// Bytes of small messages that a lane sends in one turn. A message with more is large.
const SMALL_BYTES_MAX: usize = 64 << 10;

#[derive(Default)]
pub(super) struct OutgoingQueue {
    state: Mutex<State>,
    arrival: Notify,
}

/// A message that must be sent before any further one of its group.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Large {
    pub(super) group: GroupId,
    pub(super) message: PeerMessage,
}

#[derive(Default)]
struct State {
    connected: bool,
    urgent: VecDeque<PeerMessage>,
    /// In the order of their next turns for a large message. None is empty.
    lanes: VecDeque<Lane>,
}

struct Lane {
    group: GroupId,
    /// With their weights.
    messages: VecDeque<(usize, PeerMessage)>,
    bytes: usize,
}

impl OutgoingQueue {
    /// Queues a message. Returns false if it was dropped.
    pub(super) fn push(&self, message: PeerMessage) -> bool {
        let is_queued = self.state().push(message);
        if is_queued {
            self.arrival.notify_one();
        }
        is_queued
    }

    /// Empties the queue, when a connection begins or ends.
    pub(super) fn set_connected(&self, connected: bool) {
        *self.state() = State { connected, ..State::default() };
    }

    /// Waits for messages. Moves the urgent ones and a turn of small ones into `batch`, and returns
    /// the large one that follows them.
    pub(super) async fn take(&self, batch: &mut Vec<PeerMessage>) -> Option<Large> {
        loop {
            let large = {
                let mut state = self.state();
                state.take_small(batch, None);
                state.take_large()
            };
            if large.is_some() || !batch.is_empty() {
                return large;
            }
            self.arrival.notified().await;
        }
    }

    /// Moves the messages into `batch` that may pass an unfinished large message of a group.
    pub(super) fn take_beside(&self, batch: &mut Vec<PeerMessage>, group: GroupId) {
        self.state().take_small(batch, Some(group));
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn push(&mut self, message: PeerMessage) -> bool {
        if !self.connected {
            return false;
        }
        let Some((group, payload)) = data_in(&message) else {
            let has_room = self.urgent.len() < URGENT_MAX;
            self.urgent.extend(has_room.then_some(message));
            return has_room;
        };
        let weight = OVERHEAD + payload;
        let is_full = self.lanes.iter().map(|lane| lane.bytes).sum::<usize>() >= DATA_BYTES_MAX;
        match self.lanes.iter_mut().find(|lane| lane.group == group) {
            Some(lane) if is_full && lane.bytes >= LANE_BYTES_MIN => return false,
            Some(lane) => {
                lane.bytes += weight;
                lane.messages.push_back((weight, message));
            }
            None => {
                let messages = [(weight, message)].into();
                self.lanes.push_back(Lane { group, messages, bytes: weight });
            }
        }
        true
    }

    fn take_small(&mut self, batch: &mut Vec<PeerMessage>, except: Option<GroupId>) {
        batch.extend(self.urgent.drain(..));
        for lane in self.lanes.iter_mut().filter(|lane| Some(lane.group) != except) {
            let mut room = SMALL_BYTES_MAX;
            while let Some((weight, message)) = lane.messages.pop_front_if(|next| next.0 <= room) {
                room -= weight;
                lane.bytes -= weight;
                batch.push(message);
            }
        }
        self.lanes.retain(|lane| !lane.messages.is_empty());
    }

    fn take_large(&mut self) -> Option<Large> {
        let place = self.lanes.iter().position(|lane| lane.messages[0].0 > SMALL_BYTES_MAX)?;
        let mut lane = self.lanes.remove(place)?;
        let (group, (weight, message)) = (lane.group, lane.messages.pop_front()?);
        lane.bytes -= weight;
        if !lane.messages.is_empty() {
            self.lanes.push_back(lane);
        }
        Some(Large { group, message })
    }
}

/// The group and the approximate bytes of a message that carries data; `None` for an urgent one.
fn data_in(message: &PeerMessage) -> Option<(GroupId, usize)> {
    match message {
        PeerMessage::Consensus(message) => match &message.body {
            // Also without entries: a follower rejects an append that arrives before earlier ones,
            // and the leader then sends them all again.
            Body::Append { entries, .. } => {
                Some((message.group, entries.iter().map(consensus::Entry::weight).sum()))
            }
            Body::SnapshotChunk { data, .. } => Some((message.group, data.len())),
            _ => None,
        },
        PeerMessage::Propose { group, commands } => {
            Some((*group, commands.iter().map(|command| OVERHEAD + command.len()).sum()))
        }
        PeerMessage::StateHashes { group, hashes } => Some((*group, 16 * hashes.len())),
        // They must not come after a snapshot that includes their entries.
        PeerMessage::Answers { group, answers } => {
            Some((*group, answers.iter().map(|answer| OVERHEAD + answer.weight()).sum()))
        }
        PeerMessage::Heartbeats(_)
        | PeerMessage::ProposeRefused { .. }
        | PeerMessage::ReadIndex { .. }
        | PeerMessage::ReadIndexReply { .. }
        | PeerMessage::MemberCondition { .. }
        | PeerMessage::LearnersInSync { .. }
        | PeerMessage::GroupMembers { .. }
        | PeerMessage::Removed
        | PeerMessage::LatestStart { .. }
        | PeerMessage::WatchProgress { .. }
        | PeerMessage::Progress { .. } => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    const LARGE: usize = SMALL_BYTES_MAX;

    fn data(group: u32, bytes: usize) -> PeerMessage {
        PeerMessage::Propose { group: GroupId(group), commands: vec![Bytes::from(vec![0; bytes])] }
    }

    fn urgent(round: u64) -> PeerMessage {
        PeerMessage::ReadIndex { group: GroupId(1), round }
    }

    fn queue_of(messages: impl IntoIterator<Item = PeerMessage>) -> OutgoingQueue {
        let queue = OutgoingQueue::default();
        queue.set_connected(true);
        assert!(messages.into_iter().all(|message| queue.push(message)));
        queue
    }

    fn take(queue: &OutgoingQueue) -> Vec<PeerMessage> {
        let mut batch = Vec::new();
        let runtime = tokio::runtime::Builder::new_current_thread().build().expect("runtime");
        let large = runtime.block_on(queue.take(&mut batch));
        batch.extend(large.map(|large| large.message));
        batch
    }

    #[test]
    fn the_urgent_overtakes_data_and_data_goes_in_portions() {
        let [first, second, third] = [10, 40_000, 30_000].map(|bytes| move || data(1, bytes));
        let queue = queue_of([first(), second(), urgent(1), third(), urgent(2)]);
        assert_eq!(take(&queue), [urgent(1), urgent(2), first(), second()]);
        assert!(queue.push(urgent(3)));
        assert_eq!(take(&queue), [urgent(3), third()]);
    }

    #[test]
    fn groups_take_turns_and_each_keeps_its_order() {
        let queue = queue_of([data(2, LARGE), data(2, 1), data(2, LARGE + 1), data(3, LARGE)]);
        assert!(queue.push(data(1, 1)));
        assert_eq!(take(&queue), [data(1, 1), data(2, LARGE)]);
        assert!(queue.push(data(1, 2)) && queue.push(urgent(1)));
        let mut between_fragments = Vec::new();
        queue.take_beside(&mut between_fragments, GroupId(2));
        assert_eq!(between_fragments, [urgent(1), data(1, 2)]);
        assert_eq!(take(&queue), [data(2, 1), data(3, LARGE)]);
        assert_eq!(take(&queue), [data(2, LARGE + 1)]);
    }

    #[test]
    fn is_bounded_in_bytes_of_data_and_the_urgent_still_passes() {
        let queue = queue_of([]);
        let taken = (0..100).filter(|_| queue.push(data(2, 1 << 20))).count();
        assert_eq!(taken, 32);
        let taken = (0..100).filter(|_| queue.push(data(1, LANE_BYTES_MIN / 4))).count();
        assert_eq!(taken, 4, "one group does not crowd out another");
        assert!(queue.push(urgent(1)), "data does not crowd out the urgent");
        let taken = (0..2 * URGENT_MAX as u64).filter(|round| queue.push(urgent(*round))).count();
        assert_eq!(taken, URGENT_MAX - 1);
    }

    #[test]
    fn nothing_of_an_old_connection_is_sent_on_a_new_one() {
        let queue = OutgoingQueue::default();
        assert!(!queue.push(urgent(1)), "not connected");
        queue.set_connected(true);
        assert!(queue.push(urgent(2)) && queue.push(data(1, 10)));
        queue.set_connected(false);
        assert!(!queue.push(urgent(3)));
        queue.set_connected(true);
        assert!(queue.push(urgent(4)));
        assert_eq!(take(&queue), [urgent(4)]);
    }
}
