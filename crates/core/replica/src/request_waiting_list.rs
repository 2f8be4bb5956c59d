//! Request Waiting List: the writes of this node that have no outcome yet, in the order in which
//! they arrived.
//!
//! Used by Cassandra (write callbacks), Kafka (purgatory) and etcd (`wait`). A write stays in the
//! list until this node has applied it or its deadline passes. If the leader changes, the write is
//! sent to the next one. This is safe because the idempotent receiver (`store`) applies it once.
//!
//! A request that the leader decides before it is logged can be what ended that leader. So the next
//! leader gets it with a mark, and no third one gets it after a second one has ended.
//!
//! Invariants: sequence numbers of a session grow by one; `unsent` is a subset of `waiting`. Not
//! here: limiting the writes (`admission`), answering callers (`applier`).

use crate::admission::Permit;
use crate::limits::ENDED_LEADERS_MAX;
use crate::{ReplicaLimits, RequestId};
use bytes::Bytes;
use clocks::{Monotonic, NodeId, Term, WallTime};
use mutants::{Bug, planted};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use store::{Caller, Envelope, FrameCommand, Proposal, SessionId};

/// The low bits of a session's incarnation count the sessions of one process. The high bits are the
/// incarnation of the log, which grows with every start.
const SESSIONS_PER_PROCESS_BITS: u32 = 16;

/// For so many waiting bytes, the pause before a retry grows by its own length, up to a limit. On a
/// slow link, early repetitions would crowd out the writes themselves.
const RETRY_STEP_BYTES: usize = 256 << 10;
const RETRY_STEPS_MAX: usize = 7;

/// From this weight on, a write is not encoded to find out whether a batch has room for it.
const WEIGHED_BYTES: usize = 128 << 10;

/// The number of the start in which a member opened a session with this incarnation.
pub(crate) fn start_of(session_incarnation: u64) -> u64 {
    session_incarnation >> SESSIONS_PER_PROCESS_BITS
}

struct Waiting {
    /// `None` for requests of the core itself.
    request: Option<RequestId>,
    caller: Option<Caller>,
    command: Proposal,
    deadline: Monotonic,
    admitted: Monotonic,
    bytes: usize,
    permit: Option<Permit>,
    /// When it was first sent to the leadership that the list follows.
    sent_at: Option<Monotonic>,
    /// Leaders whose connection closed while they had it.
    ended_leaders: u8,
}

/// A leader and its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Leadership {
    pub(crate) leader: NodeId,
    pub(crate) term: Term,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SessionState {
    Closed,
    /// The command that opens the session has no outcome yet.
    Opening,
    Open,
}

/// The waiting writes of one group, and the session that numbers them.
pub(crate) struct RequestWaitingList {
    session: SessionId,
    state: SessionState,
    /// Whether a leader may know a session of this process.
    has_offered: bool,
    next_sequence: u64,
    waiting: BTreeMap<u64, Waiting>,
    /// Sequence numbers that the current leader has not been sent.
    unsent: BTreeSet<u64>,
    /// The numbers that `take_unsent` returned last, in case they are put back.
    taken: Vec<u64>,
    deadlines: BTreeSet<(Monotonic, u64)>,
    bytes: usize,
    /// The permits of the writes that have left the list, until admission takes them back.
    pub(crate) ended: Vec<Permit>,
    retry_after: Duration,
    /// The leader that received everything that is not in `unsent`.
    sent_to: Option<Leadership>,
    retry: Option<Retry>,
    /// The last leadership that was known, and whether its connection has closed since.
    followed: Option<Leadership>,
    has_lost_leader: bool,
}

/// When to send unanswered writes again to a remote leader: those with numbers below `below`.
#[derive(Clone, Copy)]
struct Retry {
    at: Monotonic,
    below: u64,
}

/// A request that ended without an outcome.
pub(crate) struct Expired {
    pub(crate) sequence: u64,
    pub(crate) request: Option<RequestId>,
}

impl RequestWaitingList {
    pub(crate) fn new(member: NodeId, incarnation: u64, limits: &ReplicaLimits) -> Self {
        assert!(incarnation < 1 << (u64::BITS - SESSIONS_PER_PROCESS_BITS));
        let incarnation = incarnation << SESSIONS_PER_PROCESS_BITS;
        RequestWaitingList {
            session: SessionId { member, incarnation },
            state: SessionState::Closed,
            has_offered: false,
            next_sequence: 1,
            waiting: BTreeMap::new(),
            unsent: BTreeSet::new(),
            taken: Vec::new(),
            deadlines: BTreeSet::new(),
            bytes: 0,
            ended: Vec::new(),
            retry_after: limits.forward_retry,
            sent_to: None,
            retry: None,
            followed: None,
            has_lost_leader: false,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Bytes of the waiting commands.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn session(&self) -> SessionId {
        self.session
    }

    /// Whether this process has sent a session to a leader, which may have opened it.
    pub(crate) fn has_offered_session(&self) -> bool {
        self.has_offered
    }

    /// Whether the session is open, and the leader has all waiting writes.
    pub(crate) fn has_sent_all(&self) -> bool {
        self.state == SessionState::Open && self.unsent.is_empty()
    }

    /// Accepts a write until its deadline. The next `take_unsent` returns it.
    pub(crate) fn admit(
        &mut self,
        request: Option<RequestId>,
        caller: Option<Caller>,
        command: Proposal,
        (admitted, deadline): (Monotonic, Monotonic),
        permit: Option<Permit>,
    ) -> u64 {
        let bytes = command.weight() + caller.as_ref().map_or(0, Caller::weight);
        let sequence = self.next_sequence;
        self.next_sequence += 1;
        self.bytes += bytes;
        self.deadlines.insert((deadline, sequence));
        self.unsent.insert(sequence);
        let (sent_at, ended_leaders) = (None, 0);
        let waiting = Waiting {
            request,
            caller,
            command,
            deadline,
            admitted,
            bytes,
            permit,
            sent_at,
            ended_leaders,
        };
        self.waiting.insert(sequence, waiting);
        sequence
    }

    /// The command with this sequence number, and its deadline.
    pub(crate) fn find(&self, sequence: u64) -> Option<(&Proposal, Monotonic)> {
        self.waiting.get(&sequence).map(|waiting| (&waiting.command, waiting.deadline))
    }

    /// The numbers of all waiting writes.
    pub(crate) fn sequences(&self) -> Vec<u64> {
        self.waiting.keys().copied().collect()
    }

    /// Removes a write that has its outcome, or whose caller no longer waits.
    pub(crate) fn remove(&mut self, sequence: u64) -> Option<Option<RequestId>> {
        let waiting = self.waiting.remove(&sequence)?;
        self.bytes -= waiting.bytes;
        self.deadlines.remove(&(waiting.deadline, sequence));
        self.unsent.remove(&sequence);
        self.ended.extend(waiting.permit);
        Some(waiting.request)
    }

    /// Removes every request whose deadline has passed.
    pub(crate) fn expire(&mut self, now: Monotonic) -> Vec<Expired> {
        let mut expired = Vec::new();
        while let Some(&(deadline, sequence)) = self.deadlines.first() {
            if deadline > now {
                break;
            }
            let request = self.remove(sequence).expect("deadlines name waiting requests");
            expired.push(Expired { sequence, request });
        }
        expired
    }

    /// When `expire` or a retry has something to do.
    pub(crate) fn deadline(&self) -> Option<Monotonic> {
        let expiry = self.deadlines.first().map(|&(deadline, _)| deadline);
        [expiry, self.retry.map(|retry| retry.at)].into_iter().flatten().min()
    }

    /// This node's session was opened, or a request was refused because the session has expired. In
    /// the second case, begins a new session and returns all writes that now belong to it.
    pub(crate) fn on_session(&mut self, session: SessionId, open: bool) -> Vec<Expecting> {
        // The answer is about an earlier session.
        if session != self.session {
            return Vec::new();
        }
        if open {
            self.state = SessionState::Open;
            self.resend_all();
            return Vec::new();
        }
        self.begin_session()
    }

    /// Moves all waiting writes to a new session. No write is applied twice: the old session
    /// refuses all its writes from now on, and a write that was applied before was answered before
    /// the refusal.
    fn begin_session(&mut self) -> Vec<Expecting> {
        self.session.incarnation += 1;
        self.state = SessionState::Closed;
        self.resend_all();
        self.waiting
            .iter()
            .map(|(&sequence, waiting)| {
                let (request, admitted) = (waiting.request, waiting.admitted);
                Expecting { sequence, request, admitted }
            })
            .collect()
    }

    /// Asks for the session again if it is not open yet, since the answer may have gone elsewhere.
    pub(crate) fn open_again(&mut self) {
        if self.state == SessionState::Opening {
            self.resend_all();
        }
    }

    /// Marks all writes as unsent, because there is a new leader or a new connection to it.
    pub(crate) fn resend_all(&mut self) {
        self.unsent = self.waiting.keys().copied().collect();
        self.sent_to = None;
        self.retry = None;
        if self.state == SessionState::Opening {
            self.state = SessionState::Closed;
        }
    }

    /// No leader is known. All writes are sent again once there is one, and no retry is due before.
    pub(crate) fn no_leader(&mut self) {
        if self.sent_to.is_some() {
            self.resend_all();
        }
    }

    /// Notes whether the connection to the last known leader is closed. That counts for the writes
    /// that wait now.
    pub(crate) fn watch_leader(&mut self, is_absent: impl FnOnce(NodeId) -> bool) {
        let is_absent = self.followed.is_some_and(|last| is_absent(last.leader));
        self.has_lost_leader = (self.has_lost_leader || is_absent) && !self.waiting.is_empty();
    }

    /// Follows a leadership. If it is a new one, the last leader has ended if its connection has
    /// closed, and has hung if it had a request for `hang` or longer. `mark` gives what is sent in
    /// place of such a request, or `None` if it cannot be the cause. Returns those that are not
    /// sent again.
    pub(crate) fn follow(
        &mut self,
        to: Leadership,
        now: Monotonic,
        hang: Duration,
        mark: impl Fn(&Proposal) -> Option<Proposal>,
    ) -> Vec<Expired> {
        if self.followed.replace(to) == Some(to) {
            return Vec::new();
        }
        let has_ended = std::mem::take(&mut self.has_lost_leader);
        let mut withheld = Vec::new();
        for (&sequence, waiting) in &mut self.waiting {
            if planted(Bug::PermitsOutliveTerm) && waiting.sent_at.is_some() {
                waiting.permit = None;
            }
            let is_suspect = |sent_at: &Monotonic| has_ended || now.since(*sent_at) >= hang;
            let suspect = waiting.sent_at.take().filter(is_suspect);
            let Some(marked) = suspect.and_then(|_| mark(&waiting.command)) else { continue };
            waiting.command = marked;
            waiting.ended_leaders += u8::from(has_ended);
            if waiting.ended_leaders >= ENDED_LEADERS_MAX {
                withheld.push(Expired { sequence, request: waiting.request });
            }
        }
        for Expired { sequence, .. } in &withheld {
            self.remove(*sequence);
        }
        withheld
    }

    fn on_sent(&mut self, sequence: u64, now: Monotonic) {
        let waiting = self.waiting.get_mut(&sequence).expect("the unsent wait");
        waiting.sent_at.get_or_insert(now);
    }

    /// The leader refused some writes: sends them again after a pause. Ignores the refusal if it is
    /// from an older term.
    pub(crate) fn on_refused(&mut self, term: Term, now: Monotonic) {
        if self.sent_to.is_some_and(|sent| sent.term <= term) {
            let at = now.after(self.retry_after / 8);
            // A new refusal does not delay a retry that is already planned.
            let at = self.retry.map_or(at, |retry| retry.at.min(at));
            self.retry = Some(Retry { at, below: self.next_sequence });
        }
    }

    /// Encoded envelopes to send to the leader, oldest first: up to `max_bytes`, but at least one.
    pub(crate) fn take_unsent(
        &mut self,
        to: Leadership,
        us: NodeId,
        now: Monotonic,
        wall: WallTime,
        max_bytes: usize,
    ) -> Vec<Bytes> {
        if self.sent_to.is_some_and(|sent| sent != to) {
            self.resend_all();
        }
        self.retry_overdue(now);
        self.taken.clear();
        if self.waiting.is_empty() {
            return Vec::new();
        }
        if self.state != SessionState::Open {
            return self.open_session(to, us, now, wall);
        }
        let mut batch = Vec::new();
        let mut bytes = 0;
        while let Some(&sequence) = self.unsent.first() {
            let weight = self.waiting[&sequence].bytes;
            if weight >= WEIGHED_BYTES && bytes + weight > max_bytes && !batch.is_empty() {
                break;
            }
            let envelope = self.envelope(sequence, wall);
            bytes += envelope.len();
            if bytes > max_bytes && !batch.is_empty() {
                break;
            }
            batch.push(envelope);
            self.unsent.pop_first();
            self.taken.push(sequence);
            self.on_sent(sequence, now);
        }
        if !batch.is_empty() {
            self.mark_sent(to, us, now);
        }
        batch
    }

    /// The last batch from `take_unsent` could not be proposed. Only this batch becomes unsent
    /// again, because the batches before it are already in the log.
    pub(crate) fn put_back(&mut self) {
        self.unsent.extend(self.taken.drain(..));
        if self.state == SessionState::Opening {
            self.state = SessionState::Closed;
        }
    }

    /// Marks some writes of the last batch as unsent, since they cannot be proposed yet.
    pub(crate) fn put_back_some(&mut self, sequences: Vec<u64>) {
        let waiting = sequences.into_iter().filter(|sequence| self.waiting.contains_key(sequence));
        self.unsent.extend(waiting);
    }

    fn open_session(
        &mut self,
        to: Leadership,
        us: NodeId,
        now: Monotonic,
        wall: WallTime,
    ) -> Vec<Bytes> {
        if self.state == SessionState::Opening {
            return Vec::new();
        }
        self.state = SessionState::Opening;
        self.has_offered = true;
        self.mark_sent(to, us, now);
        let envelope = Envelope {
            session: self.session,
            sequence: 0,
            answered_below: 0,
            advisory_time_ms: wall.0,
            caller: None,
            command: FrameCommand::OpenSession.encode(),
        };
        vec![envelope.encode()]
    }

    fn mark_sent(&mut self, to: Leadership, us: NodeId, now: Monotonic) {
        self.sent_to = Some(to);
        // A leader keeps its own proposals in its log for its whole term, so it needs no retry.
        if to.leader != us && self.retry.is_none() {
            self.plan_retry(now);
        }
    }

    fn plan_retry(&mut self, now: Monotonic) {
        let steps = (self.bytes / RETRY_STEP_BYTES).min(RETRY_STEPS_MAX) as u32;
        let at = now.after(self.retry_after * (1 + steps));
        self.retry = Some(Retry { at, below: self.next_sequence });
    }

    fn retry_overdue(&mut self, now: Monotonic) {
        let Some(retry) = self.retry.filter(|retry| retry.at <= now) else { return };
        self.retry = None;
        if self.state == SessionState::Opening {
            self.state = SessionState::Closed;
        }
        self.unsent.extend(self.waiting.range(..retry.below).map(|(&sequence, _)| sequence));
        // Writes above `below` were sent later. The next retry includes them.
        if self.waiting.len() > self.unsent.len() {
            self.plan_retry(now);
        }
    }

    fn envelope(&self, sequence: u64, wall: WallTime) -> Bytes {
        let (&oldest, _) = self.waiting.first_key_value().expect("the unsent wait");
        let waiting = &self.waiting[&sequence];
        Envelope {
            session: self.session,
            sequence,
            answered_below: oldest,
            advisory_time_ms: wall.0,
            caller: waiting.caller.clone(),
            command: Bytes::new(),
        }
        .encode_around(&*waiting.command)
    }
}

/// A request that moved to a new session.
pub(crate) struct Expecting {
    pub(crate) sequence: u64,
    pub(crate) request: Option<RequestId>,
    pub(crate) admitted: Monotonic,
}

#[cfg(test)]
mod tests {
    use super::*;

    const US: NodeId = NodeId(1);
    const FIRST: Leadership = Leadership { leader: NodeId(2), term: Term(1) };
    const SECOND: Leadership = Leadership { leader: NodeId(3), term: Term(2) };
    const START: Monotonic = Monotonic(0);
    const FOREVER: Monotonic = Monotonic(u64::MAX);
    const WALL: WallTime = WallTime(0);

    fn command() -> Proposal {
        cluster::Command::RaiseFeatureLevel { level: 1 }.into()
    }

    fn list() -> RequestWaitingList {
        RequestWaitingList::new(US, 7, &ReplicaLimits::default())
    }

    fn open(list: &mut RequestWaitingList) {
        list.admit(None, None, command(), (START, FOREVER), None);
        assert_eq!(sent(list, FIRST, 0), [0], "first of all the session is opened");
        list.on_session(list.session(), true);
    }

    fn sent(list: &mut RequestWaitingList, to: Leadership, now: u64) -> Vec<u64> {
        let batch = list.take_unsent(to, US, Monotonic(now), WALL, 1 << 20);
        batch.into_iter().map(|bytes| Envelope::decode(bytes).unwrap().sequence).collect()
    }

    #[test]
    fn a_write_is_sent_once_to_each_leadership_until_it_is_answered() {
        let mut list = list();
        open(&mut list);
        list.admit(None, None, command(), (START, FOREVER), None);
        assert_eq!(sent(&mut list, FIRST, 1), [1, 2]);
        assert_eq!(sent(&mut list, FIRST, 2), []);
        list.remove(1);
        assert_eq!(sent(&mut list, SECOND, 3), [2], "the new leader may not have it");
    }

    const THIRD: Leadership = Leadership { leader: NodeId(4), term: Term(3) };
    const HANG: Duration = Duration::from_nanos(100);

    /// Follows a leadership. Returns the withheld writes, and those that were marked.
    fn follow(list: &mut RequestWaitingList, to: Leadership, now: u64) -> (Vec<u64>, usize) {
        let marked = std::cell::Cell::new(0);
        let mark = |command: &Proposal| {
            marked.set(marked.get() + 1);
            Some(command.clone())
        };
        let withheld = list.follow(to, Monotonic(now), HANG, mark);
        (withheld.iter().map(|one| one.sequence).collect(), marked.get())
    }

    #[test]
    fn a_request_is_marked_after_one_ended_leader_and_withheld_after_two() {
        let mut list = list();
        follow(&mut list, FIRST, 0);
        open(&mut list);
        assert_eq!(sent(&mut list, FIRST, 1), [1]);
        list.watch_leader(|leader| leader == FIRST.leader);
        list.admit(None, None, command(), (START, FOREVER), None);
        assert_eq!(follow(&mut list, SECOND, 2), (vec![], 1), "the first leader had only one");
        assert_eq!(sent(&mut list, SECOND, 2), [1, 2]);
        list.watch_leader(|_| true);
        assert_eq!(follow(&mut list, THIRD, 3), (vec![1], 2));
        assert_eq!(sent(&mut list, THIRD, 3), [2]);
    }

    #[test]
    fn a_handover_marks_nothing_and_a_leader_that_hung_withholds_nothing() {
        let mut list = list();
        follow(&mut list, FIRST, 0);
        open(&mut list);
        assert_eq!(sent(&mut list, FIRST, 1), [1]);
        list.watch_leader(|_| false);
        assert_eq!(follow(&mut list, SECOND, 2), (vec![], 0));
        for (to, next, now) in [(SECOND, THIRD, 200), (THIRD, FIRST, 400)] {
            assert_eq!(sent(&mut list, to, now - 150), [1]);
            assert_eq!(follow(&mut list, next, now), (vec![], 1));
        }
    }

    #[test]
    fn what_is_logged_as_it_came_follows_any_number_of_leaders() {
        let mut list = list();
        open(&mut list);
        for to in [FIRST, SECOND, THIRD] {
            assert!(list.follow(to, START, HANG, |_| None).is_empty());
            assert_eq!(sent(&mut list, to, 1), [1]);
            list.watch_leader(|_| true);
        }
    }

    #[test]
    fn an_unanswered_forward_is_repeated_and_what_was_sent_later_is_watched_too() {
        let mut list = list();
        open(&mut list);
        let retry = ReplicaLimits::default().forward_retry.as_nanos() as u64;
        assert_eq!(sent(&mut list, FIRST, 1), [1]);
        list.admit(None, None, command(), (START, FOREVER), None);
        assert_eq!(sent(&mut list, FIRST, retry), [2]);
        assert_eq!(sent(&mut list, FIRST, retry + 1), [1]);
        assert_eq!(sent(&mut list, FIRST, 2 * retry + 1), [1, 2]);
    }

    #[test]
    fn what_this_node_proposed_itself_is_not_repeated() {
        let mut list = list();
        let own = Leadership { leader: US, term: Term(1) };
        list.admit(None, None, command(), (START, FOREVER), None);
        assert_eq!(sent(&mut list, own, 0), [0]);
        list.on_session(list.session(), true);
        assert_eq!(sent(&mut list, own, 1), [1]);
        assert_eq!(sent(&mut list, own, u64::MAX - 1), []);
        assert_eq!(list.deadline(), Some(FOREVER));
    }

    #[test]
    fn what_was_proposed_before_the_log_was_full_is_not_proposed_again() {
        let mut list = list();
        let own = Leadership { leader: US, term: Term(1) };
        list.admit(None, None, command(), (START, FOREVER), None);
        assert_eq!(sent(&mut list, own, 0), [0]);
        list.put_back();
        assert_eq!(sent(&mut list, own, 0), [0], "the opening is tried again");
        list.on_session(list.session(), true);
        list.admit(None, None, command(), (START, FOREVER), None);
        assert_eq!(list.take_unsent(own, US, Monotonic(1), WALL, 1).len(), 1);
        assert_eq!(sent(&mut list, own, 1), [2]);
        list.put_back();
        list.admit(None, None, command(), (START, FOREVER), None);
        assert_eq!(sent(&mut list, own, 2), [2, 3]);
    }

    #[test]
    fn a_refused_session_is_followed_by_a_fresh_one_under_which_everything_is_expected() {
        let mut list = list();
        open(&mut list);
        assert_eq!(sent(&mut list, FIRST, 1), [1]);
        let old = list.session();
        let moved = list.on_session(old, false);
        assert_eq!(moved.iter().map(|moved| moved.sequence).collect::<Vec<_>>(), [1]);
        assert!(list.session().incarnation > old.incarnation);
        assert_eq!(sent(&mut list, FIRST, 2), [0]);
        assert!(list.on_session(old, true).is_empty(), "answers to the old session come late");
        assert_eq!(sent(&mut list, FIRST, 3), []);
        list.on_session(list.session(), true);
        assert_eq!(sent(&mut list, FIRST, 4), [1]);
    }

    #[test]
    fn envelopes_tell_below_which_sequence_everything_is_answered() {
        let mut list = list();
        open(&mut list);
        list.admit(None, None, command(), (START, FOREVER), None);
        list.remove(1);
        let batch = list.take_unsent(FIRST, US, Monotonic(1), WALL, 1 << 20);
        assert_eq!(Envelope::decode(batch[0].clone()).unwrap().answered_below, 2);
    }

    #[test]
    fn without_a_leader_nothing_is_due_before_the_deadline() {
        let mut list = list();
        open(&mut list);
        assert_eq!(sent(&mut list, FIRST, 1), [1]);
        assert!(list.deadline().is_some_and(|due| due < FOREVER));
        list.no_leader();
        assert_eq!(list.deadline(), Some(FOREVER));
        assert_eq!(sent(&mut list, FIRST, 2), [1], "the same leader again: it may be lost");
    }

    #[test]
    fn expired_writes_leave() {
        let mut list = list();
        open(&mut list);
        for deadline in [5, 6, 7] {
            list.admit(
                Some(RequestId(deadline)),
                None,
                command(),
                (START, Monotonic(deadline)),
                None,
            );
        }
        let expired: Vec<_> = list.expire(Monotonic(6)).iter().map(|one| one.sequence).collect();
        assert_eq!(expired, [2, 3]);
        assert_eq!(list.len(), 2);
        assert_eq!(sent(&mut list, FIRST, 6), [1, 4]);
    }

    #[test]
    fn a_batch_is_bounded_in_bytes_and_never_empty() {
        let mut list = list();
        open(&mut list);
        list.admit(None, None, command(), (START, FOREVER), None);
        let one = list.take_unsent(FIRST, US, Monotonic(1), WALL, 1);
        assert_eq!(one.len(), 1);
        assert_eq!(sent(&mut list, FIRST, 1), [2]);
    }

    #[test]
    fn refusals_of_newer_requests_do_not_put_off_older_ones() {
        const MS: u64 = 1_000_000;
        let mut list = list();
        open(&mut list);
        assert_eq!(sent(&mut list, FIRST, 1), [1]);
        list.on_refused(FIRST.term, Monotonic(MS));
        let mut repeated = 0;
        for round in 1..10 {
            let now = 50 * MS * round;
            list.expire(Monotonic(now));
            list.admit(None, None, command(), (START, Monotonic(now + 40 * MS)), None);
            repeated += sent(&mut list, FIRST, now).iter().filter(|sent| **sent == 1).count();
            list.on_refused(FIRST.term, Monotonic(now + MS));
        }
        assert!(repeated > 1, "repeated {repeated} times in half a second");
    }
}
