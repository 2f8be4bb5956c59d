//! Shared documents: their protocols, rooms and compaction.
#![forbid(unsafe_code)]
