//! The database tests of Django, SQLAlchemy and asyncpg, from their source packages, and a suite
//! that uses Debian's pgTAP.
//!
//! The step `stock` runs them on Debian's PostgreSQL, to confirm which of them fail there too.

use std::path::Path;
use std::process::Command;

use super::oracle::install_postgres;
use super::{python_program_within, told};
use crate::suites::shell::packages;
use crate::suites::tally::Tally;
use crate::suites::{Context, Step, deep, postgres_clients};

pub(in crate::suites) const DEEP: &[Step] = &[
    ("build", deep::build),
    ("django", django),
    ("sqlalchemy", sqlalchemy),
    ("asyncpg", asyncpg),
    ("pgtap", pgtap),
    ("stock", stock),
];

const TIMEOUT_SECONDS: &str = "1800";
const PGTAP_SCRIPT: &str = "/usr/share/postgresql/15/extension/pgtap.sql";

fn django(context: &Context, tally: &mut Tally) {
    run(context, tally, "django");
}

fn sqlalchemy(context: &Context, tally: &mut Tally) {
    run(context, tally, "sqlalchemy");
}

fn asyncpg(context: &Context, tally: &mut Tally) {
    run(context, tally, "asyncpg");
}

fn pgtap(context: &Context, tally: &mut Tally) {
    run(context, tally, "pgtap");
}

fn run(context: &Context, tally: &mut Tally, framework: &str) {
    postgres_clients::run(context, tally, framework, || checks(context, framework));
}

fn stock(context: &Context, tally: &mut Tally) {
    for framework in ["django", "sqlalchemy", "asyncpg", "pgtap"] {
        let name = format!("{framework} on PostgreSQL");
        let checks = install_postgres().and_then(|()| checks(context, framework));
        if let Err(why) = checks.and_then(|mut checks| told(tally, &name, checks.arg("stock"))) {
            tally.fail(&format!("{name}: the suite runs to its end"), &why);
        }
    }
}

fn checks(context: &Context, framework: &str) -> Result<Command, String> {
    if framework == "pgtap" && !Path::new(PGTAP_SCRIPT).exists() {
        install_postgres()?;
        packages(&["install", "--no-install-recommends", "postgresql-15-pgtap"])?;
    }
    let mut checks = python_program_within(context, "frameworks", "checks.py", TIMEOUT_SECONDS)?;
    checks.arg(framework).arg(context.target.join("ci").join("frameworks"));
    Ok(checks)
}
