//! Change chain: a changefeed has each row once, and then each of its changes once, in order.
//!
//! A key's first record creates or reads the row. Each later one begins with the row that the one
//! before has left, so a record that is lost, repeated or out of order breaks the chain. Two lost
//! records can hide each other; [`ChangeChain::check_sent`] finds these.
//!
//! Keys and rows are texts, which are only compared.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// One record of a feed. Tombstones are left out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The row's primary key.
    pub key: String,
    /// `None` if the row was created, or read by the initial snapshot.
    pub before: Option<String>,
    /// `None` if the row was deleted.
    pub after: Option<String>,
}

/// How a feed differs from its table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Violation {
    /// A record does not begin with the row that the earlier ones have left.
    Broken {
        /// The record.
        change: Change,
        /// That row.
        left: Option<String>,
    },
    /// No record has a row that was acknowledged.
    Lost {
        /// The row.
        row: String,
    },
    /// The records end with another row than the table has.
    Differs {
        /// The primary key.
        key: String,
        /// What the records leave.
        replayed: Option<String>,
        /// What the table has.
        stored: Option<String>,
    },
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Violation::Broken { change, left } => write!(f, "{change:?} follows {left:?}"),
            Violation::Lost { row } => write!(f, "no record has the acknowledged row {row}"),
            Violation::Differs { key, replayed, stored } => {
                write!(f, "for {key}, the feed gives {replayed:?} and the table {stored:?}")
            }
        }
    }
}

impl std::error::Error for Violation {}

/// Replays one feed.
#[derive(Clone, Debug, Default)]
pub struct ChangeChain {
    rows: BTreeMap<String, String>,
    sent: BTreeSet<String>,
}

impl ChangeChain {
    /// Takes the next record of its key.
    pub fn apply(&mut self, change: Change) -> Result<(), Violation> {
        let left = self.rows.remove(&change.key);
        if left != change.before || change.before.is_none() && change.after.is_none() {
            return Err(Violation::Broken { change, left });
        }
        if let Some(after) = change.after {
            self.sent.insert(after.clone());
            self.rows.insert(change.key, after);
        }
        Ok(())
    }

    /// For a row that was written and acknowledged after the initial snapshot.
    pub fn check_sent(&self, row: &str) -> Result<(), Violation> {
        if self.sent.contains(row) { Ok(()) } else { Err(Violation::Lost { row: row.to_owned() }) }
    }

    /// For the table's rows by key, once all their records were applied.
    pub fn check_table(&self, table: &BTreeMap<String, String>) -> Result<(), Violation> {
        let mut keys = table.keys().chain(self.rows.keys());
        match keys.find(|key| table.get(*key) != self.rows.get(*key)) {
            None => Ok(()),
            Some(key) => Err(Violation::Differs {
                key: key.clone(),
                replayed: self.rows.get(key).cloned(),
                stored: table.get(key).cloned(),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each pair is a row before and after; a blank stands for none.
    fn replay(records: &[&str]) -> Result<ChangeChain, Violation> {
        let mut chain = ChangeChain::default();
        for record in records {
            let row = |text: &str| (text != " ").then(|| text.to_owned());
            let (before, after) = (row(&record[..1]), row(&record[1..]));
            chain.apply(Change { key: "k".to_owned(), before, after })?;
        }
        Ok(chain)
    }

    #[test]
    fn a_lost_repeated_or_early_record_breaks_the_chain() {
        assert!(replay(&[" a", "ab", "b ", " c"]).is_ok());
        let broken: [&[&str]; 5] =
            [&["ab"], &[" a", " a"], &[" a", "bc"], &[" a", "ab", "ab"], &[" a", "a ", "a "]];
        for records in broken {
            assert!(matches!(replay(records), Err(Violation::Broken { .. })), "{records:?}");
        }
    }

    #[test]
    fn a_whole_chain_can_still_lack_rows() {
        let chain = replay(&[" a", "ab"]).expect("it is whole");
        let table = |rows: &[(&str, &str)]| {
            rows.iter().map(|(key, row)| ((*key).to_owned(), (*row).to_owned())).collect()
        };
        assert_eq!(chain.check_table(&table(&[("k", "b")])), Ok(()));
        for other in [table(&[]), table(&[("k", "c")]), table(&[("k", "b"), ("l", "b")])] {
            assert!(chain.check_table(&other).is_err(), "{other:?}");
        }
        assert_eq!((chain.check_sent("a").is_ok(), chain.check_sent("c").is_ok()), (true, false));
    }
}
