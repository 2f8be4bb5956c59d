//! Extensions that CREATE EXTENSION knows. What they add is built in.

use sql_types::identifier::quoted;
use sql_types::value::data_type::{builtins, element_of, oid};

use super::{Catalog, Extension, PG_CATALOG, operator_classes};
use crate::settings::PostgresVersion;

#[derive(Debug)]
pub(crate) struct Known {
    pub(crate) name: &'static str,
    pub(crate) version: &'static str,
    pub(crate) comment: &'static str,
}

const fn known(name: &'static str, version: &'static str, comment: &'static str) -> Known {
    Known { name, version, comment }
}

pub(crate) static KNOWN: [Known; 16] = [
    known("btree_gin", "1.3", "support for indexing common datatypes in GIN"),
    known("btree_gist", "1.7", "support for indexing common datatypes in GiST"),
    known("citext", "1.6", "data type for case-insensitive character strings"),
    known("cube", "1.5", "data type for multidimensional cubes"),
    known("earthdistance", "1.1", "calculate great-circle distances on the surface of the Earth"),
    known("fuzzystrmatch", "1.1", "determine similarities and distance between strings"),
    known("hstore", "1.8", "data type for storing sets of (key, value) pairs"),
    known("ltree", "1.2", "data type for hierarchical tree-like structures"),
    known(
        STATEMENTS,
        "1.10",
        "track planning and execution statistics of all SQL statements executed",
    ),
    known("pg_trgm", "1.6", "text similarity measurement and index searching based on trigrams"),
    known("pgcrypto", "1.3", "cryptographic functions"),
    known(PLPGSQL, "1.0", "PL/pgSQL procedural language"),
    known(SYSTEM_ROWS, "1.0", "TABLESAMPLE method which accepts number of rows as a limit"),
    known(UNACCENT, "1.1", "text search dictionary that removes accents"),
    known("uuid-ossp", "1.1", "generate universally unique identifiers (UUIDs)"),
    known("vector", "0.8.1", "vector data type and ivfflat and hnsw access methods"),
];

impl Known {
    /// Tools choose the columns of `pg_stat_statements` by its version.
    pub(crate) fn version_in(&self, server: PostgresVersion) -> &'static str {
        if self.name == STATEMENTS && server == PostgresVersion::V17 {
            "1.11"
        } else {
            self.version
        }
    }
}

/// Every database has it.
pub(crate) const PLPGSQL: &str = "plpgsql";

/// Also the name of its dictionary.
pub(crate) const UNACCENT: &str = "unaccent";

pub(crate) const STATEMENTS: &str = "pg_stat_statements";

pub(crate) const SYSTEM_ROWS: &str = "tsm_system_rows";

/// Release 0.7.0 lacks these.
pub(crate) const OF_LEVEL_8: [&str; 4] = ["cube", "earthdistance", "fuzzystrmatch", SYSTEM_ROWS];

/// The extension that must exist as long as this one does.
pub(crate) fn required_by(extension: &str) -> Option<&'static str> {
    (extension == "earthdistance").then_some("cube")
}

/// The extension that brings a type, or arrays of it.
pub(crate) fn of_type(data_type: u32) -> Option<&'static str> {
    match element_of(data_type).unwrap_or(data_type) {
        oid::CITEXT => Some("citext"),
        oid::CUBE => Some("cube"),
        oid::EARTH => Some("earthdistance"),
        oid::HSTORE => Some("hstore"),
        oid::LTREE | oid::LQUERY | oid::LTXTQUERY => Some("ltree"),
        oid::VECTOR | oid::HALFVEC => Some("vector"),
        _ => None,
    }
}

/// The types that an extension brings, without their arrays.
pub(crate) fn types_of(extension: &str) -> impl Iterator<Item = u32> {
    let plain = builtins().filter(|kind| kind.element == 0).map(|kind| kind.oid);
    plain.filter(move |kind| of_type(*kind) == Some(extension))
}

/// The extension that brings an operator class.
pub(crate) fn of_class(class: &str) -> Option<&'static str> {
    operator_classes::all().iter().find(|known| known.name == class)?.extension
}

impl Catalog {
    /// The name under which an index keeps an operator class: without the schema that has it.
    pub(crate) fn kept_class(&self, parts: &[String]) -> String {
        match parts {
            [schema, class] if self.schema_name(self.schema_of_class(class)) == schema => {
                class.clone()
            }
            _ => parts.join("."),
        }
    }

    /// The name of an operator class, with its schema if that is not searched.
    pub(crate) fn shown_class(&self, class: &str, search_path: &[String]) -> String {
        let schema = self.schema_of_class(class);
        let name = self.schema_name(schema);
        match schema == PG_CATALOG || search_path.iter().any(|searched| searched == name) {
            true => class.to_owned(),
            false => format!("{}.{class}", quoted(name)),
        }
    }

    fn schema_of_class(&self, class: &str) -> u32 {
        let extension = of_class(class).and_then(|name| self.extension_named(name));
        extension.map_or(PG_CATALOG, |extension| extension.schema)
    }

    /// The schema of a built-in type, which is that of its extension if it has one.
    pub(crate) fn schema_of_builtin(&self, data_type: u32) -> u32 {
        let extension = of_type(data_type).and_then(|name| self.extension_named(name));
        extension.map_or(PG_CATALOG, |extension| extension.schema)
    }

    /// Whether the type is there: built in, or of an extension that was created.
    pub(crate) fn has_type(&self, data_type: u32) -> bool {
        of_type(data_type).is_none_or(|name| self.extension_named(name).is_some())
    }

    pub(crate) fn extension_named(&self, name: &str) -> Option<&Extension> {
        self.extensions.values().find(|extension| extension.name == name)
    }
}

pub(crate) fn find(name: &str) -> Option<&'static Known> {
    KNOWN.iter().find(|known| known.name == name)
}

pub(crate) fn installed(catalog: &Catalog) -> impl Iterator<Item = Extension> {
    let comment = find(PLPGSQL).map(|known| known.comment.to_owned());
    let language = Extension { oid: 13_559, schema: PG_CATALOG, name: PLPGSQL.to_owned(), comment };
    std::iter::once(language).chain(catalog.extensions.values().cloned())
}
