//! Compares the schemas of both databases.
//!
//! The servers print equal definitions differently. So the old schema is also loaded into a scratch
//! database at Quorate, and the new database must read like that one, or like the old server.
//! Queries and expressions that read like neither may still mean the same (`equivalence`).
//! Not compared: comments, the order of columns, storage parameters and replica identities.

use std::collections::{BTreeMap, BTreeSet};

use super::catalog::{OWN_RELATIONS, OWN_ROUTINES, ROUTINE_TITLE};
use super::dump::Dump;
use super::equivalence::{self, Expression};
use super::session::{Session, parsed};
use super::skips::WHOLE_SCHEMA;
use super::state::State;
use super::{Import, Sessions, schema};
use crate::failure::{Failure, Result};
use crate::limits::SHOWN_DEFINITION_CHARS;

/// The title of the relation `c`.
const RELATION: &str = "case c.relkind when 'v' then 'VIEW ' when 'm' then 'MATERIALIZED VIEW ' \
    when 'S' then 'SEQUENCE ' when 'c' then 'TYPE ' else 'TABLE ' end \
    || n.nspname || '.' || c.relname";
/// The titles of its constraint `k`, its index `x` and its policy `p`.
const CONSTRAINT: &str = "case k.contype when 'f' then 'FK ' when 'c' then 'CHECK ' else '' end \
    || 'CONSTRAINT ' || n.nspname || '.' || c.relname || ' ' || k.conname";
const INDEX: &str = "'INDEX ' || n.nspname || '.' || x.relname";
const POLICY: &str = "'POLICY ' || n.nspname || '.' || c.relname || ' ' || p.policyname";
const INDEXES: &str = "pg_index i on i.indrelid = c.oid join pg_class x on x.oid = i.indexrelid";
const POLICIES: &str = "pg_policies p on p.schemaname = n.nspname and p.tablename = c.relname";
const OWN_TYPES: &str = "pg_type t join pg_namespace n on n.oid = t.typnamespace \
    and t.typtype in ('e', 'd', 'r') and n.nspname !~ '^pg_' and n.nspname <> 'information_schema'";
const OWN_SCHEMAS: &str =
    "pg_namespace n where n.nspname !~ '^pg_|^(information_schema|quorate_import)$'";
/// Every object but default privileges has this part.
const DEFINITION: &str = "definition";
const PRIVILEGES: &str = "privileges";

/// The objects of a database, by title.
type Description = BTreeMap<String, Object>;

#[derive(Debug, Default)]
struct Object {
    schema: String,
    /// The title of its table, or else its own.
    within: String,
    /// The text of each part, such as its owner or a column.
    parts: BTreeMap<String, String>,
}

/// Where an expression stands in a [`Description`].
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    title: String,
    part: String,
    /// Grows along the part's text.
    position: u32,
}

pub(super) struct Comparison {
    pub(super) differences: Vec<String>,
    /// The titles of the new database's objects.
    pub(super) present: BTreeSet<String>,
    /// The statements that add the checks which are `not valid`.
    pub(super) postponed: Vec<String>,
}

/// The objects with the `accepted` titles may differ.
pub(super) fn compare(
    import: &Import,
    sessions: &mut Sessions,
    (state, dump): (&State, &Dump),
    accepted: &BTreeSet<String>,
) -> Result<Comparison> {
    let Sessions { old, new } = sessions;
    drop_scratch(new, state)?;
    new.execute(&format!("create database {}", state.name))?;
    let mut scratch = Session::open(&import.new.with_database(&state.name))?;
    schema::begin(&mut scratch, dump)?;
    let mut loaded = schema::create_objects(old, &mut scratch, dump, &state.skipped)?;
    loaded.add_postponed(&mut scratch)?;
    let mut wanted = describe(&mut scratch)?;
    scratch.execute("rollback")?;
    drop(scratch);
    drop_scratch(new, state)?;
    let (mut found, ignored) =
        (describe(new)?, &(&state.skipped | accepted) | &loaded.refusals.left_out);
    let present: BTreeSet<String> = found.keys().cloned().collect();
    let mut postponed = Vec::new();
    for check in loaded.postponed.iter().filter(|check| !present.contains(&check.title)) {
        let table = wanted.remove(&check.title).map(|check| check.within);
        let is_wanted =
            !ignored.contains(&check.title) && table.is_some_and(|it| present.contains(&it));
        postponed.extend(is_wanted.then(|| check.sql.clone()));
    }
    // The parts of an accepted table are still compared, unless the table is missing.
    let counts = |title: &String, object: &mut Object| {
        let schema = format!("{WHOLE_SCHEMA}{}", object.schema);
        !(ignored.contains(title)
            || state.skipped.contains(&object.within)
            || ignored.contains(&schema))
    };
    let absent = |all: &Description| {
        BTreeSet::from_iter(accepted.iter().filter(|it| !all.contains_key(*it)))
    };
    let one_sided = &absent(&wanted) | &absent(&found);
    for description in [&mut wanted, &mut found] {
        description
            .retain(|title, object| counts(title, object) && !one_sided.contains(&object.within));
    }
    let mut differences = loaded.refusals.sentences(&ignored);
    if differences.is_empty() {
        let at_old = describe(old)?;
        reword_views(sessions, &wanted, &at_old, &mut found)?;
        if !between(&wanted, &at_old, &found).is_empty() {
            reword_expressions(sessions, &wanted, &mut found)?;
        }
        differences = between(&wanted, &at_old, &found);
    }
    Ok(Comparison { differences, present, postponed })
}

/// It has the name of the import.
pub(super) fn drop_scratch(new: &mut Session, state: &State) -> Result<()> {
    new.execute(&format!("drop database if exists {} with (force)", state.name)).map(drop)
}

/// Quorate keeps a view's query as it was written. So the old server prints those that seem to
/// differ, as a temporary view that is rolled back. One that means the same gets the old text.
fn reword_views(
    sessions: &mut Sessions,
    wanted: &Description,
    at_old: &Description,
    found: &mut Description,
) -> Result<()> {
    for (title, Object { parts, .. }) in found {
        let is_view = title.starts_with("VIEW ") || title.starts_with("MATERIALIZED VIEW ");
        let Some(query) = parts.get_mut(DEFINITION).filter(|_| is_view) else { continue };
        if wanted.get(title).is_none_or(|view| view.parts.get(DEFINITION) == Some(query)) {
            continue;
        }
        let print = format!(
            "begin; create temporary view reworded as {query}; \
            select pg_get_viewdef('pg_temp.reworded'::regclass)"
        );
        match sessions.old.value(&print) {
            Ok(printed) => *query = printed,
            Err(Failure::Doubtful(_)) => {}
            Err(failure) => return Err(failure),
        }
        sessions.old.execute("rollback")?;
        if let Some(original) = at_old.get(title).and_then(|view| view.parts.get(DEFINITION))
            && *original != *query
            && equivalence::same_query(sessions, original, query)?
        {
            query.clone_from(original);
        }
    }
    Ok(())
}

/// In the parts that seem to differ, each expression that means the same gets the old text.
fn reword_expressions(
    sessions: &mut Sessions,
    wanted: &Description,
    found: &mut Description,
) -> Result<()> {
    let originals = expressions(&mut sessions.old)?;
    // From the end of each text, where an expression may contain an earlier one.
    for (place, expression) in expressions(&mut sessions.new)?.into_iter().rev() {
        let Place { title, part, .. } = &place;
        let expected = wanted.get(title).and_then(|object| object.parts.get(part));
        if let Some(text) = found.get_mut(title).and_then(|object| object.parts.get_mut(part))
            && expected.is_some_and(|expected| *expected != *text)
            && let Some(original) = originals.get(&place)
            && original.text != expression.text
            && let Some(start) = text.rfind(&expression.text)
            && equivalence::same_expression(sessions, [original, &expression])?
        {
            text.replace_range(start..start + expression.text.len(), &original.text);
        }
    }
    Ok(())
}

/// A sentence for each object that `found` has otherwise than `wanted`, and than `old`.
fn between(wanted: &Description, old: &Description, found: &Description) -> Vec<String> {
    let mut differences = Vec::new();
    for (ours, theirs, verdict) in
        [(wanted, found, "is missing at Quorate"), (found, wanted, "exists only at Quorate")]
    {
        for (title, Object { within, .. }) in
            ours.iter().filter(|(it, _)| !theirs.contains_key(*it))
        {
            if within == title || theirs.contains_key(within) || !ours.contains_key(within) {
                differences.push(format!("{title} {verdict}"));
            }
        }
    }
    for (title, wanted) in wanted {
        let Some(found) = found.get(title) else { continue };
        let parts: BTreeSet<&String> = wanted.parts.keys().chain(found.parts.keys()).collect();
        let difference = |part: &String| {
            let at_old = old.get(title).and_then(|old| old.parts.get(part));
            match (wanted.parts.get(part), found.parts.get(part)) {
                (wanted, found) if wanted == found || found.is_some() && found == at_old => None,
                (_, None) => Some(format!("Quorate lacks its {part}")),
                (None, _) => Some(format!("only Quorate has its {part}")),
                (Some(wanted), Some(found)) => {
                    let [wanted, found] = shown([wanted, found]);
                    Some(format!("its {part} should be {wanted:?}, but Quorate has {found:?}"))
                }
            }
        };
        differences
            .extend(parts.into_iter().filter_map(difference).map(|why| format!("{title}: {why}")));
    }
    differences
}

/// Long texts begin shortly before they differ.
fn shown(texts: [&String; 2]) -> [String; 2] {
    let equal = texts[0].chars().zip(texts[1].chars()).take_while(|(one, other)| one == other);
    let half = SHOWN_DEFINITION_CHARS / 2;
    let start = (equal.count() / half).saturating_sub(1) * half;
    texts.map(|text| text.chars().skip(start).take(SHOWN_DEFINITION_CHARS).collect())
}

fn describe(session: &mut Session) -> Result<Description> {
    let mut description = Description::new();
    for sql in of_relations().into_iter().chain(of_table_parts()).chain(of_others()) {
        for [schema, within, title, part, mut text] in session.rows(&sql)? {
            if part.starts_with(PRIVILEGES) {
                text = Vec::from_iter(BTreeSet::from_iter(text.split(','))).join(",");
            }
            let object = description.entry(title.replace(['\n', '\r'], " ")).or_default();
            (object.schema, object.within) = (schema, within);
            object.parts.insert(part, text);
        }
    }
    Ok(description)
}

fn expressions(session: &mut Session) -> Result<BTreeMap<Place, Expression>> {
    let definition = &*format!("'{DEFINITION}'");
    let defaults = "pg_attrdef d on d.adrelid = c.oid \
        join pg_attribute a on a.attrelid = c.oid and a.attnum = d.adnum";
    // Without its length, to which a cast would cut the value.
    let default = "0, pg_get_expr(d.adbin, c.oid), format_type(a.atttypid, -1)";
    let checks = "pg_constraint k on k.conrelid = c.oid where k.contype = 'c'";
    let keys = format!("{INDEXES}, generate_series(1, i.indnatts) s where i.indkey[s - 1] = 0");
    let sources = [
        (RELATION, "'column ' || a.attname", default, defaults),
        (CONSTRAINT, definition, "0, pg_get_expr(k.conbin, c.oid), ''", checks),
        (INDEX, definition, "s, pg_get_indexdef(x.oid, s, false), ''", keys.as_str()),
        (INDEX, definition, "i.indnatts + 1, pg_get_expr(i.indpred, c.oid), ''", INDEXES),
        (POLICY, definition, "0, p.qual, ''", POLICIES),
        (POLICY, definition, "1, p.with_check, ''", POLICIES),
    ];
    let mut all = BTreeMap::new();
    for (title, part, columns, join) in sources {
        let sql = format!(
            "select c.oid::regclass, {title}, {part}, {columns} from {OWN_RELATIONS} join {join}"
        );
        for [table, title, part, position, text, data_type] in session.rows(&sql)? {
            if !text.is_empty() {
                let (title, position) = (title.replace(['\n', '\r'], " "), parsed(&position)?);
                all.insert(Place { title, part, position }, Expression { text, table, data_type });
            }
        }
    }
    Ok(all)
}

/// Each query returns a schema, the title of a table, that of an object, a part, and its text.
fn query(within: &str, title: &str, part: &str, text: &str, from: &str) -> String {
    format!("select n.nspname, {within}, {title}, {part}, {text} from {from}")
}

/// The definition, the owner and the privileges of objects that belong to no table.
fn of_owned(
    title: &str,
    definition: &str,
    [owner, acl, kind]: [&str; 3],
    from: &str,
) -> [String; 3] {
    let privileges = format!("array_to_string(coalesce({acl}, acldefault({kind}, {owner})), ',')");
    let owner = format!("pg_get_userbyid({owner})");
    [(DEFINITION, definition), ("owner", &owner), (PRIVILEGES, &privileges)]
        .map(|(part, text)| query(title, title, &format!("'{part}'"), text, from))
}

fn of_relations() -> Vec<String> {
    let from = format!("{OWN_RELATIONS} and c.relkind in ('r', 'p', 'v', 'm', 'S', 'c')");
    let definition = "case when c.relkind in ('v', 'm') then pg_get_viewdef(c.oid) \
        else concat_ws(' ', 'partition by ' || pg_get_partkeydef(c.oid), \
        pg_get_expr(c.relpartbound, c.oid), case when c.relrowsecurity then 'row security' end, \
        case when c.relforcerowsecurity then 'forced' end) end";
    let kind = "case c.relkind when 'S' then 's' else 'r' end::\"char\"";
    let mut queries =
        of_owned(RELATION, definition, ["c.relowner", "c.relacl", kind], &from).to_vec();
    let columns = format!(
        "{from} and c.relkind in ('r', 'p', 'c') join pg_attribute a on a.attrelid = c.oid \
        and a.attnum > 0 and not a.attisdropped join pg_type t on t.oid = a.atttypid \
        left join pg_attrdef d on d.adrelid = c.oid and d.adnum = a.attnum \
        left join pg_collation o on o.oid = a.attcollation and o.oid <> t.typcollation"
    );
    // Whether an identity is generated always is set at the cutover.
    let column = "concat_ws(' ', format_type(a.atttypid, a.atttypmod), 'collate ' || o.collname, \
        case when a.attnotnull then 'not null' end, \
        case when a.attidentity <> '' and not c.relispartition then 'identity' end, \
        case a.attgenerated when '' then 'default ' else 'generated ' end \
        || pg_get_expr(d.adbin, d.adrelid))";
    let granted = format!("{columns} where cardinality(a.attacl) > 0");
    let parents = format!("{from} join pg_inherits i on i.inhrelid = c.oid");
    let sequences = format!("{from} join pg_sequence s on s.seqrelid = c.oid");
    let sequence = "concat_ws(' ', format_type(s.seqtypid, null), 'increment', s.seqincrement, \
        'from', s.seqmin, 'to', s.seqmax, case when s.seqcycle then 'cycle' end)";
    let parts = [
        ("'column ' || a.attname", column, &columns),
        ("'privileges on ' || a.attname", "array_to_string(a.attacl, ',')", &granted),
        ("'parent ' || i.inhparent::regclass::text", "''", &parents),
        ("'numbers'", sequence, &sequences),
    ];
    queries.extend(parts.map(|(part, text, from)| query(RELATION, RELATION, part, text, from)));
    queries
}

/// Without what a table has only from its parent.
fn of_table_parts() -> [String; 4] {
    let constraints = "pg_constraint k on k.conrelid = c.oid where k.contype in ('p', 'u', 'x') \
        or k.contype = 'f' and k.conparentid = 0 or k.contype = 'c' and k.coninhcount = 0";
    let indexes = format!(
        "{INDEXES} where i.indisvalid and x.oid not in \
        (select conindid from pg_constraint where contype in ('p', 'u', 'x'))"
    );
    let policy = "concat_ws(' ', p.permissive, p.cmd, 'to', array_to_string(p.roles, ', '), \
        'using ' || p.qual, 'with check ' || p.with_check)";
    [
        (CONSTRAINT, "pg_get_constraintdef(k.oid)", constraints),
        (INDEX, "pg_get_indexdef(x.oid)", indexes.as_str()),
        (
            "'TRIGGER ' || n.nspname || '.' || c.relname || ' ' || g.tgname",
            "pg_get_triggerdef(g.oid) || case g.tgenabled when 'D' then ' disabled' else '' end",
            "pg_trigger g on g.tgrelid = c.oid where not g.tgisinternal",
        ),
        (POLICY, policy, POLICIES),
    ]
    .map(|(title, text, join)| {
        query(
            RELATION,
            title,
            &format!("'{DEFINITION}'"),
            text,
            &format!("{OWN_RELATIONS} join {join}"),
        )
    })
}

fn of_others() -> Vec<String> {
    let routine = "case when p.prokind in ('f', 'p') then pg_get_functiondef(p.oid) end";
    let kind =
        "case t.typtype when 'd' then 'DOMAIN ' else 'TYPE ' end || n.nspname || '.' || t.typname";
    let values = "case t.typtype when 'd' \
        then concat_ws(' ', format_type(t.typbasetype, t.typtypmod), \
        case when t.typnotnull then 'not null' end, 'default ' || t.typdefault) \
        else (select string_agg(quote_literal(enumlabel), ', ' order by enumsortorder) \
        from pg_enum where enumtypid = t.oid) end";
    let mut queries = [
        of_owned(ROUTINE_TITLE, routine, ["p.proowner", "p.proacl", "'f'"], OWN_ROUTINES),
        of_owned(kind, values, ["t.typowner", "t.typacl", "'T'"], OWN_TYPES),
        of_owned("'SCHEMA ' || n.nspname", "''", ["n.nspowner", "n.nspacl", "'n'"], OWN_SCHEMAS),
    ]
    .concat();
    let part = format!("'{DEFINITION}'");
    let check = "'CHECK CONSTRAINT ' || n.nspname || '.' || t.typname || ' ' || k.conname";
    let checks =
        format!("{OWN_TYPES} join pg_constraint k on k.contypid = t.oid and k.contype = 'c'");
    queries.push(query(kind, check, &part, "pg_get_constraintdef(k.oid)", &checks));
    let extension = "'EXTENSION ' || e.extname";
    let extensions = "pg_extension e join pg_namespace n on n.oid = e.extnamespace";
    queries.push(query(extension, extension, &part, "''", extensions));
    let defaults = "'DEFAULT ACL ' || coalesce(n.nspname || '.', '') || 'DEFAULT PRIVILEGES FOR ' \
        || case d.defaclobjtype when 'r' then 'TABLES' when 'S' then 'SEQUENCES' \
        when 'f' then 'FUNCTIONS' when 'T' then 'TYPES' else 'SCHEMAS' end";
    let creator = format!("'{PRIVILEGES} for objects of ' || pg_get_userbyid(d.defaclrole)");
    let from = "pg_default_acl d left join pg_namespace n on n.oid = d.defaclnamespace";
    queries.push(query(defaults, defaults, &creator, "array_to_string(d.defaclacl, ',')", from));
    queries
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each object has a title, the title of its table, and a definition.
    fn described(objects: &[[&str; 3]]) -> Description {
        let object = |&[title, within, text]: &[&str; 3]| {
            let parts = [(DEFINITION.to_owned(), text.to_owned())].into();
            (title.to_owned(), Object { schema: String::new(), within: within.to_owned(), parts })
        };
        objects.iter().map(object).collect()
    }

    #[test]
    fn an_object_must_read_like_the_scratch_database_or_like_the_old_one() {
        let old = described(&[["a", "a", "old"], ["b", "b", "old"], ["c", "c", "old"]]);
        let wanted =
            described(&[["a", "a", "1"], ["b", "b", "1"], ["c", "c", "1"], ["key", "a", ""]]);
        let found =
            [["a", "a", "1"], ["b", "b", "old"], ["c", "c", "2"], ["t", "t", ""], ["i", "t", ""]];
        let expected = [
            "key is missing at Quorate",
            "t exists only at Quorate",
            "c: its definition should be \"1\", but Quorate has \"2\"",
        ];
        assert_eq!(between(&wanted, &old, &described(&found)), expected);
    }
}
