//! INSERT, UPDATE and DELETE: where new values come from, and what is returned.

pub(super) mod column_parts;
pub(super) mod current_of;
pub(super) mod merge;
mod returning;
pub(super) mod target;
pub(super) mod target_access;
mod validity;
pub(super) mod view_layers;

use std::sync::Arc;

use sql_syntax::tree::{
    self as ast, Assignment, ConflictAction, ConflictTarget, Expr as Ast, ExprKind, FromItem,
    Ident, Overriding, QueryBody, TargetColumn,
};
use sql_types::error::{Error, state};
use sql_types::value::cast::Strictness;
use sql_types::value::data_type::{DataType, element_of};
use sql_types::value::datum::Datum;

use self::column_parts::{Goal, changes_part, written_part};
use self::target::Target;
use super::definitions::comparable;
use super::expression::bare_name;
use super::from::table_columns;
use super::operands::Operands;
use super::place::Place;
use super::query::is_bare;
use super::row_comparison::fields;
use super::scope::{Scope, ScopeColumn};
use super::system_columns::{TABLE_OID, is_xmin, partition_column, was_there};
use super::{Binder, Typed, bind_over};
use crate::access::Privileges;
use crate::catalog::{Column, Identity, Relation, stored_text};
use crate::functions::NEXT_IDENTITY;
use crate::outcome::{Fail, Result, refuse};
use crate::partitions::is_complete;
use crate::plan::{
    ConflictUpdate, Delete, Expr, Insert, Node, OnConflict, OutputColumn, PlanKind, Update,
};
use crate::write::{TableWriter, named_columns};

pub(super) type Columns = Option<Arc<[OutputColumn]>>;

impl Binder<'_> {
    pub(super) fn statement(&mut self, query: &ast::Query) -> Result<(PlanKind, Columns)> {
        if !query.body.is_write() {
            let bound = match query.is_cursor {
                true => self.cursor_query(query)?,
                false => self.settled_query(query)?,
            };
            let kind =
                PlanKind::Query { root: Arc::new(bound.node), has_effects: self.has_effects };
            return Ok((kind, Some(bound.columns.into())));
        }
        if let Some(plan) = self.validity_update(query)? {
            return Ok((plan, None));
        }
        let Some(with) = &query.with else { return self.write(&query.body) };
        let visible = self.common_tables.len();
        let mut tables = self.common_tables_of(with)?;
        let result = self.write(&query.body);
        self.common_tables.truncate(visible);
        let (mut kind, columns) = result?;
        let source = kind.source_mut().expect("a write has a source");
        self.settle_inlining(&mut tables);
        *source = Arc::new(Node::With { tables, body: source.clone() });
        Ok((kind, columns))
    }

    /// Binds a body that [writes](QueryBody::is_write).
    pub(super) fn write(&mut self, body: &QueryBody) -> Result<(PlanKind, Columns)> {
        let kept = self.kept.clone();
        let mut bound = self.write_once(body)?;
        if self.checks.reads_target {
            self.kept = kept;
            bound = self.write_once(body)?;
            assert!(!self.checks.reads_target, "the second binding has the policies for SELECT");
        }
        self.check_used_columns().map(|()| bound)
    }

    fn write_once(&mut self, body: &QueryBody) -> Result<(PlanKind, Columns)> {
        match body {
            QueryBody::Insert(insert) => self.insert(insert),
            QueryBody::Update(update) => self.update(update),
            QueryBody::Delete(delete) => self.delete(delete),
            QueryBody::Merge(merge) => self.merge(merge),
            QueryBody::Select(_) | QueryBody::Values(_) | QueryBody::SetOperations { .. } => {
                unreachable!("the body writes")
            }
        }
    }

    fn insert(&mut self, insert: &ast::Insert) -> Result<(PlanKind, Columns)> {
        let target = self.target(&insert.target, "insert into")?;
        let table = target.table.clone();
        let targets = target_columns(&target, &insert.columns)?;
        let given = if insert.source.is_some() { targets.len() } else { 0 };
        target
            .access
            .require(Privileges::INSERT, targets[..given].iter().map(|goal| goal.column))?;
        self.note_written(table.oid, targets[..given].iter().map(|goal| goal.column));
        let is_listed = !insert.columns.is_empty();
        let overriding = insert.overriding;
        let source = match &insert.source {
            None => self.default_row(&table)?,
            Some(query) => match &query.body {
                QueryBody::Values(rows) if is_bare(query) => {
                    let place =
                        if rows.len() == 1 { Place::InsertedRow } else { Place::Other("VALUES") };
                    self.at(place, |it| {
                        it.inserted_values(&table, (&targets, is_listed), rows, overriding)
                    })?
                }
                _ => self.inserted_query(&table, &targets, query, overriding)?,
            },
        };
        let alias = target.alias(&insert.target);
        let columns = target.named(table_columns(&table, &alias), &alias);
        let writer = Arc::new(self.writer(&target)?);
        let conflict = insert.on_conflict.as_ref();
        let xmin = self.xmin_of_target(&target, &alias);
        let scope = target.scope(columns, &insert.target);
        let conflict = conflict.map(|on| self.on_conflict(&target, &scope, xmin.clone(), on));
        let (conflict, with_xmin) = (conflict.transpose()?, xmin.is_some());
        let mut columns = scope.columns;
        columns.push(was_there(&alias, table.oid));
        columns.extend(xmin);
        columns.extend(partition_column(&target, &alias));
        let scope = target.scope(columns, &insert.target);
        let (returning, output) = self.returning(&insert.returning, &target, scope)?;
        let source = Arc::new(source);
        let mut checks = self.check_insert(&target.access, conflict.as_ref())?;
        if conflict.as_ref().is_some_and(|conflict| conflict.update.is_some()) {
            checks.before_update.extend(self.visibility_checks(&target)?);
        }
        let insert = Insert { table, writer, source, conflict, checks, returning, with_xmin };
        Ok((PlanKind::Insert(insert), output))
    }

    /// Values for the columns that a statement does not name.
    pub(crate) fn defaults(&mut self, table: &Relation) -> Result<Vec<Expr>> {
        table.columns.iter().map(|column| self.default_value(table, column)).collect()
    }

    fn default_value(&mut self, table: &Relation, column: &Column) -> Result<Expr> {
        let catalog = self.context.known_catalog.clone();
        let of_domain = || {
            let mut chain = catalog.domain_chain(column.domain?);
            chain.find_map(|domain| domain.default.as_ref())
        };
        let text = column.default.as_ref().or_else(of_domain);
        let Some(text) = text.filter(|_| !column.generated && !column.dropped) else {
            return Ok(Expr::Constant(Datum::Null));
        };
        let mut value = self.stored_value(table.schema, text)?;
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
        rows: &[Vec<Ast>],
        overriding: Option<Overriding>,
    ) -> Result<Node> {
        let rows = rows.iter().map(|row| self.expanded(row)).collect::<Result<Vec<_>>>()?;
        // Those were bound only to learn their fields.
        self.calls.sets.clear();
        if rows.iter().any(|row| row.len() != rows[0].len()) {
            return refuse(state::SYNTAX_ERROR, "VALUES lists must all be the same length");
        }
        let defaults = self.defaults(table)?;
        let mut bound = Vec::with_capacity(rows.len());
        for row in &rows {
            if row.len() > targets.len() {
                let message = "INSERT has more expressions than target columns";
                return refuse(state::SYNTAX_ERROR, message);
            }
            if row.len() < targets.len() && is_listed {
                let message = "INSERT has more target columns than expressions";
                return refuse(state::SYNTAX_ERROR, message);
            }
            let mut values = defaults.clone();
            for (goal, value) in targets.iter().zip(row.iter()) {
                let target = goal.column;
                if is_default(value) {
                    refuse_default_part(!goal.part.is_empty())?;
                    continue;
                }
                let column = &table.columns[target];
                if !takes_value(column, overriding)? {
                    continue;
                }
                let value = self.in_scope(Vec::new(), |binder| binder.expression(value))?;
                values[target] = self.inserted(goal, column, &values[target], value)?;
            }
            bound.push(values);
        }
        if self.calls.sets.is_empty() {
            return Ok(Node::Values(bound));
        }
        self.require_storable("a set-returning function in VALUES")?;
        let mut values = bound.swap_remove(0);
        let input = Arc::new(self.with_sets(Node::one_row(), 0, values.iter_mut()));
        Ok(Node::Project { input, values })
    }

    fn inserted_query(
        &mut self,
        table: &Relation,
        targets: &[Goal],
        query: &ast::Query,
        overriding: Option<Overriding>,
    ) -> Result<Node> {
        let plain = |goal: &Goal| {
            let whole = table.columns[goal.column].data_type.oid;
            let element = element_of(whole).filter(|_| !goal.part.is_empty());
            DataType::plain(element.unwrap_or(whole))
        };
        if matches!(query.body, QueryBody::Select(_)) && query.with.is_none() {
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
            if !takes_value(target, overriding)? {
                continue;
            }
            values[goal.column] = self.inserted(goal, target, &values[goal.column], value)?;
        }
        Ok(Node::Project { input: Arc::new(bound.node), values })
    }

    /// A value as a column stores it.
    pub(crate) fn assigned(&mut self, value: Typed, column: &Column) -> Result<Expr> {
        let from = value.data_type;
        self.coerce(value, column.data_type, Strictness::Assignment).map_err(|fail| match fail {
            crate::outcome::Fail::Error(error) if error.code == state::CANNOT_COERCE => {
                let wanted = self.context.type_name(column.data_type);
                let found = self.context.type_name(from);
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
        elements: &[ast::IndexElement],
        condition: Option<&Ast>,
    ) -> Result<(Vec<u32>, Option<Expr>)> {
        let table = &target.table;
        super::bind_indexes(self.context, table)?;
        let (mut conditions, mut open) = (Vec::new(), None);
        if let Some(condition) = condition {
            let columns = named_columns(table);
            // An index has its times as they were written, or with their zone.
            let stored = stored_text::expression(&comparable(self.context, table, condition)?)?;
            for one in [condition, &stored] {
                let mut bound = bind_over(self.context, one, &columns, DataType::BOOL)?;
                super::indexed::fold_constants(self.context, &mut bound)?;
                bound.conjuncts(&mut conditions);
            }
            if conditions.iter().any(Expr::has_parameter) {
                let columns = Scope::of_columns(None, &columns).columns;
                open = Some(self.in_scope(columns, |binder| binder.row_condition(condition))?);
            }
        }
        let mut wanted = Vec::new();
        // All collations and operator classes find the same conflicts.
        for ast::IndexElement { expr, .. } in elements {
            wanted.push(match bare_name(expr) {
                Some(name) => (Some(target.column(name)?), None),
                None => (None, Some(comparable(self.context, table, expr)?)),
            });
        }
        wanted.sort_unstable();
        wanted.dedup();
        let mut found = Vec::new();
        for index in table.indexes.iter().filter(|index| index.is_declared_unique()) {
            let keys = index.keys.iter().map(|key| (key.column, key.expression.clone()));
            let mut keys: Vec<_> = keys.collect();
            for (_, expression) in keys.iter_mut().filter(|key| !wanted.contains(key)) {
                let Some(text) = expression else { continue };
                match comparable(self.context, table, &stored_text::expression(text)?) {
                    Ok(written) => *text = written,
                    // An earlier release has stored a name that this session does not find.
                    Err(Fail::Error(_)) => {}
                    Err(pause) => return Err(pause),
                }
            }
            keys.sort_unstable();
            let has_all = || index.predicate.is_none() || index.has_all(table, &conditions);
            if keys == wanted && (open.is_some() || has_all()) {
                found.push(index.oid);
            }
        }
        found.retain(|index| is_complete(&self.context.known_catalog, table, *index));
        // A dump creates functions before the keys of tables.
        if found.is_empty() && !self.takes_notes() && !self.context.roles.only_describes {
            return Err(crate::execute::no_arbiter().into());
        }
        Ok((found, open))
    }

    fn on_conflict(
        &mut self,
        target: &Target,
        scope: &Scope,
        xmin: Option<ScopeColumn>,
        on: &ast::OnConflict,
    ) -> Result<OnConflict> {
        let table = &target.table;
        let (indexes, open_condition) = match &on.target {
            None => (Vec::new(), None),
            Some(ConflictTarget::Constraint(Ident { value: name, .. })) => {
                let found =
                    table.indexes.iter().find(|index| index.name == *name && index.constraint);
                let message =
                    format!("constraint \"{name}\" for table \"{}\" does not exist", table.name);
                let index = found.ok_or_else(|| Error::new(state::UNDEFINED_OBJECT, message))?;
                self.note_key(table.oid, index);
                (vec![index.oid], None)
            }
            Some(ConflictTarget::Index { elements, filter }) => {
                self.inferred(target, elements, filter.as_ref())?
            }
        };
        let ConflictAction::Update { assignments, filter } = &on.action else {
            return Ok(OnConflict { indexes, open_condition, update: None });
        };
        if on.target.is_none() {
            let message =
                "ON CONFLICT DO UPDATE requires inference specification or constraint name";
            return refuse(state::SYNTAX_ERROR, message);
        }
        if table.indexes.iter().any(|index| index.excludes && indexes.contains(&index.oid)) {
            let message = "ON CONFLICT DO UPDATE not supported with exclusion constraints";
            return refuse(state::WRONG_OBJECT_TYPE, message);
        }
        let mut all = scope.clone();
        let excluded = target.named(table_columns(table, "excluded"), "excluded");
        all.columns.extend(excluded.into_iter().map(|column| ScopeColumn {
            // A plain name means the row that is there.
            hidden: true,
            ..column
        }));
        all.columns.extend(xmin);
        let (assignments, condition) = self.with_scope(all, |binder| {
            let assignments = binder.assignments(target, assignments)?;
            let condition = filter.as_ref().map(|condition| binder.row_condition(condition));
            Ok((assignments, condition.transpose()?))
        })?;
        Ok(OnConflict {
            indexes,
            open_condition,
            update: Some(ConflictUpdate { assignments, condition }),
        })
    }

    pub(super) fn assignments(
        &mut self,
        target: &Target,
        assignments: &[Assignment],
    ) -> Result<Vec<(usize, Expr)>> {
        let (mut result, mut operands) = (Vec::new(), Operands::default());
        for assignment in assignments {
            match assignment {
                Assignment::Single { column, value } => {
                    self.assignment(target, column, Assigned::Written(value), &mut result)?;
                }
                Assignment::Multiple { columns, value } => {
                    self.assign_row(target, columns, value, &mut operands, &mut result)?;
                }
            }
        }
        // The executor keeps the operands of the first value for all others.
        if let Some((_, first)) = result.first_mut() {
            *first = operands.around(std::mem::replace(first, Expr::TRUE));
        }
        Ok(result)
    }

    /// `SET (a, b) = row`
    fn assign_row(
        &mut self,
        target: &Target,
        columns: &[TargetColumn],
        row: &Ast,
        operands: &mut Operands,
        result: &mut Vec<(usize, Expr)>,
    ) -> Result<()> {
        let written;
        let values: Vec<Assigned<'_>> = match &row.kind {
            ExprKind::Row { fields, .. } => {
                written = self.expanded(fields)?;
                written.iter().map(Assigned::Written).collect()
            }
            ExprKind::Subquery(query) => {
                let (row, types) = self.at(Place::Other("UPDATE"), |it| it.row_of_query(query))?;
                fields(operands.share(row), &types).into_iter().map(Assigned::Bound).collect()
            }
            _ => {
                let message = "source for a multiple-column UPDATE item must be a sub-SELECT or \
                               ROW() expression";
                return refuse(state::FEATURE_NOT_SUPPORTED, message);
            }
        };
        if values.len() != columns.len() {
            let message = "number of columns does not match number of values";
            return refuse(state::SYNTAX_ERROR, message);
        }
        let mut pairs = columns.iter().zip(values);
        pairs.try_for_each(|(column, value)| self.assignment(target, column, value, result))
    }

    fn assignment(
        &mut self,
        target: &Target,
        written: &TargetColumn,
        value: Assigned<'_>,
        result: &mut Vec<(usize, Expr)>,
    ) -> Result<()> {
        let (name, steps) = written_part(written, target);
        let part = Some(steps).filter(|steps| !steps.is_empty());
        let position = target.column(name)?;
        self.note_written(target.table.oid, [position].into_iter());
        let column = &target.table.columns[position];
        let known = result.iter().position(|(known, _)| *known == position);
        // Several parts of a column can be assigned, one after the other.
        let whole = known.filter(|&place| part.is_some() && changes_part(&result[place].1));
        let whole = whole.map(|place| result.remove(place).1);
        if known.is_some() && whole.is_none() {
            let message = format!("multiple assignments to same column \"{name}\"");
            return refuse(state::SYNTAX_ERROR, message);
        }
        let takes_default = matches!(value, Assigned::Written(value) if is_default(value));
        refuse_default_part(takes_default && part.is_some())?;
        let value = if takes_default {
            self.default_value(&target.table, column)?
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
                let value = match value {
                    Assigned::Written(value) => binder.expression(value)?,
                    Assigned::Bound(value) => value,
                };
                let Some(subscripts) = &part else { return Ok(value) };
                let scope = binder.scopes.last().map_or(&[][..], |scope| &scope.columns);
                // In MERGE, the columns of the source come first.
                let first = scope.iter().position(|known| known.target.is_some()).unwrap_or(0);
                let whole = whole.unwrap_or(Expr::Column(first + position));
                binder.with_part(column, whole, subscripts, value)
            })?;
            self.assigned(value, column)?
        };
        result.push((position, value));
        Ok(())
    }

    fn update(&mut self, update: &ast::Update) -> Result<(PlanKind, Columns)> {
        let (target, source) = self.written_rows(&update.target, &update.from, "update")?;
        let table = target.table.clone();
        let scope = target.scope(source.columns, &update.target);
        let (assignments, condition) = self.with_scope(scope.clone(), |binder| {
            let assignments = binder.assignments(&target, &update.assignments)?;
            let cursor = update.current_of.as_ref();
            Ok((assignments, binder.written_filter(&target, update.filter.as_ref(), cursor)?))
        })?;
        let source = source.node.filtered(condition);
        let columns = &scope.columns;
        let xmin = Some(table.columns.len() + 1).filter(|at| columns.get(*at).is_some_and(is_xmin));
        let partition = columns.iter().position(|column| column.origin == (table.oid, TABLE_OID));
        let partition = partition.filter(|_| table.partitioning.is_some());
        let (returning, output) = self.returning(&update.returning, &target, scope)?;
        let returns_xmin = xmin.is_some_and(|xmin| returning.uses(xmin));
        let mut writer = self.writer(&target)?;
        let has_where = update.filter.is_some() || update.current_of.is_some();
        let checks = self.check_update(&target.access, &assignments)?;
        let (assigned, mut exprs): (Vec<usize>, Vec<&Expr>) =
            assignments.iter().map(|(column, value)| (*column, value)).unzip();
        exprs.extend(checks.conditions().chain(&returning.values));
        if returning.versions.is_none() {
            writer.leave_unread(&assigned, &exprs, &source);
        }
        let (writer, source) = (Arc::new(writer), Arc::new(source));
        let update = Update {
            table,
            writer,
            source,
            assignments,
            checks,
            has_where,
            returning,
            returns_xmin,
            partition,
        };
        Ok((PlanKind::Update(update), output))
    }

    fn delete(&mut self, delete: &ast::Delete) -> Result<(PlanKind, Columns)> {
        let (target, source) = self.written_rows(&delete.target, &delete.using, "delete from")?;
        let scope = target.scope(source.columns, &delete.target);
        let table = target.table.clone();
        let condition = self.with_scope(scope.clone(), |binder| {
            binder.written_filter(&target, delete.filter.as_ref(), delete.current_of.as_ref())
        })?;
        let source = source.node.filtered(condition);
        let (returning, output) = self.returning(&delete.returning, &target, scope)?;
        let mut writer = TableWriter::new(self.context, &table)?;
        if returning.versions.is_none() {
            writer.leave_unread(&[], &returning.values.iter().collect::<Vec<_>>(), &source);
        }
        let (writer, source) = (Arc::new(writer), Arc::new(source));
        self.check_delete(&target.access)?;
        let has_where = delete.filter.is_some() || delete.current_of.is_some();
        Ok((PlanKind::Delete(Delete { table, writer, source, has_where, returning }), output))
    }

    /// The table that is written, its rows' keys, and the tables that are joined with it.
    fn written_rows(
        &mut self,
        written: &ast::Target,
        others: &[FromItem],
        action: &'static str,
    ) -> Result<(Target, super::from::Source)> {
        let target = self.target(written, action)?;
        let mut first = self.rows_of(&target, written)?;
        // A partitioned table has no rows of its own.
        if written.relation.only
            && target.table.partitioning.is_some()
            && self.relation(&written.relation.name)?.is_table()
        {
            first.node = first.node.filtered(Expr::FALSE);
        }
        let source = self.joined_with(first, others)?;
        Ok((target, source))
    }

    fn row_condition(&mut self, condition: &Ast) -> Result<Expr> {
        self.at(Place::Other("WHERE"), |binder| binder.condition(condition, "WHERE"))
    }

    /// Which rows an UPDATE or DELETE writes.
    fn written_filter(
        &mut self,
        target: &Target,
        condition: Option<&Ast>,
        cursor: Option<&Ident>,
    ) -> Result<Expr> {
        match cursor {
            Some(cursor) => self.current_of(target, cursor),
            None => condition.map_or(Ok(Expr::TRUE), |condition| self.row_condition(condition)),
        }
    }
}

/// What SET gives a column.
enum Assigned<'a> {
    Written(&'a Ast),
    /// A column of a subquery.
    Bound(Typed),
}

pub(super) fn target_columns(target: &Target, names: &[TargetColumn]) -> Result<Vec<Goal>> {
    if names.is_empty() {
        let all = target.all_columns()?.into_iter();
        return Ok(all.map(|column| Goal { column, part: Vec::new() }).collect());
    }
    let mut targets: Vec<Goal> = Vec::new();
    for written in names {
        let (name, steps) = written_part(written, target);
        let (column, part) = (target.column(name)?, steps.to_vec());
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
    matches!(value.kind, ExprKind::Default)
}

/// Whether an insert stores the value that it gives for a column, and not the default.
pub(super) fn takes_value(column: &Column, overriding: Option<Overriding>) -> Result<bool> {
    if overriding == Some(Overriding::UserValue) && column.identity.is_some() {
        return Ok(false);
    }
    refuse_computed(column, overriding.is_some()).map(|()| true)
}

fn refuse_computed(column: &Column, overriding: bool) -> Result<()> {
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
