//! What `--skip` leaves out besides the objects that it names: a schema's contents, and a table's
//! partitions and sequences. Not here: other dependents, which show by their errors (`refusals`).

use std::collections::BTreeSet;

use super::catalog::{self, Name};
use super::dump::{self, Dump, Excluded};
use super::session::{Session, literal};
use super::{Import, Sessions};
use crate::failure::Result;

/// With a schema's name, the title that stands for all its objects.
pub(super) const WHOLE_SCHEMA: &str = "ALL IN SCHEMA ";

/// Holds for a table `c` that `pg_dump` cannot lock.
pub(super) const UNREADABLE: &str =
    "not (has_table_privilege(c.oid, 'select') and has_schema_privilege(n.oid, 'usage'))";

/// Tables `t` with their partitions and sequences `c`, unless another table uses the sequence.
const PARTS: &str = "select tn.nspname, t.relname, n.nspname, c.relname, c.relkind = 'S' \
    from pg_depend d join pg_class c on c.oid = d.objid join pg_class t on t.oid = d.refobjid \
    join pg_namespace n on n.oid = c.relnamespace join pg_namespace tn on tn.oid = t.relnamespace \
    where d.classid = 'pg_class'::regclass and d.refclassid = 'pg_class'::regclass \
    and d.deptype in ('a', 'i') and c.relkind in ('r', 'p', 'S') and (c.relkind <> 'S' \
    or not exists (select from pg_depend u join pg_attrdef a on a.oid = u.objid \
        where u.classid = 'pg_attrdef'::regclass and u.refobjid = c.oid and a.adrelid <> t.oid))";

/// The titles of all that is skipped. Of a schema that Quorate has already, that is only its own
/// definition.
pub(super) fn expand(sessions: &mut Sessions, named: &[String]) -> Result<BTreeSet<String>> {
    let mut skipped: BTreeSet<String> = named.iter().cloned().collect();
    for schema in named.iter().filter_map(|title| title.strip_prefix("SCHEMA ")) {
        let exists = format!("select from pg_namespace where nspname = {}", literal(schema));
        if sessions.old.execute(&exists)? > 0 && sessions.new.execute(&exists)? == 0 {
            skipped.insert(format!("{WHOLE_SCHEMA}{schema}"));
        }
    }
    let parts = if named.is_empty() { Vec::new() } else { sessions.old.rows(PARTS)? };
    let part = |[table_schema, table, schema, name, is_sequence]: [String; 5]| {
        let kind = if is_sequence == "t" { "SEQUENCE" } else { "TABLE" };
        (Name { schema: table_schema, name: table }, Name { schema, name }.title(kind))
    };
    let mut parts: Vec<(Name, String)> = parts.into_iter().map(part).collect();
    loop {
        let found: Vec<_> =
            parts.extract_if(.., |(table, _)| table.is_skipped("TABLE", &skipped)).collect();
        if found.is_empty() {
            return Ok(skipped);
        }
        skipped.extend(found.into_iter().map(|(_, title)| title));
    }
}

/// The old schema. A table that the user cannot read is either skipped or a blocker.
pub(super) fn dump(import: &Import, old: &mut Session, skipped: &BTreeSet<String>) -> Result<Dump> {
    let schemas = skipped.iter().filter_map(|title| title.strip_prefix(WHOLE_SCHEMA));
    let mut unreadable = |kind: char| {
        let condition = format!("c.relkind = '{kind}' and {UNREADABLE}");
        catalog::relations(old, "TABLE", &condition, &BTreeSet::new())
    };
    let mut tables = unreadable('r')?;
    tables.extend(unreadable('p')?.into_iter().filter(|it| it.is_skipped("TABLE", skipped)));
    dump::schema(&import.old, Excluded { schemas: schemas.map(str::to_owned).collect(), tables })
}

/// A sentence for each of the `named` titles that stands for nothing.
pub(super) fn unknown(
    old: &mut Session,
    dump: &Dump,
    named: &[String],
    skipped: &BTreeSet<String>,
) -> Result<Vec<String>> {
    let mut known: BTreeSet<String> = dump.definitions.iter().map(|it| it.title.clone()).collect();
    known.extend(dump.excluded.tables.iter().map(|table| table.title("TABLE")));
    let sequences = catalog::relations(old, "SEQUENCE", "c.relkind = 'S'", &BTreeSet::new())?;
    known.extend(sequences.iter().map(|sequence| sequence.title("SEQUENCE")));
    known.extend(old.rows::<1>("select 'ROLE ' || rolname from pg_roles")?.into_iter().flatten());
    let is_in_skipped_schema = |title: &str| {
        let mut schemas = skipped.iter().filter_map(|title| title.strip_prefix(WHOLE_SCHEMA));
        schemas.any(|it| {
            title.contains(&format!(" {it}.")) || title.ends_with(&format!("SCHEMA {it}"))
        })
    };
    let unknown = named.iter().filter(|it| !known.contains(*it) && !is_in_skipped_schema(it));
    Ok(unknown.map(|title| format!("--skip {title:?} names no object")).collect())
}
