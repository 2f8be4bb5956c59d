//! Follows the slot: applies whole transactions in their order, several in one commit.
//!
//! A table whose changes no longer fit, as after a migration, is handed back for another copy
//! (`drift`). The other tables go on meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use super::applier::Applier;
use super::catalog::Table;
use super::drift::{Drift, Standing};
use super::pgoutput::{self, Change, Event, Lsn, Relation};
use super::row_statements::Shape;
use super::session::{Session, parsed, sqlstate, unexpected};
use super::state::State;
use super::{Import, Sessions};
use crate::failure::{Failure, Result, Retries};
use crate::limits::{
    BATCH_CHANGES, BATCH_PAUSE, BATCH_TIME, DRIFT_REST_FACTOR, DRIFT_REST_MAX, DRIFT_REST_MIN,
    RECOPIES_MAX, STATUS_INTERVAL,
};
use crate::progress::{Ticker, counted, say, size, warn};

/// Classes of SQLSTATE that a row's values or a table's definition cause.
const MISFITS: [&str; 3] = ["22", "23", "42"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    /// The stored position is at the goal.
    Reached,
    /// Tables have to be published or copied first.
    Drifted,
}

/// What a process remembers from one stream to the next.
#[derive(Default)]
pub(super) struct Troubles {
    /// The old table whose change was refused last.
    refused: Option<u32>,
    /// By oid and fingerprint.
    recopies: BTreeMap<(u32, Option<u32>), u32>,
    /// The warnings that still hold.
    said: BTreeSet<String>,
}

struct Follower<'a> {
    stream: Session,
    sessions: &'a mut Sessions,
    troubles: &'a mut Troubles,
    applier: Applier,
    state: State,
    /// The new tables that get changes, by the oids of the old ones.
    followed: &'a BTreeMap<u32, Table>,
    /// The old tables as the stream describes them, and how they are written once that is known.
    relations: BTreeMap<u32, (Relation, Option<Shape>)>,
    /// The old table that has a column which the new one lacks.
    misfit: Option<u32>,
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

/// What has arrived since the last commit.
struct Batch {
    since: Instant,
    transactions: u64,
    changes: usize,
    commit_time_us: Option<i64>,
}

pub(super) fn follow(
    import: &Import,
    sessions: &mut Sessions,
    goal: Option<Lsn>,
    troubles: &mut Troubles,
    retries: &mut Retries,
) -> Result<Ending> {
    let drift = Drift::look(sessions)?;
    troubles.warn_of(&drift);
    if !drift.is_settled() {
        return Ok(Ending::Drifted);
    }
    let Drift { state, tables, .. } = drift;
    let followed = tables.into_iter().filter_map(|(old, standing)| match standing {
        Standing::Followed(new) => Some((old.oid, new)),
        _ => None,
    });
    let followed = &followed.collect();
    let start = state.position.ok_or_else(|| unexpected("a position"))?;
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
        sessions,
        troubles,
        applier: Applier::new(import.writer()?, start),
        state,
        followed,
        relations: BTreeMap::new(),
        misfit: None,
        open: None,
        has_changes: false,
        batch: Batch::new(),
        received: start,
        commit_time_us: None,
    };
    let ending = match follower.run(goal.unwrap_or(Lsn(u64::MAX))) {
        Err(Failure::Doubtful(why)) => follower.on_refusal(why),
        ending => ending,
    };
    if ending.is_ok() || follower.applier.position() > start {
        *retries = Retries::default();
    }
    ending
}

impl Troubles {
    fn warn_of(&mut self, drift: &Drift) {
        let warnings = drift.warnings();
        warnings.difference(&self.said).for_each(warn);
        self.said = warnings;
    }
}

impl Batch {
    fn new() -> Batch {
        Batch { since: Instant::now(), transactions: 0, changes: 0, commit_time_us: None }
    }
}

impl Follower<'_> {
    fn run(&mut self, goal: Lsn) -> Result<Ending> {
        let mut next_look = Instant::now() + DRIFT_REST_MIN;
        let (mut ticker, mut confirmed) = (Ticker::start(), Instant::now());
        while self.applier.position() < goal {
            let is_waiting = self.open.is_none() && self.received > self.applier.position();
            let timeout = if is_waiting { BATCH_PAUSE } else { STATUS_INTERVAL };
            let message = self.stream.receive_within(timeout)?;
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
            if let Some(oid) = self.misfit {
                return State::distrust(&mut self.sessions.new, oid).map(|()| Ending::Drifted);
            }
            let is_due = self.batch.since.elapsed() >= BATCH_TIME
                || self.batch.changes >= BATCH_CHANGES
                || self.batch.changes > 0 && is_idle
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
            let now = Instant::now();
            if now >= next_look && self.open.is_none() && self.batch.changes == 0 {
                let drift = Drift::look(self.sessions)?;
                self.troubles.warn_of(&drift);
                if !drift.is_settled() {
                    return Ok(Ending::Drifted);
                }
                let rest = DRIFT_REST_FACTOR * now.elapsed();
                next_look = Instant::now() + rest.clamp(DRIFT_REST_MIN, DRIFT_REST_MAX);
            }
        }
        Ok(Ending::Reached)
    }

    /// The first refusal can be a late effect of an earlier try. After the second one, the table is
    /// copied again.
    fn on_refusal(&mut self, why: String) -> Result<Ending> {
        let code = sqlstate(&why);
        let is_misfit = code.is_empty() || MISFITS.iter().any(|class| code.starts_with(class));
        let failed = self.applier.failed.as_ref().filter(|_| is_misfit);
        let failed = self.followed.iter().find(|(_, table)| Some(&table.name) == failed);
        let Some((&oid, _)) = failed else { return Err(Failure::Doubtful(why)) };
        let copy = (oid, self.state.fingerprints.get(&oid).copied());
        let recopies = self.troubles.recopies.entry(copy).or_default();
        if self.troubles.refused.replace(oid) != Some(oid) || *recopies == RECOPIES_MAX {
            return Err(Failure::Doubtful(why));
        }
        (*recopies, self.troubles.refused) = (*recopies + 1, None);
        warn(why);
        State::distrust(&mut self.sessions.new, oid).map(|()| Ending::Drifted)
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
        // Another table was dropped, or gets a later snapshot.
        let Some(table) = self.followed.get(&oid) else { return Ok(()) };
        if self.state.tables.get(&oid).copied().flatten().is_none_or(|snapshot| commit < snapshot) {
            return Ok(());
        }
        let (relation, known) =
            self.relations.get_mut(&oid).ok_or_else(|| unexpected("a table"))?;
        if known.is_none() {
            *known = Shape::of(relation, table);
        }
        let Some(shape) = known else {
            self.misfit = Some(oid);
            return Ok(());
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
        let Some([end, kept, now_us]) = self.sessions.old.rows(&sql)?.pop() else { return Ok(()) };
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
