//! The course of one request through the node, and how long each stage took. It records the lengths
//! of keys and values, never their content.
//!
//! Assembled only for requests that were slow or are traced: threads leave one mark for each batch
//! (`stage_marks`), and the entry that answered the request tells which marks belong to it.

use crate::metrics::stage_marks::StageMarks;
use crate::monotonic_now;
use clocks::{GroupId, LogIndex, Monotonic};
use keyspace::command::{Command, DeleteRange, Put, Txn};
use keyspace::range::KeyRange;
use replica::{Ask, Passage, RequestId};
use std::fmt;
use std::time::Duration;

/// What a request does, with the lengths of its parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    Put {
        /// Length of the key.
        key: usize,
        /// Length of the value.
        value: usize,
    },
    DeleteRange(RangeLengths),
    Txn {
        /// Number of comparisons.
        compares: usize,
        /// Number of operations if they hold.
        success: usize,
        /// Number of operations otherwise.
        failure: usize,
    },
    Range(RangeLengths),
    /// Any other request, by name.
    Other(&'static str),
}

/// The lengths of the keys that describe a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RangeLengths {
    /// A single key.
    Key(usize),
    /// The first key and the end.
    Span(usize, usize),
    /// The first key of a range without an end.
    From(usize),
}

/// A stage of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// Until the log machine took the request from its queue.
    Queue,
    /// Until the entry was in this member's log. For a follower this includes the way to the leader
    /// and back.
    Proposal,
    /// Until a quorum had the entry.
    Replication,
    /// In parallel to replication: until this member had synced the entry.
    Sync,
    /// Until this member had applied the entry.
    Apply,
    /// Until the face continued with the reply.
    Reply,
    /// Until the local state was current enough for a linearizable read.
    Barrier,
    /// Reading the state.
    Read,
}

/// A stage with its begin and end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StageTime {
    pub(crate) stage: Stage,
    pub(crate) begun: Monotonic,
    pub(crate) ended: Monotonic,
}

/// How a request was carried out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Course {
    /// A write that was answered by an entry of the log.
    Applied(Passage),
    /// A read of this member's state.
    Read {
        /// When the state was current enough; `None` if it never was.
        settled: Option<Monotonic>,
    },
    /// A request that ended without an entry.
    Unknown,
}

/// A request that has ended.
#[derive(Clone, Debug)]
pub(crate) struct RequestTrace {
    /// `None` if the request did not go through the core.
    pub(crate) request: Option<RequestId>,
    pub(crate) group: GroupId,
    pub(crate) subject: Subject,
    pub(crate) received: Monotonic,
    pub(crate) ended: Monotonic,
    pub(crate) course: Course,
    /// The error, if the request failed.
    pub(crate) failure: Option<String>,
}

impl Stage {
    /// The name of the stage in logs and traces.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Stage::Queue => "queue",
            Stage::Proposal => "proposal",
            Stage::Replication => "replication",
            Stage::Sync => "sync",
            Stage::Apply => "apply",
            Stage::Reply => "reply",
            Stage::Barrier => "barrier",
            Stage::Read => "read",
        }
    }
}

impl StageTime {
    pub(crate) fn took(self) -> Duration {
        self.ended.since(self.begun)
    }
}

impl RequestTrace {
    /// Of a read barrier that has just ended.
    pub(crate) fn of_barrier(
        request: RequestId,
        group: GroupId,
        received: Monotonic,
        failure: Option<String>,
    ) -> RequestTrace {
        let (request, subject) = (Some(request), Subject::Other(Stage::Barrier.name()));
        let (ended, course) = (monotonic_now(), Course::Unknown);
        RequestTrace { request, group, subject, received, ended, course, failure }
    }

    /// The stages for which marks still exist. They follow each other, except `Sync`, which runs in
    /// parallel.
    pub(crate) fn stages(&self, marks: &StageMarks) -> Vec<StageTime> {
        let Passage { admitted, index } = match self.course {
            Course::Applied(passage) => passage,
            Course::Read { settled } => return self.stages_of_read(settled),
            Course::Unknown => return Vec::new(),
        };
        let [appended, durable, committed, applied] =
            [&marks.appended, &marks.durable, &marks.committed, &marks.applied]
                .map(|ring| ring.reached(index));
        let known = [
            (Stage::Queue, Some(self.received), Some(admitted)),
            (Stage::Proposal, Some(admitted), appended),
            (Stage::Replication, appended, committed),
            (Stage::Sync, appended, durable),
            (Stage::Apply, committed, applied),
            (Stage::Reply, applied, Some(self.ended)),
        ];
        let times = known.into_iter().filter_map(|(stage, begun, ended)| {
            Some(StageTime { stage, begun: begun?, ended: ended? })
        });
        times.collect()
    }

    fn stages_of_read(&self, settled: Option<Monotonic>) -> Vec<StageTime> {
        let (begun, ended) = (self.received, settled.unwrap_or(self.ended));
        let barrier = StageTime { stage: Stage::Barrier, begun, ended };
        let read = |begun| StageTime { stage: Stage::Read, begun, ended: self.ended };
        std::iter::once(barrier).chain(settled.map(read)).collect()
    }

    /// The entry that answered the request.
    pub(crate) fn index(&self) -> Option<LogIndex> {
        match self.course {
            Course::Applied(passage) => Some(passage.index),
            Course::Read { .. } | Course::Unknown => None,
        }
    }
}

impl Subject {
    /// Describes a write; `None` for other requests. Reads are recorded where they read.
    pub(crate) fn of(ask: &Ask) -> Option<Subject> {
        match ask {
            Ask::Write(proposal) => {
                Some(proposal.of().map_or(Subject::Other("write"), Subject::of_command))
            }
            Ask::ReadBarrier
            | Ask::Status
            | Ask::TransferLeadership { .. }
            | Ask::UnsafeRecovery
            | Ask::Cut(_) => None,
        }
    }

    fn of_command(command: &Command) -> Subject {
        match command {
            Command::Put(Put { key, value, .. }) => {
                Subject::Put { key: key.len(), value: value.len() }
            }
            Command::DeleteRange(DeleteRange { keys, .. }) => {
                Subject::DeleteRange(RangeLengths::of(keys))
            }
            Command::Txn(txn) => Subject::of_txn(txn),
            Command::Compact { .. } => Subject::Other("compaction"),
            Command::LeaseGrant { .. } => Subject::Other("lease grant"),
            Command::LeaseRevoke { .. } => Subject::Other("lease revocation"),
            Command::LeaseRenew { .. } => Subject::Other("lease renewal"),
            Command::Auth(_) => Subject::Other("change of users or roles"),
            Command::LeaseTick { .. } => Subject::Other("the core's own"),
        }
    }

    /// A short name for logs and traces.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Subject::Put { .. } => "put",
            Subject::DeleteRange(_) => "delete",
            Subject::Txn { .. } => "transaction",
            Subject::Range(_) => "range",
            Subject::Other(name) => name,
        }
    }

    /// Describes a transaction.
    #[must_use]
    pub fn of_txn(txn: &Txn) -> Subject {
        let [success, failure] = [&txn.success, &txn.failure].map(Vec::len);
        Subject::Txn { compares: txn.compare.len(), success, failure }
    }
}

impl RangeLengths {
    /// The lengths for this range of keys.
    #[must_use]
    pub fn of(keys: &KeyRange) -> RangeLengths {
        match keys {
            KeyRange::Key(key) => RangeLengths::Key(key.len()),
            KeyRange::Span { start, end } => RangeLengths::Span(start.len(), end.len()),
            KeyRange::From(start) => RangeLengths::From(start.len()),
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Subject::Put { key, value } => {
                write!(f, "put (key of {key} bytes, value of {value})")
            }
            Subject::DeleteRange(keys) => write!(f, "delete ({keys})"),
            Subject::Txn { compares, success, failure } => write!(
                f,
                "transaction ({compares} comparisons, {success} operations or else {failure})"
            ),
            Subject::Range(keys) => write!(f, "range ({keys})"),
            Subject::Other(name) => f.write_str(name),
        }
    }
}

impl fmt::Display for RangeLengths {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RangeLengths::Key(key) => write!(f, "key of {key} bytes"),
            RangeLengths::Span(start, end) => write!(f, "keys of {start} to {end} bytes"),
            RangeLengths::From(start) => write!(f, "all from a key of {start} bytes"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn journey(course: Course) -> RequestTrace {
        RequestTrace {
            request: Some(RequestId(7)),
            group: GroupId::KEYSPACE,
            subject: Subject::Put { key: 1, value: 2 },
            received: Monotonic(10),
            ended: Monotonic(100),
            course,
            failure: None,
        }
    }

    #[test]
    fn stages_are_cut_where_the_batches_of_the_entry_were_marked() {
        let marks = StageMarks::default();
        marks.appended.mark(5, Monotonic(30));
        marks.durable.mark(5, Monotonic(60));
        marks.committed.mark(4, Monotonic(40));
        marks.committed.mark(5, Monotonic(50));
        marks.applied.mark(5, Monotonic(90));
        let passage = Passage { admitted: Monotonic(20), index: 5 };
        let stages = journey(Course::Applied(passage)).stages(&marks);
        let cut: Vec<_> =
            stages.iter().map(|time| (time.stage.name(), time.begun.0, time.ended.0)).collect();
        let expected = [
            ("queue", 10, 20),
            ("proposal", 20, 30),
            ("replication", 30, 50),
            ("sync", 30, 60),
            ("apply", 50, 90),
            ("reply", 90, 100),
        ];
        assert_eq!(cut, expected);
    }

    #[test]
    fn what_is_not_known_is_left_out() {
        let marks = StageMarks::default();
        assert!(journey(Course::Unknown).stages(&marks).is_empty());
        let passage = Passage { admitted: Monotonic(20), index: 5 };
        let stages = journey(Course::Applied(passage)).stages(&marks);
        assert_eq!(stages.iter().map(|time| time.stage).collect::<Vec<_>>(), [Stage::Queue]);
        let read = journey(Course::Read { settled: Some(Monotonic(40)) }).stages(&marks);
        let cut: Vec<_> = read.iter().map(|time| (time.stage, time.took().as_nanos())).collect();
        assert_eq!(cut, [(Stage::Barrier, 30), (Stage::Read, 60)]);
        let never = journey(Course::Read { settled: None }).stages(&marks);
        assert_eq!(never.iter().map(|time| time.stage).collect::<Vec<_>>(), [Stage::Barrier]);
    }
}
