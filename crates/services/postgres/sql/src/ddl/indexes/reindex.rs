//! REINDEX: which indexes it means, and how one transaction builds them again.
//!
//! A primary key has no entries, so only its collated copy is built. Its table is rewritten if the
//! key has an outdated format. Not here: REINDEX in several transactions (`index_build`).

use std::sync::Arc;

use sql_rows::limits::STAGES_LEVEL;
use sql_syntax::definition::{Reindex, Reindexed};
use sql_syntax::tree::Name;
use sql_types::collation::VERSION;
use sql_types::error::{Error, state};

use super::index_build::IndexId;
use super::key_formats::is_outdated;
use crate::catalog::{Catalog, Index, Relation};
use crate::context::Context;
use crate::ddl::alter_table::change_table;
use crate::ddl::rebuild::{self, Work};
use crate::names::{folded, parts};
use crate::outcome::{Result, refuse};
use crate::partitions::leaves;

/// Runs the statement within the open transaction.
pub(in crate::ddl) fn run(context: &mut Context, statement: &Reindex) -> Result<()> {
    let indexes = groups(context, statement)?.concat();
    // Below that level, the entries of a large index would not fit into a transaction.
    if context.transaction()?.feature_level() < STAGES_LEVEL {
        return Ok(());
    }
    rebuild_now(context, &indexes)
}

/// The indexes to build, as they are committed together: by table, or singly if concurrently.
pub(in crate::ddl) fn groups(
    context: &mut Context,
    statement: &Reindex,
) -> Result<Vec<Vec<IndexId>>> {
    let catalog = context.catalog()?;
    let all = catalog.relations.values().filter(|table| table.partitioning.is_none()).cloned();
    let tables: Vec<Arc<Relation>> = match &statement.object {
        Reindexed::Index(name) => {
            let (table, index) = find_index(context, &catalog, name)?;
            return Ok(leaf_indexes(&catalog, table, index)
                .into_iter()
                .map(|id| vec![id])
                .collect());
        }
        Reindexed::Table(name) => find_tables(context, &catalog, name)?,
        Reindexed::Schema(name) => {
            let name = folded(name);
            let schema =
                catalog.schema_named(&name).ok_or_else(|| Catalog::schema_missing(&name))?;
            all.filter(|table| table.schema == schema).collect()
        }
        Reindexed::Database(Some(name)) | Reindexed::System(Some(name))
            if folded(name) != context.database =>
        {
            let message = "can only reindex the currently open database";
            return refuse(state::FEATURE_NOT_SUPPORTED, message);
        }
        Reindexed::Database(_) => all.collect(),
        Reindexed::System(_) => Vec::new(),
    };
    let (mut groups, level) = (Vec::new(), context.transaction()?.feature_level());
    for table in &tables {
        let mut group = Vec::new();
        let has_work = |one: &&Index| has_entries(table, one) || is_outdated(table, one, level);
        for index in table.indexes.iter().filter(has_work) {
            let id = IndexId { table: table.oid, index: index.oid };
            match (statement.concurrently, index.building) {
                (false, _) => group.push(id),
                (true, false) => groups.push(vec![id]),
                (true, true) => warn_of_invalid(context, &catalog, table, index),
            }
        }
        groups.extend((!group.is_empty()).then_some(group));
    }
    Ok(groups)
}

fn has_entries(table: &Relation, index: &Index) -> bool {
    table.stored_indexes().any(|one| one.oid == index.oid && !one.primary)
}

/// Gives indexes new storages, and fills them.
pub(in crate::ddl) fn rebuild_now(context: &mut Context, indexes: &[IndexId]) -> Result<()> {
    let mut indexes = convert_primary_keys(context, indexes)?;
    let before = context.catalog()?;
    indexes.retain(|id| id.find(&before).is_some_and(|(table, index)| has_entries(table, index)));
    if indexes.is_empty() {
        return Ok(());
    }
    context.refuse_if_read_only("REINDEX")?;
    let mut tables = Vec::new();
    for group in indexes.chunk_by(|one, other| one.table == other.table) {
        let work =
            Work { new_indexes: group.iter().map(|id| id.index).collect(), ..Work::default() };
        tables.extend(before.relation(group[0].table).map(|table| (table, work)));
    }
    context.change_catalog(|context, catalog| {
        for (table, work) in &tables {
            let mut table = Relation::clone(table);
            // Other copies follow their indexes.
            let of_rows =
                table.collated_copies.iter_mut().filter(|it| it.copy_of == Some(table.storage));
            let all = table.indexes.iter_mut().filter(|one| !one.primary).chain(of_rows);
            for index in all.filter(|one| work.new_indexes.contains(&one.oid)) {
                index.collation_version = index.collation_version.and(Some(VERSION));
                index.take_newest_format(context.transaction()?.feature_level());
                rebuild::abandon(context, index.storage)?;
                (index.storage, index.building) = (catalog.take_oid_in(table.schema), false);
            }
            catalog.put_relation(table);
        }
        Ok(())
    })?;
    tables.iter().try_for_each(|(table, work)| rebuild::finish(context, table, work))
}

/// Rewrites the tables whose primary keys are named and outdated. Returns the indexes left to
/// build.
fn convert_primary_keys(context: &mut Context, indexes: &[IndexId]) -> Result<Vec<IndexId>> {
    let (before, level) = (context.catalog()?, context.transaction()?.feature_level());
    let mut left = indexes.to_vec();
    for (table, index) in indexes.iter().filter_map(|id| id.find(&before)) {
        if index.primary && is_outdated(table, index, level) {
            context.refuse_if_read_only("REINDEX")?;
            change_table(context, table, |_, _, table| {
                table.work.rewrite = true;
                Ok(())
            })?;
            let is_invalid = |id: &IndexId| id.find(&before).is_some_and(|(_, it)| it.building);
            left.retain(|id| id.table != table.oid || is_invalid(id));
        }
    }
    Ok(left)
}

/// Gives a table an empty storage of witnesses, so that foreign keys look at its rows again.
pub(crate) fn reset_witnesses(context: &mut Context, table: u32) -> Result<()> {
    context.change_catalog(|context, catalog| {
        let Some(table) = catalog.relation(table).cloned() else { return Ok(()) };
        let Some(old) = table.witness else { return Ok(()) };
        let witness = Some(catalog.take_oid_in(table.schema));
        catalog.put_relation(Relation {
            witness,
            lacks_witnesses: true,
            ..Relation::clone(&table)
        });
        rebuild::abandon(context, old)
    })
}

/// The index with this name and its table, if the name is that of an index.
pub(in crate::ddl) fn index_named<'a>(
    context: &Context,
    catalog: &'a Catalog,
    name: &Name,
) -> Option<(&'a Arc<Relation>, &'a Index)> {
    let parts = parts(name);
    let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
    let index = catalog.find_relation(&parts, &context.settings.search_path)?;
    catalog.index(index)
}

pub(in crate::ddl) fn find_index<'a>(
    context: &mut Context,
    catalog: &'a Catalog,
    name: &Name,
) -> Result<(&'a Arc<Relation>, &'a Index)> {
    if let Some(found) = index_named(context, catalog, name) {
        return Ok(found);
    }
    let other = crate::ddl::find_table(context, name)?;
    refuse(state::WRONG_OBJECT_TYPE, format!("\"{}\" is not an index", other.name))
}

/// The tables that hold the rows of this one.
fn find_tables(
    context: &mut Context,
    catalog: &Catalog,
    name: &Name,
) -> Result<Vec<Arc<Relation>>> {
    let other = match index_named(context, catalog, name) {
        Some((_, index)) => index.name.clone(),
        None => match crate::ddl::find_table(context, name)? {
            table if table.has_rows() => return Ok(leaves(catalog, &table)),
            other => other.name.clone(),
        },
    };
    refuse(state::WRONG_OBJECT_TYPE, format!("\"{other}\" is not a table or materialized view"))
}

/// The indexes that hold the entries of this one.
fn leaf_indexes(catalog: &Catalog, table: &Relation, index: &Index) -> Vec<IndexId> {
    if table.partitioning.is_none() {
        return vec![IndexId { table: table.oid, index: index.oid }];
    }
    let mut found = Vec::new();
    for partition in catalog.partitions_of(table.oid) {
        let parts = partition.indexes.iter().filter(|part| part.parent == Some(index.oid));
        found.extend(parts.flat_map(|part| leaf_indexes(catalog, &partition, part)));
    }
    found
}

/// It may be the copy that another REINDEX has left.
fn warn_of_invalid(context: &mut Context, catalog: &Catalog, table: &Relation, index: &Index) {
    let (schema, name) = (catalog.schema_name(table.schema), &index.name);
    let message =
        format!("cannot reindex invalid index \"{schema}.{name}\" concurrently, skipping");
    context.notice("WARNING", Error::new(state::FEATURE_NOT_SUPPORTED, message));
}
