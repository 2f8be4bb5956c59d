//! A member with a slow disk logs where the time of a put went, without the put's content.

use std::io::{Read, Write};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clients::member_client::MemberClient;
use local_cluster::LocalCluster;
use local_cluster::member_process::{Output, Server};
use local_cluster::port_plan;

const TIMEOUT: Duration = Duration::from_secs(60);
/// The begin of the line in the log.
const PUT: &str = ": put (key of 6 bytes, value of 6) took ";

/// From now on, every synced write takes this long.
fn slow_the_disk(admin: &str, delay_ms: u64) {
    let body = format!("{{\"disk_delay_ms\":{delay_ms}}}");
    let mut stream = std::net::TcpStream::connect(admin).expect("it listens");
    let request = format!(
        "POST /faults HTTP/1.0\r\nHost: x\r\nContent-Type: application/json\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes()).expect("it reads");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("it answers");
    assert!(answer.contains("200 OK"), "{answer}");
}

#[test]
#[ignore = "processes"]
fn a_slow_put_says_which_stage_was_slow_and_nothing_of_what_was_put() {
    let path = std::env::temp_dir().join(format!("quorate-slow-{}", std::process::id()));
    std::fs::create_dir_all(&path).expect("the temporary directory is writable");
    let options = ["--enable-faults", "--slow-request-ms", "150"];
    let server = Server::Quorate {
        binary: PathBuf::from(env!("CARGO_BIN_EXE_quorate")),
        options: options.map(ToOwned::to_owned).to_vec(),
    };
    let addresses = port_plan::plan(1, crate::ports::free_offset(1)).expect("one member fits");
    let mut cluster = LocalCluster::new(server, addresses, &path, Output::LogFile);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime").block_on(async {
        cluster.start_all().expect("started");
        cluster.await_all_ready(TIMEOUT).await.expect("ready");
        let client = MemberClient::connect(&cluster.endpoints()[0], TIMEOUT).await;
        let client = client.expect("it listens");
        // A member's first write also waits for the session that numbers its writes.
        client.put(b"k", b"v").await.expect("a put");
        slow_the_disk(&cluster.spec(0).addresses.admin, 200);
        client.put(b"hidden", b"secret").await.expect("a put");
        let log = cluster.spec(0).data_dir.with_extension("log");
        let give_up = Instant::now() + TIMEOUT;
        let line = loop {
            let text = std::fs::read_to_string(&log).expect("the log");
            let mut lines = text.lines().filter(|line| line.contains("slow request"));
            if let Some(line) = lines.find(|line| line.contains(PUT)) {
                assert!(!text.contains("hidden") && !text.contains("secret"), "{text}");
                break line.to_owned();
            }
            assert!(Instant::now() < give_up, "{text}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        };
        assert!(line.contains("most of it in replication: queue "), "{line}");
        let sync = line.split(" sync ").nth(1).and_then(|rest| rest.split_once(" ms"));
        let sync: f64 = sync.expect("the sync").0.parse().expect("milliseconds");
        assert!(sync >= 200.0, "{line}");
        cluster.stop().await.expect("stopped");
    });
    // Left behind by a test that panics: the log says why.
    std::fs::remove_dir_all(&path).expect("the test's own directory");
}
