//! Integrity: the statements that rebuild a table's indexes, check its foreign keys and advance its
//! sequences, after a revived group has lost commits.

use std::ops::Range;
use std::sync::Arc;

use sql_rows::{Reader, Span};
use sql_transactions::{Check, RowSnapshot, Transaction};
use sql_types::identifier::quoted;
use sql_types::value::data_type::oid;

use super::Unread;
use crate::catalog::databases::{Databases, unused_numbers};
use crate::catalog::{
    Catalog, ConstraintKind, ForeignKey, Relation, damaged, load, storage_prefix,
};
use crate::outcome::Fail;
use crate::step::Request;

pub struct TableIntegrity {
    pub database: u32,
    /// With its database and schema.
    pub name: String,
    /// That of its rows.
    pub storage: u32,
    /// Its rows and indexes lie in several groups.
    pub is_spread: bool,
    pub rebuilds: Vec<Rebuild>,
    /// Each returns a row if the sequence was behind its column.
    pub sequences: Vec<Rebuild>,
    pub references: Vec<ReferenceCheck>,
}

pub struct Rebuild {
    /// The name of the index or sequence.
    pub name: String,
    pub request: Request,
}

pub struct ReferenceCheck {
    /// The name of the foreign key.
    pub name: String,
    /// The FROM and WHERE clauses that find the rows which violate it.
    pub violations: String,
}

/// The tables of all databases.
///
/// # Errors
/// See [`Unread`].
pub fn table_integrity(snapshot: &Arc<dyn RowSnapshot>) -> Result<Vec<TableIntegrity>, Unread> {
    let (mut transaction, mut all) = (Transaction::new(Arc::clone(snapshot)), Vec::new());
    for (database, name) in Databases::load(&mut transaction, Check::Never)?.all() {
        let catalog = load(&mut transaction, database)?;
        for table in catalog.relations.values().filter(|table| table.has_rows()) {
            let indexes = table.stored_indexes().map(|index| index.storage);
            let mut groups = Vec::new();
            for storage in indexes.chain(table.witness).chain([table.storage]) {
                let places = snapshot.places(&Span::prefix(&storage_prefix(storage)));
                groups.extend(places.map_err(Fail::from)?.into_iter().map(|(_, group)| group));
            }
            all.push(TableIntegrity {
                database,
                name: format!("{}.{}", quoted(name), qualified(&catalog, table, &table.name)),
                storage: table.storage,
                is_spread: groups.iter().any(|group| *group != groups[0]),
                rebuilds: rebuilds(&catalog, table),
                sequences: sequences(&catalog, table),
                references: references(&catalog, table),
            });
        }
    }
    Ok(all)
}

/// The numbers of future storages, as the first group knows them. No transaction may hold its rows.
///
/// # Errors
/// One sentence.
pub fn unused_storages(first: &Reader) -> Result<Vec<Range<u32>>, String> {
    let get =
        |key: &[u8]| first.get(key, first.clock()).map_err(|error| damaged(format!("{error:?}")));
    unused_numbers(get).map_err(|_| "the list of databases cannot be read".to_owned())
}

fn qualified(catalog: &Catalog, table: &Relation, name: &str) -> String {
    format!("{}.{}", quoted(catalog.schema_name(table.schema)), quoted(name))
}

/// One for each index, so that duplicates in one do not keep the others from being rebuilt.
fn rebuilds(catalog: &Catalog, table: &Relation) -> Vec<Rebuild> {
    let mut all = Vec::new();
    for index in table.indexes.iter().filter(|_| table.partitioning.is_none()) {
        let mut add = |request| all.push(Rebuild { name: index.name.clone(), request });
        if index.primary && table.witness.is_some() {
            add(Request::ResetWitnesses { table: table.oid });
        }
        if table.stored_indexes().any(|one| one.oid == index.oid && !one.primary) {
            let text = format!("reindex index {}", qualified(catalog, table, &index.name));
            add(Request::Query { text });
        }
    }
    all
}

/// Those of serial and identity columns, unless they cycle.
fn sequences(catalog: &Catalog, table: &Relation) -> Vec<Rebuild> {
    let advance = |relation: &Arc<Relation>| {
        let sequence = relation.sequence.as_ref().filter(|sequence| !sequence.cycle)?;
        let (_, column) = sequence.owner.filter(|(owner, _)| *owner == table.oid)?;
        let column = table
            .columns
            .get(column)
            .filter(|one| [oid::INT2, oid::INT4, oid::INT8].contains(&one.data_type.oid))?;
        let (last, beyond) = if sequence.increment > 0 { ("max", ">") } else { ("min", "<") };
        let text = format!(
            "select setval({oid}::oid::regclass, used) from {name}, (select {last}({column}) as \
             used from {table} where {column} between {least} and {greatest}) as \"rows used\" \
             where used {beyond} last_value or (used = last_value and not is_called)",
            oid = relation.oid,
            name = qualified(catalog, relation, &relation.name),
            column = quoted(&column.name),
            table = qualified(catalog, table, &table.name),
            least = sequence.least,
            greatest = sequence.greatest,
        );
        Some(Rebuild { name: relation.name.clone(), request: Request::Query { text } })
    };
    catalog.relations.values().filter_map(advance).collect()
}

/// Those of partitions are checked with their table's. NOT VALID promises nothing about old rows.
fn references(catalog: &Catalog, table: &Relation) -> Vec<ReferenceCheck> {
    let valid = table.constraints.iter().filter(|one| !one.is_inherited && !one.not_valid);
    let checks = valid.filter_map(|constraint| {
        let ConstraintKind::ForeignKey(key) = &constraint.kind else { return None };
        let violations = violations(catalog, table, key, catalog.relation(key.table)?);
        Some(ReferenceCheck { name: constraint.name.clone(), violations })
    });
    checks.collect()
}

fn violations(catalog: &Catalog, child: &Relation, key: &ForeignKey, parent: &Relation) -> String {
    let source = |table: &Relation| {
        let only = if table.partitioning.is_none() { "only " } else { "" };
        format!("{only}{}", qualified(catalog, table, &table.name))
    };
    let (mut set, mut equal) = (Vec::new(), Vec::new());
    for (own, referred) in key.columns.iter().zip(&key.referred) {
        let own = quoted(&child.columns[*own].name);
        set.push(format!("c.{own} is not null"));
        let referred = &parent.columns[*referred];
        let collation = Some(referred.data_type).filter(|kind| catalog.is_nondeterministic(*kind));
        let collation = collation.and_then(|it| catalog.shown_collation(it.collation_oid(), &[]));
        let collate = collation.map(|name| format!(" collate {name}")).unwrap_or_default();
        equal.push(format!("p.{} = c.{own}{collate}", quoted(&referred.name)));
    }
    let (child, parent) = (source(child), source(parent));
    let (set, equal) = (set.join(" and "), equal.join(" and "));
    format!("from {child} c where {set} and not exists (select from {parent} p where {equal})")
}
