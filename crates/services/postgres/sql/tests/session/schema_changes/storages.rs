//! Storages: what is dropped leaves no rows on disk.

use crate::isolation::concurrency::run;
use crate::memory_host::MemoryHost;

#[test]
fn rows_of_what_is_dropped_are_deleted() {
    let drops = [
        ("drop index t_a_idx", "DROP INDEX", 1),
        ("alter table t drop constraint t_b_key", "ALTER TABLE", 1),
        ("alter table t drop column b", "ALTER TABLE", 2),
        ("alter table t drop column a cascade", "ALTER TABLE", 4),
        ("alter table t drop column id", "ALTER TABLE", 0),
        ("drop table t cascade", "DROP TABLE", 6),
    ];
    // All rows are written again without the primary key, and so the number stays the same.
    for (drop, answer, gone) in drops {
        let mut client = MemoryHost::default().connect();
        let create = "create table t (id int primary key, a int, b int unique)";
        run(&mut client, create, "CREATE TABLE");
        run(&mut client, "create index on t (a)", "CREATE INDEX");
        run(&mut client, "create index both on t ((a + b))", "CREATE INDEX");
        run(&mut client, "insert into t values (1, 2, 3)", "INSERT 0 1");
        run(&mut client, "create materialized view m as select a from t", "SELECT 1");
        run(&mut client, "create index on m (a)", "CREATE INDEX");
        let before = client.storages().len();
        assert_eq!(before, 6, "the table, the view and four indexes have rows");
        assert!(client.query(drop, "").ends_with(&format!("{answer}\n")), "{drop}");
        assert_eq!(before - client.storages().len(), gone, "{drop}");
        client.query("drop table if exists t cascade", "");
        assert_eq!(client.storages(), [].into(), "{drop}");
    }
}

#[test]
fn an_index_goes_with_the_column_that_a_function_has_computed() {
    let mut client = MemoryHost::default().connect();
    let function = "create function f(int) returns int immutable language sql as 'select $1 + 1'";
    run(&mut client, function, "CREATE FUNCTION");
    let create = "create table t (id int primary key, g int generated always as (f(id)) stored)";
    run(&mut client, create, "CREATE TABLE");
    run(&mut client, "create index on t (g)", "CREATE INDEX");
    run(&mut client, "insert into t values (1)", "INSERT 0 1");
    assert_eq!(client.storages().len(), 2);
    assert!(client.query("drop function f cascade", "").ends_with("DROP FUNCTION\n"));
    run(&mut client, "select * from t", "id\n1");
    run(&mut client, "select count(*) from pg_indexes where tablename = 't'", "count\n1");
    assert_eq!(client.storages().len(), 1);
}
