//! Ends an attempt from another thread, with all processes that its commands have started.
//!
//! Each command runs in a process group whose leader is a guard: a shell that waits for the end of
//! its input and then kills the group. So the group also ends with a worker that is killed, and no
//! signal goes to a process id that may have been reused.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::error::about;

/// A command's own `kill 0` must not end the guard.
const GUARD: &str = "trap '' HUP INT TERM; read -r _; kill -s KILL 0";

#[derive(Default)]
pub(crate) struct Cancellation {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Why the attempt is cancelled, once it is.
    reason: Option<String>,
    /// The input of each guard, by its process id.
    guards: BTreeMap<u32, ChildStdin>,
}

/// Its processes are killed when it is dropped.
pub(super) struct ProcessGroup<'a> {
    cancellation: &'a Cancellation,
    guard: Child,
}

impl Cancellation {
    pub(crate) fn cancel(&self, reason: &str) {
        *self.state() = State { reason: Some(reason.to_owned()), guards: BTreeMap::new() };
    }

    pub(crate) fn check(&self) -> io::Result<()> {
        self.state().reason.clone().map_or(Ok(()), |reason| Err(io::Error::other(reason)))
    }

    /// Starts a command in a new group.
    pub(super) fn spawn(&self, command: &mut Command) -> io::Result<(Child, ProcessGroup<'_>)> {
        let cannot = |error| about("cannot start /bin/sh", &error);
        let mut guard = Command::new("/bin/sh");
        guard.args(["-c", GUARD]).env_clear().process_group(0);
        guard.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        let mut group = ProcessGroup { cancellation: self, guard: guard.spawn().map_err(cannot)? };
        let child = command.process_group(group.guard.id() as i32).spawn().map_err(cannot)?;
        // After a cancellation the input is dropped here, once the command is in the group.
        let (input, mut state) = (group.guard.stdin.take(), self.state());
        if state.reason.is_none() {
            state.guards.extend(input.map(|input| (group.guard.id(), input)));
        }
        Ok((child, group))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ProcessGroup<'_> {
    pub(super) fn kill(&self) {
        self.cancellation.state().guards.remove(&self.guard.id());
    }
}

impl Drop for ProcessGroup<'_> {
    fn drop(&mut self) {
        self.kill();
        drop(self.guard.wait());
    }
}
