//! Trigger functions that are part of the server.
//!
//! Triggers name functions by their numbers, and these have those of PostgreSQL.

use std::sync::Arc;

use sql_types::error::SqlState;
use sql_types::value::data_type::{DataType, oid};
use sql_types::value::datum::Datum;

use super::search_trigger;
use super::trigger::Firing;
use crate::catalog::{Language, PG_CATALOG, Routine, TriggerEvent, Volatility};
use crate::context::Context;
use crate::outcome::{Result, refuse};
use crate::write::is_identical;

const FUNCTIONS: [(&str, u32); 3] = [
    ("suppress_redundant_updates_trigger", SUPPRESS_UPDATES),
    ("tsvector_update_trigger", 3752),
    ("tsvector_update_trigger_column", SEARCH_BY_COLUMN),
];
pub(crate) const SUPPRESS_UPDATES: u32 = 1291;
/// It finds the configuration in a column.
pub(super) const SEARCH_BY_COLUMN: u32 = 3753;

/// The feature level from which all members know [`SUPPRESS_UPDATES`]. Others would skip it.
pub(crate) const SUPPRESS_UPDATES_LEVEL: u32 = 8;

pub(crate) fn is_one(function: u32) -> bool {
    FUNCTIONS.iter().any(|(_, oid)| *oid == function)
}

pub(crate) fn named(schema: Option<&str>, name: &str) -> Option<Arc<Routine>> {
    let (_, oid) = FUNCTIONS.iter().find(|(known, _)| *known == name)?;
    schema.is_none_or(|schema| schema == "pg_catalog").then(|| numbered(*oid)).flatten()
}

/// The function as if a user had created it.
pub(crate) fn numbered(function: u32) -> Option<Arc<Routine>> {
    let (name, oid) = FUNCTIONS.iter().find(|(_, oid)| *oid == function)?;
    Some(Arc::new(Routine {
        oid: *oid,
        schema: PG_CATALOG,
        name: (*name).to_owned(),
        is_procedure: false,
        aggregation: None,
        parameters: Vec::new(),
        result: DataType::plain(oid::TRIGGER),
        domain: None,
        returns_set: false,
        language: Language::PlPgSql,
        body: String::new(),
        standard_body: None,
        volatility: Volatility::Volatile,
        strict: false,
        security_definer: false,
        runs_as_owner: false,
        access: crate::access::Access::default(),
        leakproof: false,
        parallel: 's',
        cost: None,
        rows: None,
        settings: Vec::new(),
        owner: String::new(),
        settled_for: 0,
        collation: Default::default(),
        comment: None,
    }))
}

pub(crate) fn fire(firing: &Firing<'_>, context: &mut Context) -> Result<Datum> {
    match firing.routine.oid {
        SUPPRESS_UPDATES => suppress_redundant_update(firing),
        _ => search_trigger::fire(firing, context),
    }
}

/// Leaves out an update that writes what the row has already.
fn suppress_redundant_update(firing: &Firing<'_>) -> Result<Datum> {
    let rules = [
        (firing.event == TriggerEvent::Update, "on update"),
        (firing.trigger.is_before, "before update"),
        (firing.trigger.per_row, "for each row"),
    ];
    if let Some((_, rule)) = rules.iter().find(|(is_met, _)| !is_met) {
        let message = format!("{}: must be called {rule}", firing.routine.name);
        return refuse(SqlState("39P01"), message);
    }
    let is_redundant = match (&firing.old, &firing.new) {
        (Datum::Record(old), Datum::Record(new)) => {
            old.values.iter().zip(&new.values).all(|(old, new)| is_identical(old, new))
        }
        _ => false,
    };
    Ok(if is_redundant { Datum::Null } else { firing.new.clone() })
}
