//! Sequences, those of serial and identity columns included.

use sql_syntax::definition::{CreateSequence, SequenceOption};
use sql_syntax::tree::{Ident, Name};
use sql_transactions::SequenceState;
use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, oid};
use sql_types::value::text_form::input;

use super::{any_target, find_in, skipping};
use crate::bind::{column_of, data_type};
use crate::catalog::stored_text::next_value;
use crate::catalog::{Catalog, Relation, RelationKind, Sequence};
use crate::context::Context;
use crate::functions::newest_state;
use crate::names;
use crate::outcome::{Fail, Result, refuse};
use crate::sequences::put_own;

fn limits(kind: u32) -> (i64, i64) {
    match kind {
        oid::INT2 => (i64::from(i16::MIN), i64::from(i16::MAX)),
        oid::INT4 => (i64::from(i32::MIN), i64::from(i32::MAX)),
        _ => (i64::MIN, i64::MAX),
    }
}

/// A bound that was that of the old type becomes that of the new one.
pub(super) fn set_type(sequence: &mut Sequence, new: DataType) {
    let ((was_lowest, was_highest), (lowest, highest)) =
        (limits(sequence.data_type.oid), limits(new.oid));
    if sequence.least == was_lowest || sequence.least < lowest {
        sequence.least = lowest;
    }
    if sequence.greatest == was_highest || sequence.greatest > highest {
        sequence.greatest = highest;
    }
    sequence.data_type = new;
}

/// Options that are still open after they were read.
#[derive(Default)]
struct Options {
    data_type: Option<DataType>,
    increment: Option<i64>,
    least: Option<i64>,
    greatest: Option<i64>,
    start: Option<i64>,
    cycle: bool,
    cache: Option<i64>,
    owner: Option<(Name, Ident)>,
    name: Option<String>,
}

impl Options {
    fn read(context: &mut Context, options: &[SequenceOption]) -> Result<Self> {
        let mut read = Self::default();
        for option in options {
            match option {
                SequenceOption::DataType(name) => read.data_type = Some(data_type(context, name)?),
                SequenceOption::Increment(text) => read.increment = Some(integer(context, text)?),
                SequenceOption::Least(text) => read.least = optional(context, text.as_deref())?,
                SequenceOption::Greatest(text) => {
                    read.greatest = optional(context, text.as_deref())?
                }
                SequenceOption::Start(text) => read.start = Some(integer(context, text)?),
                SequenceOption::Restart(None) => {}
                SequenceOption::Restart(Some(_)) => {
                    return Err(Error::unsupported("RESTART WITH for a new sequence").into());
                }
                SequenceOption::Cache(text) => read.cache = Some(integer(context, text)?),
                SequenceOption::Cycle(cycle) => read.cycle = *cycle,
                SequenceOption::OwnedBy(owner) => read.owner.clone_from(owner),
                SequenceOption::Name(name) => read.name = names::parts(name).pop(),
            }
        }
        Ok(read)
    }

    fn sequence(&self, kind: DataType) -> Result<Sequence> {
        let kind = self.data_type.unwrap_or(kind);
        let increment = self.increment.unwrap_or(1);
        let (lowest, highest) = default_bounds(kind, increment);
        let (least, greatest) = (self.least.unwrap_or(lowest), self.greatest.unwrap_or(highest));
        let start = self.start.unwrap_or(if increment > 0 { least } else { greatest });
        let (cycle, cache) = (self.cycle, self.cache.unwrap_or(1));
        let data_type = DataType::plain(kind.oid);
        let sequence =
            Sequence { data_type, start, increment, least, greatest, cycle, cache, owner: None };
        check(&sequence).map(|()| sequence)
    }
}

/// What NO MINVALUE and NO MAXVALUE stand for.
fn default_bounds(kind: DataType, increment: i64) -> (i64, i64) {
    let (lowest, highest) = limits(kind.oid);
    if increment > 0 { (1, highest) } else { (lowest, -1) }
}

fn check(sequence: &Sequence) -> Result<()> {
    let &Sequence { increment, least, greatest, start, .. } = sequence;
    if increment == 0 {
        return refuse(state::INVALID_PARAMETER_VALUE, "INCREMENT must not be zero");
    }
    if least >= greatest {
        let message = format!("MINVALUE ({least}) must be less than MAXVALUE ({greatest})");
        return refuse(state::INVALID_PARAMETER_VALUE, message);
    }
    check_within(sequence, "START", start)
}

fn check_within(
    &Sequence { least, greatest, .. }: &Sequence,
    name: &str,
    value: i64,
) -> Result<()> {
    let bound = match value {
        _ if value < least => format!("less than MINVALUE ({least})"),
        _ if value > greatest => format!("greater than MAXVALUE ({greatest})"),
        _ => return Ok(()),
    };
    refuse(state::INVALID_PARAMETER_VALUE, format!("{name} value ({value}) cannot be {bound}"))
}

fn integer(context: &Context, text: &str) -> Result<i64> {
    Ok(input(text, DataType::INT8, &context.forms())?.as_int().unwrap_or(0))
}

fn optional(context: &Context, text: Option<&str>) -> Result<Option<i64>> {
    text.map(|text| integer(context, text)).transpose()
}

pub(super) fn create(context: &mut Context, create: &CreateSequence) -> Result<()> {
    let options = Options::read(context, &create.options)?;
    context.change_catalog(|context, catalog| {
        let (schema, name) = any_target(catalog, context, &create.name, create.is_temporary)?;
        if catalog.is_taken(schema, &name) {
            let message = format!("relation \"{name}\" already exists");
            if create.if_not_exists {
                skipping(context, state::DUPLICATE_TABLE, message + ", skipping");
                return Ok(());
            }
            return refuse(state::DUPLICATE_TABLE, message);
        }
        let mut sequence = options.sequence(DataType::INT8)?;
        if let Some(owner) = &options.owner {
            sequence.owner = Some(owner_column(catalog, context, owner)?);
        }
        add(context, catalog, schema, name, sequence);
        Ok(())
    })
}

fn add(
    context: &mut Context,
    catalog: &mut Catalog,
    schema: u32,
    name: String,
    sequence: Sequence,
) -> u32 {
    let oid = catalog.take_oid_in(schema);
    context.sequences.created(oid);
    context.transaction.new_counts.push(oid);
    catalog.put_relation(Relation {
        sequence: Some(sequence),
        ..Relation::new(oid, schema, name, RelationKind::Sequence)
    });
    oid
}

fn owner_column(
    catalog: &Catalog,
    context: &Context,
    (table, column): &(Name, Ident),
) -> Result<(u32, usize)> {
    let table = find_in(catalog, context, table)?;
    Ok((table.oid, column_of(&table, &names::folded(column))?))
}

/// The sequence of a serial or identity column; returns the column's default.
pub(super) fn create_owned(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &Relation,
    column: usize,
    options: &[SequenceOption],
) -> Result<String> {
    let kind = table.columns[column].data_type;
    let options = Options::read(context, options)?;
    let mut sequence = options.sequence(kind)?;
    sequence.owner = Some((table.oid, column));
    let taken = |name: &str| catalog.is_taken(table.schema, name);
    let name = match options.name {
        Some(name) if taken(&name) || name == table.name => {
            return refuse(state::DUPLICATE_TABLE, format!("relation \"{name}\" already exists"));
        }
        Some(name) => name,
        None => names::made(&table.name, &table.columns[column].name, "seq", taken),
    };
    add(context, catalog, table.schema, name.clone(), sequence);
    Ok(next_value(catalog.schema_name(table.schema), &name))
}

pub(super) fn alter(
    context: &mut Context,
    name: &Name,
    if_exists: bool,
    changes: &[SequenceOption],
) -> Result<()> {
    let found = super::find_table(context, name);
    let relation = match found {
        Err(Fail::Error(error)) if if_exists && error.code == state::UNDEFINED_TABLE => {
            let message = error.message.clone() + ", skipping";
            skipping(context, state::SUCCESS, message);
            return Ok(());
        }
        found => found?,
    };
    change_sequence(context, &relation, changes)
}

pub(super) fn change_sequence(
    context: &mut Context,
    relation: &Relation,
    changes: &[SequenceOption],
) -> Result<()> {
    let Some(before) = &relation.sequence else {
        let message = format!("\"{}\" is not a sequence", relation.name);
        return refuse(state::WRONG_OBJECT_TYPE, message);
    };
    let mut sequence = before.clone();
    let (mut least, mut greatest, mut restart) = (None, None, None);
    for change in changes {
        match change {
            SequenceOption::Increment(text) => sequence.increment = integer(context, text)?,
            SequenceOption::Least(text) => least = Some(optional(context, text.as_deref())?),
            SequenceOption::Greatest(text) => greatest = Some(optional(context, text.as_deref())?),
            SequenceOption::Start(text) => sequence.start = integer(context, text)?,
            SequenceOption::Restart(text) => restart = Some(optional(context, text.as_deref())?),
            SequenceOption::Cache(text) => sequence.cache = integer(context, text)?,
            SequenceOption::Cycle(cycle) => sequence.cycle = *cycle,
            SequenceOption::OwnedBy(owner) => {
                let catalog = context.catalog()?;
                let owner = owner.as_ref().map(|owner| owner_column(&catalog, context, owner));
                sequence.owner = owner.transpose()?;
            }
            SequenceOption::DataType(name) => {
                set_type(&mut sequence, data_type(context, name)?);
            }
            SequenceOption::Name(_) => {
                return refuse(state::SYNTAX_ERROR, "invalid sequence option SEQUENCE NAME");
            }
        }
    }
    let (lowest, highest) = default_bounds(sequence.data_type, sequence.increment);
    sequence.least = least.map_or(sequence.least, |given| given.unwrap_or(lowest));
    sequence.greatest = greatest.map_or(sequence.greatest, |given| given.unwrap_or(highest));
    let range = |one: &Sequence| (one.least, one.start, one.greatest);
    // An earlier release may have stored a start outside the bounds.
    if range(&sequence) != range(before) || sequence.increment != before.increment {
        check(&sequence)?;
    }
    if let Some(given) = restart {
        let last = given.unwrap_or(sequence.start);
        check_within(&sequence, "RESTART", last)?;
        restart_at(context, relation.oid, last)?;
    } else if range(&sequence) != range(before) {
        keep_state(context, relation, before, &sequence)?;
    }
    context.change_catalog(|_, catalog| {
        catalog.put_relation(Relation { sequence: Some(sequence), ..relation.clone() });
        Ok(())
    })
}

/// The value that the sequence has reached must lie within its new bounds.
fn keep_state(
    context: &mut Context,
    relation: &Relation,
    old: &Sequence,
    new: &Sequence,
) -> Result<()> {
    super::locked_tables::lock_rows(context, relation.oid)?;
    let reached = newest_state(context, relation, old)?;
    check_within(new, "RESTART", reached.last)?;
    // An unused sequence has no row, and would go on from the new start.
    if !reached.called && new.start != old.start {
        restart_at(context, relation.oid, reached.last)?;
    }
    Ok(())
}

/// Makes `last` the next number, once the transaction commits.
pub(super) fn restart_at(context: &mut Context, oid: u32, last: i64) -> Result<()> {
    context.refuse_if_read_only("DDL")?;
    super::locked_tables::lock_rows(context, oid)?;
    let number = context.cluster_number(oid);
    put_own(context.transaction()?, number, SequenceState { last, called: false });
    context.sequences.restarted(oid);
    context.transaction.new_counts.push(oid);
    Ok(())
}
