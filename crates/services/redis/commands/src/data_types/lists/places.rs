//! Places: the names of a list's elements, as fractions with digits of 64 bits (fractional
//! indexing). A pushed element has one digit. An inserted one may need more.
//!
//! Invariant: no place ends with the digit 0, so there is room between any two.

/// The distance to the only neighbour that has a digit. Repeated insertions beside one element then
/// count up or down, where halving would need one more bit each.
const STRIDE: u64 = 1 << 32;

/// A short place between two others.
pub(super) fn between(before: &[u8], behind: &[u8]) -> Vec<u8> {
    assert!(before < behind, "the places are in order");
    let (mut place, mut behind) = (Vec::new(), behind);
    loop {
        let digit = |of: &[u8]| Some(u64::from_be_bytes(*of.get(place.len()..)?.first_chunk()?));
        let digits = (digit(before), digit(behind));
        let (low, high) = (digits.0.unwrap_or(0), digits.1.unwrap_or(u64::MAX));
        let half = (high - low) / 2;
        let digit = match digits {
            _ if half == 0 => low,
            (Some(_), None) => low + half.min(STRIDE),
            (None, Some(_)) => high - half.min(STRIDE),
            _ => low + half,
        };
        place.extend(digit.to_be_bytes());
        if half > 0 {
            return place;
        }
        if low < high {
            behind = &[];
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The length of the last of 1,000 places, each of which replaces one of its neighbours.
    fn last_length(replaced: impl Fn(usize) -> usize) -> usize {
        let mut ends = [7_u64, 8].map(|digit| digit.to_be_bytes().to_vec());
        for turn in 0..1000 {
            let place = between(&ends[0], &ends[1]);
            assert!(ends[0] < place && place < ends[1], "{place:?} is not within {ends:?}");
            ends[replaced(turn)] = place;
        }
        ends[replaced(999)].len()
    }

    #[test]
    fn places_keep_their_order_and_stay_short_beside_one_element() {
        assert_eq!([last_length(|_| 0), last_length(|_| 1)], [16, 16]);
        assert!(last_length(|turn| turn % 2) < 300);
        assert!(last_length(|turn| turn / 50 % 2) < 300);
    }
}
