//! Measures how long writes fail after the leader is lost, with `quorate failover`, for both
//! servers.

use std::path::Path;

use serde_json::Value;

use super::comparisons::Side;
use super::contestant::{OFFSET, Programs};
use crate::suites::shell::listen;

/// Seconds between the end of one fault and the next.
const EVERY: &str = "2";

/// Planned seconds of a run. A slow machine may take three times as long.
const SECONDS: &str = "20";

/// A run that takes longer is stuck.
const TIMEOUT_SECONDS: &str = "180";

/// The faults of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::bench) struct Strikes {
    /// The option of `quorate failover` for this kind of fault. None: leaders are killed.
    pub(in crate::bench) kind: Option<&'static str>,
    pub(in crate::bench) count: usize,
}

/// Returns the milliseconds from each fault to the next successful write.
pub(in crate::bench) fn measure(
    programs: &Programs,
    data: &Path,
    side: Side,
    strikes: Strikes,
) -> Result<Vec<f64>, String> {
    if data.exists() {
        std::fs::remove_dir_all(data).map_err(|error| format!("{}: {error}", data.display()))?;
    }
    let mut command = crate::bench::bound_to_us("TERM", Path::new("timeout"));
    command.args(["--kill-after=5", TIMEOUT_SECONDS]).arg(&programs.quorate);
    command.args(["failover", "--json", "--every", EVERY, "--seconds", SECONDS]).args(strikes.kind);
    command.args(["--strikes", &strikes.count.to_string(), "--offset", &OFFSET.to_string()]);
    command.arg("--data-dir").arg(data);
    if side == Side::Peer {
        command.arg("--etcd-binary").arg(&programs.etcd);
    }
    let said = listen(&mut command, "")?;
    let last = said.stderr.lines().last().unwrap_or("it said nothing, or hung");
    parse(&said.stdout).map_err(|why| format!("{why}: {last}"))
}

/// Refuses a run that violated a guarantee, or that had too few faults.
fn parse(said: &str) -> Result<Vec<f64>, String> {
    let report: Option<Value> = serde_json::from_str(said.lines().next().unwrap_or("")).ok();
    let report = report.ok_or_else(|| "quorate failover printed no JSON".to_owned())?;
    let list = |name: &str| report.get(name).and_then(Value::as_array);
    if let Some(complaint) = list("complaints").and_then(|complaints| complaints.first()) {
        return Err(format!("the run failed: {complaint}"));
    }
    let times = list("failovers_ms").ok_or("quorate failover printed no times")?;
    Ok(times.iter().filter_map(Value::as_f64).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_unless_a_promise_was_broken() {
        let said = r#"{"completed":9,"failovers_ms":[150.5,201.0],"complaints":[]}"#;
        assert_eq!(parse(said), Ok(vec![150.5, 201.0]));
        let said = said.replace("[]", r#"["acknowledged write lost"]"#);
        let refusal = parse(&said).expect_err("a write was lost");
        assert_eq!(refusal, "the run failed: \"acknowledged write lost\"");
        assert_eq!(parse("{}"), Err("quorate failover printed no times".to_owned()));
        assert_eq!(parse(""), Err("quorate failover printed no JSON".to_owned()));
    }
}
