//! In-sync replicas: the voters of a group that keep up, as its leader last recorded them.
//!
//! Only the leader sees who keeps up. It records changes in the group's log, so that every member
//! can tell clients. Consensus does not use the record.

use crate::command::Command;
use crate::reader::Reader;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::{NodeId, Term};
use std::collections::BTreeSet;
use store::StoreFailure;

const RECORD: &[u8] = b"in-sync";

/// The command by which the leader of `term` records who keeps up.
#[must_use]
pub fn record_in_sync(term: Term, in_sync: &BTreeSet<NodeId>) -> Command {
    let mut record = BytesMut::with_capacity(8 * in_sync.len());
    in_sync.iter().for_each(|node| record.put_u64(node.0));
    Command::Keep { term, name: Bytes::from_static(RECORD), record: Some(record.freeze()) }
}

impl Reader {
    /// The voters that keep up. `None` before the leader has recorded any.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn in_sync(&self) -> Result<Option<BTreeSet<NodeId>>, StoreFailure> {
        let id = |id: &[u8; 8]| NodeId(u64::from_be_bytes(*id));
        Ok(self.kept(RECORD)?.map(|record| record.as_chunks::<8>().0.iter().map(id).collect()))
    }
}
