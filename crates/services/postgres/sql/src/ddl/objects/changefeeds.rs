//! Creates and drops changefeeds, and checks the schema changes of their tables.
//!
//! A statement only writes the definition and a pending copy, so it can be rolled back. Not here:
//! the records (`crate::changefeeds`).

use std::sync::Arc;

use outbox::PendingCopy;
use sql_syntax::definition::{CreateChangefeed, StorageParameter};
use sql_syntax::tree::Name;
use sql_transactions::Check;
use sql_types::error::{Error, state};
use sql_types::value::composite::relation_within;
use sql_types::value::data_type::{DataType, builtin, display_name, element_of};
use sql_types::value::datum::Datum;
use sql_types::value::row_encoding::encode_row;

use crate::access::{Principal, Privileges};
use crate::bind::column_of;
use crate::catalog::{Catalog, Label, Relation, RelationKind};
use crate::changefeeds::capture::record;
use crate::changefeeds::{Changefeed, RowChange, key_columns};
use crate::context::{Context, TableLock, TableMode};
use crate::ddl::{find_table, rebuild, require_level_6, skipping, widening};
use crate::execute::stored_row;
use crate::limits::{FEED_PARTITIONS, FEED_PARTITIONS_MAX, FEEDS_PER_TABLE};
use crate::names::{folded, parts};
use crate::outcome::{Fail, Result, refuse};
use crate::plan::Expr;

pub(in crate::ddl) fn create(context: &mut Context, new: &CreateChangefeed) -> Result<()> {
    require_level_6(context, "CREATE CHANGEFEED")?;
    let (name, table) = (folded(&new.name), find_table(context, &new.table)?);
    if context.catalog()?.changefeeds().any(|(_, feed)| feed.name == name) {
        let message = format!("changefeed \"{name}\" already exists");
        if !new.if_not_exists {
            return refuse(state::DUPLICATE_OBJECT, message);
        }
        skipping(context, state::DUPLICATE_OBJECT, message + ", skipping");
        return Ok(());
    }
    check_table(&table)?;
    let (columns, partitions) = (named_columns(&table, new)?, partitions(new)?);
    require_reader(context, &table, columns.as_deref())?;
    let topic = new.topic.clone().unwrap_or_else(|| name.clone());
    check_topic(context, &topic)?;
    // A random UUID of version 4.
    let random = u128::from_be_bytes(context.secrets.draw());
    let topic_id = random & !(0xf << 76) & !(0b11 << 62) | 4 << 76 | 0b10 << 62;
    context.change_catalog(|context, catalog| {
        let (feed, database) = (catalog.take_oid(), catalog.database);
        let mut table = Relation::clone(&table);
        table.changefeeds.push(Changefeed {
            name: name.clone(),
            storage: feed,
            topic: topic.clone(),
            topic_id: [(topic_id >> 64) as u64, topic_id as u64],
            columns: columns.clone(),
        });
        catalog.put_relation(table);
        let (topic, is_started, problem) = (topic.clone(), false, String::new());
        let copy = PendingCopy { feed, database, topic, topic_id, partitions, is_started, problem };
        context.transaction()?.put(PendingCopy::key(feed), copy.encode());
        Ok(())
    })
}

fn check_table(table: &Relation) -> Result<()> {
    let (what, hint) = if table.kind != RelationKind::Table || table.is_temporary() {
        ("is no permanent table", "Create it for the tables that hold the rows.")
    } else if table.partitioning.is_some() {
        ("is partitioned", "Create one for each partition.")
    } else if table.primary_key().is_none() {
        ("has no primary key", "Add a primary key that is not deferrable.")
    } else if key_types(table).any(|kind| relation_within(kind).is_some() || names_object(kind)) {
        ("has a composite or reg* type in its primary key", "The text of such a key can change.")
    } else if table.changefeeds.len() >= FEEDS_PER_TABLE {
        let message = format!("a table can have up to {FEEDS_PER_TABLE} changefeeds");
        return refuse(state::PROGRAM_LIMIT, message);
    } else {
        return Ok(());
    };
    let message = format!("\"{}\" cannot have a changefeed, because it {what}", table.name);
    Err(Error::new(state::FEATURE_NOT_SUPPORTED, message).hint(hint).into())
}

/// For an array, the type of its elements.
fn key_types(table: &Relation) -> impl Iterator<Item = u32> {
    let kinds = key_columns(table).map(|at| table.columns[at].data_type.oid);
    kinds.map(|kind| element_of(kind).unwrap_or(kind))
}

fn names_object(kind: u32) -> bool {
    builtin(kind).is_some() && display_name(DataType::plain(kind)).starts_with("reg")
}

fn named_columns(table: &Relation, new: &CreateChangefeed) -> Result<Option<Vec<usize>>> {
    if new.columns.is_empty() {
        return Ok(None);
    }
    let columns = new.columns.iter().map(|name| column_of(table, &folded(name)));
    let columns = columns.collect::<Result<Vec<_>>>()?;
    if let Some(lacking) = key_columns(table).find(|key| !columns.contains(key)) {
        let name = &table.columns[lacking].name;
        let message = format!("a changefeed must send the primary key's column \"{name}\"");
        return refuse(state::INVALID_COLUMN_REFERENCE, message);
    }
    Ok(Some(columns))
}

fn partitions(new: &CreateChangefeed) -> Result<u32> {
    let (mut partitions, most) = (FEED_PARTITIONS, FEED_PARTITIONS_MAX);
    for StorageParameter { name, value } in &new.parameters {
        if name != "partitions" {
            let message = format!("unrecognized parameter \"{name}\"");
            return refuse(state::INVALID_PARAMETER_VALUE, message);
        }
        let Some(count) = value.parse().ok().filter(|n| (1..=most).contains(n)) else {
            let message = format!("a changefeed has 1 to {most} partitions, not {value}");
            return refuse(state::INVALID_PARAMETER_VALUE, message);
        };
        partitions = count;
    }
    Ok(partitions)
}

/// The topic's readers will see every row, so the creator must be allowed to.
fn require_reader(context: &mut Context, table: &Relation, named: Option<&[usize]>) -> Result<()> {
    let catalog = context.catalog()?;
    let reads_all = |role: &Principal| {
        let reads = |at: &usize| role.has_on_column(Privileges::SELECT, table, *at);
        named.map_or(role.has(Privileges::SELECT, table.securable()), |all| all.iter().all(reads))
            && !role.is_restricted_on(table)
            && !role.is_restricted_above(table, &catalog)
    };
    if context.holds_for_all(reads_all)? {
        return Ok(());
    }
    let message = format!("permission denied for table {}", table.name);
    let detail = "A changefeed needs SELECT on all its columns, without row-level security.";
    Err(Error::new(state::INSUFFICIENT_PRIVILEGE, message).detail(detail).into())
}

fn check_topic(context: &mut Context, topic: &str) -> Result<()> {
    context.refuse_lent_rights("CREATE CHANGEFEED", |outside| outside.check_new_topic(topic))?;
    context.outside.check_new_topic(topic)?;
    match context.catalog()?.changefeeds().find(|(_, feed)| feed.topic == topic) {
        Some((_, feed)) => {
            let message = format!("changefeed \"{}\" has the topic \"{topic}\"", feed.name);
            refuse(state::DUPLICATE_OBJECT, message)
        }
        None => Ok(()),
    }
}

pub(in crate::ddl) fn drop_named(
    context: &mut Context,
    name: &Name,
    if_exists: bool,
) -> Result<()> {
    let (catalog, name) = (context.catalog()?, parts(name).join("."));
    let Some((table, feed)) = catalog.changefeeds().find(|(_, feed)| feed.name == name) else {
        let message = format!("changefeed \"{name}\" does not exist");
        if !if_exists {
            return refuse(state::UNDEFINED_OBJECT, message);
        }
        skipping(context, state::SUCCESS, message + ", skipping");
        return Ok(());
    };
    context.require_owner(table.securable())?;
    context.change_catalog(|context, catalog| {
        let mut table = Relation::clone(table);
        table.changefeeds.retain(|other| other.storage != feed.storage);
        catalog.put_relation(table);
        remove(context, feed)
    })
}

/// Removes the rows of a changefeed that is dropped. Its committed records still arrive.
pub(in crate::ddl) fn remove(context: &mut Context, feed: &Changefeed) -> Result<()> {
    context.transaction()?.delete(PendingCopy::key(feed.storage));
    rebuild::abandon(context, feed.storage)
}

/// Sends a deletion for each row of a table that is about to be truncated.
pub(in crate::ddl) fn before_truncate(context: &mut Context, table: &Arc<Relation>) -> Result<()> {
    if table.changefeeds.is_empty() {
        return Ok(());
    }
    let lock = TableLock { table: table.clone(), mode: TableMode::Exclusive };
    context.lock_tables(vec![lock], true)?;
    rebuild::each_row(context, table, Check::AtCommit, |context, key, stored| {
        let row = stored_row(table, key, stored, context)?;
        record(context, table, key, RowChange::Delete(&row))
    })
}

/// Refuses a change of the catalog after which a feed's records would not continue its last ones.
pub(crate) fn check_changefeeds(before: &Catalog, after: &Catalog) -> Result<()> {
    for (new, feed) in after.changefeeds() {
        if key_types(new).any(|kind| has_renamed_label(before, after, kind)) {
            return Err(needed_by(feed, new, "a label in the primary key"));
        }
        let Some(old) = before.relation(new.oid).filter(|old| !Arc::ptr_eq(old, new)) else {
            continue;
        };
        let key = |table: &Relation| {
            key_columns(table).map(|at| (at, table.columns[at].name.clone())).collect::<Vec<_>>()
        };
        if key(old) != key(new) {
            return Err(needed_by(feed, new, "the primary key"));
        }
        for at in feed.sent_columns(new).filter(|at| *at < old.columns.len()) {
            if !widening::is_wider(old.columns[at].data_type, new.columns[at].data_type) {
                return Err(needed_by(feed, new, &format!("column \"{}\"", new.columns[at].name)));
            }
        }
    }
    Ok(())
}

fn has_renamed_label(before: &Catalog, after: &Catalog, kind: u32) -> bool {
    let Some((old, new)) = before.enums.get(&kind).zip(after.enums.get(&kind)) else {
        return false;
    };
    let is_kept =
        |old: &Label| new.labels.iter().any(|it| (it.oid, &it.name) == (old.oid, &old.name));
    !Arc::ptr_eq(old, new) && !old.labels.iter().all(is_kept)
}

/// Refuses a rewrite that changes values which a feed has sent.
pub(in crate::ddl) fn check_rewrite(
    before: &Relation,
    table: &Relation,
    values: &[(usize, Expr)],
) -> Result<()> {
    for (at, value) in values.iter().filter(|(at, _)| *at < before.columns.len()) {
        let sends = |feed: &&Changefeed| feed.sent_columns(table).any(|sent| sent == *at);
        if let Some(feed) = table.changefeeds.iter().find(sends)
            && !widening::is_column(value, *at)
        {
            return Err(needed_by(feed, table, &format!("column \"{}\"", table.columns[*at].name)));
        }
    }
    Ok(())
}

/// The same for generated columns, which each rewrite computes again.
pub(in crate::ddl) fn check_generated(
    table: &Relation,
    old: &[Datum],
    new: &[Datum],
) -> Result<()> {
    for feed in &table.changefeeds {
        let is_changed = |at: &usize| {
            table.columns[*at].generated
                && *at < old.len()
                && encode_row(&old[*at..=*at]) != encode_row(&new[*at..=*at])
        };
        if let Some(at) = feed.sent_columns(table).find(is_changed) {
            return Err(needed_by(feed, table, &format!("column \"{}\"", table.columns[at].name)));
        }
    }
    Ok(())
}

fn needed_by(feed: &Changefeed, table: &Relation, what: &str) -> Fail {
    let (table, feed) = (&table.name, &feed.name);
    let message =
        format!("cannot change {what} of table \"{table}\": changefeed \"{feed}\" sends it");
    let hint = "Drop the changefeed, and create it anew with another topic afterwards.";
    Error::new(state::NOT_IN_PREREQUISITE_STATE, message).hint(hint).into()
}
