//! Converts the protocol's errors into gRPC statuses.

use crate::wire::ProtocolError;
use crate::wire::errors::NO_SPACE;
use node::NodeHandle;
use store::StoreFailure;
use tonic::{Code, Status};

/// The status with the error's code and text.
#[must_use]
pub fn status(error: ProtocolError) -> Status {
    Status::new(Code::from_i32(error.code as i32), error.message)
}

/// etcd's error for a full keyspace. Clients compare its text, so the name of a budget that is used
/// up goes into the metadata.
pub(crate) fn no_space(node: &NodeHandle) -> Status {
    let mut status = status(NO_SPACE);
    if let Err(exceeded) = node.check_budgets("keys", None)
        && let Ok(name) = exceeded.name.parse()
    {
        status.metadata_mut().insert("quorate-budget", name);
    }
    status
}

/// The engine failed to read the local state. Logged as an error, because it affects the whole
/// node.
#[must_use]
pub fn failed_read(failure: &StoreFailure) -> Status {
    tracing::error!(%failure, "a read of the local state failed");
    Status::data_loss(format!("quorate: the node cannot read its state: {failure}"))
}

/// The status for a method that does not exist here.
pub(super) fn unimplemented(method: &str) -> Status {
    Status::unimplemented(format!("quorate: {method} is not built yet; see docs/reference/etcd.md"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::errors::{COMPACTED, NO_LEADER};

    #[test]
    fn codes_and_texts_arrive_as_etcd_sends_them() {
        let compacted = status(COMPACTED);
        assert_eq!(compacted.code(), Code::OutOfRange);
        assert_eq!(compacted.message(), "etcdserver: mvcc: required revision has been compacted");
        assert_eq!(status(NO_LEADER).code(), Code::Unavailable);
    }
}
