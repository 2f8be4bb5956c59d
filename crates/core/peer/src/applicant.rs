//! Applicant: a node with an empty directory, which founds a cluster, joins one, replaces its
//! former self, or waits (`--initial-cluster-state auto`).
//!
//! It works in rounds. In each it probes all nodes that it knows of, and then takes one step. Its
//! id is random and stored on its disk, so the id of a lost disk never comes back.
//!
//! Invariants:
//! - Only the first founder decides to found, and only after every other founder has replied
//!   in two rounds that it is empty. Between those rounds, all were empty at once. A founding lists
//!   their ids, and the others adopt it from a node that has stored it.
//! - A member is removed only if no replying member is connected to it, and if every group has a
//!   majority without it.
//!
//! Not here: sockets and files (`node`), and the checks of the leader that changes the members.

use crate::{
    DiscoveredMember, EmptyNode, HealthReports, JoinAction, JoinReply, JoinRequest, MemberView,
};
use clocks::{Monotonic, NodeId};
use mutants::{Bug, planted};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A member calls each absent one within this time. So the first founder listens that long before
/// it founds, in case the cluster has members that its list lacks.
pub const CALL_INTERVAL_MAX: Duration = Duration::from_secs(4);

/// By peer address. An error says why there is no reply.
pub type JoinReplies = BTreeMap<String, Result<JoinReply, String>>;

/// What the applicant's settings say.
#[derive(Clone, Debug)]
pub struct ApplicantSettings {
    pub name: String,
    /// Its own peer address.
    pub address: String,
    /// Names and peer addresses, ascending by name. They include this node.
    pub listed: Vec<(String, String)>,
    /// A hash of that list and the token. All founders must have the same one.
    pub hash: u64,
    /// The highest feature level of its build.
    pub feature_level: u32,
    /// Most nodes of a new cluster.
    pub founders_max: usize,
}

/// What the applicant does after a round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Store this identity, and start as a founder.
    Found { cluster: u64, founders: Vec<(NodeId, String)> },
    /// Store this identity, and start as a member that copies the data.
    Join { cluster: u64, own: DiscoveredMember, members: Vec<DiscoveredMember> },
    /// Send this request to the member at the address, and then begin the next round.
    Send { to: String, request: JoinRequest },
    /// Pause, and then begin the next round. The text tells the operator why.
    Wait(String),
}

pub struct Applicant {
    id: NodeId,
    settings: ApplicantSettings,
    started: Monotonic,
    /// The peer addresses of the members, as a member has last listed them.
    learned: BTreeSet<String>,
    /// Whether one of those that are not listed has failed to reply that it is empty.
    knows_unlisted: bool,
    /// When a member has last tried to connect to this address.
    called: Option<Monotonic>,
    /// The id with which the first founder has probed this node during this round.
    probed_by_first: Option<NodeId>,
    /// All founders, if they were empty in the last round.
    empty_founders: Vec<(NodeId, String)>,
    /// Whether the member that this node has removed was a learner.
    was_learner: bool,
}

impl Applicant {
    #[must_use]
    pub fn new(id: NodeId, settings: ApplicantSettings, now: Monotonic) -> Applicant {
        assert!(settings.listed.iter().any(|(name, _)| *name == settings.name), "it is listed");
        Applicant {
            id,
            settings,
            started: now,
            learned: BTreeSet::new(),
            knows_unlisted: false,
            called: None,
            probed_by_first: None,
            empty_founders: Vec::new(),
            was_learner: false,
        }
    }

    #[must_use]
    pub fn request(&self, action: JoinAction) -> JoinRequest {
        let ApplicantSettings { name, address, .. } = self.settings.clone();
        JoinRequest { id: self.id, name, address, action }
    }

    /// Replies to another applicant.
    pub fn on_request(&mut self, request: &JoinRequest, now: Monotonic) -> JoinReply {
        if request.address == self.first_founder().1 {
            self.probed_by_first = Some(request.id);
        }
        let knows_member = self.knows_member(now);
        JoinReply::Empty(EmptyNode { id: self.id, settings: self.settings.hash, knows_member })
    }

    /// A member has tried to connect to this address.
    pub fn on_call(&mut self, now: Monotonic) {
        self.called = Some(now);
    }

    /// Takes the addresses in a member's view, to probe them in the next round.
    pub fn learn(&mut self, view: &MemberView) {
        if view.is_current {
            self.learned.clear();
        }
        let addresses = view.cluster.members.iter().filter_map(|member| member.addresses.first());
        self.learned.extend(addresses.cloned());
    }

    /// The addresses of the members that it has heard of. They must be durable before it sends a
    /// request: once its former self is removed, no member calls this node any more.
    #[must_use]
    pub fn learned(&self) -> &BTreeSet<String> {
        &self.learned
    }

    /// Takes those addresses back after a restart.
    pub fn remember(&mut self, addresses: BTreeSet<String>) {
        self.knows_unlisted = !addresses.is_empty();
        self.learned = addresses;
    }

    /// Returns the peer addresses to probe.
    pub fn begin_round(&mut self) -> BTreeSet<String> {
        self.probed_by_first = None;
        self.addresses()
    }

    /// Decides from the replies to this round's probes.
    pub fn end_round(&mut self, replies: &JoinReplies, now: Monotonic) -> Step {
        let views: Vec<(&String, &MemberView)> = replies
            .iter()
            .filter_map(|(address, reply)| match reply {
                Ok(JoinReply::Member(view)) => Some((address, view)),
                _ => None,
            })
            .collect();
        views.iter().for_each(|(_, view)| self.learn(view));
        let is_listed = |address: &String| self.settings.listed.iter().any(|it| it.1 == *address);
        let is_empty = |address| matches!(replies.get(address), Some(Ok(JoinReply::Empty(_))));
        self.knows_unlisted = self.learned.iter().any(|it| !is_listed(it) && !is_empty(it));
        let step = match views.is_empty() {
            true => self.found(replies, now),
            false => self.join(&views, replies),
        };
        step.unwrap_or_else(Step::Wait)
    }

    fn found(&mut self, replies: &JoinReplies, now: Monotonic) -> Result<Step, String> {
        let (mut founders, mut absent) = (Vec::new(), Vec::new());
        let mut knows_member = self.knows_member(now);
        for (name, address) in &self.settings.listed {
            match replies.get(address) {
                _ if *name == self.settings.name => founders.push((self.id, address.clone())),
                Some(Ok(JoinReply::Empty(node))) if node.settings == self.settings.hash => {
                    knows_member |= node.knows_member;
                    founders.push((node.id, address.clone()));
                }
                Some(Ok(_)) => {
                    return Err(format!(
                        "{name} at {address} is empty too, and has another initial-cluster or \
                         token: founders need the same ones, and other nodes join later"
                    ));
                }
                Some(Err(why)) => absent.push(format!("{name} at {address} ({why})")),
                None => absent.push(format!("{name} at {address}")),
            }
        }
        if !absent.is_empty() && !planted(Bug::FoundsBesideAbsent) {
            return Err(format!(
                "there is no reply from {}; a cluster is founded only once all nodes of \
                 initial-cluster have started",
                absent.join(", ")
            ));
        }
        if knows_member && !planted(Bug::FoundsBesideAbsent) {
            let why = "all nodes of initial-cluster are empty, but their cluster has further \
                       members: start those; for a new cluster, stop all nodes and delete their \
                       data directories";
            return Err(why.to_owned());
        }
        self.check_founders(&founders)?;
        let is_confirmed =
            std::mem::replace(&mut self.empty_founders, founders.clone()) == founders;
        let first = &self.first_founder().0;
        if *first != self.settings.name
            || !is_confirmed
            || now.since(self.started) < CALL_INTERVAL_MAX
        {
            return Err(format!(
                "all founders are empty, and {first} is about to found the cluster"
            ));
        }
        let mix = |hash: u64, (id, _): &(NodeId, String)| hash.rotate_left(7) ^ id.0;
        Ok(Step::Found { cluster: founders.iter().fold(self.settings.hash, mix).max(1), founders })
    }

    fn check_founders(&self, founders: &[(NodeId, String)]) -> Result<(), String> {
        let most = self.settings.founders_max;
        if founders.len() > most {
            return Err(format!("a new cluster has at most {most} nodes: shorten initial-cluster"));
        }
        if founders.iter().map(|(id, _)| id).collect::<BTreeSet<_>>().len() < founders.len() {
            return Err("two nodes have copies of one data directory: delete both".to_owned());
        }
        Ok(())
    }

    fn join(
        &mut self,
        views: &[(&String, &MemberView)],
        replies: &JoinReplies,
    ) -> Result<Step, String> {
        let (first_address, cluster) = (views[0].0, views[0].1.cluster.cluster_id);
        if let Some((other, _)) = views.iter().find(|it| it.1.cluster.cluster_id != cluster) {
            return Err(format!("{first_address} and {other} belong to different clusters"));
        }
        let (own, level) = (self.settings.feature_level, views[0].1.cluster.cluster_feature_level);
        if own < level {
            return Err(format!(
                "the cluster uses feature level {level}, and this build only {own}: upgrade it"
            ));
        }
        let is_own = |(id, _): &(NodeId, String)| *id == self.id;
        if let Some((_, view)) = views.iter().find(|it| it.1.founders.iter().any(is_own)) {
            return self.adopt_founding(view);
        }
        let Some((_, current)) = views.iter().find(|(_, view)| view.is_current) else {
            return Err(format!(
                "the cluster at {first_address} has no majority: start its other nodes, or bring \
                 this node's data back"
            ));
        };
        let members = &current.cluster.members;
        let is_here =
            |member: &&DiscoveredMember| member.addresses.contains(&self.settings.address);
        let admitting = views.iter().find(|(_, view)| view.is_current && view.accepts_joins);
        // Where nodes add themselves, another id may be that of a disk which has just begun to run.
        let is_from_operator = |id| admitting.is_none() && !is_voter(views, id);
        let action = match members.iter().find(is_here) {
            Some(own) if !own.has_started && (own.id == self.id || is_from_operator(own.id)) => {
                self.check_stopped(own, views)?;
                return Ok(Step::Join { cluster, own: own.clone(), members: members.clone() });
            }
            Some(former) => {
                self.check_replaceable(former, views, replies)?;
                self.was_learner = former.is_learner;
                JoinAction::Remove(former.id)
            }
            None => {
                self.check_name(members)?;
                JoinAction::Add { learner: self.was_learner }
            }
        };
        match admitting {
            Some((to, _)) => Ok(Step::Send { to: (*to).clone(), request: self.request(action) }),
            None => Err(self.manual_steps(action)),
        }
    }

    fn adopt_founding(&self, view: &MemberView) -> Result<Step, String> {
        // The first founder may have lost its disk while this reply was on its way. Its successor
        // then counts on this node being empty. If it founds, the old founding must have no member.
        let is_founder = |first| view.founders.iter().any(|(id, _)| *id == first);
        if !self.probed_by_first.is_none_or(is_founder) && !planted(Bug::StaleFoundingAdopted) {
            return Err(format!("{} has lost its data while founding", self.first_founder().0));
        }
        Ok(Step::Found { cluster: view.cluster.cluster_id, founders: view.founders.clone() })
    }

    fn check_replaceable(
        &self,
        former: &DiscoveredMember,
        views: &[(&String, &MemberView)],
        replies: &JoinReplies,
    ) -> Result<(), String> {
        let DiscoveredMember { id, name, .. } = former;
        if *id == self.id {
            return Err(format!("node {id} has run on a copy of this directory: delete this one"));
        }
        if former.has_started && *name != self.settings.name {
            return Err(format!(
                "this node's peer address belongs to {name}: use that name, or remove that node \
                 (quorate member remove {id})"
            ));
        }
        if !self.addresses().iter().all(|address| replies.contains_key(address)) {
            return Err("the cluster has further nodes, which are asked next".to_owned());
        }
        self.check_stopped(former, views)?;
        let reports = HealthReports::without(*id, views.iter().map(|it| it.1.health.clone()));
        reports.objection().map_or(Ok(()), |why| {
            Err(format!(
                "the cluster needs the data that this node had as {id}, since {why}: start the \
                 other nodes, or bring the data back"
            ))
        })
    }

    fn check_stopped(
        &self,
        member: &DiscoveredMember,
        views: &[(&String, &MemberView)],
    ) -> Result<(), String> {
        let id = member.id;
        let sees = |view: &MemberView| view.connected.contains(&id) || view.health.member == id;
        match views.iter().find(|(_, view)| sees(view)) {
            Some((address, _)) if !planted(Bug::RunningMemberReplaced) => Err(format!(
                "{} still runs as node {id}, and is connected to {address}: stop one of the two",
                self.settings.name
            )),
            _ => Ok(()),
        }
    }

    fn check_name(&self, members: &[DiscoveredMember]) -> Result<(), String> {
        let name = &self.settings.name;
        members.iter().find(|member| member.name == *name).map_or(Ok(()), |other| {
            Err(format!(
                "the cluster has {name} at {}: choose another name, or remove that node (quorate \
                 member remove {name})",
                other.addresses.join(",")
            ))
        })
    }

    fn manual_steps(&self, action: JoinAction) -> String {
        let ApplicantSettings { name, address, .. } = &self.settings;
        let removal = match action {
            JoinAction::Remove(former) => format!("quorate member remove {former}, and then "),
            JoinAction::Probe | JoinAction::Add { .. } => String::new(),
        };
        format!(
            "no node of the cluster has accept-joins: set it, or run {removal}quorate member add \
             {name} --peer {address}"
        )
    }

    fn addresses(&self) -> BTreeSet<String> {
        let listed = self.settings.listed.iter().map(|(_, address)| address);
        listed.chain(&self.learned).filter(|it| **it != self.settings.address).cloned().collect()
    }

    fn first_founder(&self) -> &(String, String) {
        &self.settings.listed[0]
    }

    fn knows_member(&self, now: Monotonic) -> bool {
        let is_recent = |called| now.since(called) < 2 * CALL_INTERVAL_MAX;
        self.knows_unlisted || self.called.is_some_and(is_recent)
    }
}

/// A voter has run, or is a founder. So it may have promised something under its id.
fn is_voter(views: &[(&String, &MemberView)], id: NodeId) -> bool {
    let mut groups = views.iter().flat_map(|(_, view)| &view.health.groups);
    groups.any(|group| group.voters.contains(&id) || group.voters.is_empty())
}

#[cfg(test)]
mod tests;
