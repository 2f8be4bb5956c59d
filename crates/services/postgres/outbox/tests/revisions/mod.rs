//! The keys of a transaction get one revision, wherever rounds and parts of the feed end.

use crate::Random;
use crate::world::{Workers, World};
use bytes::Bytes;
use mutants::{ShrunkThresholds, Threshold};
use outbox::limits::ROUND_EFFECTS;

fn key(transaction: usize, number: usize) -> Bytes {
    format!("{transaction}.{number}").into()
}

/// The revisions of each transaction's keys, without repetitions.
fn revisions(world: &World, counts: &[usize]) -> Vec<Vec<i64>> {
    let of_one = |(transaction, count): (usize, &usize)| {
        let mut all = Vec::from_iter((0..*count).map(|at| world.revision(key(transaction, at))));
        all.dedup();
        all
    };
    counts.iter().enumerate().map(of_one).collect()
}

#[test]
fn only_a_transaction_that_is_larger_than_a_round_is_split() {
    let (mut world, counts) = (World::new(), [ROUND_EFFECTS - 1, 2, ROUND_EFFECTS + 1]);
    for (transaction, count) in counts.into_iter().enumerate() {
        world.commit_puts((0..count).map(|at| (key(transaction, at), Bytes::new())));
    }
    world.finish(&mut Workers::new());
    assert_eq!(revisions(&world, &counts), [vec![2], vec![3], vec![4, 5]]);
}

#[test]
fn transactions_of_mixed_sizes_keep_their_keys_together() {
    for seed in 0..40 {
        let mut random = Random(seed);
        // A round holds any one transaction, and a part of the feed may not.
        let thresholds = [
            (Threshold::RoundEffects, 4 + random.below(8) as usize),
            (Threshold::RoundBytes, 500 + random.below(500) as usize),
            (Threshold::FeedBytes, 1 + random.below(2000) as usize),
        ];
        let _shrunk = ShrunkThresholds::new(&thresholds.into());
        let (mut world, mut workers) = (World::new(), Workers::new());
        let counts = Vec::from_iter((0..30).map(|_| 1 + random.below(4) as usize));
        for (transaction, count) in counts.iter().enumerate() {
            let put = |at| (key(transaction, at), vec![0; random.below(100) as usize].into());
            world.commit_puts((0..*count).map(put));
            match random.below(6) {
                0 => workers = Workers::new(),
                1 | 2 => _ = world.step(&mut workers),
                _ => {}
            }
        }
        world.finish(&mut workers);
        let expected = Vec::from_iter((2..32).map(|revision| vec![revision]));
        assert_eq!(revisions(&world, &counts), expected, "seed {seed}");
    }
}
