//! Carries out one attempt, on a thread that may block.
//!
//! Not here: the attempt's heartbeats and its answer (`worker`).

pub(crate) mod cancellation;
pub(crate) mod delivery;
mod process;
mod products;
mod split_reader;
mod standard_error;
mod topic_records;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io::{self, Write};
use std::path::Path;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Mutex, PoisonError};

use mapreduce_jobs::attempt::{AttemptError, AttemptId, Counters, Order, Part, Report, Work};
use mapreduce_jobs::commit::{self, Commit, Draft, Progress, Store};
use mapreduce_jobs::location::{Location, Place, RawPath};
use mapreduce_jobs::payload;
use mapreduce_jobs::plan::{Source, Task};
use mapreduce_jobs::splits::{InputFile, Records, Split};
use mapreduce_sorting::line_filter::Warning;
use mapreduce_sorting::{Run, RunSet, WholeLines};
use temporal_api::common::v1::Payloads;
use tokio::runtime::Handle;

use crate::cluster::Cluster;
use crate::error::{about, of_attempt, permanent};
use crate::input_files::{self, path_of};
use crate::job_store::{self, JobStore, copy_part, remove_drafts};
use crate::limits::LISTED_FILES_MAX;
use crate::named_file::{Spills, at};
use crate::stored_job::StoredJob;
use cancellation::Cancellation;
use delivery::Delivery;
use process::Shell;
use products::Products;

/// In the id of a workflow that looks at a machine, this follows the id of the job that asks.
pub(crate) const SURVEY: &str = ".survey-";

/// What an attempt has of its worker.
pub(crate) struct Attempt<'a> {
    pub(crate) job: &'a str,
    /// The job's own directory in the store.
    pub(crate) store: &'a Path,
    /// Where its files are written before they are sealed: `store`, unless that is in a bucket.
    pub(crate) staging: &'a Path,
    pub(crate) scratch: &'a Path,
    pub(crate) sort_bytes: usize,
    pub(crate) cluster: &'a Cluster,
    pub(crate) runtime: &'a Handle,
    pub(crate) cancellation: &'a Cancellation,
}

impl Attempt<'_> {
    /// Returns the result for the history. Not all work needs the plan in `stored`.
    pub(crate) fn run(
        &self,
        order: &Order,
        stored: io::Result<&StoredJob>,
    ) -> Result<Payloads, AttemptError> {
        let tables = stored.as_ref().ok().map(|stored| &stored.tables);
        let delivery = Delivery::new(self.cluster, self.runtime, tables);
        let (job, staging, storage) = (self.job, self.staging, self.cluster.storage());
        let mut store = JobStore { job, directory: self.store, staging, storage, delivery };
        let mut report = Report::default();
        match &order.work {
            Work::Read | Work::Follow(_) | Work::Merge(_) => {
                let stored = stored.map_err(of_attempt)?;
                let task = stored.plan.tasks.get(order.attempt.task);
                let task = task.ok_or_else(|| of_attempt(unplanned()))?;
                let files = stored.plan.products(task.stage).files(order.attempt);
                let done = self.run_task(order, stored, task).map_err(of_attempt);
                let done = done.and_then(|report| commit::complete(&mut store, &files, &report));
                // If they have filled the disk, a private node could not even log the failure.
                for name in files.iter().filter(|_| done.is_err()) {
                    drop(std::fs::remove_file(staging.join(name)));
                }
                return done;
            }
            Work::Publish { stage, parts, counters } => {
                let stored = stored.map_err(of_attempt)?;
                let stage = stored.plan.stages.get(*stage);
                let output = stage.and_then(|stage| stage.output.as_ref());
                let output = output.ok_or_else(|| of_attempt(unplanned()))?;
                self.publish(&mut store, order.attempt, output, parts, counters)?;
                if let Location::Topic(topic) = output {
                    let arrived = self.await_arrival(stored, topic, parts);
                    self.runtime.block_on(arrived).map_err(of_attempt)?;
                }
            }
            Work::Clear => {
                for stage in stored.iter().flat_map(|stored| &stored.plan.stages) {
                    if let Some(Location::Files(output)) = &stage.output {
                        remove_drafts(self.job, path_of(&output.path));
                    }
                }
                store.clear()?;
            }
            Work::List(Place { path, .. }) => {
                let files = input_files::list(path_of(path), self.store, LISTED_FILES_MAX);
                report.files = files.map_err(of_attempt)?;
            }
            Work::Vacant(Place { path, .. }) => {
                report.files.extend(self.own_output(path).map_err(of_attempt)?);
            }
        }
        Ok(payload::encode(&report))
    }

    /// The directory, if the job that asks has written it. Fails if something else is there.
    fn own_output(&self, path: &RawPath) -> io::Result<Option<InputFile>> {
        let asking = self.job.rsplit_once(SURVEY).map_or(self.job, |(job, _)| job);
        if !self.cluster.storage().is_output_of(asking, path_of(path)) {
            return job_store::check_vacant(path_of(path)).map(|()| None);
        }
        let (path, name) = (path.clone(), path.clone());
        Ok(Some(InputFile { path, name, bytes: 0, compression: None, version: None, object: None }))
    }

    fn publish(
        &self,
        store: &mut JobStore<'_>,
        attempt: AttemptId,
        output: &Location,
        parts: &[Part],
        counters: &Counters,
    ) -> Result<(), AttemptError> {
        let (parts, counters) = (parts.to_vec(), counters.clone());
        let mut commit = Commit::new(self.job, attempt, output.clone(), parts, counters);
        let result = loop {
            match self.cancellation.check().map_err(of_attempt).and_then(|()| commit.step(store)) {
                Ok(Progress::Unfinished) => {}
                ended => break ended.map(drop),
            }
        };
        match (output, &result) {
            // The worker that clears the store may be on another machine.
            (Location::Files(output), Ok(())) => remove_drafts(self.job, path_of(&output.path)),
            (Location::Files(output), Err(_)) => {
                drop(job_store::remove(&store.draft_path(Draft { output, attempt })));
            }
            _ => {}
        }
        result
    }

    /// Runs the stage's command, and writes the attempt's files.
    fn run_task(&self, order: &Order, stored: &StoredJob, task: &Task) -> io::Result<Report> {
        let stage = &stored.plan.stages[task.stage];
        let directory = tempfile::tempdir_in(self.scratch).map_err(at(self.scratch))?;
        stored.unpack(self.cluster.storage(), self.store, directory.path())?;
        let mut environment = stored.rules.environment.clone();
        environment.insert("mapreduce_job_id".to_owned(), self.job.to_owned());
        environment.insert("mapreduce_task_attempt_id".to_owned(), order.attempt.to_string());
        environment.insert("mapreduce_task_partition".to_owned(), task.index.to_string());
        let shell = Shell::new(directory.path(), environment, self.cancellation);
        let (spills, wanted) = (Spills(self.scratch), stored.plan.products(task.stage));
        let combiner = stage.combiner.as_deref().map(|command| (&shell, command));
        let mut products = Products::create(self, order.attempt, &wanted, &spills, combiner)?;
        let (locality, mut warnings) = (Locality::default(), BTreeMap::new());
        for input in inputs(task, &order.work)? {
            let (mut lines, file) = (WholeLines::new(&mut products), input.file());
            let noticed = Mutex::new(BTreeSet::new());
            let feed = &|out: &mut dyn Write| {
                let noticed = &mut noticed.lock().unwrap_or_else(PoisonError::into_inner);
                self.read(input, stored, task, &locality, noticed, out)
            };
            let ran = match input {
                Input::Partition(_) => {
                    shell.run_reducer(stage.command.as_deref(), feed, &mut lines)
                }
                _ => shell.run(stage.command.as_deref(), file.as_deref(), feed, &mut lines),
            };
            let noticed = noticed.into_inner().unwrap_or_else(PoisonError::into_inner);
            // One of them may be why the command has failed.
            let hints = noticed.iter().map(|warning| format!(" ({})", warning.text()));
            let subject = input.describe(stored, task) + &hints.collect::<Vec<_>>().concat();
            ran.and_then(|()| lines.finish()).map_err(|error| about(subject, &error))?;
            for warning in noticed {
                let name = file.as_deref().unwrap_or_default().to_string_lossy();
                warnings.entry(warning.text()).or_insert_with(|| name.into_owned());
            }
        }
        let report = products.finish()?;
        let heard = shell.into_heard();
        let (standard_error, mut counters) = (heard.excerpt(), heard.counters);
        counters.extend(locality.counters());
        Ok(Report { counters, standard_error, warnings, ..report })
    }

    fn read(
        &self,
        input: Input<'_>,
        stored: &StoredJob,
        task: &Task,
        locality: &Locality,
        warnings: &mut BTreeSet<Warning>,
        out: &mut dyn Write,
    ) -> io::Result<()> {
        let storage = self.cluster.storage();
        match input {
            Input::Split(split) => {
                let mut file = storage.open_input(&split.file, self.store)?;
                let options = stored.plan.stages[task.stage].text;
                let copied = split_reader::copy(split, options, &mut file, out, warnings);
                locality.count(file.was_local().filter(|_| split.file.object.is_some()));
                copied
            }
            Input::Records(records) => {
                self.runtime.block_on(self.read_records(stored, records, out))
            }
            Input::Part(part) => copy_part(storage, self.store, *part, out),
            Input::Partition(winners) => {
                let partitions = stored.plan.stages[task.stage].partitions.unwrap_or(1);
                let spills = Spills(self.scratch);
                let mut runs = RunSet::new(&spills, 1);
                for winner in winners {
                    self.cancellation.check()?;
                    let path = self.store.join(winner.run_file(partitions));
                    let file = storage.open_run(&path)?;
                    runs.add(Run::open(file, path.display().to_string())?.only(task.index)?)?;
                }
                runs.write_text(out)
            }
        }
    }
}

/// Counts the splits that an attempt has read from buckets.
#[derive(Default)]
struct Locality {
    all: AtomicI64,
    local: AtomicI64,
}

impl Locality {
    fn count(&self, was_local: Option<bool>) {
        self.all.fetch_add(was_local.is_some().into(), Ordering::Relaxed);
        self.local.fetch_add((was_local == Some(true)).into(), Ordering::Relaxed);
    }

    fn counters(self) -> impl Iterator<Item = (String, i64)> {
        let (all, local) = (self.all.into_inner(), self.local.into_inner());
        let counters = [("splits from buckets", all), ("splits from a local copy", local)];
        counters.into_iter().filter(move |_| all > 0).map(|(name, count)| (name.to_owned(), count))
    }
}

/// What one process reads.
#[derive(Clone, Copy)]
enum Input<'a> {
    Split(&'a Split),
    Records(&'a Records),
    Part(&'a Part),
    /// The task's partition of these attempts.
    Partition(&'a [AttemptId]),
}

fn inputs<'a>(task: &'a Task, work: &'a Work) -> io::Result<Vec<Input<'a>>> {
    Ok(match (&task.source, work) {
        (Source::Splits { splits, .. }, Work::Read) => splits.iter().map(Input::Split).collect(),
        (Source::Records(records), Work::Read) => vec![Input::Records(records)],
        (Source::Task(_), Work::Follow(part)) => vec![Input::Part(part)],
        (Source::Partition, Work::Merge(winners)) => vec![Input::Partition(winners)],
        _ => return Err(unplanned()),
    })
}

impl Input<'_> {
    /// What the command is told in `mapreduce_map_input_file`.
    fn file(self) -> Option<OsString> {
        match self {
            Input::Split(split) => Some(path_of(&split.file.name).into()),
            Input::Records(records) => Some(format!("topic:{}", records.topic).into()),
            Input::Part(_) | Input::Partition(_) => None,
        }
    }

    fn describe(self, stored: &StoredJob, task: &Task) -> String {
        match self {
            Input::Split(Split { file, range }) if *range == (0..file.bytes) => {
                file.name.to_string()
            }
            Input::Split(Split { file, range }) => {
                format!("{}, bytes {} to {}", file.name, range.start, range.end)
            }
            Input::Records(Records { topic, partition, offsets, .. }) => format!(
                "topic:{topic}, partition {partition}, offsets {} to {}",
                offsets.start, offsets.end
            ),
            Input::Part(part) => {
                stored.plan.tasks.get(part.attempt.task).map_or_else(String::new, |of| {
                    format!("the lines of {} {}", stored.plan.stages[of.stage].name, of.index)
                })
            }
            Input::Partition(_) => format!("partition {}", task.index),
        }
    }
}

fn unplanned() -> io::Error {
    permanent("the job's plan has no such task")
}
