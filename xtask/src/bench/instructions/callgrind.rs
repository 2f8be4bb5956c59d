//! Runs a node under Callgrind, and reads what its front end and its applier have executed.

use std::path::Path;
use std::process::Command;

use super::table::Counts;
use crate::suites::shell::output;

/// Instructions count only within these functions, none of which calls another. The first one polls
/// a task. A connection has no function of its own, since the compiler merges it into its task.
const SERVING: [&str; 3] = [
    "tokio::runtime::task::raw::poll::<*",
    "<store::state_machine::StateMachine>::decide",
    "<store::state_machine::StateMachine>::apply",
];

/// For each column of the table: a thread counts if it has run a function with such a name.
const THREADS: [&[&str]; 2] =
    [&["redis::connection::", "postgres::connection::"], &["StateMachine>::apply"]];

/// The start of the names of Callgrind's files.
const PROFILE: &str = "callgrind.out";

/// Valgrind, to be followed by a program. It writes profiles into the directory.
pub(super) fn command(directory: &Path) -> Command {
    let mut command = crate::bench::bound_to_us("TERM", Path::new("valgrind"));
    command.args(["--tool=callgrind", "--separate-threads=yes", "--collect-atstart=no"]);
    // The C library copies and fills large blocks with one instruction that repeats. Callgrind
    // would count it once for each byte.
    let never =
        ["movsb", "stosb"].map(|it| format!("glibc.cpu.x86_rep_{it}_threshold={}", 1 << 30));
    command.env("GLIBC_TUNABLES", never.join(":"));
    command.args(SERVING.map(|function| format!("--toggle-collect={function}")));
    command.arg(format!("--callgrind-out-file={}", directory.join(PROFILE).display()));
    command
}

/// Counts while `load` runs. The profiles move into `kept`, a new folder of Valgrind's directory.
pub(super) fn count(
    process: &str,
    kept: &Path,
    load: impl FnOnce() -> Result<(), String>,
) -> Result<Counts, String> {
    let tell = |word| output(Command::new("vgdb").arg(format!("--pid={process}")).arg(word));
    tell("zero")?;
    load()?;
    tell("dump")?;
    let profiles = keep(kept).map_err(|error| format!("{}: {error}", kept.display()))?;
    let counts = sum(&profiles);
    if counts[0] == 0 {
        return Err(format!("no front end has run {}; see {}", SERVING[0], kept.display()));
    }
    Ok(counts)
}

/// Moves the profiles of the last dump, one for each thread, and returns their texts.
fn keep(kept: &Path) -> std::io::Result<Vec<String>> {
    std::fs::create_dir(kept)?;
    let mut profiles = Vec::new();
    for file in std::fs::read_dir(kept.parent().unwrap_or(kept))? {
        let file = file?;
        if file.file_name().to_string_lossy().starts_with(&format!("{PROFILE}.")) {
            profiles.push(std::fs::read_to_string(file.path())?);
            std::fs::rename(file.path(), kept.join(file.file_name()))?;
        }
    }
    Ok(profiles)
}

fn sum(profiles: &[String]) -> Counts {
    let total = |profile: &String| {
        profile.lines().find_map(|line| line.strip_prefix("totals: ")?.parse::<u64>().ok())
    };
    THREADS.map(|names| {
        let has_run = |profile: &&String| names.iter().any(|name| profile.contains(name));
        profiles.iter().filter(has_run).filter_map(total).sum()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_threads_that_serve_requests_count() {
        let profiles = [
            "fn=(1) redis::connection::Connection::check\n0 7\ntotals: 20\n",
            "fn=(1) <store::state_machine::StateMachine>::apply\ntotals: 300\n",
            "fn=(1) redis::available::gossip\ntotals: 4000\n",
        ];
        assert_eq!(sum(&profiles.map(str::to_owned)), [20, 300]);
    }
}
