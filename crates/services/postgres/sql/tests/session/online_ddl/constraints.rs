//! Deferrable keys, exclusion constraints and inheritance beside other writers, and index methods.

use crate::isolation::concurrency::{fails, run};
use crate::memory_host::MemoryHost;
use crate::schema_changes::migrations::{Nodes, clients, waits, works};

const SCHEMA: &str = "
    create table keys (n int primary key deferrable);
    create table late (n int unique deferrable initially deferred);
    create table spans (s int4range, exclude using gist (s with &&));
    insert into spans values ('[10,20)');
    create table plots (id int, x int4range, y int4range,
        exclude using gist (x with &&, y with &&));
    insert into plots values (1, '[1,2)', '[1,2)'), (2, '[1,2)', '[8,9)')";

/// Two writes that must not both commit, and the error of the second.
const COMPETITORS: [(&str, &str, &str); 3] = [
    ("insert into keys values (1)", "insert into keys values (1)", "23505"),
    ("insert into spans values ('[1,5)')", "insert into spans values ('[4,6)')", "23P01"),
    (
        "update plots set y = '[1,6)' where id = 1",
        "update plots set y = '[5,9)' where id = 2",
        "23P01",
    ),
];

#[test]
fn a_competitor_at_the_same_node_waits_and_gets_the_error_of_the_constraint() {
    for (one, other, code) in COMPETITORS {
        let (mut first, mut second) = clients(Nodes::One, SCHEMA);
        works(&mut first, &format!("begin; {one}"));
        waits(&mut second, other);
        works(&mut first, "commit");
        fails(&second.resume(), code);
    }
}

#[test]
fn a_competitor_at_another_node_cannot_commit() {
    for (one, other) in
        COMPETITORS.into_iter().flat_map(|(one, other, _)| [(one, other), (other, one)])
    {
        let (mut first, mut second) = clients(Nodes::Two, SCHEMA);
        works(&mut first, &format!("begin; {one}"));
        works(&mut second, other);
        fails(&first.query("commit", ""), "40001");
    }
}

#[test]
fn a_deferred_key_meets_the_rows_that_were_committed_meanwhile() {
    for nodes in [Nodes::One, Nodes::Two] {
        let (mut first, mut second) = clients(nodes, SCHEMA);
        works(&mut first, "begin; insert into late values (1)");
        works(&mut second, "insert into late values (1)");
        fails(&first.query("commit", ""), "23505");
    }
    let (mut first, mut second) = clients(Nodes::Two, SCHEMA);
    first.competitor = Some(Box::new(move || works(&mut second, "insert into late values (2)")));
    fails(&first.query("insert into late values (2)", ""), "23505");
}

#[test]
fn other_keys_and_disjoint_ranges_pass_each_other() {
    let (mut first, mut second) = clients(Nodes::One, SCHEMA);
    works(&mut first, "begin; insert into keys values (1); insert into spans values ('[1,5)')");
    works(&mut second, "insert into keys values (2); insert into spans values ('[30,40)')");
    works(&mut first, "commit");
    works(
        &mut first,
        "insert into spans select int4range(n, n + 1) from generate_series(50, 350) n",
    );
    let (answer, reads) = first.measure("insert into spans values ('[45,46)')");
    assert!(answer == "INSERT 0 1\n" && reads.rows < 20, "{answer}: {}", reads.rows);
}

/// Trap: the trigger's range passes its check, because its neighbour is the short-lived row.
#[test]
fn a_deleted_row_hides_no_overlap() {
    let (mut client, _) = clients(Nodes::One, SCHEMA);
    works(
        &mut client,
        "create function hide() returns trigger language plpgsql as $$ begin
            insert into spans values ('[15,16)'); delete from spans where s = '[11,12)';
            return null; end $$;
        create trigger hide before insert on spans for each row when (new.s is null)
            execute function hide()",
    );
    fails(&client.query("insert into spans values ('[11,12)'), (null)", ""), "23P01");
}

#[test]
fn deferred_triggers_that_never_end_are_stopped() {
    let (mut client, _) = clients(
        Nodes::One,
        "create table t (n int);
        create function again() returns trigger language plpgsql as
            $$ begin insert into t values (1); return null; end $$;
        create constraint trigger again after insert on t initially deferred for each row
            execute function again()",
    );
    fails(&client.query("insert into t values (1)", ""), "54001");
    run(&mut client, "select count(*) from t", "count\n0");
}

/// PostgreSQL rejects both, but earlier releases did not.
#[test]
fn a_deferrable_key_serves_foreign_keys_and_upserts() {
    let (mut client, _) = clients(Nodes::One, SCHEMA);
    works(&mut client, "insert into keys values (1); create table uses (n int references keys)");
    works(&mut client, "insert into keys values (1) on conflict (n) do update set n = 2");
    works(&mut client, "insert into uses values (2)");
    fails(&client.query("insert into uses values (1)", ""), "23503");
    fails(&client.query("delete from keys", ""), "23503");
}

#[test]
fn a_write_through_a_parent_depends_on_the_definition_of_the_child() {
    let schema = "create table p (n int); create table c () inherits (p); insert into c values (1)";
    let (mut first, mut second) = clients(Nodes::Two, schema);
    works(&mut first, "begin; update p set n = 2");
    works(&mut second, "create index on c (n)");
    fails(&first.query("commit", ""), "40001");
}

#[test]
fn a_notice_says_what_is_built_for_a_method() {
    let (mut client, _) = clients(
        Nodes::One,
        "create table t (n int, a text, w tsvector, s int4range);
        insert into t select n, n, n::text::tsvector, int4range(n, n + 1)
            from generate_series(1, 300) n",
    );
    for (index, built, condition, is_used) in [
        ("brin (n)", "as a B-tree", "n < 2", true),
        ("hash (a)", "on hashes", "a in ('1', 'b')", true),
        ("gist (w)", "as a GIN index", "w @@ '1'", true),
        ("gist (s)", "not built", "s = '[1,2)'", false),
    ] {
        let answer = client.query(&format!("create index on t using {index}"), "");
        assert!(answer.starts_with("NOTICE") && answer.contains(built), "{answer}");
        let (answer, reads) = client.measure(&format!("select n from t where {condition}"));
        assert_eq!((answer.as_str(), reads.rows < 200), ("n\n1\n", is_used), "{index}");
    }
}

#[test]
fn the_previous_feature_level_keeps_its_definitions() {
    let mut host = MemoryHost::default();
    host.set_feature_level(5);
    let mut client = host.connect();
    works(
        &mut client,
        "create table p (n int) partition by list (n);
        create table t (n int, s int4range, w tsvector);
        create index on t using gist (w); create index on t using hash (n);
        create function f() returns trigger language plpgsql as 'begin return null; end'",
    );
    for statement in [
        "create table c () inherits (t)",
        "create index on t using gist (s)",
        "alter table t add exclude using gist (s with &&)",
        "create constraint trigger f after insert on t for each row execute function f()",
        "create trigger f after insert on p referencing new table as n execute function f()",
    ] {
        fails(&client.query(statement, ""), "0A000");
    }
    let added = client.query("alter table t add constraint old unique (n) initially deferred", "");
    assert!(added.starts_with("WARNING"), "{added}");
    host.set_feature_level(6);
    assert!(client.query("begin; set constraints old deferred", "").contains("WARNING"));
    fails(&client.query("insert into t values (1), (1)", ""), "23505");
}
