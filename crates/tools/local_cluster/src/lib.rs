//! Clusters of real processes on this machine: `quorate dev`, its ports and directories, and the
//! means to cut links and inject faults.
//!
//! The members are Quorate's nodes or stock etcd servers. Not here: load and its checks
//! (`harness`).

pub mod clone_directory;
pub mod cluster_users;
pub mod dev_cluster;
pub mod dev_directory;
pub mod fault_endpoint;
pub mod local_member;
pub mod member_process;
pub mod port_plan;
pub mod proxy_ports;
pub mod regions;
pub mod test_cluster;

mod address_table;
mod break_it;
mod client_environment;
mod dev_guide;
mod dev_regions;
mod directory_owner;
pub mod init_script;
mod local_cluster;
mod outside_listeners;
mod running_process;

pub use crate::break_it::ForeignPageCheck;
pub use crate::client_environment::chaos_variables;
pub use crate::dev_guide::shell_word;
pub use crate::local_cluster::LocalCluster;
pub use crate::outside_listeners::OutsideListeners;
pub use rustix::process::Signal;
