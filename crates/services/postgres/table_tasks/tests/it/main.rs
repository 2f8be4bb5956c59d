//! Tests of tasks on real groups without a log. Each test is named after its rule.

mod balance;
mod client;
mod cluster;
mod commit_notices;
mod commits;
mod effects;
mod holds;
mod ingestion;
mod late_opens;
mod locks;
mod lost_copy;
mod moves;
mod reads;
mod remote_groups;
mod repairs;
mod reservations;
mod sequences;
mod slot;
mod spread;
mod stages;
mod table_reservations;
