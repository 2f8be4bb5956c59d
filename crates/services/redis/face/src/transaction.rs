//! The commands between MULTI and EXEC, and the keys of WATCH.

use crate::limits::{ARGUMENT_BYTES, BUDGET_UNIT_BYTES, FREE_BYTES, QUEUED_BYTES_MAX, QUEUED_MAX};
use bytes::Bytes;
use redis_commands::{Access, Answer, Call, END_OF_TRANSACTION, Ending, Watched, find};
use std::collections::VecDeque;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

#[derive(Default)]
pub(crate) struct Transaction {
    /// `None` outside MULTI.
    queued: Option<Queued>,
    pub(crate) watched: Vec<Watched>,
}

#[derive(Default)]
pub(crate) struct Queued {
    pub(crate) calls: Vec<Call>,
    /// Commands that concern the connection, with their places among all that were queued.
    pub(crate) own: VecDeque<(usize, Vec<Bytes>)>,
    /// The database that was chosen for the next calls.
    database: Option<u8>,
    /// On the port of the cluster: the slot of the keys.
    slot: Option<u16>,
    pub(crate) takes_space: bool,
    bytes: usize,
    /// A share of the node's memory for requests, once the commands are large together.
    memory: Option<OwnedSemaphorePermit>,
    /// A command was refused, so EXEC does nothing.
    is_void: bool,
}

impl Queued {
    /// The call to send after these, so that a budget rejects all of them or none.
    pub(crate) fn end_marker(&self) -> Option<Call> {
        self.takes_space
            .then(|| Call { database: 0, arguments: vec![END_OF_TRANSACTION.name.into()] })
    }

    /// Keeps the answers to the client's calls. A leader of an older version answers the marker
    /// with an error of its own, which means nothing.
    pub(crate) fn without_marker(&self, ending: Ending) -> Result<Ending, String> {
        let Ending::Done(mut answers) = ending else { return Ok(ending) };
        if let Some(Answer::Error(why)) = answers.get(self.calls.len())
            && why.starts_with("OOM ")
        {
            return Err(why.clone());
        }
        answers.truncate(self.calls.len());
        Ok(Ending::Done(answers))
    }
}

impl Transaction {
    pub(crate) fn is_open(&self) -> bool {
        self.queued.is_some()
    }

    pub(crate) fn begin(&mut self) {
        self.queued = Some(Queued::default());
    }

    pub(crate) fn discard(&mut self) {
        *self = Transaction::default();
    }

    /// Keeps a command for EXEC. The error is for the client.
    pub(crate) fn queue(&mut self, call: Call, budget: &Arc<Semaphore>) -> Result<(), String> {
        let Some(queued) = &mut self.queued else { return Ok(()) };
        let checked = queued.add(call, budget);
        queued.is_void |= checked.is_err();
        checked
    }

    /// Keeps a command for EXEC that concerns the connection. `chosen` is the database of the
    /// following calls, if it changes.
    pub(crate) fn queue_own(
        &mut self,
        arguments: Vec<Bytes>,
        chosen: Option<u8>,
        budget: &Arc<Semaphore>,
    ) -> Result<(), String> {
        let Some(queued) = &mut self.queued else { return Ok(()) };
        let call = Call { database: 0, arguments };
        let grown = queued.grow(&call, budget);
        queued.is_void |= grown.is_err();
        queued.own.push_back((queued.length(), call.arguments));
        queued.database = chosen.or(queued.database);
        grown
    }

    /// The database of the next call, if a queued command has chosen it.
    pub(crate) fn database(&self) -> Option<u8> {
        self.queued.as_ref().and_then(|queued| queued.database)
    }

    /// On the port of the cluster: the slot of the keys that are watched or queued.
    pub(crate) fn slot(&self) -> Option<u16> {
        let watched = self.watched.first().map(|first| redis_commands::ranges::slot(&first.key));
        watched.or_else(|| self.queued.as_ref()?.slot)
    }

    /// All further keys must have this slot.
    pub(crate) fn bind(&mut self, slot: u16) {
        if let Some(queued) = &mut self.queued {
            queued.slot = Some(slot);
        }
    }

    /// The queued calls, if they are few, and EXEC has nothing else to check or run.
    pub(crate) fn plain_calls(&self) -> Option<&[Call]> {
        let queued = self.queued.as_ref().filter(|_| self.watched.is_empty())?;
        let is_plain = !queued.is_void && queued.own.is_empty() && queued.memory.is_none();
        (is_plain && !queued.calls.is_empty()).then_some(&queued.calls[..])
    }

    pub(crate) fn length(&self) -> Option<usize> {
        self.queued.as_ref().map(Queued::length)
    }

    /// A command was refused before it could be queued.
    pub(crate) fn spoil(&mut self) {
        if let Some(queued) = &mut self.queued {
            queued.is_void = true;
        }
    }

    /// Ends the transaction. Returns what is to run, with the keys that must not have changed.
    pub(crate) fn end(&mut self) -> Result<(Queued, Vec<Watched>), &'static str> {
        if self.queued.is_none() {
            return Err("ERR EXEC without MULTI");
        }
        let Transaction { queued, watched } = std::mem::take(self);
        match queued {
            None => Err("ERR EXEC without MULTI"),
            Some(queued) if queued.is_void => {
                Err("EXECABORT Transaction discarded because of previous errors.")
            }
            Some(queued) => Ok((queued, watched)),
        }
    }
}

impl Queued {
    fn add(&mut self, call: Call, budget: &Arc<Semaphore>) -> Result<(), String> {
        let command = find(&call.arguments[0])?;
        command.check(&call.arguments)?;
        self.grow(&call, budget)?;
        self.takes_space |= command.access == Access::Write;
        self.calls.push(call);
        Ok(())
    }

    fn length(&self) -> usize {
        self.calls.len() + self.own.len()
    }

    fn grow(&mut self, call: &Call, budget: &Arc<Semaphore>) -> Result<(), String> {
        self.bytes += call.weight() + ARGUMENT_BYTES * call.arguments.len();
        if self.length() >= QUEUED_MAX || self.bytes > QUEUED_BYTES_MAX {
            return Err(format!(
                "ERR a transaction has at most {QUEUED_MAX} commands, and {QUEUED_BYTES_MAX} bytes"
            ));
        }
        if self.bytes > FREE_BYTES && self.memory.is_none() {
            let share = u32::try_from(QUEUED_BYTES_MAX / BUDGET_UNIT_BYTES).expect("it is small");
            let memory = Arc::clone(budget).try_acquire_many_owned(share);
            self.memory = Some(memory.map_err(|_| "ERR too many large transactions are open")?);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call(arguments: &[&'static str]) -> Call {
        let arguments = arguments.iter().map(|argument| (*argument).into()).collect();
        Call { database: 0, arguments }
    }

    #[test]
    fn a_refused_command_voids_the_transaction() {
        let (mut transaction, budget) = (Transaction::default(), Arc::new(Semaphore::new(0)));
        assert!(transaction.end().is_err());
        transaction.begin();
        assert_eq!(transaction.queue(call(&["set", "a", "1"]), &budget), Ok(()));
        assert!(transaction.queue(call(&["get"]), &budget).is_err());
        assert!(transaction.end().is_err_and(|error| error.starts_with("EXECABORT")));
        transaction.begin();
        assert_eq!(transaction.queue(call(&["get", "a"]), &budget), Ok(()));
        assert!(transaction.end().is_ok_and(|(queued, _)| !queued.takes_space));
        assert!(!transaction.is_open());
    }
}
