//! Viewstamped Replication, after Liskov and Cowling, *Viewstamped Replication Revisited* (2012).
//!
//! The replicas take turns as primary, one *view* each. The primary orders requests, and executes
//! one when a majority has it (§4.1). If the primary falls silent, the next one collects the logs
//! of a majority and goes on with the newest (§4.2). The log is in memory only: a restarted replica
//! gets it back from the others (§4.3), so fewer than half may be down or recovering at once.
//!
//! The code departs from the paper in three places:
//!
//! - A replica syncs its view number before it sends `DoViewChange`, and never recovers into an
//!   earlier view. The case `forgotten-view` shows why.
//! - State transfer keeps the old log until the new one has arrived. The case `state-transfer`
//!   shows why.
//! - A replica gives up a view change only after a majority has joined it. A replica that is cut
//!   off thus waits in one view, and does not run ahead.
//!
//! The log has the paper's op-number as its end, and its commit-number as the executed position.
//! The client table is part of the service. A backup redirects a client, where the paper's client
//! sends its retry to all replicas.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{About, Case, Crashes, Effects, Input, NodeId, Now, Protocol, Reply, Report};
use protocol::{Operation, Request, Setup, View};
use serde::{Deserialize, Serialize};

use super::checkpointed_log::{CHECKPOINT, Log, Position, Replies, Suffix, listed, reached_by};

const STATE_TRANSFER: Case = Case {
    name: "state-transfer",
    summary: "A replica that hears of a later view cuts its log back to its commit-number before \
              it has the new log. The next view change prefers the short log, and loses a \
              committed request.",
    source: "VR Revisited, §5.2, as written; found by Vanlightly's vsr-tlaplus",
    recorded: include_str!("../../runs/vsr/state-transfer.run"),
    ..Case::BUG
};

const FORGOTTEN_VIEW: Case = Case {
    name: "forgotten-view",
    summary: "A replica sends DoViewChange, restarts and recovers into the old view. It then helps \
              to commit a request that the new view lacks.",
    source: "VR Revisited, §4.3, as written; found by Michael et al. 2017",
    recorded: include_str!("../../runs/vsr/forgotten-view.run"),
    ..Case::BUG
};

const EARLY_REPLY: Case = Case {
    name: "early-reply",
    summary: "The primary acknowledges a write before any backup has it. The next view lacks the \
              write, and a read finds the old value.",
    breaks: "linearizability",
    recorded: include_str!("../../runs/vsr/early-reply.run"),
    ..Case::BUG
};

type ViewNumber = u64;

/// One replica, with the state of the paper's figure 2.
pub(super) struct Vsr {
    setup: Setup,
    view: ViewNumber,
    status: Status,
    /// The latest view in which the status was normal.
    last_normal_view: ViewNumber,
    log: Log<Request>,
}

enum Status {
    /// Normal, as the primary of the view.
    Primary {
        /// The op-number up to which `Prepare` has gone out.
        sent: Position,
        /// The op-number of each backup's latest `PrepareOk`.
        prepared: BTreeMap<NodeId, Position>,
    },
    /// Normal, as a backup.
    Backup {
        /// Requests that have arrived before earlier ones, by op-number.
        early: BTreeMap<Position, Request>,
    },
    ViewChange {
        /// The replicas that have sent `StartViewChange`, this one included.
        started: BTreeSet<NodeId>,
        /// At the new primary: the contents of each `DoViewChange`.
        logs: BTreeMap<NodeId, OfferedLog>,
    },
    /// The view has started without this replica, whose log stems from an earlier one.
    StateTransfer,
    Recovering {
        nonce: u64,
        responses: BTreeMap<NodeId, RecoveryResponse>,
    },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Message {
    /// `op` is the op-number of the first request.
    Prepare {
        view: ViewNumber,
        op: Position,
        requests: Vec<Request>,
        commit: Position,
    },
    PrepareOk {
        view: ViewNumber,
        op: Position,
    },
    Commit {
        view: ViewNumber,
        commit: Position,
    },
    StartViewChange {
        view: ViewNumber,
    },
    DoViewChange {
        view: ViewNumber,
        offer: OfferedLog,
    },
    StartView {
        view: ViewNumber,
        state: State,
    },
    /// `view` is the one in the sender's journal.
    Recovery {
        view: ViewNumber,
        nonce: u64,
    },
    RecoveryResponse {
        nonce: u64,
        response: RecoveryResponse,
    },
    GetState {
        view: ViewNumber,
        op: Position,
    },
    NewState {
        view: ViewNumber,
        state: State,
    },
}

/// A log, or its end, with its commit-number.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct State {
    log: Suffix<Request>,
    commit: Position,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct OfferedLog {
    last_normal_view: ViewNumber,
    state: State,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct RecoveryResponse {
    view: ViewNumber,
    /// Only the primary sends its state.
    state: Option<State>,
}

/// The only record: the view of the replica's latest `DoViewChange`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct PromisedView(ViewNumber);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Timer {
    /// The primary is idle, or an answer is overdue.
    Resend,
    /// The primary is silent, or a view change takes too long.
    ViewChange,
}

type Out = Effects<Vsr>;

impl Protocol for Vsr {
    type Message = Message;
    type Record = PromisedView;
    type Timer = Timer;
    const ABOUT: About = About {
        name: "vsr",
        summary: "Viewstamped Replication: primaries in turn, and no sync for an operation",
        source: "Liskov and Cowling 2012, Viewstamped Replication Revisited, §4.1–4.3, §5.1, §5.2",
        left_out: "non-deterministic operations, client recovery, checkpoints on disk and their \
                   Merkle trees, short logs in view changes, witnesses, fast reads, \
                   reconfiguration",
        crashes: Crashes::Minority,
        fewest_nodes: 3,
        heartbeats: &["Commit", "Resend"],
        parameters: &[CHECKPOINT],
        cases: &[STATE_TRANSFER, FORGOTTEN_VIEW, EARLY_REPLY],
        ..About::LOG
    };

    fn start(setup: &Setup, records: Vec<PromisedView>, out: &mut Out) -> Vsr {
        let mut replica = Vsr {
            setup: setup.clone(),
            view: records.last().map_or(0, |promised| promised.0),
            status: Status::StateTransfer,
            last_normal_view: 0,
            log: Log::new(setup),
        };
        if setup.first_start {
            replica.become_normal(out);
        } else {
            replica.start_recovery(out);
        }
        replica
    }

    fn handle(&mut self, _: Now, input: Input<Vsr>, out: &mut Out) {
        match input {
            Input::Request(request) => self.on_request(request, out),
            Input::EndOfBatch => self.send_prepares(out),
            Input::Message { from, message } => self.on_message(from, message, out),
            Input::Timer(Timer::Resend) => self.resend(out),
            Input::Timer(Timer::ViewChange) => self.start_view_change(self.view + 1, out),
            Input::Synced(_) | Input::LinkReset(_) => {}
        }
    }

    fn view(&self) -> View {
        let role = |role| View::new(role).field("view", self.view);
        let view = match &self.status {
            Status::Primary { .. } => role("primary"),
            Status::Backup { .. } => role("backup"),
            Status::ViewChange { started, logs } => role("view change")
                .field("joined", listed(started))
                .field("logs from", listed(logs.keys())),
            Status::StateTransfer => role("state transfer"),
            Status::Recovering { responses, .. } => {
                role("recovering").field("responses from", listed(responses.keys()))
            }
        };
        view.field("last normal view", self.last_normal_view)
            .field("op-number", self.log.end())
            .field("commit-number", self.log.executed())
            .field("store", self.log.service())
            .log(self.log.shown())
    }
}

impl Vsr {
    fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        match message {
            Message::RecoveryResponse { nonce, response } => {
                self.on_recovery_response(from, nonce, response, out);
            }
            // §4.3: a recovering replica may have forgotten what it acknowledged.
            _ if matches!(self.status, Status::Recovering { .. }) => {}
            Message::Prepare { view, op, requests, commit } => {
                self.on_prepare(view, op, requests, commit, out);
            }
            Message::PrepareOk { view, op } => self.on_prepare_ok(from, view, op, out),
            Message::Commit { view, commit } => self.on_commit(view, commit, out),
            Message::StartViewChange { view } => self.on_start_view_change(from, view, out),
            Message::DoViewChange { view, offer } => self.on_do_view_change(from, view, offer, out),
            Message::StartView { view, state } => self.on_start_view(view, state, out),
            Message::Recovery { view, nonce } => self.on_recovery(from, view, nonce, out),
            Message::GetState { view, op } => self.on_get_state(from, view, op, out),
            Message::NewState { view, state } => self.on_new_state(view, state, out),
        }
    }

    fn primary(&self) -> NodeId {
        NodeId::server((self.view % u64::from(self.setup.nodes)) as u32 + 1)
    }

    fn is_normal(&self) -> bool {
        matches!(self.status, Status::Primary { .. } | Status::Backup { .. })
    }

    fn state_after(&self, op: Position) -> State {
        State { log: self.log.suffix(op), commit: self.log.executed() }
    }

    fn become_normal(&mut self, out: &mut Out) {
        self.last_normal_view = self.view;
        if self.primary() == self.setup.me {
            self.status = Status::Primary { sent: self.log.end(), prepared: BTreeMap::new() };
            out.report(Report::Leads { epoch: self.view });
            out.cancel_timer(Timer::ViewChange);
            out.set_timer(Timer::Resend, self.setup.timing.heartbeat);
        } else {
            self.status = Status::Backup { early: BTreeMap::new() };
            out.cancel_timer(Timer::Resend);
            out.set_timer(Timer::ViewChange, self.setup.timing.timeout);
        }
    }

    /// Repeats what the current status waits on. The paper leaves this to the reader.
    fn resend(&mut self, out: &mut Out) {
        let view = self.view;
        match &self.status {
            Status::Primary { prepared, .. } => self.send_heartbeats(prepared, out),
            Status::Backup { early } if early.is_empty() => return,
            Status::Backup { .. } | Status::StateTransfer => self.send_get_state(out),
            Status::ViewChange { started, .. } => {
                out.broadcast(self.setup.peers(), Message::StartViewChange { view });
                if started.len() >= self.setup.majority() {
                    self.send_do_view_change(out);
                }
            }
            Status::Recovering { nonce, .. } => {
                out.broadcast(self.setup.peers(), Message::Recovery { view, nonce: *nonce });
            }
        }
        out.set_timer(Timer::Resend, self.setup.timing.heartbeat);
    }
}

/// Normal operation, §4.1.
impl Vsr {
    /// Steps 2 and 3: the primary gives a new request the next op-number.
    fn on_request(&mut self, request: Request, out: &mut Out) {
        match self.status {
            Status::Primary { .. } if self.log.admits(&request, out) => {
                let is_write = matches!(request.operation, Operation::Write { .. });
                if is_write && self.setup.has_bug(EARLY_REPLY.name) {
                    out.reply(request.id, Reply::Done);
                }
                self.log.push(request);
            }
            Status::Primary { .. } => {}
            Status::Backup { .. } => out.reply(request.id, Reply::Redirect(Some(self.primary()))),
            _ => out.reply(request.id, Reply::Redirect(None)),
        }
    }

    /// Step 3, for all requests that arrived together (§6.2).
    fn send_prepares(&mut self, out: &mut Out) {
        let Status::Primary { sent, .. } = &mut self.status else { return };
        let (view, commit) = (self.view, self.log.executed());
        for batch in self.log.after(*sent).chunks(self.setup.timing.batch) {
            let prepare =
                Message::Prepare { view, op: *sent + 1, requests: batch.to_vec(), commit };
            out.broadcast(self.setup.peers(), prepare);
            out.set_timer(Timer::Resend, self.setup.timing.heartbeat);
            *sent += batch.len() as u64;
        }
    }

    /// Step 4: a backup takes requests in the order of their op-numbers.
    fn on_prepare(
        &mut self,
        view: ViewNumber,
        op: Position,
        requests: Vec<Request>,
        commit: Position,
        out: &mut Out,
    ) {
        self.hear_primary(view, out);
        let Status::Backup { early } = &mut self.status else { return };
        if view != self.view {
            return;
        }
        if op > self.log.end() + 1 && early.is_empty() {
            // The missing requests may still be on their way. If not, this timer fetches them.
            out.set_timer(Timer::Resend, self.setup.timing.heartbeat);
        }
        early.extend((op..).zip(requests));
        self.acknowledge(commit, out);
    }

    /// Steps 4 and 7: a backup appends what fits its log, tells the primary how far it has come,
    /// and executes what is committed.
    fn acknowledge(&mut self, commit: Position, out: &mut Out) {
        let Status::Backup { early } = &mut self.status else { return };
        while let Some(next) = early.first_entry().filter(|it| *it.key() <= self.log.end() + 1) {
            let (op, request) = next.remove_entry();
            if op > self.log.end() {
                self.log.push(request);
            }
        }
        if self.log.end() > commit {
            out.send(self.primary(), Message::PrepareOk { view: self.view, op: self.log.end() });
        }
        self.log.execute(commit, Replies::Omit, out);
    }

    /// Step 5: a request is committed when f backups have it.
    fn on_prepare_ok(&mut self, from: NodeId, view: ViewNumber, op: Position, out: &mut Out) {
        let Status::Primary { prepared, .. } = &mut self.status else { return };
        if view != self.view {
            return;
        }
        let known = prepared.entry(from).or_default();
        *known = op.max(*known);
        if let Some(commit) = reached_by(self.setup.majority() - 1, prepared.values().copied()) {
            self.log.execute(commit, Replies::Send, out);
        }
    }

    /// Step 6: an idle primary sends `Commit`, or repeats its last `Prepare` until it commits.
    fn send_heartbeats(&self, prepared: &BTreeMap<NodeId, Position>, out: &mut Out) {
        let (view, op, commit) = (self.view, self.log.end(), self.log.executed());
        for backup in self.setup.peers() {
            if commit < op && prepared.get(&backup) < Some(&op) {
                let requests = self.log.after(op - 1).to_vec();
                out.send(backup, Message::Prepare { view, op, requests, commit });
            } else {
                out.send(backup, Message::Commit { view, commit });
            }
        }
    }

    /// Step 7.
    fn on_commit(&mut self, view: ViewNumber, commit: Position, out: &mut Out) {
        self.hear_primary(view, out);
        if view != self.view || !self.is_normal() {
            return;
        }
        self.log.execute(commit, Replies::Omit, out);
        if commit > self.log.end() {
            self.send_get_state(out);
        }
    }

    /// The primary of `view` is alive, so that view has started.
    fn hear_primary(&mut self, view: ViewNumber, out: &mut Out) {
        if view < self.view {
            return;
        }
        if view > self.view || matches!(self.status, Status::ViewChange { .. }) {
            self.start_state_transfer(view, out);
        }
        out.set_timer(Timer::ViewChange, self.setup.timing.timeout);
    }
}

/// View changes, §4.2.
impl Vsr {
    /// Step 1: the replica leaves its view.
    fn start_view_change(&mut self, view: ViewNumber, out: &mut Out) {
        self.view = view;
        let started = BTreeSet::from([self.setup.me]);
        self.status = Status::ViewChange { started, logs: BTreeMap::new() };
        out.cancel_timer(Timer::ViewChange);
        self.resend(out);
    }

    /// Step 2: when f others have left the old view too, the replica offers its log.
    fn on_start_view_change(&mut self, from: NodeId, view: ViewNumber, out: &mut Out) {
        if view > self.view {
            self.start_view_change(view, out);
        }
        let Status::ViewChange { started, .. } = &mut self.status else { return };
        if view == self.view && started.insert(from) && started.len() == self.setup.majority() {
            if !self.setup.has_bug(FORGOTTEN_VIEW.name) {
                out.rewrite([PromisedView(view)]);
            }
            self.send_do_view_change(out);
            out.set_timer(Timer::ViewChange, self.setup.timing.timeout);
        }
    }

    /// This is a promise to prepare nothing more in an earlier view. It must outlast a restart.
    fn send_do_view_change(&self, out: &mut Out) {
        let state = self.state_after(0);
        let offer = OfferedLog { last_normal_view: self.last_normal_view, state };
        out.send_after_sync(self.primary(), Message::DoViewChange { view: self.view, offer });
    }

    /// Steps 3 and 4: the new primary chooses among the logs of a majority, its own included.
    fn on_do_view_change(
        &mut self,
        from: NodeId,
        view: ViewNumber,
        offer: OfferedLog,
        out: &mut Out,
    ) {
        // The sender has left the old view, even if its `StartViewChange` was lost.
        self.on_start_view_change(from, view, out);
        let Status::ViewChange { logs, .. } = &mut self.status else { return };
        if view != self.view {
            return;
        }
        logs.insert(from, offer);
        if logs.len() < self.setup.majority() || !logs.contains_key(&self.setup.me) {
            return;
        }
        // A committed request is in the logs of a majority, so in one of these. Logs of one view
        // are prefixes of each other, and each later view started with all that was committed.
        let commit = logs.values().map(|offer| offer.state.commit).max().unwrap_or_default();
        let offers = std::mem::take(logs).into_values();
        let newest = offers.max_by_key(|offer| (offer.last_normal_view, offer.state.log.end()));
        self.log.install(newest.expect("a majority has offered logs").state.log);
        self.become_normal(out);
        self.log.execute(commit, Replies::Send, out);
        out.broadcast(self.setup.peers(), Message::StartView { view, state: self.state_after(0) });
        out.count("view changes");
    }

    /// Step 5: a backup takes the log of the new view.
    fn on_start_view(&mut self, view: ViewNumber, state: State, out: &mut Out) {
        // A late copy would remove requests that this replica has since acknowledged.
        if view > self.view || (view == self.view && !self.is_normal()) {
            self.enter_view(view, state, out);
        }
    }

    fn enter_view(&mut self, view: ViewNumber, state: State, out: &mut Out) {
        self.view = view;
        self.log.install(state.log);
        self.become_normal(out);
        self.acknowledge(state.commit, out);
    }
}

/// Recovery, §4.3.
impl Vsr {
    /// Step 1. The nonce tells responses to this recovery from those to an earlier one.
    fn start_recovery(&mut self, out: &mut Out) {
        let nonce = out.random().between(0, u64::from(u32::MAX));
        self.status = Status::Recovering { nonce, responses: BTreeMap::new() };
        self.resend(out);
    }

    /// Step 2.
    fn on_recovery(&mut self, from: NodeId, view: ViewNumber, nonce: u64, out: &mut Out) {
        if view > self.view {
            // The sender has promised to stay out of this view, and could never come back.
            self.start_view_change(view, out);
        } else if self.is_normal() {
            let state = (self.primary() == self.setup.me).then(|| self.state_after(0));
            let response = RecoveryResponse { view: self.view, state };
            out.send(from, Message::RecoveryResponse { nonce, response });
        }
    }

    /// Step 3: f + 1 responses name the latest view, and its primary supplies the log.
    fn on_recovery_response(
        &mut self,
        from: NodeId,
        its_nonce: u64,
        response: RecoveryResponse,
        out: &mut Out,
    ) {
        let Status::Recovering { nonce, responses } = &mut self.status else { return };
        let is_outdated = responses.get(&from).is_some_and(|known| known.view > response.view);
        if its_nonce != *nonce || response.view < self.view || is_outdated {
            return;
        }
        responses.insert(from, response);
        if responses.len() < self.setup.majority() {
            return;
        }
        let latest = responses.values().max_by_key(|it| (it.view, it.state.is_some()));
        if let Some(RecoveryResponse { view, state: Some(state) }) = latest.cloned() {
            self.enter_view(view, state, out);
            out.report(Report::Recovered);
            out.count("recoveries");
        }
    }
}

/// State transfer, §5.2.
impl Vsr {
    /// The replica has missed the start of `view`, which may lack its uncommitted requests.
    fn start_state_transfer(&mut self, view: ViewNumber, out: &mut Out) {
        self.view = view;
        if self.setup.has_bug(STATE_TRANSFER.name) {
            // The primary may have counted these requests as prepared here.
            self.log.truncate(self.log.executed());
            self.become_normal(out);
        } else {
            self.status = Status::StateTransfer;
        }
        self.send_get_state(out);
        out.set_timer(Timer::Resend, self.setup.timing.heartbeat);
    }

    fn send_get_state(&self, out: &mut Out) {
        let op = if self.is_normal() { self.log.end() } else { self.log.executed() };
        out.send(self.primary(), Message::GetState { view: self.view, op });
    }

    fn on_get_state(&mut self, from: NodeId, view: ViewNumber, op: Position, out: &mut Out) {
        if view == self.view && self.is_normal() {
            out.send(from, Message::NewState { view, state: self.state_after(op) });
        }
    }

    fn on_new_state(&mut self, view: ViewNumber, state: State, out: &mut Out) {
        if view != self.view {
            return;
        }
        match self.status {
            Status::StateTransfer => self.enter_view(view, state, out),
            Status::Backup { .. } if state.log.end() > self.log.end() => {
                self.log.install(state.log);
                self.acknowledge(state.commit, out);
            }
            _ => return,
        }
        out.count("state transfers");
    }
}
