//! Triggers: fired wherever a table's rows are written.
//!
//! BEFORE triggers can change a row or leave it out. AFTER triggers run when the statement has
//! written everything and its foreign keys are checked. Not here: the functions (`plpgsql`).

use std::sync::Arc;

use sql_types::error::state;
use sql_types::value::data_type::row_type;
use sql_types::value::datum::{Datum, Record, Row};

use super::Queued;
use super::after::TransitionTables;
use super::event::{Event, Subject};
use crate::bind::definitions::at_home;
use crate::bind::{self, Fields, GivenTable};
use crate::catalog::stored_text;
use crate::catalog::{Relation, Routine, Trigger, TriggerEvent};
use crate::context::Context;
use crate::execute::evaluate::is_true;
use crate::outcome::{Result, refuse};
use crate::partitions::{Layout, ancestors};
use crate::plan::{Expr, OutputColumn};
use crate::plpgsql::trigger::{Firing, fire};

/// The triggers of a table that are not disabled, in the order in which they fire.
#[derive(Debug)]
pub(crate) struct Triggers {
    table: Arc<Relation>,
    fields: Fields,
    all: Vec<BoundTrigger>,
}

#[derive(Debug)]
struct BoundTrigger {
    trigger: Trigger,
    routine: Arc<Routine>,
    /// Over the old row, then the new one.
    condition: Option<Expr>,
}

/// An AFTER trigger that fires when the statement ends.
#[derive(Clone, Debug)]
pub(crate) struct QueuedTrigger {
    triggers: Arc<Triggers>,
    position: usize,
    event: TriggerEvent,
    old: Option<Row>,
    new: Option<Row>,
}

impl Triggers {
    /// `None` if there are none.
    pub(super) fn of(context: &mut Context, table: &Arc<Relation>) -> Result<Option<Arc<Self>>> {
        let mut triggers = table.triggers.clone();
        if table.partition.is_some() {
            for parent in ancestors(&*context.catalog()?, table) {
                let layout = Layout::new(&parent, table);
                let of_rows = parent.triggers.iter().filter(|trigger| trigger.per_row).cloned();
                triggers.extend(of_rows.map(|mut trigger| {
                    trigger.columns.retain_mut(|column| match layout.place(*column) {
                        Some(place) => {
                            *column = place;
                            true
                        }
                        None => false,
                    });
                    trigger
                }));
            }
        }
        triggers.retain(|trigger| !trigger.disabled);
        if triggers.is_empty() {
            return Ok(None);
        }
        let catalog = context.catalog()?;
        triggers.sort_by(|one, other| one.name.cmp(&other.name));
        let mut all = Vec::new();
        for trigger in triggers {
            let routine = catalog.routines.get(&trigger.function).cloned();
            let builtin = || crate::plpgsql::builtin_triggers::numbered(trigger.function);
            let Some(routine) = routine.or_else(builtin) else { continue };
            let condition =
                trigger.condition.as_deref().map(stored_text::expression).transpose()?;
            let condition = condition.map(|condition| {
                let columns = super::named_columns(table);
                at_home(context, table.schema, |it| {
                    bind::trigger_condition(it, &condition, &columns)
                })
            });
            all.push(BoundTrigger { trigger, routine, condition: condition.transpose()? });
        }
        let fields = catalog.row_fields(row_type(table.oid)).unwrap_or_else(|| Arc::from([]));
        Ok(Some(Arc::new(Self { table: table.clone(), fields, all })))
    }

    /// The row as a value, without columns that were dropped.
    fn record(&self, row: Option<&Row>) -> Datum {
        let Some(row) = row else { return Datum::Null };
        let (fields, values) = (self.fields.clone(), self.values(row));
        Datum::Record(Arc::new(Record { fields, values }))
    }

    fn values(&self, row: &[Datum]) -> Row {
        self.table.live_columns().map(|(position, _)| row[position].clone()).collect()
    }

    /// The changed rows, under the names that a trigger has for them.
    fn tables(
        &self,
        trigger: &Trigger,
        event: TriggerEvent,
        changed: &TransitionTables,
    ) -> Vec<GivenTable> {
        if trigger.old_table.is_none() && trigger.new_table.is_none() {
            return Vec::new();
        }
        let [old, new] = changed.get(&(self.table.oid, event)).cloned().unwrap_or_default();
        let columns = self.fields.iter().map(|(name, kind)| OutputColumn::computed(name, *kind));
        let columns: Vec<OutputColumn> = columns.collect();
        let tables = [(&trigger.old_table, old), (&trigger.new_table, new)];
        let named = tables.into_iter().enumerate().filter_map(|(place, (name, rows))| {
            let (name, columns) = (name.clone()?, columns.clone());
            Some(GivenTable { name, id: usize::MAX - place, columns, rows })
        });
        named.collect()
    }

    /// Whether some fire for single rows before the event.
    pub(super) fn precede(&self, event: TriggerEvent) -> bool {
        self.all.iter().any(|BoundTrigger { trigger, .. }| {
            trigger.is_before && trigger.per_row && trigger.events.contains(&event)
        })
    }

    fn fits(&self, bound: &BoundTrigger, event: TriggerEvent, set: &[usize]) -> bool {
        let Trigger { events, columns, .. } = &bound.trigger;
        let is_set = || columns.is_empty() || columns.iter().any(|column| set.contains(column));
        events.contains(&event) && (event != TriggerEvent::Update || is_set())
    }

    /// Whether a trigger fires in this session, and for this row.
    fn fires(
        &self,
        bound: &BoundTrigger,
        old: Option<&Row>,
        new: Option<&Row>,
        context: &mut Context,
    ) -> Result<bool> {
        if context.settings.is_replica {
            return Ok(false);
        }
        let Some(condition) = &bound.condition else { return Ok(true) };
        let width = self.table.columns.len();
        let mut both = Row::with_capacity(2 * width);
        for row in [old, new] {
            match row {
                Some(row) => both.extend_from_slice(&row[..width]),
                None => both.extend(std::iter::repeat_n(Datum::Null, width)),
            }
        }
        is_true(condition, &both, context)
    }

    fn fire(
        &self,
        bound: &BoundTrigger,
        event: TriggerEvent,
        old: Option<&Row>,
        new: Option<&Row>,
        tables: Vec<GivenTable>,
        context: &mut Context,
    ) -> Result<Datum> {
        let firing = Firing {
            table: &self.table,
            trigger: &bound.trigger,
            routine: &bound.routine,
            event,
            fields: &self.fields,
            old: self.record(old),
            new: self.record(new),
            tables,
        };
        match crate::plpgsql::builtin_triggers::is_one(bound.routine.oid) {
            true => crate::plpgsql::builtin_triggers::fire(&firing, context),
            false => fire(firing, context),
        }
    }

    /// Fires the BEFORE triggers of a row. Returns the row as they leave it; `None` if nothing is
    /// to be done with it.
    pub(super) fn before_row(
        &self,
        event: TriggerEvent,
        old: Option<&Row>,
        mut new: Option<Row>,
        set: &[usize],
        context: &mut Context,
    ) -> Result<Option<Row>> {
        for bound in self.all.iter().filter(|bound| {
            bound.trigger.is_before && bound.trigger.per_row && self.fits(bound, event, set)
        }) {
            if !self.fires(bound, old, new.as_ref(), context)? {
                continue;
            }
            match self.fire(bound, event, old, new.as_ref(), Vec::new(), context)? {
                Datum::Record(record) if event != TriggerEvent::Delete => {
                    new = Some(self.row_of(&record, new.unwrap_or_default())?);
                }
                Datum::Record(_) => {}
                _ => return Ok(None),
            }
        }
        // A row that is deleted stays as it was.
        Ok(new.or_else(|| old.cloned()))
    }

    fn row_of(&self, record: &Record, mut row: Row) -> Result<Row> {
        if record.values.len() != self.fields.len() {
            let message = "returned row structure does not match the structure of the triggering \
                           table";
            return refuse(state::DATATYPE_MISMATCH, message);
        }
        for ((position, _), value) in self.table.live_columns().zip(&record.values) {
            row[position] = value.clone();
        }
        Ok(row)
    }

    /// Keeps a row for the transition tables, if a trigger names them.
    pub(super) fn capture(
        &self,
        event: TriggerEvent,
        old: Option<&[Datum]>,
        new: Option<&[Datum]>,
        context: &mut Context,
    ) {
        if self.all.iter().any(|BoundTrigger { trigger, .. }| {
            trigger.events.contains(&event)
                && (trigger.old_table.is_some() || trigger.new_table.is_some())
        }) {
            let (old, new) = (old.map(|row| self.values(row)), new.map(|row| self.values(row)));
            context.statement.after.keep(self.table.oid, event, old, new);
        }
    }

    /// Has the AFTER triggers of a row fire when the statement ends.
    pub(super) fn after_row(
        self: &Arc<Self>,
        event: TriggerEvent,
        old: Option<&Row>,
        new: Option<&Row>,
        set: &[usize],
        context: &mut Context,
    ) -> Result<()> {
        self.capture(event, old.map(Vec::as_slice), new.map(Vec::as_slice), context);
        for (position, bound) in self.all.iter().enumerate() {
            let is_one = !bound.trigger.is_before && bound.trigger.per_row;
            if is_one && self.fits(bound, event, set) && self.fires(bound, old, new, context)? {
                let (old, new) = (old.cloned(), new.cloned());
                let triggers = self.clone();
                let queued = QueuedTrigger { triggers, position, event, old, new };
                context.statement.after.queue.push(Event::Trigger(queued));
            }
        }
        context.spill_queues()
    }

    /// Fires or queues the triggers that fire once for a statement.
    pub(super) fn statement(
        self: &Arc<Self>,
        event: TriggerEvent,
        is_before: bool,
        set: &[usize],
        context: &mut Context,
    ) -> Result<()> {
        for (position, bound) in self.all.iter().enumerate() {
            let is_one = bound.trigger.is_before == is_before && !bound.trigger.per_row;
            if !is_one || !self.fits(bound, event, set) {
                continue;
            }
            if !self.fires(bound, None, None, context)? {
                continue;
            }
            if is_before {
                self.fire(bound, event, None, None, Vec::new(), context)?;
            } else {
                let (triggers, old, new) = (self.clone(), None, None);
                let queued = QueuedTrigger { triggers, position, event, old, new };
                context.statement.after.queue.push(Event::Trigger(queued));
            }
        }
        Ok(())
    }
}

/// Fires the triggers of TRUNCATE that come before or after it.
pub(crate) fn fire_for_truncate(
    context: &mut Context,
    table: &Arc<Relation>,
    is_before: bool,
) -> Result<()> {
    match Triggers::of(context, table)? {
        Some(triggers) => triggers.statement(TriggerEvent::Truncate, is_before, &[], context),
        None => Ok(()),
    }
}

impl QueuedTrigger {
    pub(super) fn subject(&self) -> Subject {
        let own = self.triggers.all[self.position].trigger.constraint;
        let (constraint, deferral) = own.map(|own| (own.oid, own.deferral)).unwrap_or_default();
        Subject { table: self.triggers.table.oid, constraint, deferral }
    }

    /// A later statement may have dropped a deferred trigger, or its table.
    fn is_dropped(&self, context: &mut Context) -> Result<bool> {
        let (oid, catalog) = (self.triggers.all[self.position].trigger.oid, context.catalog()?);
        let Some(table) = catalog.relation(self.triggers.table.oid) else { return Ok(true) };
        let mut owners = std::iter::once(table.clone()).chain(ancestors(&catalog, table));
        Ok(!owners.any(|owner| owner.triggers.iter().any(|trigger| trigger.oid == oid)))
    }

    pub(super) fn fire(self, changed: &TransitionTables, context: &mut Context) -> Result<()> {
        let bound = &self.triggers.all[self.position];
        if bound.trigger.constraint.is_some() && self.is_dropped(context)? {
            return Ok(());
        }
        let (old, new) = (self.old.as_ref(), self.new.as_ref());
        let tables = self.triggers.tables(&bound.trigger, self.event, changed);
        self.triggers.fire(bound, self.event, old, new, tables, context).map(drop)
    }
}

impl Queued for QueuedTrigger {
    fn bytes(&self) -> usize {
        self.old.bytes() + self.new.bytes()
    }

    fn is_like(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.triggers, &other.triggers)
            && (self.position, self.event) == (other.position, other.event)
            && self.old.is_like(&other.old)
            && self.new.is_like(&other.new)
    }

    fn encode(&self, out: &mut Vec<u8>) {
        self.old.encode(out);
        self.new.encode(out);
    }

    fn decode(&self, bytes: &mut &[u8]) -> Result<Self> {
        let (old, new) = (self.old.decode(bytes)?, self.new.decode(bytes)?);
        Ok(Self { triggers: self.triggers.clone(), old, new, ..*self })
    }
}
