//! Script Cache: the scripts that EVAL has brought to this member.
//!
//! Clients expect a node to know a script for all its slots, but each group keeps its own. So
//! before a group gets its first EVALSHA of such a script from here, it gets the script.

use crate::groups::{Unserved, answers, decide};
use crate::limits::{CACHED_SCRIPT_BYTES, CACHED_SCRIPTS_MAX};
use clocks::GroupId;
use redis_commands::ranges::{EvaluatedScript, Order, SlotCall};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use tasks::Host;

/// Forgets the least recently used script when it is full.
#[derive(Default)]
pub struct ScriptCache(Mutex<Scripts>);

#[derive(Default)]
struct Scripts {
    by_digest: BTreeMap<Vec<u8>, Cached>,
    /// Of all records.
    bytes: usize,
    uses: u64,
}

struct Cached {
    script: EvaluatedScript,
    /// The groups that have got it since its last EVAL.
    supplied: BTreeSet<GroupId>,
    last_use: u64,
}

/// The first argument of a call of one of these commands.
fn argument<'a>(call: &'a SlotCall, commands: &[&str]) -> Option<&'a [u8]> {
    let [name, first, ..] = &call.call.arguments[..] else { return None };
    commands.iter().any(|one| name.eq_ignore_ascii_case(one.as_bytes())).then_some(&first[..])
}

impl ScriptCache {
    /// Whether a group gets this script before it has to run it.
    pub fn will_supply(&self, group: GroupId, digest: &[u8]) -> bool {
        let scripts = self.lock();
        let cached = scripts.by_digest.get(&digest.to_ascii_lowercase());
        cached.is_some_and(|cached| !cached.supplied.contains(&group))
    }

    /// Forgets all scripts.
    pub fn flush(&self) {
        *self.lock() = Scripts::default();
    }

    /// Keeps the scripts of EVAL. A client sends one again after NOSCRIPT, so no group counts as
    /// having it.
    pub(crate) fn remember(&self, calls: &[SlotCall]) {
        let bodies = calls.iter().filter_map(|call| argument(call, &["eval"]));
        bodies.filter_map(EvaluatedScript::new).for_each(|script| self.lock().insert(script));
    }

    /// The scripts that these calls name, and that the group has not got from here.
    pub(crate) fn lacking(&self, group: GroupId, calls: &[SlotCall]) -> Vec<EvaluatedScript> {
        let mut lacking = BTreeMap::new();
        for digest in calls.iter().filter_map(|call| argument(call, &["evalsha", "evalsha_ro"])) {
            let Scripts { by_digest, uses, .. } = &mut *self.lock();
            let Some(cached) = by_digest.get_mut(&digest.to_ascii_lowercase()) else { continue };
            *uses += 1;
            cached.last_use = *uses;
            if !cached.supplied.contains(&group) {
                lacking.insert(cached.script.digest.clone(), cached.script.clone());
            }
        }
        lacking.into_values().collect()
    }

    /// Has a group keep scripts. It keeps few of them, so a full disk does not refuse this.
    pub(crate) async fn supply(
        &self,
        host: &dyn Host,
        group: GroupId,
        scripts: Vec<EvaluatedScript>,
    ) -> Result<(), Unserved> {
        let records = scripts.iter().map(|script| script.record.clone()).collect();
        answers(decide(host, group, false, Order::Scripts(records)).await?, scripts.len())?;
        let mut known = self.lock();
        for script in scripts {
            if let Some(cached) = known.by_digest.get_mut(&script.digest[..]) {
                cached.supplied.insert(group);
            }
        }
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, Scripts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Scripts {
    fn insert(&mut self, script: EvaluatedScript) {
        let digest = script.digest.to_vec();
        self.remove(&digest);
        (self.bytes, self.uses) = (self.bytes + script.record.len(), self.uses + 1);
        let cached = Cached { script, supplied: BTreeSet::new(), last_use: self.uses };
        self.by_digest.insert(digest, cached);
        while self.by_digest.len() > CACHED_SCRIPTS_MAX || self.bytes > CACHED_SCRIPT_BYTES {
            let oldest = self.by_digest.values().min_by_key(|cached| cached.last_use);
            let oldest = oldest.expect("a full cache is not empty").script.digest.clone();
            self.remove(&oldest);
        }
    }

    fn remove(&mut self, digest: &[u8]) {
        self.bytes -= self.by_digest.remove(digest).map_or(0, |old| old.script.record.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "processes"]
    fn a_full_cache_forgets_the_least_recently_used_script() {
        for (fitting, bytes) in [(CACHED_SCRIPTS_MAX, 10), (64, CACHED_SCRIPT_BYTES / 64 - 1)] {
            let (cache, group) = (ScriptCache::default(), GroupId(16));
            let call = |name: &'static str, first| [SlotCall::new(None, vec![name.into(), first])];
            let evaluate = |number: usize| {
                let body = format!("{number:010}") + &" ".repeat(bytes - 10);
                cache.remember(&call("EVAL", body.clone().into()));
                EvaluatedScript::new(body.as_bytes()).expect("it is short enough").digest
            };
            let digests: Vec<_> = (0..fitting).map(evaluate).collect();
            assert_eq!(cache.lacking(group, &call("EVALSHA", digests[0].clone())).len(), 1);
            evaluate(fitting);
            let kept = [0, 1, 2].map(|at| cache.will_supply(group, &digests[at]));
            assert_eq!(kept, [true, false, true]);
        }
    }
}
