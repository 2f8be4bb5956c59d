//! `pg_locks`: the locks of all nodes, in the form that queries written for PostgreSQL expect.
//!
//! As there, row locks are not listed. A session that waits for one shows a lock on a tuple, and
//! waits for the transaction id of each holder. That id is the holder's process id.

use std::collections::{BTreeMap, BTreeSet};

use sql_transactions::{Check, LockName, Scope, SessionLock};
use sql_types::value::datum::Datum;

use super::activity::time;
use super::{Table, number};
use crate::activity::{Activity, ClusterActivity};
use crate::catalog::Catalog;
use crate::catalog::databases::Databases;
use crate::context::Context;
use crate::outcome::Result;

type Values = Vec<(&'static str, Datum)>;

/// The columns that only some kinds of locks have.
const NULLABLE: [&str; 10] = [
    "database",
    "relation",
    "page",
    "tuple",
    "virtualxid",
    "transactionid",
    "classid",
    "objid",
    "objsubid",
    "waitstart",
];

pub(super) fn rows(context: &mut Context, catalog: &Catalog, table: &mut Table) -> Result<()> {
    let activity = context.cluster_activity()?;
    let databases = Databases::load(context.transaction()?, Check::Never)?;
    let mut locks: BTreeMap<u64, Vec<&SessionLock>> = BTreeMap::new();
    activity.locks.iter().for_each(|lock| locks.entry(lock.session).or_default().push(lock));
    for session in &activity.sessions {
        let own = locks.remove(&session.number).unwrap_or_default();
        context.charge(1 + own.len())?;
        let database = databases.named(&session.database).map_or(Datum::Null, number);
        let mut rows = Rows { table, session, database };
        rows.of_transaction(&own);
        rows.of_tables(&own, catalog);
        for lock in &own {
            if let LockName::Advisory(name) = LockName::of(&lock.key) {
                rows.of_advisory(name, lock);
            }
        }
        if let Some(lock) = own.iter().find(|lock| !lock.is_granted && is_of_row(lock)) {
            context.charge(activity.locks.len())?;
            rows.of_row_wait(lock, &activity, catalog);
        }
    }
    Ok(())
}

/// The `wait_event` of a session that waits for this lock.
pub(super) fn wait_event(lock: &SessionLock) -> &'static str {
    match LockName::of(&lock.key) {
        LockName::Advisory(_) => "advisory",
        _ if is_of_row(lock) => "transactionid",
        _ => "relation",
    }
}

fn is_of_row(lock: &SessionLock) -> bool {
    matches!(
        LockName::of(&lock.key),
        LockName::Row(_)
            | LockName::Rows(_)
            | LockName::KeysOf(_)
            | LockName::GapBehind(_)
            | LockName::SecondOf(_)
    )
}

/// Adds the rows of one session.
struct Rows<'a> {
    table: &'a mut Table,
    session: &'a Activity,
    database: Datum,
}

impl Rows<'_> {
    fn add(&mut self, kind: &str, mode: &str, is_granted: bool, mut values: Values) {
        values.extend([
            ("locktype", Datum::text(kind)),
            ("virtualtransaction", self.virtual_id()),
            ("pid", Datum::Int(i64::from(self.session.process_id))),
            ("mode", Datum::text(mode)),
            ("granted", Datum::Bool(is_granted)),
            ("fastpath", Datum::Bool(false)),
        ]);
        values.extend((!is_granted).then(|| ("waitstart", time(self.session.changed_at))));
        for column in NULLABLE {
            if values.iter().all(|(name, _)| *name != column) {
                values.push((column, Datum::Null));
            }
        }
        self.table.add(&values);
    }

    fn virtual_id(&self) -> Datum {
        Datum::text(format!("{}/1", self.session.process_id))
    }

    fn of_transaction(&mut self, own: &[&SessionLock]) {
        if self.session.transaction_since.is_some() {
            self.add("virtualxid", "ExclusiveLock", true, vec![("virtualxid", self.virtual_id())]);
        }
        if own.iter().any(|lock| lock.is_granted && !sql_transactions::is_advisory(&lock.key)) {
            let id = Datum::Int(i64::from(self.session.process_id));
            self.add("transactionid", "ExclusiveLock", true, vec![("transactionid", id)]);
        }
    }

    fn of_tables(&mut self, own: &[&SessionLock], catalog: &Catalog) {
        let mode = |lock: &&SessionLock| {
            let (table, shared, exclusive) = match LockName::of(&lock.key) {
                LockName::Table(table) => (table, "RowExclusiveLock", "ShareUpdateExclusiveLock"),
                LockName::Writers(table) => (table, "RowExclusiveLock", "ShareLock"),
                LockName::Referrers(table) => (table, "RowShareLock", "ExclusiveLock"),
                _ => return None,
            };
            let table = catalog.oid_of_cluster_number(table);
            Some((table, if lock.is_exclusive { exclusive } else { shared }, lock.is_granted))
        };
        for (table, mode, is_granted) in own.iter().filter_map(mode).collect::<BTreeSet<_>>() {
            let values = vec![("database", self.database.clone()), ("relation", number(table))];
            self.add("relation", mode, is_granted, values);
        }
    }

    /// The name has the database, and then each number behind a zero.
    fn of_advisory(&mut self, name: &[u8], lock: &SessionLock) {
        let numbers = name.iter().position(|byte| *byte == 0).map_or(&[][..], |end| &name[end..]);
        let read = |part: &[u8]| Some(i64::from_be_bytes(part[1..].try_into().ok()?));
        let (high, low, kind) = match numbers.chunks(9).filter_map(read).collect::<Vec<_>>()[..] {
            [whole] => (whole >> 32, whole, 1),
            [first, second] => (first, second, 2),
            _ => return,
        };
        let values = vec![
            ("database", self.database.clone()),
            ("classid", number(high as u32)),
            ("objid", number(low as u32)),
            ("objsubid", Datum::Int(kind)),
        ];
        let mode = if lock.is_exclusive { "ExclusiveLock" } else { "ShareLock" };
        self.add("advisory", mode, lock.is_granted, values);
    }

    fn of_row_wait(&mut self, lock: &SessionLock, activity: &ClusterActivity, catalog: &Catalog) {
        let mut values = vec![("database", self.database.clone())];
        if let Some(Scope::Rows(storage)) = Scope::of(&lock.key) {
            let table = catalog.relations.values().find(|table| {
                table.storage == storage || table.indexes.iter().any(|one| one.storage == storage)
            });
            values.extend(table.map(|table| ("relation", number(table.oid))));
        }
        let mode = if lock.is_exclusive { "ExclusiveLock" } else { "RowShareLock" };
        self.add("tuple", mode, true, values);
        for holder in activity.blockers(self.session.number) {
            let id = Datum::Int(i64::from(holder));
            self.add("transactionid", "ShareLock", false, vec![("transactionid", id)]);
        }
    }
}
