//! `quorate bench` with a real member: each kind of load ends without a failure and counts its
//! requests.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use local_cluster::LocalCluster;
use local_cluster::member_process::{Output, Server};
use local_cluster::port_plan;

const READY: Duration = Duration::from_secs(30);

/// Runs `quorate bench` with these arguments. Returns its JSON.
fn bench(endpoint: &str, words: &[&str]) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command.args(["bench", "--endpoints", endpoint, "--json"]).args(words);
    command.args(["--clients", "8", "--connections", "2", "--duration", "1", "--warm-up", "0"]);
    let output = command.output().expect("it runs");
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{words:?}: {}", String::from_utf8_lossy(&output.stderr));
    assert!(said.contains("\"failures\":{}"), "{words:?}: {said}");
    said
}

fn number(json: &str, name: &str) -> f64 {
    let (_, rest) = json.split_once(&format!("\"{name}\":")).expect(name);
    let end = rest.find([',', '}']).expect("an object ends");
    rest[..end].parse().expect("a number")
}

#[tokio::test]
async fn every_kind_of_load_is_measured() {
    let path = std::env::temp_dir().join(format!("quorate-bench-{}", std::process::id()));
    // A run that failed may have had the same process id.
    drop(std::fs::remove_dir_all(&path));
    let binary = PathBuf::from(env!("CARGO_BIN_EXE_quorate"));
    let server = Server::Quorate { binary, options: Vec::new() };
    let addresses = port_plan::plan(1, crate::ports::free_offset(1)).expect("one member fits");
    let mut cluster = LocalCluster::new(server, addresses, &path, Output::LogFile);
    cluster.start_all().expect("it starts");
    cluster.await_all_ready(READY).await.expect("it serves");
    let endpoint = cluster.endpoints()[0].clone();
    let pid = cluster.process(0).expect("it runs").id().to_string();
    for kind in ["put", "get", "serializable-get", "range", "cas", "mixed"] {
        let said = bench(&endpoint, &[kind, "--keys", "100", "--pids", &pid]);
        assert!(number(&said, "count") >= 8.0, "once per client, {kind}: {said}");
        assert!(number(&said, "cpu_seconds") > 0.0, "{kind}: {said}");
    }
    let said = bench(&endpoint, &["put", "--keys", "100", "--rate", "200"]);
    let count = number(&said, "count");
    assert!((150.0..=200.0).contains(&count), "an open loop keeps its rate: {said}");
    // 100 writes in a second, and each one reaches every watcher.
    let said = bench(&endpoint, &["watch", "--watchers", "150"]);
    assert_eq!(number(&said, "count"), 100.0 * 150.0, "{said}");
    // Each write of one key is heard by ten.
    let said = bench(&endpoint, &["watch-fan-out", "--watchers", "150", "--keys", "15"]);
    let count = number(&said, "count");
    assert!(count >= 80.0 && count % 10.0 == 0.0, "all events of every write: {said}");
    let said = bench(&endpoint, &["watch-fan-out", "--watchers", "9", "--keys", "1"]);
    assert!(number(&said, "count") >= 9.0, "{said}");
    for words in [&["lock", "--keys", "1"][..], &["lock"], &["keep-alive"]] {
        let said = bench(&endpoint, words);
        assert!(number(&said, "count") >= 8.0, "{words:?}: {said}");
    }
    // The keys are those of the runs before.
    let said = bench(&endpoint, &["get", "--keys", "100", "--skip-fill"]);
    assert!(number(&said, "count") >= 8.0, "once per client: {said}");
    let said = bench(&endpoint, &["lease-expiry", "--leases", "300"]);
    assert_eq!(number(&said, "leases that had not ended then"), 0.0, "{said}");
    every_scenario_has_its_phases(&endpoint, &pid, &path);
    cluster.stop().await.expect("it stops");
    // Left behind by a run that panics: its log says why.
    std::fs::remove_dir_all(&path).expect("the run's own directory");
}

/// A small run of each: arguments, phases, and a figure that proves its effect.
fn every_scenario_has_its_phases(endpoint: &str, pid: &str, data: &Path) {
    let data = data.to_str().expect("a plain name");
    for (words, phases, figure) in [
        (&["keyspace", "--fill", "3000"][..], 3, "keys filled a second"),
        (&["large-reads", "--range-mib", "1", "--readers", "3"], 2, "ranges read to their end"),
        (&["open-connections", "--open", "100"], 2, "reads over them"),
        (&["maintenance", "--for", "3", "--compact-every", "1"], 5, "compactions"),
    ] {
        let watched = ["--keys", "1000", "--pids", pid, "--data-dirs", data];
        let said = bench(endpoint, &[words, &watched].concat());
        // Each phase says what it took on disk, after its own name.
        assert_eq!(said.matches("\"disk_bytes\":").count(), phases, "{words:?}: {said}");
        assert!(!said.contains("\"disk_bytes\":0"), "{words:?}: {said}");
        assert!(number(&said, figure) > 0.0, "{words:?}: {said}");
    }
}
