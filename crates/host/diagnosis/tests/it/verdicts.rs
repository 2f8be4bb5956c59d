//! Tables of clusters, each with who may be restarted and with its sentence.

use crate::cluster::{Cluster, KEYS, TOPICS, id};
use diagnosis::Progress::{Behind, Unconfirmed};
use diagnosis::{ClockReport, Contact, FeatureLevels, Problem, Shortage, lost_majority};

fn three() -> Cluster {
    Cluster::of(3)
}

#[track_caller]
fn check(cluster: Cluster, restarts: &str, verdict: &str) {
    let diagnosis = cluster.diagnosis();
    assert_eq!((&*cluster.restarts(), &*diagnosis.verdict), (restarts, verdict), "{diagnosis:#?}");
}

/// For a cluster of which all members serve.
#[track_caller]
fn check_but(cluster: Cluster, restarts: &str, rest: &str) {
    let all = cluster.0.len();
    check(cluster, restarts, &format!("{all} of {all} serve, leader n2, but {rest}"));
}

#[test]
fn a_wrong_clock_is_named_and_prevents_no_restart() {
    let with = |cluster: Cluster, number, offset_ms, disagreement_ms| {
        cluster.report(number, |it| it.clock = Some(ClockReport { offset_ms, disagreement_ms }))
    };
    let remedy = "synchronize the clocks, for example with chrony";
    check(with(three(), 3, 1000, 0), "yyy", "healthy: 3 of 3, leader n2");
    let behind = format!("the clock of n3 is 3600.0 s behind the majority's; {remedy}");
    check_but(with(three(), 3, -3_600_000, 0), "yyy", &behind);
    let apart = format!("the clocks of n1, n2 differ by 5.0 s, and no majority agrees; {remedy}");
    check_but(with(with(Cluster::of(2), 1, 0, 5000), 2, 0, 4990), "nn", &apart);
}

#[test]
fn a_healthy_cluster_can_spare_a_member_if_it_has_three() {
    check(Cluster::of(1), "n", "healthy: 1 of 1, leader n1");
    check(Cluster::of(2), "nn", "healthy: 2 of 2, leader n2");
    check(three(), "yyy", "healthy: 3 of 3, leader n2");
    check(Cluster::of(5), "yyyyy", "healthy: 5 of 5, leader n2");
}

#[test]
fn members_that_are_down() {
    check(three().down(3), "nny", "2 of 3 serve, leader n2; start n3");
    check(three().down(1).down(3), "?n?", "no majority: writes wait; start n1, n3");
    let joining = three().contact(3, Contact::Joining);
    check(joining, "nny", "2 of 3 serve, leader n2; n3 has not joined yet");
    assert_eq!(three().down(3).diagnosis().restarts[0].reason, "n3 is down");
}

#[test]
fn a_group_on_three_of_five_members_counts_by_itself() {
    check(Cluster::of(5).down(5), "yyyyy", "4 of 5 serve, leader n2; start n5");
    check(Cluster::of(5).down(3), "nnyyy", "4 of 5 serve, leader n2; start n3");
    let lost = "3 of 5 serve, leader n2, but topics (group 16) has no majority; start n1, n3";
    check(Cluster::of(5).down(1).down(3), "?n?nn", lost);
}

#[test]
fn members_that_are_behind() {
    let behind = |services| format!("n3 is behind in {services}; restart no other node now");
    check_but(three().progress(3, TOPICS, Behind), "nny", &behind("topics"));
    let both = three().progress(3, TOPICS, Unconfirmed).progress(3, KEYS, Behind);
    check_but(both, "nny", &behind("keys, topics"));
    check_but(Cluster::of(5).progress(3, TOPICS, Behind), "nnyyy", &behind("topics"));
    let unaware = three().report(3, |report| report.groups.truncate(1));
    check_but(unaware, "nny", &behind("topics"));
    let joining = Cluster::of(4).report(4, |report| report.is_joining = true);
    check_but(joining, "yyyy", "n4 does not vote in every group yet; restart no other node now");
}

#[test]
fn a_non_voting_copy_may_lag() {
    let with_learner = |is_copy: bool| {
        Cluster::of(4).progress(4, TOPICS, Behind).group(2, TOPICS, |group| {
            group.learners.insert(id(4));
            group.copies.extend(is_copy.then(|| id(4)));
        })
    };
    check(with_learner(true), "yyyy", "healthy: 4 of 4, leader n2");
    check_but(with_learner(false), "yyyy", "n4 is behind in topics; restart no other node now");
}

#[test]
fn available_databases_need_their_copies() {
    check(three().available(2), "yyy", "healthy: 3 of 3, leader n2");
    check(three().available(3), "nnn", "healthy: 3 of 3, leader n2");
    let behind = |needed| three().available(needed).copy(3, |copy| copy.is_caught_up = false);
    let said = "n3 is behind in active-active databases; restart no other node now";
    check_but(behind(1), "yyy", said);
    check_but(behind(2), "nny", said);
}

#[test]
fn links_that_are_down() {
    let down =
        |link| format!("the link {link} is down; check the network between their peer addresses");
    check_but(three().drops(1, 3).drops(3, 1), "yny", &down("between n1 and n3"));
    check_but(three().drops(1, 3), "yny", &down("from n1 to n3"));
    check_but(three().drops(3, 1), "yny", &down("from n3 to n1"));
    check_but(Cluster::of(5).drops(4, 5), "yyyyy", &down("from n4 to n5"));
    let findings = three().drops(3, 1).drops(3, 2).down(3).diagnosis().findings;
    assert_eq!(findings.iter().map(|one| one.problem).collect::<Vec<_>>(), [Problem::Down]);
}

#[test]
fn damage_shortage_and_alarms() {
    let damaged = three().report(1, |report| report.is_damaged = true);
    let remedy = "keep the others up until its log says that the corruption is repaired";
    check_but(damaged, "ynn", &format!("n1 repairs corrupt files; {remedy}"));
    let short = three().report(1, |report| report.shortage = Shortage::Streams);
    let said = "n1 is short of space, so its groups refuse writes to topics, S3 objects and Redis \
                keys; delete data, or enlarge its disk or quota";
    check_but(short, "yyy", said);
    let alarm = three().answer(2, |answer| answer.complaint = "CORRUPT".to_owned());
    check_but(alarm, "yyy", "n2 reports CORRUPT");
}

#[test]
fn a_parked_applier_is_named_with_its_group_and_index() {
    let park = |cluster: Cluster, member| {
        let (service, groups) = ("topics".to_owned(), [TOPICS].into());
        let parked =
            diagnosis::ParkedApplier { service, groups, group: TOPICS, index: 41, last_index: 43 };
        let cluster = cluster.progress(member, TOPICS, Behind);
        cluster.report(member, |report| report.panics.parked.push(parked))
    };
    let said = format!(
        "n1 has parked topics: its applier panicked in group {TOPICS} at index 41 or a later one \
         up to 43; save its log and restart it; if it parks again, the manual has the next steps"
    );
    check_but(park(three(), 1), "ynn", &said);
    assert_eq!(park(three(), 1).diagnosis().findings.len(), 1, "it is not called behind too");
    check_but((1..=3).fold(three(), park), "yyy", &said);
}

#[test]
fn the_panic_of_a_task_is_a_finding_for_ten_minutes() {
    let panicked = |seconds_ago| {
        let tasks = diagnosis::TaskPanics { service: "tables".to_owned(), count: 2, seconds_ago };
        three().report(2, |report| report.panics.tasks.push(tasks))
    };
    let said = "n2 restarts background tasks of tables that panic: 2 so far, the last 599 s ago; \
                read its log, and report the bug";
    check_but(panicked(599), "yyy", said);
    assert_eq!(panicked(600).diagnosis().findings, []);
}

#[test]
fn groups_without_a_leader() {
    let electing = (1..=3).fold(three(), |all, one| all.progress(one, TOPICS, Unconfirmed));
    let again = "an election takes a few seconds, ask again";
    check_but(electing, "nnn", &format!("topics (group 16) has no leader; {again}"));
    let alone = [1, 3]
        .into_iter()
        .fold(three(), |all, one| all.answer(one, |answer| answer.leader = Some(id(9))).old(one));
    check(alone, "???", &format!("no leader: writes wait; {again}"));
}

#[test]
fn what_is_not_reported_is_unknown() {
    let unknown = |names| format!("the groups and links of {names} are unknown");
    check_but(three().old(1).old(2).old(3), "???", &unknown("n1, n2, n3"));
    check_but(three().old(3), "??y", &unknown("n3"));
    // It leads.
    check_but(three().old(2), "???", &unknown("n2"));
    check(three().old(1).old(2).down(3), "nn?", "2 of 3 serve, leader n2; start n3");
    check(three().contact(1, Contact::Refused), "y??", "unknown: n1 refused to answer");
    let changing = three().group(2, TOPICS, |group| group.is_changing = true);
    check(changing, "???", "healthy: 3 of 3, leader n2");
}

/// Whatever else is wrong: a missing report never improves a verdict.
#[test]
fn less_knowledge_never_allows_more() {
    let harms: [fn(Cluster) -> Cluster; 4] = [
        |cluster| cluster.progress(3, TOPICS, Behind),
        |cluster| cluster.drops(1, 3),
        |cluster| cluster.report(1, |report| report.is_damaged = true),
        |cluster| cluster.available(2).copy(1, |copy| copy.is_caught_up = false),
    ];
    for (size, chosen) in (3..=5).flat_map(|size| (0..16).map(move |chosen| (size, chosen))) {
        let harmed = || {
            let harms = harms.iter().enumerate().filter(|(nth, _)| chosen >> nth & 1 == 1);
            harms.fold(Cluster::of(size), |cluster, (_, harm)| harm(cluster))
        };
        for silent in 1..=size {
            let (known, less) = (harmed().restarts(), harmed().old(silent));
            let gains =
                known.chars().zip(less.restarts().chars()).any(|(a, b)| a != 'y' && b == 'y');
            assert!(!gains, "{size} members, harms {chosen:b}, n{silent} is silent");
            assert!(!less.diagnosis().verdict.contains("healthy"));
        }
    }
}

#[test]
fn a_write_fails_for_lack_of_a_majority_of_voters() {
    let cause = lost_majority(&three().down(1).down(3).0);
    assert_eq!(cause.as_deref(), Some("no majority: 1 of 3 nodes answers; start n1, n3"));
    let mut learning = three().down(1).down(2);
    learning.0[2].is_voter = false;
    let cause = lost_majority(&learning.0);
    assert_eq!(cause.as_deref(), Some("no majority: 0 of 2 nodes answer; start n1, n2"));
    assert_eq!(lost_majority(&three().down(1).contact(3, Contact::Refused).0), None);
}

#[test]
fn an_upgrade_can_be_finalized_once_all_members_report_the_level() {
    let upgraded = |cluster: Cluster, number| {
        let levels = FeatureLevels { in_force: 5, supported: 6 };
        cluster.report(number, |report| report.feature_levels = Some(levels))
    };
    assert_eq!(three().diagnosis().upgrade, None);
    let half = upgraded(three(), 1).diagnosis().upgrade.expect("it has begun");
    assert!(!half.can_finalize && half.advice.contains("needs n2, n3 up"), "{half:?}");
    let all = || (1..=3).fold(three(), upgraded);
    assert!(all().diagnosis().upgrade.is_some_and(|upgrade| upgrade.can_finalize));
    check(all(), "yyy", "healthy: 3 of 3, leader n2");
    assert!(all().down(3).diagnosis().upgrade.is_some_and(|upgrade| !upgrade.can_finalize));
    let finalized = Some(FeatureLevels { in_force: 6, supported: 6 });
    let finalized = all().report(2, |report| report.feature_levels = finalized);
    assert_eq!(finalized.diagnosis().upgrade, None);
}

#[test]
fn the_oldest_held_snapshot_is_named_and_is_no_problem() {
    let hold = |cluster: Cluster, (member, timestamp)| {
        let held = diagnosis::HeldSnapshot { timestamp, seconds: 900, process_id: 7 };
        cluster.report(member, |report| report.held_snapshot = Some(held))
    };
    let diagnosis = [(1, 50), (2, 40), (3, 60)].into_iter().fold(Cluster::of(3), hold).diagnosis();
    assert_eq!(diagnosis.findings, []);
    let told = diagnosis.hold.expect("three are held").to_string();
    assert!(told.starts_with("SQL session 7 at n2 has held a snapshot for 900 s;"), "{told}");
}

#[test]
fn a_throttled_service_is_named_with_its_cause_and_is_no_problem() {
    let throttle = |cluster: Cluster, member| {
        cluster.report(member, |report| {
            let slow = diagnosis::SlowReplica { member: report.id.clone(), stage: "disk".into() };
            report.throttles.push(diagnosis::GroupThrottle {
                service: "topics".into(),
                bytes_per_second: 19_000_000,
                slow_replica: (member == 3).then_some(slow),
                unpaced: [].into(),
            });
        })
    };
    let diagnosis = [1, 3].into_iter().fold(Cluster::of(3), throttle).diagnosis();
    assert_eq!(diagnosis.findings, []);
    let told: Vec<String> = diagnosis.throttles.iter().map(ToString::to_string).collect();
    assert_eq!(told, ["bulk writes to topics at n1, n3 are slowed to 38.0 MB/s by n3 (disk)"]);
}

#[test]
fn the_archive_is_a_problem_only_if_the_latest_report_of_it_is_bad() {
    let verdict = |ages: [u64; 2], problems: &[&str]| {
        let told = |age_seconds| {
            let problems = problems.iter().map(ToString::to_string).collect();
            Some(diagnosis::ArchiveReport { age_seconds, last_cut: Some(9), problems })
        };
        let cluster = three().report(1, |report| report.archive = told(ages[0]));
        cluster.report(2, |report| report.archive = told(ages[1])).diagnosis().verdict
    };
    assert!(verdict([900, 1], &[]).starts_with("healthy"));
    assert!(verdict([900, 61], &[]).contains("but the archive is 61 s behind"));
    assert!(verdict([1, 1], &["AccessDenied"]).contains("has a problem: AccessDenied"));
}
