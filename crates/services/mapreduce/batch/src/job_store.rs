//! The store of a job as a directory or a prefix that all workers reach, and outputs in either.
//!
//! Invariant: a directory is renamed before it is removed, and nothing creates it again. So a late
//! attempt can neither add to a cleared store nor reveal a draft that has lost parts.
//! Not here: the order of a commit's steps (`mapreduce_jobs::commit`), and how an output in a
//! bucket is claimed (`buckets::outputs`).

use std::ffi::OsString;
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};

use mapreduce_jobs::attempt::{AttemptError, Part};
use mapreduce_jobs::commit::{Draft, Manifest, Occupant, Piece, SUCCESS, Store};
use mapreduce_jobs::location::{Location, Place};
use rustix::fs::{CWD, RenameFlags};
use rustix::io::Errno;

use crate::attempts::delivery::Delivery;
use crate::buckets::Object;
use crate::error::{of_attempt, permanent};
use crate::input_files::path_of;
use crate::limits::CHUNK_BYTES;
use crate::named_file::{NamedFile, at, sync, write_synced};
use crate::storage::Storage;
use crate::stored_job::PLAN;

/// Ends the name of a directory that is being removed.
const REMOVED: &str = ".removed";

pub(crate) struct JobStore<'a> {
    pub(crate) job: &'a str,
    pub(crate) directory: &'a Path,
    /// Has the files that are to be sealed.
    pub(crate) staging: &'a Path,
    pub(crate) storage: &'a Storage,
    pub(crate) delivery: Delivery<'a>,
}

impl JobStore<'_> {
    pub(crate) fn draft_path(&self, draft: Draft<'_>) -> PathBuf {
        path_of(&draft.output.path).with_file_name(format!(".{}+{}", self.job, draft.attempt))
    }

    fn link_or_copy(&self, part: Part, to: &Path) -> io::Result<()> {
        let from = self.directory.join(part.attempt.lines_file());
        if std::fs::hard_link(&from, to).is_ok() {
            let is_whole = to.metadata().map_err(at(to))?.len() == part.bytes;
            return if is_whole { Ok(()) } else { Err(damaged(&from)) };
        }
        copy_part(self.storage, self.directory, part, &mut NamedFile::create(to)?)?;
        sync(to)
    }

    fn link_or_upload(&self, part: Part, to: &Object) -> io::Result<()> {
        let from = self.directory.join(part.attempt.lines_file());
        let was_vacant = match Object::of(&from) {
            Some(from) => self.storage.buckets.link(&from, to)?,
            None => {
                copy_part(self.storage, self.directory, part, &mut io::sink())?;
                self.storage.buckets.create(to, &mut NamedFile::open(&from)?)?
            }
        };
        // An earlier attempt has put it there, or a late one of a job that had the output before.
        if was_vacant
            || copy_if_part(self.storage, Path::new(&to.to_string()), part, &mut io::sink())?
        {
            return Ok(());
        }
        Err(permanent(format!("{to} was written by another job")))
    }

    /// Keeps a late attempt from an output that another job may have by now.
    fn check_runs(&self) -> io::Result<()> {
        let runs = self.storage.exists(&self.directory.join(PLAN))?;
        if runs { Ok(()) } else { Err(io::Error::other("the job has ended")) }
    }

    /// The store may be cleared meanwhile. Its plan goes first, so files that its clearing has not
    /// seen are removed here.
    fn upload(&self, files: &[String], store: &Object) -> io::Result<()> {
        self.storage.upload(self.staging, files, store)?;
        if self.storage.buckets.exists(&store.join(PLAN))? {
            return Ok(());
        }
        files.iter().try_for_each(|name| self.storage.buckets.delete(&store.join(name)))?;
        Err(io::Error::other("the job has ended"))
    }
}

impl Store for JobStore<'_> {
    fn seal(&mut self, files: &[String]) -> Result<(), AttemptError> {
        if let Some(store) = Object::of(self.directory) {
            return self.upload(files, &store).map_err(of_attempt);
        }
        let synced = files.iter().try_for_each(|name| sync(&self.directory.join(name)));
        synced.and_then(|()| sync(self.directory)).map_err(of_attempt)
    }

    fn occupant(&mut self, output: &Place) -> Result<Occupant, AttemptError> {
        let output = path_of(&output.path);
        let occupant = self.storage.occupant(self.job, output).map_err(of_attempt)?;
        if matches!(occupant, Occupant::Job(_)) && Object::of(output).is_none() {
            // The attempt that renamed it may have ended before its sync.
            sync(parent(output)).map_err(of_attempt)?;
        }
        Ok(occupant)
    }

    fn begin(&mut self, draft: Draft<'_>) -> Result<(), AttemptError> {
        let begun = match in_bucket(draft) {
            Some(output) => {
                self.check_runs().and_then(|()| self.storage.buckets.claim(self.job, &output))
            }
            None => create_durably(&self.draft_path(draft)),
        };
        begun.map_err(of_attempt)
    }

    fn add_part(&mut self, draft: Draft<'_>, name: &str, part: Part) -> Result<(), AttemptError> {
        let added = match in_bucket(draft) {
            Some(output) => (self.storage.buckets.check_claim(self.job, &output))
                .and_then(|()| self.link_or_upload(part, &output.join(name))),
            None => self.link_or_copy(part, &self.draft_path(draft).join(name)),
        };
        added.map_err(of_attempt)
    }

    fn add_success(&mut self, draft: Draft<'_>, manifest: &Manifest) -> Result<(), AttemptError> {
        let text = serde_json::to_string_pretty(manifest).expect("its keys are strings") + "\n";
        let added = match in_bucket(draft) {
            Some(output) => self
                .check_runs()
                .and_then(|()| self.storage.buckets.finish(self.job, &output, &text)),
            None => write_synced(&self.draft_path(draft).join(SUCCESS), text.as_bytes()),
        };
        added.map_err(of_attempt)
    }

    fn reveal(&mut self, draft: Draft<'_>) -> Result<(), AttemptError> {
        if in_bucket(draft).is_some() {
            // Its `_SUCCESS` has done that.
            return Ok(());
        }
        let (from, to) = (self.draft_path(draft), path_of(&draft.output.path));
        let renamed = sync(&from).and_then(|()| rename_to_vacant(&from, to).map_err(at(to)));
        renamed.and_then(|()| sync(parent(to))).map_err(of_attempt)
    }

    fn deliver(&mut self, output: &Location, piece: Piece) -> Result<u64, AttemptError> {
        let delivered = self.delivery.deliver(self.job, self.directory, output, piece);
        delivered.map_err(of_attempt)
    }

    fn clear(&mut self) -> Result<(), AttemptError> {
        self.storage.remove(self.directory).map_err(of_attempt)
    }
}

fn in_bucket(draft: Draft<'_>) -> Option<Object> {
    Object::of(path_of(&draft.output.path))
}

pub(crate) fn occupant(output: &Path) -> io::Result<Occupant> {
    match output.symlink_metadata() {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Occupant::Nothing),
        Err(error) => Err(at(output)(error)),
        Ok(_) => {
            let text = std::fs::read(output.join(SUCCESS)).unwrap_or_default();
            let manifest = serde_json::from_slice::<Manifest>(&text);
            Ok(manifest.map_or(Occupant::Other, |manifest| Occupant::Job(manifest.job)))
        }
    }
}

/// Looks only at the file system.
pub(crate) fn check_vacant(output: &Path) -> io::Result<()> {
    refuse_occupant(&occupant(output)?, output)
}

pub(crate) fn refuse_occupant(occupant: &Occupant, output: &Path) -> io::Result<()> {
    if *occupant == Occupant::Nothing {
        return Ok(());
    }
    Err(permanent(format!(
        "{} exists already: remove it, or name another output",
        output.display()
    )))
}

/// Writes the lines of a part, and fails afterwards if they are not those that were stored.
pub(crate) fn copy_part(
    storage: &Storage,
    store: &Path,
    part: Part,
    out: &mut dyn Write,
) -> io::Result<()> {
    let path = store.join(part.attempt.lines_file());
    if copy_if_part(storage, &path, part, out)? { Ok(()) } else { Err(damaged(&path)) }
}

/// Copies a file, and returns whether it had the length and the checksum of the part.
fn copy_if_part(
    storage: &Storage,
    path: &Path,
    part: Part,
    out: &mut dyn Write,
) -> io::Result<bool> {
    let (mut file, mut chunk) = (storage.open(path)?, vec![0; CHUNK_BYTES]);
    let (mut bytes, mut checksum) = (0, 0);
    while let length @ 1.. = file.read(&mut chunk)? {
        out.write_all(&chunk[..length])?;
        bytes += length as u64;
        checksum = crc32c::crc32c_append(checksum, &chunk[..length]);
    }
    Ok((bytes, checksum) == (part.bytes, part.checksum))
}

/// Removes the drafts that a job has left beside an output. Those that stay are only litter.
pub(crate) fn remove_drafts(job: &str, output: &Path) {
    let prefix = format!(".{job}+");
    for entry in std::fs::read_dir(parent(output)).into_iter().flatten().flatten() {
        if entry.file_name().as_encoded_bytes().starts_with(prefix.as_bytes()) {
            drop(remove(&entry.path()));
        }
    }
}

/// Removes a directory of a job, if it is there.
pub(crate) fn remove(directory: &Path) -> io::Result<()> {
    let mut renamed = OsString::from(directory);
    renamed.push(REMOVED);
    let if_there = |result: io::Result<()>| match result {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(at(directory)(error)),
        _ => Ok(()),
    };
    // An earlier removal may have been interrupted.
    if_there(std::fs::remove_dir_all(&renamed))?;
    if_there(std::fs::rename(directory, &renamed))?;
    if_there(std::fs::remove_dir_all(&renamed))
}

/// Creates a directory and those above it.
pub(crate) fn create_durably(directory: &Path) -> io::Result<()> {
    let missing: Vec<&Path> = directory.ancestors().take_while(|path| !path.exists()).collect();
    std::fs::create_dir_all(directory).map_err(at(directory))?;
    missing.into_iter().try_for_each(|created| sync(parent(created)))
}

fn rename_to_vacant(from: &Path, to: &Path) -> io::Result<()> {
    match rustix::fs::renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
        // NFS lacks the flag. A plain rename replaces only an empty directory.
        Err(Errno::INVAL | Errno::NOSYS) => std::fs::rename(from, to),
        result => Ok(result?),
    }
}

fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

fn damaged(path: &Path) -> io::Error {
    permanent(format!("{} is corrupt", path.display()))
}
