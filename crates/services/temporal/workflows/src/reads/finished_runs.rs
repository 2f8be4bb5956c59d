//! The latest closed runs of a namespace, for the console.

use crate::events::as_people_write;
use crate::names;
use crate::reads::filter_literals::status_named;
use crate::reads::paging::{SEEN_MAX, has_read_much};
use crate::reads::reading::{ReadError, decode, namespace_number};
use crate::reads::visibility_filter::{Filter, Test};
use crate::records::Summary;
use crate::runs::run_ids::run_id;
use crate::search::terms::{Attribute, Kind};
use crate::search::{Position, Search, index};
use store::after_prefix;
use structures::Reader;
use temporal_api::enums::v1::WorkflowExecutionStatus as Status;

/// The statuses of closed runs, as queries name them.
pub const STATUSES: [&str; 6] =
    ["Completed", "Failed", "TimedOut", "Terminated", "Canceled", "ContinuedAsNew"];

#[derive(Debug)]
pub struct FinishedRun {
    pub id: String,
    pub run_id: String,
    pub workflow_type: String,
    /// One of [`STATUSES`].
    pub status: String,
    pub started_ms: u64,
    pub closed_ms: u64,
}

/// Up to `count` runs that have closed last. With a status, or while there is no index, they are
/// the closed runs that have started last.
///
/// # Errors
/// If there is no such namespace.
pub fn latest(
    reader: &Reader,
    namespace: &str,
    status: Option<&str>,
    count: usize,
) -> Result<Vec<FinishedRun>, ReadError> {
    let (namespace, mut found) = (namespace_number(reader, namespace)?, Vec::new());
    if status.is_none() && index::is_complete(reader)? {
        let times = Attribute::new(namespace, "CloseTime").term(Kind::Date, &[]);
        let entries = reader.scan_back(&times, &after_prefix(&times)).take(count);
        for entry in entries.take_while(|_| !has_read_much()) {
            let position = Position::at_end_of(&entry?.0).unwrap_or_default();
            if let Some(record) = reader.get(&position.after(&names::all_visible(namespace)))? {
                found.push(shown(position.run, decode(reader, record, "a run in a list")?));
            }
        }
        return Ok(found);
    }
    let is =
        |status: &str| Filter::Is("ExecutionStatus".to_owned(), Test::Equal(status_named(status)));
    let filter = status.map_or_else(|| Filter::Not(Box::new(is("Running"))), is);
    let mut search = Search::new(reader, namespace, &filter, &[])?;
    for _ in 0..SEEN_MAX {
        if found.len() == count || search.is_done() || has_read_much() {
            break;
        }
        let next = search.step()?.filter(|(run, summary)| filter.takes(*run, summary));
        found.extend(next.map(|(run, summary)| shown(run, summary)));
    }
    Ok(found)
}

fn shown(run: u64, summary: Summary) -> FinishedRun {
    let status = Status::try_from(summary.status).unwrap_or_default().as_str_name();
    FinishedRun {
        id: summary.workflow,
        run_id: run_id(summary.created_ms, run),
        workflow_type: summary.workflow_type,
        status: as_people_write(status.trim_start_matches("WORKFLOW_EXECUTION_STATUS_")),
        started_ms: summary.created_ms,
        closed_ms: summary.closed_ms,
    }
}
