//! Grants: how much memory an operator may fill before it spills.
//!
//! An operator gets a floor in any case, and asks for more in steps, up to `work_mem`. A refusal
//! makes it spill. The statement's reservation covers the floors of a few operators. It waits for
//! that once it holds more than a little, and at the latest before its first step.
//!
//! Invariant: a query that begins again gets the same answers as before, so it spills at the same
//! rows and returns its rows in the same order.

use mutants::Threshold;

use super::Context;
use crate::lazy::Lazy;
use crate::outcome::Result;

/// What an operator may fill without asking.
const FIRST_BYTES: usize = 256 << 10;
const STEP_BYTES: usize = 512 << 10;
/// So many operators fit into a reservation at their floor, and into a session at `work_mem`.
const OPERATORS: usize = 4;

/// The memory of one operator, in bytes.
#[derive(Clone, Copy)]
pub(crate) struct Grant {
    granted: usize,
    most: usize,
}

/// What the pool has answered to the operators of a run, in the order of their requests.
#[derive(Clone, Default)]
pub(crate) struct GrantLog {
    answers: Lazy<Vec<bool>>,
    asked: usize,
}

impl GrantLog {
    pub(crate) fn begin_again(&mut self) {
        self.asked = 0;
    }
}

impl Grant {
    /// `most` is [`Context::work_memory`], or a part of it.
    pub(crate) fn up_to(most: usize) -> Self {
        Self { granted: most.min(FIRST_BYTES), most }
    }

    pub(crate) fn bytes(self) -> usize {
        self.granted
    }

    /// The operator has freed its memory, and has to ask for it again.
    pub(crate) fn give_back(&mut self) {
        *self = Self::up_to(self.most);
    }

    /// Whether an operator that holds so much has to spill.
    #[inline]
    pub(crate) fn is_exceeded(&mut self, bytes: usize, context: &mut Context) -> Result<bool> {
        Ok(Threshold::WorkMemory.crossed_if(!self.covers(bytes, context)?))
    }

    /// The opposite, for an operator with another threshold. It may fail with `Need::Thread`.
    #[inline]
    pub(crate) fn covers(&mut self, bytes: usize, context: &mut Context) -> Result<bool> {
        if bytes > self.granted {
            self.grow(bytes, context)?;
        }
        Ok(bytes <= self.granted)
    }

    #[cold]
    fn grow(&mut self, bytes: usize, context: &mut Context) -> Result<()> {
        self.granted = self.granted.max(self.most.min(context.operator_floor()));
        if bytes > self.granted {
            context.work.reserve_minimum()?;
        }
        let wanted = self.most.min(bytes.saturating_add(STEP_BYTES));
        if self.granted < bytes.min(wanted) && context.grants_step() {
            self.granted = wanted;
        }
        Ok(())
    }
}

impl Context {
    /// Bytes that an operator of a query keeps in memory at most: `work_mem`, if the session has
    /// room for that.
    pub(crate) fn work_memory(&self) -> usize {
        let most = self.work.memory_limit() / OPERATORS;
        Threshold::WorkMemory.of(self.settings.work_memory.min(most))
    }

    /// Bytes that an operator gets however full the pool is.
    pub(crate) fn operator_floor(&self) -> usize {
        self.work.minimum_bytes() / OPERATORS
    }

    fn grants_step(&mut self) -> bool {
        let log = &mut self.statement.run.grants;
        if log.asked == log.answers.len() {
            let is_granted = self.work.may_grow(STEP_BYTES)
                || self.statement_cache.shrink() && self.work.may_grow(STEP_BYTES);
            log.answers.push(is_granted);
        }
        log.asked += 1;
        log.answers[log.asked - 1]
    }
}
