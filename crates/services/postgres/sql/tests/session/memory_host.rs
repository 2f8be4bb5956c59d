//! Memory host: runs sessions over rows in memory, and checks commits as the state machine does.
//!
//! Results are shown as `psql -A` shows them, so that PostgreSQL can make the expectations.

mod pieces;
mod shared_locks;
mod turns;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use sql::{
    Activity, Answer, DataRow, Error, Interrupt, Login, Need, Outcome, Outside, Request, Session,
    StatementCost, Step, WorkflowStart, state,
};
use sql_rows::{Commit, Read, RowCount, Span, Timestamp, is_lock_mark, is_piece};
use sql_transactions::{Bulk, Direction, LockKeeper, Row, RowSnapshot, Unready};

use self::shared_locks::SharedLocks;
use self::turns::Turns;

/// Versions of each row, the oldest first.
type Versions = BTreeMap<Bytes, Vec<(Timestamp, Option<Bytes>)>>;

#[derive(Default)]
struct Store {
    rows: Versions,
    clock: u64,
    reads: Reads,
    /// Where the last read of each storage has begun.
    last_starts: BTreeMap<[u8; 4], Vec<u8>>,
    pieces_read: usize,
    /// Keys that a refused commit over several groups holds, until a read has settled it.
    prepared: BTreeSet<Bytes>,
    hides_grant_times: bool,
    /// `None` for level 6.
    feature_level: Option<u32>,
}

/// What the host was asked for, in tables and indexes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reads {
    pub(crate) gets: usize,
    pub(crate) scans: usize,
    /// Those that scans have returned, and one for each get.
    pub(crate) rows: usize,
    /// Reads that have begun before the last one in their table or index.
    pub(crate) backward: usize,
}

impl Store {
    fn note_start(&mut self, key: &[u8]) {
        let Some(storage) = key.first_chunk().filter(|_| is_of_table(key)) else { return };
        let last = self.last_starts.insert(*storage, key.to_vec());
        self.reads.backward += usize::from(last.is_some_and(|last| *key < *last));
    }
}

/// The commit as it would be without a stage.
fn with_bulk(mut commit: Commit, bulk: Option<Bulk>) -> Commit {
    let Some(Bulk { keys, ranges, .. }) = bulk else { return commit };
    commit.reads.extend(ranges);
    for staged in keys.within(&Span { start: Bytes::new(), end: vec![0xff; 5].into() }) {
        let sql_rows::StagedKey { key, since, intent } = staged.unwrap();
        commit.reads.extend(since.map(|since| Read { span: Span::key(&key), since }));
        match intent {
            sql_rows::Intent::Put(value) => {
                commit.writes.push(sql_rows::Write { key, value: Some(value) })
            }
            sql_rows::Intent::Delete => commit.writes.push(sql_rows::Write { key, value: None }),
            sql_rows::Intent::Read => {}
        }
    }
    commit
}

/// The keys that lie in the new storages of a bulk.
fn ingested_keys(bulk: &Bulk) -> usize {
    let keys =
        Arc::clone(&bulk.keys).within(&Span { start: Bytes::new(), end: vec![0xff; 5].into() });
    keys.filter(|one| one.as_ref().is_ok_and(|one| bulk.new_storages.has(&one.key))).count()
}

/// Whether a key lies in a table or index, and not in the catalog.
fn is_of_table(key: &[u8]) -> bool {
    key >= &16_384_u32.to_be_bytes()[..]
}

impl Store {
    /// Writes all rows again, as they are.
    fn touch_all(&mut self) {
        self.clock += 1;
        for versions in self.rows.values_mut() {
            let last = versions.last().and_then(|(_, value)| value.clone());
            versions.push((Timestamp(self.clock), last));
        }
    }

    fn commit(&mut self, commit: Commit) -> Outcome {
        let changed = |read: &Read| {
            let mut inside = self.rows.range(read.span.start.clone()..read.span.end.clone());
            let is_newer = |(written, _): &(Timestamp, _)| *written > read.since;
            let counts = |key: &Bytes| is_lock_mark(key) == read.is_of_lock_mark();
            inside.any(|(key, versions)| counts(key) && versions.last().is_some_and(is_newer))
        };
        if commit.reads.iter().any(changed) {
            return Outcome::Conflict;
        }
        self.clock += 1;
        let now = Timestamp(self.clock);
        for write in commit.writes {
            let is_there = self.rows.get(&write.key).and_then(|versions| versions.last());
            let is_absent = is_there.is_none_or(|(_, value)| value.is_none());
            let is_recorded = sql_rows::is_shared(&write.key) || is_lock_mark(&write.key);
            if is_absent && write.value.is_none() && !is_recorded {
                continue;
            }
            self.rows.entry(write.key).or_default().push((now, write.value));
        }
        Outcome::Committed(now)
    }
}

/// Reads that have to wait once before they succeed, as if another transaction held the rows.
#[derive(Default)]
struct Blockers {
    are_there: bool,
    met: Option<Reading>,
    settled: BTreeSet<Reading>,
    /// So many reads of tables find that the snapshot has left out their group.
    misses: usize,
}

/// When, from where, and to where.
type Reading = (Timestamp, Bytes, Bytes);

struct Snapshot {
    store: Arc<Mutex<Store>>,
    at: Timestamp,
    blockers: Arc<Mutex<Blockers>>,
}

impl Snapshot {
    fn wait(&self, start: &[u8], end: &[u8]) -> Result<(), Unready> {
        let mut blockers = self.blockers.lock().unwrap();
        if blockers.misses > 0 && start >= &16_384_u32.to_be_bytes()[..] {
            blockers.misses -= 1;
            return Err(Unready::Missed);
        }
        let bytes = Bytes::copy_from_slice;
        let reading = (self.at, bytes(start), bytes(end));
        if !blockers.are_there || blockers.settled.contains(&reading) {
            return Ok(());
        }
        blockers.met = Some(reading);
        Err(Unready::Unsettled)
    }

    fn seen(&self, versions: &[(Timestamp, Option<Bytes>)]) -> Option<Bytes> {
        versions.iter().rev().find(|(written, _)| *written <= self.at)?.1.clone()
    }
}

impl RowSnapshot for Snapshot {
    fn timestamp(&self) -> Timestamp {
        self.at
    }

    fn feature_level(&self) -> u32 {
        self.store.lock().unwrap().feature_level.unwrap_or(6)
    }

    fn shared_since(&self) -> Option<Timestamp> {
        let store = self.store.lock().unwrap();
        let shared = store.rows.iter().take_while(|(key, _)| !is_of_table(key));
        let shared = shared.filter(|(key, _)| sql_rows::is_shared(key));
        let changes = shared.flat_map(|(_, versions)| versions).map(|(written, _)| *written);
        changes.filter(|written| *written <= self.at).max()
    }

    fn with_newer_shared_rows(&self, read: &mut dyn FnMut(Arc<dyn RowSnapshot>)) {
        let at = Timestamp(self.store.lock().unwrap().clock);
        let newest = Self { store: self.store.clone(), at, blockers: Arc::default() };
        if at > self.at && newest.shared_since() != self.shared_since() {
            read(Arc::new(newest));
        }
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Unready> {
        self.wait(key, &[])?;
        let mut store = self.store.lock().unwrap();
        if store.prepared.contains(key) {
            store.prepared.clear();
            self.blockers.lock().unwrap().met = Some(Reading::default());
            return Err(Unready::Unsettled);
        }
        store.note_start(key);
        store.reads.gets += usize::from(is_of_table(key));
        store.pieces_read += usize::from(is_piece(key));
        store.reads.rows += usize::from(is_of_table(key));
        Ok(store.rows.get(key).and_then(|versions| self.seen(versions)))
    }

    fn scan(&self, span: &Span, direction: Direction, limit: usize) -> Result<Vec<Row>, Unready> {
        self.wait(&span.start, &span.end)?;
        let mut store = self.store.lock().unwrap();
        let rows = store.rows.range(span.start.clone()..span.end.clone());
        let rows = rows.filter(|(key, _)| !is_piece(key));
        let seen = |(key, versions): (&Bytes, &Vec<_>)| Some((key.clone(), self.seen(versions)?));
        let rows: Vec<Row> = match direction {
            Direction::Ascending => rows.filter_map(seen).take(limit).collect(),
            Direction::Descending => rows.rev().filter_map(seen).take(limit).collect(),
        };
        if is_of_table(&span.start) {
            store.note_start(&span.start);
            store.reads.scans += 1;
            store.reads.rows += rows.len();
        }
        Ok(rows)
    }

    fn piece_keys(&self, span: &Span, limit: usize) -> Result<Vec<Bytes>, Unready> {
        let store = self.store.lock().unwrap();
        let all = store.rows.range(span.start.clone()..span.end.clone());
        let pieces = all.filter(|(key, versions)| is_piece(key) && self.seen(versions).is_some());
        Ok(pieces.take(limit).map(|(key, _)| key.clone()).collect())
    }

    fn places(&self, span: &Span) -> Result<Vec<(Span, u32)>, Unready> {
        Ok(vec![(span.clone(), 0)])
    }

    fn count(&self, storage: u32) -> Result<RowCount, Unready> {
        let Span { start, end } = Span::prefix(&storage.to_be_bytes());
        let store = self.store.lock().unwrap();
        let mut count = RowCount::default();
        for (key, versions) in store.rows.range(start..end) {
            if let Some(value) = self.seen(versions) {
                count.rows += u64::from(!is_piece(key));
                count.bytes += (key.len() + value.len()) as u64;
            }
        }
        Ok(count)
    }
}

/// A host with a single topic.
struct OneTopic;

impl Outside for OneTopic {
    fn topic(&self, name: &str, _: bool, _: usize) -> Result<u128, Error> {
        let message = format!("topic \"{name}\" does not exist");
        if name == "orders" { Ok(7) } else { Err(Error::new(state::UNDEFINED_OBJECT, message)) }
    }

    fn existing_topic(&self, name: &str) -> Result<Option<u128>, Error> {
        Ok((name == "orders").then_some(7))
    }

    fn check_new_topic(&self, name: &str) -> Result<(), Error> {
        if name == "orders" {
            Err(Error::new(state::DUPLICATE_OBJECT, "it exists"))
        } else {
            Ok(())
        }
    }

    fn check_put(&self, _: &Bytes, _: &Bytes) -> Result<(), Error> {
        Ok(())
    }

    fn start(&self, start: &WorkflowStart<'_>) -> Result<Bytes, Error> {
        Ok(Bytes::copy_from_slice(start.input.unwrap_or_default().as_bytes()))
    }

    /// All may do what one may, but for strangers.
    fn for_author(&self, user: &str) -> Option<Arc<dyn Outside>> {
        (user != "stranger").then(|| Arc::new(OneTopic) as Arc<dyn Outside>)
    }

    fn activity(&self, _: sql::Reach) -> Vec<Activity> {
        Vec::new()
    }

    fn statements(&self, _: sql::Reach) -> Vec<StatementCost> {
        Vec::new()
    }

    fn stop(&self, _: &Activity, _: bool, _: sql::Reach) -> Result<bool, Error> {
        Ok(false)
    }
}

/// A database that sessions share.
#[derive(Default)]
pub(crate) struct MemoryHost {
    /// Every read has to wait once.
    pub(crate) holds_rows: bool,
    pub(crate) version: sql::PostgresVersion,
    /// Others wait for the thread after so much work.
    pub(crate) gives_way_after: Option<usize>,
    locks: Arc<SharedLocks>,
    sessions: u64,
}

/// One client.
pub(crate) struct Client {
    /// A stand-in while its statement waits in place.
    pub(crate) session: Session,
    turns: Turns,
    store: Arc<Mutex<Store>>,
    locks: Arc<SharedLocks>,
    number: u64,
    /// Fixed, so that results do not depend on it.
    now: i64,
    /// `statement_timeout` passes while a commit is on its way.
    pub(crate) commits_late: bool,
    /// So many times, others change all rows just after it has got a snapshot.
    pub(crate) write_conflicts: u32,
    /// The host does not learn what became of a commit.
    pub(crate) loses_outcomes: bool,
    /// A commit that is refused stays prepared, as in a group that has not heard the decision.
    pub(crate) stays_prepared: bool,
    /// What others do just before its next commit.
    pub(crate) competitor: Option<Box<dyn FnOnce() + Send>>,
    /// So many of its commits come before that.
    pub(crate) competitor_delay: usize,
    /// What others do just after it has got its next snapshot.
    pub(crate) after_snapshot: Option<Box<dyn FnOnce() + Send>>,
    /// What others do during each of its sleeps.
    pub(crate) while_asleep: Option<Box<dyn FnMut() + Send>>,
    pub(crate) sleeps: usize,
    pub(crate) snapshots: usize,
    /// Notices that it has sent before their statement had ended.
    pub(crate) early_notices: usize,
    /// How often it has asked for a reservation.
    pub(crate) reservations: usize,
    /// How often it has asked the leader for locks.
    pub(crate) lock_requests: usize,
    /// As at a follower that has applied nothing since its last snapshot, which has this timestamp.
    pub(crate) guesses: bool,
    last_snapshot: Timestamp,
    /// How often a statement has given way.
    pub(crate) threads: usize,
    /// How many of its transactions were staged.
    pub(crate) stages: usize,
    /// How many of their keys would have been ingested.
    pub(crate) ingested: usize,
    /// What happens while its next stage is logged, and what becomes of that.
    pub(crate) while_staging: Option<Box<dyn FnOnce() -> Result<(), Outcome> + Send>>,
    /// What it has asked to reserve last.
    pub(crate) reserved: Vec<Span>,
    staged: Option<Bulk>,
    is_late: bool,
    gives_way_after: Option<usize>,
    blockers: Arc<Mutex<Blockers>>,
}

impl MemoryHost {
    /// All nodes know the locks that clients ask for.
    pub(crate) fn with_shared_locks() -> MemoryHost {
        let locks = SharedLocks { keeper: Some(Arc::default()), ..SharedLocks::default() };
        MemoryHost { locks: Arc::new(locks), ..MemoryHost::default() }
    }

    /// All nodes know the locks of writers too.
    pub(crate) fn with_leader_for_writes() -> MemoryHost {
        let keeper = Some(Arc::default());
        let locks = SharedLocks { keeper, asks_for_writes: true, ..SharedLocks::default() };
        MemoryHost { locks: Arc::new(locks), ..MemoryHost::default() }
    }

    /// One node to which all locks of writers are delegated.
    pub(crate) fn with_delegated_locks() -> MemoryHost {
        let keeper = Some(Arc::default());
        let locks = SharedLocks {
            keeper,
            asks_for_writes: true,
            is_delegate: true,
            ..SharedLocks::default()
        };
        MemoryHost { locks: Arc::new(locks), ..MemoryHost::default() }
    }

    /// Another node of the same database. It knows only those locks of this one that the leader
    /// has.
    pub(crate) fn another_node(&self) -> MemoryHost {
        let (store, keeper) = (self.locks.store.clone(), self.locks.keeper.clone());
        let (nodes, asks_for_writes) = (self.locks.nodes.clone(), self.locks.asks_for_writes);
        let locks = SharedLocks { store, keeper, nodes, asks_for_writes, ..SharedLocks::default() };
        MemoryHost { locks: Arc::new(locks), sessions: self.sessions + 100, ..*self }
    }

    /// The leader drops all locks, and their holders are not told.
    pub(crate) fn lose_locks(&self) {
        self.locks.keeper.as_ref().unwrap().lock().unwrap().0 = LockKeeper::default();
    }

    /// How many transactions have committed.
    pub(crate) fn clock(&self) -> u64 {
        self.locks.store.lock().unwrap().clock
    }

    /// Whether a commit had something that members below feature level 4 cannot read.
    pub(crate) fn needs_level_4(&self) -> bool {
        let mark = sql_rows::limits::LEVEL_4_STORAGE.to_be_bytes();
        self.locks.store.lock().unwrap().rows.contains_key(&mark[..])
    }

    /// Makes descriptors that another release would have written. Only new sessions see them.
    /// Such a release drops the root's log of changes.
    pub(crate) fn edit_descriptors(&self, from: &str, to: &str) {
        let mut store = self.locks.store.lock().unwrap();
        store.touch_all();
        for (_, versions) in store.rows.iter_mut().filter(|(key, _)| key.starts_with(&[0, 0, 0, 1]))
        {
            if let Some((_, Some(value))) = versions.last_mut() {
                *value = String::from_utf8_lossy(value)
                    .replace(from, to)
                    .replace("\"commits\"", "\"dropped\"")
                    .into();
            }
        }
    }

    pub(crate) fn cached_bytes(&self) -> usize {
        self.locks.statements.bytes()
    }

    /// Sets the feature level of the cluster.
    pub(crate) fn set_feature_level(&self, level: u32) {
        self.locks.store.lock().unwrap().feature_level = Some(level);
    }

    pub(crate) fn raise_feature_level(&self, level: u32) {
        let own = &mut self.locks.store.lock().unwrap().feature_level;
        *own = Some(level).max(*own);
    }

    /// The number of keys that tables, indexes and witnesses have.
    pub(crate) fn keys(&self) -> usize {
        let store = self.locks.store.lock().unwrap();
        let rows = store.rows.iter().filter(|(key, _)| is_of_table(key));
        rows.filter(|(_, versions)| versions.last().unwrap().1.is_some()).count()
    }

    /// The number of pieces in which long rows are stored.
    pub(crate) fn pieces(&self) -> usize {
        let store = self.locks.store.lock().unwrap();
        let is_there = |(key, versions): &(&Bytes, &Vec<(Timestamp, Option<Bytes>)>)| {
            let is_piece = key.get(4..12) == Some(&[u8::MAX; 8][..]);
            is_piece && versions.last().is_some_and(|(_, value)| value.is_some())
        };
        store.rows.iter().filter(is_there).count()
    }

    pub(crate) fn pending_copies(&self) -> Vec<outbox::PendingCopy> {
        let Span { start, end } = Span::prefix(&8_u32.to_be_bytes());
        let store = self.locks.store.lock().unwrap();
        let values = store.rows.range(start..end).filter_map(|(_, all)| all.last()?.1.clone());
        values.map(|value| outbox::PendingCopy::decode(value).unwrap()).collect()
    }

    /// Key and value of all records of changefeeds, in the order of their commits.
    pub(crate) fn feed_records(&self) -> Vec<(String, Option<String>)> {
        let Span { start, end } = Span::prefix(&2_u32.to_be_bytes());
        let mut rows: Vec<_> = {
            let store = self.locks.store.lock().unwrap();
            store.rows.range(start..end).map(|(_, versions)| versions[0].clone()).collect()
        };
        rows.sort_by_key(|(committed, _)| *committed);
        let text = |bytes: Bytes| String::from_utf8(bytes.to_vec()).unwrap();
        let mut effects = Vec::new();
        for (_, row) in rows {
            let (row, stamp) = (row.unwrap(), outbox::Stamp { time_ms: 1, position: Some([2, 3]) });
            match outbox::FeedRecord::unpack(&row).unwrap() {
                Some(records) => {
                    effects.extend(records.into_iter().flat_map(|it| it.stamped(stamp)))
                }
                None => effects.push(outbox::Effect::decode(row).unwrap()),
            }
        }
        let record = |effect| match effect {
            outbox::Effect::Send { key, value, .. } => (text(key.unwrap()), value.map(text)),
            other => panic!("{other:?}"),
        };
        effects.into_iter().map(record).collect()
    }

    pub(crate) fn connect(&mut self) -> Client {
        self.connect_to("postgres").expect("it always exists")
    }

    pub(crate) fn connect_as(&mut self, user: &str) -> Client {
        self.connect_with(user, "postgres").expect("it always exists")
    }

    /// Connects to a database, or returns the error that the client is told.
    pub(crate) fn connect_to(&mut self, database: &str) -> Result<Client, String> {
        self.connect_with("postgres", database)
    }

    fn connect_with(&mut self, user: &str, database: &str) -> Result<Client, String> {
        self.sessions += 1;
        let login = Login {
            user: user.to_owned(),
            database: database.to_owned(),
            process_id: i32::try_from(self.sessions).unwrap(),
            session: self.sessions,
            random_key: u128::from(self.sessions).to_be_bytes(),
        };
        let mut session = Session::new(&login, &[], self.locks.clone()).unwrap();
        session.set_server(sql::Server { version: self.version, has_tls: false }, None);
        session.set_outside(Arc::new(OneTopic));
        session.set_catalogs(self.locks.catalogs.clone());
        session.set_statement_cache(self.locks.statements.clone());
        let mut turns = Turns::default();
        turns.interrupter = session.interrupter();
        let mut client = Client {
            session,
            turns,
            while_asleep: None,
            sleeps: 0,
            snapshots: 0,
            early_notices: 0,
            store: self.locks.store.clone(),
            locks: self.locks.clone(),
            number: self.sessions,
            now: 1_700_000_000_000_000,
            commits_late: false,
            write_conflicts: 0,
            loses_outcomes: false,
            stays_prepared: false,
            competitor: None,
            competitor_delay: 0,
            after_snapshot: None,
            reservations: 0,
            lock_requests: 0,
            guesses: false,
            last_snapshot: Timestamp(0),
            threads: 0,
            stages: 0,
            ingested: 0,
            while_staging: None,
            reserved: Vec::new(),
            staged: None,
            is_late: false,
            gives_way_after: self.gives_way_after,
            blockers: Arc::default(),
        };
        client.blockers.lock().unwrap().are_there = self.holds_rows;
        let steps = client.request(Request::Connect);
        let Some(Step::Failed(error)) = steps.last() else { return Ok(client) };
        let mut shown = String::new();
        show_message("ERROR", error, &mut shown);
        Err(shown)
    }
}

impl Client {
    fn snapshot(&mut self, may_guess: bool) -> Answer {
        let (store, blockers) = (self.store.clone(), self.blockers.clone());
        if self.guesses && may_guess {
            let snapshot = Snapshot { store, at: self.last_snapshot, blockers };
            return Answer::StaleSnapshot(Arc::new(snapshot));
        }
        self.last_snapshot = Timestamp(self.store.lock().unwrap().clock);
        self.snapshots += 1;
        let snapshot = Snapshot { store, at: self.last_snapshot, blockers };
        self.after_snapshot.take().into_iter().for_each(|others| others());
        if self.write_conflicts > 0 {
            self.write_conflicts -= 1;
            self.store.lock().unwrap().touch_all();
        }
        Answer::Snapshot(Arc::new(snapshot))
    }

    fn commit(&mut self, commit: Commit) -> Answer {
        if self.competitor_delay > 0 {
            self.competitor_delay -= 1;
        } else if let Some(competitor) = self.competitor.take() {
            competitor();
        }
        let writes = commit.writes.iter().filter(|_| self.stays_prepared);
        let written = writes.map(|write| write.key.clone()).collect();
        let outcome = self.store.lock().unwrap().commit(commit);
        if outcome == Outcome::Conflict {
            self.store.lock().unwrap().prepared = written;
        }
        self.is_late = self.commits_late;
        Answer::Outcome(if self.loses_outcomes { Outcome::Unknown } else { outcome })
    }

    /// Runs a query that must succeed. Returns its answer, and what it has read.
    pub(crate) fn measure(&mut self, text: &str) -> (String, Reads) {
        self.store.lock().unwrap().reads = Reads::default();
        let answer = self.query(text, "");
        assert!(!answer.contains("ERROR"), "{text}: {answer}");
        (answer, self.store.lock().unwrap().reads)
    }

    /// Number of rows that the session wanted to write when others had changed some of them.
    pub(crate) fn write_conflicts(&mut self) -> usize {
        self.session.take_write_conflicts().len()
    }

    /// `statement_timeout` passes while the next statement runs.
    pub(crate) fn interrupt_soon(&mut self) {
        let interrupter = self.session.interrupter();
        let later = move || {
            std::thread::park_timeout(std::time::Duration::from_millis(300));
            interrupter.interrupt(Interrupt::TimedOut);
        };
        std::thread::Builder::new().spawn(later).expect("a thread can be started");
    }

    pub(crate) fn pass_time(&mut self, micros: i64) {
        self.now += micros;
    }

    /// From now on the session may take so many bytes.
    pub(crate) fn limit_memory(&mut self, most: usize) {
        let pool = Arc::new(memory::Pool::new(usize::MAX));
        let account = memory::Account::new(pool.clone(), most);
        self.session.set_memory(account, memory::Share::new(pool), Arc::default());
    }

    /// Runs the statements of a refused transaction again, as a host does. Returns the last answer.
    pub(crate) fn repeat(&mut self, query: &str) -> String {
        self.session.prepare_retry();
        let answer = self.query(query, "");
        self.session.end_retry(true);
        answer
    }

    pub(crate) fn miss_rows(&mut self, reads: usize) {
        self.blockers.lock().unwrap().misses = reads;
    }

    /// The session leaves its thread.
    pub(crate) fn end_turn(&mut self) {
        self.session.end_turn();
    }

    /// Storages of tables and indexes that have rows, and that are not marked to be deleted.
    pub(crate) fn storages(&self) -> BTreeSet<u32> {
        let (abandoned, first) = (5, 16_384);
        let number = |bytes: &[u8]| bytes.first_chunk().map(|first| u32::from_be_bytes(*first));
        let store = self.store.lock().unwrap();
        let rows = store.rows.iter().filter(|(_, versions)| versions.last().unwrap().1.is_some());
        let (marks, rows): (Vec<_>, Vec<_>) =
            rows.map(|(key, _)| key).partition(|key| number(key) == Some(abandoned));
        let marked: BTreeSet<u32> = marks.iter().filter_map(|key| number(&key[4..])).collect();
        let used = rows.iter().filter_map(|key| number(key)).filter(|storage| *storage >= first);
        used.filter(|storage| !marked.contains(storage)).collect()
    }

    /// How many effects committed transactions have.
    pub(crate) fn effects(&self) -> usize {
        let key = |storage: u32| Bytes::copy_from_slice(&storage.to_be_bytes());
        let rows = &self.store.lock().unwrap().rows;
        [6, 7, 14]
            .map(|storage| rows.range(key(storage)..key(storage + 1)).count())
            .into_iter()
            .sum()
    }

    /// What committed transactions have sent, in the order of their keys.
    pub(crate) fn notifications(&self) -> Vec<String> {
        let [first, end] =
            [11_u32, 12].map(|storage| Bytes::copy_from_slice(&storage.to_be_bytes()));
        let store = self.store.lock().unwrap();
        let sent = store.rows.range(first..end).filter_map(|(_, versions)| versions[0].1.clone());
        sent.map(|value| String::from_utf8_lossy(&value[8..]).replace(char::is_control, " "))
            .collect()
    }

    /// Makes a request, and returns all steps of its answer.
    pub(crate) fn request(&mut self, request: Request) -> Vec<Step> {
        self.is_late = false;
        self.session.begin_turn(self.gives_way_after);
        self.session.start(request);
        let mut steps = Vec::new();
        loop {
            let step = self.next().expect("no other client holds a lock");
            let ends = matches!(step, Step::Done | Step::Failed(_));
            steps.push(step);
            if ends {
                return steps;
            }
        }
    }

    /// Runs a query, and shows its answer as `psql -A` does. `copied` is sent to a COPY. The answer
    /// `waits` means that another client holds a lock, and [`Self::resume`] goes on.
    pub(crate) fn query(&mut self, text: &str, copied: &str) -> String {
        self.is_late = false;
        self.session.begin_turn(self.gives_way_after);
        self.session.start(Request::Query { text: text.to_owned() });
        self.answer(copied)
    }

    /// Goes on with a query that had to wait.
    pub(crate) fn resume(&mut self) -> String {
        self.answer("")
    }

    fn answer(&mut self, copied: &str) -> String {
        let mut shown = String::new();
        let (mut copied, mut has_rows, mut complete) = (Some(copied), false, 0);
        loop {
            match self.next() {
                None => {
                    shown.push_str("waits\n");
                    return shown;
                }
                Some(Step::Need(Need::CopyData)) => match copied.take() {
                    Some(data) => self.session.copy_data(Bytes::copy_from_slice(data.as_bytes())),
                    None => self.session.copy_done(),
                },
                Some(Step::Done) => return shown,
                Some(step) => {
                    let ends = matches!(step, Step::Failed(_));
                    has_rows |= matches!(step, Step::Columns(_) | Step::CopyOut { .. });
                    let writes = |tag: &str| {
                        ["INSERT", "UPDATE", "DELETE"].iter().any(|word| tag.starts_with(word))
                    };
                    if ends {
                        // psql shows no rows of a statement that fails.
                        shown.truncate(complete);
                    }
                    match &step {
                        Step::Complete(tag) if has_rows && !writes(tag) => {}
                        step => show(step, &mut shown),
                    }
                    if matches!(step, Step::Complete(_) | Step::Notice(_)) {
                        complete = shown.len();
                    }
                    has_rows &= !matches!(step, Step::Complete(_));
                    if ends {
                        return shown;
                    }
                }
            }
        }
    }
}

fn show(step: &Step, out: &mut String) {
    match step {
        Step::Columns(columns) => {
            let names: Vec<&str> = columns.iter().map(|column| column.name.as_str()).collect();
            out.push_str(&(names.join("|") + "\n"));
        }
        Step::Row(row) => out.push_str(&(shown_row(row) + "\n")),
        Step::CopyData(data) => out.push_str(&String::from_utf8_lossy(data)),
        Step::Complete(tag) => out.push_str(&format!("{tag}\n")),
        Step::Notice(notice) => show_message(notice.severity, &notice.content, out),
        Step::Failed(error) => show_message("ERROR", error, out),
        _ => {}
    }
}

fn show_message(severity: &str, error: &Error, out: &mut String) {
    out.push_str(&format!("{severity}:  {}: {}\n", error.code.0, error.message));
    if let Some(detail) = &error.detail {
        out.push_str(&format!("DETAIL:  {detail}\n"));
    }
}

fn shown_row(row: &DataRow) -> String {
    let value = |value: Option<&[u8]>| match value {
        Some(value) => String::from_utf8_lossy(value).into_owned(),
        None => "NULL".to_owned(),
    };
    row.values().map(value).collect::<Vec<_>>().join("|")
}
