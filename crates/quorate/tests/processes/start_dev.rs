//! The servers for users' tests: the one that SDKs start, and the cluster around a command.

mod with_command;

use std::net::TcpListener;
use std::process::Command;

use crate::running::Running;

fn free_port() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("there is a free port");
    listener.local_addr().expect("it has one").port().to_string()
}

#[test]
#[ignore = "processes"]
fn it_serves_what_it_was_told_to_and_leaves_nothing_behind() {
    let port = free_port();
    // No process has this number: the limit is 4194304.
    let left_behind = std::env::temp_dir().join("quorate-start-dev-4194999");
    std::fs::create_dir_all(&left_behind).expect("the temporary directory is writable");
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command.args(["server", "start-dev", "--port", &port, "--namespace", "orders"]);
    command.args(["--headless", "--ip", "127.0.0.1", "--log-format", "pretty", "--log-level"]);
    command.args(["warn", "--search-attribute", "Customer=Keyword", "--dynamic-config-value"]);
    command.arg("frontend.enableServerVersionCheck=false");
    let mut server = Running::spawn(&mut command);
    server.line_with("workflows are served on 127.0.0.1:");
    let listed = |namespace: &str| {
        let mut list = Command::new(env!("CARGO_BIN_EXE_quorate"));
        list.args(["workflows", "--temporal", &format!("127.0.0.1:{port}")]);
        list.args(["--namespace", namespace]).output().expect("it runs")
    };
    let found = listed("orders");
    assert_eq!(String::from_utf8_lossy(&found.stdout).trim(), "none", "{found:?}");
    assert!(!listed("bills").status.success(), "there is no such namespace");
    let own = format!("quorate-start-dev-{}", server.child.id());
    let directory = std::env::temp_dir().join(own);
    assert!(directory.exists());
    assert!(!left_behind.exists(), "its server was killed");
    server.signal("-INT");
    assert!(server.wait().success());
    assert!(!directory.exists());
}
