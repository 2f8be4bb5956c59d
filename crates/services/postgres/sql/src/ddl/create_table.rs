//! CREATE TABLE.

pub(super) mod table_like;

use std::sync::Arc;

use sql_syntax::definition::{
    self as syntax, ColumnDef, ColumnOption, CreateTable, CreateTableAs, IdentityDef, NewTable,
    TableConstraint, TableElement,
};
use sql_syntax::tree::{self as ast, TypeName};
use sql_types::error::{Error, SqlState, state};
use sql_types::value::data_type::oid::RECORD;
use sql_types::value::data_type::{
    DataType, builtin, display_name, element_of, is_integer, relation_of_rows,
};

use super::constraints::{self, Table};
use super::inheritance::{Checks, parents};
use super::rebuild::{Work, finish_witnesses};
use super::{any_target, partitions, sequences, skipping, storage_options};
use crate::bind::definitions::{Site, stored_expression};
use crate::bind::{self, Binder};
use crate::catalog::{Catalog, Column, Identity, OnCommit, Relation, RelationKind};
use crate::context::Context;
use crate::limits;
use crate::names::{folded, parts};
use crate::outcome::{Result, refuse};
use crate::plan::Node;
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
        let (mut later, mut likes) = (Vec::new(), Vec::new());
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
                TableElement::Constraint(constraint) => later.push(constraint),
            }
        }
        if let Some(by) = &create.partition_by {
            relation.partitioning = Some(partitions::partitioning(context, &relation, by)?);
        }
        let mut table = Table { relation, work: Work::default() };
        likes.iter().for_each(|like| table_like::finish(catalog, &mut table, like));
        constraints::add_all(context, catalog, &mut table, later)?;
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

/// Adds a column. Constraints that are written with it are left to be added later.
pub(super) fn add_column<'a>(
    context: &mut Context,
    catalog: &mut Catalog,
    relation: &mut Relation,
    definition: &'a ColumnDef,
    later: &mut Vec<&'a TableConstraint>,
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
    if kind == sql_types::value::data_type::oid::PG_LSN {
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
    later: &mut Vec<&'a TableConstraint>,
) -> Result<()> {
    for option in options {
        let column = &mut relation.columns[position];
        match option {
            ColumnOption::NotNull => column.not_null = true,
            ColumnOption::Default(value) => {
                let text = default_text(context, column, value)?;
                // NULL is what a column has without a default, unless its domain has one.
                let is_null = text.starts_with("NULL::") && column.domain.is_none();
                column.default = Some(text).filter(|_| !is_null);
            }
            ColumnOption::Constraint(constraint) => later.push(constraint),
            ColumnOption::Generated(value) => make_generated(context, relation, position, value)?,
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
    let mut binder = Binder::of_kept(context);
    let typed = binder.in_scope(Vec::new(), |binder| binder.expression(value))?;
    binder.assigned(typed, column)?;
    stored_expression(context, Site::Default(column.data_type), value)
}

/// Returns the number of rows, if the query has run.
pub(super) fn create_as(context: &mut Context, create: &CreateTableAs) -> Result<Option<usize>> {
    let bound = bind::query_with_keys(context, &create.query)?;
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
