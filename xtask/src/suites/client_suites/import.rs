//! `quorate import` from real servers: PostgreSQL from Debian, Redis and Valkey from conda-forge.
//!
//! The programs are in `xtask/clients/import`. They start all servers themselves, on loopback. Each
//! step has its own 100 ports and its own directory.

use std::path::PathBuf;
use std::process::Command;

use super::{python_program_within, told};
use crate::suites::shell::{ensure_installed, from_conda_forge, run_to_end};
use crate::suites::tally::Tally;
use crate::suites::{Context, Step, deep};

pub(in crate::suites) const DEEP: &[Step] = &[
    ("parser", parser),
    ("build", deep::build),
    ("redis", |context, tally| run(context, tally, "redis_sources", "2100")),
    ("redis-size", |context, tally| run(context, tally, "redis_size", "2200")),
    ("postgres", |context, tally| run(context, tally, "postgres_traps", "2300")),
    ("pgbench", |context, tally| run(context, tally, "postgres_load", "2400")),
];

const TIMEOUT_SECONDS: &str = "2400";
/// Seeds of each property of the RDB parser. Each seed of the fuzzer makes eight damaged files.
const PARSER_SEEDS: f64 = 200_000.0;
/// The variable in which the programs find each server, and its package.
const SERVERS: [(&str, &str); 3] = [
    ("IMPORT_REDIS", "redis-server=8.8"),
    ("IMPORT_OLD_REDIS", "redis-server=6.2"),
    ("IMPORT_VALKEY", "valkey-server=9.1"),
];

fn parser(context: &Context, tally: &mut Tally) {
    let share = std::env::var("IMPORT_SHARE").ok().and_then(|share| share.parse().ok());
    let seeds = format!("{:.0}", (PARSER_SEEDS * share.unwrap_or(1.0)).max(256.0));
    tally.check(&format!("the RDB parser holds for {seeds} seeds"), || {
        let mut tests = context.cargo(&["test", "--quiet", "--release", "--package", "rdb"]);
        run_to_end(tests.args(["--", "--include-ignored"]).env("PROPTEST_CASES", &seeds))
    });
}

fn run(context: &Context, tally: &mut Tally, name: &str, first_port: &str) {
    let checks = program(context, name);
    if let Err(why) = checks.and_then(|mut checks| told(tally, "import", checks.arg(first_port))) {
        tally.fail(&format!("import: {name} runs to its end"), &why);
    }
}

fn program(context: &Context, name: &str) -> Result<Command, String> {
    let file = format!("{name}.py");
    let mut program = python_program_within(context, "import", &file, TIMEOUT_SECONDS)?;
    ensure_installed("openssl", "openssl")?;
    if name.starts_with("postgres") {
        ensure_installed("/usr/lib/postgresql/15/bin/initdb", "postgresql-15")?;
    } else {
        for (variable, package) in SERVERS {
            program.env(variable, server(context, package)?);
        }
    }
    program.arg(context.binary()).arg(context.scratch(&format!("import-{name}"))?);
    Ok(program)
}

/// Valkey's package has its server under Redis' name too.
fn server(context: &Context, package: &str) -> Result<PathBuf, String> {
    from_conda_forge(&context.target.join("ci"), package, "redis-server")
}
