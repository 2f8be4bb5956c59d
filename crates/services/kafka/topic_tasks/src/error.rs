//! Why a coordinator does not serve a request, by what the client does next.

use kafka_coordinators::TransactionError;
use store::StoreFailure;

/// A request to the coordinator has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CoordinatorError {
    /// The group of the records does not exist yet or does not answer. Try again.
    NotAvailable,
    /// Another member coordinates. Ask that one.
    NotCoordinator,
    /// This member cannot read its state. Ask another one.
    Storage,
    /// A newer build wrote the record of this transactional id.
    UnknownRecord,
    /// The transactional id is empty or too long.
    InvalidId,
    /// The offsets do not fit into one log entry.
    TooLarge,
    /// The rules of transactions refuse it.
    Transaction(TransactionError),
}

impl From<StoreFailure> for CoordinatorError {
    fn from(_: StoreFailure) -> CoordinatorError {
        CoordinatorError::Storage
    }
}
