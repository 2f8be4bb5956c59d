//! Health checks of this member, used by the HTTP and the gRPC endpoints.

use super::limits::REQUEST_TIME_BASE;
use clocks::GroupId;
use cluster::WriteFence;
use node::NodeHandle;
use std::time::Duration;

/// Short, because other checks report a stuck core.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// Clients take their endpoints from the list of members, which they read once this one is ready.
pub(super) const UNLISTED: &str = "the cluster does not list this node yet";

/// A health check, named as in etcd's `/livez` and `/readyz`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Probe {
    /// No member's state differs from the others'.
    DataCorruption,
    /// The local state can be read.
    SerializableRead,
    /// A quorum answers.
    LinearizableRead,
    /// This member has a vote, and the cluster lists its name and addresses.
    NonLearner,
    /// No standby has taken the place of this cluster. Only Quorate has this check.
    Primary,
    /// No thread that serves clients is stuck. Only Quorate has this check.
    FrontEnds,
    /// This member has what all its groups have committed. Only Quorate has this check, and
    /// `/readyz` leaves it out.
    CaughtUp,
    /// Every group of the cluster has a majority. `/readyz` leaves it out too: it fails at all
    /// members at once, while they still serve the other groups.
    Quorum,
}

impl Probe {
    /// Checks for `/livez`: whether the process should keep running.
    pub(super) const LIVE: [Probe; 1] = [Probe::SerializableRead];

    /// Checks for `/readyz`: whether the member should get requests.
    pub(super) const READY: [Probe; 6] = [
        Probe::DataCorruption,
        Probe::SerializableRead,
        Probe::LinearizableRead,
        Probe::NonLearner,
        Probe::Primary,
        Probe::FrontEnds,
    ];

    pub(super) fn name(self) -> &'static str {
        match self {
            Probe::DataCorruption => "data_corruption",
            Probe::SerializableRead => "serializable_read",
            Probe::LinearizableRead => "linearizable_read",
            Probe::NonLearner => "non_learner",
            Probe::Primary => "primary",
            Probe::FrontEnds => "front_ends",
            Probe::CaughtUp => "caught_up",
            Probe::Quorum => "quorum",
        }
    }

    /// Runs the check. The error says what is wrong.
    pub(super) async fn ask(self, handle: &NodeHandle) -> Result<(), String> {
        match self {
            Probe::LinearizableRead | Probe::CaughtUp if handle.is_gated() => {
                Err("this node waits for the cluster's users".to_owned())
            }
            // A member whose state differs from a majority's stops. This check is for states
            // without a majority.
            Probe::DataCorruption => match handle.status(STATUS_TIMEOUT).await {
                Ok(status) if !status.corrupt.is_empty() => Err("alarm activated: CORRUPT".into()),
                _ => Ok(()),
            },
            Probe::SerializableRead => {
                handle.keyspace().map(drop).map_err(|failure| failure.to_string())
            }
            Probe::LinearizableRead => {
                let timeout = REQUEST_TIME_BASE + 2 * handle.timings().election_timeout;
                let barrier = handle.read_barrier(GroupId::KEYSPACE, timeout).await;
                barrier.map_err(|error| crate::wire::ProtocolError::from(error).to_string())
            }
            Probe::NonLearner if handle.is_learner() => Err("this node is a learner".to_owned()),
            Probe::NonLearner if !handle.is_listed() => Err(UNLISTED.to_owned()),
            Probe::NonLearner => Ok(()),
            Probe::Primary => match handle.cluster().and_then(|core| core.write_fence()) {
                Ok(WriteFence::Open | WriteFence::Temporary) if !handle.is_sealed() => Ok(()),
                Ok(_) => Err("a standby was promoted".to_owned()),
                Err(failure) => Err(failure.to_string()),
            },
            Probe::FrontEnds => handle.meters().front_ends.check().await,
            Probe::CaughtUp => handle.await_groups().await,
            Probe::Quorum => handle.confirm_majorities().await,
        }
    }
}
