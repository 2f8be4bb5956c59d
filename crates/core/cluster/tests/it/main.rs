//! Tests of the consistent core's state machine without a log.

mod budgets;
mod formats;
mod groups;
mod refounding;
mod scripts;
mod support;
mod topics;
