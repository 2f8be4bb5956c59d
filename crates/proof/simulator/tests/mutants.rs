//! Planted bugs: each is found by its recorded seed, by a check outside the core, whose own
//! assertions are off.

#[macro_use]
mod recorded;

use recorded::world_of;
use simulator::{Bug, Mutant, Options, Witnesses, run_seed};

/// A run that merely does too little has found nothing: the check has to be the right one.
fn must_be_caught(mutant: Mutant, seed: u64, invariant: &str) {
    must_be_caught_by(Witnesses::All, mutant, seed, invariant);
}

fn must_be_caught_by(witnesses: Witnesses, mutant: Mutant, seed: u64, invariant: &str) {
    match run_seed(seed, &Options { witnesses, ..world_of(mutant) }).violation {
        Some(violation) if violation.invariant == invariant => {
            println!("{mutant:?} caught by seed {seed}: {violation}");
        }
        other => panic!("{mutant:?} was to be caught by {invariant:?} with seed {seed}: {other:?}"),
    }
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

recorded!(caught);

/// The quick tier's planted bug. A run ends at its first violation, and this one comes early.
#[test]
fn a_stale_read_is_caught_in_an_unoptimised_build() {
    must_be_caught(Mutant::ReadWithoutBarrier, 0, LINEARIZABLE);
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
