//! Queries: WITH, UNION and its like, ORDER BY and LIMIT around SELECT.

use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::value::cast::Strictness;
use sql_types::value::data_type::DataType;
use sqlparser::ast::{
    self, Expr as Ast, LimitClause, OrderByKind, Query, SetExpr, SetOperator, SetQuantifier,
    Statement, Value,
};

use super::function_call::sort_key;
use super::place::Place;
use super::row_locks::Keys;
use super::scope::CommonTableName;
use super::{Binder, Typed};
use crate::names::folded;
use crate::outcome::{Result, refuse};
use crate::parser::query_clauses;
use crate::plan::{
    CommonTable, CommonTablePlan, Expr, Node, OutputColumn, PlanKind, SetOperation, SortKey,
};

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
        query_clauses::query(query)?;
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
        match &*query.body {
            SetExpr::Select(select) => {
                let bound = self.select(select, order_of(query)?, &query.locks, keys)?;
                self.limited(bound, query)
            }
            body => {
                let bound = self.set_expression(body)?;
                self.sorted_and_limited(bound, query)
            }
        }
    }

    /// Applies the clauses behind a body that is no plain SELECT.
    fn sorted_and_limited(&mut self, bound: Bound, query: &Query) -> Result<Bound> {
        if !query.locks.is_empty() {
            let message = "FOR UPDATE is not allowed with UNION/INTERSECT/EXCEPT";
            return refuse(state::FEATURE_NOT_SUPPORTED, message);
        }
        let bound = self.sorted_output(bound, order_of(query)?)?;
        self.limited(bound, query)
    }

    fn limited(&mut self, mut bound: Bound, query: &Query) -> Result<Bound> {
        let (count, offset) = match &query.limit_clause {
            Some(LimitClause::LimitOffset { limit, offset, .. }) => {
                (limit.as_ref(), offset.as_ref().map(|offset| &offset.value))
            }
            Some(LimitClause::OffsetCommaLimit { offset, limit }) => (Some(limit), Some(offset)),
            None => (None, None),
        };
        let one = Ast::value(Value::Number("1".to_owned(), false));
        let fetch = query.fetch.as_ref().map(|fetch| fetch.quantity.as_ref().unwrap_or(&one));
        let count = self.row_count(count.or(fetch))?;
        let offset = self.row_count(offset)?;
        if count.is_some() || offset.is_some() {
            // What is computed from a row is computed for those that are left.
            let (input, values) = match bound.node {
                Node::Project { input, values } => (input, Some(values)),
                node => (Arc::new(node), None),
            };
            let ties = match (&*input, query.fetch.as_ref().is_some_and(|fetch| fetch.with_ties)) {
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
        let Some(ast) = ast else { return Ok(None) };
        if matches!(ast, Ast::Identifier(name) if name.value.eq_ignore_ascii_case("all")) {
            return Ok(None);
        }
        // No column is at hand here.
        let value = self.at(Place::Other("LIMIT"), |binder| {
            binder.in_scope(Vec::new(), |binder| binder.expression(ast))
        })?;
        Ok(Some(self.coerce(value, DataType::INT8, Strictness::Assignment)?))
    }

    fn set_expression(&mut self, body: &SetExpr) -> Result<Bound> {
        match body {
            SetExpr::Select(select) => self.select(select, &[], &[], Keys::Omitted),
            SetExpr::Query(query) => self.query(query),
            SetExpr::Values(values) => {
                self.at(Place::Other("VALUES"), |binder| binder.values(&values.rows))
            }
            SetExpr::SetOperation { left, op, set_quantifier, right } => {
                self.set_operation(left, *op, *set_quantifier, right)
            }
            other => Err(Error::unsupported(format!("The query {other}")).into()),
        }
    }

    fn values(&mut self, rows: &[ast::Parens<Vec<Ast>>]) -> Result<Bound> {
        let width = rows.first().map_or(0, |row| row.content.len());
        if rows.iter().any(|row| row.content.len() != width) {
            return refuse(state::SYNTAX_ERROR, "VALUES lists must all be the same length");
        }
        let (bound, types) = self.in_scope(Vec::new(), |binder| {
            let mut columns: Vec<Vec<Typed>> = vec![Vec::new(); width];
            for row in rows {
                for (column, value) in columns.iter_mut().zip(&row.content) {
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

    fn set_operation(
        &mut self,
        left: &SetExpr,
        operator: SetOperator,
        quantifier: SetQuantifier,
        right: &SetExpr,
    ) -> Result<Bound> {
        let left = self.set_expression(left)?;
        let right = self.set_expression(right)?;
        let (operation, name) = match operator {
            SetOperator::Union => (SetOperation::Union, "UNION"),
            SetOperator::Intersect => (SetOperation::Intersect, "INTERSECT"),
            SetOperator::Except | SetOperator::Minus => (SetOperation::Except, "EXCEPT"),
        };
        query_clauses::set_quantifier(quantifier)?;
        let all = quantifier == SetQuantifier::All;
        self.combine(left, right, name, |left, right| {
            let (left, right) = (Arc::new(left), Arc::new(right));
            Node::Combine { left, right, operation, all, order: Vec::new() }
        })
    }

    /// Gives the columns of two queries the same types.
    fn combine(
        &mut self,
        left: Bound,
        right: Bound,
        name: &str,
        make: impl FnOnce(Node, Node) -> Node,
    ) -> Result<Bound> {
        if left.columns.len() != right.columns.len() {
            let message = format!("each {name} query must have the same number of columns");
            return refuse(state::SYNTAX_ERROR, message);
        }
        let mut types = Vec::new();
        for (left, right) in left.columns.iter().zip(&right.columns) {
            let both = [left.data_type, right.data_type];
            let mut common = Self::common_type(&both, name)?;
            if both.iter().any(|kind| kind.oid == DataType::UNKNOWN.oid) {
                common.modifier = -1;
            }
            types.push(common.collated(self.common_collation(both)?));
        }
        let names = left.columns.iter().map(|column| column.name.clone()).collect::<Vec<_>>();
        let left = self.with_types(left, &types)?;
        let right = self.with_types(right, &types)?;
        let column =
            |(name, data_type): (String, &DataType)| OutputColumn::computed(&name, *data_type);
        let columns = names.into_iter().zip(&types).map(column).collect();
        Ok(Bound { node: make(left, right), columns })
    }

    pub(super) fn with_types(&mut self, bound: Bound, types: &[DataType]) -> Result<Node> {
        let unchanged = bound
            .columns
            .iter()
            .zip(types)
            .all(|(column, wanted)| column.data_type.oid == wanted.oid);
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
    fn sorted_output(&mut self, bound: Bound, order: &[ast::OrderByExpr]) -> Result<Bound> {
        if order.is_empty() {
            return Ok(bound);
        }
        let mut keys = Vec::new();
        for order in order {
            let (written, collation) = crate::parser::split_collation(&order.expr);
            let position = match ordinal(written, bound.columns.len())? {
                Some(position) => Some(position),
                None => match written {
                    Ast::Identifier(name) => {
                        let name = folded(name);
                        bound.columns.iter().position(|column| column.name == name)
                    }
                    _ => None,
                },
            };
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
        for table in &with.cte_tables {
            let name = folded(&table.alias.name);
            if !named.insert(name.clone()) {
                let message = format!("WITH query name \"{name}\" specified more than once");
                return refuse(state::DUPLICATE_ALIAS, message);
            }
            let names: Vec<String> =
                table.alias.columns.iter().map(|column| folded(&column.name)).collect();
            let id = self.take_result_id();
            let query = &*table.query;
            let (plan, columns) = match &*query.body {
                SetExpr::SetOperation { left, op: SetOperator::Union, set_quantifier, right }
                    if with.recursive =>
                {
                    query_clauses::set_quantifier(*set_quantifier)?;
                    let all = *set_quantifier == SetQuantifier::All;
                    let union = self.with_own_tables(query, &mut tables, |binder| {
                        binder.recursive_table(&name, id, &names, [left, right], all)
                    })?;
                    self.union_with_tail(union, query)?
                }
                SetExpr::Insert(statement)
                | SetExpr::Update(statement)
                | SetExpr::Delete(statement) => {
                    self.with_own_tables(query, &mut tables, |it| it.writing_table(statement))?
                }
                _ => {
                    let bound = self.settled_query(query)?;
                    (CommonTablePlan::Once(Arc::new(bound.node)), bound.columns)
                }
            };
            let columns = renamed(columns, &names);
            let depth = self.scopes.len();
            let varies = depth > 0 || self.common_tables.iter().any(|around| around.varies);
            self.common_tables.push(CommonTableName { name, id, columns, depth, varies });
            let may_inline = table.materialized != Some(ast::CteAsMaterialized::Materialized);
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
        query_clauses::query(query)?;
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
        let clause = match &query.limit_clause {
            _ if query.order_by.is_some() => "ORDER BY",
            Some(LimitClause::LimitOffset { offset: Some(_), .. }) => "OFFSET",
            limit if limit.is_some() || query.fetch.is_some() => "LIMIT",
            _ if !query.locks.is_empty() => "FOR UPDATE/SHARE",
            _ => return Ok((plan, columns)),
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
        name: &str,
        id: usize,
        names: &[String],
        [first, step]: [&SetExpr; 2],
        all: bool,
    ) -> Result<(CommonTablePlan, Vec<OutputColumn>)> {
        let first = self.set_expression(first)?.settled();
        let mut columns = renamed(first.columns.clone(), names);
        // Like those of every UNION, they are no columns of a table.
        columns.iter_mut().for_each(|column| (column.table, column.attribute) = (0, 0));
        let depth = self.scopes.len();
        let name = name.to_owned();
        let entry = CommonTableName { name, id, columns: columns.clone(), depth, varies: true };
        self.common_tables.push(entry);
        let step = self.set_expression(step);
        self.common_tables.pop();
        let step = step?;
        if !self.kept.contains_key(&id) {
            let bound = self.combine(first, step, "UNION", |left, right| {
                let (left, right) = (Arc::new(left), Arc::new(right));
                Node::Combine {
                    left,
                    right,
                    operation: SetOperation::Union,
                    all,
                    order: Vec::new(),
                }
            })?;
            return Ok((CommonTablePlan::Once(Arc::new(bound.node)), bound.columns));
        }
        if first.columns.len() != step.columns.len() {
            let message = "each UNION query must have the same number of columns";
            return refuse(state::SYNTAX_ERROR, message);
        }
        // The first part alone settles the types.
        let types: Vec<DataType> = first.columns.iter().map(|column| column.data_type).collect();
        let step = Arc::new(self.with_types(step, &types)?);
        let first = Arc::new(first.node);
        Ok((CommonTablePlan::Recursive { first, step, all }, columns))
    }

    fn writing_table(
        &mut self,
        statement: &Statement,
    ) -> Result<(CommonTablePlan, Vec<OutputColumn>)> {
        let (plan, columns): (PlanKind, _) = self.statement(statement)?;
        self.has_effects = true;
        let columns = columns.map(|columns| columns.to_vec()).unwrap_or_default();
        Ok((CommonTablePlan::Write(Arc::new(plan)), columns))
    }
}

fn order_of(query: &Query) -> Result<&[ast::OrderByExpr]> {
    match query.order_by.as_ref().map(|order| &order.kind) {
        Some(OrderByKind::Expressions(order)) => Ok(order),
        Some(OrderByKind::All(_)) => Err(Error::unsupported("ORDER BY ALL").into()),
        None => Ok(&[]),
    }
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
    let Ast::Value(value) = ast else { return Ok(None) };
    let Value::Number(digits, _) = &value.value else { return Ok(None) };
    match digits.parse::<usize>() {
        Ok(position) if (1..=columns).contains(&position) => Ok(Some(position - 1)),
        Ok(position) => {
            let message = format!("ORDER BY position {position} is not in select list");
            refuse(state::INVALID_COLUMN_REFERENCE, message)
        }
        Err(_) => Ok(None),
    }
}
