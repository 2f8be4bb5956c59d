//! Applications that others have written for PostgreSQL, unmodified, on a cluster whose nodes are
//! killed meanwhile.
//!
//! The programs are in `xtask/clients/applications`. Their packages come from npm, PyPI, Maven,
//! Go's module proxy and Debian.

use std::process::Command;

use super::Context;
use super::client_suites::one_address::path_with_newer_node;
use super::client_suites::oracle::install_postgres;
use super::client_suites::{python_program_within, told};
use super::shell::{ensure_installed, output, packages};
use super::tally::Tally;

/// Each node takes ten ports, below those that the system hands out.
const FIRST_PORT: &str = "5860";

/// For all applications with their downloads and builds. Each has a shorter limit of its own.
const TIMEOUT_SECONDS: &str = "1800";

/// Job queues, object mappers, migrations, a pooler and monitoring.
pub(super) fn applications(context: &Context, tally: &mut Tally) {
    if let Err(why) = run(context, tally) {
        tally.fail("applications: the suite runs to its end", &why);
    }
}

fn run(context: &Context, tally: &mut Tally) -> Result<(), String> {
    ensure_installed("npm", "npm")?;
    ensure_installed("mvn", "maven")?;
    ensure_installed("go", "golang")?;
    install_postgres()?;
    // What PgBouncer is linked with. Its own package would start a service.
    packages(&["install", "--no-install-recommends", "libevent-dev", "libc-ares-dev"])?;
    install_rails()?;
    let mut checks = python_program_within(context, "applications", "checks.py", TIMEOUT_SECONDS)?;
    let directory = context.scratch("applications")?;
    checks.arg(context.binary()).arg(directory).arg(FIRST_PORT);
    checks.env("PATH", path_with_newer_node(context)?);
    told(tally, "applications", &mut checks)
}

/// Ruby with all that Debian's Redmine needs, and the driver.
fn install_rails() -> Result<(), String> {
    // Not the package `rails`, which conflicts with any Node.js but Debian's.
    ensure_installed("rails", "ruby-rails")?;
    let needed = output(Command::new("apt-cache").args(["depends", "redmine"]))?;
    let needed = needed.lines().filter_map(|line| line.trim().strip_prefix("Depends: "));
    let needed = needed.filter(|package| package.starts_with("ruby-"));
    let order = ["install", "--no-install-recommends", "ruby-pg"];
    packages(&order.into_iter().chain(needed).collect::<Vec<_>>()).map(drop)
}
