//! Files whose errors name them, so that a user learns which disk is full.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use mapreduce_sorting::{ReadAt, Scratch, ScratchFile};

use crate::error::about;

pub(crate) struct NamedFile {
    pub(crate) file: File,
    path: PathBuf,
}

/// Adds the path to an error.
pub(crate) fn at(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| about(path.display(), &error)
}

/// Makes a file durable, or the entries of a directory.
pub(crate) fn sync(path: &Path) -> io::Result<()> {
    File::open(path).and_then(|file| file.sync_all()).map_err(at(path))
}

/// Writes a new file durably, but for its entry in the directory.
pub(crate) fn write_synced(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = NamedFile::create(path)?;
    file.write_all(bytes)?;
    file.file.sync_all().map_err(at(path))
}

impl NamedFile {
    pub(crate) fn open(path: &Path) -> io::Result<NamedFile> {
        Ok(NamedFile { file: File::open(path).map_err(at(path))?, path: path.to_owned() })
    }

    /// Fails if the file exists.
    pub(crate) fn create(path: &Path) -> io::Result<NamedFile> {
        Ok(NamedFile { file: File::create_new(path).map_err(at(path))?, path: path.to_owned() })
    }

    pub(crate) fn go_to(&mut self, offset: u64) -> io::Result<()> {
        self.file.seek(SeekFrom::Start(offset)).map(drop).map_err(at(&self.path))
    }
}

impl Read for NamedFile {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.file.read(bytes).map_err(at(&self.path))
    }
}

impl Write for NamedFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes).map_err(at(&self.path))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl ReadAt for NamedFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata().map_err(at(&self.path))?.len())
    }

    fn read_at(&self, bytes: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(bytes, offset).map_err(at(&self.path))
    }
}

impl ScratchFile for NamedFile {}

/// A directory for spills. They have no names, so they vanish with a worker that is killed.
pub(crate) struct Spills<'a>(pub(crate) &'a Path);

impl Scratch for Spills<'_> {
    fn create(&self) -> io::Result<Box<dyn ScratchFile>> {
        let file = tempfile::tempfile_in(self.0).map_err(at(self.0))?;
        Ok(Box::new(NamedFile { file, path: self.0.to_owned() }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_is_named() {
        let path = PathBuf::from("/dev/full");
        let file = File::options().write(true).open(&path).expect("Linux has it");
        let error = NamedFile { file, path }.write_all(b"line\n").expect_err("it is always full");
        assert!(error.to_string().starts_with("/dev/full: No space left"), "{error}");
    }
}
