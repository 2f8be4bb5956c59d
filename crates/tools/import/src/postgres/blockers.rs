//! What would stop an import, or harm the old application, and what deserves a warning. Not here:
//! statements that Quorate refuses (`schema`).

use std::collections::BTreeSet;

use super::catalog::{self, Name};
use super::session::{AS_REPLICA, Session, literal};
use super::skips::UNREADABLE;
use super::state::PREFIX;
use super::{Import, Sessions, large_objects};
use crate::failure::{Failure, Result};
use crate::progress::warn;

/// Generated columns came with this version.
const VERSION_MIN: u32 = 120_000;

/// Conditions of the old server, with what stands in the way if one holds.
const OF_SERVER: [(&str, &str); 6] = [
    (
        "current_setting('wal_level') <> 'logical'",
        "wal_level is not logical: set it, and restart the old server",
    ),
    ("pg_is_in_recovery()", "the old server is a standby: name its primary"),
    (
        "current_setting('max_replication_slots')::int - (select count(*) from \
        pg_replication_slots) < 2",
        "the import needs two free replication slots: raise max_replication_slots",
    ),
    (
        "not has_database_privilege(current_database(), 'create')",
        "creating a publication needs the privilege CREATE on the old database",
    ),
    (
        large_objects::UNREADABLE,
        "the user cannot read all large objects: grant SELECT on them, or import as a superuser",
    ),
    (
        "exists (select from pg_namespace where nspname = 'quorate_import')",
        "the old database has a schema quorate_import, which the import needs for itself",
    ),
];

/// Conditions of an old table `c`.
const OF_TABLE: [(&str, &str); 6] = [
    ("c.relpersistence = 'u'", "it is unlogged, so its changes cannot be followed: make it logged"),
    (
        "c.relpersistence = 'p' and c.relreplident <> 'f' and not exists (select from pg_index i \
        where i.indrelid = c.oid and i.indimmediate and i.indisvalid and case c.relreplident \
        when 'd' then i.indisprimary when 'i' then i.indisreplident end and not exists (select \
        from pg_attribute where attrelid = c.oid and attnum = any (i.indkey) \
        and attgenerated <> ''))",
        "it has no replica identity without generated columns, so publishing it would make its \
        UPDATE and DELETE fail: add a primary key, or run ALTER TABLE … REPLICA IDENTITY FULL",
    ),
    (
        "c.relreplident = 'f' and current_setting('server_version_num')::int >= 180000 and exists \
        (select from pg_attribute where attrelid = c.oid and attgenerated <> '' \
        and not attisdropped)",
        "its full replica identity has a generated column, so publishing it would make its UPDATE \
        and DELETE fail: use a key as its replica identity",
    ),
    ("not pg_has_role(c.relowner, 'usage')", "publishing it needs the privileges of its owner"),
    (UNREADABLE, "the user cannot read it"),
    ("row_security_active(c.oid)", "its policies hide rows: import as a user with BYPASSRLS"),
];

/// Conditions of the old server, with their warnings.
const WARNINGS: [(&str, &str); 3] = [
    (
        "exists (select from pg_largeobject_metadata)",
        "large objects are copied by --finish, while the writers pause",
    ),
    (
        "exists (select from pg_db_role_setting join pg_database d on d.oid = setdatabase \
        where datname = current_database())",
        "settings from ALTER DATABASE and ALTER ROLE are not copied",
    ),
    (
        "exists (select from pg_database where datname = current_database() and \
        datacl is not null)",
        "privileges on the database itself are not copied",
    ),
];

/// Prints warnings, and returns the blockers.
pub(super) fn find(
    import: &Import,
    sessions: &mut Sessions,
    skipped: &BTreeSet<String>,
) -> Result<Vec<String>> {
    let Sessions { old, new } = sessions;
    if old.value::<u32>("show server_version_num")? < VERSION_MIN {
        return crate::failure::permanent("the old server must be PostgreSQL 12 or newer");
    }
    let mut found: Vec<String> = holding(old, &OF_SERVER)?.into_iter().map(str::to_owned).collect();
    found.extend(refusal(Session::for_replication(&import.old), "replication is not possible")?);
    let as_replica = new.execute(&format!("{AS_REPLICA}; reset session_replication_role"));
    found.extend(refusal(as_replica, "the import needs a superuser, such as root")?);
    found.extend(of_tables(old, skipped)?.iter().map(|(name, why)| format!("TABLE {name}: {why}")));
    let unreadable = "case c.relkind when 'S' then not has_sequence_privilege(c.oid, 'select') end";
    let sequences = catalog::relations(old, "SEQUENCE", unreadable, skipped)?;
    found.extend(sequences.iter().map(|name| format!("SEQUENCE {name}: the user cannot read it")));
    holding(old, &WARNINGS)?.into_iter().for_each(warn);
    slots(old)?.iter().for_each(|name| warn(format!("the slot {name} of another import exists")));
    warn_of_collation(old, new)?;
    warn_of_stems(old, skipped)?;
    Ok(found)
}

/// The tables that must not be published, with the reasons.
pub(super) fn of_tables(
    old: &mut Session,
    skipped: &BTreeSet<String>,
) -> Result<Vec<(Name, &'static str)>> {
    let mut found = Vec::new();
    for (condition, why) in OF_TABLE {
        let names =
            catalog::relations(old, "TABLE", &format!("c.relkind = 'r' and {condition}"), skipped)?;
        found.extend(names.into_iter().map(|name| (name, why)));
    }
    Ok(found)
}

/// The slots that imports have at the old database.
pub(super) fn slots(old: &mut Session) -> Result<Vec<String>> {
    let sql = format!(
        "select slot_name from pg_replication_slots where database = current_database() \
        and starts_with(slot_name, '{PREFIX}') and not temporary"
    );
    Ok(old.rows::<1>(&sql)?.into_iter().flatten().collect())
}

pub(super) fn warn_of_stems(old: &mut Session, skipped: &BTreeSet<String>) -> Result<()> {
    let has_vector = "c.relkind in ('r', 'p') and not c.relispartition and exists (select from \
        pg_attribute where attrelid = c.oid and atttypid = 'tsvector'::regtype \
        and attgenerated = '')";
    for name in catalog::relations(old, "TABLE", has_vector, skipped)? {
        warn(format!(
            "TABLE {name}: stems differ, so recompute its tsvector columns after --finish"
        ));
    }
    Ok(())
}

fn holding(old: &mut Session, rules: &[(&str, &'static str)]) -> Result<Vec<&'static str>> {
    let mut found = Vec::new();
    for (condition, sentence) in rules {
        if old.value::<String>(&format!("select {condition}"))? == "t" {
            found.push(*sentence);
        }
    }
    Ok(found)
}

fn refusal<T>(tried: Result<T>, meaning: &str) -> Result<Option<String>> {
    match tried {
        Ok(_) => Ok(None),
        Err(Failure::Doubtful(why)) => Ok(Some(format!("{meaning}: {why}"))),
        Err(failure) => Err(failure),
    }
}

fn warn_of_collation(old: &mut Session, new: &mut Session) -> Result<()> {
    let old: String = old.value(
        "select coalesce(it ->> 'datlocale', it ->> 'daticulocale', it ->> 'datcollate') \
        from pg_database d, to_jsonb(d) it where datname = current_database()",
    )?;
    let new: String = new.value(
        "select coalesce(daticulocale, datcollate) from pg_database where \
        datname = current_database()",
    )?;
    let language = |locale: &str| match locale.split('.').next().unwrap_or(locale) {
        "POSIX" | "PG_UNICODE_FAST" => "c".to_owned(),
        name => name.to_lowercase().replace('-', "_"),
    };
    if language(&old) != language(&new) {
        let remedy = format!("create the new database with LOCALE {}", literal(&old));
        warn(format!("text sorts by {new} at Quorate, and by {old} at the old server: {remedy}"));
    }
    Ok(())
}
