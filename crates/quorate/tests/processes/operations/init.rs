//! `quorate init`, and the clusters that start from its folders.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::ports::free_offset;
use crate::running::{Running, Scratch};
use crate::terminal::Terminal;

const QUORATE: &str = env!("CARGO_BIN_EXE_quorate");
/// Each node has an address of its own.
const HOSTS: &str = "127.0.8.1 127.0.8.2 127.0.8.3";

/// The exit code, and all that it printed.
fn run(program: &str, directory: &Path, line: &str) -> (Option<i32>, String) {
    let done = Command::new(program).args(line.split(' ')).current_dir(directory).output();
    let done = done.expect("it runs");
    (done.status.code(), String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into())
}

fn init(directory: &Path, line: &str) {
    let (code, said) = run(QUORATE, directory, &format!("init --dir . {line}"));
    assert_eq!(code, Some(0), "{said}");
}

/// The checks that Python makes from 3.13 on.
fn verify_strictly(directory: &Path, authority: &str, certificate: &str) {
    let line = format!("verify -x509_strict -purpose sslserver -CAfile {authority} {certificate}");
    let (code, said) = run("openssl", directory, &line);
    assert_eq!(code, Some(0), "{said}");
}

/// Its log is its standard output.
fn start(arguments: &[&str]) -> Running {
    let mut command = Command::new(QUORATE);
    command.args(["start", "--log-outputs", "stdout", "--bcrypt-cost", "4"]).args(arguments);
    Running::spawn(command.stderr(Stdio::null()))
}

/// Prints the first answer of Redis' port. Without the gate, it would come from the empty state.
fn ping_from_the_start(address: &str) -> Running {
    let ping = "until printf 'ping\\r\\nquit\\r\\n' | openssl s_client -quiet -connect $0 \
                2>/dev/null | grep .; do sleep 0.02; done";
    Running::spawn(Command::new("sh").args(["-c", ping, address]))
}

#[test]
fn keys_are_private_and_never_overwritten_and_certificates_are_strict() {
    let scratch = Scratch::new("init-files");
    let here = scratch.0.as_path();
    let read = |file: &str| std::fs::read_to_string(here.join(file)).expect("it was written");
    let secrets = ["operator/ca-key.pem", "operator/root-password", "n1/node-key.pem"];
    init(here, "a.example 10.0.0.2");
    let (before, old) = (secrets.map(read), read("n1/node.pem"));
    for secret in secrets {
        let mode = here.join(secret).metadata().expect("it exists").permissions().mode();
        assert_eq!(mode & 0o077, 0, "{secret}");
    }
    std::fs::create_dir(here.join("taken")).expect("it is writable");
    for line in ["b.example", "--add a.example", "--add n1=c", "--add d taken=e"] {
        assert_eq!(run(QUORATE, here, &format!("init --dir . {line}")).0, Some(2), "{line}");
    }
    assert!(!here.join("n3").exists(), "a refused command writes nothing");
    init(here, "--add fd00::3");
    std::fs::remove_dir_all(here.join("n2")).expect("it has gone to its host");
    init(here, "--renew --san lb.example");
    assert!(secrets.map(read) == before && read("n1/node.pem") != old);
    verify_strictly(here, "n1/ca.pem", "-verify_hostname lb.example n1/node.pem");
    verify_strictly(here, "n1/ca.pem", "-verify_ip 10.0.0.2 n2/node.pem");
    verify_strictly(here, "n1/ca.pem", "-verify_ip fd00::3 n3/node.pem");

    assert!(read("n1/quorate.toml").contains("n3=https://[fd00::3]:2380"));
    assert_eq!(run(QUORATE, here, "init --dir . --remove n3 n9").0, Some(2));
    init(here, "--remove fd00::3");
    let removed = read("n3/node.pem");
    init(here, "--renew");
    assert!(read("n3/node.pem") == removed && !read("operator/env").contains("fd00::3"));
    assert!(!read("n1/quorate.toml").contains("fd00::3"));

    clients::local_certificates::LocalCertificates::make(&here.join("dev")).expect("certificates");
    verify_strictly(here, "dev/ca.pem", "dev/member.pem");
    std::fs::copy(here.join("dev/ca.pem"), here.join("operator/ca.pem")).expect("it is writable");
    assert_eq!(run(QUORATE, here, "init --dir . --renew").0, Some(2), "it is another key's");
}

#[test]
#[ignore = "processes"]
fn a_cluster_begins_closed_keeps_a_new_password_and_tells_its_status_without_a_majority() {
    let offset = free_offset(1);
    let [etcd, redis] = [2379, 6379].map(|port| format!("127.0.8.1:{}", port + offset));
    let scratch = Scratch::new("init-cluster");
    let here = scratch.0.as_path();
    init(here, &format!("--offset {offset} {HOSTS}"));
    let start = |name: &str| {
        start(&["--config", &here.join(name).join("quorate.toml").display().to_string()])
    };
    let access = format!("--cacert {}", here.join("operator/ca.pem").display());
    let (anonymous, status) = (Terminal::at(&etcd), format!("status {access}"));
    let password = std::fs::read_to_string(here.join("operator/root-password")).expect("a file");
    let first = start("n1");
    let mut early = ping_from_the_start(&redis);
    let others = [start("n2"), start("n3")];
    assert!(early.line_with("").starts_with("-NOAUTH"));
    let root = anonymous.as_user("root", password.trim_end());
    root.eventually(&status);
    root.fed(&format!("user passwd root {access}"), "changed\n");

    drop(first);
    std::fs::remove_file(here.join("n1/root-password")).expect("it is not needed any more");
    let _first = start("n1");
    let changed = anonymous.as_user("root", "changed");
    changed.eventually(&status);
    drop(others);
    let give_up = std::time::Instant::now() + crate::running::TIMEOUT;
    while !String::from_utf8_lossy(&changed.run(&status, "").stdout).contains("start n2, n3") {
        assert!(std::time::Instant::now() < give_up, "status does not name the missing nodes");
    }
    root.refused(&status, "authentication failed");

    // The password may have changed since, so this login is good for nothing else.
    let post = |path: &str, header: &str, body: &str| {
        let url = format!("https://{etcd}/v3/{path}");
        let line = format!("-s --cacert operator/ca.pem -H {header} -d {body} {url}");
        run("curl", here, &line).1
    };
    let login = r#"{"name":"root","password":"changed"}"#;
    let login = post("auth/authenticate", "grpc-metadata-quorate-login:own-copy", login);
    let login: serde_json::Value = serde_json::from_str(&login).expect(&login);
    let token = format!("authorization:{}", login["token"].as_str().expect("a token"));
    assert!(post("maintenance/status", &token, "{}").contains("version"));
    let read = post("kv/range", &token, r#"{"key":"YQ==","serializable":true}"#);
    assert!(read.contains("etcdserver: ") && !read.contains("revision\":"), "{read}");
}

#[test]
#[ignore = "processes"]
fn nodes_found_replace_themselves_join_and_leave() {
    let offset = free_offset(1);
    let scratch = Scratch::new("init-self-joins");
    let here = scratch.0.as_path();
    init(here, &format!("--offset {offset} 127.0.9.1 127.0.9.2 127.0.9.3"));
    let start = |name: &str| {
        start(&["--config", &here.join(name).join("quorate.toml").display().to_string()])
    };
    let access = format!("--cacert {}", here.join("operator/ca.pem").display());
    let password = std::fs::read_to_string(here.join("operator/root-password")).expect("a file");
    let at = |host: u8| {
        Terminal::at(&format!("127.0.9.{host}:{}", 2379 + offset))
            .as_user("root", password.trim_end())
    };
    let (mut first, second) = (start("n1"), start("n2"));
    first.line_with("there is no reply from n3 at 127.0.9.3");
    let _third = start("n3");
    at(1).eventually(&format!("put greeting hello {access}"));

    // Without n2, the cluster needs the data that n1 has lost.
    drop((first, second));
    std::fs::remove_dir_all(here.join("n1/data")).expect("it was made");
    let mut first = start("n1");
    first.line_with("has no majority");
    let _second = start("n2");
    first.line_with("remove its former self");
    first.line_with("this member votes in every group");
    assert!(at(1).eventually(&format!("get greeting {access}")).contains("hello"));

    init(here, "--add 127.0.9.4");
    let mut fourth = start("n4");
    fourth.line_with("this member votes in every group");
    let shrink = format!("member shrink --to 3 {access}");
    assert!(at(4).done(&shrink).ends_with("removed n4\nthe nodes are n1, n2, n3\n"));
    assert_eq!(fourth.wait().code(), Some(3));
    assert_eq!(at(1).done(&shrink), "the nodes are n1, n2, n3\n");
}

#[test]
#[ignore = "processes"]
fn a_removed_founder_that_lists_only_itself_founds_no_second_cluster() {
    let offset = free_offset(1);
    let scratch = Scratch::new("init-removed-founder");
    let here = scratch.0.as_path();
    init(here, &format!("--offset {offset} 127.0.10.1"));
    let file = |name: &str| here.join(name).join("quorate.toml");
    let start = |name: &str| start(&["--config", &file(name).display().to_string()]);
    let access = format!("--cacert {}", here.join("operator/ca.pem").display());
    let password = std::fs::read_to_string(here.join("operator/root-password")).expect("a file");
    let at = |host: u8| {
        Terminal::at(&format!("127.0.10.{host}:{}", 2379 + offset))
            .as_user("root", password.trim_end())
    };
    let (mut first, alone) = (start("n1"), std::fs::read(file("n1")).expect("it was written"));
    at(1).eventually(&format!("put greeting hello {access}"));
    init(here, "--add 127.0.10.2");
    let mut second = start("n2");
    second.line_with("this member votes in every group");
    at(2).eventually(&format!("member remove n1 {access}"));
    first.wait();

    std::fs::remove_dir_all(here.join("n1/data")).expect("it was made");
    std::fs::write(file("n1"), alone).expect("it is writable");
    let mut first = start("n1");
    assert!(first.line_with("ing cluster ").contains("joining cluster"));
    assert!(at(1).eventually(&format!("get greeting {access}")).contains("hello"));
}

#[test]
#[ignore = "processes"]
fn a_secure_dev_cluster_that_listens_on_the_network_begins_closed() {
    let offset = free_offset(1);
    let scratch = Scratch::new("init-dev");
    let mut early = ping_from_the_start(&format!("127.0.8.4:{}", 6379 + offset));
    let line = format!("dev --secure --nodes=1 --offset={offset} --listen=127.0.8.4");
    let mut dev = Running::start(&line.split(' ').collect::<Vec<_>>(), &scratch.0);
    assert!(early.line_with("").starts_with("-NOAUTH"));
    dev.signal("-INT");
    dev.wait();
}

#[test]
#[ignore = "processes"]
fn a_node_without_authentication_names_its_open_ports() {
    let scratch = Scratch::new("init-open");
    let data_dir = scratch.0.display().to_string();
    let local = ["--etcd", "127.0.0.1:0", "--peer", "127.0.0.1:0", "--admin", "127.0.0.1:0"];
    let open =
        ["--redis", "0.0.0.0:0", "--advertise-redis", "127.0.0.1:1", "--data-dir", &data_dir];
    let warning = start(&[local, open].concat()).line_with("open to the network");
    assert!(warning.contains("redis 0.0.0.0:") && !warning.contains("etcd"), "{warning}");
}
