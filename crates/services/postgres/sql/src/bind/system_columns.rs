//! System columns: what every row of a table has besides the columns that its table names.
//!
//! `ctid` is the key that a row is stored under. Scans leave keys out, so a statement that turns
//! out to name `ctid` is bound once more, with them (`Binder::reads_keys`).
//!
//! A row does not record the transaction that wrote it. Its `xmin` is a checksum of its values,
//! which serves optimistic locking, and has no order.

use sql_types::value::data_type::{DataType, oid};
use sql_types::value::datum::Datum;
use sql_types::value::row_encoding::encode_row;

use super::scope::ScopeColumn;
use super::{Binder, Typed};
use crate::catalog::system;
use crate::context::Context;
use crate::functions::{Body, Function};
use crate::outcome::Result;
use crate::partitions::hash_of_bytes;
use crate::plan::{Call, Expr, Signature};

/// PostgreSQL's numbers of these columns.
pub(super) const ROW_KEY: i16 = -1;
const XMIN: i16 = -2;
const XMAX: i16 = -4;
pub(super) const TABLE_OID: i16 = -6;

/// Lower transaction numbers have special meanings in PostgreSQL.
const FIRST_XID: u32 = 3;

static ROW_VERSION: Function =
    Function::new("xmin", &[], oid::XID, Body::OfSession(checksum)).lenient();

/// NULL if all values are, as where an outer join has found no row.
fn checksum(context: &mut Context, row: &[Datum], _: &Signature) -> Result<Datum> {
    if row.iter().all(Datum::is_null) {
        return Ok(Datum::Null);
    }
    context.work.reserve_for(row, 1)?;
    let encoded = encode_row(row);
    context.charge(1 + encoded.len() / 1024)?;
    Ok(Datum::Int(i64::from((hash_of_bytes(&encoded, 0) as u32).max(FIRST_XID))))
}

/// A column that only its own name finds.
pub(super) fn system_column(
    table: &str,
    relation: u32,
    number: i16,
    data_type: u32,
) -> ScopeColumn {
    ScopeColumn {
        hidden: true,
        ..ScopeColumn::new(
            Some(table),
            String::new(),
            DataType::plain(data_type),
            (relation, number),
        )
    }
}

/// What INSERT adds to the rows that it returns: not 0 for those that were there.
pub(super) fn was_there(table: &str, relation: u32) -> ScopeColumn {
    system_column(table, relation, XMAX, oid::XID)
}

fn number_of(name: &str) -> Option<i16> {
    match name {
        "ctid" => Some(ROW_KEY),
        "xmin" => Some(XMIN),
        "xmax" => Some(XMAX),
        "tableoid" => Some(TABLE_OID),
        _ => None,
    }
}

impl Binder<'_> {
    /// Finds the column in the innermost query that has the table.
    pub(super) fn system_column(&mut self, table: Option<&str>, name: &str) -> Option<Typed> {
        let number = number_of(name)?;
        if number == ROW_KEY && !self.reads_keys {
            self.wants_keys = true;
            return None;
        }
        for depth in (0..self.scopes.len()).rev() {
            let columns = &self.scopes[depth].columns;
            let is_of_table =
                |column: &&ScopeColumn| table.is_none() || column.table.as_deref() == table;
            let is_wanted = |column: &ScopeColumn| column.origin.1 == number;
            if let Some(place) =
                columns.iter().position(|column| is_of_table(&column) && is_wanted(column))
            {
                return Some(self.column_at(depth, place));
            }
            let stored = columns
                .iter()
                .filter(is_of_table)
                .find(|column| column.origin.0 != 0 && column.table.is_some());
            if let Some(found) = stored.and_then(|column| self.same_for_all(column, number)) {
                // No grant on single columns covers it.
                let guards: Vec<_> =
                    columns.iter().filter(is_of_table).map(|it| it.guard).collect();
                guards.into_iter().for_each(|guard| self.use_guard(guard));
                self.note_constant_column(depth);
                return Some(found);
            }
            if number == XMIN
                && let Some(found) = stored.and_then(|one| self.all_of(columns, one))
            {
                return Some(self.row_version(depth, &found));
            }
            if table.is_some() && columns.iter().any(|column| is_of_table(&column)) {
                return None;
            }
        }
        None
    }

    /// The positions of all columns of the table that has this one, in the order of their names.
    fn all_of(&self, columns: &[ScopeColumn], one: &ScopeColumn) -> Option<Vec<usize>> {
        let table = self.context.known_catalog.relation(one.origin.0).filter(|it| it.has_rows())?;
        let mut own: Vec<_> = table.live_columns().collect();
        own.sort_by_key(|(_, column)| &column.name);
        let found = own.into_iter().map(|(position, _)| {
            let origin = (table.oid, i16::try_from(position + 1).ok()?);
            columns.iter().position(|column| column.table == one.table && column.origin == origin)
        });
        found.collect()
    }

    fn row_version(&mut self, depth: usize, columns: &[usize]) -> Typed {
        let values = columns.iter().map(|column| self.column_at(depth, *column));
        let (arguments, types) = values.map(|one| (one.expr, one.data_type)).unzip();
        let signature =
            Signature { arguments: types, result: DataType::plain(oid::XID), spreads: false };
        let call = Call { function: &ROW_VERSION, arguments, signature };
        Typed::new(Expr::Call(Box::new(call)), oid::XID)
    }

    /// What all rows of a table have in common.
    fn same_for_all(&self, column: &ScopeColumn, number: i16) -> Option<Typed> {
        let relation = column.origin.0;
        let (value, kind) = match number {
            TABLE_OID => (relation, oid::OID),
            // The catalog's rows are not stored one by one: each change makes all of them new.
            XMIN if system::is_table(relation) => {
                let changes = u32::try_from(self.context.known_catalog.version & 0x7fff_ffff);
                (changes.unwrap_or(0).max(FIRST_XID), oid::XID)
            }
            _ => return None,
        };
        Some(Typed::new(Expr::Constant(Datum::Int(i64::from(value))), kind))
    }
}
