//! Runs the commands and samples of the README and the manual.

pub(super) mod command_reference;
pub(super) mod page_samples;
pub(super) mod readme_session;
pub(super) mod sample_terminal;
