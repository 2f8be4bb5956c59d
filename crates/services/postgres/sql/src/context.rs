//! Context: what a running statement works with, by how long it lasts.
//!
//! The catalog, the settings and the clock belong to the session. See `transaction_state` and
//! `statement_state` for the rest.

mod autonomous;
mod catalogs;
mod clock;
mod cluster_activity;
pub(crate) mod cursor_position;
mod dependencies;
mod destructive;
pub(crate) mod effects;
mod gathering;
mod grants;
mod inner_statements;
pub(crate) mod large_objects;
mod locking;
mod login;
mod narrow;
mod numbers;
mod other_changes;
mod past;
pub(crate) mod prepared_records;
mod query_snapshot;
mod revocations;
mod roles;
mod run;
mod savepoint;
mod secret_numbers;
mod setting_changes;
mod settling_snapshot;
mod spilling;
mod statement_state;
mod tables_in_use;
mod temp_space;
mod transaction_state;
mod tuple_ids;
mod waits;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use sql_rows::limits::LEVEL_4_STORAGE;
use sql_rows::{PackedRows, Span};
use sql_transactions::spill::TempSpace;
use sql_transactions::{Check, Direction, RowSnapshot, Transaction};
use sql_types::error::{Error, state};
use sql_types::functions::CallContext;
use sql_types::value::data_type::DataType;
use sql_types::value::text_form::Forms;
use sql_types::work::Work;

pub(crate) use self::autonomous::AutonomousTransaction;
pub(crate) use self::catalogs::require_level;
pub use self::clock::Clock;
pub(crate) use self::clock::UNIX_EPOCH_MICROS;
pub(crate) use self::grants::Grant;
pub(crate) use self::inner_statements::StatementKind;
use self::locking::LockManager;
pub(crate) use self::locking::{
    ChangedRows, Claim, TableLock, TableMode, TableUse, is_interruption, locks_rows, not_available,
};
pub(crate) use self::narrow::WideBackoff;
use self::numbers::Numbers;
pub(crate) use self::query_snapshot::QuerySnapshot;
use self::roles::SessionRoles;
pub(crate) use self::run::Run;
pub(crate) use self::savepoint::Savepoint;
pub(crate) use self::secret_numbers::SecretPlace;
use self::secret_numbers::{SecretMark, SecretNumbers};
use self::settling_snapshot::SettlingSnapshot;
use self::statement_state::StatementState;
use self::transaction_state::TransactionState;
use self::tuple_ids::TupleIds;
use self::waits::Waits;
use crate::catalog::CatalogCache;
use crate::catalog::collations::Locale;
use crate::catalog::databases::DEFAULT_DATABASE;
use crate::catalog::temporary::{self, TemporaryRows};
use crate::catalog::{self, Catalog, KnownRoot, Relation, Routine, TEMPORARY_SCHEMA};
use crate::changefeeds::KnownFeeds;
use crate::context::effects::notifications::Notifications;
use crate::execute::UsedPlans;
use crate::lazy::LazySet;
use crate::locks::{Locks, Owner};
use crate::outcome::{Result, refuse};
use crate::outside::{Nothing, Outside};
use crate::plpgsql::Programs;
use crate::sequences::Sequences;
use crate::session::named_statements::NamedStatements;
use crate::session::portal::Portal;
use crate::session::program_changes::ProgramChange;
use crate::session::statement_cache::StatementCache;
use crate::settings::{Isolation, PostgresVersion, Settings};
use crate::statistics::Tally;
use crate::step::Notice;

/// See [`Context::random_mark`].
#[derive(Clone, Default)]
pub(crate) struct RandomMark {
    state: u64,
    secrets: SecretMark,
}

impl RandomMark {
    /// See [`Context::set_random_state`].
    pub(crate) fn state(&self) -> u64 {
        self.state
    }
}

/// Its own fields last as long as the session.
pub(crate) struct Context {
    pub(crate) transaction: TransactionState,
    pub(crate) statement: StatementState,
    /// The login. See [`Context::principal`] for the current role.
    pub(crate) user: String,
    pub(crate) roles: SessionRoles,
    pub(crate) database: String,
    /// That of the database, which never changes.
    pub(crate) locale: Locale,
    pub(crate) process_id: i32,
    pub(crate) settings: Settings,
    /// What the client has sent for the statement that runs.
    pub(crate) query_text: Arc<str>,
    /// Microseconds since 2000-01-01 UTC.
    pub(crate) now: i64,
    pub(crate) clock: Option<Clock>,
    /// The start of the transaction, made unique in the session.
    pub(crate) transaction_number: i64,
    /// A statement has read the ids of open transactions, and the host does not know that yet.
    pub(crate) has_read_ids: bool,
    /// The transaction runs at READ COMMITTED under this other name.
    pub(crate) is_read_uncommitted: bool,
    /// The custom settings that were ever changed, in lower case. Without a value, they are empty.
    pub(crate) placeholders: LazySet<String>,
    pub(crate) sequences: Sequences,
    pub(crate) statements: NamedStatements,
    pub(crate) statement_cache: Arc<StatementCache>,
    pub(crate) used_plans: UsedPlans,
    /// Counts the literals that the binder would read differently later or in another session, such
    /// as `'now'::date`. What was bound while it grew must not be shared.
    pub(crate) momentary_literals: u64,
    /// All but the one that runs.
    pub(crate) portals: BTreeMap<String, Box<Portal>>,
    /// Since the host's history has begun. No rollback moves the cursor back.
    pub(crate) has_moved_held_cursor: bool,
    pub(crate) program_changes: Vec<ProgramChange>,
    pub(crate) notices: Vec<Notice>,
    /// What `set_config` has changed: name, value, and whether only for the transaction.
    pub(crate) changed_settings: Vec<(String, String, bool)>,
    pub(crate) programs: Programs,
    /// Functions in `pg_temp`, which only this session knows.
    pub(crate) temporary: Arc<Vec<Arc<Routine>>>,
    /// The greatest number that one of them has had.
    pub(crate) last_temporary: u32,
    /// Temporary tables, as of the last commit.
    pub(crate) temporary_rows: TemporaryRows,
    /// Loaded, and perhaps no longer current: see [`Context::catalog`].
    pub(crate) known_catalog: Arc<Catalog>,
    known_root: KnownRoot,
    pub(crate) catalog_cache: CatalogCache,
    owner: Owner,
    pub(crate) locks: LockManager,
    pub(crate) waits: Waits,
    numbers: Numbers,
    pub(crate) work: Work,
    /// Without its limit: see [`Context::temp_space`].
    pub(crate) temp_space: TempSpace,
    hidden_rows: u32,
    tuple_ids: TupleIds,
    random_state: u64,
    first_random_state: u64,
    replay: dependencies::ReplayGuard,
    pub(crate) secrets: SecretNumbers,
    pub(crate) outside: Arc<dyn Outside>,
    pub(crate) notifications: Notifications,
    pub(crate) feeds: KnownFeeds,
    pub(crate) tally: Tally,
    /// Effects of all the session's transactions.
    pub(crate) effects_made: u64,
    /// It has a replication connection, or has made a temporary slot. So it stays at its node.
    pub(crate) is_replicating: bool,
    /// Why the cluster's permissions do not let the session write, if they do not.
    pub(crate) write_refusal: Option<Error>,
}

impl Context {
    pub(crate) fn new(login: &crate::Login, locks: Arc<dyn Locks>) -> Self {
        let mut catalog = Catalog::default();
        catalog.database = DEFAULT_DATABASE;
        catalog::system::add_schemas(&mut catalog);
        // No stored catalog has this version.
        catalog.version = u64::MAX;
        Self {
            transaction: TransactionState::default(),
            statement: StatementState::default(),
            user: login.user.clone(),
            roles: SessionRoles::new(login),
            database: login.database.clone(),
            locale: Locale::default(),
            process_id: login.process_id,
            settings: Settings::new(&login.user),
            query_text: Arc::default(),
            now: 0,
            clock: None,
            transaction_number: 0,
            has_read_ids: false,
            is_read_uncommitted: false,
            placeholders: LazySet::default(),
            sequences: Sequences::default(),
            statements: NamedStatements::default(),
            statement_cache: Arc::default(),
            used_plans: UsedPlans::default(),
            momentary_literals: 0,
            portals: BTreeMap::new(),
            has_moved_held_cursor: false,
            program_changes: Vec::new(),
            notices: Vec::new(),
            changed_settings: Vec::new(),
            programs: Programs::default(),
            temporary: Arc::default(),
            last_temporary: 0,
            temporary_rows: TemporaryRows::default(),
            known_catalog: Arc::new(catalog),
            known_root: KnownRoot::default(),
            catalog_cache: CatalogCache::default(),
            owner: Owner(login.session),
            locks: LockManager::new(locks, Owner(login.session)),
            waits: Waits::default(),
            numbers: Numbers::default(),
            work: Work::default(),
            temp_space: TempSpace::default(),
            hidden_rows: 0,
            tuple_ids: TupleIds::default(),
            random_state: 0,
            first_random_state: 0,
            replay: Default::default(),
            secrets: SecretNumbers::new(login.random_key),
            outside: Arc::new(Nothing),
            notifications: Notifications::default(),
            feeds: KnownFeeds::default(),
            tally: Tally::default(),
            effects_made: 0,
            is_replicating: false,
            write_refusal: None,
        }
    }

    /// Begins a statement. At READ COMMITTED it sees what is committed by now.
    pub(crate) fn begin_statement(&mut self) {
        self.statement.begin(self.now);
        self.program_changes.clear();
        let rows = self.transaction.rows.as_ref();
        self.statement.began_at =
            rows.map(|rows| (rows.savepoint(), rows.read_mark())).unwrap_or_default();
        self.locks.begin_statement();
        self.waits.begin_statement();
        self.sequences.begin_statement();
        // A transaction that begins with locks takes its snapshot afterwards.
        let has_only_locked = self.locks.holds_tables() && self.transaction.may_renew_snapshot();
        if self.transaction.isolation == Isolation::ReadCommitted
            || !self.has_snapshot()
            || has_only_locked
        {
            self.transaction.forget_snapshot();
        }
    }

    /// For a statement that reads on in the snapshot of the one before.
    pub(crate) fn begin_statement_in_snapshot(&mut self) {
        let known = (self.transaction.snapshot_is_current, self.transaction.catalog_is_current);
        self.begin_statement();
        (self.transaction.snapshot_is_current, self.transaction.catalog_is_current) = known;
    }

    /// The statement has its effects, and does not restart any more.
    pub(crate) fn end_attempts(&mut self, uses_snapshot: bool) {
        self.transaction.is_snapshot_used |= uses_snapshot && self.has_snapshot();
        self.locker().forget_guess();
        self.locks.end_restarts();
        self.end_narrow();
    }

    /// Begins to run a statement, for the first time or again after a wait.
    pub(crate) fn begin_attempt(&mut self, run: Run) {
        self.statement.begin_attempt(run);
        self.work.begin_attempt();
        self.tally.begin_attempt();
        if let Some(transaction) = &mut self.transaction.rows {
            transaction.begin_statement();
        }
    }

    /// Runs a statement of a program, which ends before the one around it goes on. If the run
    /// [sees earlier rows](Run::sees_earlier), these are the same as for the statement around it.
    pub(crate) fn nested<T>(
        &mut self,
        run: Run,
        inside: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.locker().stop_guess()?;
        let has_own_snapshot = !run.sees_earlier;
        let outer = std::mem::replace(&mut self.statement.run, run);
        let queued = (
            std::mem::take(&mut self.statement.pending),
            std::mem::take(&mut self.statement.after),
        );
        let written = std::mem::take(&mut self.statement.written);
        let rows = self.transaction.rows.as_mut();
        let depth = has_own_snapshot.then(|| rows.map_or(1, Transaction::enter));
        let entered = self.statement.tables_in_use.enter();
        let result = inside(self);
        self.statement.tables_in_use.leave(entered);
        if let Some((transaction, depth)) = self.transaction.rows.as_mut().zip(depth) {
            transaction.leave(depth);
        }
        self.statement.run = outer;
        (self.statement.pending, self.statement.after) = queued;
        self.statement.written = written;
        result
    }

    /// Goes on with a query that an earlier statement has opened.
    pub(crate) fn in_run<T>(&mut self, run: &mut Run, inside: impl FnOnce(&mut Self) -> T) -> T {
        std::mem::swap(&mut self.statement.run, run);
        // Its rows are kept, whatever becomes of the running statement.
        let was_assuming = self.locks.allow_assuming(false);
        let result = inside(self);
        self.locks.allow_assuming(was_assuming);
        std::mem::swap(&mut self.statement.run, run);
        result
    }

    /// Stored functions with this name, in the order in which they are looked up.
    pub(crate) fn routines(
        &mut self,
        schema: Option<&str>,
        name: &str,
    ) -> Result<Vec<Arc<Routine>>> {
        if schema == Some(TEMPORARY_SCHEMA) {
            let found = self.temporary.iter().filter(|routine| routine.name == name);
            return Ok(found.cloned().collect());
        }
        let catalog = self.catalog()?;
        if catalog.routines.is_empty() {
            return Ok(Vec::new());
        }
        let path = self.settings.search_path.clone();
        let schemas = match schema {
            Some(schema) => vec![schema],
            None => path.iter().map(String::as_str).collect(),
        };
        let schemas = schemas.into_iter().filter_map(|schema| catalog.schema_named(schema));
        let found = schemas.flat_map(|schema| {
            let all = catalog.routines.values();
            all.filter(move |routine| routine.schema == schema && routine.name == name)
        });
        Ok(found.cloned().collect())
    }

    pub(crate) fn is_temporary(&self, routine: &Routine) -> bool {
        self.temporary.iter().any(|known| known.oid == routine.oid)
    }

    pub(crate) fn provide_snapshot(&mut self, snapshot: Arc<dyn RowSnapshot>) {
        self.locks.forbid_guess();
        self.waits.narrow.note_snapshot(snapshot.scope());
        // A snapshot that has failed has the greatest timestamp.
        let (at, first) = (snapshot.timestamp(), &mut self.transaction.first_snapshot);
        *first = Some(first.map_or(at, |first| first.min(at)));
        self.read_from(snapshot);
    }

    fn read_from(&mut self, rows: Arc<dyn RowSnapshot>) {
        let rows = self.with_past(rows);
        let (thread, interrupter) = (self.waits.shared_thread.clone(), self.work.interrupter());
        let snapshot = Arc::new(SettlingSnapshot { rows, thread, interrupter });
        let snapshot = self.temporary_rows.seen_with(snapshot);
        match &mut self.transaction.rows {
            Some(transaction) => transaction.set_snapshot(snapshot),
            none => {
                none.insert(Transaction::new(snapshot)).keep_local(temporary::NUMBERS);
                self.transaction.has_snapshot_isolation = self.settings.has_snapshot_isolation;
            }
        }
        self.transaction.snapshot_is_current = true;
        self.transaction.catalog_is_current = false;
        (self.transaction.is_outdated, self.transaction.newest_snapshot) = (false, None);
    }

    pub(crate) fn version(&self) -> PostgresVersion {
        self.settings.server.version
    }

    pub(crate) fn has_writes(&self) -> bool {
        self.transaction.has_writes()
    }

    pub(crate) fn forms(&self) -> Forms<'_> {
        forms_of(&self.settings, &self.known_catalog, &self.roles, self.transaction.start)
    }

    /// For a function of values.
    pub(crate) fn for_call(&mut self) -> CallContext<'_> {
        let forms =
            forms_of(&self.settings, &self.known_catalog, &self.roles, self.transaction.start);
        CallContext { work: &mut self.work, forms }
    }

    pub(crate) fn refuse_if_read_only(&self, command: &str) -> Result<()> {
        if self.transaction.read_only || self.transaction.past.is_some() {
            let message = format!("cannot execute {command} in a read-only transaction");
            return refuse(state::READ_ONLY_TRANSACTION, message);
        }
        Ok(())
    }

    /// A type as an error message names it, without a modifier.
    pub(crate) fn type_name(&self, kind: DataType) -> String {
        self.known_catalog.shown_type(DataType::plain(kind.oid), &self.settings.search_path)
    }

    /// A read-only transaction may write the session's temporary tables.
    pub(crate) fn check_writable(&self, table: &Relation, command: &str) -> Result<()> {
        if table.is_temporary() { Ok(()) } else { self.refuse_if_read_only(command) }
    }

    /// Has all reads within checked at commit, whatever the isolation.
    pub(crate) fn checked<T>(&mut self, inside: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let isolation = std::mem::replace(&mut self.transaction.isolation, Isolation::Serializable);
        let result = inside(self);
        self.transaction.isolation = isolation;
        result
    }

    /// How reads are checked whose result only the client sees.
    pub(crate) fn look(&self) -> Check {
        self.transaction.look()
    }

    pub(crate) fn get(&mut self, key: &Bytes, check: Check) -> Result<Option<Bytes>> {
        self.charge(1)?;
        Ok(self.transaction()?.get(key, check)?)
    }

    pub(crate) fn scan(
        &mut self,
        span: &Span,
        direction: Direction,
        limit: usize,
        check: Check,
    ) -> Result<Vec<sql_transactions::Row>> {
        self.scan_packed(span, direction, limit, check).map(PackedRows::into_rows)
    }

    pub(crate) fn scan_packed(
        &mut self,
        span: &Span,
        direction: Direction,
        limit: usize,
        check: Check,
    ) -> Result<PackedRows> {
        let rows = self.transaction_for_scan()?.scan_packed(span, direction, limit, check)?;
        self.charge(1 + rows.len())?;
        Ok(rows)
    }

    /// Has the commit refused below feature level 4.
    pub(crate) fn require_level_4(&mut self) -> Result<()> {
        let transaction = self.transaction()?;
        if !transaction.writes(&LEVEL_4_STORAGE.to_be_bytes()) {
            transaction.put(catalog::storage_prefix(LEVEL_4_STORAGE).into(), Bytes::new());
        }
        Ok(())
    }

    /// See [`Transaction::keep_earlier`]. Without a transaction, the first write restarts the
    /// statement.
    pub(crate) fn keep_earlier(&mut self) {
        if let Some(transaction) = &mut self.transaction.rows {
            transaction.keep_earlier();
        }
    }

    /// Reads for a statement of several parts, which all see the rows as they were before it.
    pub(crate) fn scan_earlier(
        &mut self,
        span: &Span,
        direction: Direction,
        limit: usize,
        check: Check,
    ) -> Result<PackedRows> {
        let rows = self.transaction_for_scan()?.scan_earlier(span, direction, limit, check)?;
        self.charge(1 + rows.len())?;
        Ok(rows)
    }

    /// Whether the transaction has its first snapshot already.
    pub(crate) fn has_snapshot(&self) -> bool {
        self.transaction.rows.is_some()
    }

    /// `None` without a snapshot.
    pub(crate) fn known_feature_level(&self) -> Option<u32> {
        self.transaction.rows.as_ref().map(Transaction::feature_level)
    }

    /// Whether the next read has to ask for a snapshot.
    pub(crate) fn lacks_snapshot(&self) -> bool {
        !self.transaction.snapshot_is_current
    }

    /// Ends the transaction, and returns it for its commit.
    pub(crate) fn take_transaction(&mut self) -> Option<Transaction> {
        self.transaction.forget_snapshot();
        self.transaction.rows.take()
    }

    /// Frees the locks of the transaction that has ended.
    pub(crate) fn end_transaction(&mut self) {
        self.forget_changed_catalog();
        self.temporary_rows.forget_pending();
        self.take_transaction();
        // Less is always granted.
        let _ = self.work.hold_written(0);
        self.locks.end_transaction();
        (self.numbers.asked, self.numbers.reserved) = (0, 0..0);
        self.waits.needs_all_groups = false;
        self.sequences.end_transaction();
        self.tuple_ids.end_transaction();
        self.feeds.end_transaction();
        self.transaction.end();
        self.statement.end_transaction();
    }

    /// For changes that PostgreSQL lets writers pass. They depend on the rows that they read.
    pub(crate) fn without_table_locks<T>(
        &mut self,
        inside: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let before = self.locks.skip_table_locks(true);
        let result = inside(self);
        self.locks.skip_table_locks(before);
        result
    }

    /// Must be called for each row, comparison or call of which a client can ask for many.
    pub(crate) fn charge(&mut self, units: usize) -> Result<()> {
        self.work.charge(units)?;
        if self.notices.is_empty() { Ok(()) } else { self.send_notices_if_long() }
    }

    pub(crate) fn notice(&mut self, severity: &'static str, content: Error) {
        self.notices.push(Notice { severity, content });
    }

    /// A key for a row of a table without a primary key; grows with time. No other row gets it.
    pub(crate) fn hidden_key(&mut self) -> [u8; 20] {
        self.hidden_rows = self.hidden_rows.wrapping_add(1);
        let mut key = [0; 20];
        key[..8].copy_from_slice(&self.now.cast_unsigned().to_be_bytes());
        key[8..12].copy_from_slice(&self.hidden_rows.to_be_bytes());
        key[12..].copy_from_slice(&self.owner.0.to_be_bytes());
        key
    }
}

impl Context {
    /// Uniform in [0, 1).
    pub(crate) fn random(&mut self) -> f64 {
        (self.random_bits() >> 11) as f64 / (1_u64 << 53) as f64
    }

    /// What the next random numbers follow from: the session and the time of the first call.
    pub(crate) fn random_state(&mut self) -> u64 {
        if self.random_state == 0 {
            self.random_state =
                self.owner.0.wrapping_mul(0x2545_f491_4f6c_dd1d) ^ self.now.cast_unsigned();
            self.first_random_state = self.random_state;
        }
        self.random_state
    }

    /// Has the random numbers since then come again.
    pub(crate) fn set_random_state(&mut self, state: u64) {
        self.random_state = state;
    }

    /// Where all random numbers stand before a run.
    pub(crate) fn random_mark(&self) -> RandomMark {
        RandomMark { state: self.random_state, secrets: self.secrets.mark() }
    }

    /// The run has left no trace, and the next one draws the same numbers.
    pub(crate) fn replay_random(&mut self, mark: &RandomMark) {
        // The first number of a session fixes those that follow.
        self.random_state = if mark.state == 0 { self.first_random_state } else { mark.state };
        self.secrets.go_back_to(&mark.secrets);
    }

    /// SplitMix64. Not for secrets.
    fn random_bits(&mut self) -> u64 {
        self.random_state = self.random_state().wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut bits = self.random_state;
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        bits ^ (bits >> 31)
    }

    /// No other session of the cluster has this number.
    pub(crate) fn session_number(&self) -> u64 {
        self.owner.0
    }
}

fn forms_of<'a>(
    settings: &'a Settings,
    catalog: &'a Catalog,
    roles: &'a SessionRoles,
    now: i64,
) -> Forms<'a> {
    let (style, roles) = (&settings.style, Some(&*roles.known as _));
    Forms { style, catalog, roles, search_path: &settings.search_path, now }
}
