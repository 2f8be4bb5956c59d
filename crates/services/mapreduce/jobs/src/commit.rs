//! How results become visible: an attempt's files to later tasks, and a stage's lines to users.
//!
//! A commit publishes the winners that the history names. It can stop after any step, and can run
//! again or twice at once: a directory appears by one rename that replaces nothing, and each piece
//! of a table or topic by one transaction with a marker.
//!
//! Not here: files and transactions, which a [`Store`] provides.

use crate::attempt::{AttemptError, AttemptId, Counters, Part, Report};
use crate::location::{Location, Place};
use crate::payload;
use mutants::{Bug, planted};
use serde::{Deserialize, Serialize};
use temporal_api::common::v1::Payloads;

/// The file that says that a directory is a whole output.
pub const SUCCESS: &str = "_SUCCESS";

/// The files of one job, and its outputs.
pub trait Store {
    /// Makes files that this worker has written durable, and visible to others.
    fn seal(&mut self, files: &[String]) -> Result<(), AttemptError>;

    /// What is at the place of an output.
    fn occupant(&mut self, output: &Place) -> Result<Occupant, AttemptError>;

    /// Creates an empty draft.
    fn begin(&mut self, draft: Draft<'_>) -> Result<(), AttemptError>;

    /// Puts a part into a draft, under this name.
    fn add_part(&mut self, draft: Draft<'_>, name: &str, part: Part) -> Result<(), AttemptError>;

    /// Puts [`SUCCESS`] into a draft.
    fn add_success(&mut self, draft: Draft<'_>, manifest: &Manifest) -> Result<(), AttemptError>;

    /// Makes a draft the output, durably and at once. Fails if the place is taken.
    fn reveal(&mut self, draft: Draft<'_>) -> Result<(), AttemptError>;

    /// Writes the piece to a table or topic together with its marker, unless that exists. Returns
    /// the offset of the next piece, which depends only on the part's bytes.
    fn deliver(&mut self, output: &Location, piece: Piece) -> Result<u64, AttemptError>;

    /// Removes the job's files and drafts. Later writes of its attempts fail.
    fn clear(&mut self) -> Result<(), AttemptError>;
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Occupant {
    Nothing,
    /// The output of the job with this id.
    Job(String),
    Other,
}

/// A hidden directory of one attempt, beside the output that it may become.
#[derive(Clone, Copy, Debug)]
pub struct Draft<'a> {
    pub output: &'a Place,
    pub attempt: AttemptId,
}

/// The lines of a part from an offset on, as many as one transaction takes.
#[derive(Clone, Copy, Debug)]
pub struct Piece {
    pub part: Part,
    pub offset: u64,
}

/// The content of [`SUCCESS`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub job: String,
    pub parts: Vec<ManifestPart>,
    pub counters: Counters,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManifestPart {
    pub name: String,
    pub bytes: u64,
    pub crc32c: u32,
}

/// The result for the history of an attempt that has written these files. From then on other tasks
/// rely on them, and the task never runs again.
pub fn complete(
    store: &mut dyn Store,
    files: &[String],
    report: &Report,
) -> Result<Payloads, AttemptError> {
    if !planted(Bug::CompletedBeforeStored) {
        store.seal(files)?;
    }
    Ok(payload::encode(report))
}

pub fn part_name(index: usize) -> String {
    format!("part-{index:05}")
}

/// One attempt to publish an output.
pub struct Commit {
    output: Location,
    attempt: AttemptId,
    parts: Vec<Part>,
    manifest: Manifest,
    /// What is left, with the next step at the end.
    steps: Vec<Step>,
}

#[derive(Clone, Copy)]
enum Step {
    Begin,
    AddPart(usize),
    AddSuccess,
    Reveal,
    Deliver(Piece),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    Unfinished,
    Published,
}

impl Commit {
    pub fn new(
        job: &str,
        attempt: AttemptId,
        output: Location,
        parts: Vec<Part>,
        counters: Counters,
    ) -> Commit {
        let listed = parts.iter().enumerate().map(|(index, part)| ManifestPart {
            name: part_name(index),
            bytes: part.bytes,
            crc32c: part.checksum,
        });
        let manifest = Manifest { job: job.to_owned(), parts: listed.collect(), counters };
        let (added, last) = ((0..parts.len()).map(Step::AddPart), [Step::AddSuccess, Step::Reveal]);
        let mut steps: Vec<Step> = if !matches!(output, Location::Files(_)) {
            let filled = parts.iter().filter(|part| part.bytes > 0);
            filled.map(|part| Step::Deliver(Piece { part: *part, offset: 0 })).collect()
        } else if planted(Bug::SuccessBeforeParts) {
            [Step::Begin].into_iter().chain(last).chain(added).collect()
        } else {
            [Step::Begin].into_iter().chain(added).chain(last).collect()
        };
        steps.reverse();
        Commit { output, attempt, parts, manifest, steps }
    }

    /// Takes the next step.
    pub fn step(&mut self, store: &mut dyn Store) -> Result<Progress, AttemptError> {
        if let Some(step) = self.steps.pop()
            && let Err(error) = self.take(step, store)
        {
            // Another attempt may have been faster, and the store may be cleared since.
            let Location::Files(output) = &self.output else { return Err(error) };
            match store.occupant(output)? {
                Occupant::Job(job) if job == self.manifest.job => self.steps.clear(),
                Occupant::Nothing => return Err(error),
                _ => return Err(AttemptError::Final(format!("{output} exists already"))),
            }
        }
        if !self.steps.is_empty() {
            return Ok(Progress::Unfinished);
        }
        if planted(Bug::StoreClearedBeforeCommit) {
            store.clear()?;
        }
        Ok(Progress::Published)
    }

    fn take(&mut self, step: Step, store: &mut dyn Store) -> Result<(), AttemptError> {
        let draft = || match &self.output {
            Location::Files(output) => Draft { output, attempt: self.attempt },
            _ => unreachable!("only directories have drafts"),
        };
        match step {
            Step::Begin => store.begin(draft()),
            Step::AddPart(index) => store.add_part(draft(), &part_name(index), self.parts[index]),
            Step::AddSuccess => store.add_success(draft(), &self.manifest),
            Step::Reveal => store.reveal(draft()),
            Step::Deliver(piece) => {
                let offset = store.deliver(&self.output, piece)?;
                assert!(offset > piece.offset, "a piece has at least one line");
                let rest = (offset < piece.part.bytes).then_some(Piece { offset, ..piece });
                self.steps.extend(rest.map(Step::Deliver));
                Ok(())
            }
        }
    }
}
