//! Checks that the commands of the README and of docs/operate/backup.md print what the pages show.
//!
//! One shell runs every line of a `console` block that begins with `$ `, in order, next to a new
//! `quorate dev`. `LEADER` stands for the leader's process id. Ports are moved, so that an etcd on
//! this machine does not interfere. Ids and times are masked. Not here: the samples of other pages
//! (`page_samples`).

use std::path::Path;
use std::process::Command;

use super::sample_terminal::{OFFSET, moved, start_cluster};
use crate::code_samples::{self, Kind, SESSION_PAGES};
use crate::suites::Context;
use crate::suites::client_cluster::ClientCluster;
use crate::suites::shell::{ensure_installed, listen, output};
use crate::suites::tally::Tally;

/// How long all of it may take.
const TIMEOUT_SECONDS: &str = "120";

/// Ids of members, and the date and varying figures of a backup; how they are written stays.
const MASK: &str = r"s/\b[0-9a-f]{13,16}\b/ID/g
    s/^(hash +)[0-9]{1,10} \([0-9a-f]{8}\)$/\1N (HEX)/
    s/^(bytes +)[0-9]+$/\1N/
    s/^(holds +[a-z-]+: )[0-9]+ records, [0-9]+ bytes$/\1N records, N bytes/
    s/^(taken at +)[0-9-]{10}T[0-9:]{8}Z$/\1DATE/";

pub(in crate::suites) fn run(context: &Context, tally: &mut Tally) {
    tally.check("README and backup: the commands print what the pages say", || session(context));
}

fn session(context: &Context) -> Result<(), String> {
    ensure_installed("etcdctl", "etcd-client")?;
    ensure_installed("psql", "postgresql-client")?;
    ensure_installed("redis-cli", "redis-tools")?;
    let mut written = String::new();
    for page in SESSION_PAGES {
        let text = std::fs::read_to_string(context.root.join(page));
        written.push_str(&console(page, &text.map_err(|error| format!("{page}: {error}"))?));
    }
    let written = moved(&written, OFFSET);
    let directory = context.scratch("readme")?;
    let built = directory.join("target/debug");
    // Where `dev` keeps its nodes, if it is started here.
    for path in [&built, &directory.join("quorate-data")] {
        std::fs::create_dir_all(path).map_err(|error| error.to_string())?;
    }
    let cluster = start_cluster(context, &context.scratch("samples-data")?)?;
    let linked = std::os::unix::fs::symlink(context.binary(), built.join("quorate"));
    linked.map_err(|error| error.to_string())?;
    let leader = leader(&cluster)?;
    let mut shell = Command::new("timeout");
    shell.args([TIMEOUT_SECONDS, "bash", "-c", &script(&written, &leader)]);
    shell.env("QUORATE_ENDPOINTS", cluster.endpoints().join(","));
    let said = listen(shell.current_dir(&directory), "")?;
    let (expected, printed) = (masked(&directory, &written)?, masked(&directory, &said.stdout)?);
    if expected == printed {
        return Ok(());
    }
    Err(format!("the pages say\n{expected}\nbut it was\n{printed}\n{}", said.stderr))
}

/// The lines of all `console` blocks.
fn console(path: &str, page: &str) -> String {
    let blocks = code_samples::of_page(path, page).into_iter().flatten();
    blocks.filter(|block| block.kind == Kind::Console).map(|block| block.text).collect()
}

/// Says each command, runs it, and says if it fails. What was begun in the background ends with
/// the script.
fn script(written: &str, leader: &str) -> String {
    let commands = written.lines().filter_map(|line| line.strip_prefix("$ "));
    let mut script = String::from("trap 'kill $(jobs -p)' EXIT\n");
    for command in commands {
        let quoted = command.replace('\'', r"'\''");
        script.push_str(&format!("printf '%s\\n' '$ {quoted}'\n"));
        script.push_str(&format!("{}\n", command.replace("LEADER", leader)));
        script.push_str("code=$?; [ $code = 0 ] || echo \"exit code $code\"\n");
    }
    script + "exit 0\n"
}

/// The process id of the member that leads.
fn leader(cluster: &ClientCluster) -> Result<String, String> {
    for member in &cluster.members {
        let mut status = Command::new("etcdctl");
        status.env("ETCDCTL_API", "3").arg(format!("--endpoints={}", member.etcd));
        if output(status.args(["endpoint", "status"]))?.contains(", true, false, ") {
            return Ok(member.process_id.clone());
        }
    }
    Err("no leader".to_owned())
}

/// Without what differs between two runs; empty lines are only for the eye.
fn masked(directory: &Path, text: &str) -> Result<String, String> {
    let path = directory.join("text");
    std::fs::write(&path, text).map_err(|error| error.to_string())?;
    let lines = output(Command::new("sed").args(["-E", MASK]).arg(&path))?;
    Ok(lines.lines().filter(|line| !line.is_empty()).collect::<Vec<_>>().join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_are_masked_and_their_form_is_not() {
        let directory = std::env::temp_dir().join(format!("quorate-mask-{}", std::process::id()));
        std::fs::create_dir_all(&directory).expect("the temporary directory is writable");
        let mask = |text| masked(&directory, text).expect("sed runs");
        let printed = "hash      2171572324 (816f9064)\nbytes     1056\nkeys      1\n";
        let other = "hash      7 (00000007)\nbytes     99\nkeys      1\n";
        assert_eq!(mask(printed), mask(other));
        for form in ["hash      77b54d59\n", "hash      7\n", "bytes     1056 B\n"] {
            assert_eq!(mask(form), form.trim_end());
        }
        assert_eq!(mask("75a8f547a83ea0c1, started"), "ID, started");
        std::fs::remove_dir_all(&directory).expect("the test's own directory");
    }

    #[test]
    fn commands_are_found_moved_and_quoted() {
        let readme =
            "text\n```console\n$ get 'a' 127.0.0.1:2379\nhello\n```\n```\n$ not this\n```\n";
        let written = moved(&console("README.md", readme), 100);
        assert_eq!(written, "$ get 'a' 127.0.0.1:2479\nhello\n");
        let script = script("$ kill LEADER 'a'\n", "7");
        assert!(script.contains(r"printf '%s\n' '$ kill LEADER '\''a'\'''"), "{script}");
        assert!(script.contains("\nkill 7 'a'\n"), "{script}");
    }
}
