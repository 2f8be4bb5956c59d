//! Consumer groups whose partitions the coordinator shares out, by heartbeats and time alone.

use clocks::Monotonic;
use kafka_coordinators::{
    AssignedError, AssignedGroups, Assignor, Beat, Heard, MemberName, Partitions, TopicPattern,
};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

const TOPIC: u128 = 7;

/// A coordinator, its clock, and one topic with some partitions.
struct Host {
    groups: AssignedGroups,
    now: Monotonic,
    partitions: i32,
}

/// A consumer that follows the protocol.
struct Consumer {
    id: String,
    epoch: i32,
    instance: Option<String>,
    assignor: Option<Assignor>,
    owned: Partitions,
}

fn consumer(id: &str) -> Consumer {
    let (instance, assignor, owned) = (None, None, Partitions::new());
    Consumer { id: id.to_owned(), epoch: 0, instance, assignor, owned }
}

impl Host {
    fn new(partitions: i32) -> Host {
        Host { groups: AssignedGroups::new(1000), now: Monotonic(0), partitions }
    }

    fn hear(&mut self, beat: Beat) -> Result<Heard, AssignedError> {
        let partitions = self.partitions;
        let find = |name: &str| (name == "orders").then_some((TOPIC, partitions));
        self.groups.hear("g", beat, find, self.now)
    }

    fn wait(&mut self, seconds: u64) {
        self.now = self.now.after(Duration::from_secs(seconds));
        self.groups.on_time(self.now);
    }

    /// A heartbeat, after which the consumer has what it was told.
    fn beat(&mut self, consumer: &mut Consumer) -> Result<(), AssignedError> {
        let joins = consumer.epoch == 0;
        let heard = self.hear(Beat {
            member: consumer.id.clone(),
            epoch: consumer.epoch,
            instance: consumer.instance.clone(),
            rebalance_timeout: joins.then_some(Duration::from_secs(60)),
            topics: joins.then(|| BTreeSet::from(["orders".to_owned()])),
            assignor: consumer.assignor,
            owned: Some(consumer.owned.clone()),
            ..Beat::default()
        })?;
        consumer.epoch = heard.epoch;
        heard.partitions.into_iter().for_each(|partitions| consumer.owned = partitions);
        Ok(())
    }
}

fn is_apart(consumers: &[&Consumer]) -> bool {
    let all: usize = consumers.iter().map(|one| one.owned.len()).sum();
    consumers.iter().flat_map(|one| &one.owned).collect::<BTreeSet<_>>().len() == all
}

#[test]
fn a_member_gets_partitions_once_the_others_have_given_them_up() {
    let mut host = Host::new(4);
    let (mut ann, mut bob) = (consumer("ann"), consumer("bob"));
    host.beat(&mut ann).expect("she joins");
    assert_eq!((ann.owned.len(), ann.epoch > 1000), (4, true));
    host.beat(&mut bob).expect("he joins");
    assert_eq!(bob.owned.len(), 0, "nothing is free yet");
    let old = ann.epoch;
    assert_eq!(host.groups.may_commit("g", "ann", old), Some(Ok(())));
    // Told what to keep, she still says that she owns more; then she has given it up.
    host.beat(&mut ann).expect("a heartbeat");
    assert_eq!((ann.owned.len(), ann.epoch), (2, old));
    host.beat(&mut bob).expect("a heartbeat");
    assert_eq!(bob.owned.len(), 0, "she may still read them");
    host.beat(&mut ann).expect("a heartbeat");
    assert!(ann.epoch > old);
    host.beat(&mut bob).expect("a heartbeat");
    assert_eq!((ann.owned.len(), bob.owned.len(), ann.epoch == bob.epoch), (2, 2, true));
    assert!(is_apart(&[&ann, &bob]));
    assert!(host.groups.describe("g").expect("it has members").is_stable);
    assert_eq!(host.groups.may_commit("g", "ann", old), Some(Err(AssignedError::StaleEpoch)));

    host.partitions = 6;
    host.wait(5);
    for _ in 0..3 {
        host.beat(&mut ann).expect("a heartbeat");
        host.beat(&mut bob).expect("a heartbeat");
    }
    assert_eq!((ann.owned.len(), bob.owned.len()), (3, 3), "new partitions are found");
    host.groups.leave("g", "bob", false).expect("he is a member");
    host.beat(&mut ann).expect("a heartbeat");
    assert_eq!(ann.owned.len(), 6);
    host.groups.leave("g", "ann", false).expect("she is a member");
    assert_eq!((host.groups.names().count(), host.groups.may_commit("g", "ann", 0)), (0, None));
}

#[test]
fn silent_members_and_those_that_keep_their_partitions_are_removed() {
    let mut host = Host::new(4);
    let (mut ann, mut bob, mut cat) = (consumer("ann"), consumer("bob"), consumer("cat"));
    host.beat(&mut ann).expect("she joins");
    host.beat(&mut bob).expect("he joins");
    for _ in 0..7 {
        host.wait(10);
        host.beat(&mut bob).expect("a heartbeat");
        // She goes on with everything.
        let stubborn = Beat { member: "ann".to_owned(), epoch: ann.epoch, ..Beat::default() };
        if host.hear(stubborn) == Err(AssignedError::UnknownMember) {
            break;
        }
    }
    host.beat(&mut bob).expect("a heartbeat");
    assert_eq!(bob.owned.len(), 4);
    assert_eq!(host.beat(&mut ann), Err(AssignedError::UnknownMember));
    host.beat(&mut cat).expect("she joins");
    host.wait(50);
    assert_eq!(host.beat(&mut bob), Err(AssignedError::UnknownMember), "he was silent");
}

#[test]
fn a_member_that_missed_an_answer_goes_on_and_others_are_fenced() {
    let mut host = Host::new(2);
    let (mut ann, mut bob) = (consumer("ann"), consumer("bob"));
    host.beat(&mut ann).expect("she joins");
    let old = ann.epoch;
    host.beat(&mut bob).expect("he joins");
    host.beat(&mut ann).expect("a heartbeat");
    host.beat(&mut ann).expect("a heartbeat");
    assert!(ann.epoch > old);
    // The last answer was lost.
    ann.epoch = old;
    host.beat(&mut ann).expect("it is repeated");
    ann.epoch += 7;
    assert_eq!(host.beat(&mut ann), Err(AssignedError::Fenced));
    (ann.epoch, ann.owned) = (0, Partitions::new());
    host.beat(&mut ann).expect("she joins again");
    assert_eq!(ann.owned.len(), 1);
}

#[test]
fn a_static_member_comes_back_to_its_partitions() {
    let mut host = Host::new(4);
    let (mut ann, mut bob) = (consumer("ann"), consumer("bob"));
    ann.instance = Some("one".to_owned());
    host.beat(&mut ann).expect("she joins");
    host.beat(&mut bob).expect("he joins");
    for _ in 0..3 {
        host.beat(&mut ann).expect("a heartbeat");
        host.beat(&mut bob).expect("a heartbeat");
    }
    let mut next = consumer("ann again");
    next.instance.clone_from(&ann.instance);
    assert_eq!(host.beat(&mut next), Err(AssignedError::UnreleasedInstance));
    host.groups.leave("g", "ann", true).expect("she is a member");
    host.beat(&mut next).expect("she takes over");
    assert_eq!((&next.owned, next.epoch), (&ann.owned, ann.epoch));
    assert_eq!(host.beat(&mut ann), Err(AssignedError::FencedInstance));
    assert!(is_apart(&[&next, &bob]));
}

/// Until its session ends, no successor could join.
#[test]
fn an_operator_removes_a_static_member_by_its_name() {
    let mut host = Host::new(2);
    let (mut old, mut new) = (consumer("old"), consumer("new"));
    (old.instance, new.instance) = (Some("a".to_owned()), Some("a".to_owned()));
    host.beat(&mut old).expect("it joins");
    assert_eq!(host.beat(&mut new), Err(AssignedError::UnreleasedInstance));
    let mut remove = |id: &str, instance: &str| {
        let name = MemberName { id: id.to_owned(), instance: Some(instance.to_owned()) };
        host.groups.leave_as("g", &name)
    };
    assert_eq!(remove("", "b"), Err(AssignedError::UnknownMember));
    assert_eq!(remove("new", "a"), Err(AssignedError::FencedInstance));
    assert_eq!(remove("", "a"), Ok(()));
    host.beat(&mut new).expect("it takes over");
    assert_eq!(new.owned.len(), 2);
}

#[test]
fn a_group_shares_out_ranges_if_most_of_its_members_want_that() {
    let mut host = Host::new(4);
    let (mut ann, mut bob) = (consumer("ann"), consumer("bob"));
    (ann.assignor, bob.assignor) = (Some(Assignor::Uniform), Some(Assignor::Range));
    host.beat(&mut ann).expect("she joins");
    host.beat(&mut bob).expect("he joins");
    let assignor = |host: &Host| host.groups.describe("g").expect("it has members").assignor;
    assert_eq!(assignor(&host), Assignor::Uniform);
    ann.assignor = Some(Assignor::Range);
    let record = host.groups.unkept("g").expect("it has changed").expect("there is one");
    let mut next = AssignedGroups::new(2000);
    next.load("g", record, host.now);
    assert_eq!(next.describe("g"), host.groups.describe("g"));
    for _ in 0..4 {
        host.beat(&mut ann).expect("a heartbeat");
        host.beat(&mut bob).expect("a heartbeat");
    }
    assert_eq!(assignor(&host), Assignor::Range);
    assert_eq!(ann.owned, Partitions::from([(TOPIC, 0), (TOPIC, 1)]));
    assert_eq!(bob.owned, Partitions::from([(TOPIC, 2), (TOPIC, 3)]));
}

#[test]
fn topics_that_match_a_pattern_are_looked_for_again() {
    let mut host = Host::new(2);
    let pattern = Arc::new(TopicPattern::new("ord.*").expect("it is one"));
    let found = |topics: &[&str]| Some(topics.iter().map(|topic| (*topic).to_owned()).collect());
    let beat = |epoch, pattern, found| Beat {
        member: "ann".to_owned(),
        epoch,
        pattern,
        found,
        owned: Some(Partitions::new()),
        ..Beat::default()
    };
    let joined = host.hear(beat(0, Some(Some(pattern.clone())), found(&[]))).expect("she joins");
    assert_eq!(joined.partitions, Some(Partitions::new()));
    assert_eq!(host.groups.due_pattern("g", "ann", host.now), None, "they were just looked for");
    host.wait(10);
    assert_eq!(host.groups.due_pattern("g", "ann", host.now), Some(pattern));
    assert_eq!(host.groups.due_pattern("g", "ann", host.now), None);
    let heard = host.hear(beat(joined.epoch, None, found(&["orders"]))).expect("a heartbeat");
    assert_eq!(heard.partitions.expect("there is a topic").len(), 2);
    let heard = host.hear(beat(heard.epoch, Some(None), None)).expect("a heartbeat");
    assert_eq!(heard.partitions, Some(Partitions::new()), "she wants none any more");
}

#[test]
fn members_keep_their_partitions_when_the_coordinator_changes() {
    let mut host = Host::new(4);
    let (mut ann, mut bob) = (consumer("ann"), consumer("bob"));
    ann.instance = Some("first".to_owned());
    host.beat(&mut ann).expect("she joins");
    host.beat(&mut bob).expect("he joins");
    host.beat(&mut ann).expect("she hears what to give up");
    let kept = host.groups.unkept("g").expect("it has changed").expect("it has members");
    assert_eq!(host.groups.unkept("g"), None, "nothing is new");

    let mut next = Host { groups: AssignedGroups::new(5000), ..Host::new(4) };
    next.groups.load("g", kept.clone(), next.now);
    next.groups.load("other", kept.slice(..kept.len() - 1), next.now);
    assert_eq!(next.groups.names().collect::<Vec<_>>(), ["g"]);
    assert_eq!(next.groups.may_commit("g", "ann", ann.epoch), Some(Ok(())));
    next.beat(&mut ann).expect("she has given them up");
    next.beat(&mut bob).expect("he takes them");
    assert_eq!((ann.owned.len(), bob.owned.len()), (2, 2));
    assert!(is_apart(&[&ann, &bob]) && ann.epoch < 5000, "the group goes on");
    next.wait(46);
    assert_eq!(next.groups.deserted(), ["g"]);
    assert_eq!(next.groups.unkept("g"), Some(None), "its record is deleted");
}

#[test]
fn a_large_group_is_not_written_down() {
    let mut host = Host::new(10_000);
    host.beat(&mut consumer("ann")).expect("she joins");
    assert_eq!(host.groups.unkept("g"), Some(None));
}
