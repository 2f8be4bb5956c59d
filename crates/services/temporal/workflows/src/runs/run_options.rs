//! Options of a run that an operator changes while it is open: which version of workers it has.

use crate::events::timestamp;
use crate::exchange::Answer;
use crate::failure::{Result, invalid};
use crate::runs::run::Run;
use crate::runs::signals::find_open;
use crate::runs::workflow_task;
use crate::versioning::routing::Course;
use crate::work::Work;
use prost_types::FieldMask;
use temporal_api::history::v1::WorkflowExecutionOptionsUpdatedEventAttributes;
use temporal_api::workflow::v1::WorkflowExecutionOptions;
use temporal_api::workflowservice::v1::{
    UpdateWorkflowExecutionOptionsRequest, UpdateWorkflowExecutionOptionsResponse,
};

pub(crate) fn update(
    work: &mut Work<'_>,
    namespace: u32,
    request: UpdateWorkflowExecutionOptionsRequest,
) -> Result<Answer> {
    let execution = request.workflow_execution.unwrap_or_default();
    let mut run = find_open(work, namespace, &execution, "")?;
    let updated = change(&mut run, request.workflow_execution_options, request.update_mask)?;
    let said = updated.versioning_override.clone();
    let identity = request.identity;
    let updated = WorkflowExecutionOptionsUpdatedEventAttributes { identity, ..updated };
    workflow_task::note(work, &mut run, updated.into())?;
    work.keep(run);
    let options = WorkflowExecutionOptions {
        versioning_override: said,
        ..WorkflowExecutionOptions::default()
    };
    Ok(Answer::of(&UpdateWorkflowExecutionOptionsResponse {
        workflow_execution_options: Some(options),
        update_time: timestamp(work.now_ms),
    }))
}

/// Sets the options that the mask names. Returns the event for the run's history.
pub(crate) fn change(
    run: &mut Run,
    options: Option<WorkflowExecutionOptions>,
    mask: Option<FieldMask>,
) -> Result<WorkflowExecutionOptionsUpdatedEventAttributes> {
    let paths = mask.unwrap_or_default().paths;
    let is_known = |path: &String| path.replace('_', "").eq_ignore_ascii_case("versioningoverride");
    if paths.is_empty() || !paths.iter().all(is_known) {
        return invalid("only versioning_override can be changed");
    }
    let said = options.unwrap_or_default().versioning_override;
    let course = Course::chosen(said.as_ref())?;
    (run.record.pinned_to, run.record.is_unpinned) = (course.pinned_to, course.is_unpinned);
    Ok(WorkflowExecutionOptionsUpdatedEventAttributes {
        unset_versioning_override: said.is_none(),
        versioning_override: said,
        ..WorkflowExecutionOptionsUpdatedEventAttributes::default()
    })
}
