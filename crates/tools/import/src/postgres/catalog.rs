//! The tables, sequences and materialized views of a database. Both servers answer the
//! same queries.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::session::{Session, identifier, parsed};
use super::skips::WHOLE_SCHEMA;
use crate::failure::Result;

/// Relations `c` in their schemas `n`, without those of the system, of extensions and of
/// the import.
pub(super) const OWN_RELATIONS: &str = "pg_class c join pg_namespace n on n.oid = c.relnamespace \
    and c.relpersistence <> 't' and n.nspname !~ '^pg_' \
    and n.nspname not in ('information_schema', 'quorate_import') \
    and c.oid not in (select objid from pg_depend where deptype = 'e' \
        and classid = 'pg_catalog.pg_class'::regclass)";

/// Functions `p` in their schemas `n`, likewise.
pub(super) const OWN_ROUTINES: &str = "pg_proc p join pg_namespace n on n.oid = p.pronamespace \
    and n.nspname !~ '^pg_' and n.nspname <> 'information_schema' \
    and p.oid not in (select objid from pg_depend where deptype = 'e' \
        and classid = 'pg_catalog.pg_proc'::regclass)";

/// The title of the function `p` in a dump.
pub(super) const ROUTINE_TITLE: &str = "case p.prokind when 'p' then 'PROCEDURE ' \
    when 'a' then 'AGGREGATE ' else 'FUNCTION ' end || n.nspname || '.' || p.proname \
    || '(' || oidvectortypes(p.proargtypes) || ')'";

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Name {
    pub(super) schema: String,
    pub(super) name: String,
}

/// A table that has rows of its own: a partition, but not a partitioned table.
#[derive(Debug, Clone)]
pub(super) struct Table {
    pub(super) oid: u32,
    pub(super) name: Name,
    /// Without generated ones, which the new database computes.
    pub(super) columns: Vec<Column>,
    /// Whether the columns with `is_key` find one row at any moment.
    pub(super) has_key: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Column {
    pub(super) name: String,
    /// As it stands in a statement.
    pub(super) data_type: String,
    /// It belongs to a primary key that is not deferrable.
    pub(super) is_key: bool,
    /// Its `attnum`, which a column of the same name does not get again.
    pub(super) number: u32,
}

impl Name {
    pub(super) fn sql(&self) -> String {
        format!("{}.{}", identifier(&self.schema), identifier(&self.name))
    }

    /// The title of its definition in a dump, as `--skip` takes it.
    pub(super) fn title(&self, kind: &str) -> String {
        format!("{kind} {}.{}", self.schema, self.name).replace(['\n', '\r'], " ")
    }

    pub(super) fn is_skipped(&self, kind: &str, skipped: &BTreeSet<String>) -> bool {
        skipped.contains(&self.title(kind))
            || skipped.contains(&format!("{WHOLE_SCHEMA}{}", self.schema))
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = format!("{}.{}", self.schema, self.name);
        f.write_str(&name.replace(char::is_control, " "))
    }
}

impl Table {
    /// Its name and columns, as COPY takes them.
    pub(super) fn copied(&self) -> String {
        let columns: Vec<_> = self.columns.iter().map(|column| identifier(&column.name)).collect();
        match columns.is_empty() {
            true => self.name.sql(),
            false => format!("{} ({})", self.name.sql(), columns.join(", ")),
        }
    }

    /// Says how `new` differs from these columns of the old table. Their order does not count.
    pub(super) fn difference(old: &[Column], new: Option<&Table>) -> Option<String> {
        let Some(new) = new else { return Some("it is missing at Quorate".to_owned()) };
        let described = |columns: &[Column]| -> BTreeSet<String> {
            columns.iter().map(|it| format!("{} {}", identifier(&it.name), it.data_type)).collect()
        };
        let (old, new) = (described(old), described(&new.columns));
        let only_old = old.difference(&new).map(|column| format!("only the old one has {column}"));
        let only_new = new.difference(&old).map(|column| format!("only Quorate has {column}"));
        let all: Vec<_> = only_old.chain(only_new).collect();
        (!all.is_empty()).then(|| format!("its columns have changed: {}", all.join(", ")))
    }
}

/// All tables but those whose definitions were skipped.
pub(super) fn tables(
    session: &mut Session,
    skipped: &BTreeSet<String>,
) -> Result<BTreeMap<Name, Table>> {
    let mut tables = BTreeMap::new();
    let all =
        format!("select c.oid, n.nspname, c.relname from {OWN_RELATIONS} where c.relkind = 'r'");
    for [oid, schema, name] in session.rows(&all)? {
        let (oid, name) = (parsed::<u32>(&oid)?, Name { schema, name });
        if !name.is_skipped("TABLE", skipped) {
            tables.insert(oid, Table { oid, name, columns: Vec::new(), has_key: false });
        }
    }
    let keys = "select conrelid, unnest(conkey) from pg_constraint \
        where contype = 'p' and not condeferrable";
    let mut keys: BTreeSet<[String; 2]> = session.rows(keys)?.into_iter().collect();
    let columns = format!(
        "select a.attrelid, a.attnum, a.attname, format_type(a.atttypid, a.atttypmod) \
        from {OWN_RELATIONS} join pg_attribute a on a.attrelid = c.oid where c.relkind = 'r' \
        and a.attnum > 0 and not a.attisdropped and a.attgenerated = '' order by 1, 2"
    );
    for [oid, number, name, data_type] in session.rows(&columns)? {
        if let Some(table) = tables.get_mut(&parsed(&oid)?) {
            let (number, is_key) = (parsed(&number)?, keys.remove(&[oid, number]));
            table.has_key |= is_key;
            table.columns.push(Column { name, data_type, is_key, number });
        }
    }
    // What is left of the keys is generated.
    for [oid, _] in keys {
        tables.entry(parsed(&oid)?).and_modify(|table| table.has_key = false);
    }
    Ok(tables.into_values().map(|table| (table.name.clone(), table)).collect())
}

/// The relations that meet a condition on `c`, oldest first, unless `--skip` named them as `kind`.
pub(super) fn relations(
    session: &mut Session,
    kind: &str,
    condition: &str,
    skipped: &BTreeSet<String>,
) -> Result<Vec<Name>> {
    let sql = format!(
        "select n.nspname, c.relname from {OWN_RELATIONS} where {condition} order by c.oid"
    );
    let names = session.rows(&sql)?.into_iter().map(|[schema, name]| Name { schema, name });
    Ok(names.filter(|name| !name.is_skipped(kind, skipped)).collect())
}

/// Statements that make a database's `generated always` identity columns `generated {how}`, with
/// their tables.
pub(super) fn identity_changes(
    session: &mut Session,
    how: &str,
    skipped: &BTreeSet<String>,
) -> Result<Vec<(Name, String)>> {
    let sql = format!(
        "select n.nspname, c.relname, a.attname from {OWN_RELATIONS} join pg_attribute a \
        on a.attrelid = c.oid where a.attidentity = 'a' and not a.attisdropped \
        and (not c.relispartition or current_setting('server_version_num')::int < 170000)"
    );
    let change = |[schema, name, column]: [String; 3]| {
        let (table, column) = (Name { schema, name }, identifier(&column));
        let sql = format!("alter table {} alter {column} set generated {how}", table.sql());
        (!table.is_skipped("TABLE", skipped)).then_some((table, sql))
    };
    Ok(session.rows(&sql)?.into_iter().filter_map(change).collect())
}

/// That of a new session, and then all other schemas: applications often set their own.
pub(super) fn search_path(old: &mut Session) -> Result<String> {
    old.value(
        "select concat_ws(', ', nullif(reset_val, ''), (select string_agg(quote_ident(nspname), \
        ', ' order by nspname) from pg_namespace where nspname !~ '^pg_|^information_schema$')) \
        from pg_settings where name = 'search_path'",
    )
}

/// Tells the old database from every other one.
pub(super) fn identity(old: &mut Session) -> Result<String> {
    old.value(
        "select system_identifier || '/' || oid from pg_control_system(), pg_database \
        where datname = current_database()",
    )
}
