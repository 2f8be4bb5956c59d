//! `quorate dev` with an existing directory: members that joined, were replaced, lost their data or
//! were started by hand.

use std::path::Path;
use std::process::{Command, Output};
use std::time::Instant;

use clients::member_client::MemberClient;

use crate::ports::{free_offset, loopback};
use crate::running::{Running, Scratch, TIMEOUT, client, send, talk, until_all_answer};

/// Runs `dev` with text output, errors included.
fn dev(data_dir: &Path) -> Running {
    let mut shell = Command::new("sh");
    let dev =
        format!("exec {} dev --data-dir {}", env!("CARGO_BIN_EXE_quorate"), data_dir.display());
    Running::spawn(shell.args(["-c", &format!("{dev} 2>&1")]))
}

fn quorate(words: &[&str], data_dir: &Path) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command.args(words).arg("--data-dir").arg(data_dir).output().expect("it runs")
}

/// Of a line such as `n1  pid 4711`.
fn process_id(line: &str) -> String {
    line.split_whitespace().nth(2).expect("a process id").to_owned()
}

async fn until_it_has_the_key(address: &str) {
    let give_up = Instant::now() + TIMEOUT;
    loop {
        let get = async {
            let client = MemberClient::connect(address, TIMEOUT).await?;
            client.get(b"k").await.map_err(|error| error.to_string())
        };
        match get.await {
            Ok((_, Some(_))) => return,
            other => assert!(Instant::now() < give_up, "{address}: {other:?}"),
        }
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
}

#[test]
#[ignore = "processes"]
fn dev_brings_back_whatever_became_of_its_members() {
    let scratch = Scratch::new("dev-history");
    let Scratch(root) = &scratch;
    let offset = free_offset(3);
    let mut first = Running::start(&["dev", "--json", "--offset", &offset.to_string()], root);
    let members = first.members();
    talk(async { client(&members[0].etcd).await.put(b"k", b"v").await }).expect("a put");
    // A replacement gets the name and the addresses of n2, and a directory of another name.
    send("-KILL", &members[1].process_id);
    let from = format!("{},{}", members[0].etcd, members[2].etcd);
    let places = [12_379, 12_380, 12_381].map(|port| loopback(port + offset));
    let places = places.each_ref().map(String::as_str);
    let join = ["join", "--from", &from, "--replace", "n2", "--name", "n2", "--etcd", places[0]];
    let join = [&join[..], &["--peer", places[1], "--admin", places[2]]].concat();
    let mut joined = Running::start(&join, &root.join("spare"));
    talk(until_it_has_the_key(places[0]));
    until_all_answer(&members[0].etcd);
    for running in [&mut joined, &mut first] {
        running.signal("-TERM");
        assert!(running.wait().success());
    }

    std::fs::remove_dir_all(root.join("n3/log")).expect("it had a log");
    let mut dev = dev(root);
    dev.line_with("n2 was removed from the cluster, or replaced, and is left out");
    let n1 = process_id(&dev.line_with("n1  pid"));
    dev.line_with("has lost its log");
    let n2 = process_id(&dev.line_with("n2  pid"));
    let addresses = dev.line_with("postgres  ");
    assert!(addresses.contains(&loopback(5433 + offset)) && addresses.len() <= 100, "{addresses}");
    let kill = dev.line_with("kill -9 ");
    assert!(kill.contains("1 of 3 nodes are no majority"), "{kill}");
    assert!(dev.line_with(" join ").contains(" --replace n3 --name n4 "));
    let consoles = dev.line_with("console: ");
    assert!(
        [2385, 22_385].iter().all(|port| consoles.contains(&format!(":{}", port + offset))),
        "{consoles}"
    );
    talk(until_it_has_the_key(places[0]));

    // A member that was started by hand keeps `dev` from reporting that all have ended.
    send("-KILL", &n1);
    let start = dev.line_with(" start --data-dir ");
    let mut shell = Command::new("sh");
    let by_hand = Running::spawn(shell.args(["-c", &format!("exec {}", start.trim())]));
    dev.line_with("n1 was started by hand");
    talk(until_it_has_the_key(&members[0].etcd));
    send("-KILL", &n2);
    dev.line_with("n2 (log:");
    by_hand.signal("-KILL");
    dev.line_with("all nodes have ended");
    assert_eq!(dev.wait().code(), Some(1));
}

#[test]
#[ignore = "processes"]
fn a_member_of_dev_that_is_started_by_hand_is_who_it_was() {
    let scratch = Scratch::new("dev-by-hand");
    let Scratch(root) = &scratch;
    let arguments = ["dev", "--json", "--nodes", "1", "--offset", &free_offset(1).to_string()];
    let mut first = Running::start(&arguments, root);
    let etcd = first.members()[0].etcd.clone();
    talk(async { client(&etcd).await.put(b"k", b"v").await }).expect("a put");
    let again = quorate(&["dev"], root);
    let said = String::from_utf8_lossy(&again.stderr);
    assert!(said.contains("another quorate dev runs this cluster already"), "{said}");
    first.signal("-INT");
    assert!(first.wait().success());

    let refused = quorate(&["start"], root);
    let said = String::from_utf8_lossy(&refused.stderr);
    assert_eq!(refused.status.code(), Some(2), "{said}");
    assert!(said.contains("starts all of them") && said.contains("/n1 one"), "{said}");
    assert!(!root.join("identity").exists(), "it founded a node beside them");
    let mut start = Running::start(&["start"], &root.join("n1"));
    talk(until_it_has_the_key(&etcd));
    let members = talk(async { client(&etcd).await.members().await }).expect("members");
    assert_eq!((members.len(), members[0].name.as_str()), (1, "n1"));
    start.signal("-TERM");
    assert!(start.wait().success());
}
