//! Three node cores whose links, disks and appliers have speeds, in virtual time. Clients keep a
//! number of puts outstanding.

use crate::cluster::{Cluster, MemoryDisk, TestNode};
use bytes::Bytes;
use clocks::{GroupId, Monotonic, NodeId, WallTime};
use consensus::{Body, Entry};
use keyspace::command::{Command, Put};
use keyspace::reply::Outcome;
use replica::{
    ApplierEffect, ApplierEvent, Ask, FlowId, GroupStatus, LogEffect, LogEvent, PeerMessage,
    ReplicaLimits, Reply, Request, RequestError, RequestId, Stage,
};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use wal::{Disk, DiskCompletion, DiskError, DiskOp, DiskToken, FileInfo};

/// A sixteenth of the real size.
pub(crate) const BATCH_BYTES: usize = 64 << 10;
const TIMEOUT: Duration = Duration::from_secs(5);
/// Bytes a second of a stage whose speed was not set.
const FAST: u64 = 1 << 40;

/// Serves items in order, each for as long as its bytes take.
struct Pipe<T> {
    /// With their arrivals and their bytes.
    items: VecDeque<(Monotonic, usize, T)>,
    free_since: Monotonic,
}

impl<T> Default for Pipe<T> {
    fn default() -> Self {
        Pipe { items: VecDeque::new(), free_since: Monotonic(0) }
    }
}

impl<T> Pipe<T> {
    fn push(&mut self, item: T, bytes: usize, arrival: Monotonic) {
        self.items.push_back((arrival, bytes, item));
    }

    fn pop(&mut self, now: Monotonic, speed: u64) -> Option<T> {
        let (arrival, bytes, _) = self.items.front()?;
        let served = self.free_since.max(*arrival).0 + *bytes as u64 * 1_000_000_000 / speed;
        self.free_since = Some(Monotonic(served)).filter(|served| *served <= now)?;
        self.items.pop_front().map(|(_, _, item)| item)
    }
}

struct RatedDisk<'a> {
    files: &'a mut MemoryDisk,
    completions: &'a mut Pipe<DiskCompletion>,
    now: Monotonic,
}

impl Disk for RatedDisk<'_> {
    fn submit(&mut self, token: DiskToken, op: DiskOp) {
        let bytes = if let DiskOp::WriteSync { data, .. } = &op { data.len() } else { 0 };
        let completion = DiskCompletion { token, result: self.run(op) };
        self.completions.push(completion, bytes, self.now);
    }

    fn list(&mut self) -> Result<Vec<FileInfo>, DiskError> {
        self.files.list()
    }

    fn run(&mut self, op: DiskOp) -> Result<Bytes, DiskError> {
        self.files.run(op)
    }
}

/// What is on its way to the machines of one node.
#[derive(Default)]
struct Inputs {
    local: Vec<LogEvent>,
    urgent: Pipe<LogEvent>,
    data: Pipe<LogEvent>,
    disk: Pipe<DiskCompletion>,
    applier: Pipe<ApplierEvent>,
}

pub(crate) struct Client {
    at: NodeId,
    /// Of its values, in turn.
    sizes: Vec<usize>,
    /// How many puts it keeps outstanding.
    pub(crate) depth: usize,
    sent: usize,
    pending: BTreeMap<RequestId, Monotonic>,
    /// The revision or the error of each put. Its key is its id.
    pub(crate) results: BTreeMap<RequestId, Result<i64, RequestError>>,
    pub(crate) slowest: Duration,
}

pub(crate) struct RatedCluster {
    pub(crate) nodes: BTreeMap<NodeId, TestNode>,
    inputs: BTreeMap<NodeId, Inputs>,
    /// Bytes a second.
    pub(crate) speeds: BTreeMap<(NodeId, Stage), u64>,
    /// Of each message.
    pub(crate) delay: Duration,
    /// Nodes that do nothing, with open connections.
    pub(crate) paused: Vec<NodeId>,
    pub(crate) clients: Vec<Client>,
    /// The first leader, and the others.
    pub(crate) members: [NodeId; 3],
    now: Monotonic,
    requests: u64,
}

impl RatedCluster {
    /// All nodes have this speed at one stage.
    pub(crate) fn new(stage: Stage, speed: u64, limits: ReplicaLimits) -> RatedCluster {
        let mut cluster = Cluster::configured(6, 3, limits, |config| {
            config.window.append_bytes = BATCH_BYTES;
            config.limits.apply_batch_bytes = BATCH_BYTES;
            (config.wal.max_batch_bytes, config.wal.segment_bytes) = (BATCH_BYTES, 4 << 20);
        });
        for _ in 0..100 {
            cluster.now = cluster.now.after(Duration::from_millis(19));
            cluster.run(1);
        }
        let mut members = [1, 2, 3].map(NodeId);
        members.sort_by_key(|member| *member != cluster.leader());
        for member in members {
            cluster.put(member, "session", "open").unwrap();
        }
        RatedCluster {
            inputs: members.map(|member| (member, Inputs::default())).into(),
            speeds: members.map(|member| ((member, stage), speed)).into(),
            delay: Duration::ZERO,
            paused: Vec::new(),
            clients: Vec::new(),
            members,
            now: cluster.now,
            requests: 1_000,
            nodes: cluster.nodes,
        }
    }

    /// Returns its place in `clients`.
    pub(crate) fn add_client(&mut self, at: NodeId, sizes: &[usize], depth: usize) -> usize {
        let (sizes, (pending, results, slowest)) = (sizes.to_vec(), Default::default());
        self.clients.push(Client { at, sizes, depth, sent: 0, pending, results, slowest });
        self.clients.len() - 1
    }

    pub(crate) fn status(&self, at: NodeId) -> GroupStatus {
        self.nodes[&at].log.status().groups.swap_remove(1)
    }

    /// Pauses a node, and closes its connections.
    pub(crate) fn disconnect(&mut self, node: NodeId) {
        self.paused.push(node);
        for (_, inputs) in self.inputs.iter_mut().filter(|(other, _)| **other != node) {
            inputs.local.push(LogEvent::Disconnected(node));
        }
    }

    /// Returns how many puts of each client have succeeded meanwhile.
    pub(crate) fn run(&mut self, millis: u64) -> Vec<usize> {
        let done = |client: &Client| client.results.values().flatten().count();
        let before: Vec<usize> = self.clients.iter().map(done).collect();
        for _ in 0..millis {
            self.now = self.now.after(Duration::from_millis(1));
            (0..self.clients.len()).for_each(|client| self.step_client(client));
            for member in self.members {
                if !self.paused.contains(&member) {
                    self.step_log(member);
                    self.step_applier(member);
                }
            }
        }
        self.clients.iter().zip(before).map(|(client, before)| done(client) - before).collect()
    }

    fn speed(&self, node: NodeId, stage: Stage) -> u64 {
        self.speeds.get(&(node, stage)).copied().unwrap_or(FAST)
    }

    fn step_client(&mut self, place: usize) {
        let client = &mut self.clients[place];
        let replies = &mut self.nodes.get_mut(&client.at).unwrap().replies;
        for (id, reply) in replies.extract_if(.., |id, _| client.pending.contains_key(id)) {
            client.slowest = client.slowest.max(self.now.since(client.pending[&id]));
            client.results.insert(id, reply.map(revision));
        }
        client.pending.retain(|id, _| !client.results.contains_key(id));
        while client.pending.len() < client.depth {
            let (id, bytes) =
                (RequestId(self.requests), client.sizes[client.sent % client.sizes.len()]);
            (self.requests, client.sent) = (self.requests + 1, client.sent + 1);
            let (key, value) = (id.0.to_string().into(), vec![0; bytes].into());
            let ask = Ask::Write(Command::Put(Put { key, value, ..Put::default() }).into());
            let (flow, deadline) = (FlowId(place as u64), self.now.after(TIMEOUT));
            let request =
                Request { id, flow, group: GroupId::KEYSPACE, deadline, caller: None, ask };
            self.inputs.get_mut(&client.at).unwrap().local.push(LogEvent::Request(request));
            client.pending.insert(id, self.now);
        }
    }

    fn step_log(&mut self, id: NodeId) {
        let (now, link, disk) =
            (self.now, self.speed(id, Stage::Link), self.speed(id, Stage::Disk));
        let (node, inputs) = (self.nodes.get_mut(&id).unwrap(), self.inputs.get_mut(&id).unwrap());
        let mut events = std::mem::take(&mut inputs.local);
        events.extend(std::iter::from_fn(|| inputs.urgent.pop(now, link)));
        events.extend(std::iter::from_fn(|| inputs.data.pop(now, link)));
        events.extend(std::iter::from_fn(|| inputs.disk.pop(now, disk)).map(LogEvent::Disk));
        if events.is_empty() && node.log.deadline() > Some(now) {
            return;
        }
        let disk = &mut RatedDisk { files: &mut node.disk, completions: &mut inputs.disk, now };
        events.into_iter().for_each(|event| node.log.handle(event, now, disk));
        node.log.flush(now, WallTime(0), disk);
        for effect in Vec::from_iter(std::iter::from_fn(|| node.log.poll())) {
            self.route(id, effect);
        }
    }

    fn route(&mut self, from: NodeId, effect: LogEffect) {
        match effect {
            LogEffect::Send { to, message } => {
                let bytes = data_bytes(&message);
                let inputs = self.inputs.get_mut(&to).unwrap();
                let pipe = if bytes.is_some() { &mut inputs.data } else { &mut inputs.urgent };
                let event = LogEvent::Peer { from, message };
                pipe.push(event, bytes.unwrap_or(0), self.now.after(self.delay));
            }
            LogEffect::Applier(event) => {
                let bytes = match &event {
                    ApplierEvent::Apply { entries, .. } => entries.iter().map(Entry::weight).sum(),
                    _ => 0,
                };
                self.inputs.get_mut(&from).unwrap().applier.push(event, bytes, self.now);
            }
            LogEffect::Reply { request, result } => {
                self.nodes.get_mut(&from).unwrap().replies.insert(request, result);
            }
            LogEffect::Fatal(why) => panic!("{why}"),
            _ => {}
        }
    }

    fn step_applier(&mut self, id: NodeId) {
        let speed = self.speed(id, Stage::Apply);
        let (node, inputs) = (self.nodes.get_mut(&id).unwrap(), self.inputs.get_mut(&id).unwrap());
        while let Some(event) = inputs.applier.pop(self.now, speed) {
            node.applier.handle(event);
        }
        while let Some(effect) = node.applier.poll() {
            match effect {
                ApplierEffect::Log(event) => inputs.local.push(event),
                ApplierEffect::Reply { request, result, .. } => {
                    node.replies.insert(request, result);
                }
                ApplierEffect::Fatal(why) => panic!("{why}"),
                _ => {}
            }
        }
    }
}

fn revision(reply: Reply) -> i64 {
    let Reply::Written(answer) = reply else { panic!("{reply:?}") };
    let Some(Outcome::Put { revision, .. }) = answer.unpack() else { panic!("it was a put") };
    revision
}

/// `None` for a message that overtakes data.
fn data_bytes(message: &PeerMessage) -> Option<usize> {
    match message {
        PeerMessage::Consensus(consensus::Message {
            body: Body::Append { entries, .. }, ..
        }) => Some(entries.iter().map(Entry::weight).sum()),
        PeerMessage::Propose { commands, .. } => Some(commands.iter().map(Bytes::len).sum()),
        _ => None,
    }
}
