//! The publication and the replication slot at the old server.
//!
//! A table is published before the snapshot of its copy is taken, so the slot has every
//! later change.

use std::collections::BTreeSet;
use std::time::Instant;

use super::catalog;
use super::drift::Drift;
use super::pgoutput::Lsn;
use super::session::{Session, parsed};
use super::state::{State, UPGRADE};
use super::{Import, Sessions};
use crate::failure::{Failure, Result, permanent};
use crate::limits::{LOCK_TIME, POLL_INTERVAL};
use crate::progress::say;

/// Creates what is missing, and makes sure that the slot has lost nothing.
pub(super) fn prepare(import: &Import, sessions: &mut Sessions) -> Result<()> {
    let state = sessions.existing_state()?;
    let name = &state.name;
    let exists = format!("select count(*) from pg_publication where pubname = '{name}'");
    if sessions.old.value::<u32>(&exists)? == 0 {
        if state.position.is_some() {
            return permanent(format!("the publication {name} was dropped: only --abort is left"));
        }
        sessions.old.execute(&format!("create publication {name}"))?;
    }
    publish_tables(sessions)?;
    let Some(position) = state.position else { return create_slot(import, sessions, &state) };
    // The lock is ours, so a process that still uses the slot serves an importer that has gone.
    disconnect(&mut sessions.old, name)?;
    let slot = format!(
        "select confirmed_flush_lsn from pg_replication_slots \
        where slot_name = '{name}' and restart_lsn is not null"
    );
    match sessions
        .old
        .rows(&slot)?
        .pop()
        .map(|[confirmed]| parsed::<Lsn>(&confirmed))
        .transpose()?
    {
        Some(confirmed) if confirmed <= position => Ok(()),
        Some(confirmed) => permanent(format!(
            "the slot {name} is at {confirmed}, but Quorate has only the changes before \
            {position}: only --abort is left"
        )),
        None => {
            permanent(format!("the slot {name} is gone or has lost its WAL: only --abort is left"))
        }
    }
}

/// Brings publication and state in line with the tables that both databases have now.
fn publish_tables(sessions: &mut Sessions) -> Result<()> {
    let drift = Drift::look(sessions)?;
    let (Sessions { old, new }, state, name) = (sessions, &drift.state, &drift.state.name);
    if state.fingerprints.is_empty() {
        new.execute(UPGRADE)?;
    }
    let published = format!(
        "select prrelid from pg_publication_rel join pg_publication p on p.oid = prpubid \
        where pubname = '{name}'"
    );
    let published: BTreeSet<[String; 1]> = old.rows(&published)?.into_iter().collect();
    let is_published = |oid: u32| published.contains(&[oid.to_string()]);
    // The changes of a dropped table must not reach another one that has its name now.
    let existing: BTreeSet<u32> = drift.tables.iter().map(|(table, _)| table.oid).collect();
    for oid in state.tables.keys().filter(|oid| !existing.contains(oid)) {
        new.execute(&format!("delete from quorate_import.tables where old_oid = {oid}"))?;
    }
    let mut known = drift.tables.iter().filter(|(table, _)| state.tables.contains_key(&table.oid));
    if let Some((table, _)) = known.find(|(table, _)| !is_published(table.oid)) {
        // A table that was dropped since the look has left the publication too.
        let why = format!("table {} was removed from the publication {name}", table.name);
        return Err(Failure::Doubtful(why));
    }
    for table in drift.outdated() {
        say(format!("table {} has changed, and needs another copy", table.name));
        let forget = "update quorate_import.tables set snapshot_lsn = null, attempt = null";
        new.execute(&format!("{forget} where old_oid = {}", table.oid))?;
    }
    let uncopied: BTreeSet<_> = drift.uncopied().map(|(table, _)| &table.name).collect();
    if !uncopied.is_empty() {
        let changes = catalog::identity_changes(new, "by default", &state.skipped)?;
        for (_, change) in changes.iter().filter(|(table, _)| uncopied.contains(table)) {
            new.execute(change)?;
        }
    }
    let mut added = Vec::new();
    for (table, _) in drift.uncopied().filter(|(table, _)| !state.tables.contains_key(&table.oid)) {
        if !is_published(table.oid) {
            old.execute(&format!("alter publication {name} add table only {}", table.name.sql()))?;
        }
        added.push(format!("({})", table.oid));
    }
    for rows in added.chunks(500) {
        new.execute(&format!(
            "insert into quorate_import.tables (old_oid) values {}",
            rows.join(", ")
        ))?;
    }
    Ok(())
}

fn create_slot(import: &Import, sessions: &mut Sessions, state: &State) -> Result<()> {
    drop_slot(&mut sessions.old, &state.name)?;
    say("creating the slot, which waits for the old server's open transactions");
    let create =
        format!("CREATE_REPLICATION_SLOT {} LOGICAL pgoutput NOEXPORT_SNAPSHOT", state.name);
    let created = Session::for_replication(&import.old)?.rows(&create)?.pop();
    let [_, start, _, _] = created.unwrap_or_default();
    let Lsn(start) = parsed(&start)?;
    let store = format!(
        "update quorate_import.state set applied_lsn = {start} \
        where applied_lsn is null and phase = 'running'"
    );
    match sessions.new.execute(&store) {
        Ok(1) => Ok(()),
        Err(Failure::Transient(why)) => Err(Failure::Transient(why)),
        // `--abort` may have looked for the slot before it existed.
        refused => {
            drop_slot(&mut sessions.old, &state.name)?;
            refused.and(Err(Failure::Doubtful("the import has ended".to_owned())))
        }
    }
}

pub(super) fn remove(old: &mut Session, name: &str) -> Result<()> {
    drop_slot(old, name)?;
    old.execute(&format!("drop publication if exists {name}")).map(drop)
}

fn drop_slot(old: &mut Session, name: &str) -> Result<()> {
    disconnect(old, name)?;
    let slot = format!("from pg_replication_slots where slot_name = '{name}'");
    old.execute(&format!("select pg_drop_replication_slot(slot_name) {slot}")).map(drop)
}

/// Ends the process that uses the slot.
fn disconnect(old: &mut Session, name: &str) -> Result<()> {
    let (slot, started) =
        (format!("from pg_replication_slots where slot_name = '{name}'"), Instant::now());
    while old.execute(&format!("select pg_terminate_backend(active_pid) {slot} and active"))? > 0 {
        if started.elapsed() > LOCK_TIME {
            return Err(Failure::Transient(format!("the slot {name} is still in use")));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}
