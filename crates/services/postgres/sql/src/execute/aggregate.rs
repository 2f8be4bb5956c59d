//! Grouping and aggregates. The groups lie in a map until the input ends, or until its order shows
//! that they are complete.
//!
//! Beyond its grant, the map takes no further groups. Their rows are sorted by group, and added up
//! one group at a time. So are all further rows if an aggregate keeps its arguments. No accumulator
//! is written to a file, and each one sees its rows in the input's order.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_types::error::state;
use sql_types::value::datum::{Datum, Row};
use sql_types::work::footprint;

use super::aggregate_state::{State, can_grow, is_sorted};
use super::evaluate::with_values;
use super::sorter::{Keep, RowOrder, Sorted, Sorter};
use super::{Cursor, Demand, RowQueue, RowSpool, open_for};
use crate::context::{Context, Grant};
use crate::outcome::{Result, refuse};
use crate::plan::{AggregateCall, Expr, Node};

/// What a group takes in a map, beside its key and states.
const GROUP_BYTES: usize = 80;

/// GROUPING: a bit for each argument, which is set if the grouping set leaves it out.
fn left_out(arguments: &[Expr], groups: &[Expr], set: &[usize]) -> Result<Datum> {
    let mut bits = 0;
    for argument in arguments {
        let Some(place) = groups.iter().position(|group| group == argument) else {
            let message =
                "arguments to GROUPING must be grouping expressions of the associated query level";
            return refuse(state::GROUPING_ERROR, message);
        };
        bits = bits << 1 | i64::from(!set.contains(&place));
    }
    Ok(Datum::Int(bits))
}

/// The values of the groups, with NULL for those that the grouping set leaves out.
fn key_in_set<'a>(values: &'a [Datum], set: &[usize], room: &'a mut Row) -> &'a [Datum] {
    if set.iter().copied().eq(0..values.len()) {
        return values;
    }
    room.clear();
    room.resize(values.len(), Datum::Null);
    set.iter().for_each(|position| room[*position] = values[*position].clone());
    room
}

struct Grouping {
    node: Arc<Node>,
    input: Box<dyn Cursor>,
    /// The first row of the groups that come next.
    ahead: Option<Row>,
    ready: RowQueue,
}

pub(super) fn open(
    node: &Arc<Node>,
    demand: Demand,
    context: &mut Context,
) -> Result<Box<dyn Cursor>> {
    let Node::Aggregate { input, presorted, .. } = &**node else { unreachable!("it aggregates") };
    let mut input =
        open_for(input, if presorted.is_empty() { Demand::All } else { demand }, context)?;
    let ahead = input.next(context)?;
    let mut grouping = Grouping { node: node.clone(), input, ahead, ready: RowQueue::default() };
    grouping.read_groups(context)?;
    Ok(Box::new(grouping))
}

impl Grouping {
    /// Reads the rows that agree in the presorted groups: all rows, if there are none.
    fn read_groups(&mut self, context: &mut Context) -> Result<()> {
        let Node::Aggregate { groups, sets, calls, presorted, .. } = &*self.node else {
            unreachable!("it aggregates")
        };
        let mut found = Groups::new(groups, sets, calls, Grant::up_to(context.work_memory()));
        let mut key = Row::new();
        while let Some(row) = &mut self.ahead {
            context.charge(1)?;
            let is_added = with_values(groups, row, context, |values, context| {
                let differs = |first: &Row| presorted.iter().any(|at| first[*at] != values[*at]);
                if !presorted.is_empty() && found.maps[0].keys().next().is_some_and(differs) {
                    return Ok(false);
                }
                for (number, set) in sets.iter().enumerate() {
                    found.add(number, key_in_set(values, set, &mut key), row, context)?;
                }
                Ok(true)
            })?;
            if !is_added {
                break;
            }
            if !self.input.next_into(row, context)? {
                self.ahead = None;
            }
        }
        self.ready = found.finish(context)?.into_rows();
        Ok(())
    }
}

impl Cursor for Grouping {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        if self.ready.is_empty() && self.ahead.is_some() {
            self.read_groups(context)?;
        }
        self.ready.next_row()
    }
}

struct Groups<'a> {
    groups: &'a [Expr],
    sets: &'a [Vec<usize>],
    calls: &'a [AggregateCall],
    /// See [`State::among`].
    sorts: usize,
    /// Whether states take more memory with each row.
    grows: bool,
    /// One for each grouping set.
    maps: Vec<BTreeMap<Row, Vec<State>>>,
    /// What the maps take.
    bytes: usize,
    grant: Grant,
    /// Rows that the full maps have not taken, each behind the number of its set and its key.
    later: Option<Sorter>,
    /// The last row began a group. The next one probably does too, and is searched only once.
    was_new: bool,
}

impl<'a> Groups<'a> {
    fn new(
        groups: &'a [Expr],
        sets: &'a [Vec<usize>],
        calls: &'a [AggregateCall],
        grant: Grant,
    ) -> Self {
        let sorts = calls.iter().filter(|call| is_sorted(call)).count();
        let grows = calls.iter().any(can_grow);
        let map = |set: &Vec<usize>| {
            // Without groups there is a result even without rows.
            let only = || (vec![Datum::Null; groups.len()], start(calls, sorts));
            BTreeMap::from_iter(set.is_empty().then(only))
        };
        let maps = sets.iter().map(map).collect();
        let (later, was_new) = (None, false);
        Self { groups, sets, calls, sorts, grows, maps, bytes: 0, grant, later, was_new }
    }

    fn add(
        &mut self,
        set: usize,
        key: &[Datum],
        row: &[Datum],
        context: &mut Context,
    ) -> Result<()> {
        let (map, calls) = (&mut self.maps[set], self.calls);
        if let Some(later) = &mut self.later {
            // The states of an only group spill by themselves.
            let takes_rows = !self.grows || map.len() == 1;
            return match map.get_mut(key).filter(|_| takes_rows) {
                Some(states) => add(states, calls, row, context),
                None => later.push([&[Datum::Int(set as i64)], key, row].concat(), context),
            };
        }
        let known = if std::mem::take(&mut self.was_new) { None } else { map.get_mut(key) };
        let states = match known {
            Some(states) => states,
            None => map.entry(key.to_vec()).or_insert_with(|| {
                self.bytes += footprint(key) + calls.len() * size_of::<State>() + GROUP_BYTES;
                self.was_new = true;
                start(calls, self.sorts)
            }),
        };
        let memory = |states: &[State]| match self.grows {
            true => states.iter().map(State::memory).sum(),
            false => 0,
        };
        self.bytes -= memory(states);
        add(states, calls, row, context)?;
        self.bytes += memory(states);
        if self.grant.is_exceeded(self.bytes, context)? {
            let order = RowOrder::ascending(0..1 + self.groups.len());
            self.later = Some(Sorter::new(order, Keep::All, context.work_memory() / 2));
        }
        Ok(())
    }

    /// The rows of all groups, in the order of sets and keys.
    fn finish(self, context: &mut Context) -> Result<RowSpool> {
        let Self { groups, calls, .. } = self;
        let mut later =
            self.later.map_or_else(|| Ok(Sorted::default()), |all| all.finish(context))?;
        let (mut ahead, mut rows) = (later.next(context)?, RowSpool::for_query(context));
        for ((set, mut map), number) in self.sets.iter().zip(self.maps).zip(0..) {
            let key_of = |row: &Option<Row>| {
                let row = row.as_ref().filter(|row| row[0].as_int() == Some(number))?;
                Some(row[1..=groups.len()].to_vec())
            };
            loop {
                let is_before = |key: &Row| map.keys().next().is_none_or(|first| key < first);
                let (mut row, mut states) = match key_of(&ahead).filter(is_before) {
                    Some(key) => (key, start(calls, self.sorts)),
                    None => match map.pop_first() {
                        Some(group) => group,
                        None => break,
                    },
                };
                let is_of_group = |next: &mut Row| {
                    next[0].as_int() == Some(number) && next[1..].starts_with(&row)
                };
                while let Some(next) = ahead.take_if(is_of_group) {
                    add(&mut states, calls, &next[1 + groups.len()..], context)?;
                    ahead = later.next(context)?;
                }
                row.reserve_exact(calls.len());
                for (state, call) in states.into_iter().zip(calls) {
                    row.push(match call.aggregate.is_grouping() {
                        true => left_out(&call.arguments, groups, set)?,
                        false => state.finish(call, context)?,
                    });
                }
                rows.push(row, context)?;
            }
        }
        Ok(rows)
    }
}

fn start(calls: &[AggregateCall], sorts: usize) -> Vec<State> {
    calls.iter().map(|call| State::among(call, sorts)).collect()
}

fn add(
    states: &mut [State],
    calls: &[AggregateCall],
    row: &[Datum],
    context: &mut Context,
) -> Result<()> {
    states.iter_mut().zip(calls).try_for_each(|(state, call)| state.add(call, row, context))
}
