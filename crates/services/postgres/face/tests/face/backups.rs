//! The moment at which a backup takes the tables.

use clocks::{GroupId, LogPosition, NodeId, Term};
use cluster::Member;
use node::{DetachedNode, Identity, Opening, Service, Timings};
use postgres::PostgresFace;
use replica::{Ask, Reply, Request, RequestError};
use std::sync::Arc;
use std::time::Duration;
use store::{
    Content, Engine, Envelope, FrameCommand, MemEngine, Proposable, SessionId, StateMachine,
    StoreLimits, ToApply,
};

const CLUSTER: u64 = 0xc1;
const MEMBER: NodeId = NodeId(0xa1);

fn services() -> Vec<Service> {
    vec![postgres::service(PostgresFace::default())]
}

/// An engine with a group of tables, and what gives it its next entry.
fn tables() -> (Arc<dyn Engine>, impl FnMut(sql_rows::Command)) {
    let engine: Arc<dyn Engine> = Arc::new(MemEngine::new());
    let machine = |group, kind| {
        StateMachine::open(Arc::clone(&engine), group, kind, StoreLimits::default()).expect("new")
    };
    let session = SessionId { member: MEMBER, incarnation: 1 };
    let enter = move |machine: &mut StateMachine, command| {
        let sequence = machine.applied().index;
        let (answered_below, advisory_time_ms, caller) = (0, 0, None);
        let envelope =
            Envelope { session, sequence, answered_below, advisory_time_ms, caller, command };
        let position = LogPosition::new(Term(1), sequence + 1);
        let entry = ToApply { position, content: Content::Command(envelope.encode()) };
        machine.apply(vec![entry]).expect("memory does not fail");
    };
    let mut core = machine(GroupId::CONSISTENT_CORE, cluster::kind());
    let directory_id = 7;
    let member = Member { id: MEMBER, directory_id, feature_level: 3, ..Member::default() };
    let found = cluster::Command::FoundGroup { kind: sql_rows::CODE, wanted: 1, since: 3 };
    let founders = vec![member.clone()];
    let table = cluster::Command::Membership(cluster::MembershipCommand::Found { founders });
    let register = cluster::Command::RegisterMember(member).to_bytes();
    let session_opened = FrameCommand::OpenSession.encode();
    for command in [session_opened.clone(), register, table.to_bytes(), found.to_bytes()] {
        enter(&mut core, command);
    }
    enter(&mut machine(GroupId::KEYSPACE, keyspace::kind()), session_opened.clone());
    let groups = cluster::Reader::open(&engine).and_then(|core| core.groups());
    let group = *groups.expect("readable").keys().next().expect("a group was founded");
    let mut rows = machine(group, sql_rows::kind());
    enter(&mut rows, session_opened);
    (engine, move |command: sql_rows::Command| enter(&mut rows, command.to_bytes()))
}

fn commit(storage: u32, value: u8) -> sql_rows::Command {
    let key = [storage.to_be_bytes(), 7_u32.to_be_bytes()].concat().into();
    let write = sql_rows::Write { key, value: Some(vec![value].into()) };
    sql_rows::Command::Commit(sql_rows::Commit {
        writes: vec![write],
        ..sql_rows::Commit::default()
    })
}

/// It could answer at once, with rows that are older than its keys.
#[test]
fn a_member_that_is_behind_catches_up_before_a_backup() {
    let (engine, mut enter) = tables();
    let identity = Identity {
        node: MEMBER,
        cluster: CLUSTER,
        name: "n1".to_owned(),
        client_urls: Vec::new(),
        peer_scheme: "http",
        peer_address: "127.0.0.1:2380".to_owned(),
        founders: Vec::new(),
    };
    let interval = Duration::from_millis(10);
    let timings = Timings { heartbeat_interval: interval, election_timeout: interval };
    let node = DetachedNode::hosting(services(), identity, timings, engine);
    let core = node.clone();
    let answering = std::thread::spawn(move || {
        let mut lacking = vec![2, 1];
        while let Some(requests) = core.requests() {
            for Request { id, group, ask, .. } in requests {
                assert!(matches!(ask, Ask::ReadBarrier), "{ask:?}");
                let is_late = group != GroupId::KEYSPACE && group != GroupId::CONSISTENT_CORE;
                let answer = match lacking.pop_if(|_| is_late) {
                    None => Ok(Reply::ReadReady),
                    Some(value) => {
                        enter(commit(20, value));
                        Err(RequestError::Behind)
                    }
                };
                core.answer(id, answer);
            }
        }
    });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let begun = runtime.expect("a runtime").block_on(node.handle().begin_backup());
    let writer = begun.expect("memory does not fail");
    node.close();
    answering.join().expect("only barriers are asked for");
    let mut groups = writer.description().groups.iter();
    let tables = groups.find(|group| group.kind == sql_rows::CODE).expect("it has rows");
    assert_eq!(tables.position.index, 3, "a session and two commits");
}

/// Its receivers may have got it already, and the saved rows would send it again.
#[test]
fn a_backup_does_not_fit_together_if_a_round_of_effects_begins_meanwhile() {
    let (engine, mut enter) = tables();
    let mut numbers = 0..;
    let mut commit = |storage| commit(storage, numbers.next().expect("few"));
    // Storage 8 has the rounds, 7 the lane of keys.
    for (storage, is_round) in [(20, false), (8, true), (21, false)] {
        for before_others in [true, false] {
            let mut opening =
                Opening::begin(&engine, &services().into()).expect("memory does not fail");
            if before_others {
                enter(commit(storage));
            }
            opening.go_on().expect("memory does not fail");
            if !before_others {
                enter(commit(storage));
            }
            let (_, agrees) = opening.end(CLUSTER, MEMBER).expect("memory does not fail");
            assert_eq!(agrees, !is_round, "{storage}");
        }
    }
}
