//! Aggregates and window functions: their groups, levels and frames.

pub(super) mod aggregate_level;
pub(super) mod grouping;
pub(super) mod hypothetical;
pub(super) mod window_frame;
