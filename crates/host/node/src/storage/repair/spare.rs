//! Asks the other members whether they can spare a damaged one. `peer::HealthReports` has the rule.
//!
//! Of two damaged members, at most one counts on the other: before a member discards its state, it
//! asks while it is down, and gives no report itself. A member with a damaged log reports no vote.

use crate::NodeHandle;
use crate::clients::tls::CertificateRotation;
use crate::peers::ask_health;
use crate::storage::damage::FileKind;
use crate::storage::directory_identity::{DirectoryIdentity, KnownMember};
use clocks::NodeId;
use peer::{GroupHealth, HealthQuestion, HealthReport, HealthReports};
use replica::GroupStatus;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Time limit for the core to report its status; shorter than that of a handshake.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// Time limit for a member to be reached and to answer.
const REPORTED_WITHIN: Duration = Duration::from_secs(4);

/// The report of this member.
pub(crate) async fn health_of(node: &NodeHandle) -> Result<HealthReport, String> {
    let status = node.status(STATUS_TIMEOUT).await.map_err(|error| error.to_string())?;
    let member = node.member_id();
    // It may start again at any moment, and then cuts its log.
    let has_whole_log = node.meters().damage.first(FileKind::Log).is_none();
    let health = |group: GroupStatus| {
        let health = GroupHealth::of(member, group);
        GroupHealth { votes: health.votes && has_whole_log, ..health }
    };
    // The thread of the log answers, and must not wait for the engine.
    let reading = node.clone();
    let has_copy = tokio::task::spawn_blocking(move || reading.has_leaderless_copy());
    let is_sound = has_copy.await.unwrap_or(false) && node.meters().damage.is_state_sound();
    // A parked group sends no snapshot.
    let is_sound = is_sound && node.meters().panics.parked_groups().is_empty();
    let is_sound = is_sound && !node.is_stopping();
    Ok(HealthReport { member, is_sound, groups: status.groups.into_iter().map(health).collect() })
}

/// How a member reaches the others.
#[derive(Clone)]
pub(crate) struct Others {
    pub(crate) own: NodeId,
    cluster: u64,
    tls: Option<Arc<CertificateRotation>>,
}

impl Others {
    pub(crate) fn of(
        identity: &DirectoryIdentity,
        tls: Option<Arc<CertificateRotation>>,
    ) -> Others {
        Others { own: identity.node, cluster: identity.cluster, tls }
    }

    /// Asks all of these members but this one.
    pub(super) async fn reports(&self, members: Vec<KnownMember>) -> HealthReports {
        let question = HealthQuestion { cluster_id: self.cluster };
        let mut asking = JoinSet::new();
        for member in members.into_iter().filter(|member| member.id != self.own) {
            let tls = self.tls.clone();
            asking.spawn(async move {
                let asked = ask_health(tls.as_deref(), &member.address, question);
                timeout(REPORTED_WITHIN, asked).await.ok()?.ok()
            });
        }
        HealthReports::without(self.own, asking.join_all().await.into_iter().flatten())
    }
}
