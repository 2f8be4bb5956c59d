//! The steps of the gate, which every commit must pass.
//!
//! They run the binary that `cargo test --workspace` has built. Long checks are in `deep`.

mod features;
mod test_programs;
mod tiers;

pub(super) use tiers::Tier;

use std::path::Path;
use std::process::Command;

use super::faults::failover_steps;
use super::manual::{command_reference, page_samples, readme_session};
use super::shell::{ensure_installed, output, run_to_end};
use super::tally::Tally;
use super::{
    Context, Lane, Priority, Step, etcdctl_suite, kafka_clients, linters, postgres_steps,
    redis_clients, temporal_clients,
};

pub(super) const STEPS: &[Step] = &[
    ("format", format),
    ("tidy", tidy),
    ("clippy", clippy),
    ("linters", linters::run),
    ("build", build),
    ("processes", processes),
    ("slow", |context, tally| Tier::Slow.run(context, tally, &|_| true)),
    ("lab", super::lab_steps::quick),
    ("failover", failover_steps::smoke),
    ("etcdctl", etcdctl_suite::debian),
    ("kafka", kafka_clients::python),
    ("psql", postgres_steps::psql),
    ("redis", redis_clients::python),
    ("slots", redis_clients::slots::python),
    ("temporal", temporal_clients::python),
    ("documents", super::client_suites::documents::quick),
    ("s3", super::client_suites::files::boto3),
    ("batch", super::batch_steps::examples),
    ("readme", readme),
];

pub(super) const LANES: &[Lane] = &[
    // These compute, and the steps beside them mostly wait. Clippy comes last, since it holds
    // Cargo's lock on the build that other steps ask for.
    Lane { from: "processes", steps: &["slow", "clippy"], priority: Priority::Background },
    // These have ports of their own.
    Lane { from: "etcdctl", steps: &["slots", "s3", "batch"], priority: Priority::Normal },
];

fn format(context: &Context, tally: &mut Tally) {
    let mut command = context.cargo(&["fmt", "--all", "--check"]);
    tally.check("rustfmt has nothing to change", || run_to_end(&mut command));
}

fn clippy(context: &Context, tally: &mut Tally) {
    // `--all-targets` would check each library without tests twice.
    let mut command = context.cargo(&["clippy", "--workspace", "--lib", "--bins", "--examples"]);
    command.args(["--tests", "--test", "*"]);
    command.args(["--quiet", "--", "-D", "warnings"]);
    tally.check("clippy has nothing to say", || run_to_end(&mut command));
}

fn processes(context: &Context, tally: &mut Tally) {
    tally.check("openssl is installed", || ensure_installed("openssl", "openssl"));
    Tier::Processes.run(context, tally, &|_| true);
}

fn readme(context: &Context, tally: &mut Tally) {
    command_reference::check(context, tally);
    readme_session::run(context, tally);
    page_samples::quick(context, tally);
}

fn tidy(context: &Context, tally: &mut Tally) {
    tally.check("tidy finds no violation", || crate::tidy::complain(&context.root));
}

/// The binary comes with the tests, so that it is not built twice.
fn build(context: &Context, tally: &mut Tally) {
    let features = || features::check_product(context);
    tally.check("the product needs no feature that only tests turn on", features);
    tally.check("cargo run and cargo t share the build", || features::check_shared(context));
    let mut tests = context.cargo(&["test", "--workspace", "--no-run", "--quiet"]);
    tally.check("the binary builds", || run_to_end(&mut tests));
}

/// By its own account.
pub(super) fn no_planted_bugs(binary: &Path) -> Result<(), String> {
    let said = output(Command::new(binary).arg("--version"))?;
    let expected = format!("quorate {}", env!("CARGO_PKG_VERSION"));
    let is_version = said.trim().split(" (").next() == Some(&*expected);
    if is_version && !said.contains("planted bugs") { Ok(()) } else { Err(said) }
}
