//! Version Vector: up to which number a member has merged the changes of each origin (Parker et
//! al. 1983).
//!
//! An origin is one start of one member. It numbers its changes from 1, without gaps. Its id is a
//! random number: a count on the disk would repeat if the disk were replaced by an older copy.

use bytes::{BufMut, Bytes, BytesMut};
use std::collections::BTreeMap;
use store::DecodeError;
use store::codec::{get_u32, get_u64, put_count};

/// Encoded size of an origin with its number.
const PAIR_BYTES: usize = 16;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Origin(pub u64);

/// Names one change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Dot {
    pub origin: Origin,
    pub number: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Vector(BTreeMap<Origin, u64>);

impl Vector {
    /// The last change of an origin; 0 if there is none.
    #[must_use]
    pub fn of(&self, origin: Origin) -> u64 {
        self.0.get(&origin).copied().unwrap_or(0)
    }

    #[must_use]
    pub fn has(&self, dot: Dot) -> bool {
        self.of(dot.origin) >= dot.number
    }

    #[must_use]
    pub fn covers(&self, other: &Vector) -> bool {
        other.dots().all(|dot| self.has(dot))
    }

    /// Covers everything up to this change.
    pub fn advance(&mut self, dot: Dot) {
        let number = self.0.entry(dot.origin).or_default();
        *number = dot.number.max(*number);
    }

    /// Covers what either of the two covers.
    pub fn join(&mut self, other: &Vector) {
        other.dots().for_each(|dot| self.advance(dot));
    }

    /// Covers only what both cover.
    pub fn meet(&mut self, other: &Vector) {
        self.0.retain(|origin, number| {
            *number = other.of(*origin).min(*number);
            *number > 0
        });
    }

    /// The last change of each origin.
    pub fn dots(&self) -> impl Iterator<Item = Dot> + '_ {
        self.0.iter().map(|(origin, number)| Dot { origin: *origin, number: *number })
    }

    pub fn encode(&self, out: &mut BytesMut) {
        put_count(out, self.0.len());
        for Dot { origin, number } in self.dots() {
            out.put_u64(origin.0);
            out.put_u64(number);
        }
    }

    /// Reads a vector.
    ///
    /// # Errors
    /// If the input ends too early.
    pub fn decode(input: &mut Bytes) -> Result<Vector, DecodeError> {
        let count = get_u32(input)? as usize;
        if count > input.len() / PAIR_BYTES {
            return Err(DecodeError("a vector ends too early"));
        }
        let pairs = (0..count).map(|_| Ok((Origin(get_u64(input)?), get_u64(input)?)));
        Ok(Vector(pairs.collect::<Result<_, DecodeError>>()?))
    }
}

impl FromIterator<Dot> for Vector {
    fn from_iter<T: IntoIterator<Item = Dot>>(dots: T) -> Vector {
        let mut vector = Vector::default();
        dots.into_iter().for_each(|dot| vector.advance(dot));
        vector
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn vector() -> impl Strategy<Value = Vector> {
        let dot = (0..4u64, 1..9u64);
        let dots = prop::collection::vec(dot, 0..6);
        dots.prop_map(|dots| {
            let dot = |(origin, number)| Dot { origin: Origin(origin), number };
            dots.into_iter().map(dot).collect()
        })
    }

    proptest! {
        #[test]
        fn joins_and_meets_are_the_least_and_the_greatest(one in vector(), other in vector()) {
            let (mut join, mut meet) = (one.clone(), one.clone());
            join.join(&other);
            meet.meet(&other);
            prop_assert!(join.covers(&one) && join.covers(&other));
            prop_assert!(one.covers(&meet) && other.covers(&meet));
            prop_assert_eq!(one.covers(&other), join == one);
            prop_assert_eq!(one.covers(&other), meet == other);
        }

        #[test]
        fn vectors_are_read_as_written(vector in vector(), noise: Vec<u8>) {
            let mut out = BytesMut::new();
            vector.encode(&mut out);
            let bytes = out.freeze();
            for length in 0..bytes.len() {
                prop_assert!(Vector::decode(&mut bytes.slice(..length)).is_err());
            }
            prop_assert_eq!(Vector::decode(&mut bytes.clone()), Ok(vector));
            drop(Vector::decode(&mut noise.into()));
        }
    }
}
