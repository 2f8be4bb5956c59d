//! Consumer groups by requests and time alone.

use bytes::Bytes;
use clocks::{Monotonic, Term};
use kafka_coordinators::{
    Effect, GroupCoordinator, GroupError, GroupRecord, Join, Joined, MemberName, Phase,
    RECORD_BYTES_MAX, Ticket,
};
use std::time::Duration;
use topics::{Command, Outcome};

const SESSION: Duration = Duration::from_secs(10);
const REBALANCE: Duration = Duration::from_secs(60);

/// A coordinator whose records are written down at once, and its clock.
#[derive(Default)]
struct Host {
    last_join: Option<Join>,
    coordinator: GroupCoordinator,
    now: u64,
    tickets: Ticket,
    kept: Option<Bytes>,
    answers: Vec<Effect>,
}

fn name(id: &str) -> MemberName {
    MemberName { id: id.to_owned(), instance: None }
}

impl Host {
    fn now(&self) -> Monotonic {
        Monotonic(0).after(Duration::from_millis(self.now))
    }

    fn next_record(&mut self) -> Option<GroupRecord> {
        let group = self.coordinator.next_unkept()?;
        self.coordinator.take_record(&group)
    }

    fn drain(&mut self) {
        while let Some(record) = self.next_record() {
            let [Command::Keep { record: kept, .. }] = &record.commands(Term(1))[..] else {
                panic!("a classic group has one record");
            };
            self.kept.clone_from(kept);
            assert!(self.coordinator.on_written(record, Some(&Outcome::Done), self.now()));
        }
        self.answers.extend(std::iter::from_fn(|| self.coordinator.poll()));
    }

    fn wait(&mut self, wait: Duration) {
        self.now += wait.as_millis() as u64;
        self.coordinator.on_time(self.now());
        self.drain();
    }

    fn join_as(&mut self, member: MemberName, protocols: &[&str]) -> Ticket {
        self.subscribe(member, protocols, Bytes::from_static(b"topics"))
    }

    fn subscribe(&mut self, member: MemberName, protocols: &[&str], topics: Bytes) -> Ticket {
        self.tickets += 1;
        let protocol = |name: &&str| ((*name).to_owned(), topics.clone());
        let join = Join {
            member,
            fresh_id: format!("m{}", self.tickets),
            comes_again: false,
            client_id: "c".to_owned(),
            host: "/127.0.0.1".to_owned(),
            session_timeout: SESSION,
            rebalance_timeout: REBALANCE,
            protocol_type: "consumer".to_owned(),
            protocols: protocols.iter().map(protocol).collect(),
        };
        self.last_join = Some(join.clone());
        self.coordinator.join("g", join, self.tickets, &|_| None, self.now());
        self.drain();
        self.tickets
    }

    fn join(&mut self, id: &str) -> Ticket {
        self.join_as(name(id), &["range"])
    }

    fn joined(&mut self, ticket: Ticket) -> Option<Result<Joined, GroupError>> {
        let is_it = |effect: &Effect| matches!(effect, Effect::Joined(it, _) if *it == ticket);
        let at = self.answers.iter().position(is_it)?;
        match self.answers.remove(at) {
            Effect::Joined(_, joined) => Some(joined),
            _ => unreachable!("it is one"),
        }
    }

    fn sync(&mut self, id: &str, generation: i32, shares: &[(&str, &'static str)]) -> Ticket {
        self.tickets += 1;
        let share = |(id, share): &(&str, &'static str)| ((*id).to_owned(), Bytes::from(*share));
        let shares = shares.iter().map(share).collect();
        let now = self.now();
        self.coordinator.sync("g", (&name(id), generation), shares, self.tickets, now);
        self.drain();
        self.tickets
    }

    fn synced(&mut self, ticket: Ticket) -> Option<Result<Bytes, GroupError>> {
        let is_it = |effect: &Effect| matches!(effect, Effect::Synced(it, _) if *it == ticket);
        let at = self.answers.iter().position(is_it)?;
        match self.answers.remove(at) {
            Effect::Synced(_, synced) => Some(synced),
            _ => unreachable!("it is one"),
        }
    }

    fn heartbeat(&mut self, id: &str, generation: i32) -> Result<(), GroupError> {
        let now = self.now();
        self.coordinator.heartbeat("g", &name(id), generation, now)
    }

    /// Two members that have their partitions, in generation 1.
    fn with_two() -> Host {
        let mut host = Host::default();
        let (first, second) = (host.join(""), host.join(""));
        assert_eq!(host.joined(first), None, "others may come");
        host.wait(Duration::from_millis(500));
        let leader = host.joined(first).expect("answered").expect("joined");
        let follower = host.joined(second).expect("answered").expect("joined");
        assert_eq!((&*leader.leader, leader.members.len(), leader.generation), ("m1", 2, 1));
        assert_eq!((&*follower.leader, follower.members.len()), ("m1", 0));
        let waiting = host.sync("m2", 1, &[]);
        assert_eq!(host.synced(waiting), None);
        let leading = host.sync("m1", 1, &[("m1", "0"), ("m2", "1")]);
        assert_eq!(host.synced(waiting), Some(Ok(Bytes::from("1"))));
        assert_eq!(host.synced(leading), Some(Ok(Bytes::from("0"))));
        host
    }

    /// As the host does: a group that is not known is loaded from its record.
    fn phase(&mut self) -> Phase {
        if !self.coordinator.knows("g") {
            self.coordinator.load("g", self.kept.clone(), self.now());
        }
        self.coordinator.describe("g").expect("it exists").phase
    }
}

#[test]
fn partitions_are_shared_out_again_when_a_member_comes_or_falls_silent() {
    let mut host = Host::with_two();
    assert_eq!(host.heartbeat("m1", 1), Ok(()));
    let third = host.join("");
    assert_eq!(host.heartbeat("m1", 1), Err(GroupError::RebalanceInProgress));
    let (first, second) = (host.join("m1"), host.join("m2"));
    for ticket in [first, second, third] {
        assert_eq!(host.joined(ticket).expect("all are there").expect("joined").generation, 2);
    }
    assert_eq!(host.heartbeat("m2", 1), Err(GroupError::IllegalGeneration));
    let (silent, leading) = (host.sync("m2", 2, &[]), host.sync("m1", 2, &[("m2", "2")]));
    assert_eq!(host.synced(silent), Some(Ok(Bytes::from("2"))));
    assert_eq!(host.synced(leading), Some(Ok(Bytes::new())));
    host.wait(SESSION / 2);
    assert_eq!(host.heartbeat("m1", 2), Ok(()));
    host.wait(SESSION / 2);
    assert_eq!(host.heartbeat("m1", 2), Err(GroupError::RebalanceInProgress));
    assert_eq!(host.heartbeat("m2", 2), Err(GroupError::UnknownMember));
    let alone = host.join("m1");
    assert_eq!(host.joined(alone).expect("alone").expect("joined").members.len(), 1);
}

#[test]
fn the_next_coordinator_goes_on_with_the_group() {
    let before = Host::with_two();
    let mut host = Host { now: 1_000_000, ..Host::default() };
    let now = host.now();
    host.coordinator.load("g", before.kept, now);
    assert_eq!(host.phase(), Phase::Stable);
    assert_eq!(host.heartbeat("m2", 1), Ok(()));
    let now = host.now();
    assert_eq!(host.coordinator.may_commit("g", &name("m1"), 1, now), Ok(()));
    let again = host.sync("m2", 1, &[]);
    assert_eq!(host.synced(again), Some(Ok(Bytes::from("1"))));
}

#[test]
fn a_deposed_coordinator_sends_everybody_away() {
    let mut host = Host::with_two();
    let now = host.now();
    let stranger = host.coordinator.may_commit("g", &name(""), -1, now);
    assert_eq!(stranger, Err(GroupError::UnknownMember));
    let waiting = host.join("");
    host.coordinator.give_up();
    host.drain();
    assert_eq!(host.joined(waiting), Some(Err(GroupError::NotCoordinator)));
}

#[test]
fn members_without_a_common_protocol_do_not_join() {
    let mut host = Host::with_two();
    let other = host.join_as(name(""), &["sticky"]);
    assert_eq!(host.joined(other), Some(Err(GroupError::InconsistentProtocol)));
    let both = host.join_as(name(""), &["sticky", "range"]);
    host.join("m1");
    host.join("m2");
    assert_eq!(host.joined(both).expect("all are there").expect("joined").protocol, "range");
}

#[test]
fn a_static_member_that_restarts_keeps_its_partitions() {
    let mut host = Host::default();
    let instance = |id: &str| MemberName { id: id.to_owned(), instance: Some("i".to_owned()) };
    let first = host.join_as(instance(""), &["range"]);
    host.wait(Duration::from_millis(500));
    assert_eq!(host.joined(first).expect("answered").expect("joined").generation, 1);
    host.sync("m1", 1, &[("m1", "0")]);
    let second = host.join_as(instance(""), &["range"]);
    let joined = host.joined(second).expect("answered at once").expect("joined");
    assert_eq!((joined.generation, &*joined.member_id), (1, "m3"));
    // Only the leader looks for new partitions.
    assert_eq!((&*joined.leader, joined.members.len(), joined.skips_assignment), ("m3", 1, true));
    let synced = host.sync("m3", 1, &[]);
    assert_eq!(host.synced(synced), Some(Ok(Bytes::from("0"))));
    let now = host.now();
    let fenced = host.coordinator.heartbeat("g", &instance("m1"), 1, now);
    assert_eq!(fenced, Err(GroupError::FencedInstance));
}

/// It says with its topics what it owned, and in which generation. The others go on undisturbed.
#[test]
fn a_consumer_that_restarts_need_not_say_what_it_owned() {
    let mut host = Host::default();
    let instance = MemberName { id: String::new(), instance: Some("i".to_owned()) };
    let said = |behind: &[u8]| Bytes::from([&[0, 3, 0, 0, 0, 1, 0, 1, b'a'], behind].concat());
    host.subscribe(instance.clone(), &["range"], said(&[1, 2, 3]));
    host.wait(Duration::from_millis(500));
    host.sync("m1", 1, &[("m1", "0")]);
    let again = host.subscribe(instance, &["range"], said(&[4]));
    let joined = host.joined(again).expect("answered at once").expect("joined");
    assert_eq!((joined.generation, host.phase()), (1, Phase::Stable));
}

/// The next coordinator would not know its new id, and fence it for good.
#[test]
fn a_static_member_hears_its_new_id_once_that_is_written_down() {
    let mut host = Host::default();
    let instance = MemberName { id: String::new(), instance: Some("i".to_owned()) };
    host.join_as(instance.clone(), &["range"]);
    host.wait(Duration::from_millis(500));
    host.sync("m1", 1, &[("m1", "0")]);

    let now = host.now();
    let join = Join { fresh_id: "m9".to_owned(), ..host.last_join.clone().expect("it joined") };
    host.coordinator.join("g", join, 9, &|_| None, now);
    host.answers.extend(std::iter::from_fn(|| host.coordinator.poll()));
    assert_eq!(host.joined(9), None);
    host.drain();
    let joined = host.joined(9).expect("answered once it is written").expect("joined");
    assert_eq!(joined.member_id, "m9");
}

#[test]
fn a_group_without_members_takes_no_memory_and_goes_on_with_its_generation() {
    let mut host = Host::with_two();
    let now = host.now();
    for id in ["m1", "m2"] {
        assert_eq!(host.coordinator.leave("g", &name(id), now), Ok(()));
    }
    host.drain();
    assert!(!host.coordinator.knows("g"));
    assert_eq!(host.phase(), Phase::Empty);
    let joining = host.join("");
    host.wait(Duration::from_millis(500));
    assert!(host.joined(joining).expect("answered").expect("joined").generation > 1);
}

#[test]
fn members_that_need_too_much_memory_do_not_join() {
    let mut host = Host::default();
    host.join("");
    let data = Bytes::from(vec![0; 64 << 20]);
    let mut refused = 0;
    for number in 0..5 {
        let now = host.now();
        let protocols = vec![("range".to_owned(), data.clone())];
        let fresh_id = format!("large{number}");
        let join = Join { protocols, fresh_id, ..host.last_join.clone().expect("it joined") };
        host.coordinator.join(&format!("g{number}"), join, 100 + number, &|_| None, now);
        host.drain();
        refused += usize::from(host.joined(100 + number) == Some(Err(GroupError::GroupFull)));
    }
    assert_eq!(refused, 2);
}

#[test]
fn a_member_joins_again_when_the_memory_is_used_up() {
    let mut host = Host::default();
    let data = |fill| Bytes::from(vec![fill; 95 << 20]);
    let (first, second) =
        (host.subscribe(name(""), &["a"], data(1)), host.subscribe(name(""), &["a"], data(2)));
    let third = host.subscribe(name(""), &["a"], data(3));
    assert_eq!(host.joined(third), Some(Err(GroupError::GroupFull)), "others need memory, too");
    host.wait(Duration::from_millis(500));
    assert!(host.joined(first).is_some() && host.joined(second).is_some());
    let (first, second) =
        (host.subscribe(name("m1"), &["a"], data(4)), host.subscribe(name("m2"), &["a"], data(5)));
    assert!(host.joined(first).expect("both are there").is_ok());
    assert!(host.joined(second).expect("both are there").is_ok());
}

/// 60 members with this subscription do not fit into a record.
fn large_subscription() -> Bytes {
    Bytes::from(vec![7; 300_000])
}

#[test]
fn a_group_goes_on_although_its_subscriptions_do_not_fit_into_the_record() {
    let mut host = Host::default();
    let instance =
        |id: &str, name: &str| MemberName { id: id.to_owned(), instance: Some(name.to_owned()) };
    let dynamic = (0..58).map(|_| name(""));
    let members: Vec<MemberName> =
        dynamic.chain([instance("", "stays"), instance("", "is away")]).collect();
    for member in members {
        host.subscribe(member, &["range"], large_subscription());
    }
    host.wait(Duration::from_millis(500));
    let leader = host.joined(1).expect("answered").expect("joined");
    assert_eq!((&*leader.leader, leader.members.len()), ("m1", 60));
    let shared = host.sync("m1", 1, &[("m1", "0"), ("m2", "1")]);
    assert_eq!(host.synced(shared), Some(Ok(Bytes::from("0"))));
    let kept = host.kept.clone().expect("it was written down");
    assert!(kept.len() <= RECORD_BYTES_MAX);

    let mut next = Host { tickets: 100, ..Host::default() };
    next.coordinator.load("g", Some(kept), Monotonic(0));
    assert_eq!(next.heartbeat("m2", 1), Ok(()));
    let share = next.sync("m2", 1, &[]);
    assert_eq!(next.synced(share), Some(Ok(Bytes::from("1"))));
    // The leader could not read an empty subscription.
    next.subscribe(instance("m59", "stays"), &["range"], large_subscription());
    let leading = next.subscribe(name("m1"), &["range"], large_subscription());
    next.wait(REBALANCE);
    let joined = next.joined(leading).expect("answered").expect("joined");
    let seen: Vec<&str> = joined.members.iter().map(|(name, _)| &*name.id).collect();
    assert_eq!(seen, ["m1", "m59"]);
    assert!(joined.members.iter().all(|(_, data)| *data == large_subscription()));
}

#[test]
fn members_whose_partitions_do_not_fit_into_the_record_are_told() {
    let mut host = Host::default();
    let (first, second) = (host.join(""), host.join(""));
    host.wait(Duration::from_millis(500));
    assert!(host.joined(first).is_some() && host.joined(second).is_some());
    let waiting = host.sync("m2", 1, &[]);
    let share = "7".repeat(RECORD_BYTES_MAX).leak();
    let leading = host.sync("m1", 1, &[("m1", share)]);
    for ticket in [waiting, leading] {
        assert_eq!(host.synced(ticket), Some(Err(GroupError::GroupFull)));
    }
    assert_eq!((host.kept.take(), host.coordinator.has_records()), (None, false));

    let (first, second) = (host.join("m1"), host.join("m2"));
    assert!(host.joined(first).is_some() && host.joined(second).is_some());
    let small = host.sync("m1", 2, &[("m1", "0")]);
    assert_eq!(host.synced(small), Some(Ok(Bytes::from("0"))));
}

#[test]
fn members_whose_names_do_not_fit_into_the_record_do_not_join() {
    let mut host = Host::default();
    host.join("");
    let mut refused = 0;
    for number in 0..400 {
        let (now, client_id) = (host.now(), "c".repeat(i16::MAX as usize));
        let fresh_id = format!("{client_id}-{number}");
        let join = Join { client_id, fresh_id, ..host.last_join.clone().expect("it joined") };
        host.coordinator.join("g", join, 100 + number, &|_| None, now);
        host.drain();
        refused += usize::from(host.joined(100 + number) == Some(Err(GroupError::GroupFull)));
    }
    assert!((200..400).contains(&refused), "{refused}");
}

#[test]
fn a_record_that_is_not_written_keeps_no_other_group_waiting() {
    let mut host = Host::default();
    host.join("");
    for group in ["a", "b", "c"] {
        let now = host.now();
        host.coordinator.join(group, host.last_join.clone().expect("it joined"), 0, &|_| None, now);
        host.coordinator.on_time(now.after(Duration::from_millis(500)));
        let shares = vec![("m1".to_owned(), Bytes::new())];
        host.coordinator.sync(group, (&name("m1"), 1), shares, 0, now);
    }
    let mut written = Vec::new();
    for _ in 0..5 {
        let record = host.next_record().expect("none was written yet");
        written.push(record.group.clone());
        assert!(host.coordinator.on_written(record, None, host.now()));
    }
    assert_eq!(written, ["a", "b", "c", "a", "b"]);
}

#[test]
fn the_last_member_leaves_an_empty_group() {
    let mut host = Host::with_two();
    let now = host.now();
    assert_eq!(host.coordinator.delete("g"), Err(GroupError::NotEmpty));
    assert_eq!(host.coordinator.leave("g", &name("m2"), now), Ok(()));
    assert_eq!(host.coordinator.leave("g", &name("m2"), now), Err(GroupError::UnknownMember));
    assert_eq!(host.coordinator.leave("g", &name("m1"), now), Ok(()));
    host.drain();
    assert_eq!(host.phase(), Phase::Empty);
    let instance = MemberName { id: String::new(), instance: Some("i".to_owned()) };
    for consumer in [name(""), name("m1"), instance] {
        assert_eq!(host.coordinator.may_commit("g", &consumer, -1, now), Ok(()));
        assert!(host.coordinator.may_commit("g", &consumer, 1, now).is_err());
    }
    assert_eq!(host.coordinator.delete("g"), Ok(()));
}

#[test]
fn no_record_brings_a_deleted_group_back() {
    for is_under_way in [false, true] {
        let mut host = Host::with_two();
        let now = host.now();
        for member in ["m1", "m2"] {
            assert_eq!(host.coordinator.leave("g", &name(member), now), Ok(()));
        }
        assert!(host.coordinator.has_records());
        let under_way = is_under_way.then(|| host.next_record()).flatten();
        assert_eq!(host.coordinator.delete("g"), Ok(()));
        assert!(under_way.is_none_or(|record| host.coordinator.on_written(record, None, now)));
        assert!(!host.coordinator.has_records());
    }
}

#[test]
fn a_leader_that_never_shares_out_is_left_behind() {
    let mut host = Host::default();
    let (first, second) = (host.join(""), host.join(""));
    host.wait(Duration::from_millis(500));
    assert!(host.joined(first).is_some() && host.joined(second).is_some());
    let waiting = host.sync("m2", 1, &[]);
    for _ in 0..12 {
        host.wait(SESSION / 2);
        // The other one waits, and cannot say that it is alive.
        let _ = host.heartbeat("m1", 1);
    }
    assert_eq!(host.synced(waiting), Some(Err(GroupError::RebalanceInProgress)));
    let alone = host.join("m2");
    assert_eq!(host.joined(alone).expect("alone").expect("joined").leader, "m2");
}

#[test]
fn a_member_that_has_waited_for_a_silent_leader_has_time_to_join_again() {
    let mut host = Host::default();
    let (_, follower) = (host.join(""), host.join(""));
    host.wait(Duration::from_millis(500));
    let follower = host.joined(follower).expect("answered").expect("joined");
    let waiting = host.sync(&follower.member_id, follower.generation, &[]);
    host.wait(SESSION);
    assert_eq!(host.synced(waiting), Some(Err(GroupError::RebalanceInProgress)));
    host.wait(SESSION / 2);
    let again = host.join(&follower.member_id);
    assert_eq!(host.joined(again).expect("answered").map(|joined| joined.members.len()), Ok(1));
}
