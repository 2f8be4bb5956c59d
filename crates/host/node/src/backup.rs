//! Backups, and new clusters that are made from a backup or from a survivor.

pub(crate) mod archiving;
mod backup_cut;
pub(crate) mod backup_file;
pub(crate) mod backup_moment;
pub(crate) mod backup_rules;
pub(crate) mod disaster_recovery;
pub(crate) mod restoration;
pub(crate) mod standby;
pub(crate) mod start_and_stop;
pub(crate) mod verification;
