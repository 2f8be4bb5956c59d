//! The test programs that Cargo builds, and how to run one as Cargo would.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::suites::Context;

/// Ends a program that hangs. Its output then names the test.
const TIMEOUT_SECONDS: &str = "3600";

/// The tests of one target.
pub(super) struct TestProgram {
    /// Cargo's id of its package.
    pub(super) package: String,
    pub(super) target: String,
    /// Cargo's kind of the target: `test` for an integration program, `lib`, `bin` or `example`.
    pub(super) kind: String,
    /// The folder of its package.
    pub(super) folder: PathBuf,
    executable: PathBuf,
}

impl TestProgram {
    /// Builds the programs that `cargo test` would run with these options.
    pub(super) fn build(context: &Context, options: &[&str]) -> Result<Vec<TestProgram>, String> {
        let mut cargo = context.cargo(&["test", "--no-run", "--quiet"]);
        cargo.args(["--message-format", "json-render-diagnostics"]).args(options);
        let built = cargo.stderr(Stdio::inherit()).output().map_err(|error| error.to_string())?;
        if !built.status.success() {
            return Err(format!("the build ended with {}", built.status));
        }
        let messages = serde_json::Deserializer::from_slice(&built.stdout).into_iter();
        let messages: Vec<Value> =
            messages.collect::<Result<_, _>>().map_err(|error| error.to_string())?;
        Ok(messages.iter().filter_map(TestProgram::from_message).collect())
    }

    fn from_message(message: &Value) -> Option<TestProgram> {
        let executable = message["executable"].as_str();
        Some(TestProgram {
            executable: executable.filter(|_| message["profile"]["test"] == true)?.into(),
            package: message["package_id"].as_str()?.to_owned(),
            target: message["target"]["name"].as_str()?.to_owned(),
            kind: message["target"]["kind"][0].as_str()?.to_owned(),
            folder: PathBuf::from(message["manifest_path"].as_str()?).parent()?.to_owned(),
        })
    }

    pub(super) fn command(&self, context: &Context) -> Command {
        let mut command = context.command(Path::new("timeout"));
        command.args(["--foreground", TIMEOUT_SECONDS]).arg(&self.executable);
        command.current_dir(&self.folder).env("CARGO_MANIFEST_DIR", &self.folder);
        command
    }

    /// Such as `crates/core/wal (log)`.
    pub(super) fn name(&self, context: &Context) -> String {
        let folder = self.folder.strip_prefix(&context.root).unwrap_or(&self.folder);
        format!("{} ({})", folder.display(), self.target)
    }
}
