//! Transactions that exceed their memory.
