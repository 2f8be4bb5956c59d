//! The store and the outputs of a job, in memory. Each step is atomic, and a file that was not
//! sealed is lost with the machine that wrote it.

use super::random_job::Line;
use mapreduce_jobs::attempt::{AttemptError, AttemptId, Part};
use mapreduce_jobs::commit::{Draft, Manifest, Occupant, Piece, Store};
use mapreduce_jobs::location::{Location, Place};
use std::collections::{BTreeMap, BTreeSet};

/// Lines of one transaction.
const PIECE_LINES: u64 = 2;

#[derive(Default)]
pub(super) struct Files {
    stored: BTreeMap<String, File>,
    pub(super) is_cleared: bool,
    drafts: BTreeMap<AttemptId, Directory>,
    pub(super) directories: BTreeMap<Place, Directory>,
    pub(super) rows: BTreeMap<Location, Vec<Line>>,
    markers: BTreeSet<(AttemptId, u64)>,
}

struct File {
    lines: Vec<Line>,
    /// The worker in whose memory it is. None once it is sealed.
    unsealed_at: Option<u64>,
}

#[derive(Default)]
pub(super) struct Directory {
    pub(super) parts: BTreeMap<String, Vec<Line>>,
    pub(super) success: Option<Manifest>,
}

fn missing(name: impl std::fmt::Display) -> AttemptError {
    AttemptError::Failed(format!("{name} is missing"))
}

impl Files {
    pub(super) fn write(
        &mut self,
        name: &str,
        lines: Vec<Line>,
        worker: u64,
    ) -> Result<(), AttemptError> {
        if self.is_cleared {
            return Err(missing("the store"));
        }
        self.stored.insert(name.to_owned(), File { lines, unsealed_at: Some(worker) });
        Ok(())
    }

    pub(super) fn read(&self, name: &str) -> Result<Vec<Line>, AttemptError> {
        self.stored.get(name).map(|file| file.lines.clone()).ok_or_else(|| missing(name))
    }

    pub(super) fn on_machine_lost(&mut self, worker: u64) {
        self.stored.retain(|_, file| file.unsealed_at != Some(worker));
    }

    fn draft(&mut self, draft: Draft<'_>) -> Result<&mut Directory, AttemptError> {
        self.drafts.get_mut(&draft.attempt).ok_or_else(|| missing("the draft"))
    }
}

impl Store for Files {
    fn seal(&mut self, files: &[String]) -> Result<(), AttemptError> {
        for name in files {
            self.stored.get_mut(name).ok_or_else(|| missing(name))?.unsealed_at = None;
        }
        Ok(())
    }

    fn occupant(&mut self, output: &Place) -> Result<Occupant, AttemptError> {
        Ok(match self.directories.get(output) {
            None => Occupant::Nothing,
            Some(Directory { success: Some(manifest), .. }) => Occupant::Job(manifest.job.clone()),
            Some(_) => Occupant::Other,
        })
    }

    fn begin(&mut self, draft: Draft<'_>) -> Result<(), AttemptError> {
        self.drafts.insert(draft.attempt, Directory::default());
        Ok(())
    }

    fn add_part(&mut self, draft: Draft<'_>, name: &str, part: Part) -> Result<(), AttemptError> {
        let lines = self.read(&part.attempt.lines_file())?;
        self.draft(draft)?.parts.insert(name.to_owned(), lines);
        Ok(())
    }

    fn add_success(&mut self, draft: Draft<'_>, manifest: &Manifest) -> Result<(), AttemptError> {
        self.draft(draft)?.success = Some(manifest.clone());
        Ok(())
    }

    fn reveal(&mut self, draft: Draft<'_>) -> Result<(), AttemptError> {
        if self.directories.contains_key(draft.output) {
            return Err(AttemptError::Failed(format!("{} exists", draft.output)));
        }
        let directory = self.drafts.remove(&draft.attempt).ok_or_else(|| missing("the draft"))?;
        self.directories.insert(draft.output.clone(), directory);
        Ok(())
    }

    fn deliver(&mut self, output: &Location, piece: Piece) -> Result<u64, AttemptError> {
        let Piece { part, offset } = piece;
        let lines = self.read(&part.attempt.lines_file())?;
        if self.markers.insert((part.attempt, offset)) {
            let rows = lines.into_iter().skip(offset as usize).take(PIECE_LINES as usize);
            self.rows.entry(output.clone()).or_default().extend(rows);
        }
        Ok(offset + PIECE_LINES)
    }

    fn clear(&mut self) -> Result<(), AttemptError> {
        self.stored.clear();
        self.drafts.clear();
        self.is_cleared = true;
        Ok(())
    }
}
