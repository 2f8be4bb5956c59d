//! `quorate_shards`, `quorate_shard_sizes` and `quorate_homes`: which group has which rows.

use std::collections::BTreeMap;

use sql_rows::Span;
use sql_transactions::{Check, Direction, Home, HomeState};
use sql_types::value::datum::Datum;
use sql_types::value::text_form::to_text;

use super::{Table, number};
use crate::catalog::databases::Databases;
use crate::catalog::{Catalog, Relation, storage_prefix};
use crate::context::Context;
use crate::execute::stored_row;
use crate::outcome::Result;

pub(super) fn rows(context: &mut Context, catalog: &Catalog, table: &mut Table) -> Result<()> {
    context.read_current_routes()?;
    let principal = context.principal()?;
    for relation in catalog.relations.values().filter(|relation| relation.storage != 0) {
        let is_readable =
            principal.reads_whole(relation) && !principal.is_restricted_above(relation, catalog);
        let schema = catalog.schemas.get(&relation.schema);
        let schema = schema.map_or("", |schema| schema.name.as_str());
        let indexes = relation.stored_indexes().filter(|index| !index.primary);
        let indexes = indexes.map(|index| (Datum::text(&index.name), index.storage));
        for (index, storage) in [(Datum::Null, relation.storage)].into_iter().chain(indexes) {
            let span = Span::prefix(&storage_prefix(storage));
            for (piece, group) in context.transaction()?.places(&span)? {
                let first = match is_readable && storage == relation.storage {
                    true => first_row(context, relation, &piece)?,
                    false => Datum::Null,
                };
                table.add(&[
                    ("schemaname", Datum::text(schema)),
                    ("tablename", Datum::text(&relation.name)),
                    ("indexname", index.clone()),
                    ("first_row", first),
                    ("groupid", number(group)),
                ]);
            }
        }
    }
    Ok(())
}

/// The bytes of each table and index in each group. Like `pg_relation_size`, all roles see them.
pub(super) fn sizes(context: &mut Context, catalog: &Catalog, table: &mut Table) -> Result<()> {
    for relation in catalog.relations.values().filter(|relation| relation.storage != 0) {
        let schema = catalog.schemas.get(&relation.schema);
        let schema = schema.map_or("", |schema| schema.name.as_str());
        let own = relation.witness.into_iter().chain([relation.storage]).map(|one| (None, one));
        let indexes = relation.stored_indexes().filter(|index| !index.primary);
        let mut sizes: BTreeMap<_, u64> = BTreeMap::new();
        for (index, storage) in own.chain(indexes.map(|one| (Some(&one.name), one.storage))) {
            for (group, bytes) in context.transaction()?.bytes_by_group(storage)? {
                *sizes.entry((index, group)).or_default() += bytes;
            }
        }
        for ((index, group), bytes) in sizes {
            table.add(&[
                ("schemaname", Datum::text(schema)),
                ("tablename", Datum::text(&relation.name)),
                ("indexname", index.map_or(Datum::Null, Datum::text)),
                ("groupid", number(group)),
                ("bytes", Datum::Int(bytes as i64)),
            ]);
        }
    }
    Ok(())
}

/// The home of each database. Like `pg_database`, all roles see it.
pub(super) fn homes(context: &mut Context, table: &mut Table) -> Result<()> {
    let transaction = context.transaction()?;
    let first = transaction.places(&Span::key(&Home::key(0)))?[0].1;
    for (database, name) in Databases::load(transaction, Check::Never)?.all() {
        let home = Home::read(&*transaction.snapshot(), database)?;
        let state = match home.map_or(HomeState::Whole, |home| home.state) {
            HomeState::Whole => "whole",
            HomeState::Spread => "spread",
            HomeState::MovingTo(_) => "moving",
        };
        table.add(&[
            ("datname", Datum::text(name)),
            ("groupid", number(home.map_or(first, |home| home.group.0))),
            ("state", Datum::text(state)),
        ]);
    }
    Ok(())
}

/// The primary key of the first row.
fn first_row(context: &mut Context, table: &Relation, span: &Span) -> Result<Datum> {
    let first = context.scan(span, Direction::Ascending, 1, Check::Never)?;
    let (Some((place, row)), Some(key)) = (first.first(), table.primary_key()) else {
        return Ok(Datum::Null);
    };
    let row = stored_row(table, place, row, context)?;
    let columns = key.keys.iter().filter_map(|part| part.column);
    let value =
        |column: usize| to_text(&row[column], table.columns[column].data_type, &context.forms());
    Ok(Datum::text(columns.map(value).collect::<Vec<_>>().join(", ")))
}
