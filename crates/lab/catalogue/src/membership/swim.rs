//! SWIM, after Das, Gupta and Motivala (2002), with the refinements of Lifeguard.
//!
//! In each period a member pings one other, in a shuffled round. If no ack comes, it asks `k`
//! others to ping for it. If that fails too, the target is a *suspect*, and some periods later it
//! is dead. A suspect that hears of this refutes it under a higher *incarnation*. Such updates ride
//! on pings and acks, so a member's load does not grow with the group.
//!
//! A member that is slow itself misses acks and refutations, and accuses healthy members. Lifeguard
//! answers that in three ways. Failed probes and refutations lengthen the member's own periods. A
//! suspicion lasts six times as long unless other members confirm it. And a suspect learns of the
//! suspicion with the next message to it; here that holds without Lifeguard too.
//!
//! In the paper death is final. Here, as in memberlist, a higher incarnation overrides it, and
//! members try to join the servers that they hold dead. So the sides of a partition merge again.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{About, Case, Effects, Fault, Input, NodeId, Now, Parameter, Protocol, Report};
use protocol::{Setup, View};
use serde::{Deserialize, Serialize};

use super::{FAMILY, list_of, report_absent, report_death};

const K: Parameter =
    Parameter::number("k", 3, "members that are asked to ping a silent one").within(0, 100);

const LIFEGUARD: Parameter = Parameter::choice(
    "lifeguard",
    &["on", "off"],
    "whether a member allows for its own slowness before it declares another dead",
);

const SLOW_MEMBER: Case = Case {
    name: "slow-member",
    summary: "Plain SWIM. A member that is slow to read its messages misses an ack and then the \
              refutation, and declares a healthy member dead.",
    source: "Dadgar, Phillips and Currey, Lifeguard",
    breaks: "accuracy",
    parameters: &["lifeguard=off"],
    recorded: include_str!("../../runs/swim/slow-member.run"),
    ..Case::BUG
};

/// The most updates on one message.
const PIGGYBACK_MAX: usize = 6;

/// An update is passed on this many times the logarithm of the group's size.
const RETRANSMISSIONS: u32 = 3;

/// A suspicion lasts this many periods, times the decimal logarithm of the group's size.
const SUSPICION_PERIODS: u32 = 4;

/// Lifeguard: without confirmations it lasts so many times as long.
const UNCONFIRMED_FACTOR: u32 = 6;

/// Lifeguard: with so many confirmations it has its plain length.
const CONFIRMATIONS: usize = 3;

/// Lifeguard: a period is at most so many times as long as usual. The paper allows nine.
const SLOWNESS_MAX: u32 = 4;

/// The periods between two attempts to reach a dead server.
const REJOIN_PERIODS: u64 = 4;

pub(super) struct Swim {
    setup: Setup,
    /// All that this member has heard of, itself included.
    members: BTreeMap<NodeId, Member>,
    /// The updates that are still passed on, by their subject.
    rumours: BTreeMap<NodeId, Rumour>,
    /// The members that are yet to be probed in this round.
    round: Vec<NodeId>,
    /// The target of this period, until its ack arrives.
    target: Option<NodeId>,
    period: u64,
    /// Lifeguard's local health multiplier, from 1.
    slowness: u32,
}

struct Member {
    latest: Update,
    /// While it is a suspect: the members whose own probes have failed.
    accusers: BTreeSet<NodeId>,
    /// The period in which `latest` arrived.
    since: u64,
}

struct Rumour {
    update: Update,
    sent: u32,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Update {
    member: NodeId,
    /// Only the member itself raises it.
    incarnation: u64,
    state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum State {
    Alive,
    Suspect { by: NodeId },
    Dead,
}

/// Names a probe, so that a helper needs no memory of it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Probe {
    origin: NodeId,
    target: NodeId,
    period: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Message {
    Ping(Probe, Vec<Update>),
    PingReq(Probe, Vec<Update>),
    Ack(Probe, Vec<Update>),
    /// The sender's whole list, which asks for the receiver's.
    Join(Vec<Update>),
    Members(Vec<Update>),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Timer {
    Period,
    /// The direct ack is overdue.
    Indirect,
}

type Out = Effects<Swim>;

impl Protocol for Swim {
    type Message = Message;
    type Record = ();
    type Timer = Timer;
    const ABOUT: About = About {
        name: "swim",
        summary: "Membership by random probes, with a load that does not grow with the group",
        source: "Das, Gupta and Motivala 2002, SWIM, from summaries; Lifeguard's suspicion timeout \
                 from HashiCorp's memberlist",
        left_out: "voluntary leaves, Lifeguard's negative acks",
        workloads: &["members"],
        promises: &["detection", "progress"],
        tolerates: Fault::ALL,
        nodes: 5,
        heartbeats: &["Ping", "Ack", "Period"],
        parameters: &[K, LIFEGUARD],
        cases: &[SLOW_MEMBER],
        ..FAMILY
    };

    /// The founders know each other. A restarted member knows nothing, and joins.
    fn start(setup: &Setup, _: Vec<()>, out: &mut Out) -> Swim {
        let known = setup.servers().filter(|it| setup.first_start || *it == setup.me);
        let member = |member| {
            let latest = Update { member, incarnation: 0, state: State::Alive };
            (member, Member { latest, accusers: BTreeSet::new(), since: 0 })
        };
        let swim = Swim {
            setup: setup.clone(),
            members: known.map(member).collect(),
            rumours: BTreeMap::new(),
            round: Vec::new(),
            target: None,
            period: 0,
            slowness: 1,
        };
        report_absent(swim.absent(), out);
        out.report(Report::Recovered);
        let first = out.jitter(setup.timing.timeout / 4);
        out.set_timer(Timer::Period, first);
        swim
    }

    fn handle(&mut self, _: Now, input: Input<Swim>, out: &mut Out) {
        match input {
            Input::Request(request) => out.reply(request.id, list_of(self.living())),
            Input::Message { from, message } => self.on_message(from, message, out),
            Input::Timer(Timer::Period) => self.on_period(out),
            Input::Timer(Timer::Indirect) => self.ask_others(out),
            Input::Synced(_) | Input::LinkReset(_) | Input::EndOfBatch => {}
        }
    }

    fn view(&self) -> View {
        let suspects = self.members.iter().filter(|(_, member)| !member.accusers.is_empty());
        View::new("member")
            .field("incarnation", self.members[&self.setup.me].latest.incarnation)
            .field("suspects", format!("{:?}", Vec::from_iter(suspects.map(|it| it.0))))
            .field("dead", format!("{:?}", Vec::from_iter(self.absent())))
            .field("slowness", self.slowness)
    }
}

/// Failure detection.
impl Swim {
    fn on_period(&mut self, out: &mut Out) {
        if let Some(target) = self.target.take() {
            self.change_slowness(1);
            let state = State::Suspect { by: self.setup.me };
            self.apply(Update { state, ..self.members[&target].latest }, out);
        }
        self.period += 1;
        self.bury_suspects(out);
        self.target = self.next_target(out);
        if let Some(target) = self.target {
            let probe = Probe { origin: self.setup.me, target, period: self.period };
            out.send(target, Message::Ping(probe, self.piggyback(target)));
            out.set_timer(Timer::Indirect, self.setup.timing.timeout / 6 * self.slowness);
        }
        if self.target.is_none() || self.period.is_multiple_of(REJOIN_PERIODS) {
            self.rejoin(out);
        }
        out.set_timer(Timer::Period, self.setup.timing.timeout / 2 * self.slowness);
    }

    /// A round probes each member once, which bounds the time until a crash is detected.
    fn next_target(&mut self, out: &mut Out) -> Option<NodeId> {
        let members = &self.members;
        self.round.retain(|member| members[member].latest.state != State::Dead);
        if self.round.is_empty() {
            self.round = self.living().filter(|member| *member != self.setup.me).collect();
        }
        draw(&mut self.round, out)
    }

    fn ask_others(&mut self, out: &mut Out) {
        let Some(target) = self.target else { return };
        let probe = Probe { origin: self.setup.me, target, period: self.period };
        let mut others = self.living().filter(|it| ![probe.origin, target].contains(it)).collect();
        for _ in 0..self.setup.number(K.name) {
            let Some(helper) = draw(&mut others, out) else { return };
            out.send(helper, Message::PingReq(probe, self.piggyback(helper)));
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        match message {
            Message::Ping(probe, updates) => {
                updates.into_iter().for_each(|update| self.apply(update, out));
                out.send(from, Message::Ack(probe, self.piggyback(from)));
            }
            Message::PingReq(probe, updates) => {
                updates.into_iter().for_each(|update| self.apply(update, out));
                out.send(probe.target, Message::Ping(probe, self.piggyback(probe.target)));
            }
            Message::Ack(probe, updates) => {
                updates.into_iter().for_each(|update| self.apply(update, out));
                if probe.origin != self.setup.me {
                    out.send(probe.origin, Message::Ack(probe, self.piggyback(probe.origin)));
                } else if probe.period == self.period && self.target == Some(probe.target) {
                    self.target = None;
                    self.change_slowness(-1);
                    out.cancel_timer(Timer::Indirect);
                }
            }
            Message::Join(list) => {
                self.merge(from, list, out);
                out.send(from, Message::Members(self.list()));
            }
            Message::Members(list) => self.merge(from, list, out),
        }
    }

    fn bury_suspects(&mut self, out: &mut Out) {
        let suspects = self.members.values().filter(|member| !member.accusers.is_empty());
        let overdue = suspects.filter(|it| self.period - it.since >= self.suspicion_periods(it));
        for update in overdue.map(|member| member.latest).collect::<Vec<_>>() {
            report_death(update.member, out);
            self.apply(Update { state: State::Dead, ..update }, out);
        }
    }

    /// With Lifeguard, it falls with the logarithm of the confirmations.
    fn suspicion_periods(&self, suspect: &Member) -> u64 {
        let plain = SUSPICION_PERIODS * (self.setup.nodes.ilog10() + 1);
        let expected = CONFIRMATIONS.min(self.living().count().saturating_sub(2));
        if !self.has_lifeguard() || expected == 0 {
            return plain.into();
        }
        let confirmed = (suspect.accusers.len() as f64).ln() / (expected as f64 + 1.0).ln();
        let extra = f64::from(plain * (UNCONFIRMED_FACTOR - 1)) * (1.0 - confirmed).max(0.0);
        u64::from(plain) + extra.round() as u64
    }

    fn change_slowness(&mut self, change: i32) {
        if self.has_lifeguard() {
            self.slowness = self.slowness.saturating_add_signed(change).clamp(1, SLOWNESS_MAX);
        }
    }

    fn has_lifeguard(&self) -> bool {
        self.setup.choice(LIFEGUARD.name) == "on"
    }
}

/// Dissemination.
impl Swim {
    /// A higher incarnation wins. Within one, dead overrides suspect, which overrides alive.
    fn apply(&mut self, update: Update, out: &mut Out) {
        if update.member == self.setup.me {
            return self.refute(update, out);
        }
        let was_living = self.is_living(update.member);
        let known = self.members.get_mut(&update.member);
        match (known.filter(|known| known.latest.rank() >= update.rank()), update.state) {
            (Some(known), State::Suspect { by }) if known.latest.rank() == update.rank() => {
                if known.accusers.len() > CONFIRMATIONS || !known.accusers.insert(by) {
                    return;
                }
            }
            (Some(_), _) => return,
            (None, state) => {
                let mut member =
                    Member { latest: update, accusers: BTreeSet::new(), since: self.period };
                if let State::Suspect { by } = state {
                    member.accusers.insert(by);
                }
                self.members.insert(update.member, member);
            }
        }
        self.rumours.insert(update.member, Rumour { update, sent: 0 });
        if was_living != self.is_living(update.member) {
            report_absent(self.absent(), out);
        }
    }

    /// A restarted member learns its old incarnation in the same way.
    fn refute(&mut self, update: Update, out: &mut Out) {
        let me = self.members.get_mut(&update.member).expect("a member knows itself");
        let is_new = update.rank() > me.latest.rank();
        if is_new {
            me.latest.incarnation = update.incarnation + 1;
            out.count("refutations");
        } else if update.state == State::Alive {
            return;
        }
        self.rumours.insert(update.member, Rumour { update: me.latest, sent: 0 });
        // To be accused is a sign of this member's own slowness.
        if is_new && update.state != State::Alive {
            self.change_slowness(1);
        }
    }

    /// The updates that have been sent least often. An accused receiver always hears of it.
    fn piggyback(&mut self, to: NodeId) -> Vec<Update> {
        let mut rumours: Vec<_> = self.rumours.values_mut().collect();
        rumours.sort_by_key(|rumour| rumour.sent);
        let send = |rumour: &mut Rumour| {
            rumour.sent += 1;
            rumour.update
        };
        let mut updates: Vec<_> = rumours.into_iter().take(PIGGYBACK_MAX).map(send).collect();
        let limit = RETRANSMISSIONS * (self.setup.nodes.ilog2() + 1);
        self.rumours.retain(|_, rumour| rumour.sent < limit);
        let about_receiver = self.members.get(&to).map(|member| member.latest);
        updates.extend(about_receiver.filter(|update| update.state != State::Alive));
        updates
    }

    fn rejoin(&mut self, out: &mut Out) {
        if let Some(server) = draw(&mut self.absent().collect(), out) {
            out.send(server, Message::Join(self.list()));
        }
    }

    /// The other side of a partition holds this side dead. Those members get time to refute it.
    fn merge(&mut self, from: NodeId, list: Vec<Update>, out: &mut Out) {
        for mut update in list {
            if update.state == State::Dead && self.is_living(update.member) {
                update.state = State::Suspect { by: from };
            }
            self.apply(update, out);
        }
    }

    fn list(&self) -> Vec<Update> {
        self.members.values().map(|member| member.latest).collect()
    }

    fn is_living(&self, node: NodeId) -> bool {
        self.members.get(&node).is_some_and(|member| member.latest.state != State::Dead)
    }

    fn living(&self) -> impl Iterator<Item = NodeId> {
        self.setup.servers().filter(|server| self.is_living(*server))
    }

    fn absent(&self) -> impl Iterator<Item = NodeId> {
        self.setup.servers().filter(|server| !self.is_living(*server))
    }
}

impl Update {
    fn rank(&self) -> (u64, u8) {
        let state = match self.state {
            State::Alive => 0,
            State::Suspect { .. } => 1,
            State::Dead => 2,
        };
        (self.incarnation, state)
    }
}

/// Removes a random one of `nodes`.
fn draw(nodes: &mut Vec<NodeId>, out: &mut Out) -> Option<NodeId> {
    (!nodes.is_empty()).then(|| nodes.swap_remove(out.random().index(nodes.len())))
}
