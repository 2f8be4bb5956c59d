//! Buffer Sizes: the buffers that fill under any steady load shrink with the memory of the machine
//! or control group.
//!
//! They are the engine's memtables, the caches of recent log entries, and the entries on their way
//! to a follower or an applier. Smaller ones cost more flushes, reads of the log and round trips,
//! and refuse nothing. Not here: `cache-mib` and `clients-mib`, whose defaults follow the memory
//! too (`config`).

use crate::runtime::update_queue::QueueLimits;
use crate::storage::lsm_engine::EngineLimits;
use replica::{ReplicaLimits, ReplicationWindow};

/// With this much memory, the buffers have their full sizes.
const PLENTY_MIB: usize = 2048;
/// With less memory than this, they shrink no further.
const LEAST_MIB: usize = 256;

/// The sizes of the buffers for one amount of memory.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BufferSizes {
    /// Invariant: from [`LEAST_MIB`] to [`PLENTY_MIB`].
    memory_mib: usize,
}

impl BufferSizes {
    pub(crate) fn within(memory_bytes: usize) -> BufferSizes {
        BufferSizes { memory_mib: (memory_bytes >> 20).clamp(LEAST_MIB, PLENTY_MIB) }
    }

    pub(crate) fn engine(self, full: EngineLimits) -> EngineLimits {
        let part = |bytes: u64| bytes * self.memory_mib as u64 / PLENTY_MIB as u64;
        let (buffer_bytes, sealed_bytes) = (part(full.buffer_bytes), part(full.sealed_bytes));
        EngineLimits { buffer_bytes, sealed_bytes, ..full }
    }

    pub(super) fn window(self) -> ReplicationWindow {
        let full = ReplicationWindow::default();
        let [cache_bytes, inflight_bytes] =
            [full.cache_bytes, full.inflight_bytes].map(|bytes| self.part(bytes));
        ReplicationWindow { cache_bytes, inflight_bytes, ..full }
    }

    pub(super) fn replica(self) -> ReplicaLimits {
        let full = ReplicaLimits::default();
        ReplicaLimits { unapplied_bytes: self.part(full.unapplied_bytes), ..full }
    }

    fn part(self, bytes: usize) -> usize {
        bytes / PLENTY_MIB * self.memory_mib
    }
}

/// Bounds of the client requests that wait for the log machine, and then for admission. Their
/// bytes are those that their clients hold already.
pub(super) fn request_limits(clients_bytes: usize) -> QueueLimits {
    QueueLimits { items: 16 << 10, bytes: clients_bytes.clamp(64 << 20, 1 << 30) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffers_shrink_with_the_memory_between_two_bounds() {
        let mib = |memory_bytes| {
            let sizes = BufferSizes::within(memory_bytes);
            let engine = sizes.engine(EngineLimits::default());
            [engine.buffer_bytes, engine.sealed_bytes, sizes.window().cache_bytes as u64]
                .map(|bytes| bytes >> 20)
        };
        assert_eq!(mib(usize::MAX), [32, 128, 64]);
        assert_eq!(mib(2 << 30), [32, 128, 64]);
        assert_eq!(mib(512 << 20), [8, 32, 16]);
        assert_eq!(mib(0), [4, 16, 8]);
    }
}
