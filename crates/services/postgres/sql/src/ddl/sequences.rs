//! Sequences, those of serial and identity columns included.

use sql_transactions::SequenceState;
use sql_types::error::state;
use sql_types::value::data_type::{DataType, oid};
use sqlparser::ast::{ObjectName, SequenceOptions};

use super::{any_target, find_in, integer_option, skipping};
use crate::bind::{column_of, data_type};
use crate::catalog::{Catalog, Relation, RelationKind, Sequence};
use crate::context::Context;
use crate::names;
use crate::outcome::{Fail, Result, refuse};
use crate::parser::{SequenceChange, sequence_name};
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
    owner: Option<Option<ObjectName>>,
}

impl Options {
    fn read(context: &mut Context, options: &[SequenceOptions]) -> Result<Self> {
        let mut read = Self::default();
        for option in options {
            match option {
                SequenceOptions::DataType(name) => read.data_type = Some(data_type(context, name)?),
                SequenceOptions::IncrementBy(value, _) => {
                    read.increment = Some(integer_option(context, value)?);
                }
                SequenceOptions::MinValue(Some(value)) => {
                    read.least = Some(integer_option(context, value)?)
                }
                SequenceOptions::MaxValue(Some(value)) => {
                    read.greatest = Some(integer_option(context, value)?);
                }
                SequenceOptions::MinValue(None) | SequenceOptions::MaxValue(None) => {}
                SequenceOptions::StartWith(value, _) => {
                    read.start = Some(integer_option(context, value)?)
                }
                SequenceOptions::Cache(value) => read.cache = Some(integer_option(context, value)?),
                SequenceOptions::Cycle(no) => read.cycle = !no,
                SequenceOptions::OwnedBy(owner) => read.owner = Some(owner.clone()),
            }
        }
        Ok(read)
    }

    fn sequence(&self, kind: DataType) -> Result<Sequence> {
        let kind = self.data_type.unwrap_or(kind);
        let (lowest, highest) = limits(kind.oid);
        let increment = self.increment.unwrap_or(1);
        if increment == 0 {
            return refuse(state::INVALID_PARAMETER_VALUE, "INCREMENT must not be zero");
        }
        let least = self.least.unwrap_or(if increment > 0 { 1 } else { lowest });
        let greatest = self.greatest.unwrap_or(if increment > 0 { highest } else { -1 });
        if least >= greatest {
            let message = format!("MINVALUE ({least}) must be less than MAXVALUE ({greatest})");
            return refuse(state::INVALID_PARAMETER_VALUE, message);
        }
        let start = self.start.unwrap_or(if increment > 0 { least } else { greatest });
        if !(least..=greatest).contains(&start) {
            let message =
                format!("START value ({start}) cannot be outside of MINVALUE and MAXVALUE");
            return refuse(state::INVALID_PARAMETER_VALUE, message);
        }
        let (cycle, cache) = (self.cycle, self.cache.unwrap_or(1));
        let data_type = DataType::plain(kind.oid);
        Ok(Sequence { data_type, start, increment, least, greatest, cycle, cache, owner: None })
    }
}

pub(super) fn create(
    context: &mut Context,
    name: &ObjectName,
    if_not_exists: bool,
    is_temporary: bool,
    options: &[SequenceOptions],
) -> Result<()> {
    let options = Options::read(context, options)?;
    context.change_catalog(|context, catalog| {
        let (schema, name) = any_target(catalog, context, name, is_temporary)?;
        if catalog.is_taken(schema, &name) {
            let message = format!("relation \"{name}\" already exists");
            if if_not_exists {
                skipping(context, state::DUPLICATE_TABLE, message + ", skipping");
                return Ok(());
            }
            return refuse(state::DUPLICATE_TABLE, message);
        }
        let mut sequence = options.sequence(DataType::INT8)?;
        if let Some(Some(owner)) = &options.owner {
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
    catalog.put_relation(Relation {
        sequence: Some(sequence),
        ..Relation::new(oid, schema, name, RelationKind::Sequence)
    });
    oid
}

/// `table.column` or `schema.table.column`.
fn owner_column(catalog: &Catalog, context: &Context, name: &ObjectName) -> Result<(u32, usize)> {
    let mut table = name.clone();
    let column =
        table.0.pop().map(|part| names::parts(&ObjectName(vec![part]))).unwrap_or_default();
    let table = find_in(catalog, context, &table)?;
    Ok((table.oid, column_of(&table, &column.concat())?))
}

/// The sequence of a serial or identity column; returns the column's default.
pub(super) fn create_owned(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &Relation,
    column: usize,
    options: &[SequenceOptions],
) -> Result<String> {
    let kind = table.columns[column].data_type;
    let mut sequence = Options::read(context, options)?.sequence(kind)?;
    sequence.owner = Some((table.oid, column));
    let taken = |name: &str| catalog.is_taken(table.schema, name);
    let name = match sequence_name(options).and_then(|name| names::parts(name).pop()) {
        Some(name) if taken(&name) || name == table.name => {
            return refuse(state::DUPLICATE_TABLE, format!("relation \"{name}\" already exists"));
        }
        Some(name) => name,
        None => names::made(&table.name, &table.columns[column].name, "seq", taken),
    };
    add(context, catalog, table.schema, name.clone(), sequence);
    // With its schema, since sessions with other search paths insert rows, too.
    let quoted = sql_types::identifier::quoted;
    let shown = format!("{}.{}", quoted(catalog.schema_name(table.schema)), quoted(&name));
    Ok(format!("nextval('{}'::regclass)", shown.replace('\'', "''")))
}

pub(crate) fn alter_sequence(
    context: &mut Context,
    name: &ObjectName,
    if_exists: bool,
    changes: &[SequenceChange],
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
    changes: &[SequenceChange],
) -> Result<()> {
    let Some(mut sequence) = relation.sequence.clone() else {
        let message = format!("\"{}\" is not a sequence", relation.name);
        return refuse(state::WRONG_OBJECT_TYPE, message);
    };
    let (mut restart, mut new_name) = (None, None);
    for change in changes {
        match change {
            SequenceChange::Increment(value) => {
                sequence.increment = integer_option(context, value)?
            }
            SequenceChange::Least(value) => {
                let value =
                    value.as_ref().map(|value| integer_option(context, value)).transpose()?;
                sequence.least = value.unwrap_or(1);
            }
            SequenceChange::Greatest(value) => {
                let value =
                    value.as_ref().map(|value| integer_option(context, value)).transpose()?;
                sequence.greatest = value.unwrap_or(limits(sequence.data_type.oid).1);
            }
            SequenceChange::Start(value) => sequence.start = integer_option(context, value)?,
            SequenceChange::Restart(value) => {
                let value =
                    value.as_ref().map(|value| integer_option(context, value)).transpose()?;
                restart = Some(value.unwrap_or(sequence.start));
            }
            SequenceChange::Cache(value) => sequence.cache = integer_option(context, value)?,
            SequenceChange::Cycle(cycle) => sequence.cycle = *cycle,
            SequenceChange::OwnedBy(owner) => {
                let catalog = context.catalog()?;
                let owner = owner.as_ref().map(|owner| owner_column(&catalog, context, owner));
                sequence.owner = owner.transpose()?;
            }
            SequenceChange::DataType(name) => {
                set_type(&mut sequence, data_type(context, name)?);
            }
            SequenceChange::RenameTo(name) => new_name = Some(names::folded(name)),
        }
    }
    if let Some(last) = restart {
        restart_at(context, relation.oid, last)?;
    }
    context.change_catalog(|context, catalog| {
        let mut changed = relation.clone();
        let is_renamed = new_name.is_some();
        changed.name = new_name.unwrap_or(changed.name);
        changed.sequence = Some(sequence);
        catalog.put_relation(changed);
        if is_renamed { super::renames::follow(context, catalog) } else { Ok(()) }
    })
}

/// Makes `last` the next number, once the transaction commits.
pub(super) fn restart_at(context: &mut Context, oid: u32, last: i64) -> Result<()> {
    context.refuse_if_read_only("DDL")?;
    super::locked_tables::lock_rows(context, oid)?;
    put_own(context.transaction()?, oid, SequenceState { last, called: false });
    context.sequences.restarted(oid);
    Ok(())
}
