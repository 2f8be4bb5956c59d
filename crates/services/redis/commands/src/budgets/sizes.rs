//! Sizes: the logical bytes of each database, kept exact as its records change.
//!
//! A key counts where `state` replaces its record. Elements count afterwards, from the list of
//! changed records, so no command has to know. Each structure has a record with its bytes: a large
//! key is deleted without reading it. Deadlines of keys, scripts and messages do not count.
//!
//! Invariant: a database's bytes are those of its counted keys, plus its structures' sizes.

use super::backfill::Frontier;
use crate::failure::Result;
use crate::limits::{DATABASES, KEY_OVERHEAD_BYTES, LOOKUP_BYTES, MEASURED_BYTES_MAX};
use crate::records::{Replaced, tombstones};
use crate::state::State;
use crate::value::{Counting, DatabaseRecord, Value, key_name};
use bytes::Bytes;
use store::codec::get_u64;
use structures::Space;

/// The structure that a record belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Owner {
    pub(super) database: u32,
    pub(super) structure: u64,
}

impl Owner {
    /// Of an element, or of the marker of a deleted structure. No structure has the number 0. The
    /// counts and tombstones of a structure have no owner, so that no removal looks like growth.
    pub(crate) fn of(name: &[u8]) -> Option<Owner> {
        const SPACES: [u8; 3] = [Space::Elements as u8, Space::Order as u8, Space::Deleted as u8];
        let (_, rest) = name.split_first().filter(|(space, _)| SPACES.contains(space))?;
        let (database, rest) = rest.split_first_chunk()?;
        let (structure, rest) = rest.split_first_chunk()?;
        let structure = u64::from_be_bytes(*structure);
        let is_index = name[0] == Space::Order as u8 && rest.starts_with(&[u8::MAX; 2]);
        (structure > 0 && !is_index)
            .then_some(Owner { database: u32::from_be_bytes(*database), structure })
    }

    pub(super) fn prefix(self, space: Space) -> [u8; 13] {
        let mut name = [space as u8; 13];
        name[1..5].copy_from_slice(&self.database.to_be_bytes());
        name[5..].copy_from_slice(&self.structure.to_be_bytes());
        name
    }

    /// Sizes lie within their database, so they move and are deleted with it.
    fn size_name(self, state: &State<'_>) -> Bytes {
        let prefix = Owner { structure: 0, ..self }.prefix(Space::Elements);
        state.records.join(&prefix, &self.structure.to_be_bytes())
    }

    /// `None`: none of its records is counted.
    pub(super) fn size(self, state: &State<'_>) -> Result<Option<u64>> {
        let record = state.records.get_upkept(&self.size_name(state))?;
        let size = record.map(|mut record| get_u64(&mut record)).transpose();
        size.map_err(|_| state.broken("the size of a structure"))
    }

    pub(super) fn put_size(self, state: &mut State<'_>, size: Option<u64>) {
        let name = self.size_name(state);
        match size.map(|bytes| state.records.join(&bytes.to_be_bytes(), &[])) {
            Some(record) => state.records.put_upkept(name, record),
            None => state.records.delete(name),
        }
    }
}

/// The bytes of a key without those of its elements.
pub(super) fn key_bytes(key: &[u8], value: &Value) -> u64 {
    let text = if let Value::String(text) = value { text.len() } else { 0 };
    (KEY_OVERHEAD_BYTES + key.len() + text) as u64
}

/// The bytes of the chosen database once a key has another value.
pub(crate) fn with_key(
    state: &State<'_>,
    key: &[u8],
    old: Option<&Value>,
    new: Option<&Value>,
) -> Result<u64> {
    let DatabaseRecord { number, bytes, counting, .. } = state.database;
    let is_counted = match counting {
        Counting::NotBegun => false,
        Counting::UnderWay => Frontier::of(state, &state.database)?.has(&key_name(number, key)),
        Counting::Done => true,
    };
    let of = |value: Option<&Value>| value.map_or(0, |value| key_bytes(key, value));
    Ok(if is_counted { (bytes + of(new)).saturating_sub(of(old)) } else { bytes })
}

/// Counts the elements that have changed since the last time. In a group with ranges, they belong
/// to the current one.
pub(crate) fn settle(state: &mut State<'_>) -> Result<()> {
    let mut replaced = state.records.take_uncounted();
    if replaced.is_empty() {
        return Ok(());
    }
    // The sort is stable, so the first change of each record stays.
    replaced.sort_by(|one, other| (one.owner, &one.name).cmp(&(other.owner, &other.name)));
    replaced.dedup_by(|later, first| later.name == first.name);
    for changes in replaced.chunk_by(|one, next| one.owner.database == next.owner.database) {
        let Some((index, before)) = numbered(state, changes[0].owner.database)? else { continue };
        let (frontier, mut database) = (Frontier::of(state, &before)?, before);
        for changes in changes.chunk_by(|one, next| one.owner == next.owner) {
            if changes.iter().all(|one| one.bytes == Some(bytes_now(state, &one.name))) {
                continue;
            }
            let old = changes[0].owner.size(state)?;
            let new = new_size(state, old, changes, &frontier)?;
            if new != old {
                changes[0].owner.put_size(state, new);
                database.bytes =
                    (database.bytes + new.unwrap_or(0)).saturating_sub(old.unwrap_or(0));
            }
        }
        match index == state.index {
            _ if database == before => {}
            true => state.put_database(database),
            false => state.records.put_database(index, database),
        }
    }
    Ok(())
}

/// Of a record that this program has changed.
fn bytes_now(state: &State<'_>, name: &[u8]) -> usize {
    state.records.own(name).map_or(0, |value| name.len() + value.len())
}

/// The database with this number and its index, unless it is gone or not counted at all.
fn numbered(state: &State<'_>, number: u32) -> Result<Option<(u8, DatabaseRecord)>> {
    let others = 0..if state.scope.is_some() { 0 } else { DATABASES };
    for index in std::iter::once(state.index).chain(others) {
        let database = state.database_at(index)?;
        if database.number == number {
            return Ok((database.counting != Counting::NotBegun).then_some((index, database)));
        }
    }
    Ok(None)
}

/// The size of a structure after these changes. `None` if it is deleted.
fn new_size(
    state: &State<'_>,
    old: Option<u64>,
    changes: &[Replaced],
    frontier: &Frontier,
) -> Result<Option<u64>> {
    if changes.last().is_some_and(|last| last.name[0] == Space::Deleted as u8) {
        return Ok(None);
    }
    let (mut added, mut removed) = (0, 0);
    for changes in changes.chunk_by(|one, next| one.name[0] == next.name[0]) {
        let (mut lookups, mut measured) = (0, 0);
        for Replaced { name, bytes, .. } in changes.iter().filter(|one| frontier.has(&one.name)) {
            let new = bytes_now(state, name);
            added += new;
            removed += match bytes {
                _ if old.is_none() => 0,
                Some(bytes) => *bytes,
                // A deletion must not fail because it is too large to be read.
                None if new == 0 && measured + lookups * LOOKUP_BYTES > MEASURED_BYTES_MAX => {
                    measured / lookups
                }
                None => {
                    let stored = state.records.before_program(name)?;
                    let bytes = stored.map_or(0, |value| name.len() + value.len());
                    (lookups, measured) = (lookups + 1, measured + bytes);
                    bytes
                }
            };
        }
    }
    let size = (old.unwrap_or(0) + added as u64).saturating_sub(removed as u64);
    Ok((old.is_some() || size > 0).then_some(size))
}

/// The keys and elements that the current call has changed.
fn data_of_call<'s>(state: &'s State<'_>) -> impl Iterator<Item = &'s Bytes> {
    state.records.changed_by_call().filter(|name| {
        let is_own = |owner: Owner| owner.database == state.database.number;
        name[0] == Space::Keys as u8
            || (name[0] == Space::Elements as u8 && Owner::of(name).is_some_and(is_own))
    })
}

/// Whether the current call has deleted a key or an element.
pub(super) fn removes(state: &State<'_>) -> bool {
    data_of_call(state).any(|name| state.records.own(name).is_none())
        || state.records.changed_by_call().any(|name| tombstones::is_tombstone(name))
}

/// The bytes of each key and element that the current call has written.
pub(super) fn written_by_call(state: &State<'_>) -> impl Iterator<Item = u64> {
    data_of_call(state).map(|name| bytes_now(state, name) as u64)
}
