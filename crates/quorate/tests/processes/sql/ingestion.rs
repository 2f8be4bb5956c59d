//! Real nodes are killed while they ingest new tables and indexes, and are restored afterwards.

use std::time::{Duration, Instant};

use crate::running::{Scratch, TIMEOUT};
use crate::sql_session::SqlSession;
use crate::status::{Cluster, POSTGRES};

/// Each transaction below then needs several log entries.
const ROWS: usize = 6_000;
const LOG_BYTES: &str = "quorate_log_write_bytes_sum";

/// Each fills new storages, and gives the table an index with this name.
fn migrations(index: &str) -> [String; 3] {
    let create = format!("create index {index} on t (name)");
    [
        create.clone(),
        format!("alter table t alter n type numeric using n + 0; {create}"),
        format!(
            "create table new (id int primary key, n int, name text); \
             insert into new select * from t; drop table t; alter table new rename to t; {create}"
        ),
    ]
}

/// Repeats a statement until the node answers it.
fn ask(cluster: &Cluster, node: usize, text: &str) -> Vec<String> {
    let give_up = Instant::now() + TIMEOUT;
    loop {
        match SqlSession::open(&cluster.port(node, POSTGRES)).and_then(|mut one| one.ask(text)) {
            Ok(Ok(rows)) => return rows,
            failed => assert!(Instant::now() < give_up, "{text}: {failed:?}"),
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Checks the table and its index, if it has one. Returns whether it has.
fn check(cluster: &Cluster, node: usize, index: &str) -> bool {
    let expected = [format!("{ROWS}|{}", ROWS * (ROWS + 1) / 2)];
    assert_eq!(ask(cluster, node, "select count(*), sum(n) from t"), expected);
    let exists = ask(cluster, node, &format!("select to_regclass('{index}') is not null")) == ["t"];
    if exists {
        // The planner uses the index only for a small part of the table.
        let part = |ends: &[char]| {
            format!("select n from t where name between '{}' and '{}'", ends[0], ends[1])
        };
        let digits: Vec<char> = ('0'..='9').chain('a'..='g').collect();
        let rows = Vec::from_iter(digits.windows(2).map(part)).join(" union all ");
        let plan = ask(cluster, node, &format!("explain {rows}")).concat();
        assert!(plan.contains(index) && !plan.contains("Seq Scan"), "{plan}");
        assert_eq!(
            ask(cluster, node, &format!("select count(*), sum(n) from ({rows}) r")),
            expected
        );
    }
    exists
}

/// Kills a node once it has logged so many bytes of a migration at node 0. Returns whether the
/// migration was acknowledged.
fn migrate_and_kill(cluster: &mut Cluster, migration: &str, victim: usize, bytes: f64) -> bool {
    let mut session = SqlSession::open(&cluster.port(0, POSTGRES)).expect("it listens");
    assert_eq!(session.ask(&format!("begin; {migration}")).expect("it answers"), Ok(Vec::new()));
    let logged = cluster.metric(victim, LOG_BYTES);
    std::thread::scope(|scope| {
        let commit = scope.spawn(|| session.ask("commit"));
        while !commit.is_finished() && cluster.metric(victim, LOG_BYTES) < logged + bytes {}
        cluster.restart(victim);
        commit.join().expect("it ends").is_ok_and(|answer| answer.is_ok())
    })
}

#[test]
#[ignore = "processes"]
fn new_storages_are_whole_or_absent_after_kills_and_after_a_restore() {
    let store = Scratch::new("ingestion-store");
    let [archive, file] = ["archive", "file"].map(|it| store.0.join(it).display().to_string());
    let options = ["--archive", &archive, "--archive-key", "none"];
    let mut cluster = Cluster::start_serving_with("ingestion", &options);
    let table = format!(
        "create table t (id int primary key, n int, name text); insert into t \
         select g, g, repeat(md5(g::text), 8) from generate_series(1, {ROWS}) g"
    );
    ask(&cluster, 0, &table);
    // The session's node dies early in the commit, and another node in the middle of it.
    let kills = [(0, 100_000.0), (1, 700_000.0)];
    for (migration, (victim, bytes)) in
        migrations("names").iter().flat_map(|migration| kills.map(|kill| (migration, kill)))
    {
        ask(&cluster, 0, "drop index if exists names");
        let is_acknowledged = migrate_and_kill(&mut cluster, migration, victim, bytes);
        let exists = check(&cluster, victim, "names");
        println!("{migration}: n{victim} was killed, and the index exists: {exists}");
        assert!(exists || !is_acknowledged, "{migration}");
        assert!(is_acknowledged || victim == 0, "a commit outlasts the loss of another node");
        cluster.until_healthy();
    }
    assert!((0..3).all(|node| check(&cluster, node, "names")));

    cluster.terminal(2).eventually("archive mark migrated");
    let verified = cluster.terminal(0).done(&format!("archive verify {archive} --replay"));
    assert!(verified.contains("the hashes match"), "{verified}");
    cluster.terminal(1).eventually(&format!("snapshot save --strict {file}"));
    (0..3).for_each(|node| cluster.stop(node));
    for node in 0..3 {
        let directory = cluster.scratch.0.join(format!("n{node}"));
        std::fs::remove_dir_all(&directory).expect("it is there");
        let (directory, members) = (directory.display(), cluster.members());
        let options = format!("--name n{node} --data-dir {directory} --initial-cluster {members}");
        cluster.terminal(node).done(&format!("restore {file} {options}"));
    }
    cluster.nodes = (0..3).map(|node| cluster.run(node)).collect();
    assert!(check(&cluster, 2, "names"));
}
