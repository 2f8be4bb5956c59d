//! Subqueries run, and rows behind an OFFSET are read, only if a query returns them.

use crate::memory_host::{Client, MemoryHost};

fn client() -> Client {
    let mut client = MemoryHost::default().connect();
    client.measure(
        "create table t (id int primary key, at int, kind int, note text);
         create index on t (kind, at); create index on t (at);
         insert into t select g, g * 37 % 401, g % 2, 'n' || g from generate_series(1, 400) g;
         create table few (id int); insert into few values (3), (4), (4);
         create view counted as select *, (select sum(id) from few where id < t.at) other from t",
    );
    client
}

/// The answer is that of the plain plan.
fn answer(client: &mut Client, query: &str) -> String {
    let answer = client.measure(query).0;
    let plain = client.measure(&format!("set quorate.plan = plain; {query}; reset quorate.plan")).0;
    assert_eq!(format!("SET\n{answer}RESET\n"), plain, "{query}");
    answer
}

/// How often the subquery of the view runs.
fn loops(client: &mut Client, query: &str) -> usize {
    let plan = client.measure(&format!("explain (analyze, costs off) {query}")).0;
    let line = plan.lines().skip_while(|line| !line.contains("SubPlan")).nth(1).expect(&plan);
    line.split("loops=")
        .nth(1)
        .and_then(|rest| rest.trim_end_matches(')').parse().ok())
        .expect(&plan)
}

#[test]
fn subqueries_of_a_select_list_run_for_the_rows_that_are_left() {
    let mut client = client();
    for (query, runs) in [
        ("select * from counted order by note limit 3 offset 5", 3),
        ("select other, c.id from counted c, few f where c.id + f.id = 9 order by 2", 3),
        ("select other from few f join counted c on c.id + f.id = 9 or f.id = -c.id order by 1", 2),
        ("with c as (select * from counted) select other from c order by note limit 2", 2),
        ("select * from counted c where (select count(*) from few where id = c.id) > 0", 2),
        ("select other from counted c left join few using (id) order by note limit 1", 1),
        // These read the value, or would repeat it.
        ("select id from counted order by other, id limit 1", 400),
        ("select other from (select * from counted order by id limit 1) c, few", 1),
    ] {
        answer(&mut client, query);
        let query = query.replace("(select count(*) from few where id = c.id) > 0", "id + 0 < 3");
        assert_eq!(loops(&mut client, &query), runs, "{query}");
    }
}

#[test]
fn a_subquery_above_a_join_does_not_run_for_each_repetition_of_its_row() {
    let mut client = client();
    let query = "select t.id, other from t join counted c on c.id = t.id % 5 + 1 order by 1";
    answer(&mut client, query);
    // The first result is not kept.
    assert_eq!(loops(&mut client, query), 6);
}

#[test]
fn a_subquery_runs_again_for_all_that_it_can_tell_apart() {
    let mut client = client();
    for query in [
        // Equal values that differ.
        "select (select v::text from few limit 1) from (values (1.0), (1.0), (1.00)) x (v)",
        // Rows further out.
        "select (select sum((select count(*) from t where id < a.id + few.id)) from few) from t a
         where id < 5",
        // A table that is computed again.
        "with recursive r (n) as (values (1) union all select (select n + x.kind from few limit 1)
         from r, t x where x.id = 1 and n < 5) select * from r",
        "select (with w as materialized (select a.id) select sum((select w.id + few.id from w))
         from few) from t a where id < 5",
        "select set_config('a.b', id::text, true), (select current_setting('a.b') || kind from few
         limit 1) from t where id < 9",
        "select count(distinct (select random() + kind)) from t",
        // More than a memo holds, with hits and without.
        "select sum(length((select repeat('x', 9000) || g / 2))) from generate_series(1, 99) g",
        "select sum(length((select repeat('x', 9000) || g))) from generate_series(1, 99) g",
    ] {
        answer(&mut client, query);
    }
}

#[test]
fn a_row_without_a_partner_has_no_value_of_a_subquery() {
    let query =
        "select n from few left join (select id, (select count(*) from few where id < t.id) n
                 from t) c on c.id = few.id - 3 order by few.id limit 2";
    assert_eq!(answer(&mut client(), query), "n\nNULL\n0\n");
}

#[test]
fn an_offset_passes_index_entries_without_their_rows() {
    let mut client = client();
    for query in [
        "select * from t order by at limit 3 offset 300",
        "select * from t order by at desc offset 397",
        "select upper(note) from t where kind = 1 and at > 5 order by at limit 3 offset 150",
        "select * from t order by at limit 3 offset 400",
    ] {
        answer(&mut client, query);
        let reads = client.measure(query).1;
        let plan = client.measure(&format!("explain {query}")).0;
        assert!(reads.gets < 10 && !plan.contains("Sort"), "{query}: {reads:?}\n{plan}");
    }
    answer(&mut client, "select id from t where note > 'n2' order by at limit 3 offset 100");
}

#[test]
fn rows_before_an_offset_have_their_effects() {
    let mut client = client();
    client.measure("create sequence s");
    let query = "select * from (select nextval('s'), at from t) x limit 1 offset 7";
    assert!(client.measure(query).0.contains("\n8|"));
}
