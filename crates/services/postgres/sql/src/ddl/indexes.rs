//! Indexes: which ones can be created, and how they are built.

pub(super) mod index_build;
pub(super) mod inverted;
pub(super) mod key_formats;
pub(super) mod reindex;
pub(super) mod using_index;
