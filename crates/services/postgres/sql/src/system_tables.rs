//! System tables: the rows of `pg_catalog`, computed from descriptors and from the session.
//!
//! Not here: the names and columns of these relations (`catalog::system`).
//!
//! Columns that are not named here have the value that PostgreSQL gives to plain objects: 0, false,
//! an empty text, or NULL for arrays and expressions.

mod access;
mod activity;
mod builtins;
mod changefeeds;
mod collations;
mod constraints;
mod dead_letters;
mod dependencies;
mod functions;
mod locks;
mod object_descriptions;
mod object_names;
mod partitions;
mod prepared_transactions;
mod relations;
mod replication;
mod reuse;
pub(crate) mod search;
mod server;
mod session;
mod shards;
mod statistics;
mod user_types;
mod wanted;

use std::sync::{Arc, LazyLock};

use sql_types::error::Error;
use sql_types::value::data_type::{self, DataType, category, is_textual, oid};
use sql_types::value::datum::{Array, Datum, Row};

pub(crate) use self::object_names::ObjectNames;
pub(crate) use self::reuse::scan;
pub(crate) use self::wanted::Wanted;
use crate::catalog::databases::{Databases, InitialSettings};
use crate::catalog::index_methods::{self, access_method};
use crate::catalog::system::{self, SystemRelation};
use crate::catalog::{Catalog, RelationKind};
use crate::context::Context;
use crate::outcome::Result;
use crate::settings::PostgresVersion;

/// The role that owns what is part of the server.
const OWNER: u32 = 10;

/// What reads the values of all domains in PostgreSQL.
const DOMAIN_IN: u32 = 2597;
const DOMAIN_RECEIVE: u32 = 2598;

const SUBSCRIPT_HANDLERS: [&str; 4] = [
    "array_subscript_handler",
    "raw_array_subscript_handler",
    "jsonb_subscript_handler",
    "hstore_subscript_handler",
];

/// Makes rows of a relation from some of their columns.
struct Table {
    relation: &'static SystemRelation,
    version: PostgresVersion,
    wanted: Wanted,
    rows: Vec<Row>,
    /// What a row has where it names no values.
    plain: Row,
    /// Where the values of the last row went, since most rows name the same ones.
    places: Vec<usize>,
}

impl Table {
    fn new(relation: &'static SystemRelation, version: PostgresVersion, wanted: Wanted) -> Self {
        let plain = relation.columns.iter().map(|(_, kind)| plain_value(*kind)).collect();
        Self { relation, version, wanted, rows: Vec::new(), plain, places: Vec::new() }
    }

    fn add(&mut self, values: &[(&str, Datum)]) {
        let columns = &self.relation.columns;
        let mut row = self.plain.clone();
        self.places.resize(self.places.len().max(values.len()), 0);
        for ((name, value), place) in values.iter().zip(&mut self.places) {
            if columns[*place].0 != *name {
                let found = columns.iter().position(|(column, _)| column == name);
                *place = found.expect("rows name columns of their relation");
            }
            row[*place] = value.clone();
        }
        self.rows.push(row);
    }

    /// As [`Self::add`], without the values whose columns this version of the relation lacks.
    fn add_known(&mut self, values: &[(&str, Datum)]) {
        let mut values = values.to_vec();
        values.retain(|(name, _)| self.relation.columns.iter().any(|(known, _)| known == name));
        self.add(&values);
    }
}

fn plain_value(data_type: DataType) -> Datum {
    match data_type.oid {
        oid::BOOL => Datum::Bool(false),
        oid::PG_NODE_TREE | oid::TEXT => Datum::Null,
        oid::FLOAT4 | oid::FLOAT8 => Datum::Float(0.0),
        oid::TIMESTAMPTZ | oid::INTERVAL => Datum::Null,
        other if is_textual(other) => Datum::text(""),
        other if category(other) == 'N' || other == oid::XID => Datum::Int(0),
        _ => Datum::Null,
    }
}

fn number(value: u32) -> Datum {
    Datum::Int(i64::from(value))
}

/// Most rows have several, so the usual ones are shared.
fn letter(value: char) -> Datum {
    static SHARED: LazyLock<Vec<Datum>> = LazyLock::new(|| {
        (0..128_u8).map(|byte| Datum::text(char::from(byte).to_string())).collect()
    });
    let shared = SHARED.get(value as usize).cloned();
    shared.unwrap_or_else(|| Datum::text(value.to_string()))
}

fn optional(value: Option<impl AsRef<str>>) -> Datum {
    value.map_or(Datum::Null, Datum::text)
}

fn int(value: usize) -> Datum {
    Datum::Int(i64::try_from(value).unwrap_or(i64::MAX))
}

/// An int2vector or oidvector, which count from 0.
fn vector(element: u32, values: impl Iterator<Item = i64>) -> Datum {
    Datum::Array(Arc::new(Array::list(element, 0, values.map(Datum::Int).collect())))
}

fn list(element: u32, values: impl Iterator<Item = i64>) -> Datum {
    Datum::array(element, values.map(Datum::Int).collect())
}

fn rows(
    relation: &'static SystemRelation,
    wanted: Wanted,
    context: &mut Context,
) -> Result<Vec<Row>> {
    let catalog = context.catalog()?;
    let mut table = Table::new(relation, context.version(), wanted);
    match relation.name.as_str() {
        "pg_class" => relations::classes(context, &catalog, &mut table)?,
        "pg_stat_user_tables" => statistics::tables(context, &catalog, &mut table)?,
        "pg_stat_user_indexes" | "pg_stat_all_indexes" => {
            statistics::indexes(context, &catalog, &mut table)?;
        }
        "pg_stat_database" => statistics::databases(context, &mut table)?,
        "pg_stat_database_conflicts" => statistics::conflicts(context, &mut table)?,
        "pg_stat_statements" => statistics::statements(context, &mut table)?,
        "pg_stat_statements_info" => statistics::statements_info(context, &mut table)?,
        "pg_inherits" => partitions::inheritance(&catalog, &mut table),
        "pg_partitioned_table" => partitions::partitioned(&catalog, &mut table),
        "pg_attribute" => relations::attributes(context, &catalog, &mut table)?,
        "pg_attrdef" => relations::defaults(&catalog, &mut table),
        "pg_namespace" => schemas(&catalog, &mut table),
        "pg_type" => types(&catalog, &mut table),
        "pg_range" => user_types::ranges(&catalog, &mut table),
        "pg_enum" => enum_labels(&catalog, &mut table),
        "pg_index" => constraints::indexes(context, &catalog, &mut table)?,
        "pg_constraint" => constraints::constraints(&catalog, &mut table),
        "pg_description" => relations::descriptions(&catalog, &mut table),
        "pg_sequence" => relations::sequences(&catalog, &mut table),
        "pg_depend" => {
            dependencies::rows(context, &catalog, &mut table)?;
            builtins::extension_members(&catalog, &mut table);
        }
        "pg_rewrite" => dependencies::rules(&catalog, &mut table),
        "pg_database" => database_rows(context, &mut table)?,
        "pg_db_role_setting" => initial_settings(context, &mut table)?,
        system::DEAD_LETTERS => dead_letters::rows(context, &mut table)?,
        "quorate_homes" => shards::homes(context, &mut table)?,
        "quorate_changefeeds" => changefeeds::rows(context, &catalog, &mut table)?,
        "quorate_shards" => shards::rows(context, &catalog, &mut table)?,
        "quorate_shard_sizes" => shards::sizes(context, &catalog, &mut table)?,
        "pg_am" => access_methods(&catalog, &mut table),
        "pg_proc" => functions::procedures(&catalog, &mut table),
        name if name.starts_with("pg_ts_") => search::rows(&catalog, &mut table),
        "pg_aggregate" => functions::aggregates(&catalog, &mut table),
        "pg_trigger" => functions::triggers(&catalog, &mut table),
        "pg_cast" => builtins::casts(&catalog, &mut table),
        "pg_operator" => builtins::operators(&catalog, &mut table),
        "pg_opclass" => builtins::operator_classes(&catalog, &mut table),
        "pg_opfamily" => builtins::operator_families(&catalog, &mut table),
        "pg_amop" => builtins::family_members(&catalog, &mut table),
        "pg_collation" => collations::rows(&catalog, &mut table),
        "pg_tablespace" => tablespaces(&mut table),
        "pg_stat_activity" => activity::sessions(context, &mut table)?,
        "pg_stat_ssl" => activity::encryption(context, &mut table)?,
        "pg_locks" => locks::rows(context, &catalog, &mut table)?,
        "pg_prepared_xacts" => prepared_transactions::rows(context, &mut table)?,
        name if replication::has(name) => replication::rows(context, &catalog, &mut table)?,
        "pg_timezone_names" => server::time_zones(context, &mut table),
        "pg_timezone_abbrevs" => server::abbreviations(context, &mut table),
        "pg_available_extension_versions" => server::extension_versions(context, &mut table),
        name if name.starts_with("sql_") => {
            return Err(Error::unsupported(format!("information_schema.{name}")).into());
        }
        _ => session::rows(context, &catalog, &mut table),
    }
    access::complete(context, &catalog, &mut table)?;
    Ok(table.rows)
}

fn schemas(catalog: &Catalog, table: &mut Table) {
    for schema in catalog.schemas.values() {
        if !table.wanted.has_object(schema.oid, &schema.name) {
            continue;
        }
        table.add(&[
            ("oid", number(schema.oid)),
            ("nspname", Datum::text(&schema.name)),
            ("nspowner", number(OWNER)),
        ]);
    }
}

fn tablespaces(table: &mut Table) {
    for (oid, name) in [(1663, "pg_default"), (1664, "pg_global")] {
        table.add(&[
            ("oid", number(oid)),
            ("spcname", Datum::text(name)),
            ("spcowner", number(OWNER)),
        ]);
    }
}

fn access_methods(catalog: &Catalog, table: &mut Table) {
    let indexes = index_methods::installed(catalog).map(|method| (method.oid, method.name, 'i'));
    for (oid, name, kind) in [(2, "heap", 't')].into_iter().chain(indexes) {
        table.add(&[("oid", number(oid)), ("amname", Datum::text(name)), ("amtype", letter(kind))]);
    }
}

fn enum_labels(catalog: &Catalog, table: &mut Table) {
    for entry in catalog.enums.values() {
        for (position, label) in entry.labels.iter().enumerate() {
            table.add(&[
                ("oid", number(label.oid)),
                ("enumtypid", number(entry.oid)),
                ("enumsortorder", Datum::Float((position + 1) as f64)),
                ("enumlabel", Datum::text(&label.name)),
            ]);
        }
    }
}

fn types(catalog: &Catalog, table: &mut Table) {
    for kind in data_type::builtins() {
        if !table.wanted.has_object(kind.oid, &kind.name) || !catalog.has_type(kind.oid) {
            continue;
        }
        let element = data_type::element_of(kind.oid).unwrap_or(kind.oid);
        table.add(&[
            ("oid", number(kind.oid)),
            ("typname", Datum::text(&kind.name)),
            ("typnamespace", number(catalog.schema_of_builtin(kind.oid))),
            ("typowner", number(OWNER)),
            ("typlen", Datum::Int(i64::from(kind.size))),
            ("typbyval", Datum::Bool(kind.by_value)),
            ("typtype", letter(kind.kind)),
            ("typcategory", letter(kind.category)),
            ("typispreferred", Datum::Bool(kind.preferred)),
            ("typisdefined", Datum::Bool(true)),
            ("typdelim", letter(data_type::delimiter(element).into())),
            ("typelem", number(kind.element)),
            ("typarray", number(kind.array)),
            ("typinput", number(kind.functions[0])),
            ("typoutput", number(kind.functions[1])),
            ("typreceive", number(kind.functions[2])),
            ("typsend", number(kind.functions[3])),
            ("typmodin", number(kind.functions[4])),
            ("typmodout", number(kind.functions[5])),
            ("typalign", letter(kind.align)),
            ("typstorage", letter(kind.storage)),
            ("typtypmod", Datum::Int(-1)),
            ("typcollation", number(kind.collation)),
        ]);
    }
    for relation in system::relations(table.version) {
        row_types(relation.oid, relation.schema, &relation.name, table);
    }
    let relations = table.wanted.relations(catalog).into_iter();
    for relation in relations.filter(|it| it.kind != RelationKind::Sequence) {
        row_types(relation.oid, relation.schema, &relation.name, table);
    }
    enum_types(catalog, table);
    domain_types(catalog, table);
    let handler = |name| crate::bind::builtins::named(name).first().map(|it| it.procedure.oid);
    let [of_arrays, of_fixed, of_jsonb, of_hstore] = SUBSCRIPT_HANDLERS.map(handler);
    // A length that varies is negative, and arrives as 0.
    table.fill(["oid", "typelem", "typlen"], ["typsubscript"], |type_row| {
        let found = match type_row {
            [oid::JSONB, ..] => of_jsonb,
            [oid::HSTORE, ..] => of_hstore,
            [_, 0, _] => None,
            [_, _, 0] => of_arrays,
            _ => of_fixed,
        };
        Some([number(found?)])
    });
}

fn domain_types(catalog: &Catalog, table: &mut Table) {
    for domain in catalog.domains.values() {
        if domain.is_range() {
            user_types::range_type(domain, table);
            continue;
        }
        if !table.wanted.has_type_or_array(domain.oid, &domain.name) {
            continue;
        }
        let array = user_types::array_of_domain(domain, table);
        let base = data_type::builtin(domain.base.oid);
        let size = i64::from(domain.base.size());
        let shown_default =
            domain.default.as_deref().map(crate::catalog::stored_text::without_callees);
        table.add(&[
            ("oid", number(domain.oid)),
            ("typname", Datum::text(&domain.name)),
            ("typnamespace", number(domain.schema)),
            ("typowner", number(OWNER)),
            ("typlen", Datum::Int(size)),
            ("typbyval", Datum::Bool(base.is_some_and(|base| base.by_value))),
            ("typtype", letter('d')),
            ("typcategory", letter(category(domain.base.oid))),
            ("typisdefined", Datum::Bool(true)),
            ("typdelim", letter(',')),
            ("typinput", number(DOMAIN_IN)),
            ("typoutput", number(base.map_or(0, |base| base.functions[1]))),
            ("typreceive", number(DOMAIN_RECEIVE)),
            ("typsend", number(base.map_or(0, |base| base.functions[3]))),
            ("typalign", letter(base.map_or('i', |base| base.align))),
            ("typstorage", letter(base.map_or('x', |base| base.storage))),
            ("typarray", number(array.unwrap_or(0))),
            ("typnotnull", Datum::Bool(domain.not_null)),
            ("typbasetype", number(domain.parent.unwrap_or(domain.base.oid))),
            ("typtypmod", Datum::Int(i64::from(domain.base.modifier))),
            ("typcollation", number(domain.base.collation_oid())),
            ("typdefault", shown_default.map_or(Datum::Null, Datum::text)),
            ("typdefaultbin", optional(domain.default.as_ref())),
        ]);
    }
}

fn enum_types(catalog: &Catalog, table: &mut Table) {
    for entry in catalog.enums.values() {
        if !table.wanted.has_type_or_array(entry.oid, &entry.name) {
            continue;
        }
        let shared = [
            ("typnamespace", number(entry.schema)),
            ("typowner", number(OWNER)),
            ("typisdefined", Datum::Bool(true)),
            ("typdelim", letter(',')),
            ("typalign", letter('i')),
            ("typtypmod", Datum::Int(-1)),
        ];
        let own = [
            ("oid", number(entry.oid)),
            ("typname", Datum::text(&entry.name)),
            ("typlen", Datum::Int(4)),
            ("typbyval", Datum::Bool(true)),
            ("typtype", letter('e')),
            ("typcategory", letter('E')),
            ("typinput", number(data_type::ENUM_FUNCTIONS[0])),
            ("typoutput", number(data_type::ENUM_FUNCTIONS[1])),
            ("typreceive", number(data_type::ENUM_FUNCTIONS[2])),
            ("typsend", number(data_type::ENUM_FUNCTIONS[3])),
            ("typarray", number(entry.oid + 1)),
            ("typstorage", letter('p')),
        ];
        table.add(&[&shared[..], &own].concat());
        let array = [
            ("oid", number(entry.oid + 1)),
            ("typname", Datum::text(format!("_{}", entry.name))),
            ("typlen", Datum::Int(-1)),
            ("typtype", letter('b')),
            ("typcategory", letter('A')),
            ("typinput", number(data_type::ARRAY_FUNCTIONS[0])),
            ("typoutput", number(data_type::ARRAY_FUNCTIONS[1])),
            ("typreceive", number(data_type::ARRAY_FUNCTIONS[2])),
            ("typsend", number(data_type::ARRAY_FUNCTIONS[3])),
            ("typelem", number(entry.oid)),
            ("typstorage", letter('x')),
        ];
        table.add(&[&shared[..], &array].concat());
    }
}

/// The type of a relation's rows, and that of arrays of them.
fn row_types(relation: u32, schema: u32, name: &str, table: &mut Table) {
    let oid = data_type::row_type(relation);
    if !table.wanted.has_type_or_array(oid, name) {
        return;
    }
    let shared = [
        ("typnamespace", number(schema)),
        ("typowner", number(OWNER)),
        ("typlen", Datum::Int(-1)),
        ("typisdefined", Datum::Bool(true)),
        ("typdelim", letter(',')),
        ("typalign", letter('d')),
        ("typstorage", letter('x')),
        ("typtypmod", Datum::Int(-1)),
    ];
    let [input, output, receive, send] = [2290, 2291, 2402, 2403];
    let own = [
        ("oid", number(oid)),
        ("typname", Datum::text(name)),
        ("typtype", letter('c')),
        ("typcategory", letter('C')),
        ("typrelid", number(relation)),
        ("typinput", number(input)),
        ("typoutput", number(output)),
        ("typreceive", number(receive)),
        ("typsend", number(send)),
        ("typarray", number(oid + 1)),
    ];
    table.add(&[&shared[..], &own].concat());
    let array = [
        ("oid", number(oid + 1)),
        ("typname", Datum::text(format!("_{name}"))),
        ("typtype", letter('b')),
        ("typcategory", letter('A')),
        ("typinput", number(data_type::ARRAY_FUNCTIONS[0])),
        ("typoutput", number(data_type::ARRAY_FUNCTIONS[1])),
        ("typreceive", number(data_type::ARRAY_FUNCTIONS[2])),
        ("typsend", number(data_type::ARRAY_FUNCTIONS[3])),
        ("typelem", number(oid)),
    ];
    table.add(&[&shared[..], &array].concat());
}

fn initial_settings(context: &mut Context, table: &mut Table) -> Result<()> {
    let (roles, check) = (context.roles()?, context.look());
    for settings in Databases::load(context.transaction()?, check)?.settings() {
        table.add(&[
            ("setdatabase", number(settings.database.unwrap_or(0))),
            ("setrole", number(settings.role.as_ref().map_or(0, |role| roles.oid(role)))),
            ("setconfig", configuration(settings)),
        ]);
    }
    Ok(())
}

fn configuration(settings: &InitialSettings) -> Datum {
    let values = settings.values.iter().map(|(name, value)| format!("{name}={value}"));
    Datum::array(oid::TEXT, values.map(Datum::text).collect())
}

fn database_rows(context: &mut Context, table: &mut Table) -> Result<()> {
    let check = context.look();
    let databases = Databases::load(context.transaction()?, check)?;
    for (oid, name) in databases.all() {
        let locale = databases.locale(oid);
        table.add_known(&[
            ("oid", number(oid)),
            ("datname", Datum::text(name)),
            ("datdba", number(OWNER)),
            ("encoding", Datum::Int(6)),
            ("datlocprovider", letter(locale.provider())),
            ("datallowconn", Datum::Bool(true)),
            ("datconnlimit", Datum::Int(-1)),
            ("dattablespace", number(1663)),
            ("datcollate", Datum::text(locale.collate.as_deref().unwrap_or("C"))),
            ("datctype", Datum::text(locale.ctype.as_deref().unwrap_or("C"))),
            ("daticulocale", optional(locale.icu.as_ref())),
            ("datlocale", optional(locale.icu.as_ref())),
        ]);
    }
    Ok(())
}
