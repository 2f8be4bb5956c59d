//! The trees and plans that the sessions of a node share.

use mutants::{ShrunkThresholds, Threshold};
use sql::{Request, Step};

use super::{rows, setup};
use crate::memory_host::{Client, MemoryHost};

/// Runs a text as the unnamed statement. Returns the first column of its rows, or an error's code.
fn extended(client: &mut Client, text: &str) -> String {
    let (statement, portal) = (String::new, String::new);
    let (parameters, parameter_formats, result_formats, parameter_types) = Default::default();
    let steps = client.request(Request::Batch(vec![
        Request::Parse { statement: statement(), text: text.to_owned(), parameter_types },
        Request::Bind {
            portal: portal(),
            statement: statement(),
            parameters,
            parameter_formats,
            result_formats,
        },
        Request::Execute { portal: portal(), row_limit: 0, sync_follows: true },
        Request::Sync,
    ]));
    let shown = steps.iter().filter_map(|step| match step {
        Step::Row(row) => Some(String::from_utf8_lossy(row.values().next()??).into_owned()),
        Step::Failed(error) => Some(error.code.0.to_owned()),
        _ => None,
    });
    shown.collect::<Vec<_>>().join(" ")
}

#[test]
fn sessions_of_one_role_share_a_statement() {
    let mut host = MemoryHost::default();
    setup(&mut host.connect(), &["create table t (a int)", "insert into t values (1)"]);
    assert_eq!(extended(&mut host.connect(), "select a from t"), "1");
    let bytes = host.cached_bytes();
    for name in ["a", "b"] {
        let mut client = host.connect();
        setup(&mut client, &[&format!("set application_name = {name}; set app.tenant = {name}")]);
        assert_eq!(extended(&mut client, "select a from t"), "1");
    }
    assert_eq!(host.cached_bytes(), bytes);
    assert_eq!(extended(&mut host.connect_as("other"), "select a from t"), "1");
    assert!(host.cached_bytes() > bytes);
}

#[test]
fn a_text_beyond_the_limit_stays_with_its_session() {
    let mut host = MemoryHost::default();
    let mut client = host.connect();
    let most = sql::limits::CACHED_TEXT_BYTES - "select length('')".len();
    for (letters, is_cached) in [(most + 1, false), (most, true)] {
        let query = format!("select length('{}')", "a".repeat(letters));
        assert_eq!(extended(&mut client, &query), letters.to_string());
        assert_eq!(host.cached_bytes() > 0, is_cached);
    }
}

#[test]
fn a_plan_never_serves_another_roles_policies_or_privileges() {
    let mut host = MemoryHost::default();
    let mut owner = host.connect();
    setup(
        &mut owner,
        &[
            "create user ann; create user bob; create user eve; create user pool noinherit",
            "create table t (a int); insert into t values (1), (2); grant ann, bob to pool",
            "alter table t enable row level security; grant select on t to ann, bob",
            "create policy a on t to ann using (a = 1); create policy b on t to bob using (a = 2)",
        ],
    );
    let query = "select a from t where a > 0";
    assert_eq!(extended(&mut owner, query), "1 2");
    for (user, seen) in [("ann", "1"), ("bob", "2"), ("eve", "42501"), ("ann", "1")] {
        assert_eq!(extended(&mut host.connect_as(user), query), seen);
    }
    let mut pool = host.connect_as("pool");
    for (role, seen) in [("ann", "1"), ("bob", "2"), ("none", "42501")] {
        setup(&mut pool, &[&format!("set role {role}")]);
        assert_eq!(extended(&mut pool, query), seen);
    }
    setup(&mut owner, &["revoke ann from pool; grant bob to ann"]);
    assert_eq!(extended(&mut host.connect_as("ann"), query), "1 2");
}

#[test]
fn a_plan_never_serves_another_sessions_temporary_objects() {
    let mut host = MemoryHost::default();
    let [mut first, mut second, mut third] = [(); 3].map(|()| host.connect());
    setup(&mut third, &["create table t as select 0 a"]);
    for (client, value) in [(&mut first, 1), (&mut second, 2)] {
        setup(client, &[&format!("create function pg_temp.f() returns int return {value}")]);
        assert_eq!(extended(client, "select pg_temp.f()"), value.to_string());
        setup(client, &[&format!("create temp table t as select {value} a")]);
    }
    for (client, value) in [(&mut first, "1"), (&mut second, "2"), (&mut third, "0")] {
        assert_eq!(extended(client, "select a from t"), value);
    }
    assert_eq!(extended(&mut third, "select pg_temp.f()"), "42883");
}

#[test]
fn literals_are_read_when_and_as_their_statement_is_prepared() {
    let mut client = MemoryHost::default().connect();
    let month = "select extract(month from date '01/02/2026')";
    assert_eq!(extended(&mut client, month), "1");
    setup(&mut client, &["set datestyle = dmy"]);
    assert_eq!(extended(&mut client, month), "2");
    setup(
        &mut client,
        &[
            "create function inlined() returns setof date language sql stable
             as $$select 'today'::date$$",
            "create function called() returns date language sql as $$select 'today'::date$$",
        ],
    );
    let direct = ["select timestamp 'now'", "select '{today}'::date[]"];
    for query in direct.into_iter().chain(["select * from inlined()", "select called()"]) {
        let before = extended(&mut client, query);
        client.pass_time(86_400_000_000);
        assert_ne!(extended(&mut client, query), before);
    }
}

#[test]
fn an_evicted_statement_keeps_its_types_and_its_columns() {
    let shrunk = ShrunkThresholds::new(&[(Threshold::CachedStatements, 1)].into());
    let mut client = MemoryHost::default().connect();
    setup(
        &mut client,
        &[
            "create table t (a int, b int); insert into t values (1, 2)",
            "prepare whole as select * from t",
            "prepare own as select b from t where a = $1",
        ],
    );
    for _ in 0..2 {
        assert_eq!(rows(&mut client, "execute own(1)"), "2");
        assert_eq!(rows(&mut client, "execute whole"), "1|2");
    }
    assert!(shrunk.crossings()[&Threshold::CachedStatements] >= 4);
    setup(&mut client, &["alter table t alter a type numeric"]);
    assert!(client.query("execute whole", "").contains("0A000"));
    assert_eq!(rows(&mut client, "execute own(1.2)"), "2");
}
