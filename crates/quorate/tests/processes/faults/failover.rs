//! A short failover run with power losses of leaders and whole clusters, also with TLS. Without the
//! log's syncs, the run must fail.
//!
//! The full run, in all its forms, is part of `cargo xtask deep core`.

use std::path::PathBuf;
use std::time::Duration;

use clients::local_certificates::LocalCertificates;
use harness::failover::failover_run::{self, FailoverPlan, FailoverReport};
use local_cluster::LocalCluster;
use local_cluster::cluster_users;
use local_cluster::member_process::{Output, Server};
use local_cluster::port_plan;

use crate::ports::free_offset;

/// How long anything may take on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Protection {
    None,
    /// TLS, and authentication on.
    Secure,
}

/// Every second strike hits all members, the others only the leader.
///
/// The log of a member that ended unexpectedly.
fn lose_power(
    name: &str,
    options: &[&str],
    protection: Protection,
) -> Result<FailoverReport, String> {
    let path = std::env::temp_dir().join(format!("quorate-{name}-{}", std::process::id()));
    // A run that failed may have had the same process id.
    drop(std::fs::remove_dir_all(&path));
    let server = Server::Quorate {
        binary: PathBuf::from(env!("CARGO_BIN_EXE_quorate")),
        options: options.iter().map(|option| (*option).to_owned()).collect(),
    };
    let mut plan = FailoverPlan {
        duration: Duration::from_secs(9),
        strike_interval: Duration::from_secs(2),
        restart_after: Duration::from_millis(500),
        whole_cluster_every: 2,
        completed_min: 100,
        ..FailoverPlan::default()
    };
    let addresses = port_plan::plan(3, free_offset(3)).expect("three members fit");
    let mut cluster = LocalCluster::new(server, addresses, &path, Output::LogFile);
    if protection == Protection::Secure {
        let certificates = LocalCertificates::make(&path.join("tls")).expect("certificates");
        cluster = cluster.secured(&certificates).expect("they are sound");
        let password = cluster_users::root_password(&path).expect("a password");
        cluster.be_user(cluster_users::ROOT, &password);
        plan.root_password = Some(password);
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let run = failover_run::run(&mut cluster, &plan);
    let report = runtime.expect("a runtime").block_on(run).map_err(|error| {
        let logs = (1..=3).map(|member| path.join(format!("n{member}.log")));
        let said = logs.map(|log| std::fs::read_to_string(log).unwrap_or_default());
        format!("{error}\n{}", said.collect::<String>())
    });
    std::fs::remove_dir_all(&path).expect("the run's own directory");
    report
}

/// Two of three founders are a majority: they serve all calls without the third.
#[test]
#[ignore = "processes"]
fn a_founder_that_never_started_holds_nothing_back() {
    let path = std::env::temp_dir().join(format!("quorate-two-of-three-{}", std::process::id()));
    drop(std::fs::remove_dir_all(&path));
    let server = Server::Quorate {
        binary: PathBuf::from(env!("CARGO_BIN_EXE_quorate")),
        options: Vec::new(),
    };
    let addresses = port_plan::plan(3, free_offset(3)).expect("three members fit");
    let mut cluster = LocalCluster::new(server, addresses, &path, Output::LogFile);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime").block_on(async {
        cluster.start(0).expect("started");
        cluster.start(1).expect("started");
        for member in [0, 1] {
            cluster.await_ready(member, TIMEOUT).await.expect("ready");
        }
        // A member that is ready accepts leases at once.
        cluster.await_all_capable(Duration::ZERO).await.expect("capable");
        cluster.stop().await.expect("stopped");
    });
    std::fs::remove_dir_all(&path).expect("the run's own directory");
}

#[test]
#[ignore = "processes"]
fn power_losses_break_no_promise() {
    let report = lose_power("failover", &["--test-power-loss"], Protection::None)
        .expect("the run comes to its end");
    assert!(report.is_green(), "{report}");
    assert!(report.leader_strikes > 0 && report.cluster_kills > 0, "{report}");
}

#[test]
#[ignore = "processes"]
fn power_losses_break_no_promise_under_tls_and_with_authentication_on() {
    let report = lose_power("failover-tls", &["--test-power-loss"], Protection::Secure)
        .expect("the run comes to its end");
    assert!(report.is_green(), "{report}");
    assert!(report.leader_strikes > 0 && report.cluster_kills > 0, "{report}");
}

#[test]
#[ignore = "processes"]
fn without_syncs_acknowledged_writes_are_lost_and_found_missing() {
    let options = ["--test-power-loss", "--test-no-sync"];
    match lose_power("failover-no-sync", &options, Protection::None) {
        Ok(report) => {
            let lost = |complaint: &String| complaint.starts_with("acknowledged write lost");
            assert!(report.complaints.iter().any(lost), "{report}");
        }
        // A member may notice first.
        Err(said) => assert!(said.contains("a disk lost what it had fsynced"), "{said}"),
    }
}
