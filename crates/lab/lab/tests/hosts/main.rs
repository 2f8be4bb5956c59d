//! The lab with real processes: served protocols and new crates.

mod new_crate;
mod running;
mod served;
