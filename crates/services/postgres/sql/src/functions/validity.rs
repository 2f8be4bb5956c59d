//! What `UPDATE pg_constraint SET convalidated = …` does with each row. No call finds it by name.

use sql_types::error::{Error, state};
use sql_types::value::data_type::oid::{BOOL, OID};
use sql_types::value::datum::Datum;

use super::definition::number;
use super::{Function, function};
use crate::catalog::Relation;
use crate::context::Context;
use crate::outcome::{Result, refuse};

pub(crate) static SET_VALIDATED: Function =
    function("set validated", &[OID, BOOL], BOOL, |context, arguments, _| {
        let Some(is_valid) = arguments[1].as_bool() else {
            return refuse(state::NOT_NULL_VIOLATION, "convalidated cannot be null");
        };
        set_validated(context, number(&arguments[0]), is_valid)?;
        Ok(Datum::Bool(is_valid))
    })
    .lenient()
    .volatile();

pub(crate) fn require_administrator(context: &mut Context) -> Result<()> {
    match context.principal()?.administers() {
        true => Ok(()),
        false => refuse(state::INSUFFICIENT_PRIVILEGE, "permission denied for table pg_constraint"),
    }
}

/// Marks a check or a foreign key as NOT VALID. Only VALIDATE CONSTRAINT takes the mark away,
/// because plans and schema changes rely on valid constraints.
fn set_validated(context: &mut Context, oid: u32, is_valid: bool) -> Result<()> {
    require_administrator(context)?;
    context.refuse_if_read_only("UPDATE")?;
    let catalog = context.catalog()?;
    let found = catalog.relations.values().find_map(|table| {
        Some((table, table.constraints.iter().position(|constraint| constraint.oid == oid)?))
    });
    let was_valid = found.is_none_or(|(table, at)| !table.constraints[at].not_valid);
    let (table, at) = match found {
        _ if is_valid == was_valid => return Ok(()),
        Some(found) if !is_valid => found,
        Some(_) => {
            let error = Error::unsupported("Marking a constraint as valid without checking it");
            return Err(error.hint("Use ALTER TABLE … VALIDATE CONSTRAINT.").into());
        }
        None => {
            return Err(Error::unsupported("Marking this kind of constraint as not valid").into());
        }
    };
    context.change_catalog(|_, catalog| {
        let mut changed = Relation::clone(table);
        changed.constraints[at].not_valid = true;
        catalog.put_relation(changed);
        Ok(())
    })
}
