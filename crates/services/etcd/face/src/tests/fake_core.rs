//! A core with one member that applies commands at once, behind a real handle, and clients of its
//! face. That face is the library which `operator` links (`etcd::`), not this build (`crate::`).

use bytes::Bytes;
use clocks::{GroupId, LogPosition, NodeId, Term};
use cluster::{Command, Member};
use consensus::Role;
use etcd::{AuthSettings, Authentication, EtcdFace};
use keyspace::Keyspace;
use node::{ClientPort, ConnectionLimit, DetachedNode, Face, Identity, NodeHandle, Timings};
use replica::{Ask, GroupRevival, GroupStatus, NodeStatus, Reply, Request, RequestError};
use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;
use store::{
    Caller, Content, Engine, Envelope, FrameCommand, MemEngine, Parcel, Proposal, SessionId,
    StateMachine, StoreLimits, ToApply,
};
use tonic::transport::{Channel, Endpoint};

pub(super) const CLUSTER: u64 = 0xc1;
pub(super) const MEMBER: NodeId = NodeId(0xa1);
pub(super) const TERM: Term = Term(3);

/// How the core treats requests, besides applying them.
#[derive(Clone, Debug, Default)]
pub(super) struct Mood {
    /// Answers every write and barrier with this error.
    pub(super) refuse: Option<RequestError>,
    /// Never answers.
    pub(super) silent: bool,
    /// Answers after this time, as if a disk was slow. Callers that do not wait so long get
    /// `TimedOut`, but their command is applied.
    pub(super) slow: Duration,
    /// Keeps the compacted revisions in the store.
    pub(super) keeps_superseded: bool,
    /// Members short of disk space.
    pub(super) short_of_space: Vec<NodeId>,
    /// Groups whose members have different states, without a majority for one of them.
    pub(super) corrupt: Vec<GroupId>,
}

/// The core, its front end and its address.
pub(crate) struct FakeCore {
    pub(crate) node: DetachedNode,
    pub(crate) handle: NodeHandle,
    pub(super) face: EtcdFace,
    pub(super) address: SocketAddr,
    pub(super) mood: Arc<Mutex<Mood>>,
    threads: Vec<JoinHandle<()>>,
}

impl FakeCore {
    pub(crate) fn start() -> FakeCore {
        FakeCore::electing_within(Duration::from_millis(100))
    }

    /// A core with this election timeout.
    pub(super) fn electing_within(election_timeout: Duration) -> FakeCore {
        let node = new_node(election_timeout);
        let handle = node.handle().clone();
        let mood = Arc::new(Mutex::new(Mood::default()));
        let machines = Machines::open(node.clone(), Arc::clone(&mood));
        let core = std::thread::spawn(move || machines.run());
        let (face, address, serving) = serve_face(&handle, 4);
        let watching = {
            let node = node.clone();
            std::thread::spawn(move || node.serve_watchers().expect("memory does not fail"))
        };
        let threads = vec![core, serving, watching];
        FakeCore { node, handle, face, address, mood, threads }
    }

    /// Further channels lead to another face, which hashes passwords at this cost.
    pub(super) fn add_face(&mut self, bcrypt_cost: u32) {
        let serving;
        (self.face, self.address, serving) = serve_face(&self.handle, bcrypt_cost);
        self.threads.push(serving);
    }

    pub(super) async fn channel(&self) -> Channel {
        let endpoint = Endpoint::from_shared(format!("http://{}", self.address));
        endpoint.expect("an address").connect().await.expect("it listens")
    }

    pub(super) fn set_leader(&self, leader: Option<NodeId>) {
        self.node.set_leader(GroupId::KEYSPACE, leader, TERM);
    }

    pub(super) fn feel(&self, change: impl FnOnce(&mut Mood)) {
        change(&mut self.mood.lock().expect("no test panics with it"));
    }
}

impl Drop for FakeCore {
    fn drop(&mut self) {
        self.node.stop();
        self.node.close();
        for thread in self.threads.drain(..) {
            let ended = thread.join();
            assert!(ended.is_ok() || std::thread::panicking(), "a thread of the core panicked");
        }
    }
}

fn serve_face(handle: &NodeHandle, bcrypt_cost: u32) -> (EtcdFace, SocketAddr, JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a loopback port");
    let address = listener.local_addr().expect("it is bound");
    let settings = AuthSettings { bcrypt_cost, ..AuthSettings::default() };
    let authentication = Authentication::new(&settings).expect("there is randomness");
    let face = EtcdFace::new(authentication, operator::routes);
    listener.set_nonblocking(true).expect("a socket");
    let serving = {
        let (handle, face) = (handle.clone(), face.clone());
        let limit = ConnectionLimit::of_process();
        let port = ClientPort::plain(listener, limit);
        std::thread::spawn(move || {
            block_on(async { face.serve(handle, port).await.expect("it serves") });
        })
    };
    (face, address, serving)
}

/// Runs a test's future.
pub(crate) fn block_on<T>(future: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_all().build().expect("a runtime").block_on(future)
}

fn new_node(election_timeout: Duration) -> DetachedNode {
    let identity = Identity {
        node: MEMBER,
        cluster: CLUSTER,
        name: "n1".into(),
        client_urls: vec!["http://127.0.0.1:2379".into()],
        peer_scheme: "http",
        peer_address: "127.0.0.1:2380".into(),
        founders: vec![
            (MEMBER, "127.0.0.1:2380".into()),
            (NodeId(MEMBER.0 + 1), "127.0.0.1:12380".into()),
        ],
    };
    let timings = Timings { heartbeat_interval: Duration::from_millis(10), election_timeout };
    let node = DetachedNode::new(identity, timings, Arc::new(MemEngine::new()));
    node.set_leader(GroupId::KEYSPACE, Some(MEMBER), TERM);
    node
}

struct Machines {
    node: DetachedNode,
    mood: Arc<Mutex<Mood>>,
    machines: BTreeMap<GroupId, (StateMachine, u64)>,
}

const SESSION: SessionId = SessionId { member: MEMBER, incarnation: 1 };

impl Machines {
    fn open(node: DetachedNode, mood: Arc<Mutex<Mood>>) -> Machines {
        let mut machines = Machines { node, mood, machines: BTreeMap::new() };
        for (group, kind) in
            [(GroupId::CONSISTENT_CORE, cluster::kind()), (GroupId::KEYSPACE, keyspace::kind())]
        {
            let engine: Arc<dyn Engine> = Arc::clone(machines.node.handle().engine());
            let machine = StateMachine::open(engine, group, kind, StoreLimits::default());
            machines.machines.insert(group, (machine.expect("memory does not fail"), 0));
            machines.enter(group, SESSION, None, FrameCommand::OpenSession.encode());
        }
        let member = Member {
            id: MEMBER,
            name: "n1".into(),
            peer_addresses: vec!["127.0.0.1:2380".into()],
            client_urls: vec!["http://127.0.0.1:2379".into()],
            directory_id: 1,
            feature_level: 1,
        };
        let register = Command::RegisterMember(member);
        let registered = machines.apply(GroupId::CONSISTENT_CORE, None, &register.into());
        registered.expect("it registers");
        machines
    }

    fn run(mut self) {
        while let Some(requests) = self.node.requests() {
            requests.into_iter().for_each(|request| self.answer(request));
        }
    }

    fn answer(&mut self, request: Request) {
        let mood = self.mood.lock().expect("no test panics with it").clone();
        let is_status = matches!(request.ask, Ask::Status);
        if mood.silent && !is_status {
            return;
        }
        let (id, deadline) = (request.id, request.deadline);
        let result = match (mood.refuse, request.ask) {
            (_, Ask::Status) => Ok(Reply::Status(self.status(mood.short_of_space, mood.corrupt))),
            (Some(error), _) => Err(error),
            (None, Ask::Write(command)) => {
                self.apply(request.group, request.caller, &command).map(Reply::Written)
            }
            (None, Ask::ReadBarrier) => {
                // As from the applier: before the barrier is answered.
                let keyspace = Keyspace::of(&self.machines[&GroupId::KEYSPACE].0);
                self.node.set_accounts(Arc::clone(keyspace.accounts()));
                Ok(Reply::ReadReady)
            }
            (None, Ask::TransferLeadership { .. }) => Ok(Reply::LeadershipTransferred),
            (None, Ask::Cut(_)) => Err(RequestError::NotLeader),
            (None, Ask::UnsafeRecovery) => Ok(Reply::Revival(GroupRevival::Unknown)),
        };
        let left = deadline.since(node::monotonic_now());
        std::thread::sleep(mood.slow.min(left));
        let result = if mood.slow > left { Err(RequestError::TimedOut) } else { result };
        self.node.answer(id, result);
    }

    fn apply(
        &mut self,
        group: GroupId,
        caller: Option<Caller>,
        command: &Proposal,
    ) -> Result<Parcel, RequestError> {
        // Only tests wait for a tick of the lease clock.
        let of_leader = command.needs().is_leaders;
        let session = if of_leader { SessionId::LEADER } else { SESSION };
        match self.enter(group, session, caller, command.to_bytes()) {
            None => Ok(Parcel::new(keyspace::reply::Outcome::Compacted { revision: 0 })),
            Some(store::Outcome::Done(answer)) => Ok(answer),
            Some(store::Outcome::Refused(refusal)) => Err(RequestError::Refused(refusal)),
            Some(store::Outcome::SessionOpened) => unreachable!("it was opened at the beginning"),
        }
    }

    /// Applies a command and returns its reply.
    fn enter(
        &mut self,
        group: GroupId,
        session: SessionId,
        caller: Option<Caller>,
        command: Bytes,
    ) -> Option<store::Outcome> {
        let (machine, sequence) = self.machines.get_mut(&group).expect("one of two");
        let envelope = Envelope {
            session,
            sequence: *sequence,
            answered_below: *sequence,
            advisory_time_ms: 0,
            caller,
            command,
        };
        *sequence += 1;
        let position = LogPosition::new(TERM, machine.applied().index + 1);
        let entry = ToApply { position, content: Content::Command(envelope.encode()) };
        let mut applied = machine.apply(vec![entry]).expect("memory does not fail");
        if group == GroupId::KEYSPACE {
            self.node.set_accounts(Arc::clone(Keyspace::of(machine).accounts()));
        }
        // Before the request is answered: a watch that is created afterwards must not see it.
        self.node.hear(&applied.events);
        // Otherwise later, or never.
        if !self.mood.lock().expect("no test panics with it").keeps_superseded {
            while machine.background_step(usize::MAX).expect("memory does not fail") {}
            self.node.hear(&machine.events());
        }
        applied.answers.pop().map(|answered| answered.outcome)
    }

    fn status(&self, short_of_space: Vec<NodeId>, corrupt: Vec<GroupId>) -> NodeStatus {
        let groups = self.machines.iter().map(|(group, (machine, _))| GroupStatus {
            group: *group,
            role: Role::Leader,
            term: TERM,
            leader: Some(MEMBER),
            last_index: machine.applied().index,
            last_term: machine.applied().term,
            committed: machine.applied().index,
            applied: machine.applied().index,
            first_index: 1,
            peers: vec![],
            waiting: 0,
            waiting_bytes: 0,
            admission: replica::AdmissionStatus::default(),
            cache_bytes: 0,
            unapplied_bytes: 0,
            membership: consensus::Membership::of_voters([MEMBER]),
            membership_settled: true,
            has_copy: true,
            is_recovering: false,
        });
        let groups = groups.collect();
        NodeStatus { groups, log_bytes: 4096, short_of_space, corrupt, damaged: Vec::new() }
    }
}
