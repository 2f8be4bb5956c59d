//! A load with writes at full rate during compactions and backups. The size on disk must stay
//! bounded, and the writes must continue.

use std::cell::Cell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use clients::client_access::Transport;
use clients::member_client::MemberClient;
use etcd_api::etcdserverpb::SnapshotRequest;
use etcd_api::etcdserverpb::maintenance_client::MaintenanceClient;
use tokio::task::spawn_local;

use super::operations::said;
use super::phases::Phases;
use super::{BenchPlan, BenchReport, Meter, REQUEST_TIMEOUT, own_thread, population};

/// Number of phases during the compactions. Their differences show whether the size grows.
const PARTS: u32 = 3;

/// Compacts for a given time. Then reads backups, for the duration of a normal phase.
pub(super) async fn run(
    mut phases: Phases,
    lasting: Duration,
    compact_every: Duration,
) -> Result<BenchReport, String> {
    population::write(&phases.plan, &phases.channels, 0..phases.plan.keys).await?;
    phases.write("before").await?;
    // The following phases must be contiguous, so there is no further warm-up.
    phases.plan.warm_up = Duration::ZERO;
    let compactions = Rc::new(Cell::new(0));
    let compacting = compact(
        phases.channels[0].clone(),
        compact_every,
        Rc::clone(&compactions),
        phases.meter.clone(),
    );
    let compacting = spawn_local(compacting);
    for part in 1..=PARTS {
        let name = format!("with a compaction every {compact_every:?}, part {part} of {PARTS}");
        phases.write_for(name, lasting / PARTS).await?;
    }
    let plan = phases.plan.clone();
    let backups = own_thread::run(move || read_backups(plan));
    let (backups, bytes) = phases.write_while("and while backups are read", backups).await?;
    compacting.abort();
    phases.note("compactions", f64::from(compactions.get()));
    phases.note("backups read", f64::from(backups));
    phases.note("MiB of a backup", bytes as f64 / f64::from(1 << 20));
    Ok(phases.report())
}

/// Compacts the whole history at regular intervals, and counts that.
async fn compact(channel: Transport, every: Duration, compactions: Rc<Cell<u32>>, meter: Meter) {
    let client = MemberClient::over(channel);
    loop {
        tokio::time::sleep(every).await;
        let compacted = async {
            let (now, _) = client.get(b"bench").await?;
            client.compact(now).await
        };
        match compacted.await {
            Ok(()) => compactions.set(compactions.get() + 1),
            Err(error) => meter.ended(Instant::now(), Err(format!("a compaction: {error}"))),
        }
    }
}

/// Reads one backup after the other, at least one. Returns their number, and the size of the last
/// one.
async fn read_backups(plan: BenchPlan) -> Result<(u32, u64), String> {
    let began = Instant::now();
    let endpoint = plan.endpoints.last().ok_or("no endpoint was given")?;
    let channel = plan.access.channel(endpoint, REQUEST_TIMEOUT).await?;
    let mut client = MaintenanceClient::new(channel).max_decoding_message_size(usize::MAX);
    let (mut backups, mut bytes) = (0, 0);
    while backups == 0 || began.elapsed() < plan.duration {
        let parts = client.snapshot(SnapshotRequest {}).await.map_err(said)?;
        let mut parts = parts.into_inner();
        bytes = 0;
        while let Some(part) = parts.message().await.map_err(said)? {
            bytes += part.blob.len() as u64;
        }
        backups += 1;
    }
    Ok((backups, bytes))
}
