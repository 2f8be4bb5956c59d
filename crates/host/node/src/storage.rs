//! Storage: the data directory, the log's files, the engine, journals, and their repair.

pub(crate) mod damage;
pub(crate) mod data_directory;
pub(crate) mod directory_identity;
pub(crate) mod free_space;
pub(crate) mod journal;
pub(crate) mod log_disk;
pub(crate) mod lsm_engine;
pub(crate) mod private_files;
pub(crate) mod repair;
pub(crate) mod state_quota;
pub(crate) mod temporary_files;
pub(crate) mod write_behind;
