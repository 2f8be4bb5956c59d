//! `quorate bench`: measures a Quorate or etcd cluster under load.

use load::bench::Progress;

use crate::Binary;
use crate::arguments::BenchOptions;
use crate::commands::Failure;

/// Runs the benchmark and prints the result. If no request succeeded, that is a failure.
pub(in crate::commands) fn run(binary: &dyn Binary, options: &BenchOptions) -> Result<(), Failure> {
    let plan = options.plan()?;
    crate::commands::warn_if_unoptimised(binary);
    let tell = |progress: Progress| {
        eprintln!(
            "{:>4.0} s  {} answered, {} failed",
            progress.elapsed.as_secs_f64(),
            progress.completed,
            progress.failed
        );
    };
    let report = load::bench::run(&plan, Box::new(tell)).map_err(Failure::Failed)?;
    if options.json {
        crate::commands::say(report.to_json());
    } else {
        crate::commands::say(&report);
    }
    if report.latency.count == 0 {
        return Err(Failure::Failed("no request was answered".to_owned()));
    }
    Ok(())
}
