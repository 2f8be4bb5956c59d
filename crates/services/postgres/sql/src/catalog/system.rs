//! System relations: the names and columns of pg_catalog.
//!
//! Not here: their rows (`system_tables`), which are computed from descriptors and never stored.

use std::sync::{Arc, LazyLock};

use sql_types::geometry::is_geometric;
use sql_types::identifier::quoted;
use sql_types::value::data_type::{
    self, DataType, builtin_by_name, display_name, element_of, oid, relation_of_rows, row_type,
};

use super::extensions::STATEMENTS;
use super::{Catalog, INFORMATION_SCHEMA, PG_CATALOG, Relation, RelationKind, Schema};
use crate::catalog::temporary::SCHEMA;
use crate::settings::PostgresVersion;

/// The relation that shows the outbox's dead letters.
pub(crate) const DEAD_LETTERS: &str = "quorate_dead_letters";

#[derive(Debug)]
pub(crate) struct SystemRelation {
    pub(crate) oid: u32,
    pub(crate) schema: u32,
    pub(crate) name: String,
    /// pg_class's letter: r for a table, v for a view.
    pub(crate) kind: char,
    pub(crate) columns: Vec<(String, DataType)>,
}

/// The relations as one version of PostgreSQL has them.
struct Relations {
    /// Sorted by name.
    of_catalog: Vec<SystemRelation>,
    /// The views of the extension `pg_stat_statements`. They are not in `pg_class`.
    of_extension: Vec<SystemRelation>,
}

static OF_15: LazyLock<Relations> = LazyLock::new(|| Relations::with_changes(""));

/// It has all names of version 15, with the same numbers.
static OF_17: LazyLock<Relations> =
    LazyLock::new(|| Relations::with_changes(include_str!("relations_17.txt")));

/// Those of `information_schema`, which are the same in all versions. One without a query in
/// `system_views` has no rows.
static STANDARD: LazyLock<Vec<SystemRelation>> =
    LazyLock::new(|| read_relations(include_str!("standard_relations.txt"), INFORMATION_SCHEMA));

impl Relations {
    /// `changes` has the relations that differ from those of version 15, and the new ones.
    fn with_changes(changes: &str) -> Self {
        let mut of_catalog = read_relations(include_str!("relations.txt"), PG_CATALOG);
        let mut of_extension = read_relations(include_str!("extension_relations.txt"), PG_CATALOG);
        for changed in read_relations(changes, PG_CATALOG) {
            let mut all = of_catalog.iter_mut().chain(&mut of_extension);
            match all.find(|known| known.name == changed.name) {
                Some(known) => *known = changed,
                None => of_catalog.push(changed),
            }
        }
        of_catalog.sort_by(|left, right| left.name.cmp(&right.name));
        Self { of_catalog, of_extension }
    }

    fn of(version: PostgresVersion) -> &'static Self {
        match version {
            PostgresVersion::V15 => &OF_15,
            PostgresVersion::V17 => &OF_17,
        }
    }
}

fn read_relations(lines: &str, schema: u32) -> Vec<SystemRelation> {
    let read = |line: &str| {
        let mut words = line.split(' ');
        let name = words.next()?.to_owned();
        let oid = words.next()?.parse().ok()?;
        let kind = words.next()?.chars().next()?;
        let column = |word: &str| {
            let (name, kind) = word.split_once(':')?;
            let kind = builtin_by_name(kind).unwrap_or(oid::TEXT);
            Some((name.to_owned(), DataType::plain(kind)))
        };
        Some(SystemRelation {
            oid,
            schema,
            name,
            kind,
            columns: words.filter_map(column).collect(),
        })
    };
    lines.lines().filter_map(read).collect()
}

/// Those that are in `pg_class` without having been created.
pub(crate) fn relations(version: PostgresVersion) -> impl Iterator<Item = &'static SystemRelation> {
    Relations::of(version).of_catalog.iter().chain(&*STANDARD)
}

/// Any system relation, with the columns that it has in this version.
pub(crate) fn numbered(oid: u32, version: PostgresVersion) -> Option<&'static SystemRelation> {
    let all = |version| relations(version).chain(&Relations::of(version).of_extension);
    let mut candidates = [version, PostgresVersion::V17].into_iter().flat_map(all);
    (oid < oid::FIRST_USER).then(|| candidates.find(|relation| relation.oid == oid)).flatten()
}

pub(crate) fn of_standard(name: &str) -> Option<&'static SystemRelation> {
    STANDARD.iter().find(|relation| relation.name == name)
}

/// Names are looked up alike in all sessions, so a view that is new in 17 is found in 15 too.
pub(crate) fn named(name: &str, version: PostgresVersion) -> Option<&'static SystemRelation> {
    [version, PostgresVersion::V17].into_iter().find_map(|version| {
        let all = &Relations::of(version).of_catalog;
        Some(&all[all.binary_search_by(|relation| relation.name.as_str().cmp(name)).ok()?])
    })
}

/// The view of an extension with this name, whether the extension is there or not.
pub(crate) fn of_extension(
    name: &str,
    version: PostgresVersion,
) -> Option<&'static SystemRelation> {
    Relations::of(version).of_extension.iter().find(|relation| relation.name == name)
}

/// Whether this is a table of the catalog, and no view.
pub(crate) fn is_table(oid: u32) -> bool {
    OF_17.of_catalog.iter().any(|relation| relation.oid == oid && relation.kind == 'r')
}

/// The columns by which the rows of a relation can be asked for, the best first.
pub(crate) fn key_columns(relation: &SystemRelation) -> &'static [&'static str] {
    match relation.name.as_str() {
        "pg_class" => &["oid", "relname", "reltype", "relnamespace"],
        "pg_attribute" => &["attrelid"],
        "pg_attrdef" => &["adrelid"],
        "pg_index" => &["indexrelid", "indrelid"],
        "pg_constraint" => &["conrelid"],
        "pg_depend" => &["refobjid"],
        "pg_sequence" => &["seqrelid"],
        "pg_trigger" => &["tgrelid"],
        "pg_type" => &["oid", "typname"],
        "pg_proc" => &["oid", "proname"],
        "pg_collation" => &["oid"],
        "pg_namespace" => &["oid", "nspname"],
        _ => &[],
    }
}

/// The relation that has the rows of a function. In PostgreSQL it is a view over that function.
pub(crate) fn behind(function: &str) -> Option<&'static str> {
    Some(match function {
        "pg_show_all_settings" => "pg_settings",
        "pg_available_extensions" => "pg_available_extensions",
        "pg_available_extension_versions" => "pg_available_extension_versions",
        "pg_timezone_names" => "pg_timezone_names",
        "pg_timezone_abbrevs" => "pg_timezone_abbrevs",
        "pg_lock_status" => "pg_locks",
        "pg_prepared_statement" => "pg_prepared_statements",
        _ => return None,
    })
}

pub(crate) fn add_schemas(catalog: &mut Catalog) {
    for (oid, name) in [(PG_CATALOG, "pg_catalog"), (INFORMATION_SCHEMA, "information_schema")] {
        let schema = Schema { oid, name: name.to_owned(), ..Schema::default() };
        catalog.schemas.insert(oid, schema.into());
    }
}

impl Catalog {
    /// The schemas that a name without one is looked up in, in this order.
    fn searched(&self, search_path: &[String]) -> Vec<u32> {
        let named = search_path.iter().filter_map(|name| self.schema_named(name));
        let mut schemas: Vec<u32> = named.collect();
        let is_first = self.schemas.contains_key(&SCHEMA) && !schemas.contains(&SCHEMA);
        schemas.splice(..0, is_first.then_some(SCHEMA));
        schemas
    }

    /// The same with `pg_catalog`, which comes before the path unless the path names it.
    pub(crate) fn searched_with_catalog(&self, search_path: &[String]) -> Vec<u32> {
        let mut schemas = self.searched(search_path);
        if !schemas.contains(&PG_CATALOG) {
            let own = usize::from(schemas.first() == Some(&SCHEMA));
            schemas.insert(own, PG_CATALOG);
        }
        schemas
    }

    /// Without the views of extensions, which a relation of a user hides.
    fn system_relation_in(&self, schema: u32, name: &str) -> Option<&'static SystemRelation> {
        match schema {
            PG_CATALOG => named(name, PostgresVersion::V17),
            INFORMATION_SCHEMA => of_standard(name),
            _ => None,
        }
    }

    /// Finds a table, view, sequence or index by `name` or `schema.name`.
    pub(crate) fn find_relation(&self, parts: &[&str], search_path: &[String]) -> Option<u32> {
        let (schemas, name) = match parts {
            [.., schema, name] => (vec![self.schema_named(schema)?], *name),
            [name] => (self.searched_with_catalog(search_path), *name),
            [] => return None,
        };
        let found = schemas.into_iter().find_map(|schema| {
            if let Some(relation) = self.system_relation_in(schema, name) {
                return Some(relation.oid);
            }
            let relation = self.relation_in(schema, name).map(|relation| relation.oid);
            relation.or_else(|| self.index_in(schema, name).map(|(_, index)| index.oid))
        });
        found.or_else(|| {
            // Like the types of extensions, it is found whatever the search path.
            let view = of_extension(name, PostgresVersion::V17)?;
            let extension = self.extension_named(STATEMENTS)?;
            let is_named =
                parts.len() == 1 || parts[parts.len() - 2] == self.schema_name(extension.schema);
            is_named.then_some(view.oid)
        })
    }

    /// Finds a type by one of its names; `[]` at the end asks for its array.
    pub(crate) fn find_type(&self, parts: &[&str], search_path: &[String]) -> Option<u32> {
        let (name, rest) = parts.split_last()?;
        if let Some(element) = name.strip_suffix("[]") {
            let mut parts = rest.to_vec();
            parts.push(element);
            return data_type::array_of(self.find_type(&parts, search_path)?);
        }
        let (whole, name) = (*name, name.split('(').next().unwrap_or(name).trim());
        let named = |schema: u32, name: &str| {
            let has_rows = |relation: &&Arc<Relation>| relation.kind != RelationKind::Sequence;
            let rows = || self.relation_in(schema, name).filter(has_rows);
            let entry = self.enum_in(schema, name).map(|entry| entry.oid);
            let entry = entry.or_else(|| self.domain_in(schema, name).map(|entry| entry.oid));
            entry.or_else(|| rows().map(|relation| row_type(relation.oid)))
        };
        // A parenthesis begins a modifier, unless it is a part of a quoted name.
        let user_type = |schema: u32| named(schema, whole).or_else(|| named(schema, name));
        let of_user = || match rest.last() {
            Some(schema) => user_type(self.schema_named(schema)?),
            None => self.searched(search_path).into_iter().find_map(user_type),
        };
        let is_created = |kind: &u32| {
            let relation = relation_of_rows(*kind).and_then(|oid| self.relation(oid));
            relation.is_none_or(|relation| relation.kind == RelationKind::Composite)
        };
        // Stored definitions may name a user's type like a catalog, so that one comes first.
        let of_system = || {
            let relation = self.find_relation(parts, search_path)?;
            (relation < oid::FIRST_USER).then(|| row_type(relation))
        };
        let of_user = || of_user().or_else(of_system);
        match builtin_by_name(name).filter(|kind| self.has_type(*kind)) {
            // The type of an extension is found under any schema.
            Some(kind) if super::extensions::of_type(kind).is_some() => Some(kind),
            Some(_) if rest.last().is_some_and(|schema| *schema != "pg_catalog") => of_user(),
            // A type that a user has named `point` before the built-in one existed keeps its name.
            Some(kind) if is_geometric(kind) => of_user().filter(is_created).or(Some(kind)),
            found => found.or_else(of_user),
        }
    }

    /// Name and schema of a relation or index.
    pub(crate) fn relation_name(&self, oid: u32) -> Option<(u32, &str)> {
        if let Some(relation) = self.relations.get(&oid) {
            return Some((relation.schema, &relation.name));
        }
        if oid >= oid::FIRST_USER {
            return self.index(oid).map(|(table, index)| (table.schema, index.name.as_str()));
        }
        if let Some(relation) = relations(PostgresVersion::V17).find(|relation| relation.oid == oid)
        {
            return Some((relation.schema, &relation.name));
        }
        let view = OF_17.of_extension.iter().find(|view| view.oid == oid)?;
        Some((self.extension_named(STATEMENTS)?.schema, &view.name))
    }

    /// Whether the plain name of something in `schema` finds it.
    pub(crate) fn is_visible(&self, oid: u32, search_path: &[String]) -> bool {
        let Some((_, name)) = self.relation_name(oid) else { return false };
        self.find_relation(&[name], search_path) == Some(oid)
    }

    /// The name, with its schema if the plain name would find something else.
    pub(crate) fn shown_relation(&self, oid: u32, search_path: &[String]) -> Option<String> {
        let (schema, name) = self.relation_name(oid)?;
        if self.is_visible(oid, search_path) {
            return Some(quoted(name));
        }
        Some(format!("{}.{}", quoted(self.schema_name(schema)), quoted(name)))
    }

    /// The name of a type as such. A column of the type `character` would hold only one.
    pub(crate) fn type_name(&self, kind: u32, search_path: &[String]) -> String {
        match (kind, element_of(kind)) {
            (oid::BPCHAR, _) => "character".to_owned(),
            (_, Some(oid::BPCHAR)) => "character[]".to_owned(),
            _ => self.shown_type(DataType::plain(kind), search_path),
        }
    }

    pub(crate) fn shown_type(&self, data_type: DataType, search_path: &[String]) -> String {
        let of_enum = self.enums.get(&data_type.oid).map(|entry| (entry.schema, &entry.name));
        let of_domain = || self.domains.get(&data_type.oid).map(|one| (one.schema, &one.name));
        if let Some((schema, name)) = of_enum.or_else(of_domain) {
            return match self.is_type_visible(data_type.oid, search_path) {
                true => quoted(name),
                false => format!("{}.{}", quoted(self.schema_name(schema)), quoted(name)),
            };
        }
        if let Some(extension) = super::extensions::of_type(data_type.oid)
            && let Some(extension) = self.extension_named(extension)
            && !search_path.iter().any(|name| name == self.schema_name(extension.schema))
        {
            let schema = quoted(self.schema_name(extension.schema));
            return format!("{schema}.{}", display_name(data_type));
        }
        if let Some(relation) = relation_of_rows(data_type.oid)
            && let Some((schema, name)) = self.relation_name(relation)
        {
            // The view of an extension is found without its schema, but not by PostgreSQL.
            let is_searched = self.searched_with_catalog(search_path).contains(&schema);
            return match is_searched && self.is_visible(relation, search_path) {
                true => quoted(name),
                false => format!("{}.{}", quoted(self.schema_name(schema)), quoted(name)),
            };
        }
        match element_of(data_type.oid) {
            Some(element) if element >= oid::FIRST_USER => {
                format!("{}[]", self.shown_type(DataType::plain(element), search_path))
            }
            _ => display_name(data_type),
        }
    }
}
