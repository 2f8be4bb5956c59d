//! Nodes: the operators of a plan.
//!
//! Not here: how a table is read (`scan`), and walks over a tree of nodes (`traversal`).

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_types::value::data_type::DataType;
use sql_types::value::datum::Datum;

use super::SystemColumns;
use super::{Expr, KeyPart, Scan};
use crate::catalog::Relation;
use crate::catalog::system::SystemRelation;
use crate::functions::Aggregate;
use crate::planner::router::{Restriction, Router};

#[derive(Clone, Debug)]
pub(crate) enum Node {
    Values(Vec<Vec<Expr>>),
    Scan(Scan),
    SystemScan {
        relation: &'static SystemRelation,
        /// Rows that have other values in this column may be left out.
        key: Option<(&'static str, KeyPart)>,
    },
    Append(Append),
    /// The rows that functions return, side by side; the longest gives the number of rows.
    FunctionScan {
        calls: Vec<Expr>,
        widths: Vec<usize>,
        /// For each call, the column definition list that its records must fit.
        declared: Vec<Option<crate::catalog::Fields>>,
        ordinality: bool,
    },
    /// Rows that were computed before under this number.
    Kept(usize),
    Filter {
        input: Arc<Node>,
        condition: Expr,
    },
    Project {
        input: Arc<Node>,
        values: Vec<Expr>,
    },
    /// Adds the elements of arrays to each row, one row per element.
    ProjectSet {
        input: Arc<Node>,
        calls: Vec<Expr>,
    },
    Join(Join),
    /// The rows of `input` that match values of the rows around the query.
    Lookup {
        input: Arc<Node>,
        lookup: Lookup,
    },
    /// Returns the groups' values, then the aggregates'.
    Aggregate {
        input: Arc<Node>,
        groups: Vec<Expr>,
        /// Which groups each set keeps; the others are NULL.
        sets: Vec<Vec<usize>>,
        calls: Vec<AggregateCall>,
        /// The input is sorted by these groups, so a group ends when one of them changes.
        presorted: Vec<usize>,
    },
    /// Adds the results of window functions to each row.
    Window {
        input: Arc<Node>,
        calls: Vec<WindowCall>,
        /// All calls have one window, and the input has its order.
        is_presorted: bool,
    },
    Sort {
        input: Arc<Node>,
        keys: Vec<SortKey>,
        /// The input has the order of so many keys already.
        presorted: usize,
    },
    /// Keeps the first row for each value of `on`, or of the whole row.
    Distinct {
        input: Arc<Node>,
        on: Option<Vec<Expr>>,
    },
    Limit {
        input: Arc<Node>,
        offset: Option<Expr>,
        count: Option<Expr>,
        /// WITH TIES: the order in which rows can be equal.
        ties: Vec<SortKey>,
    },
    Combine {
        left: Arc<Node>,
        right: Arc<Node>,
        operation: SetOperation,
        all: bool,
        /// Both sides of a union have this order, and are merged. Empty if one follows the other.
        order: Vec<SortKey>,
    },
    /// Computes the tables of a WITH before `body`.
    With {
        tables: Vec<CommonTable>,
        body: Arc<Node>,
    },
    /// Locks the rows of tables, whose keys are in these columns.
    Lock {
        input: Arc<Node>,
        keys: Vec<usize>,
        mode: RowLock,
        wait: Waiting,
        /// All of the tables are temporary, so a read-only transaction may lock their rows.
        is_temporary: bool,
    },
    /// Counts the rows of `input` for EXPLAIN, under this number.
    Measured {
        input: Arc<Node>,
        id: usize,
        estimate: Option<Estimate>,
    },
}

/// The rows of a partitioned table, of which the restrictions leave some partitions out.
#[derive(Clone, Debug)]
pub(crate) struct Append {
    pub(crate) table: Arc<Relation>,
    pub(crate) router: Arc<Router>,
    /// They follow the table's columns. The number of the partition comes last.
    pub(crate) system_columns: SystemColumns,
    /// The columns that the nodes above use; `None` for all.
    pub(crate) used: Option<BTreeSet<usize>>,
    /// The places of the partitions that the planner has kept, ascending. `None` in a bound tree.
    pub(crate) places: Option<Arc<[usize]>>,
    /// One for each of these places.
    pub(crate) inputs: Vec<Arc<Node>>,
    pub(crate) restrictions: Vec<Restriction>,
    /// All inputs have this order, and are merged. Empty if one follows the other.
    pub(crate) order: Vec<SortKey>,
}

impl Append {
    pub(crate) fn new(
        table: &Arc<Relation>,
        router: Router,
        system_columns: SystemColumns,
    ) -> Self {
        let (table, router) = (table.clone(), Arc::new(router));
        let (used, places, inputs, restrictions, order) = Default::default();
        Self { table, router, system_columns, used, places, inputs, restrictions, order }
    }
}

/// What the planner expects of a node. The unit of cost is one row of a table scan.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Estimate {
    pub(crate) rows: f64,
    /// Cost until the first row.
    pub(crate) startup: f64,
    /// Cost until the last row.
    pub(crate) total: f64,
}

/// Finds the rows of an input that match some values: by index at first, then in a map of all rows.
/// With the default, all rows match.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lookup {
    /// Over the input's row. Each has to equal the value in its place.
    pub(crate) keys: Vec<Expr>,
    /// Over the row that looks for matches. Only `by_index` uses those that have no key.
    pub(crate) values: Vec<Expr>,
    /// Returns the matches. It sees the values as a row around it.
    pub(crate) by_index: Option<Arc<Node>>,
    /// What `by_index` may cost in all before the map is built.
    pub(crate) budget: u64,
    /// What one search in a map without keys costs. Only what `by_index` costs beyond it counts.
    pub(crate) map_search_cost: u64,
    /// The input has the same rows throughout the statement, which keeps the map under this number.
    pub(crate) shared_as: Option<usize>,
    /// The estimates say that the map will be built.
    pub(crate) expects_map: bool,
    /// A join with at most so many left rows maps their keys, and keeps only their partners.
    pub(crate) few_left_rows: usize,
    pub(crate) matching: Matching,
}

/// What a lookup has to tell about the matches of some values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Matching {
    #[default]
    Rows,
    /// Only whether there are any. A match may lack its columns.
    Existence,
}

/// What follows FOR in a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RowLock {
    KeyShare,
    Share,
    NoKeyUpdate,
    Update,
}

impl RowLock {
    pub(crate) fn clause(self) -> &'static str {
        match self {
            RowLock::KeyShare => "FOR KEY SHARE",
            RowLock::Share => "FOR SHARE",
            RowLock::NoKeyUpdate => "FOR NO KEY UPDATE",
            RowLock::Update => "FOR UPDATE",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Waiting {
    Wait,
    Refuse,
    Skip,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JoinKind {
    Inner,
    Left,
    Right,
    Full,
    /// Each left row that has a partner, once. The right columns are NULL. Only in planned trees.
    Semi,
    /// The same for those without a partner.
    Anti,
}

impl JoinKind {
    /// Whether the join only chooses among its left rows.
    pub(crate) fn is_filter(self) -> bool {
        matches!(self, Self::Semi | Self::Anti)
    }

    /// Whether left rows without a partner are returned.
    pub(crate) fn keeps_left(self) -> bool {
        matches!(self, Self::Left | Self::Full | Self::Anti)
    }

    pub(crate) fn keeps_right(self) -> bool {
        matches!(self, Self::Right | Self::Full)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Join {
    pub(crate) left: Arc<Node>,
    pub(crate) right: Arc<Node>,
    pub(crate) left_width: usize,
    pub(crate) right_width: usize,
    pub(crate) kind: JoinKind,
    /// Over both rows.
    pub(crate) condition: Expr,
    /// The right side refers to the left row, as to a row around it.
    pub(crate) lateral: bool,
    /// Finds the right rows for a left one, unless the join is lateral.
    pub(crate) lookup: Lookup,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct SortKey {
    pub(crate) value: Expr,
    pub(crate) descending: bool,
    pub(crate) nulls_first: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct AggregateCall {
    pub(crate) aggregate: &'static Aggregate,
    pub(crate) arguments: Vec<Expr>,
    pub(crate) types: Vec<DataType>,
    pub(crate) result: DataType,
    pub(crate) distinct: bool,
    pub(crate) filter: Option<Expr>,
    pub(crate) order: Vec<SortKey>,
    pub(crate) fold: Option<Box<Fold>>,
}

/// How an aggregate of a user computes its result. Only `marker` counts among a node's expressions:
/// the others are over a row of the state and the arguments.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Fold {
    /// A call of the aggregate that is never computed. It tells the planner that programs run.
    pub(crate) marker: Expr,
    pub(crate) transition: Expr,
    /// Rows with NULL are skipped. Without an initial state, the first value becomes the state.
    pub(crate) is_strict: bool,
    pub(crate) initial: Datum,
    pub(crate) finish: Option<Expr>,
}

impl PartialEq for AggregateCall {
    fn eq(&self, other: &Self) -> bool {
        let Self { aggregate, arguments, types, result, distinct, filter, order, fold } = self;
        std::ptr::eq(*aggregate, other.aggregate)
            && (arguments, types, result) == (&other.arguments, &other.types, &other.result)
            && (distinct, filter, order) == (&other.distinct, &other.filter, &other.order)
            && *fold == other.fold
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct WindowCall {
    pub(crate) function: WindowFunction,
    pub(crate) partition: Vec<Expr>,
    pub(crate) order: Vec<SortKey>,
    pub(crate) frame: Frame,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum WindowFunction {
    Aggregate(AggregateCall),
    /// `row_number`, `rank`, `lag` and others, by name.
    Ranking {
        name: &'static str,
        arguments: Vec<Expr>,
    },
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Frame {
    pub(crate) units: FrameUnits,
    pub(crate) start: FrameBound,
    pub(crate) end: FrameBound,
    pub(crate) exclusion: Exclusion,
    /// For RANGE with offsets.
    pub(crate) limits: Option<Box<FrameLimits>>,
}

/// The values between which a row's frame lies, in the type that the key has for this.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct FrameLimits {
    pub(crate) key: Expr,
    pub(crate) start: Option<Expr>,
    pub(crate) end: Option<Expr>,
}

/// Rows that a frame leaves out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Exclusion {
    #[default]
    Nothing,
    CurrentRow,
    /// The current row and its peers.
    Group,
    /// Its peers only.
    Ties,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FrameUnits {
    Rows,
    Range,
    Groups,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum FrameBound {
    /// The first row of the partition, or the last one.
    Unbounded,
    CurrentRow,
    Preceding(Expr),
    Following(Expr),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SetOperation {
    Union,
    Intersect,
    Except,
}

#[derive(Clone, Debug)]
pub(crate) struct CommonTable {
    /// Under which its rows are kept.
    pub(crate) id: usize,
    pub(crate) plan: CommonTablePlan,
    /// It is named once and without MATERIALIZED, so its query may stand in the place of its name.
    pub(crate) may_inline: bool,
}

#[derive(Clone, Debug)]
pub(crate) enum CommonTablePlan {
    Once(Arc<Node>),
    /// WITH RECURSIVE: `step` reads the rows that the last step has added.
    Recursive {
        first: Arc<Node>,
        step: Arc<Node>,
        all: bool,
    },
    /// INSERT, UPDATE or DELETE with RETURNING.
    Write(Arc<super::PlanKind>),
}

impl SortKey {
    pub(crate) fn ascending(value: Expr) -> Self {
        Self { value, descending: false, nulls_first: false }
    }
}

impl Node {
    /// One row without columns.
    pub(crate) fn one_row() -> Self {
        Self::Values(vec![Vec::new()])
    }

    pub(crate) fn filtered(self, condition: Expr) -> Self {
        if condition == Expr::TRUE {
            return self;
        }
        Self::Filter { input: Arc::new(self), condition }
    }

    /// Security barrier: of the conditions above it, only those that reveal nothing about a row
    /// may be computed before those below it. It is a LIMIT without bounds.
    pub(crate) fn behind_barrier(self) -> Self {
        Self::Limit { input: Arc::new(self), offset: None, count: None, ties: Vec::new() }
    }

    pub(crate) fn is_barrier(&self) -> bool {
        matches!(self, Self::Limit { offset: None, count: None, .. })
    }

    /// The node without what EXPLAIN has put around it.
    pub(crate) fn unmeasured(&self) -> &Self {
        match self {
            Self::Measured { input, .. } => input,
            node => node,
        }
    }
}
