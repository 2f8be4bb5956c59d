//! Options of `topics` that change topics or their records.

use clap::Args;

/// Where Kafka clients reach the cluster.
#[derive(Debug, Args)]
pub struct KafkaOptions {
    /// host:port of any node's Kafka listener [default: discovered through --endpoints].
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    pub kafka: Vec<String>,
}

/// Options of `topics create`.
#[derive(Debug, Args)]
pub struct CreateOptions {
    /// Name of the topic.
    pub topic: String,
    /// Number of partitions [default: 1].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    pub partitions: Option<i32>,
    /// Replication factor: replicas of each partition [default: 3, or all if there are fewer].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i16).range(1..))]
    pub replicas: Option<i16>,
    /// A setting as in Kafka, such as retention.ms=3600000. Can be repeated.
    #[arg(long = "setting", value_name = "NAME=VALUE", value_parser = parse_setting)]
    pub settings: Vec<(String, String)>,
    /// Succeed, and change nothing, if it exists already.
    #[arg(long)]
    pub if_not_exists: bool,
    #[command(flatten)]
    pub kafka: KafkaOptions,
}

/// Options of `topics delete`.
#[derive(Debug, Args)]
pub struct DeleteOptions {
    /// Name of the topic.
    pub topic: String,
    #[command(flatten)]
    pub kafka: KafkaOptions,
}

/// Options of `topics alter`.
#[derive(Debug, Args)]
pub struct AlterOptions {
    /// Name of the topic.
    pub topic: String,
    #[command(flatten)]
    pub changes: TopicChanges,
    #[command(flatten)]
    pub kafka: KafkaOptions,
}

/// What is to change; at least one of these.
#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
pub struct TopicChanges {
    /// New number of partitions, above the current number.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    pub partitions: Option<i32>,
    /// New value of a setting; `NAME=` resets it to the default. Can be repeated.
    #[arg(long = "setting", value_name = "NAME=VALUE", value_parser = parse_setting)]
    pub settings: Vec<(String, String)>,
}

/// Options of `topics produce`.
#[derive(Debug, Args)]
pub struct ProduceOptions {
    /// Name of the topic.
    pub topic: String,
    /// A record for each value [default: one for each line of standard input].
    pub values: Vec<String>,
    /// Key of all records. Records with the same key stay in order.
    // `--key` is the file of a client certificate's key.
    #[arg(long, value_name = "KEY")]
    pub record_key: Option<String>,
    #[command(flatten)]
    pub kafka: KafkaOptions,
}

/// Options of `topics consume`.
#[derive(Debug, Args)]
pub struct ConsumeOptions {
    /// Name of the topic.
    pub topic: String,
    /// Begin with the oldest records [default: with those written from now on].
    #[arg(long)]
    pub from_start: bool,
    /// Exit after this many records [default: no limit].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub count: Option<u64>,
    #[command(flatten)]
    pub kafka: KafkaOptions,
}

fn parse_setting(text: &str) -> Result<(String, String), String> {
    let parts = text.split_once('=').filter(|(name, _)| !name.is_empty());
    let parts = parts.map(|(name, value)| (name.to_owned(), value.to_owned()));
    parts.ok_or_else(|| "it should look like retention.ms=3600000".to_owned())
}
