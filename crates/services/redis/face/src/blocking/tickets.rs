//! Tickets: on the plain port, blocked clients wait in the leader's lines.
//!
//! The leader takes an element for a client, and the client's node claims it if the client is still
//! there. Otherwise the ticket leaves, and the leader puts the element back.
//!
//! Invariant: no ticket stays registered without a client. The tickets of a process have one owner,
//! and the leader's node dismisses every owner that no node answers for. A process that is unsure
//! about one of its tickets becomes a new owner, and its other clients register again.

use super::waiting_line::Place;
use super::waiting_pops::{CLOSED, begin_waiting, has_left};
use crate::change_watch;
use crate::connection::{Connection, Ended, TOO_LARGE};
use crate::front_end::Shared;
use crate::limits::{DISMISSAL_INTERVAL, LEAVING_RETRY, LEAVING_TIME, LEAVING_TRIES};
use crate::peer_calls::{Question, ask_all};
use crate::slots::unserved;
use crate::structure_group::{Failed, may_share, wall_ms};
use crate::thread_share::ThreadShare;
use node::NodeHandle;
use redis_commands::limits::WAITERS_FEATURE_LEVEL;
use redis_commands::{Access, Answer, Call, Ending, Program, Standing, Ticket, find};
use redis_slot_tasks::Unserved;
use replica::RequestError::{Fenced, NoSpace, Overloaded};
use std::hash::{BuildHasher, Hasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use structures::Reader;
use tokio::time::{Instant, sleep, timeout};

/// Draws the tickets of this process.
pub(crate) struct Tickets {
    owner: AtomicU64,
    next: AtomicU64,
}

/// A ticket of a connection that the leader may know.
#[derive(Clone, Copy)]
pub(crate) struct Registration {
    ticket: Ticket,
    /// Whether the leader may have taken something for it.
    takes: bool,
    /// Its last call may still take effect.
    is_unsure: bool,
}

enum Asked {
    Answered(Answer),
    Waiting(Ticket),
    /// The leader takes no writes now, and nothing was taken.
    Rejected,
}

impl Default for Tickets {
    fn default() -> Tickets {
        Tickets { owner: AtomicU64::new(new_owner()), next: AtomicU64::new(0) }
    }
}

fn new_owner() -> u64 {
    RandomState::new().build_hasher().finish()
}

impl Tickets {
    pub(crate) fn owner(&self) -> u64 {
        self.owner.load(Ordering::Relaxed)
    }

    fn draw(&self) -> Ticket {
        Ticket { owner: self.owner(), number: self.next.fetch_add(1, Ordering::Relaxed) }
    }

    /// Has all tickets of this ticket's owner dismissed.
    fn disown(&self, ticket: Ticket) {
        let order = Ordering::Relaxed;
        // If it fails, another connection has done the same.
        let _ = self.owner.compare_exchange(ticket.owner, new_owner(), order, order);
    }
}

impl Connection {
    pub(super) fn may_wait_at_leader(&self) -> bool {
        self.shared.is_plain()
            && self.node.members().borrow().feature_level >= WAITERS_FEATURE_LEVEL
    }

    /// `None`: the client has to wait at its node instead.
    pub(super) async fn wait_at_leader(
        &mut self,
        call: &Call,
        until: Option<Instant>,
    ) -> Option<Result<Answer, Ended>> {
        if call.only_reads()
            && let Some(answer) = self.take_now(call).await
        {
            return Some(Ok(answer));
        }
        let mut place: Option<Place> = None;
        let ended = loop {
            let begun = Instant::now();
            let ticket = match self.ask_leader(call).await {
                Asked::Waiting(ticket) => ticket,
                Asked::Rejected => break None,
                Asked::Answered(answer) => {
                    self.count_attempt(call, begun, &answer);
                    break Some(Ok(answer));
                }
            };
            if place.is_none() {
                begin_waiting(&mut self.entry.client.shown());
            }
            let place = place.insert(self.shared.waiting.join(call, Some(ticket)));
            change_watch::begin(&self.node, &self.shared);
            if let Some(ended) = self.await_call(place, call, until).await {
                break Some(ended);
            }
        };
        self.leave_line().await;
        self.entry.client.shown().is_waiting = false;
        ended
    }

    /// Claims the answer, or has the call run, or has it wait.
    async fn ask_leader(&mut self, call: &Call) -> Asked {
        if let Err(why) = self.may_take(call) {
            return Asked::Answered(Answer::Error(why));
        }
        let (takes, earlier) = (!call.only_reads(), self.registration);
        if takes && has_left(&self.stream).await {
            return Asked::Answered(Answer::Error(CLOSED.to_owned()));
        }
        let tickets = &self.shared.tickets;
        let known = earlier.map(|known| known.ticket).filter(|one| one.owner == tickets.owner());
        if let Some(ticket) = known.filter(|_| !takes)
            && let Some(entries) = self.read_answer(ticket).await
        {
            return Asked::Answered(entries);
        }
        let ticket = known.unwrap_or_else(|| tickets.draw());
        let registered = Some(Registration { ticket, takes, is_unsure: false });
        self.registration = Some(Registration { ticket, takes, is_unsure: takes });
        let ending = if takes {
            let writes = find(&call.arguments[0]).is_ok_and(|one| one.access == Access::Write);
            let program = Program::encode(wall_ms(), &[], &[ticket.wait(call)]);
            self.shared.group.try_run(&self.node, writes, program).await
        } else {
            let sent = send(&self.node, &self.shared, &self.thread, ticket.wait(call)).await;
            sent.map_err(Unserved::Failed)
        };
        let (asked, registration) = match ending.map(only_answer) {
            Ok(Some(answer)) if answer.is_null() => (Asked::Waiting(ticket), registered),
            Ok(Some(answer @ Answer::Error(_))) => (Asked::Answered(answer), known.and(registered)),
            Ok(Some(answer)) => (Asked::Answered(answer), None),
            // XREAD needs no leader, and may answer with more than a log entry holds.
            _ if !takes => (Asked::Rejected, registered),
            Ok(None) => (Asked::Answered(Answer::Error(TOO_LARGE.to_owned())), registered),
            Err(Unserved::Request(Fenced | NoSpace | Overloaded)) => {
                (Asked::Rejected, known.and(registered))
            }
            Err(why) => (Asked::Answered(Answer::Error(unserved(why))), self.registration),
        };
        self.registration = registration;
        // The answer may have taken as long as an election.
        if let Asked::Answered(taken) = &asked
            && takes
            && !matches!(taken, Answer::Error(_))
            && has_left(&self.stream).await
        {
            let program = Program::encode(wall_ms(), &[], &[Ticket::give_back(call, taken)]);
            if let Err(why) = self.shared.group.run(&self.node, false, program).await {
                tracing::warn!("what was taken for a client that has left may be lost: {why}");
            }
            return Asked::Answered(Answer::Error(CLOSED.to_owned()));
        }
        asked
    }

    /// The answer that this node has applied for a ticket. One that took nothing needs no claim.
    async fn read_answer(&self, ticket: Ticket) -> Option<Answer> {
        let (group, engine) =
            (self.shared.group.known(&self.node)?, Arc::clone(self.node.engine()));
        let read = move || ticket.standing(&Reader::open(&engine, group)?);
        match self.node.read_group(group, read).await {
            Ok(Standing::Served(answer)) => Some(answer),
            _ => None,
        }
    }

    /// Gives up the connection's ticket, if it has one. It waits a moment for that, since a client
    /// that has timed out expects to take nothing more.
    pub(crate) async fn leave_line(&mut self) {
        let Some(Registration { ticket, takes, is_unsure }) = self.registration.take() else {
            return;
        };
        if is_unsure {
            return self.shared.tickets.disown(ticket);
        }
        let (node, shared) = (self.node.clone(), Arc::clone(&self.shared));
        let thread = Arc::clone(&self.thread);
        let leaving = tokio::spawn(async move {
            for _ in 0..LEAVING_TRIES {
                let left = send(&node, &shared, &thread, ticket.leave()).await.map(only_answer);
                if let Ok(Some(Answer::Integer(_))) = left {
                    return;
                }
                sleep(LEAVING_RETRY).await;
            }
            shared.tickets.disown(ticket);
        });
        if takes {
            // It goes on without the client.
            let _ = timeout(LEAVING_TIME, leaving).await;
        }
    }
}

/// `None` if nothing has happened, since the answer is too large.
fn only_answer(ending: Ending) -> Option<Answer> {
    let Ending::Done(answers) = ending else { return None };
    answers.into_iter().next()
}

/// Runs a call that takes no space, together with the writes of other connections if it can.
async fn send(
    node: &NodeHandle,
    shared: &Shared,
    thread: &ThreadShare,
    call: Call,
) -> Result<Ending, Failed> {
    let calls = [call];
    if may_share(node)
        && let Some(ending) = thread.writes.run(false, &calls).await
    {
        return ending;
    }
    shared.group.run(node, false, Program::encode(wall_ms(), &[], &calls)).await
}

/// While this node leads, dismisses the tickets of nodes that are down or have restarted.
pub(crate) async fn dismiss_absent(node: NodeHandle, shared: Arc<Shared>) {
    loop {
        sleep(DISMISSAL_INTERVAL).await;
        for owner in absent_owners(&node, &shared).await.unwrap_or_default() {
            loop {
                let program = Program::encode(wall_ms(), &[], &[Ticket::dismiss(owner)]);
                let dismissed = shared.group.run(&node, false, program).await.map(only_answer);
                if !matches!(dismissed, Ok(Some(Answer::Integer(1..)))) {
                    break;
                }
            }
        }
    }
}

async fn absent_owners(node: &NodeHandle, shared: &Arc<Shared>) -> Option<Vec<u64>> {
    let group = shared.group.known(node).filter(|group| node.led_term(*group).is_some())?;
    let engine = Arc::clone(node.engine());
    let read = move || redis_commands::owners(&Reader::open(&engine, group)?);
    let mut owners = node.read_group(group, read).await.ok()?;
    owners.retain(|owner| *owner != shared.tickets.owner());
    if !owners.is_empty() {
        for (_, answer) in ask_all(node, shared, Question::Owner, &[]).await.ok()? {
            owners.retain(|owner| answer != Answer::Integer(owner.cast_signed()));
        }
    }
    Some(owners)
}
