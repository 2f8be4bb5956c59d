//! Checks the bank of the load on tables: each transfer counts once and whole, or not at all, as
//! its client was told. Not here: the clients (`table_load`).

use std::collections::BTreeMap;

use crate::loads::service_log::ServiceLog;
use crate::verdicts::verdict::{Verdict, shortened};

/// Name of the service in the report.
pub(crate) const SERVICE: &str = "tables";

/// The accounts are numbered from 0.
pub(crate) const ACCOUNTS: u64 = 100;
pub(crate) const OPENING_BALANCE: i64 = 1_000;

/// A line of the ledger.
#[derive(Debug, Clone)]
pub(crate) struct Transfer {
    pub(crate) id: String,
    pub(crate) payer: i64,
    pub(crate) payee: i64,
    pub(crate) amount: i64,
}

/// What a member has in the end.
#[derive(Debug, Default)]
pub(crate) struct Bank {
    pub(crate) balances: BTreeMap<i64, i64>,
    pub(crate) ledger: Vec<Transfer>,
}

/// What clients were told, and what is wrong with it.
#[derive(Debug, Default)]
pub(crate) struct Told {
    pub(crate) committed: Vec<String>,
    pub(crate) rolled_back: Vec<String>,
    reads: usize,
    wrong_ledger: Vec<String>,
    wrong_balances: Vec<String>,
    wrong_reads: Vec<String>,
}

impl Told {
    /// Checks one statement's sum of all balances and its number of lines in the ledger.
    /// `committed_before` transfers were acknowledged when it was sent.
    pub(crate) fn read(&mut self, money: i64, lines: i64, committed_before: usize) {
        self.reads += 1;
        let all = OPENING_BALANCE * ACCOUNTS as i64;
        if money != all {
            self.wrong_reads.push(format!("the accounts had {money} together, not {all}"));
        }
        if lines < committed_before as i64 {
            self.wrong_reads.push(format!("a read saw {lines} of {committed_before} transfers"));
        }
    }

    /// Compares what a member has in the end, and notes lost and doubled transfers in `log`.
    pub(crate) fn compare(&mut self, member: &str, bank: &Bank, log: &ServiceLog) {
        let mut balances: BTreeMap<i64, i64> =
            (0..ACCOUNTS as i64).map(|account| (account, OPENING_BALANCE)).collect();
        let mut lines: BTreeMap<&str, usize> = BTreeMap::new();
        for Transfer { id, payer, payee, amount } in &bank.ledger {
            *lines.entry(id).or_default() += 1;
            *balances.entry(*payer).or_default() -= amount;
            *balances.entry(*payee).or_default() += amount;
        }
        for id in self.committed.iter().filter(|id| !lines.contains_key(id.as_str())) {
            log.lost(SERVICE, id);
            self.wrong_ledger.push(format!("{member}: transfer {id} was committed, and is gone"));
        }
        for id in self.rolled_back.iter().filter(|id| lines.contains_key(id.as_str())) {
            self.wrong_ledger.push(format!("{member}: transfer {id} was refused, and is there"));
        }
        for (id, times) in lines.iter().filter(|(_, times)| **times > 1) {
            log.doubled(SERVICE, id);
            self.wrong_ledger.push(format!("{member}: transfer {id} is there {times} times"));
        }
        for (account, expected) in balances {
            let found = bank.balances.get(&account);
            if found != Some(&expected) {
                let found = found.map_or("no row".to_owned(), i64::to_string);
                let complaint = format!("{member}: account {account} has {found}, not {expected}");
                self.wrong_balances.push(complaint);
            }
        }
    }

    /// `missing` has a sentence for each client or member that could not tell what it knows.
    pub(crate) fn judge(self, missing: Vec<String>) -> Vec<Verdict> {
        vec![
            Verdict::new(
                "transfers once",
                "each committed transaction is on every node once, and no aborted one is",
                self.committed.len(),
                shortened([missing, self.wrong_ledger].concat()),
            ),
            Verdict::new(
                "transfers whole",
                "a transaction across two Raft groups is atomic: the balances match the ledger",
                self.committed.len(),
                shortened(self.wrong_balances),
            ),
            Verdict::new(
                "snapshots",
                "each read sees all the money, and the transactions that were committed before it",
                self.reads,
                shortened(self.wrong_reads),
            ),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdicts::verdict::complaints;

    /// A bank in which each of these transfers has moved 7 from account 0 to account 50.
    fn bank(ids: &[&str]) -> Bank {
        let transfer =
            |id: &&str| Transfer { id: (*id).to_owned(), payer: 0, payee: 50, amount: 7 };
        let moved = 7 * ids.len() as i64;
        let mut balances: BTreeMap<i64, i64> = (0..100).map(|id| (id, OPENING_BALANCE)).collect();
        balances.extend([(0, OPENING_BALANCE - moved), (50, OPENING_BALANCE + moved)]);
        Bank { balances, ledger: ids.iter().map(transfer).collect() }
    }

    fn judged(bank: &Bank, log: &ServiceLog) -> Vec<String> {
        let (committed, rolled_back) = (vec!["yes".to_owned()], vec!["no".to_owned()]);
        let mut told = Told { committed, rolled_back, ..Told::default() };
        told.read(100_000, 1, 1);
        told.compare("n1", bank, log);
        complaints(&told.judge(Vec::new()))
    }

    #[test]
    fn a_transfer_without_an_answer_may_be_there_or_not() {
        for ids in [&["yes"][..], &["yes", "unknown"]] {
            assert!(judged(&bank(ids), &ServiceLog::default()).is_empty());
        }
    }

    #[test]
    fn lost_doubled_and_refused_transfers_are_named() {
        let log = ServiceLog::default();
        let expected = [
            "n1: transfer yes was committed, and is gone",
            "n1: transfer no was refused, and is there",
            "n1: transfer unknown is there 2 times",
        ];
        assert_eq!(judged(&bank(&["no", "unknown", "unknown"]), &log), expected);
        let record = &log.take()[SERVICE];
        assert_eq!((record.lost.len(), record.doubled.len()), (1, 1));
    }

    #[test]
    fn a_transfer_that_reached_one_group_is_named() {
        let mut half = bank(&["yes"]);
        half.balances.insert(50, OPENING_BALANCE);
        assert_eq!(judged(&half, &ServiceLog::default()), ["n1: account 50 has 1000, not 1007"]);
    }

    #[test]
    fn a_torn_or_stale_read_is_named() {
        let mut told = Told::default();
        told.read(99_993, 4, 5);
        let torn = "the accounts had 99993 together, not 100000";
        assert_eq!(told.wrong_reads, [torn, "a read saw 4 of 5 transfers"]);
    }
}
