//! Options of `groups reset`.

use admin::group_offsets::{Partitions, Target};
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use node::wall_now;

use super::archive_options::since;
use super::topic_options::KafkaOptions;

/// Options of `groups reset`.
#[derive(Debug, Args)]
pub struct ResetOptions {
    /// Name of the consumer group.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub group: String,
    /// A topic, or some of its partitions as in orders:0,2. Can be repeated [default: all topics
    /// for which the group has offsets].
    #[arg(long = "topic", value_name = "TOPIC[:PARTITIONS]", value_parser = partitions)]
    pub topics: Vec<Partitions>,
    #[command(flatten)]
    pub to: ResetTarget,
    /// Commit the new offsets. Without this, they are only shown.
    #[arg(long)]
    pub execute: bool,
    #[command(flatten)]
    pub kafka: KafkaOptions,
}

/// Where the group continues.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub struct ResetTarget {
    /// Read all records again.
    #[arg(long)]
    to_earliest: bool,
    /// Skip all records.
    #[arg(long)]
    to_latest: bool,
    /// Continue at this offset.
    #[arg(long, value_name = "OFFSET", value_parser = clap::value_parser!(i64).range(0..))]
    to_offset: Option<i64>,
    /// Continue at a time such as 2026-12-29T14:03:10Z, or at an age such as 2h.
    #[arg(long, value_name = "TIME", value_parser = |text: &str| since(text, wall_now().0))]
    to_datetime: Option<u64>,
    /// Move the committed offsets forward, or back if N is negative.
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    shift_by: Option<i64>,
}

impl ResetTarget {
    #[must_use]
    pub fn target(&self) -> Target {
        let given = [
            self.to_earliest.then_some(Target::Earliest),
            self.to_latest.then_some(Target::Latest),
            self.to_offset.map(Target::Offset),
            self.to_datetime.map(Target::Time),
            self.shift_by.map(Target::Shift),
        ];
        given.into_iter().flatten().next().expect("one of them is required")
    }
}

fn partitions(text: &str) -> Result<Partitions, String> {
    let Some((topic, numbers)) = text.split_once(':') else {
        return Ok(Partitions { topic: text.to_owned(), numbers: Vec::new() });
    };
    let number = |one: &str| one.parse().map_err(|_| format!("{one:?} is not a partition number"));
    let numbers = numbers.split(',').map(number).collect::<Result<_, _>>()?;
    Ok(Partitions { topic: topic.to_owned(), numbers })
}
