//! Plan: what a statement does, with all names resolved.
//!
//! Nodes take rows from nodes below them. The binder makes a tree that says what the statement
//! means, and `planner` makes a cheaper one of the same nodes. Neither holds the state of a run.

mod covering;
mod expression;
pub(crate) mod indexed;
mod node;
mod row_checks;
mod scan;
mod traversal;
mod window_reach;

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, OnceLock};

use sql_syntax::tree::MergeMatch;
use sql_types::value::data_type::DataType;

pub(crate) use sql_types::functions::Signature;

pub(crate) use covering::Covering;
pub(crate) use expression::{
    Call, Comparison, Expr, ProgramCall, Quantifier, Subquery, SubqueryKind,
};
pub(crate) use node::{
    AggregateCall, Append, CommonTable, CommonTablePlan, Estimate, Exclusion, Fold, Frame,
    FrameBound, FrameLimits, FrameUnits, Join, JoinKind, Lookup, Matching, Node, RowLock,
    SetOperation, SortKey, Waiting, WindowCall, WindowFunction,
};
pub(crate) use row_checks::{RowCheck, RowChecks};
pub(crate) use scan::{
    Access, ElementSearch, Guard, KeyBound, KeyPart, KeyRange, Nearest, Pattern, Scan,
    SystemColumns,
};

use crate::catalog::{Relation, TriggerEvent};
use crate::planner::KeptPlan;
use crate::write::TableWriter;

#[derive(Clone, Debug)]
pub(crate) struct OutputColumn {
    pub(crate) name: String,
    pub(crate) data_type: DataType,
    /// 0 if it is computed.
    pub(crate) table: u32,
    /// 0 if it is computed.
    pub(crate) attribute: i16,
    /// Of a record.
    pub(crate) fields: Option<Arc<[(String, DataType)]>>,
}

impl OutputColumn {
    pub(crate) fn computed(name: &str, data_type: DataType) -> Self {
        Self { name: name.to_owned(), data_type, table: 0, attribute: 0, fields: None }
    }
}

#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) parameters: Vec<DataType>,
    /// `None` if the statement returns no rows.
    pub(crate) columns: Option<Arc<[OutputColumn]>>,
    /// For a cursor's query: the tables whose row keys follow the columns in each row.
    pub(crate) keyed_tables: Vec<u32>,
    /// Whether a change of the catalog makes the plan wrong.
    pub(crate) uses_catalog: bool,
    /// The relations and domains that it names, also through views.
    pub(crate) resolved: Arc<[u32]>,
    /// Functions of users write, perhaps to tables that are being read.
    pub(crate) calls_programs: bool,
    /// It has AS OF SYSTEM TIME.
    pub(crate) is_of_past: bool,
    /// As it is bound.
    pub(crate) kind: Box<PlanKind>,
    /// What the planner has made of it for earlier runs.
    pub(crate) kept: KeptPlan,
    pub(crate) description: OnceLock<Arc<Description>>,
}

/// What a client that has prepared a statement relies on. It is much smaller than the plan.
#[derive(Debug)]
pub(crate) struct Description {
    pub(crate) parameters: Vec<DataType>,
    /// Their types, and a hash of their names. `None` if the statement returns no rows.
    pub(crate) columns: Option<(Box<[DataType]>, u64)>,
}

impl Plan {
    pub(crate) fn description(&self) -> &Arc<Description> {
        self.description.get_or_init(|| {
            let columns = self.columns.as_ref().map(|columns| {
                let mut names = DefaultHasher::new();
                columns.iter().for_each(|column| column.name.hash(&mut names));
                (columns.iter().map(|column| column.data_type).collect(), names.finish())
            });
            Arc::new(Description { parameters: self.parameters.clone(), columns })
        })
    }
}

#[derive(Clone, Debug)]
pub(crate) enum PlanKind {
    Query {
        root: Arc<Node>,
        /// Calls functions with lasting effects, or locks rows: runs to its end before it answers.
        has_effects: bool,
    },
    Insert(Insert),
    Update(Update),
    Delete(Delete),
    Merge(Merge),
    /// CALL of a procedure.
    Call(Expr),
}

impl PlanKind {
    /// The columns of its source that it reads. `None` for all.
    pub(crate) fn source_columns(&mut self) -> Option<BTreeSet<usize>> {
        let (Self::Update(Update { writer, .. }) | Self::Delete(Delete { writer, .. })) = self
        else {
            return None;
        };
        let read = writer.columns_read()?;
        // The key follows the columns.
        let mut used: BTreeSet<_> =
            (0..=read.len()).filter(|at| read.get(*at) != Some(&false)).collect();
        used.extend(self.expressions_mut().into_iter().flat_map(|expr| expr.columns()));
        Some(used)
    }

    /// The rows that a query returns, or that a write works through.
    pub(crate) fn source_mut(&mut self) -> Option<&mut Arc<Node>> {
        match self {
            Self::Query { root, .. } => Some(root),
            Self::Insert(insert) => Some(&mut insert.source),
            Self::Update(update) => Some(&mut update.source),
            Self::Delete(delete) => Some(&mut delete.source),
            Self::Merge(merge) => Some(&mut merge.source),
            Self::Call(_) => None,
        }
    }

    /// The expressions outside its source.
    pub(crate) fn expressions_mut(&mut self) -> Vec<&mut Expr> {
        fn values(assignments: &mut [(usize, Expr)]) -> impl Iterator<Item = &mut Expr> {
            assignments.iter_mut().map(|(_, value)| value)
        }
        let mut all = Vec::new();
        match self {
            Self::Query { .. } => {}
            Self::Insert(insert) => {
                all.extend(insert.checks.conditions_mut().chain(&mut insert.returning.values));
                if let Some(update) = insert.conflict.as_mut().and_then(|on| on.update.as_mut()) {
                    all.extend(values(&mut update.assignments).chain(&mut update.condition));
                }
            }
            Self::Update(update) => {
                all.extend(update.checks.conditions_mut());
                all.extend(values(&mut update.assignments).chain(&mut update.returning.values));
            }
            Self::Delete(delete) => all.extend(&mut delete.returning.values),
            Self::Merge(merge) => {
                all.extend(merge.checks.conditions_mut().chain(&mut merge.returning.values));
                for clause in &mut merge.clauses {
                    all.extend(&mut clause.condition);
                    match &mut clause.step {
                        MergeStep::Insert(row) => all.extend(row),
                        MergeStep::Update(assignments) => all.extend(values(assignments)),
                        MergeStep::Delete | MergeStep::Nothing => {}
                    }
                }
            }
            Self::Call(call) => all.push(call),
        }
        all
    }
}

/// `source` returns a row of the source, then the old row of the table and its key, or NULL for
/// these.
#[derive(Clone, Debug)]
pub(crate) struct Merge {
    pub(crate) table: Arc<Relation>,
    pub(crate) writer: Arc<TableWriter>,
    pub(crate) source: Arc<Node>,
    /// Where the row of the table begins.
    pub(crate) from: usize,
    /// A column that is NULL if no row of the source has matched. `None` if one always has.
    pub(crate) source_mark: Option<usize>,
    pub(crate) clauses: Vec<MergeWhen>,
    pub(crate) checks: RowChecks,
    /// Over the row of `source` with the values that were written, and the name of the action.
    pub(crate) returning: Returning,
}

#[derive(Clone, Debug)]
pub(crate) struct MergeWhen {
    pub(crate) kind: MergeMatch,
    pub(crate) condition: Option<Expr>,
    pub(crate) step: MergeStep,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum MergeStep {
    /// One value for each column of the table.
    Insert(Vec<Expr>),
    Update(Vec<(usize, Expr)>),
    Delete,
    Nothing,
}

impl MergeStep {
    pub(crate) fn event(&self) -> Option<TriggerEvent> {
        match self {
            Self::Insert(_) => Some(TriggerEvent::Insert),
            Self::Update(_) => Some(TriggerEvent::Update),
            Self::Delete => Some(TriggerEvent::Delete),
            Self::Nothing => None,
        }
    }
}

/// It has no values if the statement returns no rows.
#[derive(Clone, Debug, Default)]
pub(crate) struct Returning {
    pub(crate) values: Vec<Expr>,
    /// Where the old row and then the new one follow the other columns, if the values need them.
    pub(crate) versions: Option<usize>,
}

impl Returning {
    pub(crate) fn uses(&self, column: usize) -> bool {
        self.values.iter().any(|value| value.columns().contains(&column))
    }
}

/// The new rows come from `source`, one value for each column of the table that exists.
#[derive(Clone, Debug)]
pub(crate) struct Insert {
    pub(crate) table: Arc<Relation>,
    pub(crate) writer: Arc<TableWriter>,
    pub(crate) source: Arc<Node>,
    pub(crate) conflict: Option<OnConflict>,
    pub(crate) checks: RowChecks,
    /// Over the new row and its `xmax`. The number of its partition comes last, if it has one.
    pub(crate) returning: Returning,
    /// The table's `xmin` follows the other columns of RETURNING and of DO UPDATE.
    pub(crate) with_xmin: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct OnConflict {
    /// Unique indexes that may be hit; all if none was named.
    pub(crate) indexes: Vec<u32>,
    /// The WHERE behind the keys, if it has parameters. It then rules out some of the indexes.
    pub(crate) open_condition: Option<Expr>,
    /// `None` for DO NOTHING. Over the row that is there, then the new one.
    pub(crate) update: Option<ConflictUpdate>,
}

#[derive(Clone, Debug)]
pub(crate) struct ConflictUpdate {
    pub(crate) assignments: Vec<(usize, Expr)>,
    pub(crate) condition: Option<Expr>,
}

/// `source` returns the old row, its key, and what FROM adds.
#[derive(Clone, Debug)]
pub(crate) struct Update {
    pub(crate) table: Arc<Relation>,
    pub(crate) writer: Arc<TableWriter>,
    pub(crate) source: Arc<Node>,
    pub(crate) assignments: Vec<(usize, Expr)>,
    pub(crate) checks: RowChecks,
    pub(crate) has_where: bool,
    /// Over the new row, its key, and what FROM adds.
    pub(crate) returning: Returning,
    /// RETURNING reads the new row's `xmin`, which follows the key.
    pub(crate) returns_xmin: bool,
    /// Where RETURNING finds the number of the partition, which the new row may have changed.
    pub(crate) partition: Option<usize>,
}

/// `source` returns the row, its key, and what USING adds.
#[derive(Clone, Debug)]
pub(crate) struct Delete {
    pub(crate) table: Arc<Relation>,
    pub(crate) writer: Arc<TableWriter>,
    pub(crate) source: Arc<Node>,
    pub(crate) has_where: bool,
    pub(crate) returning: Returning,
}
