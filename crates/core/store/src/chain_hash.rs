//! Chain Hash: a hash of all logical changes since the first entry. Members compare it to find out
//! whether their states differ.
//!
//! TigerBeetle (state checker), etcd (corruption checker) and CockroachDB (consistency checks) hash
//! the stored state. This hash covers the *changes* instead. So it needs no scan, and it detects a
//! wrong change even if a later one overwrites it.
//!
//! Invariant: after the same entries, the hash is equal on every member, regardless of compactions,
//! installed snapshots and restarts.
//!
//! The mixing function is the folded 64 × 64 → 128 bit multiplication of wyhash (Wang Yi). It finds
//! faults, but it does not protect against an attacker who chooses the input.

use crate::refusal::Refusal;
use clocks::LogIndex;

const SEED: [u64; 4] =
    [0xa076_1d64_78bd_642f, 0xe703_7ed1_a0b4_28db, 0x8ebc_6af0_9c88_c6e3, 0x5899_65cc_7537_4cc3];

/// The hash of a sequence of changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ChainHash(pub u64);

/// The outcome of an entry. The hash covers it in addition to the entry's changes.
#[derive(Clone, Copy)]
pub(crate) enum Effect<'a> {
    /// A barrier, or a command whose changes are already in the hash.
    Done,
    /// A new membership, as encoded in the entry.
    Membership(&'a [u8]),
    /// A repeated request.
    Duplicate,
    /// A refused request.
    Refused(Refusal),
}

impl ChainHash {
    /// Adds a number. Neighbouring fields use different seeds (0 to 3), so that the hash changes if
    /// their values are exchanged.
    pub fn absorb(&mut self, word: u64, seed: usize) {
        self.0 = fold(self.0 ^ SEED[seed], word ^ SEED[(seed + 1) % SEED.len()]);
    }

    /// Adds bytes and their length.
    pub fn absorb_bytes(&mut self, bytes: &[u8]) {
        let (pairs, rest) = bytes.as_chunks::<16>();
        let mut hash = self.0 ^ SEED[0];
        for pair in pairs {
            let word = |from| u64::from_le_bytes(pair[from..from + 8].try_into().expect("8 bytes"));
            hash = fold(word(0) ^ SEED[1], word(8) ^ hash);
        }
        let mut tail = [0; 16];
        tail[..rest.len()].copy_from_slice(rest);
        let tail = u128::from_le_bytes(tail);
        hash = fold(tail as u64 ^ SEED[2], (tail >> 64) as u64 ^ hash);
        self.0 = fold(hash ^ SEED[3], bytes.len() as u64 ^ SEED[1]);
    }

    /// Adds a change: the name of its kind, and its content.
    pub fn note(&mut self, kind: &'static str, content: &[u8]) {
        self.absorb_bytes(kind.as_bytes());
        self.absorb_bytes(content);
    }

    pub(crate) fn entry(&mut self, index: LogIndex, effect: Effect<'_>) {
        self.absorb(index, 0);
        match effect {
            Effect::Done => self.absorb(1, 1),
            Effect::Duplicate => self.absorb(2, 1),
            Effect::Membership(content) => {
                self.absorb(3, 1);
                self.absorb_bytes(content);
            }
            Effect::Refused(Refusal { code, detail }) => {
                self.absorb(4, 1);
                self.absorb(code, 2);
                self.absorb(detail.cast_unsigned(), 3);
            }
        }
    }
}

fn fold(a: u64, b: u64) -> u64 {
    let product = u128::from(a) * u128::from(b);
    product as u64 ^ (product >> 64) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(parts: &[&[u8]]) -> u64 {
        let mut hash = ChainHash::default();
        parts.iter().for_each(|part| hash.absorb_bytes(part));
        hash.0
    }

    #[test]
    fn contents_lengths_and_borders_count() {
        let hashes = [
            of(&[b""]),
            of(&[b"\0"]),
            of(&[b"ab", b"c"]),
            of(&[b"a", b"bc"]),
            of(&[b"abc"]),
            of(&[&[0; 16]]),
            of(&[&[0; 17]]),
            of(&[&[0; 32]]),
        ];
        for (place, hash) in hashes.iter().enumerate() {
            assert!(!hashes[..place].contains(hash), "{place} collides");
        }
    }

    #[test]
    fn every_flipped_bit_changes_the_hash() {
        let mut bytes = [7u8; 37];
        let before = of(&[&bytes]);
        for bit in 0..bytes.len() * 8 {
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert_ne!(of(&[&bytes]), before, "bit {bit}");
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
    }

    /// The value is on disk and compared between versions of the program: it may not change.
    #[test]
    fn the_hash_is_the_same_for_ever() {
        let mut hash = ChainHash::default();
        hash.note("feature level", &[1]);
        hash.entry(1, Effect::Done);
        hash.entry(2, Effect::Refused(Refusal { code: 1, detail: 9 }));
        assert_eq!(hash.0, GOLDEN, "{:#x}", hash.0);
    }

    const GOLDEN: u64 = 0x033b_e934_c879_8da7;
}
