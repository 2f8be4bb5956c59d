//! Queries whose rows exceed `work_mem`.

use mutants::{ShrunkThresholds, Threshold};

/// Lets queries spill beyond so many bytes, and writes after a few rows.
pub(crate) fn spill_early(work_memory: usize) -> ShrunkThresholds {
    let thresholds = [
        (Threshold::WorkMemory, work_memory),
        (Threshold::SpilledWriteBytes, 600),
        (Threshold::SpooledBytes, 300),
        (Threshold::SpillBlockBytes, 100),
        (Threshold::MergedRuns, 3),
        (Threshold::StagedKeys, 2),
    ];
    ShrunkThresholds::new(&thresholds.into())
}
