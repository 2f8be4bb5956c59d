//! Functions over sequences.

use std::sync::Arc;

use sql_transactions::{Check, SequenceRow, SequenceState};
use sql_types::error::{Error, state};
use sql_types::value::data_type::oid::*;
use sql_types::value::datum::{Datum, Record};

use super::{Function, function};
use crate::access::Privileges;
use crate::catalog::{Relation, Sequence};
use crate::context::{Context, TableMode, TableUse};
use crate::limits::RESTARTED_NUMBERS;
use crate::outcome::{Pause, Result, refuse};
use crate::plan::Signature;
use crate::sequences::{Source, next_block, put_own, read_row};
use crate::settings::Isolation;

/// An identity column needs no privilege on its sequence.
pub(crate) static NEXT_IDENTITY: Function =
    function("nextval", &[REGCLASS], INT8, |c, a, _| next_value(c, &a[0]).map(Datum::Int))
        .volatile();

pub(super) static FUNCTIONS: &[Function] = &[
    function("nextval", &[REGCLASS], INT8, |c, a, _| {
        require(c, &a[0], Privileges::USAGE | Privileges::UPDATE)?;
        next_value(c, &a[0]).map(Datum::Int)
    })
    .volatile(),
    function("currval", &[REGCLASS], INT8, |c, a, _| {
        require(c, &a[0], Privileges::USAGE | Privileges::SELECT)?;
        let relation = sequence(c, &a[0])?.0;
        match c.sequences.current(relation.oid) {
            Some(value) => Ok(Datum::Int(value)),
            None => {
                let message = format!(
                    "currval of sequence \"{}\" is not yet defined in this session",
                    relation.name
                );
                refuse(state::NOT_IN_PREREQUISITE_STATE, message)
            }
        }
    })
    .volatile(),
    function("lastval", &[], INT8, |c, _, _| match c.sequences.last() {
        Some(value) => Ok(Datum::Int(value)),
        None => {
            refuse(state::NOT_IN_PREREQUISITE_STATE, "lastval is not yet defined in this session")
        }
    })
    .volatile(),
    function("setval", &[REGCLASS, INT8], INT8, |c, a, _| set_value(c, &a[0], &a[1], true))
        .volatile(),
    function("setval", &[REGCLASS, INT8, BOOL], INT8, |c, a, _| {
        set_value(c, &a[0], &a[1], a[2].is_true())
    })
    .volatile(),
    function("sequence_state", &[REGCLASS], RECORD, sequence_state).stable(),
    function("pg_sequence_last_value", &[REGCLASS], INT8, |c, a, _| {
        let state = state_of(c, &a[0])?;
        Ok(if state.called { Datum::Int(state.last) } else { Datum::Null })
    })
    .stable(),
    function("pg_get_serial_sequence", &[TEXT, TEXT], TEXT, |c, a, _| serial_sequence(c, a))
        .stable(),
];

fn require(context: &mut Context, name: &Datum, one_of: Privileges) -> Result<()> {
    let (relation, _) = sequence(context, name)?;
    context.check_revocations(&[relation.oid], false)?;
    context.require(one_of, relation.securable())
}

fn sequence(context: &mut Context, value: &Datum) -> Result<(Arc<Relation>, Sequence)> {
    let catalog = context.catalog()?;
    let oid = u32::try_from(value.as_int().unwrap_or(0)).unwrap_or(0);
    let found = catalog.relation(oid);
    match found.and_then(|relation| Some((relation.clone(), relation.sequence.clone()?))) {
        Some(found) => Ok(found),
        None => {
            let name = found.map_or_else(|| oid.to_string(), |relation| relation.name.clone());
            refuse(state::WRONG_OBJECT_TYPE, format!("\"{name}\" is not a sequence"))
        }
    }
}

pub(crate) fn next_value(context: &mut Context, value: &Datum) -> Result<i64> {
    let (relation, sequence) = sequence(context, value)?;
    let oid = relation.oid;
    context.check_writable(&relation, "nextval()")?;
    share(context, oid)?;
    if context.sequences.is_own(oid) {
        // The transaction itself counts. ROLLBACK TO may have undone its restart: then others count
        // too, and the commit is refused if they did.
        let row = row_in_snapshot(context, oid, &sequence, Check::AtCommit)?;
        let state = next_block(row, &sequence, &relation.name, 1)?.end().state;
        let number = context.cluster_number(oid);
        put_own(context.transaction()?, number, state);
        context.sequences.note(oid, state.last);
        return Ok(state.last);
    }
    if context.sequences.is_replaying(oid) {
        let row = row_in_snapshot(context, oid, &sequence, Check::Never)?;
        context.sequences.note_epoch(oid, row.epoch);
    }
    // The client of a retried transaction may know its numbers.
    if !context.locks.is_retrying() && context.sequences.is_next_doubtful(oid) {
        let reached = newest_state(context, &relation, &sequence)?;
        context.sequences.settle_doubt(oid, reached, sequence.increment);
    }
    loop {
        if let Some(number) = context.sequences.next(oid) {
            if !context.locks.has_assumed_rows() {
                context.sequences.note_firm(oid);
            }
            return Ok(number);
        }
        take_numbers(context, &relation, &sequence)?;
    }
}

fn take_numbers(
    context: &mut Context,
    relation: &Arc<Relation>,
    sequence: &Sequence,
) -> Result<()> {
    let oid = relation.oid;
    if relation.is_temporary() {
        let state = context.temporary_rows.sequence(oid, sequence);
        let block = next_block(SequenceRow { state, epoch: 0 }, sequence, &relation.name, 1)?;
        context.temporary_rows.set_sequence(oid, block.end().state);
        context.sequences.provide(oid, block, Source::Row);
        return Ok(());
    }
    let block =
        Pause::Sequence { sequence: relation.clone(), count: context.sequences.wanted(oid) };
    if context.sequences.used_count(oid) < RESTARTED_NUMBERS {
        return context.wait(block);
    }
    context.locker().stop_guess()?;
    context.wait_in_place(block)
}

/// Waits for a transaction that alters the sequence. That one counts by itself.
fn share(context: &mut Context, oid: u32) -> Result<()> {
    if context.locks.holds_table(oid, TableMode::Share) {
        context.sequences.created(oid);
    }
    context.locker().share_table(oid, TableUse::Write, true).map(drop)
}

fn row_in_snapshot(
    context: &mut Context,
    oid: u32,
    sequence: &Sequence,
    check: Check,
) -> Result<SequenceRow> {
    context.charge(1)?;
    let number = context.cluster_number(oid);
    let row = read_row(context.transaction()?, number, check)?;
    Ok(row.unwrap_or(SequenceRow::initial(sequence.start)))
}

fn state_of(context: &mut Context, value: &Datum) -> Result<SequenceState> {
    require(context, value, Privileges::USAGE | Privileges::SELECT)?;
    let (relation, sequence) = sequence(context, value)?;
    match context.sequences.left_by_run(relation.oid) {
        Some(state) if !context.sequences.is_own(relation.oid) => Ok(state),
        _ => newest_state(context, &relation, &sequence),
    }
}

pub(crate) fn newest_state(
    context: &mut Context,
    relation: &Relation,
    sequence: &Sequence,
) -> Result<SequenceState> {
    let oid = relation.oid;
    if relation.is_temporary() && !context.sequences.is_own(oid) {
        return Ok(context.temporary_rows.sequence(oid, sequence));
    }
    // The snapshot of a long transaction may be old, and the row of a counter has only its mark.
    let is_exact = context.transaction.isolation == Isolation::ReadCommitted
        && context.snapshot_for_counters().is_none();
    if !is_exact && !context.sequences.is_own(oid) {
        let number = context.cluster_number(oid);
        if context.sequences.seen(number).is_none() {
            context.wait(Pause::ReadSequence { oid, start: sequence.start })?;
        }
        return Ok(context.sequences.seen(number).expect("the sequence was read"));
    }
    Ok(row_in_snapshot(context, oid, sequence, Check::Never)?.state)
}

fn set_value(context: &mut Context, name: &Datum, value: &Datum, called: bool) -> Result<Datum> {
    require(context, name, Privileges::UPDATE)?;
    let (relation, sequence) = sequence(context, name)?;
    let (oid, last) = (relation.oid, value.as_int().unwrap_or(0));
    if !relation.is_temporary() {
        context.refuse_if_read_only("setval()")?;
    }
    if !(sequence.least..=sequence.greatest).contains(&last) {
        let message = format!(
            "setval: value {last} is out of bounds for sequence \"{}\" ({}..{})",
            relation.name, sequence.least, sequence.greatest
        );
        return refuse(state::NUMERIC_OUT_OF_RANGE, message);
    }
    share(context, oid)?;
    let state = SequenceState { last, called };
    if context.sequences.is_own(oid) {
        let number = context.cluster_number(oid);
        put_own(context.transaction()?, number, state);
    } else {
        context.begin_lasting_effect()?;
        if relation.is_temporary() {
            context.temporary_rows.set_sequence(oid, state);
            context.sequences.note_set(oid, state);
        } else {
            context.wait(Pause::SetSequence { oid, state })?;
        }
    }
    if called {
        context.sequences.note_current(oid, last);
    }
    Ok(Datum::Int(last))
}

fn sequence_state(
    context: &mut Context,
    arguments: &[Datum],
    signature: &Signature,
) -> Result<Datum> {
    let state = state_of(context, &arguments[0])?;
    let fields = super::record_fields("sequence_state", signature).unwrap_or_else(|| Arc::from([]));
    let values = vec![Datum::Int(state.last), Datum::Int(0), Datum::Bool(state.called)];
    Ok(Datum::Record(Arc::new(Record { fields, values })))
}

fn serial_sequence(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    let catalog = context.catalog()?;
    let parts = sql_types::identifier::split_name(arguments[0].as_text());
    let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
    let found = catalog.find_relation(&parts, &context.settings.search_path);
    let Some(table) = found.and_then(|oid| catalog.relation(oid)) else {
        let message = format!("relation \"{}\" does not exist", arguments[0].as_text());
        return Err(Error::new(state::UNDEFINED_TABLE, message).into());
    };
    let column = crate::bind::column_of(table, arguments[1].as_text())?;
    let owned = catalog.relations.values().find(|relation| {
        relation
            .sequence
            .as_ref()
            .is_some_and(|sequence| sequence.owner == Some((table.oid, column)))
    });
    Ok(owned.map_or(Datum::Null, |sequence| {
        let quoted = sql_types::identifier::quoted;
        Datum::text(format!(
            "{}.{}",
            quoted(catalog.schema_name(sequence.schema)),
            quoted(&sequence.name)
        ))
    }))
}
