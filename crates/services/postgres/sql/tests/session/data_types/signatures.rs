//! The functions and operators of PostgreSQL 15 and its extensions exist here, with the same result
//! types. `tests/signatures/list.sql` makes their list from `pg_proc` and `pg_operator`.

use sql::{Request, Step};
use sql_types::value::data_type::builtin_by_name;

use crate::memory_host::{Client, MemoryHost};
use crate::schema_changes::migrations::works;

const SIGNATURES: &str = include_str!("../../signatures/postgresql.txt");
const MANUAL: &str = include_str!("../../../../../../../docs/reference/postgresql-extensions.md");

/// A name stands for all its signatures.
const MISSING: &str = "%# %% *< *<= *<> *= *> *>= inet_server_addr inet_server_port
    pgp_key_id pgp_pub_decrypt pgp_pub_decrypt_bytea pgp_pub_encrypt pgp_pub_encrypt_bytea
    to_ascii ts_rewrite(tsquery,text) ts_stat";

#[test]
#[ignore = "slow"]
fn only_the_listed_signatures_are_missing() {
    let mut client = MemoryHost::default().connect();
    works(&mut client, "create extension citext; create extension hstore; create extension ltree");
    works(&mut client, "create type mood as enum ('calm'); create type pair as (a int, b int)");
    let mut missing = Vec::new();
    for line in SIGNATURES.lines() {
        let (name, signatures) = line.split_once(' ').unwrap();
        let all = signatures.split(' ').map(|signature| signature.split_once('>').unwrap());
        let (found, lacking): (Vec<_>, Vec<_>) =
            all.partition(|(arguments, result)| exists(&mut client, name, arguments, result));
        match found.is_empty() {
            true => missing.push(name.to_owned()),
            false => missing.extend(lacking.iter().map(|(types, _)| format!("{name}({types})"))),
        }
    }
    assert_eq!(missing, MISSING.split_whitespace().collect::<Vec<_>>());
    for entry in missing {
        assert!(MANUAL.contains(&format!("`{}`", entry.replace(',', ", "))), "{entry}");
    }
}

/// A type to call a polymorphic function with.
fn example<'a>(function: &str, kind: &'a str) -> &'a str {
    match kind {
        "anyelement" if function.contains("populate_record") => "pair",
        "anyarray" if function == "enum_range" => "_mood",
        "any" | "anyelement" | "anynonarray" | "anycompatible" => "int4",
        "anyarray" | "anycompatiblearray" => "_int4",
        "anyrange" => "int4range",
        "anymultirange" => "int4multirange",
        "anyenum" => "mood",
        "record" => "pair",
        other => other,
    }
}

fn exists(client: &mut Client, name: &str, arguments: &str, result: &str) -> bool {
    let null = |kind| format!("null::\"{}\"", example(name, kind));
    let values: Vec<String> = arguments.split_terminator(',').map(null).collect();
    let text = match (name.starts_with(char::is_alphabetic), &values[..]) {
        (false, [only]) => format!("select {name} {only}"),
        (false, [left, right]) => format!("select {left} {name} {right}"),
        (_, [json]) if name.contains("_to_record") => {
            format!("select * from {name}({json}) t (a int)")
        }
        _ => format!("select \"{name}\"({})", values.join(", ")),
    };
    client.request(Request::Parse { statement: String::new(), text, parameter_types: Vec::new() });
    let steps = client.request(Request::DescribeStatement { statement: String::new() });
    client.request(Request::Sync);
    client.request(Request::CloseStatement { statement: String::new() });
    let wanted = builtin_by_name(example(name, result));
    steps.iter().any(|step| match step {
        Step::Columns(columns) => wanted.is_none_or(|wanted| columns[0].type_oid == wanted),
        _ => false,
    })
}
