//! Corrections: plans and lookups that adapt to what a run finds.

use crate::memory_host::{Client, MemoryHost};

const TABLES: &str = "
    create table users (id int primary key, team int);
    create table posts (id int primary key, author int, tag int);
    create index on users (team); create index on posts (author); create index on posts (tag)";
const ROWS: &str = "
    insert into users select g, g / 2 from generate_series(1, 1000) g;
    insert into posts select g, 1 + g % 1000, greatest(g - 5900, 0)
    from generate_series(1, 6000) g";

fn reads(client: &mut Client, statement: &str) -> usize {
    client.measure(statement).1.rows
}

#[test]
fn a_join_prepared_on_empty_tables_is_cheap_by_its_second_run_on_full_ones() {
    let mut client = MemoryHost::default().connect();
    client.measure(TABLES);
    let join =
        "select p.id from posts p join users u on u.id = p.author where u.team = $1 and p.tag = 0";
    client.measure(&format!("prepare early as {join}; execute early (7)"));
    client.measure(ROWS);
    client.measure(&format!("prepare fresh as {join}"));
    let fresh = reads(&mut client, "execute fresh (7)");
    let runs = [(); 3].map(|()| reads(&mut client, "execute early (7)"));
    assert!(runs[0] > 6000 && runs[1] <= 2 * fresh && runs[2] < 50, "{runs:?}, fresh {fresh}");
}

#[test]
fn a_plan_for_a_common_value_is_not_kept_for_a_rare_one() {
    let mut client = MemoryHost::default().connect();
    client.measure(&format!("{TABLES}; {ROWS}"));
    client.measure("prepare q as select count(*) from posts where tag >= $1");
    assert!((6000..8000).contains(&reads(&mut client, "execute q (0)")));
    assert!(reads(&mut client, "execute q (99)") < 10);
}

#[test]
fn optional_conditions_get_a_plan_for_those_that_a_run_has() {
    let mut client = MemoryHost::default().connect();
    client.measure(&format!("{TABLES}; {ROWS}"));
    client.measure(
        "prepare q (int, int, int) as select count(*) from posts
         where ($1 is null or id = $1) and ($2 is null or author = $2) and tag = coalesce($3, tag)",
    );
    for (values, count) in [("5, null, null", 1), ("null, 7, null", 6), ("null, null, 9", 1)] {
        let (answer, reads) = client.measure(&format!("execute q ({values})"));
        assert_eq!(answer, format!("count\n{count}\n"));
        assert!(reads.rows < 30, "{values}: {reads:?}");
    }
    assert_eq!(client.repeat("execute q (null, null, null)"), "count\n6000\n");
}

#[test]
fn a_dear_join_samples_its_tables_for_conditions_without_an_index() {
    let mut client = MemoryHost::default().connect();
    client.measure(&format!("{TABLES}; {ROWS}; drop index users_team_idx, posts_tag_idx"));
    client
        .measure("insert into posts select 6000 + g, 1 + g % 1000 from generate_series(1, 5000) g");
    let (answer, reads) = client.measure(
        "select sum(p.tag) from posts p join users u on u.id = p.author
         where u.team % 400 not between 1 and 398",
    );
    assert!(answer.starts_with("sum\n") && reads.rows < 2500, "{answer} {reads:?}");
}

#[test]
fn a_lookup_reads_its_table_once_when_the_index_has_cost_as_much() {
    let mut client = MemoryHost::default().connect();
    client.measure(&format!("{TABLES}; {ROWS}"));
    let each = "select sum((select team from users u where u.id = p.author)) from posts p";
    let (answer, all) = client.measure(each);
    assert_eq!(answer, "sum\n1500000\n");
    assert!(all.gets < 300 && all.rows < 7300, "{all:?}");
    let (_, few) = client.measure(&format!("{each} where id < 10"));
    assert_eq!(few.gets, 9);
}

#[test]
fn lookups_go_on_by_index_if_their_map_does_not_fit() {
    let mut client = MemoryHost::default().connect();
    client.measure("create table t (id int primary key, body text)");
    client.measure("insert into t select g, repeat('x', 1100) from generate_series(1, 1100) g");
    let query = "select sum((select length(body) from t where id = g))
                 from generate_series(1, 1100) g";
    let (answer, with_map) = client.measure(query);
    client.limit_memory(1 << 20);
    let (limited, without) = client.measure(query);
    assert_eq!([answer, limited], ["sum\n1210000\n"; 2]);
    assert!(with_map.gets < 500 && without.gets == 1100, "{with_map:?} {without:?}");
}

#[test]
fn a_retried_transaction_keeps_its_plans() {
    let mut client = MemoryHost::default().connect();
    client.measure(&format!("{TABLES}; {ROWS}"));
    client.measure("prepare q as select id, author from posts where tag >= $1");
    // A rare value has the plan read the index, and a common one shows that it is outdated.
    client.measure("update posts set tag = -1 where id = 6000; execute q (99)");
    let (first, _) = client.measure("execute q (-1)");
    assert!(client.repeat("execute q (-1)") == first);
    assert!(client.measure("execute q (-1)").0 != first, "the next plan has another order");
}

#[test]
fn a_subquery_in_returning_does_not_see_what_triggers_write() {
    let mut client = MemoryHost::default().connect();
    client.measure(
        "create table t (n int); create table log (n int);
         create function note() returns trigger language plpgsql as $$
         begin insert into log values (new.n); return new; end $$;
         create trigger note before insert on t for each row execute function note()",
    );
    let insert = "insert into t select 1 from generate_series(1, 4)
                  returning (select count(*) from log where log.n = t.n)";
    assert_eq!(client.measure(insert).0, "count\n0\n0\n0\n0\nINSERT 0 4\n");
}

#[test]
fn the_choice_of_plans_is_checked() {
    let mut client = MemoryHost::default().connect();
    assert_eq!(client.query("show quorate.plan", ""), "quorate.plan\ncheapest\n");
    assert!(client.query("set quorate.plan = 'fast'", "").contains("22023"));
    client.measure(&format!("{TABLES}; set quorate.plan = plain"));
    let (plan, _) = client.measure("explain select * from users where id = 1");
    assert_eq!(plan, "QUERY PLAN\nFilter\n  ->  Seq Scan on users\n");
}

#[test]
fn joins_beyond_the_limit_of_tables_keep_their_rows() {
    let mut client = MemoryHost::default().connect();
    client.measure("create table t (id int primary key); insert into t values (1), (2)");
    let tables = sql::limits::ORDERED_TABLES + 5;
    let joins = (1..tables).map(|at| format!(" join t t{at} on t{at}.id = t{}.id", at - 1));
    let query = format!("select count(*) from t t0{}", joins.collect::<String>());
    assert_eq!(client.measure(&query).0, "count\n2\n");
}
