//! Queries: WITH, UNION and its like, ORDER BY and LIMIT around SELECT.

use std::sync::Arc;

use sql_syntax::tree::{
    self as ast, Expr as Ast, ExprKind, Literal, Query, QueryBody, SetOperator,
};
use sql_types::error::{Error, SqlState, state};
use sql_types::value::cast::Strictness;
use sql_types::value::data_type::DataType;
use sql_types::value::datum::padded::loses_length;

use super::expression::bare_name;
use super::function_call::sort_key;
use super::place::Place;
use super::row_locks::Keys;
use super::scope::CommonTableName;
use super::search_and_cycle::{has_clauses, not_recursive};
use super::{Binder, Typed};
use crate::names::folded;
use crate::outcome::{Fail, Result, refuse};
use crate::plan::{CommonTable, CommonTablePlan, Expr, Node, OutputColumn, SetOperation, SortKey};

const INVALID_RECURSION: SqlState = SqlState("42P19");

/// A query with the names and types of its columns.
pub(crate) struct Bound {
    pub(crate) node: Node,
    pub(crate) columns: Vec<OutputColumn>,
}

impl Bound {
    /// Literals that nothing has given a type are texts.
    pub(crate) fn settled(mut self) -> Self {
        for column in &mut self.columns {
            column.data_type = column.data_type.settled().of_column();
        }
        self
    }

    /// The texts of system views have the collation "C".
    pub(super) fn in_byte_order(mut self) -> Self {
        self.columns.iter_mut().for_each(|one| one.data_type = one.data_type.in_byte_order());
        self
    }
}

impl Binder<'_> {
    /// A query whose columns all have types.
    pub(crate) fn settled_query(&mut self, query: &Query) -> Result<Bound> {
        Ok(self.query(query)?.settled())
    }

    pub(crate) fn query(&mut self, query: &Query) -> Result<Bound> {
        self.query_with(query, Keys::Omitted)
    }

    pub(super) fn query_with(&mut self, query: &Query, keys: Keys) -> Result<Bound> {
        if self.scopes.len() > crate::limits::QUERY_DEPTH {
            return refuse(state::TOO_COMPLEX, "queries are nested too deeply");
        }
        let (visible, is_locked) = (self.common_tables.len(), self.checks.is_locked);
        let tables = match &query.with {
            Some(with) => self.common_tables_of(with),
            None => Ok(Vec::new()),
        };
        let bound = tables.and_then(|mut tables| {
            self.checks.is_locked = is_locked;
            let mut bound = self.query_body(query, keys)?;
            self.check_used_columns()?;
            self.settle_inlining(&mut tables);
            if !tables.is_empty() {
                bound.node = Node::With { tables, body: Arc::new(bound.node) };
            }
            Ok(bound)
        });
        self.common_tables.truncate(visible);
        bound
    }

    fn query_body(&mut self, query: &Query, keys: Keys) -> Result<Bound> {
        let bound = match &query.body {
            QueryBody::Select(select) => {
                let bound = self.select(select, &query.order_by, &query.locks, keys)?;
                return self.limited(bound, query);
            }
            QueryBody::Values(rows) => self.at(Place::Other("VALUES"), |it| it.values(rows))?,
            QueryBody::SetOperations { first, rest } => self.set_operations(first, rest)?,
            QueryBody::Insert(_)
            | QueryBody::Update(_)
            | QueryBody::Delete(_)
            | QueryBody::Merge(_) => {
                return Err(Error::unsupported("A write in the place of this query").into());
            }
        };
        self.sorted_and_limited(bound, query)
    }

    /// Applies the clauses behind a body that is no plain SELECT.
    fn sorted_and_limited(&mut self, bound: Bound, query: &Query) -> Result<Bound> {
        if !query.locks.is_empty() {
            let message = "FOR UPDATE is not allowed with UNION/INTERSECT/EXCEPT";
            return refuse(state::FEATURE_NOT_SUPPORTED, message);
        }
        let bound = self.sorted_output(bound, &query.order_by)?;
        self.limited(bound, query)
    }

    fn limited(&mut self, mut bound: Bound, query: &Query) -> Result<Bound> {
        let count = self.row_count(query.limit.as_deref())?;
        let offset = self.row_count(query.offset.as_deref())?;
        if count.is_some() || offset.is_some() {
            // What is computed from a row is computed for those that are left.
            let (input, values) = match bound.node {
                Node::Project { input, values } => (input, Some(values)),
                node => (Arc::new(node), None),
            };
            let ties = match (&*input, query.with_ties) {
                (_, false) => Vec::new(),
                (Node::Sort { keys, .. }, true) => keys.clone(),
                (_, true) => {
                    let message = "WITH TIES cannot be specified without ORDER BY clause";
                    return refuse(state::SYNTAX_ERROR, message);
                }
            };
            let limit = Node::Limit { input, offset, count, ties };
            bound.node = match values {
                Some(values) => Node::Project { input: Arc::new(limit), values },
                None => limit,
            };
        }
        Ok(bound)
    }

    fn row_count(&mut self, ast: Option<&Ast>) -> Result<Option<Expr>> {
        let is_given = |ast: &&Ast| ast.kind != ExprKind::Literal(Literal::Null);
        let Some(ast) = ast.filter(is_given) else { return Ok(None) };
        // No column is at hand here.
        let value = self.at(Place::Other("LIMIT"), |binder| {
            binder.in_scope(Vec::new(), |binder| binder.expression(ast))
        })?;
        Ok(Some(self.coerce(value, DataType::INT8, Strictness::Assignment)?))
    }

    fn values(&mut self, rows: &[Vec<Ast>]) -> Result<Bound> {
        let width = rows.first().map_or(0, Vec::len);
        if rows.iter().any(|row| row.len() != width) {
            return refuse(state::SYNTAX_ERROR, "VALUES lists must all be the same length");
        }
        let (bound, types) = self.in_scope(Vec::new(), |binder| {
            let mut columns: Vec<Vec<Typed>> = vec![Vec::new(); width];
            for row in rows {
                for (column, value) in columns.iter_mut().zip(row) {
                    column.push(binder.expression(value)?);
                }
            }
            let (mut values, mut types) = (Vec::new(), Vec::new());
            for column in columns {
                let (column, data_type) = binder.unify(column, "VALUES")?;
                values.push(column.into_iter());
                types.push(data_type);
            }
            let row = |_| values.iter_mut().filter_map(Iterator::next).collect();
            let bound: Vec<Vec<Expr>> = (0..rows.len()).map(row).collect();
            Ok((bound, types))
        })?;
        let named = |(position, &data_type): (usize, &DataType)| {
            OutputColumn::computed(&format!("column{}", position + 1), data_type)
        };
        let columns = types.iter().enumerate().map(named).collect();
        Ok(Bound { node: Node::Values(bound), columns })
    }

    fn set_operations(&mut self, first: &Query, rest: &[ast::SetOperation]) -> Result<Bound> {
        // A run of UNION ALL is one step, however long it is.
        let appends = |step: &ast::SetOperation| step.operator == SetOperator::Union && step.all;
        let steps: Vec<_> = rest.chunk_by(|one, next| appends(one) && appends(next)).collect();
        if self.combined + steps.len() > crate::limits::COMBINED_QUERIES {
            return refuse(state::TOO_COMPLEX, "the statement combines too many queries");
        }
        self.combined += steps.len();
        let bound = self.query(first).and_then(|first| {
            steps.iter().try_fold(first, |left, run| {
                let mut operands = vec![left];
                for step in *run {
                    self.context.charge(1)?;
                    operands.push(self.query(&step.query)?);
                }
                self.combine(operands, run[0].operator, run[0].all)
            })
        });
        self.combined -= steps.len();
        bound
    }

    /// Gives the columns of queries the same types. More than two need an associative operator.
    fn combine(&mut self, operands: Vec<Bound>, operator: SetOperator, all: bool) -> Result<Bound> {
        let (operation, name) = match operator {
            SetOperator::Union => (SetOperation::Union, "UNION"),
            SetOperator::Intersect => (SetOperation::Intersect, "INTERSECT"),
            SetOperator::Except => (SetOperation::Except, "EXCEPT"),
        };
        let first = &operands[0].columns;
        let mut types: Vec<DataType> = first.iter().map(|column| column.data_type).collect();
        for next in &operands[1..] {
            if next.columns.len() != types.len() {
                let message = format!("each {name} query must have the same number of columns");
                return refuse(state::SYNTAX_ERROR, message);
            }
            for (known, column) in types.iter_mut().zip(&next.columns) {
                let both = [*known, column.data_type];
                let mut common = Self::common_type(&both, name)?;
                if both.iter().any(|kind| kind.oid == DataType::UNKNOWN.oid) {
                    common.modifier = -1;
                }
                *known = common.collated(self.common_collation(both)?);
            }
        }
        let compared = first.iter().zip(&types);
        let compared: Vec<OutputColumn> = compared
            .map(|(column, &data_type)| OutputColumn { data_type, ..column.clone() })
            .collect();
        let columns = first.iter().zip(&types);
        let columns =
            columns.map(|(column, kind)| OutputColumn::computed(&column.name, *kind)).collect();
        let nodes = operands.into_iter().map(|operand| self.with_types(operand, &types));
        let nodes = nodes.collect::<Result<_>>()?;
        if operator != SetOperator::Union {
            compared.iter().try_for_each(|it| self.equality_of_column(it)?.require_plain(name))?;
        } else if !all && let Some(keys) = self.distinct_keys(compared.iter())? {
            let input = Arc::new(balanced(nodes, operation, true));
            return Ok(Bound { node: Node::Distinct { input, on: Some(keys) }, columns });
        }
        Ok(Bound { node: balanced(nodes, operation, all), columns })
    }

    pub(super) fn with_types(&mut self, bound: Bound, types: &[DataType]) -> Result<Node> {
        self.note_results(&bound.node, types);
        let unchanged = bound.columns.iter().zip(types).all(|(column, wanted)| {
            column.data_type.oid == wanted.oid && !loses_length(column.data_type, *wanted)
        });
        if unchanged {
            return Ok(bound.node);
        }
        let values =
            bound.columns.iter().zip(types).enumerate().map(|(position, (column, &wanted))| {
                let value = Typed { expr: Expr::Column(position), data_type: column.data_type };
                self.coerce(value, wanted, Strictness::Assignment)
            });
        Ok(Node::Project { values: values.collect::<Result<_>>()?, input: Arc::new(bound.node) })
    }

    /// Sorts by columns of the result, which is all that UNION and VALUES can be sorted by.
    fn sorted_output(&mut self, bound: Bound, order: &[ast::SortKey]) -> Result<Bound> {
        if order.is_empty() {
            return Ok(bound);
        }
        let mut keys = Vec::new();
        for order in order {
            let (written, collation) = match &order.expr.kind {
                ExprKind::Collate { value, collation } => (&**value, Some(collation)),
                _ => (&order.expr, None),
            };
            let by_name = || {
                let name = bare_name(written)?;
                bound.columns.iter().position(|column| column.name == name)
            };
            let position = ordinal(written, bound.columns.len())?.or_else(by_name);
            let Some(position) = position else {
                let message = "invalid UNION/INTERSECT/EXCEPT ORDER BY clause";
                return Err(Error::new(state::FEATURE_NOT_SUPPORTED, message)
                    .detail("Only result column names can be used, not expressions or functions.")
                    .into());
            };
            let mut column = bound.columns[position].clone();
            if let Some(name) = collation {
                column.data_type = self.explicit(column.data_type, name)?;
            }
            let value = self.order_of_column(&column)?.key(Expr::Column(position));
            keys.push(sort_key(value, order)?);
        }
        Ok(Bound { node: sorted(bound.node, keys), columns: bound.columns })
    }

    pub(super) fn common_tables_of(&mut self, with: &ast::With) -> Result<Vec<CommonTable>> {
        let mut tables = Vec::new();
        let mut named = std::collections::BTreeSet::new();
        for table in &with.queries {
            let name = folded(&table.name);
            if !named.insert(name.clone()) {
                let message = format!("WITH query name \"{name}\" specified more than once");
                return refuse(state::DUPLICATE_ALIAS, message);
            }
            let names: Vec<String> = table.columns.iter().map(folded).collect();
            let id = self.take_result_id();
            let query = &table.query;
            let (plan, columns) = match &query.body {
                QueryBody::SetOperations { first, rest }
                    if let [earlier @ .., last] = &rest[..]
                        && with.recursive
                        && last.operator == SetOperator::Union =>
                {
                    let union = self.with_own_tables(query, &mut tables, |binder| {
                        let first = binder.set_operations(first, earlier);
                        let first =
                            first.map_err(|fail| misplaced_recursion(fail, &name, true))?.settled();
                        binder.recursive_table(table, id, first, last)
                    })?;
                    self.union_with_tail(union, query)?
                }
                body if body.is_write() => {
                    if let QueryBody::Merge(_) = body {
                        self.require_storable("MERGE in WITH")?;
                    }
                    self.with_own_tables(query, &mut tables, |it| it.writing_table(body))?
                }
                _ => {
                    let bound = self.settled_query(query).map_err(|fail| match with.recursive {
                        true => misplaced_recursion(fail, &name, false),
                        false => fail,
                    })?;
                    (CommonTablePlan::Once(Arc::new(bound.node)), bound.columns)
                }
            };
            if has_clauses(table) && !matches!(plan, CommonTablePlan::Recursive { .. }) {
                return Err(not_recursive());
            }
            // The columns of SEARCH and CYCLE keep their names.
            let columns = match plan {
                CommonTablePlan::Recursive { .. } => columns,
                _ => renamed(columns, &names),
            };
            let depth = self.scopes.len();
            let varies = depth > 0 || self.common_tables.iter().any(|around| around.varies);
            let entry = CommonTableName { name, id, columns, unlisted: 0, depth, varies };
            self.common_tables.push(entry);
            let may_inline = table.materialized != Some(true);
            tables.push(CommonTable { id, plan, may_inline });
        }
        Ok(tables)
    }

    /// Binds the body of a table of WITH that has a WITH of its own. Those tables come before it
    /// among `tables`, and only the body can name them.
    fn with_own_tables<T>(
        &mut self,
        query: &Query,
        tables: &mut Vec<CommonTable>,
        body: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let visible = self.common_tables.len();
        if let Some(with) = &query.with {
            tables.extend(self.common_tables_of(with)?);
        }
        let bound = body(self);
        self.common_tables.truncate(visible);
        bound
    }

    /// Applies ORDER BY and LIMIT to a UNION in WITH RECURSIVE.
    fn union_with_tail(
        &mut self,
        (plan, columns): (CommonTablePlan, Vec<OutputColumn>),
        query: &Query,
    ) -> Result<(CommonTablePlan, Vec<OutputColumn>)> {
        if let CommonTablePlan::Once(node) = plan {
            let bound = Bound { node: Arc::unwrap_or_clone(node), columns };
            let bound = self.sorted_and_limited(bound, query)?;
            return Ok((CommonTablePlan::Once(Arc::new(bound.node)), bound.columns));
        }
        let clause = match () {
            () if !query.order_by.is_empty() => "ORDER BY",
            () if query.offset.is_some() => "OFFSET",
            () if query.limit.is_some() => "LIMIT",
            () if !query.locks.is_empty() => "FOR UPDATE/SHARE",
            () => return Ok((plan, columns)),
        };
        let message = format!("{clause} in a recursive query is not implemented");
        refuse(state::FEATURE_NOT_SUPPORTED, message)
    }

    /// Must follow what can name the tables.
    pub(super) fn settle_inlining(&self, tables: &mut [CommonTable]) {
        tables
            .iter_mut()
            .for_each(|table| table.may_inline &= self.kept.get(&table.id) == Some(&1));
    }

    fn recursive_table(
        &mut self,
        table: &ast::WithQuery,
        id: usize,
        first: Bound,
        step: &ast::SetOperation,
    ) -> Result<(CommonTablePlan, Vec<OutputColumn>)> {
        let (all, names) = (step.all, Vec::from_iter(table.columns.iter().map(folded)));
        let mut columns = renamed(first.columns.clone(), &names);
        // Like those of every UNION, they are no columns of a table.
        columns.iter_mut().for_each(|column| (column.table, column.attribute) = (0, 0));
        let tracking = self.tracking(table, &columns)?;
        columns.extend(tracking.columns());
        let (name, depth, unlisted) = (folded(&table.name), self.scopes.len(), tracking.count());
        let entry =
            CommonTableName { name, id, columns: columns.clone(), unlisted, depth, varies: true };
        let step = tracking.step_query(table, &step.query)?;
        self.common_tables.push(entry);
        let step = self.query(&step);
        self.common_tables.pop();
        let step = step?;
        if !self.kept.contains_key(&id) {
            let bound = self.combine(vec![first, step], SetOperator::Union, all)?;
            return Ok((CommonTablePlan::Once(Arc::new(bound.node)), bound.columns));
        }
        if columns.len() != step.columns.len() {
            let message = "each UNION query must have the same number of columns";
            return refuse(state::SYNTAX_ERROR, message);
        }
        // The first part alone settles the types.
        let types: Vec<DataType> = columns.iter().map(|column| column.data_type).collect();
        if !all {
            types
                .chunks(1)
                .try_for_each(|kind| self.require_deterministic(kind, "a recursive UNION"))?;
        }
        let step = self.with_types(step, &types)?;
        let step = Arc::new(self.tracked_step(&tracking, step)?);
        let first = Arc::new(tracking.first_rows(first.node));
        Ok((CommonTablePlan::Recursive { first, step, all }, columns))
    }

    fn writing_table(&mut self, body: &QueryBody) -> Result<(CommonTablePlan, Vec<OutputColumn>)> {
        let (plan, columns) = self.write(body)?;
        self.has_effects = true;
        let columns = columns.map(|columns| columns.to_vec()).unwrap_or_default();
        Ok((CommonTablePlan::Write(Arc::new(plan)), columns))
    }
}

/// Explains why a table of WITH RECURSIVE has not found its own name. Other failures stay.
fn misplaced_recursion(fail: Fail, name: &str, is_union: bool) -> Fail {
    let missing = super::missing_relation(&[name]);
    if !matches!(&fail, Fail::Error(error) if error.message == missing.message) {
        return fail;
    }
    let message = match is_union {
        true => format!(
            "recursive reference to query \"{name}\" must not appear within its non-recursive term"
        ),
        false => format!(
            "recursive query \"{name}\" does not have the form non-recursive-term UNION [ALL] \
             recursive-term"
        ),
    };
    Error::new(INVALID_RECURSION, message).into()
}

/// Combines one or more nodes in their order, in a tree of logarithmic height.
fn balanced(mut nodes: Vec<Node>, operation: SetOperation, all: bool) -> Node {
    if nodes.len() == 1 {
        return nodes.remove(0);
    }
    let second = nodes.split_off(nodes.len().div_ceil(2));
    let [left, right] = [nodes, second].map(|half| Arc::new(balanced(half, operation, all)));
    Node::Combine { left, right, operation, all, order: Vec::new() }
}

/// Whether a query has no clause around its body.
pub(super) fn is_bare(query: &Query) -> bool {
    query.with.is_none()
        && query.order_by.is_empty()
        && query.limit.is_none()
        && query.offset.is_none()
        && query.locks.is_empty()
}

fn renamed(mut columns: Vec<OutputColumn>, names: &[String]) -> Vec<OutputColumn> {
    for (column, name) in columns.iter_mut().zip(names) {
        column.name.clone_from(name);
    }
    columns
}

pub(super) fn sorted(node: Node, keys: Vec<SortKey>) -> Node {
    match keys[..] {
        [] => node,
        _ => Node::Sort { input: Arc::new(node), keys, presorted: 0 },
    }
}

/// `ORDER BY 2` means the second column.
pub(super) fn ordinal(ast: &Ast, columns: usize) -> Result<Option<usize>> {
    let ExprKind::Literal(Literal::Number(digits)) = &ast.kind else { return Ok(None) };
    let Ok(written) = digits.parse::<i64>() else { return Ok(None) };
    match usize::try_from(written) {
        Ok(position) if (1..=columns).contains(&position) => Ok(Some(position - 1)),
        _ => {
            let message = format!("ORDER BY position {written} is not in select list");
            refuse(state::INVALID_COLUMN_REFERENCE, message)
        }
    }
}
