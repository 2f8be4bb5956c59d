//! ALTER COLUMN … SET GENERATED, RESTART, DROP IDENTITY: changes of identity columns.

use sql_syntax::definition::IdentityChange;
use sql_syntax::tree::{Ident, Name};
use sql_types::error::{Error, state};
use sql_types::value::data_type::is_integer;

use crate::bind::column_of;
use crate::catalog::{Catalog, Identity, Relation};
use crate::context::Context;
use crate::ddl::sequences::{change_sequence, set_type};
use crate::ddl::{drops, skipping};
use crate::names::folded;
use crate::outcome::Result;

pub(in crate::ddl) fn alter(
    context: &mut Context,
    table: &Name,
    column: &Ident,
    change: &IdentityChange,
) -> Result<()> {
    let table = crate::ddl::find_table(context, table)?;
    let place = column_of(&table, &folded(column))?;
    if table.columns[place].identity.is_none() {
        let (column, table) = (&table.columns[place].name, &table.name);
        let message =
            format!("column \"{column}\" of relation \"{table}\" is not an identity column");
        if matches!(change, IdentityChange::Drop { if_exists: true }) {
            skipping(context, state::SUCCESS, message + ", skipping");
            return Ok(());
        }
        return Err(Error::new(state::NOT_IN_PREREQUISITE_STATE, message).into());
    }
    match change {
        IdentityChange::Sequence(options) => {
            if let Some(sequence) = sequence_of(&*context.catalog()?, &table, place) {
                change_sequence(context, &sequence, options)?;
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
    Ok(())
}

/// Gives the sequence of an identity column the type that the column has now.
pub(in crate::ddl) fn follow_type(catalog: &mut Catalog, table: &Relation, place: usize) {
    let column = &table.columns[place];
    if column.identity.is_some()
        && is_integer(column.data_type.oid)
        && let Some(mut owned) = sequence_of(catalog, table, place)
    {
        owned.sequence.iter_mut().for_each(|sequence| set_type(sequence, column.data_type));
        catalog.put_relation(owned);
    }
}

fn sequence_of(catalog: &Catalog, table: &Relation, place: usize) -> Option<Relation> {
    let found = catalog.sequences_of(table.oid).find(|relation| {
        let owner = relation.sequence.as_ref().and_then(|sequence| sequence.owner);
        owner == Some((table.oid, place))
    });
    found.map(|relation| Relation::clone(relation))
}
