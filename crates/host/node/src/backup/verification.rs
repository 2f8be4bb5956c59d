//! `archive verify`: gives the archive's audit the kinds of all services, and a folder for replays.

use super::disaster_recovery::engine_in;
use super::restoration::OnProgress;
use crate::config::FEATURE_LEVEL;
use crate::leaderless_state::leaderless;
use crate::service::{Service, all_kinds};
use archive::{Archive, Error, Point, Rehearsal, Verdict, Verified, Workspace};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::{DirBuilder, File};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use store::{Engine, StoreLimits};

/// Checks an archive, and replays one of its cuts if there is a `point`.
pub struct Verification<'a> {
    pub archive: &'a Archive,
    pub point: Option<&'a Point>,
    pub services: &'a [Service],
    /// Random. It also names the folder of the replay in `TMPDIR`.
    pub salt: u128,
}

impl Verification<'_> {
    /// # Errors
    /// See [`Archive::audit`]. An error of a callback ends the work.
    pub async fn run(
        &self,
        on_read: &mut dyn FnMut(Verified) -> Result<(), Error>,
        on_replayed: OnProgress<'_>,
    ) -> Result<Verdict, Error> {
        let path = std::env::temp_dir().join(format!("quorate-replay-{:016x}", self.salt as u64));
        let mut folder = self.point.map(|_| Folder::create(&path)).transpose()?;
        let leaderless = leaderless(self.services).map(|state| state.archiving());
        let rehearsal = self.point.zip(folder.as_mut()).map(|(point, workspace)| Rehearsal {
            point,
            workspace,
            leaderless: leaderless.as_deref(),
            store_limits: StoreLimits { feature_level: FEATURE_LEVEL, ..StoreLimits::default() },
            on_progress: on_replayed,
        });
        let kinds = all_kinds(self.services);
        let verdict = self.archive.audit(&kinds, rehearsal, on_read, self.salt).await;
        if folder.take().is_some() {
            drop(std::fs::remove_dir_all(&path));
        }
        verdict
    }
}

/// Has a file of records for each group, each behind its length, and one engine at a time.
struct Folder {
    path: PathBuf,
    writers: BTreeMap<u32, BufWriter<File>>,
    reader: Option<BufReader<File>>,
    engines: u32,
}

impl Folder {
    fn create(path: &Path) -> Result<Folder, Error> {
        let folder =
            Folder { path: path.to_owned(), writers: BTreeMap::new(), reader: None, engines: 0 };
        DirBuilder::new().mode(0o700).create(path).map_err(|error| folder.failed(&error))?;
        Ok(folder)
    }

    fn failed(&self, error: &io::Error) -> Error {
        Error::Failed(format!("cannot use {}; set TMPDIR: {error}", self.path.display()))
    }

    fn write(&mut self, group: u32, record: &[u8]) -> io::Result<()> {
        let writer = match self.writers.entry(group) {
            Entry::Occupied(open) => open.into_mut(),
            Entry::Vacant(new) => {
                new.insert(BufWriter::new(File::create(self.path.join(format!("log-{group}")))?))
            }
        };
        writer.write_all(&(record.len() as u64).to_be_bytes())?;
        writer.write_all(record)
    }

    fn read(&mut self, group: u32) -> io::Result<Option<Bytes>> {
        if let Some(mut writer) = self.writers.remove(&group) {
            writer.flush()?;
            let path = self.path.join(format!("log-{group}"));
            self.reader = Some(BufReader::new(File::open(&path)?));
            std::fs::remove_file(&path)?;
        }
        let Some(reader) = &mut self.reader else { return Ok(None) };
        if reader.fill_buf()?.is_empty() {
            self.reader = None;
            return Ok(None);
        }
        let (mut length, mut record) = ([0; 8], Vec::new());
        reader.read_exact(&mut length)?;
        reader.take(u64::from_be_bytes(length)).read_to_end(&mut record)?;
        Ok(Some(record.into()))
    }
}

impl Workspace for Folder {
    fn append(&mut self, group: u32, record: &[u8]) -> Result<(), Error> {
        self.write(group, record).map_err(|error| self.failed(&error))
    }

    fn take(&mut self, group: u32) -> Result<Option<Bytes>, Error> {
        self.read(group).map_err(|error| self.failed(&error))
    }

    fn engine(&mut self) -> Result<Arc<dyn Engine>, Error> {
        let [last, next] = [0, 1].map(|it| self.path.join(format!("state-{}", self.engines + it)));
        drop(std::fs::remove_dir_all(last));
        self.engines += 1;
        std::fs::create_dir(&next).map_err(|error| self.failed(&error))?;
        engine_in(&next).map_err(Error::Failed)
    }
}
