//! Sweep: deletes the records that range tombstones hide, a step in each decision on expired keys.
//!
//! Invariant: a key whose structure has the flag for tombstones also has a record in the order of
//! deadlines. So a sweep continues at a new leader and after a slot's move. Clients see nothing of
//! it: the key keeps its stamp, and there is no event.

use crate::data_types::sorted_sets;
use crate::data_types::streams::groups;
use crate::failure::Result;
use crate::limits::{EXPIRY_RESERVE_BYTES, SWEPT_BYTES, SWEPT_RECORDS};
use crate::records::tombstones::{self, Tombstone, behind};
use crate::state::State;
use crate::value::{KeyRecord, Kind, Structure, Value};
use bytes::Bytes;
use mutants::Threshold;
use structures::{Space, frame};

/// The value of a sweep's record among the deadlines.
pub(crate) const DUE: &[u8] = &[2];
/// Its name has this before the key, where that of a field has the number of a hash.
const NO_HASH: [u8; 8] = [0; 8];

/// Has the leader take the next step at once, if the structure needs one.
pub(crate) fn schedule(state: &mut State<'_>, key: &[u8], structure: &Structure) {
    if structure.flags.has_tombstones {
        let name = state.deadline_name(state.time_ms + 1, &[&NO_HASH, key].concat());
        state.records.put(name, Bytes::from_static(DUE));
        if let Some(budgets) = &mut state.budgets {
            budgets.note_sweep(state.index);
        }
    }
}

/// Takes a step. `rest` is what follows the database in the name of its deadline.
pub(crate) fn step(state: &mut State<'_>, rest: &[u8]) -> Result<()> {
    let key = rest.get(NO_HASH.len()..).ok_or_else(|| state.broken("a deadline"))?;
    let mut structure = match state.find(key)?.map(|record| record.value) {
        Some(Value::Structure(structure)) if structure.flags.has_tombstones => structure,
        _ => return Ok(()),
    };
    let mut parts = vec![structure];
    if structure.kind == Kind::Stream {
        let groups = frame::traversal(|| groups::groups(state, &structure))?;
        parts.extend(groups.into_iter().map(|group| group.records));
    }
    let mut left = Threshold::SweptRecords.of(SWEPT_RECORDS);
    for part in parts {
        let mut from = Bytes::new();
        while let Some(tombstone) = tombstones::next(state, &part, &from)? {
            if Threshold::SweptRecords.crossed_if(left == 0) || !has_room(state, 0) {
                schedule(state, key, &structure);
                return Ok(());
            }
            from = delete_hidden(state, &part, &tombstone, &mut left)?;
        }
    }
    structure.flags.has_tombstones = false;
    put_flags(state, key, structure)
}

/// Stores a key's structure of which only the flags have changed.
pub(crate) fn put_flags(state: &mut State<'_>, key: &[u8], structure: Structure) -> Result<()> {
    if let Some(old) = state.find(key)? {
        let record = KeyRecord { value: Value::Structure(structure), ..old };
        state.records.put(state.records.key_name(state.database.number, key), record.encode());
    }
    Ok(())
}

fn has_room(state: &State<'_>, bytes: usize) -> bool {
    state.records.changed_bytes() + bytes < SWEPT_BYTES
        && state.records.may_read(EXPIRY_RESERVE_BYTES)
}

/// Visits up to `left` records under a tombstone. Returns the name at which it begins afterwards.
fn delete_hidden(
    state: &mut State<'_>,
    structure: &Structure,
    tombstone: &Tombstone,
    left: &mut usize,
) -> Result<Bytes> {
    let (mut swept, mut hidden, mut bytes) = (tombstone.names.clone(), Vec::new(), 0);
    for pair in state.records.scan(&tombstone.names.start, &tombstone.names.end) {
        let (name, value) = pair?;
        (*left, bytes) = (*left - 1, bytes + name.len());
        hidden.extend(tombstone.hides(&value).then(|| name.clone()));
        if *left == 0 || !has_room(state, bytes) {
            swept.end = behind(&name);
            break;
        }
    }
    for name in hidden {
        match structure.kind {
            Kind::SortedSet => sorted_sets::delete_score_of(state, structure, &name)?,
            Kind::Stream if name[0] == Space::Order as u8 => {
                frame::traversal(|| groups::delete_orphan_of(state, structure, &name))?;
            }
            _ => {}
        }
        state.records.delete(name);
    }
    tombstones::cut_out(state, structure, &swept)?;
    Ok(swept.end)
}
