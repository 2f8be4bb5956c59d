//! What `pg_stat_statements` and `pg_stat_database` count, and who sees it.

use crate::client::{Client, Server};

fn with_extension() -> (Server, Client) {
    let server = Server::start();
    let mut client = server.log_in();
    client.query("create extension pg_stat_statements; create table t (a int primary key)");
    client.query("select pg_stat_reset(), pg_stat_statements_reset()");
    (server, client)
}

#[test]
fn calls_count_by_their_form_and_failed_ones_only_as_rollbacks() {
    let (_server, mut client) = with_extension();
    client.query("insert into t values (1), (2)");
    client.query("INSERT into t values (-3), (4) -- secret");
    assert_eq!(client.query("insert into t values (1), (2)"), ["error 23505"]);
    assert_eq!(client.query("insret into t"), ["error 42601"]);
    client.query("select a from t where a > 0 order by a limit 2");
    let ends = "select xact_commit, xact_rollback from pg_stat_database where datname = 'postgres'";
    assert_eq!(client.query(ends)[0], "4|2");
    let query = "select query, calls, rows, min_exec_time > 0 and max_exec_time >= mean_exec_time
                 from pg_stat_statements where query ~ ' t ' order by 1";
    let counted = [
        "insert into t values ($1), ($2)|2|4|t",
        "select a from t where a > $1 order by a limit $2|1|2|t",
        "SELECT 2",
    ];
    assert_eq!(client.query(query), counted);
    client.query(
        "select pg_stat_statements_reset(0, 0, queryid) from pg_stat_statements where calls = 2",
    );
    assert_eq!(client.query(query), [counted[1], "SELECT 1"]);
}

#[test]
fn a_portal_that_is_fetched_in_parts_is_one_call() {
    let (_server, mut client) = with_extension();
    let parse = [b"\0select generate_series(1, 5)\0".as_slice(), &[0; 2]].concat();
    let two_rows: &[u8] = &[0, 0, 0, 0, 2];
    client.send(&[
        (b'P', &parse),
        (b'B', &[0; 8]),
        (b'E', two_rows),
        (b'E', two_rows),
        (b'S', &[]),
    ]);
    client.until(b'Z');
    let query = "select calls, rows from pg_stat_statements where query ~ 'generate_series'";
    assert_eq!(client.query(query)[0], "1|4");
}

#[test]
fn a_role_sees_only_its_own_texts_and_resets_nothing() {
    let (server, mut admin) = with_extension();
    admin.query("create user ann; create user monitor in role pg_monitor");
    admin.query("select a as private from t");
    let (mut ann, mut monitor) = (server.log_in_as("ann"), server.log_in_as("monitor"));
    ann.query("select 1 as own");
    let query =
        "select distinct userid::regrole::text, queryid is null, query from pg_stat_statements
                 where query ~ 'as (own|private)|insufficient' order by 1";
    let own = "ann|f|select $1 as own";
    assert_eq!(ann.query(query), [own, "postgres|t|<insufficient privilege>", "SELECT 2"]);
    assert_eq!(monitor.query(query), [own, "postgres|f|select a as private from t", "SELECT 2"]);
    for reset in
        ["pg_stat_reset()", "pg_stat_statements_reset()", "pg_stat_reset_single_table_counters(1)"]
    {
        assert_eq!(monitor.query(&format!("select {reset}")), ["error 42501"], "{reset}");
    }

    // A function of hers does not see more when the administrator calls it, unlike one of his.
    admin.query("grant create on schema public to ann");
    let function = |name: &str, mode: &str| {
        format!(
            "create function {name}() returns bigint language plpgsql security {mode} as $$ begin
             return (select count(*) from pg_stat_statements where query ~ 'private'); end $$"
        )
    };
    ann.query(&function("hers", "invoker"));
    admin.query(&function("his", "definer"));
    assert_eq!((&*admin.query("select hers()")[0], &*ann.query("select his()")[0]), ("0", "1"));
}
