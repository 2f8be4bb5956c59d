//! Transactions of producers: their coordinator, markers and listings.

pub(crate) mod hanging_transactions;
pub(crate) mod transaction_listing;
pub(crate) mod transaction_markers;
pub(crate) mod transaction_service;
