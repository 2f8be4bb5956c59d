//! `TemporalReportedProblems`: the search attribute that finds runs whose workflow tasks keep
//! failing. It stays until a task is completed.
//!
//! It exists from feature level 8 on, since earlier releases would never remove it.

use crate::events::as_people_write;
use crate::limits::PROBLEM_FAILURES;
use crate::reads::visibility;
use crate::records::TaskRecord;
use crate::runs::run::Run;
use crate::runs::workflow_task::Reason;
use crate::search::attributes;
use crate::work::Work;
use temporal_api::common::v1::Payload;
use temporal_api::enums::v1::{IndexedValueType, WorkflowTaskFailedCause as Cause};

pub(crate) const NAME: &str = "TemporalReportedProblems";

/// Counts a task that has failed or timed out.
pub(crate) fn note(work: &mut Work<'_>, run: &mut Run, task: &TaskRecord, why: &Reason) {
    if !work.has_level_8() {
        return;
    }
    // SDKs report only the first attempt's failure, and let the later ones time out.
    if task.attempt == 1 || run.record.failed_tasks == 0 {
        run.record.failure_cause = match why {
            Reason::Failed(failed) => Some(failed.cause),
            Reason::TimedOut => None,
        };
    }
    run.record.failed_tasks = run.record.failed_tasks.saturating_add(1);
    if run.record.failed_tasks >= PROBLEM_FAILURES {
        set(work, run, Some(problems(run.record.failure_cause)));
    }
}

/// A task was completed.
pub(crate) fn clear(work: &mut Work<'_>, run: &mut Run) {
    if run.record.failed_tasks >= PROBLEM_FAILURES {
        set(work, run, None);
    }
    (run.record.failed_tasks, run.record.failure_cause) = (0, None);
}

fn problems(cause: Option<i32>) -> Payload {
    let (category, cause) = match cause.map(|cause| Cause::try_from(cause).unwrap_or_default()) {
        Some(cause) => ("WorkflowTaskFailed", as_people_write(cause.as_str_name())),
        None => ("WorkflowTaskTimedOut", "WorkflowTaskTimedOutCauseStartToClose".to_owned()),
    };
    let problems = [format!("category={category}"), format!("cause={cause}")];
    attributes::payload(problems, IndexedValueType::KeywordList)
}

fn set(work: &mut Work<'_>, run: &mut Run, value: Option<Payload>) {
    let known = run.record.search_attributes.as_ref();
    if known.and_then(|all| all.indexed_fields.get(NAME)) == value.as_ref() {
        return;
    }
    visibility::remove(work, run);
    let known = &mut run.record.search_attributes.get_or_insert_default().indexed_fields;
    known.remove(NAME);
    known.extend(value.map(|value| (NAME.to_owned(), value)));
    visibility::add(work, run);
}
