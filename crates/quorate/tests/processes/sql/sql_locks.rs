//! Locks that clients of different nodes ask for.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use crate::ports::free_offset;
use crate::running::{Running, Scratch, TIMEOUT, send};
use crate::sql_session::SqlSession;

const JOBS: usize = 400;
const WORKERS: usize = 6;
/// So many jobs are done when a node is killed.
const KILLED_AFTER: usize = 120;

const TAKE: &str = "delete from jobs where id in \
                    (select id from jobs order by id for update skip locked limit 1) returning id";
const CHOOSE: &str = "select id from jobs order by id limit 1 for update skip locked";

/// Which jobs were done how often.
#[derive(Default)]
struct Ledger {
    done: Mutex<BTreeMap<String, usize>>,
    /// The connection broke before the answer.
    doubtful: AtomicUsize,
    errors: Mutex<BTreeSet<String>>,
}

impl Ledger {
    fn count(&self) -> usize {
        self.done.lock().expect("no worker panics").values().sum()
    }

    fn note(&self, job: &str) {
        *self.done.lock().expect("no worker panics").entry(job.to_owned()).or_default() += 1;
    }

    /// Takes jobs until there are none. Every other worker holds a job for a while.
    fn work(&self, session: &mut SqlSession, holds: bool) -> io::Result<()> {
        loop {
            let job = if holds { self.hold_one(session)? } else { session.ask(TAKE)? };
            match job.as_deref() {
                Ok([job]) => self.note(job),
                Ok([]) if session.ask("select count(*) from jobs")? == Ok(vec!["0".into()]) => {
                    return Ok(());
                }
                Ok(_) => std::thread::sleep(Duration::from_millis(20)),
                Err(code) => {
                    self.errors.lock().expect("no worker panics").insert(code.clone());
                    session.ask("rollback")?.expect("it always works");
                }
            }
        }
    }

    fn hold_one(&self, session: &mut SqlSession) -> io::Result<Result<Vec<String>, String>> {
        session.ask("begin")?.expect("it always works");
        let chosen = session.ask(CHOOSE)?;
        let Ok([job]) = chosen.as_deref() else {
            session.ask("rollback")?.expect("it always works");
            return Ok(chosen);
        };
        std::thread::sleep(Duration::from_millis(5));
        let deleted = session.ask(&format!("delete from jobs where id = {job}"))?;
        let committed = match deleted {
            Ok(_) => session.ask("commit")?,
            error => error,
        };
        Ok(committed.and(chosen))
    }
}

#[test]
#[ignore = "processes"]
fn a_queue_hands_out_each_job_once_though_a_node_is_killed() {
    let scratch = Scratch::new("sql-queue");
    let mut dev =
        Running::start(&["dev", "--json", "--offset", &free_offset(3).to_string()], &scratch.0);
    let members = dev.members();
    let mut first = SqlSession::open(&members[0].postgres).expect("it listens");
    let made = first.ask(&format!(
        "create table jobs (id int primary key); \
         insert into jobs select generate_series(1, {JOBS})"
    ));
    made.expect("it answers").expect("it is right");
    let ledger = Ledger::default();
    std::thread::scope(|scope| {
        for worker in 0..WORKERS {
            let (ledger, members) = (&ledger, &members);
            scope.spawn(move || {
                let give_up = Instant::now() + TIMEOUT;
                for node in worker.. {
                    assert!(Instant::now() < give_up, "worker {worker} does not come to an end");
                    let address = &members[node % members.len()].postgres;
                    let Ok(mut session) = SqlSession::open(address) else { continue };
                    match ledger.work(&mut session, worker % 2 == 0) {
                        Ok(()) => return,
                        Err(_) => _ = ledger.doubtful.fetch_add(1, Ordering::Relaxed),
                    }
                }
            });
        }
        let give_up = Instant::now() + TIMEOUT;
        while ledger.count() < KILLED_AFTER {
            assert!(Instant::now() < give_up, "{} jobs were done", ledger.count());
            std::thread::sleep(Duration::from_millis(5));
        }
        send("-KILL", &members[2].process_id);
    });
    let errors = ledger.errors.into_inner().expect("no worker panics");
    assert!(errors.is_empty(), "{errors:?}");
    let done = ledger.done.into_inner().expect("no worker panics");
    let twice: Vec<_> = done.iter().filter(|(_, times)| **times > 1).collect();
    assert!(twice.is_empty(), "{twice:?}");
    let missing = JOBS - done.len();
    let doubtful = ledger.doubtful.into_inner();
    assert!(missing <= doubtful, "{missing} jobs are missing, {doubtful} connections broke");
}

fn ask(session: &mut SqlSession, text: &str) -> Result<Vec<String>, String> {
    session.ask(text).expect("the connection stays")
}

#[test]
#[ignore = "processes"]
fn all_nodes_know_the_locks_of_clients() {
    let scratch = Scratch::new("sql-locks");
    let mut dev =
        Running::start(&["dev", "--json", "--offset", &free_offset(3).to_string()], &scratch.0);
    let members = dev.members();
    let open = |node: usize| SqlSession::open(&members[node].postgres).expect("it listens");
    let (mut one, mut other, mut third) = (open(0), open(1), open(2));
    ask(&mut one, "create table t (a int primary key); insert into t values (1), (2)").unwrap();

    let taken = ["t".to_owned()];
    let free = ["f".to_owned()];
    assert_eq!(ask(&mut one, "select pg_try_advisory_lock(1)").unwrap(), taken);
    assert_eq!(ask(&mut other, "select pg_try_advisory_lock(1)").unwrap(), free);
    ask(&mut other, "set lock_timeout = 200").unwrap();
    assert_eq!(ask(&mut other, "select pg_advisory_lock(1)"), Err("55P03".into()));
    ask(&mut one, "select pg_advisory_unlock(1)").unwrap();
    ask(&mut other, "reset lock_timeout; select pg_advisory_lock(1)").unwrap();

    // Each waits for the other.
    ask(&mut one, "begin; select * from t where a = 1 for update").unwrap();
    ask(&mut other, "begin; select * from t where a = 2 for update").unwrap();
    let nowait = "select * from t where a = 1 for update nowait";
    assert_eq!(ask(&mut third, nowait), Err("55P03".into()));
    let (one, other) = std::thread::scope(|scope| {
        let waiting = scope.spawn(|| {
            let got = ask(&mut one, "select * from t where a = 2 for update");
            ask(&mut one, "rollback").unwrap();
            (got, one)
        });
        std::thread::sleep(Duration::from_millis(300));
        let got = ask(&mut other, "select * from t where a = 1 for update");
        ask(&mut other, "rollback").unwrap();
        let (first, one) = waiting.join().expect("it ends");
        let deadlocks = [&first, &got].into_iter().filter(|got| **got == Err("40P01".into()));
        assert_eq!(deadlocks.count(), 1, "{first:?} {got:?}");
        (one, other)
    });
    drop(one);

    // What a session has locked is free once it has left.
    drop(other);
    let give_up = Instant::now() + TIMEOUT;
    while ask(&mut third, "select pg_try_advisory_lock(1)").unwrap() != taken {
        assert!(Instant::now() < give_up, "the lock outlives its session");
        std::thread::sleep(Duration::from_millis(10));
    }
}
