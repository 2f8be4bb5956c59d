//! Runs the lab's program.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

const LAB: &str = env!("CARGO_BIN_EXE_quorate-lab");

/// How a command ended, and all that it printed.
pub(crate) struct Said {
    pub(crate) code: Option<i32>,
    pub(crate) text: String,
}

impl Said {
    #[track_caller]
    pub(crate) fn is(&self, code: i32, words: &str) -> &Said {
        assert!(
            self.code == Some(code) && self.text.contains(words),
            "{:?}: {}",
            self.code,
            self.text
        );
        self
    }
}

/// The words `LAB`, `IDS`, `STOCK` and `SERVICE` stand for programs. Temporary files go to
/// `directory` too.
pub(crate) fn command(directory: &Path, line: &str) -> Command {
    let mut command = Command::new(LAB);
    command.current_dir(directory).env("TMPDIR", directory);
    command.args(line.split(' ').map(|word| match word {
        "LAB" => LAB,
        "IDS" => concat!(env!("CARGO_MANIFEST_DIR"), "/programs/ids.py"),
        "STOCK" => concat!(env!("CARGO_MANIFEST_DIR"), "/tests/python/stock.py"),
        "SERVICE" => concat!(env!("CARGO_MANIFEST_DIR"), "/tests/python/service.py"),
        word => word,
    }));
    command
}

pub(crate) fn lab(directory: &Path, line: &str) -> Said {
    let output = command(directory, line).output().expect("the lab starts");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    Said { code: output.status.code(), text }
}

/// Polls until there is a result.
#[track_caller]
pub(crate) fn eventually<T>(mut result: impl FnMut() -> Option<T>) -> T {
    let give_up = Instant::now() + Duration::from_secs(90);
    loop {
        if let Some(result) = result() {
            return result;
        }
        assert!(Instant::now() < give_up, "it did not happen in time");
        std::thread::sleep(Duration::from_millis(20));
    }
}
