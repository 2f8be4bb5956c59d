//! A folder in which a user runs batch jobs, and what the jobs have written there.

use std::path::PathBuf;
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use crate::running::{Scratch, TIMEOUT};

pub(crate) struct JobFolder(Scratch);

impl JobFolder {
    pub(crate) fn new(name: &str) -> JobFolder {
        JobFolder(Scratch::new(name))
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.0.join(name)
    }

    pub(crate) fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        let path = self.path(name);
        std::fs::create_dir_all(path.parent().expect("the folder")).expect("it is writable");
        std::fs::write(path, content).expect("it is writable");
    }

    /// A line for the shell, in which `quorate` is the binary. `HERE` names the folder, also for
    /// the commands of a job that gets `--env HERE=$HERE`.
    pub(crate) fn shell(&self, line: &str) -> Command {
        let mut shell = Command::new("sh");
        let line = line.replace("quorate ", "\"$BINARY\" ");
        shell.args(["-c", &line]).current_dir(&self.0.0).env("LC_ALL", "C");
        shell.env("BINARY", env!("CARGO_BIN_EXE_quorate")).env("HERE", &self.0.0);
        shell
    }

    /// What a line prints that must succeed.
    pub(crate) fn done(&self, line: &str) -> String {
        let Output { status, stdout, stderr } = self.shell(line).output().expect("it runs");
        assert!(status.success(), "{line}: {}", String::from_utf8_lossy(&stderr));
        String::from_utf8_lossy(&stdout).into_owned()
    }

    /// The line must end with this exit code, and say all these words.
    pub(crate) fn fails(&self, line: &str, code: i32, words: &[&str]) {
        let output = self.shell(line).output().expect("it runs");
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{line}: {said}");
        assert!(words.iter().all(|word| said.contains(word)), "{line}: {said}");
    }

    /// Waits until a line succeeds.
    pub(crate) fn until(&self, line: &str) {
        let give_up = Instant::now() + TIMEOUT;
        while !self.shell(line).output().expect("it runs").status.success() {
            assert!(Instant::now() < give_up, "{line} never succeeds");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Writes files with lines of words into `in`.
    pub(crate) fn write_books(&self, count: usize, lines: usize) {
        for book in 0..count {
            let word = |n: usize| ["a", "rose", "is", "not", "Any", "thorn"][n * n % 11 % 6];
            let line = |n| format!("{} {}, {}.\n", word(n), word(n + book), "z".repeat(1 + book));
            self.write(&format!("in/book{book}.txt"), (0..lines).map(line).collect::<String>());
        }
    }

    /// The directory `out` has the counts of the words in `in`.
    pub(crate) fn check_word_count(&self) {
        let expected = self.done("cat in/* | tr -cs A-Za-z '\\n' | sort | uniq -c | sort");
        assert_eq!(self.done("test -f out/_SUCCESS && sort out/part-*"), expected);
    }
}
