//! Available databases on real nodes, under the load of stock Redis clients: kills, pauses, long
//! absence, backups.
//!
//! The program is `xtask/clients/available/checks.py`. It starts the nodes itself; long absence
//! needs small disks, which takes root and the right to mount.

use super::Context;
use super::client_suites::{python_program, told};
use super::tally::Tally;

/// Each node takes ten ports, below those that the system hands out.
const FIRST_PORT: &str = "5900";

/// A node restarts during 30,000 increments.
pub(super) fn restart(context: &Context, tally: &mut Tally) {
    run(context, tally, "restart");
}

/// Nodes are killed and paused, one by one and together.
pub(super) fn kills(context: &Context, tally: &mut Tally) {
    run(context, tally, "kills");
}

/// A node misses more than the others keep for it.
pub(super) fn absence(context: &Context, tally: &mut Tally) {
    run(context, tally, "absence");
}

/// Clients keep copies of keys.
pub(super) fn notifications(context: &Context, tally: &mut Tally) {
    run(context, tally, "news");
}

/// Users need rights for these databases.
pub(super) fn rights(context: &Context, tally: &mut Tally) {
    run(context, tally, "rights");
}

/// A cluster is restored, and counts on.
pub(super) fn backup(context: &Context, tally: &mut Tally) {
    run(context, tally, "backup");
}

/// Two of three nodes are lost for good, and new ones join.
pub(super) fn survivor(context: &Context, tally: &mut Tally) {
    run(context, tally, "survivor");
}

/// What goes with a lost region, and how long the others wait.
pub(super) fn region(context: &Context, tally: &mut Tally) {
    run(context, tally, "region");
}

/// How much a limiter grants in each part of a cut network.
pub(super) fn limiter(context: &Context, tally: &mut Tally) {
    run(context, tally, "limiter");
}

fn run(context: &Context, tally: &mut Tally, check: &str) {
    let result = python_program(context, "available", "checks.py").and_then(|mut checks| {
        let directory = context.scratch(&format!("available-{check}"))?;
        checks.arg(check).arg(context.binary()).arg(directory).arg(FIRST_PORT);
        told(tally, "available", &mut checks)
    });
    if let Err(why) = result {
        tally.fail(&format!("available: {check} runs to its end"), &why);
    }
}
