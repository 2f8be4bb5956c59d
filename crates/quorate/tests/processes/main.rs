//! Tests of the built binary: processes, signals, ports and directories.
//!
//! Each test has free ports (`ports`) and a directory of its own.

mod accounts;
mod available;
mod available_views;
mod backups;
mod batch_jobs;
mod bench;
mod command_line;
mod dev_again;
mod etcd_settings;
mod faults;
mod keys;
mod member_commands;
mod membership;
mod monitoring;
mod operations;
mod plain_clients;
mod ports;
mod real_processes;
mod running;
mod sql;
mod sql_session;
mod start_dev;
mod status;
mod terminal;
mod topics;
mod upgrades;
