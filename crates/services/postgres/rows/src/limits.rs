//! All limits of this crate.

use std::time::Duration;

/// How long replaced versions can be read, and transactions that read them can commit.
pub const RETENTION: Duration = Duration::from_secs(600);
/// The same while disk space is short. Otherwise deleted rows would fill the disk for as long.
pub const SHORT_RETENTION: Duration = Duration::from_secs(15);
/// How often the leader moves the horizon during the retention time.
pub const HORIZON_MOVES: u32 = 30;
/// Most rows of a part of the list of changes.
pub const CHANGES_PER_PART: usize = 256;
/// Most recent changes that a member keeps in memory to check commits.
pub const RECENT_CHANGES: usize = 1 << 16;
/// Most bytes of rows that the check of an old read looks at. Then it goes through all changes.
pub const CHECKED_BYTES: usize = 1 << 20;
/// Longest key of a row. The engine takes keys of 65,535 bytes, and a replaced version has a key
/// that is up to twice as long as the row's.
pub const KEY_BYTES_MAX: usize = 30_000;
/// Bytes of the keys among the recent changes in memory.
pub const RECENT_BYTES: usize = 16 << 20;
/// Bytes of a key that name its storage.
pub const STORAGE_BYTES: usize = 4;
/// A row in this storage, whose key ends with the number of another one, gives that one up. The
/// other one's rows are removed once the horizon has passed.
pub const ABANDONED_STORAGES: u32 = 5;
/// Holds the last number of each sequence.
pub const SEQUENCE_STORAGE: u32 = 3;
/// All groups share the rows of these storages: definitions, on which every transaction depends and
/// which few change. They can be checked at any group, and are written at all of them. A group
/// lacks those written before it joined, so only the first group has all their values.
pub const SHARED_STORAGES: [u32; 2] = [1, ABANDONED_STORAGES];
/// A transaction that writes a row here is refused below feature level 4: it also writes
/// definitions that older members cannot read.
pub const LEVEL_4_STORAGE: u32 = 15;
/// Most groups with rows besides the first one.
pub const GROUPS_MAX: usize = 64;
/// Most entries in a group's list of shards.
pub const SHARDS_MAX: usize = 4096;
/// Versions of rows that one command removes, about.
pub const CLEARED_AT_ONCE: usize = 4096;
/// Rows of storages below this one stay in the first group, except for those of sequences.
pub const FIXED_STORAGES: u32 = 16;
/// Storages with a few rows that are only overwritten: the outbox's rounds, the guards of locks,
/// and the mark of removed notifications. Backlogs cannot drain without writing them.
pub(crate) const BOOKKEEPING_STORAGES: [u32; 3] = [8, 10, 12];
/// Begins the keys of a database's own bookkeeping, such as its guards. Its number follows.
pub const DATABASE_PREFIX: [u8; 8] = [0, 0, 0, FIXED_STORAGES as u8, 0, 0, 0, 0];
/// Most transactions that have reserved rows of a group.
pub const RESERVATIONS_MAX: usize = 64;
/// Most spans of rows that one transaction has reserved in a group. Further ones are ignored.
pub const RESERVED_SPANS_MAX: usize = 256;
/// The feature level from which transactions reserve rows.
pub const RESERVATIONS_LEVEL: u32 = 4;
/// The feature level from which rows move. Below it, a commit of the new group can replace the list
/// of what had changed in rows that arrive, and open transactions overwrite those changes.
pub const MOVES_LEVEL: u32 = 4;
/// The feature level from which a refused transaction loses its parts.
pub const REFUSED_PARTS_LEVEL: u32 = 4;
/// The feature level from which lists of changes mark deletions.
pub const MARKED_DELETIONS_LEVEL: u32 = 5;
/// The feature level from which large transactions are staged, and snapshots are held.
pub const STAGES_LEVEL: u32 = 6;
/// The feature level from which a revived group is fenced until it is repaired.
pub const REPAIR_LEVEL: u32 = 6;
/// The feature level from which rows have pieces.
pub const PIECES_LEVEL: u32 = 7;
/// The feature level from which commits leave lock marks.
pub const LOCK_MARKS_LEVEL: u32 = 8;
/// The feature level from which databases have homes, and sequences move with them.
pub const HOMES_LEVEL: u32 = 8;
/// The feature level from which commits and snapshots of spread databases take stamps.
pub const STAMPS_LEVEL: u32 = 8;
/// The feature level from which the rows of new storages are ingested.
pub const INGESTION_LEVEL: u32 = 8;
/// The feature level from which deletions are set aside.
pub const ASIDE_LEVEL: u32 = 8;
/// The feature level from which groups mark the wall time of their commits.
pub const TIME_MARKS_LEVEL: u32 = 8;
/// Milliseconds that one such mark covers.
pub const TIME_MARK_MS: u64 = 10;
/// The feature level from which open transactions have rows that give them their ids.
pub const TRANSACTION_IDS_LEVEL: u32 = 8;
/// The feature level from which prepared SQL transactions pledge their rows.
pub const PLEDGES_LEVEL: u32 = 8;
/// The feature level from which groups count their restores and repairs.
pub const RESTORES_LEVEL: u32 = 8;
/// Most ended pledges that one look of a move copies, for the case that a restore undoes their end.
pub const MOVED_PLEDGES_MAX: usize = 100_000;
/// Timestamps from one stamp to the next. A group can log so many entries under one stamp.
pub const STAMP_STEP: usize = 1 << 16;
/// Stamps that the counter gives out for each entry that it logs.
pub const STAMPS_PER_BLOCK: u64 = 1 << 16;
/// Keys in one entry of a stage. A transaction with more is staged.
pub const STAGED_KEYS: usize = 2_000;
/// The same in bytes. A larger row is an entry of its own.
pub const STAGED_BYTES: usize = 512 << 10;
/// Rows in one entry of an ingestion. [`STAGED_BYTES`] limits it too.
pub const INGESTED_ROWS: usize = 10_000;
/// Most bytes that the keys of such an entry share with their predecessors. It bounds their memory.
pub const SHARED_PREFIX_BYTES_MAX: usize = 2 << 20;
/// Staged keys lie in blocks of about this size. A look for one key reads its whole block.
pub const STAGED_BLOCK_BYTES: usize = 16 << 10;
/// Most stages of a group, folded or not. Further ones wait.
pub const STAGES_MAX: usize = 16;
/// Most changed rows that a move catches up with. After more, it copies all rows again.
pub const MOVED_CHANGES_MAX: usize = 500_000;
/// A sample of the last changes ends within a transaction after so many rows.
pub const SAMPLED_CHANGES_MAX: usize = 100_000;
/// A step of the collection looks at some records. One that is longer than this counts as several.
pub const LONG_RECORD_BYTES: usize = 16 << 10;
/// Deleted rows that have to follow each other for scans to hop over them.
pub const RUN_ROWS_MIN: usize = 64;
/// Commits since their last deletion from which neighbouring runs of deleted rows merge.
pub const RUN_MERGE_AGE: u64 = 256;
/// Keys of its rows that a run keeps, about.
pub const RUN_MARKS: usize = 32;
/// Memory of one group's runs at which a member forgets them.
pub const RUN_BYTES: usize = 4 << 20;
/// Deleted rows from which a group sets deletions aside. Fewer cost scans little.
pub const ASIDE_ROWS_MIN: usize = 1_000;
/// The age at which deletions are set aside. Only older snapshots have to read them afterwards.
pub const ASIDE_DELAY: Duration = Duration::from_secs(5);
/// Replaced versions that a scan passes on its way to the next changed row. Then it seeks instead.
pub const PASSED_VERSIONS_MAX: usize = 8;
