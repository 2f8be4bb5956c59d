//! Key Uses: when and how often keys were used, for LRU and LFU.
//!
//! The table is in the leader's memory, so a read changes no record. Members report the hashes of
//! the keys that they have read (`maintenance`). A new leader knows only the last write of each key
//! at first, which costs hits and nothing else.

use super::Budgets;
use crate::arguments::is_word;
use crate::key_places::keys_in;
use crate::limits::{KEY_USES_KNOWN, USE_HALF_LIFE};
use crate::program::Call;
use crate::value::hash;
use std::collections::BTreeMap;
use store::EvictionPolicy::{self, AllKeysLfu, AllKeysLru, VolatileLfu, VolatileLru};

/// Whether a policy has to hear of reads.
#[must_use]
pub fn counts_uses(policy: EvictionPolicy) -> bool {
    matches!(policy, AllKeysLru | AllKeysLfu | VolatileLru | VolatileLfu)
}

/// The hashes of the keys that a call uses. As in Redis, a question about a key is no use of it.
pub fn used_keys(call: &Call) -> impl Iterator<Item = u32> + use<> {
    const QUESTIONS: [&str; 8] =
        ["EXISTS", "TYPE", "TTL", "PTTL", "EXPIRETIME", "PEXPIRETIME", "OBJECT", "MEMORY"];
    let is_question = QUESTIONS.iter().any(|name| is_word(&call.arguments[0], name));
    let keys = if is_question { Vec::new() } else { keys_in(&call.arguments).unwrap_or_default() };
    let index = call.index();
    keys.into_iter().map(move |key| key_hash(index, &key))
}

pub(super) fn key_hash(index: u8, key: &[u8]) -> u32 {
    hash(key) ^ u32::from(index)
}

/// The older half is forgotten when the newer one is full.
#[derive(Default)]
pub(super) struct KeyUses {
    newer: BTreeMap<u32, Use>,
    older: BTreeMap<u32, Use>,
}

/// The last use. Both of its times wrap around.
#[derive(Clone, Copy)]
pub(super) struct Use {
    decision: u32,
    period: u16,
    count: u16,
}

fn period(time_ms: u64) -> u16 {
    (time_ms / USE_HALF_LIFE.as_millis() as u64) as u16
}

impl Use {
    /// In decisions. Lost decisions are numbered again, so a use may seem to lie ahead.
    pub(super) fn age(self, decision: u64) -> u64 {
        (decision as u32).wrapping_sub(self.decision).cast_signed().max(0).unsigned_abs().into()
    }

    pub(super) fn count(self, time_ms: u64) -> u16 {
        self.count.checked_shr(period(time_ms).wrapping_sub(self.period).into()).unwrap_or(0)
    }
}

impl KeyUses {
    pub(super) fn last(&self, key: u32) -> Option<Use> {
        self.newer.get(&key).or_else(|| self.older.get(&key)).copied()
    }

    fn note(&mut self, key: u32, decision: u64, time_ms: u64) {
        let count = self.last(key).map_or(0, |last| last.count(time_ms)).saturating_add(1);
        if self.newer.len() >= KEY_USES_KNOWN {
            self.older = std::mem::take(&mut self.newer);
        }
        self.newer.insert(key, Use { decision: decision as u32, period: period(time_ms), count });
    }
}

impl Budgets {
    pub(crate) fn note_call(&mut self, call: &Call) {
        let mut covering = self.limits.iter().filter(|limit| limit.covers(call.index()));
        if covering.any(|limit| counts_uses(limit.budget.policy)) {
            self.note_uses(used_keys(call));
        }
    }

    pub(super) fn note_uses(&mut self, keys: impl Iterator<Item = u32>) {
        keys.for_each(|key| self.uses.note(key, self.decision, self.time_ms));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_decay_and_the_table_is_bounded() {
        let (mut uses, half_life_ms) = (KeyUses::default(), USE_HALF_LIFE.as_millis() as u64);
        (0..8).for_each(|decision| uses.note(0, decision, 0));
        let last = uses.last(0).expect("it was used");
        assert_eq!([0, 2, 99].map(|periods| last.count(periods * half_life_ms)), [8, 2, 0]);
        assert_eq!([last.age(10), last.age(5)], [3, 0]);
        for is_known in [true, false] {
            uses.newer.append(&mut (1..=KEY_USES_KNOWN as u32).map(|key| (key, last)).collect());
            uses.note(1, 9, 0);
            assert_eq!(uses.last(0).is_some(), is_known);
        }
    }
}
