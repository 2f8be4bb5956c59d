//! State Vector: how much of each client's insertions a copy has. Yjs' version vector.

use crate::encoding::{Malformed, get_list, get_number, put_count, put_number};
use crate::limits::VECTOR_BYTES_MAX;
use bytes::Bytes;
use std::collections::BTreeMap;

/// Yjs' clients have numbers of so many bits.
const CLIENT_BITS: u32 = 53;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StateVector(BTreeMap<u64, u32>);

impl StateVector {
    pub(crate) fn decode(mut bytes: Bytes) -> Result<StateVector, Malformed> {
        if bytes.len() > VECTOR_BYTES_MAX {
            return Err(Malformed("a state vector is too long"));
        }
        let pair = |input: &mut Bytes| {
            let client = Some(get_number(input)?).filter(|client| client >> CLIENT_BITS == 0);
            let clock = u32::try_from(get_number(input)?).ok();
            client.zip(clock).ok_or(Malformed("a state vector has too large a number"))
        };
        get_list(&mut bytes, pair).map(StateVector)
    }

    /// Equal vectors give equal bytes.
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        put_count(&mut out, self.0.len());
        for (client, clock) in &self.0 {
            put_number(&mut out, *client);
            put_number(&mut out, u64::from(*clock));
        }
        out.into()
    }

    /// Covers only what both cover.
    pub(crate) fn meet(&mut self, other: &StateVector) {
        self.0.retain(|client, clock| {
            *clock = other.0.get(client).map_or(0, |other| *other.min(clock));
            *clock > 0
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_meet_has_the_lesser_clock_of_each_client() {
        let vector = |bytes: &'static [u8]| StateVector::decode(bytes.into()).expect("sound");
        let mut one = vector(&[3, 9, 4, 7, 5, 8, 1]);
        one.meet(&vector(&[2, 7, 2, 9, 6]));
        assert_eq!(one.encode(), [2, 7, 2, 9, 4][..]);
        let large = [1, 1, 0xff, 0xff, 0xff, 0xff, 0x7f];
        assert!(StateVector::decode(large.to_vec().into()).is_err());
    }
}
