//! Sequences: the numbers that a session has taken, and has not used yet.
//!
//! A sequence is a row that transactions of its own change, so that a rollback takes no number
//! back and no one waits for another's commit.
//!
//! A transaction that is repeated gets the same numbers again, unless the sequence was set back
//! meanwhile and will give them to others. So the row has an *epoch*, which changes then.
//!
//! Numbers that are drawn under a lock must follow the order of that lock. A statement takes them
//! early: in blocks, and under locks that it only assumes. After a wait these are *doubtful*, and
//! are dropped if another session has taken greater ones.

mod number_list;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use sql_transactions::Transaction;
use sql_types::error::{Error, state};
use sql_types::value::datum::Datum;
use sql_types::value::row_encoding::{decode_row, encode_row};

use self::number_list::NumberList;
use crate::catalog::{SEQUENCE_STORAGE, Sequence, storage_prefix};
use crate::context::{LazyMap, LazySet};
use crate::limits::{RESTARTED_SEQUENCE_BLOCK, SEQUENCE_BLOCK};
use crate::temporary;

/// The feature level from which the row of a sequence has an epoch.
const EPOCH_LEVEL: u32 = 5;

#[derive(Debug, Default)]
pub(crate) struct Sequences {
    /// Numbers that the running statement has taken and not used.
    taken: BTreeMap<u32, VecDeque<i64>>,
    /// Numbers that the running statement had used before it had to wait. It gets them again.
    again: BTreeMap<u32, NumberList>,
    /// Numbers of a transaction that runs again.
    repeated: BTreeMap<u32, NumberList>,
    /// In which epoch of each sequence the session took its last numbers.
    epochs: BTreeMap<u32, i64>,
    /// How many rows the running statement inserts, if it is known.
    rows: usize,
    /// Numbers that the running statement has used, and that are free again if it has to wait.
    used: BTreeMap<u32, NumberList>,
    /// How many more it has used for rows that stay even then.
    kept: LazyMap<u32, usize>,
    /// How many of the used ones the last run has drawn while it had all its locks.
    firm: LazyMap<u32, usize>,
    /// How many numbers a run may use before it comes to doubtful ones.
    doubtful_from: LazyMap<u32, usize>,
    current: Arc<Current>,
    /// The same where the running statement, and the open transaction, would begin again.
    current_before_statement: Arc<Current>,
    current_before_transaction: Arc<Current>,
    /// What calls of `setval` have set in the running statement, in their order.
    set: Vec<(u32, i64)>,
    /// How many of them the statement has reached again since it had to wait.
    set_again: usize,
    /// Numbers that the open transaction, or the one that has just ended, has used before.
    spent: BTreeMap<u32, NumberList>,
    /// What sequences had reached when the running statement looked.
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

/// What the row of a sequence says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SequenceState {
    pub(crate) last: i64,
    /// Whether `last` was given out.
    pub(crate) called: bool,
}

pub(crate) fn sequence_key(oid: u32) -> Bytes {
    if temporary::is_number(oid) {
        return temporary::sequence_key(oid);
    }
    let mut key = storage_prefix(SEQUENCE_STORAGE);
    key.extend_from_slice(&oid.to_be_bytes());
    key.into()
}

/// The epoch in the row of a sequence; 0 if it was never set back.
pub(crate) fn epoch_of(stored: Option<&[u8]>) -> i64 {
    let row = stored.and_then(|stored| decode_row(stored).ok()).unwrap_or_default();
    row.get(2).and_then(Datum::as_int).unwrap_or(0)
}

/// An epoch that no row in the transaction's view has.
pub(crate) fn new_epoch(transaction: &Transaction) -> i64 {
    match transaction.feature_level() >= EPOCH_LEVEL {
        true => transaction.timestamp().0.cast_signed(),
        false => 0,
    }
}

impl SequenceState {
    pub(crate) fn initial(sequence: &Sequence) -> Self {
        Self { last: sequence.start, called: false }
    }

    pub(crate) fn encode(self, epoch: i64) -> Bytes {
        let row = [Datum::Int(self.last), Datum::Bool(self.called), Datum::Int(epoch)];
        encode_row(&row[..if epoch == 0 { 2 } else { 3 }])
    }

    /// Writes it for a transaction that has created or restarted the sequence.
    pub(crate) fn put_own(self, transaction: &mut Transaction, oid: u32) {
        transaction.put(sequence_key(oid), self.encode(new_epoch(transaction)));
    }

    /// Whether numbers come again that were given out before `other`.
    pub(crate) fn is_before(self, other: Self, increment: i64) -> bool {
        let place = |state: Self| (i128::from(state.last) * i128::from(increment), state.called);
        place(self) < place(other)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, Error> {
        let row = decode_row(bytes)?;
        let last = row.first().and_then(Datum::as_int).unwrap_or(0);
        Ok(Self { last, called: row.get(1).is_some_and(Datum::is_true) })
    }

    /// Takes up to `count` numbers; one at least, or the sequence has reached its limit.
    pub(crate) fn advance(
        &mut self,
        sequence: &Sequence,
        name: &str,
        count: i64,
    ) -> Result<Vec<i64>, Error> {
        let mut numbers = Vec::new();
        for _ in 0..count.max(1) {
            let next = match self.called {
                false => Some(self.last),
                true => self.last.checked_add(sequence.increment),
            };
            let inside = next.filter(|next| (sequence.least..=sequence.greatest).contains(next));
            let next = match inside {
                Some(next) => next,
                None if sequence.cycle && sequence.increment > 0 => sequence.least,
                None if sequence.cycle => sequence.greatest,
                None if numbers.is_empty() => {
                    let (end, limit) = match sequence.increment > 0 {
                        true => ("maximum", sequence.greatest),
                        false => ("minimum", sequence.least),
                    };
                    let message =
                        format!("nextval: reached {end} value of sequence \"{name}\" ({limit})");
                    return Err(Error::new(state::SEQUENCE_LIMIT, message));
                }
                None => break,
            };
            numbers.push(next);
            *self = Self { last: next, called: true };
        }
        Ok(numbers)
    }
}

impl Sequences {
    /// The next number that this session has taken; `None` if it has to take more.
    pub(crate) fn next(&mut self, oid: u32) -> Option<i64> {
        let first = |numbers: &mut BTreeMap<u32, NumberList>| numbers.get_mut(&oid)?.pop_front();
        let number = first(&mut self.again)
            .or_else(|| first(&mut self.repeated))
            .or_else(|| self.taken.get_mut(&oid)?.pop_front())?;
        self.used.entry(oid).or_default().push(number);
        self.note(oid, number);
        Some(number)
    }

    /// The run has drawn its last number while it had all its locks.
    pub(crate) fn note_firm(&mut self, oid: u32) {
        self.firm.insert(oid, self.used.get(&oid).map_or(0, NumberList::len));
    }

    /// Another transaction has come first, and may have taken numbers.
    pub(crate) fn note_wait(&mut self) {
        for oid in self.taken.keys().filter(|oid| !temporary::is_number(**oid)) {
            let firm = self.firm.get(oid).copied().unwrap_or(0);
            let from = self.doubtful_from.entry(*oid).or_insert(firm);
            *from = firm.min(*from);
            self.seen.remove(oid);
        }
    }

    /// Whether [`Self::settle_doubt`] must come before the next number.
    pub(crate) fn is_next_doubtful(&mut self, oid: u32) -> bool {
        let used = self.used.get(&oid).map_or(0, NumberList::len);
        if self.doubtful_from.get(&oid).is_none_or(|from| used < *from) {
            return false;
        }
        // Numbers from before the statement's own `setval` cannot be taken again.
        let is_settled = self.unused(oid).is_none() || self.set.iter().any(|(set, _)| *set == oid);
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
        }
    }

    /// The first number that the run has not used, and how many there are.
    fn unused(&self, oid: u32) -> Option<(i64, usize)> {
        let (again, taken) = (self.again.get(&oid), self.taken.get(&oid));
        let first = again.and_then(NumberList::front).or_else(|| taken?.front().copied())?;
        Some((first, again.map_or(0, NumberList::len) + taken.map_or(0, VecDeque::len)))
    }

    /// Later runs begin behind the used numbers.
    fn forget_firm(&mut self) {
        for oid in self.used.keys() {
            self.firm.insert(*oid, 0);
        }
        if !self.doubtful_from.is_empty() {
            self.doubtful_from.values_mut().for_each(|from| *from = 0);
        }
    }

    pub(crate) fn note(&mut self, oid: u32, number: i64) {
        self.note_set(oid, number);
        Arc::make_mut(&mut self.current).last = Some(oid);
    }

    /// `setval` changes what `currval` returns, but not which sequence `lastval` speaks of.
    pub(crate) fn note_set(&mut self, oid: u32, number: i64) {
        Arc::make_mut(&mut self.current).numbers.insert(oid, number);
    }

    pub(crate) fn provide(&mut self, oid: u32, numbers: Vec<i64>) {
        self.taken.entry(oid).or_default().extend(numbers);
    }

    /// The sequence is in this epoch. Numbers of another one are not used again.
    pub(crate) fn note_epoch(&mut self, oid: u32, epoch: i64) {
        if self.epochs.insert(oid, epoch).is_some_and(|before| before != epoch) {
            self.repeated.remove(&oid);
            self.spent.remove(&oid);
        }
    }

    /// Whether numbers are left that the transaction had before it was repeated.
    pub(crate) fn repeats(&self, oid: u32) -> bool {
        self.repeated.get(&oid).is_some_and(|numbers| numbers.len() > 0)
    }

    /// The running statement inserts so many rows, and may need a number for each.
    pub(crate) fn expect_rows(&mut self, rows: usize) {
        self.rows = rows;
    }

    /// How many numbers to take: one for each row to come, or as many as the statement has used.
    pub(crate) fn wanted(&self, oid: u32) -> i64 {
        let kept = self.kept.get(&oid).copied().unwrap_or(0);
        let used = kept + self.used.get(&oid).map_or(0, NumberList::len);
        let wanted = self.rows.saturating_sub(used).max(used);
        let most = if kept > 0 { SEQUENCE_BLOCK } else { RESTARTED_SEQUENCE_BLOCK };
        i64::try_from(wanted).unwrap_or(i64::MAX).clamp(1, most)
    }

    /// Numbers of a sequence that were taken for a statement which has ended without them. Later
    /// ones cannot have them: others may have greater numbers by then.
    pub(crate) fn left_over(&mut self) -> Option<(u32, VecDeque<i64>)> {
        let mut left = std::iter::from_fn(|| self.taken.pop_first());
        // Giving back to an own one would wait for the transaction's own lock.
        let is_shared = |oid: &u32| !temporary::is_number(*oid) && !self.own.contains(oid);
        left.find(|(oid, numbers)| !numbers.is_empty() && is_shared(oid))
    }

    /// The statement runs again: its numbers are free again, in the same order.
    pub(crate) fn unwind(&mut self) {
        self.set_again = 0;
        self.current = self.current_before_statement.clone();
        for (oid, numbers) in &mut self.used {
            self.again.entry(*oid).or_default().prepend(numbers);
        }
    }

    /// A row of a COPY is written, and its numbers with it.
    pub(crate) fn keep_used(&mut self) {
        self.forget_firm();
        for (oid, numbers) in &mut self.used {
            *self.kept.entry(*oid).or_default() += numbers.len();
            self.spent.entry(*oid).or_default().append(numbers);
        }
        self.current_before_statement = self.current.clone();
    }

    pub(crate) fn end_statement(&mut self) {
        // It needs fewer the second time. Numbers from before a `setval` may come again.
        while let Some((oid, mut numbers)) = self.again.pop_first() {
            if !self.set.iter().any(|(set, _)| *set == oid) {
                let taken = self.taken.entry(oid).or_default();
                *taken =
                    std::iter::from_fn(|| numbers.pop_front()).chain(taken.drain(..)).collect();
            }
        }
        self.current_before_statement = self.current.clone();
        self.spend_used();
        self.rows = 0;
        self.seen.clear();
        self.set.clear();
        self.set_again = 0;
    }

    fn spend_used(&mut self) {
        self.forget_firm();
        while let Some((oid, mut numbers)) = self.used.pop_first() {
            self.spent.entry(oid).or_default().append(&mut numbers);
        }
        self.kept.clear();
    }

    /// The session has written what `setval` asked for.
    pub(crate) fn set_done(&mut self, oid: u32, last: i64) {
        self.taken.remove(&oid);
        self.set.push((oid, last));
    }

    pub(crate) fn note_seen(&mut self, oid: u32, state: SequenceState) {
        self.seen.insert(oid, state);
    }

    pub(crate) fn seen(&self, oid: u32) -> Option<SequenceState> {
        self.seen.get(&oid).copied()
    }

    /// Whether the call of `setval` at hand has had its effect before the statement had to wait.
    pub(crate) fn is_set(&mut self, oid: u32, last: i64) -> bool {
        let is_set = self.set.get(self.set_again) == Some(&(oid, last));
        match is_set {
            true => self.set_again += 1,
            false => self.set.truncate(self.set_again),
        }
        is_set
    }

    pub(crate) fn begin_transaction(&mut self) {
        self.spent.clear();
        self.current_before_transaction = self.current.clone();
    }

    /// The transaction has written nothing and runs again. It gets the same numbers.
    pub(crate) fn take_back(&mut self) {
        self.current = self.current_before_transaction.clone();
        self.current_before_statement = self.current.clone();
        for (oid, mut numbers) in std::mem::take(&mut self.spent) {
            self.repeated.entry(oid).or_default().prepend(&mut numbers);
        }
    }

    pub(crate) fn end_transaction(&mut self) {
        self.repeated.clear();
        self.spend_used();
        self.own.clear();
    }

    pub(crate) fn discard(&mut self) {
        *self = Self::default();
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
