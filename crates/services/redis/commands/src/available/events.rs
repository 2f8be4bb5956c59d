//! Available Events: messages for a member's clients about changes in available databases. They
//! tell of all changes that the member merges, its own and those of other members.
//!
//! A member learns what has become of a key, and not by which command. So events have the names of
//! the plain commands, and an expired key is deleted.

use crate::notifications::events::{self, Notices};
use crate::notifications::messages::{Kind as MessageKind, Message};
use bytes::Bytes;
use crdt_merging::{ChangedKey, Kind};

/// The messages for clients that keep copies of keys, and for those that hear of events.
#[must_use]
pub fn messages_of(changed: &[ChangedKey], notices: Notices) -> Vec<Message> {
    let mut messages = Vec::new();
    for changed in changed.chunk_by(|one, other| one.database == other.database) {
        let keys: Vec<Bytes> = changed.iter().map(|one| one.key.clone()).collect();
        messages.push(Message::of_changes(changed[0].database, &keys));
    }
    for one in changed {
        for event in events_of(one) {
            let told = events::messages(notices, one.database, &one.key, event).into_iter();
            let (database, kind) = (one.database, MessageKind::Plain);
            messages.extend(told.map(|(channel, text)| Message { database, kind, channel, text }));
        }
    }
    messages
}

fn events_of(changed: &ChangedKey) -> Vec<&'static str> {
    let event = match (changed.kind, changed.is_taken_from) {
        (Kind::Text, false) => "set",
        (Kind::Field, false) => "hset",
        (Kind::Field, true) => "hdel",
        (Kind::Member, false) => "sadd",
        (Kind::Member, true) => "srem",
        (Kind::Scored, false) => "zadd",
        (Kind::Scored, true) => "zrem",
        (Kind::Deadline, false) => "expire",
        (Kind::Deadline, true) => "persist",
        (Kind::Text, true) => "del",
    };
    match (changed.existed, changed.exists) {
        (false, false) => Vec::new(),
        (_, false) => vec!["del"],
        (false, true) => vec!["new", event],
        (true, true) => vec![event],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_change_has_the_events_that_clients_asked_for() {
        let changed = |key: &'static str, kind, existed, exists: bool| ChangedKey {
            fields: None,
            database: 8,
            key: key.into(),
            kind,
            is_taken_from: !exists,
            existed,
            exists,
        };
        let changes = [
            changed("new", Kind::Text, false, true),
            changed("hash", Kind::Field, true, true),
            changed("gone", Kind::Member, true, false),
            changed("never", Kind::Text, false, false),
        ];
        let notices = Notices::parse(b"Eghn").expect("they are known");
        let messages = messages_of(&changes, notices);
        let names = messages[0].changed_keys().expect("they are named");
        assert_eq!(names, ["new", "hash", "gone", "never"]);
        let told: Vec<_> =
            messages[1..].iter().map(|one| (&one.channel[..], &one.text[..])).collect();
        let expected: [(&[u8], &[u8]); 3] = [
            (b"__keyevent@8__:new", b"new"),
            (b"__keyevent@8__:hset", b"hash"),
            (b"__keyevent@8__:del", b"gone"),
        ];
        assert_eq!(told, expected);
        assert_eq!(messages_of(&changes, Notices::default()).len(), 1);
    }
}
