//! Compares the Raft core with raft-rs, through `xtask/peers/raft`, a program outside the
//! workspace.

use std::path::{Path, PathBuf};

use serde_json::Value;

use super::etcd::comparisons::Side;
use crate::suites::Context;
use crate::suites::shell::{output, run_to_end};

/// Longest measurement in seconds of processor time.
const SECONDS_MAX: u64 = 2;

/// Builds the program, and returns its path.
pub(super) fn build(context: &Context) -> Result<PathBuf, String> {
    println!("building the Raft cores");
    let target = context.target.join("bench-raft");
    let mut build = context.cargo(&["build", "--release", "--quiet", "--locked"]);
    build.current_dir(context.root.join("xtask/peers/raft"));
    run_to_end(build.arg("--target-dir").arg(&target))?;
    Ok(target.join("release/raft-cores"))
}

/// Returns the entries that a core replicates in a second of processor time. Measures for at most
/// this long.
pub(super) fn measure(
    program: &Path,
    side: Side,
    batch: u32,
    seconds: u64,
) -> Result<Vec<f64>, String> {
    let core = match side {
        Side::Quorate => "quorate",
        Side::Peer => "raft-rs",
    };
    let mut command = super::bound_to_us("KILL", program);
    command.args([core, &batch.to_string(), &seconds.min(SECONDS_MAX).to_string()]);
    parse(&output(&mut command)?).map(|rate| vec![rate])
}

fn parse(said: &str) -> Result<f64, String> {
    let report: Option<Value> = serde_json::from_str(said).ok();
    let rate = report.and_then(|report| report.get("per_cpu_second")?.as_f64());
    rate.ok_or_else(|| format!("the Raft core said no rate: {said}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_read() {
        let said = r#"{"entries":16384,"cpu_seconds":0.010,"per_cpu_second":1638400}"#;
        assert_eq!(parse(said), Ok(1_638_400.0));
        let refusal = parse("usage").expect_err("no JSON");
        assert_eq!(refusal, "the Raft core said no rate: usage");
    }
}
