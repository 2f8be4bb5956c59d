//! Input is obeyed, rejected, or accepted with a warning. The scripts `obeyed_clauses` and
//! `table_samples` have what PostgreSQL answers alike.

use sql::{Format, Request, Step};

use crate::isolation::concurrency::{fails, run};
use crate::memory_host::Client;
use crate::schema_changes::migrations::{Nodes, clients, works};

const SCHEMA: &str = "
    create table t (a int primary key, b int, c text);
    insert into t values (1, 1, 'a'), (2, 2, 'B');
    create table u (a int primary key);
    insert into u values (1), (2);
    create view v as select b from t;
    create view w as select * from v where b > 0";

fn client() -> Client {
    clients(Nodes::One, SCHEMA).0
}

/// Each would give a wrong result without its clause.
const OF_OTHER_DIALECTS: [&str; 44] = [
    "delete from t limit 1",
    "with gone as (delete from t returning a limit 1) select * from gone",
    "do $$ begin delete from t limit 1; end $$",
    "delete u from t",
    "delete from t output deleted.a",
    "delete from t tablesample bernoulli (1)",
    "update t set b = 9 limit 1",
    "update or ignore t set b = 9",
    "update t tablesample system (1) set b = 9",
    "insert or replace into t values (3)",
    "insert overwrite table t values (3)",
    "insert into t by name select 3 as b",
    "merge into t using u on t.a = u.a when matched then update set b = 0 where false",
    "merge into t using u on t.a = u.a when matched then update set b = 0 delete where true",
    "merge into t using u on false when not matched then insert values (3), (4)",
    "merge into t using u on false when not matched then insert values (3) where false",
    "select top 1 a from t",
    "select (select a from t qualify a > 1)",
    "create view x as select a from t qualify a > 1",
    "select a from t lateral view explode(a) x as y",
    "select a from t group by a grouping sets ((a), ())",
    "select a from t fetch first 50 percent rows only",
    "select a from t limit 2 fetch first 1 row only",
    "select a from t for json auto",
    "select a from t union by name select a from u",
    "select a from t with (updlock)",
    "select a from t with ordinality",
    "select a from t x sample (1)",
    "select a from t tablesample (1 rows)",
    "select a from t tablesample bernoulli (1) seed (1)",
    "select a from (select a from t) x tablesample bernoulli (1)",
    "select * from generate_series(1, 2) tablesample bernoulli (1)",
    "select * from unnest(array[1]) with offset",
    "select lag(b) ignore nulls over (order by a) from t",
    "select cast(1 as text format 'x')",
    "truncate t partition (a = 1)",
    "create table n like t",
    "create table n clone t",
    "create table n (a int) partitioned by (b int)",
    "create table n (a int primary key) as select 1",
    "create table n (a text) as select 1",
    "create or replace materialized view n as select 1",
    "alter table t rename to other.n",
    "set global statement_timeout = 1",
];

#[test]
fn clauses_of_other_dialects_are_syntax_errors() {
    let mut client = client();
    for statement in OF_OTHER_DIALECTS {
        let answer = client.query(statement, "");
        assert!(answer.starts_with("ERROR:  42601:"), "{statement}: {answer}");
    }
    fails(&client.query("select floor(1.25, 1)", ""), "42883");
    fails(&client.query("select trim('abc', 'a', 'c')", ""), "42883");
    run(&mut client, "select * from t", "a|b|c\n1|1|a\n2|2|B");
}

#[test]
fn clauses_that_are_not_built_are_rejected() {
    let mut client = client();
    for statement in [
        "create table n (a int check (a > 0) not enforced)",
        "alter table t add foreign key (b) references u not enforced",
        "create table n (a int references u match partial)",
        "create collation greek (provider = icu, locale = 'und-u-kr-grek-latn')",
        "set array_nulls = off",
        "select set_config('transform_null_equals', 'on', false)",
        "set timezone_abbreviations = 'Australia'",
        "explain (format xml) select 1",
        "copy (select 'я') to stdout (encoding 'koi8r')",
    ] {
        let answer = client.query(statement, "");
        assert!(answer.starts_with("ERROR:  0A000:"), "{statement}: {answer}");
    }
    fails(&client.query("copy t from stdin (encoding 'koi8r')", "3\t3\tя\n"), "0A000");
    fails(&client.query("copy (select '€') to stdout (encoding 'latin1')", ""), "22P05");
    fails(&client.query("set session_authorization = other", ""), "22023");
}

#[test]
fn what_users_depend_on_and_is_not_built_raises_one_warning() {
    let mut client = client();
    for statement in [
        "grant select on t to ann",
        "revoke select on t from ann",
        "alter default privileges grant select on tables to ann",
        "create database shop owner ann",
        "create database books locale 'English_United States.1252'",
        "update pg_index set indisready = false where indrelid = 0",
        "set lc_monetary = 'de_DE.UTF-8'",
        "set transaction_timeout = '1s'",
    ] {
        let answer = client.query(statement, "");
        assert_eq!(answer.matches("WARNING:  01000:").count(), 1, "{statement}: {answer}");
        assert!(!answer.contains("ERROR"), "{statement}: {answer}");
    }
}

#[test]
fn harmless_clauses_are_accepted_in_silence() {
    let mut client = client();
    for statement in [
        r#"select c collate "C", c collate pg_catalog.default, 1 as collate from t with (nolock)"#,
        "select lag(b) respect nulls over (order by a), try_cast('1' as int) from t",
        "create database plain template template0 locale 'C' connection limit -1",
        "create unlogged table n (a int unique deferrable) with (fillfactor = 70)",
        "create table m (a int) as select 1",
        "alter table m rename to public.o",
        "alter table t disable row level security, no force row level security",
        "drop collation if exists german",
        "set array_nulls = on",
        "set transaction_timeout = 0",
        "delete u from u order by a",
    ] {
        let answer = client.query(statement, "");
        assert!(!answer.contains("WARNING") && !answer.contains("ERROR"), "{statement}: {answer}");
    }
}

#[test]
fn explain_runs_nothing_if_analyze_is_off() {
    let mut client = client();
    for off in ["0", "off", "'false'"] {
        works(&mut client, &format!("explain (analyze {off}) delete from t"));
    }
    run(&mut client, "select count(*) from t", "count\n2");
}

#[test]
fn rows_are_locked_through_views_and_subqueries() {
    for locking in [
        "select * from w where b = 1 for update",
        "select * from (select b from t order by a) x where b = 1 for update",
        "select x.b from u, lateral (select b from t where a = u.a) x where b = 1 for update of x",
        "select b from t join u using (a) where b = 1 for key share of u for update of t",
        "select b from t join u using (a) where b = 1 for share of u for update",
    ] {
        let (mut first, mut second) = clients(Nodes::Two, SCHEMA);
        works(&mut first, "begin");
        run(&mut first, locking, "b\n1");
        let free = second.query("select a from t order by a for key share skip locked", "");
        assert_eq!(free, "a\n2\n", "{locking}");
    }
}

#[test]
fn a_binary_cursor_gives_binary_rows() {
    let mut client = client();
    works(&mut client, "begin; declare c binary cursor for select a from t order by a");
    let steps = client.request(Request::Query { text: "fetch c".to_owned() });
    let [Step::Columns(columns), Step::Row(row), ..] = &steps[..] else { panic!("no row") };
    assert_eq!(columns[0].format, Format::Binary);
    assert_eq!(row.values().collect::<Vec<_>>(), [Some(&[0, 0, 0, 1][..])]);
}

#[test]
fn a_view_of_all_fields_keeps_its_columns_when_the_table_gains_one() {
    let mut client = client();
    works(&mut client, "create view flat as select (t).*, b as first, c as second from t");
    works(&mut client, "update flat set second = '1'");
    works(&mut client, "alter table t add column d int");
    works(&mut client, "update flat set second = '2' where first = 2");
    run(&mut client, "select * from flat", "a|b|c|first|second\n1|1|1|1|1\n2|2|2|2|2");
}

#[test]
fn what_would_differ_from_postgresql_is_rejected() {
    let mut client = client();
    let tables = "create table l (d jsonb) partition by list (d);
                  create table r (d jsonb) partition by range (d);
                  create table of_text partition of l for values in ('\"1\"');
                  select from t, u for update of t skip locked for share of u skip locked";
    works(&mut client, tables);
    for statement in [
        "select from t, u for update of t for share of u skip locked",
        "select from t, u for update for share of u skip locked",
        "create table of_number partition of l for values in ('{\"a\": 1}')",
        "create table of_range partition of r for values from ('\"a\"') to ('\"b\"')",
        "select array(select '1 2'::oidvector)",
        "select regexp_match('a+', 'a+', 'b')",
        "select regexp_match('d', '\\d', 'e')",
    ] {
        fails(&client.query(statement, ""), "0A000");
    }
}
