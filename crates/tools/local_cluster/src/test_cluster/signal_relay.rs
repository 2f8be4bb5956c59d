//! Signal Relay: the supervisor's end of the launcher's pipe, on a thread of its own.
//!
//! A byte is a signal for the command. Before the command runs, it ends the supervisor instead. So
//! does the end of the pipe, which means that the launcher was killed.
//!
//! Ctrl-C goes to the whole process group, and so has reached the command already. A second SIGINT
//! would cut its teardown short. The supervisor recognizes that case by getting the signal too.

use std::future::poll_fn;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::Poll;
use std::time::Duration;

use rustix::fs::{Mode, OFlags, fcntl_setfl};
use rustix::process::{Signal, kill_process};
use tokio::process::Child;
use tokio::runtime::Runtime;
use tokio::signal::unix::{self, SignalKind};

use super::{clean_up, descendants};

/// The name of the pipe in the cluster's directory.
pub(super) const PIPE: &str = "signals";

const RELAYED: [Signal; 6] =
    [Signal::INT, Signal::QUIT, Signal::TERM, Signal::HUP, Signal::USR1, Signal::USR2];
/// Those that a terminal sends for a key.
const TYPED: [Signal; 2] = [Signal::INT, Signal::QUIT];
/// How long the supervisor's own copy of a signal may take.
const OWN_COPY_WITHIN: Duration = Duration::from_millis(100);

/// Catches the signals that are relayed.
pub(super) struct Signals(Vec<(Signal, unix::Signal)>);

impl Signals {
    /// Under `nohup`, SIGHUP stays ignored, also for the command.
    pub(super) fn listen() -> Result<Signals, String> {
        let wanted = RELAYED.into_iter().filter(|one| *one != Signal::HUP || !is_ignored(*one));
        let listen = |one: Signal| Ok((one, unix::signal(SignalKind::from_raw(one.as_raw()))?));
        let all = wanted.map(listen).collect::<std::io::Result<_>>();
        all.map(Signals).map_err(|error| format!("cannot listen for signals: {error}"))
    }

    /// The number of the next one.
    pub(super) async fn next(&mut self) -> u8 {
        poll_fn(|context| {
            let mut all = self.0.iter_mut();
            let arrived = all.find_map(|(one, stream)| {
                stream.poll_recv(context).is_ready().then(|| u8::try_from(one.as_raw()).ok())?
            });
            arrived.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    async fn also_gets(&mut self, signal: Signal) -> bool {
        let Some((_, stream)) = self.0.iter_mut().find(|(one, _)| *one == signal) else {
            return false;
        };
        tokio::time::timeout(OWN_COPY_WITHIN, stream.recv()).await.is_ok()
    }
}

fn is_ignored(signal: Signal) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or(0);
    mask & (1 << (signal.as_raw() - 1)) != 0
}

#[derive(Clone, Copy, Default)]
enum Stage {
    #[default]
    Starting,
    Running(u32),
    Ending,
}

#[derive(Clone)]
pub(super) struct SignalRelay {
    stage: Arc<Mutex<Stage>>,
    directory: PathBuf,
}

impl SignalRelay {
    pub(super) fn start(directory: &Path) -> Result<SignalRelay, String> {
        let failed = |error: std::io::Error| format!("cannot relay signals: {error}");
        // A blocking open would wait for ever if the launcher has gone.
        let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let pipe = rustix::fs::open(directory.join(PIPE), flags, Mode::empty());
        let pipe = pipe.and_then(|pipe| fcntl_setfl(&pipe, OFlags::empty()).map(|()| pipe));
        let pipe = std::fs::File::from(pipe.map_err(|error| failed(error.into()))?);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(failed)?;
        let own = runtime.block_on(async { Signals::listen() })?;
        let relay = SignalRelay { stage: Arc::default(), directory: directory.to_owned() };
        let copy = relay.clone();
        let thread = std::thread::Builder::new().name("signals".to_owned());
        thread.spawn(move || copy.relay(pipe, &runtime, own)).map_err(failed)?;
        Ok(relay)
    }

    /// Starts the command. A signal that arrives meanwhile waits for its process ID, because the
    /// command may already have told others that it runs.
    pub(super) fn run_command<E>(
        &self,
        spawn: impl FnOnce() -> Result<Child, E>,
    ) -> Result<Child, E> {
        let mut stage = self.stage.lock().unwrap_or_else(PoisonError::into_inner);
        let child = spawn()?;
        *stage = child.id().map_or(Stage::Ending, Stage::Running);
        Ok(child)
    }

    /// Later signals go to no process.
    pub(super) fn end_command(&self) {
        *self.stage.lock().unwrap_or_else(PoisonError::into_inner) = Stage::Ending;
    }

    fn relay(&self, mut pipe: impl Read, runtime: &Runtime, mut own: Signals) {
        let mut number = [0];
        while pipe.read_exact(&mut number).is_ok() {
            let found = RELAYED.into_iter().find(|one| one.as_raw() == i32::from(number[0]));
            let Some(signal) = found else { continue };
            if matches!(self.stage(), Stage::Starting) {
                self.abort(signal);
            }
            let is_delivered = TYPED.contains(&signal) && runtime.block_on(own.also_gets(signal));
            if let (Stage::Running(id), false) = (self.stage(), is_delivered) {
                // An error means that it has just ended.
                let _ = descendants::pid(id).map(|id| kill_process(id, signal));
            }
        }
        self.abort(Signal::KILL);
    }

    fn stage(&self) -> Stage {
        *self.stage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn abort(&self, signal: Signal) -> ! {
        // Otherwise the other thread would report the nodes that are killed here.
        let _silence = std::io::stderr().lock();
        clean_up(&self.directory, &[]);
        std::process::exit(128 + signal.as_raw());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_signal_finds_the_cluster_starting_once_the_command_runs() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let _entered = runtime.enter();
        let relay = SignalRelay { stage: Arc::default(), directory: PathBuf::new() };
        let started = relay.run_command(|| {
            let child = tokio::process::Command::new("true").spawn();
            assert!(relay.stage.try_lock().is_err(), "the relay can see the earlier stage");
            child
        });
        let id = started.unwrap().id();
        assert!(matches!(relay.stage(), Stage::Running(running) if Some(running) == id));
    }
}
