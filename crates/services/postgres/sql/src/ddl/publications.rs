//! CREATE, ALTER and DROP PUBLICATION, REPLICA IDENTITY, and what other changes mean for them.
//!
//! The first publication of a database gives it its change log, which stays until the database is
//! dropped. Not here: what writers add to that log (`changefeeds::published`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_replication::limits::{REPLICATION_LEVEL, SLOTS_MAX};
use sql_replication::{Action, ChangeLog, Slot};
use sql_syntax::definition::{
    self as syntax, CreatePublication, PublicationChange, PublishedObject, StorageParameter,
};
use sql_syntax::tree::{Ident, Name};
use sql_transactions::{Check, Direction};
use sql_types::error::{Error, state};
use sql_types::value::text_form::read_bool;

use super::{find_table, rebuild, require_level_8, skipping};
use crate::catalog::publication::{Publication, PublishedTable, ReplicaIdentity};
use crate::catalog::{Catalog, Relation, RelationKind, damaged, differences};
use crate::context::{Context, UNIX_EPOCH_MICROS};
use crate::outcome::{Result, refuse};
use crate::partitions;

const ACTIONS: [(&str, Action); 4] = [
    ("insert", Action::Insert),
    ("update", Action::Update),
    ("delete", Action::Delete),
    ("truncate", Action::Truncate),
];

/// What a statement lists: tables with their columns, and schemas.
#[derive(Default)]
struct Listed {
    tables: BTreeMap<u32, Option<BTreeSet<usize>>>,
    schemas: BTreeSet<u32>,
}

pub(super) fn create(context: &mut Context, create: &CreatePublication) -> Result<()> {
    require_level_8(context, "a publication")?;
    if create.has_all_tables {
        require_superuser(context, "create FOR ALL TABLES publication")?;
    }
    let listed = listed(context, &create.objects, true)?;
    let (name, has_all_tables) = (create.name.value.clone(), create.has_all_tables);
    let mut new = Publication { name, has_all_tables, actions: 15, ..Publication::default() };
    set_options(&mut new, &create.options)?;
    context.change_catalog(|context, catalog| {
        (new.oid, new.log) = (catalog.take_oid(), log_storage(context, catalog)?);
        add(catalog, &mut new, listed)?;
        put(catalog, new)
    })
}

pub(super) fn alter(context: &mut Context, name: &Ident, change: &PublicationChange) -> Result<()> {
    let mut changed = find_own(context, &name.value)?;
    let listed = match change {
        PublicationChange::Options(_) | PublicationChange::Rename(_) => Listed::default(),
        _ if changed.has_all_tables => {
            let message = format!("publication \"{}\" is defined as FOR ALL TABLES", changed.name);
            let detail = "Tables cannot be added to or dropped from FOR ALL TABLES publications.";
            return Err(Error::new(state::NOT_IN_PREREQUISITE_STATE, message)
                .detail(detail)
                .into());
        }
        PublicationChange::Add(objects) | PublicationChange::Set(objects) => {
            listed(context, objects, true)?
        }
        PublicationChange::Drop(objects) => listed(context, objects, false)?,
    };
    context.change_catalog(|_, catalog| {
        match change {
            PublicationChange::Options(options) => set_options(&mut changed, options)?,
            PublicationChange::Rename(to) => changed.name.clone_from(&to.value),
            PublicationChange::Add(_) => add(catalog, &mut changed, listed)?,
            PublicationChange::Set(_) => {
                (changed.tables, changed.schemas) = Default::default();
                add(catalog, &mut changed, listed)?;
            }
            PublicationChange::Drop(_) => remove(catalog, &mut changed, listed)?,
        }
        put(catalog, changed)
    })
}

pub(super) fn drop(context: &mut Context, name: &Name, if_exists: bool) -> Result<()> {
    let name = name.parts().join(".");
    if if_exists && context.catalog()?.publication_named(&name).is_none() {
        skipping(
            context,
            state::SUCCESS,
            format!("publication \"{name}\" does not exist, skipping"),
        );
        return Ok(());
    }
    let oid = find_own(context, &name)?.oid;
    context.change_catalog(|_, catalog| {
        catalog.publications.remove(&oid);
        Ok(())
    })
}

pub(super) fn comment(context: &mut Context, name: &Name, comment: Option<String>) -> Result<()> {
    let found = find_own(context, &name.parts().join("."))?;
    context.change_catalog(|_, catalog| put(catalog, Publication { comment, ..found }))
}

pub(crate) fn find(context: &mut Context, name: &str) -> Result<Arc<Publication>> {
    match context.catalog()?.publication_named(name) {
        Some(found) => Ok(found.clone()),
        None => refuse(state::UNDEFINED_OBJECT, format!("publication \"{name}\" does not exist")),
    }
}

fn find_own(context: &mut Context, name: &str) -> Result<Publication> {
    let found = find(context, name)?;
    context.catalog()?.securable(found.oid).map_or(Ok(()), |it| context.require_owner(it))?;
    Ok(Arc::unwrap_or_clone(found))
}

/// Such a publication would also get the tables of other owners.
fn require_superuser(context: &mut Context, action: &str) -> Result<()> {
    if context.holds_for_all(|principal| principal.attributes.superuser)? {
        return Ok(());
    }
    refuse(state::INSUFFICIENT_PRIVILEGE, format!("must be superuser to {action}"))
}

/// The storage of the database's change log, which it gets if it has none.
fn log_storage(context: &mut Context, catalog: &mut Catalog) -> Result<u32> {
    let (key, transaction) = (ChangeLog::key(catalog.database), context.transaction()?);
    if let Some(stored) = transaction.get(&key, Check::AtCommit)? {
        return Ok(ChangeLog::decode(stored).map_err(damaged)?.storage);
    }
    let log = ChangeLog::new(catalog.take_oid(), transaction.timestamp());
    transaction.put(key, log.encode());
    Ok(log.storage)
}

fn put(catalog: &mut Catalog, publication: Publication) -> Result<()> {
    let name = &publication.name;
    if catalog.publication_named(name).is_some_and(|other| other.oid != publication.oid) {
        return refuse(state::DUPLICATE_OBJECT, format!("publication \"{name}\" already exists"));
    }
    let with_columns = publication.tables.iter().filter(|(_, entry)| entry.columns.is_some());
    for table in with_columns.filter_map(|(oid, _)| catalog.relation(*oid)) {
        let detail = if !publication.schemas.is_empty() {
            "Column lists cannot be specified in publications containing FOR TABLES IN SCHEMA \
             elements."
        } else if table.partitioning.is_some() && !publication.via_root {
            "Column lists cannot be specified for partitioned tables when \
             publish_via_partition_root is false."
        } else {
            continue;
        };
        let table = format!("{}.{}", catalog.schema_name(table.schema), table.name);
        let message =
            format!("cannot use column list for relation \"{table}\" in publication \"{name}\"");
        return Err(Error::new(state::INVALID_PARAMETER_VALUE, message).detail(detail).into());
    }
    catalog.publications.insert(publication.oid, Arc::new(publication));
    Ok(())
}

fn set_options(publication: &mut Publication, options: &[StorageParameter]) -> Result<()> {
    for StorageParameter { name, value } in options {
        match name.as_str() {
            "publish" => {
                publication.actions = 0;
                for word in value.split(',').map(str::trim).filter(|word| !word.is_empty()) {
                    let Some((_, action)) =
                        ACTIONS.iter().find(|it| word.eq_ignore_ascii_case(it.0))
                    else {
                        let message = format!(
                            "unrecognized value for publication option \"publish\": \"{word}\""
                        );
                        return refuse(state::SYNTAX_ERROR, message);
                    };
                    publication.actions |= *action as u8;
                }
            }
            "publish_via_partition_root" => match read_bool(value) {
                Some(via_root) => publication.via_root = via_root,
                None => {
                    return refuse(state::SYNTAX_ERROR, format!("{name} requires a Boolean value"));
                }
            },
            "publish_generated_columns" if value.eq_ignore_ascii_case("none") => {}
            "publish_generated_columns" => {
                return Err(Error::unsupported("Publishing generated columns").into());
            }
            _ => {
                return refuse(
                    state::SYNTAX_ERROR,
                    format!("unrecognized publication parameter: \"{name}\""),
                );
            }
        }
    }
    Ok(())
}

/// The current role has to own what it adds.
fn listed(context: &mut Context, objects: &[PublishedObject], adds: bool) -> Result<Listed> {
    let (catalog, mut listed) = (context.catalog()?, Listed::default());
    for object in objects {
        let (named, columns) = match object {
            PublishedObject::Table(named, columns) => (named, columns),
            PublishedObject::Schema(name) => {
                if adds {
                    require_superuser(context, "add or set schemas")?;
                }
                let path = context.usable_path()?;
                let current = path.iter().find(|name| catalog.schema_named(name).is_some());
                let name =
                    name.as_ref().map(|name| &name.value).or(current).cloned().unwrap_or_default();
                listed.schemas.insert(
                    catalog.schema_named(&name).ok_or_else(|| Catalog::schema_missing(&name))?,
                );
                continue;
            }
        };
        let table = find_table(context, &named.name)?;
        let children = if named.only { Vec::new() } else { catalog.descendants(&table) };
        for table in children.into_iter().filter(|it| it.partition.is_none()).chain([table]) {
            if !table.is_publishable() {
                let message = format!("cannot add relation \"{}\" to publication", table.name);
                let detail = match table.kind {
                    RelationKind::Table if table.is_temporary() => {
                        "This operation is not supported for temporary tables.".to_owned()
                    }
                    RelationKind::Table => {
                        "This operation is not supported for system tables.".to_owned()
                    }
                    _ => {
                        format!("This operation is not supported for {}s.", table.securable().noun)
                    }
                };
                return Err(Error::new(state::INVALID_PARAMETER_VALUE, message)
                    .detail(detail)
                    .into());
            }
            if adds {
                context.require_owner(table.securable())?;
            }
            let columns = (!columns.is_empty()).then(|| positions(&table, columns)).transpose()?;
            if listed
                .tables
                .insert(table.oid, columns.clone())
                .is_some_and(|it| it.or(columns).is_some())
            {
                let message =
                    format!("conflicting or redundant column lists for table \"{}\"", table.name);
                return refuse(state::DUPLICATE_OBJECT, message);
            }
        }
    }
    Ok(listed)
}

fn positions(table: &Relation, names: &[Ident]) -> Result<BTreeSet<usize>> {
    let mut positions = BTreeSet::new();
    for Ident { value: name, .. } in names {
        let Some((at, column)) = table.live_columns().find(|(_, column)| column.name == *name)
        else {
            let message =
                format!("column \"{name}\" of relation \"{}\" does not exist", table.name);
            return refuse(state::UNDEFINED_COLUMN, message);
        };
        if column.generated {
            let message =
                format!("cannot use generated column \"{name}\" in publication column list");
            return refuse(state::INVALID_COLUMN_REFERENCE, message);
        }
        if !positions.insert(at) {
            let message = format!("duplicate column \"{name}\" in publication column list");
            return refuse(state::DUPLICATE_OBJECT, message);
        }
    }
    Ok(positions)
}

fn add(catalog: &mut Catalog, publication: &mut Publication, listed: Listed) -> Result<()> {
    let name = publication.name.clone();
    let is_member = |noun: &str, own: &str| {
        let message = format!("{noun} \"{own}\" is already member of publication \"{name}\"");
        refuse(state::DUPLICATE_OBJECT, message)
    };
    for (table, columns) in listed.tables {
        let entry = PublishedTable { oid: catalog.take_oid(), columns };
        if publication.tables.insert(table, entry).is_some() {
            return is_member("relation", catalog.relation(table).map_or("", |it| &it.name));
        }
    }
    for schema in listed.schemas {
        if publication.schemas.insert(schema, catalog.take_oid()).is_some() {
            return is_member("schema", catalog.schema_name(schema));
        }
    }
    Ok(())
}

fn remove(catalog: &Catalog, publication: &mut Publication, listed: Listed) -> Result<()> {
    for table in listed.tables.into_keys() {
        if publication.tables.remove(&table).is_none() {
            let name = catalog.relation(table).map_or("", |it| &it.name);
            let message = format!("relation \"{name}\" is not part of the publication");
            return refuse(state::UNDEFINED_OBJECT, message);
        }
    }
    for schema in listed.schemas {
        if publication.schemas.remove(&schema).is_none() {
            let name = catalog.schema_name(schema);
            let message = format!("tables from schema \"{name}\" are not part of the publication");
            return refuse(state::UNDEFINED_OBJECT, message);
        }
    }
    Ok(())
}

/// Earlier releases ignore the clause, and would drop the identity from a descriptor that they
/// write.
pub(super) fn set_identity(
    context: &mut Context,
    table: &mut Relation,
    identity: &syntax::ReplicaIdentity,
) -> Result<()> {
    if context.transaction()?.feature_level() < REPLICATION_LEVEL {
        return Ok(());
    }
    table.replica_identity = match identity {
        syntax::ReplicaIdentity::Default => ReplicaIdentity::Default,
        syntax::ReplicaIdentity::Full => ReplicaIdentity::Full,
        syntax::ReplicaIdentity::Nothing => ReplicaIdentity::Nothing,
        syntax::ReplicaIdentity::Index(name) => {
            ReplicaIdentity::Index(identity_index(table, &name.value)?)
        }
    };
    Ok(())
}

fn identity_index(table: &Relation, name: &str) -> Result<u32> {
    let Some(index) = table.indexes.iter().find(|index| index.name == name) else {
        let message = format!("index \"{name}\" for table \"{}\" does not exist", table.name);
        return refuse(state::UNDEFINED_OBJECT, message);
    };
    let flaws = [
        (!index.is_declared_unique(), state::WRONG_OBJECT_TYPE, "non-unique"),
        (index.deferrable, state::FEATURE_NOT_SUPPORTED, "non-immediate"),
        (
            index.keys.iter().any(|key| key.column.is_none()),
            state::FEATURE_NOT_SUPPORTED,
            "expression",
        ),
        (index.predicate.is_some(), state::FEATURE_NOT_SUPPORTED, "partial"),
    ];
    if let Some((_, code, kind)) = flaws.into_iter().find(|(applies, ..)| *applies) {
        return refuse(code, format!("cannot use {kind} index \"{name}\" as replica identity"));
    }
    let mut columns = index.keys.iter().filter_map(|key| key.column).map(|at| &table.columns[at]);
    match columns.find(|column| !column.not_null) {
        Some(column) => {
            let message = format!(
                "index \"{name}\" cannot be used as replica identity because column \"{}\" is \
                 nullable",
                column.name
            );
            refuse(state::WRONG_OBJECT_TYPE, message)
        }
        None => Ok(index.oid),
    }
}

/// Must follow each change of the catalog. Publications forget what was dropped, and tables learn
/// which publications have them.
pub(crate) fn settle_publications(
    context: &Context,
    before: &Catalog,
    after: &mut Catalog,
) -> Result<()> {
    if before.publications.is_empty() && after.publications.is_empty() {
        return Ok(());
    }
    for publication in after.publications.values().cloned().collect::<Vec<_>>() {
        let left = without_dropped(context, (before, after), &publication)?;
        if left != *publication {
            after.publications.insert(left.oid, Arc::new(left));
        }
    }
    let tables: Vec<Arc<Relation>> =
        match differences(&before.publications, &after.publications).len() {
            0 => {
                let changed = differences(&before.relations, &after.relations).into_iter();
                changed
                    .filter_map(|one| one.new)
                    .flat_map(|table| partitions::tree(after, table))
                    .collect()
            }
            _ => after.relations.values().cloned().collect(),
        };
    for table in tables {
        let having = after.publications.values().filter(|it| it.target(after, &table).is_some());
        let published: Vec<u32> = having.map(|publication| publication.oid).collect();
        if published != table.published {
            after.relations.change(table.oid, |table| table.published = published);
        }
    }
    Ok(())
}

fn without_dropped(
    context: &Context,
    (before, after): (&Catalog, &Catalog),
    publication: &Publication,
) -> Result<Publication> {
    let mut left = publication.clone();
    left.schemas.retain(|schema, _| after.schemas.contains_key(schema));
    for (oid, entry) in &publication.tables {
        let table = after.relation(*oid);
        let is_dropped = |at: &&usize| table.is_some_and(|table| table.columns[**at].dropped);
        let dropped = entry.columns.iter().flatten().find(is_dropped);
        if let Some((at, old)) =
            dropped.zip(before.relation(*oid)).filter(|_| !context.statement.cascades)
        {
            let (column, table) = (&old.columns[*at].name, &old.name);
            let message = format!(
                "cannot drop column {column} of table {table} because other objects depend on it"
            );
            let detail = format!(
                "publication of table {table} in publication {} depends on column {column} of \
                 table {table}",
                publication.name
            );
            return Err(Error::new(state::DEPENDENT_OBJECTS, message).detail(detail).into());
        }
        if table.is_none() || dropped.is_some() {
            left.tables.remove(oid);
        }
    }
    Ok(left)
}

/// For DROP DATABASE.
pub(super) fn drop_slots_and_log(context: &mut Context, database: u32, name: &str) -> Result<()> {
    if context.transaction()?.feature_level() < REPLICATION_LEVEL {
        return Ok(());
    }
    let now_ms = (context.now + UNIX_EPOCH_MICROS) / 1000;
    for (key, slot) in context.scan(
        &Slot::all_of(database),
        Direction::Ascending,
        2 * SLOTS_MAX,
        Check::AtCommit,
    )? {
        if Slot::decode(slot).map_err(damaged)?.reader(now_ms).is_some() {
            let message =
                format!("database \"{name}\" is used by an active logical replication slot");
            return refuse(state::OBJECT_IN_USE, message);
        }
        context.transaction()?.delete(key);
    }
    let key = ChangeLog::key(database);
    let Some(log) = context.get(&key, Check::AtCommit)? else { return Ok(()) };
    context.transaction()?.delete(key);
    rebuild::abandon(context, ChangeLog::decode(log).map_err(damaged)?.storage)
}
