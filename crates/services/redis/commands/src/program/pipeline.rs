//! Pipeline: one program for the writes, reads and transactions that a client has sent together.
//!
//! ```text
//! pipeline|begin  SET a 1  GET a  multi|begin  INCR b  EXPIRE b 9  multi|end  DEL a
//! ```
//! The marks are calls, so they follow their slots. A budget rejects each transaction as a whole,
//! and each other call alone. All writes wait for the reads, and their answers are logged.
//! So the reads share a little fuel; without it, the program is too large and does nothing.
//!
//! Not here: which requests go together (the face).

use crate::answer::Answer;
use crate::command::{Access, Command, Merging, command};
use crate::failure::{Failure, Result};
use crate::limits::PIPELINE_READ_FUEL;
use crate::program::Call;
use std::cell::Cell;
use structures::frame;

/// No command of clients: the first call of a pipeline's program.
pub const START_OF_PIPELINE: Command = mark("pipeline|begin");
/// In a pipeline, it stands before a transaction that may take space.
pub const START_OF_TRANSACTION: Command = mark("multi|begin");
/// It follows such a transaction, in any program.
pub const END_OF_TRANSACTION: Command = mark("multi|end");

const fn mark(name: &'static str) -> Command {
    command(name, 1, Access::Free, Merging::Apart, |_, _| Ok(Answer::OK))
}

pub(crate) fn is_mark(call: &impl AsRef<Call>, mark: &Command) -> bool {
    call.as_ref().arguments[0] == mark.name
}

/// How many of a pipeline's next calls a budget judges alike, and whether they are a transaction.
pub(crate) fn next_stretch<C: AsRef<Call>>(calls: &[C]) -> (usize, bool) {
    let place_of = |mark| calls.iter().position(|call| is_mark(call, mark));
    match place_of(&START_OF_TRANSACTION) {
        Some(0) => (place_of(&END_OF_TRANSACTION).map_or(calls.len(), |end| end + 1), true),
        start => (start.unwrap_or(calls.len()), false),
    }
}

/// What the reads of a pipeline may still read and answer.
pub(crate) struct ReadFuel(Cell<usize>);

impl ReadFuel {
    /// `None` if the calls are no pipeline.
    pub(crate) fn of<C: AsRef<Call>>(calls: &[C]) -> Option<ReadFuel> {
        let is_pipeline = calls.first().is_some_and(|first| is_mark(first, &START_OF_PIPELINE));
        is_pipeline.then(|| ReadFuel(Cell::new(PIPELINE_READ_FUEL)))
    }

    pub(crate) fn spend(&self, read: impl FnOnce() -> Result<Answer>) -> Result<Answer> {
        let mut left = self.0.get();
        let answer = frame::within(&mut left, read);
        let weight = answer.as_ref().map_or(0, Answer::weight);
        self.0.set(left.checked_sub(weight).ok_or(Failure::TooLarge)?);
        answer
    }
}
