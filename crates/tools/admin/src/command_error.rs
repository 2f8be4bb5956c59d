//! Why a command for a running cluster failed, by what the operator does next.

use std::fmt;

use clients::client_access::ConnectError;
use clients::member_client::CallError;
use tonic::Status;

/// The ends of the members' refusals, with what helps.
const REMEDIES: [(&str, &str); 10] = [
    ("user name is empty", "authentication is on: use --user"),
    ("user name not found", "quorate user list shows the users"),
    ("role name not found", "quorate role add creates a role"),
    ("root user does not exist", "run quorate user add root first"),
    ("invalid auth management", "root keeps its user and role while authentication is on"),
    ("permission denied", "this needs a user with the role root"),
    ("not enough started members", "it would cost the majority: see quorate status"),
    ("unhealthy cluster", "a node is down, or has only just started: see quorate status"),
    ("in sync with leader", "try again once quorate status shows no lag for it"),
    ("bad leader transferee", "only a node that votes can lead"),
];

/// Each variant holds one sentence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CommandError {
    /// No member answers, and nothing was done. Another attempt may succeed.
    Unreachable(String),
    /// Nothing was done, and the same command would fail again now.
    Refused(String),
    /// The command may have taken effect, or may still do so.
    Unknown(String),
}

impl fmt::Display for CommandError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CommandError::Unreachable(why) | CommandError::Refused(why) => f.write_str(why),
            CommandError::Unknown(why) => write!(f, "outcome unknown: {why}"),
        }
    }
}

impl CommandError {
    /// Whether a user or role was not added because its name is taken.
    pub fn is_duplicate(&self) -> bool {
        matches!(self, CommandError::Refused(why) if why.ends_with("name already exists"))
    }
}

impl std::error::Error for CommandError {}

impl From<ConnectError> for CommandError {
    fn from(error: ConnectError) -> CommandError {
        match error {
            ConnectError::Unreachable(why) => CommandError::Unreachable(why),
            ConnectError::Refused(why) => CommandError::Refused(why),
        }
    }
}

impl From<Status> for CommandError {
    fn from(status: Status) -> CommandError {
        let said = status.message();
        let said = ["etcdserver: ", "quorate: "].iter().find_map(|from| said.strip_prefix(from));
        let said = said.map(str::to_owned);
        let remedy = REMEDIES.iter().find(|(end, _)| status.message().ends_with(end));
        match (said, remedy, CallError::from(status)) {
            // Some of these have a code that otherwise leaves the outcome open.
            (Some(said), Some((_, remedy)), _) => {
                CommandError::Refused(format!("{said}; {remedy}"))
            }
            (said, _, CallError::Refused(why)) => CommandError::Refused(said.unwrap_or(why)),
            (said, _, CallError::Unknown(why)) => CommandError::Unknown(said.unwrap_or(why)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_has_its_remedy_and_a_timeout_stays_open() {
        let missing = Status::failed_precondition("etcdserver: role name not found");
        let expected = "role name not found; quorate role add creates a role";
        assert_eq!(CommandError::from(missing), CommandError::Refused(expected.to_owned()));
        let unhealthy = Status::unavailable("etcdserver: unhealthy cluster");
        assert!(matches!(unhealthy.into(), CommandError::Refused(_)));
        let late = CommandError::from(Status::unavailable("etcdserver: request timed out"));
        assert_eq!(late.to_string(), "outcome unknown: request timed out");
    }
}
