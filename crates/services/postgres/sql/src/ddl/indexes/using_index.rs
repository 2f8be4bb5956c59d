//! ADD PRIMARY KEY and ADD UNIQUE … USING INDEX: an index becomes that of a constraint.

use sql_syntax::definition::TableConstraint;
use sql_syntax::tree::Ident;
use sql_types::error::{Error, state};

use crate::catalog::{Catalog, ConstraintKind, Index, IndexKey, KeyRule};
use crate::context::Context;
use crate::ddl::constraints::deferral::add_characteristics;
use crate::ddl::constraints::{Table, is_taken, refuse_second_primary_key};
use crate::ddl::rebuild;
use crate::names::folded;
use crate::outcome::{Result, refuse};

/// Reads no rows, unless the key is deferrable. Returns the position of the index.
pub(in crate::ddl) fn add_unique(
    context: &mut Context,
    catalog: &mut Catalog,
    Table { relation: table, work }: &mut Table,
    key: &TableConstraint,
    index: &Ident,
) -> Result<usize> {
    if table.partitioning.is_some() {
        let message =
            "ALTER TABLE / ADD CONSTRAINT USING INDEX is not supported on partitioned tables";
        return refuse(state::FEATURE_NOT_SUPPORTED, message);
    }
    let old = folded(index);
    let Some(position) = table.indexes.iter().position(|index| index.name == old) else {
        if catalog.index_in(table.schema, &old).is_none_or(|(owner, _)| owner.oid == table.oid) {
            return refuse(state::UNDEFINED_OBJECT, format!("index \"{old}\" does not exist"));
        }
        let message = format!("index \"{old}\" does not belong to table \"{}\"", table.name);
        return refuse(state::NOT_IN_PREREQUISITE_STATE, message);
    };
    refuse_unfit(&table.indexes[position])?;
    let new = key.name.as_ref().map_or_else(|| old.clone(), folded);
    if new != old {
        let message = format!(
            "ALTER TABLE / ADD CONSTRAINT USING INDEX will rename index \"{old}\" to \"{new}\""
        );
        context.notice("NOTICE", Error::new(state::SUCCESS, message));
        if is_taken(catalog, table, &new) {
            return refuse(state::DUPLICATE_TABLE, format!("relation \"{new}\" already exists"));
        }
    }
    let index = &mut table.indexes[position];
    (index.constraint, index.name) = (true, new);
    let storage = index.storage;
    add_characteristics(context, index, key.timing)?;
    if index.rule.is_some() {
        rebuild::abandon(context, storage)?;
        index.storage = catalog.take_oid_in(table.schema);
        work.new_indexes.push(index.oid);
    }
    Ok(position)
}

/// Rewrites the table, since its rows lie in the order of the primary key.
pub(in crate::ddl) fn add_primary_key(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Table,
    key: &TableConstraint,
    index: &Ident,
) -> Result<()> {
    let position = add_unique(context, catalog, table, key, index)?;
    let Table { relation, work } = table;
    refuse_second_primary_key(relation)?;
    let mut index = relation.indexes.remove(position);
    for column in index.keys.iter().filter_map(|key| key.column) {
        relation.columns[column].not_null = true;
    }
    if index.rule.is_some() {
        (index.rule, work.validate) = (Some(KeyRule::PrimaryKey), true);
        relation.indexes.insert(0, index);
        return Ok(());
    }
    rebuild::abandon(context, index.storage)?;
    (index.primary, index.storage) = (true, relation.storage);
    let is_referred = catalog.referring(relation.oid).iter().any(|(_, constraint)| {
        matches!(&constraint.kind, ConstraintKind::ForeignKey(key) if key.index == index.oid)
    });
    if is_referred && relation.witness.is_none() {
        // They take the place of the entries for these foreign keys. The rewrite makes them.
        relation.witness = Some(catalog.take_oid_in(relation.schema));
    }
    relation.indexes.insert(0, index);
    work.rewrite = true;
    Ok(())
}

/// A dump writes the constraint with its columns alone, which must give the same index.
fn refuse_unfit(index: &Index) -> Result<()> {
    let name = &index.name;
    if index.constraint || index.building {
        let fault = if index.constraint {
            "is already associated with a constraint"
        } else {
            "is not valid"
        };
        return refuse(state::NOT_IN_PREREQUISITE_STATE, format!("index \"{name}\" {fault}"));
    }
    let has_own_order =
        |key: &IndexKey| key.descending || key.nulls_first || key.collation.is_some();
    let message = if !index.unique {
        format!("\"{name}\" is not a unique index")
    } else if index.keys.iter().any(|key| key.column.is_none()) {
        format!("index \"{name}\" contains expressions")
    } else if index.predicate.is_some() {
        format!("\"{name}\" is a partial index")
    } else if let Some(position) = index.keys.iter().position(has_own_order) {
        let number = position + 1;
        format!("index \"{name}\" column number {number} does not have default sorting behavior")
    } else {
        return Ok(());
    };
    let detail = "Cannot create a primary key or unique constraint using such an index.";
    Err(Error::new(state::WRONG_OBJECT_TYPE, message).detail(detail).into())
}
