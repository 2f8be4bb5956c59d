//! Index filters: a second B-tree index spares a scan the rows that fail its conditions.
//!
//! An entry costs about a ninth of an entry with its row. So for `shop = 7 and amount < 130`, it
//! pays to read the entries of both indexes, and to fetch only the rows that both name. PostgreSQL
//! does the same with `BitmapAnd`. Not here: the set of rows (`execute::scan::index_filter`).

use super::Planner;
use super::costs::GET_COST;
use super::late_bounds::Choice;
use super::scans::Candidate;
use crate::outcome::Result;
use crate::plan::{Access, Covering, Estimate, Scan};
use crate::settings::PlanChoice;

/// A scan that fetches fewer rows gets no filter.
const FETCHED_ROWS_MIN: f64 = 100.0;
/// What an entry of the filter costs, with its place in the set.
const ENTRY_COST: f64 = 1.5;

impl Planner<'_> {
    /// Adds the filter that saves most to the access of the `chosen` candidate.
    pub(super) fn with_filter(
        &mut self,
        mut choice: Choice,
        scan: &Scan,
        chosen: &Candidate,
        candidates: &[Candidate],
    ) -> Result<Choice> {
        let is_secondary = |access: &Access| {
            let Access::Index { index, .. } = access else { return false };
            !scan.table.stored_index(*index).primary && !access.is_merged()
        };
        let (fetched, is_seeded) = (chosen.reading.entries, self.random.is_some());
        let is_worthwhile = fetched >= FETCHED_ROWS_MIN && choice.wanted.is_none();
        if !(is_worthwhile || is_seeded)
            || !is_secondary(&choice.access)
            || Covering::of(scan, &choice.access).is_some()
            || self.context.settings.plan_choice == PlanChoice::Plain
        {
            return Ok(choice);
        }
        let rows = self.rows_in(scan.table.storage)?.max(1.0);
        // The conditions count as independent.
        let gain = |filter: &Candidate| {
            let spared = fetched * (1.0 - filter.reading.entries / rows);
            spared * GET_COST as f64 - filter.reading.entries * ENTRY_COST
        };
        let filters = candidates.iter().filter(|Candidate { path, .. }| {
            is_secondary(&path.access)
                && path.guards.is_empty()
                && !path.used.is_empty()
                && !path.used.iter().any(|condition| chosen.path.used.contains(condition))
        });
        let best = filters.max_by(|one, other| gain(one).total_cmp(&gain(other)));
        // An estimate can be wrong, so a small gain is not worth the risk.
        let is_clear = |filter: &&Candidate| gain(filter) > choice.estimate.total / 4.0;
        let Some(filter) = best.filter(|filter| is_seeded || is_clear(filter)) else {
            return Ok(choice);
        };
        let startup = choice.estimate.startup + filter.reading.entries * ENTRY_COST;
        let total = (choice.estimate.total - gain(filter)).max(startup);
        choice.estimate = Estimate { startup, total, ..choice.estimate };
        let (access, filter) = (Box::new(choice.access), Box::new(filter.path.access.clone()));
        Ok(Choice { access: Access::Both { access, filter }, ..choice })
    }
}
