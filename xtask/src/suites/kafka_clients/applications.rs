//! Applications that people run with Kafka: Flink, Spring Kafka, Kafka Streams and Debezium.
//!
//! Each counts what arrived, while a node is killed: everything has to be there exactly once. The
//! programs are in `xtask/clients/kafka/applications`, with a list of packages for each class path.

use std::path::Path;
use std::process::Command;

use super::remove;
use crate::suites::Context;
use crate::suites::client_cluster::ClientCluster;
use crate::suites::client_suites::{bounded, python_program, told};
use crate::suites::java_programs::class_path_of;
use crate::suites::shell::ensure_installed;
use crate::suites::tally::Tally;

/// Flink looks into classes of the Java library.
const OPENED: [&str; 2] =
    ["--add-opens=java.base/java.util=ALL-UNNAMED", "--add-opens=java.base/java.lang=ALL-UNNAMED"];

pub(super) fn run(context: &Context, tally: &mut Tally) {
    application(context, tally, "flink", |directory| {
        let mut flink = java(&class_path(context, "flink", &["FlinkSink.java"])?);
        flink.args(["FlinkSink".as_ref(), directory.as_os_str()]);
        Ok(flink)
    });
    let spring = || class_path(context, "spring", &["SpringCopy.java", "StreamsCopy.java"]);
    application(context, tally, "spring", |_| {
        let mut spring = java(&spring()?);
        spring.arg("SpringCopy");
        Ok(spring)
    });
    application(context, tally, "streams", |directory| {
        let mut streams = java(&spring()?);
        streams.args(["StreamsCopy".as_ref(), directory.as_os_str()]);
        Ok(streams)
    });
    application(context, tally, "debezium", |directory| {
        ensure_installed("/usr/lib/postgresql/15/bin/initdb", "postgresql-15")?;
        let class_path = class_path(context, "debezium", &[])?;
        let mut debezium = python_program(context, "kafka", "applications/debezium.py")?;
        debezium.arg(class_path).arg(directory);
        Ok(debezium)
    });
}

/// Runs a program against a cluster of its own, whose nodes it may kill.
fn application(
    context: &Context,
    tally: &mut Tally,
    name: &str,
    prepare: impl Fn(&Path) -> Result<Command, String>,
) {
    let mut run = || {
        let directory = context.scratch(&format!("kafka-{name}"))?;
        let mut program = prepare(&directory)?;
        let data = format!("kafka-{name}-data");
        let cluster = ClientCluster::start(context, &data)?;
        for member in &cluster.members {
            let address = member.kafka.as_ref().ok_or("the cluster serves no Kafka clients")?;
            program.arg(format!("{address}={}", member.process_id));
        }
        told(tally, "kafka", &mut program)?;
        cluster.stop()?;
        remove(&context.target.join("ci").join(data))?;
        remove(&directory)
    };
    if let Err(why) = run() {
        tally.fail(&format!("kafka, {name}: the suite runs to its end"), &why);
    }
}

fn java(class_path: &str) -> Command {
    let mut java = bounded(Path::new("java"));
    java.arg("-Xmx800m").args(OPENED).args(["-cp", class_path]);
    java
}

/// Fetches the packages of a list, and compiles programs with them.
fn class_path(context: &Context, list: &str, programs: &[&str]) -> Result<String, String> {
    let sources = context.root.join("xtask/clients/kafka/applications");
    let shared = (!programs.is_empty()).then_some(&"Nodes.java");
    let programs: Vec<_> = programs.iter().chain(shared).map(|name| sources.join(name)).collect();
    let project = sources.join(format!("{list}.xml"));
    class_path_of(context, &format!("kafka-{list}"), &project, &programs)
}
