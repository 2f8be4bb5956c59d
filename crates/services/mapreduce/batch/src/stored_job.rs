//! What the workers have to know of a job. It lies in the job's store, and its workflow has the
//! digest.

use std::collections::BTreeMap;
use std::fs::{DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use admin::topic_reader::TopicReader;
use mapreduce_jobs::location::RawPath;
use mapreduce_jobs::outline::Outline;
use mapreduce_jobs::plan::Plan;
use serde::{Deserialize, Serialize};

use crate::cluster::Cluster;
use crate::digest;
use crate::error::permanent;
use crate::input_files::path_of;
use crate::named_file::{at, sync, write_synced};
use crate::storage::Storage;

pub(crate) const PLAN: &str = "plan.json";

const NEEDS_UPGRADE: &str = "this job's options or compressed inputs need a newer worker";

/// Holds a job that workers of feature level 5 must not run: they would ignore its unknown fields.
/// They fail at the text in place of a plan, and their error quotes it.
#[derive(Serialize, Deserialize)]
struct Envelope<Job> {
    plan: String,
    job: Job,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct StoredJob {
    pub(crate) plan: Plan,
    pub(crate) files: Vec<ShippedFile>,
    pub(crate) rules: Rules,
    /// The oid of each table that it writes, by its location.
    pub(crate) tables: BTreeMap<String, u32>,
    /// Those that it reads or writes, by name.
    pub(crate) topics: BTreeMap<String, PlannedTopic>,
}

/// A topic as it was at the start of the job.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct PlannedTopic {
    pub(crate) id: u128,
    /// The offsets that all its partitions had used.
    pub(crate) written: u64,
}

/// A file in the working directory of each command. The store has it under its digest.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ShippedFile {
    pub(crate) name: RawPath,
    pub(crate) digest: String,
}

/// How the commands of a job run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Rules {
    pub environment: BTreeMap<String, String>,
    /// An attempt fails after so many seconds.
    pub task_timeout_s: Option<u64>,
    pub has_backups: bool,
}

impl StoredJob {
    /// The plan appears last and at once, so a job that has one is whole. Returns its digest.
    pub(crate) fn save(&self, directory: &Path) -> io::Result<String> {
        let (draft, bytes) = (directory.join("plan.new"), self.encode()?);
        write_synced(&draft, &bytes)?;
        // Whatever the umask is, exactly those who may read the directory may read its files.
        let mode = directory.metadata().map_err(at(directory))?.permissions().mode() & 0o664;
        for file in std::fs::read_dir(directory).map_err(at(directory))? {
            let path = file.map_err(at(directory))?.path();
            std::fs::set_permissions(&path, Permissions::from_mode(mode)).map_err(at(&path))?;
        }
        sync(directory)?;
        std::fs::rename(&draft, directory.join(PLAN)).map_err(at(&draft))?;
        sync(directory).map(|()| digest(&bytes))
    }

    /// The job and its digest. `read` returns the bytes of a file.
    pub(crate) fn load(
        directory: &Path,
        read: impl FnOnce(&Path) -> io::Result<Vec<u8>>,
    ) -> io::Result<(StoredJob, String)> {
        let path = directory.join(PLAN);
        let bytes = read(&path)?;
        let job = StoredJob::decode(&bytes).map_err(io::Error::other).map_err(at(&path))?;
        Ok((job, digest(&bytes)))
    }

    fn encode(&self) -> serde_json::Result<Vec<u8>> {
        match self.plan.suits_level_5() {
            true => serde_json::to_vec(self),
            false => serde_json::to_vec(&Envelope { plan: NEEDS_UPGRADE.to_owned(), job: self }),
        }
    }

    fn decode(bytes: &[u8]) -> serde_json::Result<StoredJob> {
        match bytes.starts_with(br#"{"plan":""#) {
            true => serde_json::from_slice(bytes).map(|envelope: Envelope<_>| envelope.job),
            false => serde_json::from_slice(bytes),
        }
    }

    pub(crate) fn outline(&self, plan_digest: String) -> Outline {
        Outline { plan_digest, has_backups: self.rules.has_backups, ..self.plan.outline() }
    }

    /// Opens a topic of the job, unless another one has taken its name.
    pub(crate) async fn topic<'a>(
        &self,
        cluster: &'a Cluster,
        name: &'a str,
    ) -> io::Result<(TopicReader<'a>, PlannedTopic)> {
        let topic = cluster.topic(name).await?;
        match self.topics.get(name) {
            Some(planned) if planned.id == topic.id() => Ok((topic, *planned)),
            _ => Err(permanent(format!("topic {name} was deleted since the job began"))),
        }
    }

    /// Copies the shipped files into a command's directory. All may be executed.
    pub(crate) fn unpack(
        &self,
        storage: &Storage,
        store: &Path,
        directory: &Path,
    ) -> io::Result<()> {
        for file in &self.files {
            let (from, to) = (store.join(&file.digest), directory.join(path_of(&file.name)));
            let bytes = storage.read(&from)?;
            if digest(&bytes) != file.digest {
                return Err(permanent(format!("the store's copy of {} has changed", file.name)));
            }
            let parent = to.parent().unwrap_or(directory);
            DirBuilder::new().recursive(true).create(parent).map_err(at(parent))?;
            std::fs::write(&to, bytes).map_err(at(&to))?;
            std::fs::set_permissions(&to, Permissions::from_mode(0o700)).map_err(at(&to))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use mapreduce_jobs::graph::{Stage, TextOptions};

    #[test]
    fn only_a_job_with_new_options_is_unreadable_for_older_workers() {
        for skips_header in [false, true] {
            let text = TextOptions { normalizes: false, skips_header };
            let plan = Plan { stages: vec![Stage { text, ..Stage::default() }], tasks: Vec::new() };
            let (environment, files, tables, topics) = Default::default();
            let rules = Rules { environment, task_timeout_s: None, has_backups: true };
            let job = StoredJob { plan, files, rules, tables, topics };
            let bytes = job.encode().unwrap();
            assert_eq!(StoredJob::decode(&bytes).unwrap().plan, job.plan);
            let error = serde_json::from_slice::<StoredJob>(&bytes).err();
            let is_told = error.map(|error| error.to_string().contains(NEEDS_UPGRADE));
            assert_eq!(is_told, skips_header.then_some(true));
        }
    }
}
