//! Job Process: what a child of the node does (`children`). It runs the jobs on its standard input
//! until that ends.

use crate::limits::{CHECK_STACK_BYTES, JOB_BYTES_MAX, MERGE_STACK_BYTES};
use crdt_documents::Job;
use rustix::process::{
    DumpableBehavior, Resource, Rlimit, Signal, set_dumpable_behavior,
    set_parent_process_death_signal, setrlimit,
};
use std::io::{self, Read, Write};

/// Runs the hidden command `document-jobs`.
///
/// # Errors
/// One sentence: the process cannot be limited, or the node has sent no job.
///
/// # Panics
/// If a job does.
pub fn run_jobs(memory_bytes: u64) -> Result<(), String> {
    confine(memory_bytes).map_err(|error| format!("cannot limit this process: {error}"))?;
    let (mut input, mut output) = (io::stdin().lock(), io::stdout().lock());
    while let Some(job) = read_job(&mut input).map_err(|error| format!("no job: {error}"))? {
        // Whatever passes a check is far from overflowing the stack of a merge.
        let stack = if job.kind.is_check() { CHECK_STACK_BYTES } else { MERGE_STACK_BYTES };
        let thread = std::thread::Builder::new().stack_size(stack).spawn(move || job.run());
        let done = thread.map_err(|error| format!("cannot start a thread: {error}"))?.join();
        let frame = done.unwrap_or_else(|panic| std::panic::resume_unwind(panic)).encode();
        let length = u32::try_from(frame.len()).map_err(|_| "an output is too long")?;
        let parts = [&length.to_be_bytes()[..], &frame];
        let sent = parts.iter().try_for_each(|part| output.write_all(part));
        sent.and_then(|()| output.flush()).map_err(|error| format!("the node is gone: {error}"))?;
    }
    Ok(())
}

fn confine(memory_bytes: u64) -> io::Result<()> {
    // If memory runs short all the same, the kernel is to end this process and not the node. `ps`
    // would show it as `exe`. It works without both.
    let _ = std::fs::write("/proc/self/oom_score_adj", "1000");
    let _ = std::fs::write("/proc/self/comm", "quorate-yjs");
    let limit = |most| Rlimit { current: Some(most), maximum: Some(most) };
    setrlimit(Resource::Data, limit(memory_bytes))?;
    // Clients could fill the disk with core dumps. A piped dump ignores `Resource::Core`.
    set_dumpable_behavior(DumpableBehavior::NotDumpable)?;
    // A job that never ends would not notice the end of its input.
    Ok(set_parent_process_death_signal(Some(Signal::KILL))?)
}

/// `None` at the end of the input.
fn read_job(input: &mut impl Read) -> io::Result<Option<Job>> {
    let mut length = [0; 4];
    match input.read_exact(&mut length) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        read => read?,
    }
    let length = u32::from_be_bytes(length) as usize;
    if length > JOB_BYTES_MAX {
        return Err(io::Error::other("it is too long"));
    }
    let mut frame = vec![0; length];
    input.read_exact(&mut frame)?;
    Job::decode(frame.into()).map(Some).map_err(|malformed| io::Error::other(malformed.0))
}
