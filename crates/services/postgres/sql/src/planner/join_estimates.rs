//! Join estimates: the chance that a pair of rows has equal keys.
//!
//! It is one in the number of distinct keys, unless the samples show skew. Keys that are common on
//! both sides multiply: a film with 1,000 roles and 500 keywords makes half a million pairs.

use std::sync::Arc;

use super::Planner;
use super::costs::UNKNOWN_VALUES;
use super::join_graph::Origin;
use super::joins::Search;
use super::samples::Frequencies;
use crate::outcome::Result;
use crate::plan::Node;

/// Conditions that leave so few rows of a larger table have picked them by name.
const PICKED_ROWS: f64 = 100.0;

impl Planner<'_> {
    /// How many different values equal columns have: as many as the smallest table has rows in
    /// which one is unique, or else as many as an index or a sample shows.
    pub(super) fn values_in(&mut self, search: &Search<'_>, columns: &[usize]) -> Result<f64> {
        let (mut unique, mut indexed, mut fewest) = (f64::INFINITY, Vec::new(), f64::INFINITY);
        for &column in columns {
            fewest = fewest.min(search.all[search.graph.member_of(column)].estimate.rows);
            let Some(Origin { table, column, partitions }) = search.graph.origin(column) else {
                continue;
            };
            let rows = self.rows_in(table.storage)?;
            for (position, index) in table.indexes.iter().enumerate() {
                let is_readable = index.is_plain() && !index.is_inverted() && index.is_searchable();
                if !is_readable || index.keys[0].column != Some(column) {
                    continue;
                }
                match index.unique && index.keys.len() == 1 {
                    true => unique = unique.min(rows * partitions as f64),
                    false => indexed.push((table, position, rows)),
                }
            }
        }
        if unique.is_finite() {
            return Ok(unique);
        }
        let mut counts = Vec::new();
        for (table, position, rows) in indexed {
            if self.is_worth_probing(table)? {
                counts.extend(self.rows_per_key(table, position, 1)?.map(|each| rows / each.mean));
            }
        }
        for &column in if counts.is_empty() { columns } else { &[] } {
            counts.extend(self.frequencies(search, column)?.map(|known| known.distinct));
        }
        Ok(counts.into_iter().reduce(f64::max).unwrap_or(fewest.max(UNKNOWN_VALUES)).max(1.0))
    }

    /// By what factor two columns with so many `values` have more equal pairs than without skew.
    pub(super) fn skew_of(
        &mut self,
        search: &Search<'_>,
        pair: [usize; 2],
        values: f64,
    ) -> Result<f64> {
        let known = [self.frequencies(search, pair[0])?, self.frequencies(search, pair[1])?];
        let mut factor = match &known {
            [Some(one), Some(other)] => 1.0 + one.shared_with(other) * values,
            _ => 1.0,
        };
        for (column, other) in pair.into_iter().zip(known.into_iter().rev()) {
            let member = search.graph.member_of(column);
            let rows = search.all[member].estimate.rows;
            // Rows that are asked for by name are usually the popular ones.
            if let Some(other) = other
                && rows <= PICKED_ROWS.min(self.rows_behind(search, member)? / 10.0)
            {
                factor = factor.max((other.repetition * values).sqrt());
            }
        }
        Ok(factor.min(values).max(1.0))
    }

    /// The rows of a member before its own conditions.
    pub(super) fn rows_behind(&mut self, search: &Search<'_>, member: usize) -> Result<f64> {
        match &*search.graph.members[member].node {
            Node::Scan(scan) => self.rows_in(scan.table.storage),
            _ => Ok(search.all[member].estimate.rows),
        }
    }

    fn frequencies(
        &mut self,
        search: &Search<'_>,
        column: usize,
    ) -> Result<Option<Arc<Frequencies>>> {
        let Some(Origin { table, column, partitions: 1 }) = search.graph.origin(column) else {
            return Ok(None);
        };
        let is_unique = table.indexes.iter().any(|index| {
            index.unique && matches!(&index.keys[..], [key] if key.column == Some(column))
        });
        Ok(if is_unique {
            None
        } else {
            self.sample_of(table)?.and_then(|it| it.frequencies(column))
        })
    }
}
