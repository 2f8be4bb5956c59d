//! Data of released versions can still be opened. `released/` has a folder for each version, named
//! after its commit, with a backup and, if it is small, the directory of a three-node
//! `quorate dev`.
//!
//! No folder ever changes. A release that writes something new gets a folder of its own.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use clients::member_client::MemberClient;

use crate::plain_clients::{ask_postgres, ask_redis, ask_redis_in};
use crate::ports::{free_ports, loopback, released_ports};
use crate::running::{Announced, Running, Scratch, TIMEOUT, client, talk};

/// Keys in the data of `ddd843f`. The next release has one more, written by SQL.
const KEYS: usize = 61;

/// How far `dev` has Temporal's port behind etcd's.
const TEMPORAL_BEYOND_ETCD: u16 = 7233 - 2379;

fn released(version: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/processes/released").join(version)
}

/// Unpacks an archive of a data directory.
fn unpack(archive: &Path, into: &Path) {
    let packed = std::fs::File::open(archive).expect("an archive");
    let mut plain = ruzstd::decoding::StreamingDecoder::new(packed).expect("a zstd frame");
    let mut tar = Command::new("tar");
    let mut tar = tar.args(["-x", "-C"]).arg(into).stdin(Stdio::piped()).spawn().expect("tar runs");
    let mut input = tar.stdin.take().expect("a pipe");
    std::io::copy(&mut plain, &mut input).expect("it is whole");
    input.flush().expect("a pipe");
    drop(input);
    assert!(tar.wait().expect("our child").success());
}

/// The backup of a version. A large one is kept compressed, and unpacked here.
fn backup(version: &str, scratch: &Path) -> PathBuf {
    let Ok(packed) = std::fs::File::open(released(version).join("backup.zst")) else {
        return released(version).join("backup");
    };
    let mut plain = ruzstd::decoding::StreamingDecoder::new(packed).expect("a zstd frame");
    std::fs::create_dir_all(scratch).expect("a directory");
    let path = scratch.join("backup");
    let mut file = std::fs::File::create(&path).expect("a file");
    std::io::copy(&mut plain, &mut file).expect("it is whole");
    path
}

async fn value(client: &MemberClient, key: &str) -> Option<String> {
    let (_, found) = client.get(key.as_bytes()).await.expect("a get");
    found.map(|found| String::from_utf8(found.value).expect("text"))
}

/// Waits until the node answers.
async fn serving(address: &str) -> MemberClient {
    let give_up = Instant::now() + TIMEOUT;
    loop {
        let ready = async {
            let client = MemberClient::connect(address, TIMEOUT).await?;
            client.get(b"k059").await.map_err(|error| error.to_string())?;
            Ok::<_, String>(client)
        };
        match ready.await {
            Ok(client) => return client,
            Err(error) => assert!(Instant::now() < give_up, "it does not serve: {error}"),
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[test]
#[ignore = "processes"]
fn the_directory_of_ddd843f_opens_whole() {
    opens_whole("ddd843f", KEYS, ["v1", "v59"], |_| {});
}

#[test]
#[ignore = "processes"]
fn the_directory_of_853ce32_opens_whole() {
    opens_whole("853ce32", KEYS + 1, ["v001", "v059"], |member| {
        let totals = "select count(*), sum(amount), (select count(*) from customers) from orders";
        assert_eq!(ask_postgres(&member.postgres, totals), ["995|621881.25|199"]);
        let due = "select due from unpaid where name = 'customer 1'";
        assert_eq!(ask_postgres(&member.postgres, due), ["3000.00"], "through a view");
        assert_eq!(ask_redis(&member.redis, "get greeting"), "hello");
        assert_eq!(ask_redis(&member.redis, "llen l"), "3");
        assert_eq!(ask_redis(&member.redis, "get gone"), "");
    });
}

#[test]
#[ignore = "processes"]
fn the_directory_of_15caa472_opens_whole() {
    opens_whole("15caa472", KEYS + 1, ["v001", "v059"], |member| {
        let temporal = format!("127.0.0.1:{}", port_of(&member.etcd) + TEMPORAL_BEYOND_ETCD);
        has_level_4(&member.postgres, &member.redis, &temporal);
    });
}

#[test]
#[ignore = "processes"]
fn the_directory_of_b1fc0fd3_opens_whole() {
    opens_whole("b1fc0fd3", KEYS + 1, ["v001", "v059"], |member| {
        has_level_5(&member.postgres, &member.redis);
    });
}

/// What came with `b1fc0fd3`: altered tables, ranks in large sorted sets, and strings in pieces.
fn has_level_5(postgres: &str, redis: &str) {
    assert_eq!(ask_postgres(postgres, "select sum(legs) from pets"), ["8000"]);
    assert_eq!(ask_redis(redis, "zrank ranks m1700"), "1700");
    assert_eq!(ask_redis(redis, "getrange long 199999 200007"), "xchangedx");
}

fn port_of(address: &str) -> u16 {
    address.rsplit(':').next().and_then(|port| port.parse().ok()).expect("a port")
}

/// What came with `15caa472`: partitions, inverted indexes, long rows, streams, functions,
/// available databases and workflows.
fn has_level_4(postgres: &str, redis: &str, temporal: &str) {
    let visits = "select count(*), (select count(*) from visits_2026), min(span::text) from visits";
    assert_eq!(ask_postgres(postgres, visits), ["60|31|[1,5)"]);
    let search = "select id from posts where words @@ to_tsquery('english', 'cat')";
    assert_eq!(ask_postgres(postgres, search), ["1"]);
    assert_eq!(ask_postgres(postgres, "select length(body) from long_rows"), ["17000000"]);
    assert_eq!(ask_redis(redis, "xlen jobs"), "2");
    assert_eq!(ask_redis(redis, "fcall answer 0"), "42");
    for (database, command, value) in [(8, "get visits", "7"), (9, "get plan", "new")] {
        assert_eq!(ask_redis_in(database, redis, command).expect("it answers"), value);
    }
    let mut list = Command::new(env!("CARGO_BIN_EXE_quorate"));
    let list = list.args(["workflows", "--temporal", temporal]).output().expect("it runs");
    let listed = String::from_utf8_lossy(&list.stdout);
    assert!(listed.contains("waits") && listed.contains("unseen"), "{list:?}");
}

/// Starts the released cluster, and looks at each member. `first` and `last` are the first values
/// of the keys `k001` and `k059`.
fn opens_whole(version: &str, keys: usize, [first, last]: [&str; 2], look: impl Fn(&Announced)) {
    let _turn = released_ports();
    let released = released(version);
    let lease = std::fs::read_to_string(released.join("lease.txt")).expect("a lease");
    let lease = i64::from_str_radix(lease.trim(), 16).expect("an id");
    let scratch = Scratch::new(version);
    unpack(&released.join("data.tar.zst"), &scratch.0);
    let mut dev = Running::start(&["dev", "--json"], &scratch.0);
    let members = dev.members();
    assert_eq!(members.len(), 3);
    for member in members {
        look(&member);
        talk(async {
            let client = client(&member.etcd).await;
            let (_, old) = client.get_at(b"k001", 2).await.expect("an old revision");
            assert_eq!(old.expect("it had a value").value, first.as_bytes());
            assert_eq!(value(&client, "k001").await.as_deref(), Some("w1"));
            assert_eq!(value(&client, "k059").await.as_deref(), Some(last));
            assert_eq!(value(&client, "k060").await, None, "it was deleted");
            assert_eq!(value(&client, "schlüssel/ключ").await.as_deref(), Some("wert ☃"));
            assert_eq!(client.local_range(b"").await.expect("all keys").1.len(), keys);
            let leased = client.leased_keys(lease).await.expect("an answer");
            assert_eq!(leased.expect("the lease lives").len(), 1);
            assert_eq!(client.user_roles("ann").await.expect("a user"), ["reader"]);
        });
    }
    dev.signal("-INT");
    assert!(dev.wait().success());
}

#[test]
fn the_backup_of_ddd843f_is_restored_whole() {
    let port = free_ports(6);
    let (node, _scratch) = restored("ddd843f", KEYS, "v59", port);
    ends(node);
}

#[test]
#[ignore = "processes"]
fn the_backup_of_853ce32_is_restored_whole() {
    let port = free_ports(6);
    let (node, _scratch) = restored("853ce32", KEYS + 1, "v059", port);
    let totals = "select count(*), sum(amount) from orders";
    assert_eq!(ask_postgres(&loopback(port + 3), totals), ["995|621881.25"]);
    assert_eq!(ask_redis(&loopback(port + 4), "get greeting"), "hello");
    ends(node);
}

#[test]
#[ignore = "processes"]
fn the_backup_of_15caa472_is_restored_whole() {
    let port = free_ports(6);
    let (node, _scratch) = restored("15caa472", KEYS + 1, "v059", port);
    has_level_4(&loopback(port + 3), &loopback(port + 4), &loopback(port + 5));
    ends(node);
}

#[test]
#[ignore = "processes"]
fn the_backup_of_b1fc0fd3_is_restored_whole() {
    let port = free_ports(6);
    let (node, _scratch) = restored("b1fc0fd3", KEYS + 1, "v059", port);
    has_level_5(&loopback(port + 3), &loopback(port + 4));
    ends(node);
}

#[test]
#[ignore = "processes"]
fn the_backup_of_2f0e9b57_is_restored_whole() {
    let port = free_ports(6);
    let (node, _scratch) = restored("2f0e9b57", KEYS + 1, "v059", port);
    let postgres = &loopback(port + 3);
    has_level_5(postgres, &loopback(port + 4));
    let collated = "select string_agg(id::text, ',' order by word) from words";
    assert_eq!(ask_postgres(postgres, collated), ["2,3,1"]);
    assert_eq!(ask_postgres(postgres, "select count(*) from staged"), ["70000"]);
    ends(node);
}

#[test]
#[ignore = "processes"]
fn the_backup_of_4208a728_is_restored_whole() {
    let port = free_ports(6);
    let (node, _scratch) = restored("4208a728", KEYS + 1, "v059", port);
    let postgres = &loopback(port + 3);
    has_level_5(postgres, &loopback(port + 4));
    let long_value = "select id, length(body) from articles where slug = 'SLUG7'";
    assert_eq!(ask_postgres(postgres, long_value), ["7|16506"]);
    let aggregate = "select product(n) from numbered where id < 5";
    assert_eq!(ask_postgres(postgres, aggregate), ["24"]);
    ends(node);
}

fn ends(mut node: Running) {
    node.signal("-TERM");
    assert!(node.wait().success());
}

/// Starts a node with the backup, whose key `k059` has the value `last`. It listens on `port` and
/// those after it.
fn restored(version: &str, keys: usize, last: &str, port: u16) -> (Running, Scratch) {
    let scratch = Scratch::new(&format!("{version}-backup"));
    let data_dir = scratch.0.join("n1");
    let mut restore = Command::new(env!("CARGO_BIN_EXE_quorate"));
    restore.arg("restore").arg(backup(version, &scratch.0));
    let restored = restore.arg("--data-dir").arg(&data_dir).output().expect("it runs");
    assert!(restored.status.success(), "{}", String::from_utf8_lossy(&restored.stderr));
    let mut start = vec!["start".to_owned()];
    for (option, port) in
        ["--etcd", "--peer", "--admin", "--postgres", "--redis", "--temporal"].iter().zip(port..)
    {
        start.extend([(*option).to_owned(), format!("127.0.0.1:{port}")]);
    }
    let start: Vec<&str> = start.iter().map(String::as_str).collect();
    let node = Running::start(&start, &data_dir);
    talk(async {
        let client = serving(&format!("127.0.0.1:{port}")).await;
        assert_eq!(value(&client, "k059").await.as_deref(), Some(last));
        assert_eq!(client.local_range(b"").await.expect("all keys").1.len(), keys);
    });
    (node, scratch)
}
