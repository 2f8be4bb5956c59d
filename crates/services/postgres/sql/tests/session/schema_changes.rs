//! Schema changes: what they read, whom they wait for, and what they leave behind.

pub(crate) mod migration_reads;
pub(crate) mod migrations;
pub(crate) mod other_changes;
pub(crate) mod storages;
mod tenants;
pub(crate) mod validation;
