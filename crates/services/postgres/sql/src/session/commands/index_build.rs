//! Runs an index build: one statement whose steps are transactions of their own.
//!
//! The portal starts the statement once for each step, so a step waits and is cancelled as any
//! statement is. Not here: what the steps do (`ddl::index_build`).

use sql_rows::limits::STAGES_LEVEL;
use sql_syntax::definition::Definition;
use sql_types::error::state;

use crate::ddl::{self, BuildStatement};
use crate::execute::Running;
use crate::limits::STATEMENT_ATTEMPTS;
use crate::outcome::{Fail, Result};
use crate::session::Session;
use crate::session::transaction_block::{End, serialization_failure};
use crate::settings::Isolation;

/// How often a step runs again after an unknown outcome. A change of leader causes one.
const UNKNOWN_OUTCOMES: u32 = 3;

pub(in crate::session) struct IndexBuild {
    steps: ddl::IndexBuild,
    /// Of the current step.
    conflicts: u32,
    unknown_outcomes: u32,
}

/// The statement, if it builds indexes in steps where it can.
fn build_statement(definition: &Definition) -> Option<BuildStatement<'_>> {
    match definition {
        Definition::CreateIndex(create) if create.concurrently => {
            Some(BuildStatement::Create(create))
        }
        Definition::Reindex(reindex) => Some(BuildStatement::Reindex(reindex)),
        _ => None,
    }
}

impl Session {
    /// Runs the next step of a build, or the first one. `None` if the statement is to run within
    /// one transaction.
    pub(super) fn run_build_step(&mut self, definition: &Definition) -> Result<Option<Running>> {
        let Some(statement) = build_statement(definition) else { return Ok(None) };
        if self.index_build.is_none() && !self.may_build_in_steps()? {
            return Ok(None);
        }
        // Each step has to see the changes that it has waited for.
        self.context.transaction.isolation = Isolation::ReadCommitted;
        if let Some(build) = &mut self.index_build {
            build.steps.run_step(&mut self.context, statement)?;
        } else {
            ddl::access::authorize(&mut self.context, definition)?;
            let mut steps = ddl::IndexBuild::new(&mut self.context, statement)?;
            steps.run_step(&mut self.context, statement)?;
            let build = IndexBuild { steps, conflicts: 0, unknown_outcomes: 0 };
            self.index_build = Some(Box::new(build));
        }
        Ok(Some(Running::Complete(definition.tag().to_owned())))
    }

    /// Its commits must not include other statements, and all members must know building indexes.
    fn may_build_in_steps(&mut self) -> Result<bool> {
        let is_alone = !self.is_one_of_several
            && self.block.as_ref().is_some_and(|block| !block.explicit && block.statements == 1);
        Ok(is_alone && self.context.transaction()?.feature_level() >= STAGES_LEVEL)
    }

    /// Commits the step that has run. Returns whether it was the last one.
    pub(in crate::session) fn end_build_step(&mut self) -> Result<bool> {
        let end = self.commit();
        let build = self.index_build.as_mut().expect("a step has run");
        match end {
            Ok(End::Committed) => {
                (build.conflicts, build.unknown_outcomes) = (0, 0);
                if build.steps.on_commit() {
                    self.index_build = None;
                    return Ok(true);
                }
            }
            Ok(End::Conflict) if build.conflicts < STATEMENT_ATTEMPTS => {
                build.conflicts += 1;
                build.steps.on_conflict();
            }
            Ok(End::Conflict) => return Err(serialization_failure().into()),
            Err(Fail::Error(error))
                if error.code == state::COMPLETION_UNKNOWN
                    && build.unknown_outcomes < UNKNOWN_OUTCOMES =>
            {
                build.unknown_outcomes += 1;
            }
            Err(fail) => return Err(fail),
        }
        Ok(false)
    }
}
