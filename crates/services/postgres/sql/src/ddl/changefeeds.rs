//! Creates, alters and drops changefeeds, and checks the schema changes of their tables.
//!
//! A statement only writes the definition and a pending copy, so it can be rolled back. Not here:
//! the records (`crate::changefeeds`).

mod partitions;

use std::sync::Arc;

use outbox::PendingCopy;
use sql_syntax::definition::{CreateChangefeed, StorageParameter};
use sql_syntax::tree::{Ident, Name};
use sql_transactions::Check;
use sql_types::error::{Error, state};
use sql_types::value::composite::relation_within;
use sql_types::value::data_type::{DataType, builtin, display_name, element_of};
use sql_types::value::datum::Datum;
use sql_types::value::row_encoding::encode_row;

pub(crate) use self::partitions::follow_partitions;
use crate::access::{Principal, Privileges};
use crate::bind::column_of;
use crate::catalog::{Catalog, Changefeed, Label, Relation, RelationKind};
use crate::changefeeds::capture::record;
use crate::changefeeds::{
    FEED_OPTIONS_LEVEL, Progress, RowChange, Snapshot, key_columns, key_schema,
};
use crate::context::{Context, TableLock, TableMode};
use crate::ddl::alter_table::widening;
use crate::ddl::{find_table, rebuild, require_level, require_level_6, skipping};
use crate::execute::stored_row;
use crate::limits::{FEED_PARTITIONS, FEED_PARTITIONS_MAX, FEEDS_PER_TABLE};
use crate::names::{folded, parts};
use crate::outcome::{Fail, Result, refuse};
use crate::partitions::leaves;
use crate::plan::Expr;

/// What WITH says.
struct Options {
    partitions: Option<u32>,
    has_snapshot: bool,
    has_schemas: bool,
}

/// How a new feed comes to send its table's rows.
#[derive(Clone, Copy)]
enum Start {
    /// The copier creates the topic with so many partitions, and then sends the initial snapshot.
    NewTopic(u32),
    /// The same with a topic that has none of these rows.
    NewRows,
    /// Each change is sent at once, and a snapshot follows. The topic may have earlier forms of the
    /// rows, so no deletion may be left out.
    Continued,
    ChangesOnly,
}

pub(in crate::ddl) fn create(context: &mut Context, new: &CreateChangefeed) -> Result<()> {
    require_level_6(context, "CREATE CHANGEFEED")?;
    let (name, table) = (folded(&new.name), find_table(context, &new.table)?);
    if context.catalog()?.changefeed(&name).is_some() {
        let message = format!("changefeed \"{name}\" already exists");
        if !new.if_not_exists {
            return refuse(state::DUPLICATE_OBJECT, message);
        }
        skipping(context, state::DUPLICATE_OBJECT, message + ", skipping");
        return Ok(());
    }
    check_table(&table)?;
    let (columns, options) = (named_columns(&table, new)?, options(new)?);
    if options.has_schemas || table.partitioning.is_some() {
        let what = "A changefeed with schemas, or of a partitioned table,";
        require_level(context, FEED_OPTIONS_LEVEL, what)?;
    }
    require_reader(context, &table, columns.as_deref())?;
    let topic = new.topic.clone().unwrap_or_else(|| name.clone());
    let existing = if new.topic.is_some() { existing_topic(context, &topic)? } else { None };
    let (topic_id, start) = match existing {
        Some(id) => (id, continuation(context, id, &options)?),
        None => new_topic(context, &topic, &options)?,
    };
    if let Some((_, feed)) = context.catalog()?.changefeeds().find(|(_, feed)| feed.topic == topic)
    {
        let message = format!("changefeed \"{}\" has the topic \"{topic}\"", feed.name);
        return refuse(state::DUPLICATE_OBJECT, message);
    }
    context.change_catalog(|context, catalog| {
        let feed = Changefeed {
            name: name.clone(),
            storage: catalog.take_oid(),
            topic: topic.clone(),
            topic_id: [(topic_id >> 64) as u64, topic_id as u64],
            columns: columns.clone(),
            has_schemas: options.has_schemas,
            root: None,
        };
        if table.partitioning.is_some() {
            for leaf in leaves(catalog, &table) {
                partitions::join(context, catalog, &table, &feed, &leaf, start)?;
            }
        }
        add(context, catalog, &table, feed, start)
    })
}

fn add(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &Relation,
    feed: Changefeed,
    start: Start,
) -> Result<()> {
    if matches!(start, Start::Continued | Start::ChangesOnly) {
        Progress::skip_initial(context, &feed)?;
    }
    match start {
        Start::NewTopic(partitions) => ask_for_copy(context, &feed, Some(partitions))?,
        Start::NewRows | Start::Continued => ask_for_copy(context, &feed, None)?,
        Start::ChangesOnly => {}
    }
    let mut table = table.clone();
    table.changefeeds.push(feed);
    catalog.put_relation(table);
    Ok(())
}

/// With a number of partitions, the copier creates the topic first.
fn ask_for_copy(context: &mut Context, feed: &Changefeed, partitions: Option<u32>) -> Result<()> {
    let copy = PendingCopy {
        feed: feed.storage,
        database: context.known_catalog.database,
        topic: feed.topic.clone(),
        topic_id: feed.topic_id(),
        partitions: partitions.unwrap_or(0),
        is_started: partitions.is_none(),
        problem: String::new(),
    };
    context.transaction()?.put(PendingCopy::key(feed.storage), copy.encode());
    Ok(())
}

/// Has all rows sent again. A later snapshot that is under way restarts.
pub(in crate::ddl) fn snapshot(context: &mut Context, name: &Ident) -> Result<()> {
    require_level(context, FEED_OPTIONS_LEVEL, "ALTER CHANGEFEED")?;
    let (catalog, name) = (context.catalog()?, folded(name));
    let Some((table, feed)) = catalog.changefeed(&name) else {
        return refuse(state::UNDEFINED_OBJECT, format!("changefeed \"{name}\" does not exist"));
    };
    context.require_owner(table.securable())?;
    require_reader(context, table, feed.columns.as_deref())?;
    existing_topic(context, &feed.topic)?;
    for (_, feed) in catalog.changefeeds().filter(|(_, feed)| feed.name == name) {
        let initial = Progress::read(context, feed, Snapshot::Initial, Check::Never)?;
        if !initial.is_some_and(|progress| progress.uncopied.is_empty()) {
            let message = format!("changefeed \"{name}\" is still sending its initial snapshot");
            return refuse(state::NOT_IN_PREREQUISITE_STATE, message);
        }
        context.transaction()?.delete(Progress::key(feed, Snapshot::Later));
        ask_for_copy(context, feed, None)?;
    }
    Ok(())
}

fn check_table(table: &Relation) -> Result<()> {
    let (what, hint) = if table.kind != RelationKind::Table || table.is_temporary() {
        ("is no permanent table", "Create it for the tables that hold the rows.")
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

fn options(new: &CreateChangefeed) -> Result<Options> {
    let mut options = Options { partitions: None, has_snapshot: true, has_schemas: false };
    let (invalid, most) = (state::INVALID_PARAMETER_VALUE, FEED_PARTITIONS_MAX);
    for StorageParameter { name, value } in &new.parameters {
        let flag = || match value.to_lowercase().as_str() {
            "true" | "on" => Ok(true),
            "false" | "off" => Ok(false),
            _ => refuse(invalid, format!("parameter \"{name}\" is true or false, not {value}")),
        };
        match name.as_str() {
            "snapshot" => options.has_snapshot = flag()?,
            "schemas" => options.has_schemas = flag()?,
            "partitions" => {
                options.partitions = value.parse().ok().filter(|n| (1..=most).contains(n));
                if options.partitions.is_none() {
                    let message = format!("a changefeed has 1 to {most} partitions, not {value}");
                    return refuse(invalid, message);
                }
            }
            _ => return refuse(invalid, format!("unrecognized parameter \"{name}\"")),
        }
    }
    Ok(options)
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

/// Fails unless the user may write to a topic of this name.
fn existing_topic(context: &Context, topic: &str) -> Result<Option<u128>> {
    context
        .refuse_lent_rights("A changefeed", |outside| outside.existing_topic(topic).map(drop))?;
    Ok(context.outside.existing_topic(topic)?)
}

fn continuation(context: &mut Context, topic: u128, options: &Options) -> Result<Start> {
    require_level(context, FEED_OPTIONS_LEVEL, "A changefeed into an existing topic")?;
    if let Some(wanted) = options.partitions {
        let count = context.outside.partitions(topic)?;
        if count != wanted as usize {
            let message = format!("the topic has {count} partitions, not {wanted}");
            return refuse(state::INVALID_PARAMETER_VALUE, message);
        }
    }
    Ok(if options.has_snapshot { Start::Continued } else { Start::ChangesOnly })
}

/// Draws its id.
fn new_topic(context: &mut Context, topic: &str, options: &Options) -> Result<(u128, Start)> {
    context.refuse_lent_rights("CREATE CHANGEFEED", |outside| outside.check_new_topic(topic))?;
    context.outside.check_new_topic(topic)?;
    // The changes before the topic's creation would be lost.
    if !options.has_snapshot {
        let message = "a changefeed without a snapshot needs a topic that exists";
        let hint = "Create the topic, and name it with INTO.";
        return Err(Error::new(state::INVALID_PARAMETER_VALUE, message).hint(hint).into());
    }
    // A random UUID of version 4.
    let random = u128::from_be_bytes(context.secrets.draw());
    let id = random & !(0xf << 76) & !(0b11 << 62) | 4 << 76 | 0b10 << 62;
    Ok((id, Start::NewTopic(options.partitions.unwrap_or(FEED_PARTITIONS))))
}

pub(in crate::ddl) fn drop_named(
    context: &mut Context,
    name: &Name,
    if_exists: bool,
) -> Result<()> {
    let (catalog, name) = (context.catalog()?, parts(name).join("."));
    let Some((table, _)) = catalog.changefeed(&name) else {
        let message = format!("changefeed \"{name}\" does not exist");
        if !if_exists {
            return refuse(state::UNDEFINED_OBJECT, message);
        }
        skipping(context, state::SUCCESS, message + ", skipping");
        return Ok(());
    };
    context.require_owner(table.securable())?;
    context.change_catalog(|context, changed| {
        let mut parts = catalog.changefeeds().filter(|(_, feed)| feed.name == name);
        parts.try_for_each(|(table, feed)| take_off(context, changed, table, feed))
    })
}

/// Drops the feed of one table.
fn take_off(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &Relation,
    feed: &Changefeed,
) -> Result<()> {
    let mut table = table.clone();
    table.changefeeds.retain(|other| other.storage != feed.storage);
    catalog.put_relation(table);
    remove(context, feed)
}

/// Removes the rows of a changefeed that is dropped. Its committed records still arrive.
pub(in crate::ddl) fn remove(context: &mut Context, feed: &Changefeed) -> Result<()> {
    context.transaction()?.delete(PendingCopy::key(feed.storage));
    rebuild::abandon(context, feed.storage)
}

/// Sends a deletion for each row of a table that is about to be truncated.
pub(in crate::ddl) fn before_truncate(context: &mut Context, table: &Arc<Relation>) -> Result<()> {
    if table.changefeeds.is_empty() || table.partitioning.is_some() {
        return Ok(());
    }
    send_deletions(context, table, table)
}

/// Only the feeds of `sender`, which is a form of the same table, get them.
fn send_deletions(context: &mut Context, table: &Arc<Relation>, sender: &Relation) -> Result<()> {
    let lock = TableLock { table: table.clone(), mode: TableMode::Exclusive };
    context.locker().lock_tables(vec![lock], true)?;
    rebuild::each_row(context, table, Check::AtCommit, |context, key, stored| {
        let row = stored_row(table, key, stored, context)?;
        record(context, sender, key, RowChange::Delete(&row))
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
        if old.changefeeds.iter().all(|known| known.storage != feed.storage) {
            continue;
        }
        let key = |table: &Relation| {
            key_columns(table).map(|at| (at, table.columns[at].name.clone())).collect::<Vec<_>>()
        };
        if key(old) != key(new)
            || feed.has_schemas && key_schema(old, feed) != key_schema(new, feed)
        {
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
    let hint = "Drop the changefeed, and create it again afterwards. INTO continues its topic.";
    Error::new(state::NOT_IN_PREREQUISITE_STATE, message).hint(hint).into()
}
