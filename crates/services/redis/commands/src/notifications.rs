//! Notifications: messages of PUBLISH, keyspace events, and changed keys for clients with caches.

pub(crate) mod changed_keys;
pub(crate) mod events;
pub(crate) mod messages;
