//! One attempt of a task: what its worker is told, what it reports, and the names of its files.

use crate::location::Place;
use crate::splits::InputFile;
use mutants::{Bug, planted};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// Sums by `GROUP,NAME`.
pub type Counters = BTreeMap<String, i64>;

/// Unique within a job. It is also the id of the attempt's activity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct AttemptId {
    pub task: usize,
    /// From 1 on.
    pub number: u32,
}

/// The input of an attempt's activity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    pub plan_digest: String,
    pub attempt: AttemptId,
    pub work: Work,
}

/// What a task does, with the winners whose files it reads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Work {
    Read,
    Follow(Part),
    Merge(Vec<AttemptId>),
    Publish { stage: usize, parts: Vec<Part>, counters: Counters },
    Clear,
    List(Place),
    Vacant(Place),
}

/// The lines that an attempt has stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    pub attempt: AttemptId,
    pub bytes: u64,
    pub checksum: u32,
}

/// The result of an attempt that has succeeded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// Size and CRC-32C of its file of lines.
    pub bytes: u64,
    pub checksum: u32,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub counters: Counters,
    /// The last lines that its commands wrote to standard error.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub standard_error: String,
    /// Each warning about its input, with the first file that caused it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub warnings: BTreeMap<String, String>,
    /// What [`Work::List`] has found.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<InputFile>,
}

/// Why an attempt has no result, by what the driver does next. Each has a sentence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AttemptError {
    /// It counts as one of the task's failures.
    Failed(String),
    /// The worker or its connection was at fault. It counts as one of the task's losses.
    Lost(String),
    /// Another attempt would fail too, so the job fails.
    Final(String),
}

impl Work {
    /// Whether it runs the user's command.
    pub fn is_command(&self) -> bool {
        matches!(self, Work::Read | Work::Follow(_) | Work::Merge(_))
    }
}

impl AttemptId {
    /// The file with its lines as they came.
    pub fn lines_file(self) -> String {
        format!("{}.lines", self.stem())
    }

    /// The file with its lines sorted into so many partitions.
    pub fn run_file(self, partitions: u32) -> String {
        format!("{}.run{partitions}", self.stem())
    }

    fn stem(self) -> AttemptId {
        if planted(Bug::AttemptsShareFile) { AttemptId { number: 0, ..self } } else { self }
    }
}

impl fmt::Display for AttemptError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (AttemptError::Failed(why) | AttemptError::Lost(why) | AttemptError::Final(why)) = self;
        f.write_str(why)
    }
}

impl fmt::Display for AttemptId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.task, self.number)
    }
}

impl From<AttemptId> for String {
    fn from(id: AttemptId) -> String {
        id.to_string()
    }
}

impl TryFrom<String> for AttemptId {
    type Error = std::num::ParseIntError;

    fn try_from(text: String) -> Result<AttemptId, Self::Error> {
        let (task, number) = text.split_once('-').unwrap_or_default();
        Ok(AttemptId { task: task.parse()?, number: number.parse()? })
    }
}
