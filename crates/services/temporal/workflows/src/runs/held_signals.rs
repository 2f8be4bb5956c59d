//! Held Signals: lets a busy run close.
//!
//! A task cannot close its run if events have come meanwhile, and under steady signals they always
//! have. So after such a try, the next task runs undisturbed: callers are refused and their SDKs
//! repeat the call, and the signals of other runs wait here. They reach the next run, if one
//! follows.

use crate::failure::{Refusal, Result};
use crate::limits::BUFFERED_BYTES;
use crate::names::Part;
use crate::records::TaskRecord;
use crate::runs::closing::all;
use crate::runs::run::Run;
use crate::work::{Effect, Work};
use prost::Message;

/// What a held signal counts at least, so that their number is bounded too.
const SIGNAL_BYTES: u32 = 1024;

/// Whether a worker has the task that tries again to close the run.
pub(crate) fn is_closing(run: &Run) -> bool {
    run.record.has_tried_to_close && run.record.task.as_ref().is_some_and(TaskRecord::is_started)
}

/// Refuses a caller while the run is closing.
pub(crate) fn check(run: &Run) -> Result<()> {
    if is_closing(run) {
        let text = "workflow operation can not be applied because workflow is closing";
        return Err(Refusal::busy(text).into());
    }
    Ok(())
}

/// Keeps a signal of another run until the task ends. If too much is held, the run gets it all.
pub(crate) fn hold(work: &mut Work<'_>, run: &mut Run, signal: &Effect) -> Result<()> {
    let name = run.part(Part::Held, work.number());
    work.put(name, signal);
    run.record.held_bytes += SIGNAL_BYTES.max(signal.encoded_len() as u32);
    if run.record.held_bytes > BUFFERED_BYTES {
        run.record.has_tried_to_close = false;
        release(work, run)?;
    }
    Ok(())
}

/// Sends the held signals again, before any later ones.
pub(crate) fn release(work: &mut Work<'_>, run: &mut Run) -> Result<()> {
    if std::mem::take(&mut run.record.held_bytes) == 0 {
        return Ok(());
    }
    for (name, signal) in all::<Effect>(work, run, Part::Held)?.into_iter().rev() {
        work.draft.delete(name);
        work.next_of_all(signal);
    }
    Ok(())
}
