//! INSERT, UPDATE, DELETE and MERGE. Their WITH clause is in the `Query` around them.

use super::{Direction, Expr, FromItem, Ident, Name, Query, Relation, SelectItem, Step};

/// The table that a statement writes.
#[derive(Clone, Debug, PartialEq)]
pub struct Target {
    pub relation: Relation,
    pub alias: Option<Ident>,
}

/// A column or a part of it: `a`, `a[1]`, `a.b`.
#[derive(Clone, Debug, PartialEq)]
pub struct TargetColumn {
    pub name: Ident,
    pub steps: Vec<Step>,
}

/// `RETURNING WITH (OLD AS a, NEW AS b) items`. It has no items if the clause is missing.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Returning {
    pub old: Option<Ident>,
    pub new: Option<Ident>,
    pub items: Vec<SelectItem>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Insert {
    pub target: Target,
    pub columns: Vec<TargetColumn>,
    pub overriding: Option<Overriding>,
    /// `None` is `DEFAULT VALUES`.
    pub source: Option<Query>,
    pub on_conflict: Option<OnConflict>,
    pub returning: Returning,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Overriding {
    SystemValue,
    UserValue,
}

#[derive(Clone, Debug, PartialEq)]
pub struct OnConflict {
    pub target: Option<ConflictTarget>,
    pub action: ConflictAction,
}

#[derive(Clone, Debug, PartialEq)]
pub enum ConflictTarget {
    Index { elements: Vec<IndexElement>, filter: Option<Expr> },
    Constraint(Ident),
}

#[derive(Clone, Debug, PartialEq)]
pub enum ConflictAction {
    Nothing,
    Update { assignments: Vec<Assignment>, filter: Option<Expr> },
}

/// A key of an index, in ON CONFLICT and in definitions.
#[derive(Clone, Debug, PartialEq)]
pub struct IndexElement {
    /// A column is an `ExprKind::Column` of one part, with or without parentheses.
    pub expr: Expr,
    pub collation: Option<Name>,
    pub operator_class: Option<Name>,
    /// The parameters of the operator class, with their values as text.
    pub class_options: Vec<(Ident, Option<String>)>,
    /// Never `Using`.
    pub direction: Option<Direction>,
    pub nulls_first: Option<bool>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Assignment {
    Single {
        column: TargetColumn,
        value: Expr,
    },
    /// `(a, b) = value`. The grammar allows any expression there.
    Multiple {
        columns: Vec<TargetColumn>,
        value: Expr,
    },
}

#[derive(Clone, Debug, PartialEq)]
pub struct Update {
    pub target: Target,
    pub assignments: Vec<Assignment>,
    pub from: Vec<FromItem>,
    pub filter: Option<Expr>,
    /// The cursor of `WHERE CURRENT OF`, which takes the place of a filter.
    pub current_of: Option<Ident>,
    pub returning: Returning,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Delete {
    pub target: Target,
    pub using: Vec<FromItem>,
    pub filter: Option<Expr>,
    /// The cursor of `WHERE CURRENT OF`, which takes the place of a filter.
    pub current_of: Option<Ident>,
    pub returning: Returning,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Merge {
    pub target: Target,
    pub source: FromItem,
    pub on: Expr,
    pub clauses: Vec<MergeClause>,
    pub returning: Returning,
}

#[derive(Clone, Debug, PartialEq)]
pub struct MergeClause {
    pub kind: MergeMatch,
    pub condition: Option<Expr>,
    pub action: MergeAction,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum MergeMatch {
    Matched,
    /// Also a plain `NOT MATCHED`. Only this kind inserts, and it neither updates nor deletes.
    NotMatchedByTarget,
    NotMatchedBySource,
}

#[derive(Clone, Debug, PartialEq)]
pub enum MergeAction {
    /// No values are `DEFAULT VALUES`.
    Insert {
        columns: Vec<TargetColumn>,
        overriding: Option<Overriding>,
        values: Vec<Expr>,
    },
    Update(Vec<Assignment>),
    Delete,
    Nothing,
}
