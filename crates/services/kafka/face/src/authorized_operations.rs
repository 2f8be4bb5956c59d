//! What a user may do with a resource, as clients ask for it: a set of Kafka's operations.

use crate::dispatch::{Dispatch, Identity};
use keyspace::command::PermissionKind;
use node::Access;

/// The client did not ask (Kafka's number for that).
pub(crate) const NO_OPERATIONS: i32 = i32::MIN;

/// Kafka's numbers of the operations.
const READ: i32 = 1 << 3;
const WRITE: i32 = 1 << 4;
const CREATE: i32 = 1 << 5;
const DELETE: i32 = 1 << 6;
const ALTER: i32 = 1 << 7;
const DESCRIBE: i32 = 1 << 8;
const DESCRIBE_CONFIGS: i32 = 1 << 10;
const ALTER_CONFIGS: i32 = 1 << 11;
const IDEMPOTENT_WRITE: i32 = 1 << 12;

/// Of a group whose description a user may see.
pub(crate) const OF_GROUP: i32 = READ | DELETE | DESCRIBE;

impl Dispatch {
    pub(crate) fn topic_operations(&self, who: &Identity, topic: &str) -> i32 {
        let may = |kind, operations| if self.may_use(who, topic, kind) { operations } else { 0 };
        let reader = READ | DESCRIBE | DESCRIBE_CONFIGS;
        let writer = WRITE | CREATE | DELETE | ALTER | DESCRIBE | ALTER_CONFIGS;
        may(PermissionKind::Read, reader) | may(PermissionKind::Write, writer)
    }

    /// Users create topics by their rights on the names.
    pub(crate) fn cluster_operations(&self) -> i32 {
        let all = DESCRIBE | IDEMPOTENT_WRITE;
        if self.node.is_guarded() { all } else { all | CREATE | ALTER | DESCRIBE_CONFIGS }
    }
}
