//! A short chaos run with the built binary. Faults of every kind break no promise, but do without
//! the log's syncs. No process outlives a run.
//!
//! A longer run with every fault is part of `cargo xtask deep core`.

use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use crate::ports::{free_offset, free_ports, loopback};
use crate::running::Scratch;

/// Time limit for a process to end.
const TIMEOUT: Duration = Duration::from_secs(20);

/// The report of a run.
fn read(scratch: &Scratch, file: &str) -> String {
    std::fs::read_to_string(scratch.0.join("report").join(file)).expect("the run wrote it")
}

fn chaos(scratch: &Scratch, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command.arg("chaos").args(arguments).args(["--report", "report"]).current_dir(&scratch.0);
    command
}

fn said(output: &Output) -> String {
    let text = [output.stdout.as_slice(), output.stderr.as_slice()].concat();
    String::from_utf8_lossy(&text).into_owned()
}

fn ports_are_free(ports: &[u16]) -> bool {
    ports.iter().all(|port| std::net::TcpStream::connect(("127.0.0.1", *port)).is_err())
}

#[test]
#[ignore = "processes"]
fn cut_links_and_rot_break_no_promise() {
    let offset = free_offset(3);
    let scratch = Scratch::new("chaos");
    let arguments =
        ["--for", "12s", "--faults", "partition,corrupt", "--offset", &offset.to_string()];
    let output = chaos(&scratch, &arguments).output().expect("the binary runs");
    let said = said(&output);
    assert_eq!(output.status.code(), Some(0), "{said}");
    let journal = read(&scratch, "journal.json");
    let leases = "\"checker\": \"leases\"";
    let faults = ["\"fault\": \"partition\"", "\"fault\": \"corrupt\""];
    for part in [&faults[..], &["\"green\": true", leases]].concat() {
        assert!(journal.contains(part), "{part} is missing: {said}");
    }
    assert!(read(&scratch, "report.html").contains("every guarantee held"));
    assert!(!scratch.0.join("report/members").exists(), "data of a green run is of no use");
    assert!(
        ports_are_free(&[2379, 12_379, 22_379, 2382].map(|port| port + offset)),
        "something was left running"
    );
}

#[test]
#[ignore = "processes"]
fn a_member_names_and_repairs_rot_in_every_kind_of_file() {
    let scratch = Scratch::new("chaos-rot");
    let arguments = ["--for", "5s", "--faults", "rot", "--offset", &free_offset(3).to_string()];
    let output = chaos(&scratch, &arguments).output().expect("the binary runs");
    let said = said(&output);
    assert_eq!(output.status.code(), Some(0), "{said}");
    for file in ["log/", ".journal", "state/long-values/", "state/tables/"] {
        assert!(said.contains(file), "{file} did not rot: {said}");
    }
}

#[test]
#[ignore = "processes"]
fn topics_keep_their_records_while_a_node_is_killed() {
    let scratch = Scratch::new("chaos-topics");
    let arguments = [
        "--for",
        "6s",
        "--faults",
        "kill",
        "--workload",
        "topics",
        "--offset",
        &free_offset(3).to_string(),
    ];
    let output = chaos(&scratch, &arguments).output().expect("the binary runs");
    let said = said(&output);
    assert_eq!(output.status.code(), Some(0), "{said}");
    for held in ["records kept", "records once", "record order", "transactions whole"] {
        assert!(said.contains(&format!("held       {held}")), "{held}: {said}");
    }
    assert!(read(&scratch, "journal.json").contains("\"records_rto_ms\": "), "{said}");
}

#[test]
#[ignore = "processes"]
fn a_pipeline_that_is_answered_early_makes_the_report_red() {
    let scratch = Scratch::new("chaos-pipelines");
    let arguments = ["--for", "5s", "--faults", "kill", "--workload", "structures"];
    let mut command = chaos(&scratch, &arguments);
    command
        .args(["--offset", &free_offset(3).to_string()])
        .env("PLANTED_BUG", "PipelineAnsweredEarly");
    let said = said(&command.output().expect("the binary runs"));
    for verdict in ["BROKEN     pipelines", "held       counters", "held       wake-ups"] {
        assert!(said.contains(verdict), "{verdict} is missing: {said}");
    }
}

#[test]
#[ignore = "processes"]
fn a_lost_region_is_measured_and_an_own_check_decides() {
    let offset = free_offset(3);
    let all = |port: u16| [0, 10_000, 20_000].map(|node| loopback(node + port + offset)).join(",");
    let scratch = Scratch::new("chaos-own");
    let load = r#"(while :; do echo '{"service": "beat", "ok": true}'; sleep 0.1; done) & cat"#;
    let check = r#"echo $CHAOS_REDIS $CHAOS_REDIS_CLUSTER $CHAOS_WEB
        echo '{"service": "beat", "doubled": 7}'"#;
    let arguments = ["--for", "5s", "--regions", "3", "--faults", "region-loss"];
    let mut command = chaos(&scratch, &arguments);
    command.args(["--load", load, "--check", check, "--offset", &offset.to_string()]);
    let output = command.output().expect("the binary runs");
    let said = said(&output);
    assert_eq!(output.status.code(), Some(1), "{said}");
    assert_eq!(said.matches("BROKEN").count(), 1, "{said}");
    for part in [
        "held       regions",
        "BROKEN     own check",
        &all(6379),
        &all(7000),
        &all(2385),
        "0 lost, 1 doubled",
    ] {
        assert!(said.contains(part), "{part} is missing: {said}");
    }
    let journal: serde_json::Value =
        serde_json::from_str(&read(&scratch, "journal.json")).expect("JSON");
    let loss = &journal["faults"][0];
    assert!(loss["latency"]["put"]["before"]["p50_us"].as_u64() >= Some(80_000), "{loss}");
    assert_eq!(loss["services"]["strong data"]["lost"], 0, "{loss}");
    assert!(loss["services"]["available data"]["rto_ms"].is_u64(), "{loss}");
}

#[test]
#[ignore = "processes"]
fn without_syncs_a_power_loss_makes_the_report_red() {
    let scratch = Scratch::new("chaos-no-sync");
    let arguments = [
        "--for",
        "6s",
        "--faults",
        "power-loss",
        "--no-sync",
        "--offset",
        &free_offset(3).to_string(),
    ];
    let output = chaos(&scratch, &arguments).output().expect("the binary runs");
    let said = said(&output);
    assert_eq!(output.status.code(), Some(1), "{said}");
    assert!(said.contains("BROKEN     durability"), "{said}");
    let page = read(&scratch, "report.html");
    assert!(page.contains("guarantees were violated") && page.contains("acknowledged write lost"));
    let journal = read(&scratch, "journal.json");
    assert!(!journal.contains("\"rpo_acked_lost\": 0,\n      \"availability\""), "{said}");
    assert!(!read(&scratch, "history.jsonl").is_empty(), "the operations are kept");
}

#[test]
#[ignore = "processes"]
fn a_run_that_is_interrupted_or_killed_leaves_nothing_running() {
    let offset = free_offset(3);
    for signal in ["-INT", "-KILL"] {
        let scratch = Scratch::new(&format!("chaos{signal}"));
        // Paused processes could not stop by themselves.
        let arguments = ["--for", "60s", "--faults", "pause", "--offset", &offset.to_string()];
        let mut command = chaos(&scratch, &arguments);
        command.stdout(Stdio::piped()).stderr(Stdio::null());
        let mut run = command.spawn().expect("the binary runs");
        let steps = BufReader::new(run.stdout.take().expect("a pipe")).lines();
        let mut steps = steps.map(|line| line.expect("text"));
        steps.find(|line| line.contains("was frozen")).expect("a node is paused");
        send(signal, &run);
        let status = run.wait().expect("our child");
        assert!(!status.success());
        let give_up = Instant::now() + TIMEOUT;
        while !ports_are_free(&[2379, 12_379, 22_379].map(|port| port + offset)) {
            assert!(Instant::now() < give_up, "{signal} left something running");
            std::thread::sleep(Duration::from_millis(50));
        }
    }
}

fn send(signal: &str, to: &Child) {
    crate::running::send(signal, &to.id().to_string());
}

#[test]
#[ignore = "processes"]
fn what_is_in_the_way_is_said_in_one_line() {
    let offset = free_offset(3);
    let link = loopback(2382 + offset);
    let scratch = Scratch::new("chaos-refused");
    let taken = std::net::TcpListener::bind(&link).expect("the port is free");
    let arguments = ["--for", "6s", "--faults", "kill", "--offset", &offset.to_string()];
    let output = chaos(&scratch, &arguments).output().expect("the binary runs");
    let port = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!((output.status.code(), port.lines().count()), (Some(1), 1), "{port}");
    assert!(port.contains(&format!("{link} is in use")), "{port}");
    drop(taken);

    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command.args(["chaos", "--report", "/proc/self/report"]).args(arguments);
    let output = command.output().expect("the binary runs");
    let directory = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!((output.status.code(), directory.lines().count()), (Some(1), 1), "{directory}");
    assert!(directory.contains("cannot make /proc/self/report"), "{directory}");
    assert!(
        ports_are_free(&[2379, 12_379, 22_379].map(|port| port + offset)),
        "something was left running"
    );
}

/// One that takes faults, with its operators' address two ports further; it stops with its input.
fn lone_node(scratch: &Scratch, port: u16) -> Child {
    let address = |offset: u16| format!("127.0.0.1:{}", port + offset);
    let mut node = Command::new(env!("CARGO_BIN_EXE_quorate"));
    node.args(["start", "--enable-faults", "--name", "n1", "--data-dir", "n1"]);
    node.args(["--initial-cluster", &format!("n1={}", address(1)), "--etcd", &address(0)]);
    node.args(["--admin", &address(2), "--stop-with-stdin"]).current_dir(&scratch.0);
    let node = node.stdin(Stdio::piped()).stderr(Stdio::null()).spawn().expect("it runs");
    let give_up = Instant::now() + TIMEOUT;
    while ports_are_free(&[port]) || ports_are_free(&[port + 2]) {
        assert!(Instant::now() < give_up, "the node does not start");
        std::thread::sleep(Duration::from_millis(50));
    }
    node
}

/// The injected faults of the node at this admin address.
fn pretended(admin: &str) -> String {
    let mut stream = std::net::TcpStream::connect(admin).expect("the node runs");
    write!(stream, "GET /faults HTTP/1.0\r\nHost: {admin}\r\n\r\n").expect("it listens");
    let mut reply = String::new();
    stream.read_to_string(&mut reply).expect("it answers");
    reply
}

#[test]
#[ignore = "processes"]
fn a_fault_of_a_run_that_was_killed_lapses() {
    let port = free_ports(3);
    let scratch = Scratch::new("chaos-lapse");
    let mut node = lone_node(&scratch, port);
    let (here, admin) = (&*loopback(port), &*loopback(port + 2));
    let arguments =
        ["--endpoints", here, "--admin", admin, "--for", "10s", "--faults", "full-disk"];
    let mut command = chaos(&scratch, &arguments);
    command.stdout(Stdio::piped()).stderr(Stdio::null());
    let mut run = command.spawn().expect("the binary runs");
    let steps = BufReader::new(run.stdout.take().expect("a pipe")).lines();
    let mut steps = steps.map(|line| line.expect("text"));
    steps.find(|line| line.contains("had no disk space left")).expect("the fault begins");
    send("-KILL", &run);
    assert!(!run.wait().expect("our child").success());
    assert!(pretended(admin).contains("\"free_bytes\":0"), "{}", pretended(admin));
    let give_up = Instant::now() + TIMEOUT;
    while !pretended(admin).contains("\"free_bytes\":null") {
        assert!(
            Instant::now() < give_up,
            "a fault continues until it is ended: {}",
            pretended(admin)
        );
        std::thread::sleep(Duration::from_millis(100));
    }
    drop(node.stdin.take());
    assert!(node.wait().expect("our child").success());
}

#[test]
#[ignore = "processes"]
fn a_running_cluster_is_used_and_left_as_it_was() {
    let port = free_ports(3);
    let (etcd, admin) = (loopback(port), loopback(port + 2));
    let scratch = Scratch::new("chaos-attached");
    let mut node = lone_node(&scratch, port);
    let here = ["--endpoints", &etcd];
    let arguments = [&here[..], &["--admin", &admin, "--for", "6s", "--faults", "clock"]];
    let output = chaos(&scratch, &arguments.concat()).output().expect("the binary runs");
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));
    assert!(read(&scratch, "journal.json").contains("\"target\": \"attached\""));

    // What it dies of in the middle is said in one line.
    let mut dying = Command::new(env!("CARGO_BIN_EXE_quorate"));
    dying.args(["chaos", "--for", "60s", "--report", "dying"]).args(here).current_dir(&scratch.0);
    let mut dying = dying.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it runs");
    // Kept open to the end, so that it may go on speaking.
    let steps = BufReader::new(dying.stdout.take().expect("a pipe")).lines();
    let mut steps = steps.map(|line| line.expect("text"));
    steps.find(|line| line.contains("the load is on")).expect("the run begins");
    drop(node.stdin.take());
    assert!(node.wait().expect("our child").success());
    let output = dying.wait_with_output().expect("our child");
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1), "{said}");
    assert_eq!(said.lines().count(), 1, "{said}");
    assert!(said.contains(&etcd) && said.contains("given up"), "{said}");
}
