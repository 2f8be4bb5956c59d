//! What an applicant decides from the replies of its rounds.

use super::*;
use crate::{Answer, GroupHealth, HealthReport};
use clocks::GroupId;

const OWN: NodeId = NodeId(99);
const LATER: Monotonic = Monotonic(5_000_000_000);

fn address(number: u64) -> String {
    format!("h{number}:2380")
}

fn applicant(number: u64, listed: &[u64]) -> Applicant {
    let listed = listed.iter().map(|it| (format!("n{it}"), address(*it))).collect();
    let (name, address) = (format!("n{number}"), address(number));
    let settings =
        ApplicantSettings { name, address, listed, hash: 7, feature_level: 8, founders_max: 9 };
    Applicant::new(OWN, settings, Monotonic(0))
}

fn empty(number: u64) -> (String, Result<JoinReply, String>) {
    let node = EmptyNode { id: NodeId(100 + number), settings: 7, knows_member: false };
    (address(number), Ok(JoinReply::Empty(node)))
}

fn silent(number: u64) -> (String, Result<JoinReply, String>) {
    (address(number), Err("refused".to_owned()))
}

/// A member of a cluster in which these nodes vote.
fn view(number: u64, voters: &[u64]) -> MemberView {
    let member = |it: &u64| DiscoveredMember {
        id: NodeId(*it),
        name: format!("n{it}"),
        has_started: true,
        is_learner: false,
        addresses: vec![address(*it)],
    };
    let members = voters.iter().map(member).collect();
    let voters = voters.iter().copied().map(NodeId).collect();
    let groups = vec![GroupHealth { group: GroupId(0), votes: true, voters }];
    MemberView {
        cluster: Answer { cluster_id: 1, cluster_feature_level: 8, members },
        is_current: true,
        accepts_joins: true,
        founders: Vec::new(),
        connected: BTreeSet::new(),
        health: HealthReport { member: NodeId(number), is_sound: true, groups },
    }
}

fn reply(view: MemberView) -> (String, Result<JoinReply, String>) {
    (address(view.health.member.0), Ok(JoinReply::Member(view)))
}

#[track_caller]
fn assert_waits(step: &Step, words: &str) {
    assert!(matches!(step, Step::Wait(why) if why.contains(words)), "{step:?}");
}

fn action(step: Step) -> JoinAction {
    let Step::Send { request, .. } = step else { panic!("it sends nothing: {step:?}") };
    request.action
}

#[test]
fn only_the_first_founder_founds_and_only_beside_empty_nodes() {
    let (mut first, all_empty) = (applicant(1, &[1, 2, 3]), [empty(2), empty(3)].into());
    assert_waits(&first.end_round(&all_empty, Monotonic(1)), "about to found");
    assert_waits(&first.end_round(&[empty(2), silent(3)].into(), LATER), "n3 at h3:2380");
    let with_new_disk = (address(3), empty(4).1);
    assert_waits(&first.end_round(&[empty(2), with_new_disk].into(), LATER), "about to found");
    assert_waits(&first.end_round(&all_empty, LATER), "about to found");
    let Step::Found { founders, .. } = first.end_round(&all_empty, LATER) else { panic!() };
    assert_eq!(founders.iter().map(|it| it.0.0).collect::<Vec<_>>(), [99, 102, 103]);
    let step = applicant(2, &[1, 2, 3]).end_round(&[empty(1), empty(3)].into(), LATER);
    assert_waits(&step, "n1 is about to found");
}

#[test]
fn a_sole_founder_joins_the_members_that_were_added_later() {
    let mut first = applicant(1, &[1]);
    first.on_call(LATER);
    assert_waits(&first.end_round(&JoinReplies::new(), LATER), "further members");
    first.learn(&view(2, &[1, 2, 3]));
    assert_eq!(first.begin_round(), [address(2), address(3)].into());
    let much_later = Monotonic(100 * LATER.0);
    assert_waits(&first.end_round(&[silent(2), silent(3)].into(), much_later), "further members");
    let replies = [2, 3].map(|it| reply(view(it, &[1, 2, 3]))).into();
    assert_eq!(action(first.end_round(&replies, much_later)), JoinAction::Remove(NodeId(1)));
}

#[test]
fn a_sole_founder_that_restarts_after_its_removal_does_not_found() {
    let mut before = applicant(1, &[1]);
    before.learn(&view(2, &[1, 2, 3]));
    let mut after = applicant(1, &[1]);
    after.remember(before.learned().clone());
    for _ in 0..2 {
        assert_waits(&after.end_round(&[silent(2), silent(3)].into(), LATER), "further members");
    }
    let replies = [2, 3].map(|it| reply(view(it, &[2, 3]))).into();
    assert_eq!(action(after.end_round(&replies, LATER)), JoinAction::Add { learner: false });
}

#[test]
fn a_former_self_stays_while_it_runs_or_is_needed() {
    let (mut third, three) = (applicant(3, &[1, 2, 3]), [1, 2, 3]);
    let mut step = |second| third.end_round(&[reply(view(1, &three)), second].into(), LATER);
    assert_waits(&step(silent(2)), "needs the data");
    assert_waits(&step(empty(2)), "needs the data");
    let connected = MemberView { connected: [NodeId(3)].into(), ..view(2, &three) };
    assert_waits(&step(reply(connected)), "still runs");
    assert_eq!(action(step(reply(view(2, &three)))), JoinAction::Remove(NodeId(3)));
}

#[test]
fn without_the_opt_in_a_node_waits_for_the_operator() {
    let mut second = applicant(2, &[1, 2]);
    let mut closed = MemberView { accepts_joins: false, ..view(1, &[1]) };
    let step = second.end_round(&[reply(closed.clone())].into(), LATER);
    assert_waits(&step, "quorate member add n2 --peer h2:2380");
    let added =
        DiscoveredMember { id: NodeId(5), addresses: vec![address(2)], ..Default::default() };
    closed.cluster.members.push(added.clone());
    let step = second.end_round(&[reply(closed)].into(), LATER);
    assert!(matches!(step, Step::Join { own, .. } if own == added));
}

#[test]
fn the_id_of_a_disk_that_was_lost_before_it_registered_is_not_taken() {
    let mut open = view(1, &[1]);
    let added =
        DiscoveredMember { id: NodeId(5), addresses: vec![address(2)], ..Default::default() };
    open.cluster.members.push(added);
    let step = applicant(2, &[1, 2]).end_round(&[reply(open)].into(), LATER);
    assert_eq!(action(step), JoinAction::Remove(NodeId(5)));
}

#[test]
fn a_name_or_an_address_of_another_member_is_not_taken() {
    let mut other = view(1, &[1, 2]);
    other.cluster.members[1].name = "n3".to_owned();
    let replies = [reply(other)].into();
    assert_waits(&applicant(3, &[1, 3]).end_round(&replies, LATER), "has n3 at h2:2380");
    assert_waits(&applicant(2, &[1, 2]).end_round(&replies, LATER), "belongs to n3");
}
