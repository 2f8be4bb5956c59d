//! SQL roles on the cluster's users.

use crate::client::{Client, Server};
use crate::logins::{guard, log_in};
use keyspace::command::AuthCommand;

const DENIED: [&str; 1] = ["error 42501"];

fn open(server: &Server, user: &str) -> Client {
    log_in(server, user, "postgres", user).expect("its password is its name")
}

fn run(client: &mut Client, statements: &str) {
    let answers = client.query(statements);
    assert!(!answers.iter().any(|answer| answer.starts_with("error")), "{statements}: {answers:?}");
}

#[test]
fn a_user_from_sql_logs_in_until_it_is_dropped() {
    let server = Server::start();
    guard(&server, &[]);
    let mut root = open(&server, "root");
    let error = |password| log_in(&server, "ann", "postgres", password).err();
    run(&mut root, "begin; create user ann password 'ann'; rollback");
    assert_eq!(error("ann").as_deref(), Some("28P01"));

    run(&mut root, "create user ann password 'ann'; create table t (a int)");
    let (mut ann, mut other) = (open(&server, "ann"), open(&server, "ann"));
    assert_eq!(ann.query("table t"), DENIED);
    run(&mut root, "grant select on t to ann");
    run(&mut ann, "table t");
    assert_eq!(ann.query("select quorate.put('key', 'value')"), DENIED);

    run(&mut ann, "alter user ann password 'new'");
    let shown = root.query("select query from pg_stat_activity where query like 'alter%'");
    assert_eq!(shown[0], "alter user ann password <hidden>");
    run(&mut ann, "table t");
    other.send(&[(b'Q', "table t\0".as_bytes())]);
    let (_, ended) = other.until(b'E').pop().expect("it ends with the error");
    let ended = String::from_utf8_lossy(&ended);
    assert!(ended.contains("FATAL") && ended.contains("42501"), "{ended}");
    assert_eq!([error("ann").as_deref(), error("new").as_deref()], [Some("28P01"), None]);

    run(&mut root, "drop owned by ann; drop user ann");
    assert_eq!(error("new").as_deref(), Some("28P01"));
}

#[test]
fn tenants_of_one_login_do_not_see_each_other() {
    let server = Server::start();
    guard(&server, &[]);
    let mut root = open(&server, "root");
    run(&mut root, "create user pool password 'pool'; create role acme; grant acme to pool");
    let (mut one, mut other) = (open(&server, "pool"), open(&server, "pool"));
    run(&mut one, "select 'a secret'");
    let look = "select count(*) from pg_stat_activity where query like 'select ''a sec%'";
    assert_eq!(other.query(look)[0], "1");
    run(&mut other, "set role acme");
    assert_eq!(other.query(look)[0], "0");
}

#[test]
fn a_superuser_of_sql_cannot_take_over_a_user_with_cluster_roles() {
    let server = Server::start();
    guard(&server, &[("bob", "topic:orders")]);
    run(&mut open(&server, "root"), "create user ann superuser password 'ann'");
    let mut ann = open(&server, "ann");
    for statement in [
        "alter user bob password 'mine'",
        "alter user root password 'mine'",
        "drop user bob",
        "set role root; alter user bob password 'mine'",
    ] {
        assert_eq!(ann.query(statement).pop().as_deref(), Some(DENIED[0]), "{statement}");
    }
    assert_eq!(ann.query("alter user bob rename to mine"), ["error 0A000"]);

    run(&mut ann, "create user cat password 'cat'");
    run(&mut ann, "begin; alter user cat password 'mine'");
    let (name, role) = ("cat".to_owned(), "root".to_owned());
    server.change_accounts([AuthCommand::UserGrantRole { name, role }]);
    assert_eq!(ann.query("commit").pop().as_deref(), Some("error 40003"));
    open(&server, "cat");
}

#[test]
fn a_cluster_permission_changes_any_table_but_obeys_policies() {
    let server = Server::start();
    guard(&server, &[("ann", "database:postgres")]);
    let (mut root, mut ann) = (open(&server, "root"), open(&server, "ann"));
    run(&mut root, "create table t (a int); insert into t values (1), (2)");
    run(&mut ann, "alter table t add b int; create index on t (b); update t set b = a");
    run(&mut root, "alter table t enable row level security; create policy p on t using (a = 1)");
    run(&mut root, "create table child () inherits (t); insert into child values (4)");
    assert_eq!(ann.query("table t"), ["1|1", "SELECT 1"]);
    run(
        &mut root,
        "create domain d as int; alter table t add c d; create view v as select 0 as a;
         create materialized view m as select a from v",
    );
    run(&mut ann, "create or replace view v with (security_invoker) as select a from t");
    run(&mut ann, "refresh materialized view m");
    assert_eq!(ann.query("table m"), ["1", "SELECT 1"]);
    for statement in [
        "alter domain d add check (value > 0)",
        "table child",
        "alter table t disable row level security",
        "alter table t owner to ann",
        "create policy mine on t using (true)",
        "insert into t values (3)",
    ] {
        assert_eq!(ann.query(statement), DENIED, "{statement}");
    }
}

#[test]
fn only_root_and_its_definer_functions_see_verifiers() {
    let server = Server::start();
    guard(&server, &[]);
    let mut root = open(&server, "root");
    let read = "select left(passwd, 19) from pg_shadow where usename = 'pooler'";
    let [shown, hidden] = ["SCRAM-SHA-256$4096:", ""].map(|text| [text, "SELECT 1"]);
    let function = |name: &str| {
        format!("create function {name}() returns text language sql security definer as $${read}$$")
    };
    run(
        &mut root,
        "create user pooler password 'pooler'; create user ann superuser password 'ann'",
    );
    run(&mut root, &function("of_root"));
    let (mut pooler, mut ann) = (open(&server, "pooler"), open(&server, "ann"));
    assert_eq!(root.query(read), shown);
    assert_eq!(pooler.query(read), DENIED);
    assert_eq!(pooler.query("select of_root()"), shown);

    run(&mut ann, &function("of_ann"));
    run(&mut ann, &format!("alter function of_ann owner to root; create view v as {read}"));
    run(&mut ann, "set role root");
    for statement in [read, "select of_ann()"] {
        assert_eq!(ann.query(statement), hidden, "{statement}");
    }
    for statement in ["select of_ann()", "table v"] {
        assert_eq!(root.query(statement), hidden, "{statement}");
    }
}
