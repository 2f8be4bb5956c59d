//! `tsvector_update_trigger`: has a column hold the words of others.

use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::search::document::Document;
use sql_types::value::data_type::{is_textual, oid};
use sql_types::value::datum::{Datum, Record};

use super::builtin_triggers::SEARCH_BY_COLUMN;
use crate::catalog::TriggerEvent;
use crate::context::Context;
use crate::outcome::{Result, refuse};
use crate::plpgsql::trigger::Firing;

/// Arguments are the column to fill, the configuration or its column, and the columns to read.
pub(super) fn fire(firing: &Firing<'_>, context: &mut Context) -> Result<Datum> {
    let name = &firing.routine.name;
    let trigger = firing.trigger;
    let rules = [
        (trigger.per_row, "must be fired for row"),
        (trigger.is_before, "must be fired BEFORE event"),
        (firing.event != TriggerEvent::Delete, "must be fired for INSERT or UPDATE"),
        (
            trigger.arguments.len() >= 3,
            "arguments must be tsvector_field, ts_config, text_field1, ...)",
        ),
    ];
    if let Some((_, rule)) = rules.iter().find(|(is_met, _)| !is_met) {
        return refuse(state::INTERNAL, format!("{name}: {rule}"));
    }
    let Datum::Record(row) = &firing.new else { return Ok(firing.new.clone()) };
    let [target, configuration, sources @ ..] = &trigger.arguments[..] else {
        return Ok(firing.new.clone());
    };
    let target_place = field(firing, target, "tsvector column")?;
    if firing.fields[target_place].1.oid != oid::TSVECTOR {
        let message = format!("column \"{target}\" is not of tsvector type");
        return refuse(state::DATATYPE_MISMATCH, message);
    }
    let configuration = match firing.routine.oid {
        SEARCH_BY_COLUMN => context.search_configuration(in_column(firing, row, configuration)?)?,
        _ if !configuration.contains('.') => {
            let message = format!(
                "text search configuration name \"{configuration}\" must be schema-qualified"
            );
            return refuse(state::INVALID_PARAMETER_VALUE, message);
        }
        _ => context.search_configuration_named(configuration)?,
    };
    let mut document = Document::default();
    let mut is_changed = firing.event == TriggerEvent::Insert;
    for source in sources {
        let place = field(firing, source, "column")?;
        if !is_textual(firing.fields[place].1.oid) {
            let message = format!("column \"{source}\" is not of a character type");
            return refuse(state::DATATYPE_MISMATCH, message);
        }
        is_changed |= match &firing.old {
            Datum::Record(old) => old.values[place] != row.values[place],
            _ => true,
        };
        let text = row.values[place].as_text();
        context.charge(1 + text.len() / 32)?;
        document.add(text, configuration.mapping());
    }
    if !is_changed {
        return Ok(firing.new.clone());
    }
    let mut row = (**row).clone();
    row.values[target_place] = document.builder.finish()?;
    Ok(Datum::Record(Arc::new(row)))
}

fn field(firing: &Firing<'_>, name: &str, what: &str) -> Result<usize> {
    let found = firing.fields.iter().position(|(field, _)| field == name);
    let message = format!("{what} \"{name}\" does not exist");
    Ok(found.ok_or_else(|| Error::new(state::UNDEFINED_COLUMN, message))?)
}

/// The number of the configuration that a column has.
fn in_column(firing: &Firing<'_>, row: &Record, name: &str) -> Result<i64> {
    let place = field(firing, name, "configuration column")?;
    if firing.fields[place].1.oid != oid::REGCONFIG {
        let message = format!("column \"{name}\" is not of regconfig type");
        return refuse(state::DATATYPE_MISMATCH, message);
    }
    let Some(number) = row.values[place].as_int() else {
        let message = format!("configuration column \"{name}\" must not be null");
        return refuse(state::NULL_NOT_ALLOWED, message);
    };
    Ok(number)
}
