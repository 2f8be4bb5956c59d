//! Stored values of composite types. A row holds the values of their fields, in order, and the
//! catalog holds the names and types.

use std::sync::Arc;

use super::data_type::{DataType, element_of, oid, relation_of_rows};
use super::datum::Datum;
use super::type_catalog::TypeCatalog;

/// The relation that describes a composite type, or the elements of an array of one.
pub fn relation_within(kind: u32) -> Option<u32> {
    if kind < oid::FIRST_USER { None } else { relation_of_rows(element_of(kind).unwrap_or(kind)) }
}

/// Gives the records within a decoded value their fields. It changes no value.
pub fn name_fields(value: &mut Datum, kind: u32, catalog: &dyn TypeCatalog) {
    if relation_within(kind).is_none() || value.is_null() {
        return;
    }
    let Some(fields) = catalog.row_fields(element_of(kind).unwrap_or(kind)) else { return };
    let records = match value {
        Datum::Array(array) => &mut Arc::make_mut(array).values[..],
        record => std::slice::from_mut(record),
    };
    for record in records {
        let Datum::Record(record) = record else { continue };
        let record = Arc::make_mut(record);
        record.fields = fields.clone();
        for (value, (_, DataType { oid, .. })) in record.values.iter_mut().zip(fields.iter()) {
            name_fields(value, *oid, catalog);
        }
    }
}
