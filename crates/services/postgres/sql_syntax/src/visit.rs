//! Visits the nodes of a tree, to read or to change them.
//!
//! `children` yields the nodes directly below one node, in the order of the text. `walk` descends
//! in pre-order. A pass that needs scopes or post-order recurses through `children` itself.

use crate::tree::{
    Assignment, Call, ConflictAction, ConflictTarget, Expr, ExprKind, FrameBound, FromItem,
    GroupItem, Insert, JoinCondition, JsonBehavior, JsonClauses, Merge, MergeAction, Over, Query,
    QueryBody, Select, SelectItem, SortKey, Step, Target, TargetColumn, TypeName, Window,
};

/// What `walk` does after a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flow {
    Descend,
    /// Leaves out what is below the node.
    Skip,
    Stop,
}

#[derive(Clone, Copy, Debug)]
pub enum Node<'a> {
    Query(&'a Query),
    Select(&'a Select),
    From(&'a FromItem),
    /// The table of a write.
    Target(&'a Target),
    Expr(&'a Expr),
    Type(&'a TypeName),
}

#[derive(Debug)]
pub enum NodeMut<'a> {
    Query(&'a mut Query),
    Select(&'a mut Select),
    From(&'a mut FromItem),
    Target(&'a mut Target),
    Expr(&'a mut Expr),
    Type(&'a mut TypeName),
}

impl<'a> Node<'a> {
    pub fn children(self, visit: &mut dyn FnMut(Node<'a>)) {
        shared::Children(visit).of(self);
    }

    /// Visits this node and all below it. Returns whether the visitor stopped the walk.
    pub fn walk(self, visit: &mut dyn FnMut(Node<'a>) -> Flow) -> bool {
        let flow = visit(self);
        let mut stopped = flow == Flow::Stop;
        if flow == Flow::Descend {
            self.children(&mut |child| stopped = stopped || child.walk(visit));
        }
        stopped
    }
}

impl<'a> NodeMut<'a> {
    pub fn children(self, visit: &mut dyn FnMut(NodeMut<'a>)) {
        mutable::Children(visit).of(self);
    }

    /// As `Node::walk`. It descends into a node as the visitor has left it.
    pub fn walk(mut self, visit: &mut dyn FnMut(NodeMut<'_>) -> Flow) -> bool {
        let flow = visit(self.reborrow());
        let mut stopped = flow == Flow::Stop;
        if flow == Flow::Descend {
            self.children(&mut |child| stopped = stopped || child.walk(visit));
        }
        stopped
    }

    fn reborrow(&mut self) -> NodeMut<'_> {
        match self {
            Self::Query(node) => NodeMut::Query(node),
            Self::Select(node) => NodeMut::Select(node),
            Self::From(node) => NodeMut::From(node),
            Self::Target(node) => NodeMut::Target(node),
            Self::Expr(node) => NodeMut::Expr(node),
            Self::Type(node) => NodeMut::Type(node),
        }
    }
}

/// Writes the traversal once for both kinds of reference.
macro_rules! children {
    ($module:ident, $node:ident $(, $mut:tt)?) => { mod $module {
        use super::*;

        pub(super) struct Children<'v, 'a>(pub(super) &'v mut dyn FnMut($node<'a>));

        impl<'a> Children<'_, 'a> {
            pub(super) fn of(&mut self, node: $node<'a>) {
                match node {
                    $node::Query(query) => self.in_query(query),
                    $node::Select(select) => self.in_select(select),
                    $node::From(item) => self.in_from(item),
                    $node::Expr(expr) => self.in_expr(expr),
                    $node::Target(_) | $node::Type(_) => {}
                }
            }

            fn expr(&mut self, expr: &'a $($mut)? Expr) {
                (self.0)($node::Expr(expr));
            }

            fn exprs(&mut self, exprs: impl IntoIterator<Item = &'a $($mut)? Expr>) {
                exprs.into_iter().for_each(|expr| self.expr(expr));
            }

            fn boxed(&mut self, expr: &'a $($mut)? Option<Box<Expr>>) {
                if let Some(expr) = expr {
                    self.expr(expr);
                }
            }

            fn query(&mut self, query: &'a $($mut)? Query) {
                (self.0)($node::Query(query));
            }

            fn tables(&mut self, items: &'a $($mut)? [FromItem]) {
                for item in items {
                    (self.0)($node::From(item));
                }
            }

            fn items(&mut self, items: &'a $($mut)? [SelectItem]) {
                for SelectItem { expr, .. } in items {
                    self.expr(expr);
                }
            }

            fn keys(&mut self, keys: &'a $($mut)? [SortKey]) {
                for SortKey { expr, .. } in keys {
                    self.expr(expr);
                }
            }

            fn in_expr(&mut self, expr: &'a $($mut)? Expr) {
                use ExprKind as Kind;
                match &$($mut)? expr.kind {
                    Kind::Literal(_) | Kind::Parameter(_) | Kind::Column(_) | Kind::Star(_)
                    | Kind::Default => {}
                    Kind::Indirection { base, steps } => {
                        self.expr(base);
                        self.steps(steps);
                    }
                    Kind::Prefix { operand: value, .. } | Kind::Not(value) | Kind::Is { value, .. }
                    | Kind::Collate { value, .. } | Kind::Extract { value, .. } => self.expr(value),
                    Kind::Binary { left, right, .. } | Kind::IsDistinct { left, right, .. }
                    | Kind::QuantifiedArray { left, array: right, .. } => {
                        self.expr(left);
                        self.expr(right);
                    }
                    Kind::And(all) | Kind::Or(all) | Kind::Array(all)
                    | Kind::Row { fields: all, .. } | Kind::Special { arguments: all, .. } => {
                        self.exprs(all);
                    }
                    Kind::Between { value, low, high, .. } => {
                        [value, low, high].into_iter().for_each(|expr| self.expr(expr));
                    }
                    Kind::Like { value, pattern, escape, .. } => {
                        self.expr(value);
                        self.expr(pattern);
                        self.boxed(escape);
                    }
                    Kind::InList { value, list, .. } => {
                        self.expr(value);
                        self.exprs(list);
                    }
                    Kind::InQuery { value, query, .. }
                    | Kind::QuantifiedQuery { left: value, query, .. } => {
                        self.expr(value);
                        self.query(query);
                    }
                    Kind::Exists(query) | Kind::Subquery(query) | Kind::ArrayQuery(query) => {
                        self.query(query);
                    }
                    Kind::Case { operand, branches, otherwise } => {
                        self.boxed(operand);
                        for branch in branches {
                            self.expr(&$($mut)? branch.condition);
                            self.expr(&$($mut)? branch.result);
                        }
                        self.boxed(otherwise);
                    }
                    Kind::Cast { value, to, .. } => {
                        self.expr(value);
                        (self.0)($node::Type(to));
                    }
                    Kind::Call(call) => self.call(call),
                }
            }

            fn steps(&mut self, steps: &'a $($mut)? [Step]) {
                for step in steps {
                    match step {
                        Step::Field(_) | Step::AllFields => {}
                        Step::Index(index) => self.expr(index),
                        Step::Slice { lower, upper } => {
                            self.exprs(lower);
                            self.exprs(upper);
                        }
                    }
                }
            }

            fn call(&mut self, call: &'a $($mut)? Call) {
                let Call { arguments, order_by, within_group, filter, over, json, .. } = call;
                for argument in arguments {
                    self.expr(&$($mut)? argument.value);
                }
                self.keys(order_by);
                if let Some(clauses) = json {
                    let JsonClauses { returning, on_empty, on_error, .. } = &$($mut)? **clauses;
                    if let Some(returning) = returning {
                        (self.0)($node::Type(returning));
                    }
                    for behavior in [on_empty, on_error] {
                        if let Some(JsonBehavior::Default(value)) = behavior {
                            self.expr(value);
                        }
                    }
                }
                self.keys(within_group);
                self.exprs(filter);
                if let Some(Over::Window(window)) = over {
                    self.window(window);
                }
            }

            fn window(&mut self, window: &'a $($mut)? Window) {
                let Window { base: _, partition_by, order_by, frame } = window;
                self.exprs(partition_by);
                self.keys(order_by);
                let Some(frame) = frame else { return };
                for bound in [&$($mut)? frame.start, &$($mut)? frame.end] {
                    if let FrameBound::Preceding(offset) | FrameBound::Following(offset) = bound {
                        self.expr(offset);
                    }
                }
            }

            fn in_query(&mut self, query: &'a $($mut)? Query) {
                let Query { with, body, order_by, limit, offset, .. } = query;
                if let Some(with) = with {
                    for named in &$($mut)? with.queries {
                        self.query(&$($mut)? named.query);
                    }
                }
                match body {
                    QueryBody::Select(select) => (self.0)($node::Select(select)),
                    QueryBody::Values(rows) => {
                        for row in rows {
                            self.exprs(row);
                        }
                    }
                    QueryBody::SetOperations { first, rest } => {
                        self.query(first);
                        for operation in rest {
                            self.query(&$($mut)? operation.query);
                        }
                    }
                    QueryBody::Insert(insert) => self.insert(insert),
                    QueryBody::Update(update) => {
                        (self.0)($node::Target(&$($mut)? update.target));
                        self.assignments(&$($mut)? update.assignments);
                        self.tables(&$($mut)? update.from);
                        self.exprs(&$($mut)? update.filter);
                        self.items(&$($mut)? update.returning.items);
                    }
                    QueryBody::Delete(delete) => {
                        (self.0)($node::Target(&$($mut)? delete.target));
                        self.tables(&$($mut)? delete.using);
                        self.exprs(&$($mut)? delete.filter);
                        self.items(&$($mut)? delete.returning.items);
                    }
                    QueryBody::Merge(merge) => self.merge(merge),
                }
                self.keys(order_by);
                self.boxed(limit);
                self.boxed(offset);
            }

            fn in_select(&mut self, select: &'a $($mut)? Select) {
                let Select { distinct, items, from, filter, group_by, having, windows, .. } =
                    select;
                if let Some(on) = distinct {
                    self.exprs(on);
                }
                self.items(items);
                self.tables(from);
                self.exprs(filter);
                self.groups(group_by);
                self.exprs(having);
                for named in windows {
                    self.window(&$($mut)? named.window);
                }
            }

            fn groups(&mut self, groups: &'a $($mut)? [GroupItem]) {
                for group in groups {
                    match group {
                        GroupItem::Expr(expr) => self.expr(expr),
                        GroupItem::Empty => {}
                        GroupItem::Rollup(all) | GroupItem::Cube(all) => self.exprs(all),
                        GroupItem::Sets(sets) => self.groups(sets),
                    }
                }
            }

            fn in_from(&mut self, item: &'a $($mut)? FromItem) {
                match item {
                    FromItem::Table { sample: None, .. } => {}
                    FromItem::Table { sample: Some(sample), .. } => {
                        self.exprs(&$($mut)? sample.arguments);
                        self.exprs(&$($mut)? sample.seed);
                    }
                    FromItem::Subquery { query, .. } => self.query(query),
                    FromItem::Functions { functions, .. } => {
                        for function in functions {
                            self.expr(&$($mut)? function.call);
                            for column in &$($mut)? function.columns {
                                (self.0)($node::Type(&$($mut)? column.type_name));
                            }
                        }
                    }
                    FromItem::Join(join) => {
                        (self.0)($node::From(&$($mut)? join.left));
                        (self.0)($node::From(&$($mut)? join.right));
                        if let JoinCondition::On(condition) = &$($mut)? join.condition {
                            self.expr(condition);
                        }
                    }
                }
            }

            fn columns(&mut self, columns: &'a $($mut)? [TargetColumn]) {
                for TargetColumn { steps, .. } in columns {
                    self.steps(steps);
                }
            }

            fn assignments(&mut self, assignments: &'a $($mut)? [Assignment]) {
                for assignment in assignments {
                    match assignment {
                        Assignment::Single { column, value } => {
                            self.steps(&$($mut)? column.steps);
                            self.expr(value);
                        }
                        Assignment::Multiple { columns, value } => {
                            self.columns(columns);
                            self.expr(value);
                        }
                    }
                }
            }

            fn insert(&mut self, insert: &'a $($mut)? Insert) {
                let Insert { target, columns, source, on_conflict, returning, .. } = insert;
                (self.0)($node::Target(target));
                self.columns(columns);
                if let Some(source) = source {
                    self.query(source);
                }
                if let Some(conflict) = on_conflict {
                    let target = &$($mut)? conflict.target;
                    if let Some(ConflictTarget::Index { elements, filter }) = target {
                        for element in elements {
                            self.expr(&$($mut)? element.expr);
                        }
                        self.exprs(filter);
                    }
                    let action = &$($mut)? conflict.action;
                    if let ConflictAction::Update { assignments, filter } = action {
                        self.assignments(assignments);
                        self.exprs(filter);
                    }
                }
                self.items(&$($mut)? returning.items);
            }

            fn merge(&mut self, merge: &'a $($mut)? Merge) {
                let Merge { target, source, on, clauses, returning } = merge;
                (self.0)($node::Target(target));
                (self.0)($node::From(source));
                self.expr(on);
                for clause in clauses {
                    self.exprs(&$($mut)? clause.condition);
                    match &$($mut)? clause.action {
                        MergeAction::Insert { columns, values, .. } => {
                            self.columns(columns);
                            self.exprs(values);
                        }
                        MergeAction::Update(assignments) => self.assignments(assignments),
                        MergeAction::Delete | MergeAction::Nothing => {}
                    }
                }
                self.items(&$($mut)? returning.items);
            }
        }
    }};
}

children!(shared, Node);
children!(mutable, NodeMut, mut);
