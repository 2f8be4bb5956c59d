//! Set-returning functions outside FROM: they are computed beside the row, level by level.
//!
//! A call's level is one more than that of the deepest call among its arguments. Calls of one level
//! run side by side. In `f(g(x)), h(x)`, `g` and `h` run together, and `f` for each of their rows.
//!
//! Invariant: a call refers only to calls with lower numbers.

use std::sync::Arc;

use sql_types::error::state;

use super::Binder;
use crate::outcome::{Result, refuse};
use crate::plan::{Expr, Node};

impl Binder<'_> {
    /// What stands for a call in the expression around it.
    pub(super) fn placed_call(&mut self, call: Expr) -> Result<Expr> {
        if !call.returns_set() {
            return Ok(call);
        }
        let is_nested = call.children().into_iter().any(holds_set);
        if self.calls.scanning {
            let message = "set-returning functions must appear at top level of FROM";
            return if is_nested {
                refuse(state::FEATURE_NOT_SUPPORTED, message)
            } else {
                Ok(call)
            };
        }
        self.calls.place.check_set()?;
        if is_nested {
            self.require_storable("a set-returning function within another")?;
        }
        self.calls.sets.push(call);
        Ok(Expr::Set(self.calls.sets.len() - 1))
    }

    /// Appends the results of the query's calls to rows of `width` columns, and makes `values`
    /// refer to them.
    pub(super) fn with_sets<'v>(
        &mut self,
        node: Node,
        width: usize,
        values: impl Iterator<Item = &'v mut Expr>,
    ) -> Node {
        let (node, columns) = projected(node, width, std::mem::take(&mut self.calls.sets));
        values
            .for_each(|value| replace_sets(value, |at, depth| Expr::column_at(depth, columns[at])));
        node
    }

    /// Computes the calls that `groups` need before the rows are grouped. The others stay.
    pub(super) fn with_grouped_sets(
        &mut self,
        node: Node,
        groups: &mut [Expr],
        others: &mut [&mut Expr],
    ) -> Node {
        let mut is_early = vec![false; self.calls.sets.len()];
        if !groups.iter().any(holds_set) {
            return node;
        }
        let mut calls = std::mem::take(&mut self.calls.sets);
        // The select list repeats the calls of GROUP BY, and the first of equal ones counts.
        let mut firsts: Vec<usize> = Vec::new();
        for number in 0..calls.len() {
            replace_sets(&mut calls[number], |inner, _| Expr::Set(firsts[inner]));
            firsts
                .push(calls[..number].iter().position(|it| *it == calls[number]).unwrap_or(number));
        }
        groups.iter().flat_map(sets_in).for_each(|number| is_early[firsts[number]] = true);
        for number in (0..calls.len()).rev() {
            if is_early[number] {
                sets_in(&calls[number]).into_iter().for_each(|inner| is_early[inner] = true);
            }
        }
        // The number of each call among the early ones, or among the late ones.
        let (mut early, mut late, mut numbers) = (Vec::new(), Vec::new(), Vec::<usize>::new());
        for (number, mut call) in calls.into_iter().enumerate() {
            if is_early[number] {
                replace_sets(&mut call, |inner, _| Expr::Set(numbers[inner]));
                numbers.push(early.len());
                early.push(call);
            } else if is_early[firsts[number]] {
                numbers.push(numbers[firsts[number]]);
            } else {
                numbers.push(late.len());
                late.push(call);
            }
        }
        let width = self.scopes.last().map_or(0, |scope| scope.columns.len());
        let (node, columns) = projected(node, width, early);
        let others = others.iter_mut().map(|other| &mut **other);
        for value in groups.iter_mut().chain(others).chain(&mut late) {
            replace_sets(value, |number, depth| match is_early[firsts[number]] {
                true => Expr::column_at(depth, columns[numbers[number]]),
                false => Expr::Set(numbers[number]),
            });
        }
        self.calls.sets = late;
        node
    }
}

/// The set-returning functions of a subquery are its own, and do not count.
pub(super) fn holds_set(value: &Expr) -> bool {
    value.contains(|expr, depth| depth == 0 && (matches!(expr, Expr::Set(_)) || expr.returns_set()))
}

/// Adds a node for each level of the calls. Also returns the column of each call's result.
fn projected(mut node: Node, width: usize, calls: Vec<Expr>) -> (Node, Vec<usize>) {
    let mut levels: Vec<usize> = Vec::with_capacity(calls.len());
    for call in &calls {
        levels.push(sets_in(call).into_iter().map(|inner| levels[inner] + 1).max().unwrap_or(0));
    }
    let mut calls: Vec<(usize, Expr)> = calls.into_iter().enumerate().collect();
    calls.sort_by_key(|(number, _)| levels[*number]);
    let mut columns = vec![0; calls.len()];
    calls.iter().zip(width..).for_each(|((number, _), column)| columns[*number] = column);
    for level in calls.chunk_by(|(one, _), (next, _)| levels[*one] == levels[*next]) {
        let mut calls: Vec<Expr> = level.iter().map(|(_, call)| call.clone()).collect();
        for call in &mut calls {
            replace_sets(call, |inner, depth| Expr::column_at(depth, columns[inner]));
        }
        node = Node::ProjectSet { input: Arc::new(node), calls };
    }
    (node, columns)
}

fn sets_in(value: &Expr) -> Vec<usize> {
    let mut numbers = Vec::new();
    value.walk(0, &mut |expr, _| {
        if let Expr::Set(number) = expr {
            numbers.push(*number);
        }
    });
    numbers
}

/// `with` gets the number of a call, and the number of subqueries around the reference.
fn replace_sets(value: &mut Expr, with: impl Fn(usize, usize) -> Expr) {
    value.visit(0, &mut |expr, depth| {
        if let Expr::Set(number) = *expr {
            *expr = with(number, depth);
        }
    });
}
