//! Scans: the cheapest access to a table or to its partitions, for some conditions and a goal.
//!
//! An access that gives the wanted order pays only for the rows that LIMIT takes.

use std::sync::Arc;

use sql_types::collation::NONDETERMINISTIC;
use sql_types::value::data_type::{category, is_integer};

use super::access_paths::{
    Path, Usable, any_of, compared, index_with_several_lists, paths, usable_indexes, worth,
};
use super::costs::{
    EQUAL_SHARE, GET_COST, Goal, INDEX_PREFERENCE, RANGE_SHARE, SEEK_COST, UNKNOWN_ROWS,
    UNKNOWN_VALUES, work_per_byte,
};
use super::derived::derived_from;
use super::late_bounds::Choice;
use super::orders::Order;
use super::probes::unless_refused;
use super::rewrites::conjunction;
use super::{Planned, Planner};
use crate::catalog::Relation;
use crate::inverted::Format;
use crate::limits::PROBED_ENTRIES;
use crate::outcome::Result;
use crate::plan::{
    Access, Comparison, Covering, Estimate, Expr, Guard, KeyBound, KeyPart, KeyRange, Node, Scan,
};
use crate::planner::router::Restriction;

/// Entries that a probe counts for each row that a LIMIT wants of an index in its order.
const PROBED_PER_WANTED: f64 = 4.0;
/// The share of the rows between two bounds that are not known yet, or with a certain element.
pub(super) const NARROW_SHARE: f64 = 0.01;
/// What an entry costs if its row is not read, and if that row is long and has twice its size.
const ENTRY_COST: f64 = 1.1;
const SHORT_ENTRY_COST: f64 = 0.7;
const LONG_ROW_BYTES: f64 = 128.0;

/// What an access reads.
#[derive(Clone, Copy, Default)]
pub(super) struct Reading {
    entries: f64,
    pub(super) cost: f64,
}

pub(super) struct Candidate {
    pub(super) path: Path,
    order: Order,
    pub(super) reading: Reading,
    /// What it costs before its first row.
    startup: f64,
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
        let share = self.share_of(&scan.table, open.map(|(_, condition)| condition).collect())?;
        let rows = (fewest.reading.entries * share).max(1.0);
        self.spare_skipped_rows(scan, &conditions, goal, rows, &mut candidates)?;
        let estimate =
            |one: &Candidate| Estimate { rows, startup: one.startup, total: one.reading.cost };
        let mut costs = Vec::new();
        for one in &candidates {
            let extra = if one.order.sorted == 0 && reads_all(&scan.table, &one.path.access) {
                INDEX_PREFERENCE
            } else {
                0.0
            };
            let total = Estimate { total: one.reading.cost + extra, ..estimate(one) };
            costs.push(self.judged(goal.cost(total, one.order.sorted)));
        }
        let cheapest = |is_meant: fn(&Path) -> bool| {
            let places = (0..costs.len()).filter(|place| is_meant(&candidates[*place].path));
            places.min_by(|one, other| costs[*one].total_cmp(&costs[*other])).unwrap_or(0)
        };
        let (best, unguarded) = (cheapest(|_| true), cheapest(|path| path.guards.is_empty()));
        let otherwise = (best != unguarded).then(|| candidates[unguarded].path.access.clone());
        let mut best = candidates.swap_remove(best);
        let (count, order) = (conditions.len(), goal.order[..best.order.sorted].to_vec());
        let condition = conjunction(conditions);
        let scan = Scan { condition, order, columns: None, returned: None, ..scan.clone() };
        best.path.note_conjuncts(&indexes, scan.conjuncts());
        let (estimate, Path { access, guards, .. }) = (estimate(&best), best.path);
        let access = match otherwise {
            Some(otherwise) => {
                Access::Guarded { guards, access: Box::new(access), otherwise: Box::new(otherwise) }
            }
            None => access,
        };
        let Order { sorted, direction, .. } = best.order;
        let wanted = goal.rows.filter(|_| goal.streams(sorted));
        let choice = Choice { access, estimate, wanted, is_ordered: sorted > 0 };
        let Choice { access, estimate, .. } = self.with_late_bounds(choice, candidates, count);
        Ok(self.planned(Arc::new(Node::Scan(Scan { access, direction, ..scan })), estimate, sorted))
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
        let mut candidates = Vec::new();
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
            candidates.push(self.candidate(scan, path, order, conditions, goal)?);
        }
        Ok(candidates)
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

    fn candidate(
        &mut self,
        scan: &Scan,
        path: Path,
        order: Order,
        conditions: &[Expr],
        goal: &Goal,
    ) -> Result<Candidate> {
        let probed = match goal.rows.filter(|_| goal.streams(order.sorted)) {
            Some(rows) => PROBED_ENTRIES.min((rows * PROBED_PER_WANTED) as usize),
            None => PROBED_ENTRIES,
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
            let group = self.rows_with_key(&scan.table, index, order.depth)?;
            startup = startup.max(reading.cost * (group / reading.entries.max(1.0)).min(1.0));
        }
        Ok(Candidate { path, order, reading, startup })
    }

    fn reading(&mut self, scan: &Scan, access: &Access, probed: usize) -> Result<Reading> {
        let (table, seek, get) = (&*scan.table, SEEK_COST as f64, GET_COST as f64);
        let each = match access {
            Access::Index { .. } | Access::Inverted(_) => self.entry_cost(scan, access)?,
            Access::Union(accesses) => {
                // Its rows are read whatever their columns.
                let (scan, mut all) = (&Scan::of(&scan.table, false), Reading::default());
                for access in accesses {
                    let Reading { entries, cost } =
                        self.reading(scan, access, probed / accesses.len())?;
                    all = Reading { entries: all.entries + entries, cost: all.cost + cost };
                }
                return Ok(all);
            }
            Access::Keys(keys) => {
                let entries = self.values_in_part(keys)?;
                return Ok(Reading { entries, cost: entries * get });
            }
            Access::All | Access::Guarded { .. } | Access::Counted { .. } => {
                let entries = self.rows_in(table.storage)?;
                return Ok(Reading { entries, cost: seek + entries.max(UNKNOWN_ROWS) });
            }
        };
        if access.is_one_row(table) {
            return Ok(Reading { entries: 1.0, cost: get + each });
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
            Some((spans, entries)) => {
                // Far beyond what was counted, a guess is as good as an extrapolation.
                (
                    spans,
                    entries.min((rows * guessed_share(access)).max(10.0 * probed as f64)).min(rows),
                )
            }
            None => {
                let (spans, entries) = self.guess(table, access)?;
                let within =
                    if is_large { self.partly_known(table, access, probed)? } else { None };
                (spans, entries.min(within.unwrap_or(entries)))
            }
        };
        // A small table is priced as a larger one, which it may soon be.
        let grown = if is_large { 1.0 } else { (UNKNOWN_ROWS / rows).max(1.0) };
        Ok(Reading { entries, cost: spans * seek + entries * grown * each })
    }

    fn values_in_part(&mut self, part: &KeyPart) -> Result<f64> {
        if let KeyPart::Any(array) = part { self.elements_of(array) } else { Ok(1.0) }
    }

    /// The entries of a range of which only some bounds are known: a share of those within these.
    fn partly_known(
        &mut self,
        table: &Relation,
        access: &Access,
        probed: usize,
    ) -> Result<Option<f64>> {
        let Access::Index { index, ranges } = access else { return Ok(None) };
        let [KeyRange { parts, bounds }] = &ranges[..] else { return Ok(None) };
        let is_known = |bound: &KeyBound| match bound {
            KeyBound::Compare(_, value) | KeyBound::Begins(_, value) => self.is_known(value),
            KeyBound::NotNull => false,
        };
        let (bounds, open): (Vec<_>, Vec<_>) = bounds.iter().cloned().partition(is_known);
        if bounds.is_empty() || open.is_empty() {
            return Ok(None);
        }
        let ranges = vec![KeyRange { parts: parts.clone(), bounds }];
        let found = self.probe(table, &Access::Index { index: *index, ranges }, probed)?;
        Ok(found.map(|(_, entries)| entries * share_within(&open)))
    }

    /// The spans of an access and the entries in them, whatever its values are.
    fn guess(&mut self, table: &Relation, access: &Access) -> Result<(f64, f64)> {
        let rows = self.rows_in(table.storage)?;
        let Access::Index { index, ranges } = access else { return Ok((1.0, rows * NARROW_SHARE)) };
        let (mut spans, mut entries) = (0.0, 0.0);
        for KeyRange { parts, bounds } in ranges {
            let mut keys = 1.0;
            for part in parts {
                keys *= self.values_in_part(part)?;
            }
            spans += keys;
            entries +=
                keys * self.rows_with_key(table, *index, parts.len())? * share_within(bounds);
        }
        Ok((spans, entries.min(rows)))
    }

    /// How many entries of an index have one value in their first `depth` keys.
    fn rows_with_key(&mut self, table: &Relation, position: usize, depth: usize) -> Result<f64> {
        let (index, rows) = (table.stored_index(position), self.rows_in(table.storage)?);
        let is_large = self.is_worth_probing(table)?;
        let entries = match &index.predicate {
            Some(_) if is_large => self.rows_in(index.storage)?,
            Some(_) => rows * EQUAL_SHARE,
            None => rows,
        };
        let guessed = entries / UNKNOWN_VALUES.powi(depth.min(4) as i32);
        Ok(match depth {
            0 => entries,
            _ if !is_large => guessed,
            _ if index.unique && depth >= index.keys.len() => 1.0,
            _ => self.rows_per_key(table, position, depth)?.unwrap_or(guessed).clamp(1.0, entries),
        })
    }

    /// The partitions are merged if an index of some has the wanted order.
    pub(super) fn plan_append(
        &mut self,
        node: &Node,
        conditions: Vec<Expr>,
        goal: &Goal,
    ) -> Result<Planned> {
        let Node::Append { table, router, inputs, .. } = node else { unreachable!("it appends") };
        let restrictions = restrictions_of(table, &conditions);
        let (known, open): (Vec<_>, Vec<_>) =
            restrictions.iter().cloned().partition(|one| self.is_known(&one.value));
        let wanted = unless_refused(router.wanted(&known, self.context))?;
        let is_wanted = |place: usize| wanted.as_ref().is_none_or(|all| all.contains(&place));
        let (was_blind, mut parts) = (self.statistics.is_blind, Vec::new());
        for (place, input) in inputs.iter().enumerate() {
            self.statistics.is_blind = was_blind || !is_wanted(place);
            parts.push(self.plan(input, conditions.clone(), goal)?);
        }
        self.statistics.is_blind = was_blind;
        self.statistics.has_probed |= !known.is_empty();
        let of_wanted = parts.iter().enumerate().filter(|(place, _)| is_wanted(*place));
        let order = &goal.order[..of_wanted.map(|(_, part)| part.sorted).max().unwrap_or(0)];
        let (mut all, mut inputs, mut count) = (Estimate::default(), Vec::new(), 0.0_f64);
        for (place, part) in parts.into_iter().enumerate() {
            let part = self.sorted(part, order, goal.rows);
            if is_wanted(place) {
                let startup = if order.is_empty() { 0.0 } else { part.estimate.startup };
                all = Estimate { startup: all.startup + startup, ..all.followed_by(part.estimate) };
                count += 1.0;
            }
            inputs.push(part.node);
        }
        if open.iter().any(|one| one.comparison == Comparison::Equal && !one.is_array) {
            let [rows, startup, total] =
                [all.rows, all.startup, all.total].map(|sum| sum / count.max(1.0));
            all = Estimate { rows, startup, total };
        }
        let (table, router) = (table.clone(), router.clone());
        let node = Node::Append { table, router, inputs, restrictions, order: order.to_vec() };
        Ok(self.planned(Arc::new(node), all.keeping(1.0), order.len()))
    }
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

/// The share of the rows that an access keeps, without a look at them.
fn guessed_share(access: &Access) -> f64 {
    match access {
        Access::Index { ranges, .. } if ranges.iter().any(|range| range.parts.is_empty()) => {
            RANGE_SHARE
        }
        _ => EQUAL_SHARE,
    }
}

/// What conditions say about the columns that a table's partitions are made by.
fn restrictions_of(table: &Relation, conditions: &[Expr]) -> Vec<Restriction> {
    let keys = table.partitioning.iter().flat_map(|partitioning| &partitioning.keys);
    let stated = || conditions.iter().map(Expr::stated);
    let derived: Vec<Expr> = stated().flat_map(derived_from).collect();
    let mut found = Vec::new();
    for (position, key) in keys.enumerate() {
        // Numbers of other types may stand for these.
        let kind = key.data_type.oid;
        let Some(column) = key.column.filter(|_| category(kind) != 'N' || is_integer(kind)) else {
            continue;
        };
        // Columns need no guards, which are for constants in expressions.
        let (column, guards) = (Expr::Column(column), &mut Vec::new());
        for condition in stated().chain(&derived) {
            if let Some((comparison, value)) = compared(condition, &column, guards) {
                found.push(Restriction { key: position, comparison, value, is_array: false });
            } else if let Some(value) = any_of(condition, &column, guards) {
                let comparison = Comparison::Equal;
                found.push(Restriction { key: position, comparison, value, is_array: true });
            }
        }
    }
    found
}
