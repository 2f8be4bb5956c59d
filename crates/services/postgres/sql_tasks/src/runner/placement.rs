//! Placement: which groups a session's next snapshot asks, and at whose leader the session belongs.
//!
//! A statement of a spread database begins in the group that the one before has read. If its rows
//! are elsewhere, it restarts there, or in a wide snapshot. If another node leads its only group
//! and its transaction has done nothing yet, the request is *redirected* there, once (`gateway`). A
//! session whose requests cannot be redirected follows most of its commits.

use super::SessionRunner;
use super::commits::Sender;
use crate::gateway::{Redirect, Report};
use crate::limits::{COUNTED_COMMITS, FOLLOWED_COMMITS};
use clocks::GroupId;
use sql::{Intent, Need, Session, SessionRoute};
use sql_transactions::{RowSnapshot, SnapshotScope};
use table_tasks::{Database, Groups, Touched};

/// Of a session in a spread database.
#[derive(Default)]
pub(super) struct Placement {
    /// The last group that was the only one of a statement.
    read_group: Option<GroupId>,
    /// The group at whose leader the session belongs.
    pub(super) led_group: Option<GroupId>,
    /// Of its latest commits: the only group of the last statement.
    commits: Vec<Option<GroupId>>,
    /// Its next statement was redirected to this node.
    has_arrived: bool,
    /// The request runs for the first time, and its client can send it elsewhere.
    pub(super) may_redirect: bool,
    pub(super) redirect: Option<Box<Redirect>>,
}

impl SessionRunner {
    /// The group at whose leader the session belongs. `None`: it belongs where its client is.
    pub fn wanted_group(&self, session: &Session) -> Option<GroupId> {
        let home = || self.database()?.home().map(|home| home.group);
        match session.route() {
            SessionRoute::Local => None,
            SessionRoute::Auto if self.is_routed() => self.placement.led_group,
            SessionRoute::Auto => home().filter(|home| self.tables.first() != Some(*home)),
            SessionRoute::Leader if self.tables.relays_sessions(&*self.host) => {
                let led = self.placement.led_group.filter(|_| self.is_routed());
                led.or_else(home).or(self.tables.first())
            }
            SessionRoute::Leader => None,
        }
    }

    /// Whether its database is spread, and its requests go to the leaders of their rows.
    pub fn is_routed(&self) -> bool {
        self.database().is_some_and(Database::is_routed)
    }

    /// The session has come from another node, on its way to the leader of this group.
    pub fn arrive(&mut self, group: Option<GroupId>, is_redirected: bool) {
        let placement = &mut self.placement;
        (placement.led_group, placement.has_arrived) = (group, is_redirected);
        placement.read_group = group.or(placement.read_group);
    }

    /// Whether the last request was withdrawn, and has to be sent elsewhere.
    pub fn is_redirected(&self) -> bool {
        self.placement.redirect.is_some()
    }

    /// Must follow each [answer](SessionRunner::answer) for a client that accepts redirects.
    pub fn take_redirect(&mut self) -> Option<Box<Redirect>> {
        self.placement.redirect.take()
    }

    pub(super) fn allow_redirect(&mut self, is_accepted: bool) {
        self.placement.may_redirect =
            is_accepted && !std::mem::take(&mut self.placement.has_arrived);
    }

    /// Withdraws the request in the place of supplying this need, if it belongs elsewhere.
    pub(super) fn redirects(&mut self, session: &mut Session, need: &Need) -> bool {
        use Need::{ClusterLocks, Settle, Snapshot, WaitingThread};
        if !self.placement.may_redirect
            || !matches!(need, Snapshot | Settle | WaitingThread | ClusterLocks(_))
            || self.running.is_sent
            || self.running.read_at.is_none()
            || session.route() == SessionRoute::Local
        {
            return false;
        }
        let Some(group) = self.only_group().filter(|_| self.is_routed()) else { return false };
        let leader = self.host.leader(group).filter(|leader| *leader != self.host.member());
        let Some((node, intent)) = leader.zip(session.intent()) else { return false };
        let is_served_here = session.route() == SessionRoute::Auto
            && intent == Intent::Read
            && self.host.engine().holds(group);
        if is_served_here {
            return false;
        }
        let (status, changes) = (session.transaction_status(), Some(session.withdraw()));
        let report = Report { status, is_pinned: false, group: Some(group), changes };
        self.placement.redirect = Some(Box::new(Redirect { node, report }));
        self.snapshot = None;
        self.snapshot_use.set(&*self.host, None);
        true
    }

    /// Must come before a transaction is sent.
    pub(super) fn count_commit(&mut self) {
        if !self.is_routed() {
            return;
        }
        let group = self.only_group();
        let Placement { commits, led_group, .. } = &mut self.placement;
        commits.push(group);
        if commits.len() == COUNTED_COMMITS {
            let count = |group| commits.iter().filter(|other| **other == Some(group)).count();
            let mut groups = commits.iter().flatten().copied();
            *led_group = groups.find(|group| count(*group) >= FOLLOWED_COMMITS).or(*led_group);
            commits.clear();
        }
    }

    pub(super) fn groups_to_read(&mut self, sender: Sender) -> Groups {
        self.note_touched();
        let missed = self.snapshot.as_deref().filter(|last| last.has_left_home());
        if self.running.terms.needs_all_groups
            || missed.is_some_and(|last| last.scope() == SnapshotScope::Home)
        {
            return Groups::All;
        }
        let Some(database) = self.database().filter(|database| database.is_spread()) else {
            return Groups::Home;
        };
        // Reservations and blocks of numbers have to find the rows where they are now.
        if sender == Sender::Autonomous || self.commits.attempts.have_tables() {
            return Groups::All;
        }
        let needs_wide = missed.is_some_and(|last| last.touched() == Touched::Several);
        let group = self.placement.read_group.or(database.home().map(|home| home.group));
        match group.filter(|_| self.running.terms.accepts_narrow && !needs_wide) {
            Some(group) => Groups::One(group),
            None => Groups::Home,
        }
    }

    /// Must come before the snapshot is dropped or replaced.
    pub(super) fn note_touched(&mut self) {
        self.placement.read_group = self.only_group().or(self.placement.read_group);
    }

    fn only_group(&self) -> Option<GroupId> {
        match self.snapshot.as_ref()?.touched() {
            Touched::One(group) => Some(group),
            Touched::None | Touched::Several => None,
        }
    }
}
