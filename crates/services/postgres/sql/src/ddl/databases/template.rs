//! CREATE DATABASE … TEMPLATE: copies descriptors, rows, index entries and sequences.
//!
//! The copy is one transaction that reads one snapshot, so it spills and is staged as any large
//! one. Writers of the template neither wait nor conflict. Stored bytes are copied under new
//! storages, and no code of a user runs.
//!
//! The database enters the shared list only when the transaction commits ([`register_copy`]).
//! Each schema change of the cluster writes that list, so a long copy could not depend on it.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use sql_rows::limits::STORAGE_BYTES;
use sql_rows::{Span, Timestamp};
use sql_syntax::definition::DatabaseOptions;
use sql_transactions::{Check, Direction, Phase, Pieces, SequenceRow};
use sql_types::error::{Error, state};
use sql_types::value::row_encoding::{Field, fields};

use super::{first_owner, refuse_if_taken, set_first_owner, set_options};
use crate::access::missing_role;
use crate::catalog::collations::Locale;
use crate::catalog::databases::Databases;
use crate::catalog::number_blocks::NumberBlocks;
use crate::catalog::origin::{Origin, TEMPLATES_LEVEL};
use crate::catalog::{self, Catalog, Relation, Root, root_key, storage_prefix};
use crate::context::Context;
use crate::ddl::collations::database_locale;
use crate::execute::large_value;
use crate::outcome::{Fail, Pause, Result, refuse};
use crate::sequences::put_own;

/// Rows that one read fetches.
const CHUNK: usize = 200;

/// A copy whose descriptors and rows are written, and that is not in the list of databases yet.
#[derive(Clone)]
pub(crate) struct DatabaseCopy {
    oid: u32,
    name: String,
    locale: Locale,
    owner: String,
    options: DatabaseOptions,
    template: u32,
    /// The template's root in the snapshot that was copied, and that snapshot's timestamp.
    root: Root,
    copied_at: Timestamp,
    /// The commit has asked for a snapshot of its own.
    is_ending: bool,
}

pub(super) fn create(
    context: &mut Context,
    name: &str,
    template: &str,
    options: &DatabaseOptions,
) -> Result<()> {
    let databases = Databases::load(context.transaction()?, Check::Never)?;
    let owner = first_owner(context, options.owner.clone())?;
    let Some(source) = databases.named(template) else {
        let message = format!("template database \"{template}\" does not exist");
        return refuse(state::INVALID_DATABASE, message);
    };
    require_to_copy(context, source, template, name)?;
    let locale = databases.locale(source);
    refuse_other_locale(context, options, &locale)?;
    refuse_if_taken(&databases, name)?;
    crate::ddl::require_level(context, TEMPLATES_LEVEL, "a copy of a database")?;

    let original = catalog::load(context.transaction()?, source)?;
    let count = 1 + original.relations.len() + other_storages(&original).len();
    let count = u32::try_from(count).expect("each of them has a number already");
    let oid = context.reserve_numbers(original.next_oid, count)?;
    let (mut copy, storages) = renumbered(&original, oid);
    copy.next_oid = oid + count;
    NumberBlocks::of_copy(oid..oid + count).save(context.transaction()?, oid);
    copy_sequences(context, &original, &copy)?;
    copy_rows(context, &original, &storages)?;
    catalog::save_copy(context.transaction()?, &mut copy)?;
    let has_feeds = original.relations.values().any(|table| !table.changefeeds.is_empty());
    let left = [("changefeeds", has_feeds), ("publications", !original.publications.is_empty())];
    for (what, _) in left.into_iter().filter(|(_, has_some)| *has_some) {
        let message = format!("the {what} of database \"{template}\" are not copied");
        context.notice("NOTICE", Error::new(state::SUCCESS, message));
    }
    let copied_at = context.transaction()?.timestamp();
    context.transaction.catalog_is_changed = true;
    context.transaction.changes_shared_catalog = true;
    context.transaction.database_copy = Some(Box::new(DatabaseCopy {
        oid,
        name: name.to_owned(),
        locale,
        owner,
        options: options.clone(),
        template: source,
        root: Root::of_catalog(&original),
        copied_at,
        is_ending: false,
    }));
    Ok(())
}

/// Adds the transaction's copy to the list of databases. May run again after a pause.
pub(crate) fn register_copy(context: &mut Context) -> Result<()> {
    let Some(copy) = &mut context.transaction.database_copy else { return Ok(()) };
    let is_first = !std::mem::replace(&mut copy.is_ending, true);
    let copy = copy.clone();
    if is_first {
        context.renew_snapshot_to_commit();
    }
    let roles = context.roles()?;
    let transaction = context.transaction()?;
    let mut databases = Databases::load(transaction, Check::AtCommit)?;
    // DROP ROLE and a rename of a role depend on the roots of all databases that they know. If one
    // of them commits first, it has changed the template's root; otherwise this write refuses it.
    let is_unchanged = Root::of(&*transaction.snapshot(), copy.template)? == Some(copy.root);
    let since = if is_unchanged { transaction.timestamp() } else { copy.copied_at };
    transaction.depend_on(Span::key(&root_key(copy.template)), since);
    copy.root.put(transaction, copy.template);
    if databases.named(&copy.name) != Some(copy.oid) {
        refuse_if_taken(&databases, &copy.name)?;
    }
    if !roles.exists(&copy.owner) {
        return Err(missing_role(&copy.owner).into());
    }
    databases.insert(copy.oid, &copy.name, copy.locale);
    databases.save(transaction);
    set_first_owner(context, copy.oid, &copy.owner)?;
    set_options(context, copy.oid, &copy.options)
}

fn require_to_copy(context: &mut Context, source: u32, template: &str, name: &str) -> Result<()> {
    let roles = context.roles()?;
    let (original, copy) = (roles.in_database(source, template), roles.in_database(0, name));
    let is_open = roles.directory.database(source).is_template;
    let may_copy = context.holds_for_all(|one| {
        let there = original.principal(&one.name);
        // The cluster's permissions go by name, and would open all tables of the copy.
        let gains = copy.principal(&one.name).permissions.reads && !there.permissions.reads;
        there.attributes.superuser || (!gains && (is_open || there.may_alter(original.database())))
    })?;
    if may_copy {
        return Ok(());
    }
    let message = format!("permission denied to copy database \"{template}\"");
    refuse(state::INSUFFICIENT_PRIVILEGE, message)
}

/// A copy must not get by a rename the name that [`require_to_copy`] has refused.
pub(super) fn require_to_rename(
    context: &mut Context,
    database: u32,
    name: &str,
    to: &str,
) -> Result<()> {
    let roles = context.roles()?;
    let (before, after) = (roles.in_database(database, name), roles.in_database(database, to));
    let gains_nothing = context.holds_for_all(|one| {
        let now = before.principal(&one.name);
        let reads_then = after.principal(&one.name).permissions.reads;
        now.attributes.superuser || now.permissions.reads || !reads_then
    })?;
    if gains_nothing || catalog::load(context.transaction()?, database)?.origin.is_none() {
        return Ok(());
    }
    let message = format!("permission denied to rename database \"{name}\"");
    let hint = "It is a copy, and your permission on the new name would open all its tables.";
    Err(Error::new(state::INSUFFICIENT_PRIVILEGE, message).hint(hint.to_owned()).into())
}

/// Indexes are copied as they are, so their order must stay.
fn refuse_other_locale(
    context: &mut Context,
    options: &DatabaseOptions,
    own: &Locale,
) -> Result<()> {
    let wanted = database_locale(context, &options.locale)?;
    let plain = |name: &str| name.to_lowercase().replace('-', "");
    for (what, wanted, own) in [
        ("collation", &wanted.collate, &own.collate),
        ("LC_CTYPE", &wanted.ctype, &own.ctype),
        ("ICU locale", &wanted.icu, &own.icu),
    ] {
        let own = own.as_deref().unwrap_or("C");
        let Some(wanted) = wanted.as_ref().filter(|wanted| plain(wanted) != plain(own)) else {
            continue;
        };
        let message = format!(
            "new {what} ({wanted}) is incompatible with the {what} of the template database ({own})"
        );
        let hint = format!(
            "Use the same {what} as in the template database, or use template0 as template."
        );
        return Err(Error::new(state::INVALID_PARAMETER_VALUE, message).hint(hint).into());
    }
    Ok(())
}

/// The storages of witnesses and index entries.
fn other_storages(catalog: &Catalog) -> Vec<u32> {
    let of_tables = catalog.relations.values().flat_map(|table| {
        let indexes = table.stored_indexes().map(|index| index.storage);
        indexes.chain(table.witness).filter(|storage| *storage != table.storage)
    });
    of_tables.collect()
}

/// The catalog of the copy, and its storage for each one of the template. It takes the numbers that
/// follow `database`.
fn renumbered(original: &Catalog, database: u32) -> (Catalog, BTreeMap<u32, u32>) {
    let (mut copy, mut numbers) = (original.clone(), database + 1..);
    let relations = original.relations.keys().copied().collect();
    copy.database = database;
    copy.publications = Default::default();
    copy.origin = Some(Arc::new(Origin { oid: database, first_number: numbers.start, relations }));
    // A table's rows lie under its cluster number, as they do in a new table.
    let of_tables = original.relations.values().map(|relation| relation.storage);
    let old = of_tables.chain(other_storages(original));
    let storages: BTreeMap<u32, u32> = old.zip(&mut numbers).filter(|(old, _)| *old != 0).collect();
    let renew = |storage: &mut u32| *storage = storages.get(storage).copied().unwrap_or(0);
    for relation in original.relations.values() {
        let mut relation = Relation::clone(relation);
        let Relation { storage, witness, indexes, collated_copies, changefeeds, published, .. } =
            &mut relation;
        // A second writer would repeat the records of the topic.
        changefeeds.clear();
        published.clear();
        witness.iter_mut().chain([storage]).for_each(renew);
        for index in indexes.iter_mut().chain(collated_copies) {
            index.copy_of.iter_mut().chain([&mut index.storage]).for_each(renew);
        }
        copy.put_relation(relation);
    }
    (copy, storages)
}

/// Counters are asked after the snapshot was taken, so no copied row has a number that comes again.
fn copy_sequences(context: &mut Context, original: &Catalog, copy: &Catalog) -> Result<()> {
    let relations = original.relations.values();
    let starts = relations.filter_map(|one| Some((one.oid, one.sequence.as_ref()?.start)));
    let starts: Vec<(u32, i64)> = starts.collect();
    let snapshot = context.transaction()?.timestamp();
    let is_asked = context.transaction.sequences_asked_at.replace(snapshot) == Some(snapshot);
    for &(oid, start) in &starts {
        let Some(state) = context.sequences.seen(original.cluster_number(oid)).filter(|_| is_asked)
        else {
            let all = starts.iter().map(|&(oid, start)| (original.cluster_number(oid), start));
            return Err(Fail::Pause(Pause::ReadOtherSequences(all.collect())));
        };
        if state != SequenceRow::initial(start).state {
            put_own(context.transaction()?, copy.cluster_number(oid), state);
        }
    }
    Ok(())
}

fn copy_rows(
    context: &mut Context,
    original: &Catalog,
    storages: &BTreeMap<u32, u32>,
) -> Result<()> {
    let (entries, mut copied) = (other_storages(original), 0);
    let tables = original.relations.values().map(|relation| (relation.storage, true));
    for (old, is_table) in tables.chain(entries.into_iter().map(|storage| (storage, false))) {
        let Some(new) = storages.get(&old) else { continue };
        let moved = |key: &[u8]| Bytes::from([&new.to_be_bytes(), &key[STORAGE_BYTES..]].concat());
        let mut span = Span::prefix(&storage_prefix(old));
        loop {
            let rows = context.scan(&span, Direction::Ascending, CHUNK, Check::Never)?;
            for (key, stored) in &rows {
                context.report(Phase::Writing, copied);
                copied += 1;
                context.transaction()?.put(moved(key), stored.clone());
                for piece in if is_table { piece_keys(key, stored)? } else { Vec::new() } {
                    context.charge(CHUNK)?;
                    let transaction = context.transaction()?;
                    let content = transaction.snapshot().get(&piece)?.ok_or_else(|| {
                        let message = "a large value is corrupt: some of its pieces are missing";
                        Error::new(state::IO_ERROR, message)
                    })?;
                    transaction.put(moved(&piece), content);
                }
            }
            let Some((last, _)) = rows.last().filter(|_| rows.len() == CHUNK) else { break };
            span.start = Span::key(last).end;
        }
    }
    Ok(())
}

/// The keys of what lies apart from a row.
fn piece_keys(key: &[u8], stored: &[u8]) -> Result<Vec<Bytes>> {
    if let Some(pieces) = Pieces::of(key, stored) {
        return Ok(pieces.keys().collect());
    }
    let mut keys = Vec::new();
    for field in fields(stored) {
        if let Field::Apart(reference) = field? {
            keys.extend(large_value(reference)?.keys(key));
        }
    }
    Ok(keys)
}
