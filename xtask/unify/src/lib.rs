//! An empty crate whose manifest makes Cargo choose the same features for every command.
//!
//! Cargo unifies features over the packages that a command selects, and compiles a library again
//! for each set of features. `cargo run` and `cargo t` also select this crate, and so share the
//! build of `cargo test --workspace`. The gate checks that (`xtask/src/suites/gate/features.rs`).

// Cargo reports a dependency that no code names.
use memchr as _;
use mutants as _;
use prost_reflect as _;
use rand as _;
use regex as _;
use scopeguard as _;
use serde as _;
use tokio as _;
use tonic as _;
use zerocopy as _;
