//! Users: logins and passwords, and the right that each call needs.

pub(crate) mod access_guard;
pub(crate) mod authentication;
pub(crate) mod client_common_name;
pub(crate) mod login;
pub(crate) mod passwords;
