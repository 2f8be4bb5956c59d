//! Eviction: deletes the coldest quarter of a sample of keys, until their budget holds again.
//!
//! The log gets plain deletions, so members agree whatever the leader knew, and WATCH and tracking
//! see them like any other. The work of a decision is proportional to what it has added. Whatever
//! is left, as after a budget was cut, falls to `upkeep`.

use super::{Budgets, Limit, sizes};
use crate::failure::Result;
use crate::limits::{
    EVICTED_BYTES_MIN, EVICTION_FUEL_PER_BYTE, EVICTION_MARGIN_BYTES, EVICTION_SLACK,
    SIZES_FEATURE_LEVEL,
};
use crate::notifications::events::{self, Events};
use crate::state::State;
use structures::frame;
use structures::limits::DECISION_BYTES;

const EVICTED: Events = Events { removed: "evicted", ..Events::NONE };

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
        for limit in budgets.exceeded().cloned().collect::<Vec<_>>() {
            budgets.evict(state, &limit, changed_bytes_max)?;
        }
        budgets.tallies.iter().try_for_each(|(name, tally)| tally.add_to(state, name))
    })
}

impl Budgets {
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
