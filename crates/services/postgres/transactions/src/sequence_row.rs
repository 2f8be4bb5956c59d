//! Sequence Row: what is stored of a sequence, and how it counts from there.
//!
//! The row has SQL's encoding of a `bigint` and a `boolean`, and of another `bigint` unless the
//! epoch is 0. Not here: counting in memory (`sequence_counter`).

use bytes::Bytes;
use sql_rows::limits::SEQUENCE_STORAGE;
use store::DecodeError;
use store::codec::get_u8;

/// What a sequence has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SequenceState {
    pub last: i64,
    /// Whether `last` was given out.
    pub called: bool,
}

/// The value of a sequence's row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SequenceRow {
    /// No number beyond it was given out.
    pub state: SequenceState,
    /// Changes when the sequence is set back; 0 if it never was.
    pub epoch: i64,
}

/// How a sequence counts. No values, not even contradictory ones, cause a panic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SequenceSteps {
    pub increment: i64,
    pub least: i64,
    pub greatest: i64,
    pub cycle: bool,
}

/// Consecutive numbers of a sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NumberBlock {
    pub steps: SequenceSteps,
    /// The sequence before the first one.
    pub before: SequenceRow,
    pub count: u32,
}

/// The last numbers that a session has taken, and does not need.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnusedNumbers {
    /// The sequence before the first one.
    pub before: SequenceRow,
    pub count: u32,
    pub last: i64,
}

const FALSE: u8 = 1;
const TRUE: u8 = 2;
const INTEGER: u8 = 3;

impl SequenceRow {
    /// The key for the sequence with this object id.
    #[must_use]
    pub fn key(sequence: u32) -> Bytes {
        Bytes::copy_from_slice([SEQUENCE_STORAGE, sequence].map(u32::to_be_bytes).as_flattened())
    }

    /// The sequence whose row has this key.
    #[must_use]
    pub fn sequence_of(key: &[u8]) -> Option<u32> {
        let sequence = key.strip_prefix(&SEQUENCE_STORAGE.to_be_bytes())?;
        sequence.try_into().ok().map(u32::from_be_bytes)
    }

    /// Stands for the row of a sequence that has none yet.
    #[must_use]
    pub fn initial(start: i64) -> SequenceRow {
        SequenceRow { state: SequenceState { last: start, called: false }, epoch: 0 }
    }

    #[must_use]
    pub fn encode(self) -> Bytes {
        let mut out = Vec::new();
        put_integer(&mut out, self.state.last);
        out.push(if self.state.called { TRUE } else { FALSE });
        if self.epoch != 0 {
            put_integer(&mut out, self.epoch);
        }
        out.into()
    }

    /// # Errors
    /// The value is damaged.
    pub fn decode(mut value: Bytes) -> Result<SequenceRow, DecodeError> {
        let last = get_integer(&mut value)?;
        let called = match get_u8(&mut value)? {
            FALSE => false,
            TRUE => true,
            _ => return Err(DecodeError("a boolean is missing")),
        };
        let epoch = if value.is_empty() { 0 } else { get_integer(&mut value)? };
        Ok(SequenceRow { state: SequenceState { last, called }, epoch })
    }
}

/// Zigzag encoding in groups of seven bits.
fn put_integer(out: &mut Vec<u8>, integer: i64) {
    let mut rest = (integer.cast_unsigned() << 1) ^ (integer >> 63).cast_unsigned();
    out.push(INTEGER);
    while rest >= 128 {
        out.push(rest as u8 | 128);
        rest >>= 7;
    }
    out.push(rest as u8);
}

fn get_integer(input: &mut Bytes) -> Result<i64, DecodeError> {
    if get_u8(input)? != INTEGER {
        return Err(DecodeError("an integer is missing"));
    }
    let mut bits = 0_u64;
    for shift in (0..64).step_by(7) {
        let byte = get_u8(input)?;
        bits |= u64::from(byte & 127) << shift;
        if byte < 128 {
            return Ok((bits >> 1).cast_signed() ^ -(bits & 1).cast_signed());
        }
    }
    Err(DecodeError("an integer is too long"))
}

impl SequenceState {
    /// Whether numbers come again that were given out before `other`.
    #[must_use]
    pub fn is_before(self, other: SequenceState, increment: i64) -> bool {
        let place = |state: Self| (i128::from(state.last) * i128::from(increment), state.called);
        place(self) < place(other)
    }
}

impl SequenceSteps {
    /// How many numbers follow before the sequence ends or cycles.
    #[must_use]
    pub fn room(self, state: SequenceState) -> u64 {
        let next = self.next(state);
        let (least, greatest) = (i128::from(self.least), i128::from(self.greatest));
        if !(least..=greatest).contains(&next) {
            return 0;
        }
        let distance = if self.increment > 0 { greatest - next } else { next - least };
        u64::try_from(distance / i128::from(self.increment).abs().max(1) + 1).unwrap_or(u64::MAX)
    }

    /// How many of so many numbers the sequence can give.
    #[must_use]
    pub fn available(self, state: SequenceState, wanted: u64) -> u64 {
        if self.cycle { wanted } else { wanted.min(self.room(state)) }
    }

    /// The state after so many numbers, or after the last one.
    #[must_use]
    pub fn skip(self, state: SequenceState, count: u64) -> SequenceState {
        let (count, room) = (self.available(state, count), self.room(state));
        let (first, steps) = match count {
            0 => return state,
            count if count <= room => (self.next(state), count - 1),
            count => {
                let last = if self.increment > 0 { self.least } else { self.greatest };
                let period = self.room(SequenceState { last, called: false });
                (i128::from(last), (count - room - 1) % period.max(1))
            }
        };
        let last = first + i128::from(steps) * i128::from(self.increment);
        SequenceState { last: last.try_into().expect("it is within the limits"), called: true }
    }

    fn next(self, state: SequenceState) -> i128 {
        i128::from(state.last) + if state.called { i128::from(self.increment) } else { 0 }
    }
}

impl NumberBlock {
    /// Up to so many numbers after a row. `None`: the sequence has reached its limit.
    #[must_use]
    pub fn after(before: SequenceRow, steps: SequenceSteps, wanted: u32) -> Option<NumberBlock> {
        let count = u32::try_from(steps.available(before.state, wanted.into())).unwrap_or(wanted);
        (count > 0).then_some(NumberBlock { steps, before, count })
    }

    /// The sequence after the last one.
    #[must_use]
    pub fn end(self) -> SequenceRow {
        SequenceRow { state: self.steps.skip(self.before.state, self.count.into()), ..self.before }
    }

    /// Both blocks as one, if no number lies between them.
    #[must_use]
    pub fn joined(self, later: NumberBlock) -> Option<NumberBlock> {
        let is_next = self.steps == later.steps && self.end() == later.before;
        Some(NumberBlock {
            count: self.count.checked_add(later.count).filter(|_| is_next)?,
            ..self
        })
    }

    /// Its last numbers, as far as they are among the `unused` ones, which come from last to first.
    pub fn unused_end(self, unused: impl Iterator<Item = i64>) -> Option<UnusedNumbers> {
        let after = |count| NumberBlock { count, ..self }.end();
        let same = unused.zip((1..=self.count).rev());
        let (_, first) = same.take_while(|(one, count)| *one == after(*count).state.last).last()?;
        let (before, last) = (after(first - 1), self.end().state.last);
        Some(UnusedNumbers { before, count: self.count - (first - 1), last })
    }

    pub fn numbers(self) -> impl Iterator<Item = i64> {
        let mut state = self.before.state;
        (0..self.count).map(move |_| {
            state = self.steps.skip(state, 1);
            state.last
        })
    }
}

impl UnusedNumbers {
    /// Whether the sequence has given out no number after these, so that it can take them back.
    #[must_use]
    pub fn are_last_of(self, row: SequenceRow) -> bool {
        row == SequenceRow { state: SequenceState { last: self.last, called: true }, ..self.before }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn step(steps: SequenceSteps, state: SequenceState) -> Option<i64> {
        let next = state.last.checked_add(if state.called { steps.increment } else { 0 });
        let first = if steps.increment > 0 { steps.least } else { steps.greatest };
        let inside = next.filter(|next| (steps.least..=steps.greatest).contains(next));
        inside.or(steps.cycle.then_some(first))
    }

    fn integer() -> impl Strategy<Value = i64> {
        prop_oneof![4 => -9..9_i64, 1 => i64::MIN..i64::MIN + 9, 1 => i64::MAX - 9..=i64::MAX]
    }

    proptest! {
        #[test]
        fn a_block_has_the_numbers_of_single_steps(
            [increment, least, greatest, last] in [integer(), integer(), integer(), integer()],
            [cycle, called] in any::<[bool; 2]>(),
            wanted in 1..60_u32,
        ) {
            let steps = SequenceSteps { increment, least, greatest, cycle };
            let before = SequenceRow { state: SequenceState { last, called }, epoch: 0 };
            let block = NumberBlock::after(before, steps, wanted);
            let numbers: Vec<i64> = block.into_iter().flat_map(NumberBlock::numbers).collect();
            if increment != 0 {
                let after = |last: &i64| step(steps, SequenceState { last: *last, called: true });
                let single = std::iter::successors(step(steps, before.state), after);
                prop_assert_eq!(&numbers, &single.take(wanted as usize).collect::<Vec<_>>());
            }
            let end = block.map(|block| block.end().state.last);
            prop_assert!(increment == 0 || end == numbers.last().copied());
        }

        #[test]
        fn a_row_survives_the_round_trip(last in integer(), called: bool, epoch in integer()) {
            let row = SequenceRow { state: SequenceState { last, called }, epoch };
            prop_assert_eq!(SequenceRow::decode(row.encode()), Ok(row));
            prop_assert!(SequenceRow::decode(row.encode().slice(..2)).is_err());
        }
    }
}
