//! Directed scenarios for cuts and the archive that seeds seldom or never reach. The shipped
//! archiver runs on a model of a cluster, in which each test decides what happens to logs, clocks
//! and store.

mod available_databases;
mod finding_cuts;
mod model;
mod publishing;
mod reading_costs;
mod repairs;
mod standbys;
