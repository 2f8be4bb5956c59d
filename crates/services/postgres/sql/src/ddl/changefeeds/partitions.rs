//! Keeps a feed on each partition of a table that has a changefeed, so that the topic follows the
//! table: a partition that joins sends its rows, and one that leaves sends their deletions.

use std::sync::Arc;

use sql_transactions::Check;
use sql_types::error::{Error, state};

use super::{Start, add, send_deletions, take_off};
use crate::catalog::{Catalog, Changefeed, Relation};
use crate::changefeeds::{key_columns, pending_copy};
use crate::context::Context;
use crate::outcome::Result;
use crate::partitions::{ancestors, leaves};

/// Must follow each change of the catalog.
pub(crate) fn follow_partitions(
    context: &mut Context,
    before: &Catalog,
    after: &mut Catalog,
) -> Result<()> {
    for (table, feed) in before.changefeeds() {
        match feed.root {
            Some(root) => leave_if_apart(context, after, table, feed, root)?,
            None if table.partitioning.is_some() => join_new(context, before, after, &feed.name)?,
            None => {}
        }
    }
    Ok(())
}

fn leave_if_apart(
    context: &mut Context,
    after: &mut Catalog,
    leaf: &Arc<Relation>,
    feed: &Changefeed,
    root: u32,
) -> Result<()> {
    let goes_on = |root: &Arc<Relation>| root.changefeeds.iter().any(|it| it.name == feed.name);
    let now = after.relation(leaf.oid).cloned();
    let is_below = |leaf: &Arc<Relation>| ancestors(after, leaf).iter().any(|it| it.oid == root);
    if !after.relation(root).is_some_and(goes_on) || now.as_ref().is_some_and(is_below) {
        return Ok(());
    }
    let sender = Relation { changefeeds: vec![feed.clone()], ..Relation::clone(leaf) };
    send_deletions(context, leaf, &sender)?;
    now.map_or(Ok(()), |now| take_off(context, after, &now, feed))
}

fn join_new(
    context: &mut Context,
    before: &Catalog,
    after: &mut Catalog,
    name: &str,
) -> Result<()> {
    let found = after.changefeed(name).map(|(root, feed)| (root.clone(), feed.clone()));
    let Some((root, feed)) = found else { return Ok(()) };
    for leaf in leaves(after, &root) {
        if leaf.changefeeds.iter().any(|own| own.name == name) {
            continue;
        }
        let start = match pending_copy(context, feed.storage, Check::Never)? {
            Some(copy) if !copy.is_started => Start::NewTopic(copy.partitions),
            _ if before.relation(leaf.oid).is_some() => Start::NewRows,
            _ => Start::ChangesOnly,
        };
        join(context, after, &root, &feed, &leaf, start)?;
    }
    Ok(())
}

/// Gives a partition its part of the feed of `root`.
pub(super) fn join(
    context: &mut Context,
    catalog: &mut Catalog,
    root: &Relation,
    feed: &Changefeed,
    leaf: &Relation,
    start: Start,
) -> Result<()> {
    let place = |at: usize| leaf.column_named(&root.columns[at].name);
    if !key_columns(root).map(place).eq(key_columns(leaf).map(Some)) {
        let (leaf, name) = (&leaf.name, &feed.name);
        let message =
            format!("changefeed \"{name}\" needs its table's primary key in partition \"{leaf}\"");
        return Err(Error::new(state::NOT_IN_PREREQUISITE_STATE, message).into());
    }
    let columns =
        feed.columns.as_ref().map(|_| feed.sent_columns(root).filter_map(place).collect());
    let own =
        Changefeed { storage: catalog.take_oid(), columns, root: Some(root.oid), ..feed.clone() };
    add(context, catalog, leaf, own, start)
}
