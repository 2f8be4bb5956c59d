//! Scans: the cheapest access to a table, for some conditions and a goal.
//!
//! An access that gives the wanted order pays only for the rows that LIMIT takes.

use std::sync::Arc;

use sql_types::collation::NONDETERMINISTIC;

use super::access_paths::{Path, Usable, index_with_several_lists, paths, usable_indexes, worth};
use super::costs::{
    EQUAL_SHARE, GET_COST, Goal, INDEX_PREFERENCE, RANGE_SHARE, ROW_WORK, SEEK_COST, UNKNOWN_ROWS,
    UNKNOWN_VALUES, work_per_byte,
};
use super::index_samples::PerKey;
use super::late_bounds::Choice;
use super::orders::Order;

use super::rewrites::conjunction;
use super::{Planned, Planner};
use crate::catalog::Relation;
use crate::inverted::Format;
use crate::limits::PROBED_ENTRIES;
use crate::outcome::Result;
use crate::plan::{
    Access, Covering, Estimate, Expr, Guard, KeyBound, KeyPart, KeyRange, Node, Scan,
};

/// Entries that a probe counts for each row that a LIMIT wants of an index in its order.
const PROBED_PER_WANTED: f64 = 4.0;
/// The share of the rows between two bounds that are not known yet, or with a certain element.
pub(super) const NARROW_SHARE: f64 = 0.01;
/// What an entry costs if its row is not read, and if that row is long and has twice its size.
const ENTRY_COST: f64 = 1.1;
const SHORT_ENTRY_COST: f64 = 0.7;
const LONG_ROW_BYTES: f64 = 128.0;

/// A search for the nearest rows: its seeks, what a row costs with those that lie just outside its
/// ring, and the share of the table from which on it reads all of it.
const NEAREST_SEEKS: f64 = 10.0;
const NEAREST_ROW_COST: f64 = 25.0;
const NEAREST_SHARE: f64 = 1.0 / 32.0;

/// What an access reads.
#[derive(Clone, Copy, Default)]
pub(super) struct Reading {
    spans: f64,
    pub(super) entries: f64,
    pub(super) cost: f64,
}

pub(super) struct Candidate {
    pub(super) path: Path,
    pub(super) order: Order,
    pub(super) reading: Reading,
    /// What it costs before its first row.
    startup: f64,
}

impl Candidate {
    /// The scan has so many `rows`.
    pub(super) fn estimate(&self, rows: f64) -> Estimate {
        Estimate { rows, startup: self.startup, total: self.reading.cost }
    }

    /// The same entries, if their ranges are merged. Each range is read before the first row.
    fn merged(&self, path: Path, order: Order) -> Self {
        let Reading { spans, entries, cost } = self.reading;
        let startup = self.startup + spans * (SEEK_COST as f64 + 2.0) - SEEK_COST as f64;
        let cost = cost + 2.0 * spans + entries * ROW_WORK;
        Self {
            path,
            order,
            reading: Reading { cost, ..self.reading },
            startup: startup.clamp(0.0, cost),
        }
    }

    pub(super) fn cost_per_entry(&self) -> f64 {
        ((self.reading.cost - self.startup) / self.reading.entries.max(1.0)).max(1.0)
    }
}

impl Planner<'_> {
    pub(super) fn plan_scan(
        &mut self,
        scan: &Scan,
        conditions: Vec<Expr>,
        goal: &Goal,
    ) -> Result<Planned> {
        let indexes = usable_indexes(&scan.table);
        let mut candidates = self.candidates(scan, &indexes, &conditions, goal)?;
        self.add_work_on_texts(&scan.table, &conditions, &mut candidates)?;
        let fewest = candidates
            .iter()
            .rev()
            .min_by(|one, other| one.reading.entries.total_cmp(&other.reading.entries));
        let fewest = fewest.expect("there is a candidate");
        let open = conditions.iter().enumerate().filter(|(at, _)| !fewest.path.used.contains(at));
        let open = open.map(|(_, condition)| condition).collect();
        let share = self.share_of(&scan.table, open, fewest.reading.entries)?;
        let rows = (fewest.reading.entries * share).max(1.0);
        self.spare_skipped_rows(scan, &conditions, goal, rows, &mut candidates)?;

        let mut costs = Vec::new();
        for one in &candidates {
            let extra = if one.order.sorted == 0 && reads_all(&scan.table, &one.path.access) {
                INDEX_PREFERENCE
            } else {
                0.0
            };
            let total = Estimate { total: one.reading.cost + extra, ..one.estimate(rows) };
            costs.push(self.judged(goal.cost(total, one.order.sorted)));
        }
        let ways = goal.is_page().then(|| self.list_and_order(&candidates, &costs, &conditions));
        let (count, condition) = (conditions.len(), conjunction(conditions));
        let scan = Scan { condition, columns: None, returned: None, ..scan.clone() };
        candidates.iter_mut().for_each(|one| one.path.note_conjuncts(&indexes, scan.conjuncts()));
        let (choice, best) = match ways.flatten() {
            Some(ways) => self.list_or_order(&scan, ways.map(|at| &candidates[at]), rows, goal)?,
            None => cheapest(&candidates, &costs, rows, goal),
        };
        let Order { sorted, direction, .. } = best.order;
        let others = candidates.iter().filter(|one| !std::ptr::eq(*one, best)).collect();
        let choice = self.with_filter(choice, &scan, best, &candidates)?;
        let Choice { access, estimate, .. } = self.with_late_bounds(choice, others, count);
        let scan = Scan { access, direction, order: goal.order[..sorted].to_vec(), ..scan };
        Ok(self.planned(Arc::new(Node::Scan(scan)), estimate, sorted))
    }

    /// A condition that works through a text comes last, so it costs the same after all accesses
    /// that do not serve it. The others leave it fewer rows.
    fn add_work_on_texts(
        &mut self,
        table: &Relation,
        conditions: &[Expr],
        candidates: &mut [Candidate],
    ) -> Result<()> {
        for (place, condition) in conditions.iter().enumerate() {
            let serves = |one: &Candidate| one.path.used.contains(&place);
            let work = if candidates.iter().any(serves) { work_per_byte(condition) } else { 0.0 };
            if work == 0.0 || matches!(condition, Expr::Implied(_)) {
                continue;
            }
            let others = candidates.iter().filter(|one| !serves(one));
            let checked = others.map(|one| one.reading.entries).reduce(f64::min).unwrap_or(0.0);
            let work = work * self.row_bytes_in(table.storage)?;
            for one in candidates.iter_mut() {
                let rows = match (serves(one), is_exact(table, &one.path.access)) {
                    (true, true) => 0.0,
                    (true, false) => one.reading.entries.min(checked),
                    (false, _) => checked,
                };
                one.reading.cost += work * rows;
            }
        }
        Ok(())
    }

    /// An index in the wanted order passes an OFFSET without rows, if it has the columns of the
    /// conditions. The scan has so many `rows` in all.
    fn spare_skipped_rows(
        &mut self,
        scan: &Scan,
        conditions: &[Expr],
        goal: &Goal,
        rows: f64,
        candidates: &mut [Candidate],
    ) -> Result<()> {
        if goal.skipped == 0.0 {
            return Ok(());
        }
        let checking = scan.for_checking(conditions);
        let share = (goal.skipped / goal.rows.unwrap_or(rows).min(rows)).min(1.0);
        for one in candidates.iter_mut().filter(|one| one.order.sorted == goal.order.len()) {
            let access = &one.path.access;
            let spared =
                1.0 - self.entry_cost(&checking, access)? / self.entry_cost(scan, access)?;
            one.reading.cost -= (one.reading.cost - one.startup) * share * spared.max(0.0);
        }
        Ok(())
    }

    /// At least one has no guards. Of those that cost the same, the better one comes first.
    fn candidates(
        &mut self,
        scan: &Scan,
        indexes: &[Option<Usable>],
        conditions: &[Expr],
        goal: &Goal,
    ) -> Result<Vec<Candidate>> {
        let table = &*scan.table;
        let mut paths = paths(table, indexes, conditions);
        let parameters = &self.context.statement.run.parameters;
        let may_hold =
            |guard: &Guard| guard.parameter >= parameters.len() || guard.holds(parameters);
        paths.retain(|path| path.guards.iter().all(may_hold));
        paths.sort_by_key(|path| std::cmp::Reverse(worth(table, &path.access)));
        let is_get = |path: &Path| path.guards.is_empty() && path.access.is_one_row(table);
        if self.random.is_none() && paths.first().is_some_and(is_get) {
            paths.truncate(1);
        } else {
            paths.push(Path { access: Access::All, guards: Vec::new(), used: Vec::new() });
        }
        let mut candidates: Vec<Candidate> = Vec::new();
        for path in paths {
            // A probe of fewer lists would cost more than all of them do.
            let is_better = |known: &Candidate| {
                matches!(path.access, Access::Index { index, .. }
                    if index_with_several_lists(&known.path.access) == Some(index))
                    && known.reading.cost < INDEX_PREFERENCE
            };
            if self.random.is_none() && candidates.iter().any(is_better) {
                continue;
            }
            let order = order_of(table, indexes, &path.access, conditions, goal);
            if order.sorted == 0 && is_needless_copy(table, &path.access) {
                continue;
            }
            let is_whole_index =
                matches!(path.access, Access::Index { .. }) && reads_all(table, &path.access);
            if is_whole_index
                && order.sorted == 0
                && !self.may_stand_for_table(scan, &path.access)?
            {
                continue;
            }
            let merged = goal.is_page().then(|| path.merged()).flatten();
            let least = candidates.iter().map(|one| one.reading.cost).fold(f64::INFINITY, f64::min);
            candidates.push(self.candidate(scan, path, order, conditions, goal, least)?);
            if let Some(path) = merged {
                let own = order_of(table, indexes, &path.access, conditions, goal);
                if own.sorted > order.sorted {
                    candidates.extend(candidates.last().map(|plain| plain.merged(path, own)));
                }
            }
        }
        candidates.extend(self.nearest(scan, indexes, conditions, goal)?);
        Ok(candidates)
    }

    /// An index of points gives the rows by their distance from another point.
    fn nearest(
        &mut self,
        scan: &Scan,
        indexes: &[Option<Usable>],
        conditions: &[Expr],
        goal: &Goal,
    ) -> Result<Option<Candidate>> {
        let Some(key) = goal.order.first().filter(|_| goal.is_page()) else { return Ok(None) };
        let entries = self.rows_in(scan.table.storage)?;
        let entries_max = self.random().map_or(entries * NEAREST_SHARE, |random| random * entries);
        let mut paths = indexes.iter().flatten();
        let path =
            paths.find_map(|it| it.nearest(&scan.table, conditions, key, entries_max as usize));
        let startup = NEAREST_SEEKS * SEEK_COST as f64;
        let reading = Reading { spans: 1.0, entries, cost: startup + entries * NEAREST_ROW_COST };
        Ok(path.map(|path| Candidate {
            path,
            order: Order { sorted: 1, ..Order::NONE },
            reading,
            startup,
        }))
    }

    /// Whether a whole index is read instead of a large table. Small ones keep the order of their
    /// primary key, which queries without ORDER BY then show.
    fn may_stand_for_table(&mut self, scan: &Scan, access: &Access) -> Result<bool> {
        Ok(match self.random {
            Some(_) => Covering::of(scan, access).is_some(),
            None => {
                self.rows_in(scan.table.storage)? > INDEX_PREFERENCE
                    && self.entry_cost(scan, access)? < 1.0
            }
        })
    }

    /// What one entry of an access costs, with its row if that is read.
    fn entry_cost(&mut self, scan: &Scan, access: &Access) -> Result<f64> {
        let table = &scan.table;
        let index = match access {
            Access::Index { index, .. } => table.stored_index(*index),
            Access::Inverted(searches) => table.stored_index(searches[0].index),
            _ => return Ok(1.0),
        };
        if index.primary {
            return Ok(1.0);
        }
        if Covering::of(scan, access).is_none() {
            return Ok(1.0 + GET_COST as f64);
        }
        let is_short = self.row_bytes_in(table.storage)? > LONG_ROW_BYTES
            && 2.0 * self.row_bytes_in(index.storage)? < self.row_bytes_in(table.storage)?;
        Ok(if is_short { SHORT_ENTRY_COST } else { ENTRY_COST })
    }

    /// An earlier candidate costs `least`, so a probe need not count more entries than that.
    fn candidate(
        &mut self,
        scan: &Scan,
        path: Path,
        order: Order,
        conditions: &[Expr],
        goal: &Goal,
        least: f64,
    ) -> Result<Candidate> {
        let probed = match goal.rows.filter(|_| goal.streams(order.sorted)) {
            Some(rows) => PROBED_ENTRIES.min((rows * PROBED_PER_WANTED) as usize),
            None => PROBED_ENTRIES.min((least / self.entry_cost(scan, &path.access)?) as usize),
        };
        let mut reading = self.reading(scan, &path.access, probed)?;
        let mut startup = reading.cost.min(SEEK_COST as f64);
        // An implied subquery runs for this access alone.
        for place in &path.used {
            if let Expr::Implied(implied) = &conditions[*place]
                && let Expr::Subquery(subquery) = &**implied
                && !subquery.correlated
            {
                let cost = self.subquery(subquery)?.estimate.total;
                (startup, reading.cost) = (startup + cost, reading.cost + cost);
            }
        }
        if let Access::Index { index, .. } = path.access
            && (1..goal.order.len()).contains(&order.sorted)
        {
            // The rest of the order needs a whole group of equal keys.
            let group = self.rows_with_key(&scan.table, index, order.depth)?.mean;
            startup = startup.max(reading.cost * (group / reading.entries.max(1.0)).min(1.0));
        }
        Ok(Candidate { path, order, reading, startup })
    }

    fn reading(&mut self, scan: &Scan, access: &Access, probed: usize) -> Result<Reading> {
        let (table, seek, get) = (&scan.table, SEEK_COST as f64, GET_COST as f64);
        let each = match access {
            Access::Index { .. } | Access::Inverted(_) => self.entry_cost(scan, access)?,
            Access::Union(accesses) => {
                // Its rows are read whatever their columns.
                let (scan, mut all) = (&Scan::of(&scan.table, false), Reading::default());
                for access in accesses {
                    let Reading { spans, entries, cost } =
                        self.reading(scan, access, probed / accesses.len())?;
                    all = Reading {
                        spans: all.spans + spans,
                        entries: all.entries + entries,
                        cost: all.cost + cost,
                    };
                }
                return Ok(all);
            }
            Access::Keys(keys) => {
                let entries = self.values_in_part(keys)?;
                return Ok(Reading { spans: entries, entries, cost: entries * get });
            }
            Access::Blocks(_) => {
                let entries = self.rows_in(table.storage)? * NARROW_SHARE;
                return Ok(Reading { spans: 1.0, entries, cost: seek + entries });
            }
            Access::All
            | Access::Guarded { .. }
            | Access::Counted { .. }
            | Access::Both { .. }
            | Access::Nearest(_) => {
                let entries = self.rows_in(table.storage)?;
                return Ok(Reading { spans: 1.0, entries, cost: seek + entries.max(UNKNOWN_ROWS) });
            }
        };
        if access.is_one_row(table) {
            return Ok(Reading { spans: 1.0, entries: 1.0, cost: get + each });
        }
        let rows = self.rows_in(table.storage)?;
        let is_large = self.is_worth_probing(table)?;
        let is_wide = |range: &KeyRange| {
            range.parts.is_empty()
                && range.bounds.iter().all(|one| matches!(one, KeyBound::NotNull))
        };
        let is_whole = matches!(access, Access::Index { ranges, .. } if ranges.iter().any(is_wide));
        let found = if is_large && !is_whole { self.probe(table, access, probed)? } else { None };
        let (spans, entries) = match found {
            Some(found) => found,
            None => {
                let (spans, entries) = self.guess(table, access)?;
                let within =
                    if is_large { self.partly_known(table, access, probed)? } else { None };
                (spans, entries.min(within.unwrap_or(entries)))
            }
        };
        // A small table is priced as a larger one, which it may soon be.
        let grown = if is_large { 1.0 } else { (UNKNOWN_ROWS / rows).max(1.0) };
        Ok(Reading { spans, entries, cost: spans * seek + entries * grown * each })
    }

    fn values_in_part(&mut self, part: &KeyPart) -> Result<f64> {
        if let KeyPart::Any(array) = part { self.elements_of(array) } else { Ok(1.0) }
    }

    /// The entries of a range of which only some bounds are known: a share of those within these.
    fn partly_known(
        &mut self,
        table: &Arc<Relation>,
        access: &Access,
        probed: usize,
    ) -> Result<Option<f64>> {
        let Access::Index { index, ranges } = access else { return Ok(None) };
        let [KeyRange { parts, bounds, .. }] = &ranges[..] else { return Ok(None) };
        let is_known = |bound: &KeyBound| match bound {
            KeyBound::Compare(_, value) | KeyBound::Begins(_, value) => self.is_known(value),
            KeyBound::NotNull => false,
        };
        let (bounds, open): (Vec<_>, Vec<_>) = bounds.iter().cloned().partition(is_known);
        if bounds.is_empty() || open.is_empty() {
            return Ok(None);
        }
        let ranges = vec![KeyRange { parts: parts.clone(), bounds, is_merged: false }];
        let found = self.probe(table, &Access::Index { index: *index, ranges }, probed)?;
        Ok(found.map(|(_, entries)| entries * share_within(&open)))
    }

    /// The spans of an access and the entries in them, whatever its values are.
    fn guess(&mut self, table: &Arc<Relation>, access: &Access) -> Result<(f64, f64)> {
        let rows = self.rows_in(table.storage)?;
        let Access::Index { index, ranges } = access else { return Ok((1.0, rows * NARROW_SHARE)) };
        let (mut spans, mut entries) = (0.0, 0.0);
        for KeyRange { parts, bounds, .. } in ranges {
            let mut keys = 1.0;
            for part in parts {
                keys *= self.values_in_part(part)?;
            }
            spans += keys;
            let each = self.rows_with_key(table, *index, parts.len())?;
            let is_referred = |part: &KeyPart| matches!(part, KeyPart::Any(Expr::Subquery(_)));
            let each = if parts.iter().any(is_referred) { each.referred } else { each.mean };
            entries += keys * each * share_within(bounds);
        }
        Ok((spans, entries.min(rows)))
    }

    /// How many entries of an index have one value in their first `depth` keys.
    fn rows_with_key(
        &mut self,
        table: &Arc<Relation>,
        position: usize,
        depth: usize,
    ) -> Result<PerKey> {
        let (index, rows) = (table.stored_index(position), self.rows_in(table.storage)?);
        let is_large = self.is_worth_probing(table)?;
        let entries = match &index.predicate {
            Some(_) if is_large => self.rows_in(index.storage)?,
            Some(_) => rows * EQUAL_SHARE,
            None => rows,
        };
        let guessed = entries / UNKNOWN_VALUES.powi(depth.min(4) as i32);
        let even = |mean| PerKey { mean, referred: mean };
        Ok(match depth {
            0 => even(entries),
            _ if !is_large => even(guessed),
            _ if index.unique && depth >= index.keys.len() => even(1.0),
            _ => self.rows_per_key(table, position, depth)?.unwrap_or(even(guessed.max(1.0))),
        })
    }
}

/// The candidate with the least cost. If it has guards, the cheapest one without any stands in.
fn cheapest<'a>(
    candidates: &'a [Candidate],
    costs: &[f64],
    rows: f64,
    goal: &Goal,
) -> (Choice, &'a Candidate) {
    let cheapest = |is_meant: fn(&Path) -> bool| {
        let places = (0..costs.len()).filter(|place| is_meant(&candidates[*place].path));
        &candidates[places.min_by(|one, other| costs[*one].total_cmp(&costs[*other])).unwrap_or(0)]
    };
    let (best, unguarded) = (cheapest(|_| true), cheapest(|path| path.guards.is_empty()));
    let mut access = best.path.access.clone();
    if !std::ptr::eq(best, unguarded) {
        let (guards, otherwise) =
            (best.path.guards.clone(), Box::new(unguarded.path.access.clone()));
        access = Access::Guarded { guards, access: Box::new(access), otherwise };
    }
    let (wanted, is_ordered) =
        (goal.rows.filter(|_| goal.streams(best.order.sorted)), best.order.sorted > 0);
    (Choice { access, estimate: best.estimate(rows), wanted, is_ordered }, best)
}

fn order_of(
    table: &Relation,
    indexes: &[Option<Usable>],
    access: &Access,
    conditions: &[Expr],
    goal: &Goal,
) -> Order {
    let Access::Index { index, ranges } = access else { return Order::NONE };
    let Some(usable) = &indexes[*index] else { return Order::NONE };
    Order::of(table, &usable.keys, ranges, conditions, &goal.order)
}

/// Whether an access searches for whole lexemes, which spares most queries a check of their rows.
fn is_exact(table: &Relation, access: &Access) -> bool {
    matches!(access, Access::Inverted(searches) if searches.iter().any(|search| {
        search.operator == "@@" && table.stored_index(search.index).format() == Format::Words
    }))
}

/// Whether an access looks in a collated copy for equal values, which its index finds as well.
fn is_needless_copy(table: &Relation, access: &Access) -> bool {
    let Access::Index { index, ranges } = access else { return false };
    let index = table.stored_index(*index);
    let mut locales = index.keys.iter().filter_map(|key| key.locale.as_deref());
    index.copy_of.is_some()
        && !locales.any(|locale| locale.starts_with(NONDETERMINISTIC))
        && ranges.iter().all(|range| range.bounds.is_empty())
}

/// Whether an access finds all rows of the table.
fn reads_all(table: &Relation, access: &Access) -> bool {
    match access {
        Access::Index { index, ranges } => {
            ranges.iter().all(KeyRange::is_everything)
                && table.stored_index(*index).predicate.is_none()
        }
        access => matches!(access, Access::All),
    }
}

/// The share of the entries that meet bounds which are not known yet.
fn share_within(bounds: &[KeyBound]) -> f64 {
    match bounds.iter().filter(|one| !matches!(one, KeyBound::NotNull)).count() {
        0 => 1.0,
        1 => RANGE_SHARE,
        _ => NARROW_SHARE,
    }
}
