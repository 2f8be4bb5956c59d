//! Three brokers of one kind as real processes. They are gone when this is dropped.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::loads::Tools;
use crate::bench::etcd::contestant;
use crate::suites::client_cluster::ClientCluster;
use crate::suites::shell::output;

/// Away from other clusters: nodes listen on 9893 to 9895, their controllers on 9896 to 9898.
const KAFKA_PORT: u16 = 9_892;
const START_TIMEOUT: Duration = Duration::from_secs(90);
/// What Kafka's start script gives a broker.
const JVM_OPTIONS: [&str; 5] =
    ["-Xms1G", "-Xmx1G", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20"];

/// What is started.
pub(super) enum Server<'a> {
    Quorate(PathBuf),
    Kafka(&'a Tools),
}

pub(super) enum Brokers {
    Quorate(ClientCluster),
    Kafka(Vec<Node>),
}

/// A broker of Kafka. It is killed in the end: its data is of no use any more.
pub(super) struct Node(Child);

impl Drop for Node {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

impl Brokers {
    /// Starts three with nothing in `directory`, and waits until they serve.
    pub(super) fn start(server: &Server<'_>, directory: &Path) -> Result<Brokers, String> {
        let failed = |error: std::io::Error| format!("{}: {error}", directory.display());
        if directory.exists() {
            std::fs::remove_dir_all(directory).map_err(failed)?;
        }
        std::fs::create_dir_all(directory).map_err(failed)?;
        match server {
            Server::Quorate(binary) => {
                let mut command = super::super::bound_to_us("INT", binary);
                command.args(["dev", "--json", "--offset", &contestant::OFFSET.to_string()]);
                command.arg("--data-dir").arg(directory.join("nodes"));
                ClientCluster::from_command(&mut command, directory).map(Brokers::Quorate)
            }
            Server::Kafka(tools) => start_kafka(tools, directory),
        }
    }

    pub(super) fn endpoints(&self) -> String {
        match self {
            Brokers::Quorate(cluster) => cluster.kafka_endpoints().join(","),
            Brokers::Kafka(_) => {
                let address = |node| format!("127.0.0.1:{}", KAFKA_PORT + node);
                [1, 2, 3].map(address).join(",")
            }
        }
    }

    pub(super) fn process_ids(&self) -> Vec<String> {
        match self {
            Brokers::Quorate(cluster) => {
                cluster.members.iter().map(|member| member.process_id.clone()).collect()
            }
            Brokers::Kafka(nodes) => nodes.iter().map(|node| node.0.id().to_string()).collect(),
        }
    }

    pub(super) fn stop(self) -> Result<(), String> {
        match self {
            Brokers::Quorate(cluster) => cluster.stop(),
            Brokers::Kafka(nodes) => {
                drop(nodes);
                Ok(())
            }
        }
    }
}

fn start_kafka(tools: &Tools, directory: &Path) -> Result<Brokers, String> {
    let id = output(tools.java(&[], "kafka.tools.StorageTool").arg("random-uuid"))?;
    let id = id.lines().last().unwrap_or_default();
    let voters = [1, 2, 3].map(|node| format!("{node}@127.0.0.1:{}", KAFKA_PORT + 3 + node));
    let mut nodes = Vec::new();
    for node in 1..=3_u16 {
        let settings = directory.join(format!("{node}.properties"));
        let (port, controller) = (KAFKA_PORT + node, KAFKA_PORT + 3 + node);
        let text = format!(
            "process.roles=broker,controller\nnode.id={node}\n\
             controller.quorum.voters={}\ncontroller.listener.names=CONTROLLER\n\
             listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}\n\
             listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT\n\
             log.dirs={}\noffsets.topic.replication.factor=3\n",
            voters.join(","),
            directory.join(format!("node-{node}")).display(),
        );
        let failed = |error: std::io::Error| format!("{}: {error}", settings.display());
        std::fs::write(&settings, text).map_err(failed)?;
        let mut format = tools.java(&[], "kafka.tools.StorageTool");
        output(format.args(["format", "-t", id, "-c"]).arg(&settings))?;
        let log = File::create(directory.join(format!("{node}.log"))).map_err(failed)?;
        let mut broker = tools.java(&JVM_OPTIONS, "kafka.Kafka");
        broker.arg(&settings).stdout(log.try_clone().map_err(failed)?).stderr(log);
        nodes.push(Node(broker.spawn().map_err(failed)?));
    }
    let brokers = Brokers::Kafka(nodes);
    let end = Instant::now() + START_TIMEOUT;
    while tools
        .run(&brokers, "ClusterTool", &["list-endpoints"])
        .map_or(0, |said| said.matches("unfenced").count())
        < 3
    {
        if Instant::now() > end {
            return Err(format!("Kafka does not serve; logs are in {}", directory.display()));
        }
        sleep(Duration::from_millis(500));
    }
    Ok(brokers)
}

/// A Java program that ends with us.
pub(super) fn java(class_path: &str, options: &[&str], class: &str) -> Command {
    let mut command = super::super::bound_to_us("KILL", Path::new("java"));
    command.args(options).args(["-Dlog4j2.disable.jmx=true", "-cp", class_path, class]);
    command
}
