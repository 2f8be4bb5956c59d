//! Programs in any language, by Maelstrom's protocol: a line of JSON for each message.
//!
//! A stock program reads real clocks, so it runs in real time (`real_time`). A *stepped* program
//! gets its time, timers and journal from the lab, and is then a node of the simulated world like
//! any protocol in Rust (`stepped_program`). The answer to `init` tells which kind it is.

mod bodies;
mod nemesis;
pub(crate) mod node_command;
mod process;
mod program_cluster;
mod real_time;
mod recording;
mod replayed_program;
mod services;
mod step_protocol;
mod stepped_program;
pub(crate) mod topology;

use std::cell::RefCell;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use clap::Args;
use protocol::{About, Clients, Fault, NodeId, Setup, SyntaxError};
use runner::promises::{Judge, PROGRESS};
use runner::{Plan, PlanError, Script, Subject, Verdict};

use crate::commands::run::Run;
use crate::course::stages::{self, Stage};
use crate::failure::{Failure, Status};
use crate::findings;
use crate::protocols::{Loaded, Protocols, read_text};
use crate::table::counted;
use process::Program;
use replayed_program::ReplayedProgram;
use step_protocol::Description;
use stepped_program::SteppedProgram;

/// The workloads that programs can be asked, with their promises. The first is the default.
const WORKLOADS: [(&str, &[&str]); 10] = [
    ("lin-kv", &["linearizability", PROGRESS]),
    (BROADCAST, &["broadcast", PROGRESS]),
    ("echo", &["echo", PROGRESS]),
    ("g-counter", &["convergence", PROGRESS]),
    ("g-set", &["convergence", PROGRESS]),
    ("kafka", &["record-log", PROGRESS]),
    ("pn-counter", &["convergence", PROGRESS]),
    ("txn-list-append", &["strict-serializability", PROGRESS]),
    ("txn-rw-register", &["read-committed", PROGRESS]),
    ("unique-ids", &["uniqueness", PROGRESS]),
];

/// The workload whose nodes are told their neighbours.
const BROADCAST: &str = "broadcast";

/// Processes of one program at a time.
const NODES_MAX: u32 = 100;

/// The time for load and faults in real time, unless the user names another.
const USUAL_DURATION: Duration = Duration::from_secs(24);

thread_local! {
    /// The words for a program that the course has found, and the command line does not name.
    static STAGE_PROGRAM: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// A program in place of a protocol.
#[derive(Args)]
pub(crate) struct ProgramOptions {
    /// A program that speaks Maelstrom's protocol, in place of a protocol
    #[arg(long, value_name = "PROGRAM")]
    pub(crate) bin: Option<PathBuf>,
    /// Check this in place of the workload's usual guarantee, such as snapshot-isolation
    #[arg(long, requires = "bin")]
    promise: Option<String>,
    /// Use the workload, the faults and the guarantees of this stage of the course
    #[arg(long, requires = "bin", conflicts_with = "promise")]
    stage: Option<String>,
    /// The program's arguments
    #[arg(last = true, requires = "bin")]
    arguments: Vec<OsString>,
}

/// A program that has answered `init` once.
struct Examined {
    program: Program,
    /// `None` if it is not stepped.
    description: Option<Description>,
    /// The user's choice.
    promise: Option<&'static str>,
    stage: Option<&'static Stage>,
}

impl ProgramOptions {
    /// A protocol must conflict with each: clap waives `requires` if `--bin` cannot be given.
    pub(crate) const NAMES: [&str; 4] = ["bin", "promise", "stage", "arguments"];

    /// The program of a stage of the course. Commands that repeat a run name it from now on.
    pub(crate) fn of_stage(
        stage: &Stage,
        bin: PathBuf,
        arguments: Vec<OsString>,
    ) -> ProgramOptions {
        let words = arguments.iter().map(|word| format!(" {}", word.display()));
        let words: String = words.collect();
        let dashes = if words.is_empty() { "" } else { " --" };
        STAGE_PROGRAM.set(Some(format!(" --bin {}{dashes}{words}", bin.display())));
        ProgramOptions {
            bin: Some(bin),
            promise: None,
            stage: Some(stage.name().to_owned()),
            arguments,
        }
    }

    /// The stepped program, whose nodes can be copied.
    pub(crate) fn explorable(&self, workload: Option<&str>) -> Result<Option<Subject>, Failure> {
        let Some(examined) = self.examine()? else { return Ok(None) };
        let (about, program) = (examined.subject(workload)?.about, examined.program);
        Ok(Some(Subject {
            about,
            start: Rc::new(move |start, effects| {
                Box::new(ReplayedProgram::start(&program, start, effects))
            }),
        }))
    }

    /// The stepped program, or else the protocol of this name.
    pub(crate) fn subject(
        &self,
        protocols: &Protocols,
        name: Option<&str>,
        workload: Option<&str>,
    ) -> Result<Subject, Failure> {
        match self.examine()? {
            Some(examined) => examined.subject(workload),
            None => Ok(protocols.find(name.unwrap_or_default())?.into()),
        }
    }

    /// Reads a `.run` file of the stepped program, or else of the protocol that it names.
    pub(crate) fn load(&self, protocols: &Protocols, path: &Path) -> Result<Loaded, Failure> {
        let Some(mut examined) = self.examine()? else { return protocols.load(path) };
        let text = read_text(path)?;
        let of_course = Script::protocol_of(&text).ok().and_then(stages::of_protocol);
        examined.stage = examined.stage.or(of_course);
        let parse = |about| Script::parse(&text, about).map_err(|why| Failure::input(path, why));
        // The promises follow from the workload that the file names. Broadcast has most parameters.
        let workload = parse(examined.about(Some(BROADCAST))?)?.plan.workload;
        let subject = examined.subject(Some(&workload))?;
        Ok(Loaded { script: parse(subject.about)?, subject })
    }

    fn examine(&self) -> Result<Option<Examined>, Failure> {
        let Some(path) = &self.bin else { return Ok(None) };
        let promise = self.promise.clone().map(|promise| &*promise.leak());
        Judge::new(promise.as_slice())?;
        let program = Program::new(path, &self.arguments);
        let (setup, directory) = (Setup::new(&About::REGISTER, NodeId::server(1), 3), scratch());
        let description = stepped_program::probe(&program, &setup, &directory.join("n1"));
        // Nothing is there if the program did not start.
        let _ = std::fs::remove_dir_all(directory);
        let description = description.map_err(|complaint| Failure::input(path, complaint))?;
        let stage = self.stage.as_deref().map(stages::find).transpose()?;
        Ok(Some(Examined { program, description, promise, stage }))
    }
}

/// `run --bin`.
pub(crate) fn run(options: &Run) -> Result<Status, Failure> {
    let examined = options.program.examine()?.expect("the caller has seen --bin");
    let workload = options.plan.workload.as_deref();
    if let Some(nodes) = options.plan.nodes.filter(|nodes| *nodes > NODES_MAX) {
        let expected = format!("at most {NODES_MAX} nodes of a program");
        return Err(SyntaxError::new(expected, &nodes.to_string()).into());
    }
    if examined.description.is_some() {
        if options.duration.is_some() {
            return Err(Failure::Usage("--for is for programs that run in real time".to_owned()));
        }
        return options.simulate(&examined.subject(workload)?, &[]);
    }
    if options.save.is_some() {
        return Err(examined.is_not_stepped());
    }
    let faults = options.faults.clone().map(|faults| faults.0).unwrap_or_default();
    if let Some(fault) = faults.iter().find(|fault| !nemesis::FAULTS.contains(fault)) {
        let names = nemesis::FAULTS.map(Fault::name).join(", ");
        return Err(SyntaxError::new(format!("one of {names} in real time"), fault.name()).into());
    }
    let plan = Plan { faults: Some(faults), ..options.plan.plan(examined.about(workload)?)? };
    let seeds = options.seeds.clone().map(|seeds| seeds.0.start..=seeds.0.end - 1);
    for seed in seeds.unwrap_or(options.seed..=options.seed) {
        if run_in_real_time(&examined.program, &plan.with_seed(seed), options)? == Status::Failed {
            return Ok(Status::Failed);
        }
    }
    Ok(Status::Held)
}

fn run_in_real_time(program: &Program, plan: &Plan, options: &Run) -> Result<Status, Failure> {
    let (duration, directory) = (options.duration.unwrap_or(USUAL_DURATION), scratch());
    say!("{} nodes run {} in real time for {duration:?}", plan.nodes, plan.workload);
    let real_time::Finished { verdict, operations, answers, figures, mut trace } =
        real_time::run(program, plan, (duration, options.traffic.traffic()), &directory)?;
    say!("{}, {answers} answered\n{figures}\n{verdict}", counted(operations, "operations"));
    let mut page = options.html.clone();
    if let Verdict::Broken(violation) = &verdict {
        trace.violation = Some(viewer::Violation {
            promise: violation.promise.to_owned(),
            sentence: violation.sentence.clone(),
            witnesses: violation.witnesses.iter().map(NodeId::to_string).collect(),
            source: "The program ran in real time, so this run cannot be replayed.".to_owned(),
            replay: String::new(),
        });
        let name = format!("{}-{}.html", plan.about.name, plan.seed);
        page.get_or_insert(options.out.clone().unwrap_or_default().join(name));
    }
    if let Some(path) = page {
        findings::write(&path, &viewer::page(&trace))?;
        say!("wrote {}", path.display());
    }
    match Status::from(&verdict) {
        Status::Held => drop(std::fs::remove_dir_all(&directory)),
        Status::Failed => say!("the nodes' directories and logs are in {}", directory.display()),
    }
    Ok(Status::from(&verdict))
}

impl Examined {
    fn about(&self, workload: Option<&str>) -> Result<&'static About, Failure> {
        if let Some(stage) = self.stage {
            return Ok(&stage.about);
        }
        let usual = Description::default();
        let description = self.description.as_ref().unwrap_or(&usual);
        let known = WORKLOADS.map(|(name, _)| name);
        let name =
            workload.or(description.workloads.first().map(String::as_str)).unwrap_or(known[0]);
        let Some((_, promises)) = WORKLOADS.iter().find(|(known, _)| *known == name) else {
            let (name, known) = (name.to_owned(), known.to_vec());
            return Err(PlanError::Unknown { kind: "workload for programs", name, known }.into());
        };
        let about = description.about(About {
            name: self.program.name().replace(char::is_whitespace, "-").leak(),
            workloads: known.to_vec().leak(),
            promises,
            clients: Clients::AtMostOnce,
            ..About::REGISTER
        })?;
        let mut about = *about;
        if let Some(promise) = self.promise {
            about.promises = vec![promise, PROGRESS].leak();
        }
        if name == BROADCAST && about.parameter(topology::PARAMETER.name).is_none() {
            about.parameters = [about.parameters, &[topology::PARAMETER]].concat().leak();
        }
        Ok(Box::leak(Box::new(about)))
    }

    fn subject(&self, workload: Option<&str>) -> Result<Subject, Failure> {
        if self.description.is_none() {
            return Err(self.is_not_stepped());
        }
        let program = self.program.clone();
        Ok(Subject {
            about: self.about(workload)?,
            start: Rc::new(move |start, effects| {
                Box::new(SteppedProgram::start(&program, start, effects))
            }),
        })
    }

    fn is_not_stepped(&self) -> Failure {
        Failure::Usage(format!(
            "{} does not answer init with \"stepped\": true, so it runs only in real time, under \
             `run`, and its runs cannot be saved",
            self.program.name()
        ))
    }
}

/// The words of this command line that name the program, for a command that repeats a run.
pub(crate) fn program_words() -> String {
    if let Some(words) = STAGE_PROGRAM.with_borrow(Clone::clone) {
        return words;
    }
    let mut words = std::env::args_os().map(|word| word.display().to_string());
    let mut kept = Vec::new();
    while let Some(word) = words.next() {
        let count = match word.as_str() {
            "--bin" | "--promise" => 1,
            "--" => usize::MAX,
            _ if word.starts_with("--bin=") || word.starts_with("--promise=") => 0,
            _ => continue,
        };
        kept.push(word);
        kept.extend(words.by_ref().take(count));
    }
    kept.iter().map(|word| format!(" {word}")).collect()
}

/// A directory that does not exist yet.
fn scratch() -> PathBuf {
    use std::hash::{BuildHasher, RandomState};
    std::env::temp_dir().join(format!("quorate-lab-{:08x}", RandomState::new().hash_one(0) as u32))
}
