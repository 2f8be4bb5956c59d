//! Runs `examples/shop` as its README says: on a new cluster, under faults, and without its outbox.

use std::path::PathBuf;
use std::process::Command;

use super::Context;
use super::client_suites::{bounded, python_environment, shared_modules, told};
use super::shell::{Said, listen};
use super::tally::Tally;

/// Away from a cluster that a developer keeps, and below the ports of outgoing connections.
const OFFSET: &str = "3600";
const FIRST_PORT: &str = "5600";

const FOLDER: &str = "examples/shop";

const SEEDS: [&str; 5] = ["1", "2", "3", "4", "5"];

/// The last line of a run under faults that passed.
const WHOLE: &str = "0 lost, 0 doubled";

pub(super) fn demonstration(context: &Context, tally: &mut Tally) {
    let data = empty_place(context, "data");
    for name in ["shop: twenty orders pass the audit", "shop: so do twenty more after a restart"] {
        tally.check(name, || {
            let mut command = shop(context, &["--once", "--port", "0"])?;
            let said = heard(command.arg("--data-dir").arg(data.clone()?))?;
            let passed = said.success && said.stdout.contains("sagas    20 owed, 0 lost");
            if passed { Ok(()) } else { Err(said.stderr) }
        });
    }
}

pub(super) fn faults(context: &Context, tally: &mut Tally) {
    for seed in SEEDS {
        tally.check(&format!("shop: seed {seed} loses and doubles nothing"), || {
            let said = stays_whole(context, &format!("seed-{seed}"), &["--seed", seed])?;
            match ["open at", "fenced off"].iter().find(|part| !said.contains(**part)) {
                Some(part) => Err(format!("the faults missed a pattern: no line says {part:?}")),
                None => Ok(()),
            }
        });
    }
}

pub(super) fn two_writes(context: &Context, tally: &mut Tally) {
    tally.check("shop: two writes in place of the outbox fail the audit", || {
        // One fault may miss the moment between the two writes, so there are several.
        let options = ["--two-writes", "--faults", "partition", "--for", "50s"];
        let said = chaos(context, "two-writes", &options)?;
        let names_loss = ["WRONG events", "WRONG sagas"].iter().any(|it| said.stdout.contains(it));
        match !said.success && names_loss {
            true => Ok(()),
            false => Err(format!("no event and no saga is missed: {}", said.stderr)),
        }
    });
}

pub(super) fn region(context: &Context, tally: &mut Tally) {
    tally.check("shop: a lost region costs no order", || {
        let options = ["--regions", "3", "--faults", "region-loss", "--for", "20s"];
        stays_whole(context, "region", &options).map(drop)
    });
}

pub(super) fn lost_coordinator(context: &Context, tally: &mut Tally) {
    run_checks(context, tally, "checks.py", "shop-coordinator");
}

/// The cluster grows to six nodes and shrinks again, while non-voting copies pause and fill up.
pub(super) fn growth(context: &Context, tally: &mut Tally) {
    run_checks(context, tally, "growth.py", "shop-growth");
}

fn run_checks(context: &Context, tally: &mut Tally, program: &str, scratch: &str) {
    let result = python(context).and_then(|python| {
        let modules = std::env::join_paths([shared_modules(context), context.root.join(FOLDER)]);
        let mut checks = bounded(&python);
        checks.env("PYTHONPATH", modules.map_err(|error| error.to_string())?).arg("-B");
        checks.arg(context.root.join("xtask/clients/shop").join(program));
        checks.arg(context.binary()).arg(context.scratch(scratch)?).arg(FIRST_PORT);
        told(tally, "shop", &mut checks)
    });
    if let Err(why) = result {
        tally.fail(&format!("shop: {program} runs to its end"), &why);
    }
}

/// Returns what the run has printed.
fn stays_whole(context: &Context, name: &str, options: &[&str]) -> Result<String, String> {
    let said = chaos(context, name, options)?;
    match said.stdout.lines().last() {
        Some(WHOLE) if said.success => Ok(said.stdout),
        last => Err(format!("the last line is {:?}: {}", last.unwrap_or_default(), said.stderr)),
    }
}

fn chaos(context: &Context, name: &str, options: &[&str]) -> Result<Said, String> {
    let mut command = shop(context, &["chaos"])?;
    heard(command.args(options).arg("--report").arg(empty_place(context, name)?))
}

fn heard(command: &mut Command) -> Result<Said, String> {
    listen(command, "").inspect(|said| print!("{}", said.stdout))
}

fn python(context: &Context) -> Result<PathBuf, String> {
    python_environment(context, "shop", &context.root.join(FOLDER).join("requirements.txt"))
}

fn shop(context: &Context, first: &[&str]) -> Result<Command, String> {
    let python = python(context)?;
    let mut command = bounded(&python);
    command.arg(context.root.join(FOLDER).join("run.py")).args(first).args(["--offset", OFFSET]);
    command.arg("--python").arg(python).arg("--quorate").arg(context.binary());
    Ok(command)
}

fn empty_place(context: &Context, name: &str) -> Result<PathBuf, String> {
    let place = context.target.join("ci/shop-runs").join(name);
    if place.exists() {
        std::fs::remove_dir_all(&place).map_err(|error| format!("{}: {error}", place.display()))?;
    }
    Ok(place)
}
