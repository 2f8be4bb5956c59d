//! `--finish` and `--abort`. Each first stores its phase and then cleans up, so it can be repeated
//! after a kill, and a running importer sees why its stream has ended.

use std::collections::BTreeSet;

use super::catalog::{self, Table};
use super::comparison::{self, Comparison};
use super::drift::{Drift, Standing};
use super::dump::Dump;
use super::follower::Troubles;
use super::pgoutput::Lsn;
use super::session::{Reconnecting, Session, literal};
use super::state::{Phase, State};
use super::{
    Checksums, Import, Sessions, blockers, checksums, large_objects, materialized_views,
    publication, roles, skips,
};
use crate::failure::{Failure, Result, permanent, retrying};
use crate::limits::{DRIFT_REST_MIN, POLL_INTERVAL};
use crate::progress::{Ticker, counted, object, say, size, warn};

const STILL_WRITTEN: &str =
    "the old database is still written: stop its writers, and run --finish again";

/// A running importer writes when it publishes a table.
const OF_OTHER_PROGRAMS: &str = "application_name <> current_setting('application_name')";

pub(super) fn finish(
    import: &Import,
    checksums: Checksums,
    accepted: &BTreeSet<String>,
) -> Result<()> {
    let state = import.connect()?.existing_state()?;
    match state.phase {
        Phase::Running => complete(import, checksums, accepted)?,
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
    let slots = Session::open(&import.old).and_then(|mut old| blockers::slots(&mut old));
    for name in slots.unwrap_or_default() {
        warn(format!(
            "if no import needs the slot {name}, run at the old database: \
            select pg_drop_replication_slot('{name}'); drop publication {name}"
        ));
    }
}

fn clean_up(import: &Import, state: &State) -> Result<()> {
    retrying(|_| publication::remove(&mut Session::open(&import.old)?, &state.name))?;
    retrying(|_| comparison::drop_scratch(&mut Session::open(&import.new)?, state))?;
    retrying(|_| State::remove(&mut Session::open(&import.new)?))
}

/// Everything up to the commit that makes the new database ready.
fn complete(import: &Import, checksums: Checksums, accepted: &BTreeSet<String>) -> Result<()> {
    let drift = catch_up(import)?;
    let state = &drift.state;
    let (dump, schemas) = compare_schemas(import, state, accepted)?;
    let tables = followed_tables(&drift, accepted)?;
    let differences = match checksums {
        Checksums::Compared => {
            checksums::differences([&import.old, &import.new], import.jobs, &tables)?
        }
        Checksums::Skipped => Vec::new(),
    };
    if differences.is_empty() {
        retrying(|_| large_objects::copy(&mut import.connect()?, &state.skipped))?;
        retrying(|_| refresh_views(import, state, &schemas.present))?;
        let is_present = |title: &str| schemas.present.contains(title);
        retrying(|_| set_sequences(&mut import.connect()?, &state.skipped, is_present))?;
    }
    // A transaction that commits between the two looks is seen by the second.
    let (has_writers, later) =
        (retrying(|_| has_writers(import, "true"))?, catch_up(import)?.state);
    if has_writers
        || (later.transactions, &later.tables) != (state.transactions, &state.tables)
        || retrying(|_| skips::dump(import, &mut Session::open(&import.old)?, &state.skipped))?
            != dump
        || (differences.is_empty()
            && retrying(|_| large_objects::differ(&mut import.connect()?, &state.skipped))?)
    {
        return permanent(STILL_WRITTEN);
    }
    for (oid, difference) in &differences {
        object(difference);
        retrying(|_| State::distrust(&mut Session::open(&import.new)?, *oid))?;
    }
    if !differences.is_empty() {
        return permanent(
            "the databases differ; the import is not finished. The importer, or the next --finish, \
            copies these tables again",
        );
    }
    let identities = retrying(|_| {
        catalog::identity_changes(&mut Session::open(&import.old)?, "always", &state.skipped)
    })?;
    let apart: BTreeSet<_> = drift.apart().map(|(name, _)| name).collect();
    let identities = identities.into_iter().filter(|(table, _)| {
        schemas.present.contains(&table.title("TABLE")) && !apart.contains(table)
    });
    let statements: Vec<_> =
        identities.map(|(_, change)| change).chain(schemas.postponed).collect();
    Reconnecting::to(import).run(|new| {
        if new.execute(&format!("begin; {}", Phase::Finished.statement()))? == 1 {
            statements.iter().try_for_each(|statement| new.execute(statement).map(drop))?;
        }
        new.execute("commit")?;
        match State::read(new)?.map(|state| state.phase) {
            Some(Phase::Finished) => Ok(()),
            _ => permanent("another command has ended the import"),
        }
    })?;
    retrying(|_| blockers::warn_of_stems(&mut Session::open(&import.old)?, &state.skipped))
}

/// Fails unless the schemas and the roles are equal, but for the `accepted` objects.
pub(super) fn compare_schemas(
    import: &Import,
    state: &State,
    accepted: &BTreeSet<String>,
) -> Result<(Dump, Comparison)> {
    let (dump, schemas) = retrying(|_| {
        let sessions = &mut import.connect()?;
        let dump = skips::dump(import, &mut sessions.old, &state.skipped)?;
        let mut schemas = comparison::compare(import, sessions, (state, &dump), accepted)?;
        let missing = roles::Missing::find(sessions, &dump, &(&state.skipped | accepted))?;
        schemas.differences.extend(missing.differences());
        Ok((dump, schemas))
    })?;
    schemas.differences.iter().for_each(object);
    if !schemas.differences.is_empty() {
        return permanent(
            "the schemas differ; the import is not finished. Make the same changes at Quorate, or \
            accept the difference of an object with --skip",
        );
    }
    Ok((dump, schemas))
}

/// Writes a marker into the old server's WAL, and waits until everything before it is applied, and
/// until all tables are copied that can be. If no importer runs, this process does its work.
fn catch_up(import: &Import) -> Result<Drift> {
    let marker = "select pg_logical_emit_message(true, 'quorate_import', 'finish')";
    let marker: Lsn = retrying(|_| Session::open(&import.old)?.value(marker))?;
    let (mut troubles, mut ticker) = (Troubles::default(), Ticker::start());
    retrying(|retries| {
        let mut sessions = import.connect()?;
        let mut drift = Drift::look(&mut sessions)?;
        loop {
            let position = drift.state.position.unwrap_or_default();
            if drift.state.phase != Phase::Running {
                return permanent("another command has ended the import");
            } else if position >= marker && drift.is_settled() {
                return Ok(drift);
            } else if !drift.is_settled() && has_writers(import, OF_OTHER_PROGRAMS)? {
                // The snapshot of a copy would wait for them.
                return permanent(STILL_WRITTEN);
            } else if sessions.try_lock(&drift.state)? {
                import.advance(&mut sessions, Some(marker), &mut troubles, retries)?;
            } else if ticker.is_due() {
                let tables = counted(drift.uncopied().count() as u64, "table");
                let lag = size(marker.0.saturating_sub(position.0));
                say(format!("waiting for the importer: lag {lag}, {tables} to copy"));
            }
            std::thread::sleep(POLL_INTERVAL);
            // A look at the catalogs costs far more, and only one behind the marker can end this.
            drift.state = sessions.existing_state()?;
            if drift.state.position >= Some(marker) {
                drift = Drift::look(&mut sessions)?;
                if !drift.is_settled() {
                    std::thread::sleep(DRIFT_REST_MIN / 2);
                }
            }
        }
    })
}

/// The old tables. Fails if one cannot be copied, unless it is `accepted`.
fn followed_tables(drift: &Drift, accepted: &BTreeSet<String>) -> Result<Vec<Table>> {
    let mut is_complete = true;
    for (name, why) in drift.apart() {
        if accepted.contains(&name.title("TABLE")) {
            warn(format!("the rows of table {name} are not imported"));
        } else {
            object(format!("TABLE {name}: {why}"));
            is_complete = false;
        }
    }
    if !is_complete {
        return permanent("tables are not copied; the import is not finished");
    }
    let followed = drift.tables.iter().filter(|(_, it)| matches!(it, Standing::Followed(_)));
    Ok(followed.map(|(table, _)| table.clone()).collect())
}

/// `present` has the titles of Quorate's objects.
fn refresh_views(import: &Import, state: &State, present: &BTreeSet<String>) -> Result<()> {
    let mut views =
        materialized_views::populated(&mut Session::open(&import.old)?, &state.skipped)?;
    views.retain(|view| present.contains(&view.title(materialized_views::KIND)));
    let count = views.len() as u64;
    let failures = materialized_views::fill(&mut import.writer()?, views, |new, sql| {
        match new.execute(sql) {
            Err(Failure::Doubtful(why)) => Ok(Some(why)),
            done => done.map(|_| None),
        }
    })?;
    if let Some((title, why)) = failures.first() {
        return permanent(format!("{title}: {why}"));
    } else if count > 0 {
        say(format!("refreshed {}", counted(count, "materialized view")));
    }
    Ok(())
}

pub(super) fn set_sequences(
    sessions: &mut Sessions,
    skipped: &BTreeSet<String>,
    is_present: impl Fn(&str) -> bool,
) -> Result<()> {
    let Sessions { old, new } = sessions;
    let mut sequences = catalog::relations(old, "SEQUENCE", "c.relkind = 'S'", skipped)?;
    sequences.retain(|sequence| is_present(&sequence.title("SEQUENCE")));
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

/// Whether a transaction that has written may still commit, in a session that meets the condition.
fn has_writers(import: &Import, condition: &str) -> Result<bool> {
    let open = format!(
        "select from pg_stat_activity where datname = current_database() and {condition} \
        and backend_xid is not null and backend_type is distinct from 'autovacuum worker' \
        union all select from pg_prepared_xacts where database = current_database()"
    );
    Ok(Session::open(&import.old)?.execute(&open)? > 0)
}
