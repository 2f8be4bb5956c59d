//! CREATE TABLE.
//!
//! It works in two passes, so that its parts may name each other in any order: first all columns
//! with their sequences, then defaults, generation expressions and constraints.

pub(super) mod table_like;

use std::sync::Arc;

use sql_syntax::definition::{
    self as syntax, ColumnDef, ColumnOption, CreateTable, CreateTableAs, IdentityDef, NewTable,
    RowSource, TableConstraint, TableElement,
};
use sql_syntax::tree::{self as ast, TypeName};
use sql_syntax::visit::{self, Flow};
use sql_types::error::{Error, SqlState, state};
use sql_types::value::data_type::oid::RECORD;
use sql_types::value::data_type::{
    DataType, builtin, display_name, element_of, is_integer, oid, relation_of_rows,
};

use super::constraints::{self, Table};
use super::inheritance::{Checks, parents};
use super::rebuild::{Work, finish_witnesses};
use super::{any_target, partitions, sequences, skipping, storage_options, whole_rows};
use crate::bind::definitions::{Site, stored_expression};
use crate::bind::{self, Binder};
use crate::catalog::{Catalog, Column, Identity, OnCommit, Relation, RelationKind};
use crate::command::Command;
use crate::context::Context;
use crate::limits;
use crate::names::{folded, parts};
use crate::outcome::{Result, refuse};
use crate::plan::Node;
use crate::session::prepared_plan;
use crate::write::TableWriter;

pub(super) fn run(context: &mut Context, create: &CreateTable) -> Result<()> {
    let mut new_partition = None;
    let work = context.change_catalog(|context, catalog| {
        let Some(mut relation) = empty(context, catalog, &create.table, RelationKind::Table)?
        else {
            return Ok(Work::default());
        };
        let parent = create.partition_of.as_ref();
        let parent = parent.map(|(parent, _)| partitions::find_parent(context, catalog, parent));
        let parent = parent.transpose()?;
        if let Some(parent) = &parent {
            relation.columns = partitions::columns_of(parent);
        }
        parents::add_columns(context, catalog, &mut relation, create)?;
        let (mut later, mut likes) = (SecondPass::default(), Vec::new());
        for element in &create.elements {
            match element {
                TableElement::Column(column) => {
                    parents::define_column(context, catalog, &mut relation, column, &mut later)?;
                }
                TableElement::ColumnOptions { name, options } => {
                    let position = bind::column_of(&relation, &folded(name))?;
                    apply_options(context, catalog, &mut relation, position, options, &mut later)?;
                }
                TableElement::Like(like) => {
                    likes.push(table_like::add_columns(context, catalog, &mut relation, like)?);
                }
                TableElement::Constraint(constraint) => later.constraints.push(constraint),
            }
        }
        let mut table = Table { relation, work: Work::default() };
        let mut draft = catalog.clone();
        draft.put_relation(table.relation.clone());
        binding_in(context, draft, |context| {
            later.bind_values(context, &mut table.relation)?;
            if let Some(by) = &create.partition_by {
                let partitioning = partitions::partitioning(context, &table.relation, by)?;
                table.relation.partitioning = Some(partitioning);
            }
            likes.iter().try_for_each(|like| table_like::finish(catalog, &mut table, like))?;
            constraints::add_all(context, catalog, &mut table, later.constraints)
        })?;
        if let (Some(parent), Some((_, bound))) = (&parent, &create.partition_of) {
            partitions::join(context, catalog, parent, &mut table, bound, Checks::AreAdded)?;
            new_partition = Some((parent.clone(), table.relation.oid));
        }
        parents::add_checks(context, catalog, &mut table)?;
        let inherited = table.relation.parents.clone();
        catalog.put_relation(table.relation);
        catalog.renew_parents(&inherited);
        Ok(table.work)
    })?;
    finish_witnesses(context, &work)?;
    match new_partition {
        Some((parent, new)) => partitions::check_default(context, &parent, new),
        None => Ok(()),
    }
}

/// What the definitions of columns leave to be done once all columns exist.
#[derive(Default)]
pub(super) struct SecondPass<'a> {
    /// Defaults and generation expressions, by the positions of their columns.
    values: Vec<(usize, &'a ast::Expr)>,
    pub(super) constraints: Vec<&'a TableConstraint>,
}

impl SecondPass<'_> {
    pub(super) fn bind_values(&self, context: &mut Context, table: &mut Relation) -> Result<()> {
        for &(position, value) in &self.values {
            let column = &mut table.columns[position];
            if column.generated {
                make_generated(context, table, position, value)?;
                continue;
            }
            let text = default_text(context, column, value)?;
            // NULL is what a column has without a default, unless its domain has one. PostgreSQL
            // also keeps it for a type with a modifier.
            let is_plain = column.domain.is_none() && column.data_type.modifier == -1;
            let is_null = text.starts_with("NULL::") && is_plain;
            column.default = (!is_null).then_some(text);
        }
        Ok(())
    }
}

/// Resolves names in a catalog that is being changed, such as those of new sequences.
pub(super) fn binding_in<T>(
    context: &mut Context,
    draft: Catalog,
    bind: impl FnOnce(&mut Context) -> T,
) -> T {
    let known = std::mem::replace(&mut context.known_catalog, Arc::new(draft));
    let bound = bind(context);
    context.known_catalog = known;
    bound
}

/// A relation without columns; `None` if there is one with this name, and that is fine.
pub(super) fn empty(
    context: &mut Context,
    catalog: &mut Catalog,
    new: &NewTable,
    kind: RelationKind,
) -> Result<Option<Relation>> {
    let (schema, name) = any_target(catalog, context, &new.name, new.is_temporary)?;
    if new.on_commit.is_some() && schema != crate::catalog::temporary::SCHEMA {
        let message = "ON COMMIT can only be used on temporary tables";
        return refuse(state::INVALID_TABLE_DEFINITION, message);
    }
    if catalog.is_taken(schema, &name) {
        let message = format!("relation \"{name}\" already exists");
        if new.if_not_exists {
            skipping(context, state::DUPLICATE_TABLE, message + ", skipping");
            return Ok(None);
        }
        return refuse(state::DUPLICATE_TABLE, message);
    }
    let mut relation = Relation::new(catalog.take_oid_in(schema), schema, name, kind);
    relation.options = storage_options(&new.parameters);
    relation.on_commit = match new.on_commit {
        None | Some(syntax::OnCommit::PreserveRows) => None,
        Some(syntax::OnCommit::DeleteRows) => Some(OnCommit::DeleteRows),
        Some(syntax::OnCommit::Drop) => Some(OnCommit::Drop),
    };
    Ok(Some(relation))
}

fn serial(data_type: &TypeName) -> Option<DataType> {
    match parts(&data_type.name).last().filter(|_| !data_type.is_array).map(String::as_str) {
        Some("serial" | "serial4") => Some(DataType::INT4),
        Some("bigserial" | "serial8") => Some(DataType::INT8),
        Some("smallserial" | "serial2") => {
            Some(DataType::plain(sql_types::value::data_type::oid::INT2))
        }
        _ => None,
    }
}

/// Adds a column and its sequence. Its expressions and constraints are left for later.
pub(super) fn add_column<'a>(
    context: &mut Context,
    catalog: &mut Catalog,
    relation: &mut Relation,
    definition: &'a ColumnDef,
    later: &mut SecondPass<'a>,
) -> Result<()> {
    let name = folded(&definition.name);
    if relation.column_named(&name).is_some() {
        let message = format!("column \"{name}\" specified more than once");
        return refuse(state::DUPLICATE_COLUMN, message);
    }
    if relation.columns.len() >= limits::COLUMNS {
        return refuse(state::TOO_MANY_COLUMNS, "tables can have at most 1600 columns");
    }
    let serial = serial(&definition.data_type.name);
    refuse_second_value(relation, definition, serial.is_some())?;
    let (data_type, domain) = match serial {
        Some(data_type) => (data_type, None),
        None => super::declared_type(context, &definition.data_type)?,
    };
    refuse_unstorable(context, &name, data_type)?;
    let position = relation.columns.len();
    relation.columns.push(Column {
        domain,
        not_null: serial.is_some(),
        ..Column::new(name, data_type)
    });
    if serial.is_some() {
        let default = sequences::create_owned(context, catalog, relation, position, &[])?;
        relation.columns[position].default = Some(default);
    }
    apply_options(context, catalog, relation, position, &definition.options, later)
}

/// A column gets its values from one default, identity or generation expression.
fn refuse_second_value(table: &Relation, column: &ColumnDef, is_serial: bool) -> Result<()> {
    const SOURCES: [(&str, &str); 3] = [
        ("default", "default values"),
        ("identity", "identity specifications"),
        ("generation expression", "generation clauses"),
    ];
    let written = column.options.iter().filter_map(|option| match option {
        ColumnOption::Default(_) => Some(0),
        ColumnOption::Identity(_) => Some(1),
        ColumnOption::Generated(_) => Some(2),
        ColumnOption::NotNull | ColumnOption::Constraint(_) => None,
    });
    let mut sources = written.chain(is_serial.then_some(0));
    let Some((one, other)) = sources.next().zip(sources.next()) else { return Ok(()) };
    let what = match (one == other, one) {
        (true, 1) => format!("multiple {}", SOURCES[one].1),
        (true, _) => format!("multiple {} specified", SOURCES[one].1),
        _ => format!(
            "both {} and {} specified",
            SOURCES[one.min(other)].0,
            SOURCES[one.max(other)].0
        ),
    };
    let (column, table) = (folded(&column.name), &table.name);
    refuse(state::SYNTAX_ERROR, format!("{what} for column \"{column}\" of table \"{table}\""))
}

/// For the columns of a query. A `record` would be read back without its fields.
pub(super) fn refuse_unstorable_rows(context: &mut Context, columns: &[Column]) -> Result<()> {
    for Column { name, data_type, .. } in columns {
        let kind = element_of(data_type.oid).unwrap_or(data_type.oid);
        if kind == RECORD || relation_of_rows(kind).is_some() {
            refuse_unstorable(context, name, *data_type)?;
        }
    }
    Ok(())
}

pub(super) fn refuse_unstorable(
    context: &mut Context,
    column: &str,
    data_type: DataType,
) -> Result<()> {
    if builtin(data_type.oid).is_some_and(|found| found.kind == 'p') {
        let message = format!("column \"{column}\" has pseudo-type {}", display_name(data_type));
        return refuse(state::INVALID_TABLE_DEFINITION, message);
    }
    let kind = element_of(data_type.oid).unwrap_or(data_type.oid);
    if matches!(kind, oid::PG_SNAPSHOT | oid::TXID_SNAPSHOT) {
        return super::require_level_8(context, "a column with a snapshot");
    }
    if kind == oid::PG_LSN {
        return super::require_level_7(context, "a column of the type pg_lsn");
    }
    if relation_of_rows(kind).is_some() {
        return super::require_level_6(context, "a column of a composite type");
    }
    Ok(())
}

fn apply_options<'a>(
    context: &mut Context,
    catalog: &mut Catalog,
    relation: &mut Relation,
    position: usize,
    options: &'a [ColumnOption],
    later: &mut SecondPass<'a>,
) -> Result<()> {
    for option in options {
        let column = &mut relation.columns[position];
        match option {
            ColumnOption::NotNull => column.not_null = true,
            ColumnOption::Default(value) | ColumnOption::Generated(value) => {
                let is_generated = matches!(option, ColumnOption::Generated(_));
                if column.generated && !is_generated {
                    return Err(parents::default_of_generated(&column.name).into());
                }
                // Until the second pass, it only tells that the column has a value of its own.
                (column.default, column.generated) = (Some("NULL".to_owned()), is_generated);
                later.values.push((position, value));
            }
            ColumnOption::Constraint(constraint) => later.constraints.push(constraint),
            ColumnOption::Identity(identity) => {
                make_identity(context, catalog, relation, position, identity)?;
            }
        }
    }
    Ok(())
}

/// A virtual column is stored too: its expression is immutable, so it has the same values.
pub(super) fn make_generated(
    context: &mut Context,
    relation: &mut Relation,
    position: usize,
    value: &sql_syntax::tree::Expr,
) -> Result<()> {
    let (kind, columns) =
        (relation.columns[position].data_type, crate::write::named_columns(relation));
    if whole_rows::is_in(relation, value) {
        let message = "cannot use whole-row variable in column generation expression";
        let detail = "This would cause the generated column to depend on its own value.";
        return Err(Error::new(SqlState("42P17"), message).detail(detail).into());
    }
    let bound = bind::bind_over(context, value, &columns, kind)?;
    refuse_generated(relation, &bound.columns())?;
    let refusal = "generation expression is not immutable";
    let text = super::immutable::stored(context, relation, value, kind, refusal)?;
    relation.columns[position].default = Some(text);
    relation.columns[position].generated = true;
    Ok(())
}

fn refuse_generated(relation: &Relation, used: &[usize]) -> Result<()> {
    let mut used = used.iter().map(|&column| &relation.columns[column]);
    let Some(column) = used.find(|column| column.generated) else { return Ok(()) };
    let message =
        format!("cannot use generated column \"{}\" in column generation expression", column.name);
    let detail = "A generated column cannot reference another generated column.";
    Err(Error::new(SqlState("42P17"), message).detail(detail).into())
}

pub(super) fn make_identity(
    context: &mut Context,
    catalog: &mut Catalog,
    relation: &mut Relation,
    position: usize,
    identity: &IdentityDef,
) -> Result<()> {
    let default = sequences::create_owned(context, catalog, relation, position, &identity.options)?;
    let column = &mut relation.columns[position];
    column.default = Some(default);
    column.not_null = true;
    if !is_integer(column.data_type.oid) {
        let message = "identity column type must be smallint, integer, or bigint";
        return refuse(state::INVALID_PARAMETER_VALUE, message);
    }
    column.identity = Some(if identity.always { Identity::Always } else { Identity::ByDefault });
    Ok(())
}

/// Checks a default, and returns the text that is stored.
pub(super) fn default_text(
    context: &mut Context,
    column: &Column,
    value: &ast::Expr,
) -> Result<String> {
    refuse_columns(value, "DEFAULT")?;
    let mut binder = Binder::of_kept(context);
    let typed = binder.in_scope(Vec::new(), |binder| binder.expression(value))?;
    binder.assigned(typed, column)?;
    stored_expression(context, Site::Default(column.data_type), value)
}

/// For an expression that has no row. The usual mistake is a text in double quotes.
pub(super) fn refuse_columns(value: &ast::Expr, place: &str) -> Result<()> {
    let has_column = visit::Node::Expr(value).walk(&mut |node| match node {
        visit::Node::Query(_) => Flow::Skip,
        visit::Node::Expr(expr) if matches!(expr.kind, ast::ExprKind::Column(_)) => Flow::Stop,
        _ => Flow::Descend,
    });
    if has_column {
        let message = format!("cannot use column reference in {place} expression");
        return refuse(state::FEATURE_NOT_SUPPORTED, message);
    }
    Ok(())
}

/// Returns the number of rows, if the query has run.
pub(super) fn create_as(context: &mut Context, create: &CreateTableAs) -> Result<Option<usize>> {
    let prepared;
    let query = match &create.source {
        RowSource::Query(query) => query,
        RowSource::Execute { name, parameters } => {
            prepared = prepared_plan(&name.value, parameters, &mut Default::default(), context)?.0;
            context.statement.run.command = Some(prepared.clone());
            match &prepared.command {
                Command::Query(query) if !query.body.is_write() => query,
                _ => return refuse(state::WRONG_OBJECT_TYPE, "prepared statement is not a SELECT"),
            }
        }
    };
    let bound = bind::query_with_keys(context, query)?;
    for (column, written) in bound.columns.iter().zip(&create.types) {
        let found = DataType::new(column.data_type.oid, column.data_type.modifier);
        if found != bind::data_type(context, written)? {
            let message = "a column's type in CREATE TABLE AS is not valid in PostgreSQL";
            return refuse(state::SYNTAX_ERROR, message);
        }
    }
    let created = context.change_catalog(|context, catalog| {
        let Some(mut relation) = empty(context, catalog, &create.table, RelationKind::Table)?
        else {
            return Ok(None);
        };
        relation.columns =
            super::views::columns_of_query(context, &create.columns, &bound.columns)?;
        refuse_unstorable_rows(context, &relation.columns)?;
        let oid = relation.oid;
        catalog.put_relation(relation);
        Ok(Some(oid))
    })?;
    let table = created.and_then(|oid| context.known_catalog.relation(oid).cloned());
    table.filter(|_| create.with_data).map(|table| fill(context, &table, bound.node)).transpose()
}

/// Writes the rows of a query into a new table, and returns how many there are.
pub(super) fn fill(context: &mut Context, table: &Arc<Relation>, query: Node) -> Result<usize> {
    let writer = TableWriter::new(context, table)?.without_domains();
    let root = crate::planner::plan_query(query, context)?;
    super::rebuild::insert_all(context, &writer, &root)
}
