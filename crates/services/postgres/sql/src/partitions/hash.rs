//! Hash partitions: PostgreSQL's own hash, so that dumped partitions fit into restored ones.
//!
//! Bob Jenkins' lookup3 with a seed, as PostgreSQL's extended hash functions use it.

use sql_types::value::data_type::{is_integer, oid};
use sql_types::value::datum::Datum;

const SEED: u64 = 0x7a5b_2236_7996_dcfd;
const INITIAL: u32 = 0x9e37_79b9_u32.wrapping_add(3_923_095);

/// Whether values of a type have the hash that PostgreSQL gives them.
pub(crate) fn can_hash(data_type: u32) -> bool {
    is_integer(data_type)
        || matches!(
            data_type,
            oid::TEXT | oid::VARCHAR | oid::UUID | oid::DATE | oid::TIMESTAMP | oid::TIMESTAMPTZ
        )
}

/// The hash of a row's keys.
pub(crate) fn of(values: &[Datum]) -> u64 {
    let hashes = values.iter().filter_map(|value| match value {
        Datum::Int(value) => Some(of_integer(*value)),
        Datum::Text(text) => Some(of_bytes(text.as_bytes(), SEED)),
        Datum::Bytes(bytes) => Some(of_bytes(bytes, SEED)),
        _ => None,
    });
    hashes.fold(0, combine)
}

fn combine(all: u64, one: u64) -> u64 {
    let mixed =
        one.wrapping_add(0x49a0_f4dd_15e5_a8e3).wrapping_add(all << 54).wrapping_add(all >> 7);
    all ^ mixed
}

/// Integers of all sizes have the same hash.
fn of_integer(value: i64) -> u64 {
    let [low, high] = halves(value.cast_unsigned());
    let folded = low ^ if value >= 0 { high } else { !high };
    let mut state = State::new(size_of::<u32>(), SEED);
    state.0[0] = state.0[0].wrapping_add(folded);
    state.end()
}

/// What `hashtextextended` returns for the bytes of a text; its lower half is that of `hashtext` if
/// the seed is 0.
pub(crate) fn of_bytes(bytes: &[u8], seed: u64) -> u64 {
    const BLOCK: usize = 12;
    let mut state = State::new(bytes.len(), seed);
    let (blocks, rest) = bytes.as_chunks::<BLOCK>();
    for block in blocks {
        state.add(block, 0);
        state.mix();
    }
    // The lowest byte of the last word stands for the length.
    state.add(&rest[..rest.len().min(8)], 0);
    state.add(rest.get(8..).unwrap_or_default(), 1);
    state.end()
}

/// The low half first.
fn halves(value: u64) -> [u32; 2] {
    [value as u32, (value >> 32) as u32]
}

struct State([u32; 3]);

impl State {
    fn new(length: usize, seed: u64) -> Self {
        let length = u32::try_from(length).unwrap_or(u32::MAX);
        let mut state = Self([INITIAL.wrapping_add(length); 3]);
        if seed != 0 {
            let [low, high] = halves(seed);
            state.0[0] = state.0[0].wrapping_add(high);
            state.0[1] = state.0[1].wrapping_add(low);
            state.mix();
        }
        state
    }

    /// Adds bytes to the words in their order. With `shift`, to the last one behind its first byte.
    fn add(&mut self, bytes: &[u8], shift: usize) {
        let start = if shift > 0 { 8 + shift } else { 0 };
        for (byte, place) in bytes.iter().zip(start..) {
            let word = &mut self.0[place / 4];
            *word = word.wrapping_add(u32::from(*byte) << (8 * (place % 4)));
        }
    }

    fn mix(&mut self) {
        let [mut a, mut b, mut c] = self.0;
        for (first, second, third) in [(4, 6, 8), (16, 19, 4)] {
            a = a.wrapping_sub(c) ^ c.rotate_left(first);
            c = c.wrapping_add(b);
            b = b.wrapping_sub(a) ^ a.rotate_left(second);
            a = a.wrapping_add(c);
            c = c.wrapping_sub(b) ^ b.rotate_left(third);
            b = b.wrapping_add(a);
        }
        self.0 = [a, b, c];
    }

    fn end(self) -> u64 {
        let [mut a, mut b, mut c] = self.0;
        c = (c ^ b).wrapping_sub(b.rotate_left(14));
        a = (a ^ c).wrapping_sub(c.rotate_left(11));
        b = (b ^ a).wrapping_sub(a.rotate_left(25));
        c = (c ^ b).wrapping_sub(b.rotate_left(16));
        a = (a ^ c).wrapping_sub(c.rotate_left(4));
        b = (b ^ a).wrapping_sub(a.rotate_left(14));
        c = (c ^ b).wrapping_sub(b.rotate_left(24));
        u64::from(b) << 32 | u64::from(c)
    }
}
