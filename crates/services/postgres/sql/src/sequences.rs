//! Sequences: the numbers that a session has taken, and has not used yet.
//!
//! Numbers come from a counter at the leader, or from a transaction of their own on the sequence's
//! row (`session::autonomous`). So a rollback takes no number back, and no session waits for
//! another's commit.
//!
//! A transaction that is retried gets the same numbers again, unless the sequence was set back
//! meanwhile and will give them to others. So the row has an *epoch*, which changes then.
//!
//! Numbers that are drawn under a lock must follow the order of that lock. A statement takes them
//! early: in blocks, and under locks that it only assumes. After a wait these are *doubtful*, and
//! are dropped if another session has taken greater ones.

mod number_list;
mod stored_row;

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use sql_transactions::{NumberBlock, SequenceState, UnusedNumbers};

use self::number_list::NumberList;
pub(crate) use self::stored_row::{
    new_epoch, next_block, put_own, read_row, sequence_key, void_counter,
};
use crate::catalog::temporary;
use crate::lazy::{LazyMap, LazySet};
use crate::limits::SEQUENCE_BLOCK;

#[derive(Debug, Default)]
pub(crate) struct Sequences {
    /// Numbers that the running statement has taken and not used.
    taken: BTreeMap<u32, VecDeque<i64>>,
    /// Numbers that a run has used before it was undone. The next run gets them again.
    again: BTreeMap<u32, NumberList>,
    /// Numbers of a transaction that runs again.
    replayed: BTreeMap<u32, NumberList>,
    /// In which epoch of each sequence the session took its last numbers.
    epochs: BTreeMap<u32, i64>,
    /// The last numbers that it took, as far as they follow each other.
    blocks: BTreeMap<u32, (NumberBlock, Source)>,
    /// How many rows the running statement inserts, if it is known.
    rows: usize,
    /// Numbers that the running statement has used, those of its functions included.
    used: BTreeMap<u32, NumberList>,
    /// How many it had used when it last dropped the rest of a block. Blocks begin small again.
    dropped_at: LazyMap<u32, usize>,
    /// How often another transaction has come first.
    waits: u64,
    /// How many of the used ones the last run has drawn while it had all its locks.
    firm: LazyMap<u32, usize>,
    /// How many numbers a run may use before it comes to doubtful ones.
    doubtful_from: LazyMap<u32, usize>,
    current: Arc<Current>,
    /// The same where the open transaction would begin again.
    current_before_transaction: Arc<Current>,
    /// What `setval` has last set in the running statement, and how many numbers were used before.
    set: LazyMap<u32, (SequenceState, usize)>,
    /// Numbers that the open transaction, or the one that has just ended, has used before.
    spent: BTreeMap<u32, NumberList>,
    /// What sequences had reached when the running statement looked, by their cluster numbers.
    seen: LazyMap<u32, SequenceState>,
    /// Created or restarted by the open transaction, which counts them itself.
    own: LazySet<u32>,
}

/// What `currval` and `lastval` answer.
#[derive(Clone, Debug, Default)]
struct Current {
    numbers: BTreeMap<u32, i64>,
    last: Option<u32>,
}

/// Where a run has begun.
pub(crate) struct SequenceMark {
    current: Arc<Current>,
    used: Vec<(u32, usize)>,
}

/// What has given a block of numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Counter,
    Row,
}

/// Numbers that a statement has taken and not used.
pub(crate) struct LeftOver {
    pub(crate) oid: u32,
    pub(crate) numbers: UnusedNumbers,
    pub(crate) source: Source,
}

impl Sequences {
    /// The next number that this session has taken; `None` if it has to take more.
    pub(crate) fn next(&mut self, oid: u32) -> Option<i64> {
        let first = |numbers: &mut BTreeMap<u32, NumberList>| numbers.get_mut(&oid)?.pop_front();
        let number = first(&mut self.again)
            .or_else(|| first(&mut self.replayed))
            .or_else(|| self.taken.get_mut(&oid)?.pop_front())?;
        self.used.entry(oid).or_default().push(number);
        self.note(oid, number);
        Some(number)
    }

    pub(crate) fn waits(&self) -> u64 {
        self.waits
    }

    pub(crate) fn used_count(&self, oid: u32) -> usize {
        self.used.get(&oid).map_or(0, NumberList::len)
    }

    fn has_set(&self, oid: u32) -> bool {
        self.set.contains_key(&oid)
    }

    /// The run has drawn its last number while it had all its locks.
    pub(crate) fn note_firm(&mut self, oid: u32) {
        let used = self.used_count(oid);
        self.firm.insert(oid, used);
    }

    /// Another transaction has come first, and may have taken numbers.
    pub(crate) fn note_wait(&mut self) {
        self.waits += 1;
        for oid in self.taken.keys().filter(|oid| !temporary::is_number(**oid)) {
            let firm = self.firm.get(oid).copied().unwrap_or(0);
            let from = self.doubtful_from.entry(*oid).or_insert(firm);
            *from = firm.min(*from);
        }
        if self.taken.keys().any(|oid| !temporary::is_number(*oid)) {
            self.seen.clear();
        }
    }

    /// Whether [`Self::settle_doubt`] must come before the next number.
    pub(crate) fn is_next_doubtful(&mut self, oid: u32) -> bool {
        let used = self.used_count(oid);
        if self.doubtful_from.get(&oid).is_none_or(|from| used < *from) {
            return false;
        }
        let is_settled = self.unused(oid).is_none();
        if is_settled {
            self.doubtful_from.remove(&oid);
        }
        !is_settled
    }

    /// Drops the unused numbers, unless they are the last ones that the sequence has given out.
    pub(crate) fn settle_doubt(&mut self, oid: u32, reached: SequenceState, increment: i64) {
        self.doubtful_from.remove(&oid);
        let Some((first, count)) = self.unused(oid) else { return };
        let steps = count as i128 - i128::from(reached.called);
        if i128::from(first) + steps * i128::from(increment) != i128::from(reached.last) {
            self.again.remove(&oid);
            self.taken.remove(&oid);
            let used = self.used_count(oid);
            self.dropped_at.insert(oid, used);
        }
    }

    /// The first number that the run has not used, and how many there are.
    fn unused(&self, oid: u32) -> Option<(i64, usize)> {
        let (again, taken) = (self.again.get(&oid), self.taken.get(&oid));
        let first = again.and_then(NumberList::front).or_else(|| taken?.front().copied())?;
        Some((first, again.map_or(0, NumberList::len) + taken.map_or(0, VecDeque::len)))
    }

    pub(crate) fn note(&mut self, oid: u32, number: i64) {
        self.note_current(oid, number);
        Arc::make_mut(&mut self.current).last = Some(oid);
    }

    /// `setval` changes what `currval` returns, but not which sequence `lastval` speaks of.
    pub(crate) fn note_current(&mut self, oid: u32, number: i64) {
        Arc::make_mut(&mut self.current).numbers.insert(oid, number);
    }

    pub(crate) fn provide(&mut self, oid: u32, block: NumberBlock, source: Source) {
        self.note_epoch(oid, block.before.epoch);
        self.taken.entry(oid).or_default().extend(block.numbers());
        let joined = self.blocks.get(&oid).and_then(|(earlier, _)| earlier.joined(block));
        self.blocks.insert(oid, (joined.unwrap_or(block), source));
    }

    /// The sequence is in this epoch. Numbers of another one are not used again.
    pub(crate) fn note_epoch(&mut self, oid: u32, epoch: i64) {
        if self.epochs.insert(oid, epoch).is_some_and(|before| before != epoch) {
            self.replayed.remove(&oid);
            self.spent.remove(&oid);
        }
    }

    /// Whether numbers are left that the transaction had before it was repeated.
    pub(crate) fn is_replaying(&self, oid: u32) -> bool {
        self.replayed.get(&oid).is_some_and(|numbers| numbers.len() > 0)
    }

    /// The running statement inserts so many rows, and may need a number for each.
    pub(crate) fn expect_rows(&mut self, rows: usize) {
        self.rows = rows;
    }

    /// How many numbers to take: one for each row to come, or as many as the statement has used.
    pub(crate) fn wanted(&self, oid: u32) -> u32 {
        let used = self.used_count(oid);
        let in_a_row = used.saturating_sub(self.dropped_at.get(&oid).copied().unwrap_or(0));
        let wanted = self.rows.saturating_sub(used).max(in_a_row);
        u32::try_from(wanted).unwrap_or(u32::MAX).clamp(1, SEQUENCE_BLOCK)
    }

    /// Numbers of a sequence that were taken for a statement which has ended without them. Later
    /// ones cannot have them: others may have greater numbers by then.
    pub(crate) fn left_over(&mut self) -> Option<LeftOver> {
        let mut left = std::iter::from_fn(|| self.taken.pop_first());
        // Giving back to an own one would wait for the transaction's own lock.
        let is_shared = |oid: &u32| !temporary::is_number(*oid) && !self.own.contains(oid);
        left.find_map(|(oid, numbers)| {
            let (block, source) = *self.blocks.get(&oid).filter(|_| is_shared(&oid))?;
            // Other sessions have the numbers between its blocks.
            Some(LeftOver { oid, numbers: block.unused_end(numbers.into_iter().rev())?, source })
        })
    }

    pub(crate) fn mark(&self) -> SequenceMark {
        let used = self.used.iter().map(|(oid, numbers)| (*oid, numbers.len()));
        SequenceMark { current: self.current.clone(), used: used.collect() }
    }

    /// The run is undone: its numbers are free again, in the same order.
    pub(crate) fn go_back_to(&mut self, mark: SequenceMark) {
        self.current = mark.current;
        for (oid, numbers) in &mut self.used {
            let before = mark.used.iter().find(|(own, _)| own == oid).map_or(0, |(_, used)| *used);
            self.again.entry(*oid).or_default().prepend(&mut numbers.split_off(before));
        }
    }

    /// A statement of a function begins, which looks at sequences for itself. Returns what ends it.
    pub(crate) fn begin_inner_statement(&mut self) -> usize {
        self.seen.clear();
        std::mem::take(&mut self.rows)
    }

    pub(crate) fn end_inner_statement(&mut self, outer_rows: usize) {
        self.rows = outer_rows;
    }

    pub(crate) fn end_statement(&mut self) {
        // It needs fewer the second time. Numbers from before a `setval` may come again.
        while let Some((oid, mut numbers)) = self.again.pop_first() {
            if !self.has_set(oid) {
                let taken = self.taken.entry(oid).or_default();
                *taken =
                    std::iter::from_fn(|| numbers.pop_front()).chain(taken.drain(..)).collect();
            }
        }
        self.spend_used();
        self.rows = 0;
        self.seen.clear();
        self.set.clear();
    }

    /// The statement runs at another node instead. Its numbers are lost, since they would be out of
    /// order, or given again after a restart, by the time that the session comes back.
    pub(crate) fn withdraw_statement(&mut self) {
        self.end_statement();
        self.taken.clear();
    }

    fn spend_used(&mut self) {
        self.firm.clear();
        self.dropped_at.clear();
        if !self.doubtful_from.is_empty() {
            self.doubtful_from.values_mut().for_each(|from| *from = 0);
        }
        while let Some((oid, mut numbers)) = self.used.pop_first() {
            self.spent.entry(oid).or_default().append(&mut numbers);
        }
    }

    /// The session has written what `setval` asked for. Numbers from before do not come again.
    pub(crate) fn note_set(&mut self, oid: u32, state: SequenceState) {
        self.taken.remove(&oid);
        self.again.remove(&oid);
        let used = self.used_count(oid);
        self.set.insert(oid, (state, used));
        self.dropped_at.insert(oid, used);
    }

    pub(crate) fn note_seen(&mut self, number: u32, state: SequenceState) {
        self.seen.insert(number, state);
    }

    pub(crate) fn seen(&self, number: u32) -> Option<SequenceState> {
        self.seen.get(&number).copied()
    }

    pub(crate) fn seen_count(&self) -> usize {
        self.seen.len()
    }

    /// A query that sends its rows as it goes may have looked after its [end](Self::end_statement).
    pub(crate) fn begin_statement(&mut self) {
        self.seen.clear();
    }

    /// Where the run has left the sequence, if it has drawn from it or set it. The sequence itself
    /// may be further: numbers are taken ahead.
    pub(crate) fn left_by_run(&self, oid: u32) -> Option<SequenceState> {
        let set = self.set.get(&oid);
        if self.used_count(oid) <= set.map_or(0, |(_, used)| *used) {
            return set.map(|(state, _)| *state);
        }
        self.current(oid).map(|last| SequenceState { last, called: true })
    }

    pub(crate) fn begin_transaction(&mut self) {
        self.spent.clear();
        self.current_before_transaction = self.current.clone();
    }

    /// The transaction has written nothing and runs again. It gets the same numbers.
    pub(crate) fn take_back(&mut self) {
        self.current = self.current_before_transaction.clone();
        for (oid, mut numbers) in std::mem::take(&mut self.spent) {
            self.replayed.entry(oid).or_default().prepend(&mut numbers);
        }
    }

    pub(crate) fn end_transaction(&mut self) {
        self.replayed.clear();
        self.spend_used();
        self.own.clear();
    }

    pub(crate) fn discard(&mut self) {
        *self = Self::default();
    }

    /// What `currval` and `lastval` answer, for a session that moves.
    pub(crate) fn saved(&self) -> (BTreeMap<u32, i64>, Option<u32>) {
        (self.current.numbers.clone(), self.current.last)
    }

    pub(crate) fn restore(&mut self, (numbers, last): (BTreeMap<u32, i64>, Option<u32>)) {
        self.current = Arc::new(Current { numbers, last });
    }

    pub(crate) fn current(&self, oid: u32) -> Option<i64> {
        self.current.numbers.get(&oid).copied()
    }

    pub(crate) fn last(&self) -> Option<i64> {
        self.current(self.current.last?)
    }

    pub(crate) fn created(&mut self, oid: u32) {
        self.own.insert(oid);
    }

    /// These numbers were provisional, and may belong to sequences of others.
    pub(crate) fn forget_created(&mut self, oids: Range<u32>) {
        oids.for_each(|oid| _ = self.own.remove(&oid));
    }

    /// The open transaction has set the sequence back, and takes that back if it fails.
    pub(crate) fn restarted(&mut self, oid: u32) {
        self.taken.remove(&oid);
        self.again.remove(&oid);
        self.own.insert(oid);
    }

    pub(crate) fn is_own(&self, oid: u32) -> bool {
        self.own.contains(&oid)
    }
}
