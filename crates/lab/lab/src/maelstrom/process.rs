//! A user's program as a child process that reads and writes lines of JSON.
//!
//! Invariants: no call waits for the child, and the child's process group ends with this object.
//! The kernel kills the child if the lab is killed.

use std::collections::VecDeque;
use std::ffi::OsString;
use std::fmt;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, SyncSender, TrySendError};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use protocol::NodeId;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};
use serde::{Deserialize, Serialize};

/// The longest line that a program may print.
const LINE_BYTES_MAX: u64 = 16 << 20;

/// Lines that wait for a program to read them.
const INPUT_LINES_MAX: usize = 10_000;

/// What a complaint quotes of standard error, and of a line.
const LAST_LINES: usize = 8;
const QUOTED_BYTES_MAX: usize = 300;

/// What a log file keeps of standard error from one start.
const LOG_BYTES_MAX: usize = 32 << 20;

/// How long a complaint waits for the last words of a program that has ended.
const LAST_WORDS_TIMEOUT: Duration = Duration::from_secs(1);

/// One of Maelstrom's messages.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Envelope {
    pub(super) src: String,
    pub(super) dest: String,
    pub(super) body: serde_json::Value,
}

impl Envelope {
    pub(super) fn kind(&self) -> &str {
        self.body["type"].as_str().unwrap_or_default()
    }
}

/// What a program prints.
pub(super) enum Output {
    Message(Envelope),
    /// The end of a step.
    Done,
    /// The last thing that is heard of it.
    Trouble(Trouble),
}

/// What a program did wrong.
#[derive(Debug)]
pub(super) enum Trouble {
    Garbage(String),
    LongLine,
    Exited,
    /// Names what it did not send in time.
    Hangs(&'static str, Duration),
    ReadsNothing,
    /// Names the limit that it passed.
    Floods(String),
    /// A message, and what is wrong with it.
    Misdirected(Box<Envelope>, &'static str),
}

/// A trouble, as one sentence with the node and its last output.
#[derive(Debug)]
pub(crate) struct Complaint(String);

impl fmt::Display for Complaint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Complaint {}

/// A command line that works from any directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Program {
    words: Vec<OsString>,
}

impl Program {
    /// Words that name a file become absolute, because each node has a directory of its own.
    pub(crate) fn new(program: &Path, arguments: &[OsString]) -> Program {
        let words = [program.as_os_str()].into_iter().chain(arguments.iter().map(|it| it.as_ref()));
        let absolute = |word| match std::path::absolute(word) {
            Ok(path) if path.is_file() => path.into_os_string(),
            _ => OsString::from(word),
        };
        Program { words: words.map(absolute).collect() }
    }

    /// The name of its file.
    pub(crate) fn name(&self) -> String {
        Path::new(&self.words[0]).file_name().unwrap_or_default().display().to_string()
    }
}

pub(super) struct Process {
    name: NodeId,
    child: Child,
    /// Set once the child was waited for.
    status: Option<String>,
    input: SyncSender<String>,
    last_lines: Arc<Mutex<VecDeque<String>>>,
    logger: JoinHandle<()>,
}

impl Process {
    /// `hear` gets its output on another thread, until it returns false. With a `directory`, the
    /// program runs there, and its standard error goes to a file beside it.
    pub(super) fn start(
        program: &Program,
        name: NodeId,
        directory: Option<&Path>,
        hear: impl FnMut(Output) -> bool + Send + 'static,
    ) -> Result<Process, Complaint> {
        let cannot = |error| Complaint(format!("cannot start {}: {error}", program.name()));
        let mut command = Command::new(&program.words[0]);
        command.args(&program.words[1..]).process_group(0);
        // Otherwise each Python process iterates over a set in another order.
        command.env("PYTHONHASHSEED", "0");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut log = None;
        if let Some(directory) = directory {
            std::fs::create_dir_all(directory).map_err(cannot)?;
            let file =
                File::options().create(true).append(true).open(directory.with_extension("log"));
            log = Some(file.map_err(cannot)?);
            command.current_dir(directory);
        }
        die_with_parent(&mut command);
        let mut child = command.spawn().map_err(cannot)?;
        let mut stdin = child.stdin.take().expect("it is piped");
        let stdout = child.stdout.take().expect("it is piped");
        let stderr = child.stderr.take().expect("it is piped");
        let (input, lines) = mpsc::sync_channel::<String>(INPUT_LINES_MAX);
        thread::spawn(move || lines.iter().try_for_each(|line| stdin.write_all(line.as_bytes())));
        thread::spawn(move || read_output(stdout, hear));
        let last_lines = Arc::<Mutex<_>>::default();
        let kept = Arc::clone(&last_lines);
        let logger = thread::spawn(move || keep_log(stderr, log, &kept));
        Ok(Process { name, child, status: None, input, last_lines, logger })
    }

    /// The process now runs another node.
    pub(super) fn rename(&mut self, name: NodeId) {
        self.name = name;
        self.last_lines.lock().expect("the logger does not panic").clear();
    }

    /// A program that has ended is noticed by its output.
    pub(super) fn send(&self, message: &impl Serialize) -> Result<(), Trouble> {
        let line = serde_json::to_string(message).expect("a message is JSON") + "\n";
        match self.input.try_send(line) {
            Err(TrySendError::Full(_)) => Err(Trouble::ReadsNothing),
            _ => Ok(()),
        }
    }

    /// Reaches the program's children too.
    pub(super) fn signal(&self, signal: Signal) {
        // Once the child was waited for, its number may be another's.
        if self.status.is_none() {
            let id = Pid::from_child(&self.child);
            if kill_process_group(id, signal).is_ok() && signal == Signal::STOP {
                // Until all its threads have stopped, the program may still answer.
                let until = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
                let _gone = waitid(WaitId::Pid(id), until);
            }
        }
    }

    /// Returns how it ended.
    fn end(&mut self) -> String {
        self.signal(Signal::KILL);
        let status = self.child.wait().map_or_else(|error| error.to_string(), |it| it.to_string());
        self.status.insert(status).clone()
    }

    /// Ends the program, and says what it did.
    pub(super) fn complain(mut self, trouble: Trouble) -> Complaint {
        let has_exited = matches!(trouble, Trouble::Exited);
        if !has_exited {
            self.signal(Signal::KILL);
        }
        let give_up = Instant::now() + LAST_WORDS_TIMEOUT;
        while !self.logger.is_finished() && Instant::now() < give_up {
            thread::sleep(Duration::from_millis(2));
        }
        let status = self.end();
        let what = match trouble {
            Trouble::Garbage(line) => format!(
                "printed a line that is no message with src, dest and a body with a type: {line}"
            ),
            Trouble::LongLine => format!("printed a line of over {} MiB", LINE_BYTES_MAX >> 20),
            Trouble::Exited => format!("ended by itself ({status})"),
            Trouble::Hangs(what, time) => {
                format!("printed no {what} within {time:?}; does it flush its output?")
            }
            Trouble::ReadsNothing => format!("has left {INPUT_LINES_MAX} messages unread"),
            Trouble::Floods(limit) => format!("floods the lab with more than {limit}"),
            Trouble::Misdirected(message, why) => {
                format!("sent {why}: {}", quoted(serde_json::json!(message).to_string().as_bytes()))
            }
        };
        let lines = self.last_lines.lock().expect("the logger does not panic");
        let last: String = lines.iter().map(|line| format!("\n  {line}")).collect();
        let heading = if last.is_empty() { "" } else { "\nits last output on standard error:" };
        Complaint(format!("{} {what}{heading}{last}", self.name))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.end();
    }
}

/// Also ends a child that is paused or ignores the end of its input.
fn die_with_parent(command: &mut Command) {
    #[cfg(target_os = "linux")]
    // SAFETY: between fork and exec, the closure makes one system call and allocates nothing.
    unsafe {
        command
            .pre_exec(|| Ok(rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?));
    }
}

fn read_line(reader: &mut impl BufRead) -> Option<Vec<u8>> {
    let mut line = Vec::new();
    let read: io::Result<usize> = reader.take(LINE_BYTES_MAX).read_until(b'\n', &mut line);
    read.is_ok_and(|count| count > 0).then_some(line)
}

fn read_output(stdout: impl Read, mut hear: impl FnMut(Output) -> bool) {
    let mut reader = BufReader::new(stdout);
    let trouble = loop {
        let Some(line) = read_line(&mut reader) else { break Trouble::Exited };
        let output = match serde_json::from_slice::<Envelope>(&line) {
            Ok(message) if !message.kind().is_empty() => Output::Message(message),
            _ if line.trim_ascii() == b"done" => Output::Done,
            _ if line.len() as u64 == LINE_BYTES_MAX => break Trouble::LongLine,
            _ => break Trouble::Garbage(quoted(&line)),
        };
        if !hear(output) {
            return;
        }
    };
    hear(Output::Trouble(trouble));
}

fn keep_log(stderr: impl Read, mut log: Option<File>, last_lines: &Mutex<VecDeque<String>>) {
    let (mut reader, mut bytes) = (BufReader::new(stderr), 0);
    while let Some(line) = read_line(&mut reader) {
        bytes += line.len();
        log.take_if(|file| bytes > LOG_BYTES_MAX || file.write_all(&line).is_err());
        let mut last_lines = last_lines.lock().expect("the reader does not panic");
        if last_lines.len() == LAST_LINES {
            last_lines.pop_front();
        }
        last_lines.push_back(quoted(&line));
    }
}

fn quoted(line: &[u8]) -> String {
    let line = line.trim_ascii_end();
    let cut = if line.len() > QUOTED_BYTES_MAX { "…" } else { "" };
    let kept = String::from_utf8_lossy(&line[..line.len().min(QUOTED_BYTES_MAX)]);
    kept.replace(char::is_control, " ") + cut
}
