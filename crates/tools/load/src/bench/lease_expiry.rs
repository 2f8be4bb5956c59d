//! A load with many leases, each with one key, that expire in the same second, and writes to other
//! keys meanwhile.
//!
//! The first phase measures only writes. The second one begins shortly before the expiry, and ends
//! when the keys are gone or the time is over.

use std::cell::Cell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use clients::client_access::Transport;
use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::lease_client::LeaseClient;
use etcd_api::etcdserverpb::{LeaseGrantRequest, PutRequest, RangeRequest};
use tokio::task::spawn_local;

use super::BenchReport;
use super::operations::said;
use super::phases::Phases;

/// Number of leases that are granted in parallel.
const GRANTERS: usize = 128;

/// Assumed lowest rate of grants, and additional time before the expiry.
const GRANTED_PER_SECOND: usize = 1_000;
const HEAD_START: Duration = Duration::from_secs(9);

/// How long the expiry may take. The report has the number of leases that are left then.
const TIMEOUT: Duration = Duration::from_secs(300);

/// The second phase begins this long before the expiry.
const LEAD: Duration = Duration::from_secs(5);

const PREFIX: &[u8] = b"bench-lease/";

pub(super) async fn run(mut phases: Phases, leases: usize) -> Result<BenchReport, String> {
    let granting = Duration::from_secs((leases / GRANTED_PER_SECOND) as u64);
    let ending = Instant::now() + granting + HEAD_START;
    grant(&phases.channels, leases, ending).await?;
    let calm_from = Instant::now() + phases.plan.warm_up;
    let Some(calm) = (ending - LEAD).checked_duration_since(calm_from) else {
        return Err("granting took longer than the leases live: ask for fewer".to_owned());
    };
    phases.write_for("before", calm).await?;
    // Another warm-up would miss the expiry.
    phases.plan.warm_up = Duration::ZERO;
    let mut client = KvClient::new(phases.channels[0].clone());
    let ends = async {
        loop {
            let left = count(&mut client).await?;
            let after = Instant::now().saturating_duration_since(ending);
            if left == 0 || after > TIMEOUT {
                return Ok((left, after));
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    let name = format!("from {LEAD:?} before the end of {leases} leases on");
    let (left, after) = phases.write_while(name, ends).await?;
    phases.note("seconds from their end until all were gone or given up", after.as_secs_f64());
    phases.note("leases that had not ended then", left as f64);
    Ok(phases.report())
}

/// Grants leases that all expire at `ending`, rounded to whole seconds. Each gets one key.
async fn grant(channels: &[Transport], leases: usize, ending: Instant) -> Result<(), String> {
    let next = Rc::new(Cell::new(0));
    let granter = |channel: &Transport| {
        let (channel, next) = (channel.clone(), Rc::clone(&next));
        spawn_local(async move {
            let (mut granting, mut writing) =
                (LeaseClient::new(channel.clone()), KvClient::new(channel));
            while next.get() < leases {
                let number = next.replace(next.get() + 1);
                let left = ending.saturating_duration_since(Instant::now()).as_secs();
                let ttl = i64::try_from(left).unwrap_or(i64::MAX).max(1);
                let request = LeaseGrantRequest { ttl, id: 0 };
                let lease = granting.lease_grant(request).await.map_err(said)?.into_inner().id;
                let key = [PREFIX, number.to_string().as_bytes()].concat().into();
                let value = Bytes::from_static(b"v");
                let request = PutRequest { key, value, lease, ..PutRequest::default() };
                writing.put(request).await.map_err(said)?;
            }
            Ok::<(), String>(())
        })
    };
    let granters: Vec<_> = channels.iter().cycle().take(GRANTERS).map(granter).collect();
    for granter in granters {
        granter.await.map_err(|error| format!("a client failed: {error}"))??;
    }
    Ok(())
}

async fn count(client: &mut KvClient<Transport>) -> Result<i64, String> {
    let range_end = clients::member_client::prefix_end(PREFIX);
    let request = RangeRequest {
        key: Bytes::from_static(PREFIX),
        range_end,
        count_only: true,
        serializable: true,
        ..RangeRequest::default()
    };
    Ok(client.range(request).await.map_err(said)?.into_inner().count)
}
