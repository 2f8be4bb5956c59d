//! Costs: a guard against creeping slowness, which counts and does not time.
//!
//! A test drives shipped code on one thread, over a [`MeteredEngine`] and with the
//! [`MeteredAllocator`]. It [`measure`]s each load, and [`check_table`] compares the counts with a
//! committed table. A count that has grown fails the test. So does one that has fallen, so that the
//! table keeps the gain. The few tests that must read a clock use [`time_limit`]. The simulator
//! counts round trips between nodes, for [`check_round_trips`].
//!
//! Not here: the loads, which belong to the tests of each service.

mod meter;
mod metered_allocator;
mod metered_engine;
mod round_trips;
mod table;
mod time_limit;

pub use meter::{Costs, allocations_of, count_entry, measure};
pub use metered_allocator::MeteredAllocator;
pub use metered_engine::MeteredEngine;
pub use round_trips::check_round_trips;
pub use table::check_table;
pub use time_limit::time_limit;
