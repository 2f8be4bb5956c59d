//! Transactions: readers of committed records stop before the first open transaction.

use crate::support::{Group, PLAIN, Records, TERM};
use clocks::Term;
use std::collections::BTreeSet;
use topics::{
    BatchHeader, Command, CommittedOffset, Marker, Outcome, Producer, Refusal, TopicPartition,
};

fn batch(producer: i64, epoch: i16, sequence: i32) -> Records {
    Records { producer: (producer, epoch), sequence, is_transactional: true, ..PLAIN }
}

fn end(producer: i64, epoch: i16, is_commit: bool) -> Command {
    end_in(TERM, producer, epoch, is_commit)
}

fn end_in(term: Term, producer: i64, epoch: i16, is_commit: bool) -> Command {
    Command::EndTransaction(Marker {
        term,
        producer: Producer { id: producer, epoch },
        is_commit,
        coordinator_epoch: 0,
        partitions: vec![1, 2],
        groups: vec!["readers".to_owned()],
        at_ms: 2000,
    })
}

fn begin(producer: i64, epoch: i16) -> Command {
    begin_in(TERM, producer, epoch)
}

fn begin_in(term: Term, producer: i64, epoch: i16) -> Command {
    let producer = Producer { id: producer, epoch };
    Command::BeginTransaction { producer, term, partitions: vec![1, 2] }
}

fn ends(group: &Group) -> (u64, u64) {
    let partition = group.reader().partition(1).expect("read");
    (partition.last_stable_offset(), partition.end)
}

#[test]
fn open_transactions_hold_back_readers_of_decided_records() {
    let mut group = Group::new();
    group.append(1, PLAIN).expect("appended");
    assert_eq!(group.append(1, batch(7, 0, 0)), Err(Refusal::InvalidTransactionState));
    group.enter(&begin(7, 0));
    assert_eq!(group.append(1, batch(7, 0, 0)), Ok(1));
    group.enter(&begin(8, 0));
    assert_eq!(group.append(1, batch(8, 0, 0)), Ok(2));
    assert_eq!(ends(&group), (1, 3));
    group.enter(&end(7, 0, false));
    assert_eq!(ends(&group), (2, 4));
    group.enter(&end(7, 0, false));
    assert_eq!(ends(&group), (2, 4), "a marker that comes again is not written again");
    group.enter(&end(8, 0, true));
    for group in [&group.copied(), &group.restarted(), &group] {
        assert_eq!(ends(group), (5, 5));
        assert_eq!(group.reader().aborted(1, 0, 5), Ok(vec![(7, 1)]));
        assert_eq!(group.reader().aborted(1, 0, 1), Ok(vec![]));
        assert_eq!(group.reader().aborted(1, 4, 5), Ok(vec![]));
        let marker = group.reader().fetch(1, 3, 4, 1000).expect("read").batches.remove(0);
        let header = BatchHeader::read(&marker).expect("a batch");
        assert!(header.is_control() && header.is_transactional());
        assert_eq!((header.producer_id, header.records), (7, 1));
    }
}

#[test]
fn a_marker_fences_the_producer_that_it_ends() {
    let mut group = Group::new();
    group.enter(&begin(7, 0));
    group.append(1, batch(7, 0, 0)).expect("appended");
    group.enter(&end(7, 1, false));
    assert_eq!(group.enter(&begin(7, 0)), Outcome::Fenced);
    assert_eq!(group.append(1, batch(7, 0, 1)), Err(Refusal::ProducerFenced));
    assert_eq!(group.append(2, batch(7, 0, 1)), Err(Refusal::ProducerFenced));
    let late = Err(Refusal::InvalidTransactionState);
    assert_eq!(group.append(1, batch(7, 1, 0)), late, "no coordinator would end it");
    group.enter(&begin(7, 1));
    assert_eq!(group.append(1, batch(7, 1, 0)), Ok(2));
    let plain = Records { is_transactional: false, ..batch(7, 1, 1) };
    assert_eq!(group.append(1, plain), Err(Refusal::InvalidTransactionState));
}

#[test]
fn a_coordinator_that_was_replaced_decides_nothing_any_more() {
    let (old, new) = (TERM, Term(TERM.0 + 1));
    let mut group = Group::new();
    group.enter(&begin_in(old, 7, 0));
    group.append(1, batch(7, 0, 0)).expect("appended");
    group.enter(&end_in(new, 7, 0, true));
    group.enter(&begin_in(new, 7, 0));
    assert_eq!(group.append(1, batch(7, 0, 1)), Ok(2));
    group.enter(&end_in(old, 7, 0, true));
    assert_eq!(group.enter(&begin_in(old, 7, 0)), Outcome::Fenced);
    for group in [&group.copied(), &group.restarted(), &group] {
        assert_eq!(ends(group), (2, 3), "the second transaction is still open");
    }
}

#[test]
fn offsets_count_once_their_transaction_commits() {
    let place = TopicPartition { topic: 5, index: 0 };
    for is_commit in [true, false] {
        let mut group = Group::new();
        let offset =
            CommittedOffset { offset: 12, leader_epoch: -1, metadata: "here".to_owned(), at_ms: 1 };
        let commit = Command::CommitOffsets {
            term: TERM,
            group: "readers".to_owned(),
            offsets: vec![(place, Some(offset.clone()))],
            producer: Some(Producer { id: 7, epoch: 0 }),
        };
        group.enter(&commit);
        assert_eq!(group.reader().committed("readers", place), Ok(None));
        assert_eq!(group.reader().pending_offsets("readers"), Ok(BTreeSet::from([place])));
        assert_eq!(group.reader().pending_offsets("others"), Ok(BTreeSet::new()));
        group.enter(&end(7, 0, is_commit));
        assert_eq!(group.reader().has_pending_offsets("readers"), Ok(false));
        let committed = is_commit.then_some(offset);
        assert_eq!(group.reader().committed("readers", place), Ok(committed));
    }
}

#[test]
fn of_two_commits_the_later_one_counts() {
    let place = TopicPartition { topic: 5, index: 0 };
    let commit = |offset, producer: Option<i64>| Command::CommitOffsets {
        term: TERM,
        group: "readers".to_owned(),
        offsets: vec![(
            place,
            Some(CommittedOffset { offset, leader_epoch: -1, metadata: String::new(), at_ms: 1 }),
        )],
        producer: producer.map(|id| Producer { id, epoch: 0 }),
    };
    // Older members keep no order. What a logged entry does must stay as it was.
    for (level, expected) in [(4, 20), (3, 10)] {
        for quick in [None, Some(8)] {
            let mut group = Group::at_level(level);
            group.enter(&commit(10, Some(7)));
            group.enter(&commit(20, quick));
            if let Some(quick) = quick {
                group.enter(&end(quick, 0, true));
            }
            group.enter(&end(7, 0, true));
            let committed = group.reader().committed("readers", place).expect("read");
            assert_eq!(committed.map(|known| known.offset), Some(expected), "{level} {quick:?}");
            group.enter(&commit(5, None));
            let committed = group.reader().committed("readers", place).expect("read");
            assert_eq!(committed.map(|known| known.offset), Some(5), "a group may go back");
        }
    }
}
