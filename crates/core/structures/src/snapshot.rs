//! The records of a group in snapshots.

use crate::space::Space;
use store::{PREFIX_LENGTH, SnapshotPart, SnapshotRecords};

const fn part(space: Space, tag: u8) -> SnapshotPart {
    SnapshotPart::Space { space: space as u8, tag }
}

pub(crate) const RECORDS: SnapshotRecords = SnapshotRecords {
    parts: &[
        part(Space::Keys, 50),
        part(Space::Elements, 51),
        part(Space::Order, 52),
        part(Space::Deadlines, 53),
        part(Space::Deleted, 54),
        part(Space::Counters, 55),
    ],
    before_sessions: 0,
    // A name begins with its space.
    check: |_, key, _| Space::of(&key[PREFIX_LENGTH - 1..]).map(drop),
};
