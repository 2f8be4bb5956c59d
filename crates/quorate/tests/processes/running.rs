//! A `quorate` that runs until the test ends, its directory, and a client to talk to it.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use clients::member_client::MemberClient;

/// How long anything may take on a busy machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// A directory that goes away with the test, unless the test fails.
pub(crate) struct Scratch(pub(crate) PathBuf);

impl Scratch {
    pub(crate) fn new(name: &str) -> Scratch {
        let path = std::env::temp_dir().join(format!("quorate-{name}-{}", std::process::id()));
        // A run that failed may have had the same process id.
        drop(std::fs::remove_dir_all(&path));
        std::fs::create_dir_all(&path).expect("the temporary directory is writable");
        Scratch(path)
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            drop(std::fs::remove_dir_all(&self.0));
        }
    }
}

/// A running `quorate`, killed with the test.
pub(crate) struct Running {
    pub(crate) child: Child,
    stdout: BufReader<ChildStdout>,
}

impl Running {
    pub(crate) fn start(arguments: &[&str], data_dir: &Path) -> Running {
        let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
        command.args(arguments).arg("--data-dir").arg(data_dir);
        Running::spawn(&mut command)
    }

    pub(crate) fn spawn(command: &mut Command) -> Running {
        let mut child = command.stdout(Stdio::piped()).spawn().expect("the program runs");
        let stdout = BufReader::new(child.stdout.take().expect("standard output is a pipe"));
        Running { child, stdout }
    }

    /// The lines of `dev --json` up to the last one, which says that all are ready.
    pub(crate) fn members(&mut self) -> Vec<Announced> {
        let mut members = Vec::new();
        loop {
            let mut line = String::new();
            let length = self.stdout.read_line(&mut line).expect("a line of text");
            assert!(length > 0, "it ended before it was ready");
            if line.trim_end() == "{\"ready\":true}" {
                return members;
            }
            members.push(Announced::parse(&line));
        }
    }

    /// The next line that holds these words.
    pub(crate) fn line_with(&mut self, words: &str) -> String {
        let mut said = String::new();
        loop {
            let mut line = String::new();
            let length = self.stdout.read_line(&mut line).expect("a line of text");
            assert!(length > 0, "it ended before it said {words}, and said {said}");
            if line.contains(words) {
                return line;
            }
            said.push_str(&line);
        }
    }

    pub(crate) fn signal(&self, signal: &str) {
        send(signal, &self.child.id().to_string());
    }

    pub(crate) fn wait(&mut self) -> ExitStatus {
        let give_up = Instant::now() + TIMEOUT;
        while Instant::now() < give_up {
            if let Some(status) = self.child.try_wait().expect("our child") {
                return status;
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        panic!("it did not end within {TIMEOUT:?}");
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

/// One line of `dev --json`.
#[derive(Debug, Clone)]
pub(crate) struct Announced {
    pub(crate) name: String,
    pub(crate) process_id: String,
    pub(crate) etcd: String,
    /// Empty without this protocol, as the next one.
    pub(crate) postgres: String,
    pub(crate) redis: String,
    /// Empty without `--enable-faults`.
    pub(crate) break_it: String,
}

impl Announced {
    fn parse(line: &str) -> Announced {
        let after = |key: &str| {
            let (_, rest) = line.split_once(key).unwrap_or_else(|| panic!("no {key} in {line}"));
            rest.split(['"', ',', '}']).next().unwrap_or("").to_owned()
        };
        let optional = |key| if line.contains(key) { after(key) } else { String::new() };
        for key in ["\"peer\":\"", "\"admin\":\"", "\"data_dir\":\""] {
            assert!(!after(key).is_empty(), "{line}");
        }
        Announced {
            name: after("\"name\":\""),
            process_id: after("\"pid\":"),
            etcd: after("\"etcd\":\""),
            postgres: optional("\"postgres\":\""),
            redis: optional("\"redis\":\""),
            break_it: optional("\"break_it\":\""),
        }
    }
}

/// After `-STOP`, returns only once the process has stopped.
pub(crate) fn send(signal: &str, process_id: &str) {
    // A small system has only the shell's own `kill`.
    let status = Command::new("sh").args(["-c", "kill $0 $1", signal, process_id]).status();
    assert!(status.expect("the shell runs").success(), "kill {signal} {process_id}");
    // One thread takes the signal. Until it gets a core, the others go on answering.
    let give_up = Instant::now() + TIMEOUT;
    while signal == "-STOP" && !is_stopped(process_id) {
        assert!(Instant::now() < give_up, "{process_id} does not stop");
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Whether all threads have stopped. One that has just ended counts as running.
pub(crate) fn is_stopped(process_id: &str) -> bool {
    let threads = std::fs::read_dir(format!("/proc/{process_id}/task")).expect("the process");
    threads.flatten().all(|thread| {
        std::fs::read_to_string(thread.path().join("status"))
            .is_ok_and(|status| status.contains("\nState:\tT"))
    })
}

/// Runs a conversation with members.
pub(crate) fn talk<T>(conversation: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime").block_on(conversation)
}

pub(crate) async fn client(address: &str) -> MemberClient {
    MemberClient::connect(address, TIMEOUT).await.expect("it is ready")
}

/// Waits until `quorate status` finds every member. A member tells its name and its URLs once there
/// is a leader, so a moment after the first answers.
pub(crate) fn until_all_answer(endpoint: &str) {
    let give_up = Instant::now() + TIMEOUT;
    loop {
        let mut status = Command::new(env!("CARGO_BIN_EXE_quorate"));
        let status = status.args(["status", "--endpoints", endpoint]).output();
        let status = status.expect("it runs");
        if status.status.success() {
            return;
        }
        assert!(Instant::now() < give_up, "{}", String::from_utf8_lossy(&status.stdout));
        std::thread::sleep(Duration::from_millis(50));
    }
}
