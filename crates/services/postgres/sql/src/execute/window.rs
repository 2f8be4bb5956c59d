//! Window functions: values over the rows around each row.
//!
//! The rows are sorted once for each window, unless they come in its order. Then one partition at a
//! time is read, as far ahead as the functions look. As in PostgreSQL, rows leave in the order of
//! the last window. Peers keep the order of the input in every window.

mod call;
mod partition;
mod sliding;

use std::ops::Range;
use std::sync::Arc;

use sql_types::value::datum::{Datum, Row};

use self::call::{Call, CallState};
use self::partition::{Current, Partition};
use super::sort::KeyLayout;
use super::sorter::{Keep, Sorted, Sorter};
use super::{Cursor, Demand, open_for};
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::{Expr, Node, SortKey, WindowCall};

pub(super) fn open(
    node: &Arc<Node>,
    demand: Demand,
    context: &mut Context,
) -> Result<Box<dyn Cursor>> {
    let Node::Window { input, calls, is_presorted } = &**node else {
        unreachable!("it has windows")
    };
    let mut rows = open_for(input, if *is_presorted { demand } else { Demand::All }, context)?;
    let is_alike = |one: &WindowCall, next: &WindowCall| {
        one.partition == next.partition && one.order == next.order
    };
    // With several windows, a column has the order of the input.
    let mut number = None;
    if calls.chunk_by(is_alike).nth(1).is_some() {
        let first = rows.next(context)?;
        number = Some(first.as_ref().map_or(0, Vec::len));
        rows = Box::new(Numbered { first, input: rows, count: 0 });
    }
    let mut done = 0;
    for alike in calls.chunk_by(is_alike) {
        let partition = alike[0].partition.iter().cloned().map(SortKey::ascending);
        let last = number.map(|column| SortKey::ascending(Expr::Column(column)));
        let keys: Vec<_> = partition.chain(alike[0].order.iter().cloned()).chain(last).collect();
        let layout = KeyLayout::of(&keys);
        let mut input = match *is_presorted || keys.is_empty() {
            true => Input::Presorted(rows),
            false => Input::Sorted(sorted(rows, &layout, context)?),
        };
        let is_last = done + alike.len() == calls.len();
        rows = Box::new(Window {
            node: node.clone(),
            calls: done..done + alike.len(),
            border: WindowCall::border(alike).map(|border| border.len()),
            dropped: number.filter(|_| is_last),
            ahead: input.next(&layout, context)?,
            shared_keys: None,
            input,
            partition: Partition::new(layout.added(), context),
            layout,
            decided: 0,
            current: Current::default(),
            states: Vec::new(),
        });
        done += alike.len();
    }
    Ok(rows)
}

fn sorted(mut rows: Box<dyn Cursor>, layout: &KeyLayout, context: &mut Context) -> Result<Sorted> {
    let mut sorter = Sorter::new(layout.order.clone(), Keep::All, context.work_memory());
    while let Some(row) = layout.next_keyed(rows.as_mut(), context)? {
        sorter.push(row, context)?;
    }
    drop(rows);
    sorter.finish(context)
}

/// Appends each row's number.
struct Numbered {
    first: Option<Row>,
    input: Box<dyn Cursor>,
    count: i64,
}

impl Cursor for Numbered {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        let row = if self.count == 0 { self.first.take() } else { self.input.next(context)? };
        let Some(mut row) = row else { return Ok(None) };
        self.count += 1;
        row.reserve_exact(1);
        row.push(Datum::Int(self.count));
        Ok(Some(row))
    }
}

enum Input {
    Presorted(Box<dyn Cursor>),
    Sorted(Sorted),
}

impl Input {
    /// The next row, with its keys.
    fn next(&mut self, layout: &KeyLayout, context: &mut Context) -> Result<Option<Row>> {
        match self {
            Self::Presorted(rows) => layout.next_keyed(rows.as_mut(), context),
            Self::Sorted(rows) => rows.next(context),
        }
    }
}

/// Appends the values of the calls over one window.
struct Window {
    node: Arc<Node>,
    /// Among those of the node.
    calls: Range<usize>,
    /// How many keys [`WindowCall::border`] has.
    border: Option<usize>,
    /// The column that [`Numbered`] has added, in the last window.
    dropped: Option<usize>,
    input: Input,
    layout: KeyLayout,
    /// The row behind those of `partition`.
    ahead: Option<Row>,
    /// In how many keys it equals the last of those. `None` if it belongs to another partition.
    shared_keys: Option<usize>,
    partition: Partition,
    /// The values of so many rows follow from the rows that were read.
    decided: usize,
    current: Current,
    states: Vec<CallState>,
}

fn calls_of(node: &Node, range: Range<usize>) -> &[WindowCall] {
    let Node::Window { calls, .. } = node else { unreachable!("it has windows") };
    &calls[range]
}

impl Window {
    /// Reads rows until the current one is decided. Returns false at the end of the input.
    fn read_more(&mut self, context: &mut Context) -> Result<bool> {
        let WindowCall { partition, order, .. } = &calls_of(&self.node, self.calls.clone())[0];
        if self.shared_keys.is_none() {
            self.partition = Partition::new(self.layout.added(), context);
            (self.decided, self.current) = (0, Current::default());
            self.states.clear();
            self.states.resize_with(self.calls.len(), CallState::default);
        }
        while let Some(row) = self.ahead.take() {
            if self.shared_keys.is_none_or(|keys| keys < partition.len() + order.len()) {
                self.partition.begin_group();
            }
            self.ahead = self.input.next(&self.layout, context)?;
            let shared = self.ahead.as_ref().map(|next| self.layout.order.shared_keys(&row, next));
            self.shared_keys = shared.filter(|keys| *keys >= partition.len());
            self.partition.push(row, context)?;
            if self.shared_keys.zip(self.border).is_none_or(|(keys, border)| keys < border) {
                self.decided = self.partition.len();
                return Ok(true);
            }
        }
        Ok(false)
    }
}

impl Cursor for Window {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        if self.current.place == self.decided && !self.read_more(context)? {
            return Ok(None);
        }
        let Self { partition, current, .. } = self;
        current.peers = partition.peers(current.place, current.peers)?;
        let mut row = partition.row(current.place, self.calls.len())?;
        for (call, state) in calls_of(&self.node, self.calls.clone()).iter().zip(&mut self.states) {
            row.push(Call { call, state, partition, current: *current }.value(context)?);
        }
        current.place += 1;
        if let Some(column) = self.dropped {
            row.remove(column);
        }
        Ok(Some(row))
    }
}
