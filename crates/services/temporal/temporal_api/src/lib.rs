//! Temporal's messages, one module for each package of `proto/`, as far as served calls need them.
//!
//! The protocol files are Temporal's, under the licence beside them. `xtask/stubs` generates the
//! messages. Byte fields are slices of the received buffer. Not here: what a call means.
#![forbid(unsafe_code)]

/// As the protocol's packages are nested.
pub mod generated {
    include!("generated/packages.rs");
}

pub use generated::temporal::api::*;
