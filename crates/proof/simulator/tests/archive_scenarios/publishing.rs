//! The coordinator meets lost answers, lost logs, new groups and elections.

use crate::model::{CORE, KEYS, Model, StoreFault};
use archive::{Cutter, Limits, Target};
use mutants::{Assertions, Bug};
use std::time::Duration;
use store::Proposable;

#[test]
fn a_manifest_whose_answer_is_lost_counts_once() {
    let model = Model::archiving();
    let before = model.head().number;
    model.state().store_fault = Some(StoreFault::LosesAnswers);
    let cuts = ["a", "b"].map(|key| model.archive_key(key));
    model.run(5);
    assert_eq!(model.head().number, before + 2);
    assert_eq!(model.archiver().health(&model).last_cut, Some(cuts[1]));
    assert_eq!(cuts.map(|cut| model.restored_keys(KEYS, &Target::Cut(cut.number))), ["a", "ab"]);
    model.verify().unwrap();
}

#[test]
fn a_store_without_conditional_writes_gets_no_manifest() {
    let model = Model::new(None, Limits::default());
    model.state().store_fault = Some(StoreFault::Overwrites);
    model.run(6);
    assert_eq!(model.head().number, 0);
    let problems = model.archiver().health(&model).problems;
    assert_eq!(problems, ["the store does not support conditional writes (If-None-Match)"]);
}

/// Only member 3 has the entry of the key `a`.
fn with_one_whole_log() -> Model {
    let model = Model::archiving();
    model.state().put(KEYS, "a");
    model.state().release_log(&[1, 2]);
    model.state().group(KEYS).term += 1;
    model.state().put(KEYS, "b");
    model
}

#[test]
fn a_follower_uploads_what_a_new_leader_lacks_even_if_it_misses_a_call() {
    for silent_seconds in [0, 1] {
        let model = with_one_whole_log();
        model.state().silent.insert(3);
        model.run(silent_seconds);
        model.state().silent.clear();
        model.run(5);
        assert_eq!(model.restored_keys(KEYS, &Target::Latest), "ab");
        assert_eq!(model.head().gaps, []);
    }
}

#[test]
fn a_log_that_only_a_dead_member_has_leads_to_a_gap_and_a_new_base() {
    let model = with_one_whole_log();
    model.state().silent.insert(3);
    model.run(10);
    assert_eq!(model.restored_keys(KEYS, &Target::Latest), "ab");
    assert_eq!(model.head().gaps.len(), 1);
    model.verify().unwrap();
}

#[test]
fn a_new_coordinator_marks_a_gap_only_if_it_finds_old_writes() {
    for (seconds_before, seconds_after, gaps) in [(0, 15, 1), (15, 0, 0)] {
        let model = Model::archiving();
        let before = model.archive_key("a");
        model.state().store_fault = Some(StoreFault::Holds(0));
        model.run(seconds_before);
        model.state().put(KEYS, "b");
        model.run(seconds_after);
        model.state().group(CORE).term += 1;
        model.state().store_fault = None;
        model.run(4);
        assert_eq!(model.restored_keys(KEYS, &Target::Latest), "ab");
        assert_eq!(model.head().gaps.len(), gaps);
        assert_eq!(model.restore(&Target::Time(before.time_ms + 10_000)).is_err(), gaps > 0);
    }
}

#[test]
fn a_stopping_member_waits_for_its_writes_and_events_but_not_for_long() {
    let (model, timeout) = (Model::archiving(), Duration::from_secs(8));
    let archiver = model.archiver();
    model.state().put(KEYS, "a");
    archiver.note_event(0, "", "DROP TABLE a");
    assert!(model.finish(archiver.drain(&model, timeout)).unwrap().is_some());
    assert_eq!(model.restored_keys(KEYS, &Target::Latest), "a");
    assert_eq!(archiver.waiting_events(), []);

    model.state().store_fault = Some(StoreFault::Holds(0));
    archiver.note_event(0, "", "DROP TABLE b");
    let begun = model.state().now;
    assert!(model.finish(archiver.drain(&model, timeout)).is_err());
    assert!(model.state().now.since(begun) < timeout + Duration::from_secs(1));
    assert_eq!(archiver.waiting_events()[0].text, "DROP TABLE b");
}

#[test]
fn a_group_founded_between_base_and_cut_is_restored_from_its_log() {
    let model = Model::archiving();
    let before = model.archive_key("a");
    let group = model.state().found();
    model.state().put(group, "new");
    model.archive_key("b");
    assert_eq!(model.head().streams[&group.0].base.as_ref().unwrap().pieces, 0);
    assert_eq!(model.restored_keys(group, &Target::Latest), "new");
    assert_eq!(model.restored_keys(group, &Target::Cut(before.number)), "");
    assert_eq!(model.head().gaps, []);
}

#[test]
fn a_revived_group_gets_a_new_base_and_earlier_cuts_keep_what_it_has_lost() {
    let model = Model::archiving();
    let [.., before] = ["a", "b", "c"].map(|key| model.archive_key(key));
    model.state().revive(2);
    let after = model.archive_key("d");
    model.archive_key("e");
    assert_eq!(model.restored_keys(KEYS, &Target::Cut(before.number)), "abc");
    assert_eq!(model.restored_keys(KEYS, &Target::Cut(after.number)), "ad");
    assert_eq!(model.restored_keys(KEYS, &Target::Latest), "ade");
    model.verify().unwrap();
}

#[test]
fn a_later_cluster_with_the_same_id_leaves_the_archive_alone() {
    let earlier = Model::archiving();
    ["a"; 8].iter().for_each(|key| _ = earlier.archive_key(key));
    let objects = earlier.store.objects().clone();
    let later = Model::on(earlier.store, 2, Some(Duration::from_secs(1)), Limits::default());
    (0..20).for_each(|_| later.state().put(KEYS, "b"));
    later.run(8);
    assert!(*later.store.objects() == objects);
    let problems = later.archiver().health(&later).problems;
    assert!(problems[0].starts_with("the archive belongs to an earlier cluster"), "{problems:?}");
}

#[test]
fn a_cluster_whose_disks_were_set_back_goes_on_with_new_bases() {
    for term in [1, 2] {
        let earlier = Model::archiving();
        let group = earlier.state().found();
        earlier.state().put(group, "lost");
        let [.., last] = ["a", "b", "c"].map(|key| earlier.archive_key(key));
        let later = Model::on(earlier.store, 1, None, Limits::default());
        later.state().group(KEYS).term = term;
        later.archive_key("x");
        assert_eq!(later.state().found(), group);
        later.state().put(group, "new");
        later.archive_key("y");
        let restored = |target| [KEYS, group].map(|group| later.restored_keys(group, &target));
        assert_eq!(restored(Target::Latest), ["xy", "new"]);
        assert_eq!(restored(Target::Cut(last.number)), ["abc", "lost"]);
        later.verify().unwrap();
    }
}

#[test]
fn set_back_disks_are_noticed_although_their_logs_have_passed_the_archive() {
    let earlier = Model::archiving();
    earlier.archive_key("a");
    let later = Model::on(earlier.store, 1, None, Limits::default());
    ["x", "y"].iter().for_each(|key| later.state().put(KEYS, key));
    later.archive_key("z");
    assert_eq!(later.restored_keys(KEYS, &Target::Latest), "xyz");
}

#[test]
fn later_cuts_do_not_build_on_objects_that_the_store_has_lost() {
    for (folder, seconds) in [("/manifest/", 0), ("/base/", 16 * 60)] {
        let model = Model::archiving();
        model.archive_key("a");
        let newest = model.store.objects().keys().rfind(|name| name.contains(folder)).cloned();
        model.store.objects().remove(&newest.unwrap());
        model.state().now.0 += seconds * 1_000_000_000;
        model.archive_key("b");
        assert_eq!(model.restored_keys(KEYS, &Target::Latest), "ab", "{folder}");
    }
}

#[test]
fn uploads_to_a_copy_of_the_archive_do_not_count() {
    let model = Model::new(None, Limits { inline_bytes: 0, ..Limits::default() });
    model.state().store_fault = Some(StoreFault::FollowersElsewhere);
    model.archive_key("a");
    model.state().put(KEYS, "b");
    model.state().release_log(&[1]);
    model.run(8);
    let problems = model.archiver().health(&model).problems;
    assert!(problems[0].ends_with("uploads to another location than the leader"), "{problems:?}");
    assert_eq!(model.restored_keys(KEYS, &Target::Latest), "a");
}

/// A release is late. Meanwhile its leader loses its uncommitted entries and is elected again, and
/// a client writes to group 0 and then to the keyspace. Returns which of the two writes the cut
/// has.
fn cut_across_two_elections(bug: Option<Bug>) -> Result<[bool; 2], String> {
    let _planted = mutants::plant(bug, Assertions::On);
    let model = Model::new(None, Limits::default());
    model.state().group(KEYS).uncommitted = 5;
    model.state().before_release = Some(|state| {
        state.group(KEYS).term += 2;
        let drain = cluster::Command::DrainMember { id: clocks::NodeId(3), drains: false };
        state.commit(CORE, drain.to_bytes());
        state.put(KEYS, "second");
    });
    let cut = model.finish(Cutter::default().take(&model, &[])).map_err(|why| why.to_string())?;
    Ok([CORE, KEYS].map(|group| {
        cut.groups[&group.0].position.index == model.state().group(group).log.len() as u64
    }))
}

#[test]
fn a_cut_without_the_check_of_terms_is_caught() {
    assert_eq!(
        cut_across_two_elections(None).unwrap_err(),
        "group 1 had an election during the cut"
    );
    assert_eq!(cut_across_two_elections(Some(Bug::CutTermUnchecked)), Ok([false, true]));
}
