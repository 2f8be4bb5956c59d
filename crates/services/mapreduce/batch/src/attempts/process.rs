//! Runs a user's command over lines, by the contract of Hadoop Streaming.
//!
//! Input, output and standard error each have a thread, so no order of a command's reads and writes
//! blocks it. Invariant: a command succeeds only if its input was read without an error.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::{Mutex, OnceLock, PoisonError};

use mapreduce_sorting::standard_error::Heard;

use super::cancellation::Cancellation;
use super::standard_error::Listener;
use crate::limits::CHUNK_BYTES;

/// For a worker that has no `PATH`.
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Writes the input of a command.
pub(super) type Feed<'a> = &'a (dyn Fn(&mut dyn Write) -> io::Result<()> + Sync);

/// Where the commands of one attempt run.
pub(super) struct Shell<'a> {
    directory: &'a Path,
    environment: BTreeMap<String, String>,
    cancellation: &'a Cancellation,
    /// Of the commands that have succeeded.
    heard: Mutex<Heard>,
}

impl<'a> Shell<'a> {
    pub(super) fn new(
        directory: &'a Path,
        environment: BTreeMap<String, String>,
        cancellation: &'a Cancellation,
    ) -> Shell<'a> {
        Shell { directory, environment, cancellation, heard: Mutex::default() }
    }

    /// Without a command, the lines pass unchanged.
    pub(super) fn run(
        &self,
        command: Option<&str>,
        input_file: Option<&OsStr>,
        feed: Feed<'_>,
        out: &mut dyn Write,
    ) -> io::Result<()> {
        self.cancellation.check()?;
        let Some(text) = command else { return feed(out) };
        let (mut child, group) = self.cancellation.spawn(&mut self.command(text, input_file))?;
        let pipes = child.stdin.take().zip(child.stdout.take()).zip(child.stderr.take());
        let ((mut input, output), errors) = pipes.expect("all three are pipes");
        let listener = Listener::start(errors)?;
        let (fed, drained, status) = std::thread::scope(|threads| {
            let feeder = threads.spawn(|| {
                // A command need not read all of its input.
                let fed = feed(&mut input).or_else(ignore_closed_pipe);
                if fed.is_err() {
                    group.kill();
                }
                drop(input);
                fed
            });
            let drained = drain(output, out).inspect_err(|_| group.kill());
            let status = child.wait();
            // What it has left behind may hold the other pipes open.
            group.kill();
            (feeder.join().expect("the feeder does not panic"), drained, status)
        });
        let (heard, status) = (listener.finish(), status?);
        let with_words = |why| io::Error::other(format!("{why}{}", heard.last_words()));
        self.cancellation.check().map_err(|why| with_words(why.to_string()))?;
        fed.and(drained)?;
        if !status.success() {
            return Err(with_words(format!("`{text}` {}", ending(status))));
        }
        self.heard.lock().unwrap_or_else(PoisonError::into_inner).append(heard);
        Ok(())
    }

    /// As in Hadoop, a reducer without input runs, but its lines are dropped: the usual one prints
    /// its last key at the end.
    pub(super) fn run_reducer(
        &self,
        command: Option<&str>,
        feed: Feed<'_>,
        out: &mut dyn Write,
    ) -> io::Result<()> {
        let has_input = OnceLock::new();
        let feed = |input: &mut dyn Write| {
            let fed = feed(&mut WriteWith(|bytes: &[u8]| {
                has_input.get_or_init(|| true);
                input.write_all(bytes)
            }));
            has_input.get_or_init(|| false);
            fed
        };
        // The command may print before its first line has come.
        let keep = |bytes: &[u8]| if *has_input.wait() { out.write_all(bytes) } else { Ok(()) };
        self.run(command, None, &feed, &mut WriteWith(keep))
    }

    pub(super) fn into_heard(self) -> Heard {
        self.heard.into_inner().unwrap_or_else(PoisonError::into_inner)
    }

    /// It gets none of the worker's variables but `PATH`, since they may hold credentials.
    fn command(&self, text: &str, input_file: Option<&OsStr>) -> Command {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", text]).current_dir(self.directory).env_clear().env("LC_ALL", "C");
        command.envs(&self.environment).env("PATH", self.search_path());
        command.envs(input_file.map(|file| ("mapreduce_map_input_file", file)));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// The shipped files come last, so none of them hides a program of the system.
    fn search_path(&self) -> OsString {
        let given = self.environment.get("PATH").map(OsString::from);
        let mut path = given.or_else(|| std::env::var_os("PATH")).unwrap_or(DEFAULT_PATH.into());
        // `PATH` cannot hold a name with a colon.
        let own = std::path::absolute(self.directory).ok();
        let own = own.and_then(|directory| std::env::join_paths([directory]).ok());
        path.push(":");
        path.push(own.unwrap_or(".".into()));
        path
    }
}

/// Passes each write that has bytes to a function.
pub(super) struct WriteWith<F>(pub(super) F);

impl<F: FnMut(&[u8]) -> io::Result<()>> Write for WriteWith<F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if bytes.is_empty() { Ok(0) } else { self.0(bytes).map(|()| bytes.len()) }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn drain(mut output: impl Read, out: &mut dyn Write) -> io::Result<()> {
    let mut chunk = vec![0; CHUNK_BYTES];
    while let length @ 1.. = output.read(&mut chunk)? {
        out.write_all(&chunk[..length])?;
    }
    Ok(())
}

fn ignore_closed_pipe(error: io::Error) -> io::Result<()> {
    if error.kind() == ErrorKind::BrokenPipe { Ok(()) } else { Err(error) }
}

fn ending(status: ExitStatus) -> String {
    match status.code() {
        Some(code) => format!("ended with exit status {code}"),
        None => format!("was killed by signal {}", status.signal().unwrap_or_default()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(command: &str, feed: Feed<'_>) -> io::Result<Vec<u8>> {
        let (cancellation, mut out) = (Cancellation::default(), Vec::new());
        let shell = Shell::new(Path::new("/"), BTreeMap::new(), &cancellation);
        shell.run(Some(command), None, feed, &mut out).map(|()| out)
    }

    fn many_lines(out: &mut dyn Write) -> io::Result<()> {
        out.write_all(&b"line\n".repeat(200_000))
    }

    #[test]
    fn a_command_may_close_its_input_and_fails_by_its_own_words() {
        assert_eq!(run("head -1", &many_lines).unwrap(), b"line\n");
        let said = run("seq 30 >&2; exit 3", &many_lines).unwrap_err().to_string();
        assert!(said.contains("exit status 3") && said.contains("\n  11\n"), "{said}");
        assert!(!said.contains("\n  10\n") && !said.contains("pipe"), "{said}");
        let said = run(r"printf '\033[2J' >&2; exit 3", &many_lines).unwrap_err().to_string();
        assert!(!said.contains('\x1b'), "{said:?}");
    }

    #[test]
    fn a_command_that_floods_both_outputs_before_it_reads_does_not_block() {
        let flood = "head -c 300000 /dev/zero; head -c 300000 /dev/zero >&2; cat";
        assert_eq!(run(flood, &many_lines).unwrap().len(), 1_300_000);
    }

    #[test]
    fn a_reducer_without_input_prints_nothing_though_it_prints_first() {
        let cancellation = Cancellation::default();
        let shell = Shell::new(Path::new("/"), BTreeMap::new(), &cancellation);
        for (input, printed) in [("", ""), ("a\n", "title\n1\n")] {
            let (feed, mut out) = (|to: &mut dyn Write| to.write_all(input.as_bytes()), Vec::new());
            shell.run_reducer(Some("echo title; wc -l"), &feed, &mut out).unwrap();
            assert_eq!(out, printed.as_bytes());
        }
    }

    #[test]
    fn commands_that_succeed_leave_the_end_of_their_standard_error() {
        let excerpt = |commands: &[&str]| {
            let cancellation = Cancellation::default();
            let shell = Shell::new(Path::new("/"), BTreeMap::new(), &cancellation);
            for command in commands {
                shell.run(Some(command), None, &|_| Ok(()), &mut io::sink()).unwrap();
            }
            shell.into_heard().excerpt()
        };
        assert_eq!(excerpt(&["echo reporter:counter:a,b,1 >&2"]), "");
        assert_eq!(excerpt(&["echo one >&2", "true", "echo two >&2"]), "one\ntwo");
        assert!(excerpt(&["seq 25 >&2"]).starts_with("(earlier lines left out: 5)\n6\n"));
        let long = excerpt(&["printf '%0400d\\n' $(seq 9) >&2"]);
        assert!(long.starts_with("(earlier lines left out: 4)") && long.ends_with('9'), "{long}");
    }

    #[test]
    fn a_failed_read_fails_a_command_that_saw_only_an_end() {
        let broken = |out: &mut dyn Write| many_lines(out).and(Err(io::Error::other("bad disk")));
        assert_eq!(run("cat", &broken).unwrap_err().to_string(), "bad disk");
    }

    #[test]
    fn cancellation_kills_the_whole_process_group() {
        struct Canceller<'a>(&'a Cancellation);
        impl Write for Canceller<'_> {
            fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
                self.0.cancel("it is not needed");
                Ok(bytes.len())
            }
            fn flush(&mut self) -> io::Result<()> {
                Ok(())
            }
        }
        let (cancellation, began) = (Cancellation::default(), std::time::Instant::now());
        let shell = Shell::new(Path::new("/"), BTreeMap::new(), &cancellation);
        // The output ends only once the child of the command has gone.
        let command = Some("sleep 100 & echo started; wait");
        let ended = shell.run(command, None, &|_| Ok(()), &mut Canceller(&cancellation));
        assert!(ended.is_err() && began.elapsed().as_secs() < 100);
    }
}
