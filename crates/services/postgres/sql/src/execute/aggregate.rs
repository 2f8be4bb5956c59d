//! Grouping and aggregates. The groups lie in a hash table until the input ends, or until its order
//! shows that they are complete. They leave in the order of their keys.
//!
//! Beyond its grant, the table takes no further groups. Their rows are partitioned, and each
//! partition is grouped in turn. If an aggregate keeps its arguments or has effects, the rows are
//! sorted by group instead, and added up one group at a time. No accumulator is written to a file,
//! and each one sees its rows in the input's order.

use std::sync::Arc;

use sql_types::error::state;
use sql_types::value::datum::{Datum, Row};

use super::aggregate_state::{State, can_grow, is_sorted};
use super::distinct::InputOrder;
use super::evaluate::with_values;
use super::key_table::{KeyTable, Level, Partitioned, Partitions};
use super::sort::charge_for;
use super::sorter::{Keep, RowOrder, Sorted, Sorter};
use super::{Cursor, Demand, RowQueue, RowSpool, may_be_noticed, open_for};
use crate::context::{Context, Grant};
use crate::outcome::{Result, refuse};
use crate::plan::{AggregateCall, Expr, Node};

/// What a group takes in memory, beside its key and states.
const GROUP_BYTES: usize = 64;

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
        let mut found = Groups::new(groups, sets, calls, Level::first(context), context);
        found.add_empty_sets();
        let mut key = Row::new();
        while let Some(row) = &mut self.ahead {
            context.charge(1)?;
            let is_added = with_values(groups, row, context, |values, context| {
                let known = &found.tables[0].keys;
                if known.len() > 0 && presorted.iter().any(|at| known.key(0)[*at] != values[*at]) {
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
    tables: Vec<GroupTable>,
    /// What the tables take.
    bytes: usize,
    grant: Grant,
    /// For the rows that full tables do not take. `None` if these have to be sorted.
    level: Option<Level>,
    later: Option<Box<LaterRows>>,
}

struct GroupTable {
    keys: KeyTable,
    /// By the number of their key.
    states: Vec<Vec<State>>,
}

/// Rows that full tables have not taken, each behind the number of its set and its key.
enum LaterRows {
    Partitioned(Partitions),
    Sorted(Sorter),
}

/// Takes the row of a group, with the number of its set.
type Output<'a> = &'a mut dyn FnMut(usize, Row, &mut Context) -> Result<()>;

impl<'a> Groups<'a> {
    fn new(
        groups: &'a [Expr],
        sets: &'a [Vec<usize>],
        calls: &'a [AggregateCall],
        level: Option<Level>,
        context: &Context,
    ) -> Self {
        let sorts = calls.iter().filter(|call| is_sorted(call)).count();
        let grows = calls.iter().any(can_grow);
        let table = |_| GroupTable { keys: KeyTable::new(context), states: Vec::new() };
        let (tables, grant) =
            (sets.iter().map(table).collect(), Grant::up_to(context.work_memory()));
        Self { groups, sets, calls, sorts, grows, tables, bytes: 0, grant, level, later: None }
    }

    /// A set without groups has a result even without rows.
    fn add_empty_sets(&mut self) {
        for (_, table) in self.sets.iter().zip(&mut self.tables).filter(|(set, _)| set.is_empty()) {
            table.keys.insert(&vec![Datum::Null; self.groups.len()]);
            table.states = vec![start(self.calls, self.sorts)];
        }
    }

    fn add(
        &mut self,
        set: usize,
        key: &[Datum],
        row: &[Datum],
        context: &mut Context,
    ) -> Result<()> {
        let (GroupTable { keys, states }, calls) = (&mut self.tables[set], self.calls);
        if let Some(later) = &mut self.later {
            // The states of an only group spill by themselves.
            let takes_rows = !self.grows || keys.len() == 1;
            return match (keys.find(key).filter(|_| takes_rows), &mut **later) {
                (Some(number), _) => add(&mut states[number], calls, row, context),
                (None, LaterRows::Partitioned(rows)) => {
                    rows.push(key, set as u64, &[key, row].concat(), context)
                }
                (None, LaterRows::Sorted(rows)) => {
                    rows.push([&[Datum::Int(set as i64)], key, row].concat(), context)
                }
            };
        }
        let before = keys.bytes();
        let number = keys.insert(key);
        if number == states.len() {
            self.bytes += keys.bytes() - before + calls.len() * size_of::<State>() + GROUP_BYTES;
            states.push(start(calls, self.sorts));
        }
        let states = &mut states[number];
        let memory = |states: &[State]| match self.grows {
            true => states.iter().map(State::memory).sum(),
            false => 0,
        };
        self.bytes -= memory(states);
        add(states, calls, row, context)?;
        self.bytes += memory(states);
        if self.grant.is_exceeded(self.bytes, context)? {
            let may_partition = !self.grows && !calls.iter().any(has_effects);
            self.later = Some(Box::new(match self.level.take().filter(|_| may_partition) {
                Some(level) => LaterRows::Partitioned(Partitions::new(level)),
                None => LaterRows::Sorted(self.sorter(context)),
            }));
        }
        Ok(())
    }

    /// For rows that begin with the number of a set and a key.
    fn sorter(&self, context: &Context) -> Sorter {
        let order = RowOrder::ascending(0..1 + self.groups.len());
        Sorter::new(order, Keep::All, context.work_memory() / 2)
    }

    /// The rows of all groups, in the order of sets and keys.
    fn finish(self, context: &mut Context) -> Result<RowSpool> {
        let mut rows = RowSpool::for_query(context);
        let later = self.later.as_deref();
        if !matches!(later, Some(LaterRows::Partitioned(later)) if !later.is_empty()) {
            self.give_all(&mut |_, row, context| rows.push(row, context), context)?;
            return Ok(rows);
        }
        let mut sorter = self.sorter(context);
        let mut push = |set: usize, mut row: Row, context: &mut Context| {
            row.reserve_exact(1);
            row.insert(0, Datum::Int(set as i64));
            sorter.push(row, context)
        };
        self.give_all(&mut push, context)?;
        rows.fill(&mut InputOrder(sorter.finish(context)?), context)
    }

    /// The groups of partitions come last. The others are in order.
    fn give_all(mut self, output: Output<'_>, context: &mut Context) -> Result<()> {
        match self.later.take().map(|later| *later) {
            None => self.give_in_order(Sorted::default(), output, context),
            Some(LaterRows::Sorted(rows)) => {
                self.give_in_order(rows.finish(context)?, output, context)
            }
            Some(LaterRows::Partitioned(rows)) => {
                let rows = rows.finish(context)?;
                self.give_in_order(Sorted::default(), output, context)?;
                self.give_partitions(&rows, output, context)
            }
        }
    }

    fn give_partitions(
        &self,
        all: &Partitioned,
        output: Output<'_>,
        context: &mut Context,
    ) -> Result<()> {
        for partition in 0..all.level.partitions() {
            let mut found =
                Self::new(self.groups, self.sets, self.calls, all.level.next(), context);
            let mut rows = all.rows(partition);
            while let Some((set, row)) = rows.next_numbered(context)? {
                let (key, row) = row.split_at(self.groups.len());
                found.add(set as usize, key, row, context)?;
            }
            found.give_all(output, context)?;
        }
        Ok(())
    }

    /// Merges the groups of the tables with those of sorted rows, and frees the tables.
    fn give_in_order(
        &mut self,
        mut later: Sorted,
        output: Output<'_>,
        context: &mut Context,
    ) -> Result<()> {
        let Self { groups, calls, .. } = *self;
        let mut ahead = later.next(context)?;
        for (set, mut table) in std::mem::take(&mut self.tables).into_iter().enumerate() {
            let is_of_set = |row: &Row| row[0].as_int() == Some(set as i64);
            charge_for(table.keys.len(), context)?;
            let mut numbers = table.keys.ascending().into_iter().peekable();
            loop {
                let key = ahead.as_ref().filter(|row| is_of_set(row));
                let key = key.map(|row| &row[1..=groups.len()]);
                let is_next = |known: &usize| key.is_none_or(|key| table.keys.key(*known) <= key);
                let known = numbers.next_if(is_next);
                if known.is_none() && key.is_none() {
                    break;
                }
                let mut row = Row::with_capacity(groups.len() + calls.len());
                let mut states = if let Some(number) = known {
                    table.keys.take_key(number, &mut row);
                    std::mem::take(&mut table.states[number])
                } else {
                    row.extend_from_slice(key.unwrap_or_default());
                    start(calls, self.sorts)
                };
                let is_of_group = |next: &mut Row| is_of_set(next) && next[1..].starts_with(&row);
                while let Some(next) = ahead.take_if(is_of_group) {
                    add(&mut states, calls, &next[1 + groups.len()..], context)?;
                    ahead = later.next(context)?;
                }
                for (state, call) in states.into_iter().zip(calls) {
                    row.push(match call.aggregate.is_grouping() {
                        true => left_out(&call.arguments, groups, &self.sets[set])?,
                        false => state.finish(call, context)?,
                    });
                }
                output(set, row, context)?;
            }
        }
        Ok(())
    }
}

/// Whether a client could tell in which order groups get their rows.
fn has_effects(call: &AggregateCall) -> bool {
    call.fold.is_some() || call.arguments.iter().chain(&call.filter).any(may_be_noticed)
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
