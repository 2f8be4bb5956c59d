//! Seeded schedules at READ COMMITTED: without a fault no commit is refused, and all waits end.
//!
//! This host replays nothing, so a lock that ends early shows as a refused commit.

use mutants::{ShrunkThresholds, Threshold};

use super::clusters;
use crate::isolation::concurrency::run;
use crate::memory_host::Client;

const SEEDS: u64 = 3;
const STEPS: usize = 120;
const TABLES: &str = "
    create table p (id int primary key, n int);
    create table c (id int primary key, p int references p on delete cascade, n int);
    insert into p select generate_series(0, 11); insert into c select id, id from p";
/// `#` stands for a number.
const STATEMENTS: [&str; 14] = [
    "update p set n = # where id = #",
    "update p set n = # where id % 3 = # % 3",
    "update c set n = # where id > #",
    "delete from p where id = #",
    "delete from p where id % 4 = # % 4",
    "delete from p where id = (select id from p limit 1 for update skip locked)",
    "insert into p select generate_series(0, #) on conflict do nothing",
    "insert into p select generate_series(#, 11) on conflict (id) do update set n = #",
    "insert into c select id, id from p where id < # on conflict do nothing",
    "select from p where id = # for update; select from c where p = #",
    "select from p where id > # for share",
    "savepoint s; delete from p where id > #; rollback to s",
    "commit; begin",
    "commit; begin",
];

/// Returns whether the client waits.
fn step(client: &mut Client, is_waiting: bool, statement: &str, log: &mut String) -> bool {
    let answer = if is_waiting { client.resume() } else { client.query(statement, "") };
    *log += &format!("{} {answer:?}\n", if is_waiting { "…" } else { statement });
    if answer.contains("ERROR") {
        assert!(answer.contains("40P01") || answer.contains("23503"), "{log}");
        client.measure("rollback; begin");
    }
    answer.ends_with("waits\n")
}

#[test]
fn no_commit_is_refused() {
    for seed in 0..SEEDS {
        let mut state = seed;
        let mut below = |end: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) as usize % end
        };
        let many = [2, 1, 4, 100][seed as usize % 4];
        let mut thresholds = vec![(Threshold::ReservedRows, many)];
        if seed % 3 > 0 {
            thresholds.extend([(Threshold::SpilledWriteBytes, 70), (Threshold::StagedKeys, 3)]);
        }
        let _shrunk = ShrunkThresholds::new(&thresholds.into_iter().collect());
        for mut clients in clusters::<3>(TABLES) {
            let (mut waiting, mut log) = ([false; 3], format!("seed {seed}\n"));
            clients.iter_mut().for_each(|client| _ = client.measure("begin"));
            for number in 0..STEPS + 30 {
                let (at, statement) = match number < STEPS {
                    true => (below(3), STATEMENTS[below(STATEMENTS.len())]),
                    false => (number % 3, "commit; begin"),
                };
                let statement = statement.replace('#', &below(12).to_string());
                log += &format!("{at}: ");
                waiting[at] = step(&mut clients[at], waiting[at], &statement, &mut log);
            }
            assert_eq!(waiting, [false; 3], "{log}");
            run(&mut clients[0], "select id from c where p not in (select id from p)", "id");
        }
    }
}
