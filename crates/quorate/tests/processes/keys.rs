//! Keys at a terminal, without etcdctl.

use crate::ports::free_offset;
use crate::running::{Running, Scratch, send, until_all_answer};
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Output, Stdio};

fn command(etcd: &str, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command.args(arguments).args(["--endpoints", etcd]);
    command
}

fn said(output: Output) -> String {
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

#[test]
fn keys_are_written_read_watched_and_deleted_from_a_terminal() {
    let scratch = Scratch::new("keys");
    let mut dev = Running::start(
        &["dev", "--json", "--nodes", "1", "--offset", &free_offset(1).to_string()],
        &scratch.0,
    );
    let etcd = dev.members()[0].etcd.clone();
    let ask = |arguments: &[&str]| said(command(&etcd, arguments).output().expect("it runs"));
    let mut watcher = command(&etcd, &["watch", "app/", "--prefix"]);
    let mut watcher = watcher.stdout(Stdio::piped()).spawn().expect("it runs");
    let mut changes = BufReader::new(watcher.stdout.take().expect("a pipe")).lines();
    let mut next = || changes.next().expect("more is told").expect("text");

    // The watch is active once it reports one of these writes.
    let beginning = std::time::Instant::now();
    let (sender, heard) = std::sync::mpsc::channel();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let first = [next(), next(), next()];
            sender.send(()).expect("the test waits");
            assert_eq!(first, ["PUT", "app/ping", "1"]);
        });
        while heard.try_recv().is_err() {
            assert!(beginning.elapsed().as_secs() < 30, "it watches");
            assert_eq!(ask(&["put", "app/ping", "1"]), "OK\n");
        }
    });
    let mut put = command(&etcd, &["put", "app/color"]);
    let mut put = put.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it runs");
    put.stdin.take().expect("a pipe").write_all(b"-blue").expect("it reads");
    assert_eq!(said(put.wait_with_output().expect("our child")), "OK\n");
    assert_eq!(ask(&["put", "other", "-2"]), "OK\n");
    assert_eq!(ask(&["get", "app/", "--prefix"]), "app/color\n-blue\napp/ping\n1\n");
    assert_eq!(ask(&["get", "other", "--print-value-only"]), "-2\n");
    assert_eq!(ask(&["get", "", "--prefix", "--keys-only"]), "app/color\napp/ping\nother\n");
    assert_eq!(ask(&["get", "nothing"]), "");
    assert_eq!(ask(&["del", "app/", "--prefix"]), "2\n");
    while next() != "app/color" {}
    assert_eq!([next(), next(), next(), next()], ["-blue", "DELETE", "app/color", ""]);
    watcher.kill().expect("our child");
    watcher.wait().expect("our child");
    dev.signal("-INT");
    assert!(dev.wait().success());
}

#[test]
#[ignore = "processes"]
fn a_write_without_a_majority_names_the_cause_and_the_remedy() {
    let scratch = Scratch::new("keys-alone");
    let mut dev = Running::start(
        &["dev", "--json", "--nodes", "2", "--offset", &free_offset(2).to_string()],
        &scratch.0,
    );
    let members = dev.members();
    // Members know each other's names from then on.
    until_all_answer(&members[0].etcd);
    send("-KILL", &members[1].process_id);
    let put = command(&members[0].etcd, &["put", "key", "value"]).output().expect("it runs");
    let said = String::from_utf8_lossy(&put.stderr).into_owned();
    assert_eq!(put.status.code(), Some(1), "{said}");
    assert!(said.contains("no majority: 1 of 2 nodes answers; start n2"), "{said}");
    dev.signal("-INT");
    dev.wait();
}
