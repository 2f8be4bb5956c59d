//! Finds transactions that need their coordinator although no producer asks: those that take too
//! long, those that are decided but not ended everywhere, and ids that were silent for long.
//!
//! How long a transaction takes is measured by the monotonic clock, from when this coordinator
//! first saw it. The time in the record comes from the wall clock of an earlier one, which may be
//! wrong. Not here: ending them ([`crate::TransactionRequest::LookAfter`]).

use crate::transaction::{Stage, Transaction, TransactionPhase};
use clocks::Monotonic;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Transactions that are ended at the same time, of those that wrote to the same replication
/// groups. If one of these groups does not answer, transactions that wrote to others only do not
/// wait.
const ENDED_AT_ONCE: usize = 100;
/// How long a transactional id is remembered, as Kafka's `transactional.id.expiration.ms`.
const SILENCE_MS: i64 = 7 * 24 * 60 * 60 * 1000;
/// A wall clock that is set forward makes all ids look silent. So they must also be silent for this
/// long while the coordinator watches.
const WATCHED_SILENCE: Duration = Duration::from_secs(24 * 60 * 60);

/// The replication groups with partitions that a transaction wrote to.
type Line = BTreeSet<u32>;

/// A transaction that may have to be ended.
#[derive(Debug)]
struct Watched {
    stage: Stage,
    /// When it was first seen there.
    since: Monotonic,
    tries: u32,
}

/// What a coordinator knows about the transactions that it may have to end.
#[derive(Debug, Default)]
pub struct AbandonedTransactions {
    watched: BTreeMap<String, Watched>,
    /// Ids that the host is busy with.
    under_way: BTreeMap<String, Line>,
}

impl AbandonedTransactions {
    /// Looks at the records of all transactional ids. Returns those that the host is to end now,
    /// side by side. It reports each with [`AbandonedTransactions::on_ended`].
    pub fn look(
        &mut self,
        kept: impl IntoIterator<Item = (String, Transaction)>,
        now: Monotonic,
        now_ms: i64,
    ) -> Vec<(String, Transaction)> {
        let mut before = std::mem::take(&mut self.watched);
        let mut abandoned = Vec::new();
        for (id, transaction) in kept {
            let Some(timeout) = timeout(&transaction, now_ms) else { continue };
            let stage = transaction.stage();
            let known = before.remove(&id).filter(|known| known.stage == stage);
            let known = known.unwrap_or(Watched { stage, since: now, tries: 0 });
            if now.since(known.since) >= timeout && !self.under_way.contains_key(&id) {
                abandoned.push((known.tries, id.clone(), transaction));
            }
            self.watched.insert(id, known);
        }
        // Those that were tried less often have their turn.
        abandoned.sort_by_key(|(tries, ..)| *tries);
        let mut busy: BTreeMap<Line, usize> = BTreeMap::new();
        self.under_way.values().for_each(|line| *busy.entry(line.clone()).or_default() += 1);
        abandoned.retain(|(_, id, transaction)| {
            let line: Line = transaction.partitions.iter().map(|(group, _)| *group).collect();
            let in_line = busy.entry(line.clone()).or_default();
            let has_room = *in_line < ENDED_AT_ONCE;
            if has_room {
                *in_line += 1;
                self.under_way.insert(id.clone(), line);
                self.watched.entry(id.clone()).and_modify(|known| known.tries += 1);
            }
            has_room
        });
        abandoned.into_iter().map(|(_, id, transaction)| (id, transaction)).collect()
    }

    /// The host has done what it could for a transaction. If that failed, it is found again.
    pub fn on_ended(&mut self, id: &str) {
        self.under_way.remove(id);
    }
}

/// How long a transaction may stay where it stands; `None`: there is nothing to do.
fn timeout(transaction: &Transaction, now_ms: i64) -> Option<Duration> {
    match transaction.phase {
        TransactionPhase::Ending { .. } => Some(Duration::ZERO),
        TransactionPhase::Ongoing => {
            Some(Duration::from_millis(u64::try_from(transaction.timeout_ms).unwrap_or(0)))
        }
        TransactionPhase::Idle | TransactionPhase::Ended { .. } => {
            let is_silent = now_ms.saturating_sub(transaction.since_ms) > SILENCE_MS;
            is_silent.then_some(WATCHED_SILENCE)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Monotonic {
        Monotonic(0).after(Duration::from_millis(ms))
    }

    fn begun(groups: &[u32], since_ms: i64) -> Transaction {
        let mut transaction = Transaction::new(7, 100, since_ms);
        transaction.add(groups.iter().map(|group| (*group, 1)), [], since_ms).expect("it begins");
        transaction
    }

    fn ids(found: Vec<(String, Transaction)>) -> Vec<String> {
        found.into_iter().map(|(id, _)| id).collect()
    }

    #[test]
    fn a_timeout_is_measured_by_the_coordinators_own_clock() {
        const DAY_MS: i64 = 24 * 60 * 60 * 1000;
        for since_ms in [-DAY_MS, 0, DAY_MS] {
            let mut abandoned = AbandonedTransactions::default();
            let mut look = |transaction: &Transaction, now| {
                ids(abandoned.look([("t".to_owned(), transaction.clone())], at(now), 0))
            };
            let first = begun(&[16], since_ms);
            assert_eq!(look(&first, 5000), [""; 0], "{since_ms}: it was first seen now");
            assert_eq!(look(&first, 5099), [""; 0], "{since_ms}");
            let second = begun(&[16], since_ms + 50);
            assert_eq!(look(&second, 5100), [""; 0], "{since_ms}: it is the next transaction");
            assert_eq!(look(&second, 5200), ["t"], "{since_ms}");
        }
    }

    #[test]
    fn a_clock_that_is_set_forward_forgets_no_id() {
        let mut abandoned = AbandonedTransactions::default();
        let idle = Transaction::new(7, 100, 0);
        let day = 24 * 60 * 60 * 1000;
        let mut look =
            |now, now_ms| ids(abandoned.look([("t".to_owned(), idle.clone())], at(now), now_ms));
        assert_eq!(look(0, SILENCE_MS), [""; 0]);
        assert_eq!(look(day, SILENCE_MS + 1), [""; 0], "it looks silent since now");
        assert_eq!(look(2 * day - 1, SILENCE_MS + 1), [""; 0]);
        assert_eq!(look(2 * day, SILENCE_MS + 1), ["t"]);
    }

    #[test]
    fn transactions_of_a_silent_group_keep_no_others_waiting() {
        let mut abandoned = AbandonedTransactions::default();
        let decided = |groups: &[u32]| {
            let mut transaction = begun(groups, 0);
            transaction.end(true, 0).expect("it is open");
            transaction
        };
        let lost = |number| (format!("a{number:03}"), decided(&[16, 17]));
        let kept = || (0..250).map(lost).chain([("z".to_owned(), decided(&[16]))]);
        let first = ids(abandoned.look(kept(), at(0), 0));
        assert_eq!((first.len(), &*first[99], &*first[100]), (101, "a099", "z"));
        assert_eq!(ids(abandoned.look(kept(), at(1), 0)), [""; 0], "all of them are under way");
        first.iter().for_each(|id| abandoned.on_ended(id));
        let second = ids(abandoned.look(kept(), at(2), 0));
        assert_eq!((second.len(), &*second[0], &*second[99]), (101, "a100", "a199"));
    }
}
