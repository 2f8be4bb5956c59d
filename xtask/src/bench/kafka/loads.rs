//! What is measured: Kafka's own load tools, and the servers' processor time and memory meanwhile.

use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::super::processor_time;
use super::brokers::{self, Brokers};
use crate::suites::shell::output;

/// One figure of a cell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Figure {
    PerSecond,
    /// Records for each second of processor time of all servers.
    PerServerSecond,
    /// From sending a record to its acknowledgement, at the 99th percentile.
    LatencyMs,
    /// Of the largest server.
    MemoryMib,
    /// Processor time that the largest server takes.
    CorePercent,
}

impl Figure {
    pub(super) fn name(self) -> &'static str {
        match self {
            Figure::PerSecond => "per_second",
            Figure::PerServerSecond => "per_server_second",
            Figure::LatencyMs => "p99_ms",
            Figure::MemoryMib => "memory_mib",
            Figure::CorePercent => "core_percent",
        }
    }

    pub(super) fn show(self, value: f64) -> String {
        match self {
            Figure::PerSecond => format!("{value:.0}/s"),
            Figure::PerServerSecond => format!("{value:.0} per CPU s"),
            Figure::LatencyMs => format!("p99 {value:.0} ms"),
            Figure::MemoryMib => format!("{value:.0} MiB"),
            Figure::CorePercent => format!("{value:.1} % of a core"),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// As fast as it goes, or so many a second.
    Produce { per_second: Option<u32> },
    /// Reads what was written before.
    Consume,
    /// Nothing.
    Idle,
}

/// A row of the table.
#[derive(Debug, Clone, Copy)]
pub(super) struct Load {
    pub(super) name: &'static str,
    pub(super) title: &'static str,
    kind: Kind,
    partitions: u32,
    record_bytes: u32,
    records: u32,
    pub(super) has_idle_consumers: bool,
}

const fn produce(
    name: &'static str,
    title: &'static str,
    (partitions, record_bytes, records): (u32, u32, u32),
) -> Load {
    Load {
        name,
        title,
        kind: Kind::Produce { per_second: None },
        partitions,
        record_bytes,
        records,
        has_idle_consumers: false,
    }
}

pub(super) const LOADS: [Load; 8] = [
    produce("one", "100 B, 1 partition", (1, 100, 600_000)),
    produce("small", "100 B, 16 partitions", (16, 100, 600_000)),
    produce("large", "1 KiB, 16 partitions", (16, 1024, 200_000)),
    produce("many", "100 B, 1,000 partitions", (1000, 100, 200_000)),
    Load {
        kind: Kind::Produce { per_second: Some(2_000) },
        ..produce("steady", "2,000 a second of 100 B", (16, 100, 20_000))
    },
    Load {
        kind: Kind::Produce { per_second: Some(2_000) },
        has_idle_consumers: true,
        ..produce("idle-consumers", "… beside idle consumers", (16, 100, 20_000))
    },
    Load { kind: Kind::Consume, ..produce("catch-up", "reading, 100 B", (16, 100, 2_000_000)) },
    Load { kind: Kind::Idle, ..produce("idle", "1,000 idle partitions", (1000, 100, 0)) },
];

/// How long idle servers are watched.
const IDLE_TIME: Duration = Duration::from_secs(20);
/// Load before the figures count, so that programs of Java are compiled.
const WARM_UP_SHARE: u32 = 4;

/// Kafka's own programs.
#[derive(Debug)]
pub(super) struct Tools {
    pub(super) class_path: String,
}

impl Tools {
    pub(super) fn java(&self, options: &[&str], class: &str) -> Command {
        brokers::java(&self.class_path, options, class)
    }

    pub(super) fn run(
        &self,
        brokers: &Brokers,
        tool: &str,
        arguments: &[&str],
    ) -> Result<String, String> {
        let mut command = self.java(&["-Xmx512m"], &format!("org.apache.kafka.tools.{tool}"));
        output(command.args(arguments).args(["--bootstrap-server", &brokers.endpoints()]))
    }
}

impl Load {
    pub(super) fn writes(&self) -> bool {
        matches!(self.kind, Kind::Produce { .. })
    }

    pub(super) fn is_paced(&self) -> bool {
        matches!(self.kind, Kind::Produce { per_second: Some(_) })
    }

    /// The same with fewer records.
    pub(super) fn shorter(self, times: u32) -> Load {
        Load { records: self.records / times, ..self }
    }

    pub(super) fn prepare(
        &self,
        tools: &Tools,
        brokers: &Brokers,
        topic: &str,
        settings: &[&str],
    ) -> Result<(), String> {
        let partitions = self.partitions.to_string();
        let create = ["--create", "--topic", topic, "--partitions", &partitions];
        let arguments = [&create[..], &["--replication-factor", "3"], settings].concat();
        tools.run(brokers, "TopicCommand", &arguments)?;
        if self.kind == Kind::Consume {
            self.write(tools, brokers, topic, None)?;
        }
        Ok(())
    }

    pub(super) fn clean_up(
        &self,
        tools: &Tools,
        brokers: &Brokers,
        topic: &str,
    ) -> Result<(), String> {
        tools.run(brokers, "TopicCommand", &["--delete", "--topic", topic]).map(drop)
    }

    pub(super) fn measure(
        &self,
        tools: &Tools,
        brokers: &Brokers,
        topic: &str,
    ) -> Result<Vec<(Figure, f64)>, String> {
        let (before, began) = (processor_seconds(brokers)?, Instant::now());
        let mut figures = match self.kind {
            Kind::Produce { per_second } => {
                let said = self.write(tools, brokers, topic, per_second)?;
                let (rate, p99) = parse_producer(&said)?;
                vec![(Figure::PerSecond, rate), (Figure::LatencyMs, p99)]
            }
            Kind::Consume => {
                let records = self.records.to_string();
                let arguments = ["--topic", topic, "--num-records", &records];
                let said = tools.run(brokers, "ConsumerPerformance", &arguments)?;
                vec![(Figure::PerSecond, parse_consumer(&said)?)]
            }
            Kind::Idle => {
                sleep(IDLE_TIME);
                Vec::new()
            }
        };
        let after = processor_seconds(brokers)?;
        let spent = after.iter().zip(&before).map(|(after, before)| after - before);
        let largest = spent.clone().fold(0.0, f64::max);
        figures.push(match self.kind {
            Kind::Idle => (Figure::CorePercent, 100.0 * largest / began.elapsed().as_secs_f64()),
            _ => (Figure::PerServerSecond, f64::from(self.records) / spent.sum::<f64>()),
        });
        figures.push((Figure::MemoryMib, memory_mib(brokers)?));
        Ok(figures)
    }

    fn write(
        &self,
        tools: &Tools,
        brokers: &Brokers,
        topic: &str,
        per_second: Option<u32>,
    ) -> Result<String, String> {
        let (records, bytes) = (self.records.to_string(), self.record_bytes.to_string());
        let throughput = per_second.map_or_else(|| "-1".to_owned(), |rate| rate.to_string());
        let warm_up = (self.records / WARM_UP_SHARE).to_string();
        let size =
            ["--num-records", &records, "--record-size", &bytes, "--warmup-records", &warm_up];
        let pace = ["--topic", topic, "--throughput", &throughput];
        tools.run(brokers, "ProducerPerformance", &[&pace[..], &size].concat())
    }
}

/// Records a second, and milliseconds at the 99th percentile: of the last summary, which leaves the
/// warm-up out.
fn parse_producer(said: &str) -> Result<(f64, f64), String> {
    let before = |line: &str, unit: &str| {
        line.split(", ").find_map(|part| {
            part.split_once(unit)?.0.split_whitespace().last()?.parse::<f64>().ok()
        })
    };
    let last = said.lines().rfind(|line| line.contains(" ms 99th"));
    last.and_then(|line| Some((before(line, " records/sec")?, before(line, " ms 99th")?)))
        .ok_or_else(|| format!("the producer gave no figures: {said}"))
}

/// Records a second without the time that joining the group took.
fn parse_consumer(said: &str) -> Result<f64, String> {
    let mut lines = said.lines().rev().filter(|line| line.contains(", "));
    let (values, names) = (lines.next().unwrap_or(""), lines.next().unwrap_or(""));
    let mut columns = names.split(", ").zip(values.split(", "));
    let rate = columns.find(|(name, _)| *name == "fetch.nMsg.sec");
    rate.and_then(|(_, value)| value.trim().parse().ok())
        .ok_or_else(|| format!("the consumer gave no figures: {said}"))
}

/// Of each server.
fn processor_seconds(brokers: &Brokers) -> Result<Vec<f64>, String> {
    brokers.process_ids().iter().map(|process| processor_time::of_process(process)).collect()
}

fn memory_mib(brokers: &Brokers) -> Result<f64, String> {
    let mut largest = 0.0;
    for process in brokers.process_ids() {
        let status = std::fs::read_to_string(format!("/proc/{process}/status"));
        let status = status.map_err(|error| format!("process {process}: {error}"))?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let kib = line.and_then(|line| line.split_whitespace().next()?.parse::<f64>().ok());
        largest = f64::max(largest, kib.unwrap_or(0.0) / 1024.0);
    }
    Ok(largest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_are_read_from_what_the_tools_print() {
        let said = "600000 records sent, 31201.2 records/sec (2.98 MB/sec), 191.19 ms avg latency, \
                    1931.00 ms max latency, 205 ms 50th, 395 ms 95th, 433 ms 99th.\n";
        assert_eq!(parse_producer(said), Ok((31201.2, 433.0)));
        assert!(parse_producer("").is_err());
        let said = "start.time, end.time, data.consumed.in.MB, fetch.nMsg.sec\n\
                    2026-01-01 00:00:00:000, 2026-01-01 00:00:01:000, 9.5, 88105.7\n";
        assert_eq!(parse_consumer(said), Ok(88105.7));
        assert!(parse_consumer("Processed nothing").is_err());
    }
}
