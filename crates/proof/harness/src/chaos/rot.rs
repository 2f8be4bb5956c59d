//! The fault `rot`: a bit flips in each kind of file of one member, one kind after the other.
//!
//! The member must name each file in its log, and repair itself. Log and journal rot while it is
//! down, and a value while it runs. A table rots while it runs, or every other time while it is
//! down. The checkers judge what clients are told meanwhile. Not here: the log's format
//! (`log_corruption`), and what the files hold (`rot_ballast`).

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use load::link_proxy::LinkProxies;
use local_cluster::LocalCluster;
use local_cluster::fault_endpoint;

use crate::chaos::log_corruption::{self, FlippedBit};
use crate::chaos::rot_ballast::{self, MARK, insist};

/// How long a member may take to serve again.
const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// After so long under load, a new file of the log has enough batches.
const LOG_GROWN: Duration = Duration::from_secs(1);

/// Part of the line that a member logs once it has replaced its state.
const SAID_OF_RENEWAL: &str = "has all its replicas again";

/// One round of the fault.
pub(crate) struct Rot<'a> {
    pub(crate) cluster: &'a mut LocalCluster,
    pub(crate) links: &'a LinkProxies,
    pub(crate) victim: usize,
    /// How many rounds there were before.
    pub(crate) round: usize,
}

/// What a round has done, and what went wrong.
#[derive(Default)]
pub(crate) struct Rotted {
    /// The files, relative to the member's directory.
    pub(crate) files: Vec<String>,
    pub(crate) complaints: Vec<String>,
}

impl Rot<'_> {
    /// Returns once the member has repaired everything, or has failed to.
    ///
    /// # Errors
    /// The fault could not be injected. That says nothing about the cluster.
    pub(crate) async fn strike(mut self) -> Result<Rotted, String> {
        let spec = self.cluster.spec(self.victim).clone();
        let redis = spec.addresses.redis().ok_or("it does not serve Redis' clients")?;
        let kafka = self.cluster.specs().iter().filter_map(|spec| spec.addresses.kafka());
        let kafka: Vec<String> = kafka.map(str::to_owned).collect();
        let (mut rotted, directory) = (Rotted::default(), &spec.data_dir);

        let log = match self.kill_and_flip_log(redis, directory).await? {
            Ok(flipped) => flipped,
            // The log had just begun a new file. The next start begins another one, in time.
            Err(_) => {
                self.start()?;
                self.cluster.await_ready(self.victim, READY_TIMEOUT).await?;
                tokio::time::sleep(LOG_GROWN).await;
                self.kill_and_flip_log(redis, directory).await??
            }
        };
        let journal = flip_mark(&directory.join("available")).ok_or("no journal has the keys")?;
        let since = self.said().len();
        self.start()?;
        self.expect_named(&log, since, &mut rotted).await;
        self.expect_named(&journal, since, &mut rotted).await;
        let answers = rot_ballast::check_keys(redis, self.round).await;
        self.expect(answers, "after rot in its journal", &mut rotted);

        rot_ballast::write_records(&kafka).await?;
        self.rot_state(directory, &spec.addresses.admin, &mut rotted).await?;
        let answers = rot_ballast::check_keys(redis, self.round).await;
        self.expect(answers, "after rot in a table", &mut rotted);
        Ok(rotted)
    }

    /// Writes the keys of this round first. The inner error says that the log is too short.
    async fn kill_and_flip_log(
        &mut self,
        redis: &str,
        directory: &Path,
    ) -> Result<Result<FlippedBit, String>, String> {
        rot_ballast::write_keys(redis, self.round).await?;
        self.cluster.kill(&[self.victim]).await?;
        let log = directory.join("log");
        let flipped = tokio::task::spawn_blocking(move || log_corruption::flip(&log)).await;
        flipped.map_err(|error| error.to_string())
    }

    async fn rot_state(
        &mut self,
        directory: &Path,
        admin: &str,
        rotted: &mut Rotted,
    ) -> Result<(), String> {
        let ready = self.cluster.await_ready(self.victim, READY_TIMEOUT).await;
        self.expect(ready, "after rot in its log", rotted);
        // The records were acknowledged by a majority, which need not include this member.
        let caught_up = insist(async |_| fault_endpoint::has_caught_up(admin).await).await;
        self.expect(caught_up, "after rot in its log", rotted);
        // A member flushes its state when it stops.
        self.cluster.stop_one(self.victim).await?;
        self.start()?;
        self.cluster.await_ready(self.victim, READY_TIMEOUT).await?;
        // Of more than three members, this one may have no copy of the topic.
        if let Some(value) = flip_mark(&directory.join("state/long-values")) {
            let since = self.said().len();
            fault_endpoint::scrub(admin).await?;
            self.expect_named(&value, since, rotted).await;
            let is_repaired = async |_| match byte_at(&value) == MARK.bytes().next() {
                true => Ok(()),
                false => Err("the value was not written again".to_owned()),
            };
            self.expect(insist(is_repaired).await, "after rot in a value", rotted);
        }
        let is_down = self.round % 2 == 1;
        if is_down {
            self.cluster.kill(&[self.victim]).await?;
        }
        let since = self.said().len();
        let table = flip_largest(&directory.join("state/tables")).ok_or("it has no table")?;
        if is_down {
            self.start()?;
        }
        // A read may have met the damage first, and the member may be starting again.
        insist(async |_| fault_endpoint::scrub(admin).await).await?;
        self.expect_named(&table, since, rotted).await;
        let renewed = insist(async |_| self.has_said(SAID_OF_RENEWAL, since)).await;
        self.expect(renewed, "after rot in a table", rotted);
        Ok(())
    }

    fn start(&mut self) -> Result<(), String> {
        self.cluster.start(self.victim)?;
        self.links.set_processes(self.cluster.process_ids());
        Ok(())
    }

    /// The member's log.
    fn said(&self) -> Vec<u8> {
        let path = self.cluster.spec(self.victim).data_dir.with_extension("log");
        std::fs::read(path).unwrap_or_default()
    }

    fn has_said(&self, words: &str, since: usize) -> Result<(), String> {
        let said = self.said();
        let has_said = String::from_utf8_lossy(&said[since.min(said.len())..]).contains(words);
        if has_said { Ok(()) } else { Err(format!("its log does not say {words:?}")) }
    }

    async fn expect_named(&self, flipped: &FlippedBit, since: usize, rotted: &mut Rotted) {
        let name = flipped.file.file_name().unwrap_or_default().display().to_string();
        let directory = &self.cluster.spec(self.victim).data_dir;
        let file = flipped.file.strip_prefix(directory).unwrap_or(&flipped.file);
        let file = file.display().to_string();
        // The files of the state have only numbers for names.
        let words =
            format!("{} is corrupt at byte", if name.contains('.') { &name } else { &file });
        let named = insist(async |_| self.has_said(&words, since)).await;
        self.expect(named, &format!("after rot at byte {} of {file}", flipped.offset), rotted);
        rotted.files.push(file);
    }

    fn expect(&self, outcome: Result<(), String>, when: &str, rotted: &mut Rotted) {
        let name = &self.cluster.spec(self.victim).name;
        rotted.complaints.extend(outcome.err().map(|why| format!("{name}, {when}: {why}")));
    }
}

/// The files of a directory, the newest last.
fn files(directory: &Path) -> Vec<PathBuf> {
    let files = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let mut files: Vec<PathBuf> = files.map(|file| file.path()).collect();
    // The names are numbers.
    files.sort_by_key(|path| (path.as_os_str().len(), path.clone()));
    files
}

/// Flips a bit in the newest ballast that the files of a directory hold.
fn flip_mark(directory: &Path) -> Option<FlippedBit> {
    files(directory).into_iter().rev().find_map(|file| {
        let bytes = std::fs::read(&file).ok()?;
        let offset = bytes.windows(MARK.len()).rposition(|found| found == MARK.as_bytes())?;
        flip(file, offset as u64)
    })
}

/// Flips a bit among the pairs of the largest table.
fn flip_largest(directory: &Path) -> Option<FlippedBit> {
    let length = |file: &PathBuf| std::fs::metadata(file).map_or(0, |found| found.len());
    let file = files(directory).into_iter().max_by_key(length)?;
    let offset = length(&file) / 3;
    flip(file, offset)
}

fn flip(file: PathBuf, offset: u64) -> Option<FlippedBit> {
    let flipped = FlippedBit { file, offset };
    let byte = byte_at(&flipped)?;
    let file = File::options().write(true).open(&flipped.file).ok()?;
    file.write_all_at(&[byte ^ 0x10], offset).ok().map(|()| flipped)
}

fn byte_at(place: &FlippedBit) -> Option<u8> {
    let mut byte = [0];
    File::open(&place.file).ok()?.read_exact_at(&mut byte, place.offset).ok()?;
    Some(byte[0])
}
