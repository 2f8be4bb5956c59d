//! What follows a commit: outbox messages, changefeeds and notifications.

pub(crate) mod changefeeds;
pub(crate) mod notifications;
pub(crate) mod relay;
pub(crate) mod undelivered;
pub(crate) mod workflow_starts;
