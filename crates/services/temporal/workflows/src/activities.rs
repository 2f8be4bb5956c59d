//! Activities: their attempts, results and retries, and what operators do to them.

pub(crate) mod activity;
pub(crate) mod activity_operator;
pub(crate) mod activity_results;
