//! Admission control under floods. Sizes and speeds are a sixteenth of real ones. Each invariant
//! holds for the code as it ships, and fails with its planted bug.

use crate::rated_cluster::{BATCH_BYTES, RatedCluster};
use keyspace::range::{KeyRange, Range};
use mutants::{Assertions, Bug, ShrunkThresholds, Threshold, plant};
use replica::{Bottleneck, ReplicaLimits, RequestError, Stage};
use std::time::Duration;

/// Bytes a second, the size of a bulk write, and so how many of them a second takes.
const SPEED: u64 = 4 << 20;
const BULK: usize = 32_000;
const RATE: usize = 130;
const STAGES: [Stage; 3] = [Stage::Link, Stage::Disk, Stage::Apply];

type Verdict = Result<(), String>;

macro_rules! ensure {
    ($holds:expr, $($why:tt)+) => {
        $holds.then_some(()).ok_or_else(|| format!($($why)+))?
    };
}

fn check(bug: Option<Bug>, invariant: impl Fn() -> Verdict) {
    let sizes = [(Threshold::LightFlowBytes, 4 << 10), (Threshold::WindowBaseBytes, BATCH_BYTES)];
    let _shrunk = ShrunkThresholds::new(&sizes.into());
    assert_eq!(invariant(), Ok(()));
    if bug.is_some() {
        let _planting = plant(bug, Assertions::Off);
        assert!(invariant().is_err(), "{bug:?} is not caught");
    }
}

fn limited_by(stage: Stage) -> RatedCluster {
    RatedCluster::new(stage, SPEED, ReplicaLimits::default())
}

fn no_errors(cluster: &RatedCluster) -> Verdict {
    let mut results = cluster.clients.iter().flat_map(|client| client.results.values());
    results.try_for_each(|result| result.clone().map(drop)).map_err(|error| error.to_string())
}

#[test]
#[ignore = "slow"]
fn a_light_write_passes_a_flood_from_all_nodes_whose_flows_get_equal_shares() {
    for stage in STAGES {
        check(Some(Bug::OneQueue), || {
            let mut cluster = limited_by(stage);
            for flow in 0..30 {
                cluster.add_client(cluster.members[flow % 3], &[BULK], 1 + flow % 4);
            }
            cluster.run(500);
            let light = cluster.add_client(cluster.members[1], &[10], 1);
            let (done, slowest) = (cluster.run(2_000), cluster.clients[light].slowest);
            ensure!(slowest < Duration::from_millis(120), "{stage:?}: {slowest:?}");
            let (bulk, sum) = (&done[..light], done[..light].iter().sum::<usize>());
            ensure!(sum >= 2 * RATE * 85 / 100, "{stage:?}: only {sum} bulk writes");
            ensure!(bulk.iter().all(|done| *done >= sum / 60), "{stage:?}: {bulk:?}");
            no_errors(&cluster)
        });
    }
}

#[test]
fn a_crowd_of_light_flows_is_bounded_too() {
    check(Some(Bug::OneQueue), || {
        let mut cluster = limited_by(Stage::Link);
        for _ in 0..400 {
            cluster.add_client(cluster.members[0], &[3_000], 1);
        }
        let tiny = cluster.add_client(cluster.members[0], &[10], 1);
        cluster.run(500);
        let slowest = cluster.clients[tiny].slowest;
        ensure!(slowest < Duration::from_millis(60), "{slowest:?}");
        no_errors(&cluster)
    });
}

#[test]
#[ignore = "slow"]
fn a_voter_of_half_the_speed_paces_bulk_writes_and_is_named() {
    for stage in STAGES {
        check((stage == Stage::Apply).then_some(Bug::PacedBySync), || {
            let mut cluster = limited_by(stage);
            let [leader, follower, member] = cluster.members;
            cluster.speeds.insert((member, stage), SPEED / 2);
            cluster.add_client(follower, &[BULK], 32);
            let done = cluster.run(5_000)[0];
            let lag = cluster.status(leader).applied - cluster.status(member).applied;
            ensure!(lag <= 16, "{stage:?}: it lags by {lag} entries");
            ensure!(done >= 5 * RATE / 2 * 9 / 10, "{stage:?}: only {done} writes");
            let throttle = cluster.status(follower).admission.throttle.ok_or("no throttle")?;
            ensure!(throttle.bottleneck == Some(Bottleneck { member, stage }), "{throttle:?}");
            ensure!(throttle.bytes_per_second.abs_diff(SPEED / 2) < SPEED / 8, "{throttle:?}");
            no_errors(&cluster)
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_voter_of_a_tenth_of_the_speed_is_let_go_and_paced_again_once_it_has_caught_up() {
    for stage in STAGES {
        check(Some(Bug::SickMemberPaced), || {
            let mut cluster = limited_by(stage);
            let [leader, _, sick] = cluster.members;
            cluster.speeds.insert((sick, stage), SPEED / 10);
            cluster.add_client(leader, &[BULK], 16);
            cluster.run(4_000);
            let done = cluster.run(500)[0];
            ensure!(done >= RATE / 2 * 8 / 10, "{stage:?}: only {done} writes");
            ensure!(cluster.status(leader).admission.unpaced == [sick], "it is not named");
            cluster.delay = Duration::from_millis(50);
            cluster.speeds.insert((sick, stage), SPEED);
            cluster.clients[0].depth = 1;
            cluster.run(5_500);
            let status = cluster.status(leader);
            ensure!(status.admission.unpaced.is_empty(), "{stage:?}: {status:?}");
            no_errors(&cluster)
        });
    }
}

#[test]
fn writers_do_not_wait_for_a_voter_that_is_down() {
    check(Some(Bug::SickMemberPaced), || {
        let mut cluster = limited_by(Stage::Link);
        cluster.add_client(cluster.members[0], &[BULK], 16);
        cluster.run(200);
        cluster.disconnect(cluster.members[2]);
        let done = cluster.run(1_000)[0];
        ensure!(done >= RATE * 9 / 10, "only {done} writes");
        no_errors(&cluster)
    });
}

#[test]
fn writers_do_not_wait_for_a_voter_that_returns_far_behind() {
    check(None, || {
        let mut cluster = limited_by(Stage::Apply);
        cluster.paused.push(cluster.members[2]);
        cluster.add_client(cluster.members[0], &[BULK], 16);
        cluster.run(900);
        cluster.paused.clear();
        let done = cluster.run(1_000)[0];
        ensure!(done >= RATE * 9 / 10, "only {done} writes");
        no_errors(&cluster)
    });
}

#[test]
#[ignore = "slow"]
fn the_window_fills_a_link_between_regions() {
    for at in [0, 1] {
        check(None, || {
            let mut cluster = limited_by(Stage::Link);
            cluster.delay = Duration::from_millis(40);
            cluster.add_client(cluster.members[at], &[BULK], 64);
            cluster.run(1_500);
            let done = cluster.run(2_000)[0];
            ensure!(done >= 2 * RATE * 95 / 100, "only {done} writes at member {at}");
            no_errors(&cluster)
        });
    }
}

#[test]
fn a_write_larger_than_any_window_gets_its_turn() {
    check(Some(Bug::LargeWriteNeverFits), || {
        let mut cluster = limited_by(Stage::Link);
        cluster.add_client(cluster.members[0], &[(2 << 20) + 1], 1);
        cluster.add_client(cluster.members[0], &[BULK], 16);
        let done = cluster.run(1_500);
        ensure!(!done.contains(&0), "{done:?}");
        no_errors(&cluster)
    });
}

#[test]
fn a_flow_keeps_its_order() {
    check(Some(Bug::FlowOvertaken), || {
        let mut cluster = limited_by(Stage::Disk);
        for member in cluster.members {
            cluster.add_client(member, &[BULK, 10, 3_000, 10, 5 * BULK], 7);
        }
        cluster.run(500);
        for client in &cluster.clients {
            let revisions: Vec<_> = client.results.values().flatten().collect();
            ensure!(revisions.len() > 5 && revisions.is_sorted(), "{revisions:?}");
        }
        no_errors(&cluster)
    });
}

#[test]
fn an_idle_window_is_empty_after_a_failover() {
    check(Some(Bug::PermitsOutliveTerm), || {
        let mut cluster = limited_by(Stage::Disk);
        let [leader, follower, _] = cluster.members;
        cluster.add_client(follower, &[BULK], 16);
        cluster.run(200);
        cluster.disconnect(leader);
        cluster.clients[0].depth = 0;
        cluster.run(6_000);
        let left = cluster.status(follower).admission;
        ensure!((left.queued, left.in_flight_bytes, left.throttle) == (0, 0, None), "{left:?}");
        no_errors(&cluster)
    });
}

#[test]
fn a_rejected_write_has_no_effect_and_a_full_queue_still_takes_small_ones() {
    check(Some(Bug::RejectedAfterSending), || {
        let limits = ReplicaLimits { queued_bytes: 42 * BULK, ..ReplicaLimits::default() };
        let mut cluster = RatedCluster::new(Stage::Link, 20_000, limits);
        let leader = cluster.members[0];
        cluster.add_client(leader, &[4 * BULK], 15);
        cluster.add_client(leader, &[BULK], 3);
        cluster.run(1);
        cluster.clients.iter_mut().for_each(|client| client.depth = 0);
        cluster.run(10_000);
        let counted = cluster.status(leader).admission;
        ensure!(counted.overflowed == 5 && counted.expired > 0, "{counted:?}");
        let (keys, mut rejected) = (cluster.nodes[&leader].keyspace(), 0);
        for (id, result) in cluster.clients.iter().flat_map(|client| &client.results) {
            let found = keys.range(&Range::of(KeyRange::Key(id.0.to_string().into())));
            let is_rejected = *result == Err(RequestError::Overloaded);
            ensure!(!is_rejected || found.unwrap().unwrap().pairs.is_empty(), "{id:?} is written");
            rejected += u64::from(is_rejected);
        }
        ensure!(rejected == counted.overflowed + counted.expired, "{rejected}, {counted:?}");
        Ok(())
    });
}
