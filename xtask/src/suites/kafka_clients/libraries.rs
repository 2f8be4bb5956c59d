//! The own tests of aiokafka and confluent-kafka, against lists of expected failures.
//!
//! Their source packages have no tests, so this suite needs Git and the libraries' repositories.

use std::process::Command;

use crate::suites::client_cluster::{ClientCluster, OFFSET};
use crate::suites::client_suites::{python_program_within, suite};
use crate::suites::shell::ensure_installed;
use crate::suites::tally::Tally;
use crate::suites::{Context, Step, deep};

pub(in crate::suites) const DEEP: &[Step] = &[
    ("build", deep::build),
    ("aiokafka", aiokafka),
    ("confluent-classic", confluent_classic),
    ("confluent-consumer", confluent_consumer),
];

const TIMEOUT_SECONDS: &str = "1200";

/// Its tests expect a single broker.
fn aiokafka(context: &Context, tally: &mut Tally) {
    run(context, tally, "aiokafka", "1");
}

fn confluent_classic(context: &Context, tally: &mut Tally) {
    run(context, tally, "confluent-classic", "3");
}

fn confluent_consumer(context: &Context, tally: &mut Tally) {
    run(context, tally, "confluent-consumer", "3");
}

fn run(context: &Context, tally: &mut Tally, library: &str, nodes: &str) {
    let mut run = || {
        ensure_installed("git", "git")?;
        let mut checks =
            python_program_within(context, "kafka/libraries", "checks.py", TIMEOUT_SECONDS)?;
        checks.arg(library).arg(context.target.join("ci").join("kafka-libraries"));
        let data_dir = context.scratch("kafka-libraries-data")?;
        let mut dev = Command::new(context.binary());
        dev.args(["dev", "--nodes", nodes, "--json", "--offset", &OFFSET.to_string()]);
        let cluster = ClientCluster::from_command(dev.arg("--data-dir").arg(&data_dir), &data_dir)?;
        checks.args(cluster.kafka_endpoints());
        suite(tally, library, cluster, &mut checks)
    };
    if let Err(why) = run() {
        tally.fail(&format!("{library}: the suite runs to its end"), &why);
    }
}
