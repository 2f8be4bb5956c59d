//! Why a command failed, by what the user does next, and what an error of I/O means for an attempt.

use std::fmt::{self, Display};
use std::io::{self, ErrorKind};

use admin::command_error::CommandError;
use mapreduce_jobs::attempt::AttemptError;
use mapreduce_jobs::graph::GraphError;

/// Each variant holds a sentence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BatchError {
    /// Nothing was done. The user has to correct the job or the options.
    Refused(String),
    /// The job has failed, or the command cannot go on.
    Failed(String),
}

impl Display for BatchError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (BatchError::Refused(why) | BatchError::Failed(why)) = self;
        f.write_str(why)
    }
}

impl From<GraphError> for BatchError {
    fn from(error: GraphError) -> BatchError {
        BatchError::Refused(error.to_string())
    }
}

impl From<io::Error> for BatchError {
    fn from(error: io::Error) -> BatchError {
        match error.kind() {
            ErrorKind::InvalidData => BatchError::Refused(error.to_string()),
            _ => BatchError::Failed(error.to_string()),
        }
    }
}

impl From<tonic::Status> for BatchError {
    fn from(status: tonic::Status) -> BatchError {
        BatchError::Failed(status.message().to_owned())
    }
}

/// An error that another attempt would meet too.
pub(crate) fn permanent(why: impl Display) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, why.to_string())
}

/// An error of the connection to the cluster.
pub(crate) fn disconnected(why: impl Display) -> io::Error {
    io::Error::new(ErrorKind::NotConnected, why.to_string())
}

pub(crate) fn of_cluster(error: CommandError) -> io::Error {
    if matches!(error, CommandError::Refused(_)) { permanent(error) } else { disconnected(error) }
}

/// The same kind of error, with what it is about.
pub(crate) fn about(subject: impl Display, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{subject}: {error}"))
}

pub(crate) fn of_attempt(error: io::Error) -> AttemptError {
    match error.kind() {
        ErrorKind::InvalidData => AttemptError::Final(error.to_string()),
        ErrorKind::NotConnected => AttemptError::Lost(error.to_string()),
        _ => AttemptError::Failed(error.to_string()),
    }
}
