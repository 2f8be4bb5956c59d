//! Temporal's messages, as far as the calls that Quorate serves need them. All of them would double
//! the time that a release build takes for a face.

use crate::Outcome;
use crate::served_messages::keep_only;
use protox::Compiler;
use std::path::Path;

const ROOTS: [&str; 3] = [
    "temporal/api/workflowservice/v1/service.proto",
    "temporal/api/operatorservice/v1/service.proto",
    "temporal/api/errordetails/v1/message.proto",
];

/// The calls that are served or will be.
const SERVED: &[&str] = &[
    "AddSearchAttributes",
    "CountSchedules",
    "CountWorkflowExecutions",
    "CreateSchedule",
    "DeleteNamespace",
    "DeleteSchedule",
    "DeleteWorkflowExecution",
    "DescribeBatchOperation",
    "DescribeNamespace",
    "DescribeSchedule",
    "DescribeTaskQueue",
    "DescribeWorker",
    "DescribeWorkerDeployment",
    "DescribeWorkerDeploymentVersion",
    "DescribeWorkflowExecution",
    "ExecuteMultiOperation",
    "GetClusterInfo",
    "GetSystemInfo",
    "GetWorkflowExecutionHistory",
    "GetWorkflowExecutionHistoryReverse",
    "ListBatchOperations",
    "ListNamespaces",
    "ListScheduleMatchingTimes",
    "ListSchedules",
    "ListSearchAttributes",
    "ListWorkerDeployments",
    "ListWorkers",
    "ListWorkflowExecutions",
    "PatchSchedule",
    "PauseActivity",
    "PollActivityTaskQueue",
    "PollWorkflowExecutionUpdate",
    "PollWorkflowTaskQueue",
    "QueryWorkflow",
    "RecordActivityTaskHeartbeat",
    "RecordActivityTaskHeartbeatById",
    "RecordWorkerHeartbeat",
    "RegisterNamespace",
    "RemoveSearchAttributes",
    "RequestCancelWorkflowExecution",
    "ResetActivity",
    "ResetStickyTaskQueue",
    "ResetWorkflowExecution",
    "RespondActivityTaskCanceled",
    "RespondActivityTaskCanceledById",
    "RespondActivityTaskCompleted",
    "RespondActivityTaskCompletedById",
    "RespondActivityTaskFailed",
    "RespondActivityTaskFailedById",
    "RespondQueryTaskCompleted",
    "RespondWorkflowTaskCompleted",
    "RespondWorkflowTaskFailed",
    "SetWorkerDeploymentCurrentVersion",
    "SetWorkerDeploymentManager",
    "SetWorkerDeploymentRampingVersion",
    "ShutdownWorker",
    "SignalWithStartWorkflowExecution",
    "SignalWorkflowExecution",
    "StartBatchOperation",
    "StartWorkflowExecution",
    "StopBatchOperation",
    "TerminateWorkflowExecution",
    "UnpauseActivity",
    "UpdateActivityOptions",
    "UpdateNamespace",
    "UpdateSchedule",
    "UpdateWorkflowExecution",
    "UpdateWorkflowExecutionOptions",
];

/// Details of errors and the contents of messages, which no call names.
const UNNAMED: [&str; 2] = [".temporal.api.errordetails.v1.", ".temporal.api.update.v1."];

/// Large variants, which would make all others as large.
const BOXED: [&str; 6] = [
    ".temporal.api.workflowservice.v1.StartBatchOperationRequest.operation",
    ".temporal.api.history.v1.HistoryEvent.attributes",
    ".temporal.api.command.v1.Command.attributes",
    ".temporal.api.update.v1.Outcome.value",
    ".temporal.api.workflowservice.v1.ExecuteMultiOperationRequest.Operation.operation",
    ".temporal.api.workflowservice.v1.ExecuteMultiOperationResponse.Response.response",
];

pub(crate) fn generate(proto: &Path, folder: &Path) -> Outcome {
    let mut compiler = Compiler::new([proto])?;
    compiler.include_imports(true).include_source_info(false).open_files(ROOTS)?;
    let mut files = compiler.file_descriptor_set();
    // They only say how calls look in JSON.
    files.file.retain(|file| !file.name().starts_with("google/api/"));
    keep_only(&mut files, SERVED, &UNNAMED);
    let mut builder = tonic_prost_build::configure()
        .build_client(false)
        .build_server(false)
        .btree_map(".")
        .bytes(".")
        .include_file("packages.rs")
        .out_dir(folder);
    for path in BOXED {
        builder = builder.boxed(path);
    }
    builder.compile_fds(files)?;
    Ok(())
}
