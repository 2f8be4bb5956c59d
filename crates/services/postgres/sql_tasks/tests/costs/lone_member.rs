//! The only member of a cluster. It applies each write at once, so no task waits, and its clock
//! stands still.

use bytes::Bytes;
use clocks::{GroupId, LogIndex, LogPosition, Monotonic, NodeId, Term};
use costs::{MeteredEngine, count_entry};
use replica::{Ask, Reply, RequestError};
use std::collections::BTreeMap;
use std::future::{pending, ready};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Waker};
use store::{
    Content, Engine, Envelope, FrameCommand, Kind, Outcome, Proposal, SessionId, StateMachine,
    StoreLimits, ToApply,
};
use tasks::{Asked, Host, Job, Pending, SharedHost};

const MEMBER: NodeId = NodeId(1);
const TERM: Term = Term(1);
const FEATURE_LEVEL: u32 = 5;
/// The first group that is founded.
pub(crate) const ROWS: GroupId = GroupId(16);

pub(crate) struct LoneMember {
    engine: Arc<dyn Engine>,
    machines: Mutex<BTreeMap<GroupId, StateMachine>>,
    random: AtomicU64,
    feature_level: u32,
    sleeping: Mutex<Vec<Pending<()>>>,
}

impl LoneMember {
    pub(crate) fn found() -> SharedHost {
        LoneMember::of_level(FEATURE_LEVEL)
    }

    pub(crate) fn of_level(feature_level: u32) -> SharedHost {
        let (engine, random) = (Arc::new(MeteredEngine::default()), AtomicU64::new(1));
        let (machines, sleeping) = Default::default();
        let lone = LoneMember { engine, machines, random, feature_level, sleeping };
        lone.open(GroupId::CONSISTENT_CORE, cluster::kind());
        lone.open(ROWS, sql_rows::kind());
        let founder = cluster::Member {
            id: MEMBER,
            name: "n1".to_owned(),
            peer_addresses: vec!["n1:1".to_owned()],
            directory_id: 1,
            feature_level,
            ..cluster::Member::default()
        };
        let found = cluster::MembershipCommand::Found { founders: vec![founder] };
        let found = Proposal::from(cluster::Command::Membership(found));
        lone.apply(GroupId::CONSISTENT_CORE, found.to_bytes());
        Arc::new(lone)
    }

    fn machines(&self) -> MutexGuard<'_, BTreeMap<GroupId, StateMachine>> {
        self.machines.lock().expect("no test has panicked")
    }

    fn open(&self, group: GroupId, kind: Kind) {
        let machine = StateMachine::open(self.engine(), group, kind, StoreLimits::default());
        self.machines().insert(group, machine.expect("it is empty"));
        self.apply(group, FrameCommand::OpenSession.encode());
        self.apply(group, FrameCommand::RaiseRules { level: self.feature_level }.encode());
    }

    fn apply(&self, group: GroupId, command: Bytes) -> Outcome {
        let mut machines = self.machines();
        let machine = machines.get_mut(&group).expect("the group was founded");
        let index = machine.applied().index + 1;
        let envelope = Envelope {
            session: SessionId { member: MEMBER, incarnation: 1 },
            sequence: index,
            answered_below: index,
            advisory_time_ms: 0,
            caller: None,
            command,
        };
        let entry = envelope.encode();
        count_entry(entry.len());
        let (position, content) = (LogPosition::new(TERM, index), Content::Command(entry));
        let applied = machine.apply(vec![ToApply { position, content }]);
        applied.expect("memory does not fail").answers.pop().expect("it is answered").outcome
    }
}

impl Host for LoneMember {
    fn ask(&self, asked: Asked) -> Pending<Result<Reply, RequestError>> {
        let reply = match asked.ask {
            Ask::ReadBarrier => Reply::ReadReady,
            Ask::Write(command) => match self.apply(asked.group, command.to_bytes()) {
                Outcome::Done(answer) => Reply::Written(answer),
                other => panic!("the group refuses nothing: {other:?}"),
            },
            other => panic!("no session asks for {other:?}"),
        };
        Box::pin(ready(Ok(reply)))
    }

    fn applied_beyond(&self, _: GroupId, _: LogIndex) -> Pending<()> {
        Box::pin(pending())
    }

    fn sleep(&self, _: Monotonic) -> Pending<()> {
        Box::pin(pending())
    }

    fn work(&self, job: Job) -> Pending<()> {
        job();
        Box::pin(ready(()))
    }

    /// A task that waits does so for the clock, and would never go on.
    fn spawn(&self, mut task: Pending<()>) {
        if task.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending() {
            self.sleeping.lock().expect("no test has panicked").push(task);
        }
    }

    fn engine(&self) -> Arc<dyn Engine> {
        Arc::clone(&self.engine)
    }

    fn visible(&self, group: GroupId) -> LogIndex {
        self.machines().get(&group).map_or(0, |machine| machine.applied().index)
    }

    fn leads(&self, _: GroupId) -> Option<Term> {
        Some(TERM)
    }

    fn now(&self) -> Monotonic {
        Monotonic(0)
    }

    fn wall_ms(&self) -> i64 {
        0
    }

    fn random(&self) -> u128 {
        self.random.fetch_add(1, Ordering::Relaxed).into()
    }
}
