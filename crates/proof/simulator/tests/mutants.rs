//! Planted bugs: each is found by its recorded seed, by a check outside the core, whose own
//! assertions are off.
//!
//! An unrelated change can give a seed another course. The test then searches a bounded range of
//! seeds, and prints the one to record.

#[macro_use]
mod recorded;

use recorded::world_of;
use simulator::{Bug, Mutant, Options, Witnesses, run_seed};
use std::io::Write;

/// The rarest bugs show in about one of twenty seeds.
const SEARCHED_SEEDS: u64 = 80;

/// A run that merely does too little has found nothing: the check has to be the right one.
fn must_be_caught(mutant: Mutant, seed: u64, invariant: &str) {
    must_be_caught_by(Witnesses::All, mutant, seed, invariant);
}

fn must_be_caught_by(witnesses: Witnesses, mutant: Mutant, recorded: u64, invariant: &str) {
    let options = Options { witnesses, ..world_of(mutant) };
    let found = search(recorded, |seed| {
        let violation = run_seed(seed, &options).violation;
        println!("{mutant:?} with seed {seed}: {violation:?}");
        violation.is_some_and(|violation| violation.invariant == invariant)
    });
    let Some(seed) = found else {
        panic!("no seed below {SEARCHED_SEEDS} catches {mutant:?} by {invariant:?}");
    };
    if seed != recorded {
        // Unlike `eprintln!`, this shows although the test passes.
        let note =
            format!("note: record seed {seed} for {mutant:?}; {recorded} no longer catches it\n");
        std::io::stderr().write_all(note.as_bytes()).expect("standard error is open");
    }
}

/// The first seed that catches a bug. The recorded one is tried first.
fn search(recorded: u64, catches: impl Fn(u64) -> bool) -> Option<u64> {
    let others = (0..SEARCHED_SEEDS).filter(|seed| *seed != recorded);
    [recorded].into_iter().chain(others).find(|seed| catches(*seed))
}

macro_rules! caught {
    ($(fn $name:ident() = $mutant:expr, $seed:expr, $invariant:expr;)*) => {
        $(#[test]
        #[ignore = "slow"]
        fn $name() {
            must_be_caught($mutant, $seed, $invariant);
        })*

        const RECORDED: &[Mutant] = &[$($mutant),*];
    };
}

const AGREE: &str = "members agree";
const LINEARIZABLE: &str = "operations are linearizable";
const CHAIN: &str = "a changefeed has each change once, in order";
const LEASES: &str = "leases live as long as promised";
const KEPT: &str = "what is acknowledged survives a crash";
const ONCE: &str = "a numbered request takes effect once";
const RECORDS: &str = "topics keep their records";
const SERIALIZABLE: &str = "transactions are serializable";
const INDEX: &str = "an index agrees with its rows";
const SUM: &str = "transfers keep the sum";
const MOVES: &str = "a healed quorum makes progress";
const PERMISSIONS: &str = "users do what they may";
const SEEN: &str = "a statement sees what was acknowledged or seen";
const ORDERED: &str = "a snapshot has the commits before those that it shows";

recorded!(caught);

/// The quick tier's planted bug. A run ends at its first violation, and this one comes early.
#[test]
fn a_stale_read_is_caught_in_an_unoptimised_build() {
    must_be_caught(Mutant::ReadWithoutBarrier, 0, LINEARIZABLE);
}

#[test]
fn the_search_begins_with_the_recorded_seed_and_is_bounded() {
    assert_eq!(search(9, |_| true), Some(9));
    assert_eq!(search(9, |seed| seed == 5 || seed == 30), Some(5));
    assert_eq!(search(9, |seed| seed >= SEARCHED_SEEDS), None);
}

#[test]
fn every_bug_is_recorded_once() {
    for mutant in Mutant::all() {
        let count = RECORDED.iter().filter(|other| **other == mutant).count();
        assert_eq!(count, 1, "{mutant:?}");
    }
}

/// Real processes cannot be observed from inside: what clients were told must suffice.
#[test]
#[ignore = "slow"]
fn a_write_that_every_member_lost_is_missed_by_clients_alone() {
    let lost = "what was acknowledged is on every member";
    must_be_caught_by(Witnesses::Clients, Mutant::NoSync, 6, lost);
}

/// Keys by themselves may look right where the revisions that came with them do not.
#[test]
#[ignore = "slow"]
fn a_stale_read_may_show_in_revisions_alone() {
    must_be_caught(Mutant::Core(Bug::ReadBeforeOwnTerm), 5, "revisions order operations");
}
