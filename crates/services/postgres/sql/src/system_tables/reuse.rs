//! Reuse: a statement computes all rows of a catalog table at most twice, however often its
//! subqueries scan it.
//!
//! Tables do not change within a statement, as in PostgreSQL. Views such as `pg_settings` do.

use std::sync::Arc;

use sql_types::value::datum::Row;

use super::{Wanted, rows};
use crate::catalog::system::SystemRelation;
use crate::context::Context;
use crate::execute::{Cursor, Ready};
use crate::outcome::Result;

/// What a table costs besides its rows.
const SEARCH_COST: u64 = 50;

/// Returns a cursor over at least the wanted rows, and what it has cost.
pub(crate) fn scan(
    relation: &'static SystemRelation,
    wanted: Wanted,
    context: &mut Context,
) -> Result<(Box<dyn Cursor>, u64)> {
    let is_reusable = wanted.is_all() && relation.kind == 'r';
    let scanned = &mut context.statement.run.system_rows;
    let kept = scanned.get(&relation.oid).filter(|_| is_reusable).cloned();
    let rows = match kept {
        Some(Some(rows)) => rows,
        Some(None) => {
            let rows: Arc<[Row]> = rows(relation, wanted, context)?.into();
            context.statement.run.system_rows.insert(relation.oid, Some(rows.clone()));
            rows
        }
        // Most tables are scanned once, and their rows need no copy.
        None => {
            if is_reusable {
                scanned.insert(relation.oid, None);
            }
            let rows = rows(relation, wanted, context)?;
            let cost = SEARCH_COST + rows.len() as u64;
            return Ok((Box::new(Ready(rows.into())), cost));
        }
    };
    let cost = SEARCH_COST + rows.len() as u64;
    Ok((Box::new(SharedRows { rows, position: 0 }), cost))
}

struct SharedRows {
    rows: Arc<[Row]>,
    position: usize,
}

impl Cursor for SharedRows {
    fn next(&mut self, _: &mut Context) -> Result<Option<Row>> {
        self.position += 1;
        Ok(self.rows.get(self.position - 1).cloned())
    }
}
