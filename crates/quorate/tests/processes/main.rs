//! Tests of the built binary: processes, signals, ports and directories.
//!
//! Each test has ports and a directory of its own.

mod accounts;
mod available;
mod available_views;
mod backups;
mod batch_jobs;
mod bench;
mod break_it;
mod chaos;
mod command_line;
mod console;
mod dev_again;
mod disaster_recovery;
mod etcd_settings;
mod failover;
mod keys;
mod member_commands;
mod membership;
mod metrics;
mod operations;
mod plain_clients;
mod real_processes;
mod running;
mod service_pages;
mod slow_requests;
mod sql_locks;
mod sql_migrations;
mod sql_session;
mod start_dev;
mod status;
mod terminal;
mod topics;
mod traces;
mod upgrades;
mod users_after_crash;
