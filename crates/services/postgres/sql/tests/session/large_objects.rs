//! Large objects: fast-path calls, and what one script in one session cannot show.

use bytes::Bytes;
use sql::{Format, Request, Step};

use crate::isolation::concurrency::run;
use crate::memory_host::{Client, MemoryHost};

const LO_OPEN: u32 = 952;
const LOREAD: u32 = 954;
const LOWRITE: u32 = 955;

fn host() -> MemoryHost {
    let host = MemoryHost::default();
    host.set_feature_level(8);
    host
}

/// The result in binary form, or the code of the error.
fn call(client: &mut Client, function: u32, arguments: &[&[u8]]) -> Result<Vec<u8>, String> {
    let arguments = arguments.iter().map(|bytes| Some(Bytes::copy_from_slice(bytes))).collect();
    let request = Request::function_call(function, arguments, vec![Format::Binary], Format::Binary);
    match client.request(request).first() {
        Some(Step::FunctionResult(row)) => Ok(row.values().next().flatten().unwrap().to_vec()),
        Some(Step::Failed(error)) => Err(error.code.0.to_string()),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_client_calls_functions_by_their_numbers() {
    let mut client = host().connect();
    client.query("select lo_from_bytea(7, 'abcdef')", "");
    client.query("begin", "");
    let [seven, read_write, two] = [7, 0x60000, 2].map(i32::to_be_bytes);
    let descriptor = call(&mut client, LO_OPEN, &[&seven, &read_write]).unwrap();
    assert_eq!(call(&mut client, LOREAD, &[&descriptor, &two]).unwrap(), b"ab");
    assert_eq!(call(&mut client, LOWRITE, &[&descriptor, b"\0\xff"]).unwrap(), two);
    client.query("commit", "");
    assert!(client.query("select lo_get(7)", "").contains("\\x616200ff6566\n"));
    assert_eq!(call(&mut client, LOREAD, &[&descriptor, &two]).unwrap_err(), "42704");
    assert_eq!(call(&mut client, LOREAD, &[&descriptor]).unwrap_err(), "08P01");
    assert_eq!(call(&mut client, 1, &[]).unwrap_err(), "0A000");
}

#[test]
fn a_reader_never_gets_parts_of_two_versions() {
    let mut host = host();
    let [mut reader, mut writer] = [host.connect(), host.connect()];
    writer.query("select lo_from_bytea(7, 'aabb'), lo_create(8)", "");
    reader.query("begin; select lo_open(7, 262144), lo_open(7, 393216)", "");
    writer.query("select lo_put(8, 0, 'other')", "");
    assert!(reader.query("select loread(0, 2)", "").contains("\\x6161"));
    writer.query("select lo_put(7, 0, 'ccdd')", "");
    assert!(reader.query("select loread(1, 2)", "").contains("\\x6363"), "a writer follows");
    assert!(reader.query("select loread(0, 2)", "").contains("40001"));
}

#[test]
fn no_page_outlives_its_object() {
    let mut host = host();
    let [mut remover, mut writer] = [host.connect(), host.connect()];
    remover.query("select lo_create(7)", "");
    remover.query("begin; select lo_unlink(7)", "");
    writer.query("select lo_put(7, 0, 'late')", "");
    run(&mut remover, "commit", "COMMIT");
    assert!(writer.resume().contains("ERROR:  42704"));
    assert!(writer.query("select count(*) from pg_largeobject", "").contains("\n0\n"));
}

#[test]
fn no_client_names_their_tables() {
    let mut client = host().connect();
    run(&mut client, "select lo_create(7)", "lo_create\n7");
    client.query("create role other; set role other", "");
    for statement in ["table {}", "delete from {}", "drop table {}", "truncate {}"] {
        let statement = statement.replace("{}", "pg_catalog.quorate_large_object_pages");
        assert!(client.query(&statement, "").contains("ERROR"), "{statement}");
    }
}
