//! Outputs in buckets. A prefix cannot be renamed, so a conditional write claims it for one job,
//! the parts appear under their final names, and `_SUCCESS` comes last.
//!
//! Invariant: no file of an output is ever replaced. Two attempts publish the same winners, so it
//! does not matter which of them writes a part.

use std::io;

use mapreduce_jobs::commit::{Manifest, Occupant, SUCCESS};

use super::{Buckets, Object, for_good, if_there};
use crate::error::permanent;

/// Has the id of the job that writes the output. Readers pass over names with an underscore.
const CLAIM: &str = "_JOB";

impl Buckets {
    /// An unfinished output of `job` itself counts as nothing.
    pub(crate) fn occupant(&self, job: &str, output: &Object) -> io::Result<Occupant> {
        let mut is_empty = true;
        let listed = self.list(&output.join(""), |_| {
            is_empty = false;
            Ok(false)
        });
        listed.map_err(for_good)?;
        if is_empty {
            return Ok(Occupant::Nothing);
        }
        if let Some(text) = if_there(self.get(&output.join(SUCCESS)))? {
            let manifest = serde_json::from_slice::<Manifest>(&text);
            return Ok(manifest.map_or(Occupant::Other, |manifest| Occupant::Job(manifest.job)));
        }
        Ok(if self.is_claimed_by(job, output)? { Occupant::Nothing } else { Occupant::Other })
    }

    /// Fails unless the output is vacant, or this job is writing it.
    pub(crate) fn claim(&self, job: &str, output: &Object) -> io::Result<()> {
        if self.occupant(job, output)? == Occupant::Nothing {
            self.create(&output.join(CLAIM), &mut job.as_bytes())?;
            if self.is_claimed_by(job, output)? {
                return Ok(());
            }
        }
        Err(permanent(format!("{output} exists already")))
    }

    /// Writes `_SUCCESS`. Fails unless the output is this job's before and afterwards.
    pub(crate) fn finish(&self, job: &str, output: &Object, manifest: &str) -> io::Result<()> {
        if self.is_claimed_by(job, output)? {
            self.create(&output.join(SUCCESS), &mut manifest.as_bytes())?;
        }
        match self.occupant(job, output)? {
            Occupant::Job(writer) if writer == job => Ok(()),
            _ => Err(taken(output)),
        }
    }

    /// Keeps a late attempt from an output that another job has by now.
    pub(crate) fn check_claim(&self, job: &str, output: &Object) -> io::Result<()> {
        if self.is_claimed_by(job, output)? { Ok(()) } else { Err(taken(output)) }
    }

    fn is_claimed_by(&self, job: &str, output: &Object) -> io::Result<bool> {
        Ok(if_there(self.get(&output.join(CLAIM)))?.is_some_and(|claim| claim == job.as_bytes()))
    }
}

fn taken(output: &Object) -> io::Error {
    permanent(format!("{output} is no longer this job's"))
}
