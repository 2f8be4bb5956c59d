//! Secure random numbers for UUIDs and salts: SHA-256 of the session's secret key and a counter.
//! `setseed` does not affect them.
//!
//! Invariant: a counter is used again only by a query, statement or transaction that begins again.
//! For that, each query has a sequence of its own. Not here: `random()`.

use std::hash::{DefaultHasher, Hasher};

use sha2::{Digest, Sha256};

/// A place in one sequence.
#[derive(Clone, Copy, Default)]
pub(crate) struct SecretPlace {
    sequence: u64,
    drawn: u64,
}

impl SecretPlace {
    pub(crate) fn begin_again(&mut self) {
        self.drawn = 0;
    }
}

pub(crate) struct SecretNumbers {
    key: [u8; 16],
    last_sequence: u64,
    /// Queries up to this one may outlast a statement that is undone.
    last_kept: u64,
    /// The time in the last UUID of version 7.
    last_tick: u64,
    /// That of the query that runs now.
    pub(crate) place: SecretPlace,
}

#[derive(Clone, Default)]
pub(super) struct SecretMark {
    last_sequence: u64,
    last_tick: u64,
    place: SecretPlace,
}

impl SecretNumbers {
    pub(super) fn new(key: [u8; 16]) -> Self {
        Self { key, last_sequence: 0, last_kept: 0, last_tick: 0, place: SecretPlace::default() }
    }

    pub(crate) fn new_sequence(&mut self) -> SecretPlace {
        self.last_sequence += 1;
        SecretPlace { sequence: self.last_sequence, drawn: 0 }
    }

    pub(super) fn mark(&self) -> SecretMark {
        SecretMark {
            last_sequence: self.last_sequence,
            last_tick: self.last_tick,
            place: self.place,
        }
    }

    pub(super) fn go_back_to(&mut self, mark: &SecretMark) {
        (self.last_sequence, self.place) = (mark.last_sequence.max(self.last_kept), mark.place);
        self.last_tick = mark.last_tick;
    }

    /// No number up to this mark comes again.
    pub(super) fn skip_past(&mut self, mark: &SecretMark) {
        self.last_sequence = self.last_sequence.max(mark.last_sequence);
        self.last_tick = self.last_tick.max(mark.last_tick);
    }

    /// The last query stays open, even if the statement that has opened it is undone.
    pub(crate) fn keep_sequences(&mut self) {
        self.last_kept = self.last_sequence;
    }

    /// This time, or the least one after the last.
    pub(crate) fn next_tick(&mut self, now: u64) -> u64 {
        self.last_tick = now.max(self.last_tick + 1);
        self.last_tick
    }

    /// For hash tables. It is the same throughout the session, and its hashes are never shown.
    pub(crate) fn hasher(&self) -> DefaultHasher {
        let mut hasher = DefaultHasher::new();
        hasher.write(&self.key);
        hasher
    }

    pub(crate) fn draw(&mut self) -> [u8; 16] {
        self.place.drawn += 1;
        let hash = Sha256::new()
            .chain_update(self.key)
            .chain_update(self.place.sequence.to_be_bytes())
            .chain_update(self.place.drawn.to_be_bytes())
            .finalize();
        std::array::from_fn(|at| hash[at])
    }
}
