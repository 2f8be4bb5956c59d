//! A broker with its replica of the partition, as leader or follower.
//!
//! Followers pull. Each fetch names the end of the follower's log, and so acknowledges all before
//! it. The *high watermark* is the least end in the ISR; the log is executed up to there.
//!
//! Invariant: the leader waits for every broker that the controller may believe to be in sync.

use std::collections::BTreeMap;

use protocol::{Input, NodeId, Operation, Reply, Report, Request, Setup, View};

use super::controller::Metadata;
use super::topics::Topics;
use super::{Batch, BrokerEpoch, CONTROLLER, End, HIGH_WATERMARK, Isr, LeaderEpoch, MIN_ISR};
use super::{Message, Out, Record, Timer};
use crate::logs::checkpointed_log::{Log, Position, Replies, Suffix, listed};

pub(in crate::logs) struct Broker {
    setup: Setup,
    incarnation: u64,
    /// The latest that names this process. Older metadata may make a former process the leader.
    metadata: Metadata,
    log: Log<Batch, Topics>,
    role: Role,
}

enum Role {
    /// The controller has not registered this process yet.
    Starting,
    Follower,
    Leader(Leader),
}

struct Leader {
    /// The end of the log when this epoch began. Earlier leaders may have committed up to here.
    epoch_start: Position,
    followers: BTreeMap<NodeId, Follower>,
    /// The ISR for which the leader has asked the controller.
    proposed_isr: Option<Vec<NodeId>>,
}

/// What the leader has learnt from a follower's fetches in this leader epoch.
#[derive(Default)]
struct Follower {
    /// 0 before the first fetch.
    broker_epoch: BrokerEpoch,
    offset: Position,
    /// The leader's end at its last answer. A follower that reaches it has caught up.
    target: Position,
    is_lagging: bool,
    /// A fetch that waits for new records.
    waiting: Option<End>,
}

impl Broker {
    pub(super) fn start(setup: &Setup, records: Vec<Record>, out: &mut Out) -> Broker {
        let mut broker = Broker {
            setup: setup.clone(),
            incarnation: 0,
            metadata: Metadata::founding(setup),
            log: Log::new(setup),
            role: Role::Starting,
        };
        for record in records {
            match record {
                Record::Appended(batch) => broker.log.push(batch),
                Record::Copied(suffix) => broker.log.install(suffix),
                Record::Truncated(offset) => broker.log.truncate(offset),
                Record::Metadata(_) => {}
            }
        }
        if setup.first_start {
            broker.take_role(out);
        } else {
            broker.incarnation = out.random().between(1, u64::from(u32::MAX));
        }
        broker.tick(out);
        broker
    }

    pub(super) fn handle(&mut self, input: Input<Isr>, out: &mut Out) {
        match input {
            Input::Request(request) => self.on_request(request, out),
            Input::Message { from, message } => self.on_message(from, message, out),
            Input::EndOfBatch => {
                self.answer_fetches(self.log.end(), out);
                self.advance_high_watermark(out);
                self.review_isr(out);
            }
            Input::Timer(Timer::Tick) => self.tick(out),
            Input::Timer(Timer::Refetch) => self.fetch(out),
            Input::Timer(Timer::Lag(follower)) => {
                if let Role::Leader(leader) = &mut self.role {
                    leader.followers.entry(follower).and_modify(|it| it.is_lagging = true);
                }
            }
            _ => {}
        }
    }

    pub(super) fn view(&self) -> View {
        let view = match &self.role {
            Role::Starting => View::new("starting").field("leader epoch", "unknown"),
            Role::Follower => self.metadata.view("follower"),
            Role::Leader(Leader { proposed_isr, .. }) => self
                .metadata
                .view("leader")
                .optional("proposed ISR", proposed_isr.as_ref().map(listed)),
        };
        view.field("log end", self.log.end())
            .field("high watermark", self.log.executed())
            .log(self.log.shown())
    }

    fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        let epoch = self.metadata.leader_epoch;
        // An answer counts only while it is to the fetch that this follower would send now.
        let awaited = matches!(self.role, Role::Follower).then(|| (epoch, self.end()));
        match message {
            Message::Metadata(metadata) => self.on_metadata(metadata, out),
            Message::Fetch { leader_epoch, broker_epoch, end } if leader_epoch == epoch => {
                self.on_fetch(from, broker_epoch, end, out);
            }
            Message::Records { leader_epoch, after, records, high_watermark }
                if awaited == Some((leader_epoch, after)) =>
            {
                self.on_records(records, high_watermark, out);
            }
            Message::Diverging { leader_epoch, after, leader_end }
                if awaited == Some((leader_epoch, after)) =>
            {
                self.on_diverging(leader_end, out);
            }
            _ => {}
        }
    }

    fn tick(&mut self, out: &mut Out) {
        out.send(CONTROLLER, Message::Heartbeat { incarnation: self.incarnation });
        // An empty answer tells an idle follower the high watermark.
        self.answer_fetches(Position::MAX, out);
        self.send_alter_partition(out);
        out.set_timer(Timer::Tick, self.setup.timing.heartbeat);
    }

    fn on_metadata(&mut self, metadata: Metadata, out: &mut Out) {
        let registered = metadata.brokers.get(&self.setup.me).map(|it| it.incarnation);
        if registered != Some(self.incarnation)
            || metadata.partition_epoch <= self.metadata.partition_epoch
        {
            return;
        }
        let is_new_epoch = metadata.leader_epoch > self.metadata.leader_epoch;
        self.metadata = metadata;
        match &mut self.role {
            // The controller has granted the proposal, or never will.
            Role::Leader(leader) if !is_new_epoch => leader.proposed_isr = None,
            Role::Follower if !is_new_epoch => {}
            _ => self.take_role(out),
        }
    }

    fn take_role(&mut self, out: &mut Out) {
        if self.metadata.leader == Some(self.setup.me) {
            self.become_leader(out);
        } else {
            self.become_follower(out);
        }
    }

    fn end(&self) -> End {
        End { offset: self.log.end(), epoch: self.log.last().map_or(0, |it| it.leader_epoch) }
    }

    /// The end of the latest epoch in this log that is at most `epoch`.
    fn end_of_epoch(&self, epoch: LeaderEpoch) -> End {
        let held = self.log.after(0);
        let earlier = &held[..held.partition_point(|batch| batch.leader_epoch <= epoch)];
        let offset = self.log.trimmed() + earlier.len() as u64;
        End { offset, epoch: earlier.last().map_or(0, |batch| batch.leader_epoch) }
    }

    /// The only sync is that of a checkpoint, as Kafka syncs a full segment.
    fn execute(&mut self, high_watermark: Position, replies: Replies, out: &mut Out) {
        if self.log.execute(high_watermark, replies, out) {
            out.rewrite([Record::Copied(self.log.whole())]);
            out.sync(0);
        }
    }
}

/// The leader.
impl Broker {
    /// The whole log of a new leader stands, whether it was committed or not.
    fn become_leader(&mut self, out: &mut Out) {
        let mut followers = BTreeMap::new();
        for broker in self.setup.peers().filter(|peer| *peer != CONTROLLER) {
            followers.insert(broker, Follower { target: self.log.end(), ..Follower::default() });
            out.set_timer(Timer::Lag(broker), self.setup.timing.timeout);
        }
        self.role =
            Role::Leader(Leader { epoch_start: self.log.end(), followers, proposed_isr: None });
        out.cancel_timer(Timer::Refetch);
        out.report(Report::Leads { epoch: self.metadata.leader_epoch });
    }

    fn on_request(&mut self, request: Request, out: &mut Out) {
        match (&self.role, &request.operation) {
            (Role::Starting, _) => out.reply(request.id, Reply::Redirect(None)),
            (Role::Follower, _) => out.reply(request.id, Reply::Redirect(self.metadata.leader)),
            // Consumers read below the high watermark, and need no other broker.
            (_, Operation::Poll(offsets)) => {
                out.reply(request.id, self.log.service().poll(offsets))
            }
            _ if !self.has_enough_replicas() => out.reply(request.id, Reply::Redirect(None)),
            _ if self.log.admits(&request, out) => {
                let batch = Batch { leader_epoch: self.metadata.leader_epoch, request };
                out.append(Record::Appended(batch.clone()));
                self.log.push(batch);
            }
            _ => {}
        }
    }

    fn has_enough_replicas(&self) -> bool {
        let least = self.metadata.brokers.len().min(self.setup.number(MIN_ISR.name) as usize);
        self.metadata.isr.len() >= least
    }

    fn on_fetch(&mut self, from: NodeId, broker_epoch: BrokerEpoch, end: End, out: &mut Out) {
        let (leader_epoch, leader_end) = (self.metadata.leader_epoch, self.end_of_epoch(end.epoch));
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(follower) = leader.followers.get_mut(&from) else { return };
        if broker_epoch < follower.broker_epoch {
            return;
        }
        if leader_end.epoch == 0 && self.log.trimmed() > 0 {
            // The follower's last epoch is no longer in this log, so it starts from the checkpoint.
            let (records, high_watermark) = (self.log.whole(), self.log.executed());
            out.send(from, Message::Records { leader_epoch, after: end, records, high_watermark });
            return;
        }
        if leader_end.epoch < end.epoch || leader_end.offset < end.offset {
            return out.send(from, Message::Diverging { leader_epoch, after: end, leader_end });
        }
        if broker_epoch == follower.broker_epoch && end.offset < follower.offset {
            // A later fetch has arrived before this one. Only a new process can have lost records.
            return;
        }
        (follower.broker_epoch, follower.offset) = (broker_epoch, end.offset);
        follower.waiting = Some(end);
        if end.offset >= follower.target {
            follower.is_lagging = false;
            out.set_timer(Timer::Lag(from), self.setup.timing.timeout);
        }
    }

    /// Answers the waiting fetches that begin before `offset`.
    fn answer_fetches(&mut self, offset: Position, out: &mut Out) {
        let Role::Leader(leader) = &mut self.role else { return };
        let (leader_epoch, high_watermark) = (self.metadata.leader_epoch, self.log.executed());
        for (broker, follower) in &mut leader.followers {
            if let Some(after) = follower.waiting.take_if(|end| end.offset < offset) {
                let mut records = self.log.suffix(after.offset);
                records.entries.truncate(self.setup.timing.batch);
                follower.target = self.log.end();
                out.send(
                    *broker,
                    Message::Records { leader_epoch, after, records, high_watermark },
                );
            }
        }
    }

    /// The leader waits for the *maximal ISR*: the current one and the proposed one together. It
    /// cannot know which of the two the controller holds.
    fn advance_high_watermark(&mut self, out: &mut Out) {
        let Role::Leader(leader) = &self.role else { return };
        let maximal_isr = self.metadata.isr.iter().chain(leader.proposed_isr.iter().flatten());
        let followers = maximal_isr.filter_map(|member| leader.followers.get(member));
        let high_watermark = followers.map(|it| it.offset).fold(self.log.end(), Position::min);
        // Below `min-isr` the watermark still moves, but producers must try again. Kafka tells them
        // so with `NotEnoughReplicasAfterAppend`; here they time out.
        let replies = if self.has_enough_replicas() { Replies::Send } else { Replies::Omit };
        self.execute(high_watermark, replies, out);
    }

    /// Lagging followers leave the ISR. A follower joins when it has all that may be committed, and
    /// the process that said so is the registered one.
    fn review_isr(&mut self, out: &mut Out) {
        let Role::Leader(leader @ Leader { proposed_isr: None, .. }) = &mut self.role else {
            return;
        };
        let committed = self.log.executed().max(leader.epoch_start);
        let in_sync = self.metadata.brokers.iter().filter(|(broker, registration)| {
            leader.followers.get(broker).is_none_or(|follower| {
                let may_join = follower.offset >= committed
                    && follower.broker_epoch == registration.epoch
                    && !registration.fenced;
                !follower.is_lagging && (may_join || self.metadata.isr.contains(broker))
            })
        });
        let isr: Vec<NodeId> = in_sync.map(|(broker, _)| *broker).collect();
        if isr != self.metadata.isr {
            leader.proposed_isr = Some(isr);
            self.send_alter_partition(out);
        }
    }

    fn send_alter_partition(&self, out: &mut Out) {
        if let Role::Leader(Leader { proposed_isr: Some(isr), .. }) = &self.role {
            let partition_epoch = self.metadata.partition_epoch;
            out.send(CONTROLLER, Message::AlterPartition { partition_epoch, isr: isr.clone() });
        }
    }
}

/// The follower.
impl Broker {
    /// The log stays whole until the new leader has said where it diverges.
    fn become_follower(&mut self, out: &mut Out) {
        self.role = Role::Follower;
        if self.setup.has_bug(HIGH_WATERMARK.name) {
            // The watermark arrives one fetch later than the records that it covers.
            self.truncate(self.log.executed(), out);
        }
        self.fetch(out);
    }

    fn fetch(&self, out: &mut Out) {
        let (Role::Follower, Some(leader)) = (&self.role, self.metadata.leader) else { return };
        let leader_epoch = self.metadata.leader_epoch;
        let broker_epoch = self.metadata.brokers[&self.setup.me].epoch;
        out.send(leader, Message::Fetch { leader_epoch, broker_epoch, end: self.end() });
        out.set_timer(Timer::Refetch, 2 * self.setup.timing.heartbeat);
    }

    fn on_records(
        &mut self,
        records: Suffix<Batch, Topics>,
        high_watermark: Position,
        out: &mut Out,
    ) {
        if !records.entries.is_empty() {
            out.append(Record::Copied(records.clone()));
            self.log.install(records);
        }
        self.execute(high_watermark, Replies::Omit, out);
        self.fetch(out);
    }

    /// The two logs agree at most to where the leader's epoch ends in either of them.
    fn on_diverging(&mut self, leader_end: End, out: &mut Out) {
        let own_end = self.end_of_epoch(leader_end.epoch);
        self.truncate(own_end.offset.min(leader_end.offset), out);
        out.count("truncations");
        self.fetch(out);
    }

    fn truncate(&mut self, offset: Position, out: &mut Out) {
        out.append(Record::Truncated(offset));
        self.log.truncate(offset);
    }
}
