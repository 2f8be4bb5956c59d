//! Tenant Keys: the tables and indexes whose keys begin with a tenant's column.
//!
//! All columns with one name are the tenant's, and so are those that foreign keys pair with them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_transactions::{RowSnapshot, TenantKey, Transaction};
use sql_types::value::data_type::DataType;
use sql_types::value::datum::Datum;
use sql_types::value::key_decoding::KeyForm;

use crate::catalog::{Catalog, ConstraintKind, Index, Relation, load};

/// What begins with a tenant's column.
pub(crate) struct Tenancy {
    pub(crate) key: TenantKey,
    pub(crate) data_type: DataType,
    /// How many tables.
    tables: usize,
    /// The names of the other indexes of these tables.
    pub(crate) other_indexes: Vec<String>,
    /// The names of the tables that have such a column, and another primary key or none.
    pub(crate) other_tables: Vec<String>,
}

/// The columns that lead the primary keys of several tables, and are not the whole key. `None` if
/// the catalog cannot be read now.
pub fn tenant_keys(snapshot: Arc<dyn RowSnapshot>, database: u32) -> Option<Vec<TenantKey>> {
    let catalog = load(&mut Transaction::new(snapshot), database).ok()?;
    let name = |table: &Relation| {
        let key = table.primary_key().filter(|key| key.keys.len() > 1)?;
        Some(table.columns[key.keys[0].column?].name.clone())
    };
    let names: BTreeSet<String> = tables(&catalog).filter_map(name).collect();
    let found = names.iter().filter_map(|name| tenancy(&catalog, name));
    Some(found.filter(|one| one.tables > 1).map(|one| one.key).collect())
}

/// `None` if no primary key begins with such a column.
pub(crate) fn tenancy(catalog: &Catalog, name: &str) -> Option<Tenancy> {
    let columns = columns_like(catalog, name);
    let leading = |table: &Relation, index: &Index| {
        let first = index.keys.first().filter(|first| first.locale.is_none())?;
        let column = first.column.filter(|column| columns.contains(&(table.oid, *column)))?;
        (!index.is_inverted()).then(|| table.columns[column].data_type)
    };
    let data_type = tables(catalog).find_map(|table| leading(table, table.primary_key()?))?;
    let form = KeyForm::of(data_type.oid);
    let is_like =
        |own: DataType| own.oid == data_type.oid || form.is_some() && KeyForm::of(own.oid) == form;
    let fits = |table: &Relation, index: &Index| leading(table, index).is_some_and(is_like);
    let (mut storages, mut count, mut other_indexes) = (BTreeMap::new(), 0, Vec::new());
    let mut other_tables = Vec::new();
    for table in tables(catalog) {
        let Some(primary) = table.primary_key().filter(|key| fits(table, key)) else {
            let has_column = columns.range((table.oid, 0)..=(table.oid, usize::MAX)).next();
            other_tables.extend(has_column.map(|_| table.name.clone()));
            continue;
        };
        count += 1;
        storages.extend(table.witness.map(|witness| (witness, primary.keys[0].descending)));
        for index in table.stored_indexes().filter(|index| index.storage != 0) {
            match fits(table, index) {
                true => _ = storages.insert(index.storage, index.keys[0].descending),
                false if index.copy_of.is_none() => other_indexes.push(index.name.clone()),
                false => {}
            }
        }
    }
    let key = TenantKey { storages, length: length_of(form) };
    Some(Tenancy { key, data_type, tables: count, other_indexes, other_tables })
}

fn tables(catalog: &Catalog) -> impl Iterator<Item = &Relation> {
    let all = catalog.relations.values().map(|table| &**table);
    all.filter(|table| table.storage != 0 && !table.is_temporary())
}

/// Each with its table.
fn columns_like(catalog: &Catalog, name: &str) -> BTreeSet<(u32, usize)> {
    let (mut found, mut pairs) = (BTreeSet::new(), Vec::new());
    for table in tables(catalog) {
        let named = table.columns.iter().position(|column| column.name == name);
        found.extend(named.map(|column| (table.oid, column)));
        for constraint in &table.constraints {
            let ConstraintKind::ForeignKey(key) = &constraint.kind else { continue };
            let both = key.columns.iter().zip(&key.referred);
            pairs.extend(both.map(|(own, other)| [(table.oid, *own), (key.table, *other)]));
        }
    }
    loop {
        let is_linked = |pair: &mut [(u32, usize); 2]| pair.iter().any(|one| found.contains(one));
        let linked: Vec<_> = pairs.extract_if(.., is_linked).flatten().collect();
        if linked.is_empty() {
            return found;
        }
        found.extend(linked);
    }
}

fn length_of(form: Option<KeyForm>) -> fn(&[u8]) -> Option<usize> {
    fn length(form: KeyForm, key: &[u8]) -> Option<usize> {
        let mut rest = key;
        form.decode(&mut rest, false, &mut Datum::Null).map(|()| key.len() - rest.len())
    }
    match form {
        Some(KeyForm::Int) => |key| length(KeyForm::Int, key),
        Some(KeyForm::Text | KeyForm::Bytes) => |key| length(KeyForm::Bytes, key),
        Some(KeyForm::Bool) | None => |_| None,
    }
}
