//! Collated tables: what each schema change has to check and complete for their collations.
//!
//! Rows and indexes are keyed by bytes. A B-tree over texts of a language also has a *collated
//! copy*, which is keyed by sort keys and gives the order. It enforces nothing, unless
//! the index is unique and a collation is nondeterministic.
//!
//! An exclusion constraint over ranges or shapes has a copy too, whose entries are cells
//! (`inverted::cells`). Queries search that one.
//!
//! Invariant: a copy gets a new storage whenever its index does. It has that index's number, so
//! what fills the one fills the other.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use sql_types::collation::{NONDETERMINISTIC, VERSION};
use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, category};
use sql_types::value::derivation::Derivation;

use crate::bind::definitions::typed_stored;
use crate::bind::warn_of_ignored_collation;
use crate::bind::{Binder, Typed};
use crate::catalog::Structure;
use crate::catalog::differences;
use crate::catalog::{Catalog, Index, Relation, Strategy};
use crate::context::Context;
use crate::ddl::constraints::methods::cells_of;
use crate::ddl::{has_level_6, rebuild};
use crate::outcome::{Result, refuse};
use crate::plan::Expr;

/// A collated copy has one locale for each key, and none for its fields.
const COMPOSITE_KEYS: &str = "unique keys of composite values";

/// Must run before a changed catalog is saved.
pub(crate) fn settle_collations(
    context: &mut Context,
    before: &Catalog,
    after: &mut Catalog,
) -> Result<()> {
    let stores = has_level_6(context)?;
    for oid in after.changed_securables(before) {
        if !stores {
            remove_collations(context, after, oid);
        } else if let Some(mut table) = after.relation(oid).map(|table| Relation::clone(table)) {
            check_columns(&table)?;
            check_partition_keys(context, &table, before.relation(oid).is_none())?;
            let old = before.relation(oid).map_or(&[][..], |old| &old.indexes);
            settle_indexes(context, after, old, &mut table)?;
            after.put_relation(table);
        }
    }
    check_composite_keys(after)?;
    let changed = differences(&before.relations, &after.relations);
    let storages = |catalog: &Catalog| -> BTreeSet<u32> {
        let tables = changed.iter().filter_map(|changed| catalog.relation(changed.oid));
        let copies = tables.flat_map(|table| &table.collated_copies);
        copies.map(|copy| copy.storage).collect()
    };
    let unused = &storages(before) - &storages(after);
    unused.into_iter().try_for_each(|storage| rebuild::abandon(context, storage))
}

/// Removes the collations of index keys that a column's new type has anyway, or cannot have.
pub(in crate::ddl) fn follow_type(table: &mut Relation, column: usize, new: DataType) {
    let keys = table.indexes.iter_mut().flat_map(|index| &mut index.keys);
    for key in keys.filter(|key| key.column == Some(column)) {
        key.collation.take_if(|own| !new.is_collatable() || *own == new.collation_oid());
    }
}

/// Leaves nothing in a descriptor that nodes of the previous release would misread.
fn remove_collations(context: &mut Context, catalog: &mut Catalog, oid: u32) {
    let (known, mut removed) = (context.known_catalog.clone(), Vec::new());
    let mut texts = Vec::new();
    let mut relation = catalog.relation(oid).map(|known| Relation::clone(known));
    if let Some(relation) = &mut relation {
        for column in &mut relation.columns {
            let collation = std::mem::take(&mut column.data_type.collation);
            removed.extend(collation.oid().and_then(|oid| known.collation(oid)));
        }
        texts.extend(relation.texts_mut());
    } else if let Some(domain) = catalog.domains.get_mut(&oid) {
        texts.extend(Arc::make_mut(domain).texts_mut());
    } else if let Some(routine) = catalog.routines.get_mut(&oid) {
        crate::catalog::collations::keep_byte_order_in(Arc::make_mut(routine));
    }
    for text in texts {
        removed.extend(known.collations_of(text));
        *text = crate::catalog::stored_text::in_byte_order(text);
    }
    relation.into_iter().for_each(|relation| catalog.put_relation(relation));
    removed.iter().for_each(|one| warn_of_ignored_collation(context, &one.name));
}

fn check_columns(relation: &Relation) -> Result<()> {
    let mut columns = relation.columns.iter();
    let Some(column) = columns.find(|one| one.data_type.collation == Derivation::Conflict) else {
        return Ok(());
    };
    let message = format!("no collation was derived for column \"{}\"", column.name);
    refuse(state::INDETERMINATE_COLLATION, message)
}

/// A composite type can get its field after the index is built.
fn check_composite_keys(catalog: &Catalog) -> Result<()> {
    if !catalog.collations.values().any(|it| it.is_nondeterministic) {
        return Ok(());
    }
    for table in catalog.relations.values() {
        let keys = table.indexes.iter().filter(|index| index.unique).flat_map(|index| &index.keys);
        let mut types = keys.filter_map(|key| key.column).map(|at| table.columns[at].data_type);
        if types.any(|kind| !kind.is_collatable() && catalog.is_nondeterministic(kind)) {
            let message =
                format!("nondeterministic collations are not supported for {COMPOSITE_KEYS}");
            return refuse(state::FEATURE_NOT_SUPPORTED, message);
        }
    }
    Ok(())
}

/// Rows are placed by bytes: another version of the collations would look in another partition.
fn check_partition_keys(context: &mut Context, table: &Relation, is_new: bool) -> Result<()> {
    let Some(partitioning) = &table.partitioning else { return Ok(()) };
    for key in &partitioning.keys {
        let Some(value) = bound(context, table, key.column, key.expression.as_deref())? else {
            continue;
        };
        Binder::of_kept(context).require_deterministic(&[value.data_type], "partition keys")?;
        let hint = "Declare its columns with COLLATE \"C\".";
        if value.expr.has_sort_key() {
            let error = Error::unsupported("A partition key that compares in a language's order");
            return Err(error.hint(hint).into());
        }
        if is_new
            && partitioning.strategy == Strategy::Range
            && !Binder::of_kept(context).order_of(&[value])?.is_plain()
        {
            let message = format!("the partition bounds of \"{}\" compare by bytes", table.name);
            context.notice("WARNING", Error::new(state::WARNING, message).hint(hint));
        }
    }
    Ok(())
}

/// A column or stored expression; `None` if there is neither, or the expression is wrong.
fn bound(
    context: &mut Context,
    table: &Relation,
    column: Option<usize>,
    text: Option<&str>,
) -> Result<Option<Typed>> {
    let typed =
        |at: usize| Typed { expr: Expr::Column(at), data_type: table.columns[at].data_type };
    let Some(text) = text else { return Ok(column.map(typed)) };
    context.bind_for_all(table, |it| typed_stored(it, table, text))
}

/// Makes the copies of new indexes, and has the others follow the names of theirs.
fn settle_indexes(
    context: &mut Context,
    catalog: &mut Catalog,
    old: &[Index],
    table: &mut Relation,
) -> Result<()> {
    let copies = std::mem::take(&mut table.collated_copies);
    for position in 0..table.indexes.len() {
        let index = &table.indexes[position];
        if let Some(known) = copies.iter().find(|copy| copy.copy_of == Some(index.storage)) {
            let locales = known.keys.iter().map(|key| key.locale.clone()).collect();
            let copy = copy_of(index, known.storage, locales);
            table.collated_copies.push(Index {
                collation_version: known.collation_version,
                structure: known.structure,
                ..copy
            });
        } else if old.iter().all(|old| old.storage != index.storage) {
            let (locales, compares) = orders_in(context, table, index)?;
            if locales.iter().any(Option::is_some) {
                let storage = catalog.take_oid_in(table.schema);
                table.collated_copies.push(copy_of(index, storage, locales));
            }
            table.indexes[position].collation_version = compares.then_some(VERSION);
            settle_cells(context, catalog, table, position)?;
        }
    }
    Ok(())
}

/// For an index with a new storage. So REINDEX builds one that an earlier release has only defined.
fn settle_cells(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Relation,
    position: usize,
) -> Result<()> {
    let cells = cells_of(context, table, &table.indexes[position])?;
    let index = &mut table.indexes[position];
    if index.has_cells() || index.structure == Some(Structure::Nothing) {
        index.structure = cells.or(Some(Structure::Nothing));
    } else if cells.is_some() && index.rule.is_some() {
        let copy = copy_of(index, catalog.take_oid_in(table.schema), Vec::new());
        table.collated_copies.push(Index {
            structure: cells,
            collation_version: index.collation_version,
            ..copy
        });
    }
    Ok(())
}

/// The locale that orders each key, and whether the index's own expressions compare by any.
fn orders_in(
    context: &mut Context,
    table: &Relation,
    index: &Index,
) -> Result<(Vec<Option<String>>, bool)> {
    let predicate = bound(context, table, None, index.predicate.as_deref())?;
    let mut compares = predicate.is_some_and(|condition| may_compare(context, &condition.expr));
    let is_tree = index.method == "btree" && index.structure.is_none();
    let mut locales = vec![None; index.keys.len()];
    for (key, locale) in index.keys.iter().zip(&mut locales) {
        let Some(value) = bound(context, table, key.column, key.expression.as_deref())? else {
            continue;
        };
        compares |= may_compare(context, &value.expr);
        let is_for_patterns = key.operator_class.iter().any(|it| it.ends_with("_pattern_ops"));
        let collation = key.collation.unwrap_or(value.data_type.collation_oid());
        let (kind, mut binder) =
            (value.data_type.collated(Derivation::Implicit(collation)), Binder::of_kept(context));
        if is_for_patterns {
            binder.require_deterministic(&[kind], "the operator classes for patterns")?;
        } else if index.rule.is_some() || index.excludes {
            binder.require_deterministic(&[kind], "deferrable and exclusion constraints")?;
        } else if index.unique && !kind.is_collatable() {
            binder.require_deterministic(&[kind], COMPOSITE_KEYS)?;
        }
        let is_ordered = category(kind.oid) == 'S' || !binder.equality_of(&[kind])?.is_plain();
        if is_tree && !is_for_patterns && is_ordered {
            *locale = binder.language(collation)?.map(Cow::into_owned);
        }
    }
    Ok((locales, compares))
}

/// A function of users counts if a language is within its reach.
fn may_compare(context: &Context, value: &Expr) -> bool {
    value.has_sort_key()
        || value.contains(|part, _| {
            let Expr::Program(call) = part else { return false };
            context.locale.language().is_some()
                || !call.routine.collation.is_default()
                || call.routine.body.to_lowercase().contains("collate")
        })
}

fn copy_of(index: &Index, storage: u32, locales: Vec<Option<String>>) -> Index {
    let mut copy = Index { storage, copy_of: Some(index.storage), ..index.clone() };
    (copy.primary, copy.constraint, copy.excludes) = (false, false, false);
    copy.unique &= locales.iter().flatten().any(|locale| locale.starts_with(NONDETERMINISTIC));
    (copy.rule, copy.deferrable, copy.deferred, copy.comment) = (None, false, false, None);
    copy.collation_version = Some(VERSION);
    copy.keys.iter_mut().zip(locales).for_each(|(key, locale)| key.locale = locale);
    copy
}
