//! Procedure run: a DO or CALL that consists of several transactions.
//!
//! Each part between two ends of a transaction runs as a statement of its own. Invariant: an
//! attempt begins where the last transaction has ended, so nothing that is committed runs again.

use std::sync::Arc;

use sql_syntax::session::SessionStatement;

use super::Session;
use super::portal::Portal;
use super::transaction_block::{End, serialization_failure};
use crate::command::Command;
use crate::context::Run;
use crate::execute::Running;
use crate::outcome::Result;
use crate::plpgsql::procedure::{Ending, Procedure, Stop};
use crate::settings::Isolation;
use crate::step::{Need, Step};

/// How far the procedure of a portal is.
#[derive(Default)]
pub(super) struct ProcedureRun {
    /// As it was when its last transaction had ended.
    resumed: Option<Procedure>,
    /// As it is at the end of the open one.
    stopped: Option<(Procedure, Ending)>,
    /// The isolation, and whether it only reads, that AND CHAIN has handed on.
    chained: Option<(Isolation, bool)>,
}

impl ProcedureRun {
    pub(super) fn has_ended_transaction(&self) -> bool {
        self.resumed.is_some()
    }

    pub(super) fn is_ending_transaction(&self) -> bool {
        self.stopped.is_some()
    }

    pub(super) fn chained(&self) -> Option<(Isolation, bool)> {
        self.chained
    }
}

impl Session {
    /// Whether a statement may end transactions.
    pub(super) fn may_run_as_procedure(&self, command: &Command) -> bool {
        let is_program = matches!(
            command,
            Command::Session(SessionStatement::Do { .. } | SessionStatement::Call(_))
        );
        // Several statements of one query are a block of their own.
        is_program && !self.is_one_of_several && self.block.as_ref().is_none_or(|one| !one.explicit)
    }

    /// One attempt, up to the next end of a transaction or to that of the statement.
    pub(super) fn run_procedure(&mut self, portal: &mut Portal) -> Result<Running> {
        let mut run = portal.procedure.take().unwrap_or_default();
        let result = self.attempt_procedure(&mut run, portal);
        portal.procedure = Some(run);
        result
    }

    fn attempt_procedure(&mut self, run: &mut ProcedureRun, portal: &Portal) -> Result<Running> {
        run.stopped = None;
        let mut procedure = match &run.resumed {
            Some(resumed) => {
                // Without a snapshot, the attempt would begin again at its first statement.
                self.context.catalog()?;
                resumed.copy()
            }
            None => match self.begin_procedure(portal)? {
                Some(procedure) => procedure,
                None => return self.execute(&portal.statement),
            },
        };
        let temporary = self.context.temporary.clone();
        let stop = procedure.run(&mut self.context)?;
        if !Arc::ptr_eq(&temporary, &self.context.temporary) {
            // Calls may mean another function now.
            self.plans.clear();
        }
        crate::write::end_statement(&mut self.context)?;
        match stop {
            Stop::Returned(returned) => procedure.result(returned, &mut self.context),
            Stop::Ending(ending) => {
                run.stopped = Some((procedure, ending));
                Ok(Running::Empty)
            }
        }
    }

    fn begin_procedure(&mut self, portal: &Portal) -> Result<Option<Procedure>> {
        let statement = &portal.statement;
        Ok(match statement.command.is_planned() {
            true => {
                let plan = self.plan(statement)?;
                if portal.parameters.len() < plan.parameters.len() {
                    return Ok(None);
                }
                let run = Run { parameters: portal.parameters.clone(), ..Run::default() };
                Procedure::of_call(&plan, run, &mut self.context)?
            }
            false => Procedure::of_block(&statement.command, &mut self.context)?,
        })
    }

    /// Ends the transaction at which the procedure has stopped. Returns early until its outcome is
    /// known. `is_last` says that the client has sent nothing behind the statement.
    pub(super) fn end_within(&mut self, run: &mut ProcedureRun, is_last: bool) -> Result<()> {
        let Some((_, Ending { commits, chains })) = run.stopped else { return Ok(()) };
        if self.context.locks.is_retrying() && !is_last && !run.has_ended_transaction() {
            // The host may yet find that later answers differ, and report a rollback.
            return Err(serialization_failure().into());
        }
        let modes = (self.context.transaction.isolation, self.context.transaction.read_only);
        let is_alone = self.block.as_ref().is_none_or(|block| block.statements == 1);
        if !commits {
            self.roll_back();
        } else if self.commit()? == End::Conflict {
            run.stopped = None;
            return self.prepare_attempt(is_alone);
        }
        run.resumed = run.stopped.take().map(|(procedure, _)| procedure);
        (run.chained, self.attempts) = (chains.then_some(modes), 0);
        self.hand_out_notices();
        self.steps.push_back(Step::Need(Need::NextTransaction));
        Ok(())
    }
}
