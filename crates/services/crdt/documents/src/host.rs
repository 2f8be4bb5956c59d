//! `Host`: all that rooms need from their member.

use crate::job::{Job, JobFailure, JobOutput};
use crate::rooms::DocumentId;
use clocks::NodeId;
use crdt_available_tasks::{Clock, Databases};
use memory::Pool;
use std::sync::Arc;
use std::time::Duration;
use tasks::Pending;

/// Makes a task: once at first, and again after each panic of the task.
pub type StartTask = Box<dyn FnMut() -> Pending<()> + Send>;

/// The member that rooms run at. The web face and the simulator both are one.
pub trait Host: Clock + Send {
    fn member(&self) -> NodeId;

    /// All members but this one.
    fn others(&self) -> Vec<NodeId>;

    fn databases(&self) -> &dyn Databases;

    /// What the clients of all protocols share.
    fn memory(&self) -> &Arc<Pool>;

    /// Runs a task that nothing waits for. It ends with the member's process.
    fn spawn(&self, start: StartTask);

    /// Runs a job where it cannot harm the member. Checks do not wait for other kinds.
    fn run(&self, job: Job) -> Pending<Result<JobOutput, JobFailure>>;

    /// For metrics and the log.
    fn report(&self, document: &DocumentId, event: Event<'_>);
}

/// What has happened in a room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event<'a> {
    /// One of [`Event::CALLS`] has ended.
    Call { name: &'static str, took: Duration, has_failed: bool },
    /// A field holds no update, and is left as it is.
    Skipped { field: &'a [u8] },
    /// An edit does not fit. Later edits of its client build on it, so they are not saved either.
    TooLarge,
}

impl Event<'_> {
    pub const SAVE: &'static str = "save";
    pub const SYNC: &'static str = "sync";
    pub const COMPACT: &'static str = "compact";
    pub const CALLS: [&'static str; 3] = [Event::SAVE, Event::SYNC, Event::COMPACT];
}
