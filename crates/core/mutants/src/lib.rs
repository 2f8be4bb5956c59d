//! Planted bugs: known mistakes that can be switched on, to test whether the simulator and the
//! checkers find them (mutation testing; design rule 10). Each stands next to the code that avoids
//! it.
//!
//! Without the feature `planted`, [`planted`] is always `false`, and the compiler removes the bugs.
//! With it, [`plant`] switches on one bug in the calling thread, which runs a whole simulation.
//!
//! `cargo run` shares its features with the tests, and features cannot depend on the profile. So
//! the feature `server` removes the bugs again, unless this crate has debug assertions. `release`
//! and `dist` have none.
//!
//! The crates of the core use the `assert!` of this crate (`#[macro_use] extern crate mutants`). A
//! simulation can switch it off. Otherwise an assertion could stop a planted bug before the
//! checkers see its effect.
//!
//! `Threshold` is the other thing that a simulation changes in production code. It needs the
//! standard library, and so the feature `thresholds`: `consensus` builds without both.
#![cfg_attr(not(any(feature = "planted", feature = "thresholds")), no_std)]
#![forbid(unsafe_code)]

#[cfg(feature = "thresholds")]
mod threshold;
#[cfg(all(feature = "planted", any(debug_assertions, not(feature = "server"))))]
mod with_bugs;
#[cfg(not(all(feature = "planted", any(debug_assertions, not(feature = "server")))))]
mod without_bugs;

#[cfg(feature = "thresholds")]
pub use threshold::{Crossings, ShrunkThresholds, ThreadThresholds, Threshold, Thresholds};
#[cfg(all(feature = "planted", any(debug_assertions, not(feature = "server"))))]
pub use with_bugs::{COMPILED_IN, Planting, asserts, plant, plant_in_process, planted, planting};
#[cfg(not(all(feature = "planted", any(debug_assertions, not(feature = "server")))))]
pub use without_bugs::{COMPILED_IN, Planting, plant, plant_in_process, planted, planting};

/// A mistake that the core avoids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Bug {
    /// A member sends its vote before the vote is durable.
    VoteBeforeSync,
    /// A write still counts for its entries after these were truncated (ABA).
    StaleWriteCounts,
    /// The leader measures its lease from the reply to a heartbeat, not from the send.
    LeaseFromReply,
    /// The leader keeps its lease when it transfers its leadership.
    LeaseKeptInTransfer,
    /// A restarted member votes although it may have given a lease promise.
    PromiseForgotten,
    /// The leader relies on its lease for longer than followers promised.
    LeaseTooLong,
    /// A member that gives a vote does not restart its own election timer.
    VoteKeepsTimer,
    /// An entry of an older term counts as committed once a quorum holds it.
    OlderTermCounts,
    /// A new leader serves reads before it has committed an entry of its own term.
    ReadBeforeOwnTerm,
    /// A request whose deadline has passed gets no reply.
    ExpiryUnanswered,
    /// The writes of all flows wait in the order of their arrival.
    OneQueue,
    /// A small write passes the queued writes of its own flow.
    FlowOvertaken,
    /// A write must fit into the window as a whole.
    LargeWriteNeverFits,
    /// Bulk writes wait until a voter has synced, not until it has applied.
    PacedBySync,
    /// Bulk writes wait for a voter however slow it is, and while it is down.
    SickMemberPaced,
    /// Writes that a deposed leader had never give back their room in the window.
    PermitsOutliveTerm,
    /// A write that times out at the leader is answered as if it had no effect.
    RejectedAfterSending,
    /// A deposed leader answers requests with what its decider has made of them.
    DeposedDeciderAnswers,
    /// A member continues with the lease clock of an earlier leadership.
    DeposedTick,
    /// A lease ends exactly at its time, without the extra second for the reply to a renewal.
    SlackRemoved,
    /// The applied position is written in a batch before the data.
    AppliedApart,
    /// Snapshots do not contain the leases.
    LeasesNotInSnapshot,
    /// Sessions forget their applied requests at each change of leader.
    DuplicatesForgotten,
    /// A member that lost part of its log to corruption continues as a full voter.
    DamageUnmarked,
    /// The comparisons of a nested transaction always succeed.
    NestedUncompared,
    /// A group gives up voters before those in their place have its log.
    VotesGivenUp,
    /// A group that has a placement keeps it when the replication factor rises.
    PlacementNotGrown,
    /// A new group begins with the founding members of the cluster, not with the current ones.
    FoundersVote,
    /// A partition forgets its producers at a restart.
    ProducersForgotten,
    /// A partition appends batches without comparing their sequence numbers.
    SequenceUnchecked,
    /// A partition deletes more than it was told to.
    TrimTooFar,
    /// A replaced instance of a producer still adds to and ends the transaction of its successor.
    OldInstanceCounts,
    /// Partitions are told the outcome of a transaction before it is recorded.
    OutcomeNotKept,
    /// A coordinator does not know the transactions of earlier instances of a producer.
    RecordsNotLoaded,
    /// The check of a transaction over rows passes over spans that were read.
    SpansUnchecked,
    /// The same check misses the first commit after the snapshot that was read.
    NextCommitUnchecked,
    /// A transaction over rows commits directly after its own snapshot, not after all others.
    CommitIntoSnapshots,
    /// Replaced versions of rows are removed while transactions may still read them.
    HorizonIgnored,
    /// A transaction over rows relies on its last snapshot alone, also for what it read before.
    ReadsRenewed,
    /// A prepared statement begins with a view from before its request arrived.
    ViewBeforeRequest,
    /// The counter of a sequence gives a number before the mark that covers it is committed.
    NumberBeforeMark,
    /// The counter of a sequence goes on although another transaction has written its row.
    CounterSurvivesSetval,
    /// A deposed leader gives numbers of a sequence without a read barrier.
    DeposedCounterCounts,
    /// The counter of a sequence gives a number while its exact value is being written back.
    NumberDuringWriteBack,
    /// A group that learns of a commit keeps its clock, and may commit before it.
    ResolvedWithoutClock,
    /// An abort that a member was told is not recorded, so that the transaction can still commit.
    AbortForgotten,
    /// Readers pass over rows that a prepared transaction may have written already.
    HeldRowsRead,
    /// A group goes on with transactions on rows that have moved away.
    MovedRowsTaken,
    /// A group goes on taking records of a partition that has moved away.
    PartitionLeftOpen,
    /// A partition moves without what it knows about producers.
    ProducersLeftBehind,
    /// Rows move without what has changed while they were copied.
    LastChangesLeft,
    /// Ranges of rows merge whatever their size, and are split again.
    MergesUndoSplits,
    /// Readers do not wait until a group can no longer commit at their timestamp.
    GroupsReadBehind,
    /// A view of several groups reads at the last commit of the first one, not of all.
    FirstClockRead,
    /// A commit of rows whose outcome is unknown is sent again under a new number.
    CommitRepeated,
    /// A decision on several groups is forgotten although some of them do not know it.
    DecisionForgotten,
    /// The keyspace takes a delivery of effects again that comes again.
    DeliveryRepeated,
    /// A part of the commit feed takes a small row behind a larger one that it has dropped.
    FeedSkipsRows,
    /// A member that gave up its copy of a group votes there although its log is gone.
    LeaverVotes,
    /// A member without a copy reads the state that another one has by chance, however old.
    CopyReadOld,
    /// A leader decides requests without what it has decided and not applied.
    PendingUnread,
    /// A program runs although a watched key has changed.
    WatchIgnored,
    /// An element that was taken for a blocked client is not put back when the client leaves.
    HandoverDropped,
    /// What waits for the end of a workflow task is lost if the task runs out of time.
    BufferedLost,
    /// The date of workflows follows the clock of one member.
    OneClockFollowed,
    /// A member that is short of disk space refuses what gives space back.
    DeletionsRefused,
    /// A member that was short of disk space counts as such for ever.
    ShortageKept,
    /// While disk space is short, nothing is flushed, so that the log keeps its files.
    FullUnflushed,
    /// The log drops entries that a member still needs, although the disk has room.
    LackingDropped,
    /// A member copies a group that does not fit on its disk beside the old copy.
    CopyTooLarge,
    /// A removal leaves a group on a single member, although others could have a copy.
    LastCopyLeft,
    /// An empty node founds a cluster without the founders that do not reply.
    FoundsBesideAbsent,
    /// An empty node adopts a founding after it has told another first founder that it is empty.
    StaleFoundingAdopted,
    /// An empty node replaces a member that is still connected.
    RunningMemberReplaced,
    /// A restored cluster gives new producers ids that the old one had given to others.
    RestoredIdsRepeated,
    /// Leaders of a restored cluster have terms that clients know from the old one.
    RestoredTermsRepeated,
    /// A removal is forgotten before the change that it removes has arrived.
    ForgetAhead,
    /// A counter goes on with its old sum after a full reset.
    ContinueSum,
    /// A member forgets a reset sum whose origin may still go on.
    EarlyEnd,
    /// Changes are not sent in the order in which they were merged.
    AnyOrder,
    /// A comparison adopts what the other member has at its end, not at its beginning.
    LateVector,
    /// A deletion through a quorum view leaves no mark.
    BareDelete,
    /// After a key was compared, the log may bring back what the comparison removed.
    ForgetLeaf,
    /// A comparison leaves out the removals that the other member remembers.
    KeepMemory,
    /// Deadlines are dates of the member that set them.
    ForeignClock,
    /// EXPIRE does not write the values again.
    BareTouch,
    /// Writes do not name the deadline of their key again.
    LostDeadline,
    /// A member keeps its origin when it starts again.
    ReuseOrigin,
    /// Writes count as copied when they are merged, not when they are synced.
    CountUnsynced,
    /// Changes are visible to other members before they are synced.
    SendUnsynced,
    /// The quorum of a quorum view is one member.
    OneCopy,
    /// Members change before a quorum has caught up.
    Unsettled,
    /// Changes of a member that has left are merged when they arrive late.
    LateLeaver,
    /// A schema change commits without a check of the rows that were written meanwhile.
    MigrationUnchecked,
    /// A member whose delegation is recalled does not hand over the row locks of its sessions.
    RowLocksNotHandedOver,
    /// At READ COMMITTED, a commit that is refused over rows that it only passed is not sent again.
    CommitNotRechecked,
    /// A commit leaves no marks for the rows that it has locked FOR SHARE or FOR KEY SHARE.
    SharedLocksUnmarked,
    /// A function keeps its snapshot after it has locked an unchanged row without a wait.
    EarlierHolderMissed,
    /// The first group decides a transaction that writes the outbox and a database's home.
    FirstGroupDecides,
    /// A snapshot of one home ignores a schema change that is prepared there.
    PreparedDefinitionIgnored,
    /// Rows leave a database that stays marked as whole.
    WholeDatabaseSplit,
    /// The counter of a sequence goes on after its row has moved to another group.
    OldHomeCounts,
    /// A commit in one group of a spread database takes no stamp.
    CommitUnstamped,
    /// A commit uses the last stamp that its member has got, from before COMMIT arrived.
    StampBeforeCommit,
    /// A group lets a stamped commit pass the next stamp.
    CommitPassesStamp,
    /// A new leader of the first group repeats stamps.
    CounterRepeatsStamps,
    /// A wide snapshot reads a group that has not reached its timestamp.
    WideSnapshotNotAdvanced,
    /// A narrow snapshot reads past a prepared part.
    NarrowIgnoresPrepared,
    /// A narrow snapshot waits for a prepared part, and reads on at its old timestamp.
    NarrowKeepsTimestamp,
    /// A narrow snapshot goes on in a second group.
    NarrowReadsTwoGroups,
    /// A gateway reports a lost COMMIT as a failure, so that it is sent again.
    CommitResent,
    /// The checkpoint of a session lacks the role that it has set.
    CheckpointLacksRole,
    /// A session moves to another node although it has temporary tables or advisory locks.
    PinnedSessionMoves,
    /// After the loss of its node, the rest of a transaction block runs in autocommit mode.
    FailedBlockAutocommits,
    /// A session is woken without what has changed while it was dormant.
    DormantSessionMissesChanges,
    /// A function that has waited for a lock runs again from its beginning.
    FunctionRestarts,
    /// A statement over many rows locks none of them.
    RowSetsNotLocked,
    /// A duplicate key does not wait for the open deletion of the conflicting row.
    OpenChangeIgnored,
    /// A writer of a row that a changefeed has not copied does not rely on the feed's mark.
    FeedMarkUnchecked,
    /// A changefeed's copier does not rely on the rows that it sends.
    FeedCopyUnchecked,
    /// Rows send their changes before a changefeed has copied them.
    UncopiedRowsSend,
    /// A changefeed's mark commits before the records of the rows that it passes.
    FeedMarkCommitsApart,
    /// A later completion of a task replaces the attempt that won.
    LaterCompletionWins,
    /// The attempts of a task write to the same file.
    AttemptsShareFile,
    /// An attempt reports its completion before its file is stored.
    CompletedBeforeStored,
    /// A job publishes `_SUCCESS` before its parts.
    SuccessBeforeParts,
    /// A stage starts before all stages that it needs have ended.
    StageStartsEarly,
    /// A driver keeps its cached state after its workflow task was refused.
    DriverKeepsRefusedState,
    /// The store of a job is cleared before its commit is recorded.
    StoreClearedBeforeCommit,
    /// A reader is used again although it lacks what was applied before the read barrier returned.
    StaleReaderReused,
    /// A group decides a write in a range of slots that it has fenced.
    WritePassesFence,
    /// A group answers a read from a range of slots that it has fenced.
    ReadIgnoresFence,
    /// A range of slots is handed over without what changed just before its fence.
    LastPassSkipped,
    /// A range of slots that has moved goes by the clock of its new group.
    RangeClockDropped,
    /// The stamps of a range of slots restart in its new group.
    StampsRestart,
    /// A range arrives in its new group without its count of bytes.
    MovedBytesForgotten,
    /// The bytes of a key still count after RENAME has overwritten it.
    OverwrittenKeyCounts,
    /// A volatile policy evicts a key that has no deadline.
    LastingKeyEvicted,
    /// A write without an answer from a range's old group is sent to the new one.
    UnsettledWriteFollows,
    /// The target of a range takes a part of an earlier attempt to move it.
    OldAttemptTaken,
    /// A group deletes its copy of a range before the target owns it.
    SourceDeletesEarly,
    /// The condition of a file's write is tested only when it begins.
    ConditionAtOpen,
    /// A file gets its name before its last block is acknowledged.
    CommitBeforeLastBlock,
    /// A file is committed with a chunk that has expired.
    ExpiredChunkCommitted,
    /// A copy of a file does not count as a reference to its content.
    CopyUnreferenced,
    /// The abort of a completed upload drops its chunks.
    LateAbortDrops,
    /// The sweep compares chunks with names that are not up to date.
    SweepWithoutBarrier,
    /// Ids of chunks lack the term, so that a restored cluster repeats them.
    ChunkIdsWithoutTerm,
    /// A backup opens the chunks before the names.
    BackupChunksFirst,
    /// A file that a scan has found expired is deleted although it has changed since.
    ExpiryUntested,
    /// An edit of a document is called saved before it is synced.
    SavedBeforeSync,
    /// Compaction of a document removes updates that it has not read.
    UnreadFieldsRemoved,
    /// Compaction of a document removes its own result.
    OwnResultRemoved,
    /// Compaction of a document drops updates that wait for missing ones.
    WaitingUpdatesDropped,
    /// A room does not pass on what a merged update of a document brings.
    MergedNotPassedOn,
    /// IN joins a list of arrays into one array with more dimensions.
    InListOfArraysJoined,
    /// The classes of regular expressions, such as `[:alpha:]`, hold only ASCII.
    ClassesOnlyAscii,
    /// A scan that reads backward takes its ranges in ascending order.
    RangesNotReversed,
    /// The filter of a scan has only the first entries of its index.
    IndexFilterCutShort,
    /// A merge of ranges goes on although the next entry of one range is not fetched yet.
    MergeIgnoresRange,
    /// A search for ranges misses those that begin before the wanted one.
    CellsNotWidened,
    /// A scan that stops at its limit does not rely on its last row.
    LastRowUnchecked,
    /// The walker of stored jsonb ends a string at an escaped quote.
    EscapedQuoteEndsString,
    /// An update deletes the pieces of a large value that its row keeps.
    KeptPiecesDeleted,
    /// A bound on local times is not widened where clocks change.
    BoundNotWidened,
    /// A text search takes all rows with the words of a phrase for matches.
    PhraseNotRechecked,
    /// A scan that reads backward ignores committed stages.
    LayerSkippedBackward,
    /// The commit of a stage does not count its entries.
    StageUncounted,
    /// A commit writes keys that an undecided stage holds.
    WritersPassStage,
    /// A stage does not hold the keys that it has only read.
    RelianceUnheld,
    /// A stage commits although a transaction that was prepared since has read its keys.
    LaterReadsUnchecked,
    /// Folding overwrites a later write.
    FoldOverwrites,
    /// A repair takes a revived group as complete up to its clock, in spite of prepared parts.
    RevivedPartsIgnored,
    /// A repair overlooks rows that have left a revived group in the lost end of its log.
    LostMoveIgnored,
    /// A Redis pipeline's first write is answered before its entry is committed.
    PipelineAnsweredEarly,
    /// A decision wakes only the clients that wait for its first key.
    WakeUpMissed,
    /// The collection removes a storage whose drop was rolled back.
    RevokedDropCollected,
    /// The conflict check ignores committed stages.
    LayerUnchecked,
    /// A late entry opens a discarded stage again.
    StageReopened,
    /// A discarded stage leaves the rows that it has ingested.
    IngestedRowsKept,
    /// A member that restarts or installs a snapshot forgets which storages are being ingested.
    ClaimsForgotten,
    /// Readers find ingested rows before their commit.
    UnpublishedRowsRead,
    /// A move misses the rows of a storage that was published behind its copy.
    PublicationMissed,
    /// A scan of an old snapshot skips the deletions that were set aside.
    AsideSkipped,
    /// An operator that spills loses the last block of its last partition.
    PartitionCutShort,
    /// A transaction commits although the row of its id was deleted.
    EndedIdCommits,
    /// A writer passes the rows that a prepared SQL transaction has pledged.
    WriterPassesPledge,
    /// A new slot begins at a later commit than the snapshot for the subscriber's first copy.
    SlotBeginsLate,
    /// A change log is trimmed up to what was sent, and not to what was confirmed.
    UnconfirmedTrimmed,
    /// A merge of spilled writes forgets which were rolled back.
    DeadWritesMerged,
    /// A concurrent index build does not rely on the rows that it reads.
    BuildUnchecked,
    /// The horizon passes a snapshot that is held.
    HoldPassed,
    /// A cut releases a member before all members hold.
    CutReleasedEarly,
    /// A cut counts although a group has committed beyond its hold.
    CutPastHold,
    /// A cut counts although a group was held and released in different terms.
    CutTermUnchecked,
    /// A leader names its mark for a cut without confirming that it still leads.
    CutLeaderUnconfirmed,
    /// A cut lacks a group that was founded just before it.
    CutGroupsUnchecked,
    /// The archive gets entries that are not committed.
    UncommittedArchived,
    /// A manifest of the archive names a piece whose upload has failed.
    ManifestBeforePieces,
    /// The log drops entries that the archive lacks, although the disk has room.
    UnarchivedLogReleased,
    /// A restore converts the state for the new cluster before it replays the log.
    RefoundBeforeReplay,
    /// A promotion does not seal the archive.
    SealOmitted,
    /// Retention deletes a base that a kept cut needs.
    NeededBaseExpired,
    /// The acknowledgement of a non-voting copy counts towards the quorum.
    CopyCountsForQuorum,
    /// A non-voting copy answers a read before it has applied the index of the barrier.
    CopyAnswersEarly,
    /// A leader reads its group's clock for another node before the read barrier.
    ClockBeforeBarrier,
    /// A reader that opens on first use relies on routes from before a move.
    LateOpenUsesOldRoutes,
    /// A row that was fetched in a batch is used after its view has ended.
    FetchedRowOutlivesView,
    /// The read index in a grant of locks is taken before the locks are granted.
    IndexBeforeGrant,
    /// A transaction frees its locks before it is replayed.
    ReplayFreesLocks,
    /// A replay commits although it writes other rows, or others have changed those that it locked.
    ReplayUnchecked,
}

impl Bug {
    /// Those that generated values catch, beside PostgreSQL.
    pub const OF_VALUES: [Bug; 2] = [Bug::InListOfArraysJoined, Bug::ClassesOnlyAscii];

    /// Those that generated queries catch, without a simulation.
    pub const OF_PLANS: [Bug; 6] = [
        Bug::RangesNotReversed,
        Bug::IndexFilterCutShort,
        Bug::MergeIgnoresRange,
        Bug::CellsNotWidened,
        Bug::LastRowUnchecked,
        Bug::BoundNotWidened,
    ];

    /// Those that generated schedules catch in running servers, beside PostgreSQL.
    pub const OF_SCHEDULES: [Bug; 5] = [
        Bug::CommitNotRechecked,
        Bug::RowSetsNotLocked,
        Bug::OpenChangeIgnored,
        Bug::EarlierHolderMissed,
        Bug::FunctionRestarts,
    ];

    /// Those that `quorate chaos` catches in running servers.
    pub const OF_CHAOS: [Bug; 1] = [Bug::PipelineAnsweredEarly];

    /// Those that scripted tests of tables catch. Random seeds rarely meet them.
    pub const OF_SCRIPTS: [Bug; 5] = [
        Bug::AbortForgotten,
        Bug::ClockBeforeBarrier,
        Bug::LateOpenUsesOldRoutes,
        Bug::ReplayFreesLocks,
        Bug::ReplayUnchecked,
    ];

    /// Those that a simulation catches.
    pub const ALL: [Bug; 157] = [
        Bug::VoteBeforeSync,
        Bug::StaleWriteCounts,
        Bug::LeaseFromReply,
        Bug::LeaseKeptInTransfer,
        Bug::PromiseForgotten,
        Bug::LeaseTooLong,
        Bug::VoteKeepsTimer,
        Bug::OlderTermCounts,
        Bug::ReadBeforeOwnTerm,
        Bug::ExpiryUnanswered,
        Bug::DeposedTick,
        Bug::SlackRemoved,
        Bug::AppliedApart,
        Bug::LeasesNotInSnapshot,
        Bug::DuplicatesForgotten,
        Bug::DamageUnmarked,
        Bug::NestedUncompared,
        Bug::VotesGivenUp,
        Bug::PlacementNotGrown,
        Bug::FoundersVote,
        Bug::ProducersForgotten,
        Bug::SequenceUnchecked,
        Bug::TrimTooFar,
        Bug::OldInstanceCounts,
        Bug::OutcomeNotKept,
        Bug::RecordsNotLoaded,
        Bug::SpansUnchecked,
        Bug::NextCommitUnchecked,
        Bug::CommitIntoSnapshots,
        Bug::HorizonIgnored,
        Bug::ReadsRenewed,
        Bug::ResolvedWithoutClock,
        Bug::HeldRowsRead,
        Bug::MovedRowsTaken,
        Bug::PartitionLeftOpen,
        Bug::ProducersLeftBehind,
        Bug::LastChangesLeft,
        Bug::MergesUndoSplits,
        Bug::GroupsReadBehind,
        Bug::FirstClockRead,
        Bug::CommitRepeated,
        Bug::DecisionForgotten,
        Bug::DeliveryRepeated,
        Bug::FeedSkipsRows,
        Bug::LeaverVotes,
        Bug::CopyReadOld,
        Bug::PendingUnread,
        Bug::WatchIgnored,
        Bug::HandoverDropped,
        Bug::BufferedLost,
        Bug::OneClockFollowed,
        Bug::DeletionsRefused,
        Bug::ShortageKept,
        Bug::FullUnflushed,
        Bug::LackingDropped,
        Bug::CopyTooLarge,
        Bug::LastCopyLeft,
        Bug::FoundsBesideAbsent,
        Bug::StaleFoundingAdopted,
        Bug::RunningMemberReplaced,
        Bug::RestoredIdsRepeated,
        Bug::RestoredTermsRepeated,
        Bug::ForgetAhead,
        Bug::ContinueSum,
        Bug::EarlyEnd,
        Bug::AnyOrder,
        Bug::LateVector,
        Bug::BareDelete,
        Bug::ForgetLeaf,
        Bug::KeepMemory,
        Bug::ForeignClock,
        Bug::BareTouch,
        Bug::LostDeadline,
        Bug::ReuseOrigin,
        Bug::CountUnsynced,
        Bug::SendUnsynced,
        Bug::OneCopy,
        Bug::Unsettled,
        Bug::LateLeaver,
        Bug::MigrationUnchecked,
        Bug::RowLocksNotHandedOver,
        Bug::CommitNotRechecked,
        Bug::SharedLocksUnmarked,
        Bug::EarlierHolderMissed,
        Bug::FirstGroupDecides,
        Bug::PreparedDefinitionIgnored,
        Bug::WholeDatabaseSplit,
        Bug::OldHomeCounts,
        Bug::CommitResent,
        Bug::CheckpointLacksRole,
        Bug::PinnedSessionMoves,
        Bug::FailedBlockAutocommits,
        Bug::CommitUnstamped,
        Bug::StampBeforeCommit,
        Bug::CommitPassesStamp,
        Bug::CounterRepeatsStamps,
        Bug::WideSnapshotNotAdvanced,
        Bug::NarrowIgnoresPrepared,
        Bug::NarrowKeepsTimestamp,
        Bug::NarrowReadsTwoGroups,
        Bug::DormantSessionMissesChanges,
        Bug::FeedMarkUnchecked,
        Bug::FeedCopyUnchecked,
        Bug::UncopiedRowsSend,
        Bug::FeedMarkCommitsApart,
        Bug::LaterCompletionWins,
        Bug::AttemptsShareFile,
        Bug::CompletedBeforeStored,
        Bug::SuccessBeforeParts,
        Bug::StageStartsEarly,
        Bug::DriverKeepsRefusedState,
        Bug::StoreClearedBeforeCommit,
        Bug::StaleReaderReused,
        Bug::WritePassesFence,
        Bug::ReadIgnoresFence,
        Bug::LastPassSkipped,
        Bug::RangeClockDropped,
        Bug::StampsRestart,
        Bug::MovedBytesForgotten,
        Bug::OverwrittenKeyCounts,
        Bug::LastingKeyEvicted,
        Bug::UnsettledWriteFollows,
        Bug::OldAttemptTaken,
        Bug::SourceDeletesEarly,
        Bug::ConditionAtOpen,
        Bug::CommitBeforeLastBlock,
        Bug::ExpiredChunkCommitted,
        Bug::CopyUnreferenced,
        Bug::LateAbortDrops,
        Bug::SweepWithoutBarrier,
        Bug::ChunkIdsWithoutTerm,
        Bug::BackupChunksFirst,
        Bug::ExpiryUntested,
        Bug::SavedBeforeSync,
        Bug::UnreadFieldsRemoved,
        Bug::OwnResultRemoved,
        Bug::WaitingUpdatesDropped,
        Bug::MergedNotPassedOn,
        Bug::CutReleasedEarly,
        Bug::CutPastHold,
        Bug::CutLeaderUnconfirmed,
        Bug::CutGroupsUnchecked,
        Bug::UncommittedArchived,
        Bug::ManifestBeforePieces,
        Bug::UnarchivedLogReleased,
        Bug::RefoundBeforeReplay,
        Bug::SealOmitted,
        Bug::NeededBaseExpired,
        Bug::CopyCountsForQuorum,
        Bug::CopyAnswersEarly,
        Bug::FetchedRowOutlivesView,
        Bug::IndexBeforeGrant,
        Bug::ClaimsForgotten,
        Bug::EndedIdCommits,
        Bug::WriterPassesPledge,
        Bug::SlotBeginsLate,
        Bug::UnconfirmedTrimmed,
    ];
}

/// Whether the core's assertions are active.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Assertions {
    /// A failed assertion panics, as in production.
    #[default]
    On,
    /// Assertions are ignored, so that the checkers see the effect of a bug.
    Off,
}
