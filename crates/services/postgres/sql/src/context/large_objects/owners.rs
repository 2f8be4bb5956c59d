//! What becomes of large objects when a role is dropped or renamed, or gives up what it owns.

use sql_rows::Span;
use sql_transactions::{Check, Direction};
use sql_types::value::row_encoding::decode_row;

use super::{LargeObject, OBJECTS, Purpose};
use crate::access::Access;
use crate::catalog::{Catalog, PG_CATALOG, storage_prefix};
use crate::context::Context;
use crate::execute::whole_row;
use crate::outcome::Result;

/// The rows that one read fetches.
const CHUNK_ROWS: usize = 1000;

/// The first `most` objects of any database that name one of these roles. No statement can read
/// another database, so this reads the stored rows.
pub(crate) fn naming(
    context: &mut Context,
    catalog: &Catalog,
    roles: &[String],
    most: usize,
) -> Result<Vec<LargeObject>> {
    let mut found = Vec::new();
    let Some(table) = catalog.relation_in(PG_CATALOG, OBJECTS) else { return Ok(found) };
    context.read_all_groups()?;
    let [start, end] = [0, 1].map(|next| storage_prefix(table.storage + next).into());
    let mut span = Span { start, end };
    while found.len() < most {
        let rows = context.scan(&span, Direction::Ascending, CHUNK_ROWS, Check::AtCommit)?;
        for (key, stored) in &rows {
            let row = decode_row(&whole_row(context.transaction()?, key, stored)?)?;
            let object = LargeObject::of_row(&row)?;
            if object.access.roles().any(|name| roles.iter().any(|role| role == name)) {
                found.push(object);
            }
        }
        let Some((last, _)) = rows.last().filter(|_| rows.len() == CHUNK_ROWS) else { break };
        span.start = Span::key(last).end;
    }
    found.truncate(most);
    Ok(found)
}

/// Changes each object of this database that names one of the roles. `change` returns whether the
/// object stays.
pub(crate) fn change_all(
    context: &mut Context,
    roles: &[String],
    change: impl Fn(&mut Access) -> bool,
) -> Result<()> {
    let catalog = context.catalog()?;
    for LargeObject { oid, .. } in naming(context, &catalog, roles, usize::MAX)? {
        let object = LargeObject::find(context, oid, Purpose::Write)?;
        let mut access = object.access.clone();
        if !change(&mut access) {
            object.remove(context)?;
        } else if access != object.access {
            object.set_access(context, &access)?;
        }
    }
    Ok(())
}
