//! Members that are started like etcd: with its flags, its variables and its configuration file.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use clients::member_client::{CallError, MemberClient};

use crate::ports::{free_ports, loopback};
use crate::running::{Running, Scratch, TIMEOUT, talk, until_all_answer};

const PAUSE: Duration = Duration::from_millis(50);

/// Three members of one machine; the first listens for clients at `port`, the others 10 above.
fn members(port: u16, scratch: &Path, options: &[&str]) -> Vec<Running> {
    let peer = |member: u16| format!("http://127.0.0.1:{}", port + 10 * member + 1);
    let list: Vec<String> = (0..3).map(|member| format!("m{member}={}", peer(member))).collect();
    let start = |member: u16| {
        let url = format!("http://127.0.0.1:{}", port + 10 * member);
        let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
        command.arg("start").args(["--name", &format!("m{member}")]).args(options);
        command.arg("--data-dir").arg(scratch.join(member.to_string()));
        command.args(["--listen-client-urls", &url, "--advertise-client-urls", &url]);
        command.args(["--listen-peer-urls", &peer(member)]);
        command.args(["--initial-advertise-peer-urls", &peer(member)]);
        command.args(["--initial-cluster", &list.join(","), "--initial-cluster-state", "new"]);
        Running::spawn(&mut command)
    };
    (0..3).map(start).collect()
}

/// Of each member, once it listens.
async fn clients(port: u16) -> Vec<MemberClient> {
    let (mut clients, give_up) = (Vec::new(), Instant::now() + TIMEOUT);
    while clients.len() < 3 {
        let address = format!("127.0.0.1:{}", usize::from(port) + 10 * clients.len());
        match MemberClient::connect(&address, TIMEOUT).await {
            Ok(client) => clients.push(client),
            Err(error) => assert!(Instant::now() < give_up, "{error}"),
        }
        tokio::time::sleep(PAUSE).await;
    }
    clients
}

#[test]
#[ignore = "processes"]
fn several_members_of_one_machine_start_with_etcds_flags_alone() {
    let scratch = Scratch::new("etcd-flags");
    let port = free_ports(30);
    let _members = members(port, &scratch.0, &[]);
    talk(async {
        for client in clients(port).await {
            client.put(b"k", b"v").await.expect("it serves");
        }
    });
    until_all_answer(&loopback(port + 10));
}

#[test]
#[ignore = "processes"]
fn etcds_file_says_all_that_its_flags_could() {
    let scratch = Scratch::new("etcd-file");
    let (file, log) = (scratch.0.join("etcd.yml"), scratch.0.join("etcd.log"));
    let port = free_ports(2);
    let [url, peer] = [port, port + 1].map(|port| format!("http://{}", loopback(port)));
    let text = format!(
        "name: from the file\ndata-dir: {}\nlisten-client-urls: {url}\n\
         advertise-client-urls: {url}\nlisten-peer-urls: {peer}\n\
         log-outputs: [stderr, {}]\n",
        scratch.0.join("data").display(),
        log.display()
    );
    std::fs::write(&file, text).expect("the directory is there");
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command.args(["start", "--name", "flag"]).env("ETCD_CONFIG_FILE", &file);
    let _member = Running::spawn(command.env("ETCD_NAME", "variable"));
    let said = || std::fs::read_to_string(&log).unwrap_or_default();
    let give_up = Instant::now() + TIMEOUT;
    while !said().contains("ready to serve client requests") {
        assert!(Instant::now() < give_up, "{}", said());
        std::thread::sleep(PAUSE);
    }
    assert!(said().contains("--name: as with etcd, what "), "{}", said());
    let mut status = Command::new(env!("CARGO_BIN_EXE_quorate"));
    let status = status.args(["status", "--endpoints", &url]).output().expect("it runs");
    let table = String::from_utf8_lossy(&status.stdout);
    assert!(table.contains("from the file"), "{table}");
}

/// Everything that one member holds under a key.
async fn held(client: &MemberClient, key: &[u8]) -> Option<Vec<u8>> {
    let (_, found) = client.local_range(key).await.expect("it serves");
    found.into_iter().next().map(|found| found.value)
}

#[test]
#[ignore = "processes"]
fn a_large_request_is_taken_where_it_is_allowed_and_kept_by_all() {
    let port = free_ports(30);
    let scratch = Scratch::new("max-request-bytes");
    let value = vec![b'v'; 9 << 20];
    let allowed = ["--max-request-bytes", "10485760"];
    let running = members(port, &scratch.0, &allowed);
    talk(async {
        for (member, client) in clients(port).await.into_iter().enumerate() {
            let key = format!("k{member}");
            let give_up = Instant::now() + TIMEOUT;
            // A new cluster accepts it only once all members are known to support it.
            while let Err(error) = client.put(key.as_bytes(), &value).await {
                assert!(Instant::now() < give_up, "member {member}: {error}");
                tokio::time::sleep(PAUSE).await;
            }
            assert_eq!(held(&client, key.as_bytes()).await.as_ref(), Some(&value));
        }
    });
    drop(running);
    // A member with a lower limit stores it too.
    let _running = members(port, &scratch.0, &[]);
    talk(async {
        for client in clients(port).await {
            client.put(b"other", b"small").await.expect("it serves");
            for key in [b"k0", b"k1", b"k2"] {
                assert!(held(&client, key).await.as_ref() == Some(&value), "{key:?}");
            }
            let refused = client.put(b"k", &value).await.expect_err("too large again");
            assert!(matches!(&refused, CallError::Refused(why) if why.contains("larger than max")));
        }
    });
}
