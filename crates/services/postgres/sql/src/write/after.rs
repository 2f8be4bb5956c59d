//! What follows a statement: its AFTER triggers, and the tables of changed rows that they may read.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_transactions::spill::TempSpace;
use sql_types::value::datum::Row;

use super::Queue;
use super::event::Event;
use crate::catalog::Link;
use crate::catalog::{Catalog, ConstraintKind, ReferentialAction, TriggerEvent};
use crate::context::Context;
use crate::execute::RowSpool;
use crate::outcome::Result;

/// By table and event: the rows as they were before the statement, and after it.
pub(super) type TransitionTables = BTreeMap<(u32, TriggerEvent), [Arc<RowSpool>; 2]>;

/// AFTER triggers and checks of keys that run when the statement ends.
#[derive(Clone, Default)]
pub(crate) struct AfterTriggers {
    pub(super) queue: Queue<Event>,
    /// What becomes [`TransitionTables`]. Only for tables with triggers that name them.
    changed: BTreeMap<(u32, TriggerEvent), [Queue<Row>; 2]>,
}

/// A place to go back to.
#[derive(Debug, Default)]
pub(crate) struct AfterMark {
    queued: usize,
    changed: Vec<((u32, TriggerEvent), [usize; 2])>,
}

impl AfterTriggers {
    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }

    pub(crate) fn mark(&self) -> AfterMark {
        let changed = self.changed.iter();
        let changed = changed.map(|(place, rows)| (*place, rows.each_ref().map(Queue::len)));
        AfterMark { queued: self.queue.len(), changed: changed.collect() }
    }

    pub(crate) fn go_back_to(&mut self, mark: &AfterMark) {
        self.queue.truncate(mark.queued);
        for (place, rows) in &mut self.changed {
            let known = mark.changed.iter().find(|(other, _)| other == place);
            let lengths = known.map_or([0, 0], |(_, lengths)| *lengths);
            rows.iter_mut().zip(lengths).for_each(|(rows, length)| rows.truncate(length));
        }
    }

    pub(crate) fn is_full(&self) -> bool {
        self.queue.is_full() || self.changed.values().flatten().any(Queue::is_full)
    }

    pub(crate) fn spill_if_full(&mut self, space: &TempSpace) -> Result<()> {
        self.queue.spill_if_full(space)?;
        self.changed.values_mut().flatten().try_for_each(|rows| rows.spill_if_full(space))
    }

    pub(super) fn keep(
        &mut self,
        table: u32,
        event: TriggerEvent,
        old: Option<Row>,
        new: Option<Row>,
    ) {
        for (rows, row) in
            self.changed.entry((table, event)).or_default().iter_mut().zip([old, new])
        {
            row.into_iter().for_each(|row| rows.push(row));
        }
    }

    pub(super) fn fire(self, context: &mut Context) -> Result<()> {
        let mut tables = TransitionTables::new();
        for (place, [old, new]) in self.changed {
            tables.insert(place, [spooled(old, context)?, spooled(new, context)?]);
        }
        let mut cascading = BTreeMap::new();
        for event in self.queue.into_items() {
            let event = event?;
            let subject = event.subject();
            let cascades = || is_cascading_key(&context.known_catalog, subject.constraint);
            if context.transaction.deferred.has(subject)
                && !*cascading.entry(subject.constraint).or_insert_with(cascades)
            {
                context.refuse_if_restricted("fire deferred trigger")?;
                context.transaction.deferred.push(event);
                context.spill_queues()?;
            } else {
                event.run(&tables, context)?;
            }
        }
        Ok(())
    }
}

/// Whether a foreign key changes its rows when this key changes. The key is then never deferred:
/// a duplicate would take over, or delete, the rows that refer to the original.
fn is_cascading_key(catalog: &Catalog, index: u32) -> bool {
    let parent = |&oid: &u32| {
        catalog.relation_or_indexed(oid)?.indexes.iter().find(|one| one.oid == oid)?.parent
    };
    let indexes: Vec<u32> = std::iter::successors(Some(index), parent).collect();
    let acts =
        |action| !matches!(action, ReferentialAction::NoAction | ReferentialAction::Restrict);
    let tables = indexes.iter().filter_map(|index| catalog.relation_or_indexed(*index));
    let referring = catalog.relations.with_any(tables.map(|table| Link::RefersTo(table.oid)));
    referring.into_iter().flat_map(|table| &table.constraints).any(|one| {
        matches!(&one.kind, ConstraintKind::ForeignKey(key)
            if indexes.contains(&key.index) && (acts(key.on_delete) || acts(key.on_update)))
    })
}

fn spooled(rows: Queue<Row>, context: &mut Context) -> Result<Arc<RowSpool>> {
    let mut spool = RowSpool::default();
    for row in rows.into_items() {
        context.charge(1)?;
        spool.push(row?, context)?;
    }
    Ok(Arc::new(spool))
}
