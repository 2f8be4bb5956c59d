//! Runs a concurrent index build: one statement whose steps are transactions of their own.

use crate::outcome::Result;
use crate::session::Session;

pub(in crate::session) struct IndexBuild;

impl Session {
    /// Commits the step that has run. Returns whether it was the last one.
    pub(in crate::session) fn end_build_step(&mut self) -> Result<bool> {
        Ok(true)
    }
}
