//! Schema changes and writers that wait for those of other nodes.

use std::io::Write;
use std::net::TcpStream;
use std::time::{Duration, Instant};

use crate::ports::free_offset;
use crate::running::{Announced, Running, Scratch, TIMEOUT, send};
use crate::sql_session::{Answer, SqlSession};

#[track_caller]
fn ask(session: &mut SqlSession, text: &str) -> Answer {
    session.ask(text).expect("the connection stays")
}

#[track_caller]
fn works(session: &mut SqlSession, text: &str) -> String {
    ask(session, text).unwrap_or_else(|code| panic!("{text}: {code}")).join(" ")
}

fn open(member: &Announced) -> SqlSession {
    SqlSession::open(&member.postgres).expect("it listens")
}

/// Sends a statement that has to wait, and returns its answer once `meanwhile` has run.
fn waiting(
    member: &Announced,
    session: &mut SqlSession,
    text: &str,
    meanwhile: impl FnOnce(),
) -> Answer {
    let process = works(session, "select pg_backend_pid()");
    let waits = format!("select pg_isolation_test_session_is_blocked({process}, '{{}}')");
    std::thread::scope(|scope| {
        let answer = scope.spawn(|| ask(session, text));
        let (mut observer, give_up) = (open(member), Instant::now() + TIMEOUT);
        while works(&mut observer, &waits) != "t" {
            assert!(!answer.is_finished() && Instant::now() < give_up, "{text} does not wait");
            std::thread::sleep(Duration::from_millis(10));
        }
        meanwhile();
        answer.join().expect("it ends")
    })
}

#[test]
#[ignore = "processes"]
fn writers_of_other_nodes_wait_for_a_migration() {
    let scratch = Scratch::new("sql-migrations");
    let mut dev =
        Running::start(&["dev", "--json", "--offset", &free_offset(3).to_string()], &scratch.0);
    let members = dev.members();
    let (mut migration, mut writer) = (open(&members[0]), open(&members[1]));
    works(&mut migration, "create table t (id serial primary key, x int)");
    works(&mut migration, "create table u (id int primary key); insert into u values (1)");
    works(&mut migration, "insert into t (x) values (1)");

    works(&mut writer, "begin; insert into t (x) values (2)");
    let altered = waiting(&members[2], &mut migration, "begin; alter table t add y int", || {
        works(&mut writer, "commit");
    });
    assert_eq!(altered, Ok(Vec::new()));
    // Numbers of a sequence are committed meanwhile, and end no reservation.
    works(&mut migration, "insert into t (x) values (3)");
    let raised = waiting(&members[1], &mut writer, "update t set x = x + 1 where id = 2", || {
        works(&mut migration, "update t set y = x; alter table t drop x");
        works(&mut migration, "alter table t rename y to x; commit");
    });
    assert_eq!(raised, Ok(Vec::new()));
    let rows = "update t set x = x - 1 where id = 2; select * from t order by id";
    assert_eq!(works(&mut writer, rows), "1|1 2|2 3|3");

    works(&mut migration, "begin; alter sequence t_id_seq restart with 50");
    let next = "select nextval('t_id_seq')";
    let number = waiting(&members[1], &mut writer, next, || {
        works(&mut migration, &format!("{next}; commit"));
    });
    assert_eq!(number, Ok(vec!["51".into()]));

    // The wait ends as other waits for locks do, and ROLLBACK TO does not end it.
    works(&mut migration, "begin; savepoint s; truncate t; rollback to s");
    let insert = "insert into t values (4, 4)";
    for (setting, code) in [("lock_timeout", "55P03"), ("statement_timeout", "57014")] {
        works(&mut writer, &format!("set {setting} = 500"));
        assert_eq!(ask(&mut writer, insert), Err(code.into()));
        works(&mut writer, "reset all");
    }
    let cancel =
        format!("select pg_cancel_backend({})", works(&mut writer, "select pg_backend_pid()"));
    let cancelled = waiting(&members[1], &mut writer, insert, || {
        works(&mut open(&members[2]), &cancel);
    });
    assert_eq!(cancelled, Err("57014".into()));

    // A waiting writer holds a row that the migration wants.
    works(&mut writer, "begin; select from u for update");
    let committed = waiting(&members[1], &mut writer, &format!("{insert}; commit"), || {
        assert_eq!(ask(&mut migration, "select from u for update"), Err("40P01".into()));
        works(&mut migration, "rollback");
    });
    assert_eq!(committed, Ok(Vec::new()));

    // The holder's node is paused, and loses its lock.
    works(&mut migration, "begin; alter table t rename to old");
    works(&mut migration, "create table t as select * from old; select count(*) from t");
    works(&mut migration, "drop table old");
    send("-STOP", &members[0].process_id);
    let inserted = ask(&mut writer, "insert into t values (5, 5)");
    send("-CONT", &members[0].process_id);
    assert_eq!(inserted, Ok(Vec::new()));
    assert_eq!(ask(&mut migration, "commit"), Err("40001".into()));
    assert_eq!(works(&mut migration, "select sum(x) from t"), "15");
}

#[test]
#[ignore = "processes"]
fn a_writer_waits_for_one_of_another_node_and_a_third_node_names_that() {
    let scratch = Scratch::new("sql-blockers");
    let mut dev =
        Running::start(&["dev", "--json", "--offset", &free_offset(3).to_string()], &scratch.0);
    let members = dev.members();
    let [mut holder, mut writer, mut operator] = [0, 1, 2].map(|node| open(&members[node]));
    works(&mut holder, "create table t (id int primary key, n int); insert into t values (1, 0)");
    let [holding, writing] =
        [&mut holder, &mut writer].map(|session| works(session, "select pg_backend_pid()"));
    let raise = "update t set n = n + 1 returning n";
    works(&mut holder, &format!("begin; {raise}"));

    let cancel = writer.cancel_request();
    let cancelled = waiting(&members[2], &mut writer, raise, || {
        let blocked = "select pid, pg_blocking_pids(pid), wait_event, query from pg_stat_activity
                       where wait_event_type = 'Lock'";
        let expected = format!("{writing}|{{{holding}}}|transactionid|{raise}");
        assert_eq!(works(&mut operator, blocked), expected);
        let pairs = "select waits.pid, has.pid from pg_locks waits join pg_locks has
                     using (transactionid) where has.granted and not waits.granted";
        assert_eq!(works(&mut operator, pairs), format!("{writing}|{holding}"));
        let rows =
            "select relation::regclass, classid is null from pg_locks where locktype = 'tuple'";
        assert_eq!(works(&mut operator, rows), "t|t");
        let mut third = TcpStream::connect(&members[2].postgres).expect("it listens");
        third.write_all(&cancel).expect("it reads");
    });
    assert_eq!(cancelled, Err("57014".into()));

    let raised = waiting(&members[2], &mut writer, raise, || _ = works(&mut holder, "commit"));
    assert_eq!(raised, Ok(vec!["2".into()]));
    works(&mut holder, &format!("begin; {raise}"));
    let raised = waiting(&members[2], &mut writer, raise, || {
        assert_eq!(works(&mut operator, &format!("select pg_terminate_backend({holding})")), "t");
    });
    assert_eq!(raised, Ok(vec!["3".into()]));
}
