//! Committed offsets of consumers, and records of coordinators.

use crate::support::{Group, TERM};
use bytes::Bytes;
use clocks::Term;
use topics::{Command, CommittedOffset, Outcome, TopicPartition};

fn commit(term: Term, group: &str, index: u32, offset: Option<u64>) -> Command {
    let committed =
        |offset| CommittedOffset { offset, leader_epoch: 3, metadata: String::new(), at_ms: 1 };
    Command::CommitOffsets {
        term,
        group: group.to_owned(),
        offsets: vec![(TopicPartition { topic: 5, index }, offset.map(committed))],
        producer: None,
    }
}

#[test]
fn groups_keep_their_offsets_apart() {
    let mut group = Group::new();
    for (name, index, offset) in [("a", 0, 1), ("a", 1, 2), ("ab", 0, 3), ("b", 0, 4), ("a", 0, 5)]
    {
        assert_eq!(group.enter(&commit(TERM, name, index, Some(offset))), Outcome::Done);
    }
    group.enter(&commit(TERM, "b", 0, None));
    for group in [&group.copied(), &group] {
        let reader = group.reader();
        let committed = reader.all_committed("a").expect("read");
        let offsets: Vec<_> = committed.iter().map(|(at, to)| (at.index, to.offset)).collect();
        assert_eq!(offsets, [(0, 5), (1, 2)]);
        assert_eq!(reader.groups_with_offsets(), Ok(vec!["a".to_owned(), "ab".to_owned()]));
    }
}

#[test]
fn a_coordinator_that_was_deposed_changes_nothing() {
    let mut group = Group::new();
    assert_eq!(group.enter(&commit(Term(TERM.0 - 1), "a", 0, Some(1))), Outcome::Deposed);
    let keep = |term, record: Option<&'static str>| Command::Keep {
        term,
        name: Bytes::from_static(b"g/a"),
        record: record.map(Bytes::from),
    };
    assert_eq!(group.enter(&keep(Term(TERM.0 + 1), Some("x"))), Outcome::Deposed);
    assert_eq!(group.reader().all_kept(b""), Ok(vec![]));
    group.enter(&keep(TERM, Some("state")));
    let kept = vec![(Bytes::from_static(b"g/a"), Bytes::from_static(b"state"))];
    assert_eq!(group.reader().all_kept(b"g/"), Ok(kept));
    group.enter(&keep(TERM, None));
    assert_eq!(group.reader().kept(b"g/a"), Ok(None));
}
