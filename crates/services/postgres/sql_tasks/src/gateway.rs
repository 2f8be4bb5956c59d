//! Gateway: the node that a client has reached, while its session runs at another one.
//!
//! A session runs at the leader of its database's home, where statements need no round trips. It
//! lives at one node at a time. The gateway keeps its checkpoint (`sql`), which the other node's
//! reports keep current. Between two transactions, the gateway can reopen the session from that.
//!
//! In a spread database, a node may *redirect* a request to the leader of its rows. The session
//! stays dormant where it was, and the gateway collects the changes that it misses there.
//!
//! If the other node is lost, the requests without an answer decide what happens:
//!
//! | The session                  | Result                                                      |
//! |------------------------------|-------------------------------------------------------------|
//! | is idle                      | it goes on                                                  |
//! | is in a transaction block    | its next statement fails with 40001, and so does the block  |
//! | may have committed           | 40003                                                       |
//! | is pinned                    | its connection ends                                         |
//!
//! Invariant: a request that may have committed is never sent again. Not here: connections and
//! messages (the face).

use crate::limits::{GATEWAY_PROBES, MISSED_STATEMENTS_MAX, PROBE_INTERVAL, UNREACHABLE};
use clocks::{GroupId, NodeId};
use mutants::{Bug, planted};
use sql::{
    BlockEffect, Checkpoint, Error, LostBlock, Request, TransactionStatus, block_effects, state,
};
use std::collections::BTreeMap;
use table_tasks::Tables;
use tasks::Host;

/// What the node that runs a session says after a request.
#[derive(Clone, Debug)]
pub struct Report {
    pub status: TransactionStatus,
    pub is_pinned: bool,
    /// See [`SessionRunner::wanted_group`](crate::SessionRunner::wanted_group).
    pub group: Option<GroupId>,
    pub changes: Option<Checkpoint>,
}

/// What the node says that has withdrawn a request.
#[derive(Clone, Debug)]
pub struct Redirect {
    /// The leader of the report's group, as far as that node knows.
    pub node: NodeId,
    pub report: Report,
}

/// What a gateway knows of one session.
#[derive(Debug)]
pub struct Gateway {
    node: NodeId,
    checkpoint: Checkpoint,
    /// As the client was told last.
    status: TransactionStatus,
    is_pinned: bool,
    group: Option<GroupId>,
    /// By the nodes where the session is dormant: what has changed since.
    missed: BTreeMap<NodeId, Checkpoint>,
}

/// What becomes of a session whose node is lost.
#[derive(Debug, PartialEq, Eq)]
pub enum Loss {
    /// Its connection ends with this error.
    Ends(Error),
    /// It goes on in this block, with the requests that had no answer.
    Resends(Option<LostBlock>),
    /// The client gets these answers instead, and the session goes on in this block.
    Answers(Vec<LostAnswer>, Option<LostBlock>),
}

/// Stands for the answers up to a Sync, or to one query.
#[derive(Debug, PartialEq, Eq)]
pub struct LostAnswer {
    pub error: Error,
    /// `None`: the client has yet to send its Sync.
    pub status: Option<TransactionStatus>,
}

/// Follows requests as if they had all succeeded.
struct Replay<'a> {
    checkpoint: &'a Checkpoint,
    is_in_block: bool,
    /// Since the last answer.
    may_have_committed: bool,
    /// The texts of those that the requests have named.
    statements: BTreeMap<&'a str, &'a str>,
    portals: BTreeMap<&'a str, Option<&'a str>>,
}

impl Gateway {
    /// For an idle session that is about to run at this node.
    #[must_use]
    pub fn new(checkpoint: Checkpoint, group: Option<GroupId>, node: NodeId) -> Gateway {
        let (status, missed) = (TransactionStatus::Idle, BTreeMap::new());
        Gateway { node, checkpoint, status, is_pinned: false, group, missed }
    }

    /// Where the session runs.
    #[must_use]
    pub fn node(&self) -> NodeId {
        self.node
    }

    #[must_use]
    pub fn group(&self) -> Option<GroupId> {
        self.group
    }

    #[must_use]
    pub fn checkpoint(&self) -> &Checkpoint {
        &self.checkpoint
    }

    #[must_use]
    pub fn into_checkpoint(self) -> Checkpoint {
        self.checkpoint
    }

    /// A pinned session may be listening, so its node is watched even while it is idle.
    #[must_use]
    pub fn is_pinned(&self) -> bool {
        self.is_pinned
    }

    /// Must come before a request goes to the session.
    pub fn note_request(&mut self) {
        self.checkpoint.forget_values();
    }

    /// `is_ready` says that the client is told the status too, with the end of an answer.
    pub fn note_report(&mut self, report: Report, is_ready: bool) {
        report.changes.into_iter().for_each(|changes| self.note_changes(changes));
        (self.is_pinned, self.group) = (report.is_pinned, report.group);
        if is_ready {
            self.status = report.status;
        }
    }

    pub fn note_changes(&mut self, changes: Checkpoint) {
        if !planted(Bug::DormantSessionMissesChanges) {
            self.missed.retain(|_, missed| missed.merge(&changes) <= MISSED_STATEMENTS_MAX);
        }
        self.checkpoint.apply(changes);
    }

    /// The session is dormant at its node now. [`Gateway::go_to`] must follow.
    pub fn note_redirect(&mut self, report: Report) {
        self.note_report(report, true);
        self.missed.insert(self.node, Checkpoint::default());
    }

    /// Returns the changes that [wake](sql::Session::wake) the session at this node. `None`: it has
    /// to be opened there.
    pub fn go_to(&mut self, node: NodeId) -> Option<Checkpoint> {
        self.node = node;
        self.missed.remove(&node).map(|missed| missed.with_values_of(&self.checkpoint))
    }

    /// Whether the session has to leave its node before its next request. All earlier ones must be
    /// answered.
    pub fn should_leave(&self, host: &dyn Host) -> bool {
        let is_elsewhere = |group| host.leader(group).is_some_and(|leader| leader != self.node);
        self.status == TransactionStatus::Idle
            && !self.is_pinned
            && self.group.is_none_or(is_elsewhere)
    }

    /// Decides what becomes of the session. `has_output` says that the client has got a part of the
    /// answers to these requests.
    #[must_use]
    pub fn on_loss(&self, unanswered: &[Request], has_output: bool) -> Loss {
        if self.is_pinned {
            return Loss::Ends(Gateway::ending());
        }
        let mut replay = Replay {
            checkpoint: &self.checkpoint,
            is_in_block: self.status != TransactionStatus::Idle,
            may_have_committed: false,
            statements: BTreeMap::new(),
            portals: BTreeMap::new(),
        };
        let (mut answers, mut may_have_committed) = (Vec::new(), false);
        for (place, request) in unanswered.iter().enumerate() {
            replay.follow(request);
            let is_whole = matches!(request, Request::Query { .. } | Request::Sync);
            if is_whole || place + 1 == unanswered.len() {
                may_have_committed |= replay.may_have_committed;
                answers.push(replay.answer(is_whole));
            }
        }
        if (has_output || may_have_committed && !planted(Bug::CommitResent)) && !answers.is_empty()
        {
            return Loss::Answers(answers, replay.is_in_block.then_some(LostBlock::Failed));
        }
        Loss::Resends(match self.status {
            TransactionStatus::Idle => None,
            TransactionStatus::Open => Some(LostBlock::Untold),
            TransactionStatus::Failed => Some(LostBlock::Failed),
        })
    }

    /// What a client is told whose session cannot go on without its node.
    #[must_use]
    pub fn ending() -> Error {
        let message = "terminating connection because the node that ran the session was lost";
        Error::new(state::ADMIN_SHUTDOWN, message)
    }
}

impl<'a> Replay<'a> {
    fn follow(&mut self, request: &'a Request) {
        match request {
            Request::Query { text } => self.run(Some(text)),
            Request::Parse { statement, text, .. } => _ = self.statements.insert(statement, text),
            Request::Bind { portal, statement, .. } => {
                let parsed = self.statements.get(statement.as_str()).copied();
                self.portals
                    .insert(portal, parsed.or_else(|| self.checkpoint.statement(statement)));
            }
            Request::Execute { portal, .. } => {
                self.run(self.portals.get(portal.as_str()).copied().flatten())
            }
            _ => {}
        }
    }

    /// A statement that is not known may have committed. An open block stays open, so that the
    /// client's later statements cannot commit one by one.
    fn run(&mut self, text: Option<&str>) {
        let Some(effects) = text.and_then(block_effects) else {
            self.may_have_committed = true;
            return;
        };
        for effect in effects {
            match effect {
                BlockEffect::Begins => self.is_in_block = true,
                BlockEffect::Commits { chains } => {
                    (self.may_have_committed, self.is_in_block) = (true, chains)
                }
                BlockEffect::RollsBack { chains } => self.is_in_block = chains,
                BlockEffect::None => self.may_have_committed |= !self.is_in_block,
            }
        }
    }

    fn answer(&mut self, is_whole: bool) -> LostAnswer {
        let error = match std::mem::take(&mut self.may_have_committed) {
            true => Error::new(
                state::COMPLETION_UNKNOWN,
                "it is unknown whether the transaction was committed",
            )
            .detail("The node that ran it was lost.".to_owned()),
            false => LostBlock::error(),
        };
        let status =
            if self.is_in_block { TransactionStatus::Failed } else { TransactionStatus::Idle };
        LostAnswer { error, status: is_whole.then_some(status) }
    }
}

/// For a session whose request has had no answer for a while. True once its node does not answer,
/// and either another one leads the group, or that has lasted for long. False if the node answers.
pub async fn is_lost(
    host: &dyn Host,
    tables: &Tables,
    node: NodeId,
    group: Option<GroupId>,
) -> bool {
    let give_up = host.now().after(UNREACHABLE);
    while !tables.is_reachable(host, node, PROBE_INTERVAL).await {
        let is_replaced = |group| host.leader(group).is_some_and(|leader| leader != node);
        if group.is_some_and(is_replaced) || host.now() > give_up {
            return true;
        }
        host.pause(PROBE_INTERVAL / 10).await;
    }
    false
}

/// For the node that runs a session. Returns once its gateway has been silent for so long that the
/// session has to end, and free its locks.
pub async fn gateway_loss(host: &dyn Host, tables: &Tables, gateway: NodeId) {
    let mut failures = 0;
    while failures < GATEWAY_PROBES {
        let next = host.now().after(2 * PROBE_INTERVAL);
        let is_heard = tables.is_reachable(host, gateway, 2 * PROBE_INTERVAL).await;
        failures = if is_heard { 0 } else { failures + 1 };
        host.sleep(next).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use TransactionStatus::{Failed, Idle, Open};

    fn gateway(status: TransactionStatus, is_pinned: bool) -> Gateway {
        let mut gateway = Gateway::new(Checkpoint::default(), Some(GroupId(17)), NodeId(1));
        gateway.note_report(Report { status, is_pinned, group: None, changes: None }, true);
        gateway
    }

    fn loss(status: TransactionStatus, queries: &[&str], has_output: bool) -> Loss {
        let query = |text: &&str| Request::Query { text: (*text).to_owned() };
        gateway(status, false).on_loss(&Vec::from_iter(queries.iter().map(query)), has_output)
    }

    fn answers(loss: Loss) -> (Vec<(&'static str, TransactionStatus)>, Option<LostBlock>) {
        let Loss::Answers(answers, block) = loss else { panic!("{loss:?}") };
        let shown = |one: &LostAnswer| (one.error.code.0, one.status.expect("it is a query"));
        (answers.iter().map(shown).collect(), block)
    }

    #[test]
    fn what_cannot_have_committed_is_sent_again() {
        assert_eq!(loss(Idle, &[], false), Loss::Resends(None));
        assert_eq!(loss(Idle, &["begin; delete from t"], false), Loss::Resends(None));
        assert_eq!(loss(Open, &["delete from t"], false), Loss::Resends(Some(LostBlock::Untold)));
        assert_eq!(loss(Failed, &["rollback"], false), Loss::Resends(Some(LostBlock::Failed)));
    }

    #[test]
    fn what_may_have_committed_has_an_unknown_outcome() {
        for (status, text) in [(Idle, "delete from t"), (Open, "commit"), (Idle, "no such")] {
            assert_eq!(answers(loss(status, &[text], false)), (vec![("40003", Idle)], None));
        }
    }

    #[test]
    fn a_block_that_the_lost_requests_leave_open_stays_failed() {
        let expected = (vec![("40003", Failed), ("40001", Failed)], Some(LostBlock::Failed));
        assert_eq!(answers(loss(Open, &["commit and chain", "delete from t"], false)), expected);
        let expected = (vec![("40001", Failed)], Some(LostBlock::Failed));
        assert_eq!(answers(loss(Open, &["table t"], true)), expected);
    }

    #[test]
    fn a_pinned_session_ends() {
        assert_eq!(gateway(Idle, true).on_loss(&[], false), Loss::Ends(Gateway::ending()));
    }
}
