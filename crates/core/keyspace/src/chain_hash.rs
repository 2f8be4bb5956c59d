//! Adds changes of keys to the chain hash.

use crate::key_layout::{EventId, EventRecord};
use store::ChainHash;

pub(crate) fn absorb_change(hash: &mut ChainHash, id: EventId, record: &EventRecord) {
    hash.absorb(u64::from(record.kind.code()), 0);
    hash.absorb(id.main.cast_unsigned(), 1);
    hash.absorb(u64::from(id.sub), 2);
    hash.absorb(record.create_revision.cast_unsigned(), 3);
    hash.absorb(record.version.cast_unsigned(), 0);
    hash.absorb(record.lease.cast_unsigned(), 1);
    hash.absorb_bytes(&record.key);
    hash.absorb_bytes(&record.value);
}
