//! `cargo xtask bench bullmq`: a job queue on Quorate and on Redis in turns. It fails unless each
//! job has run once. The program is `xtask/clients/redis/frameworks/bench_bullmq.js`.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::{PROXIED_SINGLE, REDIS, Served, Server};
use crate::bench::quorate_cluster::{ONE_NODE, ROUND_ROBIN};
use crate::bench::turns::{self, Cells, Options, Turns};
use crate::suites::shell::{ensure_installed, output};

pub(in crate::bench) const TURNS: Turns = Turns {
    name: "bullmq",
    servers: &[ONE_NODE, REDIS, ROUND_ROBIN, PROXIED_SINGLE],
    brief_servers: &[],
    has_long_run: false,
    measure,
};

const PROGRAM: &str = "bench_bullmq.js";
const JOBS: u32 = 10_000;
/// A worker still reaches its concurrency.
const QUICK_JOBS: u32 = 1_200;

/// The names of adding jobs and of running them, and how many a client handles at once.
const LOADS: [([&str; 2], u32); 2] = [
    (["added, 10 at once", "run, 10 at once"], 10),
    (["added, 1,000 at once", "run, 1,000 at once"], 1_000),
];

fn measure(name: &'static str, options: &Options) -> Result<Cells, String> {
    let program = install(&options.programs.join("bullmq"))?;
    let server = Server::start(name, options)?;
    let jobs = if options.is_quick { QUICK_JOBS } else { JOBS };
    let mut cells = Cells::new();
    for (names, at_once) in LOADS {
        for (load, step) in names.into_iter().zip(["add", "run"]) {
            let run = |port: &str| {
                let numbers = [jobs, at_once].map(|number| number.to_string());
                let said =
                    output(Command::new("node").arg(&program).args([port, step]).args(numbers))?;
                Ok(Served::within(jobs, turns::figure(&said, "seconds")?))
            };
            cells.push((load, server.measure(run)?));
        }
    }
    server.processes.stop()?;
    Ok(cells)
}

/// Node looks for packages beside the program.
fn install(folder: &Path) -> Result<PathBuf, String> {
    ensure_installed("npm", "npm")?;
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/redis/frameworks");
    let failed = |error: std::io::Error| format!("{}: {error}", folder.display());
    std::fs::create_dir_all(folder).map_err(failed)?;
    for file in [PROGRAM, "package.json"] {
        std::fs::copy(sources.join(file), folder.join(file)).map_err(failed)?;
    }
    let mut npm = Command::new("npm");
    output(
        npm.args(["install", "--silent", "--no-audit", "--ignore-scripts"]).current_dir(folder),
    )?;
    Ok(folder.join(PROGRAM))
}
