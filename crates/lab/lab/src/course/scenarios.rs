//! The directed scenarios of the stages without Raft, and what all scenarios share.
//!
//! They name no message or timer of the learner's, so they fit any correct program.

use std::collections::BTreeSet;
use std::time::Duration;

use protocol::{ErrorCode, NodeId, Reply, Report};
use runner::{Director, Violation};

pub(super) type Finding = Result<(), Violation>;

pub(super) const SECOND: Duration = Duration::from_secs(1);
/// Long enough for any correct program to take its next step.
pub(super) const LONG: Duration = Duration::from_secs(10);
pub(super) const THREE: &str = "n1 n2 n3";

const JOB: &str = r#"count "ant bee" "bee cat" "cat cat" "dog ant" "eel" "ant""#;
const REJECTED: Reply = Reply::Error(ErrorCode::PRECONDITION_FAILED);

pub(super) fn require(holds: bool, promise: &'static str, sentence: impl Into<String>) -> Finding {
    let violation = || Violation { promise, sentence: sentence.into(), witnesses: Vec::new() };
    if holds { Ok(()) } else { Err(violation()) }
}

/// Asks these servers as `c1`, and requires this reply.
pub(super) fn expect(
    director: &mut Director,
    operation: &str,
    servers: &str,
    expected: &Reply,
) -> Finding {
    let reply = director.ask("c1", operation, servers)?;
    let sentence = format!("\"{operation}\" at {servers} gave {reply}, and not {expected}");
    require(reply == *expected, "result", sentence)
}

pub(super) fn done(director: &mut Director, operation: &str, servers: &str) -> Finding {
    expect(director, operation, servers, &Reply::Done)
}

pub(super) fn number(value: i64) -> Reply {
    Reply::Value(Some(value.into()))
}

/// The nodes that have reported this fact.
fn reporters(director: &Director, fact: &str) -> BTreeSet<NodeId> {
    let reports = director.reports().iter();
    let facts = reports.filter(|it| matches!(it.report, Report::Fact { name, .. } if name == fact));
    facts.map(|fact| fact.node).collect()
}

/// The nodes run without each other for a while, and what they send is lost.
fn stay_apart(director: &mut Director, sides: &[&str]) {
    sides.iter().for_each(|side| director.run_for(*side, 3 * SECOND));
    director.lose_messages();
}

pub(super) fn broadcast_across_a_partition(director: &mut Director) -> Finding {
    done(director, "broadcast 1", "n2")?;
    done(director, "broadcast 2", "n5")?;
    stay_apart(director, &["n1 n2", "n3 n4 n5"]);
    Ok(())
}

pub(super) fn count_on_both_sides(director: &mut Director) -> Finding {
    done(director, "increment 5", "n1")?;
    director.run_for(THREE, SECOND);
    done(director, "increment -2", "n1")?;
    done(director, "increment 4", "n2")?;
    expect(director, "read", "n1", &number(3))?;
    stay_apart(director, &["n1", "n2 n3"]);
    Ok(())
}

/// After a calm second, each node must have these elements.
fn all_have(director: &mut Director, elements: &[i64]) -> Finding {
    director.run_for(THREE, SECOND);
    let elements = Reply::Values(elements.iter().map(|element| (*element).into()).collect());
    THREE.split(' ').try_for_each(|server| expect(director, "read", server, &elements))
}

pub(super) fn remove_and_add_again(director: &mut Director) -> Finding {
    done(director, "add 1", "n1")?;
    all_have(director, &[1])?;
    done(director, "remove 1", "n2")?;
    all_have(director, &[])?;
    done(director, "add 1", "n3")?;
    all_have(director, &[1])
}

pub(super) fn add_wins(director: &mut Director) -> Finding {
    done(director, "add 1", "n1")?;
    all_have(director, &[1])?;
    done(director, "add 1", "n2")?;
    done(director, "remove 1", "n3")?;
    stay_apart(director, &["n2", "n3"]);
    all_have(director, &[1])
}

pub(super) fn workers_share_a_job(director: &mut Director) -> Finding {
    director.ask("c1", JOB, "n1 n2 n3 n4")?;
    for fact in ["mapped", "reduced"] {
        let nodes = reporters(director, fact);
        let is_shared = nodes.len() >= 2 && !nodes.contains(&NodeId::server(1));
        let names: String = nodes.iter().map(|node| format!(" {node}")).collect();
        let names = if names.is_empty() { " no node" } else { &names };
        let sentence =
            format!("at least two workers, and not n1, must report `{fact}`;{names} did");
        require(is_shared, "distribution", sentence)?;
    }
    Ok(())
}

pub(super) fn a_worker_is_dead(director: &mut Director) -> Finding {
    director.take("kill n2");
    director.ask("c1", JOB, "n1 n3 n4").map(drop)
}

pub(super) fn map_output_is_lost(director: &mut Director) -> Finding {
    director.take(&format!("call c1 n1 {JOB}"));
    director.run_until("n1 n2 n3 n4", LONG, |director| !reporters(director, "mapped").is_empty());
    let first = reporters(director, "mapped").first().copied().unwrap_or(NodeId::server(2));
    // The coordinator hears that the task is done, and no other worker gets its output.
    director.take(&format!("settle n1 {first}; kill {first}"));
    director.await_reply("c1", "n1 n2 n3 n4").map(drop)
}

pub(super) fn commit_and_abort(director: &mut Director) -> Finding {
    done(director, "transfer y z 8", THREE)?;
    director.run_for(THREE, SECOND);
    for fact in ["prepared", "committed"] {
        let has_both =
            [2, 3].iter().all(|it| reporters(director, fact).contains(&NodeId::server(*it)));
        require(has_both, "reports", format!("n2 and n3 must both report `{fact}`"))?;
    }
    expect(director, "transfer y z 3", THREE, &REJECTED)?;
    director.run_for(THREE, SECOND);
    expect(director, "read z", "n3", &number(8))
}

/// n1 coordinates a transfer between the two others. It runs until one of them has committed.
fn commit_at_one(director: &mut Director) {
    director.take("call c1 n1 transfer y z 1");
    let has_committed = |it: &Director| reporters(it, "committed").iter().any(|it| it.number() > 1);
    director.run_until(THREE, LONG, has_committed);
    director.lose_messages();
}

pub(super) fn the_coordinator_is_silent(director: &mut Director) -> Finding {
    commit_at_one(director);
    stay_apart(director, &["n2", "n3"]);
    director.take("power-loss n3; restart n3");
    stay_apart(director, &["n3"]);
    Ok(())
}

pub(super) fn the_coordinator_crashes(director: &mut Director) -> Finding {
    commit_at_one(director);
    director.take("power-loss n1; restart n1");
    director.run_for(THREE, 3 * SECOND);
    // This time the coordinator has decided nothing.
    director.take("call c1 n1 transfer z y 2");
    director.run_until(THREE, LONG, |director| {
        let is_vote =
            |it: &&runner::Reported| matches!(it.report, Report::Fact { name: "prepared", .. });
        director.reports().iter().filter(is_vote).count() > 2
    });
    director.take("power-loss n1; restart n1");
    director.lose_messages();
    Ok(())
}

pub(super) fn a_saga_is_compensated(director: &mut Director) -> Finding {
    done(director, "transfer x y 8", THREE)?;
    expect(director, "transfer x y 3", THREE, &REJECTED)?;
    expect(director, "read x", "n1", &number(-8))
}

pub(super) fn the_outbox_survives(director: &mut Director) -> Finding {
    director.take("call c2 n1 transfer x y 3");
    stay_apart(director, &["n1"]);
    // A saga holds no lock, so its first step shows while the second one waits.
    expect(director, "read x", "n1", &number(-3))?;
    director.take("power-loss n1; restart n1");
    director.run_for(THREE, 3 * SECOND);
    expect(director, "read y", "n2", &number(3))
}
