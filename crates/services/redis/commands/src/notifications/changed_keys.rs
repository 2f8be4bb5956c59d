//! Changed Keys: tells all members which keys have changed, while clients keep copies of some.
//!
//! A member with such clients asks for it again and again. The names travel as messages, so each
//! member tells its clients of a change after it has applied it.

use crate::answer::Answer;
use crate::command::{Access, Command, Merging, command};
use crate::failure::{Result, refuse};
use crate::limits::{
    CHANGED_BYTES_MAX, CHANGED_KEYS_FEATURE_LEVEL, MESSAGE_BYTES_MAX, TRACKED_TIME,
};
use crate::notifications::messages::{Kind, send};
use crate::state::State;
use crate::value::TRACKED;
use bytes::{Bytes, BytesMut};
use std::collections::{BTreeMap, BTreeSet};
use store::codec::{get_bytes, get_u64, put_bytes};

/// No command of clients: members call it for those that keep copies of keys.
pub const TRACK: Command = command("client|tracking", 1, Access::Free, Merging::Refused, track);

/// The names of changed keys by their databases. Without names, all of them may have changed.
#[derive(Debug, Default)]
pub(crate) struct ChangedKeys {
    by_database: BTreeMap<u8, BTreeSet<Bytes>>,
    bytes: usize,
    /// The client that has made all of these changes, if it wants no word of them.
    pub(crate) origin: Option<u64>,
}

impl ChangedKeys {
    pub(crate) fn of(origin: Option<u64>) -> ChangedKeys {
        ChangedKeys { origin, ..ChangedKeys::default() }
    }

    pub(crate) fn add(&mut self, database: u8, key: &Bytes) {
        let known = self.by_database.entry(database);
        // More names than a message holds are not worth keeping.
        if self.bytes > CHANGED_BYTES_MAX {
            known.or_default().clear();
        } else if known.or_default().insert(key.clone()) {
            self.bytes += key.len() + 4;
        }
    }

    pub(crate) fn add_all(&mut self, database: u8) {
        self.by_database.insert(database, BTreeSet::new());
        // No later name may stand for all of them.
        self.bytes = usize::MAX / 2;
    }
}

/// Until when members are told, from the record of that.
pub(crate) fn until_ms(record: Option<Bytes>) -> u64 {
    record.and_then(|mut record| get_u64(&mut record).ok()).unwrap_or(0)
}

/// Members are told of changed keys from now on, for [`TRACKED_TIME`].
fn track(state: &mut State<'_>, _: &[Bytes]) -> Result<Answer> {
    if state.records.reader.feature_level() < CHANGED_KEYS_FEATURE_LEVEL {
        return refuse("ERR keys can be tracked once all members have been upgraded");
    }
    let until = state.time_ms + TRACKED_TIME.as_millis() as u64;
    state.records.put(Bytes::from_static(TRACKED), Bytes::copy_from_slice(&until.to_be_bytes()));
    Ok(Answer::OK)
}

/// Sends what a program has changed.
pub(crate) fn tell(state: &mut State<'_>) -> Result<()> {
    let Some(changed) = state.changed.take() else { return Ok(()) };
    let origin: Bytes = changed.origin.into_iter().flat_map(u64::to_be_bytes).collect();
    for (database, keys) in changed.by_database {
        let names = Some(text(&keys)).filter(|names| names.len() <= MESSAGE_BYTES_MAX);
        state.index = database;
        send(state, Kind::Changes, &origin, &names.unwrap_or_default())?;
    }
    Ok(())
}

/// The text of a message with these names.
pub(crate) fn text<'a>(names: impl IntoIterator<Item = &'a Bytes>) -> Bytes {
    let mut text = BytesMut::new();
    names.into_iter().for_each(|name| put_bytes(&mut text, name));
    text.freeze()
}

/// The names in a message. `None`: all keys may have changed.
pub(crate) fn names(mut text: Bytes) -> Option<Vec<Bytes>> {
    let mut names = Vec::new();
    while !text.is_empty() {
        names.push(get_bytes(&mut text).ok()?);
    }
    Some(names).filter(|names| !names.is_empty())
}
