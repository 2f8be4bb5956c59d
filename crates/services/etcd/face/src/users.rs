//! Users: logins, passwords and grants, and the right that each call needs.

pub(crate) mod access_guard;
pub(crate) mod access_key_service;
pub(crate) mod auth_service;
pub(crate) mod authentication;
pub(crate) mod client_common_name;
pub(crate) mod grant_service;
pub(crate) mod passwords;
