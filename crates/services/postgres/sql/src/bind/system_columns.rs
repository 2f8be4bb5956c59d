//! System columns: what every row of a table has besides the columns that its table names.
//!
//! `ctid` is the key that a row is stored under, and `xmin` is its version (`write::row_versions`).
//! Scans leave both out, so a statement that turns out to name one is bound once more, with them
//! ([`Binder::with_system_columns`]).
//!
//! Policies, the check options of views and `excluded` are bound over a row's values alone. There
//! `xmin` is a checksum of these.

use sql_types::value::data_type::{DataType, oid};
use sql_types::value::datum::Datum;

use super::from::table_columns;
use super::optional_rows::Presence;
use super::scope::ScopeColumn;
use super::writes::target::Target;
use super::{Binder, Typed};
use crate::catalog::{Relation, system};
use crate::context::Context;
use crate::functions::{Body, Function};
use crate::outcome::Result;
use crate::plan::{Call, Expr, Signature, SystemColumns};
use crate::write::{FIRST_XID, checksum, columns_by_name};

/// PostgreSQL's numbers of these columns.
pub(super) const ROW_KEY: i16 = -1;
const XMIN: i16 = -2;
const XMAX: i16 = -4;
pub(super) const TABLE_OID: i16 = -6;

static CHECKSUM: Function =
    Function::new("xmin", &[], oid::XID, Body::OfSession(checksum_unless_null)).lenient();

/// NULL if all values are, as where an outer join has found no row.
fn checksum_unless_null(context: &mut Context, row: &[Datum], _: &Signature) -> Result<Datum> {
    if row.iter().all(Datum::is_null) {
        return Ok(Datum::Null);
    }
    Ok(Datum::Int(checksum(row, context)?.into()))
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

/// The columns that a scan of a table returns.
pub(super) fn scanned_columns(
    relation: &Relation,
    table: &str,
    system_columns: SystemColumns,
) -> Vec<ScopeColumn> {
    let added = [(ROW_KEY, oid::TID), (XMIN, oid::XID)].into_iter().take(system_columns.count());
    let mut columns = table_columns(relation, table);
    columns.extend(added.map(|(number, kind)| system_column(table, relation.oid, number, kind)));
    columns
}

/// Whether it is the system column itself, and not a subquery's copy of it.
pub(super) fn is_xmin(column: &ScopeColumn) -> bool {
    column.origin.1 == XMIN && column.name.is_empty() && column.table.is_some()
}

/// What INSERT adds to the rows that it returns: not 0 for those that were there.
pub(super) fn was_there(table: &str, relation: u32) -> ScopeColumn {
    system_column(table, relation, XMAX, oid::XID)
}

/// The `tableoid` that an INSERT into a partitioned table adds to the rows that it returns.
pub(super) fn partition_column(target: &Target, alias: &str) -> Option<ScopeColumn> {
    target.table.partitioning.as_ref()?;
    let mut column = system_column(alias, target.table.oid, TABLE_OID, oid::OID);
    target.access.guard(std::slice::from_mut(&mut column));
    Some(column)
}

pub(super) fn number_of(name: &str) -> Option<i16> {
    match name {
        "ctid" => Some(ROW_KEY),
        "xmin" => Some(XMIN),
        "xmax" => Some(XMAX),
        "tableoid" => Some(TABLE_OID),
        _ => None,
    }
}

impl Binder<'_> {
    /// Binds a whole statement or definition with this new binder, and again if its tables have to
    /// return more system columns. Stored definitions cannot name `ctid`.
    pub(crate) fn with_system_columns<T>(
        mut self,
        mut bind: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<(Self, T)> {
        let (parameters, variables) = (self.parameters.clone(), self.variables.clone());
        let (next_result, is_kept) = (self.next_result, self.is_kept);
        loop {
            let (bound, wanted) = (bind(&mut self), self.wanted_system_columns);
            if wanted <= self.system_columns || (is_kept && wanted == SystemColumns::Key) {
                return Ok((self, bound?));
            }
            let (new, variables) =
                (Binder::new(self.context, parameters.clone()), variables.clone());
            self = Self { variables, next_result, is_kept, system_columns: wanted, ..new };
        }
    }

    /// What a table in the FROM at hand returns.
    pub(super) fn scanned_system_columns(&self) -> SystemColumns {
        self.system_columns.max(SystemColumns::key_if(self.calls.with_keys))
    }

    /// The `xmin` of the table of an INSERT, if the statement names any.
    pub(super) fn xmin_of_target(&self, target: &Target, alias: &str) -> Option<ScopeColumn> {
        (self.system_columns == SystemColumns::KeyAndXmin && target.table.has_rows()).then(|| {
            let mut column = system_column(alias, target.table.oid, XMIN, oid::XID);
            target.access.guard(std::slice::from_mut(&mut column));
            column
        })
    }

    /// Finds the column in the innermost query that has the table.
    pub(super) fn system_column(&mut self, table: Option<&str>, name: &str) -> Option<Typed> {
        let number = number_of(name)?;
        if number == ROW_KEY && self.system_columns == SystemColumns::Omitted {
            self.wanted_system_columns = self.wanted_system_columns.max(SystemColumns::Key);
            return None;
        }
        for depth in (0..self.scopes.len()).rev() {
            let columns = &self.scopes[depth].columns;
            let is_of_table =
                |column: &&ScopeColumn| table.is_none() || column.table.as_deref() == table;
            let is_wanted = |column: &ScopeColumn| match number {
                XMIN => is_xmin(column),
                _ => column.origin.1 == number,
            };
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
                let is_optional = stored.is_some_and(|it| it.presence == Presence::Optional);
                let is_key = |it: &ScopeColumn| {
                    it.origin.1 == ROW_KEY && stored.is_some_and(|own| own.table == it.table)
                };
                let key = columns.iter().position(is_key).filter(|_| is_optional);
                guards.into_iter().for_each(|guard| self.use_guard(guard));
                if is_optional {
                    self.wanted_system_columns = self.wanted_system_columns.max(SystemColumns::Key);
                }
                let Some(key) = key else {
                    self.note_constant_column(depth);
                    return Some(found);
                };
                // It is NULL where an outer join has found no row.
                let is_missing = Expr::IsNull(Box::new(self.column_at(depth, key).expr));
                let branches = vec![(is_missing, Expr::Constant(Datum::Null))];
                let expr = Expr::Case { branches, otherwise: Box::new(found.expr) };
                return Some(Typed { expr, ..found });
            }
            if number == XMIN {
                let catalog = &self.context.known_catalog;
                let has_xmin = |column: &&ScopeColumn| {
                    column.is_direct
                        && catalog.relation(column.origin.0).is_some_and(|it| it.has_rows())
                };
                let direct = columns.iter().filter(is_of_table).find(has_xmin);
                if direct.is_some() {
                    self.wanted_system_columns = SystemColumns::KeyAndXmin;
                }
                // Earlier releases have stored views that take `xmin` from a subquery's `*`.
                let one = direct.or(stored.filter(|_| self.is_kept || self.views > 0));
                if let Some(found) = one.and_then(|one| self.all_of(columns, one)) {
                    return Some(self.checksum_of(depth, &found));
                }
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
        let found = columns_by_name(table).into_iter().map(|position| {
            let origin = (table.oid, i16::try_from(position + 1).ok()?);
            columns.iter().position(|column| column.table == one.table && column.origin == origin)
        });
        found.collect()
    }

    fn checksum_of(&mut self, depth: usize, columns: &[usize]) -> Typed {
        let values = columns.iter().map(|column| self.column_at(depth, *column));
        let (arguments, types) = values.map(|one| (one.expr, one.data_type)).unzip();
        let signature =
            Signature { arguments: types, result: DataType::plain(oid::XID), spreads: false };
        let call = Call { function: &CHECKSUM, arguments, signature };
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
