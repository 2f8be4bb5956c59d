//! Subjects: the changes of records that clients can wait for (`store::Changes`).
//!
//! A key has one subject in all databases, since their numbers change while clients wait. The order
//! of a structure has one for all its records. Elements have none: a key's record changes with
//! their number.

use crate::command::Change;
use crate::space::{DATABASE, STRUCTURE, Space};
use mutants::{Bug, planted};
use store::{Changes, Subject};

/// The subject that a change of this record names, if any. A structure's prefix is enough.
#[must_use]
pub fn subject_of(name: &[u8]) -> Option<Subject> {
    let (&space, rest) = name.split_first()?;
    let named = match space {
        _ if space == Space::Keys as u8 => rest.get(DATABASE..)?,
        _ if space == Space::Order as u8 => rest.get(..DATABASE + STRUCTURE)?,
        _ if space == Space::Counters as u8 => rest,
        _ => return None,
    };
    Some(Subject(hash(space, named)))
}

/// Adds the subjects of a decision.
pub(crate) fn note(changed: &mut Changes, changes: &[Change]) {
    let is_key = |name: &[u8]| name[0] == Space::Keys as u8;
    for (at, (name, _)) in changes.iter().enumerate() {
        if planted(Bug::WakeUpMissed) && at > 0 && is_key(name) {
            continue;
        }
        match subject_of(name) {
            Some(subject) => changed.add(subject),
            None if name[0] == Space::Deleted as u8 && name.len() == 1 + DATABASE => {
                changed.add_everything();
            }
            None => {}
        }
    }
}

/// Every write pays for it, so it takes one multiplication for eight bytes.
fn hash(space: u8, name: &[u8]) -> u64 {
    let mix =
        |hash: u64, word: u64| (hash ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29);
    let (mut hash, mut rest) = (mix(space.into(), (name.len() as u64) << 8), name);
    while let Some((word, next)) = rest.split_first_chunk() {
        (hash, rest) = (mix(hash, u64::from_le_bytes(*word)), next);
    }
    mix(hash, rest.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)))
}
