//! What golden scripts cannot show of types: binary forms, limits, reads and feature levels.

mod catalogs;
mod planted_bugs;
mod signatures;

use sql::{Format, Request, Step};
use sql_types::limits::{LTREE_LABELS, LTXTQUERY_DEPTH, STORED_DEPTH, VECTOR_DIMENSIONS};
use sql_types::value::text_form::read_hex;

use crate::isolation::concurrency::{fails, run};
use crate::memory_host::{Client, MemoryHost};
use crate::schema_changes::migrations::works;

fn client() -> Client {
    let mut client = MemoryHost::default().connect();
    works(&mut client, "create extension vector; create extension ltree");
    works(
        &mut client,
        "create type pair as (a int2, b text); create type span as range (subtype = int2)",
    );
    client
}

/// The first row of a statement with one parameter, both in binary form.
fn binary_row(client: &mut Client, text: &str, parameter: &[u8]) -> Option<Vec<Vec<u8>>> {
    let (text, unnamed) = (text.to_owned(), String::new);
    client.request(Request::Parse { statement: unnamed(), text, parameter_types: Vec::new() });
    client.request(Request::Bind {
        portal: unnamed(),
        statement: unnamed(),
        parameters: vec![Some(parameter.to_vec().into())],
        parameter_formats: vec![Format::Binary],
        result_formats: vec![Format::Binary],
    });
    let mut steps =
        client.request(Request::Execute { portal: unnamed(), row_limit: 0, sync_follows: false });
    steps.extend(client.request(Request::Sync));
    steps.iter().find_map(|step| match step {
        Step::Row(row) => Some(row.values().flatten().map(<[u8]>::to_vec).collect()),
        _ => None,
    })
}

/// The statements of DuckDB's UPDATE and DELETE on an attached table.
#[test]
fn a_tid_of_a_binary_copy_names_its_row_until_the_transaction_ends() {
    let mut client = client();
    works(&mut client, "create table t (k text primary key, v int)");
    works(&mut client, "insert into t values ('a', 1), ('b', 2), ('c', 3)");
    let copy = |client: &mut Client, key: &str| {
        let text = format!("copy (select ctid from t where k = '{key}') to stdout (format binary)");
        let steps = client.request(Request::Query { text });
        let row = steps.iter().find_map(|step| match step {
            Step::CopyData(data) => Some(data.clone()),
            _ => None,
        });
        let row = row.unwrap();
        let [0, 0, 0, 6, a, b, c, d, e, f] = row[row.len() - 10..] else { panic!("{row:?}") };
        format!("'({},{})'", u32::from_be_bytes([a, b, c, d]), u16::from_be_bytes([e, f]))
    };
    works(&mut client, "begin");
    let [b, c, again] = ["b", "c", "b"].map(|key| copy(&mut client, key));
    assert_eq!(b, again);
    let quoted = format!("(values (''{b}'')) u(i)");
    works(&mut client, &format!("update t set v = 9 from {quoted} where ctid = i::tid"));
    works(&mut client, &format!("delete from t where ctid in ({c})"));
    works(&mut client, "commit; begin");
    run(&mut client, "select * from t order by k", "k|v\na|1\nb|9");
    copy(&mut client, "a");
    fails(&client.query(&format!("delete from t where ctid = {b}"), ""), "22P02");
}

#[test]
fn stored_values_have_postgresqls_binary_forms() {
    let mut client = client();
    for (kind, text, hex) in [
        ("vector", "[1,-2.5]", "0002 0000 3f800000 c0200000"),
        ("halfvec", "[1,-2.5,5.9604645e-08]", "0003 0000 3c00 c100 0001"),
        ("ltree", "a.b", "01 612e62"),
        ("lquery", "a.*", "01 612e2a"),
        ("ltxtquery", "!a", "01 2161"),
        ("point", "(1,2)", "3ff0000000000000 4000000000000000"),
        ("pair", "(1,x)", "00000002 00000015 00000002 0001 00000019 00000001 78"),
        ("span", "[1,2]", "06 00000002 0001 00000002 0002"),
    ] {
        let bytes = read_hex(hex).unwrap();
        works(&mut client, &format!("create table t (v {kind}); insert into t values ('{text}')"));
        let query = format!("select v, $1::{kind}::text from t");
        assert_eq!(binary_row(&mut client, &query, &bytes[..bytes.len() - 1]), None, "{kind}");
        assert_eq!(binary_row(&mut client, &query, &bytes), Some(vec![bytes, text.into()]));
        works(&mut client, "drop table t");
    }
}

#[test]
fn values_end_at_their_limits() {
    let mut client = client();
    for (query, limit, code) in [
        ("select vector_dims(array_fill(1, array[N])::vector)", VECTOR_DIMENSIONS, "54000"),
        ("select nlevel((repeat('a.', N - 1) || 'a')::ltree)", LTREE_LABELS, "54000"),
        ("select 'a'::ltree @ (repeat('!', N) || 'a')::ltxtquery", LTXTQUERY_DEPTH, "54001"),
    ] {
        works(&mut client, &query.replace('N', &limit.to_string()));
        fails(&client.query(&query.replace('N', &(limit + 1).to_string()), ""), code);
    }
}

#[test]
fn a_column_is_rejected_if_its_values_could_not_be_read() {
    let mut client = client();
    works(&mut client, "create type n1 as (f int)");
    for depth in 1..STORED_DEPTH {
        works(&mut client, &format!("create type n{} as (f n{depth})", depth + 1));
    }
    let path = ".f".repeat(STORED_DEPTH);
    works(&mut client, &format!("create table t (v n{STORED_DEPTH})"));
    works(&mut client, &format!("insert into t (v{path}) values (7)"));
    run(&mut client, &format!("select (v){path} as f from t"), "f\n7");
    for deeper in
        ["create table u (v t)", "alter type n1 add attribute g int[]", "alter table t add own t"]
    {
        fails(&client.query(deeper, ""), "54000");
    }
}

#[test]
fn an_attribute_stays_while_a_stored_expression_needs_it() {
    let mut client = client();
    works(&mut client, "create table t (v pair default '(1,x)'); create index on t (((v).a))");
    for change in ["add attribute c int", "drop attribute b"] {
        fails(&client.query(&format!("alter type pair {change}"), ""), "0A000");
    }
    works(&mut client, "alter type pair rename attribute a to c; insert into t default values");
}

#[test]
fn a_subtree_is_read_through_an_index() {
    let mut client = client();
    works(&mut client, "create table t (path ltree); create index on t (path)");
    works(
        &mut client,
        "insert into t select (g / 3 || '.' || g)::ltree from generate_series(0, 299) g",
    );
    let (answer, reads) = client.measure("select count(*) from t where path <@ '7'");
    assert!(answer.contains("count\n3\n") && reads.rows < 100, "{answer} {reads:?}");
}

#[test]
fn new_types_wait_for_feature_level_6() {
    let mut host = MemoryHost::default();
    let mut client = host.connect();
    works(&mut client, "create type pair as (a int, b int)");
    for statement in [
        "create table a as select point(1, 2)",
        "create table b (v pair[])",
        "create type span as range (subtype = uuid)",
        "create extension vector",
    ] {
        host.set_feature_level(5);
        fails(&client.query(statement, ""), "0A000");
        host.set_feature_level(6);
        works(&mut client, &format!("begin; {statement}; rollback"));
    }
}

#[test]
fn what_earlier_releases_accepted_keeps_its_meaning() {
    let mut client = MemoryHost::default().connect();
    works(&mut client, "create type point as enum ('north'); create domain vector as int");
    works(&mut client, "create table t (p point, v vector); insert into t values ('north', 1)");
    works(&mut client, "update t set t.v = 2");
    run(&mut client, "select * from t", "p|v\nnorth|2");
}

#[test]
fn syntax_that_only_earlier_releases_read_keeps_working() {
    let mut client = MemoryHost::default().connect();
    let create = "create function f() returns text language plpgsql
                  as 'begin return string_to_array(''a b'', '' '')[2]; end'";
    works(&mut client, create);
    run(&mut client, "select f()", "f\nb");
    works(
        &mut client,
        "create table left (end int(11), desc text); create index both on left (end)",
    );
    works(&mut client, "insert into left (end, desc) values (1, 'a'); update left set end = 2");
    run(&mut client, "select desc from left where end = 2 = true order by end desc", "desc\na");
    fails(&client.query("select desc, from left", ""), "42601");
}

/// Trap: drivers send a vector as a text or an array, and the query casts it.
#[test]
fn the_vector_of_a_search_is_converted_once() {
    let mut host = MemoryHost::default();
    let mut client = host.connect();
    works(&mut client, "create extension vector; create table t (v vector)");
    works(&mut client, "insert into t select array[g] from generate_series(1, 50) g");
    let plan =
        client.query("explain select v from t order by v <-> '[7]'::text::vector limit 1", "");
    assert!(plan.contains("InitPlan"), "{plan}");
}

#[test]
fn a_query_cannot_call_internal_functions() {
    fails(&client().query("select \"with field\"(1, 2, 0)", ""), "42883");
}

#[test]
fn armor_breaks_lines_after_76_characters() {
    let mut client = MemoryHost::default().connect();
    let answer = client.query("create extension pgcrypto; select armor(rpad('', 58)::bytea)", "");
    assert!(answer.contains(&format!("\n{}\nIA==\n", "ICAg".repeat(19))), "{answer}");
}

#[test]
fn the_least_binary_date_is_minus_infinity() {
    let least = i32::MIN.to_be_bytes();
    let row = binary_row(&mut client(), "select '-infinity'::date, $1 = '-infinity'::date", &least);
    assert_eq!(row, Some(vec![least.to_vec(), vec![1]]));
}

#[test]
fn binary_arrays_keep_the_padding_of_their_elements() {
    let row = binary_row(&mut client(), "select array[$1::text]::char(3)[]", b"a").unwrap();
    assert!(row[0].ends_with(b"\x03a  "), "{row:?}");
}

#[test]
fn a_binary_row_names_the_domains_of_its_fields() {
    let mut client = client();
    works(&mut client, "create domain code as text; create type coded as (a int2, b code)");
    let query = "select (1, $1::text)::coded, 'code'::regtype::oid";
    let row = binary_row(&mut client, query, b"x").unwrap();
    let before = b"\0\0\0\x02\0\0\0\x15\0\0\0\x02\0\x01";
    assert_eq!(row[0], [before, &row[1][..], b"\0\0\0\x01x"].concat());
}
