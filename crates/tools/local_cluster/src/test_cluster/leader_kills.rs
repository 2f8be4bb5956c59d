//! Leader Kills: kills a leader while the command runs, starts it again, and repeats that.
//!
//! The command's connections go to the next victim (`stable_addresses`). A follower would hide the
//! failover from them, and the test would prove nothing about the application.
//!
//! Invariant: a node is killed only after the last victim has caught up, so a majority survives.

use std::collections::BTreeSet;
use std::time::Duration;

use admin::shard_lists::{self, ReplicationGroup};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::{await_member, stable_addresses, start};
use crate::local_cluster::LocalCluster;
use crate::port_plan::MemberAddresses;

/// How long new connections wait for the survivors' elections, at most.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(3);
const LOOK_INTERVAL: Duration = Duration::from_millis(20);

pub(super) struct LeaderKills {
    interval: Duration,
    addresses: MemberAddresses,
    /// The node behind these addresses.
    chosen: watch::Sender<usize>,
    begun: Instant,
    faults: Vec<Fault>,
}

struct Fault {
    /// Since the start of the command.
    at: Duration,
    description: String,
    /// `None` while the node is down or behind.
    back_after: Option<Duration>,
}

impl LeaderKills {
    pub(super) async fn open(cluster: &LocalCluster, interval: Duration) -> Result<Self, String> {
        let (chosen, followed) = watch::channel(busiest(cluster, &groups(cluster).await, 0));
        let members: Vec<_> = cluster.specs().iter().map(|spec| &spec.addresses).collect();
        let addresses = stable_addresses::open(&members, &followed).await?;
        Ok(LeaderKills { interval, addresses, chosen, begun: Instant::now(), faults: Vec::new() })
    }

    /// Where the command finds the cluster.
    pub(super) fn addresses(&self) -> &MemberAddresses {
        &self.addresses
    }

    /// The command has started. Returns the time of the first kill.
    pub(super) fn begin(&mut self) -> Instant {
        self.begun = Instant::now();
        self.begun + self.interval
    }

    /// Kills a leader, and waits until it is back. Returns the time of the next kill.
    pub(super) async fn strike(&mut self, cluster: &mut LocalCluster) -> Result<Instant, String> {
        let (before, chosen) = (groups(cluster).await, *self.chosen.borrow());
        let has_lost_all = led_by(cluster, &before, chosen).next().is_none();
        let victim = if has_lost_all { busiest(cluster, &before, chosen) } else { chosen };
        let led: BTreeSet<&str> = led_by(cluster, &before, victim).collect();
        let mut description = format!("{} was killed", cluster.spec(victim).name);
        if !led.is_empty() {
            description += &format!(", the leader of {}", Vec::from_iter(led).join(", "));
        }
        let killed = Instant::now();
        self.faults.push(Fault { at: killed - self.begun, description, back_after: None });
        cluster.kill(&[victim]).await?;
        let after = await_elections(cluster, victim).await;
        self.chosen.send_replace(busiest(cluster, &after, victim));
        start(cluster, victim)?;
        await_member(cluster, victim).await?;
        if let Some(fault) = self.faults.last_mut() {
            fault.back_after = Some(killed.elapsed());
        }
        Ok(Instant::now() + self.interval)
    }

    /// Lines for the user.
    pub(super) fn report(&self) -> Vec<String> {
        let heading = match self.faults.len() {
            0 => {
                format!("quorate: no leader was killed: the first is due after {:?}", self.interval)
            }
            1 => "quorate: 1 fault while the command ran".to_owned(),
            count => format!("quorate: {count} faults while the command ran"),
        };
        let line = |Fault { at, description, back_after }: &Fault| {
            let back = back_after.map(|time| format!("; back after {:.1} s", time.as_secs_f64()));
            format!("  {:5.1} s  {description}{}", at.as_secs_f64(), back.unwrap_or_default())
        };
        [heading].into_iter().chain(self.faults.iter().map(line)).collect()
    }
}

/// Empty if the nodes do not tell, as with authentication. They are then killed in turn.
async fn groups(cluster: &LocalCluster) -> Vec<ReplicationGroup> {
    let endpoints = cluster.endpoints().into_iter().enumerate();
    let running = endpoints.filter(|(member, _)| cluster.is_running(*member));
    let running: Vec<String> = running.map(|(_, endpoint)| endpoint).collect();
    shard_lists::groups(cluster.access(), &running).await.unwrap_or_default()
}

async fn await_elections(cluster: &LocalCluster, victim: usize) -> Vec<ReplicationGroup> {
    let (name, give_up) = (&cluster.spec(victim).name, Instant::now() + ELECTION_TIMEOUT);
    loop {
        let groups = groups(cluster).await;
        let is_led = |group: &ReplicationGroup| group.leader.as_ref().is_some_and(|it| it != name);
        if groups.iter().all(is_led) || Instant::now() > give_up {
            return groups;
        }
        sleep(LOOK_INTERVAL).await;
    }
}

/// What the groups hold that this node leads.
fn led_by<'a>(
    cluster: &'a LocalCluster,
    groups: &'a [ReplicationGroup],
    member: usize,
) -> impl Iterator<Item = &'a str> {
    let name = Some(&cluster.spec(member).name);
    groups.iter().filter(move |group| group.leader.as_ref() == name).map(|group| &*group.holds)
}

/// The running node that leads most groups. Among equals, the nearest one at or before `last`.
fn busiest(cluster: &LocalCluster, groups: &[ReplicationGroup], last: usize) -> usize {
    let in_turn = (1..=cluster.len()).map(|step| (last + step) % cluster.len());
    let running = in_turn.filter(|member| cluster.is_running(*member));
    running.max_by_key(|member| led_by(cluster, groups, *member).count()).unwrap_or(last)
}
