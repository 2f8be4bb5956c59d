//! Marks: situations that some run should reach, and how many runs did.
//!
//! A check proves nothing about a branch that no run takes (FoundationDB's *sometimes* assertions).
//! A mark that thousands of seeds never reach says that a workload or a fault is missing. The core
//! holds no marks: they are read off what goes into and comes out of it (`coverage`), every kind of
//! message, request, refusal and role being matched there, so that a new one does not compile
//! without a mark. Tidy sees to it that every mark can be reached.

use std::collections::BTreeMap;
use std::fmt;

macro_rules! marks {
    ($($(#[doc = $meaning:literal])+ $name:ident,)*) => {
        /// What some run should go through.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Mark {
            $($(#[doc = $meaning])+ $name,)*
        }

        impl Mark {
            /// All of them.
            pub const ALL: &[Mark] = &[$(Mark::$name,)*];

            /// What was gone through, in a sentence.
            #[must_use]
            pub fn meaning(self) -> &'static str {
                match self { $(Mark::$name => concat!($($meaning),+).trim_start(),)* }
            }
        }
    };
}

marks! {
    /// A group was founded.
    GroupFounded,
    /// A member began to host a group that was founded.
    GroupOpened,
    /// Something was counted in a founded group.
    Counted,
    /// A batch was appended to a partition.
    RecordsAppended,
    /// A batch came before an earlier one, or too late.
    BatchOutOfOrder,
    /// Members of a consumer group shared out partitions.
    PartitionsShared,
    /// A client that waited was given a task.
    WorkerServed,
    /// A batch job completed.
    JobCompleted,
    /// A multipart upload became a file.
    UploadCompleted,
    /// A backup of files was taken and judged.
    FilesBackedUp,
    /// A client found that a lifecycle rule had deleted its file.
    FileExpired,
    /// A task of a batch job got another attempt.
    TaskRanAgain,
    /// A member of a consumer group committed its offset.
    OffsetCommitted,
    /// A transaction committed.
    TransactionCommitted,
    /// A transaction was aborted by its producer.
    TransactionAborted,
    /// A transaction was ended by its coordinator.
    TransactionAbandoned,
    /// Another instance of a transactional producer had taken over.
    ProducerFenced,
    /// A consumer read a record.
    RecordsPolled,
    /// Committed: a batch for a partition.
    CommittedRecords,
    /// Committed: old records are deleted.
    CommittedTrim,
    /// Committed: a producer's id.
    CommittedProducer,
    /// Committed: a transaction begins at partitions.
    CommittedTransaction,
    /// Committed: a transaction ends at partitions.
    CommittedMarker,
    /// Committed: offsets of a consumer group.
    CommittedOffsets,
    /// Committed: a record of a coordinator.
    CommittedCoordinator,
    /// A transaction over rows committed.
    RowsCommitted,
    /// A transaction over rows was refused, since others had changed what it read.
    RowsChanged,
    /// A transaction was open for so long that its snapshot was gone.
    SnapshotTooOld,
    /// Committed: a transaction over rows, which may be refused when it is applied.
    CommittedRows,
    /// Committed: a part of a large transaction over rows.
    CommittedPart,
    /// Committed: old versions of rows are given up.
    CommittedHorizon,
    /// A read met a group that could still commit at its timestamp.
    GroupBehind,
    /// A read met rows that a prepared transaction will write.
    RowsHeld,
    /// A read met rows that were on their way to another group.
    RowsMoving,
    /// A read needed rows of a group that had not answered.
    GroupSilent,
    /// A client left while its member worked for it.
    ClientDied,
    /// All rows of a span arrived in another group.
    RowsMoved,
    /// Rows that were split off by size have moved.
    RangeSplit,
    /// They have moved back to the group that they were split off from.
    RangeReturned,
    /// A range of slots has moved to another group.
    RangeMoved,
    /// The target of a range of slots dropped the copy of an earlier attempt.
    RangeCopiedAgain,
    /// A repair reopened a range of slots.
    RangeRepaired,
    /// A partition of a topic has moved to another group.
    PartitionMoved,
    /// The balancer has begun to move a partition.
    PartitionSpread,
    /// A mover of rows or of a partition died half-way.
    MoverDied,
    /// What a dead client or mover had left was finished.
    LeftoverFinished,
    /// A writer's SQL transaction was acknowledged.
    SqlWritten,
    /// A subscriber stored what it had got from a replication slot.
    ChangesFollowed,
    /// A migration was acknowledged.
    SqlMigrated,
    /// Tables, indexes and constraints were read and agreed.
    SqlAudited,
    /// A SQL client was told that another transaction came first.
    SqlConflict,
    /// A SQL client was told of a deadlock.
    SqlDeadlock,
    /// A statement ended at its `lock_timeout` or `statement_timeout`.
    SqlTimedOut,
    /// A constraint refused a row.
    SqlConstraintViolated,
    /// A process stood still during a migration, for longer than its locks last.
    MigrationStalled,
    /// `alter database … move` was acknowledged.
    DatabaseMoved,
    /// A copy of a template had the rows of its template.
    TemplateCopied,
    /// A session went on at another member.
    SessionMoved,
    /// The member of a moved session was lost.
    SessionLost,
    /// `alter database … split` was acknowledged.
    DatabaseSplit,
    /// `as of system time` has returned rows that had changed since.
    PastRead,
    /// COMMIT PREPARED or ROLLBACK PREPARED was acknowledged.
    PreparedFinished,
    /// A request went to the leader of its rows.
    RequestRedirected,
    /// `create changefeed` was acknowledged.
    ChangefeedCreated,
    /// The topic of a changefeed was replayed, and equalled its table.
    ChangefeedReplayed,
    /// Records that transactions on tables have sent were found in their topic.
    EffectSent,
    /// Committed: effects wait for a partition that does not answer, and others go on.
    CommittedBacklog,
    /// Committed: rows are reserved for a transaction that was refused again and again.
    CommittedReservation,
    /// Committed: rows of a new table or index are ingested.
    CommittedIngestion,
    /// Committed: a part of a transaction over several groups is prepared.
    CommittedPreparation,
    /// Committed: the decision of such a transaction.
    CommittedDecision,
    /// Committed: a participant is told the decision.
    CommittedResolution,
    /// Committed: all participants know some decisions.
    CommittedForgetting,
    /// Committed: later transactions of a group get later timestamps.
    CommittedAdvance,
    /// Committed: a step of a move of rows.
    CommittedMove,
    /// Committed: what a leader decided on a request for data structures.
    CommittedDecisionOnRequest,
    /// A decision had no effect, since one before it was lost.
    DecisionLost,
    /// A client of Redis was told that a watched key had changed.
    WatchedKeyChanged,
    /// Committed: a step of a move of a partition.
    CommittedPartitionMove,
    /// The founding of a group was committed.
    CommittedFounding,
    /// Committed: which members vote in a group.
    CommittedPlacement,
    /// Committed: a member is drained, or not any more.
    CommittedDrain,
    /// A request for another replication factor was committed.
    CommittedFactor,
    /// The addresses of a member were committed.
    CommittedAddresses,
    /// A count was committed.
    CommittedCount,
    /// The rules of a newer feature level were committed.
    CommittedRules,
    /// The feature level rose while clients were asking.
    LevelRaisedUnderLoad,
    /// A command was refused because a member does not know it yet.
    NotCapable,
    /// An old build was refused at its start.
    OldBuildRefused,
    /// An old build stopped while it ran, because the level had risen.
    OldBuildStopped,
    /// A member would not connect to one that speaks less than the cluster.
    OldBuildNotConnected,
    /// Keys were deleted with their lease.
    KeysWentWithLease,
    /// A renewal came when the lease had ended.
    RenewedTooLate,
    /// A contender came to hold a lock.
    LockTaken,
    /// A write of somebody who held a lock no more was kept out by its fence.
    FenceKeptOut,
    /// A member was removed and another votes in its place.
    MemberReplaced,
    /// A removed member stopped by itself.
    RemovedMemberStopped,
    /// A learner was promoted.
    LearnerPromoted,
    /// A leader objected to a change of membership.
    LeaderObjected,
    /// A member was added.
    MemberAdded,
    /// A member was removed.
    MemberRemoved,
    /// Leadership was moved on request.
    LeaderMoved,
    /// A member lost its disk for good.
    DiskLost,
    /// A node with an empty disk joined without the operator.
    JoinedByItself,
    /// Several nodes with empty disks looked for their place at once.
    SeveralDisksEmpty,
    /// Authentication was turned on.
    AuthEnabled,
    /// A write was refused for lack of permission.
    PermissionDenied,
    /// A disk read wrong what had been synced.
    SyncedSectorRotten,
    /// A member refused to start on a log of which a vote may be lost.
    RottenStartRefused,
    /// A member stopped when it read its own log back and found it wrong.
    RottenReadStopped,
    /// A member started on a log that was found to be corrupt, and marked itself.
    StartedDamaged,
    /// A member that had lost part of its log had learnt it again.
    DamageHealed,

    /// Heard: a pre-vote.
    HeardPreVote,
    /// Heard: a pre-vote is granted.
    HeardPreVoteGranted,
    /// Heard: a pre-vote is refused.
    HeardPreVoteRefused,
    /// Heard: a request to vote.
    HeardVote,
    /// Heard: a request to vote in an election that the old leader asked for.
    HeardTransferVote,
    /// Heard: a vote is given.
    HeardVoteGiven,
    /// Heard: a vote is refused.
    HeardVoteRefused,
    /// Heard: entries.
    HeardEntries,
    /// Heard: a probe, an append without entries.
    HeardProbe,
    /// Heard: entries are durable at a follower.
    HeardAppendOk,
    /// Heard: a member that lost part of its log holds entries.
    HeardAppendHeld,
    /// Heard: a log does not fit.
    HeardAppendConflict,
    /// Heard: a heartbeat.
    HeardHeartbeat,
    /// Heard: the answer to one.
    HeardHeartbeatReply,
    /// Heard: a damaged member is back.
    HeardReturned,
    /// Heard: the leader knows of it.
    HeardReturnHeard,
    /// Heard: part of a snapshot.
    HeardSnapshotChunk,
    /// Heard: the last part of a snapshot.
    HeardSnapshotEnd,
    /// Heard: the next part is wanted.
    HeardSnapshotAck,
    /// Heard: take over.
    HeardTimeoutNow,
    /// Heard: requests to propose.
    HeardPropose,
    /// Heard: they were not proposed.
    HeardProposeRefused,
    /// Heard: a question up to where to read.
    HeardReadIndex,
    /// Heard: the answer.
    HeardReadIndexReply,
    /// Heard: whoever was asked does not lead.
    HeardNoReadIndex,
    /// Heard: hashes of the state.
    HeardStateHashes,
    /// Heard: a member has room on its disk.
    HeardRoomy,
    /// Heard: a member is short of disk space.
    HeardShortOfSpace,
    /// Heard: learners that have the log.
    HeardLearnersInSync,
    /// Heard: who the members of a group are.
    HeardGroupMembers,
    /// Heard: outcomes of requests about a group without a copy here.
    HeardAnswers,
    /// Heard: you are no member any more.
    HeardRemoved,
    /// Heard: which start of the receiver was the last.
    HeardLatestStart,
    /// Heard: the progress of a replica for pacing, or a subscription to it.
    HeardProgress,

    /// A member became a follower.
    BecameFollower,
    /// A member asked whether an election would succeed.
    BecamePreCandidate,
    /// A member asked for votes.
    BecameCandidate,
    /// A member came to lead.
    BecameLeader,
    /// A member that led no longer does.
    Deposed,
    /// A pre-candidate gave its candidacy up.
    CandidacyGivenUp,

    /// A transaction's comparison held.
    ComparisonHeld,
    /// A transaction's comparison did not hold.
    ComparisonFailed,
    /// Applied here: a write.
    Written,
    /// A read was released.
    ReadReleased,
    /// A group's leadership was handed over as asked.
    HandedOver,
    /// Refused: the waiting list is full.
    Overloaded,
    /// Refused: a member is short of disk space.
    NoSpace,
    /// Ended: its time was over.
    TimedOut,
    /// Ended: a snapshot overtook the outcome.
    OutcomeSuperseded,
    /// Refused: only a leader hands over.
    NotLeaderToHandOver,
    /// Refused: the revision is compacted.
    RevisionCompacted,
    /// Refused: the revision does not exist yet.
    RevisionInFuture,
    /// Refused: no such lease.
    LeaseMissing,
    /// Refused: the lease is there already.
    LeaseThere,
    /// A session gave way to others.
    SessionGaveWay,
    /// Refused: the member table does not allow it.
    MembershipRefused,
    /// Refused: users and roles do not allow it.
    AuthRefused,

    /// Committed: a barrier of a new leader.
    CommittedBarrier,
    /// Committed: a membership of two majorities.
    CommittedJointMembership,
    /// Committed: a membership of one majority.
    CommittedMembership,
    /// Committed: a session is opened.
    CommittedSession,
    /// Committed: a put.
    CommittedPut,
    /// Committed: a deletion.
    CommittedDelete,
    /// Committed: a transaction.
    CommittedTxn,
    /// Committed: a compaction.
    CommittedCompaction,
    /// Committed: a tick of the lease clock.
    CommittedLeaseTick,
    /// Committed: a lease is granted.
    CommittedLeaseGrant,
    /// Committed: a lease is revoked.
    CommittedLeaseRevoke,
    /// Committed: leases are renewed.
    CommittedLeaseRenew,
    /// Committed: a change of users and roles.
    CommittedAuth,
    /// Committed: who a member is.
    CommittedRegistration,
    /// Committed: the feature level rises.
    CommittedLevel,
    /// Committed: a change of the member table.
    CommittedMemberTable,
    /// Committed once more: a request that was sent twice.
    CommittedTwice,

    /// A cluster was restored from a backup.
    ClusterRestored,
    /// A member gave up its copy of a group.
    CopyGivenUp,
    /// Readers began to use a non-voting copy.
    CopyUsed,
    /// Readers left a non-voting copy that lagged.
    CopyLagged,
    /// A client read a group at a member without a copy.
    ReadElsewhere,
    /// No member could show the state of a group.
    CopyOutOfReach,

    /// Entries for the applier were read back from the log.
    SnapshotAsked,
    /// A snapshot was begun for a peer.
    SnapshotBegun,
    /// A snapshot went on for a peer.
    SnapshotContinued,
    /// A snapshot that was open for a peer was closed.
    SnapshotClosed,
    /// Part of a snapshot was written.
    SnapshotPartWritten,
    /// A snapshot became the state.
    SnapshotInstalled,
    /// Part of a snapshot was refused.
    SnapshotRefused,
    /// A disk had no room for a snapshot beside the state.
    SnapshotTooLarge,
    /// A request was given up before it was applied.
    ExpectationDropped,
    /// A read's caller had stopped waiting.
    ReadExpired,
    /// The engine was flushed.
    EngineFlushed,
    /// The log asked for a flush, to be cut.
    FlushAskedFor,
    /// Work was done in the background.
    BackgroundWork,
    /// Watchers had to resume from history.
    WatchReset,
    /// A watch was told that its history is compacted.
    WatchCompacted,
    /// A watch was told of progress alone.
    WatchProgress,
    /// A member forgot what it had done without a flush.
    UnflushedLost,

    /// A write was torn by a power failure.
    WriteInterrupted,
    /// A disk had no room for a file.
    DiskWasFull,
    /// An operation of a disk failed.
    DiskFailed,
    /// A file was made of the blocks of another.
    FileRecycled,
    /// A file was removed.
    FileRemoved,
    /// Something was read back from the log while it ran.
    LogReadBack,
    /// The power failed during a recovery.
    PowerFailedInRecovery,
    /// A process crashed at the step chosen for it.
    Ambushed,
    /// A machine was cut off at the step chosen for it.
    AmbushedAndCutOff,
    /// A leader was overthrown while promises made to it ran out.
    Overthrown,
    /// A write in an available database was acknowledged.
    WrittenAlone,
    /// A call through a quorum view was answered.
    ViewAnswered,
    /// A member sent its available databases for a comparison of whole states.
    StatesCompared,
    /// A member that was to be removed handed over its writes.
    WritesHandedOver,
    /// A process crashed while it synced the journal of available databases.
    CrashedInJournalSync,
    /// A member started on an older copy of its available databases.
    OlderDiskOpened,
    /// An editor was told that all edits of its document are saved.
    DocumentSaved,
    /// A room compacted its document.
    DocumentCompacted,
    /// An editor brought edits that it had made without a connection.
    OfflineEditsMerged,
    /// A client took a consistent cut.
    CutTaken,
    /// The archive published a cut.
    CutArchived,
    /// A cut was restored beside the cluster, and checked.
    CutRestored,
    /// The cluster was replaced by one that is restored to a cut.
    RestoredToCut,
    /// A node of a standby lost power, and continued with what it had stored.
    StandbyRestarted,
    /// A standby sealed the archive without the cluster's help.
    ArchiveSealed,
    /// The cluster stopped its writes, and sealed its archive for a standby.
    ArchiveHandedOver,
    /// A write was rejected, since a standby takes the place of the cluster.
    WriteFenced,
    /// The cluster was replaced by its standby.
    StandbyPromoted,
    /// A group got a newer base in the archive.
    BaseReplaced,
    /// The archive lost a part of a log.
    ArchiveGap,
    /// Retention deleted an object.
    ArchiveExpired,
    /// An operation met an outage of the object store.
    StoreAway,
    /// An operation on the object store took effect, but failed for its caller.
    StoreAnswerLost,
}

impl Mark {
    /// The kinds of messages that a fault can select.
    pub(crate) const HEARD: &[Mark] = &[
        Mark::HeardPreVote,
        Mark::HeardPreVoteGranted,
        Mark::HeardPreVoteRefused,
        Mark::HeardVote,
        Mark::HeardTransferVote,
        Mark::HeardVoteGiven,
        Mark::HeardVoteRefused,
        Mark::HeardEntries,
        Mark::HeardProbe,
        Mark::HeardAppendOk,
        Mark::HeardAppendHeld,
        Mark::HeardAppendConflict,
        Mark::HeardHeartbeat,
        Mark::HeardHeartbeatReply,
        Mark::HeardReturned,
        Mark::HeardReturnHeard,
        Mark::HeardSnapshotChunk,
        Mark::HeardSnapshotEnd,
        Mark::HeardSnapshotAck,
        Mark::HeardTimeoutNow,
        Mark::HeardPropose,
        Mark::HeardProposeRefused,
        Mark::HeardReadIndex,
        Mark::HeardReadIndexReply,
        Mark::HeardNoReadIndex,
        Mark::HeardStateHashes,
        Mark::HeardRoomy,
        Mark::HeardShortOfSpace,
        Mark::HeardLearnersInSync,
        Mark::HeardGroupMembers,
        Mark::HeardAnswers,
        Mark::HeardRemoved,
        Mark::HeardLatestStart,
    ];
}

/// Marks that no run is known to reach, each with the reason. At most five.
pub const UNREACHED: &[(Mark, &str)] = &[(
    Mark::SnapshotRefused,
    "the world's network alters no part, and consensus asks for them in their order",
)];

const _: () = assert!(UNREACHED.len() <= 5, "too much is out of reach");

/// How often each mark was reached.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Marks {
    reached: BTreeMap<Mark, u64>,
}

impl Marks {
    /// The branch was taken once more.
    pub(crate) fn reach(&mut self, mark: Mark) {
        *self.reached.entry(mark).or_default() += 1;
    }

    /// How often it was.
    #[must_use]
    pub fn count(&self, mark: Mark) -> u64 {
        self.reached.get(&mark).copied().unwrap_or(0)
    }

    /// Adds those of another run.
    pub(crate) fn add(&mut self, other: &Marks) {
        for (mark, count) in &other.reached {
            *self.reached.entry(*mark).or_default() += count;
        }
    }

    /// These and those.
    pub(crate) fn and(mut self, other: &Marks) -> Marks {
        self.add(other);
        self
    }

    /// Those that no run reached, though some run should have.
    pub fn never(&self) -> impl Iterator<Item = Mark> {
        let expected = Mark::ALL.iter().filter(|mark| UNREACHED.iter().all(|(un, _)| un != *mark));
        expected.copied().filter(|mark| self.count(*mark) == 0)
    }

    /// Every mark, how often it was reached, and what it means: the coverage of the runs.
    #[must_use]
    pub fn table(&self) -> String {
        let row = |mark: &Mark| {
            let reason = UNREACHED.iter().find(|(other, _)| other == mark);
            let reason = reason.map_or(String::new(), |(_, why)| format!(" (not reached: {why})"));
            let (count, name) = (self.count(*mark), format!("{mark:?}"));
            format!("{count:>12}  {name:<26}  {}{reason}\n", mark.meaning())
        };
        Mark::ALL.iter().map(row).collect()
    }
}

impl fmt::Display for Marks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reached = Mark::ALL.iter().filter(|mark| self.count(**mark) > 0).count();
        write!(f, " {reached} of {}", Mark::ALL.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_has_a_row_for_every_mark_and_tells_what_it_means() {
        let mut marks = Marks::default();
        marks.reach(Mark::BecameLeader);
        let table = marks.table();
        assert_eq!(table.lines().count(), Mark::ALL.len());
        assert!(table.contains("1  BecameLeader                A member came to lead."), "{table}");
        assert!(!marks.never().any(|mark| mark == Mark::BecameLeader));
        assert!(marks.never().any(|mark| mark == Mark::Deposed));
    }
}
