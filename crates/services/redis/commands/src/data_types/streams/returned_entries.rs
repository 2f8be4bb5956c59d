//! Returned Entries: those that were delivered to a blocked consumer which had left.
//!
//! The group may have delivered later entries since, so it cannot go back. It lists these instead,
//! and delivers them before any new one. Invariant: `records.first` of the group counts the list.

use super::groups::{Group, RETURNED, group, pending, put_group, remove_pending};
use super::reads::{Reading, Room, entry};
use super::{Entry, Id, stream};
use crate::failure::Result;
use crate::limits::RETURNED_READ_MAX;
use crate::state::State;
use crate::value::Structure;
use bytes::{BufMut, Bytes};
use store::after_prefix;
use structures::Space;

fn name(state: &State<'_>, group: &Group, id: Id) -> Bytes {
    let mut name = state.within(Space::Order, &group.records);
    name.put_u8(RETURNED);
    name.put_slice(&id.bytes());
    name.freeze()
}

pub(crate) fn count(group: &Group) -> u64 {
    group.records.first.unsigned_abs()
}

pub(crate) fn has(state: &State<'_>, group: &Group, id: Id) -> Result<bool> {
    Ok(count(group) > 0 && state.records.get(&name(state, group, id))?.is_some())
}

/// Takes back what `reading` has delivered, except entries that a consumer has seen since.
pub(crate) fn add(
    state: &mut State<'_>,
    key: &[u8],
    reading: &Reading<'_>,
    ids: &[Id],
) -> Result<()> {
    let Some((member, stream)) = reading.member.as_ref().zip(stream(state, key)?) else {
        return Ok(());
    };
    let Some(mut group) = group(state, &stream, member.group)? else { return Ok(()) };
    for id in ids {
        match pending(state, &group, *id)? {
            Some(entry) if entry.consumer == member.consumer && entry.deliveries == 1 => {
                remove_pending(state, &mut group, &entry)?;
            }
            None if reading.is_forgetful => {}
            _ => continue,
        }
        if !has(state, &group, *id)? {
            state.records.put(name(state, &group, *id), Bytes::new());
            group.records.first += 1;
        }
    }
    put_group(state, &stream, &group);
    state.note_ready(key)
}

/// Removes up to `wanted` entries from the list, and returns them.
pub(crate) fn take(
    state: &mut State<'_>,
    (stream, group): (&Structure, &mut Group),
    wanted: usize,
    room: &mut Room,
) -> Result<Vec<Entry>> {
    if count(group) == 0 {
        return Ok(Vec::new());
    }
    let from = name(state, group, Id::default());
    let to = after_prefix(&from[..from.len() - size_of::<Id>()]);
    let listed = state.records.scan(&from, &to).take(RETURNED_READ_MAX);
    let mut taken = Vec::new();
    for (name, _) in listed.collect::<Result<Vec<_>>>()? {
        let id = Id::at_end_of(&name);
        // After XGROUP SETID, it may be a new entry again.
        if let Some(entry) = entry(state, stream, id)?.filter(|_| id <= group.last) {
            if taken.len() == wanted || !room.takes(&entry) {
                break;
            }
            taken.push(entry);
        }
        state.records.delete(name);
        group.records.first -= 1;
    }
    put_group(state, stream, group);
    Ok(taken)
}
