//! One window function in one partition: its frame and its value for each row in turn.
//!
//! Frames move little from row to row, so their edges are searched from where they were.

use std::cmp::Ordering;
use std::ops::Range;

use sql_types::error::state;
use sql_types::value::datum::Datum;

use super::partition::{Current, Partition};
use super::sliding::Sliding;
use crate::bind::check_offset;
use crate::context::Context;
use crate::execute::aggregate_state::State;
use crate::execute::paged_rows::gallop;
use crate::outcome::{Result, refuse};
use crate::plan::{
    AggregateCall, Exclusion, Expr, FrameBound, FrameUnits, WindowCall, WindowFunction,
};

/// What a call remembers from the rows before.
#[derive(Default)]
pub(super) struct CallState {
    frame: Range<usize>,
    /// The aggregate over `frame`.
    value: Option<Datum>,
    /// For a frame that only grows: the aggregate over so many rows.
    running: Option<(State, usize)>,
    sliding: Option<Sliding>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Start,
    End,
}

/// A call at one row.
pub(super) struct Call<'a> {
    pub(super) call: &'a WindowCall,
    pub(super) state: &'a mut CallState,
    pub(super) partition: &'a Partition,
    pub(super) current: Current,
}

impl Call<'_> {
    pub(super) fn value(&mut self, context: &mut Context) -> Result<Datum> {
        context.charge(1)?;
        match &self.call.function {
            WindowFunction::Aggregate(call) => self.aggregate(call, context),
            WindowFunction::Ranking { name, arguments } => self.rank(name, arguments, context),
        }
    }

    fn aggregate(&mut self, call: &AggregateCall, context: &mut Context) -> Result<Datum> {
        let before = self.state.frame.clone();
        let frame = self.frame(context)?;
        if self.call.frame.exclusion != Exclusion::Nothing {
            let mut state = State::new(call);
            for place in self.kept(frame) {
                self.partition.add(place, &mut state, call, context)?;
            }
            return state.finish(call, context);
        }
        let value = match self.state.value.take() {
            Some(value) if frame == before => value,
            _ => self.add_up(call, frame, context)?,
        };
        Ok(self.state.value.insert(value).clone())
    }

    fn add_up(
        &mut self,
        call: &AggregateCall,
        frame: Range<usize>,
        context: &mut Context,
    ) -> Result<Datum> {
        let moves = !matches!(self.call.frame.start, FrameBound::Unbounded);
        if moves && self.current.place == 0 {
            self.state.sliding = Sliding::of(call, context);
        }
        if let Some(sliding) = &mut self.state.sliding {
            return sliding.value(call, frame, self.partition, context);
        }
        // A frame that only grows is added up once.
        let (mut state, from) = match self.state.running.take() {
            Some((state, added)) if frame.start == 0 && added <= frame.end => (state, added),
            _ => (State::new(call), frame.start),
        };
        for place in from..frame.end {
            self.partition.add(place, &mut state, call, context)?;
        }
        if !moves && let Some(copy) = state.copied() {
            self.state.running = Some((state, frame.end));
            return copy.finish(call, context);
        }
        state.finish(call, context)
    }

    /// The rows of a frame without those that it excludes.
    fn kept(&self, frame: Range<usize>) -> impl DoubleEndedIterator<Item = usize> + use<> {
        let (Current { place, peers }, exclusion) = (self.current, self.call.frame.exclusion);
        frame.filter(move |&row| {
            let is_peer = (peers.first..peers.end).contains(&row);
            match exclusion {
                Exclusion::Nothing => true,
                Exclusion::CurrentRow => row != place,
                Exclusion::Group => !is_peer,
                Exclusion::Ties => row == place || !is_peer,
            }
        })
    }

    fn frame(&mut self, context: &mut Context) -> Result<Range<usize>> {
        let start = self.edge(&self.call.frame.start, Side::Start, context)?;
        let end = self.edge(&self.call.frame.end, Side::End, context)?.min(self.partition.len());
        self.state.frame = start.min(end)..end;
        Ok(self.state.frame.clone())
    }

    /// The first row of the frame, or the one behind its last.
    fn edge(&self, bound: &FrameBound, side: Side, context: &mut Context) -> Result<usize> {
        let (place, frame) = (self.current.place, &self.call.frame);
        let behind = usize::from(side == Side::End);
        let offset = match bound {
            FrameBound::Unbounded => return Ok(behind * self.partition.len()),
            FrameBound::CurrentRow if frame.units == FrameUnits::Rows => return Ok(place + behind),
            FrameBound::CurrentRow => return Ok(self.edge_of_peers(side)),
            FrameBound::Preceding(offset) | FrameBound::Following(offset) => offset,
        };
        let offset = self.partition.evaluate(offset, place, context)?;
        check_offset(&offset, if side == Side::Start { "starting" } else { "ending" })?;
        if let Some(limits) = &frame.limits {
            let limit = if side == Side::Start { &limits.start } else { &limits.end };
            return self.range_edge(&limits.key, limit.as_ref(), side, context);
        }
        let distance = usize::try_from(offset.as_int().unwrap_or(0)).unwrap_or(usize::MAX);
        let moved = |from: usize| match bound {
            FrameBound::Preceding(_) => from.checked_sub(distance),
            _ => Some(from.saturating_add(distance)),
        };
        if frame.units == FrameUnits::Rows {
            return Ok(moved(place).map_or(0, |row| row.saturating_add(behind)));
        }
        // Whole groups of peers.
        let Some(group) = moved(self.current.peers.number) else { return Ok(0) };
        self.search(side, |row| Ok(self.partition.group_of(row)? < group.saturating_add(behind)))
    }

    fn edge_of_peers(&self, side: Side) -> usize {
        if side == Side::Start { self.current.peers.first } else { self.current.peers.end }
    }

    fn search(&self, side: Side, is_before: impl FnMut(usize) -> Result<bool>) -> Result<usize> {
        let Range { start, end } = self.state.frame;
        gallop(self.partition.len(), if side == Side::Start { start } else { end }, is_before)
    }

    /// The first row whose key is not before the limit, or not behind it.
    fn range_edge(
        &self,
        key: &Expr,
        limit: Option<&Expr>,
        side: Side,
        context: &mut Context,
    ) -> Result<usize> {
        let (partition, place) = (self.partition, self.current.place);
        let own = partition.evaluate(key, place, context)?;
        let limit = match limit {
            Some(limit) if !own.is_null() => partition.evaluate(limit, place, context)?,
            // NULLs have only themselves around them.
            _ => return Ok(self.edge_of_peers(side)),
        };
        // Infinity less infinity: all numbers are within the limit, and NaN is not.
        let is_unbounded = is_nan(&limit) && !is_nan(&own);
        let is_descending = self.call.order.first().is_some_and(|key| key.descending);
        let nulls_first = self.call.order.first().is_some_and(|key| key.nulls_first);
        self.search(side, |row| {
            let key = partition.evaluate(key, row, context)?;
            if key.is_null() {
                return Ok(nulls_first);
            }
            let order = match is_unbounded {
                true if is_nan(&key) => Ordering::Greater,
                true => Ordering::Equal,
                false => key.cmp(&limit),
            };
            let order = if is_descending { order.reverse() } else { order };
            Ok(if side == Side::Start { order.is_lt() } else { order.is_le() })
        })
    }

    fn rank(&mut self, name: &str, arguments: &[Expr], context: &mut Context) -> Result<Datum> {
        let Current { place, peers } = self.current;
        let (partition, count) = (self.partition, self.partition.len());
        let int = |value: usize| Datum::Int(i64::try_from(value).unwrap_or(i64::MAX));
        let mut argument = |position: usize, place: usize| match arguments.get(position) {
            Some(value) => partition.evaluate(value, place, context).map(Some),
            None => Ok(None),
        };
        Ok(match name {
            "row_number" => int(place + 1),
            "rank" => int(peers.first + 1),
            "dense_rank" => int(peers.number),
            "percent_rank" if count < 2 => Datum::Float(0.0),
            "percent_rank" => Datum::Float(peers.first as f64 / (count - 1) as f64),
            "cume_dist" => Datum::Float(peers.end as f64 / count as f64),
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
            _ => self.in_frame(name, arguments, context)?,
        })
    }

    /// The value of a row that counts from the beginning or the end of the frame.
    fn in_frame(&mut self, name: &str, arguments: &[Expr], context: &mut Context) -> Result<Datum> {
        let frame = self.frame(context)?;
        let mut kept = self.kept(frame);
        let target = match name {
            "first_value" => kept.next(),
            "last_value" => kept.next_back(),
            _ => {
                let Some(nth) = arguments.get(1) else { return Ok(Datum::Null) };
                let nth = self.partition.evaluate(nth, self.current.place, context)?.as_int();
                let Some(nth) = nth else { return Ok(Datum::Null) };
                if nth <= 0 {
                    let message = "argument of nth_value must be greater than zero";
                    return refuse(state::INVALID_NTH_VALUE, message);
                }
                kept.nth(usize::try_from(nth - 1).unwrap_or(usize::MAX))
            }
        };
        match target.zip(arguments.first()) {
            Some((target, value)) => self.partition.evaluate(value, target, context),
            None => Ok(Datum::Null),
        }
    }
}

fn is_nan(value: &Datum) -> bool {
    match value {
        Datum::Float(number) => number.is_nan(),
        Datum::Numeric(number) => number.is_nan(),
        _ => false,
    }
}
