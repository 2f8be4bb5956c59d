//! Nearest: the rows of a table by their distance from a point, found in rings of growing radius.
//!
//! The entries beside the point in its index tell a radius that holds at least the wanted rows.
//! Each ring reads the square around that circle, and sorts the rows that no earlier ring had. The
//! last ring is the rest of the table, with the rows that have no distance.

use std::sync::Arc;

use sql_rows::Span;
use sql_transactions::{Check, Direction};
use sql_types::geometry::bounding_box;
use sql_types::value::datum::Row;

use super::cell_spans::spans_of_region;
use super::{first_chunk, scan_of, scan_of_spans};
use crate::context::Context;
use crate::execute::spans::Spans;
use crate::execute::{Cursor, Demand, Ready, evaluate, sort};
use crate::inverted::cells::{POINT, Region, point_at, point_cell};
use crate::inverted::entry_prefix;
use crate::outcome::Result;
use crate::plan::{Nearest, Node};

/// Each ring is made for so many times the rows of the one before.
const GROWTH: usize = 4;

struct Rings {
    node: Arc<Node>,
    search: Nearest,
    check: Check,
    /// `None` if the distances from it tell nothing.
    center: Option<[f64; 2]>,
    /// The rows that the next ring should have.
    wanted: usize,
    /// The radius of the current ring. `None` for the last one.
    radius: Option<f64>,
    current: Box<dyn Cursor>,
}

/// The rows whose distance is above `inner`, and at most `outer`.
struct Ring {
    node: Arc<Node>,
    rows: Box<dyn Cursor>,
    inner: f64,
    outer: Option<f64>,
}

pub(super) fn open(
    node: &Arc<Node>,
    search: &Nearest,
    check: Check,
    demand: Demand,
    context: &mut Context,
) -> Result<Box<dyn Cursor>> {
    let point = evaluate(&search.value, &[], context)?;
    let [x, y, ..] = bounding_box(&point);
    let is_usable = !point.is_null()
        && (x + y).is_finite()
        && !Spans::is_unreliable(scan_of(node).table.stored_index(search.index), context)?;
    let (center, wanted) = (is_usable.then_some([x, y]), first_chunk(demand));
    let (node, search, current) = (node.clone(), search.clone(), Box::new(Ready([].into())));
    Ok(Box::new(Rings { node, search, check, center, wanted, radius: Some(-1.0), current }))
}

impl Rings {
    fn next_ring(&mut self, inner: f64, context: &mut Context) -> Result<()> {
        let scan = scan_of(&self.node);
        let index = scan.table.stored_index(self.search.index);
        let prefix = entry_prefix(index.storage, self.search.key, &[]);
        let center = self.center.filter(|_| self.wanted <= self.search.entries_max);
        let radius =
            center.map(|center| radius_for(&prefix, center, self.wanted, context)).transpose()?;
        let outer = radius.flatten().map(|radius| radius.max(1.5 * inner));
        let spans = match center.zip(outer) {
            Some(([x, y], radius)) => {
                let region = Region::around([x, y, x, y], radius);
                Spans::of_index(index, spans_of_region(&prefix, region, context)?)
            }
            None => Spans::whole(&scan.table),
        };
        let spans = Spans { keeps_order: true, ..spans };
        let rows = scan_of_spans(&self.node, spans, self.check, Demand::All, context)?;
        let ring = Box::new(Ring { node: self.node.clone(), rows, inner, outer });
        self.current = sort::sorted(ring, &scan.order, 0, Demand::All, context)?;
        (self.radius, self.wanted) = (outer, self.wanted.saturating_mul(GROWTH));
        Ok(())
    }
}

/// A radius within which about so many points lie. `None` if there are fewer in all.
fn radius_for(
    prefix: &[u8],
    [x, y]: [f64; 2],
    wanted: usize,
    context: &mut Context,
) -> Result<Option<f64>> {
    let points = Span::prefix(&[prefix, &[POINT]].concat());
    let middle = Span::prefix(&[prefix, &point_cell(POINT, x, y)].concat()).start;
    let later = (Span { start: middle.clone(), end: points.end }, Direction::Ascending);
    let earlier = (Span { start: points.start, end: middle }, Direction::Descending);
    let mut distances = Vec::new();
    for (span, direction) in [later, earlier] {
        let entries = context.scan_packed(&span, direction, wanted, Check::Never)?;
        let places = entries.iter().filter_map(|(key, _)| point_at(key.get(prefix.len() + 1..)?));
        distances.extend(places.map(|[x2, y2]| ((x2 - x) * (x2 - x) + (y2 - y) * (y2 - y)).sqrt()));
    }
    distances.sort_by(f64::total_cmp);
    // The entries have rounded coordinates.
    Ok(distances
        .get(wanted - 1)
        .map(|distance| distance + 1e-8)
        .filter(|radius| radius.is_finite()))
}

impl Cursor for Rings {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        loop {
            match (self.current.next(context)?, self.radius) {
                (None, Some(inner)) => self.next_ring(inner, context)?,
                (row, _) => return Ok(row),
            }
        }
    }
}

impl Cursor for Ring {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        while let Some(row) = self.rows.next(context)? {
            // NULL gives NaN, which lies within no radius.
            let distance = evaluate(&scan_of(&self.node).order[0].value, &row, context)?.as_float();
            let is_within = |radius: f64| distance <= radius;
            if !is_within(self.inner) && self.outer.is_none_or(is_within) {
                return Ok(Some(row));
            }
        }
        Ok(None)
    }
}
