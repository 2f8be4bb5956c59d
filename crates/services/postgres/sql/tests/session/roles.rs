//! Roles where a golden script cannot reach: other sessions, plans, upgrades and limits.

use crate::isolation::concurrency::fails;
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
fn an_open_snapshot_loses_what_is_revoked_and_outlasts_other_changes() {
    let changes = [
        ("revoke select on t from readers", true),
        ("revoke readers from ann", true),
        ("revoke usage on schema public from public", true),
        ("revoke execute on function f from public", true),
        ("alter table t enable row level security", true),
        ("alter policy p on guarded using (false)", true),
        ("alter table t owner to bob; alter view v owner to bob; revoke all on t from bob", true),
        ("grant insert on t to readers; grant select on guarded to bob", false),
        ("create policy q on guarded to bob using (true); revoke all on other from readers", false),
    ];
    for (change, is_lost) in changes {
        let mut host = MemoryHost::default();
        let mut owner = host.connect();
        run(
            &mut owner,
            "create role readers; create role bob; create user ann in role readers;
             create table t (a int); create table guarded (a int); create table other (a int);
             create view v as table t; alter table guarded enable row level security;
             create policy p on guarded using (true);
             create function f() returns int language plpgsql as 'begin return 1; end';
             grant select on t, guarded, other, v to readers",
        );
        let (mut ann, query) = (host.connect_as("ann"), "select f() from t, guarded, v");
        run(&mut ann, &format!("begin isolation level repeatable read; {query}"));
        run(&mut owner, change);
        assert_eq!(ann.query(query, "").contains("40001"), is_lost, "{change}");
    }
}

#[test]
fn an_open_snapshot_cannot_copy_or_count_after_a_revoke() {
    for statement in
        ["copy t to stdout", "copy (table t) to stdout", "select nextval(number) from n"]
    {
        let mut host = MemoryHost::default();
        let mut owner = host.connect();
        run(
            &mut owner,
            "create user ann; create table t (a int); create sequence s;
             create table n as select 's'::regclass as number;
             grant select on t, n to ann; grant usage on s to ann",
        );
        let mut ann = host.connect_as("ann");
        run(&mut ann, "begin isolation level repeatable read; table t");
        run(&mut owner, "revoke all on t, s from ann");
        fails(&ann.query(statement, ""), "40001");
    }
}

#[test]
fn a_stored_expression_needs_the_schema_of_its_type() {
    let mut client = MemoryHost::default().connect();
    run(
        &mut client,
        "create role ann; create schema hidden; create type hidden.mood as enum ('a');
         grant create on schema public to ann; set role ann",
    );
    fails(&client.query("create table t (a text default 'a'::hidden.mood::text)", ""), "42501");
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
fn long_passwords_and_settings_are_rejected() {
    let mut client = MemoryHost::default().connect();
    let create = |bytes| format!("create user ann password '{}'", "x".repeat(bytes));
    fails(&client.query(&create(1025), ""), "54000");
    run(&mut client, &create(1024));
    let set = |name| format!("alter role ann set app.{name} = '{}'", "x".repeat(20_000));
    run(&mut client, "set role ann");
    run(&mut client, &set("a"));
    fails(&client.query(&set("b"), ""), "54000");
}

/// A superuser with the table `secrets`, and a user that may create objects.
fn superuser_and_user() -> (Client, Client) {
    let mut host = MemoryHost::default();
    let mut root = host.connect();
    run(
        &mut root,
        "create user ann; grant create on schema public to ann;
         create table secrets (pin int primary key); insert into secrets values (4711)",
    );
    (root, host.connect_as("ann"))
}

#[test]
fn an_overload_takes_no_call_from_another_role() {
    for caller in [
        "create policy p on secrets using (ok(pin))",
        "create view v as select ok(1)",
        "create table t (a bool default ok(1))",
        "create domain d as int check (ok(value))",
    ] {
        let (mut root, mut ann) = superuser_and_user();
        run(&mut root, "create function ok(bigint) returns bool return false");
        run(&mut root, caller);
        fails(&ann.query("create function ok(int) returns bool return true", ""), "42501");
        run(&mut ann, "create function mine(int) returns bool return true");
        fails(&ann.query("alter function mine rename to ok", ""), "42501");
    }
}

#[test]
fn index_builds_and_cascades_run_as_the_owner() {
    let (mut root, mut ann) = superuser_and_user();
    run(&mut root, "grant references on secrets to ann");
    run(
        &mut ann,
        "create table t (a int references secrets on delete cascade); insert into t values (4711);
         create function same(a int) returns int immutable language plpgsql as
           $$ begin raise notice 'as %', current_user; return a; end $$;
         create function fired() returns trigger language plpgsql as
           $$ begin perform same(1); return old; end $$;
         create index on t (same(a));
         create trigger fired before delete on t for each row execute function fired()",
    );
    for statement in ["reindex table t", "reindex table concurrently t", "delete from secrets"] {
        let answer = root.query(statement, "");
        assert!(
            answer.contains("as ann") && !answer.contains("as postgres"),
            "{statement}: {answer}"
        );
    }
}

#[test]
fn a_refresh_leaves_nothing_of_the_owner_in_the_session() {
    let (mut root, mut ann) = superuser_and_user();
    let define = |body| {
        format!(
            "create or replace function f() returns int language plpgsql as
               $$ begin {body}; return 1; end $$"
        )
    };
    run(&mut ann, &define("set search_path = mine"));
    run(
        &mut ann,
        "create materialized view m as select f() with no data; create table t (a int);
         create function late() returns trigger language plpgsql as 'begin return null; end';
         create constraint trigger late after insert on t initially deferred
           for each row execute function late()",
    );
    run(&mut root, "refresh materialized view m");
    run(&mut root, "table secrets");
    for body in ["insert into t values (1)", "create temporary table secrets ()"] {
        run(&mut ann, &define(body));
        fails(&root.query("refresh materialized view m", ""), "42501");
    }
}

#[test]
fn neither_a_parent_nor_the_shards_show_the_values_of_another_role() {
    let (mut root, mut ann) = superuser_and_user();
    run(&mut ann, "create table parent ()");
    run(&mut root, "alter table secrets inherit parent");
    fails(&ann.query("alter table parent add pin int", ""), "42501");
    let shows_pin = |client: &mut Client| client.query("table quorate_shards", "").contains("4711");
    assert_eq!([shows_pin(&mut root), shows_pin(&mut ann)], [true, false]);
}

#[test]
fn a_full_directory_rejects_growth_and_can_shrink() {
    let mut client = MemoryHost::default().connect();
    let comment = |role| format!("comment on role {role} is '{}'", "x".repeat(600_000));
    run(&mut client, "create role ann; create role bob");
    run(&mut client, &comment("ann"));
    fails(&client.query(&comment("bob"), ""), "54000");
    run(&mut client, "drop role ann");
    run(&mut client, &comment("bob"));
}

#[test]
fn a_write_that_reads_no_column_needs_nothing_for_the_policies_of_select() {
    let mut client = MemoryHost::default().connect();
    run(
        &mut client,
        "create role ann; create table t (a int, b int); insert into t values (1, 0), (2, 0);
         create table shown as select 1 as a; alter table t enable row level security;
         create policy reading on t for select using (a in (select a from shown));
         create policy changing on t for update using (true);
         create policy deleting on t for delete using (true);
         create view v with (security_invoker) as select * from t;
         grant all on t, v to ann; set role ann",
    );
    let reading = ["update t set b = b", "delete from t where a > 0", "delete from v returning a"];
    reading.iter().for_each(|write| fails(&client.query(write, ""), "42501"));
    for blind in ["update t set b = 1", "update v set b = 2", "with c as (select) delete from t"] {
        assert!(
            client.query(&format!("begin; {blind}; rollback"), "").contains("TE 2\n"),
            "{blind}"
        );
    }
    run(&mut client, "reset role; grant select on shown to ann; set role ann");
    assert_eq!(client.query("update v set b = b + 1", ""), "UPDATE 1\n");
    let both = "with u as (update t set b = 5 returning a) select count(*) from u";
    assert_eq!(client.query(both, ""), "count\n1\n");
}

#[test]
fn information_schema_lists_what_a_role_owns_without_any_privilege() {
    let mut client = MemoryHost::default().connect();
    run(
        &mut client,
        "create role ann; create schema s authorization ann; set role ann;
         create view s.v as select 1 as a; revoke all on s.v from ann;
         revoke all on schema s from ann",
    );
    for listed in
        ["tables where table_schema", "columns where table_schema", "schemata where schema_name"]
    {
        let query = format!("select count(*) from information_schema.{listed} = 's'");
        assert_eq!(client.query(&query, ""), "count\n1\n", "{listed}");
    }
}

#[test]
fn reassigning_a_database_needs_createdb() {
    let mut host = MemoryHost::default();
    let mut root = host.connect();
    run(&mut root, "create role team; create user ann in role team");
    run(&mut root, "alter database postgres owner to team");
    let mut ann = host.connect_as("ann");
    fails(&ann.query("reassign owned by team to ann", ""), "42501");
    run(&mut ann, "reassign owned by team to team");
    run(&mut root, "alter role ann createdb");
    run(&mut ann, "reassign owned by team to ann");
    let owner = "select pg_get_userbyid(datdba) as o from pg_database where datname = 'postgres'";
    assert_eq!(ann.query(owner, ""), "o\nann\n");
}

/// PostgreSQL protects them only in queries.
#[test]
fn a_barrier_without_a_condition_protects_the_views_below_it_in_writes() {
    let mut client = MemoryHost::default().connect();
    run(
        &mut client,
        "create table t (a int primary key, b int); insert into t values (1, 1), (2, 0);
         create table shown as select 1 as a;
         create view plain as select * from t where exists (select from shown s where s.a = t.a);
         create view barrier with (security_barrier) as select * from plain;
         create view dividing as select * from barrier where 1 / b = 1;
         create function keeps() returns trigger language plpgsql as 'begin return old; end';
         create trigger keeps instead of delete on plain for each row execute function keeps()",
    );
    assert_eq!(client.query("update dividing set b = 1", ""), "UPDATE 1\n");
    assert_eq!(client.query("delete from dividing", ""), "DELETE 1\n");
}

#[test]
fn a_policy_follows_the_tenant_that_a_function_sets_or_resets() {
    let mut client = MemoryHost::default().connect();
    client.measure(
        "create role app; create table notes (tenant text); grant all on notes to app;
        insert into notes values ('a'), ('b'); alter table notes enable row level security;
        create policy own on notes using (tenant = current_setting('app.tenant'));
        create function enter(t text) returns text language sql security definer
            set search_path = public as $$ select set_config('app.tenant', t, true) $$;
        create function seen(t text) returns text language sql as $$
            select enter(t); select min(tenant) from notes $$;
        set role app; set app.tenant = 'a'",
    );
    assert_eq!(client.query("select seen('b'), seen(null)", ""), "seen|seen\nb|NULL\n");
}

fn host_of_17() -> MemoryHost {
    let mut host = MemoryHost::default();
    host.version = sql::PostgresVersion::V17;
    host.set_feature_level(8);
    host
}

const TAKEOVERS: [&str; 8] = [
    "grant ann to eve",
    "grant pg_read_all_data to eve",
    "alter user ann password 'taken'",
    "alter user ann set search_path = evil",
    "comment on role ann is 'taken'",
    "create role made in role ann",
    "create role maker createdb",
    "alter user ann rename to gone; drop user gone",
];

#[test]
fn createrole_of_17_manages_only_the_roles_that_it_has_created() {
    let mut host = host_of_17();
    run(&mut host.connect(), "create user ann; create user eve createrole");
    let mut eve = host.connect_as("eve");
    TAKEOVERS.iter().for_each(|statement| fails(&eve.query(statement, ""), "42501"));
    run(&mut eve, "create user app; alter user app password 'own'; alter user app rename to own");
    fails(&eve.query("set role own", ""), "42501");
    run(&mut eve, "grant own to eve; set role own; reset role; grant own to ann");
    let options = "select admin_option a, set_option s from pg_auth_members
                   where member = 'eve'::regrole order by 1";
    assert_eq!(eve.query(options, ""), "a|s\nf|t\nt|f\n");
    run(&mut eve, "revoke own from eve; drop user own");
    // The admin option does not pass to another role of that name.
    run(&mut host.connect(), "create user own");
    fails(&eve.query("drop user own", ""), "42501");
    run(&mut eve, "set createrole_self_grant = 'set, inherit'; create role team; set role team");
}

#[test]
fn an_admin_option_reaches_the_roles_below_and_outlasts_a_grant_to_oneself() {
    let mut host = host_of_17();
    let mut admin = host.connect();
    run(&mut admin, "create user team createrole; create role app");
    run(&mut admin, "grant app to team with admin true, inherit false, set false");
    let mut team = host.connect_as("team");
    run(&mut team, "grant app to team; set role app; reset role; revoke app from team");
    run(&mut team, "alter role app login; create user tenant createrole");
    let mut tenant = host.connect_as("tenant");
    run(&mut tenant, "create user worker");
    fails(&tenant.query("alter role app nologin", ""), "42501");
    run(&mut team, "drop user worker");
}

#[test]
fn an_upgraded_cluster_keeps_its_createrole_until_a_superuser_switches() {
    let mut host = host_of_17();
    host.set_feature_level(7);
    let mut admin = host.connect();
    run(&mut admin, "create user ann; create user eve createrole");
    fails(&admin.query("select quorate.set_createrole_version(17)", ""), "0A000");
    host.raise_feature_level(8);
    run(&mut admin, "create role later");
    let mut eve = host.connect_as("eve");
    assert_eq!(eve.query("select quorate.createrole_version() v", ""), "v\n15\n");
    run(&mut eve, &format!("begin; {}; rollback", TAKEOVERS.join("; ")));
    run(&mut admin, "select quorate.set_createrole_version(17)");
    TAKEOVERS.iter().for_each(|statement| fails(&eve.query(statement, ""), "42501"));
    fails(&eve.query("select quorate.set_createrole_version(15)", ""), "42501");
    run(&mut admin, "select quorate.set_createrole_version(15)");
    run(&mut eve, "grant ann to eve");
}
