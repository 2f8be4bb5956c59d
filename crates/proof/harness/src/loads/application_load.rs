//! A user's own load and check in a chaos run: two shell commands that find the cluster in their
//! environment and report on their standard output.
//!
//! Invariant: each command has a process group of its own, which is killed when the command is
//! done with or the run ends. Not here: what the lines mean (`application_lines`).

use std::cell::{RefCell, RefMut};
use std::ffi::OsString;
use std::fmt;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::rc::Rc;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdout, Command};
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::timeout;

use crate::chaos::chaos_plan::Application;
use crate::loads::application_lines::{LINE_BYTES_MAX, Observations, Transcript};
use crate::loads::client_load::Load;
use crate::loads::service_log::ServiceLog;
use crate::verdicts::verdict::Verdict;

/// How long the load may take until its first success, and to end once its input has ended.
const LOAD_TIMEOUT: Duration = Duration::from_secs(120);
/// Time limit of the check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(300);
/// How long a pipe may take to accept a line, or to give out the last ones.
const PIPE_TIMEOUT: Duration = Duration::from_secs(1);
const LOOK_INTERVAL: Duration = Duration::from_millis(50);

/// Why a command did not do its part. The user has to correct the command.
#[derive(Debug)]
pub(crate) enum CommandError {
    NotStarted(io::Error),
    /// It ended too early, or with a failure.
    Ended(ExitStatus),
    NotEnded(Duration),
    NoSuccess,
}

impl fmt::Display for CommandError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CommandError::NotStarted(error) => write!(f, "cannot be run: {error}"),
            CommandError::Ended(status) => write!(f, "ended with {status}"),
            CommandError::NotEnded(time) => {
                write!(f, "was killed {} s after the end of its input", time.as_secs())
            }
            CommandError::NoSuccess => {
                write!(f, "reported no successful operation within {} s", LOAD_TIMEOUT.as_secs())
            }
        }
    }
}

/// What both commands get.
pub(crate) struct Surroundings {
    pub(crate) load: Rc<Load>,
    pub(crate) log: Rc<ServiceLog>,
    /// Keeps their output, and the files that they share.
    pub(crate) directory: PathBuf,
    pub(crate) variables: Vec<(String, OsString)>,
}

/// What the application has told in the end.
pub(crate) struct ApplicationEnd {
    pub(crate) verdicts: Vec<Verdict>,
    pub(crate) observations: Observations,
    /// The check's last lines.
    pub(crate) words: Vec<String>,
}

/// The running load, and the check to come.
pub(crate) struct ApplicationLoad {
    surroundings: Surroundings,
    running: Running,
    check: String,
}

impl ApplicationLoad {
    /// Starts the load, and waits for its first success.
    pub(crate) async fn start(
        application: &Application,
        surroundings: Surroundings,
    ) -> Result<ApplicationLoad, CommandError> {
        let running = Running::start("load", &application.load, &surroundings);
        let mut running = running.map_err(CommandError::NotStarted)?;
        let give_up = Instant::now() + LOAD_TIMEOUT;
        while !surroundings.log.has_begun() {
            running.still_runs()?;
            if Instant::now() > give_up {
                return Err(CommandError::NoSuccess);
            }
            tokio::time::sleep(LOOK_INTERVAL).await;
        }
        Ok(ApplicationLoad { surroundings, running, check: application.check.clone() })
    }

    /// Writes a line to the load, which need not read it.
    pub(crate) async fn tell(&mut self, line: &str) {
        if let Some(input) = &mut self.running.child.stdin {
            drop(timeout(PIPE_TIMEOUT, input.write_all(format!("{line}\n").as_bytes())).await);
        }
    }

    pub(crate) fn still_runs(&mut self) -> Result<(), CommandError> {
        self.running.still_runs()
    }

    /// What the load has done to a dependency since the last call.
    pub(crate) fn take_injected(&self) -> Option<String> {
        self.running.transcript().injected.take()
    }

    /// Ends the load, and runs the check.
    pub(crate) async fn end(self) -> ApplicationEnd {
        let (ended, load) = self.running.finish(LOAD_TIMEOUT).await;
        let (checked, check) = match Running::start("check", &self.check, &self.surroundings) {
            Ok(running) => running.finish(CHECK_TIMEOUT).await,
            Err(error) => (Err(CommandError::NotStarted(error)), Transcript::default()),
        };
        let directory = &self.surroundings.directory;
        let verdicts = vec![
            Verdict::new(
                "own load",
                "the application's load ran to its end",
                load.operations,
                complaints("load", ended, &load, directory),
            ),
            Verdict::new(
                "own check",
                "the application's check passed, and found nothing lost or duplicated",
                load.operations,
                complaints("check", checked, &check, directory),
            ),
        ];
        ApplicationEnd { verdicts, observations: load.observations, words: check.words.into() }
    }
}

fn complaints(
    name: &str,
    ended: Result<(), CommandError>,
    transcript: &Transcript,
    directory: &Path,
) -> Vec<String> {
    let errors = directory.join(name).with_extension("err");
    let ended = ended.err().map(|why| format!("the {name} {why}; see {}", errors.display()));
    let refused = transcript.refusal.as_ref().map(|why| format!("in the {name}'s output, {why}"));
    let found = (transcript.findings > 0)
        .then(|| format!("the {name} named {} lost or duplicated operations", transcript.findings));
    [ended, refused, found].into_iter().flatten().collect()
}

/// A command, and the task that reads its output.
struct Running {
    child: Child,
    group: Option<Pid>,
    transcript: Rc<RefCell<Transcript>>,
    reader: JoinHandle<io::Result<()>>,
}

impl Running {
    /// Its output goes to `NAME.out` and `NAME.err`.
    fn start(name: &str, command: &str, around: &Surroundings) -> io::Result<Running> {
        std::fs::create_dir_all(&around.directory)?;
        let file = |ending| File::create(around.directory.join(name).with_extension(ending));
        let (copy, errors) = (file("out")?, file("err")?);
        let mut shell = Command::new("sh");
        shell.args(["-c", command]).envs(around.variables.iter().cloned()).process_group(0);
        let mut child =
            shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(errors).spawn()?;
        let group = child.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
        let output = child.stdout.take().expect("it was given a pipe");
        let transcript: Rc<RefCell<Transcript>> = Rc::default();
        let (load, log) = (Rc::clone(&around.load), Rc::clone(&around.log));
        let written = Rc::clone(&transcript);
        let take = move |line: &str| written.borrow_mut().read(line, load.now(), &log);
        Ok(Running { child, group, transcript, reader: spawn_local(read(output, copy, take)) })
    }

    fn transcript(&self) -> RefMut<'_, Transcript> {
        self.transcript.borrow_mut()
    }

    fn still_runs(&mut self) -> Result<(), CommandError> {
        let ended = self.child.try_wait().map_err(CommandError::NotStarted)?;
        ended.map_or(Ok(()), |status| Err(CommandError::Ended(status)))
    }

    /// Closes its input, and waits for its end and its last lines.
    async fn finish(mut self, max_wait: Duration) -> (Result<(), CommandError>, Transcript) {
        let ended = match timeout(max_wait, self.child.wait()).await {
            Ok(Ok(status)) if status.success() => Ok(()),
            Ok(Ok(status)) => Err(CommandError::Ended(status)),
            Ok(Err(error)) => Err(CommandError::NotStarted(error)),
            Err(_) => Err(CommandError::NotEnded(max_wait)),
        };
        self.kill();
        // A process that has left the group may keep the pipe open.
        if let Ok(Ok(Err(error))) = timeout(PIPE_TIMEOUT, &mut self.reader).await {
            self.transcript().refusal = Some(format!("lines are missing: {error}"));
        }
        (ended, self.transcript.take())
    }

    fn kill(&mut self) {
        if let Some(group) = self.group.take() {
            // An error means that all its processes have ended.
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.kill();
        self.reader.abort();
    }
}

/// Copies the output to a file, and passes the beginning of each line to `take`.
async fn read(output: ChildStdout, mut copy: File, take: impl Fn(&str)) -> io::Result<()> {
    let (mut output, mut piece) = (BufReader::new(output), Vec::new());
    let mut begins_line = true;
    while (&mut output).take(LINE_BYTES_MAX as u64).read_until(b'\n', &mut piece).await? > 0 {
        copy.write_all(&piece)?;
        if begins_line {
            take(String::from_utf8_lossy(&piece).trim_end());
        }
        begins_line = piece.ends_with(b"\n");
        piece.clear();
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdicts::verdict;

    const ONE_ORDER: &str = r#"echo '{"service": "orders", "ok": true, "id": 7}'"#;

    /// The complaints and the check's words, or why the load did not start.
    async fn run(name: &str, load: &str, check: &str) -> Result<String, String> {
        let directory = std::env::temp_dir().join(format!("quorate-{name}-{}", std::process::id()));
        let variables = vec![("CHAOS_DIR".to_owned(), directory.clone().into())];
        let (log, place) = (Rc::default(), directory.clone());
        let surroundings = Surroundings { load: Load::new(), log, directory: place, variables };
        let application = Application { load: load.to_owned(), check: check.to_owned() };
        let running = async {
            let started = ApplicationLoad::start(&application, surroundings).await;
            let mut started = started.map_err(|why| why.to_string())?;
            started.tell("begin kill").await;
            let end = started.end().await;
            Ok([verdict::complaints(&end.verdicts), end.words].concat().join("\n"))
        };
        let said = tokio::task::LocalSet::new().run_until(running).await;
        std::fs::remove_dir_all(&directory).expect("the test's own directory");
        said
    }

    #[tokio::test]
    async fn the_load_hears_of_faults_and_the_check_reads_its_output() {
        let load = format!("printf '%09000d\\n' 1; {ONE_ORDER}; cat");
        let said = run("heard", &load, r#"tail -n 1 "$CHAOS_DIR/load.out""#).await;
        assert_eq!(said.as_deref(), Ok("begin kill"));
    }

    #[tokio::test]
    async fn a_check_fails_by_its_status_or_by_naming_a_loss() {
        let load = format!("{ONE_ORDER}; cat");
        let said = run("status", &load, "echo money is missing; exit 3").await.expect("it ran");
        assert!(said.starts_with("the check ended with exit status: 3"), "{said}");
        assert!(said.ends_with("money is missing"), "{said}");
        let said = run("loss", &load, r#"echo '{"service": "orders", "lost": 7}'"#).await;
        assert_eq!(said.as_deref(), Ok("the check named 1 lost or duplicated operations"));
    }

    #[tokio::test]
    async fn a_load_that_fails_is_named() {
        let said = run("early", "exit 4", "true").await;
        assert_eq!(said, Err("ended with exit status: 4".to_owned()));
        let said = run("late", &format!("{ONE_ORDER}; cat; exit 5"), "true").await.expect("it ran");
        assert!(said.starts_with("the load ended with exit status: 5"), "{said}");
    }
}
