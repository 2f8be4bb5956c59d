//! ZAB with local reads is sequentially consistent, and not linearizable.
//!
//! Clients soon find the leader, so few random runs have a stale read. The recorded run of the case
//! `local-reads` has one.

use std::path::Path;

use runner::promises::Judge;
use runner::{Detail, Outcome, Plan, Subject, Verdict};

use super::Claim;
use crate::failure::Failure;
use crate::protocols::{Loaded, Protocols};

const RUNS: u64 = 50;

pub(super) fn reproduce(protocols: &Protocols) -> Result<Vec<Claim>, Failure> {
    let checked = verdicts(protocols, "local")?;
    let held = checked.iter().filter(|verdict| matches!(verdict, Verdict::Held(_))).count();
    let unchecked = verdicts(protocols, "local-unchecked")?;
    let broken: Vec<_> = unchecked.iter().filter_map(Verdict::violation).collect();
    let shortest = broken.iter().map(|it| &it.sentence).min_by_key(|sentence| sentence.len());
    let example = shortest.map_or(String::new(), |sentence| format!(". {sentence}"));
    Ok(vec![
        stale_read(protocols)?,
        Claim {
            expected: "local reads stay sequentially consistent under faults".into(),
            here: format!("held in {held} of {RUNS} runs"),
            holds: held == checked.len(),
        },
        Claim {
            expected: "they do not if a server answers a client that has seen a later state".into(),
            here: format!("broken in {} of {RUNS} runs{example}", broken.len()),
            holds: !broken.is_empty(),
        },
    ])
}

fn stale_read(protocols: &Protocols) -> Result<Claim, Failure> {
    let case = protocols.find("zab")?.about.case("local-reads");
    let recorded = case.map_or("", |case| case.recorded);
    let Loaded { subject, script } = protocols.parse(recorded, Path::new("local-reads.run"))?;
    let outcome = runner::replay(&subject, &script, Detail::Verdict)?;
    let (linearizable, sequential) = (outcome.verdict.clone(), judge(outcome)?);
    Ok(Claim {
        expected: "a stale read at a follower, as in ZooKeeper, is sequentially consistent but \
                   not linearizable"
            .into(),
        here: format!("{sequential}; {linearizable}"),
        holds: matches!(sequential, Verdict::Held(_)) && linearizable.breaks("linearizability"),
    })
}

fn verdicts(protocols: &Protocols, reads: &str) -> Result<Vec<Verdict>, Failure> {
    let subject = Subject::from(protocols.find("zab")?);
    let mut plan = Plan::new(subject.about);
    plan.set("reads", reads)?;
    let verdict = |seed| judge(runner::attack(&subject, &plan.with_seed(seed), Detail::Verdict)?);
    (0..RUNS).map(verdict).collect()
}

fn judge(outcome: Outcome) -> Result<Verdict, Failure> {
    Ok(Judge::of_history(&["sequential-consistency"], outcome.history)?.verdict())
}
