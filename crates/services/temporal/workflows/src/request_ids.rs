//! Idempotent Receiver: a caller whose answer was lost repeats its request under the same id.
//!
//! The record of a run or a schedule holds the ids of its last requests, and a run hands them to
//! the next one. An id that has to make room becomes a record of its own, and so does the id of a
//! start when another start follows. Such a record stays as long as its run, and three days at
//! least. So most workflows need no further record, and a late caller is still recognised.

use crate::failure::{Result, invalid};
use crate::limits::{NAME_BYTES, REQUEST_IDS, REQUEST_RETENTION_MS};
use crate::names;
use crate::records::Current;
use crate::runs::run::Run;
use crate::runs::run_ids::parse;
use crate::runs::signals::current;
use crate::work::Work;
use bytes::Bytes;

/// What gets requests: a chain of runs, or a schedule.
#[derive(Clone, Copy)]
pub(crate) struct Receiver {
    namespace: u32,
    /// Of the chain's first run, or of the schedule.
    number: u64,
    /// The run with which older ids stay; 0 for none.
    run: u64,
}

impl Receiver {
    pub(crate) fn of_run(run: &Run) -> Receiver {
        let number = parse(&run.record.first_run_id).map_or(run.number, |(_, first)| first);
        Receiver { namespace: run.namespace, number, run: run.number }
    }

    pub(crate) fn of_schedule(namespace: u32, number: u64) -> Receiver {
        Receiver { namespace, number, run: 0 }
    }

    /// Whether a request with this id came before. `last` are the ids in the receiver's record.
    pub(crate) fn knows(self, work: &Work<'_>, last: &[String], id: &str) -> Result<bool> {
        if id.is_empty() || last.iter().any(|known| known == id) {
            return Ok(!id.is_empty());
        }
        let name = names::request(self.namespace, self.number, id);
        Ok(last.len() >= REQUEST_IDS && work.draft.get(&name)?.is_some())
    }

    /// Remembers a request. Returns whether it is the first one with this id.
    pub(crate) fn admits(
        self,
        work: &mut Work<'_>,
        last: &mut Vec<String>,
        id: &str,
    ) -> Result<bool> {
        if id.is_empty() {
            return Ok(true);
        }
        // The record that keeps them would become too large for the log.
        if id.len() > NAME_BYTES {
            return invalid(format!("RequestId length exceeds limit of {NAME_BYTES} bytes."));
        }
        if self.knows(work, last, id)? {
            return Ok(false);
        }
        if last.len() >= REQUEST_IDS {
            let oldest = last.remove(0);
            if work.has_level_5() {
                let name = names::request(self.namespace, self.number, &oldest);
                work.draft.put(name.clone(), Bytes::new());
                work.expire(name, self.namespace, self.run, work.now_ms + REQUEST_RETENTION_MS);
            }
        }
        last.push(id.to_owned());
        Ok(true)
    }
}

/// Whether the run, or one before it in its chain, has had a request with this id.
pub(crate) fn is_known(work: &Work<'_>, run: &Run, id: &str) -> Result<bool> {
    Receiver::of_run(run).knows(work, &run.record.request_ids, id)
}

/// Remembers the request that has started the workflow's last run, since another start follows.
pub(crate) fn keep_start(work: &mut Work<'_>, namespace: u32, workflow: &str) -> Result<()> {
    let Some(known) = current(work, namespace, workflow)? else { return Ok(()) };
    if work.has_level_5() && !known.request_id.is_empty() {
        let name = names::earlier_start(namespace, workflow, &known.request_id);
        work.put(name.clone(), &known);
        work.expire(name, namespace, known.run, work.now_ms + REQUEST_RETENTION_MS);
    }
    Ok(())
}

/// The earlier run of a workflow that this request has led to, unless it is forgotten.
pub(crate) fn earlier_start(
    work: &Work<'_>,
    namespace: u32,
    workflow: &str,
    id: &str,
) -> Result<Option<Current>> {
    let name = names::earlier_start(namespace, workflow, id);
    let Some(record) = work.draft.get(&name)? else { return Ok(None) };
    let known: Current = work.decode(record, "an earlier start")?;
    Ok(work.has_run(namespace, known.run)?.then_some(known))
}
