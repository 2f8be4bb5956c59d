//! Cursors and loops read what is fetched, and see the rows as they were when they were opened.

use sql::{Request, Step};

use crate::memory_host::{Client, MemoryHost};

fn table(host: &mut MemoryHost) -> Client {
    let mut client = host.connect();
    client.measure(
        "create table t (id int primary key, n int, body text); create index on t (n);
         insert into t select g, g from generate_series(1, 1000) g;
         create table other (n int);
         create function opened() returns refcursor language plpgsql as $$
         declare c refcursor := 'c';
         begin open c for select id, n from t order by id; return c; end $$",
    );
    client
}

const OPENINGS: [&str; 2] =
    ["declare c cursor for select id, n from t order by id", "select opened()"];

#[test]
fn a_write_leaves_the_rest_of_a_cursor_unread() {
    let mut client = table(&mut MemoryHost::default());
    for open in OPENINGS {
        let (answer, reads) = client.measure(&format!(
            "begin; {open}; move 10 from c; update t set n = 0 where id = 30; savepoint s;
             move 19 from c; fetch c; commit"
        ));
        assert!(answer.contains("30|30\n") && reads.rows < 100, "{open}: {answer} {reads:?}");
        client.measure("update t set n = id");
    }
}

#[test]
fn no_uuid_comes_twice_beside_a_loop_or_after_setseed() {
    let mut client = table(&mut MemoryHost::default());
    client.measure(
        "create table ids (id uuid);
         do $$ declare r record; begin
           for r in select gen_random_uuid() as id from t loop
             insert into ids values (r.id), (gen_random_uuid());
           end loop;
         end $$",
    );
    for _ in 0..2 {
        client.measure("select setseed(0.5); insert into ids select gen_random_uuid()");
    }
    let (answer, _) = client.measure("select count(*), count(distinct id) from ids");
    assert!(answer.contains("2002|2002\n"), "{answer}");
}

#[test]
fn a_suspended_portal_goes_on_after_a_write() {
    let mut client = table(&mut MemoryHost::default());
    client.measure("begin");
    let (portal, statement) = ("p".to_owned(), "s".to_owned());
    let (text, parameter_types) = ("select id from t".to_owned(), Vec::new());
    client.request(Request::Parse { statement: statement.clone(), text, parameter_types });
    let (parameters, parameter_formats, result_formats) = Default::default();
    client.request(Request::Bind {
        portal,
        statement,
        parameters,
        parameter_formats,
        result_formats,
    });
    let rows = |client: &mut Client, row_limit| {
        let portal = "p".to_owned();
        let steps = client.request(Request::Execute { portal, row_limit, sync_follows: false });
        steps.iter().filter(|step| matches!(step, Step::Row(_))).count()
    };
    assert_eq!(rows(&mut client, 10), 10);
    let (_, reads) = client.measure("delete from t where id = 500");
    assert!(reads.rows < 10, "{reads:?}");
    assert_eq!(rows(&mut client, 0), 990);
}

#[test]
fn a_program_that_begins_again_fetches_the_same_rows() {
    let mut host = MemoryHost::default();
    let (mut client, mut other) = (table(&mut host), host.connect());
    other.measure("begin; update t set n = 0 where id = 1");
    client.measure("begin; select opened(); move 5 from c");
    let program = "do $$ declare c refcursor := 'c'; r record; begin
                     move forward 99 from c; fetch c into r; update t set n = r.id where id = 1;
                   end $$";
    assert_eq!(client.query(program, ""), "waits\n");
    other.measure("commit");
    assert_eq!(client.resume(), "DO\n");
    let (answer, _) = client.measure("select n from t where id = 1; fetch c");
    assert_eq!(answer, "n\n105\nid|n\n106|106\n");
}

#[test]
fn a_loop_that_leaves_early_reads_few_rows() {
    let mut client = table(&mut MemoryHost::default());
    for head in [
        "for r in select * from t order by id loop",
        "for r in execute 'select * from t where id <> $1' using 0 loop",
        "for r in select a.id from t a join t b on b.id = a.n where now() is not null loop",
        "for r in c loop",
        "open c; loop fetch c into r;",
    ] {
        let (_, reads) = client.measure(&format!(
            "do $$ declare r record; c cursor for select * from t; begin
             {head} insert into other values (r.id); exit when r.id > 10; end loop; end $$"
        ));
        assert!(reads.rows < 400, "{head}: {reads:?}");
    }
}

/// Each query is compared with what it gave just before the cursor was opened.
#[test]
#[ignore = "slow"]
fn a_cursor_sees_no_later_change() {
    let queries = [
        "select id, n, length(body) from t order by id",
        "select id from t where n > 700 order by n desc",
        "select a.id, b.n from t a left join t b on b.n = a.id + 1 order by a.id",
        "select id, (select n from t b where b.id = 1001 - a.id), to_timestamp(id)::text from t a",
        "select id, total() from t where id % 100 = 0",
    ];
    for (holds_rows, gives_way_after) in [(false, None), (true, None), (false, Some(40))] {
        let mut host = MemoryHost::default();
        let mut other = table(&mut host);
        other.measure(
            "create function total() returns bigint stable return (select max(id) from t);
             delete from t where id between 100 and 900",
        );
        (host.holds_rows, host.gives_way_after) = (holds_rows, gives_way_after);
        let mut client = host.connect();
        for query in &queries[..if holds_rows { 2 } else { queries.len() }] {
            client.measure(
                "begin; update t set n = -n where id in (5, 950); delete from t where id = 960;
                 update t set body = repeat('x', 300000) where id = 970",
            );
            let expected = client.measure(query).0;
            client.measure(&format!("declare c cursor for {query}"));
            let mut fetched = client.measure("fetch 2 from c").0;
            for change in [
                "savepoint s; update t set n = n + 1, body = 'y' where id between 940 and 980",
                "insert into t values (960, 960), (2000, 800); set timezone = 'Asia/Tokyo'",
                "rollback to s",
                "delete from t where id between 965 and 975; alter table t add extra int",
                "truncate t",
            ] {
                client.measure(change);
                let next = client.measure("fetch 1 from c").0;
                fetched.push_str(next.split_once('\n').unwrap().1);
            }
            fetched.push_str(client.measure("fetch all from c").0.split_once('\n').unwrap().1);
            assert_eq!(fetched, expected, "{query}");
            client.measure("rollback");
        }
    }
}

#[test]
fn a_cursor_sees_no_later_commit_and_later_statements_do() {
    for open in OPENINGS {
        let mut host = MemoryHost::default();
        let (mut client, mut other) = (table(&mut host), host.connect());
        client.measure(&format!("begin; {open}; insert into other values (1)"));
        other.measure("delete from t where id > 500");
        assert_eq!(client.measure("select max(id) from t").0, "max\n500\n");
        assert_eq!(client.measure("fetch absolute 900 from c").0, "id|n\n900|900\n");
        assert_eq!(client.measure("select max(id) from t; commit").0, "max\n500\nCOMMIT\n");
    }
}

#[test]
fn a_loop_sees_none_of_its_own_writes() {
    // With many earlier writes, the loop reads ahead before it copies them.
    for earlier in [3, 1000] {
        let mut client = table(&mut MemoryHost::default());
        let (answer, _) = client.measure(&format!(
            "do $$ declare r record; total int := 0; begin
               update t set n = 0 where id > 1000 - {earlier};
               for r in select * from t where id > 700 order by id loop
                 total := total + r.n + 1;
                 insert into t values (r.id + 1000, 7);
                 begin
                   delete from t where id = r.id + 100;
                   perform 1 / (r.id % 2);
                 exception when division_by_zero then end;
               end loop;
               insert into other values (total);
             end $$; select n from other"
        ));
        let total = 300 + (701..=1000 - earlier).sum::<i32>();
        assert_eq!(answer, format!("DO\nn\n{total}\n"));
    }
}

#[test]
fn a_serializable_cursor_conflicts_with_what_it_fetches_after_a_write() {
    for open in OPENINGS {
        for (changed, conflicts) in [(1, true), (200, true), (999, false)] {
            let mut host = MemoryHost::default();
            let (mut client, mut other) = (table(&mut host), host.connect());
            client.measure(&format!(
                "begin isolation level serializable; {open}; fetch c; insert into other values (1)"
            ));
            other.measure(&format!("delete from t where id = {changed}"));
            assert_eq!(client.measure("fetch absolute 200 from c").0, "id|n\n200|200\n");
            assert_eq!(client.query("commit", "").contains("40001"), conflicts, "{changed}");
        }
    }
}

#[test]
fn a_cursor_that_has_failed_skips_no_row_after_a_rollback() {
    let mut client = table(&mut MemoryHost::default());
    client.measure("begin; declare c cursor for select 1 / (id - 500) from t; savepoint s");
    for _ in 0..2 {
        assert!(client.query("fetch all from c", "").contains("22012"));
        client.measure("rollback to s; select 1");
    }
}

#[test]
fn a_cursor_whose_snapshot_is_held_reads_nothing_ahead() {
    let mut client = table(&mut MemoryHost::default());
    client.measure(&format!("begin; {}; fetch c; delete from t where id = 1000", OPENINGS[0]));
    client.pass_time(100 * sql::limits::CURSOR_SNAPSHOT_MICROS);
    assert_eq!(client.measure("select 1").1.rows, 0);
    assert_eq!(client.measure("fetch last from c").0, "id|n\n1000|1000\n");
}

fn without_holds() -> MemoryHost {
    let host = MemoryHost::default();
    host.set_feature_level(sql_rows::limits::STAGES_LEVEL - 1);
    host
}

#[test]
fn a_cursor_reads_its_rest_before_its_snapshot_gets_too_old() {
    for open in OPENINGS {
        let mut client = table(&mut without_holds());
        client.measure(&format!("begin; {open}; fetch c; delete from t where id = 1000"));
        client.pass_time(sql::limits::CURSOR_SNAPSHOT_MICROS - 1000);
        assert_eq!(client.measure("select 1").1.rows, 0);
        client.pass_time(1000);
        assert!(client.measure("select 1").1.rows > 900);
        let (answer, reads) = client.measure("fetch last from c");
        assert_eq!((answer.as_str(), reads.rows), ("id|n\n1000|1000\n", 0));
    }
}

#[test]
fn rows_before_one_that_fails_are_fetched_also_after_the_rest_was_read() {
    let mut client = table(&mut without_holds());
    client.measure(
        "begin; declare c cursor for select id, 1 / (id - 500) from t order by id; fetch c;
         insert into other values (1)",
    );
    client.pass_time(sql::limits::CURSOR_SNAPSHOT_MICROS);
    client.measure("move 100 from c");
    assert!(client.query("fetch c", "").contains("102|0"));
    assert!(client.query("move 600 from c", "").contains("22012"));
}
