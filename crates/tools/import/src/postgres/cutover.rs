//! `--finish` and `--abort`. Each first stores its phase and then cleans up, so it can be repeated
//! after a kill, and a running importer sees why its stream has ended.

use super::catalog::{self, Name, Table};
use super::pgoutput::Lsn;
use super::session::{Reconnecting, Session, literal};
use super::state::{Phase, State};
use super::{Checksums, Import, Sessions, checksums, dump, obstacles, publication, schema};
use crate::failure::{Failure, Result, permanent, retrying};
use crate::limits::POLL_INTERVAL;
use crate::progress::{Ticker, counted, object, say, size, warn};

const STILL_WRITTEN: &str =
    "the old database is still written: stop its writers, and run --finish again";

pub(super) fn finish(import: &Import, checksums: Checksums) -> Result<()> {
    let state = import.connect()?.existing_state()?;
    match state.phase {
        Phase::Running => complete(import, checksums)?,
        Phase::Finished => {}
        Phase::Aborted => return permanent("--abort was interrupted: run it again"),
    }
    clean_up(import, &state)?;
    say("finished: point the applications at Quorate");
    Ok(())
}

pub(super) fn abort(import: &Import) -> Result<()> {
    let state = import.connect().and_then(|mut sessions| sessions.existing_state());
    let state = state.inspect_err(|_| advise_of_slots(import))?;
    if state.phase == Phase::Finished {
        return permanent("--finish was interrupted: run it again");
    }
    retrying(|_| Session::open(&import.new)?.execute(&Phase::Aborted.statement()))?;
    clean_up(import, &state)?;
    say("aborted: the slot is gone. Drop the new database before another import");
    Ok(())
}

/// Without the new database it is unknown which slot belongs to this import.
fn advise_of_slots(import: &Import) {
    let slots = Session::open(&import.old).and_then(|mut old| obstacles::slots(&mut old));
    for name in slots.unwrap_or_default() {
        warn(format!(
            "if no import needs the slot {name}, run at the old database: \
            select pg_drop_replication_slot('{name}'); drop publication {name}"
        ));
    }
}

fn clean_up(import: &Import, state: &State) -> Result<()> {
    retrying(|_| publication::remove(&mut Session::open(&import.old)?, &state.name))?;
    retrying(|_| State::remove(&mut Session::open(&import.new)?))
}

/// Everything up to the commit that makes the new database ready.
fn complete(import: &Import, checksums: Checksums) -> Result<()> {
    let state = catch_up(import)?;
    let tables = retrying(|_| imported_tables(&mut import.connect()?, &state))?;
    let differences = match checksums {
        Checksums::Compared => checksums::differences(import, &tables)?,
        Checksums::Skipped => Vec::new(),
    };
    if differences.is_empty() {
        let dump = dump::schema(&import.old)?;
        for title in retrying(|_| schema::changes(&mut Session::open(&import.new)?, &dump))? {
            warn(format!("{title} has changed at the old server; schema changes are not copied"));
        }
        retrying(|_| refresh_views(&mut import.connect()?, &state))?;
        retrying(|_| set_sequences(&mut import.connect()?, &state))?;
    }
    // A transaction that commits between the two looks is seen by the second.
    if retrying(|_| has_writers(import))? || catch_up(import)?.transactions != state.transactions {
        return permanent(STILL_WRITTEN);
    }
    if !differences.is_empty() {
        differences.iter().for_each(object);
        return permanent("the databases differ; the import is not finished");
    }
    let statements = retrying(|_| schema::postponed(&mut import.connect()?, &state))?;
    Reconnecting::to(&import.new).run(|new| {
        if new.execute(&format!("begin; {}", Phase::Finished.statement()))? == 1 {
            statements.iter().try_for_each(|statement| new.execute(statement).map(drop))?;
        }
        new.execute("commit")?;
        match State::read(new)?.map(|state| state.phase) {
            Some(Phase::Finished) => Ok(()),
            _ => permanent("another command has ended the import"),
        }
    })?;
    retrying(|_| obstacles::warn_of_stems(&mut Session::open(&import.old)?, &state.skipped))
}

/// Writes a marker into the old server's WAL, and waits until everything before it is applied. If
/// no importer runs, this process does its work.
fn catch_up(import: &Import) -> Result<State> {
    let marker = "select pg_logical_emit_message(true, 'quorate_import', 'finish')";
    let marker: Lsn = retrying(|_| Session::open(&import.old)?.value(marker))?;
    let (mut careful_until, mut ticker) = (Lsn::default(), Ticker::start());
    retrying(|retries| {
        let mut sessions = import.connect()?;
        loop {
            let state = sessions.existing_state()?;
            let position = state.position.unwrap_or_default();
            if state.phase != Phase::Running {
                return permanent("another command has ended the import");
            } else if sessions.try_lock(&state)? {
                import.advance(&mut sessions, Some(marker), &mut careful_until, retries)?;
                return sessions.existing_state();
            } else if position >= marker {
                return Ok(state);
            } else if ticker.is_due() {
                say(format!("waiting for the importer: lag {}", size(marker.0 - position.0)));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    })
}

/// The old tables. Fails unless each was copied, and has its columns at the new database.
fn imported_tables(sessions: &mut Sessions, state: &State) -> Result<Vec<Table>> {
    let old_tables = catalog::tables(&mut sessions.old, &state.skipped)?;
    let new_tables = catalog::tables(&mut sessions.new, &state.skipped)?;
    let flaw = |Table { oid, name, columns, .. }: &Table| {
        let is_copied = matches!(state.tables.get(oid), Some(Some(_)));
        match Table::difference(columns, new_tables.get(name)) {
            Some(why) => Some(format!("table {name}: {why}; make the same change at Quorate")),
            None if is_copied => None,
            None => Some(format!("table {name} is not copied: restart the importer")),
        }
    };
    let flaws: Vec<String> = old_tables.values().filter_map(flaw).collect();
    flaws.iter().for_each(object);
    match flaws.is_empty() {
        true => Ok(old_tables.into_values().collect()),
        false => permanent("the schemas differ; the import is not finished"),
    }
}

/// A view that reads another one fails until that one has its rows.
fn refresh_views(sessions: &mut Sessions, state: &State) -> Result<()> {
    let (Sessions { old, new }, kind) = (sessions, "MATERIALIZED VIEW");
    let mut views =
        catalog::relations(old, kind, "c.relkind = 'm' and c.relispopulated", &state.skipped)?;
    let count = views.len() as u64;
    let mut refresh = |view: &Name, how: &str| {
        let done = new.execute(&format!("refresh materialized view {} with {how}", view.sql()));
        done.map_err(|failure| failure.of(view.title(kind)))
    };
    // An earlier --finish may have filled them.
    views.iter().try_for_each(|view| refresh(view, "no data").map(drop))?;
    while !views.is_empty() {
        let (before, mut refusal, mut failed) = (views.len(), None, Vec::new());
        for view in views {
            match refresh(&view, "data") {
                Ok(_) => {}
                Err(Failure::Doubtful(why)) => {
                    refusal.get_or_insert(why);
                    failed.push(view);
                }
                Err(failure) => return Err(failure),
            }
        }
        match refusal {
            Some(why) if failed.len() == before => return permanent(why),
            _ => views = failed,
        }
    }
    if count > 0 {
        say(format!("refreshed {}", counted(count, "materialized view")));
    }
    Ok(())
}

fn set_sequences(sessions: &mut Sessions, state: &State) -> Result<()> {
    let Sessions { old, new } = sessions;
    let sequences = catalog::relations(old, "SEQUENCE", "c.relkind = 'S'", &state.skipped)?;
    for sequence in &sequences {
        let name = sequence.sql();
        for [value, is_called] in old.rows(&format!("select last_value, is_called from {name}"))? {
            let [name, value, is_called] = [&name, &value, &is_called].map(|text| literal(text));
            let set = format!("select setval({name}, {value}::bigint, {is_called}::boolean)");
            new.execute(&set).map_err(|failure| failure.of(sequence.title("SEQUENCE")))?;
        }
    }
    if !sequences.is_empty() {
        say(format!("set {}", counted(sequences.len() as u64, "sequence")));
    }
    Ok(())
}

/// Whether a transaction that has written may still commit.
fn has_writers(import: &Import) -> Result<bool> {
    let open = "select from pg_stat_activity where datname = current_database() \
        and backend_xid is not null and backend_type is distinct from 'autovacuum worker' \
        union all select from pg_prepared_xacts where database = current_database()";
    Ok(Session::open(&import.old)?.execute(open)? > 0)
}
