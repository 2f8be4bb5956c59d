//! pg_cast, pg_operator and the operator classes, as the binder has them (`bind::builtins`).

use sql_types::value::cast::Strictness;
use sql_types::value::datum::Datum;
use sql_types::value::range::multirange_of;

use super::dependencies::PG_PROC;
use super::{OWNER, Table, letter, number};
use crate::bind::builtins::{self, BuiltinCast};
use crate::catalog::declarations::{FAMILIES, FAMILY_MEMBERS, Home};
use crate::catalog::operator_classes::{self, OperatorClass};
use crate::catalog::{Catalog, PG_CATALOG, extensions};

pub(super) const PG_CAST: u32 = 2605;
pub(super) const PG_OPERATOR: u32 = 2617;
pub(super) const PG_OPCLASS: u32 = 2616;
pub(super) const PG_OPFAMILY: u32 = 2753;
pub(super) const PG_EXTENSION: u32 = 3079;

/// The rows of `pg_amop` are numbered from here; their numbers only have to differ.
const FIRST_MEMBER: u32 = 11_000;

/// A cast between the types of two extensions needs both.
fn existing_casts(catalog: &Catalog) -> impl Iterator<Item = &'static BuiltinCast> {
    builtins::casts().iter().filter(|BuiltinCast { cast, .. }| {
        catalog.has_type(cast.source) && catalog.has_type(cast.target)
    })
}

pub(super) fn casts(catalog: &Catalog, table: &mut Table) {
    for BuiltinCast { oid, cast, strictness } in existing_casts(catalog) {
        let context = match strictness {
            Strictness::Implicit => 'i',
            Strictness::Assignment => 'a',
            Strictness::Explicit => 'e',
        };
        table.add(&[
            ("oid", number(*oid)),
            ("castsource", number(cast.source)),
            ("casttarget", number(cast.target)),
            ("castfunc", number(cast.function)),
            ("castcontext", letter(context)),
            ("castmethod", letter(cast.method)),
        ]);
    }
    for &range in catalog.domains.keys() {
        let Some(multirange) = multirange_of(range) else { continue };
        table.add(&[
            ("oid", number(range)),
            ("castsource", number(range)),
            ("casttarget", number(multirange)),
            ("castcontext", letter('e')),
            ("castmethod", letter('i')),
        ]);
    }
}

pub(super) fn operators(catalog: &Catalog, table: &mut Table) {
    let listed = |oid| number(builtins::operator(oid).map_or(0, |operator| operator.oid));
    for operator in builtins::operators() {
        let Some(schema) = operator.home.schema(catalog) else { continue };
        table.add(&[
            ("oid", number(operator.oid)),
            ("oprname", Datum::text(operator.symbol)),
            ("oprnamespace", number(schema)),
            ("oprowner", number(OWNER)),
            ("oprkind", letter(if operator.left == 0 { 'l' } else { 'b' })),
            ("oprcanmerge", Datum::Bool(operator.merges)),
            ("oprcanhash", Datum::Bool(operator.hashes)),
            ("oprleft", number(operator.left)),
            ("oprright", number(operator.right)),
            ("oprresult", number(operator.result)),
            ("oprcom", listed(operator.commutator)),
            ("oprnegate", listed(operator.negator)),
            ("oprcode", number(operator.function)),
        ]);
    }
}

/// Each with its schema.
fn existing_classes(catalog: &Catalog) -> impl Iterator<Item = (&'static OperatorClass, u32)> {
    operator_classes::all().iter().filter_map(|class| {
        let home = class.extension.map_or(Home::Schema(PG_CATALOG), Home::Extension);
        Some((class, home.schema(catalog)?))
    })
}

pub(super) fn operator_classes(catalog: &Catalog, table: &mut Table) {
    for (class, schema) in existing_classes(catalog) {
        table.add(&[
            ("oid", number(class.oid)),
            ("opcmethod", number(class.method)),
            ("opcname", Datum::text(class.name)),
            ("opcnamespace", number(schema)),
            ("opcowner", number(OWNER)),
            ("opcfamily", number(class.family)),
            ("opcintype", number(class.data_type)),
            ("opcdefault", Datum::Bool(class.is_default)),
            ("opckeytype", number(class.key_type)),
        ]);
    }
}

/// The number, method, name and schema of each family.
pub(super) fn families(catalog: &Catalog) -> impl Iterator<Item = (u32, u32, &'static str, u32)> {
    let of_extensions = existing_classes(catalog).filter(|(class, _)| class.extension.is_some());
    let builtin =
        FAMILIES.iter().map(|family| (family.oid, family.method, family.name, PG_CATALOG));
    builtin.chain(of_extensions.map(|(it, schema)| (it.family, it.method, it.name, schema)))
}

pub(super) fn operator_families(catalog: &Catalog, table: &mut Table) {
    for (oid, method, name, schema) in families(catalog) {
        table.add(&[
            ("oid", number(oid)),
            ("opfmethod", number(method)),
            ("opfname", Datum::text(name)),
            ("opfnamespace", number(schema)),
            ("opfowner", number(OWNER)),
        ]);
    }
}

pub(super) fn family_members(catalog: &Catalog, table: &mut Table) {
    let methods: std::collections::BTreeMap<u32, u32> =
        families(catalog).map(|(oid, method, ..)| (oid, method)).collect();
    for (member, oid) in FAMILY_MEMBERS.iter().zip(FIRST_MEMBER..) {
        let Some((method, operator)) =
            methods.get(&member.family).zip(builtins::operator(member.operator))
        else {
            continue;
        };
        table.add(&[
            ("oid", number(oid)),
            ("amopfamily", number(member.family)),
            ("amoplefttype", number(operator.left)),
            ("amoprighttype", number(operator.right)),
            ("amopstrategy", number(member.strategy)),
            ("amoppurpose", letter(if member.sort_family == 0 { 's' } else { 'o' })),
            ("amopopr", number(operator.oid)),
            ("amopmethod", number(*method)),
            ("amopsortfamily", number(member.sort_family)),
        ]);
    }
}

/// The rows of pg_depend by which `pg_dump` leaves out what an extension or a range type brings.
pub(super) fn extension_members(catalog: &Catalog, table: &mut Table) {
    for extension in catalog.extensions.values() {
        if !table.wanted.has("refobjid", extension.oid) {
            continue;
        }
        let name = Some(extension.name.as_str());
        let is_own = |home: Home| matches!(home, Home::Extension(own) if Some(own) == name);
        let functions = builtins::procedures().filter(|it| is_own(it.home));
        let operators = builtins::operators().iter().filter(|it| is_own(it.home));
        let casts = existing_casts(catalog).filter(|BuiltinCast { cast, .. }| {
            extensions::of_type(cast.source).or(extensions::of_type(cast.target)) == name
        });
        let classes = operator_classes::all().iter().filter(|class| class.extension == name);
        let members = (functions.map(|function| (PG_PROC, function.oid)))
            .chain(operators.map(|operator| (PG_OPERATOR, operator.oid)))
            .chain(casts.map(|cast| (PG_CAST, cast.oid)))
            .chain(classes.flat_map(|it| [(PG_OPCLASS, it.oid), (PG_OPFAMILY, it.family)]));
        for member in members {
            add_dependency(table, member, (PG_EXTENSION, extension.oid), 'e');
        }
    }
    for &range in catalog.domains.keys() {
        if multirange_of(range).is_some() && table.wanted.has("refobjid", range) {
            add_dependency(table, (PG_CAST, range), (super::user_types::PG_TYPE, range), 'i');
        }
    }
}

fn add_dependency(table: &mut Table, object: (u32, u32), on: (u32, u32), kind: char) {
    table.add(&[
        ("classid", number(object.0)),
        ("objid", number(object.1)),
        ("refclassid", number(on.0)),
        ("refobjid", number(on.1)),
        ("deptype", letter(kind)),
    ]);
}
