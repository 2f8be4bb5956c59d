//! Backfill: counts the bytes of databases that an older release has written, a part at a time.
//!
//! A frontier moves through the records in their order. Writes before it count at once, and those
//! behind it when it reaches them. It lies within its database, so it moves with a range.

use super::sizes::{Owner, key_bytes};
use crate::failure::Result;
use crate::keys::key_and_record;
use crate::limits::{LOOKUP_BYTES, RECORD_BYTES};
use crate::state::State;
use crate::value::{Counting, DatabaseRecord};
use bytes::Bytes;
use store::after_prefix;
use structures::Space;

/// The name of the first record that is not counted, without the number of its database.
pub(super) struct Frontier {
    space: u8,
    rest: Bytes,
}

/// What a name has before that rest.
const HEAD: usize = 1 + size_of::<u32>();

fn record_name(database: u32) -> Bytes {
    Bytes::copy_from_slice(&Owner { database, structure: 0 }.prefix(Space::Elements))
}

impl Frontier {
    pub(super) fn of(state: &State<'_>, database: &DatabaseRecord) -> Result<Frontier> {
        match database.counting {
            Counting::NotBegun => Ok(Frontier { space: Space::Keys as u8, rest: Bytes::new() }),
            Counting::Done => Ok(Frontier { space: u8::MAX, rest: Bytes::new() }),
            Counting::UnderWay => match state.records.get_upkept(&record_name(database.number))? {
                Some(record) if !record.is_empty() => {
                    Ok(Frontier { space: record[0], rest: record.slice(1..) })
                }
                _ => Err(state.broken("the progress of a count")),
            },
        }
    }

    /// Whether a record of its database is counted.
    pub(super) fn has(&self, name: &[u8]) -> bool {
        (name[0], &name[HEAD..]) < (self.space, &self.rest[..])
    }
}

/// Goes on in the chosen database, until it has read about as many bytes as are `left`.
pub(super) fn advance(state: &mut State<'_>, left: &mut usize) -> Result<()> {
    let mut database = state.database;
    let mut frontier = Frontier::of(state, &database)?;
    while *left > 0 && frontier.space <= Space::Order as u8 {
        let from = [&[frontier.space][..], &database.number.to_be_bytes(), &frontier.rest].concat();
        let Part { bytes, structures, next } = read(state, &from, left)?;
        database.bytes += bytes;
        for (owner, bytes) in structures {
            // The records of a deleted structure stay for a while.
            if state.records.get(&owner.prefix(Space::Deleted))?.is_none() {
                owner.put_size(state, Some(owner.size(state)?.unwrap_or(0) + bytes));
                database.bytes += bytes;
            }
        }
        frontier = match next {
            Some(name) => Frontier { space: frontier.space, rest: name.slice(HEAD..) },
            // The records of structure 0 do not count.
            None => {
                Frontier { space: frontier.space + 1, rest: 1_u64.to_be_bytes().to_vec().into() }
            }
        };
    }
    if frontier.space > Space::Order as u8 {
        database.counting = Counting::Done;
        state.records.delete(record_name(database.number));
    } else {
        database.counting = Counting::UnderWay;
        let record = state.records.join(&[frontier.space], &frontier.rest);
        state.records.put(record_name(database.number), record);
    }
    state.put_database(database);
    Ok(())
}

/// Consecutive records of one space.
#[derive(Default)]
struct Part {
    /// Of keys.
    bytes: u64,
    structures: Vec<(Owner, u64)>,
    /// `None` at the end of the space.
    next: Option<Bytes>,
}

fn read(state: &State<'_>, from: &[u8], left: &mut usize) -> Result<Part> {
    let mut part = Part::default();
    for pair in state.records.scan(from, &after_prefix(&from[..HEAD])) {
        let (name, value) = pair?;
        if *left == 0 {
            part.next = Some(name);
            break;
        }
        let bytes = name.len() + value.len();
        *left = left.saturating_sub(RECORD_BYTES + bytes);
        match (Owner::of(&name), part.structures.last_mut()) {
            (Some(owner), Some((last, sum))) if owner == *last => *sum += bytes as u64,
            (Some(owner), _) => {
                *left = left.saturating_sub(LOOKUP_BYTES);
                part.structures.push((owner, bytes as u64));
            }
            (None, _) if name[0] != Space::Keys as u8 => {}
            (None, _) => {
                let (_, key, record) = key_and_record(state, (name, value))?;
                part.bytes += key_bytes(&key, &record.value);
            }
        }
    }
    Ok(part)
}
