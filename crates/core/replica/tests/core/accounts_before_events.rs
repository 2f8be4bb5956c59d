//! The order of the applier's events: changes of permissions come before the events of the same
//! batch, so that a user without permission does not receive these events.

use crate::cluster::config;
use bytes::Bytes;
use clocks::{GroupId, LogPosition, NodeId, Term};
use consensus::{Entry, Payload};
use keyspace::command::{AuthCommand, Command, Put};
use keyspace::{KeyspaceEvent, KeyspaceLimits};
use replica::{Applier, ApplierEffect, ApplierEvent, ApplierScope, CoreConfig, ReplicaLimits};
use std::sync::Arc;
use store::{Envelope, FrameCommand, MemEngine, Proposable, SessionId, StoreLimits};

const SESSION: SessionId = SessionId { member: NodeId(1), incarnation: 1 };

fn entry(index: u64, sequence: u64, command: Bytes) -> Entry {
    let envelope = Envelope {
        session: SESSION,
        sequence,
        answered_below: sequence,
        advisory_time_ms: 0,
        caller: None,
        command,
    };
    Entry {
        position: LogPosition::new(Term(1), index),
        payload: Payload::Command(envelope.encode()),
    }
}

#[test]
fn accounts_are_told_before_the_events_applied_with_them() {
    let config = config(NodeId(1), 1, ReplicaLimits::default());
    let config = CoreConfig { store: StoreLimits::default(), ..config };
    let mut applier = Applier::open(&config, Arc::new(MemEngine::new()), ApplierScope::Everything)
        .expect("an empty engine");
    let put = Put { key: Bytes::from_static(b"a"), ..Put::default() };
    let role = AuthCommand::RoleAdd { name: "some".into() };
    let entries = vec![
        entry(1, 0, FrameCommand::OpenSession.encode()),
        entry(2, 1, Command::Put(put).to_bytes()),
        entry(3, 2, Command::Auth(role).to_bytes()),
    ];
    applier.handle(ApplierEvent::Apply { group: GroupId::KEYSPACE, entries });
    let mut told = Vec::new();
    while let Some(effect) = applier.poll() {
        let ApplierEffect::Told { event, .. } = effect else { continue };
        match event.open() {
            Some(KeyspaceEvent::Accounts(_)) => told.push("accounts"),
            Some(KeyspaceEvent::Changed { .. }) => told.push("events"),
            other => panic!("nothing else happened: {other:?}"),
        }
    }
    assert_eq!(told, ["accounts", "events"]);
}

/// If there are too many events to keep in memory, watchers must read them from the history.
#[test]
fn events_that_are_left_out_reset_the_watchers() {
    let config = config(NodeId(1), 1, ReplicaLimits::default());
    let limits = KeyspaceLimits { event_bytes_max: 1, ..KeyspaceLimits::default() };
    let groups = vec![(GroupId::KEYSPACE, keyspace::kind_within(limits))];
    let config = CoreConfig { groups, ..config };
    let mut applier = Applier::open(&config, Arc::new(MemEngine::new()), ApplierScope::Everything)
        .expect("an empty engine");
    let put = Put { key: Bytes::from_static(b"a"), ..Put::default() };
    let entries = vec![
        entry(1, 0, FrameCommand::OpenSession.encode()),
        entry(2, 1, Command::Put(put).to_bytes()),
    ];
    applier.handle(ApplierEvent::Apply { group: GroupId::KEYSPACE, entries });
    let told = std::iter::from_fn(|| applier.poll()).find_map(|effect| match effect {
        ApplierEffect::Told { event, .. } => match event.open()? {
            KeyspaceEvent::Replaced { revision } => Some(Some(*revision)),
            _ => Some(None),
        },
        _ => None,
    });
    assert_eq!(told, Some(Some(2)));
}
