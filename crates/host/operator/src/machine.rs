//! Machine: what the system says about the node's disk, processor time and memory.

use node::NodeConfig;
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::time::Duration;
use store::Shortage;

/// The file system of the data directory.
#[derive(Clone)]
pub(crate) struct DataDisk {
    directory: PathBuf,
    reserve_bytes: u64,
}

/// Sizes of a file system, in bytes.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct DiskSpace {
    /// What is used and what is free. The blocks that only root may use are left out, as in `df`.
    pub(crate) total: u64,
    pub(crate) free: u64,
    /// With less than this free, the node refuses some writes …
    pub(crate) short_below: u64,
    /// … and with less than this, all.
    pub(crate) reserve: u64,
}

impl DataDisk {
    pub(crate) fn of(config: &NodeConfig) -> DataDisk {
        DataDisk { directory: config.data_dir.clone(), reserve_bytes: config.reserve_bytes }
    }

    pub(crate) fn space(&self) -> Option<DiskSpace> {
        let disk = rustix::fs::statvfs(&self.directory).ok()?;
        let free = disk.f_bavail.saturating_mul(disk.f_frsize);
        let used = disk.f_blocks.saturating_sub(disk.f_bfree).saturating_mul(disk.f_frsize);
        let (total, reserve) = (used.saturating_add(free), self.reserve_bytes);
        Some(DiskSpace {
            total,
            free,
            short_below: Shortage::Streams.begins_below(reserve),
            reserve,
        })
    }
}

/// The processor time of all threads so far.
pub(crate) fn process_time() -> Duration {
    clock_gettime(ClockId::ProcessCPUTime).try_into().unwrap_or_default()
}

/// The resident memory of this process, in bytes.
pub(crate) fn resident_bytes() -> Option<u64> {
    let sizes = std::fs::read_to_string("/proc/self/statm").ok()?;
    let pages: u64 = sizes.split(' ').nth(1)?.parse().ok()?;
    Some(pages * rustix::param::page_size() as u64)
}
