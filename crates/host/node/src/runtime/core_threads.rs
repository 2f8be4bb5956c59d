//! The loops of the core's threads: take the waiting events, run the state machine, carry out its
//! effects.

use super::appliers::Appliers;
use super::boot_clock::real_monotonic_now;
use super::injected_faults::injected;
use super::log_observer::{LogObserver, measure};
use super::parking::park;
use super::round_trips::RoundTrips;
use super::urgency::Urgency;
use crate::clients::pending_replies::Answer;
use crate::handle::{Erased, NodeHandle, Shared};
use crate::metrics::admin::role_name;
use crate::peers::PeerNetwork;
use crate::runtime::applier_queues::ApplierQueue;
use crate::runtime::update_queue::UpdateQueue;
use crate::storage::damage::{Damage, FileKind, tells_of_damage};
use crate::storage::data_directory::DataDirectory;
use crate::storage::log_disk::LogDisk;
use crate::{LogInput, monotonic_now, wall_now};
use clocks::{GroupId, LogIndex, Monotonic, NodeId};
use consensus::Entry;
use diagnosis::ParkedApplier;
use keyspace::LeaseStatus;
use replica::{
    Applier, ApplierEffect, ApplierEvent, LogEffect, LogEvent, LogMachine, PeerMessage, RequestId,
};
use socket2::SockRef;
use std::collections::VecDeque;
use std::net::{Shutdown, TcpListener};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, mpsc};
use std::time::{Duration, Instant};
use store::StateView;

/// Longest sleep of the log task. Sleeps use a clock that stops while the machine is suspended, and
/// deadlines one that does not.
const SLEEP_MAX: Duration = Duration::from_millis(500);
/// Applying a batch for longer than this counts as slow (etcd's `--warning-apply-duration`).
const SLOW_APPLY: Duration = Duration::from_millis(100);
/// How often the figures in reports are updated.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Ends the node, on request or after a failure. Clones share the state.
#[derive(Clone)]
pub(super) struct Ending {
    handle: NodeHandle,
    data_dir: Arc<Path>,
    state: Arc<(Mutex<EndState>, Condvar)>,
}

#[derive(Default)]
struct EndState {
    ended: bool,
    failure: Option<String>,
    /// Whether it has ended in order to start again.
    restarts: bool,
    /// Whether it was told to stop.
    stays_down: bool,
    /// The sockets on which clients connect.
    listeners: Vec<TcpListener>,
}

impl Ending {
    pub(super) fn new(handle: NodeHandle, data_dir: &Path) -> Ending {
        Ending { handle, data_dir: data_dir.into(), state: Arc::default() }
    }

    /// Has a listener closed, for all front ends, before any client is told to leave. A client that
    /// connects again at once is then refused. Otherwise its connection would be accepted and
    /// reset, and it could not know whether its request was executed.
    pub(super) fn close_first(&self, listener: TcpListener) {
        self.lock().listeners.push(listener);
    }

    /// Transfers leadership before the node stops. Waits one election timeout at most: an election
    /// would take as long. The last work of its tasks comes first, and has as much time.
    pub(super) fn hand_over(&self) {
        let handle = self.handle.clone();
        // Uses a thread of its own, because the caller may be a task of a runtime.
        let hand_over = move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
            if let Ok(runtime) = runtime {
                let timeout = handle.timings().election_timeout;
                runtime.block_on(handle.do_last_work(timeout));
                runtime.block_on(handle.hand_over(timeout));
            }
        };
        if let Ok(thread) = std::thread::Builder::new().name("hand-over".into()).spawn(hand_over) {
            // The panic was reported already. The node still stops.
            let _ = thread.join();
        }
    }

    /// Stops the node in good order.
    pub(super) fn stop(&self) {
        self.end(None);
    }

    /// Stops the node in order to start it again, unless it ends for another reason.
    pub(super) fn restart(&self) {
        let mut state = self.lock();
        state.restarts |= !state.ended;
        drop(state);
        self.stop();
    }

    pub(super) fn stay_down(&self) {
        self.lock().stays_down = true;
    }

    pub(super) fn wants_restart(&self) -> bool {
        let state = self.lock();
        state.restarts && !state.stays_down
    }

    /// A thread cannot go on. That stops the node, unless damage is the cause: then the other
    /// threads go on, and the healer decides.
    pub(super) fn fail(&self, sentence: String) {
        if !tells_of_damage(&sentence) {
            return self.give_up(sentence);
        }
        let thread = std::thread::current();
        let thread = thread.name().unwrap_or_default();
        tracing::error!("the thread {thread} waits for a repair: {sentence}");
        self.handle.meters().damage.note_stall(sentence);
    }

    /// Stops the node because of a failure. Only the first reason is kept.
    pub(super) fn give_up(&self, sentence: String) {
        tracing::error!("{sentence}");
        self.end(Some(sentence));
    }

    /// Stops the node because the member was removed, and records that in its directory.
    pub(super) fn removed(&self, sentence: String) {
        if let Err(error) = DataDirectory::member_is_removed(&self.data_dir) {
            tracing::error!("{error}");
        }
        self.fail(sentence);
    }

    fn end(&self, failure: Option<String>) {
        if failure.is_some() {
            self.handle.shared.disconnecting.send_replace(true);
        }
        let mut state = self.lock();
        state.ended = true;
        if state.failure.is_none() {
            state.failure = failure;
        }
        for listener in state.listeners.drain(..) {
            // Where the system cannot do this, the front ends close it a moment later.
            drop(SockRef::from(&listener).shutdown(Shutdown::Read));
        }
        drop(state);
        self.handle.shared.stopping.send_replace(true);
        self.state.1.notify_all();
    }

    /// Waits until the node is to end.
    pub(super) fn wait(&self) {
        let ended = self.state.1.wait_while(self.lock(), |state| !state.ended);
        drop(ended);
    }

    /// The reason of the failure, if the node failed.
    pub(super) fn failure(&self) -> Option<String> {
        self.lock().failure.clone()
    }

    /// Returns a guard that stops the node if its thread panics (a failed assertion).
    pub(super) fn guard(&self, thread: &'static str) -> PanicGuard {
        PanicGuard { ending: self.clone(), thread }
    }

    fn lock(&self) -> MutexGuard<'_, EndState> {
        self.state.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) struct PanicGuard {
    ending: Ending,
    thread: &'static str,
}

impl Drop for PanicGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.ending.fail(format!(
                "an invariant is broken (thread {}, see the message above): please report it; \
                 nothing acknowledged is lost, start the node again",
                self.thread
            ));
        }
    }
}

/// The task that runs consensus and the log. It shares its thread with the connections to other
/// members, so that their messages wake no other thread.
pub(super) struct LogTask {
    pub(super) machine: LogMachine,
    pub(super) disk: LogDisk,
    pub(super) appliers: Appliers,
    pub(super) network: PeerNetwork,
    pub(super) shared: Erased<Shared>,
    pub(super) ending: Ending,
    pub(super) round_trips: RoundTrips,
    pub(super) marks: LogObserver,
    /// Answers of the current turn.
    pub(super) answers: Vec<(RequestId, Answer)>,
    /// The members that the data directory names.
    pub(super) contacts: Vec<NodeId>,
    /// Where the files of the log are.
    pub(super) directory: PathBuf,
}

impl LogTask {
    pub(super) fn new(
        machine: LogMachine,
        disk: LogDisk,
        appliers: Appliers,
        contacts: Vec<NodeId>,
        directory: PathBuf,
    ) -> LogTask {
        LogTask {
            machine,
            disk,
            network: appliers.network.clone(),
            shared: appliers.shared.clone(),
            ending: appliers.ending.clone(),
            appliers,
            round_trips: RoundTrips::default(),
            marks: LogObserver::default(),
            answers: Vec::new(),
            contacts,
            directory,
        }
    }

    pub(super) async fn run(mut self) {
        let _guard = self.ending.guard("log");
        let queue: UpdateQueue<LogInput> = self.shared.log.clone();
        let mut batch = VecDeque::new();
        let mut next_report = Instant::now();
        // Carries out the effects of the recovery.
        self.turn(&mut batch);
        let (shared, mut deadline) = (self.shared.clone(), self.machine.deadline());
        let task = shared.direct_writes.lend(self);
        loop {
            let timeout = deadline.map_or(SLEEP_MAX, |at| at.since(monotonic_now()));
            if !queue.take_as_task(&mut batch, timeout.min(SLEEP_MAX)).await {
                return;
            }
            let begun = Instant::now();
            let idle = batch.is_empty();
            deadline = task.with(|task| {
                task.turn(&mut batch);
                task.machine.deadline()
            });
            if !idle {
                shared.meters.log_turn.record(begun.elapsed());
            }
            if begun >= next_report {
                let bytes = task.with(|task| task.machine.status().log_bytes);
                shared.log_bytes.store(bytes, Ordering::Relaxed);
                next_report = begun + REPORT_INTERVAL;
            }
        }
    }

    fn turn(&mut self, batch: &mut VecDeque<LogInput>) {
        let drained = monotonic_now();
        if !batch.is_empty() {
            self.shared.meters.log_batch_inputs.record(batch.len() as u64);
        }
        for LogInput { event, room } in batch.drain(..) {
            self.time_answer(&event);
            self.machine.handle(event, drained, &mut self.disk);
            // The connection may send more now.
            drop(room);
        }
        let damage = &self.shared.meters.damage;
        if damage.wants_log_scrub.swap(false, Ordering::AcqRel) {
            self.machine.scrub_log();
        }
        let now = monotonic_now();
        self.machine.flush(now, wall_now(), &mut self.disk);
        if let Some(wal::Damage { file, offset }) = self.machine.take_log_damage() {
            let file = self.directory.join(format!("{:016x}.log", file.0));
            let detail = "an entry is not as it was written".to_owned();
            damage.report(&Damage { kind: FileKind::Log, file, offset, detail });
            if self.machine.deadline().is_none() {
                // The machine has stopped, since the applier needs that entry.
                self.ending.restart();
            }
        }
        // What an applier leaves before it sees this is found before the next sleep.
        self.shared.awaits_appliers.store(self.machine.awaits_appliers(), Ordering::Release);
        self.marks.observe(&self.machine, &self.shared, now);
        while let Some(effect) = self.machine.poll() {
            self.route(effect);
        }
        self.shared.replies.resolve(self.answers.drain(..));
    }

    fn time_answer(&mut self, event: &LogEvent) {
        if let LogEvent::Peer { from, message: PeerMessage::Heartbeats(heartbeats) } = event
            && let Some(took) = self.round_trips.answered(*from, heartbeats, Instant::now())
        {
            self.shared.meters.peer(&from.to_string()).round_trip.record(took);
        }
    }

    fn route(&mut self, effect: LogEffect) {
        match effect {
            LogEffect::Send { to, message } => {
                if let PeerMessage::Heartbeats(heartbeats) = &message {
                    self.round_trips.sent(heartbeats, Instant::now());
                }
                measure(&message, &self.shared.meters);
                self.network.send(to, message);
            }
            LogEffect::Applier(event) => {
                if let ApplierEvent::Apply { group, entries } = &event
                    && let Some(last) = entries.last()
                {
                    let progress = self.shared.progress_of(*group);
                    progress.committed.store(last.position.index, Ordering::Release);
                }
                self.appliers.push(event);
            }
            LogEffect::Reply { request, result } => self.answers.push((request, result.into())),
            LogEffect::RoleChanged { group, role, term, leader } => {
                let progress = self.shared.progress_of(group);
                progress.term.store(term.0, Ordering::Release);
                let leads = leader == Some(self.shared.identity.node);
                progress.led.store(if leads { term.0 } else { 0 }, Ordering::Release);
                let leader = leader.map_or(0, |leader| leader.0);
                let before = progress.leader.swap(leader, Ordering::AcqRel);
                progress.waiters.wake_all();
                if group == GroupId::KEYSPACE && leader != 0 && leader != before {
                    self.shared.meters.leader_changes.increment();
                }
                let leader = match leader {
                    0 => "none".to_owned(),
                    leader => self.shared.title_of(NodeId(leader)),
                };
                tracing::info!(%group, role = %role_name(role), %term, %leader, "role");
            }
            LogEffect::ReadAt { group, members } => {
                let at = members.iter().flatten().map(ToString::to_string).collect::<Vec<_>>();
                let at = if members.is_some() { at.join(",") } else { "this node".to_owned() };
                tracing::debug!(%group, at, "where its state is read");
                // A read may rely on what was applied since the log machine heard of it.
                let applied = self.shared.progress_of(group).applied.load(Ordering::Acquire);
                self.shared.copies.read_from(group, applied);
                self.shared.copies.read_at(group, members);
                let progress = self.shared.progress_of(group);
                progress.changes.notify_waiters();
                progress.waiters.wake_all();
            }
            LogEffect::ReadFrom { group, index } => self.shared.copies.read_from(group, index),
            LogEffect::Reread { group } => self.shared.copies.reread(group),
            LogEffect::Peers { mut members, settled } => {
                if self.shared.meters.damage.is_copying.load(Ordering::Acquire) {
                    // The copy goes through memberships of the past, which may lack the leader.
                    members.extend(&self.contacts);
                }
                self.network.connect_to(members);
                self.network.tell_removed(settled);
            }
            LogEffect::Removed(sentence) => self.ending.removed(sentence),
            LogEffect::Fatal(sentence) => self.ending.fail(sentence),
        }
    }
}

/// An applier thread: runs some state machines of one kind.
pub(super) struct ApplierThread {
    pub(super) applier: Applier,
    pub(super) queue: ApplierQueue,
    pub(super) urgency: Urgency,
    /// A batch with so many bytes of entries takes no more.
    pub(super) batch_bytes: usize,
    pub(super) flushes: mpsc::Sender<ApplierQueue>,
    pub(super) network: PeerNetwork,
    pub(super) shared: Erased<Shared>,
    pub(super) ending: Ending,
    /// The code of its kind, and the service that the kind belongs to.
    pub(super) kind: u8,
    pub(super) service: &'static str,
    pub(super) work: Work,
}

/// What the last event of an applier was about.
#[derive(Default)]
pub(super) struct Work {
    /// `None` if it was for all groups.
    group: Option<GroupId>,
    /// The last of its committed entries, if it brought any.
    last_index: Option<LogIndex>,
}

impl ApplierThread {
    pub(super) fn run(mut self) {
        let _guard = self.ending.guard("applier");
        let mut batch = VecDeque::new();
        // After a panic, nothing but the list of its groups is read from the applier.
        if catch_unwind(AssertUnwindSafe(|| self.apply_events(&mut batch))).is_err() {
            let parked = self.as_parked();
            tracing::error!(
                "this node {parked}; its other services continue: please report this bug with the \
                 message above"
            );
            self.shared.meters.panics.park(self.kind, parked);
            // Wakes the other threads of the pool, which park too.
            for queue in self.shared.appliers.of_kind(self.kind) {
                queue.push(ApplierEvent::Idle);
            }
        }
        let Some(mut parked) = self.shared.meters.panics.parked_kind(self.kind) else { return };
        parked.groups.extend(self.applier.groups().map(|group| group.0));
        self.note_last_state();
        // Its snapshots would keep deleted data in the engine.
        drop(self.applier);
        park(&NodeHandle::new(self.shared), self.kind, parked, &self.queue, batch);
    }

    /// Returns when the node stops, or another thread of the pool has panicked.
    fn apply_events(&mut self, batch: &mut VecDeque<ApplierEvent>) {
        let mut effects = Vec::new();
        let mut wants_idle = self.drain(&mut effects);
        loop {
            let timeout = wants_idle.then_some(Duration::ZERO);
            if !self.queue.take(batch, timeout)
                || self.shared.meters.panics.parked_kind(self.kind).is_some()
            {
                return;
            }
            if batch.is_empty() {
                batch.push_back(ApplierEvent::Idle);
                wants_idle = false;
            }
            while let Some(event) = batch.pop_front() {
                let event = merge(event, batch, self.batch_bytes);
                let applying = Applying::begin(&event);
                let last_index = applying.as_ref().map(|applying| applying.last);
                self.work = Work { group: event.group(), last_index };
                match applying {
                    None => self.applier.handle(event),
                    Some(applying) => {
                        self.panic_if_injected();
                        self.applier.handle(event);
                        applying.end(&self.shared);
                    }
                }
                wants_idle |= self.drain(&mut effects);
            }
        }
    }

    fn panic_if_injected(&self) {
        if injected()
            .is_some_and(|faults| faults.panics_applier(self.service, real_monotonic_now()))
        {
            panic!("injected fault: panic_applier");
        }
    }

    /// Where a panic has stopped the applier.
    fn as_parked(&self) -> ParkedApplier {
        let groups = || self.work.group.into_iter().chain(self.applier.groups());
        let group = groups().next().expect("an applier begins with a group");
        let index = self.shared.progress_of(group).applied.load(Ordering::Acquire) + 1;
        ParkedApplier {
            service: self.service.to_owned(),
            groups: groups().map(|group| group.0).collect(),
            group: group.0,
            index,
            last_index: index.max(self.work.last_index.unwrap_or(0)),
        }
    }

    /// Carries out the applier's effects. Returns whether it has background work.
    fn drain(&mut self, effects: &mut Vec<ApplierEffect>) -> bool {
        let mut wants_idle = false;
        while let Some(first) = self.applier.poll() {
            effects.push(first);
            effects.extend(self.applier.ready());
            wants_idle |= self.route(effects);
        }
        wants_idle
    }

    /// Carries out the effects of one batch.
    fn route(&mut self, effects: &mut Vec<ApplierEffect>) -> bool {
        // Watchers are told before clients get their answers. A client that starts to watch after
        // its write was answered must not receive that write as an event.
        for effect in &*effects {
            match effect {
                ApplierEffect::Told { group: GroupId::KEYSPACE, event } => {
                    let event = event.open().expect("a keyspace tells of itself");
                    self.shared.hear_of_keyspace(event);
                    if matches!(event, keyspace::KeyspaceEvent::Accounts(_)) {
                        // The next start checks clients by the stored users until it has a leader.
                        self.queue.push(ApplierEvent::FlushSoon);
                    }
                }
                ApplierEffect::Log(event) => self.publish(event),
                _ => {}
            }
        }
        let (mut wants_idle, mut log_events, mut answers) = (false, Vec::new(), Vec::new());
        let mut urgent = false;
        for effect in effects.drain(..) {
            match effect {
                ApplierEffect::Log(event) => {
                    urgent |= self.urgency.is_urgent(&event);
                    log_events.push(event.into());
                }
                ApplierEffect::Reply { request, result, passage } => {
                    answers.push((request, Answer { result, passage }));
                }
                ApplierEffect::Told { .. } => {}
                // The flusher ends after this thread, so the channel is open.
                ApplierEffect::Flush => drop(self.flushes.send(self.queue.clone())),
                ApplierEffect::WantsIdle => wants_idle = true,
                ApplierEffect::Fatal(sentence) => self.on_fatal(sentence),
            }
        }
        self.shared.replies.resolve(answers);
        self.shared.log.leave(log_events);
        if urgent || self.shared.awaits_appliers.load(Ordering::Acquire) {
            self.shared.log.wake_owner();
        }
        wants_idle
    }

    /// The applier has stopped with an error.
    fn on_fatal(&self, sentence: String) {
        if tells_of_damage(&sentence) {
            self.note_last_state();
            let is_applying = self.work.last_index.is_some();
            self.shared.meters.damage.is_stalled_for_good.fetch_or(is_applying, Ordering::AcqRel);
        }
        self.ending.fail(sentence);
    }

    /// The node goes on without this applier. A cluster's only member still serves reads of what it
    /// has applied, since it acknowledges no later write.
    fn note_last_state(&self) {
        let list = self.shared.member_list.borrow();
        for group in self.applier.groups().filter(|_| list.members.len() == 1) {
            let progress = self.shared.progress_of(group);
            // An entry of this term follows all that earlier processes have acknowledged.
            let term = StateView::open(&self.shared.state, group).map(|at| at.applied().term.0);
            let led = progress.led.load(Ordering::Acquire);
            if led != 0 && term == Ok(led) {
                let _ = progress.final_since.set(list.changed_at);
            }
        }
        let damage = &self.shared.meters.damage;
        let has_users = self.applier.groups().any(|group| group == GroupId::KEYSPACE);
        damage.has_old_rights.fetch_or(has_users && list.members.len() > 1, Ordering::AcqRel);
    }

    fn publish(&self, event: &LogEvent) {
        let (group, index): (GroupId, LogIndex) = match event {
            LogEvent::Applied { group, index, told, .. } => {
                if let Some(leases) = told.as_ref().and_then(|told| told.open::<LeaseStatus>()) {
                    let progress = self.shared.progress_of(*group);
                    progress.lease_clock.applied(leases.clock_ms);
                    progress.leases.store(leases.count, Ordering::Relaxed);
                }
                (*group, *index)
            }
            LogEvent::SnapshotWritten { group, position, done: true, .. } => {
                (*group, position.index)
            }
            LogEvent::GivenUp { group } => {
                self.shared.progress_of(*group).applied.store(0, Ordering::Release);
                return self.wake_waiters(*group);
            }
            // Until there is room, the first chunk is refused again and again.
            LogEvent::SnapshotTooLarge { group, chunk: 1.., .. } => {
                return tracing::warn!(
                    "the disk has no room for a new replica of group {group} beside what it holds"
                );
            }
            _ => return,
        };
        if !self.shared.engine.holds(group) {
            // This member copies the group, and others are still read from.
            self.shared.copies.read_from(group, index);
        }
        let is_core = group == GroupId::CONSISTENT_CORE;
        if is_core {
            // Before reads may rely on it.
            self.shared.note_members();
        }
        let progress = self.shared.progress_of(group);
        progress.applied.fetch_max(index, Ordering::AcqRel);
        progress.changes.notify_waiters();
        self.wake_waiters(group);
        if is_core {
            self.network.directory_changed();
        }
    }

    fn wake_waiters(&self, group: GroupId) {
        let machine = self.applier.machine(group).expect("an applier tells of its own groups");
        let waiters = &self.shared.progress_of(group).waiters;
        waiters.on_applied(machine.applied().index, machine.changes());
    }
}

/// Measures how long the state machine takes for a batch of entries.
struct Applying {
    group: GroupId,
    entries: usize,
    last: LogIndex,
    begun: Monotonic,
}

impl Applying {
    fn begin(event: &ApplierEvent) -> Option<Applying> {
        let ApplierEvent::Apply { group, entries } = event else { return None };
        let last = entries.last()?.position.index;
        Some(Applying { group: *group, entries: entries.len(), last, begun: monotonic_now() })
    }

    fn end(self, shared: &Shared) {
        let now = monotonic_now();
        let took = now.since(self.begun);
        shared.meters.apply.record(took);
        shared.meters.apply_batch_entries.record(self.entries as u64);
        if took > SLOW_APPLY {
            shared.meters.slow_applies.increment();
        }
        shared.progress_of(self.group).marks.applied.mark(self.last, now);
    }
}

/// Merges consecutive entries of one group into one batch, until it is `full` of bytes. Clients are
/// answered at the end of a batch, so a member that lags must not take all its backlog at once.
fn merge(event: ApplierEvent, waiting: &mut VecDeque<ApplierEvent>, full: usize) -> ApplierEvent {
    let ApplierEvent::Apply { group, mut entries } = event else { return event };
    let weight = |entries: &[Entry]| entries.iter().map(Entry::weight).sum::<usize>();
    let mut bytes = weight(&entries);
    while let Some(ApplierEvent::Apply { group: next, .. }) = waiting.front()
        && *next == group
        && bytes < full
    {
        if let Some(ApplierEvent::Apply { entries: more, .. }) = waiting.pop_front() {
            bytes += weight(&more);
            entries.extend(more);
        }
    }
    ApplierEvent::Apply { group, entries }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clocks::{LogPosition, Term};
    use consensus::Payload;

    fn apply(group: GroupId, index: LogIndex) -> ApplierEvent {
        let position = LogPosition::new(Term(1), index);
        ApplierEvent::Apply { group, entries: vec![Entry { position, payload: Payload::Barrier }] }
    }

    #[test]
    fn neighbouring_entries_of_one_group_become_one_batch() {
        let (first, second) = (GroupId(1), GroupId(2));
        let mut waiting: VecDeque<_> =
            [apply(first, 2), apply(first, 3), apply(second, 1), apply(first, 4)].into();
        let ApplierEvent::Apply { entries, group } =
            merge(apply(first, 1), &mut waiting, usize::MAX)
        else {
            panic!("entries stay entries");
        };
        let indexes: Vec<_> = entries.iter().map(|entry| entry.position.index).collect();
        assert_eq!((group, indexes), (first, vec![1, 2, 3]));
        assert_eq!(waiting.len(), 2, "what is not next to it stays in its order");
    }

    #[test]
    fn a_backlog_is_applied_in_several_batches() {
        let group = GroupId(1);
        let entry = Entry { position: LogPosition::new(Term(1), 1), payload: Payload::Barrier };
        let mut waiting: VecDeque<_> = (2..=10).map(|index| apply(group, index)).collect();
        let batch = merge(apply(group, 1), &mut waiting, 3 * entry.weight());
        assert!(matches!(batch, ApplierEvent::Apply { entries, .. } if entries.len() == 3));
        assert_eq!(waiting.len(), 7);
    }
}
