//! The test harness for real processes: puts load on a cluster, injects faults, and checks that
//! every promise still holds.
//!
//! It uses only the clients' protocol, so that a stock etcd can replace Quorate and validate the
//! harness itself. Not here: anything that runs inside a server, the processes themselves
//! (`local_cluster`), and the clients whose latency is measured (`load`).

pub mod chaos;
pub mod failover;

mod loads;
mod verdicts;
