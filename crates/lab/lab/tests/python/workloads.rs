//! Each of Maelstrom's ten workloads accepts a correct program and rejects a faulty one.

use std::fs;
use std::process::Command;
use std::sync::LazyLock;
use std::thread;

use tempfile::tempdir;

use crate::running::{Said, lab};

/// The interpreter itself. A wrapper on the path would take longer to start than a node runs.
static PYTHON: LazyLock<String> = LazyLock::new(|| {
    let asked = Command::new("python3").args(["-c", "import sys; print(sys.executable)"]).output();
    String::from_utf8(asked.unwrap().stdout).unwrap().trim().to_owned()
});

fn run(workload: &str, options: &str, habit: &str) -> Said {
    let program = format!("--bin {} -- -S SERVICE {habit} {workload}", *PYTHON);
    lab(tempdir().unwrap().path(), &format!("run --workload {workload} {options} {program}"))
}

#[test]
fn each_workload_tells_a_correct_program_from_a_faulty_one() {
    const OPTIONS: &str = "--nodes 2 --for 1s";
    let workloads = [
        ("broadcast", "alone", "broadcast"),
        ("echo", "alone", "echo"),
        ("g-counter", "alone", "convergence"),
        ("g-set", "alone", "convergence"),
        ("kafka", "alone", "record-log"),
        ("lin-kv", "alone", "linearizability"),
        ("pn-counter", "alone", "convergence"),
        ("txn-list-append", "alone", "strict-serializability"),
        ("txn-rw-register", "leaky", "read-committed"),
        ("unique-ids", "alone", "uniqueness"),
    ];
    // These runs mostly wait.
    thread::scope(|scope| {
        for (workload, faulty, promise) in workloads {
            scope.spawn(move || {
                run(workload, OPTIONS, "shared").is(0, &format!("held: {promise}, progress"));
                run(workload, OPTIONS, faulty).is(1, &format!("broken: {promise}. "));
            });
        }
    });
}

#[test]
fn the_user_may_choose_the_promise() {
    let options = "--nodes 2 --for 1s --promise snapshot-isolation";
    run("txn-list-append", options, "shared").is(0, "held: snapshot-isolation, progress");
    run("g-set", "--promise luck", "shared").is(2, "there is no promise `luck`");
}

#[test]
fn a_data_type_of_the_lab_converges_as_a_stepped_program() {
    let directory = tempdir().unwrap();
    let script = "protocol crdt\nnodes 2\nworkload pn-counter\ncall c1 n1 increment -3\nheal\n";
    fs::write(directory.path().join("counter.run"), script).unwrap();
    lab(directory.path(), "replay counter.run --bin LAB -- node crdt")
        .is(0, "held: convergence, progress");
}
