//! Window functions: values over the rows around each row.
//!
//! All rows are read and sorted, unless they come in the window's order. Then the functions run on
//! the first rows, and on twice as many whenever more are wanted.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_types::error::state;
use sql_types::value::datum::{Datum, Row};

use super::aggregate::State;
use super::sliding::Sliding;
use super::sort::{burn_for, order};
use super::{Cursor, Demand, Ready, collect, evaluate, evaluate_all, open_for};
use crate::bind::check_offset;
use crate::context::Context;
use crate::outcome::{Result, refuse};
use crate::plan::{Exclusion, Expr, FrameBound, FrameUnits, Node, WindowCall, WindowFunction};

/// The rows of one partition in order, with their places in the input.
struct Partition<'a> {
    call: &'a WindowCall,
    rows: Vec<(Vec<Datum>, usize)>,
    peers: Vec<Peers>,
    /// For RANGE with offsets: the key of each row.
    keys: Vec<Datum>,
    input: &'a [Row],
}

/// The rows that are equal to one in the window's order.
#[derive(Clone, Copy)]
struct Peers {
    first: usize,
    /// Behind the last of them.
    end: usize,
    /// How many groups of peers there are up to this one.
    number: usize,
}

fn peers(rows: &[(Vec<Datum>, usize)]) -> Vec<Peers> {
    let mut peers = Vec::with_capacity(rows.len());
    for (group, number) in rows.chunk_by(|one, other| one.0 == other.0).zip(1..) {
        let first = peers.len();
        let found = Peers { first, end: first + group.len(), number };
        peers.extend(std::iter::repeat_n(found, group.len()));
    }
    peers
}

pub(super) fn open(
    node: &Arc<Node>,
    demand: Demand,
    context: &mut Context,
) -> Result<Box<dyn Cursor>> {
    let Node::Window { input, calls, is_presorted } = &**node else {
        unreachable!("it has windows")
    };
    if *is_presorted {
        let mut input = open_for(input, demand, context)?;
        return Ok(Box::new(Presorted {
            node: node.clone(),
            border: WindowCall::border(calls),
            ahead: input.next(context)?,
            input,
            rows: Vec::new(),
            wanted: if let Demand::About(rows) = demand { rows } else { 1 },
            ready: Ready([].into()),
        }));
    }
    let mut rows = collect(open_for(input, Demand::All, context)?.as_mut(), context)?;
    let Results { mut of_rows, order } = results(&rows, calls, context)?;
    // As in PostgreSQL, rows leave in the order of the last window.
    let row = |position: usize| {
        let mut row = std::mem::take(&mut rows[position]);
        row.append(&mut of_rows[position]);
        row
    };
    Ok(Box::new(Ready(order.into_iter().map(row).collect())))
}

struct Presorted {
    node: Arc<Node>,
    /// See [`WindowCall::border`].
    border: Option<Vec<Expr>>,
    input: Box<dyn Cursor>,
    /// The rows whose results are known, and the one behind them.
    rows: Vec<Row>,
    ahead: Option<Row>,
    /// So many rows get their results next, at least.
    wanted: usize,
    ready: Ready,
}

impl Presorted {
    fn read_more(&mut self, context: &mut Context) -> Result<()> {
        let Node::Window { calls, .. } = &*self.node else { unreachable!("it has windows") };
        let known = self.rows.len();
        while let Some(row) = self.ahead.take() {
            context.burn(1)?;
            self.ahead = self.input.next(context)?;
            let is_enough = self.rows.len() + 1 >= self.wanted
                && match (&self.border, &self.ahead) {
                    (Some(border), Some(next)) => {
                        evaluate_all(border, &row, context)? != evaluate_all(border, next, context)?
                    }
                    _ => true,
                };
            self.rows.push(row);
            if is_enough {
                break;
            }
        }
        self.wanted = 2 * self.rows.len();
        let new = self.rows.iter().zip(results(&self.rows, calls, context)?.of_rows).skip(known);
        self.ready = Ready(new.map(|(row, values)| [&row[..], &values].concat()).collect());
        Ok(())
    }
}

impl Cursor for Presorted {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        if self.ready.0.is_empty() && self.ahead.is_some() {
            self.read_more(context)?;
        }
        self.ready.next(context)
    }
}

struct Results {
    /// For each row, the value of each call.
    of_rows: Vec<Row>,
    /// The places of the rows in the order of the last window.
    order: Vec<usize>,
}

fn results(input: &[Row], calls: &[WindowCall], context: &mut Context) -> Result<Results> {
    let mut results = vec![Vec::with_capacity(calls.len()); input.len()];
    let mut last_order = Vec::new();
    for call in calls {
        let mut partitions: BTreeMap<Vec<Datum>, Vec<(Vec<Datum>, usize)>> = BTreeMap::new();
        for (position, row) in input.iter().enumerate() {
            let key = evaluate_all(&call.partition, row, context)?;
            let mut keys = Vec::new();
            for key in &call.order {
                keys.push(evaluate(&key.value, row, context)?);
            }
            partitions.entry(key).or_default().push((keys, position));
        }
        let mut in_order = Vec::with_capacity(input.len());
        for mut rows in partitions.into_values() {
            burn_for(rows.len(), context)?;
            rows.sort_by(|left, right| order(&call.order, &left.0, &right.0));
            in_order.extend(rows.iter().map(|(_, position)| *position));
            let peers = peers(&rows);
            let mut partition = Partition { call, rows, peers, keys: Vec::new(), input };
            if let Some(limits) = &call.frame.limits {
                let keys = (0..partition.rows.len())
                    .map(|place| evaluate(&limits.key, partition.row(place), context));
                partition.keys = keys.collect::<Result<_>>()?;
            }
            for (place, value) in partition.values(context)?.into_iter().enumerate() {
                results[partition.rows[place].1].push(value);
            }
        }
        last_order = in_order;
    }
    Ok(Results { of_rows: results, order: last_order })
}

impl Partition<'_> {
    /// The value of each row, in order.
    fn values(&self, context: &mut Context) -> Result<Vec<Datum>> {
        match &self.call.function {
            WindowFunction::Aggregate(call) => {
                let mut values: Vec<Datum> = Vec::with_capacity(self.rows.len());
                let mut running: Option<(State, usize)> = None;
                let moves = !matches!(self.call.frame.start, FrameBound::Unbounded);
                let mut sliding = Sliding::of(call, context).filter(|_| moves);
                for place in 0..self.rows.len() {
                    context.burn(1)?;
                    let (start, end) = self.frame(place, context)?;
                    if self.call.frame.exclusion != Exclusion::Nothing {
                        let mut state = State::new(call);
                        for row in self.kept(place, (start, end)) {
                            state.add(call, self.row(row), context)?;
                        }
                        values.push(state.finish(call, context)?);
                        continue;
                    }
                    if place > 0 && (start, end) == self.frame(place - 1, context)? {
                        values.push(values[place - 1].clone());
                        continue;
                    }
                    if let Some(sliding) = &mut sliding {
                        values.push(sliding.value(start..end, |row| self.row(row), context)?);
                        continue;
                    }
                    // A frame that only grows is added up once.
                    let (mut state, from) = match running.take() {
                        Some((state, added)) if start == 0 && added <= end => (state, added),
                        _ => (State::new(call), start),
                    };
                    for row in from..end {
                        state.add(call, self.row(row), context)?;
                    }
                    if !moves && let Some(copy) = state.copied() {
                        values.push(copy.finish(call, context)?);
                        running = Some((state, end));
                    } else {
                        values.push(state.finish(call, context)?);
                    }
                }
                Ok(values)
            }
            WindowFunction::Ranking { name, arguments } => (0..self.rows.len())
                .map(|place| self.rank(name, arguments, place, context))
                .collect(),
        }
    }

    fn row(&self, place: usize) -> &Row {
        &self.input[self.rows[place].1]
    }

    /// The rows of a frame without those that it excludes.
    fn kept(
        &self,
        place: usize,
        (start, end): (usize, usize),
    ) -> impl DoubleEndedIterator<Item = usize> {
        let (peers, exclusion) = (self.peers[place], self.call.frame.exclusion);
        (start..end).filter(move |&row| {
            let is_peer = (peers.first..peers.end).contains(&row);
            match exclusion {
                Exclusion::Nothing => true,
                Exclusion::CurrentRow => row != place,
                Exclusion::Group => !is_peer,
                Exclusion::Ties => row == place || !is_peer,
            }
        })
    }

    /// The first row of the frame, and the one behind its last.
    fn frame(&self, place: usize, context: &mut Context) -> Result<(usize, usize)> {
        let frame = &self.call.frame;
        let start = match &frame.start {
            FrameBound::Unbounded => 0,
            FrameBound::CurrentRow if frame.units == FrameUnits::Rows => place,
            FrameBound::CurrentRow => self.peers[place].first,
            FrameBound::Preceding(value) => self.edge(place, value, true, "starting", context)?,
            FrameBound::Following(value) => self.edge(place, value, false, "starting", context)?,
        };
        let end = match &frame.end {
            FrameBound::Unbounded => self.rows.len(),
            FrameBound::CurrentRow if frame.units == FrameUnits::Rows => place + 1,
            FrameBound::CurrentRow => self.peers[place].end,
            FrameBound::Preceding(value) => self.edge(place, value, true, "ending", context)?,
            FrameBound::Following(value) => self.edge(place, value, false, "ending", context)?,
        };
        let end = end.min(self.rows.len());
        Ok((start.min(end), end))
    }

    /// Where a frame begins or ends that has an offset there.
    fn edge(
        &self,
        place: usize,
        offset: &Expr,
        is_before: bool,
        side: &str,
        context: &mut Context,
    ) -> Result<usize> {
        let offset = evaluate(offset, self.row(place), context)?;
        check_offset(&offset, side)?;
        let is_start = side == "starting";
        let frame = &self.call.frame;
        if let Some(limits) = &frame.limits {
            let limit = if is_start { &limits.start } else { &limits.end };
            return self.range_edge(place, limit.as_ref(), is_start, context);
        }
        let distance = usize::try_from(offset.as_int().unwrap_or(0)).unwrap_or(usize::MAX);
        if frame.units == FrameUnits::Rows {
            let row = match is_before {
                true => place.checked_sub(distance),
                false => Some(place.saturating_add(distance)),
            };
            return Ok(row.map_or(0, |row| row.saturating_add(usize::from(!is_start))));
        }
        // Whole groups of peers.
        let own = self.peers[place].number;
        let group = match is_before {
            true => own.checked_sub(distance).filter(|group| *group > 0),
            false => Some(own.saturating_add(distance)),
        };
        Ok(match group {
            None => 0,
            Some(group) => match is_start {
                true => self.peers.partition_point(|peers| peers.number < group),
                false => self.peers.partition_point(|peers| peers.number <= group),
            },
        })
    }

    /// The first row whose key is not before the limit, or not behind it.
    fn range_edge(
        &self,
        place: usize,
        limit: Option<&Expr>,
        is_start: bool,
        context: &mut Context,
    ) -> Result<usize> {
        let peers = self.peers[place];
        let limit = match limit {
            Some(limit) if !self.keys[place].is_null() => {
                evaluate(limit, self.row(place), context)?
            }
            // NULLs have only themselves around them.
            _ => return Ok(if is_start { peers.first } else { peers.end }),
        };
        let is_descending = self.call.order.first().is_some_and(|key| key.descending);
        let nulls_first = self.call.order.first().is_some_and(|key| key.nulls_first);
        Ok(self.keys.partition_point(|key| {
            if key.is_null() {
                return nulls_first;
            }
            let order = if is_descending { limit.cmp(key) } else { key.cmp(&limit) };
            if is_start { order.is_lt() } else { order.is_le() }
        }))
    }

    fn rank(
        &self,
        name: &str,
        arguments: &[Expr],
        place: usize,
        context: &mut Context,
    ) -> Result<Datum> {
        context.burn(1)?;
        let count = self.rows.len();
        let int = |value: usize| Datum::Int(i64::try_from(value).unwrap_or(i64::MAX));
        let mut argument = |position: usize, place: usize| match arguments.get(position) {
            Some(value) => evaluate(value, self.row(place), context).map(Some),
            None => Ok(None),
        };
        Ok(match name {
            "row_number" => int(place + 1),
            "rank" => int(self.peers[place].first + 1),
            "dense_rank" => int(self.peers[place].number),
            "percent_rank" if count < 2 => Datum::Float(0.0),
            "percent_rank" => Datum::Float(self.peers[place].first as f64 / (count - 1) as f64),
            "cume_dist" => Datum::Float(self.peers[place].end as f64 / count as f64),
            "ntile" => {
                let Some(tiles) = argument(0, place)?.and_then(|value| value.as_int()) else {
                    return Ok(Datum::Null);
                };
                if tiles <= 0 {
                    let message = "argument of ntile must be greater than zero";
                    return refuse(state::INVALID_TILES, message);
                }
                let tiles = usize::try_from(tiles).unwrap_or(1);
                let (size, larger) = (count / tiles, count % tiles);
                let border = larger * (size + 1);
                int(match place < border {
                    true => place / (size + 1) + 1,
                    false => larger + (place - border) / size.max(1) + 1,
                })
            }
            "lag" | "lead" => {
                let distance = argument(1, place)?.map_or(Some(1), |value| value.as_int());
                let Some(distance) = distance else { return Ok(Datum::Null) };
                let distance = if name == "lag" { -distance } else { distance };
                let target = i64::try_from(place).unwrap_or(0) + distance;
                match usize::try_from(target).ok().filter(|&target| target < count) {
                    Some(target) => argument(0, target)?.unwrap_or_default(),
                    None => argument(2, place)?.unwrap_or_default(),
                }
            }
            _ => self.in_frame(name, arguments, place, context)?,
        })
    }

    /// The value of a row that counts from the beginning or the end of the frame.
    fn in_frame(
        &self,
        name: &str,
        arguments: &[Expr],
        place: usize,
        context: &mut Context,
    ) -> Result<Datum> {
        let frame = self.frame(place, context)?;
        let mut kept = self.kept(place, frame);
        let target = match name {
            "first_value" => kept.next(),
            "last_value" => kept.next_back(),
            _ => {
                let Some(nth) = arguments.get(1) else { return Ok(Datum::Null) };
                let nth = evaluate(nth, self.row(place), context)?.as_int();
                let Some(nth) = nth else { return Ok(Datum::Null) };
                if nth <= 0 {
                    let message = "argument of nth_value must be greater than zero";
                    return refuse(state::INVALID_NTH_VALUE, message);
                }
                kept.nth(usize::try_from(nth - 1).unwrap_or(usize::MAX))
            }
        };
        match target.zip(arguments.first()) {
            Some((target, value)) => evaluate(value, self.row(target), context),
            None => Ok(Datum::Null),
        }
    }
}
