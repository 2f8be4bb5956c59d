//! Single rules of mixed groups.

use crate::client::{Client, Protocol};
use crate::server::{
    GROUP, Indexes, REBALANCE, SESSION, Server, assignment, full_beat, join_request,
};
use bytes::Bytes;
use kafka_coordinators::{AssignedError, Effect, GroupError, Join, Joined, MemberName, Phase};
use std::time::Duration;

fn settle(server: &mut Server, clients: &mut [&mut Client]) {
    for _ in 0..30 {
        for client in clients.iter_mut() {
            client.step(server);
            server.write_all();
        }
        server.wait(Duration::from_millis(100));
    }
}

/// A classic member and a new one, with two partitions each.
fn mixed(protocol: Protocol, instance: Option<&str>) -> (Server, Client, Client) {
    let mut server = Server::new(4);
    let mut old = Client::new(protocol, 1, instance.map(str::to_owned));
    let mut new = Client::new(Protocol::Consumer, 2, None);
    settle(&mut server, &mut [&mut old]);
    settle(&mut server, &mut [&mut old, &mut new]);
    assert_eq!((old.owned.len(), new.owned.len(), server.is_upgraded()), (2, 2, true));
    (server, old, new)
}

fn joined(server: &mut Server, join: Join) -> Result<Joined, GroupError> {
    let ticket = server.join(join);
    server.wait(Duration::from_millis(500));
    server.write_all();
    match server.answer(ticket) {
        Some(Effect::Joined(_, joined)) => joined,
        other => panic!("the answer is {other:?}"),
    }
}

/// Of a client that needs no second request to learn its id.
fn first_join() -> Join {
    Join { comes_again: false, ..join_request(&MemberName::default(), &Indexes::new()) }
}

fn heartbeat(server: &mut Server, name: &MemberName, generation: i32) -> Result<(), GroupError> {
    let now = server.now;
    server.loaded().heartbeat(GROUP, name, generation, now)
}

#[test]
fn the_last_new_member_leaves_a_classic_group_that_rebalances_at_any_coordinator() {
    let (mut server, mut old, new) = mixed(Protocol::Cooperative, None);
    new.leave(&mut server);
    assert!(!server.is_upgraded());
    server.write_all();
    server.fail_over();
    assert_eq!(server.loaded().describe(GROUP).map(|group| group.phase), Some(Phase::Joining));
    settle(&mut server, &mut [&mut old]);
    assert_eq!((old.owned.len(), old.losses, server.stored.len()), (4, 0, 1));
}

/// A conversion writes two records.
#[test]
fn no_member_loses_partitions_wherever_a_coordinator_ends_in_a_conversion() {
    for steps in 0..5 {
        let mut server = Server::new(4);
        let mut old = Client::new(Protocol::Cooperative, 1, None);
        let mut new = Client::new(Protocol::Consumer, 2, None);
        let interrupt = |server: &mut Server| {
            (0..steps).for_each(|_| _ = server.write_step());
            server.fail_over();
        };
        settle(&mut server, &mut [&mut old]);
        new.step(&mut server);
        interrupt(&mut server);
        new.disconnect();
        settle(&mut server, &mut [&mut old]);
        settle(&mut server, &mut [&mut new, &mut old]);
        assert_eq!((old.owned.len(), new.owned.len(), old.losses), (2, 2, 0), "{steps}");
        new.leave(&mut server);
        interrupt(&mut server);
        // Long enough for the session of the new member, if its leaving was not written.
        (0..20).for_each(|_| settle(&mut server, &mut [&mut old]));
        assert_eq!((old.owned.len(), old.losses, server.is_upgraded()), (4, 0, false), "{steps}");
    }
}

#[test]
fn a_classic_member_hears_nothing_before_it_is_written_down() {
    let (mut server, ..) = mixed(Protocol::Eager, None);
    let ticket = server.join(first_join());
    server.write_step();
    assert_eq!(server.answer(ticket), None);
    server.fail_write();
    assert_eq!(
        server.answer(ticket),
        Some(Effect::Joined(ticket, Err(GroupError::NotCoordinator)))
    );
}

#[test]
fn a_member_speaks_only_its_own_protocol_and_generation() {
    let (mut server, old, new) = mixed(Protocol::Eager, None);
    let unknown = Err(GroupError::UnknownMember);
    assert_eq!(heartbeat(&mut server, &new.name, new.generation), unknown);
    assert_eq!(joined(&mut server, join_request(&new.name, &new.owned)).map(drop), unknown);
    let posing = server.hear(full_beat(&old.name, old.generation, &old.owned));
    assert_eq!(posing, Err(AssignedError::UnknownMember));
    let illegal = Err(GroupError::IllegalGeneration);
    assert_eq!(heartbeat(&mut server, &old.name, old.generation - 1), illegal);
    let now = server.now;
    let mut commit = |name, generation| server.loaded().may_commit(GROUP, name, generation, now);
    assert_eq!(commit(&old.name, old.generation), Ok(()));
    assert_eq!(commit(&old.name, old.generation - 1), illegal);
    assert_eq!(commit(&new.name, new.generation - 1), Err(GroupError::StaleEpoch));
    assert_eq!(commit(&MemberName::default(), -1), unknown);
}

#[test]
fn a_classic_member_needs_an_assignor_of_the_others_and_a_subscription() {
    let (mut server, ..) = mixed(Protocol::Eager, None);
    let (name, said) = first_join().protocols.remove(0);
    let long = ("x".repeat(5000), said.clone());
    for join in [
        Join { protocol_type: "connect".to_owned(), ..first_join() },
        Join { protocols: Vec::new(), ..first_join() },
        Join { protocols: vec![("other".to_owned(), said.clone())], ..first_join() },
        Join { protocols: vec![(name.clone(), said.slice(..9))], ..first_join() },
        Join { protocols: vec![(name, said), long], ..first_join() },
    ] {
        assert_eq!(joined(&mut server, join), Err(GroupError::InconsistentProtocol));
    }
    let hasty = Join { session_timeout: Duration::ZERO, ..first_join() };
    assert_eq!(joined(&mut server, hasty), Err(GroupError::InvalidSessionTimeout));
    let follower = joined(&mut server, first_join()).expect("it fits");
    assert_eq!((&*follower.leader, &*follower.protocol, follower.members.len()), ("", "stock", 0));
}

#[test]
fn a_group_is_upgraded_only_if_nothing_of_it_is_lost() {
    let upgrade = |protocol_type: &str, assignor: &str, share: Bytes| {
        let (mut server, mut join) = (Server::new(1), first_join());
        (join.protocol_type, join.protocols[0].0) = (protocol_type.to_owned(), assignor.to_owned());
        let leader = joined(&mut server, join).expect("it is the first");
        let name = MemberName { id: leader.member_id, instance: None };
        server.sync((&name, leader.generation), vec![(name.id.clone(), share)]);
        server.write_all();
        let new = MemberName { id: "new".to_owned(), instance: None };
        let heard = server.hear(full_beat(&new, 0, &Indexes::new()));
        assert_eq!(heartbeat(&mut server, &name, leader.generation).is_ok(), heard.is_err());
        !matches!(heard, Err(AssignedError::NotConvertible(_)))
    };
    let share = |user_data| assignment(&[0].into(), user_data);
    assert!(upgrade("consumer", "custom", share(b"")));
    assert!(upgrade("consumer", "sticky", share(b"data")));
    assert!(!upgrade("consumer", "stream", share(b"data")));
    assert!(!upgrade("consumer", "range", Bytes::from("malformed")));
    assert!(!upgrade("connect", "range", share(b"")));
}

#[test]
fn a_classic_member_is_removed_if_it_is_silent_or_does_not_join() {
    for (is_silent, allowed) in [(true, SESSION), (false, REBALANCE)] {
        let (mut server, old, mut new) = mixed(Protocol::Eager, None);
        server.partitions = 6;
        let began = server.now;
        while new.owned.len() < 6 {
            assert!(server.now.since(began) < allowed + Duration::from_secs(10));
            if !is_silent {
                _ = heartbeat(&mut server, &old.name, old.generation);
            }
            settle(&mut server, &mut [&mut new]);
        }
        assert!(server.now.since(began) >= allowed);
    }
}

#[test]
fn a_static_member_changes_its_protocol_and_keeps_its_partitions() {
    let (mut server, old, mut other) = mixed(Protocol::Eager, Some("one"));
    let generation = other.generation;
    let mut before = old;
    for protocol in [Protocol::Consumer, Protocol::Eager] {
        let mut next = Client::new(protocol, 3, before.name.instance.clone());
        settle(&mut server, &mut [&mut next, &mut other]);
        assert_eq!((&next.owned, other.generation), (&before.owned, generation));
        let fenced = heartbeat(&mut server, &before.name, before.generation);
        assert_eq!(fenced, Err(GroupError::FencedInstance));
        before = next;
    }
}
