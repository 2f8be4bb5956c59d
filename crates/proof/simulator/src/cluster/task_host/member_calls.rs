//! Calls between the tasks of two members, such as those about locks.
//!
//! They take the links of the cluster, but a connection of their own. A call or its answer waits
//! while its link is blocked, and is lost after a while. So a call can arrive after its caller has
//! given up, and after a later one.

use super::{Channel, Done, WaitId};
use crate::cluster::network::Slot;
use crate::cluster::world::{Phase, World};
use bytes::Bytes;
use clocks::NodeId;
use determinism::{Chance, MILLISECOND};
use std::sync::{Arc, Mutex, PoisonError};

/// Nanoseconds after which a message tries a blocked link again …
const RESEND_INTERVAL: u64 = 200 * MILLISECOND;
/// … and how often it does.
const RESENDS: u32 = 15;
/// How often a connection breaks under a message while faults happen.
const LOST: Chance = Chance(2_000);
/// Mean nanoseconds by which a call of a backup is late, if it is.
const LATE_CALL: u64 = 100 * MILLISECOND;

/// The task that waits for an answer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Caller {
    cluster: u64,
    slot: Slot,
    life: u64,
    wait: WaitId,
}

/// A call on its way, or its answer.
enum Message {
    Call { to: Slot, content: Bytes },
    Answer { from: Slot, content: Option<Bytes> },
}

/// `None` if the member does not answer such calls.
type Answer = Option<Bytes>;

/// Answers that the tasks of a process have ready.
#[derive(Clone, Default)]
pub(super) struct Answers(Arc<Mutex<Vec<(Caller, Answer)>>>);

impl World {
    pub(super) fn call_member(&mut self, slot: Slot, wait: WaitId, member: NodeId, content: Bytes) {
        let caller = Caller { cluster: self.cluster, slot, life: self.nodes[slot].life, wait };
        match self.slot_of(member) {
            Some(to) => self.carry(caller, Message::Call { to, content }, RESENDS),
            None => self.answer_caller(caller, None, 0),
        }
    }

    /// Sends the answers that tasks have given.
    pub(super) fn send_answers(&mut self, from: Slot) {
        let Answers(ready) = &self.process(from).tasks.answers;
        let ready = std::mem::take(&mut *ready.lock().unwrap_or_else(PoisonError::into_inner));
        for (caller, content) in ready {
            self.process(from).tasks.backup_callers.retain(|other| *other != caller);
            self.carry(caller, Message::Answer { from, content }, RESENDS);
        }
    }

    /// A process ends, and its connections close. Uploads have timeouts of minutes and rely on
    /// that.
    pub(crate) fn fail_backup_calls(&mut self, slot: Slot) {
        let Some(process) = &mut self.nodes[slot].process else { return };
        for caller in std::mem::take(&mut process.tasks.backup_callers) {
            self.carry(caller, Message::Answer { from: slot, content: None }, RESENDS);
        }
    }

    fn carry(&mut self, caller: Caller, message: Message, resends: u32) {
        let (from, to) = match message {
            Message::Call { to, .. } => (caller.slot, to),
            Message::Answer { from, .. } => (from, caller.slot),
        };
        let is_open = self.network.is_open(from, to);
        if !is_open && resends > 0 {
            return self.after(RESEND_INTERVAL, move |world| {
                world.carry(caller, message, resends - 1);
            });
        }
        let mut delay = self.network.delay(from, to);
        let is_lost = self.phase == Phase::Safety && self.rng.chance(LOST);
        if !is_open || is_lost || !self.nodes[to].is_up() || caller.cluster != self.cluster {
            return self.answer_caller(caller, None, delay);
        }
        match message {
            Message::Call { content, .. } => {
                if Channel::of(&content) == Channel::Backups {
                    self.process(to).tasks.backup_callers.push(caller);
                    let late = self.swarm.archive.as_ref().map(|archive| archive.late_call);
                    if self.phase == Phase::Safety && late.is_some_and(|it| self.rng.chance(it)) {
                        delay += self.rng.exponential(LATE_CALL);
                    }
                }
                self.in_process(to, delay, move |world| world.on_member_call(to, caller, content));
            }
            Message::Answer { content, .. } => self.answer_caller(caller, content, delay),
        }
    }

    fn on_member_call(&mut self, slot: Slot, caller: Caller, content: Bytes) {
        self.trace.bytes(&content);
        let tasks = &self.process(slot).tasks;
        let (host, Answers(ready)) = (tasks.handle(Channel::of(&content)), tasks.answers.clone());
        let answering = async move {
            let answer = host.called(content).await;
            ready.lock().unwrap_or_else(PoisonError::into_inner).push((caller, answer));
        };
        self.begin_background(slot, Box::pin(answering));
    }

    fn answer_caller(&mut self, caller: Caller, answer: Option<Bytes>, delay: u64) {
        let Caller { slot, life, wait, .. } = caller;
        if self.nodes[slot].life == life {
            self.in_process(slot, delay, move |world| {
                world.end_wait(slot, wait, Done::Called(answer));
            });
        }
    }
}
