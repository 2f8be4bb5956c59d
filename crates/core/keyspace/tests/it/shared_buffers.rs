//! Keys and values arrive as slices of larger buffers, such as a client's message or many entries
//! from a peer. Stored data must not keep these buffers in memory.

use crate::support::{Applied, Group, put};
use bytes::Bytes;
use keyspace::command::{AuthCommand, Command, Permission, PermissionKind};
use keyspace::range::KeyRange;
use keyspace::{StreamId, WatchHub, WatchLimits, WatchRequest};
use store::Content;

/// A large buffer, and `content` at its end.
fn within_a_buffer(content: &[u8]) -> (Bytes, Bytes) {
    let mut buffer = vec![0; 1 << 20];
    buffer.extend_from_slice(content);
    let buffer = Bytes::from(buffer);
    let content = buffer.slice(1 << 20..);
    (buffer, content)
}

/// Applies a command; returns the buffer that its entry came in, and what there is to watch.
fn apply(group: &mut Group, command: Command) -> (Bytes, Applied) {
    let Content::Command(entry) = group.envelope(command) else { panic!("a command") };
    let (buffer, entry) = within_a_buffer(&entry);
    let applied = group.apply(vec![Content::Command(entry)]);
    group.events.clear();
    assert!(applied.outcomes[0].2.is_ok(), "{applied:?}");
    (buffer, applied)
}

fn watch(key: Bytes) -> WatchRequest {
    WatchRequest {
        watch_id: None,
        keys: KeyRange::Key(key),
        start_revision: 0,
        no_put: false,
        no_delete: false,
        prev_kv: false,
        progress_notify: false,
        fragment: false,
    }
}

/// A stream that its client does not read may have some ten thousand of them outstanding.
#[test]
fn an_event_that_waits_for_its_reader_keeps_no_buffer() {
    let mut group = Group::keyspace();
    let mut hub = WatchHub::new(WatchLimits::default(), group.machine.revision(), 0);
    hub.open_stream(StreamId(1));
    hub.create(StreamId(1), watch("k".into()));
    for _ in 0..2 {
        let (buffer, applied) = apply(&mut group, Command::Put(put("k", "v")));
        hub.handle_applied(applied.revision, &applied.events);
        drop(applied);
        assert!(buffer.is_unique(), "a megabyte is held for an event of two bytes");
    }
    assert!((1..1_000).contains(&hub.stats().outstanding_bytes));
}

#[test]
fn a_watcher_keeps_no_buffer() {
    let mut hub = WatchHub::new(WatchLimits::default(), 1, 0);
    hub.open_stream(StreamId(1));
    let (buffer, key) = within_a_buffer(b"k");
    hub.create(StreamId(1), watch(key));
    assert!(buffer.is_unique(), "a megabyte is held for a watch of one byte");
}

#[test]
fn users_and_roles_keep_no_buffer() {
    let mut group = Group::keyspace();
    let (name, role) = (|| "ann".to_owned(), || "role".to_owned());
    let keys = KeyRange::Span { start: "a".into(), end: "b".into() };
    let permission = Permission { kind: PermissionKind::Read, keys };
    let password = Bytes::from_static(b"hash");
    for command in [
        AuthCommand::RoleAdd { name: role() },
        AuthCommand::RoleGrantPermission { name: role(), permission },
        AuthCommand::UserAdd { name: name(), password: password.clone(), no_password: false },
        AuthCommand::UserChangePassword { name: name(), password },
    ] {
        let text = format!("{command:?}");
        let (buffer, _) = apply(&mut group, Command::Auth(command));
        assert!(buffer.is_unique(), "{text}");
    }
}
