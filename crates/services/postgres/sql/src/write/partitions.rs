//! Writing through a partitioned table: each row goes to the partition that takes it.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use sql_types::error::{Error, state};
use sql_types::value::datum::{Datum, Row};
use sql_types::value::text_form::to_text;

use super::updates::Pass;
use super::{Change, TableWriter, next_version};
use crate::catalog::Relation;
use crate::catalog::stored_text::key_in_message;
use crate::context::{Context, TableUse};
use crate::outcome::Result;
use crate::partitions::{Layout, ancestors, has_before_triggers};
use crate::planner::router::Router;

/// The partitions of a table, and how its rows get there.
#[derive(Debug)]
pub(super) struct Parts {
    table: Arc<Relation>,
    router: Router,
    /// In the router's order; made when they are needed first.
    writers: Vec<OnceLock<Box<TableWriter>>>,

    /// Triggers fire for single rows before they are changed.
    pub(super) precede_updates: bool,
}

impl Parts {
    /// `None` if the table holds its own rows.
    pub(super) fn of(context: &mut Context, table: &Arc<Relation>) -> Result<Option<Self>> {
        if table.partitioning.is_none() {
            return Ok(None);
        }
        let router = Router::new(context, table, table)?;
        let above = ancestors(&*context.catalog()?, table);
        let precede_updates = router.set.has_before_triggers
            || above.iter().chain([table]).any(|table| has_before_triggers(table));
        let writers = router.set.parts.iter().map(|_| OnceLock::new()).collect();
        let table = table.clone();
        Ok(Some(Self { table, router, writers, precede_updates }))
    }

    fn writer(&self, place: usize, context: &mut Context) -> Result<&TableWriter> {
        context.use_table(self.router.set.parts[place].table.oid, TableUse::Write)?;
        if let Some(writer) = self.writers[place].get() {
            return Ok(writer);
        }
        let writer = TableWriter::new(context, &self.router.set.parts[place].table)?;
        Ok(self.writers[place].get_or_init(|| Box::new(writer)))
    }

    fn layout(&self, place: usize) -> &Layout {
        &self.router.set.parts[place].layout
    }

    /// The partition that takes a row.
    fn place(&self, row: &[Datum], context: &mut Context) -> Result<usize> {
        if let Some(place) = self.router.find(row, context)? {
            return Ok(place);
        }
        let name = &self.table.name;
        let message = format!("no partition of relation \"{name}\" found for row");
        let values = self.router.key_values(row, context)?;
        let (forms, keys) = (context.forms(), self.table.partitioning.iter());
        let keys: Vec<_> = keys.flat_map(|partitioning| &partitioning.keys).collect();
        let names = keys.iter().map(|key| match (&key.expression, key.column) {
            (None, Some(column)) => self.table.columns[column].name.clone(),
            (expression, _) => expression.as_deref().map(key_in_message).unwrap_or_default(),
        });
        let shown = values.iter().zip(&keys).map(|(value, key)| match value {
            Datum::Null => "null".to_owned(),
            value => to_text(value, key.data_type, &forms),
        });
        let detail = format!(
            "Partition key of the failing row contains ({}) = ({}).",
            names.collect::<Vec<_>>().join(", "),
            shown.collect::<Vec<_>>().join(", ")
        );
        let schema = context.known_catalog.schema_name(self.table.schema);
        Err(Error::new(state::CHECK_VIOLATION, message)
            .detail(detail)
            .of_table(schema, name)
            .into())
    }

    fn place_of_key(&self, key: &Bytes) -> usize {
        let storage = key.first_chunk().map_or(0, |first| u32::from_be_bytes(*first));
        self.router.set.place_of_storage(storage).unwrap_or(0)
    }

    pub(super) fn writer_of_key(&self, key: &Bytes, context: &mut Context) -> Result<&TableWriter> {
        self.writer(self.place_of_key(key), context)
    }

    pub(super) fn prepared(&self, row: Row, context: &mut Context) -> Result<Option<Row>> {
        let place = self.place(&row, context)?;
        let layout = self.layout(place);
        let row = self.writer(place, context)?.prepared(layout.for_partition(row), context)?;
        Ok(row.map(|row| layout.for_table(row)))
    }

    pub(super) fn insert_prepared(
        &self,
        row: Row,
        version: Option<u32>,
        context: &mut Context,
    ) -> Result<Row> {
        let place = self.place(&row, context)?;
        let layout = self.layout(place);
        let row = layout.for_partition(row);
        Ok(layout.for_table(self.writer(place, context)?.insert_prepared(row, version, context)?))
    }

    pub(super) fn find_conflict(
        &self,
        row: &[Datum],
        indexes: &[u32],
        context: &mut Context,
    ) -> Result<Option<(Bytes, Row)>> {
        let place = self.place(row, context)?;
        let (layout, writer) = (self.layout(place), self.writer(place, context)?);
        let is_wanted = |index: &&crate::catalog::Index| {
            index.parent.is_some_and(|parent| indexes.contains(&parent))
        };
        let own: Vec<u32> =
            writer.table.indexes.iter().filter(is_wanted).map(|index| index.oid).collect();
        if own.is_empty() && !indexes.is_empty() {
            return Ok(None);
        }
        let found = writer.find_conflict(&layout.for_partition(row.to_vec()), &own, context)?;
        Ok(found.map(|(key, row)| (key, layout.for_table(row))))
    }

    pub(super) fn before_update(
        &self,
        change: Change,
        set: &[usize],
        context: &mut Context,
    ) -> Result<Option<Change>> {
        let place = self.place_of_key(&change.key);
        let layout = self.layout(place);
        let (change, set) = (layout.change_for_partition(change), layout.set_columns(set));
        let change = self.writer(place, context)?.before_update(change, &set, context)?;
        Ok(change.map(|change| layout.change_for_table(change)))
    }

    /// See [`TableWriter::settled`].
    pub(super) fn settled(&self, change: Change, context: &mut Context) -> Result<Option<Change>> {
        let place = self.place_of_key(&change.key);
        if place != self.place(&change.new, context)? {
            context.transaction.has_moved_rows = true;
            let version = next_version(&change.key, context)?;
            let is_deleted = self.remove(&change.key, &change.old, Some(&change.new), context)?;
            return Ok(is_deleted.then_some(Change { leaves: true, version, ..change }));
        }
        let layout = self.layout(place);
        let change = layout.change_for_partition(change);
        let change = self.writer(place, context)?.settled(change, context)?;
        Ok(change.map(|change| layout.change_for_table(change)))
    }

    pub(super) fn pass(
        &self,
        pass: Pass,
        change: &Change,
        set: &[usize],
        context: &mut Context,
    ) -> Result<()> {
        let place = self.place_of_key(&change.key);
        let layout = self.layout(place);
        let (change, set) = (layout.change_for_partition(change.clone()), layout.set_columns(set));
        self.writer(place, context)?.pass(pass, &change, &set, context)
    }

    pub(super) fn remove(
        &self,
        key: &Bytes,
        row: &[Datum],
        moved: Option<&[Datum]>,
        context: &mut Context,
    ) -> Result<bool> {
        let place = self.place_of_key(key);
        let layout = self.layout(place);
        let row = layout.for_partition(row.to_vec());
        let moved = moved.map(|moved| layout.for_partition(moved.to_vec()));
        self.writer(place, context)?.remove(key, &row, moved.as_deref(), context)
    }
}

impl TableWriter {
    /// The number of the partition that holds a row. `None` if the table is not partitioned.
    pub(crate) fn partition_of(&self, row: &[Datum], context: &mut Context) -> Result<Option<u32>> {
        let Some(parts) = &self.parts else { return Ok(None) };
        let place = parts.place(row, context)?;
        let writer = parts.writer(place, context)?;
        if writer.parts.is_none() {
            return Ok(Some(writer.table.oid));
        }
        writer.partition_of(&parts.layout(place).for_partition(row.to_vec()), context)
    }
}

impl Layout {
    pub(super) fn change_for_table(&self, change: Change) -> Change {
        Change { old: self.for_table(change.old), new: self.for_table(change.new), ..change }
    }

    fn change_for_partition(&self, change: Change) -> Change {
        Change {
            old: self.for_partition(change.old),
            new: self.for_partition(change.new),
            ..change
        }
    }

    pub(super) fn set_columns(&self, columns: &[usize]) -> Vec<usize> {
        columns.iter().filter_map(|&column| self.place(column)).collect()
    }
}

/// What a partition's rows have to meet: each of the tables above would put them there.
#[derive(Debug)]
pub(super) struct Belonging {
    routers: Vec<(Router, usize)>,
}

impl Belonging {
    pub(super) fn of(context: &mut Context, table: &Relation) -> Result<Self> {
        let catalog = context.catalog()?;
        let (mut routers, mut below) = (Vec::new(), table.oid);
        for parent in ancestors(&catalog, table) {
            let router = Router::new(context, &parent, table)?;
            let place = router.set.place_of(below);
            routers.extend(place.map(|place| (router, place)));
            below = parent.oid;
        }
        Ok(Self { routers })
    }

    /// Returns whether the row belongs to the partition.
    pub(super) fn holds(&self, row: &[Datum], context: &mut Context) -> Result<bool> {
        for (router, place) in &self.routers {
            if router.find(row, context)? != Some(*place) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
