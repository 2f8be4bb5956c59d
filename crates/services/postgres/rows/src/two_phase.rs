//! Two-phase commit: a group's part in transactions over several groups.

pub(crate) mod held_ranges;
pub(crate) mod held_transactions;
pub(crate) mod participant;
