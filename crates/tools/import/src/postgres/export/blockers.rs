//! What would stop an export, stall its subscription later, or leave rows out.

use std::collections::BTreeSet;

use super::super::Sessions;
use super::super::catalog::{self, OWN_RELATIONS};
use crate::failure::{Result, permanent};
use crate::progress::{counted, object};

/// Holds for a table `c` whose updates cannot be published as it is. Generated columns are not
/// sent.
pub(super) const LACKS_IDENTITY: &str = "c.relkind = 'r' and c.relreplident <> 'f' \
    and not exists (select from pg_index i \
        where i.indexrelid = pg_get_replica_identity_index(c.oid) and not exists ( \
            select from pg_attribute a \
            where a.attrelid = c.oid and a.attnum = any (i.indkey) and a.attgenerated <> ''))";

pub(super) fn of_servers(Sessions { old, new }: &mut Sessions) -> Result<Vec<String>> {
    let is_empty = format!("select not exists (select from {OWN_RELATIONS})");
    let is_superuser = "select current_setting('is_superuser') = 'on'";
    let is_recent = "select current_setting('server_version_num')::int >= 150000";
    let replicates = "select rolsuper or rolreplication from pg_roles where rolname = current_user";
    let checks = [
        (new.value::<String>(&is_empty)?, "the database at PostgreSQL is not empty"),
        (new.value(is_superuser)?, "the user at PostgreSQL is no superuser"),
        (new.value(is_recent)?, "PostgreSQL is older than version 15"),
        (old.value(replicates)?, "the user at Quorate lacks the REPLICATION attribute"),
    ];
    Ok(checks.into_iter().filter(|(holds, _)| holds != "t").map(|it| it.1.to_owned()).collect())
}

/// The session at PostgreSQL must be in a transaction, which has the schema.
pub(super) fn of_tables(Sessions { old, new }: &mut Sessions) -> Result<Vec<String>> {
    let (none, mut found) = (BTreeSet::new(), Vec::new());
    for (condition, why) in [
        ("not pg_has_role(c.relowner, 'usage')", "the user at Quorate does not own it"),
        ("row_security_active(c.oid)", "its policies hide rows from the user at Quorate"),
    ] {
        let tables =
            catalog::relations(old, "TABLE", &format!("c.relkind = 'r' and {condition}"), &none)?;
        found.extend(tables.iter().map(|table| format!("TABLE {table}: {why}")));
    }
    let there = catalog::tables(new, &none)?;
    let without_key = format!("({LACKS_IDENTITY} or c.relreplident = 'f')");
    for table in catalog::relations(old, "TABLE", &without_key, &none)? {
        let Some(table) = there.get(&table).filter(|table| !table.has_key) else { continue };
        // PostgreSQL finds such a row by comparing all its columns.
        let compare = format!("select distinct * from only {} limit 0", table.name.sql());
        if !table.columns.is_empty()
            && let Some(why) = new.attempt(|new| new.execute(&compare).map(drop))?
        {
            found.push(format!("TABLE {}: it needs a primary key, because {why}", table.name));
        }
    }
    Ok(found)
}

/// Fails unless there are none.
pub(super) fn report(found: &[String]) -> Result<()> {
    found.iter().for_each(object);
    match found.len() as u64 {
        0 => Ok(()),
        count => permanent(format!("{}; nothing was changed", counted(count, "obstacle"))),
    }
}
