//! Programs that speak Maelstrom's protocol, in real time and stepped.

use std::fs;
use std::process::Stdio;

use tempfile::tempdir;

use crate::running::{Said, command, eventually, lab};

fn stock(options: &str, habit: &str) -> Said {
    lab(
        tempdir().unwrap().path(),
        &format!("run --bin STOCK --nodes 2 --for 1s {options} -- {habit}"),
    )
}

#[test]
fn a_wrong_echo_is_found() {
    stock("--workload echo --faults pause", "echo").is(0, "held: echo, progress");
    stock("--workload echo", "shout").is(1, "broken: echo. c").is(1, "wrote stock.py-0.html");
}

#[test]
fn a_service_answers_during_init_and_a_run_is_measured() {
    let said = stock("--workload echo --latency 100 --rate 20", "early");
    said.is(0, "held: echo").is(0, "messages between servers per").is(0, "latency: median");
}

#[test]
fn a_killed_program_keeps_its_directory_but_not_its_memory() {
    stock("--workload unique-ids --faults kill", "file").is(0, "held: uniqueness");
    stock("--workload unique-ids --faults kill", "memory").is(1, "both got the id");
    stock("--workload unique-ids --faults wipe", "file").is(1, "both got the id");
}

#[test]
fn a_proxy_of_the_linearizable_service_is_linearizable() {
    stock("--faults partition", "proxy").is(0, "held: linearizability");
}

#[test]
fn a_program_that_misbehaves_is_named_with_its_last_output() {
    stock("--workload echo", "garbage").is(1, "a body with a type: hello");
    stock("--workload echo", "exit").is(1, "by itself (exit status: 1)").is(1, "\n  out of ideas");
    stock("--faults slow-disk", "echo").is(2, "in real time");
    let directory = tempdir().unwrap();
    lab(directory.path(), "run --nodes 1 --bin STOCK -- flood").is(1, "n1 floods the lab");
    lab(directory.path(), "run --bin ./missing").is(2, "cannot start missing");
    lab(directory.path(), "hunt --bin STOCK -- echo").is(2, "only in real time");
}

#[test]
#[cfg(target_os = "linux")]
fn no_program_outlives_a_lab_that_is_killed() {
    let (directory, pids) = (tempdir().unwrap(), tempdir().unwrap());
    let mut run = command(directory.path(), "run --nodes 1 --bin STOCK -- stay");
    let mut run = run.arg(pids.path()).stdout(Stdio::null()).spawn().unwrap();
    let pid = eventually(|| fs::read_dir(&pids).unwrap().next()).unwrap().file_name();
    run.kill().unwrap();
    run.wait().unwrap();
    let status = || fs::read_to_string(format!("/proc/{}/status", pid.display())).ok();
    eventually(|| status().is_none_or(|status| status.contains("zombie")).then_some(()));
}

#[test]
fn a_stepped_program_is_shrunk_and_replayed() {
    let directory = tempdir().unwrap();
    let lab = |line| lab(directory.path(), line);
    let script = "protocol ids.py\nnodes 1\nworkload unique-ids\n\
                  call c1 n1 generate\nsettle\npower-loss n1\n\
                  restart n1\ncall c2 n1 generate\nsettle\n";
    fs::write(directory.path().join("loss.run"), script).unwrap();
    lab("replay loss.run --bin IDS").is(0, "held: uniqueness");
    lab("replay loss.run --shrink short --bin IDS -- --no-sync").is(1, "both got the id");
    lab("replay short.run --bin IDS -- --no-sync").is(1, "both got the id");
}

#[test]
fn a_protocol_takes_the_same_steps_as_a_stepped_program() {
    let directory = tempdir().unwrap();
    let steps = |line: &str| {
        lab(directory.path(), &format!("run --seed 3 --save all.run {line}")).is(0, "held");
        fs::read_to_string(directory.path().join("all.run")).unwrap()
    };
    assert!(steps("vsr") == steps("--bin LAB -- node vsr"));
}
