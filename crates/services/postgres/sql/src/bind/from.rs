//! FROM: tables, views, subqueries and their joins.
//!
//! Not here: functions (`function_scan`).

pub(super) mod function_scan;
pub(super) mod partitioned;
pub(super) mod system_relations;
pub(super) mod table_sample;

use std::sync::Arc;

use sql_syntax::tree::{self as ast, Alias, FromItem, JoinCondition};
use sql_types::error::{Error, state};
use sql_types::value::data_type::oid;

use self::function_scan::{Scanned, functions_source};
use super::Binder;
use super::expression::set_fields;
use super::optional_rows::{Presence, make_optional};
use super::place::Place;
use super::query::Bound;
use super::row_locks::Keys;
use super::scope::ScopeColumn;
use super::system_columns::{ROW_KEY, scanned_columns};
use crate::catalog::{Relation, RelationKind, stored_text, system};
use crate::names;
use crate::outcome::{Result, refuse};
use crate::plan::{Expr, Join, JoinKind, Lookup, Node, Scan};

fn keeps_right(join: &ast::Join) -> bool {
    matches!(join.kind, ast::JoinKind::Right | ast::JoinKind::Full)
}

/// A chain of joins, from left to right.
struct Chain<'a> {
    first: &'a FromItem,
    joins: Vec<&'a ast::Join>,
}

impl<'a> Chain<'a> {
    fn of(item: &'a FromItem) -> Self {
        match item {
            FromItem::Join(last) if last.alias.is_none() => Self::ending_with(last),
            first => Self { first, joins: Vec::new() },
        }
    }

    /// An earlier join with an alias is the chain's first item.
    fn ending_with(last: &'a ast::Join) -> Self {
        let (mut first, mut joins) = (&last.left, vec![last]);
        while let FromItem::Join(join) = first
            && join.alias.is_none()
        {
            joins.push(join);
            first = &join.left;
        }
        joins.reverse();
        Self { first, joins }
    }
}

/// A part of FROM with the columns that it brings.
pub(crate) struct Source {
    pub(crate) node: Node,
    pub(crate) columns: Vec<ScopeColumn>,
    /// Its expressions take the row to the left for a row around them.
    pub(super) lateral: bool,
}

impl Source {
    pub(super) fn new(node: Node, mut columns: Vec<ScopeColumn>) -> Self {
        columns.iter_mut().enumerate().for_each(|(place, column)| column.place = place);
        Self { node, columns, lateral: false }
    }
}

impl Binder<'_> {
    pub(super) fn from(&mut self, tables: &[FromItem]) -> Result<Source> {
        if !tables.is_empty() {
            self.note_tables();
        }
        let all = self.add_tables(None, tables)?;
        Ok(all.unwrap_or_else(|| Source::new(Node::one_row(), Vec::new())))
    }

    /// Joins further tables with what is there.
    pub(super) fn joined_with(&mut self, first: Source, tables: &[FromItem]) -> Result<Source> {
        let empty = || Source::new(Node::one_row(), Vec::new());
        Ok(self.add_tables(Some(first), tables)?.unwrap_or_else(empty))
    }

    fn add_tables(
        &mut self,
        mut all: Option<Source>,
        tables: &[FromItem],
    ) -> Result<Option<Source>> {
        for table in tables.iter().map(Chain::of) {
            let start = all.as_ref().map_or(0, |all| all.columns.len());
            if all.is_some() && table.joins.iter().any(|join| keeps_right(join)) {
                // These joins keep rows of their own left side only.
                let right = self.joined(None, &table, 0)?;
                all = all.map(|left| join(left, right, JoinKind::Inner, Expr::TRUE));
                continue;
            }
            let joined = self.joined(all, &table, start)?;
            if joined.columns.len() > crate::limits::JOINED_COLUMNS {
                return refuse(state::TOO_MANY_COLUMNS, "the query joins too many columns");
            }
            all = Some(joined);
        }
        Ok(all)
    }

    /// Adds a table and its joins to what is left of them, whose columns end at `start`.
    fn joined(&mut self, left: Option<Source>, table: &Chain<'_>, start: usize) -> Result<Source> {
        let first = self.factor(table.first, left.as_ref())?;
        self.refuse_same_name(left.as_ref(), &first)?;
        let mut all = match left {
            Some(left) => join(left, first, JoinKind::Inner, Expr::TRUE),
            None => first,
        };
        for next in &table.joins {
            // Rows of the right side that stay alone can't be made from those on the left.
            let around = (!keeps_right(next)).then_some(&all);
            let right = self.factor(&next.right, around)?;
            self.refuse_same_name(Some(&all), &right)?;
            all = self.join(all, right, next, start)?;
        }
        Ok(all)
    }

    fn join(
        &mut self,
        left: Source,
        right: Source,
        written: &ast::Join,
        start: usize,
    ) -> Result<Source> {
        let kind = match written.kind {
            ast::JoinKind::Inner => JoinKind::Inner,
            ast::JoinKind::Left => JoinKind::Left,
            ast::JoinKind::Right => JoinKind::Right,
            ast::JoinKind::Full => JoinKind::Full,
        };
        let left = if kind.keeps_right() { self.with_witnesses(left) } else { left };
        let right = if kind.keeps_left() { self.with_witnesses(right) } else { right };
        match &written.condition {
            JoinCondition::Cross => Ok(join(left, right, kind, Expr::TRUE)),
            JoinCondition::On(condition) => {
                let mut columns = left.columns.clone();
                // ON sees its own join only.
                columns[..start].iter_mut().for_each(|column| {
                    column.name.clear();
                    column.table = None;
                });
                columns.extend(right.columns.iter().cloned());
                let condition = self.at(Place::Other("JOIN conditions"), |binder| {
                    binder.in_scope(columns, |binder| binder.condition(condition, "JOIN/ON"))
                })?;
                Ok(join(left, right, kind, condition))
            }
            JoinCondition::Using { columns, alias: None } => {
                let names: Vec<String> = columns.iter().map(names::folded).collect();
                self.join_using(left, right, kind, &names, start)
            }
            JoinCondition::Natural => {
                let visible = |column: &&ScopeColumn| !column.hidden;
                let common: Vec<String> = left.columns[start..]
                    .iter()
                    .filter(visible)
                    .filter(|column| {
                        right.columns.iter().any(|other| !other.hidden && other.name == column.name)
                    })
                    .map(|column| column.name.clone())
                    .collect();
                self.join_using(left, right, kind, &common, start)
            }
            JoinCondition::Using { .. } => Err(Error::unsupported("JOIN … USING … AS").into()),
        }
    }

    /// Tables of different schemas may have the same name, unless it is an alias.
    fn refuse_same_name(&self, left: Option<&Source>, right: &Source) -> Result<()> {
        let Some(left) = left else { return Ok(()) };
        let is_own = |column: &ScopeColumn, name: &str| {
            let relation = self.context.known_catalog.relation(column.origin.0);
            relation.is_some_and(|relation| relation.name == name)
        };
        for added in &right.columns {
            let Some(name) = &added.table else { continue };
            let is_same = |known: &ScopeColumn| {
                let differ = known.origin.0 != added.origin.0;
                known.table == added.table
                    && !(differ && is_own(known, name) && is_own(added, name))
            };
            if left.columns.iter().any(is_same) {
                let message = format!("table name \"{name}\" specified more than once");
                return refuse(state::DUPLICATE_ALIAS, message);
            }
        }
        Ok(())
    }

    fn join_using(
        &mut self,
        mut left: Source,
        mut right: Source,
        kind: JoinKind,
        names: &[String],
        start: usize,
    ) -> Result<Source> {
        let width = left.columns.len();
        let find = |columns: &[ScopeColumn], name: &str, from: usize| {
            let found =
                columns[from..].iter().position(|column| !column.hidden && column.name == name);
            found.map(|position| position + from).ok_or_else(|| {
                let message = format!("column \"{name}\" specified in USING clause does not exist");
                Error::new(state::UNDEFINED_COLUMN, message)
            })
        };
        let (mut conditions, mut merged, mut shared) = (Vec::new(), Vec::new(), Vec::new());
        for name in names {
            let (first, second) =
                (find(&left.columns, name, start)?, find(&right.columns, name, 0)?);
            self.note_column(left.columns[first].origin, left.columns[first].guard);
            self.note_column(right.columns[second].origin, right.columns[second].guard);
            let side = |column: &ScopeColumn, position| super::Typed {
                expr: Expr::Column(position),
                data_type: column.data_type,
            };
            let sides =
                [side(&left.columns[first], first), side(&right.columns[second], width + second)];
            let equal = self.compare_typed(
                crate::plan::Comparison::Equal,
                sides[0].clone(),
                sides[1].clone(),
            )?;
            conditions.push(equal.expr);
            // The side that is always there is the one that `*` shows.
            match kind {
                JoinKind::Inner | JoinKind::Left | JoinKind::Semi | JoinKind::Anti => {
                    right.columns[second].hidden = true;
                    shared.push(first);
                }
                JoinKind::Right => {
                    left.columns[first].hidden = true;
                    shared.push(width + second);
                }
                JoinKind::Full => {
                    shared.push(width + right.columns.len() + merged.len());
                    right.columns[second].hidden = true;
                    left.columns[first].hidden = true;
                    let (values, data_type) = self.unify(sides.into(), "JOIN/USING")?;
                    let mut column = left.columns[first].clone();
                    let origin = (0, 0);
                    column =
                        ScopeColumn { table: None, data_type, origin, hidden: false, ..column };
                    merged.push((column, Expr::Coalesce(values)));
                }
            }
        }
        let mut all = join(left, right, kind, Expr::and(conditions));
        if !merged.is_empty() {
            let mut values: Vec<Expr> = (0..all.columns.len()).map(Expr::Column).collect();
            for (column, value) in merged {
                all.columns.push(column);
                values.push(value);
            }
            all.node = Node::Project { input: Arc::new(all.node), values };
        }
        show_first(&mut all.columns[start..], shared.iter().map(|position| position - start));
        Ok(all)
    }

    fn factor(&mut self, item: &FromItem, left: Option<&Source>) -> Result<Source> {
        match item {
            FromItem::Table { relation, alias, sample } => {
                let mut source = self.named(relation, alias.as_ref(), sample.as_deref())?;
                if relation.only
                    && self.relation(&relation.name).is_ok_and(|it| it.partitioning.is_some())
                {
                    source.node = source.node.filtered(Expr::FALSE);
                }
                Ok(source)
            }
            FromItem::Functions { functions, ordinality, alias, lateral: _ } => {
                self.function_scan(functions, alias.as_ref(), *ordinality, left)
            }
            FromItem::Subquery { lateral, query, alias } => {
                let around = left.filter(|_| *lateral).map(|left| left.columns.clone());
                let is_lateral = around.is_some();
                let (keys, name) =
                    (self.calls.keys, alias.as_ref().map(|it| names::folded(&it.name)));
                self.checks.is_locked =
                    self.calls.locked.includes(name.as_deref().unwrap_or_default());
                let bound = match around {
                    Some(columns) => self.in_scope(columns, |it| it.query_with(query, keys)),
                    None => self.query_with(query, keys),
                }?
                .settled();
                let mut source = derived(bound, name);
                source.lateral = is_lateral;
                rename(&mut source.columns, alias.as_ref());
                Ok(source)
            }
            FromItem::Join(join) => {
                let mut source = self.joined(None, &Chain::ending_with(join), 0)?;
                if let Some(alias) = &join.alias {
                    let name = names::folded(&alias.name);
                    name_join(&mut source.columns, &name, alias);
                }
                Ok(source)
            }
        }
    }

    /// A table of WITH, a system relation, a table or a view.
    pub(super) fn named(
        &mut self,
        written: &ast::Relation,
        alias: Option<&Alias>,
        sample: Option<&ast::Sample>,
    ) -> Result<Source> {
        let (name, parts) = (&written.name, written.name.parts());
        let shown = alias.map(|alias| names::folded(&alias.name));
        let plain = parts.last().copied().unwrap_or_default();
        let table = shown.clone().unwrap_or_else(|| plain.to_owned());
        let (mut stored, mut sample) = (None, sample);
        let system_name = self.standard_name(&parts)?;
        let mut source = if let [only] = parts[..]
            && let Some(found) = self.common_tables.iter().rfind(|found| found.name == only)
        {
            let found = found.clone();
            *self.kept.entry(found.id).or_default() += 1;
            if found.varies {
                self.reach = self.reach.min(found.depth);
            }
            let rows = Bound { node: Node::Kept(found.id), columns: found.columns };
            let mut source = derived(rows, Some(table));
            source
                .columns
                .iter_mut()
                .rev()
                .take(found.unlisted)
                .for_each(|it| it.is_unlisted = true);
            source
        } else if let [only] = parts[..]
            && let Some(given) = self.given_table(only)
        {
            let (node, columns) = (Node::Kept(given.id), given.columns.clone());
            derived(Bound { node, columns }, Some(table))
        } else if let Some(query) = crate::catalog::system_views::find(&system_name) {
            derived(self.view_query(&sql_syntax::parse_query(query)?)?.in_byte_order(), Some(table))
        } else if let Some(relation) = self.system_relation(&system_name)? {
            let source = self.system_source(relation, &table)?;
            match sample.take_if(|_| system::is_table(relation.oid)) {
                Some(sample) => self.sampled(source, sample)?,
                None => source,
            }
        } else {
            let mut relation = self.relation(name)?;
            if written.only {
                relation = super::from::partitioned::without_children(relation);
            }
            stored = Some((relation.oid, table.clone()));
            let has_rows =
                matches!(relation.kind, RelationKind::Table | RelationKind::MaterializedView);
            match sample.take_if(|_| has_rows) {
                Some(sample) => self.sampled_table(&relation, &table, sample)?,
                None => self.stored_source(&relation, &table)?,
            }
        };
        if sample.is_some() {
            return table_sample::not_a_table();
        }
        rename(&mut source.columns, alias);
        if let Some((relation, table)) = stored {
            self.note_source(name, relation, &table, &source.columns);
        }
        Ok(source)
    }

    pub(super) fn unchecked_source(
        &mut self,
        relation: &Arc<Relation>,
        table: &str,
    ) -> Result<Source> {
        match relation.kind {
            RelationKind::Table if relation.partitioning.is_some() || relation.has_children => {
                self.partitioned_source(relation, table)
            }
            RelationKind::Table | RelationKind::MaterializedView => {
                super::bind_indexes(self.context, relation)?;
                Ok(self.table_source(relation, table))
            }
            RelationKind::View => {
                let bound = self.as_owner_of(relation, |it| it.view(relation, it.calls.keys))?;
                let mut source = derived(bound, Some(table.to_owned()));
                for (column, stored) in source.columns.iter_mut().zip(&relation.columns) {
                    column.name.clone_from(&stored.name);
                }
                own(&mut source.columns, relation.oid);
                Ok(source)
            }
            RelationKind::Sequence => self.sequence_source(relation, table),
            RelationKind::Composite => {
                let message = format!("\"{}\" is a composite type", relation.name);
                refuse(state::WRONG_OBJECT_TYPE, message)
            }
        }
    }

    /// The rows that a view's query returns.
    pub(crate) fn view_rows(&mut self, view: &Relation) -> Result<Node> {
        Ok(self.view(view, Keys::Omitted)?.node)
    }

    /// Binds a stored query, which sees nothing of the one around it.
    pub(super) fn view_query(&mut self, query: &ast::Query) -> Result<Bound> {
        self.in_stored_text(|binder| binder.settled_query(query))
    }

    fn view(&mut self, view: &Relation, keys: Keys) -> Result<Bound> {
        crate::catalog::shared_names::check_shared_names(&self.context.known_catalog, view)?;
        let query = stored_text::query(view.query.as_deref().unwrap_or_default())?;
        self.under_schema(view.schema, |binder| {
            binder.in_stored_text(|binder| binder.query_with(&query, keys).map(Bound::settled))
        })
    }

    /// Binds the text of a view or policy.
    pub(super) fn in_stored_text<T>(
        &mut self,
        inside: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.opened_snapshots += 1;
        if self.opened_snapshots > crate::limits::VIEWS {
            return refuse(state::TOO_COMPLEX, "the statement reads too many views");
        }
        self.context.charge(100)?;
        if self.views >= crate::limits::QUERY_DEPTH {
            return refuse(state::TOO_COMPLEX, "views are nested too deeply");
        }
        // Only its own tables of WITH are visible, and no column around it.
        let tables = std::mem::take(&mut self.common_tables);
        let scopes = self.scopes.iter_mut().map(std::mem::take).collect();
        let calls = std::mem::take(&mut self.calls);
        self.views += 1;
        let bound = inside(self);
        self.views -= 1;
        self.calls = calls;
        self.scopes = scopes;
        self.common_tables = tables;
        bound
    }

    fn table_source(&mut self, relation: &Arc<Relation>, table: &str) -> Source {
        super::indexed::report_unused(self.context, relation);
        let system_columns = self.scanned_system_columns();
        let columns = scanned_columns(relation, table, system_columns);
        Source::new(Node::Scan(Scan::with(relation, system_columns)), columns)
    }

    /// `SELECT last_value FROM a_sequence`.
    fn sequence_source(&mut self, relation: &Relation, table: &str) -> Result<Source> {
        let name = crate::plan::Expr::Constant(sql_types::value::datum::Datum::Int(i64::from(
            relation.oid,
        )));
        let argument = super::Typed::new(name, oid::REGCLASS);
        let outer = std::mem::replace(&mut self.calls.scanning, true);
        let call =
            self.in_scope(Vec::new(), |binder| binder.call("sequence_state", vec![argument]));
        self.calls.scanning = outer;
        let call = call?;
        let fields = set_fields(&call.expr);
        let mut source = functions_source(
            vec![Scanned { call, fields, is_declared: false, name: table.to_owned() }],
            table,
            false,
        );
        own(&mut source.columns, relation.oid);
        Ok(source)
    }
}

pub(super) fn table_columns(relation: &Relation, table: &str) -> Vec<ScopeColumn> {
    let column = |(position, column): (usize, &crate::catalog::Column)| {
        let origin = (relation.oid, i16::try_from(position + 1).unwrap_or(0));
        let (table, name) = match column.dropped {
            true => (None, String::new()),
            false => (Some(table), column.name.clone()),
        };
        let known = ScopeColumn::new(table, name, column.declared_type(), origin);
        ScopeColumn { hidden: column.dropped, is_direct: true, ..known }
    };
    relation.columns.iter().enumerate().map(column).collect()
}

fn derived(bound: Bound, table: Option<String>) -> Source {
    let column = |column: crate::plan::OutputColumn| {
        let origin = (column.table, column.attribute);
        let hidden = column.attribute == ROW_KEY && column.name.is_empty();
        let known = ScopeColumn::new(table.as_deref(), column.name, column.data_type, origin);
        ScopeColumn { hidden, fields: column.fields, ..known }
    };
    Source::new(bound.node, bound.columns.into_iter().map(column).collect())
}

/// Has clients told that the columns are those of a view or sequence, in their order.
fn own(columns: &mut [ScopeColumn], relation: u32) {
    for (column, number) in columns.iter_mut().filter(|column| !column.hidden).zip(1..) {
        (column.origin, column.is_direct) = ((relation, number), true);
    }
}

/// `AS t(a, b)` names the first columns.
pub(super) fn rename(columns: &mut [ScopeColumn], alias: Option<&Alias>) {
    let Some(alias) = alias else { return };
    let visible = columns.iter_mut().filter(|column| !column.hidden);
    for (column, named) in visible.zip(&alias.columns) {
        column.name = names::folded(named);
    }
}

/// Makes one table of a join. It has the columns that `*` shows, in that order.
fn name_join(columns: &mut [ScopeColumn], name: &str, alias: &Alias) {
    let mut in_order: Vec<&mut ScopeColumn> = columns.iter_mut().collect();
    in_order.sort_by_key(|column| column.place);
    let mut names = alias.columns.iter().map(names::folded);
    for column in in_order {
        (column.table, column.place_in_table) = (Some(name.to_owned()), column.place);
        column.presence = Presence::Certain;
        if column.hidden {
            column.name.clear();
        } else if let Some(name) = names.next() {
            column.name = name;
        }
    }
}

/// Has `*` show these columns before the others.
fn show_first(columns: &mut [ScopeColumn], shared: impl Iterator<Item = usize>) {
    let shared: Vec<usize> = shared.collect();
    let first = columns.iter().map(|column| column.place).min().unwrap_or(0);
    let mut rest: Vec<usize> =
        (0..columns.len()).filter(|position| !shared.contains(position)).collect();
    rest.sort_by_key(|&position| columns[position].place);
    for (place, position) in (first..).zip(shared.into_iter().chain(rest)) {
        columns[position].place = place;
    }
}

pub(super) fn join(left: Source, right: Source, kind: JoinKind, condition: Expr) -> Source {
    let (left_width, right_width) = (left.columns.len(), right.columns.len());
    let mut columns = left.columns;
    columns.extend(
        right
            .columns
            .into_iter()
            .map(|column| ScopeColumn { place: column.place + left_width, ..column }),
    );
    if kind.keeps_right() {
        make_optional(&mut columns[..left_width]);
    }
    if kind.keeps_left() {
        make_optional(&mut columns[left_width..]);
    }
    let join = Join {
        left: Arc::new(left.node),
        right: Arc::new(right.node),
        left_width,
        right_width,
        kind,
        condition,
        lateral: right.lateral,
        lookup: Lookup::default(),
    };
    Source { node: Node::Join(join), columns, lateral: left.lateral }
}
