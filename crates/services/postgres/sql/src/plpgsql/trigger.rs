//! Trigger: how a trigger's function runs, and what it can ask about its call.

use std::sync::Arc;

use sql_types::value::data_type::{oid, row_type};
use sql_types::value::datum::{Array, Datum};

use super::code::{NEW, OLD};
use super::frame::Frame;
use super::{Shape, depend_on};
use crate::bind::{Fields, GivenTable};
use crate::catalog::{Relation, Routine, Trigger, TriggerEvent};
use crate::context::Context;
use crate::outcome::Result;

/// The variables that follow `new` and `old`.
pub(super) const VARIABLES: [(&str, u32); 10] = [
    ("tg_name", oid::NAME),
    ("tg_when", oid::TEXT),
    ("tg_level", oid::TEXT),
    ("tg_op", oid::TEXT),
    ("tg_relid", oid::OID),
    ("tg_relname", oid::NAME),
    ("tg_table_name", oid::NAME),
    ("tg_table_schema", oid::NAME),
    ("tg_nargs", oid::INT4),
    ("tg_argv", 1009),
];

/// One firing of a trigger.
pub(crate) struct Firing<'a> {
    pub(crate) table: &'a Relation,
    pub(crate) trigger: &'a Trigger,
    pub(crate) routine: &'a Arc<Routine>,
    pub(crate) event: TriggerEvent,
    /// Of the table's rows.
    pub(crate) fields: &'a Fields,
    /// NULL if there is none.
    pub(crate) old: Datum,
    pub(crate) new: Datum,
    /// Of all rows that the statement has changed.
    pub(crate) tables: Vec<GivenTable>,
}

/// Runs the function of a trigger, and returns the record that it returns.
pub(crate) fn fire(firing: Firing<'_>, context: &mut Context) -> Result<Datum> {
    let trigger = firing.trigger;
    context.as_trigger_of(&trigger.owner, |context| run(firing, context))
}

fn run(firing: Firing<'_>, context: &mut Context) -> Result<Datum> {
    context.charge(10)?;
    let routine = firing.routine;
    depend_on(routine, context)?;
    // No write checks the row of a view.
    if firing.table.is_view() {
        super::domains::check_fields(&firing.new, context)?;
    }
    context.within(routine, false, |context| {
        let program = context.program_over(routine, type_of_rows(&firing, context))?;
        let mut frame = Frame::new(program);
        frame.shape = Shape::Open;
        frame.tables = firing.tables.into();
        frame.begin(Vec::new());
        // A function may serve several kinds of triggers, so both have fields.
        frame.fields[NEW] = Some(firing.fields.clone());
        frame.fields[OLD] = Some(firing.fields.clone());
        let schema = context.known_catalog.schema_name(firing.table.schema).to_owned();
        let arguments = &firing.trigger.arguments;
        let values = [
            Datum::text(&firing.trigger.name),
            Datum::text(firing.trigger.moment()),
            Datum::text(if firing.trigger.per_row { "ROW" } else { "STATEMENT" }),
            Datum::text(firing.event.name()),
            Datum::Int(i64::from(firing.table.oid)),
            Datum::text(&firing.table.name),
            Datum::text(&firing.table.name),
            Datum::text(schema),
            Datum::Int(i64::try_from(arguments.len()).unwrap_or(0)),
            Datum::Array(Arc::new(Array::list(
                oid::TEXT,
                0,
                arguments.iter().map(Datum::text).collect(),
            ))),
        ];
        let values = [firing.new, firing.old].into_iter().chain(values);
        for (slot, value) in (NEW..).zip(values) {
            frame.put(slot, value);
        }
        context.running(frame.program.clone(), |context| {
            frame.run(context)?.ok_or_else(|| {
                let message = "control reached end of trigger procedure without RETURN";
                sql_types::error::Error::new(sql_types::error::state::NO_RETURN, message).into()
            })
        })
    })
}

/// `None` if the table has got other columns since the trigger was queued: its rows are records.
fn type_of_rows(firing: &Firing<'_>, context: &Context) -> Option<u32> {
    let (catalog, kind) = (&context.known_catalog, row_type(firing.table.oid));
    let is_current = std::ptr::eq(&**catalog.relation(firing.table.oid)?, firing.table)
        || catalog.row_fields(kind).as_ref() == Some(firing.fields);
    is_current.then_some(kind)
}
