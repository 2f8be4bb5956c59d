//! Roles where a golden script cannot reach: other sessions, plans, upgrades and limits.

use crate::concurrency::fails;
use crate::memory_host::{Client, MemoryHost};

fn run(client: &mut Client, statements: &str) {
    let answer = client.query(statements, "");
    assert!(!answer.contains("ERROR"), "{statements}: {answer}");
}

#[test]
fn a_prepared_statement_loses_a_membership_that_another_node_revokes() {
    let mut host = MemoryHost::with_shared_locks();
    let mut owner = host.another_node().connect();
    run(&mut owner, "create role readers; create user ann in role readers");
    run(&mut owner, "create table t (a int); grant select on t to readers");
    let mut ann = host.connect_as("ann");
    run(&mut ann, "prepare p as select * from t; execute p");
    run(&mut owner, "revoke readers from ann");
    fails(&ann.query("execute p", ""), "42501");
}

#[test]
fn no_plan_evaluates_a_condition_on_a_hidden_row() {
    let mut client = MemoryHost::default().connect();
    run(
        &mut client,
        "create role ann; create table t (a int primary key, b int); create index on t (b);
         insert into t values (1, 1), (2, 0); create table shown as select 1 as a;
         alter table t enable row level security;
         create policy p on t using (a in (select a from shown));
         create view v with (security_barrier) as select t.* from t join shown using (a);
         grant select, update on t, shown, v to ann; set role ann",
    );
    for plan in 0..20 {
        run(&mut client, &format!("set quorate.plan = {plan}"));
        for from in ["t", "v", "t join generate_series(1, 2) a using (a)"] {
            let query = format!("select a from {from} where 1 / b = 1");
            assert_eq!(client.query(&query, ""), "a\n1\n", "plan {plan}: {query}");
        }
        assert_eq!(client.query("update t set b = 1 where 1 / b = 1", ""), "UPDATE 1\n");
    }
}

#[test]
fn what_was_ignored_before_finalizing_stays_without_effect() {
    let mut host = MemoryHost::default();
    host.set_feature_level(5);
    let mut client = host.connect();
    fails(&client.query("create role ann", ""), "0A000");
    run(
        &mut client,
        "create table t as select 1 as a; grant select on t to public;
         alter table t enable row level security;
         create function f() returns int language sql security definer as 'select a from t'",
    );
    host.set_feature_level(6);
    run(&mut client, "create user ann");
    let mut ann = host.connect_as("ann");
    fails(&ann.query("table t", ""), "42501");
    fails(&ann.query("select f()", ""), "42501");
    run(&mut client, "alter function f security definer");
    assert_eq!(ann.query("select f()", ""), "f\n1\n");
    run(&mut client, "grant select on t to ann");
    assert_eq!(ann.query("table t", ""), "a\n1\n");
}

#[test]
fn a_long_password_is_rejected() {
    let mut client = MemoryHost::default().connect();
    let create = |bytes| format!("create user ann password '{}'", "x".repeat(bytes));
    fails(&client.query(&create(1025), ""), "54000");
    run(&mut client, &create(1024));
}
