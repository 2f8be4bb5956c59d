//! Long polls: calls that wait for a task or a worker, so that their duration says nothing about
//! the node.

/// By the names under which they are counted.
pub const LONG_POLLS: &[&str] = &[
    "ExecuteMultiOperation",
    "GetWorkflowExecutionHistory",
    "PollActivityTaskQueue",
    "PollWorkflowExecutionUpdate",
    "PollWorkflowTaskQueue",
    "QueryWorkflow",
    "UpdateWorkflowExecution",
];
