//! The extended protocol: parameters, descriptions, binary values and portals.

use crate::memory_host::{Client, MemoryHost};
use bytes::Bytes;
use sql::{Format, Request, Step};

fn client() -> Client {
    let mut client = MemoryHost::default().connect();
    client.query("create table t(id int8 primary key, tags text[], at date)", "");
    client.query(
        "insert into t values (1, '{a,b}', '2000-01-02'), (2, null, null), (3, '{}', null)",
        "",
    );
    client
}

fn parse(client: &mut Client, text: &str) -> Vec<Step> {
    let text = text.to_owned();
    client.request(Request::Parse { statement: "s".to_owned(), text, parameter_types: Vec::new() })
}

fn bind(client: &mut Client, parameters: Vec<Option<Bytes>>, format: Format) -> Vec<Step> {
    client.request(Request::Bind {
        portal: String::new(),
        statement: "s".to_owned(),
        parameters,
        parameter_formats: vec![format],
        result_formats: vec![format],
    })
}

fn execute(client: &mut Client, row_limit: u64) -> Vec<Step> {
    let portal = String::new();
    client.request(Request::Execute { portal, row_limit, sync_follows: false })
}

fn parameter_types(client: &mut Client, text: &str) -> Vec<u32> {
    parse(client, text);
    let steps = client.request(Request::DescribeStatement { statement: "s".to_owned() });
    client.request(Request::CloseStatement { statement: "s".to_owned() });
    match &steps[0] {
        Step::Parameters(types) => types.clone(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn types_of_parameters_follow_from_their_use() {
    let mut client = client();
    assert_eq!(
        parameter_types(&mut client, "select * from t where id = $1 and at > $2"),
        [20, 1082]
    );
    assert_eq!(parameter_types(&mut client, "insert into t values ($1, $2, $3)"), [20, 1009, 1082]);
    assert_eq!(parameter_types(&mut client, "select $1::int + $2, $3"), [23, 23, 25]);
    assert_eq!(
        parameter_types(&mut client, "update t set at = $2 where id = any($1)"),
        [1016, 1082]
    );
    assert_eq!(parameter_types(&mut client, "select 1 limit $1 offset $2"), [20, 20]);
}

#[test]
fn binary_values_are_postgresqls() {
    let mut client = client();
    parse(&mut client, "select id, tags, at from t where id = $1");
    bind(&mut client, vec![Some(Bytes::copy_from_slice(&1_i64.to_be_bytes()))], Format::Binary);
    let steps = execute(&mut client, 0);
    let Step::Row(row) = &steps[0] else { panic!("{steps:?}") };
    let values: Vec<Option<&[u8]>> = row.values().collect();
    assert_eq!(values[0], Some(&1_i64.to_be_bytes()[..]));
    let tags = b"\0\0\0\x01\0\0\0\0\0\0\0\x19\0\0\0\x02\0\0\0\x01\0\0\0\x01a\0\0\0\x01b";
    assert_eq!(values[1], Some(&tags[..]));
    assert_eq!(values[2], Some(&1_i32.to_be_bytes()[..]));
}

#[test]
fn a_portal_goes_on_where_its_row_limit_stopped_it() {
    let mut client = client();
    parse(&mut client, "select id from t order by id");
    bind(&mut client, Vec::new(), Format::Text);
    assert!(matches!(
        execute(&mut client, 2)[..],
        [Step::Row(_), Step::Row(_), Step::Suspended, Step::Done]
    ));
    let rest = execute(&mut client, 2);
    assert!(
        matches!(&rest[..], [Step::Row(_), Step::Complete(tag), Step::Done] if tag == "SELECT 1")
    );
    assert!(matches!(client.request(Request::Sync)[..], [Step::Done]));
    assert!(matches!(execute(&mut client, 0)[..], [Step::Failed(_)]), "Sync has closed the portal");
}

#[test]
fn a_portal_that_ends_its_transaction_is_closed_with_it() {
    let mut client = client();
    parse(&mut client, "delete from t where id = 1");
    for _ in 0..2 {
        let (portal, statement) = ("p".to_owned(), "s".to_owned());
        let (parameters, parameter_formats, result_formats) = Default::default();
        let bound = client.request(Request::Bind {
            portal: portal.clone(),
            statement,
            parameters,
            parameter_formats,
            result_formats,
        });
        assert!(matches!(bound[..], [Step::Bound, Step::Done]), "{bound:?}");
        client.request(Request::Execute { portal, row_limit: 0, sync_follows: true });
        client.request(Request::Sync);
    }
}

#[test]
fn an_error_takes_back_what_the_same_pipeline_has_written() {
    let mut client = client();
    parse(&mut client, "insert into t(id) values ($1)");
    bind(&mut client, vec![Some(Bytes::from_static(b"9"))], Format::Text);
    assert!(matches!(execute(&mut client, 0)[..], [Step::Complete(_), Step::Done]));
    bind(&mut client, vec![Some(Bytes::from_static(b"1"))], Format::Text);
    assert!(
        matches!(&execute(&mut client, 0)[..], [Step::Failed(error)] if error.code.0 == "23505")
    );
    client.request(Request::Sync);
    assert_eq!(client.query("select count(*) from t", ""), "count\n3\n");
}

#[test]
fn a_prepared_statement_follows_changes_of_its_table() {
    let mut client = client();
    parse(&mut client, "select id from t where id = $1");
    client.query("alter table t add column extra int default 5", "");
    client.query("update t set id = 7 where id = 1", "");
    bind(&mut client, vec![Some(Bytes::from_static(b"7"))], Format::Text);
    assert!(matches!(execute(&mut client, 0)[..], [Step::Row(_), Step::Complete(_), Step::Done]));
}

#[test]
fn a_statement_whose_columns_have_changed_is_prepared_again_by_its_client() {
    let mut client = client();
    parse(&mut client, "select * from t where id = $1");
    client.query("alter table t add column extra int", "");
    let steps = bind(&mut client, vec![Some(Bytes::from_static(b"1"))], Format::Text);
    let Step::Failed(error) = &steps[0] else { panic!("{steps:?}") };
    assert_eq!((error.code.0, error.routine), ("0A000", Some("RevalidateCachedQuery")));
}

#[test]
fn a_portal_is_read_by_fetch_before_it_was_executed() {
    let mut client = client();
    client.query("begin", "");
    parse(&mut client, "select id from t where id > $1 order by id");
    client.request(Request::Bind {
        portal: "p".to_owned(),
        statement: "s".to_owned(),
        parameters: vec![Some(Bytes::from_static(b"1"))],
        parameter_formats: Vec::new(),
        result_formats: Vec::new(),
    });
    assert_eq!(client.query("move forward 1 p", ""), "MOVE 1\n");
    assert_eq!(client.query("fetch all p", ""), "id\n3\n");
    assert_eq!(client.query("move backward 2 p", ""), "MOVE 2\n");
    let execute = Request::Execute { portal: "p".to_owned(), row_limit: 0, sync_follows: false };
    let rest = client.request(execute);
    assert!(matches!(&rest[..], [Step::Row(_), Step::Complete(_), Step::Done]), "{rest:?}");
}

#[test]
fn errors_point_at_what_is_wrong_in_any_line() {
    let mut client = client();
    let mut position = |text: &str| {
        let steps = client.request(Request::Query { text: text.to_owned() });
        match steps.last() {
            Some(Step::Failed(error)) => error.position,
            other => panic!("{text}: {other:?}"),
        }
    };
    assert_eq!(position("select 1 from\n nowhere"), Some(16));
    assert_eq!(position("select 1;\nselect id,\n nothing from t"), Some(23));
    assert_eq!(position("select unheard_of(id) from t"), Some(8));
}

#[test]
fn columns_of_results_name_the_relation_that_they_come_from() {
    let mut client = client();
    client.query("create view v as select at, id from t", "");
    client.query("create sequence s", "");
    let mut origins = |text: &str| -> Vec<(String, i16)> {
        let steps = client.request(Request::Query { text: text.to_owned() });
        let Some(Step::Columns(columns)) = steps.first() else { panic!("{text}: {steps:?}") };
        let columns = columns.clone();
        let mut name = |table: u32| match table {
            0 => String::new(),
            table => client.query(&format!("select {table}::regclass"), "").replace('\n', " "),
        };
        columns.iter().map(|column| (name(column.table), column.attribute)).collect()
    };
    let from = |name: &str, attribute| vec![(format!("regclass {name} "), attribute)];
    let computed = vec![(String::new(), 0)];
    assert_eq!(origins("select x from (select id as x from t) q"), from("t", 1));
    assert_eq!(origins("select b.id from t a, lateral (select a.id) b"), from("t", 1));
    assert_eq!(origins("select id from v"), from("v", 2));
    assert_eq!(origins("select last_value from s"), from("s", 1));
    assert_eq!(origins("select id + 1 from t"), computed);
    assert_eq!(origins("select id from t full join t u using (id)"), computed);
    assert_eq!(origins("select id from t union select id from t"), computed);
    let recursive = "with recursive w as (select id from t union select id from w) select * from w";
    assert_eq!(origins(recursive), computed);
}

/// Trap: values were read as the types of a plan that was made later.
#[test]
fn parameters_keep_the_types_that_the_client_was_told() {
    let mut host = MemoryHost::default();
    let (mut client, mut other) = (host.connect(), host.connect());
    client.query("set timezone = 'Europe/Berlin'", "");
    let (float, int) = (1.5_f64.to_be_bytes(), 5_i32.to_be_bytes());
    for (old, new, value, format, wanted) in [
        ("double precision", "integer", &float[..], Format::Binary, "2"),
        ("double precision", "integer", b"1.5", Format::Text, "2"),
        ("integer", "bigint", &int, Format::Binary, "5"),
        ("integer", "text", &int, Format::Binary, "5"),
        ("timestamp", "timestamptz", b"2026-07-01 12:00", Format::Text, "2026-07-01 10:00:00+00"),
    ] {
        for reads_between in [false, true] {
            other.query("drop table if exists stored", "");
            other.query(&format!("create table stored (a {old})"), "");
            parse(&mut client, "insert into stored values ($1)");
            other.query(&format!("alter table stored alter a type {new} using null"), "");
            if reads_between {
                client.query("table stored", "");
            }
            bind(&mut client, vec![Some(Bytes::copy_from_slice(value))], format);
            execute(&mut client, 0);
            client.request(Request::Sync);
            let stored = other.query("select a from stored", "");
            assert_eq!(stored, format!("a\n{wanted}\n"), "{old} to {new}");
            client.request(Request::CloseStatement { statement: "s".to_owned() });
        }
    }
}

/// Trap: a client that is told of a cancel after the commit would insert the row again.
#[test]
fn an_interrupt_stops_a_batch_only_before_its_commit() {
    for (steps_before, is_committed) in [(0, false), (1, false), (2, true)] {
        let mut client = client();
        parse(&mut client, "insert into t values (4)");
        client.request(Request::Sync);
        let (portal, parameters, parameter_formats, result_formats) = Default::default();
        let statement = "s".to_owned();
        client.session.start(Request::Batch(vec![
            Request::Bind { portal, statement, parameters, parameter_formats, result_formats },
            Request::Execute { portal: String::new(), row_limit: 0, sync_follows: true },
            Request::Sync,
        ]));
        for _ in 0..steps_before {
            assert!(matches!(client.next(), Some(Step::Bound | Step::Complete(_))));
        }
        client.session.interrupter().interrupt(sql::Interrupt::Cancelled);
        assert_eq!(matches!(client.next(), Some(Step::Done)), is_committed);
        assert!(client.session.has_run_statement());
        assert_eq!(client.query("select id from t where id = 4", "") == "id\n4\n", is_committed);
    }
}

#[test]
fn a_query_within_another_statement_takes_parameters() {
    for (statement, check, answer) in [
        ("declare c cursor for select id from t where id > $1", "fetch all c", "id\n3\n"),
        ("create table u as select id from t where id > $1", "select * from u", "id\n3\n"),
        ("explain analyze delete from t where id <= $1", "select id from t", "id\n3\n"),
    ] {
        let mut client = client();
        client.measure("begin");
        assert_eq!(parameter_types(&mut client, statement), [20]);
        parse(&mut client, statement);
        bind(&mut client, vec![Some(Bytes::from("2"))], Format::Text);
        execute(&mut client, 0);
        assert_eq!(client.query(check, ""), answer, "{statement}");
    }
}

#[test]
fn a_cursor_of_a_program_is_described() {
    let mut client = client();
    client.measure("begin; do $$ declare c refcursor := 'c'; begin open c for select 1 n; end $$");
    parse(&mut client, "fetch c");
    let (portal, statement) = ("c".to_owned(), "s".to_owned());
    for request in [Request::DescribePortal { portal }, Request::DescribeStatement { statement }] {
        let steps = client.request(request);
        assert!(matches!(&steps[..], [.., Step::Columns(all), _] if all[0].name == "n"));
    }
}

#[test]
fn a_portal_that_has_failed_does_not_run_again() {
    let mut client = client();
    client.measure("begin");
    parse(&mut client, "insert into t values (1)");
    bind(&mut client, Vec::new(), Format::Text);
    for code in ["23505", "25P02"] {
        let steps = execute(&mut client, 0);
        assert!(matches!(&steps[..], [Step::Failed(error)] if error.code.0 == code), "{steps:?}");
    }
}

#[test]
fn a_copy_that_commits_at_a_later_sync_passes_a_grant() {
    let mut host = MemoryHost::with_delegated_locks();
    host.set_feature_level(7);
    let (mut client, mut other) = (host.connect(), host.connect());
    client.measure("create table t (n int)");
    parse(&mut client, "copy t from stdin");
    bind(&mut client, Vec::new(), Format::Text);
    let portal = String::new();
    client.session.start(Request::Execute { portal, row_limit: 0, sync_follows: true });
    client.session.copy_data(Bytes::from_static(b"1\n"));
    client.session.copy_done();
    assert_eq!(client.resume(), "COPY 1\n");
    other.measure("grant select on t to public");
    client.request(Request::Sync);
    assert_eq!(other.query("select n from t", ""), "n\n1\n");
}
