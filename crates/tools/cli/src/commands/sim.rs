//! `quorate sim`: runs the simulator with many seeds, several at a time.
//!
//! Each seed is an independent simulation, so threads share only the number of the next seed.
//! Memory does not grow with the number of seeds. Not here: the simulation itself (`simulator`).

mod progress;

use std::fs::File;
use std::io::{BufWriter, Write};
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use simulator::{
    FeatureDraw, Listener, Options, Profile, Recording, SeedReport, ThresholdChoice, Totals,
    failure_page, run_seed, run_seed_heard, shrink, to_json,
};

use self::progress::Progress;
use super::Failure;
use crate::Binary;
use crate::arguments::SimOptions;

/// Default seeds.
const SEEDS: Range<u64> = 0..50;

/// Clients of etcd at each member, beside chosen features.
const FEW_CLIENTS: usize = 2;

/// After the first number of seeds, nearly every rare branch must have run; after the second, all.
const ENOUGH_SEEDS: (u64, u64) = (200, 1_999);

/// Every so many seeds, one is run twice. Both traces must be equal.
const REPEAT_EVERY: u64 = 50;

/// The exit code of a process that Ctrl-C ended, as shells give it.
const INTERRUPTED: i32 = 130;

/// Most runs to shrink the first failure: by default, and with `--shrink`.
const TRIES: (u32, u32) = (60, 1_000);

/// Runs the seeds. A violation is a failure; if a planted bug should cause one, its absence is.
pub(super) fn run(binary: &dyn Binary, options: &SimOptions) -> Result<(), Failure> {
    let seeds = match (&options.seeds, options.seed) {
        (Some(seeds), _) => seeds.clone(),
        (None, Some(seed)) => seed..seed.saturating_add(1),
        (None, None) if options.hours.is_some() => 0..u64::MAX,
        (None, None) => SEEDS,
    };
    let mut how = Options { profile: options.profile, nodes: options.nodes, ..Options::default() };
    if !how.profile.is_beyond_promises() {
        (how.thresholds, how.draw) = (ThresholdChoice::Drawn, FeatureDraw::All);
    }
    if !options.features.is_empty() {
        how.features = Some(options.features.iter().copied().collect());
        how.clients = Some(FEW_CLIENTS);
    }
    if let Some(path) = &options.trace {
        if seeds.end - seeds.start != 1 {
            return Err(Failure::Usage("--trace needs one seed: use --seed N".to_owned()));
        }
        return traced(seeds.start, &how, path, options);
    }
    if options.jobs == Some(0) {
        return Err(Failure::Usage("--jobs must be at least 1".to_owned()));
    }
    super::warn_if_unoptimised(binary);
    let found = run_all(seeds, &how, options);
    conclude(found, &how, options)
}

/// The combined results of all seeds.
struct Found {
    totals: Totals,
    /// The failure with the smallest seed.
    first_failure: Option<SeedReport>,
    /// Seeds whose second run differed from the first.
    differing: Vec<u64>,
}

fn run_all(seeds: Range<u64>, how: &Options, options: &SimOptions) -> Found {
    let jobs = options
        .jobs
        .unwrap_or_else(|| std::thread::available_parallelism().map_or(1, std::num::NonZero::get));
    let single = seeds.end - seeds.start == 1;
    let give_up =
        options.hours.map(|hours| Instant::now() + Duration::from_secs_f64(3600.0 * hours));
    let mut found = Found { totals: Totals::default(), first_failure: None, differing: Vec::new() };
    let mut progress = Progress::new(seeds.clone(), give_up);
    let stopped = on_interrupt();
    let is_over = || {
        stopped.load(Ordering::Relaxed) || give_up.is_some_and(|give_up| Instant::now() >= give_up)
    };
    each_report(seeds, jobs, how, &is_over, |report, repeated| {
        found.totals.add(report);
        if single || (report.violation.is_some() && !how.profile.is_beyond_promises()) {
            progress.make_way();
            super::say(report);
        }
        if repeated.is_some_and(|trace| trace != report.trace_hash) {
            progress.make_way();
            super::say(format_args!("seed {}: a second run took another course", report.seed));
            found.differing.push(report.seed);
        }
        let earliest = found.first_failure.as_ref().is_none_or(|first| report.seed < first.seed);
        if report.violation.is_some() && earliest {
            found.first_failure = Some(report.clone());
        }
        progress.show(&found.totals, report);
    });
    progress.make_way();
    found.totals.failed.sort_unstable();
    found
}

/// Becomes true with the first Ctrl-C, so that the run ends with its results. The second one ends
/// the process.
fn on_interrupt() -> Arc<AtomicBool> {
    let stopped = Arc::new(AtomicBool::new(false));
    let told = Arc::clone(&stopped);
    std::thread::spawn(move || {
        let waiting = async {
            let interrupted = async || tokio::signal::ctrl_c().await.map_err(|it| it.to_string());
            interrupted().await?;
            told.store(true, Ordering::Relaxed);
            eprintln!("\nthe seeds under way are completed first; Ctrl-C again ends at once");
            interrupted().await
        };
        if super::on_one_thread(waiting).is_ok() {
            std::process::exit(INTERRUPTED);
        }
    });
    stopped
}

/// Calls `each` with every report, and with the trace of the second run if there was one. Begins no
/// further seed once `is_over` returns true.
fn each_report(
    seeds: Range<u64>,
    jobs: usize,
    how: &Options,
    is_over: &(impl Fn() -> bool + Sync),
    mut each: impl FnMut(&SeedReport, Option<u64>),
) {
    let next = AtomicU64::new(seeds.start);
    let (sender, reports) = mpsc::sync_channel(jobs);
    std::thread::scope(|scope| {
        for _ in 0..jobs {
            let (next, sender, end) = (&next, sender.clone(), seeds.end);
            scope.spawn(move || {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= end || is_over() {
                        return;
                    }
                    let report = run_seed(seed, how);
                    let repeat = seed.is_multiple_of(REPEAT_EVERY);
                    let trace = repeat.then(|| run_seed(seed, how).trace_hash);
                    if sender.send((report, trace)).is_err() {
                        return;
                    }
                }
            });
        }
        drop(sender);
        for (report, repeated) in reports {
            each(&report, repeated);
        }
    });
}

fn conclude(found: Found, how: &Options, options: &SimOptions) -> Result<(), Failure> {
    super::say(&found.totals);
    let draws_all = how.profile == Profile::Swarm && how.nodes.is_none() && how.features.is_none();
    let never: Vec<_> = found.totals.marks.never().collect();
    if draws_all && found.totals.seeds >= ENOUGH_SEEDS.0 {
        never.iter().for_each(|mark| super::say(format_args!("no seed reached {mark:?}")));
    }
    let uncrossed = found.totals.never_crossed();
    if how.thresholds == ThresholdChoice::Drawn && found.totals.seeds > 1 && !uncrossed.is_empty() {
        super::say(format_args!("thresholds that no seed crossed: {uncrossed:?}"));
    }
    if let Some(seed) = found.differing.first() {
        return Err(Failure::Failed(format!("seed {seed} does not decide its run alone")));
    }
    match found.first_failure {
        None if draws_all && found.totals.seeds >= ENOUGH_SEEDS.1 && !never.is_empty() => {
            Err(Failure::Failed(format!(
                "no seed reached {never:?}: the worlds are too tame, or a reason is missing in \
                 crates/proof/simulator/src/mark.rs"
            )))
        }
        None if how.profile.is_beyond_promises() => Err(Failure::Failed(
            "no violation was found, although the profile goes beyond what is promised: the checks \
             are too weak, or the seeds too few"
                .to_owned(),
        )),
        None => Ok(()),
        Some(first) => {
            explain(&first, how, options)?;
            if how.profile.is_beyond_promises() {
                super::say("caught, as it must be: this profile goes beyond what is promised");
                return Ok(());
            }
            Err(Failure::Failed(format!("to see it again: {}", command(first.seed, how))))
        }
    }
}

/// The command that repeats a run: a seed alone means the default profile.
fn command(seed: u64, how: &Options) -> String {
    let profiles = Profile::ALL.into_iter().filter(|(_, profile)| *profile != Profile::Swarm);
    let profile = profiles.filter(|(_, profile)| *profile == how.profile);
    let profile: String = profile.map(|(name, _)| [" --profile ", name].concat()).collect();
    let nodes = how.nodes.map(|nodes| format!(" --nodes {nodes}")).unwrap_or_default();
    let features = how.features.iter().flatten();
    let features: Vec<String> =
        features.map(|feature| format!(" --features {feature:?}")).collect();
    format!("quorate sim --seed {seed}{profile}{nodes}{}", features.concat())
}

/// Shrinks a failure and writes a report about it.
fn explain(first: &SeedReport, how: &Options, options: &SimOptions) -> Result<(), Failure> {
    let tries = if options.shrink { TRIES.1 } else { TRIES.0 };
    let shrunk = shrink(how, first, tries);
    super::say(format_args!(
        "the shortest way found, in {} runs, needs {} of {} faults:",
        shrunk.tries,
        shrunk.report.schedule.len(),
        first.schedule.len()
    ));
    for fault in &shrunk.report.schedule {
        let millis = fault.at.0 / 1_000_000;
        super::say(format_args!("  at {millis} ms: {:?}", fault.kind));
    }
    if let Some(violation) = &shrunk.report.violation {
        super::say(format_args!("  {violation}"));
    }
    let recording = Recording::default();
    let _same = run_seed_heard(first.seed, &shrunk.options, recording.listener());
    let path = options.report.join(format!("quorate-sim-seed-{}.html", first.seed));
    let page = failure_page(&command(first.seed, how), first, &shrunk, &recording.into_events());
    let written =
        std::fs::create_dir_all(&options.report).and_then(|()| std::fs::write(&path, page));
    written
        .map_err(|error| Failure::Failed(format!("cannot write {}: {error}", path.display())))?;
    super::say(format_args!("the story is in {}", path.display()));
    Ok(())
}

/// Runs one seed, and writes each event as a line of JSON.
fn traced(seed: u64, how: &Options, path: &Path, options: &SimOptions) -> Result<(), Failure> {
    let failed = |error| Failure::Failed(format!("cannot write {}: {error}", path.display()));
    let mut file = BufWriter::new(File::create(path).map_err(failed)?);
    let (sender, lines) = mpsc::sync_channel::<String>(1_024);
    let (report, written) = std::thread::scope(|scope| {
        let writer = scope.spawn(move || {
            lines.into_iter().try_for_each(|line| writeln!(file, "{line}"))?;
            file.flush()
        });
        let listener = Listener::new(options.details, move |at, event| {
            // If the writer failed, it reports that itself.
            let _gone = sender.send(to_json(at, event));
        });
        let report = run_seed_heard(seed, how, listener);
        (report, writer.join())
    });
    written.unwrap_or_else(|_| Err(std::io::Error::other("its thread failed"))).map_err(failed)?;
    super::say(&report);
    let mut found = Found { totals: Totals::default(), first_failure: None, differing: Vec::new() };
    found.totals.add(&report);
    found.first_failure = report.violation.is_some().then_some(report);
    conclude(found, how, options)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_that_repeats_a_run_names_its_profile() {
        assert_eq!(command(7, &Options::default()), "quorate sim --seed 7");
        let calm = Options { profile: Profile::Calm, nodes: Some(5), ..Options::default() };
        assert_eq!(command(7, &calm), "quorate sim --seed 7 --profile calm --nodes 5");
    }
}
