//! Limits: what a statement or session may take before it is refused.

pub use sql_types::limits::*;

/// Values of more bytes lie apart from their row.
pub const INLINE_BYTES: usize = 8 << 10;

/// Longer values and rows are stored in pieces of this size. Four fit into a part of a large
/// transaction.
pub const PIECE_BYTES: usize = 255 << 10;

/// Rows that one read fetches have about so many bytes, as far as those before them tell.
pub const CHUNK_BYTES: usize = 8 << 20;
/// Rows that are looked up at other members together, and the memory of the rows that wait for it.
pub(crate) const PREFETCHED_KEYS: usize = 256;
pub(crate) const PREFETCHING_BYTES: usize = 1 << 20;
/// Rows that a scan without a LIMIT asks another member for at first.
pub(crate) const PREFETCHED_ROWS: usize = 2048;

/// How much more memory a row takes as the client gets it: bytes have two letters each, and the
/// connection copies them.
pub const OUTPUT_TIMES: usize = 3;

/// Bytes of a query's text.
pub const QUERY_BYTES: usize = 130 << 20;

/// Memory of what a transaction has written and not committed, below the feature level at which it
/// spills. A host may allow less at commit.
pub const UNCOMMITTED_BYTES: usize = 256 << 20;

/// While the node is short of memory, a transaction spills once it holds so much.
pub const EARLY_SPILL_BYTES: usize = 256 << 10;

/// Memory of a queue of changed rows, checks or triggers. More go to a temporary file.
pub const QUEUED_BYTES: usize = 4 << 20;

/// Rows between two reports of a statement's progress.
pub const REPORTED_ROWS: usize = 1000;

/// Blocks and loops of PL/pgSQL within each other, and likewise its branches.
pub const NESTING: usize = 40;

/// UNION and its like in one chain and in the chains around it. A run of UNION ALL counts once.
pub const COMBINED_QUERIES: usize = 500;

/// Numbers that a statement takes from a sequence at once, at most.
pub const SEQUENCE_BLOCK: u32 = 10_000;
/// A statement that has used so many numbers waits in place for further ones.
pub const RESTARTED_NUMBERS: usize = 8;
/// Sequences whose values a statement asks for one by one. Then it asks for all of its database.
pub const SINGLE_SEQUENCE_READS: usize = 3;

/// How often a statement is retried by itself because other transactions came first.
pub const STATEMENT_ATTEMPTS: u32 = 100;

/// Rows that a session hands out before its host may do something else.
pub const ROWS_PER_TURN: usize = 64;

/// The same in bytes, about: large rows go out one by one.
pub const BYTES_PER_TURN: usize = 1 << 20;

/// Rows, comparisons and calls after which the next statement of a function gets a newer snapshot.
pub const SNAPSHOT_WORK: usize = 1 << 17;
/// After so many restarts, a long statement of a function has the host keep other writers away.
pub const CONTENDED_RESTARTS: u32 = 2;
/// How long a statement waits for a lock before it looks again.
pub const LOCK_WAIT_MILLIS: u64 = 1000;

/// Statements for which a session remembers where their plans are.
pub const CACHED_PLANS: usize = 500;

/// Statements that a session keeps under names.
pub const PREPARED_STATEMENTS: usize = 10_000;

/// Text of all of them together, in bytes. Short ones do not count.
pub const PREPARED_BYTES: usize = 128 << 20;
pub const SHORT_STATEMENT_BYTES: usize = 16 << 10;

/// Portals and cursors that a session has open.
pub const PORTALS: usize = 1000;

/// How long a cursor at READ COMMITTED reads in a snapshot of its own. The next statement then
/// reads its rest, since old versions of rows are kept for only 15 s while a disk is short.
pub const CURSOR_SNAPSHOT_MICROS: i64 = 10_000_000;

/// Views that a statement reads, each as often as it is named.
pub const VIEWS: usize = 10_000;

/// Memory for the syntax trees and plans that the sessions of a node share, at most …
pub const STATEMENT_CACHE_BYTES: usize = 256 << 20;
/// … and the longest text of such a statement.
pub const CACHED_TEXT_BYTES: usize = 256 << 10;

/// Memory for the programs that a session keeps compiled.
pub const CACHED_BYTES: usize = 32 << 20;

/// Queries within queries.
pub const QUERY_DEPTH: usize = 64;

/// The greatest number of a parameter, as the protocol sets it.
pub const PARAMETERS: usize = 65_535;

/// Operators other than AND and OR in one chain, each of which nests the expression.
pub const NESTED_OPERATORS: usize = 200;

/// What functions that call each other may take of a thread's stack. Expressions within them take
/// more: hosts give 64 MiB.
pub const STACK_BYTES: usize = 24 << 20;

/// Plans that a session keeps for statements in functions.
pub const PROGRAM_PLANS: usize = 2000;

/// The text of a record, at most. Quotes double with each level of nesting.
pub const RECORD_TEXT_BYTES: usize = 256 << 20;

/// Functions that call each other.
pub const PROGRAM_DEPTH: usize = 100;

/// Rows that a transaction locks one by one. A statement that changes more reserves their spans.
pub const LOCKED_ROWS: usize = 10_000;

/// How often a statement restarts for a table lock. It takes further ones all at once.
pub const TABLE_LOCK_RESTARTS: u32 = 8;

/// The same for locks of rows.
pub const ROW_LOCK_RESTARTS: u32 = 4;

/// How many snapshots of single groups a statement gets before it takes a wide one.
pub const NARROW_SNAPSHOTS: u8 = 8;

/// A query with more rows needs a wide snapshot, so that it can send them as it reads.
pub const NARROW_ROWS: usize = 1000;

/// New keys whose locks a statement with effects asks for at once.
pub const DEFERRED_KEYS: usize = 2000;
/// Rows of a COPY whose locks are asked for at once.
pub const COPY_AHEAD_ROWS: usize = 1000;

/// How often a statement that locks several tables waits for one without the others. Then it keeps
/// them, so that writers cannot hold them in turns for ever.
pub const TABLE_LOCK_YIELDS: u32 = 4;

/// Index entries that the planner counts for one estimate.
pub const PROBED_ENTRIES: usize = 1000;

/// Spans that the values of several lists multiply to, and their bytes. Later lists only filter.
pub const MULTIPLIED_SPANS: usize = 10_000;
pub const MULTIPLIED_SPAN_BYTES: usize = 4 << 20;

/// Results that one correlated subquery keeps for values that may come again.
pub const MEMO_BYTES: usize = 256 << 10;

/// Tables whose order the planner chooses at once. The first ones of a longer list count as one.
pub const ORDERED_TABLES: usize = 60;

/// Tables that the planner tries as the start of a join.
pub const JOIN_STARTS: usize = 12;

/// Nodes that the planner plans before it stops to compare plans of whole subqueries.
pub const PLANNING_STEPS: usize = 5000;

/// Rows that any run may read without having its statement planned again.
pub const UNWATCHED_READS: u64 = 1000;

/// Rounds in which foreign keys or deferred triggers may change further rows.
pub const CASCADES: usize = 1000;

/// Columns of a result, as in PostgreSQL.
pub const SELECTED_COLUMNS: usize = 1664;

/// Columns of all tables that a query joins.
pub const JOINED_COLUMNS: usize = 100_000;

/// Grouping sets of a query, as in PostgreSQL.
pub const GROUPING_SETS: usize = 4096;

/// Columns of a table, as in PostgreSQL.
pub const COLUMNS: usize = 1600;

/// How much of a statement others are shown.
pub const SHOWN_TEXT_BYTES: usize = 1024;

/// Texts up to this size are parsed at once; longer ones get a thread of their own.
pub const SHORT_TEXT_BYTES: usize = 16 << 10;

/// Bytes of a statement whose literals become parameters by themselves.
pub const SHAPE_BYTES: usize = 4096;

/// Destructive operations of one transaction that are reported. One more stands for the rest.
pub const DESTRUCTIVE_OPERATIONS: usize = 100;
/// The same for statements in the audit log. A dump has one or two for each object.
pub const ADMINISTRATIVE_OPERATIONS: usize = 50_000;
/// A longer description of such a statement takes several events. The audit log cuts at 2 KiB.
pub const AUDITED_EVENT_BYTES: usize = 1800;

/// Of all roles, memberships and grants on databases, as they are stored: about 10,000 roles.
pub const ROLES_BYTES: usize = 1 << 20;
/// Users that one transaction creates, renames or drops, and passwords that it sets.
pub const ACCOUNT_CHANGES: usize = 2000;
pub const PASSWORD_BYTES: usize = 1024;
/// Of the settings that sessions of one role or database begin with. Each login reads them all.
pub const INITIAL_SETTINGS_BYTES: usize = 32 << 10;
/// Roles whose privileges a session keeps computed.
pub(crate) const CACHED_PRINCIPALS: usize = 64;

/// Statements that a node tells apart in its statistics.
pub const COUNTED_STATEMENTS: usize = 2_000;

/// How much it keeps of the text of each, and of its plan.
pub const COUNTED_TEXT_BYTES: usize = 4 << 10;

/// Changefeeds of one table. Each costs its writers a record.
pub const FEEDS_PER_TABLE: usize = 16;

/// Partitions of a changefeed's topic, unless the statement names a number …
pub const FEED_PARTITIONS: u32 = 3;
/// … and at most.
pub const FEED_PARTITIONS_MAX: u32 = 1_000;

/// Rows that one step of a changefeed's copy sends …
pub const COPIED_ROWS: usize = 1_000;
/// … and their bytes, about. So its commit is not staged.
pub const COPIED_BYTES: usize = 384 << 10;

/// A transaction that writes more uncopied rows has the changefeed's copy wait for it.
pub const UNCOPIED_WRITES: usize = 1_000;

/// The large objects that a transaction can have open.
pub(crate) const OPEN_LARGE_OBJECTS: usize = 65_536;
/// Prepared transactions of one database, as `max_prepared_transactions` shows.
pub(crate) const PREPARED_TRANSACTIONS: usize = 256;
/// Longest name of one.
pub(crate) const PREPARED_NAME_BYTES: usize = 199;
