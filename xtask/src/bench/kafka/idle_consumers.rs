//! Consumers that wait for a wide topic without records, while a load writes to another one.

use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};

use super::brokers::Brokers;
use super::loads::Tools;

/// Each of them has all partitions.
const CONSUMERS: &str = "5";
const PARTITIONS: &str = "1000";

/// They are killed when this is dropped.
pub(super) struct IdleConsumers {
    process: Child,
    topic: String,
}

impl IdleConsumers {
    /// Creates their topic, and returns once all of them fetch.
    pub(super) fn start(tools: &Tools, brokers: &Brokers, topic: String) -> Result<Self, String> {
        let size = ["--partitions", PARTITIONS, "--replication-factor", "3"];
        tools.run(
            brokers,
            "TopicCommand",
            &[&["--create", "--topic", &topic][..], &size].concat(),
        )?;
        let mut command = tools.java(&["-Xmx512m"], "IdleConsumers");
        command.arg(brokers.endpoints()).args([topic.as_str(), CONSUMERS]).stdout(Stdio::piped());
        let process = command.spawn().map_err(|error| format!("cannot start java: {error}"))?;
        let mut consumers = IdleConsumers { process, topic };
        let said = BufReader::new(consumers.process.stdout.as_mut().expect("it is piped"));
        let are_waiting = said.lines().map_while(Result::ok).any(|line| line == "waiting");
        if are_waiting { Ok(consumers) } else { Err("the idle consumers did not start".to_owned()) }
    }

    /// Fails if they have ended before.
    pub(super) fn stop(mut self, tools: &Tools, brokers: &Brokers) -> Result<(), String> {
        let (ended, topic) = (self.process.try_wait(), std::mem::take(&mut self.topic));
        drop(self);
        tools.run(brokers, "TopicCommand", &["--delete", "--topic", &topic])?;
        if let Ok(None) = ended { Ok(()) } else { Err("the idle consumers have ended".to_owned()) }
    }
}

impl Drop for IdleConsumers {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}
