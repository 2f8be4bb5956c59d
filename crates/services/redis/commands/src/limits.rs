//! All limits of this crate. Those of a whole program are its frame's (`structures::limits`).

use std::time::Duration;

/// Databases of a group, chosen by SELECT.
pub const DATABASES: u8 = 16;
/// Members that a write in an available database can wait for.
pub const COPIES_MAX: u8 = 5;
/// Stands for `w=all` among these numbers.
pub const ALL_COPIES: u8 = u8::MAX;
/// Longest key, field or member. The engine takes names of 65,535 bytes.
pub const NAME_BYTES_MAX: usize = 60_000;
/// Longest string or field's value in an available database. Members that write at the same time
/// leave one each, and all of them fit into one message.
pub const AVAILABLE_VALUE_BYTES_MAX: usize = 2 << 20;
/// Longest string. One that is set is logged whole.
pub const STRING_BYTES_MAX: usize = 12 << 20;
/// Longer strings that are changed in place are kept in pieces …
pub(crate) const WHOLE_BYTES_MAX: usize = 128 << 10;
/// … of this size, which is part of the format.
pub(crate) const PIECE_BYTES: usize = 8 << 10;
/// Sorted sets with more members have counts.
pub(crate) const COUNTED_MEMBERS_MIN: u64 = 512;
/// A span of these with more members is divided, and so is a node with more parts.
pub(crate) const SPAN_MEMBERS_MAX: u64 = 128;
pub(crate) const NODE_PARTS_MAX: usize = 32;
/// Each level of nodes takes eleven times the writes of the one before.
pub(crate) const COUNTS_DEPTH_MAX: usize = 24;
/// No span begins between members whose names in the order have so much in common.
pub(crate) const SEPARATOR_BYTES_MAX: usize = 1 << 10;
/// Bytes of earlier members that a write reads to divide a span, about.
pub(crate) const DIVIDED_BYTES: usize = 128 << 10;
/// Bytes of the order of a sorted set that moves to leave deleted records behind.
pub(crate) const RENEWED_BYTES_MAX: usize = 1 << 20;
/// Work that can wait is done as long as so much may still be read.
pub(crate) const MAINTENANCE_RESERVE_BYTES: usize = 40 << 20;
/// To compare names with a pattern takes as long as to read a byte for so many steps.
pub(crate) const STEPS_PER_BYTE: usize = 4;
/// Pairs of bytes that LCS compares in that time.
pub(crate) const CELLS_PER_BYTE: usize = 4;
/// Bytes that are copied out of the interpreter in that time, and the fuel of a value beside them.
pub(crate) const COPIED_PER_BYTE: usize = 4;
pub(crate) const COPIED_VALUE_FUEL: usize = 8;
/// A table counts as a string of so many bytes.
pub(crate) const COPIED_TABLE_BYTES: usize = 512;
/// Bytes that reading a record costs beside its own.
pub(crate) const RECORD_BYTES: usize = structures::limits::RECORD_FUEL;
/// What reading a small record costs with its name, about.
pub(crate) const SMALL_RECORD_BYTES: usize = 128;
/// To look for a single record takes as long as to read so many in their order.
pub(crate) const LOOKUP_RECORDS: u64 = 8;
/// Answers of calls that are read together take about so much. Larger ones are read one by one.
pub(crate) const READ_TOGETHER_BYTES: usize = 16 << 20;
/// What the reads between the writes of a pipeline may read and answer together.
pub(crate) const PIPELINE_READ_FUEL: usize = 2 << 20;
/// From this feature level on, all leaders know the marks of a pipeline.
pub const PIPELINES_FEATURE_LEVEL: u32 = 7;
/// Answers of a transaction that only reads.
pub(crate) const TRANSACTION_BYTES: usize = 64 << 20;
/// An answer can name one value again and again. One of this weight fits into no decision, and is
/// not even encoded.
pub(crate) const ANSWER_WEIGHT_MAX: usize = 8 * structures::limits::DECISION_BYTES;
/// What may be read at least to tell clients of what a program has done.
pub(crate) const TELLING_BYTES: usize = 16 << 20;
/// Expired keys are deleted as long as so much may still be read: one of them and its replacement.
pub(crate) const EXPIRY_RESERVE_BYTES: usize = 2 * STRING_BYTES_MAX + TELLING_BYTES;
/// Expired keys that one request of the leader deletes, and about how many bytes of their names.
pub(crate) const EXPIRED_AT_ONCE: usize = 1000;
pub(crate) const EXPIRED_BYTES: usize = 1 << 20;
/// If more elements than this are cut off, the others move to a new structure …
pub(crate) const CUT_AT_ONCE: u64 = 10_000;
/// … unless they have more bytes than this.
pub(crate) const MOVED_BYTES_MAX: usize = 8 << 20;
/// So many elements of a list are rather deleted than a third as many moved.
pub(crate) const DELETED_AT_ONCE: u64 = 100_000;
/// From this feature level on, all members know range tombstones and lists with gaps.
pub(crate) const TOMBSTONES_FEATURE_LEVEL: u32 = 6;
/// Removals get range tombstones once a program's changes would exceed this …
pub(crate) const DELETED_BYTES_MAX: usize = 2 << 20;
/// … unless they delete names of so few bytes.
pub(crate) const DELETED_BYTES_MIN: usize = 1 << 10;
/// Records that a step of a sweep visits, and the changed bytes at which all steps end.
pub(crate) const SWEPT_RECORDS: usize = 4096;
pub(crate) const SWEPT_BYTES: usize = 512 << 10;
/// Bytes that a scan between range tombstones reads ahead, about.
pub(crate) const READ_AHEAD_BYTES: usize = 64 << 10;
/// A change in the middle of a list shifts so many elements and bytes. With more, it leaves a gap.
pub(crate) const SHIFTED_MAX: usize = 128;
pub(crate) const SHIFTED_BYTES_MAX: usize = 64 << 10;
/// Spans that the counts of a list begin with at most.
pub(crate) const FIRST_SPANS_MAX: u64 = 16_384;
/// Pending entries that XPENDING reads at a time.
pub(crate) const PENDING_READ_MAX: usize = 1024;
/// Entries of a stream are cut off as long as so much may still be read: one of them, and more.
pub(crate) const CUT_RESERVE_BYTES: usize = 40 << 20;
/// Bytes of the entries that a consumer gets at once, unless the first one is larger.
pub(crate) const DELIVERED_BYTES: usize = 8 << 20;
/// Keys that a step of SCAN looks at, at most.
pub(crate) const SCAN_STEP_MAX: usize = 10_000;
/// A step also ends after so many bytes of keys and values.
pub(crate) const SCAN_STEP_BYTES: usize = 8 << 20;
/// Members that SRANDMEMBER draws at most if it may draw one twice.
pub(crate) const DRAWN_MAX: u64 = 1 << 20;
/// From this feature level on, all members can read streams.
pub(crate) const STREAMS_FEATURE_LEVEL: u32 = 4;
/// Pending entries that XAUTOCLAIM looks at for each one that it may claim.
pub(crate) const CLAIM_STEPS: usize = 10;
/// Pairs of bytes that LCS compares at most, each with a number of 4 bytes.
pub(crate) const COMPARED_CELLS_MAX: usize = 16 << 20;
/// Bytes that RESTORE makes of a payload.
pub(crate) const RESTORED_BYTES_MAX: usize = 64 << 20;
/// Longest value of a setting.
pub(crate) const SETTING_BYTES_MAX: usize = 1000;
/// From this feature level on, all members know the deadlines of fields.
pub(crate) const HASH_DEADLINES_FEATURE_LEVEL: u32 = 4;
/// From this feature level on, all members know the settings.
pub(crate) const SETTINGS_FEATURE_LEVEL: u32 = 4;
/// From this feature level on, a slot's move copies the settings.
pub(crate) const SLOT_SETTINGS_FEATURE_LEVEL: u32 = 6;
/// From this feature level on, an available database may take conditions.
pub(crate) const CONDITIONS_FEATURE_LEVEL: u32 = 5;
/// From it on, all members know `w=all` and `r=all`.
pub(crate) const ALL_MEMBERS_FEATURE_LEVEL: u32 = 6;
/// From this feature level on, all members know that a watched key has another value once its
/// database was exchanged.
pub(crate) const SWAPS_FEATURE_LEVEL: u32 = 4;
/// From this feature level on, all members know messages about changed keys.
pub(crate) const CHANGED_KEYS_FEATURE_LEVEL: u32 = 4;
/// From this feature level on, the stamp of a watched key that does not exist names its database.
pub(crate) const ABSENT_STAMPS_FEATURE_LEVEL: u32 = 5;
/// From this feature level on, expired keys are counted.
pub(crate) const EXPIRED_COUNT_FEATURE_LEVEL: u32 = 5;
/// From this feature level on, all members know strings in pieces and the counts of sorted sets.
pub(crate) const LARGE_VALUES_FEATURE_LEVEL: u32 = 5;
/// How long members are told of changed keys after one of them has asked for it.
pub const TRACKED_TIME: Duration = Duration::from_secs(60);
/// Bytes of the names that a program collects for them.
pub(crate) const CHANGED_BYTES_MAX: usize = 512 << 10;
/// Names and values up to this size are parts of a buffer with that size.
pub(crate) const ARENA_PART_BYTES: usize = 256;
pub(crate) const ARENA_BYTES: usize = 2 << 10;
/// From this feature level on, the leader keeps the lines of blocked clients, and programs can name
/// their client.
pub const WAITERS_FEATURE_LEVEL: u32 = 8;
/// From this level on, a keyspace event can be for the subscribers of one node.
pub(crate) const EVENT_SCOPE_FEATURE_LEVEL: u32 = 8;
/// Blocked clients whose calls one program tries, and the changed bytes at which it serves no more.
pub const SERVED_MAX: usize = 1000;
pub(crate) const HANDED_BYTES_MAX: usize = 8 << 20;
/// Blocked clients that one call dismisses, and about how many bytes of their records.
pub(crate) const DISMISSED_MAX: usize = 1000;
pub(crate) const DISMISSED_BYTES: usize = 1 << 20;
/// Returned entries that XREADGROUP looks at.
pub(crate) const RETURNED_READ_MAX: usize = 1000;
/// Nested lists of an answer.
pub(crate) const ANSWER_DEPTH_MAX: usize = 32;

/// From this feature level on, the bytes of databases are counted, and keys are evicted.
pub const SIZES_FEATURE_LEVEL: u32 = 6;
/// What a key counts beside its name and value. Stored sizes rely on it.
pub(crate) const KEY_OVERHEAD_BYTES: usize = 64;
/// To look for a record takes as long as to read so many bytes.
pub(crate) const LOOKUP_BYTES: usize = LOOKUP_RECORDS as usize * RECORD_BYTES;
/// Bytes that are read to learn the sizes of a structure's deleted elements. Further ones count as
/// the mean of these.
pub(crate) const MEASURED_BYTES_MAX: usize = 128 << 20;
/// What a call that removes a key or an element may add to a full database.
pub(crate) const BOOKKEEPING_BYTES: u64 = 4 << 10;
/// Bytes that one request counts or evicts in the background, about.
pub const MAINTENANCE_BYTES: u32 = 1 << 20;
/// A decision may evict twice what it adds, and so much more.
pub(crate) const EVICTED_BYTES_MIN: u64 = 16 << 10;
/// What it may read for each of these bytes.
pub(crate) const EVICTION_FUEL_PER_BYTE: usize = 16;
/// What eviction leaves free in a decision, for the events of its last key and for tracking.
pub(crate) const EVICTION_MARGIN_BYTES: usize = 1 << 20;
/// Eviction ends at the latest when one part in so many of a budget is free.
pub(crate) const EVICTION_SLACK: u64 = 50;
/// While eviction waits for a sweep, the data may grow by one part in so many of its budget.
pub(crate) const SWEEP_OVERDRAFT: u64 = 4;
/// A sweep that has taken no step for this long counts as ended.
pub(crate) const SWEEP_PAUSE_MS: u64 = 1000;
/// A sample for eviction ends with so many candidates, bytes or runs …
pub(crate) const SAMPLE_KEYS: usize = 64;
pub(crate) const SAMPLE_BYTES: usize = 4 << 20;
pub(crate) const SAMPLE_RUNS: usize = 16;
/// … and a run of neighbours with so many candidates, bytes or records.
pub(crate) const RUN_KEYS: usize = 16;
pub(crate) const RUN_BYTES: usize = 1 << 20;
pub(crate) const RUN_RECORDS_MAX: usize = 512;
/// Keys whose last use a leader knows at least. It forgets as many when it has twice that.
pub(crate) const KEY_USES_KNOWN: usize = 500_000;
/// LFU halves its counts this often.
pub(crate) const USE_HALF_LIFE: Duration = Duration::from_secs(600);

/// Longest name of a channel, and longest pattern of channels.
pub const CHANNEL_BYTES_MAX: usize = 64 << 10;
/// Longest message with the name of its channel.
pub const MESSAGE_BYTES_MAX: usize = 1 << 20;
/// Messages that are kept for members that are behind, and their bytes. A program forgets none of
/// its own.
pub(crate) const MESSAGES_KEPT: u64 = 10_000;
pub(crate) const MESSAGES_KEPT_BYTES: u64 = 64 << 20;
/// Messages are read in parts of about so many bytes.
pub(crate) const MESSAGES_READ_BYTES: usize = 4 << 20;

/// Longest script. To compile it takes a moment, in which all other writes wait.
pub const SCRIPT_BYTES_MAX: usize = 256 << 10;
/// Functions of a script within one another …
pub(crate) const FUNCTION_DEPTH_MAX: usize = 8;
/// … and the words `and`, `or`, `elseif` and `break` in one function: the time to compile them
/// grows with their square.
pub(crate) const FUNCTION_BRANCHES_MAX: usize = 1000;
/// Bytes of all scripts that were loaded, and of all libraries.
pub const LOADED_BYTES_MAX: u64 = 64 << 20;
/// What a script takes beside its text, about.
pub(crate) const LOADED_SCRIPT_BYTES: usize = 256;
/// Memory of the interpreter while a script runs …
pub(crate) const SCRIPT_MEMORY_BYTES: usize = 64 << 20;
/// … and what it may keep between scripts.
pub(crate) const SCRIPT_KEPT_BYTES: usize = 16 << 20;
/// Stack that the recursion of a script's libraries may take: half of what a thread has.
pub(crate) const SCRIPT_STACK_BYTES: usize = 1 << 20;
/// Instructions of the scripts of a program. All other writes wait for them.
pub(crate) const SCRIPT_INSTRUCTIONS: u64 = 100_000_000;
/// CPU time of the scripts of a program.
pub(crate) const SCRIPT_TIME: Duration = Duration::from_secs(1);
/// Instructions between two looks at the time. One of them can copy all memory of the interpreter.
pub(crate) const SCRIPT_STEP: u32 = 100;
/// Scripts that an interpreter keeps compiled.
pub(crate) const COMPILED_MAX: usize = 500;
/// Scripts that are remembered because they were run, not loaded.
pub(crate) const EVALUATED_MAX: u64 = 500;

/// Bytes that a program changes in ranges. Each of its records also fits into a part of a move.
pub(crate) const RANGE_CHANGES_BYTES: usize = structures::limits::DECISION_BYTES - (4 << 10);
/// Bytes of the names that change in a range during one attempt to move it. More end the attempt.
pub(crate) const NOTED_BYTES_MAX: u64 = 64 << 20;
/// So do more than these in one decision, if that is large.
pub(crate) const NOTED_AT_ONCE_BYTES: usize = 1 << 20;
/// What a record takes in a part of a move beside its name and value, about.
pub(crate) const PART_RECORD_BYTES: usize = 64;
/// Names that a pass of a move remembers, so that it sends their records once.
pub(crate) const SENT_NAMES_BYTES: usize = 4 << 20;
