//! Versions of workers: deployments, and the version that a task goes to.

pub(crate) mod deployments;
pub(crate) mod routing;
