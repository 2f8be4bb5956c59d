//! Packs of changefeed records, and their stamps.

use crate::world::{GROUPS, TOPICS, Workers, World};
use outbox::limits::PACKS_LEVEL;
use std::collections::BTreeSet;
use topics::{BatchContents, BatchHeader};

const KEYS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

/// Time, commit and number of each partition's records.
fn stamps(world: &World) -> [Vec<[u64; 3]>; 3] {
    world.batches(TOPICS[0]).map(|batches| {
        let mut stamps = Vec::new();
        for batch in batches {
            let contents = BatchContents::of(&batch, BatchHeader::read(&batch).unwrap()).unwrap();
            for record in contents.records() {
                let value = std::str::from_utf8(record.value.unwrap()).unwrap();
                let words = value.split(|letter: char| !letter.is_ascii_digit());
                let numbers: Vec<u64> = words.filter_map(|word| word.parse().ok()).collect();
                stamps.push([numbers[0], numbers[1], numbers[2]]);
            }
        }
        stamps
    })
}

/// Trap: a pack's row holds records of the round, and others that have joined a backlog.
#[test]
fn stamps_grow_when_a_relay_with_a_slow_clock_takes_over_a_half_postponed_pack() {
    for steps in 0..8 {
        let (mut world, mut first) = (World::of_level(PACKS_LEVEL), Workers::new());
        world.silent.insert(GROUPS[1]);
        world.commit_pack(&KEYS);
        world.finish(&mut first);
        world.now_ms = 2000;
        (0..2).for_each(|_| world.commit_pack(&KEYS));
        (0..steps).for_each(|_| _ = world.step(&mut first));
        let mut second = Workers::new();
        world.now_ms = 500;
        world.commit_pack(&KEYS);
        world.finish(&mut second);
        world.silent.clear();
        world.finish(&mut second);
        let stamps = stamps(&world);
        for partition in &stamps {
            assert_eq!(partition[0][0], 1000);
            let grows = |a: &[u64; 3], b: &[u64; 3]| a[0] <= b[0] && a[1] <= b[1] && a[2] < b[2];
            assert!(partition.is_sorted_by(grows), "after {steps} steps: {partition:?}");
        }
        let numbers: BTreeSet<u64> = stamps.concat().iter().map(|stamp| stamp[2]).collect();
        assert_eq!((stamps.concat().len(), world.waiting()), (24, 0), "after {steps} steps");
        assert_eq!(numbers, (1..=24).collect(), "after {steps} steps");
    }
}
