//! FROM: tables, views, functions and their joins.

use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, oid};
use sqlparser::ast::{
    self, Expr as Ast, FunctionArg, FunctionArgExpr, Join as AstJoin, JoinConstraint, JoinOperator,
    Spanned, TableAlias, TableFactor, TableInheritance, TableSampleKind, TableWithJoins,
};

use super::expression::set_fields;
use super::function_call::with_whole_rows;
use super::place::Place;
use super::program_call::{self, Argument};
use super::query::Bound;
use super::row_locks::Keys;
use super::scope::ScopeColumn;
use super::system_columns::{ROW_KEY, system_column};
use super::target::plain_alias;
use super::variables::Fields;
use super::{Binder, Typed, table_sample};
use crate::catalog::system;
use crate::catalog::{Relation, RelationKind, Routine};
use crate::names;
use crate::outcome::{Result, refuse};
use crate::parser::{self, Command, query_clauses};
use crate::plan::{Expr, Join, JoinKind, Lookup, Node, Scan};

fn keeps_right(join: &AstJoin) -> bool {
    use JoinOperator::{FullOuter, Right, RightOuter};
    matches!(join.join_operator, Right(_) | RightOuter(_) | FullOuter(_))
}

/// A function in FROM, with its arguments.
enum ScanCall<'a> {
    Builtin(&'a str, Vec<&'a Ast>),
    /// One of several functions with this name.
    Stored(&'a ast::ObjectName, Vec<Arc<Routine>>, Vec<Argument<'a>>),
}

/// A part of FROM with the columns that it brings.
pub(crate) struct Source {
    pub(crate) node: Node,
    pub(crate) columns: Vec<ScopeColumn>,
    /// Its expressions take the row to the left for a row around them.
    lateral: bool,
}

impl Source {
    pub(super) fn new(node: Node, mut columns: Vec<ScopeColumn>) -> Self {
        columns.iter_mut().enumerate().for_each(|(place, column)| column.place = place);
        Self { node, columns, lateral: false }
    }
}

impl Binder<'_> {
    pub(super) fn from(&mut self, tables: &[TableWithJoins]) -> Result<Source> {
        let all = self.add_tables(None, tables)?;
        Ok(all.unwrap_or_else(|| Source::new(Node::one_row(), Vec::new())))
    }

    /// Joins further tables with what is there.
    pub(super) fn joined_with(
        &mut self,
        first: Source,
        tables: &[TableWithJoins],
    ) -> Result<Source> {
        let empty = || Source::new(Node::one_row(), Vec::new());
        Ok(self.add_tables(Some(first), tables)?.unwrap_or_else(empty))
    }

    fn add_tables(
        &mut self,
        mut all: Option<Source>,
        tables: &[TableWithJoins],
    ) -> Result<Option<Source>> {
        for table in tables {
            let start = all.as_ref().map_or(0, |all| all.columns.len());
            if all.is_some() && table.joins.iter().any(keeps_right) {
                // These joins keep rows of their own left side only.
                let right = self.joined(None, table, 0)?;
                all = all.map(|left| join(left, right, JoinKind::Inner, Expr::TRUE));
                continue;
            }
            let joined = self.joined(all, table, start)?;
            if joined.columns.len() > crate::limits::JOINED_COLUMNS {
                return refuse(state::TOO_MANY_COLUMNS, "the query joins too many columns");
            }
            all = Some(joined);
        }
        Ok(all)
    }

    /// Adds a table and its joins to what is left of them, whose columns end at `start`.
    fn joined(
        &mut self,
        left: Option<Source>,
        table: &TableWithJoins,
        start: usize,
    ) -> Result<Source> {
        let first = self.factor(&table.relation, left.as_ref())?;
        self.refuse_same_name(left.as_ref(), &first)?;
        let mut all = match left {
            Some(left) => join(left, first, JoinKind::Inner, Expr::TRUE),
            None => first,
        };
        for next in &table.joins {
            // GLOBAL says where another system runs the join.
            let AstJoin { relation, global: _, join_operator } = next;
            // Rows of the right side that stay alone can't be made from those on the left.
            let around = Some(&all).filter(|_| !keeps_right(next));
            let right = self.factor(relation, around)?;
            self.refuse_same_name(Some(&all), &right)?;
            all = self.join(all, right, join_operator, start)?;
        }
        Ok(all)
    }

    fn join(
        &mut self,
        left: Source,
        right: Source,
        operator: &JoinOperator,
        start: usize,
    ) -> Result<Source> {
        let (kind, constraint) = match operator {
            JoinOperator::Join(constraint) | JoinOperator::Inner(constraint) => {
                (JoinKind::Inner, constraint)
            }
            JoinOperator::CrossJoin(constraint) => (JoinKind::Inner, constraint),
            JoinOperator::Left(constraint) | JoinOperator::LeftOuter(constraint) => {
                (JoinKind::Left, constraint)
            }
            JoinOperator::Right(constraint) | JoinOperator::RightOuter(constraint) => {
                (JoinKind::Right, constraint)
            }
            JoinOperator::FullOuter(constraint) => (JoinKind::Full, constraint),
            other => return Err(Error::unsupported(format!("The join {other:?}")).into()),
        };
        match constraint {
            JoinConstraint::None => Ok(join(left, right, kind, Expr::TRUE)),
            JoinConstraint::On(condition) => {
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
            JoinConstraint::Using(names) => {
                let names = names.iter().map(|name| names::parts(name).pop().unwrap_or_default());
                self.join_using(left, right, kind, &names.collect::<Vec<_>>(), start)
            }
            JoinConstraint::Natural => {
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
            JoinConstraint::UsingAlias(..) => Err(Error::unsupported("JOIN … USING … AS").into()),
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
                JoinKind::Inner | JoinKind::Left => {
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

    fn factor(&mut self, factor: &TableFactor, left: Option<&Source>) -> Result<Source> {
        query_clauses::table_factor(factor)?;
        match factor {
            TableFactor::Table { name, alias, args: None, inheritance, sample, .. } => {
                let mut source =
                    self.named(name, alias.as_ref(), sample.as_ref(), inheritance.as_ref())?;
                if matches!(inheritance, Some(TableInheritance::Only { .. }))
                    && self.relation(name).is_ok_and(|table| table.partitioning.is_some())
                {
                    source.node = source.node.filtered(Expr::FALSE);
                }
                Ok(source)
            }
            TableFactor::Table { name, alias, args: Some(args), with_ordinality, .. } => {
                self.function_source(name, &args.args, alias.as_ref(), *with_ordinality, left)
            }
            TableFactor::Function { name, args, alias, with_ordinality, .. } => {
                self.function_source(name, args, alias.as_ref(), *with_ordinality, left)
            }
            TableFactor::UNNEST { array_exprs, alias, with_ordinality, .. } => {
                let calls =
                    array_exprs.iter().map(|array| ScanCall::Builtin("unnest", vec![array]));
                let calls = calls.collect();
                self.function_scan(calls, "unnest", alias.as_ref(), *with_ordinality, left)
            }
            TableFactor::Derived { lateral, subquery, alias, .. } => {
                let around = left.filter(|_| *lateral).map(|left| left.columns.clone());
                let is_lateral = around.is_some();
                let (keys, name) =
                    (self.calls.keys, alias.as_ref().map(|it| names::folded(&it.name)));
                self.checks.is_locked =
                    self.calls.locked.includes(name.as_deref().unwrap_or_default());
                let bound = match around {
                    Some(columns) => self.in_scope(columns, |it| it.query_with(subquery, keys)),
                    None => self.query_with(subquery, keys),
                }?
                .settled();
                let mut source = derived(bound, name);
                source.lateral = is_lateral;
                rename(&mut source.columns, alias.as_ref());
                Ok(source)
            }
            TableFactor::NestedJoin { table_with_joins, alias } => {
                let mut source = self.joined(None, table_with_joins, 0)?;
                if let Some(alias) = alias {
                    let name = names::folded(&alias.name);
                    source.columns.iter_mut().for_each(|column| column.table = Some(name.clone()));
                }
                rename(&mut source.columns, alias.as_ref());
                Ok(source)
            }
            other => Err(Error::unsupported(format!("FROM {other}")).into()),
        }
    }

    /// A table of WITH, a system relation, a table or a view.
    fn named(
        &mut self,
        name: &ast::ObjectName,
        alias: Option<&TableAlias>,
        sample: Option<&TableSampleKind>,
        inheritance: Option<&TableInheritance>,
    ) -> Result<Source> {
        let parts = names::parts(name);
        let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
        let shown = alias.map(|alias| names::folded(&alias.name));
        let plain = parts.last().copied().unwrap_or_default();
        let table = shown.clone().unwrap_or_else(|| plain.to_owned());
        let (mut stored, mut sample) = (None, sample);
        let mut source = if let [only] = parts[..]
            && let Some(found) = self.common_tables.iter().rfind(|found| found.name == only)
        {
            let found = found.clone();
            *self.kept.entry(found.id).or_default() += 1;
            if found.varies {
                self.reach = self.reach.min(found.depth);
            }
            derived(Bound { node: Node::Kept(found.id), columns: found.columns }, Some(table))
        } else if let [only] = parts[..]
            && let Some(given) = self.given_table(only)
        {
            let (node, columns) = (Node::Kept(given.id), given.columns.clone());
            derived(Bound { node, columns }, Some(table))
        } else if let Some(query) = crate::catalog::system_views::find(&parts) {
            derived(self.view(query)?.in_byte_order(), Some(table))
        } else if let Some(relation) = self.system_relation(&parts)? {
            let source = self.system_source(relation, &table)?;
            match sample.take_if(|_| system::is_table(relation.oid)) {
                Some(sample) => self.sampled(source, sample)?,
                None => source,
            }
        } else {
            let mut relation = self.relation(name)?;
            if matches!(inheritance, Some(TableInheritance::Only { .. })) {
                relation = super::partitioned::without_children(relation);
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
            self.note_source(name.span(), relation, &table, alias, &source.columns);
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
                let query = relation.query.as_deref().unwrap_or_default();
                let bound = self.as_owner_of(relation, |it| it.view_with(query, it.calls.keys))?;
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
        Ok(self.view(view.query.as_deref().unwrap_or_default())?.node)
    }

    /// Binds a stored query, which sees nothing of the one around it.
    pub(super) fn view(&mut self, text: &str) -> Result<Bound> {
        self.view_with(text, Keys::Omitted)
    }

    fn view_with(&mut self, text: &str, keys: Keys) -> Result<Bound> {
        let parsed = parser::parse(text)?.pop().map(|parsed| parsed.command);
        let Some(Command::Statement(statement)) = parsed else {
            return refuse(state::SYNTAX_ERROR, "a view holds no query");
        };
        let ast::Statement::Query(query) = *statement else {
            return refuse(state::SYNTAX_ERROR, "a view holds no query");
        };
        self.in_stored_text(|binder| binder.query_with(&query, keys).map(Bound::settled))
    }

    /// Binds the text of a view or policy.
    pub(super) fn in_stored_text<T>(
        &mut self,
        inside: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.opened_views += 1;
        if self.opened_views > crate::limits::VIEWS {
            return refuse(state::TOO_COMPLEX, "the statement reads too many views");
        }
        self.context.burn(100)?;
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
        let with_key = self.calls.with_keys || self.reads_keys;
        let columns = table_columns(relation, table, with_key);
        Source::new(Node::Scan(Scan::of(relation, with_key)), columns)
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
        let mut source = functions_source(vec![(call, fields)], table, table, false);
        own(&mut source.columns, relation.oid);
        Ok(source)
    }

    fn function_source(
        &mut self,
        name: &ast::ObjectName,
        arguments: &[FunctionArg],
        alias: Option<&TableAlias>,
        ordinality: bool,
        left: Option<&Source>,
    ) -> Result<Source> {
        if names::parts(name) == [parser::ROWS_FROM] {
            return self.functions_side_by_side(arguments, alias, ordinality, left);
        }
        let with_rows = with_whole_rows(arguments);
        let arguments = with_rows.as_deref().unwrap_or(arguments);
        if let Some(found) = self.routines_named(name, arguments.len())? {
            let arguments = arguments.iter().map(program_call::argument);
            let arguments = arguments.collect::<Result<Vec<_>, Error>>()?;
            let calls = vec![ScanCall::Stored(name, found, arguments)];
            let name = names::parts(name).pop().unwrap_or_default();
            return self.function_scan(calls, &name, alias, ordinality, left);
        }
        let name = names::parts(name).pop().unwrap_or_default();
        let value = |argument: &'_ FunctionArg| match argument {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => Ok(value.clone()),
            other => Err(Error::unsupported(format!("The argument {other}"))),
        };
        let values = arguments.iter().map(value).collect::<Result<Vec<Ast>, Error>>()?;
        if let Some(relation) = self.view_behind(&name, &values)?.filter(|_| !ordinality) {
            let own = plain_alias(&name);
            return self.named(&relation, Some(alias.unwrap_or(&own)), None, None);
        }
        // `unnest(a, b)` puts the elements of both side by side.
        let calls = match name.as_str() {
            "unnest" => {
                values.iter().map(|value| ScanCall::Builtin("unnest", vec![value])).collect()
            }
            _ => vec![ScanCall::Builtin(name.as_str(), values.iter().collect())],
        };
        self.function_scan(calls, &name, alias, ordinality, left)
    }

    /// ROWS FROM (f(), g()).
    fn functions_side_by_side(
        &mut self,
        functions: &[FunctionArg],
        alias: Option<&TableAlias>,
        ordinality: bool,
        left: Option<&Source>,
    ) -> Result<Source> {
        let (mut calls, mut first) = (Vec::new(), String::new());
        for function in functions {
            let FunctionArg::Unnamed(FunctionArgExpr::Expr(Ast::Function(function))) = function
            else {
                return Err(Error::unsupported(format!("{function} in ROWS FROM")).into());
            };
            let ast::FunctionArguments::List(list) = &function.args else {
                return Err(Error::unsupported(format!("{function} in ROWS FROM")).into());
            };
            if first.is_empty() {
                first = names::parts(&function.name).pop().unwrap_or_default();
            }
            calls.push(match self.routines_named(&function.name, list.args.len())? {
                Some(found) => {
                    let arguments = list.args.iter().map(program_call::argument);
                    let arguments = arguments.collect::<Result<Vec<_>, Error>>()?;
                    ScanCall::Stored(&function.name, found, arguments)
                }
                None => {
                    let values = super::function_call::plain_arguments(function);
                    let values = values
                        .ok_or_else(|| Error::unsupported(format!("{function} in ROWS FROM")))?;
                    let name = function.name.0.last().and_then(|part| part.as_ident());
                    ScanCall::Builtin(name.map_or("", |name| name.value.as_str()), values)
                }
            });
        }
        self.function_scan(calls, &first, alias, ordinality, left)
    }

    fn function_scan(
        &mut self,
        calls: Vec<ScanCall<'_>>,
        name: &str,
        alias: Option<&TableAlias>,
        ordinality: bool,
        left: Option<&Source>,
    ) -> Result<Source> {
        let outer = std::mem::replace(&mut self.calls.scanning, true);
        self.wanted_fields = self.named_fields(alias)?;
        let place = Place::Other("functions in FROM");
        let bind = |binder: &mut Self| {
            binder.in_scope(Vec::new(), |binder| {
                let mut bound = Vec::new();
                for call in &calls {
                    let call = match call {
                        ScanCall::Builtin(name, arguments) => binder.call_over(name, arguments)?,
                        ScanCall::Stored(name, found, arguments) => {
                            binder.call_one_of(name, found, arguments)?
                        }
                    };
                    let fields = match binder.fields_of(&call)? {
                        Some(fields) => Some(fields),
                        None => binder.fields_of_alias(&call, alias)?,
                    };
                    bound.push((call, fields));
                }
                Ok(bound)
            })
        };
        let bound = match left {
            Some(left) => self.at(place, |binder| binder.in_scope(left.columns.clone(), bind)),
            None => self.at(place, bind),
        };
        self.calls.scanning = outer;
        let table = alias.map_or_else(|| name.to_owned(), |alias| names::folded(&alias.name));
        let own_name = match &calls[..] {
            [ScanCall::Stored(_, found, _)] => found.first().and_then(|found| {
                let mut outputs = found.outputs().filter(|output| !output.name.is_empty());
                outputs.next().filter(|_| found.outputs().count() == 1)
            }),
            _ => None,
        };
        let column = match name {
            _ if own_name.is_some() => own_name.map_or_else(String::new, |own| own.name.clone()),
            // These name their result themselves.
            "json_array_elements"
            | "jsonb_array_elements"
            | "json_array_elements_text"
            | "jsonb_array_elements_text" => "value".to_owned(),
            _ if alias.is_some() => table.clone(),
            name => name.to_owned(),
        };
        let mut source = functions_source(bound?, &table, &column, ordinality);
        source.lateral = left.is_some();
        rename(&mut source.columns, alias);
        Ok(source)
    }
}

impl Binder<'_> {
    /// `f() AS t(a int, b text)` tells what the records have that a function returns.
    fn fields_of_alias(
        &mut self,
        call: &Typed,
        alias: Option<&TableAlias>,
    ) -> Result<Option<Fields>> {
        if call.data_type.oid != oid::RECORD {
            return Ok(None);
        }
        match self.named_fields(alias)? {
            None => refuse(state::SYNTAX_ERROR, program_call::NO_COLUMNS),
            fields => Ok(fields),
        }
    }

    /// The columns of an alias that have types.
    fn named_fields(&mut self, alias: Option<&TableAlias>) -> Result<Option<Fields>> {
        let columns = alias.map_or(&[][..], |alias| &alias.columns);
        let field = |column: &ast::TableAliasColumnDef| {
            let data_type = column.data_type.as_ref()?;
            Some(self.data_type(data_type).map(|kind| (names::folded(&column.name), kind)))
        };
        let fields = columns.iter().filter_map(field).collect::<Result<Fields>>()?;
        Ok((!fields.is_empty()).then_some(fields))
    }
}

/// Rows of functions; one that returns records has a column per field.
fn functions_source(
    calls: Vec<(Typed, Option<Fields>)>,
    table: &str,
    name: &str,
    ordinality: bool,
) -> Source {
    let (mut columns, mut widths, mut exprs) = (Vec::new(), Vec::new(), Vec::new());
    let mut add = |name: &str, data_type| {
        columns.push(ScopeColumn::new(Some(table), name.to_owned(), data_type, (0, 0)));
    };
    for (call, fields) in calls {
        match fields {
            Some(fields) => {
                fields.iter().for_each(|(name, data_type)| add(name, *data_type));
                widths.push(fields.len());
            }
            None => {
                add(name, DataType { modifier: -1, ..call.data_type });
                widths.push(0);
            }
        }
        exprs.push(call.expr);
    }
    if ordinality {
        add("ordinality", DataType::INT8);
    }
    if let [only] = &mut columns[..] {
        only.is_result = widths == [0];
    }
    Source::new(Node::FunctionScan { calls: exprs, widths, ordinality }, columns)
}

pub(super) fn table_columns(relation: &Relation, table: &str, with_key: bool) -> Vec<ScopeColumn> {
    let column = |(position, column): (usize, &crate::catalog::Column)| {
        let origin = (relation.oid, i16::try_from(position + 1).unwrap_or(0));
        let (table, name) = match column.dropped {
            true => (None, String::new()),
            false => (Some(table), column.name.clone()),
        };
        let known = ScopeColumn::new(table, name, column.data_type, origin);
        ScopeColumn { hidden: column.dropped, ..known }
    };
    let columns = relation.columns.iter().enumerate().map(column);
    let key = || system_column(table, relation.oid, ROW_KEY, oid::TID);
    columns.chain(with_key.then(key)).collect()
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
        column.origin = (relation, number);
    }
}

/// `AS t(a, b)` names the first columns.
fn rename(columns: &mut [ScopeColumn], alias: Option<&TableAlias>) {
    let Some(alias) = alias else { return };
    let visible = columns.iter_mut().filter(|column| !column.hidden);
    for (column, named) in visible.zip(&alias.columns) {
        column.name = names::folded(&named.name);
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
