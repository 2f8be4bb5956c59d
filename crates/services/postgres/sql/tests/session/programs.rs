//! Functions, triggers and blocks of users: waits, retry, rights and limits.

use crate::memory_host::{Client, MemoryHost};

fn setup(client: &mut Client, statements: &[&str]) {
    for statement in statements {
        let answer = client.query(statement, "");
        assert!(!answer.contains("ERROR"), "{statement}\n{answer}");
    }
}

/// Trap: what a function has done before it has to wait is done again.
#[test]
fn a_function_that_waits_writes_once_and_tells_once() {
    let mut host = MemoryHost::default();
    let (mut first, mut second) = (host.connect(), host.connect());
    setup(
        &mut first,
        &[
            "create table t (id int primary key, n int)",
            "create table log (id serial, line text)",
            "insert into t select i, 0 from generate_series(1, 3) i",
            "create function add_to_all() returns void language plpgsql as $$
             begin
               for i in 1..3 loop
                 raise notice 'row %', i;
                 insert into log (line) values ('row ' || i);
                 update t set n = n + 1 where id = i;
               end loop;
             end $$",
            "begin",
            "update t set n = 10 where id = 3",
        ],
    );
    let told = "NOTICE:  00000: row 1\nNOTICE:  00000: row 2\nNOTICE:  00000: row 3\n";
    assert_eq!(second.query("select add_to_all()", ""), format!("{told}waits\n"));
    first.query("commit", "");
    assert_eq!(second.resume(), "add_to_all\n\n");
    assert_eq!(second.query("select n from t order by id", ""), "n\n1\n1\n11\n");
    assert_eq!(
        second.query("select id, line from log", ""),
        "id|line\n1|row 1\n2|row 2\n3|row 3\n"
    );
}

/// Trap: a duplicate that another node has committed meanwhile reaches the handler.
#[test]
fn a_duplicate_from_another_node_is_caught() {
    let mut host = MemoryHost::default();
    let mut other = host.another_node();
    let (mut here, mut there) = (host.connect(), other.connect());
    setup(
        &mut here,
        &[
            "create table t (id int primary key, name text)",
            "create function add(int, text) returns text language plpgsql as $$
             begin
               insert into t values ($1, $2);
               return 'added';
             exception when unique_violation then
               update t set name = name || $2 where id = $1;
               return 'changed';
             end $$",
        ],
    );
    here.competitor = Some(Box::new(move || setup(&mut there, &["insert into t values (1, 'a')"])));
    assert_eq!(here.query("select add(1, 'b')", ""), "add\nchanged\n");
    assert_eq!(here.query("select name from t where id = 1", ""), "name\nab\n");
}

#[test]
fn a_statement_that_others_overtake_runs_its_triggers_once() {
    let mut host = MemoryHost::default();
    let mut client = host.connect();
    setup(
        &mut client,
        &[
            "create table t (id int primary key)",
            "create table log (id int)",
            "create function note() returns trigger language plpgsql as $$
             begin insert into log values (new.id); return new; end $$",
            "create trigger note after insert on t for each row execute function note()",
        ],
    );
    client.write_conflicts = 2;
    assert_eq!(client.query("insert into t values (1), (2)", ""), "INSERT 0 2\n");
    assert_eq!(client.query("select id from log order by id", ""), "id\n1\n2\n");
}

/// Trap: a trigger writes to the keyspace with the rights of whoever changes the table.
#[test]
fn functions_lend_no_rights() {
    let mut host = MemoryHost::default();
    let (mut author, mut user) = (host.connect_as("stranger"), host.connect_as("user"));
    setup(
        &mut author,
        &[
            "create table t (id int)",
            "create function tell() returns trigger language plpgsql as $$
             begin perform quorate.put('key', new.id::text); return new; end $$",
            "create trigger tell after insert on t for each row execute function tell()",
            "create function put() returns void language plpgsql as $$
             begin perform quorate.put('key', 'value'); end $$",
            "create view calls as select put()",
            "insert into t values (1)",
            "select put()",
        ],
    );
    assert_eq!(author.effects(), 2);
    for statement in ["insert into t values (2)", "select put()", "table calls"] {
        assert!(user.query(statement, "").starts_with("ERROR:  42501"), "{statement}");
    }
    assert!(author.query("table calls", "").starts_with("ERROR:  42501"), "who wrote the view?");
    assert_eq!(author.effects(), 2);
    // Another author's function does what both may do.
    let mut friend = host.connect_as("friend");
    setup(
        &mut friend,
        &["create or replace function own() returns void language sql as $$
                          select quorate.put('key', 'value') $$"],
    );
    setup(&mut user, &["select own()"]);
    assert_eq!(author.effects(), 3);
}

/// Trap: what a trigger creates, or attaches, passes for the code of whoever changes the table.
#[test]
fn functions_create_no_functions_in_the_name_of_others() {
    let mut host = MemoryHost::default();
    let (mut stranger, mut friend, mut user) =
        (host.connect_as("stranger"), host.connect_as("friend"), host.connect_as("user"));
    setup(
        &mut friend,
        &[
            "create table t (id int)",
            "create function put() returns trigger language plpgsql as $$
             begin perform quorate.put(tg_argv[0], 'value'); return new; end $$",
        ],
    );
    setup(
        &mut stranger,
        &[
            "create table other (id int)",
            "create function make() returns trigger language plpgsql as $$
             begin execute 'create function made() returns int language sql as ''select 1''';
             return new; end $$",
            "create trigger make after insert on t for each row execute function make()",
            "create trigger put after insert on other for each row execute function put('key')",
        ],
    );
    for statement in ["insert into t values (1)", "insert into other values (1)"] {
        assert!(user.query(statement, "").starts_with("ERROR:  42501"), "{statement}");
    }
    assert_eq!(friend.effects(), 0);
    setup(&mut stranger, &["insert into t values (1)", "select made()"]);
}

/// Each level doubles the quotes of the ones within it.
#[test]
fn records_are_not_nested_without_end() {
    let mut host = MemoryHost::default();
    let mut client = host.connect();
    let nested =
        |leaf: &str| format!("select length({}{leaf}{}::text)", "row(".repeat(12), ")".repeat(12));
    assert!(!client.query(&nested("1"), "").contains("ERROR"));
    assert!(client.query(&nested("repeat('x', 1000000)"), "").starts_with("ERROR:  54000"));
}

#[test]
fn endless_programs_end() {
    let endless = std::thread::Builder::new().stack_size(64 << 20).spawn(|| {
        let mut host = MemoryHost::default();
        let mut client = host.connect();
        setup(
            &mut client,
            &[
                "create function deep(int) returns int language plpgsql as $$
                 begin return deep($1 + 1); end $$",
                "create table t (id int primary key, n int)",
                "insert into t values (1, 0)",
                "create function again() returns trigger language plpgsql as $$
                 begin update t set n = n + 1 where id = new.id; return new; end $$",
                "create trigger again after update on t for each row execute function again()",
            ],
        );
        for statement in ["select deep(1)", "update t set n = 1"] {
            assert!(client.query(statement, "").starts_with("ERROR:  54001"), "{statement}");
        }
        let stopped = "ERROR:  57014: canceling statement due to statement timeout\n";
        client.interrupt_soon();
        assert_eq!(client.query("do $$ begin loop null; end loop; end $$", ""), stopped);
        client.interrupt_soon();
        let caught = "do $$ begin loop begin loop null; end loop; exception when others or \
                      query_canceled then null; end; end loop; end $$";
        assert_eq!(client.query(caught, ""), stopped);
    });
    endless.expect("a thread can be started").join().expect("nothing panics");
}

/// Trap: a program that waited for another session read the same rows forever.
#[test]
#[ignore = "slow"]
fn a_program_that_waits_sees_what_others_commit() {
    let mut host = MemoryHost::default();
    let (mut first, mut second) = (host.connect(), host.connect());
    setup(&mut first, &["create table signal (n int)"]);
    let later = move || {
        std::thread::park_timeout(std::time::Duration::from_millis(100));
        second.query("insert into signal values (1)", "")
    };
    let other = std::thread::Builder::new().spawn(later).expect("a thread can be started");
    let wait = "do $$ begin while not exists (select from signal) loop end loop; end $$";
    assert_eq!(first.query(wait, ""), "DO\n");
    assert_eq!(other.join().unwrap(), "INSERT 0 1\n");
}

#[test]
fn a_conflict_changes_no_row_twice_however_many_rows_lie_between() {
    let mut client = MemoryHost::default().connect();
    setup(&mut client, &["create table t (id int primary key, n int)"]);
    let twice = "insert into t select least(id, 10050), 0 from generate_series(1, 10051) id \
                 on conflict (id) do update set n = 1";
    assert!(client.query(twice, "").starts_with("ERROR:  21000"));
}

#[test]
fn writing_through_a_view_lends_no_rights() {
    let mut host = MemoryHost::default();
    let (mut author, mut user) = (host.connect_as("stranger"), host.connect_as("user"));
    let publish = "create function publish(key text) returns bool language plpgsql as $$
                   begin perform quorate.put(key, 'x'); return true; end $$";
    setup(&mut user, &[publish]);
    setup(
        &mut author,
        &[
            "create table t (a int); insert into t values (1)",
            "create view v as select * from t where publish('admins') with check option",
            "create view outer_view as select * from v",
            "create materialized view kept as select publish('admins') with no data",
        ],
    );
    for statement in [
        "update v set a = 2",
        "delete from v",
        "insert into v values (2)",
        "update outer_view set a = 2",
        "with gone as (delete from v returning a) select * from gone",
        "refresh materialized view kept",
    ] {
        let answer = user.query(statement, "");
        assert!(answer.starts_with("ERROR:  42501"), "{statement}: {answer}");
    }
    assert_eq!(user.effects(), 0);
}

#[test]
fn functions_of_users_come_before_those_of_newer_versions() {
    let mut client = MemoryHost::default().connect();
    client.query(
        "create function uuidv7() returns text language sql as $$ select 'own' $$;
         create function json_value(json, text) returns text language sql as 'select $1 ->> $2'",
        "",
    );
    let answer = client.query("select uuidv7() as a, json_value('{\"k\": 1}', 'k') as b", "");
    assert_eq!(answer, "a|b\nown|1\n");
}

#[test]
fn what_the_previous_release_would_misread_waits_for_feature_level_7() {
    let mut host = MemoryHost::default();
    host.set_feature_level(6);
    let mut client = host.connect();
    client.query("create role ann; create role readers; create extension unaccent", "");
    for statement in [
        "create table t (a uuid default uuidv7())",
        "create table t (a text check (a is json))",
        "create table t (a pg_lsn)",
        "create view v as select json_array(1)",
        "create view v as select unaccent('unaccent', 'a')",
        "create aggregate total(int) (sfunc = int4pl, stype = int)",
        "create collation ci (provider = icu, locale = 'und', deterministic = false)",
        "grant readers to ann with set false",
    ] {
        let answer = client.query(statement, "");
        assert!(answer.contains("needs feature level 7"), "{statement}: {answer}");
    }
    assert_eq!(client.query("grant readers to ann with inherit true", ""), "GRANT ROLE\n");
}

/// Trap: no rollback takes back PREPARE or the move of a cursor, but the statement runs again.
#[test]
fn a_statement_that_starts_over_finds_names_and_cursors_as_they_were() {
    let mut host = MemoryHost::default();
    let (mut first, mut second) = (host.connect(), host.connect());
    setup(
        &mut first,
        &[
            "create table t (id int primary key, n int)",
            "insert into t values (1, 0)",
            "create function taken() returns int language plpgsql as $$
             declare numbers refcursor := 'numbers'; n int;
             begin
               deallocate former;
               prepare later as select 1;
               execute 'close unused; declare made cursor for select 1';
               fetch numbers into n;
               return n;
             end $$",
            "begin",
            "update t set n = 10",
        ],
    );
    setup(
        &mut second,
        &[
            "prepare former as select 1",
            "begin",
            "declare numbers cursor for select generate_series(1, 3)",
            "declare unused cursor for select 1",
        ],
    );
    assert_eq!(second.query("update t set n = n + v from taken() v", ""), "waits\n");
    first.query("commit", "");
    assert_eq!(second.resume(), "UPDATE 1\n");
    assert_eq!(second.query("select n from t", ""), "n\n11\n");
    assert_eq!(second.query("fetch numbers", ""), "generate_series\n2\n");
}

#[test]
fn a_context_quotes_only_the_beginning_of_a_long_statement() {
    let statement = format!("select 1 / 0, '{}'", "é".repeat(20_000));
    let block = format!(
        "do $$ declare told text; begin execute $q${statement}$q$;
         exception when others then get stacked diagnostics told = pg_exception_context;
         raise exception 'quoted: %', octet_length(told) between 16000 and 17000; end $$"
    );
    let answer = MemoryHost::default().connect().query(&block, "");
    assert!(answer.contains("quoted: t"), "{answer:.300}");
}

#[test]
fn an_index_has_to_say_whether_it_means_a_closer_overload_of_a_builtin() {
    let mut client = crate::memory_host::MemoryHost::default().connect();
    client.query("create table t (v varchar)", "");
    client.query(
        "create function upper(varchar) returns int language sql immutable as 'select 7'",
        "",
    );
    assert!(client.query("create index on t (upper(v))", "").contains("42725"));
    assert_eq!(client.query("create index on t (pg_catalog.upper(v))", ""), "CREATE INDEX\n");
}

/// Trap: a session that had not read the catalog called the built-in function.
#[test]
fn a_new_session_calls_the_function_that_fits_better_than_a_builtin() {
    let mut host = MemoryHost::default();
    host.raise_feature_level(8);
    let mut early = host.connect();
    let create = "create function round(float8, int) returns text language sql as $$select 'own'$$";
    setup(&mut host.connect(), &[create]);
    assert_eq!(early.query("select round(1, 2)", ""), "round\nown\n");
    assert_eq!(host.connect().query("select round(1, 2)", ""), "round\nown\n");
    assert_eq!(host.connect().query("select round(1.5, 2)", ""), "round\n1.50\n");
}
