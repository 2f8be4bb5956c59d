//! Checks that the samples of the pages about Kafka's, PostgreSQL's and Redis' clients run when
//! they are copied, in their order, next to a new `quorate dev`.
//!
//! Only blocks that need no further program and no value of the reader's are run. What the commands
//! print is not compared. Not here: the sessions of the README and of docs/operations.md
//! (`readme_session`).

use std::path::Path;
use std::process::Command;

use super::Context;
use super::client_cluster::ClientCluster;
use super::readme_session::{OFFSET, moved, write_program};
use super::shell::{ensure_installed, listen};

const PAGES: [&str; 4] = ["docs/kafka.md", "docs/sql.md", "docs/redis.md", "docs/recipes.md"];

/// With their packages in Debian. `quorate` is ours.
const PROGRAMS: [(&str, &str); 3] =
    [("psql", "postgresql-client"), ("redis-cli", "redis-tools"), ("etcdctl", "etcd-client")];

/// They stand for values of the reader's.
const PLACEHOLDERS: [&str; 2] = ["PASSWORD", "QUORATE_HOST"];

/// Numbers of groups depend on what was created before.
const NAMES_A_GROUP: &str = " to group ";

/// How long one sample may take.
const TIMEOUT_SECONDS: &str = "60";

/// A block of a page.
#[derive(Debug, PartialEq, Eq)]
enum Sample {
    Shell(String),
    Sql(String),
}

pub(super) fn run(context: &Context) -> Result<(), String> {
    for (program, package) in PROGRAMS {
        ensure_installed(program, package)?;
    }
    let directory = context.scratch("samples")?;
    let cluster = ClientCluster::start_at(context, "samples-data", None, OFFSET)?;
    write_program(&directory.join("quorate"), &context.binary(), &cluster)?;
    for page in PAGES {
        let text = std::fs::read_to_string(context.root.join(page));
        let samples = samples(&text.map_err(|error| format!("{page}: {error}"))?);
        if samples.is_empty() {
            return Err(format!("{page} has no sample that can be run"));
        }
        for sample in samples {
            try_out(&sample, &directory).map_err(|why| format!("{page}: {sample:?}: {why}"))?;
        }
    }
    cluster.stop()
}

fn try_out(sample: &Sample, directory: &Path) -> Result<(), String> {
    let mut command = Command::new("timeout");
    command.arg(TIMEOUT_SECONDS).current_dir(directory);
    let path = std::env::var("PATH").unwrap_or_default();
    command.env("PATH", format!("{}:{path}", directory.display())).env("ETCDCTL_API", "3");
    let input = match sample {
        Sample::Shell(text) => {
            command.args(["bash", "-e", "-c", &moved(text, OFFSET)]);
            ""
        }
        Sample::Sql(text) => {
            let psql = moved("psql -h 127.0.0.1 -p 5433 -U postgres -v ON_ERROR_STOP=1", OFFSET);
            command.args(psql.split(' '));
            text
        }
    };
    let said = listen(&mut command, input)?;
    // redis-cli succeeds even if the server refuses the command.
    let is_refused = said.stdout.lines().any(|line| line.starts_with("ERR "));
    if said.success && !is_refused { Ok(()) } else { Err(said.stdout + &said.stderr) }
}

/// The blocks of a page that can be run.
fn samples(page: &str) -> Vec<Sample> {
    let is_ours = |line: &str| {
        let program = line.split(' ').next().unwrap_or_default();
        program == "quorate" || PROGRAMS.iter().any(|(known, _)| *known == program)
    };
    let sample = |block: &str| {
        let (language, text) = block.split_once('\n')?;
        let is_complete = !PLACEHOLDERS.iter().any(|placeholder| text.contains(placeholder));
        match language {
            "" if text.replace("\\\n", "").lines().all(is_ours) && is_complete => {
                Some(Sample::Shell(text.to_owned()))
            }
            "sql" => {
                let lines = text.lines().filter(|line| !line.contains(NAMES_A_GROUP));
                Some(Sample::Sql(lines.map(|line| format!("{line}\n")).collect()))
            }
            _ => None,
        }
    };
    page.split("```").skip(1).step_by(2).filter_map(sample).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_that_need_nothing_else_are_run() {
        let page = "text\n```\nquorate topics   # all\npsql -c 'x'\n```\n\n```\nkcat -b x\n```\n\
                    ```\nredis-cli -a PASSWORD\n```\n```sql\nselect 1;\nmove x to group 17;\n```\n\
                    ```python\nx = 1\n```\n```\nbytes  12\n```\n";
        let shell = "quorate topics   # all\npsql -c 'x'\n".to_owned();
        assert_eq!(samples(page), [Sample::Shell(shell), Sample::Sql("select 1;\n".to_owned())]);
    }
}
