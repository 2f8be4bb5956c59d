//! `quorate failover`: runs `harness`'s failover test against a cluster of this binary.

use std::time::Duration;

use clients::local_certificates::LocalCertificates;
use harness::failover::failover_run::{self, FailoverPlan, Strike};
use local_cluster::LocalCluster;
use local_cluster::cluster_users;
use local_cluster::member_process::{Output, Server};
use local_cluster::port_plan;

use crate::Binary;
use crate::arguments::FailoverOptions;
use crate::commands::Failure;

/// Operations that must succeed for each strike, if the run ends after a number of strikes.
const COMPLETED_PER_STRIKE: usize = 100;

/// Runs the test. A broken promise is a failure.
pub(in crate::commands) fn run(
    binary: &dyn Binary,
    options: &FailoverOptions,
) -> Result<(), Failure> {
    let addresses = port_plan::plan(options.nodes, options.offset).map_err(Failure::Usage)?;
    if options.data_dir.exists() {
        let path = options.data_dir.display();
        return Err(Failure::Usage(format!("{path} exists; the run needs a fresh directory")));
    }
    let mut faults = Vec::new();
    if options.power_loss {
        faults.push("--test-power-loss".to_owned());
    }
    if options.no_sync {
        faults.push("--test-no-sync".to_owned());
    }
    let mut server = crate::commands::server(options.etcd_binary.as_deref(), faults)?;
    let upgrade_to = options.upgrade.then(|| server.clone());
    if let (true, Server::Quorate { binary, options: flags }) = (options.upgrade, &mut server) {
        match &options.upgrade_from {
            Some(older) => *binary = older.clone(),
            None => flags.extend(["--test-feature-level".to_owned(), "2".to_owned()]),
        }
    }
    crate::commands::warn_if_unoptimised(binary);
    let mut plan = plan(options, upgrade_to);
    let mut cluster =
        LocalCluster::new(server, addresses, &options.data_dir, Output::LogFile).killed_with_us();
    if options.cut_off {
        cluster = cluster.severable(options.offset).map_err(Failure::Failed)?;
    }
    if options.tls || options.secure {
        let certificates = LocalCertificates::make(&options.data_dir.join("tls"));
        let certificates = certificates.map_err(Failure::Failed)?;
        cluster = cluster.secured(&certificates).map_err(Failure::Failed)?;
    }
    if options.secure {
        let password = cluster_users::root_password(&options.data_dir).map_err(Failure::Failed)?;
        cluster.be_user(cluster_users::ROOT, &password);
        plan.root_password = Some(password);
    }
    let report = crate::commands::on_one_thread(failover_run::run(&mut cluster, &plan))?;
    if options.json {
        crate::commands::say(report.to_json());
    } else {
        print!("{report}");
    }
    if report.is_green() {
        return Ok(());
    }
    let path = options.data_dir.join("history.jsonl");
    match std::fs::write(&path, report.history.to_lines()) {
        Ok(()) => crate::commands::say(format_args!("the operations are in {}", path.display())),
        Err(error) => crate::commands::say(format_args!(
            "cannot keep the operations in {}: {error}",
            path.display()
        )),
    }
    Err(Failure::Failed(format!("{} guarantees were violated", report.complaints.len())))
}

fn plan(options: &FailoverOptions, upgrade_to: Option<Server>) -> FailoverPlan {
    let strike = match (options.pause, options.cut_off) {
        (true, _) => Strike::Pause,
        (_, true) => Strike::CutOff,
        _ => Strike::Kill,
    };
    // A leader that was not killed must return after another member has replaced it.
    let (restart_after, every) = if strike == Strike::Kill { (1, 5) } else { (4, 8) };
    let completed_min = match options.strikes {
        Some(strikes) => usize::from(strikes) * COMPLETED_PER_STRIKE,
        None => usize::try_from(options.seconds.saturating_mul(10_000) / 120).unwrap_or(usize::MAX),
    };
    FailoverPlan {
        duration: Duration::from_secs(options.seconds),
        whole_cluster_every: if options.power_loss { 4 } else { 0 },
        seed: options.seed,
        upgrade_to,
        completed_min,
        strike,
        leader_strikes: options.strikes.map(usize::from),
        restart_after: Duration::from_secs(restart_after),
        strike_interval: Duration::from_secs(options.every.unwrap_or(every)),
        failover_median_max: options.median_max_ms.map_or(Duration::MAX, Duration::from_millis),
        ..FailoverPlan::default()
    }
}
