//! The size of a keyspace includes old versions until they are compacted.

use crate::support::Group;
use keyspace::HistorySize;
use keyspace::limits::{COUNTED_BYTES, COUNTED_VERSIONS};

/// A version of the key `k` with the value `value`.
const VERSION_BYTES: u64 = 41 + 1 + 5;

#[test]
fn a_count_continues_in_steps_and_starts_again_after_a_compaction_or_snapshot() {
    let (mut group, mut size) = (Group::keyspace(), HistorySize::default());
    let mut step = |group: &Group| {
        let usage = size.step(&group.machine.view()).expect("memory does not fail");
        ((usage.bytes / VERSION_BYTES) as usize, usage.is_counting)
    };
    for _ in 0..COUNTED_VERSIONS {
        group.put("k", "value");
    }
    let revision = group.put("k", "value");
    assert_eq!(step(&group), (COUNTED_VERSIONS, true));
    assert_eq!(step(&group), (COUNTED_VERSIONS + 1, false));
    group.compact(revision);
    assert_eq!(step(&group), (COUNTED_VERSIONS + 1, true));
    group.sweep();
    assert_eq!(step(&group), (1, false));
    group.put("k", "value");
    let mut follower = Group::keyspace();
    follower.install(&group);
    follower.sweep();
    assert_eq!(step(&follower), (2, false));
}

#[test]
fn large_values_end_a_step_early() {
    let (mut group, mut size) = (Group::keyspace(), HistorySize::default());
    let value = "v".repeat(COUNTED_BYTES as usize / 4);
    for _ in 0..6 {
        group.put("k", &value);
    }
    let steps = [(); 2].map(|()| size.step(&group.machine.view()).expect("memory does not fail"));
    let counted = steps.map(|usage| (usage.bytes / value.len() as u64, usage.is_counting));
    assert_eq!(counted, [(4, true), (6, false)]);
}
