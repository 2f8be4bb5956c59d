//! Answers for members without a copy of a group: such a member applies nothing, and so does not
//! see the outcomes of its own requests.

use clocks::{LogIndex, NodeId};
use std::collections::BTreeMap;
use store::Refusal;

/// The outcome of a request, sent to the member that made it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteAnswer {
    /// Names the session among those of this member.
    pub incarnation: u64,
    /// Number within the session; 0 opened it.
    pub sequence: u64,
    /// The entry that decided the outcome.
    pub index: LogIndex,
    pub outcome: RemoteOutcome,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RemoteOutcome {
    SessionOpened,
    /// The state machine refused the command.
    Refused(Refusal),
    /// The machine's answer, encoded by its kind.
    Done(bytes::Bytes),
}

impl RemoteAnswer {
    /// Bytes of the outcome.
    #[must_use]
    pub fn weight(&self) -> usize {
        match &self.outcome {
            RemoteOutcome::Done(answer) => answer.len(),
            RemoteOutcome::SessionOpened | RemoteOutcome::Refused(_) => 0,
        }
    }
}

/// Answers by receiver.
pub type RemoteAnswers = BTreeMap<NodeId, Vec<RemoteAnswer>>;
