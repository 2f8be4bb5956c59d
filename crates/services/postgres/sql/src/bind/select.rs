//! SELECT: from its clauses to a chain of nodes.
//!
//! The order is the standard's: FROM, WHERE, groups, HAVING, windows, select list, DISTINCT, ORDER
//! BY. Values to sort by and keys of rows to lock travel as further columns until the end.

use std::borrow::Cow;
use std::sync::Arc;

use sql_syntax::tree::{
    self as ast, Expr as Ast, ExprKind, GroupItem, QueryBody, RowLock, SelectItem, Span, Step, Test,
};
use sql_types::error::state;
use sql_types::value::cast::Strictness;
use sql_types::value::data_type::{DataType, oid};

use super::aggregation::grouping::{Groups, check_selected, check_set_count};
use super::expression::bare_name;
use super::function_call::sort_key;
use super::place::Place;
use super::query::{Bound, ordinal, sorted};
use super::repeated_subqueries::{Subqueries, matches_expressions};
use super::row_locks::{Keys, row_lock};
use super::scope::Scope;
use super::{Binder, Calls, Typed};
use crate::functions::TextOrder;
use crate::limits;
use crate::names::folded;
use crate::outcome::{Fail, Result, refuse};
use crate::plan::{Expr, Node, OutputColumn, SortKey};

/// A value of the select list.
pub(super) struct Item {
    pub(super) value: Expr,
    pub(super) column: OutputColumn,
}

/// What the clauses after the select list ask for.
struct Rest {
    order: Vec<SortKey>,
    /// DISTINCT without ON.
    is_distinct: bool,
    /// See [`Binder::distinct_keys`].
    distinct_keys: Option<Vec<Expr>>,
    distinct_on: Option<Vec<Expr>>,
    having: Option<Expr>,
}

impl Rest {
    /// The values of ORDER BY and DISTINCT ON.
    fn keys_mut(&mut self) -> impl Iterator<Item = &mut Expr> {
        let order = self.order.iter_mut().map(|key| &mut key.value);
        order.chain(self.distinct_on.iter_mut().flatten())
    }

    /// With ORDER BY, PostgreSQL calls set-returning functions after DISTINCT ON, unless a key
    /// needs one of them.
    fn postpones_sets(&self) -> bool {
        let Some(on) = &self.distinct_on else { return false };
        !self.order.is_empty() && !self.order.iter().map(|key| &key.value).chain(on).any(uses_set)
    }
}

impl Binder<'_> {
    pub(super) fn select(
        &mut self,
        select: &ast::Select,
        order: &[ast::SortKey],
        locks: &[RowLock],
        keys: Keys,
    ) -> Result<Bound> {
        select.as_of.as_deref().map_or(Ok(()), |time| self.as_of(time))?;
        if select.into.is_some() {
            return match self.views {
                0 => refuse(state::SYNTAX_ERROR, "SELECT ... INTO is not allowed here"),
                _ => refuse(state::FEATURE_NOT_SUPPORTED, "views must not contain SELECT INTO"),
            };
        }
        let wanted = std::mem::take(&mut self.wanted);
        self.outer_calls.push(std::mem::take(&mut self.calls));
        self.calls.keys = if locks.is_empty() { keys } else { Keys::Returned };
        self.calls.with_keys = self.calls.keys == Keys::Returned;
        self.calls.locked = match keys == Keys::Returned && self.checks.is_locked {
            true => super::row_locks::Locked::All,
            false => super::row_locks::Locked::by(locks),
        };
        self.calls.wanted = wanted;
        self.calls.whole_row_names = super::optional_rows::whole_row_names(select);
        let source = self.from(&select.from);
        let bound = source.and_then(|source| {
            let node = source.node;
            self.calls.scope = Some(self.scopes.len());
            self.calls.subqueries = matches_expressions(select).then(Subqueries::new);
            self.in_scope(source.columns, |binder| {
                binder.select_over(select, node, order, locks, keys)
            })
        });
        self.calls = self.outer_calls.pop().expect("it was pushed above");
        bound
    }

    fn select_over(
        &mut self,
        select: &ast::Select,
        mut node: Node,
        order: &[ast::SortKey],
        locks: &[RowLock],
        keys: Keys,
    ) -> Result<Bound> {
        for ast::NamedWindow { name, window } in &select.windows {
            if self.calls.named_windows.iter().any(|(known, _)| *known == folded(name))
                && !self.is_kept
                && self.views == 0
            {
                let message = format!("window \"{}\" is already defined", folded(name));
                return refuse(state::WINDOWING_ERROR, message);
            }
            let window = self.with_base_window(window)?;
            self.calls.named_windows.push((folded(name), window));
        }
        if let Some(condition) = &select.filter {
            let place = Place::Other("WHERE");
            let condition = self.at(place, |binder| binder.condition(condition, "WHERE"))?;
            node = node.filtered(condition);
        }
        let mut items = Vec::new();
        for item in &select.items {
            self.select_item(item, &mut items)?;
            refuse_too_many(items.len())?;
        }
        let place = Place::Other(Place::GROUP_BY);
        let groups = self.at(place, |binder| binder.groups(select, &items))?;
        let mut rest = self.rest(select, order, &items)?;
        self.check_locks(select, locks)?;
        if keys == Keys::Returned {
            items.extend(self.key_items(select));
        }
        let grouped =
            groups.is_some() || rest.having.is_some() || !self.calls.aggregates.is_empty();
        if grouped {
            let mut all: Vec<&mut Expr> = items.iter_mut().map(|item| &mut item.value).collect();
            all.extend(rest.order.iter_mut().map(|key| &mut key.value));
            all.extend(rest.distinct_on.iter_mut().flatten());
            all.extend(&mut rest.having);
            let mut groups = groups.unwrap_or_default();
            node = self.with_grouped_sets(node, &mut groups.values, &mut all);
            node = self.grouped(node, groups, all)?;
            node = node.filtered(rest.having.take().unwrap_or(Expr::TRUE));
        }
        let (mut node, width) = self.with_windows(node, &mut items, &mut rest);
        if !self.calls.sets.is_empty() {
            if rest.postpones_sets() {
                return self.distinct_before_sets(node, width, items, rest);
            }
            let values = items.iter_mut().map(|item| &mut item.value).chain(rest.keys_mut());
            node = self.with_sets(node, width, values);
        }
        self.output(node, items, rest, locks)
    }

    pub(super) fn select_item(&mut self, item: &SelectItem, items: &mut Vec<Item>) -> Result<()> {
        let SelectItem { expr: ast, alias } = item;
        if let ExprKind::Star(table) = &ast.kind {
            if let Some(table) = table
                && let Some(record) = self.record_variable(table)?
            {
                return self.fields_as_items(record, ast.span, items);
            }
            return self.wildcard(table.as_ref().map(ast::Name::last), ast.span, items);
        }
        if let Some(record) = expanded_record(ast) {
            let record = self.expression(&record)?;
            return self.fields_as_items(record, ast.span, items);
        }
        let typed = self.expression(ast)?;
        let wanted = self.calls.wanted.get(items.len()).copied();
        // A literal stays open: UNION or INSERT may give it another type.
        let typed = match (typed.data_type.oid, &typed.expr) {
            (oid::UNKNOWN, Expr::Parameter(_)) if wanted.is_some() => {
                let data_type = wanted.unwrap_or(DataType::TEXT);
                Typed { expr: self.coerce(typed, data_type, Strictness::Assignment)?, data_type }
            }
            (oid::UNKNOWN, Expr::Constant(_)) => typed,
            (oid::UNKNOWN, _) => {
                let data_type = typed.data_type.settled();
                Typed { expr: self.coerce(typed, data_type, Strictness::Implicit)?, data_type }
            }
            _ => typed,
        };
        let name = alias.as_ref().map_or_else(|| item_name(ast), folded);
        let mut column = OutputColumn::computed(&name, typed.data_type);
        let place = match typed.expr {
            Expr::Column(column) => Some((0, column)),
            Expr::Outer { level, column } => Some((level, column)),
            _ => None,
        };
        if let Some((level, position)) = place
            && let Some(scope) = self.scopes.iter().nth_back(level)
            && let Some(source) = scope.columns.get(position)
        {
            (column.table, column.attribute) = source.origin;
            column.fields.clone_from(&source.fields);
        } else {
            column.fields = match &typed.expr {
                Expr::Set(set) => self.calls.sets.get(*set).and_then(super::expression::set_fields),
                value => super::expression::set_fields(value),
            };
        }
        items.push(Item { value: typed.expr, column });
        Ok(())
    }

    /// The fields of a record as columns: `(f(x)).*`.
    fn fields_as_items(
        &mut self,
        record: Typed,
        written: Span,
        items: &mut Vec<Item>,
    ) -> Result<()> {
        let Some(fields) = self.fields_of(&record)? else {
            return refuse(state::WRONG_OBJECT_TYPE, "type record is not composite");
        };
        self.note_fields(written, record.data_type, &fields);
        for (position, (name, data_type)) in fields.iter().enumerate() {
            let value = Expr::Field(Box::new(record.expr.clone()), position);
            items.push(Item { value, column: OutputColumn::computed(name, *data_type) });
        }
        Ok(())
    }

    fn wildcard(
        &mut self,
        table: Option<&str>,
        written: Span,
        items: &mut Vec<Item>,
    ) -> Result<()> {
        let before = items.len();
        let mut names = Vec::new();
        let innermost = self.scopes.len().saturating_sub(1);
        let depth = table.and_then(|table| self.depth_of_table(table)).unwrap_or(innermost);
        let scope = self.scopes.get(depth).cloned().unwrap_or_default();
        let mut columns: Vec<_> = scope.columns.iter().enumerate().collect();
        if let Some(view) = &scope.view
            && let Some(shown) = self.lower_view_columns(depth, table)?
        {
            for (name, Typed { expr, data_type }) in shown {
                items.push(Item { value: expr, column: OutputColumn::computed(&name, data_type) });
                names.push((Some(view.layer.alias.clone()), name));
            }
            columns.drain(..view.width);
        }
        columns.sort_by_key(|(_, column)| match table {
            Some(_) => column.place_in_table,
            None => column.place,
        });
        for (position, source) in columns {
            let wanted = match table {
                Some(table) => source.table.as_deref() == Some(table) && !source.name.is_empty(),
                None => !source.hidden,
            };
            if wanted && !source.is_unlisted {
                let mut column = OutputColumn::computed(&source.name, source.data_type);
                (column.table, column.attribute) = source.origin;
                column.fields.clone_from(&source.fields);
                items.push(Item { value: self.column_at(depth, position).expr, column });
                names.push((source.table.clone(), source.name.clone()));
            }
        }
        self.note_star(written, names);
        match table {
            Some(table) if items.len() == before && !self.is_table(&scope, table) => {
                let message = format!("missing FROM-clause entry for table \"{table}\"");
                refuse(state::UNDEFINED_TABLE, message)
            }
            None if scope.columns.is_empty() => {
                refuse(state::SYNTAX_ERROR, "SELECT * with no tables specified is not valid")
            }
            _ => Ok(()),
        }
    }

    pub(super) fn is_table(&self, scope: &Scope, table: &str) -> bool {
        scope.columns.iter().any(|column| column.table.as_deref() == Some(table))
    }

    /// The values of GROUP BY, and the sets that GROUPING SETS and its like make of them.
    fn groups(&mut self, select: &ast::Select, items: &[Item]) -> Result<Option<Groups>> {
        if select.group_by.is_empty() {
            return Ok(None);
        }
        let mut groups = Groups::default();
        for element in &select.group_by {
            let sets = self.grouping_sets(element, items, &mut groups)?;
            groups.cross(sets)?;
        }
        if select.group_distinct {
            groups.drop_equal_sets();
        }
        Ok(Some(groups))
    }

    /// The sets that one element of GROUP BY stands for.
    fn grouping_sets(
        &mut self,
        element: &GroupItem,
        items: &[Item],
        groups: &mut Groups,
    ) -> Result<Vec<Vec<usize>>> {
        Ok(match element {
            GroupItem::Empty => vec![Vec::new()],
            GroupItem::Expr(value) => vec![self.group_set(value, items, groups)?],
            GroupItem::Rollup(parts) => {
                check_set_count(parts.len() + 1)?;
                let parts = self.group_parts(parts, items, groups)?;
                (0..=parts.len()).rev().map(|kept| parts[..kept].concat()).collect()
            }
            GroupItem::Cube(parts) => {
                let parts = self.group_parts(parts, items, groups)?;
                if parts.len() > 12 {
                    return refuse(state::PROGRAM_LIMIT, "CUBE is limited to 12 elements");
                }
                let chosen = |mask: usize| {
                    let kept = parts.iter().enumerate();
                    let kept =
                        kept.filter(|(place, _)| mask & (1 << (parts.len() - 1 - place)) != 0);
                    kept.flat_map(|(_, part)| part.clone()).collect()
                };
                (0..1 << parts.len()).rev().map(chosen).collect()
            }
            GroupItem::Sets(elements) => {
                let mut sets = Vec::new();
                for element in elements {
                    sets.extend(self.grouping_sets(element, items, groups)?);
                    check_set_count(sets.len())?;
                }
                sets
            }
        })
    }

    fn group_parts(
        &mut self,
        parts: &[Ast],
        items: &[Item],
        groups: &mut Groups,
    ) -> Result<Vec<Vec<usize>>> {
        parts.iter().map(|part| self.group_set(part, items, groups)).collect()
    }

    /// Parentheses make no record here: `(a, b)` is two values.
    fn group_set(
        &mut self,
        value: &Ast,
        items: &[Item],
        groups: &mut Groups,
    ) -> Result<Vec<usize>> {
        Ok(match &value.kind {
            ExprKind::Row { fields, explicit: false } => {
                self.group_parts(fields, items, groups)?.concat()
            }
            _ => vec![self.group_value(value, items, groups)?],
        })
    }

    fn group_value(&mut self, ast: &Ast, items: &[Item], groups: &mut Groups) -> Result<usize> {
        let selected = |position: usize| -> Result<Typed> {
            let Item { value, column } = &items[position];
            check_selected(value)?;
            Ok(Typed { expr: value.clone(), data_type: column.data_type })
        };
        let value = match ordinal(ast, items.len())? {
            Some(position) => selected(position)?,
            None => match self.expression(ast) {
                // A column of FROM comes before a name of the select list.
                Err(fail @ Fail::Error(_)) => selected(output_named(items, ast).ok_or(fail)?)?,
                other => other?,
            },
        };
        self.add_group(groups, value)
    }

    fn rest(
        &mut self,
        select: &ast::Select,
        order: &[ast::SortKey],
        items: &[Item],
    ) -> Result<Rest> {
        let having = select
            .having
            .as_ref()
            .map(|having| self.at(Place::Having, |binder| binder.condition(having, "HAVING")));
        let having = having.transpose()?;
        let mut keys = Vec::new();
        for order in order {
            let (value, by) = self.output_value(&order.expr, items)?;
            keys.push(sort_key(by.key(value), order)?);
        }
        let distinct_on = match &select.distinct {
            Some(values) if !values.is_empty() => {
                let values = values.iter().map(|value| {
                    let (value, order) = self.output_value(value, items)?;
                    Ok(if order.is_nondeterministic() { order.key(value) } else { value })
                });
                Some(values.collect::<Result<Vec<Expr>>>()?)
            }
            _ => None,
        };
        let is_distinct = select.distinct.is_some() && distinct_on.is_none();
        let columns = items.iter().map(|item| &item.column);
        let distinct_keys = if is_distinct { self.distinct_keys(columns)? } else { None };
        Ok(Rest { order: keys, is_distinct, distinct_keys, distinct_on, having })
    }

    /// A value of ORDER BY: a name or number of the select list, or any expression.
    fn output_value(&mut self, ast: &Ast, items: &[Item]) -> Result<(Expr, TextOrder)> {
        if let Some(position) = ordinal(ast, items.len())?.or_else(|| output_named(items, ast)) {
            let Item { value, column } = &items[position];
            return Ok((value.clone(), self.order_of_column(column)?));
        }
        let (mut value, order) = self.sorted_value(ast)?;
        self.calls.refer_to_first(&mut value);
        Ok((value, order))
    }

    /// Appends the results of window functions to each row. Also returns the new number of columns.
    fn with_windows(&mut self, node: Node, items: &mut [Item], rest: &mut Rest) -> (Node, usize) {
        let scope = self.scopes.last().map_or(0, |scope| scope.columns.len());
        let width = self.calls.width.unwrap_or(scope);
        let calls = std::mem::take(&mut self.calls.windows);
        if calls.is_empty() {
            return (node, width);
        }
        let values = items.iter_mut().map(|item| &mut item.value);
        for value in values.chain(rest.keys_mut()).chain(&mut self.calls.sets) {
            value.visit(0, &mut |expr, depth| {
                if let Expr::Window(number) = *expr {
                    *expr = Expr::column_at(depth, width + number);
                }
            });
        }
        let width = width + calls.len();
        (Node::Window { input: Arc::new(node), calls, is_presorted: false }, width)
    }

    /// Sorts and drops duplicates, and then calls the set-returning functions. For these, the
    /// `width` input columns are kept.
    fn distinct_before_sets(
        &mut self,
        node: Node,
        width: usize,
        mut items: Vec<Item>,
        rest: Rest,
    ) -> Result<Bound> {
        let mut early: Vec<Expr> = (0..width).map(Expr::Column).collect();
        let is_key = |value: &Expr| {
            let order = rest.order.iter().map(|key| &key.value);
            order.chain(rest.distinct_on.iter().flatten()).any(|key| key.split_any_key().0 == value)
        };
        // A volatile key must show the value that it was sorted by.
        for item in items.iter_mut().filter(|item| is_key(&item.value)) {
            let result = Expr::Column(early.len());
            early.push(std::mem::replace(&mut item.value, result));
        }
        let width = early.len();
        let node = self.ordered_rows(node, early, rest, &[])?;
        let node = self.with_sets(node, width, items.iter_mut().map(|item| &mut item.value));
        let (values, columns) = items.into_iter().map(|item| (item.value, item.column)).unzip();
        Ok(Bound { node: Node::Project { input: Arc::new(node), values }, columns })
    }

    /// Computes the select list, and sorts, locks and drops duplicates as asked.
    fn output(
        &mut self,
        node: Node,
        items: Vec<Item>,
        rest: Rest,
        locks: &[RowLock],
    ) -> Result<Bound> {
        if !rest.is_distinct
            && rest.distinct_on.is_none()
            && locks.is_empty()
            && runs_last(&items, &rest.order)
        {
            // Only for the rows that LIMIT lets through.
            let input = Arc::new(sorted(node, rest.order));
            let (values, columns) = items.into_iter().map(|item| (item.value, item.column)).unzip();
            return Ok(Bound { node: Node::Project { input, values }, columns });
        }
        let (values, columns) = items.into_iter().map(|item| (item.value, item.column)).unzip();
        Ok(Bound { node: self.ordered_rows(node, values, rest, locks)?, columns })
    }

    /// Rows of `values`, after DISTINCT, ORDER BY and locking.
    fn ordered_rows(
        &mut self,
        node: Node,
        mut values: Vec<Expr>,
        rest: Rest,
        locks: &[RowLock],
    ) -> Result<Node> {
        let visible = values.len();
        let mut place = |value: Expr| match values.iter().position(|known| *known == value) {
            Some(position) => position,
            None => {
                values.push(value);
                values.len() - 1
            }
        };
        let mut placed = |key: &Expr| {
            let (value, order) = key.split_any_key();
            order.key(Expr::Column(place(value.clone())))
        };
        let order = rest.order.into_iter().map(|key| SortKey { value: placed(&key.value), ..key });
        let order: Vec<SortKey> = order.collect();
        let on: Option<Vec<Expr>> = rest.distinct_on.map(|on| on.iter().map(placed).collect());
        let lock = row_lock(locks)?;
        let keys = self.lock_keys(locks)?;
        let locked: Vec<usize> = keys.iter().map(|&key| place(Expr::Column(key))).collect();
        let width = values.len();
        let mut node = Node::Project { input: Arc::new(node), values };
        if rest.is_distinct {
            if width > visible {
                let message =
                    "for SELECT DISTINCT, ORDER BY expressions must appear in select list";
                return refuse(state::INVALID_COLUMN_REFERENCE, message);
            }
            node = Node::Distinct { input: Arc::new(node), on: rest.distinct_keys };
        }
        if let Some(on) = &on
            && !order.iter().take(on.len()).all(|key| on.contains(key.value.split_key().0))
        {
            let message = "SELECT DISTINCT ON expressions must match initial ORDER BY expressions";
            return refuse(state::INVALID_COLUMN_REFERENCE, message);
        }
        node = sorted(node, order);
        if on.is_some() {
            node = Node::Distinct { input: Arc::new(node), on };
        }
        if let Some((mode, wait)) = lock {
            self.has_effects = true;
            let is_temporary = self.are_temporary(&keys);
            node = Node::Lock { input: Arc::new(node), keys: locked, mode, wait, is_temporary };
        }
        if width > visible {
            let values = (0..visible).map(Expr::Column).collect();
            node = Node::Project { input: Arc::new(node), values };
        }
        Ok(node)
    }
}

impl Calls {
    /// Has a value refer to the first of equal calls, so that DISTINCT and ORDER BY can match it
    /// with other values.
    fn refer_to_first(&self, value: &mut Expr) {
        fn first<T: PartialEq>(calls: &[T], number: &mut usize) {
            let found = calls.iter().position(|call| Some(call) == calls.get(*number));
            *number = found.unwrap_or(*number);
        }
        value.visit(0, &mut |expr, _| match expr {
            Expr::Aggregate(number) => first(&self.aggregates, number),
            Expr::Window(number) => first(&self.windows, number),
            Expr::Set(number) => first(&self.sets, number),
            _ => {}
        });
    }
}

fn uses_set(value: &Expr) -> bool {
    value.contains(|expr, _| matches!(expr, Expr::Set(_)))
}

fn refuse_too_many(columns: usize) -> Result<()> {
    if columns > limits::SELECTED_COLUMNS {
        let most = limits::SELECTED_COLUMNS;
        let message = format!("target lists can have at most {most} entries");
        return refuse(state::TOO_MANY_COLUMNS, message);
    }
    Ok(())
}

/// Whether the select list has functions with effects or a query for each row. These run when the
/// order is known.
fn runs_last(items: &[Item], order: &[SortKey]) -> bool {
    let is_later = |is_dear: fn(&Expr) -> bool| {
        items.iter().any(|item| is_dear(&item.value))
            && !order.iter().any(|key| key.value.is_volatile() || is_dear(&key.value))
    };
    is_later(Expr::is_volatile) || is_later(Expr::has_correlated_subquery)
}

fn output_named(items: &[Item], ast: &Ast) -> Option<usize> {
    let name = bare_name(ast)?;
    items.iter().position(|item| item.column.name == name)
}

/// The name that PostgreSQL gives to a column without an alias.
pub(super) fn item_name(ast: &Ast) -> String {
    own_name(ast).or_else(|| weak_name(ast)).unwrap_or("?column?").to_owned()
}

/// A name that is better than that of a type or CASE around it.
fn own_name(ast: &Ast) -> Option<&str> {
    match &ast.kind {
        ExprKind::Column(name) | ExprKind::Star(Some(name)) => Some(name.last()),
        ExprKind::Call(call) => Some(call.name.last()),
        ExprKind::Special { function, .. } => Some(function.name()),
        ExprKind::Cast { value, .. } | ExprKind::Collate { value, .. } => own_name(value),
        ExprKind::Case { otherwise, .. } => own_name(otherwise.as_deref()?),
        ExprKind::Exists(_) => Some("exists"),
        ExprKind::Array(_) | ExprKind::ArrayQuery(_) => Some("array"),
        ExprKind::Row { .. } => Some("row"),
        ExprKind::Extract { .. } => Some("extract"),
        ExprKind::Is { test: Test::Normalized(_), negated: false, .. } => Some("is_normalized"),
        ExprKind::Subquery(query) => first_name(query),
        ExprKind::Indirection { base, steps } => {
            let field = steps.iter().rev().find_map(|step| match step {
                Step::Field(name) => Some(name.value.as_str()),
                _ => None,
            });
            field.or_else(|| own_name(base))
        }
        _ => None,
    }
}

fn weak_name(ast: &Ast) -> Option<&str> {
    match &ast.kind {
        ExprKind::Cast { to, .. } => Some(to.name.last()),
        ExprKind::Case { .. } => Some("case"),
        ExprKind::Collate { value, .. } | ExprKind::Indirection { base: value, .. } => {
            weak_name(value)
        }
        _ => None,
    }
}

/// The name of a query's first column.
fn first_name(query: &ast::Query) -> Option<&str> {
    match &query.body {
        QueryBody::Select(select) => match select.items.first()? {
            SelectItem { alias: Some(alias), .. } => Some(&alias.value),
            SelectItem { expr, .. } if is_expanded(expr) => None,
            SelectItem { expr, .. } => own_name(expr).or_else(|| weak_name(expr)),
        },
        QueryBody::SetOperations { first, .. } => first_name(first),
        QueryBody::Values(_) => Some("column1"),
        _ => None,
    }
}

/// Whether a value ends with `*`, and so stands for several.
pub(super) fn is_expanded(value: &Ast) -> bool {
    match &value.kind {
        ExprKind::Star(_) => true,
        ExprKind::Indirection { steps, .. } => steps.last() == Some(&Step::AllFields),
        _ => false,
    }
}

/// The record of `(record).*`.
pub(super) fn expanded_record(value: &Ast) -> Option<Cow<'_, Ast>> {
    let ExprKind::Indirection { base, steps } = &value.kind else { return None };
    match &steps[..] {
        [Step::AllFields] => Some(Cow::Borrowed(base)),
        [steps @ .., Step::AllFields] => {
            let kind = ExprKind::Indirection { base: base.clone(), steps: steps.to_vec() };
            Some(Cow::Owned(kind.into()))
        }
        _ => None,
    }
}

/// The value of a SELECT that has one, and no other clause.
pub(crate) fn bare_value(query: &ast::Query) -> Option<&Ast> {
    let QueryBody::Select(select) = &query.body else { return None };
    let has_more = !super::query::is_bare(query)
        || select.distinct.is_some()
        || !select.from.is_empty()
        || select.filter.is_some()
        || select.having.is_some()
        || !select.group_by.is_empty();
    match &select.items[..] {
        [only] if !has_more && !is_expanded(&only.expr) => Some(&only.expr),
        _ => None,
    }
}
