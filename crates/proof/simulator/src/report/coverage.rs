//! Coverage: which mark each message, role, ending, entry and effect of the core is.
//!
//! Everything is matched without a wildcard, so that what is added to the core needs a mark before
//! it compiles. Not here: the marks (`mark`), and those which a workload or a fault sets itself.

use crate::cluster::network::Slot;
use crate::cluster::world::World;
use crate::mark::{Mark, Marks};
use ::cluster::ClusterError;
use clocks::GroupId;
use consensus::{Body, Entry, Payload, Role};
use keyspace::reply::KeyspaceError;
use replica::{ApplierEffect, ApplierEvent, LogEvent, PeerMessage, Reply, RequestError};
use store::{Envelope, FrameCommand, Refusal, Shortage};

/// What was heard.
pub(crate) fn of_message(message: &PeerMessage) -> Mark {
    match message {
        PeerMessage::Consensus(message) => of_body(&message.body),
        PeerMessage::Heartbeats(heartbeats) => {
            heartbeats.beats.first().map_or(Mark::HeardHeartbeat, |beat| of_body(&beat.body))
        }
        PeerMessage::Propose { .. } => Mark::HeardPropose,
        PeerMessage::ProposeRefused { .. } => Mark::HeardProposeRefused,
        PeerMessage::ReadIndex { .. } => Mark::HeardReadIndex,
        PeerMessage::ReadIndexReply { index: Some(_), .. } => Mark::HeardReadIndexReply,
        PeerMessage::ReadIndexReply { index: None, .. } => Mark::HeardNoReadIndex,
        PeerMessage::StateHashes { .. } => Mark::HeardStateHashes,
        PeerMessage::MemberCondition { shortage: Shortage::None } => Mark::HeardRoomy,
        PeerMessage::MemberCondition { .. } => Mark::HeardShortOfSpace,
        PeerMessage::LearnersInSync { .. } => Mark::HeardLearnersInSync,
        PeerMessage::GroupMembers { .. } => Mark::HeardGroupMembers,
        PeerMessage::Answers { .. } => Mark::HeardAnswers,
        PeerMessage::Removed => Mark::HeardRemoved,
        PeerMessage::LatestStart { .. } => Mark::HeardLatestStart,
        PeerMessage::WatchProgress { .. } | PeerMessage::Progress { .. } => Mark::HeardProgress,
    }
}

fn of_body(body: &Body) -> Mark {
    match body {
        Body::PreVote { .. } => Mark::HeardPreVote,
        Body::PreVoteReply { granted: true } => Mark::HeardPreVoteGranted,
        Body::PreVoteReply { granted: false } => Mark::HeardPreVoteRefused,
        Body::Vote { transfer: false, .. } => Mark::HeardVote,
        Body::Vote { transfer: true, .. } => Mark::HeardTransferVote,
        Body::VoteReply { granted: true } => Mark::HeardVoteGiven,
        Body::VoteReply { granted: false } => Mark::HeardVoteRefused,
        Body::Append { entries, .. } if entries.is_empty() => Mark::HeardProbe,
        Body::Append { .. } => Mark::HeardEntries,
        Body::AppendOk { .. } => Mark::HeardAppendOk,
        Body::AppendHeld { .. } => Mark::HeardAppendHeld,
        Body::AppendConflict { .. } => Mark::HeardAppendConflict,
        Body::Heartbeat { .. } => Mark::HeardHeartbeat,
        Body::HeartbeatReply { .. } => Mark::HeardHeartbeatReply,
        Body::Returned { .. } => Mark::HeardReturned,
        Body::ReturnHeard { .. } => Mark::HeardReturnHeard,
        Body::SnapshotChunk { done: false, .. } => Mark::HeardSnapshotChunk,
        Body::SnapshotChunk { done: true, .. } => Mark::HeardSnapshotEnd,
        Body::SnapshotAck { .. } => Mark::HeardSnapshotAck,
        Body::TimeoutNow => Mark::HeardTimeoutNow,
    }
}

/// How a request ended.
pub(crate) fn of_ending(result: &Result<Reply, RequestError>) -> Option<Mark> {
    Some(match result {
        Ok(Reply::Written(_)) => Mark::Written,
        Ok(Reply::ReadReady) => Mark::ReadReleased,
        Ok(Reply::LeadershipTransferred) => Mark::HandedOver,
        Ok(Reply::Status(_) | Reply::Revival(_) | Reply::Cut(_)) => return None,
        Err(error) => match error {
            RequestError::Refused(refusal) => return of_refusal(*refusal),
            RequestError::Overloaded => Mark::Overloaded,
            RequestError::NoSpace => Mark::NoSpace,
            RequestError::Fenced => Mark::WriteFenced,
            RequestError::NotCapable => Mark::NotCapable,
            RequestError::TimedOut | RequestError::Behind => Mark::TimedOut,
            RequestError::OutcomeUnknown => Mark::OutcomeSuperseded,
            RequestError::NotLeader => Mark::NotLeaderToHandOver,
            // The host answers these when it stops, when a request names an unknown member, and for
            // commands larger than any here.
            RequestError::Stopping | RequestError::BadLeaderTransferee | RequestError::TooLarge => {
                return None;
            }
        },
    })
}

fn of_refusal(refusal: Refusal) -> Option<Mark> {
    if let Some(ClusterError::Membership(_)) = ClusterError::of(refusal) {
        return Some(Mark::MembershipRefused);
    }
    Some(match KeyspaceError::from(refusal) {
        KeyspaceError::Compacted { .. } => Mark::RevisionCompacted,
        KeyspaceError::FutureRevision { .. } => Mark::RevisionInFuture,
        KeyspaceError::LeaseNotFound => Mark::LeaseMissing,
        KeyspaceError::LeaseExists => Mark::LeaseThere,
        KeyspaceError::SessionExpired => Mark::SessionGaveWay,
        KeyspaceError::Auth(_) => Mark::AuthRefused,
        // No simulated client causes these errors.
        KeyspaceError::KeyNotFound
        | KeyspaceError::KeyTooLong
        | KeyspaceError::TooMuchAtOnce
        | KeyspaceError::WrongGroup
        | KeyspaceError::Unknown => return None,
    })
}

/// What became durable on a quorum.
fn of_entry(group: GroupId, entry: &Entry) -> Option<Mark> {
    Some(match &entry.payload {
        Payload::Barrier => Mark::CommittedBarrier,
        Payload::Membership(membership) if membership.is_joint() => Mark::CommittedJointMembership,
        Payload::Membership(_) => Mark::CommittedMembership,
        Payload::Command(command) => {
            let envelope = Envelope::decode(command.clone()).ok()?;
            match FrameCommand::decode(&envelope.command).ok()? {
                Some(FrameCommand::OpenSession) => Mark::CommittedSession,
                Some(FrameCommand::RaiseRules { .. }) => Mark::CommittedRules,
                None if group == GroupId::CONSISTENT_CORE => {
                    of_core_command(&::cluster::Command::decode(envelope.command).ok()?)?
                }
                // The workloads mark their own commands.
                None => return None,
            }
        }
    })
}

fn of_core_command(command: &::cluster::Command) -> Option<Mark> {
    Some(match command {
        ::cluster::Command::RegisterMember(_) => Mark::CommittedRegistration,
        ::cluster::Command::RaiseFeatureLevel { .. } => Mark::CommittedLevel,
        ::cluster::Command::Membership(_) => Mark::CommittedMemberTable,
        ::cluster::Command::FoundGroup { .. } => Mark::CommittedFounding,
        ::cluster::Command::RegisterAddresses { .. } => Mark::CommittedAddresses,
        ::cluster::Command::PlaceGroup { .. } => Mark::CommittedPlacement,
        ::cluster::Command::DrainMember { .. } => Mark::CommittedDrain,
        ::cluster::Command::SetReplicationFactor(_) => Mark::CommittedFactor,
        // The workload of topics marks its own. Available databases are simulated where they are
        // merged. The workload of slots marks what their groups do.
        ::cluster::Command::Topics(_)
        | ::cluster::Command::Slots(_)
        | ::cluster::Command::Moves(_)
        | ::cluster::Command::SetBudget { .. }
        | ::cluster::Command::Fence(_)
        | ::cluster::Command::PlaceCopies { .. }
        | ::cluster::Command::DeclareDatabase { .. } => return None,
    })
}

/// What the applier is told.
pub(crate) fn of_applier_event(event: &ApplierEvent) -> Option<Mark> {
    Some(match event {
        ApplierEvent::ReadSnapshot { position: None, .. } => Mark::SnapshotBegun,
        ApplierEvent::ReadSnapshot { position: Some(_), .. } => Mark::SnapshotContinued,
        ApplierEvent::CloseSnapshot { .. } => Mark::SnapshotClosed,
        ApplierEvent::WriteSnapshot { .. } => Mark::SnapshotPartWritten,
        ApplierEvent::Forget { .. } => Mark::ExpectationDropped,
        ApplierEvent::ForgetRead { .. } => Mark::ReadExpired,
        ApplierEvent::FlushSoon => Mark::FlushAskedFor,
        ApplierEvent::Flushed => Mark::EngineFlushed,
        ApplierEvent::Idle => Mark::BackgroundWork,
        ApplierEvent::Open { .. } => Mark::GroupOpened,
        ApplierEvent::GiveUp { .. } => Mark::CopyGivenUp,
        // Each entry has a mark of its own; the others come with every request.
        ApplierEvent::Apply { .. }
        | ApplierEvent::Inspect { .. }
        | ApplierEvent::Decide { .. }
        | ApplierEvent::Expect { .. }
        | ApplierEvent::AwaitApplied { .. } => return None,
    })
}

/// What the applier says.
pub(crate) fn of_applier_effect(effect: &ApplierEffect) -> Option<Mark> {
    match effect {
        ApplierEffect::Log(event) => of_told_log(event),
        ApplierEffect::Reply { result, .. } => of_ending(result),
        // The workloads mark the events of their own machines.
        ApplierEffect::Told { .. }
        | ApplierEffect::Flush
        | ApplierEffect::WantsIdle
        | ApplierEffect::Fatal(_) => None,
    }
}

fn of_told_log(event: &LogEvent) -> Option<Mark> {
    Some(match event {
        LogEvent::Session { open: false, .. } => Mark::SessionGaveWay,
        LogEvent::SnapshotRead { .. } => Mark::SnapshotAsked,
        LogEvent::SnapshotWritten { done: true, .. } => Mark::SnapshotInstalled,
        LogEvent::SnapshotRefused { .. } => Mark::SnapshotRefused,
        LogEvent::SnapshotTooLarge { .. } => Mark::SnapshotTooLarge,
        _ => return None,
    })
}

impl Marks {
    /// These entries are committed.
    pub(crate) fn committed(&mut self, group: GroupId, entries: &[Entry]) {
        let marks = entries.iter().filter_map(|entry| of_entry(group, entry));
        marks.for_each(|mark| self.reach(mark));
    }

    /// A mark, if there is one.
    pub(crate) fn reach_some(&mut self, mark: Option<Mark>) {
        mark.into_iter().for_each(|mark| self.reach(mark));
    }
}

impl World {
    /// A member's role is another than it was. Returns the one before.
    pub(crate) fn mark_role(&mut self, slot: Slot, group: clocks::GroupId, role: Role) -> Role {
        let before = self.process(slot).roles.insert(group, role).unwrap_or(Role::Follower);
        self.marks.reach(match role {
            Role::Follower => Mark::BecameFollower,
            Role::PreCandidate => Mark::BecamePreCandidate,
            Role::Candidate => Mark::BecameCandidate,
            Role::Leader => Mark::BecameLeader,
        });
        match (before, role) {
            (Role::Leader, Role::Follower) => self.marks.reach(Mark::Deposed),
            (Role::PreCandidate | Role::Candidate, Role::Follower) => {
                self.marks.reach(Mark::CandidacyGivenUp);
            }
            _ => {}
        }
        before
    }
}
