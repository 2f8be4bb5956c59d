//! The simulated cluster: machines, their network and disks, and what is checked of every group.
//!
//! Not here: what clients ask of a service (`workloads`), what goes wrong (`faults`).

pub(crate) mod appliers;
pub(crate) mod client_driver;
pub(crate) mod connections;
pub(crate) mod convergence;
pub(crate) mod disk;
pub(crate) mod front_end;
pub(crate) mod judges;
pub(crate) mod network;
pub(crate) mod non_voting_copies;
pub(crate) mod phases;
pub(crate) mod process;
pub(crate) mod promises;
pub(crate) mod remote_copies;
pub(crate) mod stepping;
pub(crate) mod task_host;
pub(crate) mod verdict;
pub(crate) mod watchdog;
pub(crate) mod witness;
pub(crate) mod world;
