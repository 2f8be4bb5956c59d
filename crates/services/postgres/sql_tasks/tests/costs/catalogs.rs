//! Queries of the catalog and schema changes cost what they name, not what else the database has.

use costs::allocations_of;

use crate::connection::Connection;
use crate::lone_member::LoneMember;

const OTHER_TABLES: u64 = 20;

/// The first is a part of asyncpg's lookup of types.
const STATEMENTS: [(&str, &str); 5] = [
    (
        "select (select array_agg(a.attname) from pg_attribute a join pg_class c
           on a.attrelid = c.oid where c.reltype = t.oid) from pg_type t where t.typname = 'own'",
        "SELECT 1",
    ),
    ("select * from information_schema.columns where table_name = 'own'", "SELECT 2"),
    (
        "select pg_get_indexdef(indexrelid) from pg_index where indrelid = 'own'::regclass",
        "SELECT 1",
    ),
    ("alter table own add note text; alter table own drop note", "ALTER TABLE"),
    ("alter table own rename to mine; alter table mine rename to own", "ALTER TABLE"),
];

fn allocations(other_tables: u64) -> [u64; STATEMENTS.len()] {
    let mut connection = Connection::open(LoneMember::found());
    // This host cannot reserve tables, which only committed ones need.
    connection.query("begin", "BEGIN");
    let columns = "(id serial primary key, name varchar(9) default '')";
    let others = (0..other_tables).map(|number| format!("create table t{number} {columns};"));
    let own = format!("create table own {columns}");
    connection.query(&others.chain([own]).collect::<String>(), "CREATE TABLE");
    STATEMENTS.map(|(text, tag)| {
        connection.query(text, tag);
        allocations_of(|| connection.query(text, tag))
    })
}

/// A rename copies the names of all relations.
#[test]
fn other_tables_add_few_allocations() {
    let (alone, beside) = (allocations(0), allocations(OTHER_TABLES));
    let excess = |(place, (text, _)): (usize, &(&str, &str))| {
        let each = beside[place].saturating_sub(alone[place]) / OTHER_TABLES;
        let most = if text.contains("rename") { 20 } else { 5 };
        (each > most).then(|| format!("{each} for each other table: {text}"))
    };
    let costly: Vec<String> = STATEMENTS.iter().enumerate().filter_map(excess).collect();
    assert!(costly.is_empty(), "{costly:#?}");
}

#[test]
fn a_subquery_does_not_compute_a_whole_table_again() {
    let mut connection = Connection::open(LoneMember::found());
    let mut scans = |count: u64| {
        let subquery = "(select from pg_attribute where attnum > -g limit 1)";
        let text = format!("select exists {subquery} from generate_series(1, {count}) g");
        allocations_of(|| connection.query(&text, &format!("SELECT {count}")))
    };
    let (few, many) = (scans(2), scans(20));
    assert!(many < 2 * few, "{few} allocations for 2 scans, {many} for 20");
}
