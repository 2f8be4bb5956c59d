//! Eviction: deletes the coldest quarter of a sample of keys, until their budget holds again.
//!
//! The log gets plain deletions, so members agree whatever the leader knew, and WATCH and tracking
//! see them like any other. The work of a decision is proportional to what it has added. Whatever
//! is left, as after a budget was cut, falls to `maintenance`.

use super::{Budgets, Limit, sizes};
use crate::failure::Result;
use crate::limits::{
    EVICTED_BYTES_MIN, EVICTION_FUEL_PER_BYTE, EVICTION_MARGIN_BYTES, EVICTION_SLACK,
    SIZES_FEATURE_LEVEL, SWEEP_OVERDRAFT, SWEEP_PAUSE_MS,
};
use crate::notifications::events::{self, Events};
use crate::state::State;
use structures::frame;
use structures::limits::DECISION_BYTES;

const EVICTED: Events = Events { removed: "evicted", ..Events::NONE };

/// Removed elements count until they are swept. Eviction waits for that, or it would delete live
/// keys in their place.
#[derive(Clone, Copy)]
pub(super) struct RunningSweep {
    last_step_ms: u64,
    /// Eviction does not wait above this size.
    bytes_max: u64,
}

/// Ends a decision whose answer has so many bytes. It needs a frame without a limit of fuel.
pub(crate) fn make_room(state: &mut State<'_>, answer_bytes: usize) -> Result<()> {
    state.with_budgets(|budgets, state| {
        budgets.measure(state)?;
        budgets.databases.extend(state.changed_databases()?);
        let taken = state.records.logged_bytes() + answer_bytes + EVICTION_MARGIN_BYTES;
        let Some(free) = DECISION_BYTES.checked_sub(taken) else { return Ok(()) };
        if state.records.reader.feature_level() < SIZES_FEATURE_LEVEL {
            return Ok(());
        }
        // The log and the journal of a moving range add their own bytes to each change.
        let changed_bytes_max = state.records.changed_bytes() + free / 4;
        budgets.follow_sweeps();
        for limit in budgets.exceeded().cloned().collect::<Vec<_>>() {
            if limit.sweep.is_none_or(|sweep| limit.used(&budgets.databases) > sweep.bytes_max) {
                budgets.evict(state, &limit, changed_bytes_max)?;
            }
        }
        budgets.tallies.iter().try_for_each(|(name, tally)| tally.add_to(state, name))
    })
}

impl Budgets {
    /// A sweep in this database needs a further step.
    pub(crate) fn note_sweep(&mut self, index: u8) {
        for limit in self.limits.iter_mut().filter(|limit| limit.covers(index)) {
            let bytes_max = limit.sweep.map_or(u64::MAX, |sweep| sweep.bytes_max);
            limit.sweep = Some(RunningSweep { last_step_ms: self.time_ms, bytes_max });
        }
    }

    fn follow_sweeps(&mut self) {
        for limit in &mut self.limits {
            let is_running =
                |sweep: &RunningSweep| self.time_ms < sweep.last_step_ms + SWEEP_PAUSE_MS;
            limit.sweep = limit.sweep.filter(is_running).map(|sweep| {
                let used = limit.used(&self.databases).max(limit.bytes);
                let bytes_max = used.saturating_add(limit.bytes / SWEEP_OVERDRAFT);
                RunningSweep { bytes_max: bytes_max.min(sweep.bytes_max), ..sweep }
            });
        }
    }

    /// The budgets that have to evict, and can.
    pub(super) fn exceeded(&self) -> impl Iterator<Item = &Limit> {
        self.limits.iter().filter(|limit| self.must_evict(limit))
    }

    fn must_evict(&self, limit: &Limit) -> bool {
        limit.used(&self.databases) > limit.bytes
            && limit.sum(&self.databases, |database| limit.candidates(database)) > 0
    }

    fn evict(&mut self, state: &mut State<'_>, limit: &Limit, changed_max: usize) -> Result<()> {
        let quota = 2 * self.grown_bytes + EVICTED_BYTES_MIN;
        let enough = limit.used(&self.databases).saturating_sub(quota);
        let fuel = EVICTION_FUEL_PER_BYTE.saturating_mul(quota as usize);
        let fuel_min = frame::fuel_left().saturating_sub(fuel);
        while self.must_evict(limit)
            && limit.used(&self.databases) > enough
            && frame::fuel_left() > fuel_min
        {
            let mut sample = self.sample(state, limit)?;
            let older = sample.iter().filter(|candidate| !candidate.is_fresh).count();
            sample.truncate(if older > 0 { older } else { sample.len() }.div_ceil(4));
            for candidate in sample {
                if limit.used(&self.databases) <= limit.bytes - limit.bytes / EVICTION_SLACK
                    || state.records.changed_bytes() > changed_max
                {
                    return Ok(());
                }
                state.open_database(candidate.index)?;
                state.touched.clear();
                let was_alive = state.remove(&candidate.key)?;
                sizes::settle(state)?;
                events::tell_all(state, &EVICTED, &[])?;
                self.databases.insert(candidate.index, state.database);
                let tally = self.tallies.entry(limit.budget.name.clone()).or_default();
                tally.evicted += u64::from(was_alive);
            }
        }
        Ok(())
    }
}
