//! Suites of checks beyond `cargo test --workspace`: the gate, which every commit must pass, and
//! the deep suites, which changes of certain files require.
//!
//! The last line of a run is `N passed, N failed`. A step that could not run counts as failed. Not
//! here: the steps of each suite (`gate`, `deep`).

mod application_steps;
mod available_steps;
pub(crate) mod batch_steps;
mod changes;
pub(crate) mod client_cluster;
pub(crate) mod client_suites;
pub(crate) mod deep;
mod differential;
mod etcdctl_suite;
mod faults;
mod gate;
pub(crate) mod java_programs;
mod kafka_clients;
mod lab_steps;
mod linters;
mod manual;
mod operations_steps;
mod package_steps;
mod postgres_clients;
mod postgres_steps;
mod redis_clients;
mod scratch;
pub(crate) mod shell;
mod shop_steps;
mod simulation_steps;
pub(crate) mod stock_etcd;
mod tally;
mod temporal_clients;

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use changes::Changes;
use scratch::Scratch;
use tally::Tally;

/// What the command line names that is not part of the project.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outside {
    /// Run client suites against stock etcd servers instead, to check the suites.
    pub(crate) etcd_binary: Option<PathBuf>,
    /// A folder of sqllogictest's files.
    pub(crate) sqllogictests: Option<PathBuf>,
    /// A folder of PostgreSQL's logs, with the statements of clients.
    pub(crate) captures: Option<PathBuf>,
    /// `src/test/regress` of PostgreSQL's source.
    pub(crate) regression: Option<PathBuf>,
}

/// What a step gets to know.
pub(crate) struct Context {
    /// The workspace.
    pub(crate) root: PathBuf,
    /// Where Cargo builds.
    pub(crate) target: PathBuf,
    /// The folder below it that holds the binary to run.
    profile: &'static str,
    etcd_binary: Option<PathBuf>,
    sqllogictests: Option<PathBuf>,
    captures: Option<PathBuf>,
    regression: Option<PathBuf>,
    scratch: Scratch,
    priority: Priority,
    /// Replaces the fixed seed of property tests.
    property_seed: Option<u64>,
}

impl Context {
    pub(crate) fn new(root: &Path, profile: &'static str, outside: Outside) -> Context {
        let Outside { etcd_binary, sqllogictests, captures, regression } = outside;
        let target = std::env::var_os("CARGO_TARGET_DIR");
        let target = target.map_or_else(|| root.join("target"), PathBuf::from);
        let (root, scratch) = (root.to_path_buf(), Scratch::new(target.join("ci")));
        Context {
            root,
            target,
            profile,
            etcd_binary,
            sqllogictests,
            captures,
            regression,
            scratch,
            priority: Priority::Normal,
            property_seed: None,
        }
    }

    /// For steps that run at the same time: each lane removes only its own steps' data.
    fn beside(&self, priority: Priority) -> Context {
        let etcd_binary = self.etcd_binary.clone();
        let outside = Outside { etcd_binary, ..Outside::default() };
        Context { priority, ..Context::new(&self.root, self.profile, outside) }
    }

    /// A program with the priority and the seed of this lane.
    fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        if self.priority == Priority::Background {
            command = Command::new("nice");
            command.args(["-n", "19"]).arg(program);
        }
        command.envs(self.property_seed.map(|seed| ("PROPTEST_RNG_SEED", seed.to_string())));
        command
    }

    /// Cargo, as if it were called from a shell. Build scripts that look at the variables by which
    /// it describes us (ring's) would otherwise build everything again.
    pub(crate) fn cargo(&self, arguments: &[&str]) -> Command {
        let mut command = self.command(Path::new("cargo"));
        command.args(arguments).current_dir(&self.root);
        let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        let ours = ["CARGO_PKG_", "CARGO_MANIFEST_"];
        for name in names.filter(|name| ours.iter().any(|prefix| name.starts_with(prefix))) {
            command.env_remove(name);
        }
        command
    }

    /// The binary that is checked.
    pub(crate) fn binary(&self) -> PathBuf {
        self.target.join(self.profile).join("quorate")
    }

    /// The lab's binary of the same profile.
    pub(crate) fn lab(&self) -> PathBuf {
        self.binary().with_file_name(crate::package::LAB)
    }

    /// A fresh directory for what a step leaves behind.
    fn scratch(&self, name: &str) -> Result<PathBuf, String> {
        self.scratch.fresh(name)
    }

    /// Returns whether all checks of the step held.
    fn run(&self, (name, checks): &Step, tally: &mut Tally) -> bool {
        let has_passed = tally.step(name, |tally| checks(self, tally));
        self.scratch.end_step(has_passed);
        has_passed
    }
}

/// A step's name on the command line, and what it does.
type Step = (&'static str, fn(&Context, &mut Tally));

/// The step whose binary those behind it run.
const BUILD: &str = "build";

/// A named list of steps.
pub(crate) struct Suite {
    steps: &'static [Step],
    profile: &'static str,
    lanes: &'static [Lane],
}

/// Steps that run on a thread of their own, once the others have reached the step `from`.
struct Lane {
    from: &'static str,
    steps: &'static [&'static str],
    priority: Priority,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Priority {
    Normal,
    /// Builds and tests get only the processor time that other lanes leave.
    Background,
}

/// What `.ci/run` runs after the quick tests.
pub(crate) const GATE: Suite = Suite { steps: gate::STEPS, profile: "debug", lanes: gate::LANES };

/// What runs when the code that it covers has changed.
pub(crate) const DEEP: [(&str, Suite); 48] = [
    ("core", Suite::deep(deep::CORE)),
    ("seeds", Suite::deep(deep::SEEDS)),
    ("more-seeds", Suite::deep(deep::MORE_SEEDS)),
    ("properties", Suite::deep(deep::PROPERTIES)),
    ("etcd", Suite::deep(deep::ETCD)),
    ("clients", Suite::deep(deep::CLIENTS)),
    ("kafka", Suite::deep(deep::KAFKA)),
    ("kafka-libraries", Suite::deep(kafka_clients::libraries::DEEP)),
    ("kubernetes", Suite::deep(deep::KUBERNETES)),
    ("postgres", Suite::deep(deep::POSTGRES)),
    ("oracle", Suite::deep(client_suites::oracle::DEEP)),
    ("frameworks", Suite::deep(client_suites::frameworks::DEEP)),
    ("plans", Suite::deep(deep::PLANS)),
    ("sql-seeds", Suite::deep(deep::SQL_SEEDS)),
    ("moves", Suite::deep(deep::MOVES)),
    ("applications", Suite::deep(deep::APPLICATIONS)),
    ("one-address", Suite::deep(client_suites::one_address::DEEP)),
    ("redis", Suite::deep(deep::REDIS)),
    ("slots", Suite::deep(redis_clients::slots::STEPS)),
    ("slot-seeds", Suite::deep(deep::SLOT_SEEDS)),
    ("available", Suite::deep(deep::AVAILABLE)),
    ("temporal", Suite::deep(deep::TEMPORAL)),
    ("shop", Suite::deep(deep::SHOP)),
    ("batch", Suite::deep(deep::BATCH)),
    ("files", Suite::deep(deep::FILES)),
    ("file-seeds", Suite::deep(deep::FILE_SEEDS)),
    ("healing", Suite::deep(deep::HEALING)),
    ("growth", Suite::deep(deep::GROWTH)),
    ("archive", Suite::deep(client_suites::archive::DEEP)),
    ("rehearsal", Suite::deep(client_suites::rehearsal::DEEP)),
    ("import", Suite::deep(client_suites::import::DEEP)),
    ("changefeeds", Suite::deep(client_suites::changefeeds::DEEP)),
    ("upgrade", Suite::deep(client_suites::upgrade::DEEP)),
    ("lab", Suite::deep(lab_steps::DEEP)),
    ("console", Suite::deep(client_suites::console::DEEP)),
    ("documents", Suite::deep(client_suites::documents::DEEP)),
    ("document-seeds", Suite::deep(deep::DOCUMENT_SEEDS)),
    ("large-tables", Suite::deep(deep::LARGE_TABLES)),
    ("neighbours", Suite::deep(deep::NEIGHBOURS)),
    ("largest-calls", Suite::deep(deep::LARGEST_CALLS)),
    ("instructions", Suite::deep(deep::INSTRUCTIONS)),
    ("break-it", Suite::deep(operations_steps::BREAK_IT)),
    ("alerts", Suite::deep(operations_steps::ALERTS)),
    ("deploy", Suite::deep(operations_steps::DEPLOY)),
    ("secure", Suite::deep(operations_steps::SECURE)),
    ("image", Suite::deep(operations_steps::IMAGE)),
    ("docs", Suite::deep(deep::DOCS)),
    ("package", Suite { steps: deep::PACKAGE, profile: "dist", lanes: &[] }),
];

impl Suite {
    const fn deep(steps: &'static [Step]) -> Suite {
        Suite { steps, profile: "release", lanes: &[] }
    }

    /// Whether each of `names` is a step of this suite.
    pub(crate) fn knows(&self, names: &[&str]) -> bool {
        names.iter().all(|name| self.step_names().contains(name))
    }

    /// Names of all steps, in order.
    pub(crate) fn step_names(&self) -> Vec<&'static str> {
        self.steps.iter().map(|(name, _)| *name).collect()
    }

    /// Whether a step runs: all do if none is named, and `build` does for those behind it, which
    /// run its binary.
    fn runs(&self, at: usize, wanted: &[&str]) -> bool {
        let is_wanted = |(name, _): &Step| wanted.is_empty() || wanted.contains(name);
        let is_build = self.steps[at].0 == BUILD;
        is_wanted(&self.steps[at]) || (is_build && self.steps[at..].iter().any(is_wanted))
    }

    /// Runs the named steps, or all of them if none is named.
    pub(crate) fn run(&self, root: &Path, outside: Outside, wanted: &[&str]) -> ExitCode {
        let mut tally = Tally::default();
        self.run_steps(&Context::new(root, self.profile, outside), wanted, &mut tally);
        tally.conclude()
    }

    /// Runs the tests and the steps that the changes since `main` can affect.
    pub(crate) fn run_changed(&self, root: &Path, outside: Outside) -> ExitCode {
        let (context, mut tally) = (Context::new(root, self.profile, outside), Tally::default());
        match Changes::since_main(&context) {
            Ok(changes) => {
                changes.test(&context, &mut tally);
                let mut steps = self.step_names();
                steps.retain(|name| gate::Tier::ALL.iter().all(|tier| tier.name() != *name));
                let (needed, others): (Vec<_>, Vec<_>) =
                    steps.into_iter().partition(|name| changes.need(name));
                self.run_steps(&context, &needed, &mut tally);
                others.iter().for_each(|name| println!("== {name}: not affected"));
            }
            Err(why) => tally.fail("the changes since main are listed", &why),
        }
        tally.conclude()
    }

    fn run_steps(&self, context: &Context, wanted: &[&str], tally: &mut Tally) {
        let run = |context: &Context, tally: &mut Tally, at: usize| {
            if self.runs(at, wanted) {
                context.run(&self.steps[at], tally);
            }
        };
        let run_lane = |lane: &Lane| {
            let (context, mut tally) = (context.beside(lane.priority), Tally::default());
            let place = |step: &&str| self.steps.iter().position(|(name, _)| name == step);
            let own = lane.steps.iter().filter_map(place);
            own.for_each(|at| run(&context, &mut tally, at));
            tally
        };
        std::thread::scope(|scope| {
            let mut threads = Vec::new();
            for (at, (name, _)) in self.steps.iter().enumerate() {
                let starting = self.lanes.iter().filter(|lane| lane.from == *name);
                threads.extend(starting.map(|lane| scope.spawn(move || run_lane(lane))));
                if !self.lanes.iter().any(|lane| lane.steps.contains(name)) {
                    run(context, tally, at);
                }
            }
            for thread in threads {
                tally.add(thread.join().expect("no step panics"));
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_runs_the_binary_has_it_built() {
        let run = |wanted: &[&str]| {
            let steps = (0..GATE.steps.len()).filter(|at| GATE.runs(*at, wanted));
            steps.map(|at| GATE.steps[at].0).collect::<Vec<_>>()
        };
        assert_eq!(run(&["tidy"]), ["tidy"]);
        assert_eq!(run(&["readme"]), ["build", "readme"]);
        assert_eq!(run(&[]), GATE.step_names());
    }

    #[test]
    fn each_step_runs_once_in_one_lane() {
        let passes: fn(&Context, &mut Tally) = |_, tally| tally.pass("it ran");
        let steps = Vec::from(["first", "fork", "beside", "last"].map(|name| (name, passes)));
        let lanes = &[Lane { from: "fork", steps: &["beside"], priority: Priority::Normal }];
        let suite = Suite { steps: steps.leak(), profile: "debug", lanes };
        let context = Context::new(&crate::workspace_root(), "debug", Outside::default());
        let mut tally = Tally::default();
        suite.run_steps(&context, &[], &mut tally);
        assert_eq!(tally.step_names(), ["first", "fork", "last", "beside"]);

        let names = GATE.step_names();
        let built = names.iter().position(|name| *name == BUILD).expect("the gate builds");
        for lane in gate::LANES {
            assert!(names[built + 1..].contains(&lane.from) && GATE.knows(lane.steps));
        }
    }
}
