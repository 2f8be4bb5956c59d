//! Why a command has no result.

use store::{EngineError, StoreFailure};
use structures::frame::Stopped;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The client is told this, and the command has changed nothing. The first word is a code.
    Refused(String),
    /// It needs more than a program may read or change, and has changed nothing.
    TooLarge,
    /// The node must stop.
    Broken(StoreFailure),
}

pub(crate) type Result<T> = std::result::Result<T, Failure>;

pub(crate) const WRONG_TYPE: &str =
    "WRONGTYPE Operation against a key holding the wrong kind of value";
pub(crate) const SYNTAX: &str = "ERR syntax error";
pub(crate) const NO_INTEGER: &str = "ERR value is not an integer or out of range";
pub(crate) const NO_FLOAT: &str = "ERR value is not a valid float";

/// The command is refused with this text.
pub(crate) fn refuse<T>(text: impl Into<String>) -> Result<T> {
    Err(Failure::Refused(text.into()))
}

impl From<StoreFailure> for Failure {
    fn from(failure: StoreFailure) -> Failure {
        Failure::Broken(failure)
    }
}

/// The frame knows the reason.
impl From<Stopped> for Failure {
    fn from(_: Stopped) -> Failure {
        Failure::TooLarge
    }
}

impl From<EngineError> for Failure {
    fn from(error: EngineError) -> Failure {
        Failure::Broken(error.into())
    }
}
