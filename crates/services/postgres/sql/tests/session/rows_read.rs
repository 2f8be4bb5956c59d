//! Writes and locks read what they touch, however many rows there are.

use crate::memory_host::MemoryHost;

#[test]
fn a_deferred_foreign_key_reads_no_siblings() {
    let mut client = MemoryHost::default().connect();
    client.measure(
        "create table shops (id int primary key); insert into shops values (1);
         create table sales (id int primary key, shop int);
         insert into sales select g, 1 from generate_series(1, 300) g;
         alter table sales add foreign key (shop) references shops deferrable initially deferred",
    );
    let (_, reads) = client.measure("insert into sales values (0, 1)");
    assert!(reads.rows < 5, "{reads:?}");
    client.measure("insert into sales values (-1, 2); delete from sales where id = -1");
    assert!(client.query("insert into sales values (-1, 2)", "").contains("23503"));
}

#[test]
fn an_index_serves_a_char_whose_type_has_lost_its_length() {
    let mut client = MemoryHost::default().connect();
    client.measure(
        "create table short (k char(5) primary key); create table long (k char(8) primary key);
         insert into short select generate_series(1, 300); insert into long table short;
         create view both_sides as table short union all table long",
    );
    for condition in ["k = '7 '", "k in ('7', '8')", "k = any (array['7'::char(2)])"] {
        for table in ["short", "both_sides"] {
            let (_, reads) = client.measure(&format!("select * from {table} where {condition}"));
            assert!(reads.rows < 10, "{table}, {condition}: {reads:?}");
        }
    }
}

const LOCKING_TRIGGER: &str = "
    create table stock (id int primary key); insert into stock select generate_series(1, 100);
    create table sold (id int);
    create function look() returns trigger language plpgsql as $$
    begin perform from stock where id = new.id for MODE; return new; end $$;
    create trigger look before insert on sold for each row execute function look()";

#[test]
fn a_trigger_that_locks_rows_one_by_one_runs_a_few_times() {
    for mode in ["update", "no key update", "share", "key share"] {
        let mut host = MemoryHost::with_shared_locks();
        let (mut client, mut other) = (host.connect(), host.another_node().connect());
        client.measure(&LOCKING_TRIGGER.replace("MODE", mode));
        let (_, reads) = client.measure("begin; insert into sold select generate_series(1, 100)");
        assert!(reads.rows < 1000, "{mode}: {reads:?}");
        let free = other.query("select id from stock for update skip locked", "");
        assert_eq!(free, "id\n", "{mode}: the leader knows all locks");
    }
}

#[test]
fn a_postponed_lock_waits_for_its_holder() {
    let mut host = MemoryHost::with_shared_locks();
    let (mut client, mut other) = (host.connect(), host.another_node().connect());
    client.measure(&LOCKING_TRIGGER.replace("MODE", "update"));
    other.measure("begin; select from stock where id = 90 for update");
    assert_eq!(client.query("insert into sold select generate_series(1, 100)", ""), "waits\n");
    other.measure("commit");
    assert_eq!(client.resume(), "INSERT 0 100\n");
    assert_eq!(client.query("select count(*) from sold", ""), "count\n100\n");
}

#[test]
fn subqueries_in_the_expressions_of_a_function_use_indexes() {
    let mut client = MemoryHost::default().connect();
    client.measure(
        "create table t (id int primary key, n int);
         insert into t select g, g from generate_series(1, 300) g;
         create function look(key int) returns int language plpgsql as $$ begin
           if exists (select from t where id = key) then
             return (select n from t where id = key);
           end if;
           return 0;
         end $$;
         create function find(key int) returns int return (select n from t where id = key)",
    );
    for (statement, expected) in
        [("select look(7), look(0)", "look|look\n7|0\n"), ("select find(7)", "find\n7\n")]
    {
        let (answer, reads) = client.measure(statement);
        assert_eq!(answer, expected);
        assert!(reads.rows < 10, "{statement}: {reads:?}");
    }
}

/// The rows of a `day` are neighbours, and those of a `shop` are not.
fn sales(id_type: &str, id: &str) -> String {
    format!(
        "create table sales (id {id_type} primary key, day int, shop int, cents int);
         insert into sales select {id}, g / 300, g % 10, g from generate_series(0, 2999) g;
         create index on sales (day); create index on sales (shop)"
    )
}

#[test]
fn neighbouring_rows_of_an_index_are_scanned_and_far_ones_are_not() {
    for (id_type, id, gets_max) in [("int", "g", 5), ("text", "(10000 + g) || '-sale'", 90)] {
        let mut client = MemoryHost::default().connect();
        client.measure(&sales(id_type, id));
        let (answer, reads) = client.measure("select sum(cents) from sales where day = 1");
        assert_eq!(answer, format!("sum\n{}\n", (300..600).sum::<i32>()));
        assert!(reads.gets < gets_max && reads.rows < 1000, "{id_type}: {reads:?}");
        let (answer, reads) = client.measure("select sum(cents) from sales where shop = 0");
        assert_eq!(answer, format!("sum\n{}\n", (0..3000).step_by(10).sum::<i32>()));
        assert!(reads.gets > 280 && reads.rows < 1000, "{id_type}: {reads:?}");
    }
}

#[test]
fn a_scan_of_neighbours_shows_own_writes_and_depends_only_on_the_named_rows() {
    let mut host = MemoryHost::default();
    let (mut client, mut other) = (host.connect(), host.connect());
    client.measure(&sales("int", "g"));
    client.measure("update sales set day = -1, cents = 1 where id < 60 and id % 2 = 0");
    for (changed, end) in [(21, "COMMIT"), (22, "40001")] {
        client.measure("begin isolation level serializable");
        client.measure("update sales set cents = 101 where id = 10");
        let (answer, reads) = client.measure("select sum(cents) from sales where day = -1");
        assert_eq!(answer, "sum\n130\n");
        assert!(reads.gets < 5, "{reads:?}");
        other.measure(&format!("update sales set cents = 7 where id = {changed}"));
        assert!(client.query("commit", "").contains(end), "row {changed}");
    }
}
