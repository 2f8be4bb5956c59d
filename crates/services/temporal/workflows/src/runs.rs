//! Runs of workflows: how they start, take tasks and commands, meet others, and end.

pub(crate) mod children;
pub(crate) mod closing;
pub(crate) mod commands;
pub(crate) mod external;
pub(crate) mod held_signals;
pub(crate) mod multi_operation;
pub(crate) mod reported_problems;
pub(crate) mod reset;
pub(crate) mod restored_runs;
pub(crate) mod run;
pub(crate) mod run_ids;
pub(crate) mod run_options;
pub(crate) mod signals;
pub mod sql_starts;
pub(crate) mod starts;
pub(crate) mod updates;
pub(crate) mod workflow_task;
