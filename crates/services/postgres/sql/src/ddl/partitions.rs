//! PARTITION BY, PARTITION OF, ATTACH and DETACH.
//!
//! A partition is a table that has the columns, indexes and constraints of the table above it. Not
//! here: changes of that table, which partitions follow (`inheritance`).

use std::sync::Arc;

use sql_syntax::definition::{PartitionBound, PartitionBy, RangeEdge};
use sql_syntax::tree::{self as ast, IndexElement};
use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, display_name, oid};
use sql_types::value::derivation::{C, DEFAULT, POSIX};
use sql_types::value::key_encoding::{KeyFormat, sorts_as_value};

use super::alter_table::retyped_keys;
use super::constraints::{Table, collated_value, plain_column};
use super::create_table::refuse_columns;
use super::indexes::index_build::Fill;
use super::inheritance::{Checks, follow, settle};
use super::rebuild::{self, Work};
use super::{find_in, immutable, proofs};
use crate::bind::{Typed, bind_over, typed_over};
use crate::catalog::definition::shown_edge;
use crate::catalog::{
    Bound, Catalog, Column, Constraint, Edge, Partition, PartitionKey, Partitioning, Relation,
    StoredValue, Strategy,
};
use crate::context::Context;
use crate::execute::evaluate::evaluate;
use crate::names::folded;
use crate::outcome::{Fail, Result, refuse};
use crate::partitions::{ancestors, can_hash, is_empty, leaves, overlap, referring};
use crate::plan::Expr;
use crate::write::named_columns;

pub(super) fn partitioning(
    context: &mut Context,
    table: &Relation,
    by: &PartitionBy,
) -> Result<Partitioning> {
    let name = folded(&by.strategy);
    let strategy = match name.as_str() {
        "range" => Strategy::Range,
        "list" => Strategy::List,
        "hash" => Strategy::Hash,
        _ => {
            let message = format!("unrecognized partitioning strategy \"{name}\"");
            return refuse(state::INVALID_PARAMETER_VALUE, message);
        }
    };
    if strategy == Strategy::List && by.keys.len() != 1 {
        let message = "cannot use \"list\" partition strategy with more than one column";
        return refuse(state::INVALID_DEFINITION, message);
    }
    let mut keys = Vec::new();
    for key in &by.keys {
        let key = partition_key(context, table, key)?;
        if strategy == Strategy::Hash && !can_hash(key.data_type.oid) {
            return Err(Error::unsupported("A hash of this type").into());
        }
        keys.push(key);
    }
    Ok(Partitioning { strategy, keys })
}

fn partition_key(
    context: &mut Context,
    table: &Relation,
    key: &IndexElement,
) -> Result<PartitionKey> {
    if key.operator_class.is_some() {
        return Err(Error::unsupported("An operator class in a partition key").into());
    }
    let key = &collated_value(key);
    if let Some(name) = plain_column(key) {
        let Some(column) = table.column_named(name) else {
            let message = format!("column \"{name}\" named in partition key does not exist");
            return refuse(state::UNDEFINED_COLUMN, message);
        };
        refuse_generated(&table.columns[column])?;
        let data_type = table.columns[column].data_type;
        return Ok(PartitionKey { column: Some(column), expression: None, data_type });
    }
    if super::whole_rows::is_in(table, key) {
        return Err(Error::unsupported("A whole row in a partition key").into());
    }
    let columns = named_columns(table);
    let Typed { mut expr, data_type } = typed_over(context, key, &columns)?;
    if matches!(data_type.oid, oid::RECORD | oid::UNKNOWN) {
        let message = format!("partition key has pseudo-type {}", display_name(data_type));
        return refuse(state::INVALID_TABLE_DEFINITION, message);
    }
    let mut used = Vec::new();
    expr.visit(0, &mut |expr, _| {
        if let Expr::Column(column) = expr {
            used.push(*column);
        }
    });
    used.iter().filter_map(|at| table.columns.get(*at)).try_for_each(refuse_generated)?;
    if used.is_empty() {
        let message = "cannot use constant expression as partition key";
        return refuse(state::INVALID_DEFINITION, message);
    }
    let refusal = "functions in partition key expression must be marked IMMUTABLE";
    let expression = Some(immutable::stored(context, table, key, data_type, refusal)?);
    Ok(PartitionKey { column: None, expression, data_type })
}

/// A row finds its partition before its generated columns have values.
fn refuse_generated(column: &Column) -> Result<()> {
    if !column.generated {
        return Ok(());
    }
    let detail = format!("Column \"{}\" is a generated column.", column.name);
    let message = "cannot use generated column in partition key";
    Err(Error::new(state::INVALID_DEFINITION, message).detail(detail).into())
}

/// Refuses unique indexes that could not see rows of other partitions.
pub(super) fn refuse_partial_key(
    table: &Relation,
    keys: &[crate::catalog::IndexKey],
    kind: &str,
) -> Result<()> {
    let parts = table.partitioning.iter().flat_map(|partitioning| &partitioning.keys);
    for part in parts {
        let Some(column) = part.column else {
            let message = format!("unsupported {kind} constraint with partition key definition");
            let detail = format!(
                "{kind} constraints cannot be used when partition keys include expressions."
            );
            return Err(Error::new(state::FEATURE_NOT_SUPPORTED, message).detail(detail).into());
        };
        if !keys.iter().any(|key| key.column == Some(column)) {
            let message =
                "unique constraint on partitioned table must include all partitioning columns";
            let detail = format!(
                "{kind} constraint on table \"{}\" lacks column \"{}\" which is part of the \
                 partition key.",
                table.name, table.columns[column].name
            );
            return Err(Error::new(state::FEATURE_NOT_SUPPORTED, message).detail(detail).into());
        }
    }
    Ok(())
}

/// The columns of a new partition or child.
pub(super) fn columns_of(parent: &Relation) -> Vec<Column> {
    let column = |(_, column): (usize, &Column)| Column {
        default: column.default.clone().filter(|_| column.identity.is_none()),
        identity: None,
        missing: None,
        comment: None,
        ..column.clone()
    };
    parent.live_columns().map(column).collect()
}

pub(super) fn find_parent(
    context: &Context,
    catalog: &Catalog,
    name: &ast::Name,
) -> Result<Arc<Relation>> {
    let parent = find_in(catalog, context, name)?;
    if parent.partitioning.is_none() {
        return refuse(
            state::INVALID_DEFINITION,
            format!("\"{}\" is not partitioned", parent.name),
        );
    }
    Ok(parent)
}

/// Makes a table one of another one's partitions.
pub(super) fn join(
    context: &mut Context,
    catalog: &mut Catalog,
    parent: &Arc<Relation>,
    table: &mut Table,
    values: &PartitionBound,
    checks: Checks,
) -> Result<()> {
    // Otherwise rows of a permanent table would end with a session.
    if parent.is_temporary() != table.relation.is_temporary() {
        let kinds = ["permanent", "temporary"];
        let [own, above] =
            [&table.relation, parent].map(|it| kinds[usize::from(it.is_temporary())]);
        let name = &parent.name;
        let message =
            format!("cannot attach a {own} relation as partition of {above} relation \"{name}\"");
        return refuse(state::WRONG_OBJECT_TYPE, message);
    }
    let bound = bound(context, parent, values)?;
    let name = &table.relation.name;
    if let Bound::Range { from, to } = &bound
        && is_empty(&bound)
    {
        let message = format!("empty range bound specified for partition \"{name}\"");
        let keys = parent.partitioning.iter().flat_map(|partitioning| &partitioning.keys);
        let keys: Vec<DataType> = keys.map(|key| key.data_type).collect();
        let shown = |edges: &[Edge]| {
            let edges = edges.iter().zip(&keys);
            let edges = edges.map(|(edge, &kind)| shown_edge(edge, kind, &context.forms()));
            edges.collect::<Vec<_>>().join(", ")
        };
        let detail = format!(
            "Specified lower bound ({}) is greater than or equal to upper bound ({}).",
            shown(from),
            shown(to)
        );
        return Err(Error::new(state::INVALID_DEFINITION, message).detail(detail).into());
    }
    let is_taken = |other: &Arc<Relation>| {
        other.partition.as_ref().is_some_and(|partition| overlap(&partition.bound, &bound))
    };
    if let Some(other) = catalog.partitions_of(parent.oid).find(is_taken) {
        let message = match bound {
            Bound::Default => format!(
                "partition \"{name}\" conflicts with existing default partition \"{}\"",
                other.name
            ),
            _ => format!("partition \"{name}\" would overlap partition \"{}\"", other.name),
        };
        return refuse(state::INVALID_DEFINITION, message);
    }
    table.relation.partition = Some(Partition { parent: parent.oid, bound });
    settle(catalog, parent, table, checks)?;
    // Transactions that have written through the table look again for the place of their rows.
    catalog.put_relation((**parent).clone());
    Ok(())
}

fn bound(context: &mut Context, parent: &Relation, values: &PartitionBound) -> Result<Bound> {
    let Some(partitioning) = &parent.partitioning else {
        return refuse(
            state::INVALID_DEFINITION,
            format!("\"{}\" is not partitioned", parent.name),
        );
    };
    let keys = &partitioning.keys;
    let mut value = |value: &ast::Expr, data_type: DataType| -> Result<StoredValue> {
        refuse_columns(value, "partition bound")?;
        let value = evaluate(&bind_over(context, value, &[], data_type)?, &[], context)?;
        if value.is_null() && partitioning.strategy == Strategy::Range {
            return refuse(state::INVALID_DEFINITION, "cannot specify NULL in range bound");
        }
        // Bounds compare by their keys, and a document's key is its text.
        if partitioning.strategy == Strategy::Range && !sorts_as_value(&value) {
            return Err(Error::unsupported("A range bound with a jsonb value").into());
        } else if !KeyFormat::Original.encode_equal(&value, false, false, &mut Vec::new()) {
            return Err(Error::unsupported("A list bound with a number in a jsonb value").into());
        }
        Ok(StoredValue::new(value))
    };
    let bound = match (values, partitioning.strategy) {
        (PartitionBound::Default, Strategy::Hash) => {
            let message = "a hash-partitioned table may not have a default partition";
            return refuse(state::INVALID_TABLE_DEFINITION, message);
        }
        (PartitionBound::Default, _) => Bound::Default,
        (PartitionBound::List(values), Strategy::List) => {
            let values = values.iter().map(|one| value(one, keys[0].data_type));
            Bound::List(values.collect::<Result<_>>()?)
        }
        (PartitionBound::Range { from, to }, Strategy::Range) => {
            if from.len() != keys.len() || to.len() != keys.len() {
                let side = if from.len() == keys.len() { "TO" } else { "FROM" };
                let message =
                    format!("{side} must specify exactly one value per partitioning column");
                return refuse(state::INVALID_TABLE_DEFINITION, message);
            }
            let mut edges = |edges: &[RangeEdge]| -> Result<Vec<Edge>> {
                let edge = |(edge, key): (&RangeEdge, &PartitionKey)| match edge {
                    RangeEdge::Least => Ok(Edge::Least),
                    RangeEdge::Greatest => Ok(Edge::Greatest),
                    RangeEdge::Value(one) => value(one, key.data_type).map(Edge::Value),
                };
                edges.iter().zip(keys).map(edge).collect()
            };
            Bound::Range { from: edges(from)?, to: edges(to)? }
        }
        (PartitionBound::Hash { modulus, remainder }, Strategy::Hash) => {
            if *modulus == 0 || remainder >= modulus {
                let message = "remainder for hash partition must be less than modulus";
                return refuse(state::INVALID_TABLE_DEFINITION, message);
            }
            Bound::Hash { modulus: *modulus, remainder: *remainder }
        }
        (_, strategy) => {
            let strategy = strategy.name().to_lowercase();
            let message = format!("invalid bound specification for a {strategy} partition");
            return refuse(state::INVALID_TABLE_DEFINITION, message);
        }
    };
    Ok(bound)
}

pub(super) fn attach(
    context: &mut Context,
    parent: &ast::Name,
    partition: &ast::Name,
    values: &PartitionBound,
) -> Result<()> {
    let before = super::find_table(context, partition)?;
    let mut table = Table { relation: (*before).clone(), work: Work::default() };
    let mut above = None;
    context.change_catalog(|context, catalog| {
        let parent = find_parent(context, catalog, parent)?;
        if before.partition.is_some() {
            return refuse(
                state::WRONG_OBJECT_TYPE,
                format!("\"{}\" is already a partition", before.name),
            );
        }
        if before.has_children || !before.parents.is_empty() {
            let role = if before.parents.is_empty() { "parent" } else { "child" };
            let message = format!("cannot attach inheritance {role} as partition");
            return refuse(state::WRONG_OBJECT_TYPE, message);
        }
        let is_below = ancestors(catalog, &parent).iter().any(|table| table.oid == before.oid);
        if is_below || parent.oid == before.oid {
            let message = "circular inheritance not allowed";
            return refuse(state::DUPLICATE_TABLE, message);
        }
        refuse_other_columns(&parent, &before)?;
        join(context, catalog, &parent, &mut table, values, Checks::AreThere)?;
        if table.work.rewrite {
            rebuild::new_storages(context, catalog, &mut table.relation)?;
        }
        catalog.put_relation(table.relation.clone());
        above = Some(parent);
        Ok(())
    })?;
    if before.partitioning.is_some() {
        follow(context, &before, &[], Fill::Now)?;
    }
    prove(context, &before, &table.work, |context, leaf| {
        proofs::is_within(context, leaf, &table.relation)
    })?;
    match above {
        Some(parent) => check_default(context, &parent, before.oid),
        None => Ok(()),
    }
}

/// Has all rows checked that a partition holds, but in tables where `is_proved` knows that they
/// are in their place.
fn prove(
    context: &mut Context,
    before: &Arc<Relation>,
    work: &Work,
    is_proved: impl Fn(&mut Context, &Relation) -> Result<bool>,
) -> Result<()> {
    let explained = |fail: Fail, name: &str| match fail {
        Fail::Error(error) if error.message.contains("violates partition constraint") => {
            let message =
                format!("partition constraint of relation \"{name}\" is violated by some row");
            let mut error = error.reworded(message);
            error.detail = None;
            error.into()
        }
        fail => fail,
    };
    for leaf in leaves(&*context.catalog()?, before) {
        let mut work = if leaf.oid == before.oid { work.clone() } else { Work::default() };
        work.validate |= !is_proved(context, &leaf)?;
        rebuild::finish(context, &leaf, &work).map_err(|fail| explained(fail, &leaf.name))?;
    }
    Ok(())
}

/// The default partition must not have rows that a new one takes.
pub(super) fn check_default(context: &mut Context, parent: &Relation, new: u32) -> Result<()> {
    let catalog = context.catalog()?;
    let is_default = |table: &Arc<Relation>| {
        table.partition.as_ref().is_some_and(|partition| partition.bound == Bound::Default)
    };
    let default = catalog.partitions_of(parent.oid).find(is_default);
    let Some(default) = default.filter(|default| default.oid != new) else { return Ok(()) };
    let is_proved = |context: &mut Context, leaf: &Relation| match catalog.relation(new) {
        Some(new) => proofs::is_apart(context, leaf, parent, new),
        None => Ok(false),
    };
    prove(context, &default, &Work::default(), is_proved).map_err(|fail| match fail {
        Fail::Error(error) if error.message.starts_with("partition constraint") => {
            let message = format!(
                "updated partition constraint for default partition \"{}\" would be violated by \
                 some row",
                default.name
            );
            error.reworded(message).into()
        }
        fail => fail,
    })
}

fn refuse_other_columns(parent: &Relation, table: &Relation) -> Result<()> {
    let known = |column: &Column| parent.column_named(&column.name).is_some();
    if let Some((_, column)) = table.live_columns().find(|(_, column)| !known(column)) {
        let message = format!(
            "table \"{}\" contains column \"{}\" not found in parent \"{}\"",
            table.name, column.name, parent.name
        );
        let detail = "The new partition may contain only the columns present in parent.";
        return Err(Error::new(state::DATATYPE_MISMATCH, message).detail(detail).into());
    }
    refuse_missing_columns(parent, table)
}

pub(super) fn refuse_missing_columns(parent: &Relation, table: &Relation) -> Result<()> {
    for (_, column) in parent.live_columns() {
        let Some(own) = table.column_named(&column.name) else {
            let message = format!("child table is missing column \"{}\"", column.name);
            return refuse(state::DATATYPE_MISMATCH, message);
        };
        let own = &table.columns[own];
        let [first, second] = [own, column].map(|one| one.data_type);
        if (first.oid, first.modifier, own.domain) != (second.oid, second.modifier, column.domain) {
            let message = format!(
                "child table \"{}\" has different type for column \"{}\"",
                table.name, column.name
            );
            return refuse(state::DATATYPE_MISMATCH, message);
        }
        // Tables of earlier releases have lost their COLLATE "C".
        let is_plain = |kind: DataType| [DEFAULT, C, POSIX].contains(&kind.collation_oid());
        if first != second && !(is_plain(first) && is_plain(second)) {
            let message = format!(
                "child table \"{}\" has different collation for column \"{}\"",
                table.name, column.name
            );
            return refuse(state::COLLATION_MISMATCH, message);
        }
        if column.not_null && !own.not_null {
            let message =
                format!("column \"{}\" in child table must be marked NOT NULL", column.name);
            return refuse(state::DATATYPE_MISMATCH, message);
        }
    }
    Ok(())
}

pub(super) fn detach(
    context: &mut Context,
    parent: &ast::Name,
    partition: &ast::Name,
) -> Result<()> {
    let (name, references) = context.change_catalog(|context, catalog| {
        let parent = find_parent(context, catalog, parent)?;
        let mut table = (*find_in(catalog, context, partition)?).clone();
        if table.partition.as_ref().is_none_or(|partition| partition.parent != parent.oid) {
            let (name, parent) = (&table.name, &parent.name);
            let message =
                format!("relation \"{name}\" is not a partition of relation \"{parent}\"");
            return refuse(state::UNDEFINED_TABLE, message);
        }
        let mut references = referring(catalog, &parent);
        references.retain(|(referring, _)| referring.oid != table.oid);
        table.partition = None;
        table.indexes.iter_mut().for_each(|index| index.parent = None);
        table.constraints.iter_mut().for_each(|constraint| constraint.is_inherited = false);
        let name = table.name.clone();
        catalog.put_relation(table);
        catalog.put_relation((*parent).clone());
        Ok((name, references))
    })?;
    let mut references = references.iter();
    references.try_for_each(|(table, constraint)| keep_referred(context, &name, table, constraint))
}

/// Refuses to take away a partition whose rows others refer to.
fn keep_referred(
    context: &mut Context,
    partition: &str,
    referring: &Arc<Relation>,
    constraint: &Constraint,
) -> Result<()> {
    retyped_keys::prove_rows(context, referring, constraint).map_err(|fail| match fail {
        Fail::Error(error) if error.code == state::FOREIGN_KEY_VIOLATION => {
            let message = format!(
                "removing partition \"{partition}\" violates foreign key constraint \"{}\"",
                constraint.name
            );
            let mut error = error.reworded(message);
            let detail = error.detail.take().unwrap_or_default();
            let value = detail.split(" is not present").next().unwrap_or_default();
            let referring = &referring.name;
            error.detail = Some(format!("{value} is still referenced from table \"{referring}\"."));
            error.into()
        }
        fail => fail,
    })
}

/// `ALTER INDEX … ATTACH PARTITION`: the index is the partition's part of another one.
pub(super) fn attach_index(
    context: &mut Context,
    index: &ast::Name,
    part: &ast::Name,
) -> Result<()> {
    context.change_catalog(|context, catalog| {
        let find = |name: &ast::Name| {
            let parts = crate::names::parts(name);
            let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
            let oid = catalog.find_relation(&parts, &context.settings.search_path);

            let message = format!("relation \"{}\" does not exist", parts.join("."));
            let table = oid.and_then(|oid| Some(catalog.index(oid)?.0.clone()));
            table.zip(oid).ok_or_else(|| Error::new(state::UNDEFINED_TABLE, message))
        };
        let ((above, index), (table, part)) = (find(index)?, find(part)?);
        if table.partition.as_ref().is_none_or(|partition| partition.parent != above.oid) {
            let message = format!("cannot attach an index of \"{}\" here", table.name);
            return refuse(state::INVALID_TABLE_DEFINITION, message);
        }
        let mut table = (*table).clone();
        for own in &mut table.indexes {
            // Another one may have been made for it.
            if own.parent == Some(index) {
                own.parent = None;
            }
            if own.oid == part {
                own.parent = Some(index);
            }
        }
        catalog.put_relation(table);
        Ok(())
    })
}
