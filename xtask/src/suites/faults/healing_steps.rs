//! Failures from which a cluster has to heal by itself, while stock clients go on: full disks,
//! members that were away, removals, restored backups, and loads that leave nothing behind.
//!
//! The programs are in `xtask/clients/healing`. They start the nodes themselves, on small disks if
//! need be, which takes root and the right to mount.

use crate::suites::Context;
use crate::suites::client_suites::{python_program, python_program_within, told};
use crate::suites::shell::from_conda_forge;
use crate::suites::tally::Tally;
use std::ffi::OsStr;

/// Each node takes ten ports, below those that the system hands out.
const FIRST_PORT: &str = "5800";

/// Keys, rows and records fill the disks in turn, and are deleted.
pub(in crate::suites) fn full_disk(context: &Context, tally: &mut Tally) {
    run(context, tally, "full-disk");
}

/// A member misses more than the log of the others keeps.
pub(in crate::suites) fn absence(context: &Context, tally: &mut Tally) {
    run(context, tally, "absence");
}

/// A member misses what the log of the others keeps for it.
pub(in crate::suites) fn moment(context: &Context, tally: &mut Tally) {
    run(context, tally, "moment");
}

/// Two of five members are removed, one after the other.
pub(in crate::suites) fn removals(context: &Context, tally: &mut Tally) {
    run(context, tally, "removals");
}

/// Two of the three members that have a table are lost for good.
pub(in crate::suites) fn last_copy(context: &Context, tally: &mut Tally) {
    run(context, tally, "last-copy");
}

/// Groups of tables lose their majority amid transactions.
pub(in crate::suites) fn revive(context: &Context, tally: &mut Tally) {
    let checks =
        ["rollback", "first-group", "rebuild", "sequences", "lost-table", "two-survivors", "copy"];
    for check in checks {
        if let Err(why) = run_program(context, tally, "revive.py", check, check.as_ref()) {
            tally.fail(&format!("healing: {check} runs to its end"), &why);
        }
    }
}

/// Databases move between groups, under load and faults, and are restored and revived.
pub(in crate::suites) fn homes(context: &Context, tally: &mut Tally) {
    for check in ["sessions", "pauses", "tenants", "load", "backup", "revive", "revive-first"] {
        let name = format!("homes-{check}");
        if let Err(why) = run_program(context, tally, "homes.py", &name, check.as_ref()) {
            tally.fail(&format!("healing: {name} runs to its end"), &why);
        }
    }
}

/// Databases are split by tenant, by hand and by the balancer, under load and faults.
pub(in crate::suites) fn splits(context: &Context, tally: &mut Tally) {
    for check in ["sessions", "orders", "load", "undo", "backup"] {
        let name = format!("splits-{check}");
        if let Err(why) = run_program(context, tally, "splits.py", &name, check.as_ref()) {
            tally.fail(&format!("healing: {name} runs to its end"), &why);
        }
    }
}

/// JDBC's XA resource moves money between Quorate and PostgreSQL, while its coordinator and nodes
/// are killed.
pub(in crate::suites) fn xa_transfers(context: &Context, tally: &mut Tally) {
    let told = crate::suites::postgres_clients::jdbc_driver(context)
        .and_then(|jars| run_program(context, tally, "xa_transfers.py", "xa", jars.as_ref()));
    if let Err(why) = told {
        tally.fail("healing: xa runs to its end", &why);
    }
}

/// PostgreSQL 15, PostgreSQL 18 and Debezium follow pgbench, while nodes are killed.
pub(in crate::suites) fn subscribers(context: &Context, tally: &mut Tally) {
    let jars = crate::suites::postgres_clients::jars(context, "healing/debezium", "debezium");
    let told = jars.and_then(|jars| {
        let initdb = from_conda_forge(&context.target.join("ci"), "postgresql=18", "initdb")?;
        let both = format!("{}:{}", jars.display(), initdb.with_file_name("").display());
        // On a slow machine, three subscribers need over ten minutes for a million rows.
        let mut checks = python_program_within(context, "healing", "subscribers.py", "1800")?;
        checks.arg(both).arg(context.binary());
        told(tally, "healing", checks.arg(context.scratch("healing-subscribers")?).arg(FIRST_PORT))
    });
    if let Err(why) = told {
        tally.fail("healing: subscribers runs to its end", &why);
    }
}

/// A database grows on six nodes, and shrinks again.
pub(in crate::suites) fn spreading(context: &Context, tally: &mut Tally) {
    let told = python_program(context, "postgres", "spreading.py").and_then(|mut checks| {
        checks.arg(context.binary()).arg(context.scratch("spreading")?).arg(FIRST_PORT);
        told(tally, "spreading", &mut checks)
    });
    if let Err(why) = told {
        tally.fail("spreading runs to its end", &why);
    }
}

/// A member starts on an older copy of its directory.
pub(in crate::suites) fn set_back(context: &Context, tally: &mut Tally) {
    run(context, tally, "set-back");
}

/// A backup comes from a member that was paused, and Kafka's clients run on.
pub(in crate::suites) fn backup(context: &Context, tally: &mut Tally) {
    run(context, tally, "backup");
}

/// Many Redis structures are made and deleted.
pub(in crate::suites) fn short_lived(context: &Context, tally: &mut Tally) {
    run(context, tally, "short-lived");
}

/// What docs/operate/troubleshooting.md says to do when something goes wrong.
pub(in crate::suites) fn troubles(context: &Context, tally: &mut Tally) {
    if let Err(why) = run_program(context, tally, "troubles.py", "troubles", "all".as_ref()) {
        tally.fail("healing: the table of troubles is tried to its end", &why);
    }
}

/// Gigabytes of records, and a member that misses some of them while clients go on.
pub(in crate::suites) fn size(context: &Context, tally: &mut Tally) {
    const SECONDS: &str = "1800";
    let run =
        python_program_within(context, "healing", "size.py", SECONDS).and_then(|mut checks| {
            checks.arg("3").arg(context.binary()).arg(context.scratch("healing-size")?);
            told(tally, "healing", checks.arg(FIRST_PORT))
        });
    if let Err(why) = run {
        tally.fail("healing: size runs to its end", &why);
    }
}

/// One step of `large_tables.py`: millions of rows on three nodes with little memory.
pub(in crate::suites) fn large_tables(context: &Context, tally: &mut Tally, step: &str) {
    const SECONDS: &str = "5400";
    let run = python_program_within(context, "healing", "large_tables.py", SECONDS);
    let run = run.and_then(|mut checks| {
        let directory = context.scratch(&format!("large-tables-{step}"))?;
        checks.arg(step).arg(context.binary()).arg(&directory).arg(FIRST_PORT);
        told(tally, "large tables", &mut checks)?;
        std::fs::remove_dir_all(&directory).map_err(|error| error.to_string())
    });
    if let Err(why) = run {
        tally.fail(&format!("large tables: {step} runs to its end"), &why);
    }
}

/// Clients that ask for too much, on a node with little memory. Takes root, for a control group.
pub(in crate::suites) fn neighbours(context: &Context, tally: &mut Tally) {
    neighbour(context, tally, "checks", None);
    neighbour(context, tally, "workflow_calls", None);
}

/// A flood of each service beside small requests of the others, and bursts of large writes.
pub(in crate::suites) fn floods(context: &Context, tally: &mut Tally) {
    for limit in ["bursts", "disk", "link"] {
        neighbour(context, tally, "floods", Some(limit.to_owned()));
    }
}

/// The largest call of each of Redis' commands, on such a node.
pub(in crate::suites) fn largest_calls(context: &Context, tally: &mut Tally) {
    /// They take longer than one program may.
    const PARTS: usize = 12;
    for part in 1..=PARTS {
        neighbour(context, tally, "redis_commands", Some(format!("{part}/{PARTS}")));
    }
}

fn neighbour(context: &Context, tally: &mut Tally, program: &str, part: Option<String>) {
    let checks = python_program(context, "neighbours", &format!("{program}.py"));
    let told = checks.and_then(|mut checks| {
        let directory = context.scratch("neighbours")?;
        checks.arg(context.binary()).arg(directory).arg(FIRST_PORT);
        told(tally, "neighbours", checks.args(part))
    });
    if let Err(why) = told {
        tally.fail(&format!("neighbours: {program} runs to its end"), &why);
    }
}

fn run(context: &Context, tally: &mut Tally, check: &str) {
    if let Err(why) = run_program(context, tally, "checks.py", check, check.as_ref()) {
        tally.fail(&format!("healing: {check} runs to its end"), &why);
    }
}

fn run_program(
    context: &Context,
    tally: &mut Tally,
    program: &str,
    name: &str,
    first_word: &OsStr,
) -> Result<(), String> {
    let mut checks = python_program(context, "healing", program)?;
    let directory = context.scratch(&format!("healing-{name}"))?;
    checks.arg(first_word).arg(context.binary()).arg(&directory).arg(FIRST_PORT);
    told(tally, "healing", &mut checks)
}
