//! The steps of the gate, which every commit must pass.
//!
//! They run the binary that `cargo test --workspace` has built. Long checks are in `deep`.

mod product_features;

use std::path::Path;
use std::process::Command;

use super::shell::{output, run_to_end};
use super::tally::Tally;
use super::{
    Context, SecondLane, Step, etcdctl_suite, failover_steps, kafka_clients, linters, page_samples,
    postgres_steps, readme_session, redis_clients, simulation_steps, temporal_clients,
};

pub(super) const STEPS: &[Step] = &[
    ("format", format),
    ("tidy", tidy),
    ("clippy", clippy),
    ("linters", linters::run),
    ("build", build),
    ("simulation", simulation_steps::fresh_seeds),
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

/// These run beside the other steps with stock clients. They have ports of their own, and check
/// no times.
pub(super) const SECOND_LANE: SecondLane =
    SecondLane { from: "etcdctl", steps: &["slots", "s3", "batch"] };

fn format(context: &Context, tally: &mut Tally) {
    let mut command = context.cargo(&["fmt", "--all", "--check"]);
    tally.check("rustfmt has nothing to change", || run_to_end(&mut command));
}

fn clippy(context: &Context, tally: &mut Tally) {
    let mut command = context.cargo(&["clippy", "--workspace", "--all-targets"]);
    command.args(["--quiet", "--", "-D", "warnings"]);
    tally.check("clippy has nothing to say", || run_to_end(&mut command));
}

fn readme(context: &Context, tally: &mut Tally) {
    readme_session::run(context, tally);
    page_samples::quick(context, tally);
}

fn tidy(context: &Context, tally: &mut Tally) {
    tally.check("tidy finds no violation", || crate::tidy::complain(&context.root));
}

/// The binary comes with the tests, so that it is not built twice.
fn build(context: &Context, tally: &mut Tally) {
    let features = || product_features::check(context);
    tally.check("the product needs no feature that only tests turn on", features);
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
