//! CREATE TABLE.

use std::sync::Arc;

use sql_types::error::{Error, SqlState, state};
use sql_types::value::data_type::{
    DataType, builtin, display_name, element_of, is_integer, relation_of_rows,
};
use sqlparser::ast::{
    self, ColumnDef, ColumnOption, ColumnOptionDef, CreateTableOptions, GeneratedAs,
    SequenceOptions, TableConstraint,
};

use super::constraints::{self, Table};
use super::expression_text::Writer;
use super::inheritance::{Checks, parents};
use super::rebuild::{Work, finish_witnesses};
use super::{any_target, partitions, sequences, skipping, table_like};
use crate::bind::{self, Binder};
use crate::catalog::{Catalog, Column, Identity, OnCommit, Relation, RelationKind};
use crate::context::Context;
use crate::limits;
use crate::names::{folded, parts};
use crate::outcome::{Result, refuse};
use crate::parser::LIKE_COLUMN;
use crate::parser::collated_type;
use crate::parser::query_clauses::foreign;
use crate::plan::Node;
use crate::write::TableWriter;

/// Returns the command tag, which tells how many rows CREATE TABLE AS has written.
pub(super) fn run(context: &mut Context, create: &ast::CreateTable) -> Result<String> {
    let on_commit = on_commit(create)?;
    if let Some(query) = &create.query {
        return create_as(context, create, query, on_commit);
    }
    let mut new_partition = None;
    let work = context.change_catalog(|context, catalog| {
        let Some(mut relation) = empty(context, catalog, create)? else {
            return Ok(Work::default());
        };
        relation.on_commit = on_commit;
        relation.options = storage_options(&create.table_options);
        let parent = create.partition_of.as_ref();
        let parent = parent.map(|parent| partitions::find_parent(context, catalog, parent));
        let parent = parent.transpose()?;
        if let Some(parent) = &parent {
            relation.columns = partitions::columns_of(parent);
        }
        parents::add_columns(context, catalog, &mut relation, create)?;
        let (mut later, mut likes) = (Vec::new(), Vec::new());
        for definition in &create.columns {
            if definition.name.value == LIKE_COLUMN {
                likes.push(table_like::add_columns(context, catalog, &mut relation, definition)?);
                continue;
            }
            match &parent {
                Some(_) => change_column(context, catalog, &mut relation, definition, &mut later)?,
                None => {
                    parents::define_column(context, catalog, &mut relation, definition, &mut later)?
                }
            }
        }
        if let Some(by) = &create.partition_by {
            relation.partitioning = Some(partitions::partitioning(context, &relation, by)?);
        }
        later.extend(create.constraints.iter().cloned());
        // A table may refer to a key of its own that is written behind.
        later.sort_by_key(|one| matches!(one, TableConstraint::ForeignKey(_)));
        let mut table = Table { relation, work: Work::default() };
        likes.iter().for_each(|like| table_like::finish(catalog, &mut table, like));
        for constraint in &later {
            constraints::add(context, catalog, &mut table, constraint, false)?;
        }
        if let (Some(parent), Some(values)) = (&parent, &create.for_values) {
            let checks = Checks::AreAdded;
            partitions::join(context, catalog, parent, &mut table, values, checks)?;
            new_partition = Some((parent.clone(), table.relation.oid));
        }
        parents::add_checks(context, catalog, &mut table)?;
        let inherited = table.relation.parents.clone();
        catalog.put_relation(table.relation);
        catalog.renew_parents(&inherited);
        Ok(table.work)
    })?;
    finish_witnesses(context, &work)?;
    if let Some((parent, new)) = new_partition {
        partitions::check_default(context, &parent, new)?;
    }
    Ok("CREATE TABLE".to_owned())
}

fn on_commit(create: &ast::CreateTable) -> Result<Option<OnCommit>> {
    if create.on_commit.is_some() && !create.temporary {
        let message = "ON COMMIT can only be used on temporary tables";
        return refuse(state::INVALID_TABLE_DEFINITION, message);
    }
    Ok(match &create.on_commit {
        None | Some(ast::OnCommit::PreserveRows) => None,
        Some(ast::OnCommit::DeleteRows) => Some(OnCommit::DeleteRows),
        Some(ast::OnCommit::Drop) => Some(OnCommit::Drop),
    })
}

/// A table without columns; `None` if there is one with this name, and that is fine.
fn empty(
    context: &mut Context,
    catalog: &mut Catalog,
    create: &ast::CreateTable,
) -> Result<Option<Relation>> {
    let (schema, name) = any_target(catalog, context, &create.name, create.temporary)?;
    if catalog.is_taken(schema, &name) {
        let message = format!("relation \"{name}\" already exists");
        if create.if_not_exists {
            skipping(context, state::DUPLICATE_TABLE, message + ", skipping");
            return Ok(None);
        }
        return refuse(state::DUPLICATE_TABLE, message);
    }
    let oid = catalog.take_oid_in(schema);
    Ok(Some(Relation::new(oid, schema, name, RelationKind::Table)))
}

/// `fillfactor=100` and others, which are shown and have no effect.
pub(super) fn storage_options(options: &CreateTableOptions) -> Vec<String> {
    match options {
        CreateTableOptions::With(options) => options
            .iter()
            .map(|option| option.to_string().replace(" = ", "=").replace('\'', "").to_lowercase())
            .collect(),
        _ => Vec::new(),
    }
}

fn serial(data_type: &ast::DataType) -> Option<DataType> {
    let ast::DataType::Custom(name, _) = data_type else { return None };
    match parts(name).last().map(String::as_str) {
        Some("serial" | "serial4") => Some(DataType::INT4),
        Some("bigserial" | "serial8") => Some(DataType::INT8),
        Some("smallserial" | "serial2") => {
            Some(DataType::plain(sql_types::value::data_type::oid::INT2))
        }
        _ => None,
    }
}

/// Adds a column. Constraints that are written with it are left to be added later.
pub(super) fn add_column(
    context: &mut Context,
    catalog: &mut Catalog,
    relation: &mut Relation,
    definition: &ColumnDef,
    later: &mut Vec<TableConstraint>,
) -> Result<()> {
    let name = folded(&definition.name);
    if relation.column_named(&name).is_some() {
        let message = format!("column \"{name}\" specified more than once");
        return refuse(state::DUPLICATE_COLUMN, message);
    }
    if relation.columns.len() >= limits::COLUMNS {
        return refuse(state::TOO_MANY_COLUMNS, "tables can have at most 1600 columns");
    }
    let serial = serial(&definition.data_type);
    let (data_type, domain) = match serial {
        Some(data_type) => (data_type, None),
        None => Binder::new(context, Vec::new()).type_with_domain(&declared_type(definition))?,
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
    for option in &definition.options {
        let constraint_name = option.name.clone();
        column_option(
            context,
            catalog,
            relation,
            position,
            &option.option,
            constraint_name,
            later,
        )?;
    }
    Ok(())
}

fn declared_type(definition: &ColumnDef) -> ast::DataType {
    let collation = definition.options.iter().find_map(|one| match &one.option {
        // `sqlparser` takes the clause behind a default for a part of it.
        ColumnOption::Collation(collation)
        | ColumnOption::Default(ast::Expr::Collate { collation, .. }) => Some(collation),
        _ => None,
    });
    collated_type(&definition.data_type, collation)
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
    if relation_of_rows(element_of(data_type.oid).unwrap_or(data_type.oid)).is_some() {
        return super::require_level_6(context, "a column of a composite type");
    }
    Ok(())
}

/// What PARTITION OF says about a column that the table has already.
fn change_column(
    context: &mut Context,
    catalog: &mut Catalog,
    relation: &mut Relation,
    definition: &ColumnDef,
    later: &mut Vec<TableConstraint>,
) -> Result<()> {
    let position = bind::column_of(relation, &folded(&definition.name))?;
    for ColumnOptionDef { name, option } in &definition.options {
        column_option(context, catalog, relation, position, option, name.clone(), later)?;
    }
    Ok(())
}

/// A column as the only one of a key.
fn key_column(name: ast::Ident) -> ast::IndexColumn {
    let column = ast::OrderByExpr {
        expr: ast::Expr::Identifier(name),
        options: ast::OrderByOptions::default(),
        with_fill: None,
    };
    ast::IndexColumn { column, operator_class: None }
}

fn column_option(
    context: &mut Context,
    catalog: &mut Catalog,
    relation: &mut Relation,
    position: usize,
    option: &ColumnOption,
    name: Option<ast::Ident>,
    later: &mut Vec<TableConstraint>,
) -> Result<()> {
    let column_name = ast::Ident::with_quote('"', &relation.columns[position].name);
    let key_column = || key_column(column_name.clone());
    match option {
        ColumnOption::Null => {}
        ColumnOption::NotNull => relation.columns[position].not_null = true,
        ColumnOption::Default(value) => {
            let value = crate::parser::split_collation(value).0;
            let text = default_text(context, &relation.columns[position], value)?;
            // NULL is what a column has without a default, unless its domain has one.
            let is_null = text.starts_with("NULL::") && relation.columns[position].domain.is_none();
            relation.columns[position].default = Some(text).filter(|_| !is_null);
        }
        ColumnOption::PrimaryKey(key) => {
            let mut key = key.clone();
            (key.name, key.columns) = (name.or(key.name), vec![key_column()]);
            later.push(TableConstraint::PrimaryKey(key));
        }
        ColumnOption::Unique(key) => {
            let mut key = key.clone();
            (key.name, key.columns) = (name.or(key.name), vec![key_column()]);
            later.push(TableConstraint::Unique(key));
        }
        ColumnOption::ForeignKey(key) => {
            let mut key = key.clone();
            (key.name, key.columns) = (name.or(key.name), vec![column_name]);
            later.push(TableConstraint::ForeignKey(key));
        }
        ColumnOption::Check(check) => {
            let mut check = check.clone();
            check.name = name.or(check.name);
            later.push(TableConstraint::Check(check));
        }
        ColumnOption::Generated { generated_as, sequence_options, generation_expr, .. } => {
            let options = sequence_options.as_deref().unwrap_or_default();
            match generation_expr {
                Some(value) => {
                    let columns = crate::write::named_columns(relation);
                    let kind = relation.columns[position].data_type;
                    let bound = bind::bind_over(context, value, &columns, kind)?;
                    refuse_generated(relation, &bound.columns())?;
                    let refusal = "generation expression is not immutable";
                    let text = super::immutable::stored(context, relation, value, kind, refusal)?;
                    relation.columns[position].default = Some(text);
                    relation.columns[position].generated = true;
                }
                None => {
                    make_identity(context, catalog, relation, position, *generated_as, options)?
                }
            }
        }
        // A collation is a part of the type.
        ColumnOption::Collation(_) | ColumnOption::Comment(_) => {}
        other => return Err(Error::unsupported(format!("The column option {other}")).into()),
    }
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
    generated: GeneratedAs,
    options: &[SequenceOptions],
) -> Result<()> {
    let default = sequences::create_owned(context, catalog, relation, position, options)?;
    let column = &mut relation.columns[position];
    column.default = Some(default);
    column.not_null = true;
    if !is_integer(column.data_type.oid) {
        let message = "identity column type must be smallint, integer, or bigint";
        return refuse(state::INVALID_PARAMETER_VALUE, message);
    }
    column.identity = Some(match generated {
        GeneratedAs::ByDefault => Identity::ByDefault,
        _ => Identity::Always,
    });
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
    Ok(Writer::new(context, &[]).default(value, column.data_type))
}

fn create_as(
    context: &mut Context,
    create: &ast::CreateTable,
    query: &ast::Query,
    on_commit: Option<OnCommit>,
) -> Result<String> {
    let bound = bind::query_with_keys(context, query)?;
    for (position, written) in create.columns.iter().enumerate() {
        let found = bound.columns.get(position).map(|column| column.data_type);
        let found = found.map(|kind| DataType::new(kind.oid, kind.modifier));
        if found != Some(bind::data_type(context, &written.data_type)?) {
            return Err(foreign("a column's type in CREATE TABLE AS").into());
        }
    }
    let created = context.change_catalog(|context, catalog| {
        let Some(mut relation) = empty(context, catalog, create)? else { return Ok(None) };
        relation.on_commit = on_commit;
        relation.options = storage_options(&create.table_options);
        for (position, column) in bound.columns.iter().enumerate() {
            let named = create.columns.get(position).map(|column| folded(&column.name));
            let name = named.unwrap_or_else(|| column.name.clone());
            relation.columns.push(Column::new(name, column.data_type));
        }
        let oid = relation.oid;
        catalog.put_relation(relation);
        Ok(Some(oid))
    })?;
    let table = created.and_then(|oid| context.known_catalog.relation(oid).cloned());
    let Some(table) = table else { return Ok("CREATE TABLE AS".to_owned()) };
    if create.with_data.as_ref().is_some_and(|with| !with.data) {
        return Ok("CREATE TABLE AS".to_owned());
    }
    Ok(format!("SELECT {}", fill(context, &table, bound.node)?))
}

/// Writes the rows of a query into a new table, and returns how many there are.
pub(super) fn fill(context: &mut Context, table: &Arc<Relation>, query: Node) -> Result<usize> {
    let writer = TableWriter::new(context, table)?;
    let root = crate::planner::plan_query(query, context)?;
    super::rebuild::insert_all(context, &writer, &root)
}
