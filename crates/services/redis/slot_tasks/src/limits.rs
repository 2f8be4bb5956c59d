//! All limits of this crate.

use std::time::Duration;

/// How long a call follows a range that no group serves.
pub const FOLLOWED_FOR: Duration = Duration::from_secs(10);
/// The pauses meanwhile: they double from the first to the longest.
pub(crate) const FIRST_PAUSE: Duration = Duration::from_millis(1);
pub(crate) const LONGEST_PAUSE: Duration = Duration::from_millis(64);
/// How long group 0 may take for a change of the map, or to found a group.
pub(crate) const MAP_TIMEOUT: Duration = Duration::from_secs(10);

/// Scripts that a member remembers for groups that lack them: as many as a group keeps.
pub(crate) const CACHED_SCRIPTS_MAX: usize = 500;
/// Their bytes. One decision takes them all.
pub(crate) const CACHED_SCRIPT_BYTES: usize = 8 << 20;
const _: () = assert!(CACHED_SCRIPT_BYTES < structures::limits::DECISION_BYTES);

/// A mover sends parts of about this size …
pub(crate) const PART_BYTES: usize = 1 << 20;
/// … and fences the range after a pass with fewer bytes than this …
pub(crate) const REST_BYTES: usize = 256 << 10;
/// … or after so many passes over what has changed.
pub(crate) const PASSES_MAX: usize = 10;

/// How often a member looks whether it has become a leader, and the pause after a failure.
pub(crate) const LOOK_INTERVAL: Duration = Duration::from_millis(250);
/// How long the number of members must stay the same before the ranges follow it. Members of a new
/// cluster start one after the other.
pub(crate) const PLANNED_AFTER: Duration = Duration::from_secs(1);
