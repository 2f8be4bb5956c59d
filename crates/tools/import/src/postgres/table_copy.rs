//! Copies the tables that are missing, in the snapshot of a temporary slot.
//!
//! A table arrives in numbered chunks, one transaction each, so a failover costs one chunk. If the
//! snapshot is lost, the unfinished tables begin again in a later one. The follower then skips, for
//! each table, the transactions that its snapshot has.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use super::catalog::Table;
use super::drift::Drift;
use super::pgoutput::Lsn;
use super::session::{Reconnecting, Session, literal, parsed};
use super::state::{PREFIX, random_number};
use super::{Import, Sessions, parallel};
use crate::failure::{Failure, Result, Retries};
use crate::limits::COPY_BYTES;
use crate::progress::{counted, say, size};

struct Round<'a> {
    import: &'a Import,
    /// Valid while the session that has exported it is idle.
    snapshot: String,
    position: Lsn,
    rows: AtomicU64,
    bytes: AtomicU64,
}

/// An old table without a copy.
struct Uncopied {
    table: Table,
    /// From before the snapshot.
    fingerprint: u32,
}

/// One attempt to copy a table.
struct Chunks<'a> {
    new: Reconnecting<'a>,
    table: &'a Table,
    attempt: u64,
    stored: u64,
}

pub(super) fn copy_missing(
    import: &Import,
    sessions: &mut Sessions,
    retries: &mut Retries,
) -> Result<()> {
    loop {
        let (tables, estimate) = missing(sessions)?;
        if tables.is_empty() {
            return Ok(());
        }
        let mut exporter = Session::for_replication(&import.old)?;
        let name = format!("{PREFIX}{:x}_copy", random_number());
        let create =
            format!("CREATE_REPLICATION_SLOT {name} TEMPORARY LOGICAL pgoutput EXPORT_SNAPSHOT");
        let [_, position, snapshot, _] = exporter.rows(&create)?.pop().unwrap_or_default();
        let (rows, bytes) = Default::default();
        let round = Round { import, snapshot, position: parsed(&position)?, rows, bytes };
        let all = counted(tables.len() as u64, "table");
        say(format!("copying {all} with about {}", counted(estimate, "row")));
        let report = |done| {
            let (rows, bytes) =
                (counted(round.rows.load(Relaxed), "row"), size(round.bytes.load(Relaxed)));
            say(format!("copied {done} of {all}: {rows}, {bytes}"));
        };
        let copy = |one: &Uncopied, has_failed: &AtomicBool| {
            round.copy(one, has_failed).map_err(|it| it.of(format!("table {}", one.table.name)))
        };
        let copied = parallel::each(&tables, import.jobs, copy, report);
        if round.rows.load(Relaxed) > 0 && !matches!(copied, Err(Failure::Doubtful(_))) {
            *retries = Retries::default();
        }
        report(copied?.into_iter().filter(|is_copied| *is_copied).count());
    }
}

/// The tables without a copy, the largest first, and about how many rows they have.
fn missing(sessions: &mut Sessions) -> Result<(Vec<Uncopied>, u64)> {
    let drift = Drift::look(sessions)?;
    let published =
        drift.uncopied().filter(|(it, _)| drift.state.tables.get(&it.oid) == Some(&None));
    let mut tables: Vec<_> = published
        .map(|(table, fingerprint)| Uncopied { table: table.clone(), fingerprint })
        .collect();
    let counts = "select oid, greatest(reltuples::bigint, pg_stat_get_live_tuples(oid)) \
        from pg_class where relkind = 'r'";
    let counts = sessions.old.rows(counts)?;
    let counts = counts.iter().map(|[oid, count]| Ok((parsed(oid)?, parsed(count)?)));
    let counts: BTreeMap<u32, u64> = counts.collect::<Result<_>>()?;
    let count = |one: &Uncopied| counts.get(&one.table.oid).copied().unwrap_or(0);
    tables.sort_by_key(|one| std::cmp::Reverse(count(one)));
    let estimate = tables.iter().map(count).sum();
    Ok((tables, estimate))
}

impl Round<'_> {
    /// False if the table must wait for another snapshot.
    fn copy(&self, uncopied: &Uncopied, has_failed: &AtomicBool) -> Result<bool> {
        let table = &uncopied.table;
        let (mut old, oid) = (Session::open(&self.import.old)?, table.oid);
        // TRUNCATE and rewrites hide the rows from earlier snapshots. They give the table
        // a new file.
        let has_rows = format!(
            "begin isolation level repeatable read read only; set transaction snapshot {}; \
            lock table only {} in access share mode; \
            select from pg_class where oid = {oid} and relfilenode = pg_relation_filenode({oid})",
            literal(&self.snapshot),
            table.name.sql(),
        );
        if old.execute(&has_rows)? == 0 {
            return Ok(false);
        }
        let mut chunks = Chunks::begin(self.import, uncopied)?;
        let (mut lines, mut rows, copy) =
            (Vec::new(), 0, format!("copy {} from stdin", table.copied()));
        let mut store = |lines: &[u8], rows: u64, position| {
            chunks.store(position, &|new| new.copy_in(&copy, lines))?;
            self.rows.fetch_add(rows, Relaxed);
            self.bytes.fetch_add(lines.len() as u64, Relaxed);
            Ok(())
        };
        old.run(&format!("copy {} to stdout", table.copied()), &mut |message| {
            if message.kind == b'd' {
                lines.extend_from_slice(&message.content);
                rows += 1;
            }
            if lines.len() >= COPY_BYTES {
                store(&lines, std::mem::take(&mut rows), None)?;
                lines.clear();
                if has_failed.load(Relaxed) {
                    return Err(Failure::Transient("another table has failed".to_owned()));
                }
            }
            Ok(())
        })?;
        store(&lines, rows, Some(self.position)).map(|()| true)
    }
}

impl<'a> Chunks<'a> {
    /// Shuts out earlier attempts, and removes what the table has.
    fn begin(import: &'a Import, uncopied: &'a Uncopied) -> Result<Chunks<'a>> {
        let Uncopied { table, fingerprint } = uncopied;
        let (attempt, oid) = (random_number(), table.oid);
        let mut chunks = Chunks { new: Reconnecting::to(import), table, attempt, stored: 0 };
        let claim = format!(
            "update quorate_import.tables set attempt = {attempt}, chunks = 0, \
            fingerprint = {fingerprint} \
            where old_oid = {oid} and snapshot_lsn is null and attempt is distinct from {attempt}"
        );
        let any_row = format!("{claim}; select from only {} limit 1", table.name.sql());
        if chunks.new.run(|new| new.execute(&any_row))? > 0 {
            chunks.store(None, &|new| empty(new, table))?;
        }
        Ok(chunks)
    }

    /// Commits `write` once. A position marks the table as copied.
    fn store(
        &mut self,
        position: Option<Lsn>,
        write: &dyn Fn(&mut Session) -> Result<()>,
    ) -> Result<()> {
        let own = format!("old_oid = {} and attempt = {}", self.table.oid, self.attempt);
        let (before, after) = (self.stored, self.stored + 1);
        let position = position.map_or("null".to_owned(), |Lsn(position)| position.to_string());
        let count = format!(
            "begin; update quorate_import.tables set chunks = {after}, snapshot_lsn = {position} \
            where {own} and chunks = {before} \
            and exists (select from quorate_import.state where phase = 'running')"
        );
        let is_stored = self.new.run(|new| {
            if new.execute(&count)? == 1 {
                write(new)?;
                return new.execute("commit").map(|_| true);
            }
            let stored = format!(
                "rollback; select from quorate_import.tables where {own} and chunks = {after}"
            );
            Ok(new.execute(&stored)? == 1)
        })?;
        self.stored = after;
        match is_stored {
            true => Ok(()),
            false => Err(Failure::Doubtful("another command has taken over its copy".to_owned())),
        }
    }
}

/// Removes a table's own rows, within a transaction.
pub(super) fn empty(new: &mut Session, table: &Table) -> Result<()> {
    let name = table.name.sql();
    match new.execute(&format!("savepoint emptying; truncate only {name}")) {
        // A foreign key refers to it.
        Err(Failure::Doubtful(_)) => {
            new.execute(&format!("rollback to emptying; delete from only {name}"))
        }
        other => other,
    }?;
    new.execute("release emptying").map(drop)
}
