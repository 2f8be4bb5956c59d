//! The state of one element, such as a field of a hash: the values that no change has replaced, and
//! a sum for each origin that has incremented it.
//!
//! A client sees the value with the latest stamp, plus all increments. Increments that a `SET` or
//! `DEL` had not seen are thus added on top of it.

use crate::change::{get_dot, get_i128, get_stamp, put_dot, put_stamp};
use crate::key_layout::Kind;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::HybridTimestamp;
use crdt_leaderless::{Dot, Origin};
use std::collections::BTreeMap;
use store::DecodeError;
use store::codec::{get_bytes, get_flags, get_u32, get_u64, put_bytes, put_count};

/// Scores are incremented by so small parts, since sums of binary fractions depend on their order.
const SCORE_UNITS: f64 = 1e17;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ElementState {
    /// The values by the changes that added them. Several if members wrote at the same time.
    pub(crate) items: BTreeMap<Dot, Item>,
    pub(crate) sums: BTreeMap<Origin, Sum>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Item {
    pub(crate) stamp: HybridTimestamp,
    /// `None` is the mark of a deletion that competes with values (see `quorum_views`).
    pub(crate) value: Option<Bytes>,
}

/// What one origin has added.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sum {
    /// The number of the first increment since the sum ended last. A later life replaces an earlier
    /// one.
    pub(crate) life: u64,
    /// The last increment and the total with it.
    pub(crate) last: (u64, i128),
    /// The last increment that a removal has seen and the total with it.
    pub(crate) reset: (u64, i128),
}

/// What a removal has seen of a sum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Reset {
    pub(crate) origin: Origin,
    pub(crate) life: u64,
    pub(crate) number: u64,
    pub(crate) total: i128,
}

impl Reset {
    /// The sum after the removal.
    pub(crate) fn sum(&self) -> Sum {
        let seen = (self.number, self.total);
        Sum { life: self.life, last: seen, reset: seen }
    }
}

impl Sum {
    /// Whether a removal has seen all of it.
    pub(crate) fn is_settled(&self) -> bool {
        self.last.0 <= self.reset.0
    }

    fn join(self, other: Sum) -> Sum {
        if self.life != other.life {
            return if self.life > other.life { self } else { other };
        }
        Sum {
            life: self.life,
            last: later(self.last, other.last),
            reset: later(self.reset, other.reset),
        }
    }
}

/// Totals belong to the number beside them, so the numbers alone decide.
fn later(one: (u64, i128), other: (u64, i128)) -> (u64, i128) {
    if one.0 >= other.0 { one } else { other }
}

impl ElementState {
    pub(crate) fn join_sum(&mut self, origin: Origin, sum: Sum) {
        self.sums.entry(origin).and_modify(|known| *known = known.join(sum)).or_insert(sum);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.items.is_empty() && self.sums.is_empty()
    }

    /// Whether clients see it.
    pub(crate) fn exists(&self) -> bool {
        self.is_counted() || self.latest().is_some()
    }

    pub(crate) fn is_counted(&self) -> bool {
        self.sums.values().any(|sum| !sum.is_settled())
    }

    /// Whether it holds a mark or a reset sum, which housekeeping has to end.
    pub(crate) fn has_leftover(&self) -> bool {
        let has_mark = self.items.values().any(|item| item.value.is_none());
        has_mark || self.sums.values().any(Sum::is_settled)
    }

    /// What was added and not reset.
    pub(crate) fn increments(&self) -> i128 {
        let counted = self.sums.values().map(|sum| sum.last.1.saturating_sub(sum.reset.1));
        counted.fold(0, i128::saturating_add)
    }

    /// The latest value, unless that is a mark.
    pub(crate) fn latest(&self) -> Option<(HybridTimestamp, &Bytes)> {
        let latest = self.items.iter().max_by_key(|(dot, item)| (item.stamp, **dot));
        latest.and_then(|(_, item)| Some((item.stamp, item.value.as_ref()?)))
    }

    /// What clients see of an element of this kind. Scores are numbers of eight bytes.
    pub(crate) fn shown(&self, kind: Kind) -> Option<Bytes> {
        match kind {
            Kind::Scored => self.score().map(|score| Bytes::copy_from_slice(&score.to_be_bytes())),
            _ => self.value(),
        }
    }

    pub(crate) fn score(&self) -> Option<f64> {
        let set = self.latest().map(|(_, value)| value.first_chunk().copied().unwrap_or_default());
        let set = set.map_or(0.0, f64::from_be_bytes);
        self.exists().then(|| set + self.increments() as f64 / SCORE_UNITS)
    }

    /// A text that is no number hides the increments that it has not seen.
    fn value(&self) -> Option<Bytes> {
        let latest = self.latest().map(|(_, value)| value);
        if !self.is_counted() {
            return latest.cloned();
        }
        let Some(text) = latest else { return Some(self.increments().to_string().into()) };
        match integer(text) {
            Some(number) => Some((i128::from(number) + self.increments()).to_string().into()),
            None => Some(text.clone()),
        }
    }

    pub(crate) fn encode(&self) -> Bytes {
        let bytes = |item: &Item| 33 + item.value.as_ref().map_or(0, Bytes::len);
        let texts = self.items.values().map(bytes).sum::<usize>();
        let mut out = BytesMut::with_capacity(8 + texts + 64 * self.sums.len());
        put_count(&mut out, self.items.len());
        for (dot, Item { stamp, value }) in &self.items {
            put_dot(&mut out, *dot);
            put_stamp(&mut out, *stamp);
            out.put_u8(u8::from(value.is_some()));
            value.iter().for_each(|value| put_bytes(&mut out, value));
        }
        put_count(&mut out, self.sums.len());
        for (origin, Sum { life, last, reset }) in &self.sums {
            [origin.0, *life, last.0, reset.0].into_iter().for_each(|part| out.put_u64(part));
            out.put_i128(last.1);
            out.put_i128(reset.1);
        }
        out.freeze()
    }

    pub(crate) fn decode(mut bytes: Bytes) -> Result<ElementState, DecodeError> {
        let input = &mut bytes;
        let mut state = ElementState::default();
        for _ in 0..get_u32(input)? {
            let (dot, stamp) = (get_dot(input)?, get_stamp(input)?);
            let has_value = get_flags(input, 1)? == 1;
            let value = has_value.then(|| get_bytes(input)).transpose()?;
            state.items.insert(dot, Item { stamp, value });
        }
        for _ in 0..get_u32(input)? {
            let (origin, life) = (Origin(get_u64(input)?), get_u64(input)?);
            let (last, reset) = (get_u64(input)?, get_u64(input)?);
            let (last, reset) = ((last, get_i128(input)?), (reset, get_i128(input)?));
            state.sums.insert(origin, Sum { life, last, reset });
        }
        if !input.is_empty() {
            return Err(DecodeError("bytes follow the end of an element"));
        }
        Ok(state)
    }
}

/// The number that a text stands for, written as Redis writes it.
pub(crate) fn integer(text: &[u8]) -> Option<i64> {
    let number: i64 = std::str::from_utf8(text).ok()?.parse().ok()?;
    (number.to_string().as_bytes() == text).then_some(number)
}

#[cfg(test)]
mod tests {
    use super::*;
    use clocks::WallTime;

    fn item(wall: u64, value: &'static str) -> Item {
        let stamp = HybridTimestamp { wall: WallTime(wall), logical: 0 };
        Item { stamp, value: Some(value.into()) }
    }

    fn dot(origin: u64, number: u64) -> Dot {
        Dot { origin: Origin(origin), number }
    }

    #[test]
    fn increments_are_added_to_the_latest_number() {
        let mut state = ElementState::default();
        assert_eq!((state.value(), state.exists()), (None, false));
        state.join_sum(Origin(1), Sum { life: 1, last: (4, 7), reset: (3, 5) });
        assert_eq!(state.value(), Some("2".into()));
        state.items.insert(dot(1, 9), item(5, "40"));
        state.items.insert(dot(2, 1), item(4, "late"));
        assert_eq!(state.value(), Some("42".into()));
        state.items.insert(dot(2, 2), item(6, "word"));
        assert_eq!(state.value(), Some("word".into()));
        let mark = Item { value: None, ..item(7, "") };
        state.items.insert(dot(3, 1), mark);
        assert_eq!((state.value(), state.exists()), (Some("2".into()), true));
        assert_eq!(ElementState::decode(state.encode()), Ok(state));
    }

    #[test]
    fn scores_are_incremented_without_the_noise_of_binary_fractions() {
        let mut state = ElementState::default();
        assert_eq!(state.shown(Kind::Scored), None);
        state.join_sum(Origin(1), Sum { life: 1, last: (4, 10_i128.pow(16)), reset: (0, 0) });
        state.join_sum(Origin(2), Sum { life: 1, last: (4, 2 * 10_i128.pow(16)), reset: (0, 0) });
        assert_eq!(state.score(), Some(0.3));
        let value = Some(Bytes::copy_from_slice(&4_f64.to_be_bytes()));
        state.items.insert(dot(1, 9), Item { value, ..item(5, "") });
        assert_eq!(state.shown(Kind::Scored), Some(Bytes::copy_from_slice(&4.3_f64.to_be_bytes())));
    }

    #[test]
    fn sums_join_in_any_order() {
        let sums = [
            Sum { life: 1, last: (3, 3), reset: (0, 0) },
            Sum { life: 1, last: (2, 2), reset: (2, 2) },
            Sum { life: 5, last: (5, 1), reset: (0, 0) },
            Sum { life: 5, last: (7, -4), reset: (5, 1) },
        ];
        for one in sums {
            assert_eq!(one.join(one), one);
            for other in sums {
                assert_eq!(one.join(other), other.join(one));
                for third in sums {
                    assert_eq!(one.join(other).join(third), one.join(other.join(third)));
                }
            }
        }
        let joined = sums[0].join(sums[1]);
        assert!(!joined.is_settled() && joined.last.1 - joined.reset.1 == 1);
    }

    #[test]
    fn only_plain_numbers_are_numbers() {
        assert_eq!(
            ["5", "-5", "0"].map(|text| integer(text.as_bytes())),
            [Some(5), Some(-5), Some(0)]
        );
        for text in ["05", "+5", "-0", " 5", "5.0", "", "9223372036854775808"] {
            assert_eq!(integer(text.as_bytes()), None, "{text}");
        }
    }
}
