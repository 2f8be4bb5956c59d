//! Journal: the names of the records that change in a range while a mover copies it.
//!
//! Each decision adds one record, in a database of the journal's own. So a new leader finds the
//! journal whole, and one marker deletes it. A journal that grows too large ends the attempt: the
//! clients' writes come first.

use super::record::{Phase, RangeRecord};
use crate::keys::delete_database;
use crate::limits::{NOTED_AT_ONCE_BYTES, NOTED_BYTES_MAX};
use crate::state::State;
use bytes::{BufMut, Bytes, BytesMut};
use store::after_prefix;
use store::codec::put_bytes;
use structures::Space;
use structures::limits::DECISION_BYTES;

/// The spaces with the records of a range, in the order in which they are copied. The markers of
/// deleted structures come last, so that no element arrives behind its marker.
pub(super) const SPACES: [Space; 4] = [Space::Keys, Space::Elements, Space::Order, Space::Deleted];

/// What the names of a database's records in a space begin with.
pub(super) fn prefix(space: Space, database: u32) -> BytesMut {
    let mut name = BytesMut::with_capacity(13);
    name.put_u8(space as u8);
    name.put_u32(database);
    name
}

/// The name of the record that a decision adds.
pub(super) fn entry_name(journal: u32, decision: u64) -> Bytes {
    let mut name = prefix(Space::Elements, journal);
    name.put_u64(decision);
    name.freeze()
}

/// Notes what this program has changed in the database of a range, if that is leaving.
pub(super) fn note(state: &mut State<'_>, record: &mut RangeRecord, database: u32) {
    let (Phase::Leaving { to, noted_bytes }, Some(journal)) = (record.phase, record.journal) else {
        return;
    };
    let mut names = BytesMut::new();
    for space in SPACES {
        let from = prefix(space, database);
        let changed = state.records.own_between(&from, &after_prefix(&from));
        changed.for_each(|(name, _)| put_bytes(&mut names, &name));
    }
    let noted_bytes = noted_bytes + names.len() as u64;
    let may_not_fit = names.len() > NOTED_AT_ONCE_BYTES
        && state.records.changed_bytes() + names.len() > DECISION_BYTES / 2;
    if noted_bytes > NOTED_BYTES_MAX || may_not_fit {
        cancel(state, record);
    } else if !names.is_empty() {
        let name = entry_name(journal, state.scope().decision);
        state.records.put(name, names.freeze());
        record.phase = Phase::Leaving { to, noted_bytes };
    }
}

/// Ends the attempt of a range that is leaving. Its fence is refused then.
pub(super) fn cancel(state: &mut State<'_>, record: &mut RangeRecord) {
    if let Phase::Leaving { .. } = record.phase {
        record.phase = Phase::Owned;
        delete(state, record);
    }
}

pub(super) fn delete(state: &mut State<'_>, record: &mut RangeRecord) {
    if let Some(journal) = record.journal.take() {
        delete_database(state, journal);
    }
}
