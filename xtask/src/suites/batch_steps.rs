//! Batch jobs: the examples, jobs while workers and members are killed, and other engines on topics
//! and tables.
//!
//! The programs are in `xtask/clients/batch`. They start the nodes themselves.

use std::path::PathBuf;
use std::process::Command;

use super::Context;
use super::client_suites::{python_environment, shared_modules, told};
use super::shell::{ensure_installed, output};
use super::tally::Tally;

/// Each node takes ten ports, below those that the system hands out.
const FIRST_PORT: &str = "5700";
/// A program that hangs fails.
const TIMEOUT_SECONDS: &str = "2400";

/// Each example, the folder of its output, and what that holds after `EXAMPLE_RUN`.
const EXAMPLES: [(&str, &str, &str); 2] = [
    ("word_count", "counts", "a\t2\nis\t1\nno\t2\nrose\t3\nthorn\t1\n"),
    (
        "inverted_index",
        "index",
        "a\ta.txt\nis\ta.txt\nno\tb.txt\nrose\ta.txt,b.txt\nthorn\tb.txt\n",
    ),
];
/// Takes the binary, the example's folder and that of its output.
const EXAMPLE_RUN: &str = r#"cp "$1"/job.toml "$1"/*.py . && mkdir texts &&
    echo 'A rose is a rose.' > texts/a.txt && printf 'No thorn, no rose' > texts/b.txt &&
    "$0" batch run job.toml --workers 2 >&2 && LC_ALL=C sort "$2"/part-*"#;

/// The gate's step. It is no test, since the examples need Python.
pub(super) fn examples(context: &Context, tally: &mut Tally) {
    for (name, written, expected) in EXAMPLES {
        tally.check(&format!("examples/{name} equals a sequential run"), || {
            ensure_installed("python3", "python3")?;
            let mut shell = Command::new("sh");
            shell.args(["-c", EXAMPLE_RUN]).arg(context.binary());
            shell.arg(context.root.join("examples").join(name)).arg(written);
            let found = output(shell.current_dir(context.scratch("batch-example")?))?;
            if found == expected { Ok(()) } else { Err(found) }
        });
    }
}

/// Word count of 1 GB with a worker and a leader killed, and a graph with everything killed.
pub(super) fn kills(context: &Context, tally: &mut Tally) {
    run(context, tally, "kills.py", || Ok(None));
}

/// The recipes for Spark and DuckDB.
pub(super) fn engines(context: &Context, tally: &mut Tally) {
    run(context, tally, "engines.py", || connectors(context).map(Some));
}

/// A program of this folder, with Spark and DuckDB installed, and an empty directory for it.
pub(crate) fn program(context: &Context, name: &str) -> Result<(Command, PathBuf), String> {
    let programs =
        [("java", "default-jdk-headless"), ("kcat", "kcat"), ("psql", "postgresql-client")];
    programs.into_iter().try_for_each(|(program, package)| ensure_installed(program, package))?;
    let sources = context.root.join("xtask/clients/batch");
    let python = python_environment(context, "batch-client", &sources.join("requirements.txt"))?;
    let mut program = Command::new("timeout");
    program.arg(TIMEOUT_SECONDS).arg(python).arg(sources.join(name));
    program.env("PYTHONPATH", shared_modules(context));
    Ok((program, context.scratch("batch-data")?))
}

fn run(
    context: &Context,
    tally: &mut Tally,
    name: &str,
    last_argument: impl Fn() -> Result<Option<PathBuf>, String>,
) {
    let mut run = || {
        let (mut checks, directory) = program(context, name)?;
        checks.arg(context.binary()).arg(directory).arg(FIRST_PORT).args(last_argument()?);
        told(tally, "batch", &mut checks)
    };
    if let Err(why) = run() {
        tally.fail(&format!("batch: {name} runs to its end"), &why);
    }
}

/// The folder with Spark's connector for Kafka and the driver for PostgreSQL.
fn connectors(context: &Context) -> Result<PathBuf, String> {
    ensure_installed("mvn", "maven")?;
    let packages = context.target.join("ci/batch-java");
    let mut copy = Command::new("mvn");
    copy.args(["--batch-mode", "--quiet", "dependency:copy-dependencies", "--file"]);
    copy.arg(context.root.join("xtask/clients/batch/java/pom.xml"));
    output(copy.arg(format!("-DoutputDirectory={}", packages.display())))?;
    Ok(packages)
}
