//! Storage: the file system and the cluster's buckets behind one kind of path. One that begins with
//! `s3://` is in a bucket, and its "directory" is a prefix.
//!
//! Files for a store in a bucket are written to a local directory first, and uploaded when they are
//! sealed. Not here: the steps of an output (`job_store`).

use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;

use mapreduce_jobs::commit::Occupant;
use mapreduce_jobs::splits::InputFile;
use mapreduce_sorting::ReadAt;

use crate::buckets::object_reader::ObjectReader;
use crate::buckets::{Buckets, Object};
use crate::error::permanent;
use crate::input_files::{self, check_unchanged, path_of};
use crate::job_store;
use crate::limits::{MERGED_RANGE_BYTES, RANGE_BYTES};
use crate::named_file::{NamedFile, at};
use crate::stored_job::PLAN;

#[derive(Clone)]
pub(crate) struct Storage {
    pub(crate) buckets: Arc<Buckets>,
}

/// A file that is being read.
pub(crate) enum Opened {
    File(NamedFile),
    /// With the offset of the next read.
    Object(ObjectReader, u64),
}

impl Storage {
    pub(crate) fn open(&self, path: &Path) -> io::Result<Opened> {
        match Object::of(path) {
            Some(object) => {
                Ok(Opened::Object(ObjectReader::open(&self.buckets, object, None, RANGE_BYTES)?, 0))
            }
            None => NamedFile::open(path).map(Opened::File),
        }
    }

    /// Opens an input as it was planned. One without an absolute path lies in the `store`.
    pub(crate) fn open_input(&self, file: &InputFile, store: &Path) -> io::Result<Opened> {
        let Some((object, version)) = Object::of(path_of(&file.path)).zip(file.object.as_ref())
        else {
            return self.open(&store.join(path_of(&file.path)));
        };
        let reader =
            ObjectReader::open(&self.buckets, object, Some((version, file.bytes)), RANGE_BYTES);
        Ok(Opened::Object(reader?, 0))
    }

    /// Opens one of many sorted runs that are read side by side.
    pub(crate) fn open_run(&self, path: &Path) -> io::Result<Box<dyn ReadAt>> {
        Ok(match Object::of(path) {
            Some(object) => {
                Box::new(ObjectReader::open(&self.buckets, object, None, MERGED_RANGE_BYTES)?)
            }
            None => Box::new(NamedFile::open(path)?),
        })
    }

    pub(crate) fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        match Object::of(path) {
            Some(object) => self.buckets.get(&object),
            None => std::fs::read(path).map_err(at(path)),
        }
    }

    pub(crate) fn exists(&self, path: &Path) -> io::Result<bool> {
        Object::of(path).map_or_else(|| Ok(path.exists()), |object| self.buckets.exists(&object))
    }

    /// Checks that a store can be used. A bucket is created if need be.
    pub(crate) fn prepare_store(&self, store: &Path) -> io::Result<()> {
        match Object::of(store) {
            Some(object) => self.buckets.prepare(&object),
            None if store.is_dir() => Ok(()),
            None => Err(permanent(format!("the store {} is no directory", store.display()))),
        }
    }

    /// Copies files of a local directory to a prefix, in this order.
    pub(crate) fn upload(&self, from: &Path, names: &[String], to: &Object) -> io::Result<()> {
        let upload = |name: &String| {
            self.buckets.create(&to.join(name), &mut NamedFile::open(&from.join(name))?).map(drop)
        };
        names.iter().try_for_each(upload)
    }

    /// Removes the directory of a job, if it is there. In a bucket the plan goes first, which tells
    /// late attempts to remove what they have added.
    pub(crate) fn remove(&self, directory: &Path) -> io::Result<()> {
        let Some(prefix) = Object::of(directory) else { return job_store::remove(directory) };
        self.buckets.delete(&prefix.join(PLAN))?;
        self.buckets
            .list(&prefix.join(""), |listed| self.buckets.delete(&listed.object).map(|()| true))
    }

    /// The files of an input. The directory `own` is left out.
    pub(crate) fn inputs(
        &self,
        pattern: &Path,
        own: &Path,
        count_max: usize,
    ) -> io::Result<Vec<InputFile>> {
        match Object::of(pattern) {
            Some(pattern) => self.buckets.inputs(&pattern, Object::of(own), count_max),
            None => input_files::list(pattern, own, count_max),
        }
    }

    pub(crate) fn occupant(&self, job: &str, output: &Path) -> io::Result<Occupant> {
        match Object::of(output) {
            Some(output) => self.buckets.occupant(job, &output),
            None => job_store::occupant(output),
        }
    }

    pub(crate) fn is_output_of(&self, job: &str, output: &Path) -> bool {
        matches!(self.occupant(job, output), Ok(Occupant::Job(writer)) if writer == job)
    }
}

impl Opened {
    pub(crate) fn go_to(&mut self, offset: u64) -> io::Result<()> {
        match self {
            Opened::File(file) => return file.go_to(offset),
            Opened::Object(_, next) => *next = offset,
        }
        Ok(())
    }

    /// Fails unless the file is as it was planned. In a bucket, each read checks that.
    pub(crate) fn check_unchanged(&self, planned: &InputFile) -> io::Result<()> {
        match self {
            Opened::File(file) => check_unchanged(&file.file, planned),
            Opened::Object(..) => Ok(()),
        }
    }

    /// For a file in a bucket: whether the member that was asked had a copy.
    pub(crate) fn was_local(&self) -> Option<bool> {
        let Opened::Object(reader, _) = self else { return None };
        Some(reader.was_local())
    }
}

impl Read for Opened {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        match self {
            Opened::File(file) => file.read(bytes),
            Opened::Object(reader, next) => {
                reader.read_some(bytes, *next).inspect(|length| *next += *length as u64)
            }
        }
    }
}
