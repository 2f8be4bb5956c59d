//! Settings of topics and brokers, and quotas of clients.

pub(crate) mod broker_settings;
pub(crate) mod cluster_settings;
pub(crate) mod config_service;
pub(crate) mod quota_service;
pub(crate) mod quotas;
pub(crate) mod topic_settings;
