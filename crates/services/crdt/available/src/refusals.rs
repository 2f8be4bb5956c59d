//! What clients are told if their calls do not run, or not on enough members.

/// What clients are told for a moment after damage.
pub const MENDING: &str = "LOADING this node repairs the active-active databases";
/// What clients of a member are told that has just joined.
pub const NO_COPY: &str =
    "LOADING this node has joined lately and copies the active-active databases";

pub(crate) const NO_SPACE: &str =
    "OOM the disk of this node is short of space: only deletions are possible";
pub(crate) const FULL: &str = "OOM the disk of this node is full";
pub(crate) const NO_COPIES: &str = "NOREPLICAS too few nodes have the write in time. It took \
     effect here, and the others get it later";
pub(crate) const FEW_MEMBERS: &str = "NOREPLICAS the cluster has fewer nodes than each write of \
     this database needs. CONFIG SET can change its w. Nothing was changed";
pub(crate) const LEAVING: &str =
    "NOREPLICAS this node is to be removed from the cluster: use another one";

pub(crate) const NO_QUORUM: &str = "NOREPLICAS too few nodes answer. Nothing was changed";
pub(crate) const NOT_SETTLED: &str =
    "NOREPLICAS too few nodes have the result in time. A change may take effect later";
