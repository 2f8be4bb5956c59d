//! History Sizes: adds up the bytes of all runs' histories, by namespace.
//!
//! A pass reads one record of each run, in steps of bounded work. The result is that of the last
//! complete pass.

use crate::limits::CENSUS_STEP_RUNS;
use crate::names::{self, Part};
use crate::namespaces;
use crate::records::{RunRecord, Summary};
use bytes::Bytes;
use prost::Message;
use store::{StoreFailure, Usage, after_prefix};
use structures::Reader;
use temporal_api::enums::v1::WorkflowExecutionStatus as Status;

/// Follows the sizes of the namespaces in one group.
#[derive(Default)]
pub struct HistorySizes {
    complete: Option<Pass>,
    current: Option<Pass>,
}

#[derive(Default)]
struct Pass {
    /// The last decision at its beginning.
    decision: u64,
    /// Where it continues: a namespace, and a name in the list of its runs.
    namespace: String,
    from: Bytes,
    usage: Usage,
}

impl HistorySizes {
    /// Counts some more runs.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn step(&mut self, reader: &Reader) -> Result<Usage, StoreFailure> {
        let decision = reader.progress().number;
        if self.complete.as_ref().is_none_or(|pass| pass.decision != decision) {
            let mut pass = self.current.take().unwrap_or(Pass { decision, ..Pass::default() });
            match pass.advance(reader)? {
                true => self.complete = Some(pass),
                false => self.current = Some(pass),
            }
        }
        let known = self.complete.as_ref().or(self.current.as_ref());
        let usage = known.map(|pass| pass.usage.clone()).unwrap_or_default();
        Ok(Usage { is_counting: self.current.is_some(), ..usage })
    }
}

impl Pass {
    /// Returns whether it has ended.
    fn advance(&mut self, reader: &Reader) -> Result<bool, StoreFailure> {
        let mut counted = 0;
        for namespace in namespaces::all(reader, &self.namespace)? {
            let (name, record) = namespace?;
            let (runs, resource) = (names::all_visible(record.number), format!("namespace:{name}"));
            let from = if self.from.starts_with(&runs) { self.from.clone() } else { runs.clone() };
            for pair in reader.scan(&from, &after_prefix(&runs)) {
                let (listed, summary) = pair?;
                if counted == CENSUS_STEP_RUNS {
                    (self.namespace, self.from) = (name, listed);
                    return Ok(false);
                }
                counted += 1;
                self.usage.add(&resource, history_bytes(reader, record.number, &listed, summary)?);
            }
        }
        Ok(true)
    }
}

/// The summary of an open run is older than its history.
fn history_bytes(
    reader: &Reader,
    namespace: u32,
    listed: &[u8],
    summary: Bytes,
) -> Result<u64, StoreFailure> {
    let summary = Summary::decode(summary).map_err(|_| reader.corrupt("a summary of a run"))?;
    if summary.status != Status::Running as i32 {
        return Ok(summary.history_bytes);
    }
    let run = reader.get(&names::part(namespace, names::last_number(listed), Part::Run, 0))?;
    let run = RunRecord::decode(run.unwrap_or_default()).map_err(|_| reader.corrupt("a run"))?;
    Ok(run.history_bytes)
}
