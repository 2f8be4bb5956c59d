//! Join graph: a tree of joins as a list of members and the conditions that link them.
//!
//! All conditions number the columns as the whole tree does. Inner joins dissolve, so their members
//! can come in any order. The nullable side of an outer join is one member, which has to follow
//! those that its ON names. Equal columns form classes, which spread constants.
//!
//! Not here: the order (`joins`).

use std::sync::Arc;

use sql_types::value::data_type::{is_integer, oid};

use super::access_paths::{any_of, compared};
use super::rewrites::{branches_of, conjuncts_of, rejects_null};
use crate::catalog::Relation;
use crate::limits::ORDERED_TABLES;
use crate::partitions::{Part, PartitionSet};
use crate::plan::{Comparison, Expr, Join, JoinKind, Node};

/// A set of members, as bits by their places.
pub(super) type Members = u64;

const _: () = assert!(ORDERED_TABLES <= Members::BITS as usize);

pub(super) struct Member {
    pub(super) node: Arc<Node>,
    /// Where its columns begin.
    pub(super) offset: usize,
    pub(super) width: usize,
    /// Rows without a partner in it are kept.
    pub(super) is_optional: bool,
    /// It refers to the columns from this one on, as to a row around it.
    pub(super) lateral: Option<usize>,
    /// These come before it.
    pub(super) needs: Members,
    /// Conditions on its own rows, over its own columns.
    pub(super) conditions: Vec<Expr>,
}

/// A condition that is computed when members are joined.
pub(super) struct Link {
    pub(super) condition: Expr,
    pub(super) members: Members,
    /// It stands in the ON of this optional member.
    pub(super) owner: Option<usize>,
}

/// Columns that are equal in all rows of the result.
pub(super) struct Class {
    /// One of each member that has any.
    pub(super) columns: Vec<usize>,
    /// They equal a constant, which each member checks.
    pub(super) is_fixed: bool,
}

#[derive(Default)]
pub(super) struct JoinGraph {
    /// In the order in which they are written. The first is neither optional nor lateral.
    pub(super) members: Vec<Member>,
    pub(super) links: Vec<Link>,
    pub(super) classes: Vec<Class>,
    /// Conditions that are dear or volatile, and are computed where few rows are left.
    pub(super) late: Vec<Link>,
    /// Conditions on the result that have no place yet.
    open: Vec<Expr>,
    /// The same for the ON of optional members.
    open_on: Vec<(usize, Expr)>,
    joins: usize,
}

/// The column of a table that a column of a node has the values of.
pub(super) struct Origin<'a> {
    pub(super) table: &'a Arc<Relation>,
    pub(super) column: usize,
    /// The table is one of so many partitions.
    pub(super) partitions: usize,
}

impl JoinGraph {
    /// `None` for a full join that stays one.
    pub(super) fn of(join: &Join, conditions: &[Expr]) -> Option<Self> {
        let mut graph = Self { open: conditions.to_vec(), ..Self::default() };
        if !graph.add_join(join, 0) {
            return None;
        }
        for (owner, condition) in std::mem::take(&mut graph.open_on) {
            graph.place_on(owner, condition);
        }
        graph.spread_catalog_names();
        graph.form_classes();
        for condition in std::mem::take(&mut graph.open) {
            graph.place(condition);
        }
        for place in 0..graph.members.len() {
            graph.settle_lateral(place);
        }
        Some(graph)
    }

    pub(super) fn member_of(&self, column: usize) -> usize {
        let has_it = |one: &Member| (one.offset..one.offset + one.width).contains(&column);
        self.members.iter().position(has_it).expect("each column belongs to a member")
    }

    pub(super) fn members_of(&self, expr: &Expr) -> Members {
        expr.columns().into_iter().fold(0, |all, column| all | 1 << self.member_of(column))
    }

    /// An expression over one member, as that one numbers its columns.
    pub(super) fn localized(&self, expr: &Expr, member: usize) -> Expr {
        let mut expr = expr.clone();
        expr.map_columns(&mut |column| column - self.members[member].offset);
        expr
    }

    /// The sides of an equality: that over `member` alone, and that over others.
    pub(super) fn sides<'a>(
        &self,
        condition: &'a Expr,
        member: usize,
    ) -> Option<(&'a Expr, &'a Expr)> {
        let Expr::Compare { comparison: Comparison::Equal, left, right } = condition else {
            return None;
        };
        let fits = |(own, other): &(&Expr, &Expr)| {
            let others = self.members_of(other);
            self.members_of(own) == 1 << member && others != 0 && others & 1 << member == 0
        };
        let sides = [(&**left, &**right), (&**right, &**left)].into_iter().find(fits);
        sides.filter(|_| !condition.is_volatile())
    }

    pub(super) fn origin(&self, column: usize) -> Option<Origin<'_>> {
        let member = &self.members[self.member_of(column)];
        origin(&member.node, column - member.offset)
    }

    /// Returns whether the join has dissolved.
    fn add_join(&mut self, join: &Join, offset: usize) -> bool {
        let middle = offset + join.left_width;
        let is_required = |columns: std::ops::Range<usize>| {
            let is_null = |expr: &Expr| matches!(expr, Expr::Column(at) if columns.contains(at));
            self.open.iter().any(|condition| rejects_null(condition, &is_null))
        };
        let keeps_left = matches!(join.kind, JoinKind::Left | JoinKind::Full)
            && !is_required(middle..middle + join.right_width);
        let keeps_right =
            matches!(join.kind, JoinKind::Right | JoinKind::Full) && !is_required(offset..middle);
        if (keeps_left && keeps_right) || self.joins + 1 >= ORDERED_TABLES {
            return false;
        }
        self.joins += 1;
        let on = shifted(&join.condition, offset);
        let mut sides =
            [(&join.left, offset, join.left_width), (&join.right, middle, join.right_width)];
        if keeps_right {
            sides.reverse();
        }
        let [(first, first_offset, first_width), (second, second_offset, second_width)] = sides;
        let is_outer = keeps_left || keeps_right;
        if !is_outer {
            self.open.splice(0..0, on.clone());
        }
        self.add(first, first_offset, first_width);
        if !is_outer && !join.lateral {
            self.add(second, second_offset, second_width);
            return true;
        }
        if is_outer {
            self.open_on.extend(on.into_iter().map(|condition| (self.members.len(), condition)));
        }
        let member = Member::new(second, second_offset, second_width);
        let lateral = join.lateral.then_some(offset);
        self.members.push(Member { is_optional: is_outer, lateral, ..member });
        true
    }

    fn add(&mut self, node: &Arc<Node>, offset: usize, width: usize) {
        match &**node {
            Node::Join(join) if self.add_join(join, offset) => {}
            _ => self.members.push(Member::new(node, offset, width)),
        }
    }

    fn place_on(&mut self, owner: usize, condition: Expr) {
        let others = self.members_of(&condition) & !(1 << owner);
        self.members[owner].needs |= others;
        if others == 0 && !condition.is_volatile() && !condition.has_correlated_subquery() {
            let condition = self.localized(&condition, owner);
            return self.members[owner].conditions.push(condition);
        }
        self.links.push(Link { condition, members: others | 1 << owner, owner: Some(owner) });
    }

    fn place(&mut self, condition: Expr) {
        let members = self.members_of(&condition);
        // Any member that all rows need can check a condition without columns.
        let first = if members == 0 { 0 } else { members.trailing_zeros() as usize };
        let is_key = |member: usize| self.sides(&condition, member).is_some();
        if condition.is_volatile() {
            let members = (1 << self.members.len()) - 1;
            self.late.push(Link { condition, members, owner: None });
        } else if condition.has_correlated_subquery() && !(0..self.members.len()).any(is_key) {
            self.late.push(Link { condition, members, owner: None });
        } else if members.count_ones() <= 1 && !self.members[first].is_optional {
            let condition = self.localized(&condition, first);
            self.members[first].conditions.push(condition);
        } else {
            self.restrict_by_branches(&condition, members);
            self.links.push(Link { condition, members, owner: None });
        }
    }

    /// If each branch of an OR says something about one member, its rows meet one of these.
    fn restrict_by_branches(&mut self, condition: &Expr, members: Members) {
        let Expr::Or(any) = condition else { return };
        let branches = branches_of(any);
        for member in (0..self.members.len()).filter(|member| members & 1 << member != 0) {
            let own = |branch: &Vec<&Expr>| {
                let is_own =
                    |one: &&&Expr| self.members_of(one) == 1 << member && !one.has_subquery();
                let own: Vec<Expr> =
                    branch.iter().filter(is_own).map(|one| (*one).clone()).collect();
                (!own.is_empty()).then(|| Expr::and(own))
            };
            let own: Option<Vec<Expr>> = branches.iter().map(own).collect();
            if let Some(own) = own.filter(|_| !self.members[member].is_optional) {
                let condition = self.localized(&Expr::Or(own), member);
                self.members[member].conditions.push(condition);
            }
        }
    }

    /// Replaces equalities of columns by classes.
    fn form_classes(&mut self) {
        let mut classes: Vec<Vec<usize>> = Vec::new();
        for condition in std::mem::take(&mut self.open) {
            let Some(pair) = self.equal_columns(&condition) else {
                self.open.push(condition);
                continue;
            };
            let met = classes.extract_if(.., |class| pair.iter().any(|one| class.contains(one)));
            let mut class: Vec<usize> = met.flatten().chain(pair).collect();
            class.sort_unstable();
            class.dedup();
            classes.push(class);
        }
        for mut columns in classes {
            let is_fixed = self.spread(&columns);
            let mut within = Vec::new();
            columns.dedup_by(|next, first| {
                let is_same = self.member_of(*next) == self.member_of(*first);
                within.extend(
                    is_same.then(|| Expr::equal(Expr::Column(*first), Expr::Column(*next))),
                );
                is_same
            });
            self.open.extend(within);
            self.classes.push(Class { columns, is_fixed });
        }
    }

    /// A view of the catalog is computed only for the objects that its own conditions name. So it
    /// also gets the names that its partners are asked for.
    fn spread_catalog_names(&mut self) {
        let is_name = |column: &usize| {
            let member = &self.members[self.member_of(*column)];
            let leaf = leaf_of(&member.node, column - member.offset);
            let Some((Node::SystemScan { relation, .. }, own)) = leaf else { return false };
            !member.is_optional && relation.columns.get(own).is_some_and(|it| it.1.oid == oid::NAME)
        };
        let pairs = self.open.iter().filter_map(equated_columns);
        let pairs: Vec<_> = pairs.filter(|pair| pair.iter().all(is_name)).collect();
        for pair in pairs {
            self.spread(&pair);
        }
    }

    /// Only of one [kind](kind_of).
    fn equal_columns(&self, condition: &Expr) -> Option<[usize; 2]> {
        let [left, right] = equated_columns(condition)?;
        let kind = |column: usize| {
            let Origin { table, column: own, .. } = self.origin(column)?;
            kind_of(table, own).filter(|_| !self.members[self.member_of(column)].is_optional)
        };
        (left != right && kind(left)? == kind(right)?).then_some([left, right])
    }

    /// What one column of a class is compared with holds for the others. Returns whether that is an
    /// equality.
    fn spread(&mut self, class: &[usize]) -> bool {
        let (mut spread, mut is_fixed) = (Vec::new(), false);
        for (condition, &column) in
            self.open.iter().flat_map(|one| class.iter().map(move |at| (one, at)))
        {
            let key = Expr::Column(column);
            let comparison = compared(condition, &key, &mut Vec::new()).map(|(how, _)| how);
            let is_list = any_of(condition, &key, &mut Vec::new()).is_some();
            if (comparison.is_none() && !is_list) || condition.has_correlated_subquery() {
                continue;
            }
            is_fixed |= comparison == Some(Comparison::Equal);
            for &other in class.iter().filter(|other| **other != column) {
                let mut copy = condition.clone();
                copy.map_columns(&mut |_| other);
                // Other comparisons would count twice in the estimate.
                let is_equal = comparison == Some(Comparison::Equal);
                spread.push(if is_equal { copy } else { Expr::Implied(Box::new(copy)) });
            }
        }
        spread.retain(|copy| !self.open.contains(copy));
        self.open.extend(spread);
        is_fixed
    }

    /// Finds what a lateral member needs. One that needs nothing becomes an ordinary one.
    fn settle_lateral(&mut self, place: usize) {
        let Some(first) = self.members[place].lateral else { return };
        let columns = self.members[place].node.outer_columns();
        let needs =
            columns.iter().fold(0, |all: Members, at| all | 1 << self.member_of(first + at));
        let member = &mut self.members[place];
        member.needs |= needs;
        if needs != 0 || !member.node.is_repeatable() {
            member.conditions = member.conditions.drain(..).map(Expr::deepened).collect();
            return;
        }
        member.lateral = None;
        Arc::make_mut(&mut member.node).visit(1, &mut |expr, depth| match expr {
            Expr::Outer { level, .. } if *level > depth => *level -= 1,
            _ => {}
        });
    }
}

impl Member {
    fn new(node: &Arc<Node>, offset: usize, width: usize) -> Self {
        let (node, conditions) = (node.clone(), Vec::new());
        Self { node, offset, width, is_optional: false, lateral: None, needs: 0, conditions }
    }
}

fn shifted(condition: &Expr, offset: usize) -> Vec<Expr> {
    let mut conditions = conjuncts_of(condition);
    conditions.iter_mut().for_each(|one| one.map_columns(&mut |column| column + offset));
    conditions
}

fn equated_columns(condition: &Expr) -> Option<[usize; 2]> {
    let Expr::Compare { comparison: Comparison::Equal, left, right } = condition else {
        return None;
    };
    let (&Expr::Column(left), &Expr::Column(right)) = (&**left, &**right) else { return None };
    Some([left, right])
}

/// The type of a column, or one for all that compare alike. Equality is transitive only within a
/// kind: a float may equal two different integers.
pub(super) fn kind_of(table: &Relation, column: usize) -> Option<u32> {
    Some(match table.columns.get(column)?.data_type.oid {
        oid::VARCHAR => oid::TEXT,
        kind if is_integer(kind) => oid::INT8,
        kind => kind,
    })
}

pub(super) fn origin(node: &Node, column: usize) -> Option<Origin<'_>> {
    match leaf_of(node, column)? {
        (Node::Scan(scan), column) => Some(Origin { table: &scan.table, column, partitions: 1 }),
        (Node::Append(append), column) => in_partition(&append.router.set, column),
        _ => None,
    }
}

/// The first partition stands for all.
fn in_partition(set: &PartitionSet, column: usize) -> Option<Origin<'_>> {
    let Part { table, layout, below, .. } = set.parts.first()?;
    let own = Origin { table, column: layout.place(column)?, partitions: 1 };
    let found = if let Some(below) = below { in_partition(below, own.column)? } else { own };
    Some(Origin { partitions: found.partitions * set.parts.len(), ..found })
}

/// The table whose values a column has, and its column.
fn leaf_of(node: &Node, column: usize) -> Option<(&Node, usize)> {
    let source = |values: &[Expr]| match values.get(column) {
        Some(Expr::Column(source)) => Some(*source),
        _ => None,
    };
    match node {
        Node::Scan(_) | Node::SystemScan { .. } | Node::Append(_) => Some((node, column)),
        Node::Filter { input, .. }
        | Node::Sort { input, .. }
        | Node::Distinct { input, .. }
        | Node::Limit { input, .. }
        | Node::Lock { input, .. } => leaf_of(input, column),
        Node::Project { input, values } | Node::Aggregate { input, groups: values, .. } => {
            leaf_of(input, source(values)?)
        }

        Node::Join(join) => match column.checked_sub(join.left_width) {
            Some(column) => leaf_of(&join.right, column),
            None => leaf_of(&join.left, column),
        },
        _ => None,
    }
}
