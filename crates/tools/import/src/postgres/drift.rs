//! Drift: tables whose definitions have changed since they were copied.
//!
//! Logical replication carries no DDL, and none of the values that DDL writes. So a copy counts
//! only while its table has the same *fingerprint* at both servers as before the copy's snapshot.
//! Otherwise the table's changes are passed over, and it is copied again once its columns agree.
//! Not here: other objects than tables, which matter only for the cutover (`comparison`).

use std::collections::{BTreeMap, BTreeSet};

use super::catalog::{self, Name, Table};
use super::session::{Session, parsed};
use super::state::State;
use super::{Sessions, blockers};
use crate::failure::{Failure, Result};

/// Each ALTER of a column writes its row here again, also one that only rewrites the values.
const VERSIONS: &str = "select attrelid, string_agg(a.xmin::text, ' ' order by attnum) \
    from pg_attribute a join pg_class c on c.oid = attrelid \
    where attnum > 0 and c.relkind = 'r' and c.oid >= 16384 group by 1";

/// The labels that the columns of each table can have.
const LABELS: &str = "select distinct n.nspname, c.relname, e.enumlabel from pg_attribute a \
    join pg_class c on c.oid = a.attrelid join pg_namespace n on n.oid = c.relnamespace \
    join pg_type t on t.oid = a.atttypid \
    join pg_enum e on e.enumtypid = case t.typtype when 'e' then t.oid else t.typelem end";

pub(super) struct Drift {
    pub(super) state: State,
    /// All old tables that are not skipped.
    pub(super) tables: Vec<(Table, Standing)>,
    /// Tables that only Quorate has.
    surplus: Vec<Name>,
}

pub(super) enum Standing {
    /// Its changes go to this new table.
    Followed(Table),
    /// It can be copied, and then has this fingerprint.
    Uncopied(u32),
    /// Why it cannot be copied.
    Apart(String),
}

impl Drift {
    pub(super) fn look(sessions: &mut Sessions) -> Result<Drift> {
        let ended = || Failure::Doubtful("the import has ended".to_owned());
        let state = sessions.state()?.ok_or_else(ended)?;
        let Sessions { old, new } = sessions;
        // A change between these reads must not hide behind a newer version.
        let versions = old.rows(VERSIONS)?.into_iter().map(|[oid, all]| Ok((parsed(&oid)?, all)));
        let versions: BTreeMap<u32, String> = versions.collect::<Result<_>>()?;
        let mut new_tables = catalog::tables(new, &state.skipped)?;
        let standing = |table: Table| {
            let copy = new_tables.remove(&table.name);
            let standing = match (Table::difference(&table.columns, copy.as_ref()), copy) {
                (None, Some(copy)) => {
                    let now = fingerprint(&table, versions.get(&table.oid), &copy);
                    let is_copied = matches!(state.tables.get(&table.oid), Some(Some(_)));
                    match is_copied && state.fingerprints.get(&table.oid) == Some(&now) {
                        true => Standing::Followed(copy),
                        false => Standing::Uncopied(now),
                    }
                }
                (why, _) => {
                    Standing::Apart(why.unwrap_or_default() + "; make the same change at Quorate")
                }
            };
            (table, standing)
        };
        let tables = catalog::tables(old, &state.skipped)?.into_values().map(standing).collect();
        let mut drift = Drift { state, tables, surplus: new_tables.into_keys().collect() };
        if drift.uncopied().next().is_some() {
            drift.hold_back(old, new)?;
        }
        Ok(drift)
    }

    /// Sets the uncopied tables apart that must not be published, or whose rows may not fit.
    fn hold_back(&mut self, old: &mut Session, new: &mut Session) -> Result<()> {
        let blockers = blockers::of_tables(old, &self.state.skipped)?;
        let mut labels: BTreeSet<[String; 3]> = old.rows(LABELS)?.into_iter().collect();
        if !labels.is_empty() {
            new.rows(LABELS)?.iter().for_each(|label| _ = labels.remove(label));
        }
        for (Table { name, .. }, standing) in &mut self.tables {
            let blocker = blockers.iter().find(|(of, _)| of == name).map(|(_, why)| *why);
            let label =
                labels.iter().find(|[schema, of, _]| (schema, of) == (&name.schema, &name.name));
            let lack = |[_, _, label]: &[String; 3]| {
                format!("its enum lacks the label {label:?} at Quorate")
            };
            if let Standing::Uncopied(_) = standing
                && let Some(why) = blocker.map(str::to_owned).or(label.map(lack))
            {
                *standing = Standing::Apart(why);
            }
        }
        Ok(())
    }

    /// With their fingerprints.
    pub(super) fn uncopied(&self) -> impl Iterator<Item = (&Table, u32)> {
        self.tables.iter().filter_map(|(table, standing)| match standing {
            Standing::Uncopied(fingerprint) => Some((table, *fingerprint)),
            _ => None,
        })
    }

    /// The tables whose copies no longer count, though the state has them.
    pub(super) fn outdated(&self) -> impl Iterator<Item = &Table> {
        let unfollowed = self.tables.iter().filter(|(_, it)| !matches!(it, Standing::Followed(_)));
        let is_copied = |table: &&Table| matches!(self.state.tables.get(&table.oid), Some(Some(_)));
        unfollowed.map(|(table, _)| table).filter(is_copied)
    }

    /// Whether the follower may pass over the changes of all tables that it does not follow.
    pub(super) fn is_settled(&self) -> bool {
        self.uncopied().next().is_none() && self.outdated().next().is_none()
    }

    /// The tables that cannot be copied, with the reasons.
    pub(super) fn apart(&self) -> impl Iterator<Item = (&Name, &str)> {
        self.tables.iter().filter_map(|(table, standing)| match standing {
            Standing::Apart(why) => Some((&table.name, why.as_str())),
            _ => None,
        })
    }

    pub(super) fn warnings(&self) -> BTreeSet<String> {
        let apart = self.apart().map(|(name, why)| format!("table {name} is not followed: {why}"));
        let surplus =
            self.surplus.iter().map(|name| format!("table {name} exists only at Quorate"));
        apart.chain(surplus).collect()
    }
}

fn fingerprint(old: &Table, versions: Option<&String>, new: &Table) -> u32 {
    let mut parts =
        vec![old.name.sql(), versions.cloned().unwrap_or_default(), new.oid.to_string()];
    let columns = old.columns.iter().chain(&new.columns);
    parts.extend(columns.map(|it| format!("{} {} {}", it.number, it.name, it.data_type)));
    crc32c::crc32c(parts.join("\0").as_bytes())
}
