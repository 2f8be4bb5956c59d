//! Options of `bench`.

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::RangedI64ValueParser;
use clap::{Args, ValueEnum};
use load::bench::{BenchPlan, Distribution, Filling, Workload};

use super::AccessOptions;
use crate::UsageError;

/// The load.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Kind {
    /// Writes of one key.
    Put,
    /// Linearizable reads of one key.
    Get,
    /// Serializable reads of one key.
    SerializableGet,
    /// Linearizable reads of --range keys.
    Range,
    /// A read, then a transaction that writes if the key is unchanged.
    Cas,
    /// Writes (--writes percent) and linearizable reads.
    Mixed,
    /// The time from a write to its event at each of --watchers.
    Watch,
    /// Events per second: writes of --keys that --watchers watch. Each writer waits until all
    /// watchers of its key have the event.
    WatchFanOut,
    /// Acquire and release one of --keys locks.
    Lock,
    /// Renewals of leases, one lease for each client.
    KeepAlive,
    /// Writes while --leases leases, each with one key, expire together.
    LeaseExpiry,
    /// Writes of --keys keys, then of all keys once there are --fill.
    Keyspace,
    /// Writes while --readers clients repeatedly read a range of --range-mib.
    LargeReads,
    /// Writes while --open further connections are open.
    OpenConnections,
    /// Writes during compactions (for --for seconds), then during backups.
    Maintenance,
}

/// How keys are chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Keys {
    /// All keys equally often.
    Uniform,
    /// Some keys much more often than others.
    Zipf,
    /// In order.
    Sequential,
}

/// Options of `bench`.
#[derive(Debug, Args)]
pub struct BenchOptions {
    /// The load.
    #[arg(value_enum)]
    kind: Kind,
    /// host:port of the nodes, Quorate's or etcd's. Connections are spread over them.
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "127.0.0.1:2379,127.0.0.1:12379,127.0.0.1:22379"
    )]
    endpoints: Vec<String>,
    /// Simultaneous requests.
    #[arg(long, default_value_t = 64, value_parser = within(1..=100_000))]
    clients: u32,
    /// Connections, shared by the clients.
    #[arg(long, default_value_t = 9, value_parser = within(1..=10_000))]
    connections: u32,
    /// Size of a value in bytes.
    #[arg(long, default_value_t = 256, value_parser = within(0..=1_000_000))]
    value_size: u32,
    /// Number of keys. They are written before the measurement.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
    keys: u64,
    /// Do not write the keys first: they exist from an earlier run.
    #[arg(long)]
    skip_fill: bool,
    /// How keys are chosen.
    #[arg(long, value_enum, default_value = "uniform")]
    distribution: Keys,
    /// Requests per second, sent on a schedule. Latency is measured from the scheduled time, even
    /// if the client was still waiting then [default: each client sends its next request after the
    /// response].
    #[arg(long, value_parser = parse_rate)]
    rate: Option<f64>,
    /// Seconds to measure.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    duration: u64,
    /// Seconds of load before the measurement.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u64).range(0..=3_600))]
    warm_up: u64,
    /// Process ids of the servers, to measure their CPU time and memory.
    #[arg(long, value_delimiter = ',')]
    pids: Vec<u32>,
    /// Data directories of the servers, to measure their size in loads with several phases.
    #[arg(long, value_delimiter = ',')]
    data_dirs: Vec<PathBuf>,
    /// range: keys in one response.
    #[arg(long, default_value_t = 100)]
    range: u32,
    /// mixed: percentage of writes.
    #[arg(long, default_value_t = 10, value_parser = within(0..=100))]
    writes: u32,
    /// watch: watchers of the key. watch-fan-out: watchers of all keys together.
    #[arg(long, default_value_t = 1_000, value_parser = within(1..=1_000_000))]
    watchers: u32,
    /// lease-expiry: leases that expire together.
    #[arg(long, default_value_t = 100_000, value_parser = within(1..=1_000_000))]
    leases: u32,
    /// keyspace: number of keys at the end.
    #[arg(long, default_value_t = 10_000_000, value_parser = clap::value_parser!(u64).range(1..))]
    fill: u64,
    /// large-reads: simultaneous readers.
    #[arg(long, default_value_t = 10, value_parser = within(1..=1_000))]
    readers: u32,
    /// large-reads: size of the range in MiB.
    #[arg(long, default_value_t = 1_000, value_parser = within(1..=1_000_000))]
    range_mib: u32,
    /// open-connections: number of idle connections.
    #[arg(long, default_value_t = 10_000, value_parser = within(1..=1_000_000))]
    open: u32,
    /// maintenance: seconds with compactions.
    #[arg(long = "for", default_value_t = 1_800, value_parser = within(1..=1_000_000))]
    lasting: u32,
    /// maintenance: seconds between compactions.
    #[arg(long, default_value_t = 60, value_parser = within(1..=1_000_000))]
    compact_every: u32,
    /// Seed of the random choices.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Print the result as JSON.
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    access: AccessOptions,
}

fn within(range: RangeInclusive<i64>) -> RangedI64ValueParser<u32> {
    RangedI64ValueParser::new().range(range)
}

fn parse_rate(text: &str) -> Result<f64, String> {
    let rate = text.parse().ok().filter(|rate| (0.001..1e7).contains(rate));
    rate.ok_or_else(|| "it must be a number of requests a second, from 0.001".to_owned())
}

impl BenchOptions {
    pub fn plan(&self) -> Result<BenchPlan, UsageError> {
        Ok(BenchPlan {
            endpoints: self.endpoints.clone(),
            access: self.access.access()?,
            workload: match self.kind {
                Kind::Put => Workload::Put,
                Kind::Get => Workload::Get,
                Kind::SerializableGet => Workload::SerializableGet,
                Kind::Range => Workload::Range { keys: self.range },
                Kind::Cas => Workload::CompareAndSet,
                Kind::Mixed => Workload::Mixed { writes: self.writes },
                Kind::Watch => Workload::Watch { watchers: self.watchers as usize },
                Kind::WatchFanOut => Workload::WatchFanOut { watchers: self.watchers as usize },
                Kind::Lock => Workload::Lock,
                Kind::KeepAlive => Workload::KeepAlive,
                Kind::LeaseExpiry => Workload::LeaseExpiry { leases: self.leases as usize },
                Kind::Keyspace => Workload::Keyspace { keys: self.fill },
                Kind::LargeReads => Workload::LargeReads {
                    readers: self.readers as usize,
                    range_bytes: u64::from(self.range_mib) << 20,
                },
                Kind::OpenConnections => {
                    Workload::OpenConnections { connections: self.open as usize }
                }
                Kind::Maintenance => Workload::Maintenance {
                    lasting: Duration::from_secs(self.lasting.into()),
                    compact_every: Duration::from_secs(self.compact_every.into()),
                },
            },
            clients: self.clients as usize,
            connections: self.connections as usize,
            value_bytes: self.value_size as usize,
            keys: self.keys,
            filling: if self.skip_fill { Filling::Skip } else { Filling::Write },
            distribution: match self.distribution {
                Keys::Uniform => Distribution::Uniform,
                Keys::Zipf => Distribution::Zipf,
                Keys::Sequential => Distribution::Sequential,
            },
            rate: self.rate,
            duration: Duration::from_secs(self.duration),
            warm_up: Duration::from_secs(self.warm_up),
            pids: self.pids.clone(),
            data_directories: self.data_dirs.clone(),
            seed: self.seed,
        })
    }
}
