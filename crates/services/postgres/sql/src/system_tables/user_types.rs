//! Range types in pg_type and pg_range, and what pg_depend says about types.

use sql_types::value::data_type::{
    ARRAY_FUNCTIONS, DataType, array_of, builtin, builtins, element_of, oid,
};
use sql_types::value::datum::Datum;
use sql_types::value::range::{bound_type, multirange_of, range_of};

use super::collations::PG_COLLATION;
use super::relations::PG_CLASS;
use super::{OWNER, Table, access_method, int, letter, number};
use crate::catalog::{Catalog, Domain, extensions, operator_classes};

pub(super) const PG_TYPE: u32 = 1247;
const PG_EXTENSION: u32 = 3079;

/// The rows of a user's range or multirange, and of its arrays.
pub(super) fn range_type(range: &Domain, table: &mut Table) {
    let model = if range_of(range.oid).is_some() { oid::NUMMULTIRANGE } else { oid::NUMRANGE };
    let Some(model) = builtin(model) else { return };
    let bound = bound_type(range_of(range.oid).unwrap_or(range.oid)).and_then(builtin);
    let is_wide = bound.is_some_and(|bound| bound.align == 'd');
    let rows = [
        (range.oid, "", [model.kind, 'R'], model.functions, "typarray"),
        (range.oid + 1, "_", ['b', 'A'], ARRAY_FUNCTIONS, "typelem"),
    ];
    for (oid, prefix, [kind, category], functions, link) in rows {
        table.add(&[
            ("oid", number(oid)),
            ("typname", Datum::text(format!("{prefix}{}", range.name))),
            ("typnamespace", number(range.schema)),
            ("typowner", number(OWNER)),
            ("typlen", Datum::Int(-1)),
            ("typtype", letter(kind)),
            ("typcategory", letter(category)),
            ("typisdefined", Datum::Bool(true)),
            ("typdelim", letter(',')),
            ("typinput", number(functions[0])),
            ("typoutput", number(functions[1])),
            ("typreceive", number(functions[2])),
            ("typsend", number(functions[3])),
            ("typalign", letter(if is_wide { 'd' } else { 'i' })),
            ("typstorage", letter('x')),
            ("typtypmod", Datum::Int(-1)),
            (link, number(oid ^ 1)),
        ]);
    }
}

/// Adds the row of a domain's array type, and returns its number.
pub(super) fn array_of_domain(domain: &Domain, table: &mut Table) -> Option<u32> {
    let array = array_of(domain.oid)?;
    let is_wide = builtin(domain.base.oid).is_some_and(|base| base.align == 'd');
    table.add(&[
        ("oid", number(array)),
        ("typname", Datum::text(format!("_{}", domain.name))),
        ("typnamespace", number(domain.schema)),
        ("typowner", number(OWNER)),
        ("typlen", Datum::Int(-1)),
        ("typtype", letter('b')),
        ("typcategory", letter('A')),
        ("typisdefined", Datum::Bool(true)),
        ("typdelim", letter(',')),
        ("typelem", number(domain.oid)),
        ("typinput", number(ARRAY_FUNCTIONS[0])),
        ("typoutput", number(ARRAY_FUNCTIONS[1])),
        ("typreceive", number(ARRAY_FUNCTIONS[2])),
        ("typsend", number(ARRAY_FUNCTIONS[3])),
        ("typalign", letter(if is_wide { 'd' } else { 'i' })),
        ("typstorage", letter('x')),
        ("typtypmod", Datum::Int(-1)),
        ("typcollation", number(domain.base.collation_oid())),
    ]);
    Some(array)
}

pub(super) fn ranges(catalog: &Catalog, table: &mut Table) {
    for range in builtins().map(|kind| kind.oid).chain(catalog.domains.keys().copied()) {
        let Some((bound, multirange)) = bound_type(range).zip(multirange_of(range)) else {
            continue;
        };
        table.add(&[
            ("rngtypid", number(range)),
            ("rngsubtype", number(bound)),
            ("rngmultitypid", number(multirange)),
            ("rngcollation", number(DataType::plain(bound).in_byte_order().collation_oid())),
            ("rngsubopc", number(operator_classes::find(access_method("btree"), None, bound))),
        ]);
    }
}

/// `pg_dump` orders types by these rows, and leaves out those that an extension brings.
pub(super) fn dependencies(catalog: &Catalog, table: &mut Table) {
    let mut add = |object: [u32; 2], column: usize, on: [u32; 2], kind: char| {
        if !table.wanted.has("refobjid", on[1]) {
            return;
        }
        table.add(&[
            ("classid", number(object[0])),
            ("objid", number(object[1])),
            ("objsubid", int(column)),
            ("refclassid", number(on[0])),
            ("refobjid", number(on[1])),
            ("deptype", letter(kind)),
        ]);
    };
    let needed = |kind: u32| {
        let kind = element_of(kind).unwrap_or(kind);
        (kind >= oid::FIRST_USER).then_some([PG_TYPE, kind])
    };
    for extension in catalog.extensions.values() {
        for kind in extensions::types_of(&extension.name) {
            add([PG_TYPE, kind], 0, [PG_EXTENSION, extension.oid], 'e');
            add([PG_TYPE, kind + 1], 0, [PG_TYPE, kind], 'i');
        }
    }
    for domain in catalog.domains.values() {
        if let Some(array) = array_of(domain.oid).filter(|_| !domain.is_range()) {
            add([PG_TYPE, array], 0, [PG_TYPE, domain.oid], 'i');
        }
        let base = domain.parent.unwrap_or(domain.base.oid);
        if let Some(range) = range_of(domain.oid) {
            add([PG_TYPE, domain.oid], 0, [PG_TYPE, range], 'i');
        } else if let Some(on) = needed(base).filter(|_| !domain.is_range()) {
            add([PG_TYPE, domain.oid], 0, on, 'n');
        }
    }
    for relation in catalog.relations.values() {
        for (place, column) in relation.live_columns() {
            let collation = column.data_type.collation_oid();
            if collation >= oid::FIRST_USER {
                add([PG_CLASS, relation.oid], place + 1, [PG_COLLATION, collation], 'n');
            }
            if let Some(on) = needed(column.domain.unwrap_or(column.data_type.oid)) {
                add([PG_CLASS, relation.oid], place + 1, on, 'n');
            }
        }
    }
}
