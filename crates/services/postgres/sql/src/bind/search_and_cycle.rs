//! SEARCH and CYCLE: columns that a recursive query adds to each row (PostgreSQL manual, 7.8.2).
//!
//! The recursive term also selects these columns of the row that it has read, and a projection
//! above it computes the new values. For `CYCLE id SET seen USING path`, the first rows get `false`
//! and `ARRAY[ROW(id)]`. The others get `ROW(id) = ANY (path)` and `path || ROW(id)`, unless the
//! row that they come from is marked.

use std::borrow::Cow;
use std::sync::Arc;

use sql_syntax::tree::{
    Cycle, ExprKind, FromItem, Ident, Literal, Name, Query, QueryBody, SearchOrder, SelectItem,
    WithQuery,
};
use sql_syntax::visit::{self, Flow};
use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, array_of, oid};
use sql_types::value::datum::Datum;

use super::{Binder, Fields, Typed};
use crate::outcome::{Fail, Result, refuse};
use crate::plan::{Comparison, Expr, Node, OutputColumn, Quantifier};

/// The first field of the sequence column of a breadth-first search.
const DEPTH: &str = "*DEPTH*";

/// The columns that the clauses add, behind the query's own.
pub(super) struct Tracking {
    width: usize,
    added: Vec<(OutputColumn, Tracked)>,
}

/// Each `row` is a record of the listed columns.
enum Tracked {
    /// An array of the rows that have led to this one.
    Path { row: Expr },
    /// The number of steps, and the listed columns.
    Depth { fields: Fields, values: Vec<Expr> },
    /// Whether the row is on the path, which is the next column.
    Mark { row: Expr, marked: Expr, unmarked: Expr },
}

pub(super) fn has_clauses(table: &WithQuery) -> bool {
    table.search.is_some() || table.cycle.is_some()
}

pub(super) fn not_recursive() -> Fail {
    Error::new(state::SYNTAX_ERROR, "WITH query is not recursive").into()
}

fn path_type() -> DataType {
    DataType::plain(array_of(oid::RECORD).expect("records have arrays"))
}

impl Binder<'_> {
    /// `columns` are the query's own.
    pub(super) fn tracking(
        &mut self,
        table: &WithQuery,
        columns: &[OutputColumn],
    ) -> Result<Tracking> {
        let mut added = Vec::new();
        if has_clauses(table) {
            self.require_storable("SEARCH or CYCLE")?;
            check_new_names(table, columns)?;
        }
        if let Some(search) = &table.search {
            let (name, listed) =
                (&search.sequence.value, listed("search", &search.columns, columns)?);
            added.push(match search.order {
                SearchOrder::DepthFirst => path(name, row_of(&search.columns, listed)),
                SearchOrder::BreadthFirst => depth(name, &search.columns, listed),
            });
        }
        if let Some(cycle) = &table.cycle {
            let listed = listed("cycle", &cycle.columns, columns)?;
            for value in &listed {
                self.require_deterministic(&[value.data_type], "CYCLE")?;
            }
            let row = row_of(&cycle.columns, listed);
            added.push(self.mark(cycle, row.clone())?);
            added.push(path(&cycle.path.value, row));
        }
        Ok(Tracking { width: columns.len(), added })
    }

    fn mark(&mut self, cycle: &Cycle, row: Expr) -> Result<(OutputColumn, Tracked)> {
        let values = match &cycle.values {
            Some(values) => self.expressions(values)?,
            None => vec![Typed::new(Expr::TRUE, oid::BOOL), Typed::new(Expr::FALSE, oid::BOOL)],
        };
        let (mut values, data_type) = self.unify(values, "CYCLE")?;
        let (marked, unmarked) = (values.remove(0), values.remove(0));
        let column = OutputColumn::computed(&cycle.mark.value, data_type.settled().of_column());
        Ok((column, Tracked::Mark { row, marked, unmarked }))
    }

    /// Gives the added columns of the rows of [`Tracking::step_query`] their new values.
    pub(super) fn tracked_step(&mut self, tracking: &Tracking, mut rows: Node) -> Result<Node> {
        if tracking.added.is_empty() {
            return Ok(rows);
        }
        let mut values: Vec<Expr> = (0..tracking.width).map(Expr::Column).collect();
        for ((column, tracked), place) in tracking.added.iter().zip(tracking.width..) {
            let before = Typed { expr: Expr::Column(place), data_type: column.data_type };
            values.push(match tracked {
                Tracked::Path { row } => {
                    self.call("array_append", vec![before, Typed::new(row.clone(), oid::RECORD)])?
                        .expr
                }
                Tracked::Depth { fields, values } => {
                    let depth = Typed::new(Expr::Field(Box::new(before.expr), 0), oid::INT8);
                    let one = Typed::new(Expr::Constant(Datum::Int(1)), oid::INT8);
                    with_depth(self.call_operator("+", depth, one)?.expr, fields, values)
                }
                Tracked::Mark { row, marked, unmarked } => {
                    let value = Typed { expr: marked.clone(), data_type: column.data_type };
                    rows = rows
                        .filtered(self.compare_typed(Comparison::NotEqual, before, value)?.expr);
                    let is_on_path = Expr::Quantified {
                        comparison: Comparison::Equal,
                        quantifier: Quantifier::Any,
                        value: Box::new(row.clone()),
                        array: Box::new(Expr::Column(place + 1)),
                    };
                    let branches = vec![(is_on_path, marked.clone())];
                    Expr::Case { branches, otherwise: Box::new(unmarked.clone()) }
                }
            });
        }
        Ok(Node::Project { input: Arc::new(rows), values })
    }
}

impl Tracking {
    pub(super) fn count(&self) -> usize {
        self.added.len()
    }

    pub(super) fn columns(&self) -> impl Iterator<Item = OutputColumn> {
        self.added.iter().map(|(column, _)| column.clone())
    }

    /// The rows of the non-recursive term with their first values.
    pub(super) fn first_rows(&self, rows: Node) -> Node {
        if self.added.is_empty() {
            return rows;
        }
        let first = self.added.iter().map(|(_, tracked)| match tracked {
            Tracked::Path { row } => {
                Expr::Array { element: oid::RECORD, values: vec![row.clone()] }
            }
            Tracked::Depth { fields, values } => {
                with_depth(Expr::Constant(Datum::Int(0)), fields, values)
            }
            Tracked::Mark { unmarked, .. } => unmarked.clone(),
        });
        let values = (0..self.width).map(Expr::Column).chain(first).collect();
        Node::Project { input: Arc::new(rows), values }
    }

    /// The recursive term, with the added columns of the row that it reads behind its own.
    pub(super) fn step_query<'q>(
        &self,
        table: &WithQuery,
        step: &'q Query,
    ) -> Result<Cow<'q, Query>> {
        if self.added.is_empty() {
            return Ok(Cow::Borrowed(step));
        }
        let (name, mut query) = (&table.name.value, step.clone());
        let reads_itself = visit::Node::Query(step).walk(&mut |node| match node {
            visit::Node::From(item @ FromItem::Table { .. }) if alias_in(item, name).is_some() => {
                Flow::Stop
            }
            _ => Flow::Descend,
        });
        if !reads_itself {
            return Err(not_recursive());
        }
        let QueryBody::Select(select) = &mut query.body else {
            let message =
                "with a SEARCH or CYCLE clause, the right side of the UNION must be a SELECT";
            return refuse(state::SYNTAX_ERROR, message);
        };
        let Some(alias) = select.from.iter().find_map(|item| alias_in(item, name)) else {
            let message = format!(
                "with a SEARCH or CYCLE clause, the recursive reference to WITH query \"{name}\" \
                 must be at the top level of its right-hand SELECT"
            );
            return refuse(state::FEATURE_NOT_SUPPORTED, message);
        };
        // DISTINCT compares only the query's own columns.
        if let Some(on) = select.distinct.as_mut().filter(|on| on.is_empty()) {
            let ordinal = |number: usize| ExprKind::Literal(Literal::Number(number.to_string()));
            *on = (1..=self.width).map(|number| ordinal(number).into()).collect();
        }
        for (column, _) in &self.added {
            let expr = ExprKind::Column(Name::new(&[alias, &column.name])).into();
            select.items.push(SelectItem { expr, alias: None });
        }
        Ok(Cow::Owned(query))
    }
}

/// An element of a path. Its fields have the names of the listed columns.
fn row_of(names: &[Ident], listed: Vec<Typed>) -> Expr {
    let field = |(name, value): (&Ident, &Typed)| (name.value.clone(), value.data_type.settled());
    let fields = names.iter().zip(&listed).map(field).collect();
    Expr::Record { fields, values: listed.into_iter().map(|value| value.expr).collect() }
}

fn path(name: &str, row: Expr) -> (OutputColumn, Tracked) {
    (OutputColumn::computed(name, path_type()), Tracked::Path { row })
}

fn depth(name: &str, names: &[Ident], listed: Vec<Typed>) -> (OutputColumn, Tracked) {
    let named = names.iter().zip(&listed).map(|(name, it)| (name.value.clone(), it.data_type));
    let fields: Fields = std::iter::once((DEPTH.to_owned(), DataType::INT8)).chain(named).collect();
    let column = OutputColumn::computed(name, DataType::plain(oid::RECORD));
    let values = listed.into_iter().map(|value| value.expr).collect();
    (OutputColumn { fields: Some(fields.clone()), ..column }, Tracked::Depth { fields, values })
}

fn with_depth(depth: Expr, fields: &Fields, values: &[Expr]) -> Expr {
    let values = std::iter::once(depth).chain(values.iter().cloned()).collect();
    Expr::Record { fields: fields.clone(), values }
}

/// What a part of FROM calls the table of WITH, if it reads that outside of subqueries.
fn alias_in<'q>(item: &'q FromItem, name: &str) -> Option<&'q str> {
    match item {
        FromItem::Table { relation, alias, .. } if relation.name.parts() == [name] => {
            Some(alias.as_ref().map_or(relation.name.last(), |alias| &alias.name.value))
        }
        FromItem::Join(join) => {
            let inner = alias_in(&join.left, name).or_else(|| alias_in(&join.right, name))?;
            Some(join.alias.as_ref().map_or(inner, |alias| &alias.name.value))
        }
        _ => None,
    }
}

/// The columns that a clause lists.
fn listed(clause: &str, names: &[Ident], columns: &[OutputColumn]) -> Result<Vec<Typed>> {
    let column = |(place, name): (usize, &Ident)| {
        let shown = format!("{clause} column \"{}\"", name.value);
        let Some(position) = columns.iter().position(|column| column.name == name.value) else {
            return refuse(state::SYNTAX_ERROR, format!("{shown} not in WITH query column list"));
        };
        if names[..place].contains(name) {
            return refuse(state::DUPLICATE_COLUMN, format!("{shown} specified more than once"));
        }
        Ok(Typed { expr: Expr::Column(position), data_type: columns[position].data_type })
    };
    names.iter().enumerate().map(column).collect()
}

fn check_new_names(table: &WithQuery, columns: &[OutputColumn]) -> Result<()> {
    let mut names = Vec::new();
    names.extend(table.search.iter().map(|search| ("search sequence", &search.sequence.value)));
    if let Some(cycle) = &table.cycle {
        names.extend([("cycle mark", &cycle.mark.value), ("cycle path", &cycle.path.value)]);
    }
    for (place, (role, name)) in names.iter().enumerate() {
        let message = match names[..place].iter().find(|(_, earlier)| earlier == name) {
            _ if columns.iter().any(|column| column.name == **name) => {
                format!("{role} column name \"{name}\" already used in WITH query column list")
            }
            Some((other, _)) => format!("{other} column name and {role} column name are the same"),
            None => continue,
        };
        return refuse(state::SYNTAX_ERROR, message);
    }
    Ok(())
}
