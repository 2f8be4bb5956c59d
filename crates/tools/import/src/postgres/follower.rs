//! Follows the slot: applies whole transactions in their order, several in one commit.
//!
//! After a refusal, the same transactions get a commit each. So the import stops directly before
//! the one that fails, and can go on once the cause is mended.

use std::collections::BTreeMap;
use std::time::Instant;

use super::applier::Applier;
use super::catalog::{self, Column, Name, Table};
use super::pgoutput::{self, Change, Event, Lsn, Relation};
use super::row_statements::Shape;
use super::session::{Session, parsed, unexpected};
use super::state::State;
use super::{Import, Sessions};
use crate::failure::{Failure, Result, Retries};
use crate::limits::{BATCH_CHANGES, BATCH_PAUSE, BATCH_TIME, STATUS_INTERVAL};
use crate::progress::{Ticker, counted, say, size};

struct Follower<'a> {
    stream: Session,
    old: &'a mut Session,
    applier: Applier<'a>,
    state: State,
    new_tables: &'a BTreeMap<Name, Table>,
    /// The old tables as the stream describes them, and how they are written once that is known.
    relations: BTreeMap<u32, (Relation, Option<Shaped<'a>>)>,
    /// The commit position of the transaction that is arriving.
    open: Option<Lsn>,
    has_changes: bool,
    batch: Batch,
    /// All transactions before it have arrived.
    received: Lsn,
    /// When the last transaction was committed at the old server, if one was applied since the
    /// last report.
    commit_time_us: Option<i64>,
}

/// A new table, and how the changes of the old one are written to it.
type Shaped<'a> = (&'a Table, Shape);

/// What has arrived since the last commit.
struct Batch {
    since: Instant,
    transactions: u64,
    changes: usize,
    commit_time_us: Option<i64>,
}

/// Returns once the stored position has reached `goal`. Transactions up to `careful_until` are
/// committed one by one; a refusal moves it.
pub(super) fn follow(
    import: &Import,
    sessions: &mut Sessions,
    goal: Option<Lsn>,
    careful_until: &mut Lsn,
    retries: &mut Retries,
) -> Result<()> {
    let state = sessions.existing_state()?;
    let start = state.position.ok_or_else(|| unexpected("a position"))?;
    let new_tables = &catalog::tables(&mut sessions.new, &state.skipped)?;
    let mut stream = Session::for_replication(&import.old)?;
    let command = format!(
        "START_REPLICATION SLOT {0} LOGICAL {start} (proto_version '1', publication_names '{0}')\0",
        state.name
    );
    stream.send(b'Q', &[command.as_bytes()])?;
    if goal.is_none() {
        say("following the changes; to cut over, stop the writers and run this with --finish");
    }
    let mut follower = Follower {
        stream,
        old: &mut sessions.old,
        applier: Applier::new(&mut sessions.new, start)?,
        state,
        new_tables,
        relations: BTreeMap::new(),
        open: None,
        has_changes: false,
        batch: Batch::new(),
        received: start,
        commit_time_us: None,
    };
    let followed = follower.run(goal.unwrap_or(Lsn(u64::MAX)), *careful_until);
    if matches!(followed, Err(Failure::Doubtful(_))) {
        *careful_until = follower.open.unwrap_or(follower.received);
    }
    if follower.applier.position() > start {
        *retries = Retries::default();
    }
    followed
}

impl Batch {
    fn new() -> Batch {
        Batch { since: Instant::now(), transactions: 0, changes: 0, commit_time_us: None }
    }
}

impl<'a> Follower<'a> {
    fn run(&mut self, goal: Lsn, careful_until: Lsn) -> Result<()> {
        let (mut ticker, mut confirmed) = (Ticker::start(), Instant::now());
        while self.applier.position() < goal {
            let is_waiting = self.open.is_none() && self.received > self.applier.position();
            let patience = if is_waiting { BATCH_PAUSE } else { STATUS_INTERVAL };
            let message = self.stream.receive_within(patience)?;
            let is_idle = message.is_none();
            match message {
                Some(message) if message.kind == b'd' => {
                    let event = pgoutput::event(message.content);
                    self.take(event.ok_or_else(|| unexpected("a change"))?)?;
                }
                Some(message) if message.kind == b'E' => return Err(self.stream.refusal(&message)),
                Some(message) if matches!(message.kind, b'c' | b'C' | b'Z') => {
                    return Err(Failure::Transient(
                        "the old server has ended the stream".to_owned(),
                    ));
                }
                _ => {}
            }
            let is_urgent = is_idle || self.received <= careful_until;
            let is_due = self.batch.since.elapsed() >= BATCH_TIME
                || self.batch.changes >= BATCH_CHANGES
                || self.batch.changes > 0 && is_urgent
                || self.received >= goal;
            if is_due && self.open.is_none() && self.received > self.applier.position() {
                self.commit()?;
            }
            if confirmed.elapsed() >= STATUS_INTERVAL {
                self.stream.send(b'd', &[&pgoutput::status(self.applier.position())])?;
                confirmed = Instant::now();
            }
            if ticker.is_due() {
                self.report()?;
            }
        }
        Ok(())
    }

    fn take(&mut self, event: Event) -> Result<()> {
        match event {
            Event::Keepalive(sent) if self.open.is_none() => {
                self.received = self.received.max(sent)
            }
            Event::Begin(commit) => self.open = Some(commit),
            Event::Commit { end, time_us } => {
                (self.open, self.received) = (None, self.received.max(end));
                self.batch.transactions += u64::from(std::mem::take(&mut self.has_changes));
                self.batch.commit_time_us = Some(time_us);
            }
            Event::Relation(relation) => _ = self.relations.insert(relation.oid, (relation, None)),
            Event::Change { oid, change } => self.write(oid, Some(&change))?,
            Event::Truncate(oids) => oids.into_iter().try_for_each(|oid| self.write(oid, None))?,
            Event::Keepalive(_) | Event::Other => {}
        }
        Ok(())
    }

    /// Applies a change, or else a TRUNCATE, unless the table's copy has it.
    fn write(&mut self, oid: u32, change: Option<&Change>) -> Result<()> {
        let commit = self.open.ok_or_else(|| unexpected("a transaction"))?;
        // A table without a copy was dropped, or gets a later snapshot.
        if self.state.tables.get(&oid).copied().flatten().is_none_or(|snapshot| commit < snapshot) {
            return Ok(());
        }
        let (relation, known) =
            self.relations.get_mut(&oid).ok_or_else(|| unexpected("a table"))?;
        let (table, shape) = match known {
            Some(known) => known,
            None => known.insert(shape(self.old, relation, self.new_tables)?),
        };
        (self.has_changes, self.batch.changes) = (true, self.batch.changes + 1);
        let Some(change) = change else { return self.applier.truncate(table) };
        let incomplete =
            || Failure::Permanent(format!("a change of table {} lacks values", table.name));
        self.applier.change(table, shape.statement(change).ok_or_else(incomplete)?)
    }

    fn commit(&mut self) -> Result<()> {
        self.applier.commit(self.received, self.batch.transactions)?;
        let batch = std::mem::replace(&mut self.batch, Batch::new());
        self.state.transactions += batch.transactions;
        self.commit_time_us = batch.commit_time_us.or(self.commit_time_us);
        Ok(())
    }

    fn report(&mut self) -> Result<()> {
        let sql = format!(
            "select pg_current_wal_flush_lsn(), restart_lsn, \
            (extract(epoch from clock_timestamp() - '2000-01-01 00:00 UTC') * 1000000)::bigint \
            from pg_replication_slots where slot_name = '{}'",
            self.state.name
        );
        let Some([end, kept, now_us]) = self.old.rows(&sql)?.pop() else { return Ok(()) };
        let (Lsn(end), Lsn(kept)) = (parsed(&end)?, parsed(&kept).unwrap_or_default());
        let behind = end.saturating_sub(self.applier.position().0);
        let delay = match self.commit_time_us.take().filter(|_| behind > 0) {
            Some(time_us) => {
                let delay_us = parsed::<i64>(&now_us)?.saturating_sub(time_us).max(0);
                format!(" ({:.1} s)", delay_us as f64 / 1e6)
            }
            None => String::new(),
        };
        let (applied, kept) =
            (counted(self.state.transactions, "transaction"), end.saturating_sub(kept));
        say(format!(
            "applied {applied}; lag {}{delay}; the slot keeps {} of WAL",
            size(behind),
            size(kept)
        ));
        Ok(())
    }
}

/// Fails unless the new table has the columns that the old one has at this point of the stream.
fn shape<'a>(
    old: &mut Session,
    relation: &Relation,
    new_tables: &'a BTreeMap<Name, Table>,
) -> Result<Shaped<'a>> {
    let name = Name { schema: relation.schema.clone(), name: relation.name.clone() };
    let attributes = relation.attributes.iter();
    let types =
        attributes.clone().map(|it| format!("format_type({}, {})", it.type_oid, it.type_modifier));
    let types = format!("select unnest(array[{}]::text[])", types.collect::<Vec<_>>().join(", "));
    let columns = attributes.zip(old.rows(&types)?);
    let columns =
        columns.map(|(it, [data_type])| Column { name: it.name.clone(), data_type, is_key: false });
    let table = new_tables.get(&name);
    if let Some(why) = Table::difference(&columns.collect::<Vec<_>>(), table) {
        return Err(Failure::Doubtful(format!(
            "table {name}: {why}; make the same change at Quorate"
        )));
    }
    let shaped = table.and_then(|table| Some((table, Shape::of(relation, table)?)));
    Ok(shaped.expect("the table has these columns"))
}
