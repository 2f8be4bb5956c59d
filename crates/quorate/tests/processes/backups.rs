//! `quorate snapshot save` writes a whole, checked and private file, or none. The file tells its
//! date and its quality.

mod archives;
mod bucket;
mod clones;
mod standbys;
mod store_faults;

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Stdio;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use crate::plain_clients::{ask_postgres, ask_redis, ask_redis_in};
use crate::ports::free_offset;
use crate::running::{Running, Scratch, TIMEOUT, send};
use crate::status::{Cluster, POSTGRES, REDIS, REDIS_CLUSTER};
use crate::terminal::Terminal;

/// After so many bytes, a connection is in the middle of the backup.
const MIDDLE: u64 = 100_000;

/// What a proxy does to the backup.
#[derive(Clone, Copy)]
enum Fault {
    Break,
    FlipByte,
    Stall,
}

/// A proxy before a member. The receiver hears when the fault has begun.
fn proxy(member: &str, fault: Fault) -> (Terminal, Receiver<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let terminal = Terminal::at(&listener.local_addr().expect("bound").to_string());
    let (member, (begun, receiver)) = (member.to_owned(), channel());
    std::thread::spawn(move || {
        for mut client in listener.incoming().map_while(Result::ok) {
            let mut server = TcpStream::connect(&member).expect("it listens");
            let [mut from, mut to] = [&client, &server].map(|it| it.try_clone().expect("open"));
            let requests = std::thread::spawn(move || drop(std::io::copy(&mut from, &mut to)));
            let begun = begun.clone();
            std::thread::spawn(move || -> std::io::Result<()> {
                std::io::copy(&mut (&mut server).take(MIDDLE), &mut client)?;
                let mut byte = [0];
                server.read_exact(&mut byte)?;
                let _unheard = begun.send(());
                match fault {
                    Fault::Break => {}
                    Fault::FlipByte => {
                        client.write_all(&[!byte[0]])?;
                        std::io::copy(&mut server, &mut client)?;
                    }
                    Fault::Stall => drop(requests.join()),
                }
                client.shutdown(Shutdown::Both)
            });
        }
    });
    (terminal, receiver)
}

fn files(directory: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(directory).expect("a directory");
    entries.map(|entry| entry.expect("an entry").file_name().display().to_string()).collect()
}

#[test]
#[ignore = "processes"]
fn a_backup_replaces_the_last_one_only_if_it_is_whole() {
    let (scratch, backups) = (Scratch::new("backups-data"), Scratch::new("backups"));
    let mut dev = Running::start(
        &["dev", "--json", "--nodes", "1", "--offset", &free_offset(1).to_string()],
        &scratch.0,
    );
    let etcd = dev.members()[0].etcd.clone();
    let (terminal, file) = (Terminal::at(&etcd), backups.0.join("backup"));
    let save = format!("snapshot save {}", file.display());
    terminal.fed("put large", &"x".repeat(500_000));
    assert!(terminal.done(&save).starts_with("saved and checked"));
    assert_eq!(file.metadata().expect("a file").permissions().mode() & 0o777, 0o600);
    let first = std::fs::read(&file).expect("a file");

    terminal.done("put other key");
    for fault in [Fault::Break, Fault::FlipByte] {
        let (faulty, begun) = proxy(&etcd, fault);
        faulty.refused(&save, "no backup was saved");
        begun.try_recv().expect("the backup was under way");
    }
    let (stalled, begun) = proxy(&etcd, Fault::Stall);
    let mut saving = Running::spawn(stalled.command(&save).stderr(Stdio::null()));
    begun.recv_timeout(TIMEOUT).expect("the backup is under way");
    send("-TERM", &saving.child.id().to_string());
    assert_eq!(saving.wait().code(), Some(1));
    terminal.refused(&format!("snapshot save {}", backups.0.display()), "no regular file");
    assert_eq!(files(&backups.0), ["backup"]);
    assert!(std::fs::read(&file).expect("a file") == first, "the last backup is unchanged");

    let figures = terminal.done(&format!("{save} --json"));
    assert!(figures.contains("\"totalKey\":2,"), "{figures}");
    assert_eq!(terminal.done(&format!("snapshot status {} --json", file.display())), figures);
    dev.signal("-INT");
    assert!(dev.wait().success());

    let restored = backups.0.join("restored");
    terminal.done(&format!("restore {} --data-dir {}", file.display(), restored.display()));
    let start = ["start", "--etcd", &etcd, "--peer", "127.0.0.1:0", "--admin", "127.0.0.1:0"];
    let _node = Running::start(&start, &restored);
    assert_eq!(terminal.eventually("get other"), "other\nkey\n");
}

#[test]
#[ignore = "processes"]
fn a_stale_backup_is_named_as_one_and_strict_keeps_the_last_good_file() {
    let mut cluster = Cluster::start_serving("backups-stale");
    let rows = "create table t as select generate_series(1, 100) as id";
    ask_postgres(&cluster.port(0, POSTGRES), rows);
    let (terminal, file) = (cluster.terminal(1), cluster.scratch.0.join("backup"));
    let [save, strict, status] = ["save", "save --strict", "status"]
        .map(|task| format!("snapshot {task} {}", file.display()));
    cluster.terminal(0).eventually(&strict);
    let (good, shown) = (std::fs::read(&file).expect("a file"), terminal.done(&status));
    assert!(
        shown.contains("\nquality   complete\n") && shown.contains("\ntaken at  20"),
        "{shown}"
    );
    let records = shown.lines().find_map(|line| line.strip_prefix("holds     tables: "));
    let records = records.and_then(|text| text.split(' ').next()?.parse::<u64>().ok());
    assert!(records >= Some(100), "{shown}");

    cluster.stop(0);
    cluster.stop(2);
    terminal.refused(&strict, "no backup was saved: the backup may lack acknowledged writes of");
    assert!(std::fs::read(&file).expect("a file") == good, "the last backup is unchanged");
    let saved = terminal.run(&save, "");
    let warned = String::from_utf8_lossy(&saved.stderr);
    assert!(saved.status.success() && warned.contains("tables (group "), "{warned}");
    assert!(terminal.done(&status).contains("\nquality   stale\nwarning   the backup may lack"));
    let json: serde_json::Value =
        serde_json::from_str(&terminal.done(&format!("{status} --json"))).expect("JSON");
    assert_eq!((&json["quality"], &json["staleGroups"][1]), (&"stale".into(), &1.into()));
    assert_eq!(cluster.metric(1, "quorate_backup_timestamp_seconds"), 0.0);

    let restored = cluster.scratch.0.join("restored");
    let restore = format!("restore {} --data-dir {}", file.display(), restored.display());
    let restored = terminal.run(&restore, "");
    assert!(String::from_utf8_lossy(&restored.stdout).contains("the backup is stale: taken at 20"));
    assert!(String::from_utf8_lossy(&restored.stderr).contains("tables (group "));
}

/// Sends a command of Redis Cluster to one member after the other, until one serves it.
fn ask_slots(cluster: &Cluster, command: &str) -> String {
    let give_up = Instant::now() + TIMEOUT;
    for node in (0..3).cycle() {
        let answer = ask_redis(&cluster.port(node, REDIS_CLUSTER), command);
        if !["MOVED", "CLUSTERDOWN", "TRYAGAIN", "ERR"].iter().any(|one| answer.starts_with(one)) {
            return answer;
        }
        assert!(Instant::now() < give_up, "{command}: {answer}");
        std::thread::sleep(Duration::from_millis(20));
    }
    unreachable!("a cycle has no end")
}

#[test]
#[ignore = "processes"]
fn keys_that_have_expired_since_the_backup_stay_expired_at_all_restored_members() {
    const HOUR_MS: u64 = 3_600_000;
    let mut cluster = Cluster::start_serving("backups-ttl");
    // With the date two hours back, the backup is that old when it is restored.
    cluster.shift_all_clocks(-2 * HOUR_MS as i64);
    let writes = ["set token old ex 3600", "set session old ex 10800"];
    for write in writes {
        [0, 8].into_iter().for_each(|database| cluster.set(1, database, write));
        assert_eq!(ask_slots(&cluster, write), "OK");
    }
    let redis = cluster.port(1, REDIS);
    assert_eq!(ask_redis(&redis, "hset hash short 1 kept 2"), "2");
    ask_redis(&redis, "hexpire hash 3600 fields 1 short");
    let file = cluster.scratch.0.join("backup");
    cluster.terminal(0).eventually(&format!("snapshot save --strict {}", file.display()));

    (0..3).for_each(|node| cluster.stop(node));
    for node in 0..3 {
        let directory = cluster.scratch.0.join(format!("n{node}"));
        std::fs::remove_dir_all(&directory).expect("it is there");
        let (file, directory, members) = (file.display(), directory.display(), cluster.members());
        let restore = format!(
            "restore {file} --name n{node} --data-dir {directory} --initial-cluster {members}"
        );
        cluster.terminal(node).done(&restore);
    }
    cluster.nodes = (0..3).map(|node| cluster.run(node)).collect();
    let has_an_hour = |left: String| {
        let left: u64 = left.parse().unwrap_or_else(|_| panic!("{left}"));
        assert!((HOUR_MS - 600_000..=HOUR_MS).contains(&left), "{left} ms are left");
    };
    for (node, database) in (0..3).flat_map(|node| [(node, 0), (node, 8)]) {
        let ask = |command| ask_redis_in(database, &cluster.port(node, REDIS), command);
        let give_up = Instant::now() + TIMEOUT;
        // The very first answer counts.
        while ask("get token").ok().inspect(|token| assert_ne!(token, "old")) != Some(String::new())
        {
            assert!(Instant::now() < give_up, "n{node} does not answer");
            std::thread::sleep(Duration::from_millis(5));
        }
        has_an_hour(ask("pttl session").expect("it answers"));
    }
    assert_eq!(
        ["hget hash short", "hget hash kept"].map(|read| ask_redis(&redis, read)),
        ["", "2"]
    );
    assert_eq!(ask_slots(&cluster, "get token"), "");
    has_an_hour(ask_slots(&cluster, "pttl session"));
    cluster.set(2, 0, "set token new");
    cluster.until_healthy();
}
