//! ALTER COLUMN … SET GENERATED, RESTART, DROP IDENTITY: changes of identity columns.

use sql_types::error::{Error, state};
use sqlparser::ast::{Ident, ObjectName};

use super::sequences::change_sequence;
use super::{drops, skipping};
use crate::bind::column_of;
use crate::catalog::Identity;
use crate::context::Context;
use crate::names::folded;
use crate::outcome::Result;
use crate::parser::IdentityChange;

pub(super) fn alter(
    context: &mut Context,
    table: &ObjectName,
    column: &Ident,
    changes: &[IdentityChange],
) -> Result<()> {
    let table = super::find_table(context, table)?;
    let place = column_of(&table, &folded(column))?;
    let is_skipped =
        changes.iter().any(|change| matches!(change, IdentityChange::Drop { if_exists: true }));
    if table.columns[place].identity.is_none() {
        let (column, table) = (&table.columns[place].name, &table.name);
        let message =
            format!("column \"{column}\" of relation \"{table}\" is not an identity column");
        if is_skipped {
            skipping(context, state::SUCCESS, message + ", skipping");
            return Ok(());
        }
        return Err(Error::new(state::NOT_IN_PREREQUISITE_STATE, message).into());
    }
    for change in changes {
        match change {
            IdentityChange::Sequence(change) => {
                let catalog = context.catalog()?;
                let sequence = catalog.relations.values().find(|relation| {
                    let owner = relation.sequence.as_ref().and_then(|sequence| sequence.owner);
                    owner == Some((table.oid, place))
                });
                if let Some(sequence) = sequence.cloned() {
                    change_sequence(context, &sequence, std::slice::from_ref(change))?;
                }
            }
            IdentityChange::Generated { always } => context.change_catalog(|_, catalog| {
                let mut table = (*table).clone();
                let identity = if *always { Identity::Always } else { Identity::ByDefault };
                table.columns[place].identity = Some(identity);
                catalog.put_relation(table);
                Ok(())
            })?,
            IdentityChange::Drop { .. } => context.change_catalog(|_, catalog| {
                let mut table = (*table).clone();
                let column = &mut table.columns[place];
                (column.identity, column.default) = (None, None);
                drops::drop_owned_sequences(catalog, table.oid, Some(place));
                catalog.put_relation(table);
                Ok(())
            })?,
        }
    }
    Ok(())
}
