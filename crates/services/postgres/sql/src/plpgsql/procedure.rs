//! Procedure: a program that may end its transaction, and goes on in the next one.
//!
//! That is a DO or CALL outside a transaction block, and what it runs with DO or CALL in turn. At
//! COMMIT or ROLLBACK it stops, with the frames of all its calls. The session ends the transaction,
//! and begins each attempt of the next one with a copy of these frames (`session::procedure_run`).

use std::sync::Arc;

use sql_syntax::session::{SessionStatement, TransactionStatement};
use sql_types::error::state;
use sql_types::value::datum::Datum;

use super::code::{Instruction, Source, Sql};
use super::embedded::Answer;
use super::frame::Frame;
use super::interpreter::Flow;
use super::{Language, Shape, compiler, depend_on, domains};
use crate::catalog::Routine;
use crate::command::Command;
use crate::context::{Context, Run};
use crate::execute::evaluate::evaluate_all;
use crate::execute::{Rows, Running, Tag};
use crate::outcome::{Fail, Result, refuse};
use crate::plan::{Expr, OutputColumn, Plan, PlanKind};

pub(crate) struct Procedure {
    frame: Frame,
    /// The instruction that runs next, or that waits for the callee.
    at: usize,
    /// `None` for DO.
    routine: Option<Arc<Routine>>,
    /// Of its OUT parameters.
    columns: Option<Arc<[OutputColumn]>>,
    callee: Option<Box<Procedure>>,
}

/// COMMIT or ROLLBACK.
#[derive(Clone, Copy)]
pub(crate) struct Ending {
    pub(crate) commits: bool,
    /// AND CHAIN: the next transaction has the same modes.
    pub(crate) chains: bool,
}

/// Why a procedure has stopped.
pub(crate) enum Stop {
    Ending(Ending),
    /// With the value of RETURN, if there was one.
    Returned(Option<Datum>),
}

impl Procedure {
    /// `None` unless the command is a DO in PL/pgSQL.
    pub(crate) fn of_block(command: &Command, context: &mut Context) -> Result<Option<Self>> {
        let Command::Session(SessionStatement::Do { language, body }) = command else {
            return Ok(None);
        };
        if language != "plpgsql" {
            return Ok(None);
        }
        context.catalog()?;
        let frame = Frame::new(Arc::new(compiler::compile(context, None, body)?));
        Ok(Some(Self { frame, at: 0, routine: None, columns: None, callee: None }))
    }

    /// Computes the arguments of a CALL. `None` if the procedure may not end transactions.
    pub(crate) fn of_call(plan: &Plan, run: Run, context: &mut Context) -> Result<Option<Self>> {
        let PlanKind::Call(whole @ Expr::Program(call)) = &*plan.kind else { return Ok(None) };
        let routine = &call.routine;
        let has_own_session = routine.security_definer || !routine.settings.is_empty();
        if routine.language != Language::PlPgSql || has_own_session || whole.has_subquery() {
            return Ok(None);
        }
        let arguments =
            context.nested(run, |context| evaluate_all(&call.arguments, &[], context))?;
        domains::check_arguments(routine, &arguments, context)?;
        depend_on(routine, context)?;
        let mut frame = Frame::new(context.program(routine)?);
        frame.shape = Shape::of(routine, context)?;
        frame.begin(arguments);
        let (routine, columns) = (Some(routine.clone()), plan.columns.clone());
        Ok(Some(Self { frame, at: 0, routine, columns, callee: None }))
    }

    /// For another attempt from where it has stopped with an [`Ending`].
    pub(crate) fn copy(&self) -> Self {
        Self {
            frame: self.frame.copy(),
            at: self.at,
            routine: self.routine.clone(),
            columns: self.columns.clone(),
            callee: self.callee.as_ref().map(|callee| Box::new(callee.copy())),
        }
    }

    /// Runs up to the next end of a transaction, or to its own.
    pub(crate) fn run(&mut self, context: &mut Context) -> Result<Stop> {
        match self.routine.clone() {
            Some(routine) => context.within(&routine, false, |context| self.go_on(context)),
            None => self.go_on(context),
        }
    }

    /// What the client gets when it has returned.
    pub(crate) fn result(self, returned: Option<Datum>, context: &mut Context) -> Result<Running> {
        let tag = if self.routine.is_some() { "CALL" } else { "DO" }.to_owned();
        let Answer { columns, rows, .. } = self.answer(returned, context)?;
        Ok(match columns {
            Some(columns) => {
                Running::Rows { columns, rows: Rows::Ready(rows.into()), tag: Tag::Fixed(tag) }
            }
            None => Running::Complete(tag),
        })
    }

    fn answer(self, returned: Option<Datum>, context: &mut Context) -> Result<Answer> {
        let Some(routine) = &self.routine else { return Ok(Answer::default()) };
        let value = self.frame.result(routine, returned, context)?;
        domains::check_result(routine, &value, context)?;
        if self.columns.is_none() {
            return Ok(Answer::default());
        }
        let row = match value {
            Datum::Record(record) => record.values.clone(),
            value => vec![value],
        };
        Ok(Answer { columns: self.columns, rows: vec![row], count: 1, ..Answer::default() })
    }

    fn go_on(&mut self, context: &mut Context) -> Result<Stop> {
        let depth = context.locks.depth();
        let stop = context.running(self.frame.program.clone(), |it| self.run_code(it));
        context.locks.leave_blocks(depth, &stop);
        stop
    }

    fn run_code(&mut self, context: &mut Context) -> Result<Stop> {
        let program = self.frame.program.clone();
        while let Some(instruction) = program.code.get(self.at) {
            context.programs.calls.go_to(Some(self.at));
            context.charge(1)?;
            self.at = match self.step(instruction, context) {
                Ok(Ok(Flow::Next)) => self.at + 1,
                Ok(Ok(Flow::To(next))) => next,
                Ok(Ok(Flow::Return(value))) => return Ok(Stop::Returned(value)),
                Ok(Err(ending)) => {
                    self.frame.hold_loops(context)?;
                    self.at += usize::from(self.callee.is_none());
                    return Ok(Stop::Ending(ending));
                }
                Err(Fail::Error(error)) => self.frame.handle(*error, context)?,
                Err(pause) => return Err(pause),
            };
        }
        Ok(Stop::Returned(None))
    }

    /// Runs one instruction, unless that or its callee ends the transaction.
    fn step(&mut self, step: &Instruction, context: &mut Context) -> Result<Result<Flow, Ending>> {
        let Instruction::Run { source: source @ Source::Fixed(sql), into } = step else {
            return self.frame.step(step, self.at, context).map(Ok);
        };
        if let Some(ending) = ending_of(&sql.prepared.command) {
            if self.frame.catches_errors() {
                let verb = if ending.commits { "commit" } else { "roll back" };
                let message = format!("cannot {verb} while a subtransaction is active");
                return refuse(state::INVALID_TERMINATION, message);
            }
            return Ok(Err(ending));
        }
        let Some(mut callee) = self.callee(sql, context)? else {
            return self.frame.step(step, self.at, context).map(Ok);
        };
        match context.quoting(&sql.quote, |context| callee.run(context))? {
            Stop::Ending(ending) => {
                self.callee = Some(callee);
                Ok(Err(ending))
            }
            Stop::Returned(returned) => {
                let answer = callee.answer(returned, context)?;
                self.frame.take_answer(source, into.as_ref(), answer, context)?;
                Ok(Ok(Flow::Next))
            }
        }
    }

    /// The procedure that a statement has begun or begins, if that may end the transaction.
    fn callee(&mut self, sql: &Sql, context: &mut Context) -> Result<Option<Box<Self>>> {
        if let Some(begun) = self.callee.take() {
            return Ok(Some(begun));
        }
        let new = match sql.is_call() {
            _ if self.frame.catches_errors() => None,
            true => {
                let plan = self.frame.plan_of(sql, context)?;
                if plan.columns.is_some() {
                    // A wrong argument is found before the callee commits anything.
                    self.frame.outputs_of_call(sql, context)?;
                }
                Self::of_call(&plan, self.frame.run_with_values(), context)?
            }
            false => Self::of_block(&sql.prepared.command, context)?,
        };
        Ok(new.map(Box::new))
    }
}

fn ending_of(command: &Command) -> Option<Ending> {
    let Command::Session(SessionStatement::Transaction(statement)) = command else { return None };
    match *statement {
        TransactionStatement::Commit { chain } => Some(Ending { commits: true, chains: chain }),
        TransactionStatement::Rollback { chain } => Some(Ending { commits: false, chains: chain }),
        _ => None,
    }
}
