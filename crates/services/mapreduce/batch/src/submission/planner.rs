//! Checks a job's outputs, fixes its inputs, and writes its plan to the store.
//!
//! A table is copied into the store, since sessions cannot share a snapshot. Paths on other
//! machines are looked at by their workers, in a short workflow of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::Permissions;
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use clients::sql_connection::quoted;
use mapreduce_jobs::driver::start_request;
use mapreduce_jobs::job_state::Ending;
use mapreduce_jobs::location::{Location, Place, RawPath, Table};
use mapreduce_jobs::outline::{Outline, StageOutline, TaskKind};
use mapreduce_jobs::payload;
use mapreduce_jobs::plan::{Plan, Source};
use mapreduce_jobs::splits::{Extent, InputFile, Records};

use super::definition::Definition;
use super::progress::Progress;
use crate::attempts::{SURVEY, delivery};
use crate::buckets::Object;
use crate::cluster::Cluster;
use crate::cluster::temporal_client::TemporalClient;
use crate::error::{about, of_cluster};
use crate::input_files::path_of;
use crate::job_store::{create_durably, refuse_occupant};
use crate::limits::INPUT_FILES_MAX;
use crate::named_file::{NamedFile, at, sync, write_synced};
use crate::stored_job::{PLAN, PlannedTopic, ShippedFile, StoredJob};
use crate::{BatchError, digest, note, random_token};

/// How long the start of a job waits for the worker of a machine that it names.
const SURVEY_MS: u64 = 600_000;

/// The bit of a directory's mode that lets only their owners remove its files.
const STICKY: u32 = 0o1000;

#[derive(Clone, Copy)]
pub(super) struct Planner<'a> {
    pub(super) definition: &'a Definition,
    pub(super) cluster: &'a Cluster,
    pub(super) venue: Venue<'a>,
    pub(super) store: &'a Path,
    /// A directory that is never an input.
    pub(super) own: &'a Path,
    pub(super) slots: u32,
}

/// Where the workers are.
#[derive(Clone, Copy)]
pub(super) enum Venue<'a> {
    Local,
    Cluster(&'a TemporalClient),
}

impl Planner<'_> {
    /// Returns the job as it is stored, and its digest.
    pub(super) async fn plan(&self, job: &str) -> Result<(StoredJob, String), BatchError> {
        let tables = self.prepare_outputs(job).await?;
        let directory = &self.store.join(job);
        let Some(prefix) = Object::of(directory) else {
            create_durably(directory)?;
            // Workers may run as other users, with whom the store is shared.
            let shared = self.store.metadata().map_err(at(self.store))?.mode() & !STICKY;
            let shared = Permissions::from_mode(shared);
            std::fs::set_permissions(directory, shared).map_err(at(directory))?;
            return self.plan_in(directory, job, tables).await;
        };
        // It has the job's variables, and copies of tables.
        let staging =
            tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir()?;
        let planned = self.plan_in(staging.path(), job, tables).await?;
        let files = std::fs::read_dir(staging.path())?;
        let names = files.map(|file| Ok(file?.file_name().to_string_lossy().into_owned()));
        let mut names = names.collect::<io::Result<Vec<String>>>()?;
        names.sort_by_key(|name| name == PLAN);
        self.cluster.storage().upload(staging.path(), &names, &prefix)?;
        Ok(planned)
    }

    /// Writes the files of the job to a local directory.
    async fn plan_in(
        &self,
        directory: &Path,
        job: &str,
        tables: BTreeMap<String, u32>,
    ) -> Result<(StoredJob, String), BatchError> {
        let Definition { graph, files, rules, split_bytes, .. } = self.definition;
        let topics = self.topics().await?;
        let mut extents = Vec::new();
        for stage in graph.stages() {
            let mut of_stage = Vec::new();
            for input in &stage.inputs {
                of_stage.extend(self.extents(directory, job, input).await?);
            }
            extents.push(of_stage);
        }
        let mut plan = Plan::new(graph, &extents, self.slots, *split_bytes)?;
        for task in &mut plan.tasks {
            if let Source::Splits { splits, .. } = &task.source {
                task.near = self.cluster.storage().buckets.members_near(&splits[0])?;
            }
        }
        let mut shipped = Vec::new();
        for (name, content) in files {
            let digest = digest(content);
            if !directory.join(&digest).exists() {
                write_synced(&directory.join(&digest), content)?;
            }
            shipped.push(ShippedFile { name: name.clone(), digest });
        }
        let stored = StoredJob { plan, files: shipped, rules: rules.clone(), tables, topics };
        let digest = stored.save(directory)?;
        Ok((stored, digest))
    }

    /// Checks that the job can write its outputs. Returns the oids of the tables among them.
    async fn prepare_outputs(&self, job: &str) -> Result<BTreeMap<String, u32>, BatchError> {
        let (mut tables, mut topics) = (BTreeMap::new(), BTreeSet::new());
        for output in self.definition.outputs() {
            match output {
                Location::Files(place) if place.machine.is_some() => {
                    self.survey(job, TaskKind::Vacant(place.clone())).await?;
                }
                Location::Files(place) => {
                    let path = path_of(&place.path);
                    refuse_occupant(&self.cluster.storage().occupant(job, path)?, path)?;
                }
                // Each stage would take the records of the other for its own, and end too early.
                Location::Topic(name) if !topics.insert(name) => {
                    return Err(BatchError::Refused(format!(
                        "two stages write {output}: give that output to one stage that needs both"
                    )));
                }
                _ => {
                    let prepared = delivery::prepare(self.cluster, output).await;
                    let oid = prepared.map_err(|error| about(output, &error))?;
                    tables.extend(oid.map(|oid| (output.to_string(), oid)));
                }
            }
        }
        Ok(tables)
    }

    /// A job goes on only with the cluster that it began with.
    pub(super) async fn cluster_identity(&self) -> Result<Option<String>, BatchError> {
        let mut places = self.definition.inputs().chain(self.definition.outputs());
        Ok(match self.venue {
            Venue::Cluster(client) => Some(client.cluster_id().await?),
            Venue::Local if places.all(|place| matches!(place, Location::Files(_))) => None,
            Venue::Local => Some(self.cluster.identity().await?),
        })
    }

    async fn topics(&self) -> io::Result<BTreeMap<String, PlannedTopic>> {
        let mut topics = BTreeMap::new();
        for place in self.definition.inputs().chain(self.definition.outputs()) {
            let Location::Topic(name) = place else { continue };
            let mut topic = self.cluster.topic(name).await?;
            let written = topic.written().await.map_err(of_cluster)?;
            topics.insert(name.clone(), PlannedTopic { id: topic.id(), written });
        }
        Ok(topics)
    }

    /// Whether all directories that the job has written are still there, and not those of others.
    pub(super) async fn has_outputs_of(&self, job: &str) -> bool {
        for output in self.definition.outputs() {
            let is_there = match output {
                Location::Files(Place { machine: None, path }) => {
                    self.cluster.storage().is_output_of(job, path_of(path))
                }
                Location::Files(place) => {
                    let found = self.survey(job, TaskKind::Vacant(place.clone())).await;
                    found.is_ok_and(|own| !own.is_empty())
                }
                _ => true,
            };
            if !is_there {
                return false;
            }
        }
        true
    }

    async fn extents(
        &self,
        directory: &Path,
        job: &str,
        input: &Location,
    ) -> Result<Vec<Extent>, BatchError> {
        let (machine, files) = match input {
            Location::Files(Place { machine: None, path }) => {
                (None, self.cluster.storage().inputs(path_of(path), self.own, INPUT_FILES_MAX)?)
            }
            Location::Files(place) => {
                (place.machine.clone(), self.survey(job, TaskKind::List(place.clone())).await?)
            }
            Location::Table(table) => {
                let copied = self.copy_table(directory, table).await;
                (None, vec![copied.map_err(|error| about(input, &error))?])
            }
            Location::Topic(topic) => return Ok(self.records(topic).await?),
        };
        Ok(files.into_iter().map(|file| Extent::File { machine: machine.clone(), file }).collect())
    }

    async fn records(&self, name: &str) -> io::Result<Vec<Extent>> {
        let mut topic = self.cluster.topic(name).await?;
        let written = topic.written().await.map_err(of_cluster)?;
        let offsets = topic.offsets().await.map_err(of_cluster)?;
        let is_compacted = topic.is_compacted().await.map_err(of_cluster)?;
        let hidden = written.saturating_sub(offsets.iter().map(|range| range.end as u64).sum());
        if hidden > 0 {
            note(format!("topic {name}: {hidden} offsets behind open transactions are not read"));
        }
        let records = (0..).zip(offsets).map(|(partition, offsets)| {
            let offsets = offsets.start as u64..offsets.end as u64;
            Extent::Records(Records { topic: name.to_owned(), partition, offsets, is_compacted })
        });
        Ok(records.collect())
    }

    async fn copy_table(&self, directory: &Path, table: &Table) -> io::Result<InputFile> {
        let name = format!("table-{}", random_token());
        let path = directory.join(&name);
        let mut file = NamedFile::create(&path)?;
        let copy = format!("copy (select * from {}) to stdout", quoted(&table.name));
        self.cluster.database(&table.database).await?.copy(&copy, &[], &mut file).await?;
        sync(&path)?;
        Ok(InputFile {
            path: RawPath(name.into_bytes()),
            name: RawPath(table.to_string().into_bytes()),
            bytes: path.metadata()?.len(),
            compression: None,
            version: None,
            object: None,
        })
    }

    /// Runs one task on the machine that it names, and returns the files that it has found.
    async fn survey(&self, job: &str, task: TaskKind) -> Result<Vec<InputFile>, BatchError> {
        let machine = task.machine().unwrap_or_default().to_owned();
        let Venue::Cluster(client) = self.venue else { return Err(needs_cluster(&machine)) };
        if !client.workers().await?.iter().any(|worker| worker.machine == machine) {
            note(format!("waiting for a worker on {machine}"));
        }
        let name = format!("the look at {machine}");
        let outline =
            Outline::new(vec![StageOutline { name, needs: Vec::new(), tasks: vec![task] }]);
        let id = format!("{job}{SURVEY}{}", random_token());
        let mut request = start_request(&client.namespace, &id, &outline);
        request.workflow_execution_timeout = payload::duration(SURVEY_MS);
        client.with_retries(request).await?;
        let mut state = Progress::wait(client, &id).await?.into_state();
        match (state.ending.take(), state.tasks[0].winner.take()) {
            (_, Some(winner)) => Ok(winner.report.files),
            (Some(Ending::Failed(why)), _) => Err(BatchError::Refused(why)),
            _ => Err(BatchError::Failed(format!("the look at {machine} was cancelled"))),
        }
    }
}

pub(super) fn needs_cluster(machine: &str) -> BatchError {
    BatchError::Refused(format!("a path on {machine} needs the workers of a cluster: use --store"))
}
