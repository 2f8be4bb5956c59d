//! `quorate import` from real servers: PostgreSQL from Debian and conda-forge, Redis and Valkey
//! from conda-forge. Also the guide to migrating from Kafka.
//!
//! The programs are in `xtask/clients/import`. They start all servers themselves, on loopback. Each
//! step has its own 100 ports and its own directory.

use std::path::PathBuf;
use std::process::Command;

use super::{python_program_within, told};
use crate::suites::java_programs::class_path_of;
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
    ("postgres-18", newest_postgres),
    ("kafka", |context, tally| run(context, tally, "kafka_mirror", "2900")),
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
    tell(tally, name, program(context, name), first_port);
}

fn newest_postgres(context: &Context, tally: &mut Tally) {
    let checks = program(context, "postgres_traps").and_then(|mut checks| {
        let initdb = from_conda_forge(&context.target.join("ci"), "postgresql=18", "initdb")?;
        checks.env("IMPORT_POSTGRES", initdb.with_file_name(""));
        Ok(checks)
    });
    tell(tally, "postgres_traps with PostgreSQL 18", checks, "2800");
}

fn tell(tally: &mut Tally, name: &str, checks: Result<Command, String>, first_port: &str) {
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
    } else if name.starts_with("kafka") {
        let list = context.root.join("xtask/clients/import/mirror.xml");
        program.env("MIRROR_CLASSPATH", class_path_of(context, "kafka-mirror", &list, &[])?);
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
