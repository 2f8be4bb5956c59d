//! Redis Cluster's slots on real nodes: stock clients, moves under kills, backups, and the figures
//! of the recipes.
//!
//! The program is `xtask/clients/slots/checks.py`. It starts the nodes itself. `SLOTS_SCALE=N`
//! divides its sizes.

use crate::suites::client_suites::{python_program, told};
use crate::suites::faults::chaos_steps;
use crate::suites::shell::ensure_installed;
use crate::suites::tally::Tally;
use crate::suites::{Context, Step, deep};

/// Each node takes ten ports, below those that the system hands out.
const FIRST_PORT: &str = "4700";

/// The deep suite.
pub(in crate::suites) const STEPS: &[Step] = &[
    ("build", deep::build),
    ("clients", clients),
    ("pipelines", |context, tally| run(context, tally, "pipelines")),
    ("growth", |context, tally| run(context, tally, "growth")),
    ("handover", |context, tally| run(context, tally, "handover")),
    ("large", |context, tally| run(context, tally, "large")),
    ("million", |context, tally| run(context, tally, "million")),
    ("spread", |context, tally| run(context, tally, "spread")),
    ("backups", |context, tally| run(context, tally, "backups")),
    ("survivor", |context, tally| run(context, tally, "survivor")),
    ("revival", |context, tally| run(context, tally, "revival")),
    ("chaos", chaos_steps::slots),
    ("recipes", |context, tally| run(context, tally, "recipes")),
];

/// `redis-py`, while a range moves.
pub(in crate::suites) fn python(context: &Context, tally: &mut Tally) {
    run(context, tally, "short");
}

fn clients(context: &Context, tally: &mut Tally) {
    let checks = [
        ("tools", "redis-cli", "redis-tools"),
        ("javascript", "npm", "npm"),
        ("go", "go", "golang"),
        ("java", "mvn", "maven"),
    ];
    for (check, program, package) in checks {
        match ensure_installed(program, package) {
            Ok(()) => run(context, tally, check),
            Err(why) => tally.fail(&format!("slots: {program} is installed"), &why),
        }
    }
}

fn run(context: &Context, tally: &mut Tally, check: &str) {
    let result = python_program(context, "slots", "checks.py").and_then(|mut checks| {
        checks.arg(check).arg(context.binary()).arg(context.scratch("slots-data")?).arg(FIRST_PORT);
        told(tally, "slots", &mut checks)
    });
    if let Err(why) = result {
        tally.fail(&format!("slots: {check} runs to its end"), &why);
    }
}
