//! pg_collation.

use sql_types::value::datum::Datum;
use sql_types::value::derivation::DEFAULT;

use super::{OWNER, Table, letter, number, optional};
use crate::catalog::Catalog;

pub(super) const PG_COLLATION: u32 = 3456;

pub(super) fn rows(catalog: &Catalog, table: &mut Table) {
    for collation in catalog.all_collations() {
        if !table.wanted.has("oid", collation.oid) {
            continue;
        }
        let locale = &collation.locale;
        let provider = if collation.oid == DEFAULT { 'd' } else { locale.provider() };
        let is_utf8 = provider == 'c' && !matches!(collation.name.as_str(), "C" | "POSIX");
        table.add_known(&[
            ("oid", number(collation.oid)),
            ("collname", Datum::text(&collation.name)),
            ("collnamespace", number(collation.schema)),
            ("collowner", number(OWNER)),
            ("collprovider", letter(provider)),
            ("collisdeterministic", Datum::Bool(!collation.is_nondeterministic)),
            ("collencoding", Datum::Int(if is_utf8 { 6 } else { -1 })),
            ("collcollate", optional(locale.collate.as_ref())),
            ("collctype", optional(locale.ctype.as_ref())),
            ("colliculocale", optional(locale.icu.as_ref())),
            ("colllocale", optional(locale.icu.as_ref())),
        ]);
    }
}
