//! Schedulers: each chooses the next step of a world in its own way.

mod adversary;
pub(crate) mod directed;
pub(crate) mod exhaustive;
mod healing;
mod load;
mod nemesis;
mod scripted;
mod timed;
mod withholding;

pub use adversary::attack;
pub(crate) use healing::heal;
pub(crate) use load::{Load, Pace};
pub use nemesis::{Incident, Target, run, run_with};
pub use scripted::replay;
pub(crate) use timed::{Conditions, Timed};
