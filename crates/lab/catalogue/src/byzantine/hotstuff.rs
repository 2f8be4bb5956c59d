//! HotStuff, after Yin et al., *BFT Consensus in the Lens of Blockchain* (2019), §5 and §6.
//!
//! Replicas vote to the leader alone, which puts a quorum's votes into its next block as a
//! *certificate*. So each block is also the next phase of those before it. A replica that votes for
//! a block remembers the certificate of the parent, and locks the grandparent. Three certified
//! blocks in consecutive rounds commit the first. Algorithm 4 also moves the lock for a block that
//! gets no vote; safety needs only the locks of those that voted.
//!
//! The phase that PBFT and Tendermint lack buys *responsiveness*. If any replica has locked a
//! block, f + 1 correct ones hold its certificate. So a new leader that hears any quorum can
//! propose at once, without proofs and without waiting.
//!
//! The paper leaves the pacemaker open. Here a leader stays until a request times out: with a new
//! leader for each block, one crash among four nodes would stop all commits. `NewView` goes to all
//! replicas, and f + 1 of them draw the others along; so a view change costs n² messages. A round
//! is a view and a step in it, which takes the place of the paper's heights and dummy blocks.

mod block_tree;

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;

use protocol::serde_json::json;
use protocol::{About, Case, Effects, Input, NodeId, Now, Protocol, Report, Request, Setup};
use protocol::{Signed, View};
use serde::{Deserialize, Serialize};

use super::client::{Answer, Client, Service};
use super::ledger::Ledger;
use super::quorum::{leader, one_correct, quorum, reached_by};
use super::timers::{LeaderTimeout, Stall};
use super::{FAMILY, broadcast_after_sync};
use block_tree::{Block, BlockId, BlockTree, Certificate, Round};

const TWO_PHASES: Case = Case {
    name: "two-phases",
    summary: "A replica locks the parent, and two blocks commit. One replica is locked on a block \
              whose certificate the next leader's quorum lacks, and refuses its proposal. If one \
              more is silent the view fails, and that can repeat without end.",
    source: "Yin et al. 2019, \"Livelessness with two-phases\"",
    breaks: "responsiveness",
    recorded: include_str!("../../runs/hotstuff/two-phases.run"),
    ..Case::BUG
};

/// The most blocks in one message.
const FETCH_MAX: usize = 256;

/// The latest blocks that the viewer shows.
const SHOWN_BLOCKS: usize = 16;

pub(super) enum HotStuff {
    Replica(Box<Replica>),
    Client(Box<Client>),
}

/// Invariant: the tree has each block that a field names.
pub(super) struct Replica {
    setup: Setup,
    tree: BlockTree,
    /// The paper's vheight, b_lock, b_exec and qc_high.
    voted: BlockId,
    locked: BlockId,
    executed: BlockId,
    high: Certificate,
    /// The certificate that committed `executed`.
    deciding: Certificate,
    /// The paper's b_leaf: this replica's latest proposal, and the votes for it.
    leaf: BlockId,
    votes: BTreeMap<NodeId, Signed<BlockId>>,
    view: u64,
    /// The replica votes in no earlier view than this.
    wish: u64,
    /// The latest wish of each replica. `high` is at least as high as the certificate that it sent.
    wishes: BTreeMap<NodeId, u64>,
    /// Messages that wait for a block or a view: each sender's latest of each kind.
    parked: Vec<(NodeId, Message)>,
    ledger: Ledger,
    stall: Stall,
    leader_timeout: LeaderTimeout,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Message {
    Request(Request),
    Reply(Answer),
    Proposal(Block),
    Vote(Signed<BlockId>),
    NewView {
        wish: u64,
        high: Certificate,
        deciding: Certificate,
    },
    /// The sender is stuck, and asks for a `NewView`.
    Status,
    /// Asks for a block and its ancestors above the round that the sender has executed.
    Fetch {
        block: BlockId,
        above: Round,
    },
    Blocks(Vec<Block>),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Record {
    Block(Block),
    Proposed(BlockId),
    Voted(BlockId),
    Wish(u64),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Timer {
    Resend,
    Stall,
    NextView,
}

type Out = Effects<HotStuff>;

impl Protocol for HotStuff {
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    const ABOUT: About = About {
        name: "hotstuff",
        summary: "A chain of certified blocks, with messages that grow linearly with the nodes",
        source: "Yin et al. 2019, HotStuff, §5 and §6 (algorithm 4)",
        left_out: "threshold signatures, a view change of linear cost, signed requests, trimming \
                   of blocks and journal, timeouts that double more than twice",
        promises: &["agreement", "linearizability", "responsiveness", "progress"],
        heartbeats: &["Stall"],
        cases: &[TWO_PHASES],
        ..FAMILY
    };

    fn start(setup: &Setup, records: Vec<Record>, out: &mut Out) -> HotStuff {
        if setup.me.is_client() {
            HotStuff::Client(Box::new(Client::new(setup, one_correct(setup))))
        } else {
            HotStuff::Replica(Box::new(Replica::start(setup, records, out)))
        }
    }

    fn handle(&mut self, _: Now, input: Input<HotStuff>, out: &mut Out) {
        match (self, input) {
            (HotStuff::Replica(replica), input) => replica.handle(input, out),
            (HotStuff::Client(client), Input::Request(request)) => client.call(request, out),
            (HotStuff::Client(client), Input::Timer(_)) => client.resend(out),
            (HotStuff::Client(client), Input::Message { from, message: Message::Reply(it) }) => {
                client.on_answer(from, it, out);
            }
            (HotStuff::Client(_), _) => {}
        }
    }

    fn view(&self) -> View {
        match self {
            HotStuff::Replica(replica) => replica.view(),
            HotStuff::Client(client) => client.view(),
        }
    }
}

impl Service for HotStuff {
    const RESEND: Timer = Timer::Resend;

    fn request(request: Request) -> Message {
        Message::Request(request)
    }

    fn answer(answer: Answer) -> Message {
        Message::Reply(answer)
    }
}

impl Replica {
    fn start(setup: &Setup, records: Vec<Record>, out: &mut Out) -> Replica {
        let mut replica = Replica {
            setup: setup.clone(),
            tree: BlockTree::default(),
            voted: BlockId::GENESIS,
            locked: BlockId::GENESIS,
            executed: BlockId::GENESIS,
            high: Certificate::GENESIS,
            deciding: Certificate::GENESIS,
            leaf: BlockId::GENESIS,
            votes: BTreeMap::new(),
            view: 0,
            wish: 0,
            wishes: BTreeMap::new(),
            parked: Vec::new(),
            ledger: Ledger::default(),
            stall: Stall::default(),
            leader_timeout: LeaderTimeout::default(),
        };
        records.into_iter().for_each(|record| replica.apply(record, out));
        replica
    }

    fn handle(&mut self, input: Input<HotStuff>, out: &mut Out) {
        match input {
            Input::Message { from, message } => self.receive(from, message, out),
            Input::Timer(Timer::Stall) => self.on_stall(out),
            Input::Timer(Timer::NextView) => self.wish_for(self.view + 1, out),
            Input::EndOfBatch => {
                self.on_beat(out);
                if self.wish <= self.view {
                    self.leader_timeout.watch(&self.ledger, Timer::NextView, &self.setup, out);
                }
                if !self.ledger.pending().is_empty() {
                    self.stall.watch(&self.ledger, Timer::Stall, &self.setup, out);
                }
            }
            _ => {}
        }
    }

    /// A new block or a new view may be what a parked message waits for.
    fn receive(&mut self, from: NodeId, message: Message, out: &mut Out) {
        let mut before = (self.view, self.tree.len());
        self.on_message(from, message, out);
        while before != (self.view, self.tree.len()) {
            before = (self.view, self.tree.len());
            for (from, message) in std::mem::take(&mut self.parked) {
                self.on_message(from, message, out);
            }
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        if let Some(block) = self.missing_block(&message) {
            out.send(from, Message::Fetch { block, above: self.executed.round });
            return self.park(from, message);
        }
        match message {
            Message::Request(request) => self.ledger.admit(request, out),
            Message::Reply(_) => {}
            Message::Proposal(block) => self.on_proposal(from, block, out),
            Message::Vote(vote) => self.on_vote(vote),
            Message::NewView { wish, high, deciding } => {
                self.on_new_view(from, wish, [deciding, high], out);
            }
            Message::Status => out.send_after_sync(from, self.new_view()),
            Message::Fetch { block, above } => {
                let blocks = self.tree.branch(block, above).into_iter().take(FETCH_MAX);
                out.send_after_sync(from, Message::Blocks(blocks.cloned().collect()));
            }
            Message::Blocks(blocks) => {
                for block in blocks {
                    self.insert(block, out);
                }
            }
        }
    }

    fn missing_block(&self, message: &Message) -> Option<BlockId> {
        let needed = match message {
            Message::Proposal(block) => [block.justify.block; 2],
            Message::NewView { high, deciding, .. } => [high.block, deciding.block],
            _ => return None,
        };
        needed.into_iter().find(|block| !self.tree.contains(*block))
    }

    fn park(&mut self, from: NodeId, message: Message) {
        self.parked.retain(|it| it.0 != from || discriminant(&it.1) != discriminant(&message));
        self.parked.push((from, message));
    }

    fn record(&mut self, record: Record, out: &mut Out) {
        out.append(record.clone());
        self.apply(record, out);
    }

    /// A restart repeats this for each record.
    fn apply(&mut self, record: Record, out: &mut Out) {
        match record {
            Record::Block(block) => {
                let justify = block.justify.clone();
                self.tree.insert(block);
                self.update(justify, out);
            }
            Record::Proposed(block) => (self.leaf, self.votes) = (block, BTreeMap::new()),
            Record::Voted(block) => {
                let ancestor = self.tree.ancestors(block).nth(self.phases() - 1);
                self.locked = self.locked.max(ancestor.unwrap_or(BlockId::GENESIS));
                (self.voted, self.view) = (block, self.view.max(block.round.view));
            }
            Record::Wish(view) => self.wish = view,
        }
    }

    fn phases(&self) -> usize {
        if self.setup.has_bug(TWO_PHASES.name) { 2 } else { 3 }
    }

    fn leader(&self) -> NodeId {
        leader(&self.setup, self.view)
    }

    fn view(&self) -> View {
        let role = match self.leader() == self.setup.me {
            _ if self.wish > self.view => "view change",
            true => "leader",
            false => "replica",
        };
        let tip = self.voted.max(self.high.block);
        let latest = self.tree.ancestors(tip).take(SHOWN_BLOCKS).filter_map(|id| self.tree.get(id));
        let mut log: Vec<_> =
            latest.map(|it| self.ledger.entry(it.height, it.round.view, &it.requests)).collect();
        log.reverse();
        View::new(role)
            .field("view", self.view)
            .field("voted", self.voted.round)
            .field("highest certificate", self.high.block.round)
            .field("locked", self.locked.round)
            .field("executed", self.executed.round)
            .field("store", self.ledger.store())
            .log(log)
    }
}

/// Safety: algorithm 4.
impl Replica {
    fn on_proposal(&mut self, from: NodeId, block: Block, out: &mut Out) {
        let (view, parent) = (block.round.view, block.justify.block);
        if from != leader(&self.setup, view) {
            return;
        }
        let Some(id) = self.insert(block.clone(), out) else { return };
        if view > self.view {
            return self.park(from, Message::Proposal(block));
        }
        if view == self.view && self.wish <= view && id.round > self.voted.round {
            // The parent is the certified block, so this is the paper's predicate safeNode.
            if parent == self.locked || parent.round > self.locked.round {
                self.record(Record::Voted(id), out);
            } else {
                out.report(Report::Fact { name: "refused", value: json!(from) });
            }
        }
        if id == self.voted {
            let vote = out.sign(id);
            out.send_after_sync(from, Message::Vote(vote));
        }
    }

    /// `None`: the block is not valid, or its parent is unknown.
    fn insert(&mut self, block: Block, out: &mut Out) -> Option<BlockId> {
        let id = block.id();
        if !self.tree.contains(id) {
            if !self.tree.fits(&block) || !block.justify.is_valid(&self.setup) {
                return None;
            }
            self.record(Record::Block(block), out);
        }
        Some(id)
    }

    /// Takes a valid certificate. It may be the last link of a three-chain.
    fn update(&mut self, certificate: Certificate, out: &mut Out) {
        let chain: Vec<_> = self.tree.ancestors(certificate.block).take(self.phases()).collect();
        let is_direct = chain.windows(2).all(|pair| pair[0].round == pair[1].round.next());
        if let Some(&first) = chain.get(self.phases() - 1)
            && is_direct
            && first.round > self.executed.round
        {
            for block in self.tree.branch(first, self.executed.round) {
                self.ledger.execute(&block.requests, out);
            }
            (self.executed, self.deciding) = (first, certificate.clone());
        }
        // A quorum has voted in that view, so it has begun.
        self.view = self.view.max(certificate.block.round.view);
        if certificate.block.round > self.high.block.round {
            self.high = certificate;
        }
    }

    /// The certificate takes effect here with the next block, as it does at the other replicas.
    fn on_vote(&mut self, vote: Signed<BlockId>) {
        if *vote.value() != self.leaf || self.high.block.round >= self.leaf.round {
            return;
        }
        self.votes.insert(vote.signer(), vote);
        if self.votes.len() >= quorum(&self.setup) {
            self.high =
                Certificate { block: self.leaf, votes: self.votes.values().cloned().collect() };
        }
    }
}

/// Liveness: the pacemaker.
impl Replica {
    /// The leader proposes while a request waits, with empty blocks until the last one commits.
    fn on_beat(&mut self, out: &mut Out) {
        let Some(round) = self.next_round() else { return };
        let uncommitted = self.tree.branch(self.high.block, self.executed.round);
        let chained: BTreeSet<_> = uncommitted
            .iter()
            .flat_map(|block| &block.requests)
            .map(|request| request.id)
            .collect();
        let waiting = self.ledger.pending().iter().filter(|it| !chained.contains(&it.id));
        let requests: Vec<_> = waiting.take(self.setup.timing.batch).cloned().collect();
        if requests.is_empty() && chained.is_empty() {
            return;
        }
        if round.step == 1 {
            out.report(Report::Leads { epoch: self.view });
            if self.view > 0 {
                out.count("view changes");
            }
        }
        let height = self.tree.height(self.high.block) + 1;
        let block = Block { round, height, justify: self.high.clone(), requests };
        let id = self.insert(block.clone(), out).expect("it extends a certified block");
        self.record(Record::Proposed(id), out);
        broadcast_after_sync(self.setup.servers(), &Message::Proposal(block), out);
    }

    /// The round in which this replica may propose now. A view's first block needs the highest
    /// certificate of a quorum, and each later one the certificate of the block before it.
    fn next_round(&self) -> Option<Round> {
        let (view, leaf) = (self.view, self.leaf);
        if self.leader() != self.setup.me || self.wish > view {
            return None;
        }
        if leaf.round.view == view {
            return (self.high.block == leaf).then(|| leaf.round.next());
        }
        let has_quorum = self.wished_by(quorum(&self.setup)) >= view;
        let is_first = leaf.round.view < view && self.high.block.round.view < view;
        (has_quorum && is_first).then_some(Round { view, step: 1 })
    }

    fn wish_for(&mut self, view: u64, out: &mut Out) {
        assert!(view > self.wish, "wishes only grow");
        self.record(Record::Wish(view), out);
        self.leader_timeout.give_up(Timer::NextView, out);
        broadcast_after_sync(self.setup.servers(), &self.new_view(), out);
    }

    fn new_view(&self) -> Message {
        Message::NewView {
            wish: self.wish,
            high: self.high.clone(),
            deciding: self.deciding.clone(),
        }
    }

    fn on_new_view(&mut self, from: NodeId, wish: u64, proofs: [Certificate; 2], out: &mut Out) {
        if !proofs.iter().all(|certificate| certificate.is_valid(&self.setup)) {
            return;
        }
        proofs.into_iter().for_each(|certificate| self.update(certificate, out));
        let known = self.wishes.entry(from).or_default();
        *known = wish.max(*known);
        let joined = self.wished_by(one_correct(&self.setup));
        if joined > self.wish {
            self.wish_for(joined, out);
        }
        self.view = self.view.max(self.wished_by(quorum(&self.setup)));
    }

    fn wished_by(&self, replicas: usize) -> u64 {
        reached_by(replicas, self.wishes.values().copied()).unwrap_or(0)
    }

    fn on_stall(&mut self, out: &mut Out) {
        if !self.stall.expire(&self.ledger) || self.ledger.pending().is_empty() {
            return;
        }
        out.broadcast(self.setup.peers(), Message::Status);
        broadcast_after_sync(self.setup.servers(), &self.new_view(), out);
        self.ledger.relay(self.leader(), out);
        if let Some(leaf) = self.tree.get(self.leaf).filter(|leaf| leaf.round.view == self.view) {
            broadcast_after_sync(self.setup.servers(), &Message::Proposal(leaf.clone()), out);
        }
    }
}
