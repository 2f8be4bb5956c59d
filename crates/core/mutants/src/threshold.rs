//! Thresholds: sizes at which code splits its work or switches to a fallback. A simulation shrinks
//! them, so that small runs take the paths of large ones (FoundationDB's `BUGGIFY` of knobs; Zhou
//! et al. 2021, section 4).
//!
//! Invariant: no promise depends on the value of a threshold. Unlike planted bugs, thresholds are
//! in every build. A process that never shrinks one pays a load and a branch for each use. Not
//! here: production values (beside their code), and the values that seeds draw (`simulator`).

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

macro_rules! thresholds {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// A size that a simulation may shrink.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Threshold {
            $($(#[$doc])* $name,)*
        }

        impl Threshold {
            /// All of them.
            pub const ALL: &[Threshold] = &[$(Threshold::$name,)*];
        }
    };
}

thresholds! {
    /// Records that a step of a state machine's background work visits.
    BackgroundStep,
    /// Bytes of decisions after which a leader logs them before it decides more.
    DecidedBytes,
    /// Outstanding bytes above which a flow is heavy.
    LightFlowBytes,
    /// The base of the window for bulk writes.
    WindowBaseBytes,
    /// Outcomes in one message to a node without a copy of the group.
    AnswersInMessage,
    /// Keys that a range deletion of the keyspace reads at a time.
    DeletedKeys,
    /// Bytes of history after which a pass for lagging watchers ends.
    CatchUpBytes,
    /// Bytes of a part of the commit feed.
    FeedBytes,
    /// Rows in one part of a commit's list of changes.
    ChangesPerPart,
    /// Changed rows in memory. Older reads are checked against the engine.
    RecentChanges,
    /// Bytes of rows that such a check reads before it turns to the lists of changes.
    CheckedBytes,
    /// Deleted rows in a run that scans hop over.
    DeletedRunRows,
    /// Versions that one command clears before rows arrive.
    ClearedVersions,
    /// Bytes of moving rows in one command.
    MovedRowBytes,
    /// Chunks of moving rows between two looks for changes.
    ChunksPerLook,
    /// Changed rows above which a move catches up again.
    FewChanges,
    /// Spans of a transaction's reads. Further ones are joined.
    ReadSpans,
    /// Descriptors that one read of SQL's catalog fetches.
    CatalogChunk,
    /// Rows that one read of a migration fetches.
    MigrationChunk,
    /// Timestamps from one stamp of a spread database to the next.
    StampStep,
    /// Rows of a query that are read before it may keep the snapshot of one group.
    NarrowRows,
    /// Bytes of a moving partition in one command.
    CopiedRecordBytes,
    /// Producers of a moving partition in one command.
    IntroducedProducers,
    /// Bytes of keys in one pass of log compaction.
    CompactedKeyBytes,
    /// Deadlines of structures in memory. Later ones are found in the engine.
    KnownDeadlines,
    /// Deleted keys that a member knows for `WATCH`.
    KnownDeletions,
    /// Records of a deleted structure that go at once. More are left to background work.
    RemovedAtApply,
    /// Expired keys that one decision deletes.
    ExpiredKeys,
    /// Bytes of names that a pass of a slot's move remembers as sent.
    SentNameBytes,
    /// Elements of a Redis key that a command deletes one by one. More get a range tombstone.
    DeletedElements,
    /// Records under range tombstones that one step of a sweep visits.
    SweptRecords,
    /// Elements that a change in the middle of a list shifts. With more, the list gets gaps.
    ShiftedElements,
    /// Elements in a span of a counted B-tree.
    SpanElements,
    /// Entries in a node of that tree.
    NodeParts,
    /// Deadlines of workflows that one decision handles.
    WorkflowDeadlines,
    /// Bytes of an answer between members of available databases.
    GossipBytes,
    /// Bytes of the log that are read for such an answer.
    ScannedLogBytes,
    /// Entries that a step of housekeeping trims from that log.
    TrimmedEntries,
    /// Written fields of a hash that listeners are told by name.
    NamedFields,
    /// Garbage, parts or expired files that one decision removes.
    CollectedContents,
    /// Chunks of files in one step of a sweep.
    SweptChunks,
    /// Parts of a file that a reader looks up at once.
    JoinedParts,
    /// Effects in a round of the outbox. It also bounds the keys that share a revision.
    RoundEffects,
    /// Bytes of effects in such a round. It also bounds the keys that share a revision.
    RoundBytes,
    /// Bytes of the outbox's batches that a group gets at once.
    ShipmentBytes,
    /// Partitions with a backlog above which all new effects wait.
    Backlogs,
    /// Updates of a document in one merge.
    MergedUpdates,
    /// Updates of a document that are saved together, or read together for clients.
    BatchedUpdates,
    /// Bytes of the programs that an available database syncs together.
    SyncedProgramBytes,
    /// Changed keys of an available database that listeners are told by name.
    NamedKeys,
    /// Elements that a program removes from an available database before others have their turn.
    RemovedElements,
    /// Expired keys that a step of housekeeping removes from available databases.
    ExpiredAvailableKeys,
    /// Bytes of batches that one step of a topic's cleaning reads.
    CleanedBytes,
    /// Bytes of a partition's segment.
    SegmentBytes,
    /// Rows that one read of a table scan fetches.
    ScanChunk,
    /// Bytes of a value in its row. A longer one lies apart.
    InlineBytes,
    /// Rows that a SQL session hands out before its host may do something else.
    RowsPerTurn,
    /// Keys in one entry of a stage. A transaction with more is staged.
    StagedKeys,
    /// Bytes of a block of staged keys.
    StagedBlockBytes,
    /// Staged writes that one command folds.
    FoldedKeys,
    /// Bytes of a transaction's writes in memory. More go to a temporary file.
    SpilledWriteBytes,
    /// Bytes of a spool in memory.
    SpooledBytes,
    /// Bytes of a block of a temporary file.
    SpillBlockBytes,
    /// Sorted runs that are merged at once.
    MergedRuns,
    /// Bytes that an operator of a query keeps in memory (`work_mem`).
    WorkMemory,
    /// Statements that a node keeps parsed and planned.
    CachedStatements,
    /// Rows in one transaction of a concurrent index build, or of a changefeed's copy.
    IndexedRows,
    /// Existing rows that a statement changes before it reserves their spans.
    ReservedRows,
    /// Numbers by which the logged mark of a sequence lies ahead.
    SequenceLookahead,
    /// Keys that one batched read asks another node for.
    BatchedReadKeys,
}

/// A shrunk value for some thresholds.
pub type Thresholds = BTreeMap<Threshold, usize>;

/// How often each shrunk threshold was crossed.
pub type Crossings = BTreeMap<Threshold, u64>;

/// Whether any thread has ever shrunk a threshold. It spares servers the look at `SHRUNK`.
static IS_USED: AtomicBool = AtomicBool::new(false);

#[derive(Clone, Copy)]
struct Shrunk {
    value: usize,
    crossings: u64,
}

type Table = [Option<Shrunk>; Threshold::ALL.len()];

thread_local! {
    static SHRUNK: RefCell<Table> = const { RefCell::new([None; Threshold::ALL.len()]) };
}

impl Threshold {
    /// The value in force: `production`, unless this thread has a smaller one.
    #[inline]
    #[must_use]
    pub fn of(self, production: usize) -> usize {
        if IS_USED.load(Ordering::Relaxed) { self.shrunk(production) } else { production }
    }

    /// Whether `amount` is at least the value in force. That counts as a crossing.
    #[inline]
    #[must_use]
    pub fn is_reached(self, amount: usize, production: usize) -> bool {
        self.crossed_if(amount >= self.of(production))
    }

    /// Whether `amount` is above the value in force. That counts as a crossing.
    #[inline]
    #[must_use]
    pub fn is_exceeded(self, amount: usize, production: usize) -> bool {
        self.crossed_if(amount > self.of(production))
    }

    /// Counts a crossing if the value from [`Threshold::of`] has split the work. Returns
    /// `is_crossed`.
    #[inline]
    pub fn crossed_if(self, is_crossed: bool) -> bool {
        if is_crossed && IS_USED.load(Ordering::Relaxed) {
            self.count_crossing();
        }
        is_crossed
    }

    #[cold]
    fn shrunk(self, production: usize) -> usize {
        let shrunk = SHRUNK.with_borrow(|table| table[self as usize]);
        shrunk.map_or(production, |shrunk| shrunk.value.min(production))
    }

    #[cold]
    fn count_crossing(self) {
        SHRUNK.with_borrow_mut(|table| {
            if let Some(shrunk) = &mut table[self as usize] {
                shrunk.crossings += 1;
            }
        });
    }
}

/// The shrunk thresholds of a thread and their crossings, for another one that works in its place.
pub struct ThreadThresholds(Box<Table>);

impl ThreadThresholds {
    /// Those of the calling thread.
    #[must_use]
    pub fn current() -> ThreadThresholds {
        ThreadThresholds(Box::new(SHRUNK.with_borrow(|table| *table)))
    }

    /// They replace those of the calling thread.
    pub fn adopt(self) {
        SHRUNK.set(*self.0);
    }
}

/// Keeps thresholds shrunk in this thread until it is dropped. Only one at a time.
#[derive(Debug)]
pub struct ShrunkThresholds(());

impl ShrunkThresholds {
    /// A simulation runs all its nodes on one thread, so they have the same values.
    #[must_use]
    pub fn new(thresholds: &Thresholds) -> ShrunkThresholds {
        IS_USED.fetch_or(!thresholds.is_empty(), Ordering::Relaxed);
        SHRUNK.with_borrow_mut(|table| {
            for (threshold, value) in thresholds {
                table[*threshold as usize] = Some(Shrunk { value: *value, crossings: 0 });
            }
        });
        ShrunkThresholds(())
    }

    /// Leaves out those that were never crossed.
    #[must_use]
    pub fn crossings(&self) -> Crossings {
        let all = Threshold::ALL.iter().zip(SHRUNK.with_borrow(|table| *table));
        let shrunk = all.filter_map(|(threshold, shrunk)| Some((*threshold, shrunk?.crossings)));
        shrunk.filter(|(_, crossings)| *crossings > 0).collect()
    }
}

impl Drop for ShrunkThresholds {
    fn drop(&mut self) {
        SHRUNK.set([None; Threshold::ALL.len()]);
    }
}

#[cfg(test)]
mod tests {
    use super::Threshold::{CheckedBytes, FeedBytes, ReadSpans};
    use super::{Crossings, ShrunkThresholds};

    #[test]
    fn a_threshold_is_small_and_counted_only_while_it_is_shrunk() {
        let shrunk = ShrunkThresholds::new(&[(FeedBytes, 3), (ReadSpans, 200)].into());
        assert_eq!([FeedBytes, ReadSpans, CheckedBytes].map(|one| one.of(100)), [3, 100, 100]);
        assert_eq!([2, 3].map(|amount| FeedBytes.is_reached(amount, 100)), [false, true]);
        assert_eq!([3, 4].map(|amount| FeedBytes.is_exceeded(amount, 100)), [false, true]);
        core::assert!(CheckedBytes.is_reached(100, 100));
        assert_eq!(shrunk.crossings(), Crossings::from([(FeedBytes, 2)]));
        drop(shrunk);
        assert_eq!(FeedBytes.of(100), 100);
    }
}
