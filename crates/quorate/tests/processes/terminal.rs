//! An operator's terminal: client commands that get their cluster and login from variables.

use std::io::Write;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use crate::running::TIMEOUT;

#[derive(Debug, Clone)]
pub(crate) struct Terminal {
    variables: Vec<(&'static str, String)>,
}

impl Terminal {
    pub(crate) fn at(endpoints: &str) -> Terminal {
        Terminal { variables: vec![("QUORATE_ENDPOINTS", endpoints.to_owned())] }
    }

    /// As root of the cluster that `dev --secure` keeps in this directory.
    pub(crate) fn secure(endpoints: &str, data_dir: &Path) -> Terminal {
        let password = std::fs::read_to_string(data_dir.join("root-password")).expect("a file");
        let mut terminal = Terminal::at(endpoints).as_user("root", password.trim_end());
        let authority = data_dir.join(clients::local_certificates::DEV_DIRECTORY).join("ca.pem");
        terminal.variables.push(("QUORATE_CACERT", authority.display().to_string()));
        terminal
    }

    pub(crate) fn as_user(&self, user: &str, password: &str) -> Terminal {
        let mut other = self.clone();
        other.variables.push(("QUORATE_USER", user.to_owned()));
        other.variables.push(("QUORATE_PASSWORD", password.to_owned()));
        other
    }

    /// `line` has the arguments, with a space between them.
    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
        command.args(line.split(' ')).envs(self.variables.iter().cloned());
        command
    }

    pub(crate) fn run(&self, line: &str, input: &str) -> Output {
        let mut command = self.command(line);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("it runs");
        // A command that reads nothing may have ended already.
        drop(child.stdin.take().expect("a pipe").write_all(input.as_bytes()));
        child.wait_with_output().expect("our child")
    }

    /// What a command prints that must succeed with this input.
    pub(crate) fn fed(&self, line: &str, input: &str) -> String {
        let output = self.run(line, input);
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("text")
    }

    pub(crate) fn done(&self, line: &str) -> String {
        self.fed(line, "")
    }

    /// Repeats a command until it succeeds.
    pub(crate) fn eventually(&self, line: &str) -> String {
        let give_up = Instant::now() + TIMEOUT;
        loop {
            let Output { status, stdout, stderr } = self.run(line, "");
            if status.success() {
                return String::from_utf8(stdout).expect("text");
            }
            assert!(Instant::now() < give_up, "{line}: {}", String::from_utf8_lossy(&stderr));
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    /// The command must fail with exit code 1, and say `why`.
    pub(crate) fn refused(&self, line: &str, why: &str) {
        let output = self.run(line, "");
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{line}: {said}");
        assert!(said.contains(why), "{line}: {said}");
    }
}
