//! Row versions: `xmin` changes with each transaction that updates a row, and with nothing else.

use std::collections::BTreeSet;

use crate::memory_host::{Client, MemoryHost};

/// Has ids 1 and 2 in one partition, whose columns lie in another order.
const PARTITIONED: &str = "create table t (id int primary key, n int, v text) \
    partition by range (id); create table low (v text, n int, id int not null); \
    alter table t attach partition low for values from (0) to (10); \
    create table high partition of t for values from (10) to (1000)";
const PLAIN: &str = "create table t (id int primary key, n int, v text)";
const CHECKSUMS: [&str; 2] = ["3440031337", "1184447743"];
const TABLES: [&str; 3] =
    [PLAIN, PARTITIONED, "create temp table t (id int primary key, n int, v text)"];

fn host(level: u32, table: &str) -> (MemoryHost, Client) {
    let mut host = MemoryHost::default();
    host.set_feature_level(level);
    let mut client = host.connect();
    run(&mut client, table);
    run(&mut client, "insert into t values (1, 1, 'a'), (2, 2, 'b')");
    (host, client)
}

#[track_caller]
fn run(client: &mut Client, query: &str) -> String {
    let answer = client.query(query, "");
    assert!(!answer.contains("ERROR"), "{query}: {answer}");
    answer
}

/// The first row of the answer.
#[track_caller]
fn row(client: &mut Client, query: &str) -> String {
    let answer = run(client, query);
    answer.lines().nth(1).unwrap_or_else(|| panic!("{query}: {answer}")).to_owned()
}

#[track_caller]
fn xmin(client: &mut Client, id: u32) -> String {
    row(client, &format!("select xmin from t where id = {id}"))
}

#[test]
fn only_one_of_two_updates_with_the_same_xmin_finds_the_row() {
    let (mut host, mut first) = host(8, PLAIN);
    let mut second = host.another_node().connect();
    let mut third = host.connect();
    let update = format!("update t set n = 1 where id = 1 and xmin = '{}'", xmin(&mut first, 1));
    assert_eq!(run(&mut first, &format!("begin; {update}")), "BEGIN\nUPDATE 1\n");
    assert_eq!(third.query(&update, ""), "waits\n");
    run(&mut first, "commit");
    assert_eq!(third.resume(), "UPDATE 0\n");
    assert_eq!(run(&mut second, &update), "UPDATE 0\n");
}

#[test]
fn successive_transactions_give_new_versions_whatever_their_clocks_say() {
    let (mut host, ahead) = host(8, PLAIN);
    let mut clients = [ahead, host.connect(), host.another_node().connect()];
    clients[0].pass_time(5_000_000);
    let mut last: u32 = xmin(&mut clients[0], 1).parse().unwrap();
    for turn in 0..12 {
        let client = &mut clients[turn / 2 % 3];
        run(client, "begin; select from t for update; update t set n = n where id = 1; commit");
        let version = xmin(client, 1).parse().unwrap();
        assert!(version > last, "{version} follows {last}");
        last = version;
    }
}

#[test]
fn returning_gives_what_later_reads_see() {
    let upsert = "insert into t values (3, 3, 'c') on conflict (id) do update set n = t.n";
    let writes = [
        upsert,
        upsert,
        "update t set n = n where id = 3",
        "update t set v = repeat('long', 100000) where id = 3",
        "update t set n = 4 where id = 3",
        "update t set n = o.n from t o where o.id = 1 and t.id = 3",
        "update t set id = 4 where id = 3",
        "update t set id = 14 where id = 4",
    ];
    for (level, table) in [6, 7, 8].into_iter().flat_map(|level| TABLES.map(|it| (level, it))) {
        let (_, mut client) = host(level, table);
        let mut versions = BTreeSet::new();
        for write in writes {
            let returned = row(&mut client, &format!("{write} returning t.xmin"));
            assert_eq!(returned, row(&mut client, "select xmin from t where id > 2"), "{write}");
            assert!(versions.insert(returned) || level < 8, "{table}: {write}");
        }
        let last = xmin(&mut client, 14);
        assert_eq!(row(&mut client, "delete from t where id = 14 returning xmin"), last);
        let inserted = row(&mut client, "insert into t values (5) returning xmin, xmax");
        assert_eq!(inserted, format!("{}|0", xmin(&mut client, 5)));
    }
}

#[test]
fn every_kind_of_update_gives_a_new_version() {
    for table in TABLES {
        let (_, mut client) = host(8, table);
        let mut versions = BTreeSet::from([xmin(&mut client, 1)]);
        for write in [
            "update t set n = n where id = 1",
            "update t set id = 3 where id = 1",
            "update t set id = 13 where id = 3",
            "update t set id = 1 where id = 13",
            "insert into t values (1) on conflict (id) do update set n = t.n",
            "merge into t using (values (1)) s (id) on s.id = t.id \
             when matched then update set n = n",
        ] {
            run(&mut client, write);
            let version = row(&mut client, "select xmin from t where n = 1");
            assert!(versions.insert(version), "{table}: {write}");
        }
    }
}

#[test]
fn conditions_of_writes_compare_the_version() {
    let writes = [
        "update t set n = n where id = 1 and xmin = '?'",
        "update t set n = n where id = 1 and exists (select where t.xmin = '?')",
        "update v set n = n where id = 1 and xmin = '?'",
        "insert into t values (1) on conflict (id) do update set n = t.n where t.xmin = '?'",
        "merge into t using (values (1)) s (id) on s.id = t.id \
         when matched and t.xmin = '?' then update set n = n",
        "delete from t using t o where o.id = 2 and t.id = 1 and t.xmin = '?'",
    ];
    for table in [PLAIN, PARTITIONED] {
        let (_, mut client) = host(8, table);
        run(&mut client, "create view v as select xmin, id, n from t");
        for write in writes {
            let stale = xmin(&mut client, 1);
            run(&mut client, "update t set n = n");
            assert!(run(&mut client, &write.replace('?', &stale)).ends_with(" 0\n"), "{write}");
            let current = xmin(&mut client, 1);
            assert!(run(&mut client, &write.replace('?', &current)).ends_with(" 1\n"), "{write}");
        }
    }
}

#[test]
fn every_way_to_a_row_gives_the_same_version() {
    for (level, table) in [(7, PLAIN), (8, PLAIN), (8, PARTITIONED)] {
        let (_, mut client) = host(level, table);
        run(&mut client, "insert into t select n, n, 'more' from generate_series(3, 900) n");
        run(&mut client, "create index on t (n); create index on t using gin ((array[n]))");
        run(&mut client, "update t set n = n where id = 2");
        run(&mut client, "create view v as select xmin as version, id from t");
        run(&mut client, "create materialized view m as select xmin as version, id from t");
        run(&mut client, "create materialized view r as select * from v with no data");
        run(&mut client, "refresh materialized view r; create table c as select * from v");
        let version = xmin(&mut client, 2);
        for query in [
            "select xmin from t where n = 2",
            "select xmin from t where array[n] @> array[2]",
            "select xmin from t where v = 'b' for update",
            "select xmin from t order by n offset 1 limit 1",
            "select xmin from t where id = 2 group by id",
            "select xmin from t tablesample bernoulli (100) where id = 2",
            "select xmin from t where ctid = (select ctid from t where id = 2)",
            "select xmin from t where xmin = '?' and n > 1 order by n limit 1",
            "select b.xmin from t a join t b on b.n = a.id + 1 where a.id = 1",
            "select b.xmin from t a join t b on b.xmin = a.xmin where a.id = 2 and b.v = 'b'",
            "select (select t.xmin) from t where id = 2",
            "select xmin from (select id as other, xmin as own from t) s, t \
             where other = 1 and id = 2",
            "with s as materialized (select xmin, id from t) select xmin from s where id = 2",
            "select version from v where id = 2",
            "select version from m where id = 2",
            "select version from r where id = 2",
            "select version from c where id = 2",
        ] {
            assert_eq!(row(&mut client, &query.replace('?', &version)), version, "{query}");
        }
        let unmatched = "select count(b.xmin) from t a left join t b on b.id = -a.id";
        assert_eq!(row(&mut client, unmatched), "0");
        let refused = client.query("select xmin from (select * from t) s", "");
        assert!(refused.contains("column \"xmin\" does not exist"), "{refused}");
    }
}

#[test]
fn a_child_has_one_version_also_through_its_parent() {
    for level in [7, 8] {
        let (_, mut client) = host(level, PLAIN);
        run(&mut client, "create table child (more text) inherits (t)");
        let inserted = row(&mut client, "insert into child values (3, 3, 'c', 'x') returning xmin");
        assert_eq!(xmin(&mut client, 3), inserted);
        let update = format!("update t set n = 4 where id = 3 and xmin = '{inserted}'");
        let updated = row(&mut client, &format!("{update} returning xmin"));
        assert_ne!(updated, inserted);
        assert_eq!(row(&mut client, "select xmin from child"), updated);
    }
}

/// As in PostgreSQL. So the version that RETURNING gave is still right after a trigger's update.
#[test]
fn a_transaction_gives_a_row_one_version() {
    for table in TABLES {
        let (_, mut client) = host(8, table);
        let before = xmin(&mut client, 1);
        run(&mut client, "begin; savepoint a; update t set n = 7; rollback to a");
        assert_eq!(xmin(&mut client, 1), before);
        let updated = row(&mut client, "update t set n = 5 where id = 1 returning xmin");
        let inserted = row(&mut client, "insert into t values (3) returning xmin");
        run(&mut client, "update t set n = 6; commit");
        assert_ne!(updated, before);
        assert_eq!([xmin(&mut client, 1), xmin(&mut client, 3)], [updated, inserted]);
    }
}

#[test]
fn locks_and_schema_changes_keep_versions_and_checksums() {
    for (level, table) in [(7, PLAIN), (8, PLAIN), (7, PARTITIONED), (8, PARTITIONED)] {
        let (host, mut client) = host(level, table);
        run(&mut client, "update t set v = repeat('long', 100000) where id = 2");
        let all = "select xmin from t order by id";
        let before = run(&mut client, all);
        host.set_feature_level(8);
        for change in [
            "select from t for update",
            "select from t for no key update",
            "alter table t add column a int default 7",
            "alter table t rename column n to z",
            "alter table t drop column v",
            "create index on t (z)",
            "alter table t alter column z type text",
            "alter table t add column r float8 default random()",
        ] {
            run(&mut client, change);
            assert_eq!(run(&mut client, all), before, "{level}: {change}");
        }
    }
}

#[test]
fn an_update_after_a_rewrite_in_the_same_transaction_gives_a_new_version() {
    let (_, mut client) = host(8, PLAIN);
    let before = xmin(&mut client, 1);
    run(&mut client, "begin; alter table t alter column n type text; update t set n = n; commit");
    assert_ne!(xmin(&mut client, 1), before);
}

#[test]
fn a_row_keeps_its_checksum_until_it_is_updated_at_level_8() {
    let (host, mut client) = host(7, PLAIN);
    run(&mut client, "update t set n = n");
    // Release 0.7.0 gives these.
    assert_eq!([xmin(&mut client, 1), xmin(&mut client, 2)], CHECKSUMS);
    run(&mut client, "prepare look as select xmin from t where id = 1; execute look");
    host.set_feature_level(8);
    let update = format!("update t set n = n where xmin = '{}' returning xmin", CHECKSUMS[0]);
    let updated = row(&mut client, &update);
    assert_ne!(updated, CHECKSUMS[0]);
    assert_eq!([row(&mut client, "execute look"), xmin(&mut client, 2)], [&updated, CHECKSUMS[1]]);
}

#[test]
fn copied_and_changed_rows_lie_above_the_last_maximum() {
    let (_, mut client) = host(8, PLAIN);
    let most = row(&mut client, "select max(xmin::text::bigint) from t");
    client.pass_time(1000);
    assert!(client.query("copy t from stdin", "3\t3\tc\n").ends_with("COPY 1\n"));
    run(&mut client, "update t set n = n where id = 2");
    let newer = format!("select array_agg(id) from t where xmin::text::bigint > {most}");
    assert_eq!(row(&mut client, &newer), "{2,3}");
}

#[test]
fn versions_of_moved_rows_outlast_a_spill() {
    let (mut host, mut client) = host(8, PLAIN);
    let fill = "insert into t select n, n, repeat('v', 4000) from generate_series(3, 2000) n";
    // The other session's clock is behind, so the new versions follow from the old ones.
    client.pass_time(1_000_000);
    run(&mut client, fill);
    let mut behind = host.connect();
    let before: u32 = xmin(&mut behind, 2000).parse().unwrap();
    let moved = "with moved as (update t set id = -id where id > 2 returning xmin::text) \
                 select min(xmin), max(xmin) from moved";
    let expected = format!("{0}|{0}", before + 1);
    assert_eq!(row(&mut behind, moved), expected);
    let stored = "select min(xmin::text), max(xmin::text) from t where id < 0";
    assert_eq!(row(&mut behind, stored), expected);
}

/// Trap: the planner tests the conditions of a costly join on sampled rows.
#[test]
fn a_large_join_may_have_conditions_on_system_columns() {
    let (_, mut client) = host(8, PLAIN);
    run(&mut client, "insert into t select n, n % 50, 'v' from generate_series(3, 5000) n");
    for condition in ["a.xmin::text <> '0'", "a.ctid is not null"] {
        let join = "select from t a join t b on a.n = b.n join t c on b.v = c.v";
        run(&mut client, &format!("explain {join} where {condition}"));
    }
}
