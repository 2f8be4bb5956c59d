//! Runs the scenarios of a stage in order, and explains the first failure.

use std::path::Path;
use std::time::Duration;

use runner::{Detail, Director, Outcome, Plan, PlanError, Subject, Traffic, Verdict, Violation};

use super::stages::{Budget, Method, Scenario, Stage};
use crate::failure::{Failure, Status};
use crate::table::counted;
use crate::{findings, maelstrom};

/// The part of a stage that the learner has asked for.
pub(super) struct Selection<'a> {
    pub(super) scenario: Option<&'a str>,
    pub(super) seed: Option<u64>,
    /// Whether the command line has `--bin`, which a repetition then needs too.
    pub(super) names_program: bool,
    pub(super) shrinks: bool,
    /// What builds the program, before a command that does not do so itself.
    pub(super) build: String,
}

/// A run, and whether the scenario itself has judged it. Such a run cannot be shrunk, because a
/// replay of its steps is judged by the checkers alone.
struct Judged {
    outcome: Outcome,
    is_by_scenario: bool,
}

/// The files of a failure go to `folder`.
pub(super) fn check(
    stage: &'static Stage,
    subject: &Subject,
    selection: &Selection<'_>,
    folder: &Path,
) -> Result<Status, Failure> {
    let is_selected = |it: &&Scenario| selection.scenario.is_none_or(|name| name == it.name);
    if !stage.scenarios.iter().any(|scenario| is_selected(&scenario)) {
        let (name, known) =
            (selection.scenario.unwrap_or_default().to_owned(), stage.scenarios.iter());
        return Err(PlanError::Unknown {
            kind: "scenario",
            name,
            known: known.map(|it| it.name).collect(),
        }
        .into());
    }
    for scenario in stage.scenarios.iter().filter(is_selected) {
        let title = format!("{}/{}", stage.name(), scenario.name);
        let seeds = selection.seed.map_or(0..=scenario.runs - 1, |seed| seed..=seed);
        let mut summary = counted(seeds.clone().count(), "runs");
        for seed in seeds {
            let plan = scenario.plan(stage, seed);
            let judged = scenario.run(subject, &plan, Detail::Steps)?;
            if let Method::Measured(_) = scenario.method {
                summary = judged.outcome.figures().to_string().replace('\n', "; ");
            }
            if Status::from(&judged.outcome.verdict) == Status::Failed {
                say!("FAILED {title}, seed {seed}");
                let stem = folder.join(format!("{}-{}", stage.name(), scenario.name));
                let program = if selection.names_program {
                    maelstrom::program_words()
                } else {
                    String::new()
                };
                let (stage, name) = (stage.name(), scenario.name);
                let again = format!(
                    "quorate lab course check {stage} --scenario {name} --seed {seed}{program}"
                );
                if selection.shrinks {
                    explain(scenario, subject, judged, &stem, (&again, &selection.build))?;
                } else {
                    say!("{}", judged.outcome.verdict);
                }
                say!("repeat it: {again}");
                return Ok(Status::Failed);
            }
        }
        say!("passed {title} ({summary})");
    }
    if selection.scenario.is_none() {
        say!("The stage {} has passed.", stage.name());
    }
    Ok(Status::Held)
}

fn explain(
    scenario: &Scenario,
    subject: &Subject,
    Judged { outcome, is_by_scenario }: Judged,
    stem: &Path,
    (again, build): (&str, &str),
) -> Result<(), Failure> {
    if outcome.verdict.violation().is_some() && !is_by_scenario {
        findings::report(subject, &outcome, &format!("seed {}", outcome.plan.seed), stem)?;
        let run = findings::with_extension(stem, "run");
        say!(
            "replay the shortest run: {build}quorate lab replay {}{}",
            run.display(),
            maelstrom::program_words()
        );
        return Ok(());
    }
    say!("{}", outcome.verdict);
    let page = findings::with_extension(stem, "html");
    findings::write_page(
        scenario.run(subject, &outcome.plan, Detail::Trace)?.outcome,
        &page,
        again,
    )?;
    say!("wrote {}", page.display());
    Ok(())
}

impl Scenario {
    fn plan(&self, stage: &'static Stage, seed: u64) -> Plan {
        let mut plan = Plan::new(&stage.about).with_seed(seed);
        plan.nodes = self.nodes.unwrap_or(plan.nodes);
        plan.timing.batch = self.batch.unwrap_or(plan.timing.batch);
        plan.faults = self.faults.map(<[_]>::to_vec);
        plan
    }

    fn run(&self, subject: &Subject, plan: &Plan, detail: Detail) -> Result<Judged, PlanError> {
        let by_checkers = |outcome| Judged { outcome, is_by_scenario: false };
        Ok(match self.method {
            Method::Timed => by_checkers(runner::run(subject, plan, detail)?),
            Method::Adversary => by_checkers(runner::attack(subject, plan, detail)?),
            Method::Directed(direct) => {
                let mut director = Director::new(subject, plan, detail)?;
                let finding = direct(&mut director).err();
                if finding.is_none() {
                    director.take("heal");
                }
                let outcome = director.finish(finding.clone());
                let is_by_scenario =
                    finding.is_some() && outcome.verdict.violation() == finding.as_ref();
                Judged { outcome, is_by_scenario }
            }
            Method::Measured(budget) => budget.run(subject, plan, detail)?,
        })
    }
}

impl Budget {
    fn run(&self, subject: &Subject, plan: &Plan, detail: Detail) -> Result<Judged, PlanError> {
        let traffic =
            Traffic { latency: self.latency, rate: Some(self.rate), ..Traffic::default() };
        let mut outcome = runner::run_with(subject, plan, traffic, detail)?;
        let excess = self.excess(&outcome).filter(|_| outcome.verdict.violation().is_none());
        let Some(sentence) = excess else { return Ok(Judged { outcome, is_by_scenario: false }) };
        if let Some(trace) = &mut outcome.trace {
            let (promise, sentence) = (BUDGET.to_owned(), sentence.clone());
            let (witnesses, source, replay) = Default::default();
            trace.violation =
                Some(viewer::Violation { promise, sentence, witnesses, source, replay });
        }
        outcome.verdict =
            Verdict::Broken(Violation { promise: BUDGET, sentence, witnesses: Vec::new() });
        Ok(Judged { outcome, is_by_scenario: true })
    }

    fn excess(&self, outcome: &Outcome) -> Option<String> {
        let figures = outcome.figures();
        let (messages, most) = (figures.messages_per_operation, self.messages_per_operation);
        let slowest = figures.stable_latencies.last().copied().unwrap_or(Duration::ZERO);
        if messages > most {
            return Some(format!(
                "the servers sent {messages:.1} messages per operation; the budget is {most}"
            ));
        }
        (slowest > self.stable_latency).then(|| {
            let most = self.stable_latency;
            format!(
                "a read missed a message {slowest:.1?} after its broadcast; the budget is {most:?}"
            )
        })
    }
}

const BUDGET: &str = "budget";
