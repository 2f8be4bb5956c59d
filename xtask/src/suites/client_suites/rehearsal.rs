//! One cluster's life, with all services, TLS, users, and more data than memory.
//!
//! The program is `xtask/clients/rehearsal/main.py`. Its directory outlives a failure, and the
//! next run continues with the stage that has failed.

use std::process::Command;

use super::{python_program_within, upgrade};
use crate::suites::shell::{ensure_installed, run_to_end};
use crate::suites::tally::Tally;
use crate::suites::{Context, Step, deep};

pub(in crate::suites) const DEEP: &[Step] = &[("build", deep::build), ("stages", stages)];

/// Twice what it takes.
const TIMEOUT_SECONDS: &str = "14400";
/// The folders whose modules the program imports.
const MODULES: [&str; 3] = ["xtask/clients/shared", "examples/shop", "xtask/clients/postgres"];

fn stages(context: &Context, tally: &mut Tally) {
    tally.check("all stages of the rehearsal pass", || run_to_end(&mut program(context)?));
}

fn program(context: &Context) -> Result<Command, String> {
    ensure_installed("/usr/lib/postgresql/15/bin/initdb", "postgresql-15")?;
    ensure_installed("/usr/sbin/haproxy", "haproxy")?;
    ensure_installed("ip", "iproute2")?;
    ensure_installed("openssl", "openssl")?;
    let python = python_program_within(context, "rehearsal", "main.py", TIMEOUT_SECONDS)?;
    let modules = std::env::join_paths(MODULES.map(|folder| context.root.join(folder)));
    // All ports are free in these namespaces, and all processes end with them.
    let mut program = Command::new("unshare");
    program.args(["--net", "--pid", "--mount-proc", "--kill-child"]);
    program.arg(python.get_program()).args(python.get_args());
    program.env("PYTHONPATH", modules.map_err(|error| error.to_string())?);
    program.arg(upgrade::released(context, upgrade::LAST_RELEASE)?).arg(context.binary());
    program.arg(context.target.join("ci/rehearsal"));
    Ok(program)
}
