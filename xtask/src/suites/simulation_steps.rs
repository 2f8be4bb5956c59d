//! Runs the simulator: new seeds, and the worlds of planted bugs without the bugs. Property tests
//! and generated SQL queries get their new seeds in the same way. The gate has only fixed seeds.

use std::ops::Range;
use std::path::Path;
use std::process::Command;

use super::gate::Tier;
use super::shell::{listen, output, run_to_end};
use super::tally::Tally;
use super::{Context, Priority};

/// Seeds per run of a deep suite.
const MANY_SEEDS: u64 = 500;

/// Generated queries per run of the deep suite.
const MANY_QUERIES: u64 = 100_000;

/// Of each of the two kinds that the fuzzer of SQL's syntax makes.
const MANY_TEXTS: u64 = 1_000_000;

/// Seeds whose traces are compared between builds.
const TRACED_SEEDS: u64 = 3;

/// Seeds for the property tests of the quick tier. The other tiers get one.
const QUICK_PROPERTY_SEEDS: u64 = 5;

/// Commits draw their seeds from so many.
const SEED_SPACE: u64 = 1 << 32;

/// The worlds made for planted bugs find nothing without them.
pub(super) fn quiet_worlds(context: &Context, tally: &mut Tally) {
    let tests = ["t", "simulator", "--profile", "slow", "--test", "quiet_worlds"];
    tally.check("without its bug, every world is quiet", || some_pass(&mut context.cargo(&tests)));
}

/// Tests must pass, and there must be some: a filter that fits nothing passes too.
pub(super) fn some_pass(tests: &mut Command) -> Result<(), String> {
    let said = listen(tests, "")?;
    let passed = said.stdout.lines().filter_map(|line| line.strip_prefix("test result: ok. "));
    let passed = passed.filter_map(|line| line.split(' ').next()?.parse::<u64>().ok());
    match (said.success, passed.sum::<u64>()) {
        (true, 1..) => Ok(()),
        (true, 0) => Err("no test has run".to_owned()),
        (false, _) => Err(said.stdout + &said.stderr),
    }
}

/// Seeds draw their features from all services.
pub(super) fn many_seeds(context: &Context, tally: &mut Tally) {
    let Some(base) = base_seed(context, tally) else { return };
    keep_every_promise(context, tally, base..base + MANY_SEEDS / 2, "");
}

/// With all services, the seeds take too long for one suite.
pub(super) fn more_seeds(context: &Context, tally: &mut Tally) {
    let Some(base) = base_seed(context, tally) else { return };
    keep_every_promise(context, tally, base + MANY_SEEDS / 2..base + MANY_SEEDS, "");
}

/// Slots move while members are drained, movers stall, and all kinds of faults happen.
pub(super) fn slots(context: &Context, tally: &mut Tally) {
    many_with(context, tally, &[("Slots,SlotDrains,StalledMovers,SlotRepairs", MANY_SEEDS)]);
}

pub(super) fn files(context: &Context, tally: &mut Tally) {
    many_with(context, tally, &[("Files", MANY_SEEDS / 2), ("Files,Lifecycle", MANY_SEEDS / 2)]);
}

/// Writers, migrations, changefeeds and sequences, with the locks of all members.
pub(super) fn sql(context: &Context, tally: &mut Tally) {
    let worlds = [
        ("Sql,Changefeeds,Sequences", 100),
        ("Sql,Changefeeds,Sequences,Periods,SqlShards,RivalMigrations,StalledMigrations", 200),
    ];
    many_with(context, tally, &worlds);
}

/// Databases and sessions move, beside changefeeds, templates, sharded tables and backups.
pub(super) fn homes(context: &Context, tally: &mut Tally) {
    let worlds = [
        ("Sql,Homes,Changefeeds,Sequences,Archive", 100),
        ("Sql,Homes,Changefeeds,Routes,Probes,Archive,PointInTime", 100),
        ("Sql,Homes,Changefeeds,Routes,Periods,SqlShards", 100),
        ("Sql,Homes,TransactionIds,PreparedTransfers,Subscribers", 100),
    ];
    many_with(context, tally, &worlds);
}

/// A database is split by tenant, beside sharded tables and databases that move.
pub(super) fn split_databases(context: &Context, tally: &mut Tally) {
    let worlds = [
        ("Sql,SplitDatabase", 100),
        // Seed 0 reads the past while a group is silent.
        ("Sql,SplitDatabase,PastReads", 50),
        ("Sql,SplitDatabase,SqlShards,Sequences,Periods,Probes", 100),
        ("Sql,SplitDatabase,SqlShards,Homes,Changefeeds,Routes", 100),
    ];
    many_with(context, tally, &worlds);
}

pub(super) fn documents(context: &Context, tally: &mut Tally) {
    let worlds = [
        ("Available,Resumption,Documents", 200),
        ("Available,Resumption,Documents,ShortLogs,Tangles", 200),
        ("Available,Resumption,Documents,ShortLogs,Membership", 100),
    ];
    many_with(context, tally, &worlds);
}

/// In this seed, the first node of a restored cluster has the chance to form a quorum alone.
pub(super) fn restored_quorum(context: &Context, tally: &mut Tally) {
    let mut run = Command::new(context.binary());
    run.args(["sim", "--profile", "archive", "--seed", "144"]);
    tally.check("a restored cluster counts all founders in a quorum", || run_to_end(&mut run));
}

/// In this seed, a slow relay is still filling a topic when the judge of changefeeds begins.
pub(super) fn slow_relay(context: &Context, tally: &mut Tally) {
    let mut run = Command::new(context.binary());
    run.args(["sim", "--nodes", "3", "--seed", "249", "--features", "Sql,Changefeeds"]);
    tally.check("a changefeed is awaited while its records arrive", || run_to_end(&mut run));
}

/// In this seed, a paused migration loses its locks, and a competitor replaces its table.
pub(super) fn superseded_migration(context: &Context, tally: &mut Tally) {
    let features = "Sql,Changefeeds,SqlShards,RivalMigrations,StalledMigrations";
    let mut run = Command::new(context.binary());
    run.args(["sim", "--seed", "2217975354", "--features", features]);
    tally.check("a superseded migration gets a serialization failure", || run_to_end(&mut run));
}

/// In this seed, reads spill in the middle of a check, and a commit at READ COMMITTED follows.
pub(super) fn spilled_check(context: &Context, tally: &mut Tally) {
    let features = "Sql,Changefeeds,Sequences,SqlShards,RivalMigrations,StalledMigrations";
    let mut run = Command::new(context.binary());
    run.args(["sim", "--seed", "8", "--features", features]);
    tally.check("a spill does not refuse a commit", || run_to_end(&mut run));
}

/// In this seed, a refused commit is checked again while a group does not answer.
pub(super) fn missed_recheck(context: &Context, tally: &mut Tally) {
    let features = "Sql,Changefeeds,Sequences,Periods,SlowPosters,SqlShards,RivalMigrations,\
                    StalledMigrations";
    let mut run = Command::new(context.binary());
    run.args(["sim", "--seed", "20", "--features", features]);
    tally.check("a commit that is rolled back is not acknowledged", || run_to_end(&mut run));
}

/// So many seeds with each list of features.
fn many_with(context: &Context, tally: &mut Tally, worlds: &[(&str, u64)]) {
    let Some(mut base) = base_seed(context, tally) else { return };
    for (features, count) in worlds {
        keep_every_promise(context, tally, base..base + count, features);
        base += count;
    }
}

/// Runs the crates that have property tests. A failure is saved in `proptest-regressions`.
pub(super) fn properties(context: &Context, tally: &mut Tally) {
    let Some(base) = base_seed(context, tally) else { return };
    let has_properties = |folder: &Path| {
        let manifest = std::fs::read_to_string(folder.join("Cargo.toml"));
        manifest.is_ok_and(|manifest| manifest.contains("\nproptest"))
    };
    let quick = (base..base + QUICK_PROPERTY_SEEDS).map(|seed| (Tier::Quick, seed));
    for (tier, seed) in quick.chain([(Tier::Processes, base), (Tier::Slow, base)]) {
        println!("PROPTEST_RNG_SEED={seed}");
        let seeded = Context { property_seed: Some(seed), ..context.beside(Priority::Normal) };
        tier.run(&seeded, tally, &has_properties);
    }
}

/// Fuzzes the parser and the printer of SQL. A failure names its seed.
pub(super) fn many_texts(context: &Context, tally: &mut Tally) {
    let Some(seed) = base_seed(context, tally) else { return };
    let mut tests = context.cargo(&["test", "--release", "--package", "sql_syntax"]);
    let (texts, seed) = (format!("texts={MANY_TEXTS}"), format!("seed={seed}"));
    tests.args(["--test", "syntax", "--", "fuzzer", &texts, &seed]);
    let name = format!("no text breaks the parser or the printer ({texts} {seed})");
    tally.check(&name, || some_pass(&mut tests));
}

/// Compares the plans of generated queries. A failure names its seed.
pub(super) fn many_queries(context: &Context, tally: &mut Tally) {
    let Some(seed) = base_seed(context, tally) else { return };
    let mut tests = context.cargo(&["test", "--release", "--package", "sql", "--test", "session"]);
    let (queries, seed) = (format!("queries={MANY_QUERIES}"), format!("seed={seed}"));
    tests.args(["--", "--include-ignored", "plans::comparison", &queries, &seed]);
    let name = format!("every plan gives the same rows ({queries} {seed})");
    tally.check(&name, || some_pass(&mut tests));
}

/// Seeds take the same course in this suite's build and in that of the tests.
pub(super) fn same_courses(context: &Context, tally: &mut Tally) {
    let Some(base) = base_seed(context, tally) else { return };
    let mut debug = context.cargo(&["build", "--quiet", "--bin", "quorate"]);
    tally.check("the debug binary builds", || run_to_end(&mut debug));
    for seed in base..base + TRACED_SEEDS {
        let name = format!("seed {seed} takes the same course in both builds");
        tally.check(&name, || same_course(context, seed));
    }
}

/// Without `features`, each seed draws its own.
fn keep_every_promise(context: &Context, tally: &mut Tally, seeds: Range<u64>, features: &str) {
    let seeds = format!("{seeds:?}");
    let mut runs = Command::new(context.binary());
    runs.args(["sim", "--seeds", &seeds]);
    if !features.is_empty() {
        runs.args(["--features", features]);
    }
    tally.check(&format!("seeds {seeds} keep every promise"), || {
        let said = listen(&mut runs, "")?;
        print!("{}", said.stdout);
        if said.success { Ok(()) } else { Err(said.stderr) }
    });
}

/// `DEEP_SEED`, or else a number from the commit. So a red run can be repeated, and the next commit
/// tries other seeds.
pub(super) fn base_seed(context: &Context, tally: &mut Tally) -> Option<u64> {
    let seed = || {
        if let Ok(given) = std::env::var("DEEP_SEED") {
            let number =
                given.parse::<u64>().map_err(|error| format!("DEEP_SEED={given}: {error}"))?;
            return Ok(number % SEED_SPACE);
        }
        let mut command = Command::new("git");
        let hash = output(command.args(["rev-parse", "HEAD"]).current_dir(&context.root))?;
        let start = hash.get(..8).ok_or_else(|| format!("{hash:?} is not a commit hash"))?;
        let number = u64::from_str_radix(start, 16).map_err(|error| format!("{start}: {error}"))?;
        Ok(number % SEED_SPACE)
    };
    let seed: Result<u64, String> = seed();
    seed.map_err(|why| tally.fail("the run has a first seed", &why)).ok()
}

fn same_course(context: &Context, seed: u64) -> Result<(), String> {
    let report = |binary| output(Command::new(binary).args(["sim", "--seed", &seed.to_string()]));
    let debug = report(context.target.join("debug/quorate"))?;
    let release = report(context.binary())?;
    if !debug.contains("trace ") {
        return Err(format!("the report names no trace: {debug}"));
    }
    if debug == release { Ok(()) } else { Err(format!("debug: {debug}release: {release}")) }
}
