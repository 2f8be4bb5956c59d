//! Watches free disk space and the size of the state. If the disk falls below its reserve, or etcd
//! keys exceed their quota, the log machine is told and refuses writes before proposing them.
//! Compaction and the log itself still need the reserve.

use crate::NodeHandle;
use crate::config::NodeConfig;
use crate::runtime::boot_clock::real_monotonic_now;
use crate::runtime::injected_faults::injected;
use crate::service::KEYS;
use replica::LogEvent;
use std::path::{Path, PathBuf};
use std::time::Duration;
use store::{Engine, Shortage};

const INTERVAL: Duration = Duration::from_secs(1);
/// Between two looks, uploads could take the room that is kept for tables and keys. So a disk that
/// these bytes would make short is measured more often.
const INTERVAL_BYTES_MAX: u64 = 2 << 30;
const GLANCE_INTERVAL: Duration = Duration::from_millis(25);
/// How long a report waits for the sizes of the services, which decide who gives way.
const SIZES_TIMEOUT: Duration = Duration::from_millis(50);

/// The log may take this much of the disk for members that are away, and no more than this many
/// bytes: each start reads the whole log.
const AWAY_LOG_SHARE: u64 = 16;
const AWAY_LOG_BYTES_MAX: u64 = 4 << 30;

/// The size up to which the log of this directory keeps what members need that are away.
pub(crate) fn away_log_bytes(directory: &Path) -> u64 {
    let disk = rustix::fs::statvfs(directory);
    let bytes = disk.map_or(0, |disk| disk.f_blocks.saturating_mul(disk.f_frsize));
    (bytes / AWAY_LOG_SHARE).min(AWAY_LOG_BYTES_MAX)
}

/// What to watch on disk.
#[derive(Clone, Debug)]
pub(crate) struct FreeSpace {
    pub(crate) directory: PathBuf,
    pub(crate) reserve_bytes: u64,
    /// For tests: a file with the number of free bytes to report.
    pub(crate) pretended: Option<PathBuf>,
}

impl FreeSpace {
    pub(crate) fn of(config: &NodeConfig) -> FreeSpace {
        FreeSpace {
            directory: config.data_dir.clone(),
            reserve_bytes: config.reserve_bytes,
            pretended: config.free_space_file.clone(),
        }
    }

    /// The number of free bytes.
    fn measure(&self) -> Result<u64, String> {
        if let Some(free) = injected().and_then(|faults| faults.free_bytes(real_monotonic_now())) {
            return Ok(free);
        }
        if let Some(file) = &self.pretended {
            return pretended(file);
        }
        let status = rustix::fs::statvfs(&self.directory)
            .map_err(|error| format!("cannot ask for free space: {error}"))?;
        Ok(status.f_bavail.saturating_mul(status.f_frsize))
    }

    /// As [`FreeSpace::left_beside`], with the space that running merges will give back.
    fn left_after_merges(&self, engine: &dyn Engine) -> Result<u64, String> {
        let left = self.left_beside(engine)?;
        let faked = injected().and_then(|faults| faults.free_bytes(real_monotonic_now()));
        let room = engine.room_before(Shortage::Keys);
        let is_known = room > 0 && faked.is_none() && self.pretended.is_none();
        Ok(if is_known { left.max(room.saturating_add(self.reserve_bytes)) } else { left })
    }

    /// What waits in memory takes its room soon, and must find it.
    pub(crate) fn left_beside(&self, engine: &dyn Engine) -> Result<u64, String> {
        Ok(self.measure()?.saturating_sub(engine.memory().buffer_bytes))
    }

    /// Returns once a disk that had enough room is short of it. Never, if that is far off.
    async fn running_short(&self, engine: &dyn Engine, before: Shortage) {
        let is_short = |free| Shortage::of(free, self.reserve_bytes, before) > Shortage::None;
        while before == Shortage::None
            && let Ok(free) = self.left_after_merges(engine)
            && is_short(free.saturating_sub(INTERVAL_BYTES_MAX))
        {
            if is_short(free) {
                return;
            }
            tokio::time::sleep(GLANCE_INTERVAL).await;
        }
        std::future::pending().await
    }

    /// Checks once a second, and on request, until the node stops. Reports every change.
    pub(crate) async fn watch(self, node: NodeHandle) {
        let (engine, quota) = (&**node.own_engine(), &node.shared.quota);
        let (mut shortage, mut full, mut told) = (Shortage::None, false, Shortage::None);
        let (mut looks, mut answered) = (quota.looks(), 0);
        loop {
            let wanted = looks.borrow_and_update().wanted;
            match self.left_after_merges(engine) {
                Ok(free) => {
                    quota.note_room(free.saturating_sub(self.reserve_bytes));
                    node.tell_copy_room(free, self.reserve_bytes);
                    let now = Shortage::of(free, self.reserve_bytes, shortage);
                    let mib = free >> 20;
                    if now != shortage {
                        tracing::warn!("{mib} MiB of disk space are free: {}", refused(now));
                    }
                    shortage = now;
                }
                Err(error) => tracing::warn!("{error}"),
            }
            // An operator who just freed space need only get below the quota, without the margin.
            let margin = if wanted == answered { Margin::Kept } else { Margin::Waived };
            let timeout = if margin == Margin::Waived { INTERVAL } else { SIZES_TIMEOUT };
            if margin == Margin::Waived {
                node.refresh_usage(timeout).await;
            }
            let was_full = full;
            full = node.exceeds_quota(was_full, margin);
            if full || shortage > Shortage::None {
                engine.reclaim();
            }
            // Files differ between members, so the others must be told. Logical bytes do not.
            let now = if full && !quota.is_shared() { Shortage::Keys } else { shortage };
            if told != now || full != was_full {
                node.refresh_usage(timeout).await;
                told = now;
                quota.note_shortage(told);
                node.shared.log.push(LogEvent::ShortOfSpace(told).into());
            }
            if wanted != answered {
                answered = wanted;
                quota.looked(wanted);
            }
            tokio::select! {
                () = node.stopping() => return,
                _ = looks.wait_for(|looks| looks.wanted != answered) => {}
                () = tokio::time::sleep(INTERVAL) => {}
                () = self.running_short(engine, shortage) => {}
            }
        }
    }
}

/// Whether a full state must shrink clearly below its quota before it no longer counts as full.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Margin {
    Kept,
    Waived,
}

impl NodeHandle {
    /// How short of disk space this member is.
    #[must_use]
    pub fn own_shortage(&self) -> Shortage {
        self.shared.quota.shortage()
    }

    /// Whether the state holds only etcd keys, so that a quota counts its files.
    #[must_use]
    pub fn quota_covers_state(&self) -> bool {
        !self.shared.quota.is_shared()
    }

    /// The bytes that count towards `quota-backend-bytes`; without a quota, the whole state.
    #[must_use]
    pub fn counted_bytes(&self) -> u64 {
        match self.quota_bytes() > 0 && self.shared.quota.is_shared() {
            true => self.used_bytes(KEYS).min(self.engine_bytes()),
            false => self.engine_bytes(),
        }
    }

    /// Whether etcd keys exceed their quota, given whether they did before.
    fn exceeds_quota(&self, was_full: bool, margin: Margin) -> bool {
        let quota = &self.shared.quota;
        let has_others = || {
            let groups = self.cluster().and_then(|core| core.groups()).unwrap_or_default();
            !groups.is_empty() || !self.shared.member_list.borrow().available.is_empty()
        };
        // Below the level of budgets, the quota covers all services.
        let is_old =
            || self.cluster().is_ok_and(|core| core.feature_level() < cluster::BUDGETS_LEVEL);
        quota.set_covers_all(quota.bytes() > 0 && is_old() && self.has_shared_quota());
        if quota.bytes() > 0 && !quota.is_shared() && has_others() {
            quota.note_shared();
        }
        let size = self.counted_bytes();
        let full = quota.is_exceeded(size, was_full && margin == Margin::Kept);
        if full != was_full {
            tracing::warn!(full, "{size} bytes count towards the quota of {}", quota.bytes());
        }
        full
    }
}

fn pretended(file: &Path) -> Result<u64, String> {
    let text = match std::fs::read_to_string(file) {
        Ok(text) => text,
        // The test has not set a value yet.
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(u64::MAX),
        Err(error) => return Err(format!("cannot read {}: {error}", file.display())),
    };
    text.trim().parse().map_err(|_| format!("{} holds no number", file.display()))
}

/// What a shortage means for clients.
fn refused(shortage: Shortage) -> &'static str {
    match shortage {
        Shortage::None => "all writes are taken",
        Shortage::Streams => "writes to the largest services are refused",
        Shortage::Tables => "all writes but those of etcd keys are refused",
        Shortage::Keys => "all writes are refused",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn free_space_is_measured() {
        let directory = PathBuf::from("/");
        let space = FreeSpace { directory, reserve_bytes: 800, pretended: None };
        assert!(space.measure().expect("the root has a file system") > 0);
    }

    #[test]
    fn free_space_can_be_pretended() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("free");
        let space = FreeSpace {
            directory: directory.path().to_owned(),
            reserve_bytes: 1,
            pretended: Some(file.clone()),
        };
        assert_eq!(space.measure(), Ok(u64::MAX));
        std::fs::write(&file, "4096\n").expect("write");
        assert_eq!(space.measure(), Ok(4096));
        std::fs::write(&file, "lots").expect("write");
        assert!(space.measure().is_err());
    }
}
