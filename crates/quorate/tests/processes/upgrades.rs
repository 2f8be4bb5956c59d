//! An upgrade can be rolled back until it is finalized. `--test-feature-level` stands for the last
//! release; `cargo xtask deep upgrade` runs the real one.

mod released_data;

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::ports::{free_ports, loopback};
use crate::running::{Running, Scratch, TIMEOUT};
use crate::terminal::Terminal;

static FIRST_PORT: LazyLock<u16> = LazyLock::new(|| free_ports(4));

const OLD: &str = " --test-feature-level 7";
const NEW: &str = "";

fn start(member: usize, build: &str, scratch: &Scratch) -> Running {
    let at = |member: usize, above: u16| loopback(*FIRST_PORT + 2 * member as u16 + above);
    let line = format!(
        "start --name n{member} --etcd {} --admin 127.0.0.1:0 --log-level error \
         --initial-cluster n0={},n1={}{build}",
        at(member, 0),
        at(0, 1),
        at(1, 1)
    );
    Running::start(&line.split(' ').collect::<Vec<_>>(), &scratch.0.join(format!("n{member}")))
}

/// Waits until `status` finds a healthy cluster, and says this of its upgrade.
fn await_upgrade(terminal: &Terminal, is_expected: impl Fn(&Value) -> bool) {
    let give_up = Instant::now() + TIMEOUT;
    loop {
        let status: Value =
            serde_json::from_str(&terminal.eventually("status --json")).expect("JSON");
        let is_healthy = status["findings"].as_array().is_some_and(Vec::is_empty);
        if is_healthy && is_expected(&status["upgrade"]) {
            return;
        }
        assert!(Instant::now() < give_up, "{status}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

#[test]
#[ignore = "processes"]
fn the_level_waits_for_finalize_and_the_old_build_runs_until_then() {
    let scratch = Scratch::new("finalize");
    let terminal = Terminal::at(&loopback(*FIRST_PORT));
    let is_held = |can_finalize: bool| {
        move |upgrade: &Value| upgrade["in_force"] == 7 && upgrade["can_finalize"] == can_finalize
    };
    let (mut first, mut second) = (start(0, OLD, &scratch), start(1, OLD, &scratch));
    terminal.eventually("put key kept");
    await_upgrade(&terminal, Value::is_null);
    let replace = |node: &mut Running, member, build| {
        node.signal("-TERM");
        node.wait();
        *node = start(member, build, &scratch);
    };

    replace(&mut first, 0, NEW);
    await_upgrade(&terminal, is_held(false));
    terminal.refused("upgrade finalize", "start or upgrade n1");
    replace(&mut second, 1, NEW);
    await_upgrade(&terminal, is_held(true));
    assert!(terminal.eventually("status").contains("run quorate upgrade finalize"));

    replace(&mut second, 1, OLD);
    await_upgrade(&terminal, is_held(false));
    replace(&mut second, 1, NEW);
    await_upgrade(&terminal, is_held(true));
    assert!(terminal.eventually("upgrade finalize").contains('8'));
    await_upgrade(&terminal, Value::is_null);
    assert!(terminal.eventually("upgrade finalize").contains("in force already"));
    assert!(terminal.eventually("get key").contains("kept"));

    replace(&mut second, 1, OLD);
    assert_eq!(second.wait().code(), Some(1));
}
