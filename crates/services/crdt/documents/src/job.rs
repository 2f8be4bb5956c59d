//! Job: work that decodes updates, and the bytes in which it travels to another process.
//!
//! A job carries all that it needs. Not here: what it computes (`yjs`).

use crate::encoding::{Malformed, get_bytes, get_list, get_number, put_bytes, put_count};
use bytes::Bytes;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobKind {
    /// Only finds the updates that cannot be read.
    Check,
    /// Merges the updates into one.
    Join,
    /// The same, and drops deleted content if nothing else is lost by that.
    Rebuild,
    /// The state vector of the updates, and then what each of the vectors lacks.
    Difference,
    /// As [`JobKind::Check`], and also finds those that members of feature level 5 would misread.
    CheckAtLevel5,
}

impl JobKind {
    #[must_use]
    pub fn is_check(self) -> bool {
        matches!(self, JobKind::Check | JobKind::CheckAtLevel5)
    }
}

const KINDS: [JobKind; 5] =
    [JobKind::Check, JobKind::Join, JobKind::Rebuild, JobKind::Difference, JobKind::CheckAtLevel5];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    pub kind: JobKind,
    pub updates: Vec<Bytes>,
    pub vectors: Vec<Bytes>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobOutput {
    /// The places of the updates that were left out, since they cannot be read.
    pub unreadable: Vec<usize>,
    pub results: Vec<Bytes>,
}

/// Why a job has no output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobFailure {
    /// The job has ended its process, or a merge took too long. It would do so again.
    Fatal,
    /// It was not the job's fault. The text says why.
    NotRun(String),
}

impl Job {
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = vec![self.kind as u8];
        put_all(&mut out, &self.updates);
        put_all(&mut out, &self.vectors);
        out
    }

    /// # Errors
    /// If the bytes are no job.
    pub fn decode(mut bytes: Bytes) -> Result<Job, Malformed> {
        let (input, unknown) = (&mut bytes, Malformed("its kind is unknown"));
        let kind = *KINDS.get(get_place(input)?).ok_or(unknown)?;
        let updates = get_list(input, get_bytes)?;
        Ok(Job { kind, updates, vectors: get_list(input, get_bytes)? })
    }
}

impl JobOutput {
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_count(&mut out, self.unreadable.len());
        self.unreadable.iter().for_each(|place| put_count(&mut out, *place));
        put_all(&mut out, &self.results);
        out
    }

    /// # Errors
    /// If the bytes are no output.
    pub fn decode(mut bytes: Bytes) -> Result<JobOutput, Malformed> {
        let unreadable = get_list(&mut bytes, get_place)?;
        Ok(JobOutput { unreadable, results: get_list(&mut bytes, get_bytes)? })
    }
}

fn put_all(out: &mut Vec<u8>, all: &[Bytes]) {
    out.reserve(all.iter().map(|one| 8 + one.len()).sum::<usize>() + 16);
    put_count(out, all.len());
    all.iter().for_each(|one| put_bytes(out, one));
}

fn get_place(input: &mut Bytes) -> Result<usize, Malformed> {
    usize::try_from(get_number(input)?).map_err(|_| Malformed("a number is too large"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jobs_and_outputs_are_read_as_written() {
        for kind in KINDS {
            let job =
                Job { kind, updates: vec!["one".into(), "".into()], vectors: vec!["".into()] };
            assert_eq!(Job::decode(job.encode().into()), Ok(job));
        }
        let output = JobOutput { unreadable: vec![0, 200], results: vec!["one".into()] };
        assert_eq!(JobOutput::decode(output.encode().into()), Ok(output));
    }
}
