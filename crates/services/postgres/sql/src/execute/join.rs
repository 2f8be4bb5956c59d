//! Joins: each left row looks up its partners, so the pairs keep the order of the left rows.
//!
//! Not here: whether an index or a map finds the partners (`lookup`).

use std::sync::Arc;

use sql_types::value::datum::{Datum, Row};

use super::lookup::Finder;
use super::sorter::Sorted;
use super::{Cursor, Demand, is_true, open_for};
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::{Join, JoinKind, Node};

struct JoinCursor {
    node: Arc<Node>,
    left: Box<dyn Cursor>,
    demand: Demand,
    finder: Finder,
    /// The left row whose partners are being read, and whether it has had one.
    current: Option<(Row, bool)>,
    /// A bit for each right row that has had a partner, if the others are returned too.
    matched: Vec<u64>,
    /// The right rows that follow the last left row, each behind a number.
    rest: Option<Sorted>,
}

pub(super) fn open(
    node: &Arc<Node>,
    demand: Demand,
    context: &mut Context,
) -> Result<Box<dyn Cursor>> {
    Ok(Box::new(JoinCursor {
        node: node.clone(),
        left: open_for(&join_of(node).left, demand, context)?,
        demand,
        finder: Finder::default(),
        current: None,
        matched: Vec::new(),
        rest: None,
    }))
}

fn join_of(node: &Node) -> &Join {
    let Node::Join(join) = node else { unreachable!("the node is a join") };
    join
}

fn keeps_right(join: &Join) -> bool {
    matches!(join.kind, JoinKind::Right | JoinKind::Full)
}

impl JoinCursor {
    /// The next row that the current left row gives.
    fn next_pair(&mut self, context: &mut Context) -> Result<Option<Row>> {
        let join = join_of(&self.node);
        let Some((left, has_partner)) = &mut self.current else { return Ok(None) };
        loop {
            let place = self.finder.next_place();
            left.truncate(join.left_width);
            if !self.finder.append_next(left, context)? {
                break;
            }
            if is_true(&join.condition, left, context)? {
                *has_partner = true;
                if let Some(place) = place.filter(|_| keeps_right(join)) {
                    self.matched.resize(self.matched.len().max(place / 64 + 1), 0);
                    self.matched[place / 64] |= 1 << (place % 64);
                }
                if place.is_some() && self.finder.next_place().is_none() {
                    // The last partner takes the row with it.
                    return Ok(self.current.take().map(|(pair, _)| pair));
                }
                return Ok(Some(left.clone()));
            }
            context.statement.run.meter.note_removed();
        }
        let keeps_left = matches!(join.kind, JoinKind::Left | JoinKind::Full);
        let alone = self.current.take().filter(|(_, has_partner)| keeps_left && !has_partner);
        Ok(alone.map(|(mut row, _)| {
            row.resize(join.left_width + join.right_width, Datum::Null);
            row
        }))
    }

    /// Right rows that no left row has matched.
    fn unmatched(&mut self, context: &mut Context) -> Result<Sorted> {
        let join = join_of(&self.node);
        let map = match keeps_right(join) {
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
        loop {
            if let Some(rest) = &mut self.rest {
                let nulls = std::iter::repeat_n(Datum::Null, join_of(&self.node).left_width);
                let right = rest.next(context)?;
                return Ok(right.map(|right| nulls.chain(right.into_iter().skip(1)).collect()));
            }
            if let Some(pair) = self.next_pair(context)? {
                return Ok(Some(pair));
            }
            let Some(left) = self.left.next(context)? else {
                self.rest = Some(self.unmatched(context)?);
                continue;
            };
            let join = join_of(&self.node);
            match join.lateral {
                true => self.finder.run(&join.right, left.clone(), self.demand, context)?,
                false => {
                    self.finder.seek(&join.right, &join.lookup, &left, self.demand, context)?
                }
            }
            self.current = Some((left, false));
        }
    }
}
