//! What goes wrong: faults that the design tolerates, and planted bugs that the checks must find.

pub(crate) mod ambush;
pub(crate) mod available_worlds;
pub(crate) mod coup;
pub(crate) mod fault_atlas;
pub(crate) mod fault_kind;
pub(crate) mod fault_schedule;
pub(crate) mod injection;
pub(crate) mod latent_faults;
pub(crate) mod membership_nemesis;
pub(crate) mod membership_operator;
pub(crate) mod mutant;
pub(crate) mod mutant_worlds;
pub(crate) mod partitions;
pub(crate) mod rolling_upgrade;
pub(crate) mod slot_worlds;
