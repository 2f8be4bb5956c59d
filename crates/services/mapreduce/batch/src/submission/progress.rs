//! Follows the history of a job with the driver's own fold, and tells the user how far it is.
//!
//! A terminal gets one line that is rewritten. Other readers get a line every few seconds.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{IsTerminal, Write};
use std::time::{Duration, Instant};

use mapreduce_jobs::job_state::{Ending, JobState, Repetition, Winner};
use mapreduce_jobs::outline::TaskKind;
use mapreduce_jobs::plan::{Plan, Source};
use temporal_api::workflowservice::v1::GetWorkflowExecutionHistoryRequest;
use tonic::Code;

use crate::cluster::temporal_client::{TemporalClient, is_transient};
use crate::{BatchError, note, printable};

/// The least time between two lines of progress that are not on a terminal.
const LINE_INTERVAL: Duration = Duration::from_secs(2);
/// Goes to the start of a terminal's line, and clears it.
const CLEAR: &str = "\r\x1b[K";

pub(super) struct Progress {
    job: String,
    state: JobState,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Reading {
    /// What the history has now.
    Present,
    ToEnd,
    /// To the end, with lines for the user.
    Aloud,
}

impl Progress {
    /// None if there is no such job.
    pub(super) async fn read(
        client: &TemporalClient,
        job: &str,
    ) -> Result<Option<Self>, BatchError> {
        Progress::fold(client, job, Reading::Present).await
    }

    pub(super) async fn wait(client: &TemporalClient, job: &str) -> Result<Self, BatchError> {
        Progress::fold(client, job, Reading::ToEnd).await?.ok_or_else(|| unknown(job))
    }

    pub(super) async fn follow(client: &TemporalClient, job: &str) -> Result<Self, BatchError> {
        let progress = Progress::fold(client, job, Reading::Aloud).await?;
        let progress = progress.ok_or_else(|| unknown(job))?;
        progress.remarks().iter().for_each(|remark| note(printable(remark)));
        Ok(progress)
    }

    pub(super) fn ending(&self) -> Option<&Ending> {
        self.state.ending.as_ref()
    }

    pub(super) fn has_ended(&self) -> bool {
        self.state.ending.is_some()
    }

    /// The stages whose output has been written, wholly or in part, or may have been.
    pub(super) fn published(&self) -> impl Iterator<Item = usize> {
        let JobState { outline, stages, tasks, .. } = &self.state;
        outline.stages.iter().zip(stages).filter_map(|(outline, state)| match outline.tasks[..] {
            [TaskKind::Publish { stage, .. }] if tasks[state.tasks.start].attempts > 0 => {
                Some(stage)
            }
            _ => None,
        })
    }

    pub(super) fn into_state(self) -> JobState {
        self.state
    }

    /// The summary of a job that has completed.
    pub(super) fn outcome(&self) -> Result<String, BatchError> {
        let Progress { job, state } = self;
        match &state.ending {
            Some(Ending::Completed) => {}
            Some(Ending::Failed(why)) => {
                return Err(BatchError::Failed(printable(&format!("job {job}: {why}"))));
            }
            _ => return Err(BatchError::Failed(format!("job {job} was cancelled"))),
        }
        let mut lines = vec![self.line()];
        lines.extend(
            state.counters.iter().map(|(name, sum)| printable(&format!("counter {name}: {sum}"))),
        );
        for outline in &state.outline.stages {
            if let [TaskKind::Publish { stage, .. }] = &outline.tasks[..] {
                let tasks = state.stages[*stage].tasks.clone();
                let bytes = tasks.clone().filter_map(|task| state.part(task)).map(|it| it.bytes);
                let (bytes, parts) = (amount(bytes.sum()), counted(tasks.len(), "part"));
                lines.push(format!("{}: {bytes} in {parts}", outline.name));
            }
        }
        Ok(lines.join("\n"))
    }

    /// What the tasks that succeeded have to say. Equal texts are shown once.
    fn remarks(&self) -> Vec<String> {
        let mut warnings = BTreeMap::<&str, BTreeSet<&str>>::new();
        let mut errors = BTreeMap::<&str, Vec<usize>>::new();
        for (task, state) in self.state.tasks.iter().enumerate() {
            let Some(Winner { report, .. }) = &state.winner else { continue };
            for (warning, file) in &report.warnings {
                warnings.entry(warning).or_default().insert(file);
            }
            if !report.standard_error.is_empty() {
                errors.entry(&report.standard_error).or_default().push(task);
            }
        }
        let mut errors = Vec::from_iter(errors);
        errors.sort_by_key(|(_, tasks)| tasks[0]);
        let errors = errors.into_iter().map(|(text, tasks)| {
            let (first, text) = (self.state.task_name(tasks[0]), text.replace('\n', "\n  "));
            format!("standard error of {first}{}:\n  {text}", more_tasks(tasks.len() - 1))
        });
        let warnings = warnings.into_iter().map(|(warning, files)| {
            let others = if files.len() > 1 { " and other files" } else { "" };
            format!("warning: {}{others}: {warning}", files.first().unwrap_or(&""))
        });
        errors.chain(warnings).collect()
    }

    async fn fold(
        client: &TemporalClient,
        job: &str,
        reading: Reading,
    ) -> Result<Option<Progress>, BatchError> {
        let wait_new_event = reading != Reading::Present;
        let mut request =
            GetWorkflowExecutionHistoryRequest { wait_new_event, ..client.history(job) };
        let (mut progress, mut screen) = (None, Screen::new());
        loop {
            let page = match client.with_retries(request.clone()).await {
                Err(error) if error.code() == Code::NotFound => return Ok(None),
                Err(error) if progress.is_some() && wait_new_event && is_transient(&error) => {
                    screen.note(&format!("waiting for the cluster: {}", error.message()));
                    continue;
                }
                page => page?,
            };
            // The first page is the past, whose repetitions are not reported.
            let is_new = progress.is_some() && reading == Reading::Aloud;
            for event in page.history.unwrap_or_default().events {
                let Some(Progress { state, .. }) = &mut progress else {
                    let no_job = || BatchError::Failed(format!("the workflow {job} is no job"));
                    let state = JobState::begin(&event).ok_or_else(no_job)?;
                    progress = Some(Progress { job: job.to_owned(), state });
                    continue;
                };
                for Repetition { task, cause } in state.apply(&event).iter().filter(|_| is_new) {
                    let cause = cause.to_string();
                    let cause = cause.split("; its last words").next().unwrap_or_default();
                    screen.note(&format!("{} runs again: {cause}", state.task_name(*task)));
                }
            }
            if page.next_page_token.is_empty() || progress.as_ref().is_some_and(Self::has_ended) {
                return Ok(progress);
            }
            if let (Some(progress), Reading::Aloud) = (&progress, reading) {
                screen.show(progress.line());
            }
            request.next_page_token = page.next_page_token;
        }
    }

    fn line(&self) -> String {
        let JobState { outline, stages, repeated, backups, .. } = &self.state;
        let shown = outline.stages.iter().zip(stages);
        let shown = shown.filter(|(outline, _)| outline.tasks.iter().all(TaskKind::is_command));
        let mut parts: Vec<String> = shown
            .map(|(of, stage)| {
                format!("{} {}/{}", of.name, stage.durations_ms.len(), of.tasks.len())
            })
            .collect();
        parts.push(format!("{repeated} repeated, {}", counted(*backups as usize, "backup")));
        parts.join("  ")
    }
}

/// Standard error.
struct Screen {
    is_terminal: bool,
    line: String,
    shown_at: Instant,
}

impl Screen {
    fn new() -> Screen {
        let is_terminal = std::io::stderr().is_terminal();
        Screen { is_terminal, line: String::new(), shown_at: Instant::now() }
    }

    fn show(&mut self, line: String) {
        if self.is_terminal {
            // A line that wraps could not be rewritten, so wrapping is off for it.
            let _gone = write!(std::io::stderr(), "{CLEAR}\x1b[?7l{line}\x1b[?7h\r");
        } else if line != self.line && self.shown_at.elapsed() >= LINE_INTERVAL {
            note(&line);
            (self.line, self.shown_at) = (line, Instant::now());
        }
    }

    fn note(&self, line: &str) {
        note(format!("{}{}", if self.is_terminal { CLEAR } else { "" }, printable(line)));
    }
}

/// Also after Ctrl-C, the next line must not be mixed with the progress.
impl Drop for Screen {
    fn drop(&mut self) {
        if self.is_terminal {
            let _gone = write!(std::io::stderr(), "{CLEAR}");
        }
    }
}

pub(super) fn unknown(job: &str) -> BatchError {
    BatchError::Failed(format!("there is no job {job}: see quorate workflows --namespace batch"))
}

/// Such as `1.0 GB in 16 splits, 2 partitions`.
pub(super) fn size(plan: &Plan) -> String {
    let (mut bytes, mut offsets, mut splits, mut partitions) = (0, 0, 0, 0);
    for task in &plan.tasks {
        match &task.source {
            Source::Splits { splits: all, .. } => {
                bytes += all.iter().map(|split| split.range.end - split.range.start).sum::<u64>();
                splits += all.len();
            }
            Source::Records(records) => {
                offsets += records.offsets.end - records.offsets.start;
                splits += 1;
            }
            Source::Partition => partitions += 1,
            Source::Task(_) => {}
        }
    }
    let read = match (bytes, offsets) {
        (_, 0) => amount(bytes),
        (0, _) => counted(offsets as usize, "offset"),
        _ => format!("{} and {}", amount(bytes), counted(offsets as usize, "offset")),
    };
    format!("{read} in {}, {}", counted(splits, "split"), counted(partitions, "partition"))
}

fn more_tasks(count: usize) -> String {
    if count == 0 { String::new() } else { format!(" and {}", counted(count, "more task")) }
}

fn amount(bytes: u64) -> String {
    let units = [(1e12, "TB"), (1e9, "GB"), (1e6, "MB"), (1e3, "kB")];
    match units.into_iter().find(|(size, _)| bytes as f64 >= *size) {
        Some((size, unit)) => format!("{:.1} {unit}", bytes as f64 / size),
        None => counted(bytes as usize, "byte"),
    }
}

fn counted(count: usize, thing: &str) -> String {
    format!("{count} {thing}{}", if count == 1 { "" } else { "s" })
}
