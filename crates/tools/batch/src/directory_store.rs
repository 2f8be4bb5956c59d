//! The store of a job as a directory that all workers reach, and outputs in directories.
//!
//! Invariant: a directory is renamed before it is removed, and nothing creates it again. So a late
//! attempt can neither add to a cleared store nor reveal a draft that has lost parts.
//! Not here: the order of a commit's steps (`jobs::commit`).

use std::ffi::OsString;
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};

use jobs::attempt::{AttemptError, Part};
use jobs::commit::{Draft, Manifest, Occupant, Piece, SUCCESS, Store};
use jobs::location::{Location, Place};
use rustix::fs::{CWD, RenameFlags};
use rustix::io::Errno;

use crate::attempts::delivery::Delivery;
use crate::error::{of_attempt, permanent};
use crate::input_files::path_of;
use crate::limits::CHUNK_BYTES;
use crate::named_file::{NamedFile, at, sync, write_synced};

/// Ends the name of a directory that is being removed.
const REMOVED: &str = ".removed";

pub(crate) struct DirectoryStore<'a> {
    pub(crate) job: &'a str,
    pub(crate) directory: &'a Path,
    pub(crate) delivery: Delivery<'a>,
}

impl DirectoryStore<'_> {
    pub(crate) fn draft_path(&self, draft: Draft<'_>) -> PathBuf {
        path_of(&draft.output.path).with_file_name(format!(".{}+{}", self.job, draft.attempt))
    }

    fn link_or_copy(&self, part: Part, to: &Path) -> io::Result<()> {
        let from = self.directory.join(part.attempt.lines_file());
        if std::fs::hard_link(&from, to).is_ok() {
            let is_whole = to.metadata().map_err(at(to))?.len() == part.bytes;
            return if is_whole { Ok(()) } else { Err(damaged(&from)) };
        }
        copy_part(self.directory, part, &mut NamedFile::create(to)?)?;
        sync(to)
    }
}

impl Store for DirectoryStore<'_> {
    fn seal(&mut self, files: &[String]) -> Result<(), AttemptError> {
        let synced = files.iter().try_for_each(|name| sync(&self.directory.join(name)));
        synced.and_then(|()| sync(self.directory)).map_err(of_attempt)
    }

    fn occupant(&mut self, output: &Place) -> Result<Occupant, AttemptError> {
        let output = path_of(&output.path);
        let occupant = occupant(output).map_err(of_attempt)?;
        if let Occupant::Job(_) = occupant {
            // The attempt that renamed it may have ended before its sync.
            sync(parent(output)).map_err(of_attempt)?;
        }
        Ok(occupant)
    }

    fn begin(&mut self, draft: Draft<'_>) -> Result<(), AttemptError> {
        create_durably(&self.draft_path(draft)).map_err(of_attempt)
    }

    fn add_part(&mut self, draft: Draft<'_>, name: &str, part: Part) -> Result<(), AttemptError> {
        self.link_or_copy(part, &self.draft_path(draft).join(name)).map_err(of_attempt)
    }

    fn add_success(&mut self, draft: Draft<'_>, manifest: &Manifest) -> Result<(), AttemptError> {
        let text = serde_json::to_string_pretty(manifest).expect("its keys are strings") + "\n";
        write_synced(&self.draft_path(draft).join(SUCCESS), text.as_bytes()).map_err(of_attempt)
    }

    fn reveal(&mut self, draft: Draft<'_>) -> Result<(), AttemptError> {
        let (from, to) = (self.draft_path(draft), path_of(&draft.output.path));
        let renamed = sync(&from).and_then(|()| rename_to_vacant(&from, to).map_err(at(to)));
        renamed.and_then(|()| sync(parent(to))).map_err(of_attempt)
    }

    fn deliver(&mut self, output: &Location, piece: Piece) -> Result<u64, AttemptError> {
        let delivered = self.delivery.deliver(self.job, self.directory, output, piece);
        delivered.map_err(of_attempt)
    }

    fn clear(&mut self) -> Result<(), AttemptError> {
        remove(self.directory).map_err(of_attempt)
    }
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

pub(crate) fn is_output_of(job: &str, output: &Path) -> bool {
    matches!(occupant(output), Ok(Occupant::Job(writer)) if writer == job)
}

pub(crate) fn check_vacant(output: &Path) -> io::Result<()> {
    if occupant(output)? == Occupant::Nothing {
        return Ok(());
    }
    Err(permanent(format!(
        "{} exists already: remove it, or name another output",
        output.display()
    )))
}

/// Writes the lines of a part, and fails afterwards if they are not those that were stored.
pub(crate) fn copy_part(store: &Path, part: Part, out: &mut dyn Write) -> io::Result<()> {
    let path = store.join(part.attempt.lines_file());
    let (mut file, mut chunk) = (NamedFile::open(&path)?, vec![0; CHUNK_BYTES]);
    let (mut bytes, mut checksum) = (0, 0);
    while let length @ 1.. = file.read(&mut chunk)? {
        out.write_all(&chunk[..length])?;
        bytes += length as u64;
        checksum = crc32c::crc32c_append(checksum, &chunk[..length]);
    }
    if (bytes, checksum) == (part.bytes, part.checksum) { Ok(()) } else { Err(damaged(&path)) }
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
    permanent(format!("{} is damaged", path.display()))
}
