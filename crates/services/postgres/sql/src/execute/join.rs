//! Joins: each left row looks up its partners, so the pairs keep the order of the left rows.
//!
//! Not here: whether an index or a map finds the partners (`lookup`), and how those of many left
//! rows are found at once (`batches`, `partitioned`).

mod batches;
mod early_rows;
mod partitioned;

use std::sync::Arc;

use sql_types::value::datum::{Datum, Row};

use self::batches::{Batches, Partners};
pub(super) use self::early_rows::EarlyRows;
use self::partitioned::JoinedRows;
use super::evaluate::copy_row;
use super::lookup::Finder;
use super::prefetch::OuterRows;
use super::sorter::Sorted;
use super::{Cursor, Demand, is_true, next_owned, open_for};
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::{Join, JoinKind, Node};

struct JoinCursor {
    node: Arc<Node>,
    left: Box<dyn Cursor>,
    /// If the right rows lie at other members.
    early: Option<Box<OuterRows>>,
    batches: Batches,
    demand: Demand,
    finder: Finder,
    /// The left row whose partners are being read, and the last of them.
    pair: Row,
    /// Whether it has had one. `None` between two left rows.
    has_partner: Option<bool>,
    /// A bit for each right row that has had a partner, if the others are returned too.
    matched: Vec<u64>,
    /// The right rows that follow the last left row, each behind a number.
    rest: Option<Sorted>,
    /// All further rows, if the right side had to be partitioned.
    joined: Option<Box<JoinedRows>>,
}

pub(super) fn open(
    node: &Arc<Node>,
    demand: Demand,
    context: &mut Context,
) -> Result<Box<dyn Cursor>> {
    let join = join_of(node);
    let left = open_for(&join.left, demand, context)?;
    let early = OuterRows::of(join, demand, context);
    Ok(Box::new(JoinCursor {
        node: node.clone(),
        left,
        batches: if early.is_some() {
            Batches::default()
        } else {
            Batches::of(join, demand, context)
        },
        early,
        demand,
        finder: Finder::default(),
        pair: Row::new(),
        has_partner: None,
        matched: Vec::new(),
        rest: None,
        joined: None,
    }))
}

fn join_of(node: &Node) -> &Join {
    let Node::Join(join) = node else { unreachable!("the node is a join") };
    join
}

/// Whether a left row is returned without a partner.
fn is_shown_alone(join: &Join, has_partner: bool) -> bool {
    if has_partner { join.kind == JoinKind::Semi } else { join.kind.keeps_left() }
}

/// Makes a row of the result out of a left row whose partners it does not show.
fn pad_with_nulls(join: &Join, row: &mut Row) {
    row.truncate(join.left_width);
    row.resize_with(join.left_width + join.right_width, Datum::default);
}

impl JoinCursor {
    /// Returns whether the current left row gives another row.
    fn next_pair(&mut self, row: &mut Row, context: &mut Context) -> Result<bool> {
        let (join, left) = (join_of(&self.node), &mut self.pair);
        let Some(has_partner) = &mut self.has_partner else { return Ok(false) };
        loop {
            let place = self.finder.next_place();
            left.truncate(join.left_width);
            if !self.finder.append_next(left, context)? {
                break;
            }
            if is_true(&join.condition, left, context)? {
                *has_partner = true;
                if join.kind.is_filter() {
                    break;
                }
                if let Some(place) = place.filter(|_| join.kind.keeps_right()) {
                    self.matched.resize(self.matched.len().max(place / 64 + 1), 0);
                    self.matched[place / 64] |= 1 << (place % 64);
                }
                if place.is_some() && self.finder.next_place().is_none() {
                    // The last partner takes the row with it.
                    std::mem::swap(row, left);
                    self.has_partner = None;
                } else {
                    copy_row(left, row);
                }
                return Ok(true);
            }
            context.statement.run.meter.note_removed();
        }
        let is_alone = is_shown_alone(join, self.has_partner.take() == Some(true));
        if is_alone {
            pad_with_nulls(join, left);
            std::mem::swap(row, left);
        }
        Ok(is_alone)
    }

    /// Begins with the left row in `pair`.
    fn seek_partners(&mut self, context: &mut Context) -> Result<()> {
        let (join, finder) = (join_of(&self.node), &mut self.finder);
        self.has_partner = Some(false);
        if join.lateral {
            return finder.run(&join.right, self.pair.clone(), self.demand, context);
        }
        if !finder.aim(&join.lookup, &self.pair, context)? {
            return Ok(());
        }
        match self.batches.partners(join, &self.pair, &mut *self.left, finder, context)? {
            Partners::Unknown => finder.seek(&join.right, &join.lookup, self.demand, context),
            Partners::InMap(map) => finder.seek_in(map, &join.lookup),
            Partners::Joined(rows) => {
                self.joined = Some(rows);
                Ok(())
            }
        }
    }

    /// Right rows that no left row has matched.
    fn unmatched(&mut self, context: &mut Context) -> Result<Sorted> {
        let join = join_of(&self.node);
        let map = match join.kind.keeps_right() {
            true => self.finder.map(&join.right, &join.lookup, context)?,
            false => None,
        };
        let is_alone = |place: usize| {
            self.matched.get(place / 64).is_none_or(|bits| bits & (1 << (place % 64)) == 0)
        };
        map.map_or_else(|| Ok(Sorted::default()), |map| map.numbered(is_alone, context))
    }
}

impl Cursor for JoinCursor {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        next_owned(self, context)
    }

    fn next_into(&mut self, row: &mut Row, context: &mut Context) -> Result<bool> {
        loop {
            if let Some(joined) = &mut self.joined {
                return joined.next_into(row, context);
            }
            if let Some(rest) = &mut self.rest {
                let Some(right) = rest.next(context)? else { return Ok(false) };
                let nulls = std::iter::repeat_n(Datum::Null, join_of(&self.node).left_width);
                *row = nulls.chain(right.into_iter().skip(1)).collect();
                return Ok(true);
            }
            if self.next_pair(row, context)? {
                return Ok(true);
            }
            let join = join_of(&self.node);
            if self.pair.capacity() == 0 {
                self.pair.reserve_exact(join.left_width + join.right_width);
            }
            let (left, pair) = (&mut *self.left, &mut self.pair);
            let has_next = match &mut self.early {
                Some(early) => early.next_into(join, left, self.finder.has_map(), pair, context)?,
                None => self.batches.next_into(left, pair, context)?,
            };
            if !has_next {
                (self.pair, self.batches) = (Row::new(), Batches::default());
                self.rest = Some(self.unmatched(context)?);
                continue;
            }
            self.seek_partners(context)?;
        }
    }
}
