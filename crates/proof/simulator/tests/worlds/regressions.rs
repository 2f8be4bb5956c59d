//! Seeds that once failed, each named after what it found.

use simulator::{
    Bug, Feature, FeatureDraw, Mark, Mutant, Options, Profile, ThresholdChoice, run_seed,
};

fn must_pass(seed: u64, features: &'static [Feature]) {
    let report = run_seed(
        seed,
        &Options { features: Some(features.iter().copied().collect()), ..Options::default() },
    );
    assert!(report.violation.is_none(), "{report}");
}

#[test]
#[ignore = "slow"]
fn a_snapshot_overtakes_a_read_of_committed_entries() {
    must_pass(49, &[]);
}

/// The member had left the consistent core before it applied its own removal, and no further
/// entries reached it.
#[test]
#[ignore = "slow"]
fn a_removed_member_leads_another_group_on_unaware() {
    must_pass(22, &[Feature::OPERATOR]);
}

/// The log was cut again while a snapshot travelled, so that its receiver needed the next one, for
/// ever.
#[test]
#[ignore = "slow"]
fn a_snapshot_is_followed_by_the_log_from_where_it_ends() {
    must_pass(1005, &[Feature::MEMBERSHIP]);
}

/// The leader refused, for its caller, what a member had admitted while an older build was a
/// member, and the request was sent again for ever. Features as the seed draws them.
#[test]
#[ignore = "slow"]
fn what_a_member_admits_its_leader_does_not_refuse() {
    let report = run_seed(276_973_702, &Options::default());
    assert!(report.violation.is_none(), "{report}");
}

/// A state salvaged from behind rotten sectors began after the last entry before them, and the next
/// entry left a gap in the log: the member stopped at every start.
#[test]
#[ignore = "slow"]
fn a_salvaged_state_begins_after_the_last_entry() {
    let world = Some(Mutant::Core(Bug::DamageUnmarked));
    let options = Options { mutant: world, control: true, ..Options::default() };
    for seed in [11, 22] {
        let report = run_seed(seed, &options);
        assert!(report.violation.is_none(), "{report}");
        assert!(report.marks.count(Mark::StartedDamaged) > 0, "{report}");
    }
}

/// The simulated coordinator began with its first request, unlike the real one. After a change of
/// leader without requests, a transaction had its marker in one of two partitions only.
#[test]
#[ignore = "slow"]
fn a_coordinator_ends_decided_transactions_unasked() {
    let report = run_seed(7252, &Options::default());
    assert!(report.violation.is_none(), "{report}");
}

/// A tick of the lease clock waited thirteen seconds for a quorum, and revocation paused for as
/// long again afterwards.
#[test]
#[ignore = "slow"]
fn leases_end_soon_after_a_quorum_is_back() {
    must_pass(106_851_191, &[Feature::AMBUSHES, Feature::LEASE_STORMS]);
}

/// An old build that was put in place of an old build by mistake was no mistake any more: a fault
/// of the world.
#[test]
#[ignore = "slow"]
fn an_old_build_put_there_twice_is_refused_twice() {
    must_pass(3_669_242_342, &[Feature::ROLLING_UPGRADE]);
}

/// A member whose network reorders caught up by snapshots only: its leader cut the log beyond what
/// it held whenever it was probed, took a refusal that came after its acknowledgement for a log
/// that was lost, and entries read for an earlier probe for a sign that the log had been cut.
#[test]
#[ignore = "slow"]
fn the_log_is_kept_for_a_member_that_is_probed() {
    const FEATURES: &[Feature] =
        &[Feature::OPERATOR, Feature::AMBUSHES, Feature::COUNTERS, Feature::LEASE_STORMS];
    must_pass(2_857_224_916, FEATURES);
}

/// A member applied a change, crashed before it reported it, still had it after the restart, and
/// was read from. The fault was in the simulated world, which knew only reported changes. Features
/// as the seed draws them.
#[test]
#[ignore = "slow"]
fn what_a_crash_keeps_may_be_read() {
    let report = run_seed(2_287_121_176, &Options::default());
    assert!(report.violation.is_none(), "{report}");
}

/// A member had told a new leader its locks, but still believed that it led. It asked itself for a
/// lock, dropped the answer as too old, and asked again without a pause. Features as the seed draws
/// them.
#[test]
#[ignore = "slow"]
fn a_leader_that_was_replaced_does_not_spin_on_its_own_locks() {
    let report = run_seed(2_258_455_229, &Options::default());
    assert!(report.violation.is_none(), "{report}");
}

/// A coordinator's record of an abort timed out. The next call read the older record and decided to
/// commit, so offsets were dropped and records counted. Features as the seed draws them.
#[test]
#[ignore = "slow"]
fn a_transaction_is_decided_once_although_its_record_times_out() {
    let report = run_seed(3_803_863_522, &Options::default());
    assert!(report.violation.is_none(), "{report}");
}

/// The first batch that a producer repeated after a restore was in the backup. The simulated
/// producer then let its third batch overtake the second, which no client does on one connection.
#[test]
#[ignore = "slow"]
fn a_producer_keeps_its_order_until_a_restored_partition_has_taken_a_batch() {
    let report = run_seed(3_821_395_503, &Options::default());
    assert!(report.violation.is_none(), "{report}");
}

/// A member was removed before it had heard of anyone, and its contacts left too. The run waited
/// for it to stop by itself.
#[test]
#[ignore = "slow"]
fn a_removed_member_without_contacts_is_switched_off() {
    let report = run_seed(1_919_268_445, &Options::default());
    assert!(report.violation.is_none(), "{report}");
}

/// A member of an old build lost its disk, and the clients ended before it was removed: each look
/// of the operator is a change, for which available databases catch up. The level could not rise.
#[test]
#[ignore = "slow"]
fn a_lost_member_of_an_old_build_is_removed_in_the_end() {
    let report = run_seed(1_919_268_591, &Options::default());
    assert!(report.violation.is_none(), "{report}");
}

/// One of a group's two voters was removed while they were cut off from each other. A member
/// without a copy told it to stop, and the group never had a majority again.
#[test]
#[ignore = "slow"]
fn a_member_without_a_copy_stops_no_voter_that_is_needed() {
    let report = run_seed(209_479_621, &Options::default());
    assert!(report.violation.is_none(), "{report}");
}

/// Runs a seed as `quorate sim` does.
fn must_pass_as_drawn(seed: u64, profile: Profile, nodes: usize) {
    let (thresholds, draw) = (ThresholdChoice::Drawn, FeatureDraw::All);
    let options = Options { thresholds, draw, profile, nodes: Some(nodes), ..Options::default() };
    let report = run_seed(seed, &options);
    assert!(report.violation.is_none(), "{report}");
}

/// A fault of the world: its window carried 118 entries a second, while clients wrote 90.
#[test]
#[ignore = "slow"]
fn a_replica_that_was_away_catches_up_over_a_slow_network() {
    must_pass_as_drawn(16, Profile::default(), 5);
}

/// Members of an active-active database copied each other's unfinished comparisons, which doubled
/// with each round until memory ran out.
#[test]
#[ignore = "slow"]
fn interrupted_comparisons_do_not_multiply() {
    must_pass_as_drawn(55, Profile::Archive, 4);
}

/// A node lost its disk just after its first start, and the next one on its machine took its id.
#[test]
#[ignore = "slow"]
fn an_empty_node_never_takes_the_id_of_a_disk_that_has_run() {
    let features = [Feature::OPERATOR, Feature::SELF_JOINS, Feature::ARCHIVE, Feature::STANDBY];
    let (thresholds, draw) = (ThresholdChoice::Drawn, FeatureDraw::All);
    let (features, clients) = (Some(features.into()), Some(2));
    let report =
        run_seed(16, &Options { thresholds, draw, features, clients, ..Options::default() });
    assert!(report.violation.is_none(), "{report}");
}
