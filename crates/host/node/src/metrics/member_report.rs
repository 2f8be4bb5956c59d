//! Member Report: what this member says about itself for a diagnosis (`diagnosis`), and whether it
//! has caught up.
//!
//! A report proves what it says: the member tries a linearizable read in each of its groups. So it
//! takes up to [`CAUGHT_UP_WITHIN`] if something is wrong. Not here: judging the reports.

use crate::NodeHandle;
use crate::metrics::readiness::votes_everywhere;
use clocks::{GroupId, NodeId};
use cluster::{RACK, ReplicationFactor};
use diagnosis::{
    FeatureLevels, GroupReport, GroupThrottle, Progress, Report, Shortage, SlowReplica,
};
use replica::{GroupStatus, NodeStatus, RequestError};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tasks::join::all;
use tokio::time::{Instant, sleep, timeout};

/// A member counts as behind if it takes longer to sync and apply what was committed.
const CAUGHT_UP_WITHIN: Duration = Duration::from_secs(2);
/// Members tell each other their condition once a second. A link is up after less silence than
/// this …
const HEARD_WITHIN: Duration = Duration::from_millis(1250);
/// … and down after more than this. In between, a report waits.
pub(super) const SILENT_AFTER: Duration = Duration::from_secs(3);
const LOOK_INTERVAL: Duration = Duration::from_millis(10);

impl NodeHandle {
    /// The report of this member.
    ///
    /// # Errors
    /// The core does not answer, or the node is stopping.
    pub async fn report(&self) -> Result<Report, RequestError> {
        let (report, hears) = tokio::join!(self.report_without_links(), self.heard_members());
        Ok(Report { hears, ..report? })
    }

    /// Waits a moment until this member has what each of its groups has committed by now, and what
    /// other members have of available databases.
    ///
    /// # Errors
    /// What it still lacks, in words for operators.
    pub async fn await_groups(&self) -> Result<(), String> {
        if let Some(parked) = self.meters().panics.report().parked.first() {
            return Err(format!("this node {parked}"));
        }
        let report = self.report_without_links().await.map_err(|error| error.to_string())?;
        let is_behind = |group: &&GroupReport| {
            matches!(group.progress, Progress::Behind | Progress::Unconfirmed)
                && !group.copies.contains(&report.id)
        };
        let behind = report.groups.iter().filter(is_behind).map(|group| group.service.as_str());
        let mut behind: BTreeSet<&str> = behind.collect();
        if report.available.is_some_and(|copy| !copy.is_caught_up) {
            behind.insert("active-active databases");
        }
        match Vec::from_iter(behind).join(", ") {
            all if !all.is_empty() => Err(format!("behind in {all}")),
            _ if report.is_joining => Err("behind: it does not vote in every group yet".to_owned()),
            _ => Ok(()),
        }
    }

    /// Asks the leader of every group to confirm its majority, also where this member has no copy.
    ///
    /// # Errors
    /// The groups that did not confirm it, in words for operators.
    pub async fn confirm_majorities(&self) -> Result<(), String> {
        let status = self.status(CAUGHT_UP_WITHIN).await.map_err(|error| error.to_string())?;
        let founded = self.cluster().and_then(|core| core.groups());
        let founded = &founded.map_err(|failure| failure.to_string())?;
        let groups: Vec<GroupId> = status.groups.iter().map(|group| group.group).collect();
        let reads = groups.into_iter().map(|group| async move {
            let read = self.read_barrier(group, CAUGHT_UP_WITHIN).await;
            let service = self.service_of(group, founded.get(&group));
            let is_silent = read.is_err_and(|error| error != RequestError::Behind);
            is_silent.then(|| format!("{service} (group {})", group.0))
        });
        let silent: Vec<String> = all(reads).await.into_iter().flatten().collect();
        if silent.is_empty() {
            Ok(())
        } else {
            Err(format!("no majority in {}", silent.join(", ")))
        }
    }

    async fn report_without_links(&self) -> Result<Report, RequestError> {
        let before = self.status(CAUGHT_UP_WITHIN).await?;
        let available = async { self.leaderless()?.report(self.clone(), CAUGHT_UP_WITHIN).await };
        let (progress, available) = tokio::join!(self.catch_up_with(&before), available);
        // Catching up may have revealed further groups. They count as unconfirmed.
        let status = self.status(CAUGHT_UP_WITHIN).await?;
        let us = self.member_id();
        let known = self
            .cluster()
            .and_then(|core| Ok((core.groups()?, core.replication_factor()?, core.addresses(us)?)));
        let (founded, factor, addresses) = known.map_err(|_| RequestError::Stopping)?;
        let groups = status.groups.iter().map(|group| {
            let lacks_log = status.damaged.contains(&group.group)
                || group.is_recovering && group.membership.is_voter(us);
            let progress = match progress.get(&group.group) {
                _ if !group.has_copy => Progress::NoCopy,
                Some(Progress::CaughtUp) if lacks_log => Progress::Behind,
                known => known.copied().unwrap_or_default(),
            };
            // All members take their positions at about one moment: when they are asked.
            let then = before.groups.iter().find(|then| then.group == group.group);
            let record = founded.get(&group.group);
            let service = self.service_of(group.group, record);
            group_report(then.unwrap_or(group), record, service, progress)
        });
        let throttles = status.groups.iter().filter_map(|group| {
            throttle_of(group, self.service_of(group.group, founded.get(&group.group)))
        });
        let damage = &self.meters().damage;
        let is_damaged = !damage.open().is_empty()
            || damage.stall().is_some()
            || damage.is_copying.load(Ordering::Acquire);
        let in_force = self.shared.member_list.borrow().feature_level;
        let mut services = self.shared.services.iter();
        Ok(Report {
            archive: self.archive_report(),
            clock: self.clock_report(),
            replication_slots: services
                .clone()
                .filter_map(|it| it.replication_slots.as_ref())
                .flat_map(|report| report())
                .collect(),
            held_snapshot: services.find_map(|service| service.held_snapshot.as_ref()?(self)),
            feature_levels: Some(FeatureLevels {
                in_force,
                supported: self.shared.supported_level,
            }),
            id: us.to_string(),
            rack: addresses.into_iter().find(|one| one.face == RACK).map(|rack| rack.address),
            replication_factor: Some(factor.voters()),
            groups: groups.collect(),
            throttles: throttles.collect(),
            available,
            hears: BTreeSet::new(),
            shortage: self.shortage(&status),
            largest_services: self.largest_services().into_iter().map(str::to_owned).collect(),
            panics: self.meters().panics.report(),
            log_losses: crate::log_queue::losses(),
            is_damaged,
            is_frozen: self.is_frozen(),
            // With the real factor, no member would be ready while the groups grow to five.
            is_joining: !votes_everywhere(&status, us, ReplicationFactor::Three)
                && !self.is_learner(),
        })
    }

    /// Tries a read in all groups that this member has a copy of.
    async fn catch_up_with(&self, status: &NodeStatus) -> BTreeMap<GroupId, Progress> {
        let own = status.groups.iter().filter(|group| group.has_copy);
        let own: Vec<GroupId> = own.map(|group| group.group).collect();
        let reads = own.into_iter().map(|group| async move { (group, self.try_read(group).await) });
        all(reads).await.into_iter().collect()
    }

    async fn try_read(&self, group: GroupId) -> Progress {
        let give_up = Instant::now() + CAUGHT_UP_WITHIN;
        match self.read_barrier(group, CAUGHT_UP_WITHIN).await {
            Ok(()) => {}
            Err(RequestError::Behind) => return Progress::Behind,
            Err(_) => return Progress::Unconfirmed,
        }
        // With a slow disk, a member applies entries that it cannot acknowledge yet.
        let (applied, own) = (self.applied(group), self.shared.progress_of(group));
        while own.durable.load(Ordering::Acquire) < applied {
            if Instant::now() >= give_up {
                return Progress::Behind;
            }
            sleep(LOOK_INTERVAL).await;
        }
        Progress::CaughtUp
    }

    fn shortage(&self, status: &NodeStatus) -> Shortage {
        match self.space_shortage(status) {
            store::Shortage::None => Shortage::None,
            store::Shortage::Streams => Shortage::Streams,
            store::Shortage::Tables => Shortage::Tables,
            store::Shortage::Keys => Shortage::All,
        }
    }

    /// The members whose messages arrive.
    async fn heard_members(&self) -> BTreeSet<String> {
        let others = self.other_member_ids();
        let silence = |member: &NodeId| self.meters().peer(&member.to_string()).silence();
        let is_late = |silence: Duration| (HEARD_WITHIN..SILENT_AFTER).contains(&silence);
        let decided = async {
            while others.iter().filter_map(silence).any(is_late) {
                sleep(LOOK_INTERVAL).await;
            }
        };
        // Under load, one link after another may be a little late.
        let _ = timeout(SILENT_AFTER - HEARD_WITHIN + LOOK_INTERVAL, decided).await;
        let is_heard = |member: &&NodeId| silence(member).is_some_and(|time| time < SILENT_AFTER);
        others.iter().filter(is_heard).map(ToString::to_string).collect()
    }
}

fn throttle_of(group: &GroupStatus, service: &str) -> Option<GroupThrottle> {
    let throttle = group.admission.throttle?;
    Some(GroupThrottle {
        service: service.to_owned(),
        bytes_per_second: throttle.bytes_per_second,
        slow_replica: throttle.bottleneck.map(|slow| SlowReplica {
            member: slow.member.to_string(),
            stage: slow.stage.name().to_owned(),
        }),
        unpaced: group.admission.unpaced.iter().map(ToString::to_string).collect(),
    })
}

fn group_report(
    group: &GroupStatus,
    record: Option<&cluster::FoundedGroup>,
    service: &str,
    progress: Progress,
) -> GroupReport {
    let is_copy = |member: &&NodeId| record.is_some_and(|it| it.is_placed_without(**member));
    let ids = |members: &BTreeSet<NodeId>| members.iter().map(ToString::to_string).collect();
    GroupReport {
        group: group.group.0,
        service: service.to_owned(),
        term: group.term.0,
        leader: group.leader.map(|leader| leader.to_string()),
        voters: ids(&group.membership.voters),
        learners: ids(&group.membership.learners),
        copies: group.membership.learners.iter().filter(is_copy).map(ToString::to_string).collect(),
        is_changing: !group.membership_settled,
        committed: group.committed,
        applied: group.applied,
        progress,
        synced: group.peers.iter().map(|peer| (peer.node.to_string(), peer.matched)).collect(),
    }
}
