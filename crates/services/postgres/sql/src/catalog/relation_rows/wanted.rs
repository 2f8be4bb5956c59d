//! Wanted: the objects whose rows a query asks for.
//!
//! Invariant: further rows do no harm. The query's condition decides.

use sql_types::value::datum::Datum;

use super::number;
use crate::catalog::system::SystemRelation;

/// The columns by which the rows of a relation can be asked for, the best first.
pub(crate) fn key_columns(relation: &SystemRelation) -> &'static [&'static str] {
    match relation.name.as_str() {
        "pg_class" => &["oid", "relname"],
        "pg_attribute" => &["attrelid"],
        "pg_attrdef" => &["adrelid"],
        "pg_index" => &["indexrelid", "indrelid"],
        "pg_constraint" => &["conrelid"],
        "pg_type" | "pg_collation" => &["oid"],
        _ => &[],
    }
}

/// With the default, all rows are wanted.
#[derive(Default)]
pub(crate) struct Wanted {
    column: &'static str,
    /// Sorted.
    values: Vec<Datum>,
}

impl Wanted {
    /// The rows that have one of these values in a column.
    pub(crate) fn of(column: &'static str, mut values: Vec<Datum>) -> Self {
        if !values.iter().all(|value| matches!(value, Datum::Int(_) | Datum::Text(_))) {
            return Self::default();
        }
        values.sort_unstable();
        Self { column, values }
    }

    /// Whether rows with this number in a column may be wanted.
    pub(super) fn has(&self, column: &str, oid: u32) -> bool {
        self.column != column || self.values.binary_search(&number(oid)).is_ok()
    }

    /// For pg_class.
    pub(super) fn has_class(&self, oid: u32, name: &str) -> bool {
        let is_named = || self.values.binary_search_by(|one| one.as_text().cmp(name)).is_ok();
        self.has("oid", oid) && (self.column != "relname" || is_named())
    }
}
