//! Traversal: the inputs and expressions of nodes, and what follows from all of them.

use std::sync::Arc;

use super::Append;
use super::{
    AggregateCall, CommonTablePlan, Expr, FrameBound, KeyPart, Node, WindowCall, WindowFunction,
};

/// The nodes directly below one, each with the number of further rows that lie around it.
macro_rules! inputs {
    ($node:expr $(, $mutable:tt)?) => {{
        let mut all = Vec::new();
        match $node {
            Node::Values(_)
            | Node::Scan(_)
            | Node::SystemScan { .. }
            | Node::FunctionScan { .. }
            | Node::Kept(_) => {}
            Node::Filter { input, .. }
            | Node::Project { input, .. }
            | Node::ProjectSet { input, .. }
            | Node::Aggregate { input, .. }
            | Node::Window { input, .. }
            | Node::Sort { input, .. }
            | Node::Distinct { input, .. }
            | Node::Limit { input, .. }
            | Node::Lock { input, .. }
            | Node::Measured { input, .. } => all.push((input, 0)),
            Node::Join(join) => {
                all.push((&$($mutable)? join.left, 0));
                all.push((&$($mutable)? join.right, usize::from(join.lateral)));
                if let Some(by_index) = &$($mutable)? join.lookup.by_index {
                    all.push((by_index, 1));
                }
            }
            Node::Lookup { input, lookup } => {
                all.push((input, 0));
                if let Some(by_index) = &$($mutable)? lookup.by_index {
                    all.push((by_index, 1));
                }
            }
            Node::Append(Append { inputs, .. }) => {
                all.extend(IntoIterator::into_iter(inputs).map(|input| (input, 0)));
            }
            Node::Combine { left, right, .. } => all.extend([(left, 0), (right, 0)]),
            Node::With { tables, body } => {
                for table in tables {
                    match &$($mutable)? table.plan {
                        CommonTablePlan::Once(plan) => all.push((plan, 0)),
                        CommonTablePlan::Recursive { first, step, .. } => {
                            all.extend([(first, 0), (step, 0)]);
                        }
                        CommonTablePlan::Write(_) => {}
                    }
                }
                all.push((body, 0));
            }
        }
        all
    }};
}

macro_rules! sort_values {
    ($keys:expr $(, $mutable:tt)?) => {
        IntoIterator::into_iter($keys).map(|key| &$($mutable)? key.value)
    };
}

macro_rules! aggregate_expressions {
    ($all:ident, $call:expr $(, $mutable:tt)?) => {{
        $all.extend(&$($mutable)? $call.arguments);
        $all.extend(&$($mutable)? $call.filter);
        if let Some(fold) = &$($mutable)? $call.fold {
            $all.push(&$($mutable)? fold.marker);
        }
        $all.extend(sort_values!(&$($mutable)? $call.order $(, $mutable)?));
    }};
}

macro_rules! window_expressions {
    ($all:ident, $window:expr $(, $mutable:tt)?) => {{
        match &$($mutable)? $window.function {
            WindowFunction::Aggregate(call) => aggregate_expressions!($all, call $(, $mutable)?),
            WindowFunction::Ranking { arguments, .. } => $all.extend(arguments),
        }
        $all.extend(&$($mutable)? $window.partition);
        $all.extend(sort_values!(&$($mutable)? $window.order $(, $mutable)?));
        for bound in [&$($mutable)? $window.frame.start, &$($mutable)? $window.frame.end] {
            if let FrameBound::Preceding(value) | FrameBound::Following(value) = bound {
                $all.push(value);
            }
        }
        if let Some(limits) = &$($mutable)? $window.frame.limits {
            $all.push(&$($mutable)? limits.key);
            $all.extend(&$($mutable)? limits.start);
            $all.extend(&$($mutable)? limits.end);
        }
    }};
}

/// The expressions of a node itself. `$of_access` names the method that lists those of an access.
macro_rules! expressions {
    ($node:expr, $of_access:ident $(, $mutable:tt)?) => {{
        let mut all: Vec<&$($mutable)? Expr> = Vec::new();
        match $node {
            Node::Values(rows) => all.extend(IntoIterator::into_iter(rows).flatten()),
            Node::Scan(scan) => {
                all.extend(&$($mutable)? scan.condition);
                all.extend(scan.access.$of_access());
                all.extend(sort_values!(&$($mutable)? scan.order $(, $mutable)?));
            }
            Node::FunctionScan { calls, .. } | Node::ProjectSet { calls, .. } => all.extend(calls),
            Node::Append(Append { restrictions, order, .. }) => {
                all.extend(sort_values!(restrictions $(, $mutable)?));
                all.extend(sort_values!(order $(, $mutable)?));
            }
            Node::Filter { condition, .. } => all.push(condition),
            Node::Project { values, .. } => all.extend(values),
            Node::Join(join) => {
                all.extend(&$($mutable)? join.lookup.keys);
                all.extend(&$($mutable)? join.lookup.values);
                all.push(&$($mutable)? join.condition);
            }
            Node::Lookup { lookup, .. } => {
                all.extend(&$($mutable)? lookup.keys);
                all.extend(&$($mutable)? lookup.values);
            }
            Node::Aggregate { groups, calls, .. } => {
                all.extend(groups);
                for call in calls {
                    aggregate_expressions!(all, call $(, $mutable)?);
                }
            }
            Node::Window { calls, .. } => {
                for call in calls {
                    window_expressions!(all, call $(, $mutable)?);
                }
            }
            Node::Sort { keys, .. } | Node::Combine { order: keys, .. } => {
                all.extend(sort_values!(keys $(, $mutable)?));
            }
            Node::Distinct { on, .. } => all.extend(IntoIterator::into_iter(on).flatten()),
            Node::Limit { offset, count, ties, .. } => {
                all.extend(offset);
                all.extend(count);
                all.extend(sort_values!(ties $(, $mutable)?));
            }
            Node::SystemScan {
                key: Some((_, KeyPart::Equal(value) | KeyPart::Any(value))), ..
            } => all.push(value),
            Node::SystemScan { .. }
            | Node::Kept(_)
            | Node::With { .. }
            | Node::Lock { .. }
            | Node::Measured { .. } => {}
        }
        all
    }};
}

impl Node {
    /// The nodes directly below this one, each with the number of further rows that lie around it.
    pub(crate) fn inputs(&self) -> Vec<(&Arc<Node>, usize)> {
        inputs!(self)
    }

    pub(crate) fn inputs_mut(&mut self) -> Vec<(&mut Arc<Node>, usize)> {
        inputs!(self, mut)
    }

    /// The expressions of this node itself.
    pub(crate) fn expressions(&self) -> Vec<&Expr> {
        expressions!(self, expressions)
    }

    pub(crate) fn expressions_mut(&mut self) -> Vec<&mut Expr> {
        expressions!(self, expressions_mut, mut)
    }

    /// Visits all expressions; see [`Expr::visit`].
    pub(crate) fn visit(&mut self, depth: usize, visit: &mut dyn FnMut(&mut Expr, usize)) {
        for expr in self.expressions_mut() {
            expr.visit(depth, visit);
        }
        for (input, deeper) in self.inputs_mut() {
            Arc::make_mut(input).visit(depth + deeper, visit);
        }
    }

    /// As [`Node::visit`], to look only.
    pub(crate) fn walk(&self, depth: usize, look: &mut dyn FnMut(&Expr, usize)) {
        for expr in self.expressions() {
            expr.walk(depth, look);
        }
        for (input, deeper) in self.inputs() {
            input.walk(depth + deeper, look);
        }
    }

    /// Whether this node or one below it is such a node. Those of subqueries do not count.
    pub(crate) fn contains(&self, is_meant: &dyn Fn(&Node) -> bool) -> bool {
        is_meant(self) || self.inputs().iter().any(|(input, _)| input.contains(is_meant))
    }

    pub(crate) fn locks_or_writes(&self) -> bool {
        self.contains(&|node| match node {
            Self::Lock { .. } => true,
            Self::With { tables, .. } => {
                tables.iter().any(|table| matches!(table.plan, CommonTablePlan::Write(_)))
            }
            _ => false,
        })
    }

    /// Whether it may run more or less often than the statement says.
    pub(crate) fn is_repeatable(&self) -> bool {
        !self.locks_or_writes()
            && !self.contains(&|node| node.expressions().into_iter().any(Expr::is_volatile))
    }

    /// Whether it needs a row around its query.
    pub(crate) fn refers_outside(&self) -> bool {
        let mut found = false;
        self.walk(0, &mut |expr, depth| found |= expr.is_outside(depth));
        found
    }

    /// The columns that it needs of the nearest row around it.
    pub(crate) fn outer_columns(&self) -> Vec<usize> {
        let mut columns = Vec::new();
        self.walk(1, &mut |expr, depth| match expr {
            Expr::Outer { level, column } if *level == depth => columns.push(*column),
            _ => {}
        });
        columns
    }

    /// The same rows where one more row lies around the query.
    pub(crate) fn deepened(self: &Arc<Self>) -> Arc<Self> {
        let mut node = self.clone();
        if node.refers_outside() {
            Arc::make_mut(&mut node).visit(0, &mut Expr::deepen);
        }
        node
    }
}

impl AggregateCall {
    pub(crate) fn expressions_mut(&mut self) -> Vec<&mut Expr> {
        let mut all = Vec::new();
        aggregate_expressions!(all, self, mut);
        all
    }
}

impl WindowCall {
    pub(crate) fn expressions_mut(&mut self) -> Vec<&mut Expr> {
        let mut all = Vec::new();
        window_expressions!(all, self, mut);
        all
    }
}
