//! Real nodes archive into a directory, and are restored to one instant from there and from a file.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use crate::plain_clients::{ask_postgres, ask_redis, ask_redis_in};
use crate::ports::{free_ports, loopback};
use crate::running::{Running, Scratch, TIMEOUT};
use crate::status::{Cluster, POSTGRES, REDIS};
use crate::terminal::Terminal;

/// Runs a command while clients write a row at one node, and then mark it as done at another.
/// Returns how many were done before the command.
fn under_load(cluster: &Cluster, first_job: u32, command: &str) -> u32 {
    let (is_over, done, begun) = (&AtomicBool::new(false), &AtomicU32::new(0), Instant::now());
    std::thread::scope(|scope| {
        for node in 0..3 {
            let (sql, redis) = (cluster.port(node, POSTGRES), cluster.port((node + 1) % 3, REDIS));
            let goes_on =
                move |_: &u32| !is_over.load(Ordering::SeqCst) && begun.elapsed() < TIMEOUT;
            scope.spawn(move || {
                for job in (first_job + node as u32..).step_by(3).take_while(goes_on) {
                    ask_postgres(&sql, &format!("insert into results values ({job})"));
                    assert_eq!(ask_redis(&redis, "incr done").parse::<u32>().err(), None);
                    done.fetch_add(1, Ordering::SeqCst);
                }
            });
        }
        while done.load(Ordering::SeqCst) < 10 && begun.elapsed() < TIMEOUT {
            std::thread::sleep(Duration::from_millis(10));
        }
        let before = done.load(Ordering::SeqCst);
        cluster.terminal(1).eventually(command);
        is_over.store(true, Ordering::SeqCst);
        before
    })
}

#[test]
#[ignore = "processes"]
fn a_mark_and_an_encrypted_file_are_each_one_instant_of_all_services() {
    let store = Scratch::new("archives-store");
    let [key, archive, file] =
        ["key", "archive", "file"].map(|it| store.0.join(it).display().to_string());
    Terminal::at("unused:1").done(&format!("archive keygen {key}"));
    let options = ["--archive", &archive, "--archive-key", &key];
    let mut cluster = Cluster::start_serving_with("archives", &options);
    ask_postgres(&cluster.port(0, POSTGRES), "create table results (job int primary key)");
    cluster.set(2, 8, "set cart full ex 3600");
    let marked = under_load(&cluster, 0, "archive mark before");
    let saved = under_load(
        &cluster,
        1 << 20,
        &format!("snapshot save --strict {file} --archive-key {key}"),
    );
    ask_postgres(&cluster.port(0, POSTGRES), "drop table results");
    cluster.set(2, 8, "set cart empty");
    cluster.terminal(0).eventually("archive mark after");
    cluster.until(|status| status["archive"]["last_cut"].is_u64());
    assert_eq!(cluster.metric(2, "quorate_archive_problems"), 0.0);
    cluster.terminal(0).refused(&format!("snapshot status {file}"), "wrong archive key");

    for (source, acknowledged) in
        [(format!("{archive} --at mark:before"), marked), (file, marked + saved)]
    {
        (0..3).for_each(|node| cluster.stop(node));
        for node in 0..3 {
            let directory = cluster.scratch.0.join(format!("n{node}"));
            std::fs::remove_dir_all(&directory).expect("it is there");
            let (directory, members) = (directory.display(), cluster.members());
            cluster.terminal(node).done(&format!(
                "restore {source} --archive-key {key} --name n{node} --data-dir {directory} \
                 --initial-cluster {members}"
            ));
        }
        cluster.nodes = (0..3).map(|node| cluster.run(node)).collect();
        cluster.set(1, 0, "set restored yes");
        cluster.until_healthy();
        let redis = cluster.port(1, REDIS);
        let rows = ask_postgres(&cluster.port(0, POSTGRES), "select count(*) from results");
        let [rows, done] =
            [&rows[0], &ask_redis(&redis, "get done")].map(|it| it.parse::<u32>().unwrap());
        assert!(
            done >= acknowledged && (done..=done + 3).contains(&rows),
            "{source}: {rows} rows, {done} done"
        );
        assert_eq!(ask_redis_in(8, &redis, "get cart").unwrap(), "full");
    }
}

fn first_file(folder: &Path) -> PathBuf {
    let first =
        std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).min().unwrap();
    if first.is_dir() { first_file(&first) } else { first }
}

#[test]
#[ignore = "processes"]
fn a_restore_that_fails_names_the_cause_and_leaves_no_directory() {
    let (scratch, etcd) = (Scratch::new("archives-failures"), &*loopback(free_ports(1)));
    let (terminal, [key, other, archive, restored]) = (
        Terminal::at(etcd),
        ["key", "other", "archive", "restored"].map(|it| scratch.0.join(it).display().to_string()),
    );
    for key in [&key, &other] {
        terminal.done(&format!("archive keygen {key}"));
    }
    terminal.refused(&format!("archive keygen {key}"), "exists");
    let start = ["start", "--etcd", etcd, "--peer", "127.0.0.1:0", "--admin", "127.0.0.1:0"];
    let options = ["--archive", &archive, "--archive-key", &key];
    let run = || Running::start(&[&start[..], &options].concat(), &scratch.0.join("data"));
    let node = run();
    terminal.eventually("archive mark empty");
    terminal.fed("put large", &"x".repeat(500_000));
    terminal.done("archive mark filled");
    drop(node);

    let unmounted = scratch.0.join("unmounted");
    std::fs::rename(&archive, &unmounted).unwrap();
    let node = run();
    terminal.eventually("put while away");
    assert!(!Path::new(&archive).exists(), "no second archive begins at the mount point");
    drop(node);
    std::fs::rename(&unmounted, &archive).unwrap();

    let restore = format!("restore {archive} --data-dir {restored} --archive-key {key}");
    let verify = format!("archive verify {archive} --archive-key {key} --replay");
    let fails = |options: &str, why| {
        terminal.refused(&format!("{restore} {options}"), why);
        assert!(!Path::new(&restored).exists(), "{why}");
    };
    assert!(terminal.done(&verify).contains("the hashes match"));
    fails(&format!("--archive-key {other}"), "wrong archive key");
    fails("--at 2001-01-01T00:00Z", "outside the archive");
    fails("--at 2999-01-01T00:00Z", "outside the archive");
    fails("--at mark:unknown", "no mark");
    let piece = first_file(&first_file(Path::new(&archive)).with_file_name("log"));
    std::fs::File::options().write(true).open(&piece).unwrap().set_len(100).unwrap();
    fails("--at filled", "it is truncated");
    std::fs::remove_file(&piece).unwrap();
    fails("--at filled", "is missing");
    terminal.refused(&verify, "is missing");
    assert!(terminal.done(&format!("{restore} --at empty")).contains("restored 0 keys"));
}
