//! Stock Kafka clients against a local cluster, and records counted while its nodes are killed.
//!
//! The programs are in `xtask/clients/kafka`, in each client's own language.

mod applications;
pub(super) mod libraries;

use std::path::{Path, PathBuf};
use std::process::Command;

use super::Context;
use super::client_cluster::ClientCluster;
use super::client_suites::{bounded, python_program, python_program_within, suite, told};
use super::java_programs;
use super::shell::{ensure_installed, output, run_to_end};
use super::tally::Tally;

/// Records of the classic exercise.
const EXERCISE_RECORDS: &str = "10000000";
/// How long nodes are killed.
const KILLING_SECONDS: &str = "120";

/// `confluent-kafka`, which is librdkafka, and `kafka-python`.
pub(super) fn python(context: &Context, tally: &mut Tally) {
    run(context, tally, "python", |endpoints| {
        Ok(vec![with(python_program(context, "kafka", "checks.py")?, endpoints)])
    });
}

/// `aiokafka`.
pub(super) fn asynchronous_python(context: &Context, tally: &mut Tally) {
    run(context, tally, "asynchronous python", |endpoints| {
        Ok(vec![with(python_program(context, "kafka", "asynchronous.py")?, endpoints)])
    });
}

/// `franz-go` and `sarama`.
pub(super) fn go(context: &Context, tally: &mut Tally) {
    run(context, tally, "go", |endpoints| Ok(vec![with(bounded(&go_checks(context)?), endpoints)]));
}

/// `kafkajs`.
pub(super) fn javascript(context: &Context, tally: &mut Tally) {
    run(context, tally, "javascript", |endpoints| {
        ensure_installed("npm", "npm")?;
        let sources = context.root.join("xtask/clients/kafka/javascript");
        let directory = context.scratch("kafka-javascript")?;
        // Node looks for packages beside the program.
        for file in ["package.json", "checks.js"] {
            let copied = std::fs::copy(sources.join(file), directory.join(file));
            copied.map_err(|error| format!("{file}: {error}"))?;
        }
        let mut install = Command::new("npm");
        output(install.args(["install", "--silent", "--no-audit"]).current_dir(&directory))?;
        let mut checks = bounded(Path::new("node"));
        checks.arg(directory.join("checks.js"));
        Ok(vec![with(checks, endpoints)])
    });
}

/// Apache Kafka's console tools, Streams and Connect; then applications of others.
pub(super) fn java(context: &Context, tally: &mut Tally) {
    run(context, tally, "java", |endpoints| {
        let class_path = java_programs::class_path(context, "kafka")?;
        let directory = context.scratch("kafka-java-work")?;
        let mut tools = python_program(context, "kafka", "java_tools.py")?;
        tools.arg(&class_path);
        let java = |class: &str| {
            let mut java = bounded(Path::new("java"));
            java.arg("-Xmx400m").arg(format!("-Djava.io.tmpdir={}", directory.display()));
            // Their groups must differ: Streams leaves its members behind for a while.
            java.args(["-cp", &class_path, class, &endpoints.join(",")]);
            java.arg(format!("checks-of-{class}"));
            java
        };
        let mut connect = java("Connect");
        connect.arg(&directory);
        Ok(vec![with(tools, endpoints), java("WordCount"), connect])
    });
    applications::run(context, tally);
}

/// Nodes are killed while librdkafka writes: nothing acknowledged may be missing afterwards.
pub(super) fn kills(context: &Context, tally: &mut Tally) {
    let mut run = || {
        let mut checks = python_program(context, "kafka", "kills.py")?;
        let directory = context.scratch("kafka-kills")?;
        checks.arg(KILLING_SECONDS).arg(context.binary()).arg(directory.join("nodes"));
        told(tally, "kafka", &mut checks)?;
        remove(&directory)
    };
    if let Err(why) = run() {
        tally.fail("kafka: leaders are killed", &why);
    }
}

/// Groups change their protocol member by member and back, also while their coordinator is killed.
pub(super) fn protocol_changes(context: &Context, tally: &mut Tally) {
    let mut run = || {
        let mut checks = python_program_within(context, "kafka", "protocol_changes.py", "1200")?;
        let directory = context.scratch("kafka-protocol-changes")?;
        checks.arg(context.binary()).arg(directory.join("nodes"));
        told(tally, "kafka", &mut checks)?;
        remove(&directory)
    };
    if let Err(why) = run() {
        tally.fail("kafka: groups change their protocol", &why);
    }
}

/// The classic exercise: a leader is killed in the middle of ten million records.
pub(super) fn exercise(context: &Context, tally: &mut Tally) {
    let mut run = || {
        let mut checks = bounded(&go_checks(context)?);
        let cluster = ClientCluster::start(context, "kafka-exercise")?;
        let node = |member: &super::client_cluster::AnnouncedMember| {
            Some(format!("{}={}", member.kafka.as_ref()?, member.process_id))
        };
        let nodes: Vec<String> = cluster.members.iter().filter_map(node).collect();
        checks.args(["exercise", EXERCISE_RECORDS]).args(nodes);
        suite(tally, "kafka", cluster, &mut checks)?;
        remove(&context.target.join("ci/kafka-exercise"))
    };
    if let Err(why) = run() {
        tally.fail("kafka: the exercise runs to its end", &why);
    }
}

/// Gigabytes of records are of no use afterwards.
fn remove(directory: &Path) -> Result<(), String> {
    std::fs::remove_dir_all(directory).map_err(|error| format!("{}: {error}", directory.display()))
}

fn go_checks(context: &Context) -> Result<PathBuf, String> {
    ensure_installed("go", "golang-go")?;
    let binary = context.target.join("ci").join("kafka-go-checks");
    let mut build = Command::new("go");
    build.args(["build", "-o"]).arg(&binary).arg(".");
    run_to_end(build.current_dir(context.root.join("xtask/clients/kafka/go")))?;
    Ok(binary)
}

fn with(mut checks: Command, endpoints: &[String]) -> Command {
    checks.args(endpoints);
    checks
}

/// Runs programs that `prepare` makes for the endpoints of a fresh cluster.
fn run(
    context: &Context,
    tally: &mut Tally,
    client: &str,
    prepare: impl Fn(&[String]) -> Result<Vec<Command>, String>,
) {
    let title = format!("kafka, {client}");
    let mut run = || {
        let cluster = ClientCluster::start(context, "kafka-data")?;
        let endpoints: Vec<String> =
            cluster.kafka_endpoints().into_iter().map(str::to_owned).collect();
        for mut checks in prepare(&endpoints)? {
            told(tally, &title, &mut checks)?;
        }
        cluster.stop()
    };
    if let Err(why) = run() {
        tally.fail(&format!("{title}: the suite runs to its end"), &why);
    }
}
