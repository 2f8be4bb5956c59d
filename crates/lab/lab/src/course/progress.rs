//! The last result of each stage, in a file of the learner's directory.

use std::collections::BTreeMap;
use std::path::Path;

use super::stages::Stage;
use crate::failure::{Failure, Status};
use crate::findings;

const FILE: &str = "course.json";
const PASSED: &str = "passed";
const FAILED: &str = "failed";

/// By the name of the stage.
pub(super) struct Progress(BTreeMap<String, String>);

impl Progress {
    /// Without a readable file, no stage has been checked.
    pub(super) fn read() -> Progress {
        let text = std::fs::read_to_string(FILE).unwrap_or_default();
        Progress(serde_json::from_str(&text).unwrap_or_default())
    }

    pub(super) fn of(&self, stage: &Stage) -> &str {
        self.0.get(stage.name()).map_or("-", String::as_str)
    }

    pub(super) fn has_passed(&self, stage: &Stage) -> bool {
        self.of(stage) == PASSED
    }

    pub(super) fn has_failed(&self, stage: &Stage) -> bool {
        self.of(stage) == FAILED
    }

    pub(super) fn record(mut self, stage: &Stage, status: Status) -> Result<(), Failure> {
        let result = if status == Status::Held { PASSED } else { FAILED };
        self.0.insert(stage.name().to_owned(), result.to_owned());
        findings::write(Path::new(FILE), &format!("{:#}\n", serde_json::json!(self.0)))
    }
}
