//! INSERT, UPDATE and DELETE: where new values come from, and what is returned.

use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::value::cast::Strictness;
use sql_types::value::data_type::{DataType, display_name, element_of};
use sql_types::value::datum::Datum;
use sqlparser::ast::{
    self, Assignment, AssignmentTarget, ConflictTarget, Expr as Ast, FromTable, FunctionArg,
    FunctionArgExpr, FunctionArguments, InsertOverriding, OnConflictAction, OnInsert, SelectItem,
    SetExpr, Statement, TableFactor, TableInheritance, TableObject, TableWithJoins,
    UpdateTableFromKind,
};

use super::column_parts::{Goal, changes_part, written_part};
use super::from::table_columns;
use super::place::Place;
use super::scope::ScopeColumn;
use super::select::Item;
use super::system_columns::was_there;
use super::target::Target;
use super::{Binder, Typed, bind_over};
use crate::access::Privileges;
use crate::catalog::{Column, Identity, Relation};
use crate::ddl::stored_expression;
use crate::functions::NEXT_IDENTITY;
use crate::names::{self, folded};
use crate::outcome::{Fail, Result, refuse};
use crate::parser::{self, query_clauses};
use crate::partitions::is_complete;
use crate::plan::{
    ConflictUpdate, Delete, Expr, Insert, Node, OnConflict, OutputColumn, PlanKind, Update,
};
use crate::write::{TableWriter, named_columns};

type Columns = Option<Arc<[OutputColumn]>>;

impl Binder<'_> {
    pub(super) fn statement(&mut self, statement: &Statement) -> Result<(PlanKind, Columns)> {
        let kept = self.kept.clone();
        let mut bound = self.statement_once(statement)?;
        if self.checks.reads_target {
            self.kept = kept;
            bound = self.statement_once(statement)?;
            assert!(!self.checks.reads_target, "the second binding has the policies for SELECT");
        }
        self.check_used_columns().map(|()| bound)
    }

    fn statement_once(&mut self, statement: &Statement) -> Result<(PlanKind, Columns)> {
        match statement {
            Statement::Query(query) => match &*query.body {
                // WITH before INSERT, UPDATE or DELETE.
                SetExpr::Insert(inner)
                | SetExpr::Update(inner)
                | SetExpr::Delete(inner)
                | SetExpr::Merge(inner) => {
                    query_clauses::query(query)?;
                    self.write_with_tables(query.with.as_ref(), inner)
                }
                _ => {
                    let bound = self.settled_query(query)?;
                    let root = Arc::new(bound.node);
                    let kind = PlanKind::Query { root, has_effects: self.has_effects };
                    Ok((kind, Some(bound.columns.into())))
                }
            },
            Statement::Insert(insert) => self.insert(insert),
            Statement::Update(update) => self.update(update),
            Statement::Delete(delete) => self.delete(delete),
            Statement::Merge(merge) => Ok((self.merge(merge)?, None)),
            Statement::Call(function) => self.procedure(function),
            other => Err(Error::unsupported(format!("{other}")).into()),
        }
    }

    fn write_with_tables(
        &mut self,
        with: Option<&ast::With>,
        statement: &Statement,
    ) -> Result<(PlanKind, Columns)> {
        let Some(with) = with else { return self.statement(statement) };
        let visible = self.common_tables.len();
        let mut tables = self.common_tables_of(with)?;
        let result = self.statement(statement);
        self.common_tables.truncate(visible);
        let (mut kind, columns) = result?;
        let source = kind.source_mut().ok_or_else(|| Error::unsupported("WITH before CALL"))?;
        self.settle_inlining(&mut tables);
        *source = Arc::new(Node::With { tables, body: source.clone() });
        Ok((kind, columns))
    }

    fn insert(&mut self, insert: &ast::Insert) -> Result<(PlanKind, Columns)> {
        query_clauses::insert(insert)?;
        let TableObject::TableName(name) = &insert.table else {
            return Err(Error::unsupported("INSERT into a function").into());
        };
        let target = self.target(name, "insert into")?;
        let table = target.table.clone();
        let targets = target_columns(&target, &insert.columns)?;
        let given = if insert.source.is_some() { targets.len() } else { 0 };
        target
            .access
            .require(Privileges::INSERT, targets[..given].iter().map(|goal| goal.column))?;
        let is_listed = !insert.columns.is_empty();
        let overriding = insert.overriding;
        let source = match insert.source.as_deref() {
            None => self.default_row(&table)?,
            Some(query) => match &*query.body {
                SetExpr::Values(values) if is_bare(query) => {
                    query_clauses::query(query)?;
                    let expanded = values.rows.iter().map(|row| self.expanded(&row.content));
                    let expanded = expanded.collect::<Result<Vec<_>>>()?;
                    let rows = values.rows.iter().zip(&expanded);
                    let rows = rows.map(|(row, new)| new.as_deref().unwrap_or(&row.content[..]));
                    let rows = rows.collect::<Vec<_>>();
                    self.inserted_values(&table, (&targets, is_listed), &rows, overriding)?
                }
                _ => self.inserted_query(&table, &targets, query, overriding)?,
            },
        };
        let alias = insert.table_alias.as_ref().map(|alias| folded(&alias.alias));
        let alias = alias.unwrap_or_else(|| target.name.clone());
        let columns = target.named(table_columns(&table, &alias, false), &alias);
        let writer = Arc::new(self.writer(&target)?);
        let conflict = match &insert.on {
            None => None,
            Some(OnInsert::OnConflict(on)) => Some(self.on_conflict(&target, &columns, on)?),
            Some(_) => return Err(Error::unsupported("ON DUPLICATE KEY UPDATE").into()),
        };
        let mut columns = columns;
        columns.push(was_there(&alias, table.oid));
        let (returning, output) = self.returning(insert.returning.as_deref(), columns)?;
        let source = Arc::new(source);
        let mut checks = self.check_insert(&target.access, conflict.as_ref())?;
        if conflict.as_ref().is_some_and(|conflict| conflict.update.is_some()) {
            checks.before_update.extend(self.visibility_checks(&target)?);
        }
        Ok((
            PlanKind::Insert(Insert { table, writer, source, conflict, checks, returning }),
            output,
        ))
    }

    /// Values for the columns that a statement does not name.
    pub(crate) fn defaults(&mut self, table: &Relation) -> Result<Vec<Expr>> {
        table.columns.iter().map(|column| self.default_value(column)).collect()
    }

    fn default_value(&mut self, column: &Column) -> Result<Expr> {
        let catalog = self.context.known_catalog.clone();
        let of_domain = || {
            let mut chain = catalog.domain_chain(column.domain?);
            chain.find_map(|domain| domain.default.as_ref())
        };
        let text = column.default.as_ref().or_else(of_domain);
        let Some(text) = text.filter(|_| !column.generated && !column.dropped) else {
            return Ok(Expr::Constant(Datum::Null));
        };
        let ast = parser::parse_expression(text)?;
        let outer = std::mem::replace(&mut self.is_kept, true);
        let value = self.in_scope(Vec::new(), |binder| binder.expression(&ast));
        self.is_kept = outer;
        let mut value = value?;
        if let Expr::Call(call) = &mut value.expr
            && column.identity.is_some()
            && call.function.name == NEXT_IDENTITY.name
        {
            call.function = &NEXT_IDENTITY;
        }
        self.coerce(value, column.data_type, Strictness::Assignment)
    }

    fn default_row(&mut self, table: &Relation) -> Result<Node> {
        Ok(Node::Values(vec![self.defaults(table)?]))
    }

    fn inserted_values(
        &mut self,
        table: &Relation,
        (targets, is_listed): (&[Goal], bool),
        rows: &[&[Ast]],
        overriding: Option<InsertOverriding>,
    ) -> Result<Node> {
        if rows.iter().any(|row| row.len() != rows[0].len()) {
            return refuse(state::SYNTAX_ERROR, "VALUES lists must all be the same length");
        }
        let defaults = self.defaults(table)?;
        let mut bound = Vec::with_capacity(rows.len());
        for row in rows {
            if row.len() > targets.len() {
                let message = "INSERT has more expressions than target columns";
                return refuse(state::SYNTAX_ERROR, message);
            }
            if row.len() < targets.len() && is_listed {
                let message = "INSERT has more target columns than expressions";
                return refuse(state::SYNTAX_ERROR, message);
            }
            let mut values = defaults.clone();
            for (goal, value) in targets.iter().zip(*row) {
                let target = goal.column;
                if is_default(value) {
                    refuse_default_part(!goal.part.is_empty())?;
                    continue;
                }
                let column = &table.columns[target];
                if overriding == Some(InsertOverriding::User) && column.identity.is_some() {
                    continue;
                }
                refuse_computed(column, overriding.is_some())?;
                let value = self.at(Place::Other("VALUES"), |binder| {
                    binder.in_scope(Vec::new(), |binder| binder.expression(value))
                })?;
                values[target] = self.inserted(goal, column, &values[target], value)?;
            }
            bound.push(values);
        }
        Ok(Node::Values(bound))
    }

    fn inserted_query(
        &mut self,
        table: &Relation,
        targets: &[Goal],
        query: &ast::Query,
        overriding: Option<InsertOverriding>,
    ) -> Result<Node> {
        let plain = |goal: &Goal| {
            let whole = table.columns[goal.column].data_type.oid;
            let element = element_of(whole).filter(|_| !goal.part.is_empty());
            DataType::plain(element.unwrap_or(whole))
        };
        if matches!(&*query.body, SetExpr::Select(_)) && query.with.is_none() {
            self.wanted = targets.iter().map(plain).collect();
        }
        let bound = self.query(query)?;
        if bound.columns.len() > targets.len() {
            let message = "INSERT has more expressions than target columns";
            return refuse(state::SYNTAX_ERROR, message);
        }
        let mut values = self.defaults(table)?;
        for (position, (goal, column)) in targets.iter().zip(&bound.columns).enumerate() {
            let value = Typed { expr: Expr::Column(position), data_type: column.data_type };
            let target = &table.columns[goal.column];
            if overriding == Some(InsertOverriding::User) && target.identity.is_some() {
                continue;
            }
            refuse_computed(target, overriding.is_some())?;
            values[goal.column] = self.inserted(goal, target, &values[goal.column], value)?;
        }
        Ok(Node::Project { input: Arc::new(bound.node), values })
    }

    /// A value as a column stores it.
    pub(crate) fn assigned(&mut self, value: Typed, column: &Column) -> Result<Expr> {
        let from = value.data_type;
        self.coerce(value, column.data_type, Strictness::Assignment).map_err(|fail| match fail {
            crate::outcome::Fail::Error(error) if error.code == state::CANNOT_COERCE => {
                let wanted = display_name(DataType::plain(column.data_type.oid));
                let found = display_name(DataType::plain(from.oid));
                let message = format!(
                    "column \"{}\" is of type {wanted} but expression is of type {found}",
                    column.name
                );
                let hint = "You will need to rewrite or cast the expression.";
                Error::new(state::DATATYPE_MISMATCH, message).hint(hint).into()
            }
            fail => fail,
        })
    }

    /// The unique indexes with exactly these keys, which have all rows that meet the condition.
    fn inferred(
        &mut self,
        target: &Target,
        columns: &[ast::Ident],
        condition: Option<&Ast>,
    ) -> Result<Vec<u32>> {
        let table = &target.table;
        super::bind_indexes(self.context, table)?;
        let mut conditions = Vec::new();
        if let Some(condition) = condition {
            let columns = named_columns(table);
            // An index has its times as they were written, or with their zone.
            let stored =
                parser::parse_expression(&stored_expression(self.context, table, condition));
            for one in std::iter::once(condition).chain(&stored) {
                bind_over(self.context, one, &columns, DataType::BOOL)?.conjuncts(&mut conditions);
            }
        }
        let mut wanted = Vec::new();
        for name in columns {
            wanted.push(match name.value.strip_prefix(parser::EXPRESSION) {
                Some(text) => {
                    let value = parser::parse_expression(text)?;
                    (None, Some(stored_expression(self.context, table, &value)))
                }
                None => (Some(target.column(&folded(name))?), None),
            });
        }
        wanted.sort_unstable();
        wanted.dedup();
        let matches = |index: &&crate::catalog::Index| {
            let keys = index.keys.iter().map(|key| (key.column, key.expression.clone()));
            let mut keys: Vec<_> = keys.collect();
            for key in keys.iter_mut().filter(|key| !wanted.contains(key)) {
                let value = key.1.as_deref().and_then(|text| parser::parse_expression(text).ok());
                key.1 = value.map(|value| stored_expression(self.context, table, &value));
            }
            keys.sort_unstable();
            let has_all = || index.predicate.is_none() || index.has_all(table, &conditions);
            index.is_declared_unique() && keys == wanted && has_all()
        };
        let mut found: Vec<u32> =
            table.indexes.iter().filter(matches).map(|index| index.oid).collect();
        found.retain(|index| is_complete(&self.context.known_catalog, table, *index));
        if found.is_empty() {
            let message = "there is no unique or exclusion constraint matching the ON CONFLICT \
                           specification";
            return refuse(state::INVALID_COLUMN_REFERENCE, message);
        }
        Ok(found)
    }

    fn on_conflict(
        &mut self,
        target: &Target,
        columns: &[ScopeColumn],
        on: &ast::OnConflict,
    ) -> Result<OnConflict> {
        let table = &target.table;
        let indexes = match &on.conflict_target {
            None => Vec::new(),
            Some(ConflictTarget::OnConstraint(name)) => {
                let name = names::parts(name).pop().unwrap_or_default();
                let found =
                    table.indexes.iter().find(|index| index.name == name && index.constraint);
                let message =
                    format!("constraint \"{name}\" for table \"{}\" does not exist", table.name);
                vec![found.ok_or_else(|| Error::new(state::UNDEFINED_OBJECT, message))?.oid]
            }
            Some(ConflictTarget::Columns { columns, predicate }) => {
                self.inferred(target, columns, predicate.as_ref())?
            }
        };
        let OnConflictAction::DoUpdate(update) = &on.action else {
            return Ok(OnConflict { indexes, update: None });
        };
        if on.conflict_target.is_none() {
            let message =
                "ON CONFLICT DO UPDATE requires inference specification or constraint name";
            return refuse(state::SYNTAX_ERROR, message);
        }
        if table.indexes.iter().any(|index| index.excludes && indexes.contains(&index.oid)) {
            let message = "ON CONFLICT DO UPDATE not supported with exclusion constraints";
            return refuse(state::WRONG_OBJECT_TYPE, message);
        }
        let mut all = columns.to_vec();
        let excluded = target.named(table_columns(table, "excluded", false), "excluded");
        all.extend(excluded.into_iter().map(|column| ScopeColumn {
            // A plain name means the row that is there.
            hidden: true,
            ..column
        }));
        let (assignments, condition) = self.in_scope(all, |binder| {
            let assignments = binder.assignments(target, &update.assignments)?;
            let condition = update.selection.as_ref();
            let condition = condition.map(|condition| binder.row_condition(condition));
            Ok((assignments, condition.transpose()?))
        })?;
        Ok(OnConflict { indexes, update: Some(ConflictUpdate { assignments, condition }) })
    }

    pub(super) fn assignments(
        &mut self,
        target: &Target,
        assignments: &[Assignment],
    ) -> Result<Vec<(usize, Expr)>> {
        let mut result: Vec<(usize, Expr)> = Vec::new();
        for assignment in assignments {
            match (&assignment.target, &assignment.value) {
                (AssignmentTarget::ColumnName(name), value) => {
                    self.assignment(target, name, value, &mut result)?;
                }
                (AssignmentTarget::Tuple(names), value)
                    if row_values(value).is_some_and(|values| values.len() == names.len()) =>
                {
                    for (name, value) in names.iter().zip(row_values(value).unwrap_or_default()) {
                        self.assignment(target, name, value, &mut result)?;
                    }
                }
                (AssignmentTarget::Tuple(names), Ast::Subquery(query)) => {
                    for (place, name) in names.iter().enumerate() {
                        let value = column_of_query(query, place, names.len())?;
                        self.assignment(target, name, &value, &mut result)?;
                    }
                }
                _ => return Err(Error::unsupported("Assignment of this row").into()),
            }
        }
        Ok(result)
    }

    fn assignment(
        &mut self,
        target: &Target,
        name: &ast::ObjectName,
        value: &Ast,
        result: &mut Vec<(usize, Expr)>,
    ) -> Result<()> {
        let written = names::parts(name).pop().unwrap_or_default();
        let (name, part) = match written_part(&written, target)? {
            Some((name, subscripts)) => (name, Some(subscripts).filter(|it| !it.is_empty())),
            None => (written, None),
        };
        let position = target.column(&name)?;
        let column = &target.table.columns[position];
        let known = result.iter().position(|(known, _)| *known == position);
        // Several parts of a column can be assigned, one after the other.
        let whole = known.filter(|&place| part.is_some() && changes_part(&result[place].1));
        let whole = whole.map(|place| result.remove(place).1);
        if known.is_some() && whole.is_none() {
            let message = format!("multiple assignments to same column \"{name}\"");
            return refuse(state::SYNTAX_ERROR, message);
        }
        refuse_default_part(is_default(value) && part.is_some())?;
        let value = if is_default(value) {
            self.default_value(column)?
        } else {
            refuse_computed(column, false).map_err(|fail| match fail {
                Fail::Error(error) => {
                    let message = format!("column \"{name}\" can only be updated to DEFAULT");
                    let refusal = Error::new(error.code, message);
                    refusal.detail(error.detail.clone().unwrap_or_default()).into()
                }
                fail => fail,
            })?;
            let value = self.at(Place::Other("UPDATE"), |binder| {
                let value = binder.expression(value)?;
                let Some(subscripts) = &part else { return Ok(value) };
                let scope = binder.scopes.last().map_or(&[][..], |scope| &scope.columns);
                // Those of the written table come first.
                let place = scope.iter().position(|known| known.name == column.name).unwrap_or(0);
                let whole = whole.unwrap_or(Expr::Column(place));
                binder.with_part(column, whole, subscripts, value)
            })?;
            self.assigned(value, column)?
        };
        result.push((position, value));
        Ok(())
    }

    fn update(&mut self, update: &ast::Update) -> Result<(PlanKind, Columns)> {
        query_clauses::update(update)?;
        let from = match &update.from {
            Some(
                UpdateTableFromKind::BeforeSet(tables) | UpdateTableFromKind::AfterSet(tables),
            ) => &tables[..],
            None => &[],
        };
        let (target, source) = self.written_rows(&update.table, from, "update")?;
        let table = target.table.clone();
        let columns = source.columns;
        let (assignments, condition) = self.in_scope(columns.clone(), |binder| {
            let assignments = binder.assignments(&target, &update.assignments)?;
            let condition = update.selection.as_ref();
            let condition = condition.map(|condition| binder.row_condition(condition));
            Ok((assignments, condition.transpose()?))
        })?;
        let source = source.node.filtered(condition.unwrap_or(Expr::TRUE));
        let (returning, output) = self.returning(update.returning.as_deref(), columns)?;
        let mut writer = self.writer(&target)?;
        let has_where = update.selection.is_some();
        let checks = self.check_update(&target.access, &assignments)?;
        let (assigned, mut exprs): (Vec<usize>, Vec<&Expr>) =
            assignments.iter().map(|(column, value)| (*column, value)).unzip();
        exprs.extend(checks.conditions().chain(&returning));
        writer.leave_unread(&assigned, &exprs, &source);
        let (writer, source) = (Arc::new(writer), Arc::new(source));
        let update = Update { table, writer, source, assignments, checks, has_where, returning };
        Ok((PlanKind::Update(update), output))
    }

    fn delete(&mut self, delete: &ast::Delete) -> Result<(PlanKind, Columns)> {
        query_clauses::delete(delete)?;
        let (FromTable::WithFromKeyword(tables) | FromTable::WithoutKeyword(tables)) = &delete.from;
        let [target] = &tables[..] else {
            return Err(Error::unsupported("DELETE from several tables").into());
        };
        let using = delete.using.as_deref().unwrap_or_default();
        let (target, source) = self.written_rows(target, using, "delete from")?;
        let table = target.table;
        let columns = source.columns;
        let condition = self.in_scope(columns.clone(), |binder| {
            let condition = delete.selection.as_ref();
            condition.map(|condition| binder.row_condition(condition)).transpose()
        })?;
        let source = source.node.filtered(condition.unwrap_or(Expr::TRUE));
        let (returning, output) = self.returning(delete.returning.as_deref(), columns)?;
        let mut writer = TableWriter::new(self.context, &table)?;
        writer.leave_unread(&[], &returning.iter().collect::<Vec<_>>(), &source);
        let (writer, source) = (Arc::new(writer), Arc::new(source));
        self.check_delete(&target.access)?;
        let has_where = delete.selection.is_some();
        Ok((PlanKind::Delete(Delete { table, writer, source, has_where, returning }), output))
    }

    /// The table that is written, its rows' keys, and the tables that are joined with it.
    fn written_rows(
        &mut self,
        written: &TableWithJoins,
        others: &[TableWithJoins],
        action: &'static str,
    ) -> Result<(Target, super::from::Source)> {
        let TableFactor::Table { name, inheritance, .. } = &written.relation else {
            return Err(Error::unsupported("Writing to anything but a table").into());
        };
        let target = self.target(name, action)?;
        let mut first = self.rows_of(&target, written)?;
        // A partitioned table has no rows of its own.
        if matches!(inheritance, Some(TableInheritance::Only { .. }))
            && target.table.partitioning.is_some()
            && self.relation(name)?.is_table()
        {
            first.node = first.node.filtered(Expr::FALSE);
        }
        let source = self.joined_with(first, others)?;
        Ok((target, source))
    }

    fn row_condition(&mut self, condition: &Ast) -> Result<Expr> {
        self.at(Place::Other("WHERE"), |binder| binder.condition(condition, "WHERE"))
    }

    fn returning(
        &mut self,
        items: Option<&[SelectItem]>,
        columns: Vec<ScopeColumn>,
    ) -> Result<(Vec<Expr>, Columns)> {
        let Some(items) = items else { return Ok((Vec::new(), None)) };
        let bound: Vec<Item> = self.at(Place::Other("RETURNING"), |binder| {
            binder.in_scope(columns, |binder| {
                let mut bound = Vec::new();
                for item in items {
                    binder.select_item(item, &mut bound)?;
                }
                Ok(bound)
            })
        })?;
        let (values, columns): (Vec<Expr>, Vec<OutputColumn>) =
            bound.into_iter().map(|item| (item.value, item.column)).unzip();
        Ok((values, Some(columns.into())))
    }
}

/// Whether a query has no clause around its body.
fn is_bare(query: &ast::Query) -> bool {
    query.with.is_none()
        && query.order_by.is_none()
        && query.limit_clause.is_none()
        && query.fetch.is_none()
        && query.locks.is_empty()
}

/// The values of `(a, b)` or `ROW (a, b)`.
fn row_values(row: &Ast) -> Option<Vec<&Ast>> {
    match row {
        Ast::Tuple(values) => Some(values.iter().collect()),
        Ast::Function(ast::Function { name, args: FunctionArguments::List(list), .. })
            if names::parts(name) == ["row"] =>
        {
            fn value(argument: &FunctionArg) -> Option<&Ast> {
                match argument {
                    FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => Some(value),
                    _ => None,
                }
            }
            list.args.iter().map(value).collect()
        }
        _ => None,
    }
}

/// One of the columns that a query returns, as a query of its own.
fn column_of_query(query: &ast::Query, place: usize, columns: usize) -> Result<Ast> {
    let names: Vec<String> = (0..columns).map(|column| format!("c{column}")).collect();
    let text = format!("(SELECT c{place} FROM (SELECT 1) AS row_of_query ({}))", names.join(", "));
    let mut value = parser::parse_expression(&text)?;
    // The query goes into the tree, since its printed text may not parse to the same.
    if let Ast::Subquery(outer) = &mut value
        && let SetExpr::Select(select) = &mut *outer.body
        && let [TableWithJoins { relation: TableFactor::Derived { subquery, .. }, .. }] =
            &mut select.from[..]
    {
        **subquery = query.clone();
        return Ok(value);
    }
    unreachable!("the text is a query of one subquery")
}

pub(super) fn target_columns(target: &Target, names: &[ast::ObjectName]) -> Result<Vec<Goal>> {
    if names.is_empty() {
        let all = target.all_columns()?.into_iter();
        return Ok(all.map(|column| Goal { column, part: Vec::new() }).collect());
    }
    let mut targets: Vec<Goal> = Vec::new();
    for name in names {
        let written = names::parts(name).pop().unwrap_or_default();
        let (name, part) = written_part(&written, target)?.unwrap_or((written, Vec::new()));
        let column = target.column(&name)?;
        let is_same =
            |other: &Goal| other.column == column && (part.is_empty() || other.part.is_empty());
        if targets.iter().any(is_same) {
            let message = format!("column \"{name}\" specified more than once");
            return refuse(state::DUPLICATE_COLUMN, message);
        }
        targets.push(Goal { column, part });
    }
    Ok(targets)
}

fn refuse_default_part(is_part: bool) -> Result<()> {
    match is_part {
        true => refuse(state::FEATURE_NOT_SUPPORTED, "cannot set an array element to DEFAULT"),
        false => Ok(()),
    }
}

pub(crate) fn column_of(table: &Relation, name: &str) -> Result<usize> {
    table.column_named(name).ok_or_else(|| {
        let message = format!("column \"{name}\" of relation \"{}\" does not exist", table.name);
        Error::new(state::UNDEFINED_COLUMN, message).into()
    })
}

pub(super) fn is_default(value: &Ast) -> bool {
    matches!(value, Ast::Identifier(name)
        if name.quote_style.is_none() && name.value.eq_ignore_ascii_case("default"))
}

pub(super) fn refuse_computed(column: &Column, overriding: bool) -> Result<()> {
    let name = &column.name;
    let (detail, hint) = if column.generated {
        (format!("Column \"{name}\" is a generated column."), None)
    } else if column.identity == Some(Identity::Always) && !overriding {
        let hint = "Use OVERRIDING SYSTEM VALUE to override.";
        (
            format!("Column \"{name}\" is an identity column defined as GENERATED ALWAYS."),
            Some(hint),
        )
    } else {
        return Ok(());
    };
    let message = format!("cannot insert a non-DEFAULT value into column \"{name}\"");
    let error = Error::new(state::GENERATED_ALWAYS, message).detail(detail);
    Err(match hint {
        Some(hint) => error.hint(hint),
        None => error,
    }
    .into())
}
