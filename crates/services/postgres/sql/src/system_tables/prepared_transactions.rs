//! `pg_prepared_xacts`: the prepared transactions of all databases.

use sql_rows::limits::PLEDGES_LEVEL;
use sql_transactions::{Check, PreparedRecord, TransactionId};
use sql_types::value::datum::Datum;

use super::Table;
use crate::catalog::databases::Databases;
use crate::context::{Context, UNIX_EPOCH_MICROS};
use crate::outcome::Result;

pub(super) fn rows(context: &mut Context, table: &mut Table) -> Result<()> {
    if context.transaction()?.feature_level() < PLEDGES_LEVEL {
        return Ok(());
    }
    context.read_all_groups()?;
    let databases = Databases::load(context.transaction()?, Check::Never)?;
    for (database, name) in databases.all() {
        for record in context.prepared_records(database, Check::Never)? {
            let at = match record.id {
                Some(id) => Some(id.at),
                None => {
                    let key = PreparedRecord::key(database, &record.gid);
                    context.transaction()?.snapshot().written_at(&key)?
                }
            };
            let id = TransactionId::number_at(at.unwrap_or_default());
            table.add(&[
                ("transaction", Datum::Int(id & i64::from(u32::MAX))),
                ("gid", Datum::text(record.gid)),
                ("prepared", Datum::Int(record.prepared_at - UNIX_EPOCH_MICROS)),
                ("owner", Datum::text(record.owner)),
                ("database", Datum::text(name)),
            ]);
        }
    }
    Ok(())
}
