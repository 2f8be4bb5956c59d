//! Audits: one transaction reads the tables, their indexes and their constraints, and holds them
//! against each other and against the ledger.

use super::connection::Connection;
use super::ledger::{Fate, Fates, ONCE, SharedLedger, Stop};
use crate::cluster::witness::{Violation, violation};
use crate::mark::Mark;
use std::collections::{BTreeMap, BTreeSet};

const INDEXES: &str = "an index agrees with its rows";
const CONSTRAINTS: &str = "constraints hold for all rows";

/// The columns of `entries` that may have an index, named `entries_` and the column.
const INDEXED: [&str; 3] = ["account", "amount", "code"];

/// What one snapshot holds.
#[derive(Clone, Debug, Default)]
struct Audit {
    entries: Vec<Entry>,
    balances: BTreeMap<u64, i64>,
    /// For each column with an index: the ids of the rows that it finds.
    indexes: BTreeMap<&'static str, Vec<u64>>,
    constraints: BTreeSet<String>,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    id: u64,
    account: Option<u64>,
    amount: i64,
    code: Option<u64>,
    is_filled: bool,
}

/// Runs one audit.
pub(super) async fn audit(connection: &mut Connection, ledger: &SharedLedger) -> Result<(), Stop> {
    let before = ledger.lock().fates.clone();
    connection.query("begin isolation level repeatable read read only").await?;
    let audit = Audit::read(connection).await?;
    audit.check(&before, &ledger.lock().fates)?;
    connection.query("commit").await?;
    ledger.reach(Mark::SqlAudited);
    Ok(())
}

fn number<T: std::str::FromStr>(text: &str) -> T {
    text.parse().unwrap_or_else(|_| panic!("a column of numbers without NULL has {text}"))
}

impl Audit {
    async fn read(connection: &mut Connection) -> Result<Audit, Stop> {
        let mut audit = Audit::default();
        let entries = "select id, account, amount, code, filled from entries";
        for row in connection.query(entries).await?.rows {
            audit.entries.push(Entry {
                id: number(&row[0]),
                account: row[1].parse().ok(),
                amount: number(&row[2]),
                code: row[3].parse().ok(),
                is_filled: row[4] != "null",
            });
        }
        let balances = connection.query("select id, balance from accounts").await?.rows;
        audit.balances = balances.iter().map(|row| (number(&row[0]), number(&row[1]))).collect();
        let constraints = connection.query("select conname from pg_constraint").await?.rows;
        audit.constraints = constraints.into_iter().flatten().collect();
        for column in INDEXED {
            let index = format!("entries_{column}");
            let exists = format!(
                "select 1 from pg_index where indexrelid = to_regclass('{index}') and indisvalid"
            );
            if connection.query(&exists).await?.rows.is_empty() {
                continue;
            }
            let select = format!("select id from entries where {column} between 0 and 1000000");
            let plan = connection.query(&format!("explain {select}")).await?.rows.concat().concat();
            assert!(plan.contains(&index), "the audit does not read {index}: {plan}");
            let found = connection.query(&select).await?.rows;
            audit.indexes.insert(column, found.iter().map(|row| number(&row[0])).collect());
        }
        Ok(audit)
    }

    /// The fates are those before and after it was read.
    fn check(&self, before: &Fates, after: &Fates) -> Result<(), Violation> {
        self.check_fates(before, after)?;
        self.check_balances()?;
        self.check_indexes()?;
        self.check_constraints()
    }

    fn check_fates(&self, before: &Fates, after: &Fates) -> Result<(), Violation> {
        let mut seen = BTreeSet::new();
        for Entry { id, .. } in &self.entries {
            if !seen.insert(*id) {
                return violation(ONCE, format!("entry {id} is there twice"));
            }
            if !after.contains_key(id) || before.get(id) == Some(&Fate::Absent) {
                return violation(ONCE, format!("entry {id} was removed or never committed"));
            }
        }
        let is_lost = |id: &&u64| {
            before[*id] == Fate::Present && after[*id] == Fate::Present && !seen.contains(*id)
        };
        match before.keys().find(is_lost) {
            Some(id) => violation(ONCE, format!("entry {id} was acknowledged, and is missing")),
            None => Ok(()),
        }
    }

    fn check_balances(&self) -> Result<(), Violation> {
        for (account, balance) in &self.balances {
            let entries = self.entries.iter().filter(|entry| entry.account == Some(*account));
            let sum: i64 = entries.map(|entry| entry.amount).sum();
            if sum != *balance {
                return violation(ONCE, format!("account {account} has {balance}, not {sum}"));
            }
        }
        Ok(())
    }

    fn check_indexes(&self) -> Result<(), Violation> {
        for (column, found) in &self.indexes {
            let has_value = |entry: &&Entry| match *column {
                "account" => entry.account.is_some(),
                "code" => entry.code.is_some(),
                _ => true,
            };
            let rows = self.entries.iter().filter(has_value).map(|entry| entry.id);
            let (mut rows, mut found): (Vec<u64>, _) = (rows.collect(), found.clone());
            rows.sort_unstable();
            found.sort_unstable();
            if rows != found {
                return violation(INDEXES, format!("that of {column} has {found:?}, not {rows:?}"));
            }
        }
        Ok(())
    }

    fn check_constraints(&self) -> Result<(), Violation> {
        let mut codes = BTreeSet::new();
        for entry in &self.entries {
            let is_repeated = entry.code.is_some_and(|code| !codes.insert(code));
            let is_round = entry.code.is_some_and(|code| code.is_multiple_of(5));
            let is_orphan = entry.account.is_some_and(|id| !self.balances.contains_key(&id));
            let broken = [
                ("NOT NULL", !entry.is_filled),
                ("its unique index", is_repeated && self.indexes.contains_key("code")),
                ("its check", is_round && self.constraints.contains("not_round")),
                ("its foreign key", is_orphan && self.constraints.contains("has_account")),
            ];
            if let Some((name, _)) = broken.iter().find(|(_, is_broken)| *is_broken) {
                return violation(CONSTRAINTS, format!("{entry:?} breaks {name}"));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Entries 1 and 2 are there, 3 was removed, and the fate of 4 is unknown.
    fn broken_by(change: impl FnOnce(&mut Audit)) -> Option<&'static str> {
        let entry = |id| Entry { id, account: Some(0), amount: 0, code: Some(id), is_filled: true };
        let mut audit = Audit {
            entries: vec![entry(1), entry(2)],
            balances: [(0, 0)].into(),
            indexes: [("code", vec![2, 1])].into(),
            constraints: ["not_round", "has_account"].map(str::to_owned).into(),
        };
        change(&mut audit);
        let fates =
            (1..).zip([Fate::Present, Fate::Present, Fate::Absent, Fate::Unknown]).collect();
        audit.check(&fates, &fates).err().map(|violation| violation.invariant)
    }

    fn add(audit: &mut Audit, id: u64) {
        audit.entries.push(Entry { id, code: None, ..audit.entries[0] });
    }

    #[test]
    fn rows_that_are_lost_doubled_or_invented_are_found() {
        assert_eq!(broken_by(|_| {}), None);
        assert_eq!(broken_by(|audit| add(audit, 4)), None);
        for id in [2, 3, 5] {
            assert_eq!(broken_by(|audit| add(audit, id)), Some(ONCE), "{id}");
        }
        assert_eq!(broken_by(|audit| audit.entries.truncate(1)), Some(ONCE));
        assert_eq!(broken_by(|audit| audit.entries[0].amount = 1), Some(ONCE));
    }

    #[test]
    fn indexes_and_constraints_that_disagree_with_the_rows_are_found() {
        for found in [vec![1], vec![1, 2, 2], vec![1, 2, 3]] {
            assert_eq!(broken_by(|audit| audit.indexes = [("code", found)].into()), Some(INDEXES));
        }
        assert_eq!(broken_by(|audit| audit.entries[0].is_filled = false), Some(CONSTRAINTS));
        assert_eq!(broken_by(|audit| audit.entries[0].code = Some(2)), Some(CONSTRAINTS));
        assert_eq!(broken_by(|audit| audit.entries[0].code = Some(10)), Some(CONSTRAINTS));
        assert_eq!(broken_by(|audit| audit.entries[0].account = Some(9)), Some(CONSTRAINTS));
    }
}
