//! Simulated power losses of a complete node. A process that is killed with unsynced log writes in
//! its memory loses nothing that it acknowledged. Without the syncs, it does.
//!
//! The parent runs this test binary again as the victim, which writes numbers and reports the
//! acknowledged ones. The parent kills it, starts the node in its own process, and reads the
//! numbers.

use bytes::Bytes;
use clocks::GroupId;
use keyspace::command::Put;
use keyspace::reply::Outcome;
use node::{Node, NodeConfig, Settings};
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

/// Set in the process that is to be killed: its data directory, then its settings.
const VICTIM: &str = "QUORATE_TEST_POWER_LOSS_VICTIM";
const REQUEST: Duration = Duration::from_secs(10);
/// Marks the victim's lines among those of the test harness.
const ACKNOWLEDGED: &str = "acknowledged ";

fn config(directory: &Path, peer_port: u16, lines: &str) -> NodeConfig {
    let text = format!(
        "name = 'n'\ndata-dir = '{}'\netcd = '127.0.0.1:0'\nadmin = '127.0.0.1:0'\n\
         peer = '127.0.0.1:{peer_port}'\nfront-ends = 1\nreserve-mib = 0\ncache-mib = 8\n{lines}",
        directory.display()
    );
    Settings::from_toml(&text, "test").expect("sound").resolve().expect("consistent")
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("runtime").block_on(future)
}

fn key(number: u64) -> Bytes {
    Bytes::from(format!("key {number:08}"))
}

/// Writes until it is killed, and reports each acknowledged write.
fn be_the_victim(directory: &Path, peer_port: u16, lines: &str) -> ! {
    let node = Node::start(&config(directory, peer_port, lines), Vec::new()).expect("starts");
    let first = present(&node);
    for number in first.. {
        let value = Bytes::from(vec![b'x'; (number % 9000) as usize]);
        let put = Put { key: key(number), value, ..Put::default() };
        let command = keyspace::command::Command::Put(put);
        let written = block_on(node.handle().write(GroupId::KEYSPACE, command, REQUEST));
        assert!(matches!(written, Ok(Outcome::Put { .. })), "{written:?}");
        println!("{ACKNOWLEDGED}{number}");
    }
    unreachable!("2^64 writes");
}

/// Number of the keys 0, 1, … that exist without a gap.
fn present(node: &Node) -> u64 {
    block_on(node.handle().read_barrier(GroupId::KEYSPACE, REQUEST)).expect("readable");
    let reader = node.handle().keyspace().expect("the engine reads");
    let there = |number: &u64| reader.get(&key(*number)).expect("the engine reads").is_some();
    (0..).take_while(there).count() as u64
}

/// Kills the victim after at least `writes` more acknowledgements; returns how many there were in
/// all.
fn run_and_kill(test: &str, directory: &Path, writes: u64) -> u64 {
    let mut victim = Command::new(std::env::current_exe().expect("our path"))
        .args([test, "--exact", "--include-ignored", "--nocapture"])
        .env(VICTIM, directory)
        .stdout(Stdio::piped())
        .spawn()
        .expect("the victim starts");
    let lines = BufReader::new(victim.stdout.take().expect("piped")).lines();
    let mut numbers = lines
        .map_while(Result::ok)
        .filter_map(|line| line.split_once(ACKNOWLEDGED)?.1.parse::<u64>().ok());
    let enough = usize::try_from(writes).expect("few");
    let told = numbers.by_ref().take(enough).last().expect("the victim writes");
    victim.kill().expect("kill -9");
    victim.wait().expect("it is gone");
    // Its output from before the kill is still in the pipe.
    let acknowledged = numbers.last().unwrap_or(told) + 1;
    assert!(acknowledged >= writes, "the victim ended by itself");
    acknowledged
}

#[test]
#[ignore = "processes"]
fn acknowledged_writes_survive_power_loss() {
    let (port, lines) = (24_100, "test-power-loss = true\n");
    if let Some(directory) = std::env::var_os(VICTIM) {
        be_the_victim(Path::new(&directory), port, lines);
    }
    let root = tempfile::tempdir_in(env!("CARGO_MANIFEST_DIR")).expect("a directory");
    let directory = root.path().join("data");
    for round in 0..4 {
        let acknowledged =
            run_and_kill("acknowledged_writes_survive_power_loss", &directory, 150 + 31 * round);
        let node =
            Node::start(&config(&directory, port, ""), Vec::new()).expect("recovers by itself");
        let found = present(&node);
        assert!(found >= acknowledged, "{acknowledged} acknowledged, {found} found");
        assert!(found <= acknowledged + 1, "{found} found, but only {acknowledged} were said");
        node.stop().expect("stops");
    }
}

#[test]
fn with_the_sync_taken_out_they_do_not() {
    let (port, lines) = (24_101, "test-power-loss = true\ntest-no-sync = true\n");
    if let Some(directory) = std::env::var_os(VICTIM) {
        be_the_victim(Path::new(&directory), port, lines);
    }
    let root = tempfile::tempdir_in(env!("CARGO_MANIFEST_DIR")).expect("a directory");
    let directory = root.path().join("data");
    // Held writes reach the disk after a while, so kill it before that.
    let acknowledged = run_and_kill("with_the_sync_taken_out_they_do_not", &directory, 100);
    // So much may be lost that the member cannot even start.
    if let Ok(node) = Node::start(&config(&directory, port, ""), Vec::new()) {
        let found = present(&node);
        assert!(found < acknowledged, "all of {acknowledged} survived a missing sync");
    }
}
