//! Sizes: the work of a statement grows with what it needs, and not with its square or its table.
//!
//! `tests/scripts/shortcuts.sql` compares the answers of such statements with PostgreSQL's.

use crate::memory_host::{Client, MemoryHost};

const ROWS: usize = 2000;

fn table(host: &mut MemoryHost) -> Client {
    let mut client = host.connect();
    client.measure(&format!(
        "create table t (id int primary key, v int, s text, w varchar(50), n numeric(8, 2));
         create index on t (s);
         insert into t select g, g, 's' || g, 'w', g from generate_series(1, {ROWS}) g"
    ));
    client
}

/// Each statement gives its answer, and uses no more than so much for each row of the table.
fn check_work(per_row: usize, statements: &[(String, &str)]) {
    let mut host = MemoryHost::default();
    table(&mut host);
    host.gives_way_after = Some(per_row * ROWS);
    for (statement, expected) in statements {
        let mut client = host.connect();
        let (answer, _) = client.measure(statement);
        assert_eq!(
            (answer.lines().last(), client.threads),
            (Some(*expected), 0),
            "{statement:.200}"
        );
    }
}

/// Each statement gives its answer, and reads no more than so many rows and entries.
fn check_reads(client: &mut Client, most: usize, statements: &[(&str, &str)]) {
    for (statement, expected) in statements {
        let (answer, reads) = client.measure(statement);
        assert_eq!(answer.lines().last(), Some(*expected), "{statement}");
        assert!(reads.rows <= most, "{statement}: {reads:?}");
    }
}

#[test]
fn a_long_list_is_not_walked_for_each_row() {
    let ids = Vec::from_iter((1..=ROWS).map(|id| id.to_string())).join(",");
    let count = |condition: String| format!("select count(*) from t where {condition}");
    let prepared = |kind, condition, value: &str| {
        format!("prepare q ({kind}) as {}; execute q ({value})", count(condition))
    };
    let array = format!("'{{{ids}}}'");
    check_work(
        50,
        &[
            (count(format!("id in ({ids})")), "2000"),
            (count(format!("v not in ({ids})")), "0"),
            (count(format!("v > all ({array})")), "0"),
            (count("id = any (array(select v from t))".to_owned()), "2000"),
            (count(format!("v = any (string_to_array('{ids}', ',')::int[])")), "2000"),
            (prepared("int[]", "v = any ($1)".to_owned(), &array), "2000"),
            (prepared("int", format!("v in ($1, {ids})"), "0"), "2000"),
        ],
    );
}

#[test]
fn an_array_is_filled_in_place() {
    let fill = |step| {
        format!(
            "create or replace function f() returns int language plpgsql as $$
             declare a int[] := '{{}}';
             begin for i in 1..5000 loop {step}; end loop; return cardinality(a); end $$;
             select f()"
        )
    };
    let steps = ["a := array_append(a, i)", "a := a || i", "a := a || array[i]", "a[i] := i"];
    check_work(25, &steps.map(|step| (fill(step), "5000")));
}

/// Trap: a program that has run for long is watched, which shares its variables.
#[test]
fn an_array_is_filled_in_place_while_its_program_is_watched() {
    let statement = "do $$ declare a int[] := array_fill(0, array[100000]); begin
                       for i in 1..50 loop perform cardinality(a); end loop;
                       for i in 1..2000 loop a[i] := i; end loop;
                     end $$";
    check_work(500, &[(statement.to_owned(), "DO")]);
}

#[test]
fn a_frame_that_moves_is_not_added_up_for_each_row() {
    let greatest = |call, frame| {
        format!("select max(x) from (select {call} over (order by id {frame}) x from t) y")
    };
    let rest = "rows between current row and unbounded following";
    check_work(
        50,
        &[
            (greatest("sum(v)", rest), "2001000"),
            (greatest("min(n)", rest), "2000.00"),
            (greatest("count(*)", "range 1000 preceding"), "1001"),
            (greatest("sum(n)", "groups between 500 preceding and 499 following"), "1500500.00"),
        ],
    );
}

#[test]
fn a_wider_type_leaves_the_rows_alone() {
    let mut client = table(&mut MemoryHost::default());
    for (change, rewrites) in [
        ("w type varchar(100)", false),
        ("w type varchar(200) using w::varchar(200)", false),
        ("w type text", false),
        ("s type varchar", false),
        ("n type numeric(12, 2)", false),
        ("n type numeric(13, 3)", true),
        ("n type numeric", false),
        ("w type varchar(9)", true),
        ("w type text using w::varchar(1)", true),
    ] {
        let (_, reads) = client.measure(&format!("alter table t alter {change}"));
        assert_eq!(reads.rows >= ROWS, rewrites, "{change}: {reads:?}");
    }
}

#[test]
fn small_answers_read_few_rows() {
    let mut client = table(&mut MemoryHost::default());
    client.measure(
        "create function above(low int) returns setof t stable language sql
         as 'select * from t where v > $1'",
    );
    let ranked = |call| format!("select max(id) from (select id, {call} r from t) x where r <= 20");
    check_reads(
        &mut client,
        150,
        &[
            ("select v from t where ctid = (select ctid from t where id = 7)", "7"),
            ("delete from t where ctid in (select ctid from t limit 10)", "DELETE 10"),
            ("update t set v = 0 where ctid = any (array(select ctid from t limit 9))", "UPDATE 9"),
            (
                "delete from t using (select ctid from t limit 10) b where t.ctid = b.ctid",
                "DELETE 10",
            ),
            (&ranked("row_number() over (order by id)"), "40"),
            (&ranked("rank() over (order by id desc)"), "2000"),
            ("select s from above(5) where id = 77", "s77"),
            ("select count(*) from t where s ~ '^s199.$'", "10"),
            ("select count(*) from t where starts_with(s, 's199') or s ^@ 's198'", "22"),
        ],
    );
}

#[test]
fn a_ctid_names_only_rows_of_its_own_table() {
    let mut client = MemoryHost::default().connect();
    client.measure("create table a (n int); create table b (n int); insert into a values (1)");
    let (answer, _) = client.measure("select n from b where ctid = (select ctid from a)");
    assert_eq!(answer, "n\n");
}

#[test]
fn a_cursor_reads_what_is_fetched_in_its_own_snapshot() {
    let mut host = MemoryHost::default();
    let (mut client, mut other) = (table(&mut host), host.connect());
    let declare = "begin; declare c cursor for select id from t order by id; fetch 10 from c";
    check_reads(&mut client, 100, &[(declare, "10"), ("commit", "COMMIT"), (declare, "10")]);
    other.measure("delete from t where id between 11 and 1000");
    assert_eq!(client.measure("fetch absolute 500 from c").0, "id\n500\n");
    client.measure("delete from t");
    assert_eq!(client.measure("fetch last from c").0, "id\n2000\n");
}

#[test]
#[ignore = "slow"]
fn the_catalog_is_computed_for_the_table_that_is_named() {
    let mut client = MemoryHost::default().connect();
    for table in 0..30 {
        client.measure(&format!("create table t{table} (id serial primary key, a text unique)"));
    }
    for query in [
        "pg_attribute where attrelid = 't7'::regclass",
        "pg_class c join pg_attribute a on attrelid = c.oid where relname = 't7'",
        "pg_index i join pg_class c on c.oid = indexrelid where indrelid = 't7'::regclass",
        "pg_constraint where conrelid in ('t7'::regclass, 't8'::regclass)",
        "pg_attribute left join pg_attrdef on adrelid = attrelid and adnum = attnum
         join pg_type t on t.oid = atttypid where attrelid = 't7'::regclass",
        // As xorm asks for each table.
        "pg_class c left join information_schema.columns s on c.relname = s.table_name
         where c.relname = 't7' and s.table_schema = 'public'",
    ] {
        let (plan, _) = client.measure(&format!("explain analyze select * from {query}"));
        let counts = plan.split("actual rows=").skip(1);
        let counts = counts.map(|rest| rest.split(' ').next().unwrap().parse::<usize>().unwrap());
        assert!((1..=10).contains(&counts.max().unwrap()), "{plan}");
        let count = format!("select count(*) from {query}");
        let plain = client.measure(&format!("set quorate.plan = plain; {count}; reset all")).0;
        assert_eq!(plain, format!("SET\n{}RESET\n", client.measure(&count).0));
    }
}

#[test]
fn a_join_by_ranges_counts_the_bounds_that_are_known() {
    let mut client = MemoryHost::default().connect();
    client.measure(
        "create table r (lo int primary key, hi int); create table u (id int primary key);
         insert into r select g * 10, g * 10 + 9 from generate_series(0, 500) g;
         insert into u select generate_series(1, 5000)",
    );
    let query = "select count(*) from u join r on id between lo and hi where id < 100";
    let (plan, _) = client.measure(&format!("explain {query}"));
    assert!(!plan.contains("Materialize"), "{plan}");
    assert_eq!(client.measure(query).0, "count\n99\n");
}

#[test]
fn binding_nested_ordered_set_aggregates_can_be_cancelled() {
    let nest = |inner, _| format!("(select mode() within group (order by {inner}))");
    let query = format!("prepare p as select {}", (0..15).fold("1".to_owned(), nest));
    let mut client = MemoryHost::default().connect();
    client.interrupt_soon();
    // A test's own stack is smaller than a server's.
    let thread = std::thread::Builder::new().stack_size(16 << 20);
    let answer = thread.spawn(move || client.query(&query, "")).unwrap().join().unwrap();
    assert!(answer.contains("57014"), "{answer}");
}

#[test]
fn nested_operands_that_are_used_twice_take_linear_time() {
    let nest = |inner, _| format!("({inner} between false and true)");
    let query = format!("select {} as v", (0..40).fold("true".to_owned(), nest));
    let mut client = MemoryHost::default().connect();
    let thread = std::thread::Builder::new().stack_size(16 << 20);
    let answer = thread.spawn(move || client.query(&query, "")).unwrap().join().unwrap();
    assert_eq!(answer, "v\nt\n");
}

/// PostgreSQL computes these operands again for each comparison.
#[test]
fn between_and_lists_of_rows_compute_their_operand_once() {
    let mut client = MemoryHost::default().connect();
    for condition in [
        "nextval('s') between 1 and 1",
        "nextval('s') between symmetric 1 and 0",
        "1 between symmetric 2 and nextval('s')",
        "(nextval('s'), 1) between (1, 0) and (1, 2)",
        "(nextval('s'), 1) in ((0, 1), (1, 1))",
        "array[nextval('s')] in ('{0}', '{1}')",
    ] {
        client.query("drop sequence if exists s; create sequence s", "");
        let answer = client.query(&format!("select {condition} as v, currval('s')"), "");
        assert_eq!(answer, "v|currval\nt|1\n", "{condition}");
    }
}

#[test]
fn a_volatile_value_is_refused_where_it_would_be_computed_again() {
    let mut client = MemoryHost::default().connect();
    for call in [
        "rank(random()) within group (order by 1)",
        "count(*) over (order by random() range 1 preceding)",
    ] {
        assert!(client.query(&format!("select {call}"), "").contains("0A000"), "{call}");
    }
}

#[test]
fn only_union_all_combines_any_number_of_queries() {
    let mut client = MemoryHost::default().connect();
    let chain =
        |operator: &str| format!("select 0.5 as n{}", format!(" {operator} select 1").repeat(600));
    let sum = format!("select sum(n) from ({}) s", chain("union all"));
    assert_eq!(client.query(&sum, ""), "sum\n600.5\n");
    assert!(client.query(&chain("except"), "").contains("54001"));
}

#[test]
fn a_computed_value_has_the_limits_of_a_parsed_one() {
    let mut client = MemoryHost::default().connect();
    let nested = |step: &str| {
        format!(
            "with recursive r(n, j) as (select 1, '{{\"k\": 1}}'::jsonb
                union all select n + 1, {step} from r where n < 300) select max(n) from r"
        )
    };
    for (statement, code) in [
        (nested("jsonb_set(j, array_fill('k'::text, array[1 << (n - 1)]), j)"), "54001"),
        (nested("jsonb_build_array(j)"), "54001"),
        (nested("to_jsonb(row(j))"), "54001"),
        ("select array_to_string(array_fill(1, '{3000}'), repeat('a', 3000000))".into(), "54000"),
        (nested("(select jsonb_agg(x) from (select j) s(x))"), "54001"),
        (r"select regexp_replace(repeat('a', 3000000), '.+', repeat('\&', 3000))".into(), "54000"),
        (
            "select concat_ws(repeat('a', 3000000), variadic array_fill(1, '{3000}'))".into(),
            "54000",
        ),
    ] {
        let answer = client.query(&statement, "");
        assert!(answer.contains(code), "{statement}: {answer:.200}");
    }
}
