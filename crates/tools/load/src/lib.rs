//! The parts of the tools whose own speed shows in a measurement: the clients of `quorate bench`,
//! those that time the requests of `chaos` and `failover`, and the proxies between members.
//!
//! Invariant: no public function is generic or `async`. The callers are compiled without
//! optimisation, and such a function would be compiled there. Not here: processes
//! (`local_cluster`), faults and verdicts (`harness`).

pub mod bench;
pub mod client_load;
pub mod link_proxy;
pub mod open_loop;
pub mod seeded_choice;
pub mod socket_owner;
