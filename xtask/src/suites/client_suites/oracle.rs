//! Generated values and schedules of transactions, with Debian's PostgreSQL as the oracle.
//!
//! Their seeds are fixed, so that the lists of known differences can be complete.

use super::{python_program_within, told};
use crate::suites::shell::ensure_installed;
use crate::suites::tally::Tally;
use crate::suites::{Context, Step, deep, postgres_clients};

pub(in crate::suites) const DEEP: &[Step] =
    &[("build", deep::build), ("values", values), ("schedules", schedules)];

const EXPRESSIONS: &str = "1000000";
const SCHEDULES: &str = "5000";
const FIRST_PORT: &str = "2100";
const TIMEOUT_SECONDS: &str = "3600";

fn values(context: &Context, tally: &mut Tally) {
    postgres_clients::run(context, tally, "values", || {
        install_postgres()?;
        let mut checks =
            python_program_within(context, "postgres", "with_values.py", TIMEOUT_SECONDS)?;
        checks.env("COUNT", EXPRESSIONS);
        Ok(checks)
    });
}

fn schedules(context: &Context, tally: &mut Tally) {
    let mut run = || {
        install_postgres()?;
        let mut checks = python_program_within(context, "schedules", "checks.py", TIMEOUT_SECONDS)?;
        checks.arg(context.binary()).arg(context.scratch("schedules")?);
        told(tally, "schedules", checks.args([FIRST_PORT, "1", SCHEDULES]))
    };
    if let Err(why) = run() {
        tally.fail("schedules: the suite runs to its end", &why);
    }
}

fn install_postgres() -> Result<(), String> {
    ensure_installed("/usr/lib/postgresql/15/bin/initdb", "postgresql-15")
}
