//! Operations on a running cluster with the built binary: quota, auto-compaction, and restarts of
//! one member after the other.

mod audit_log;
mod budgets;
mod init;
mod listeners;
mod remote_reads;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use clients::member_client::{CallError, MemberClient};
use local_cluster::LocalCluster;
use local_cluster::Signal;
use local_cluster::member_process::{Output, Server};
use local_cluster::port_plan;

use crate::ports::free_offset;

/// How long anything may take on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(50);

/// Runs one member with these options and has `conversation` talk to it.
fn with_one_member(name: &str, options: &[&str], conversation: impl AsyncFnOnce(MemberClient)) {
    with_members(1, name, options, async |cluster| {
        let address = &cluster.endpoints()[0];
        conversation(MemberClient::connect(address, TIMEOUT).await.expect("it listens")).await;
    });
}

/// Runs `members` members with these options and has `operator` do something to them.
fn with_members(
    members: usize,
    name: &str,
    options: &[&str],
    operator: impl AsyncFnOnce(&mut LocalCluster),
) {
    let path = std::env::temp_dir().join(format!("quorate-{name}-{}", std::process::id()));
    // A run that failed may have had the same process id.
    drop(std::fs::remove_dir_all(&path));
    let server = Server::Quorate {
        binary: PathBuf::from(env!("CARGO_BIN_EXE_quorate")),
        options: options.iter().map(|option| (*option).to_owned()).collect(),
    };
    std::fs::create_dir_all(&path).expect("the temporary directory is writable");
    let addresses = port_plan::plan(members, free_offset(members)).expect("they fit");
    let mut cluster = LocalCluster::new(server, addresses, &path, Output::LogFile);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime").block_on(async {
        cluster.start_all().expect("started");
        cluster.await_all_ready(TIMEOUT).await.expect("ready");
        operator(&mut cluster).await;
        cluster.stop().await.expect("stopped");
    });
    // Left behind by a test that panics: the log says why.
    std::fs::remove_dir_all(&path).expect("the test's own directory");
}

/// Bytes that cannot be compressed (xorshift), other ones for every seed but zero.
fn noise(seed: u64) -> Vec<u8> {
    let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let word = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state.to_be_bytes()
    };
    std::iter::repeat_with(word).take(6_250).flatten().collect()
}

#[test]
fn a_pause_returns_only_once_all_threads_have_stopped() {
    with_members(1, "paused", &[], async |cluster| {
        let id = cluster.process_ids()[0].expect("it runs").to_string();
        for _ in 0..50 {
            cluster.signal(0, Signal::STOP).expect("our child");
            assert!(crate::running::is_stopped(&id));
            cluster.signal(0, Signal::CONT).expect("our child");
        }
    });
}

#[test]
#[ignore = "processes"]
fn above_the_quota_puts_are_refused_and_come_back_by_themselves() {
    let options = ["--quota-backend-bytes", "6000000"];
    with_one_member("quota", &options, async |client| {
        let give_up = Instant::now() + TIMEOUT;
        let mut written = 0_u64;
        let refusal = loop {
            assert!(Instant::now() < give_up, "{written} puts were taken");
            let value = noise(written + 1);
            match client.put(format!("k{written:05}").as_bytes(), &value).await {
                Ok(_) => written += 1,
                Err(error) => break error,
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        };
        assert!(matches!(&refusal, CallError::Refused(why) if why.contains("space exceeded")));
        let status = client.status().await.expect("a status");
        // The state counts as full until it is a sixteenth below the quota. Merges after the
        // refusal may already have made it smaller.
        assert!(status.db_size > 5_625_000 && status.db_size_quota == 6_000_000, "{status:?}");
        assert!(status.errors.iter().any(|error| error.contains("NOSPACE")), "{status:?}");
        // Deletions and compactions are accepted.
        let revision = client.delete_prefix(b"k").await.expect("a deletion");
        client.compact(revision).await.expect("a compaction");
        while let Err(error) = client.put(b"again", b"value").await {
            assert!(Instant::now() < give_up, "still {error}: {:?}", client.status().await);
            tokio::time::sleep(PAUSE).await;
        }
        let status = client.status().await.expect("a status");
        assert!(status.db_size < 6_000_000 && status.errors.is_empty(), "{status:?}");
    });
}

#[test]
#[ignore = "processes"]
fn auto_compaction_forgets_what_is_old_enough() {
    let options = ["--auto-compaction-mode", "periodic", "--auto-compaction-retention", "1s"];
    with_one_member("auto-compaction", &options, async |client| {
        let old = client.put(b"k", b"old").await.expect("a put");
        client.put(b"k", b"new").await.expect("a put");
        let give_up = Instant::now() + TIMEOUT;
        loop {
            match client.get_at(b"k", old).await {
                Err(CallError::Refused(why)) if why.contains("has been compacted") => break,
                other => assert!(Instant::now() < give_up, "{other:?}"),
            }
            tokio::time::sleep(PAUSE).await;
        }
        let (_, found) = client.get(b"k").await.expect("a get");
        assert_eq!(found.map(|found| found.value), Some(b"new".to_vec()));
    });
}

/// Writes to one member until `done`, and counts what is acknowledged. A write may fail only if the
/// member does not listen.
async fn keep_putting(
    client: MemberClient,
    address: String,
    done: Arc<AtomicBool>,
    acknowledged: Arc<AtomicU64>,
) {
    while !done.load(Ordering::Relaxed) {
        match client.put(address.as_bytes(), b"value").await {
            Ok(_) => _ = acknowledged.fetch_add(1, Ordering::Relaxed),
            Err(error) if error.to_string().contains("Connection refused") => {
                tokio::time::sleep(PAUSE).await;
            }
            Err(error) => panic!("{address}, after {acknowledged:?} puts: {error}"),
        }
    }
}

/// Waits until a member has acknowledged another write.
async fn another_put(acknowledged: &AtomicU64) {
    let (before, give_up) = (acknowledged.load(Ordering::Relaxed), Instant::now() + TIMEOUT);
    while acknowledged.load(Ordering::Relaxed) == before {
        assert!(Instant::now() < give_up, "no put is acknowledged after {before}");
        tokio::time::sleep(PAUSE).await;
    }
}

#[test]
#[ignore = "processes"]
fn members_that_are_restarted_in_turn_answer_all_that_they_were_asked() {
    with_members(3, "restarts", &[], async |cluster| {
        let done = Arc::new(AtomicBool::new(false));
        let (mut putting, mut acknowledged) = (Vec::new(), Vec::new());
        for address in cluster.endpoints() {
            let client = MemberClient::connect(&address, TIMEOUT).await.expect("it listens");
            let count = Arc::new(AtomicU64::new(0));
            acknowledged.push(Arc::clone(&count));
            putting.push(tokio::spawn(keep_putting(client, address, Arc::clone(&done), count)));
        }
        for member in [0, 1, 2, 0, 1, 2] {
            // The outcome of a request is unknown if the member stops while the client connects.
            another_put(&acknowledged[member]).await;
            cluster.stop_one(member).await.expect("stopped in good order");
            cluster.start(member).expect("started");
            cluster.await_ready(member, TIMEOUT).await.expect("ready");
        }
        done.store(true, Ordering::Relaxed);
        for putting in putting {
            putting.await.expect("every put was answered");
        }
    });
}
