//! Appending, reading and deleting batches.

use crate::support::{Group, PLAIN, Records, TERM};
use bytes::Bytes;
use proptest::prelude::*;
use topics::{BadBatch, BatchHeader, Command, Refusal, check_batch, stamp_append_time};

const ALL: u64 = u64::MAX;

fn offsets(group: &Group, partition: u64, from: u64) -> Vec<u64> {
    let fetched = group.reader().fetch(partition, from, ALL, usize::MAX).expect("read");
    let offset = |batch: &Bytes| BatchHeader::read(batch).expect("a batch").base_offset;
    fetched.batches.iter().map(offset).collect()
}

#[test]
fn every_partition_counts_its_own_records() {
    let mut group = Group::new();
    let three = Records { records: 3, ..PLAIN };
    assert_eq!(group.append(1, three), Ok(0));
    assert_eq!(group.append(2, PLAIN), Ok(0));
    assert_eq!(group.append(1, PLAIN), Ok(3));
    assert_eq!(group.append(1, three), Ok(4));
    for group in [&group.copied(), &group.restarted(), &group] {
        assert_eq!(offsets(group, 1, 0), [0, 3, 4]);
        assert_eq!(offsets(group, 1, 2), [0, 3, 4], "the batch that holds the record");
        assert_eq!(offsets(group, 1, 3), [3, 4]);
        assert_eq!(offsets(group, 1, 7), []);
        assert_eq!(offsets(group, 2, 0), [0]);
        let partition = group.reader().partition(1).expect("read");
        assert_eq!((partition.start, partition.end), (0, 7));
        assert_eq!(partition.last_epoch(), TERM.0 as i32);
        let term = TERM.0 as i32;
        assert_eq!(partition.end_of_epoch(term, term), Some((term, 7)));
        assert_eq!(partition.end_of_epoch(99, 98), None);
        assert_eq!(partition.end_of_epoch(0, term), Some((0, 0)), "as Kafka answers");
        assert_eq!(partition.end_of_epoch(98, 99), Some((term, 7)), "its records are lost");
        assert_eq!(partition.end_of_epoch(99, 99), Some((99, 7)), "it has begun");
        let empty = group.reader().partition(3).expect("read");
        assert_eq!(empty.end_of_epoch(98, 99), Some((98, 0)));
    }
}

#[test]
fn a_reader_gets_whole_batches_up_to_its_limits() {
    let mut group = Group::new();
    for _ in 0..4 {
        group.append(1, Records { padding: 100, ..PLAIN }).expect("appended");
    }
    let length = 161;
    let fetch = |until, max| {
        let fetched = group.reader().fetch(1, 0, until, max).expect("read");
        assert_eq!(fetched.bytes, fetched.batches.len() * length);
        fetched.batches.len()
    };
    assert_eq!(fetch(ALL, 1), 1, "the first however large it is");
    assert_eq!(fetch(ALL, 2 * length + 1), 2);
    assert_eq!(fetch(3, usize::MAX), 3);
    assert_eq!(fetch(0, usize::MAX), 0);
}

#[test]
fn deleted_records_are_gone_at_once_and_cleaned_up_later() {
    let mut group = Group::new();
    for _ in 0..9 {
        group.append(1, PLAIN).expect("appended");
    }
    for _ in 0..3 {
        group.append(2, PLAIN).expect("appended");
    }
    group.enter(&Command::Trim(vec![(1, 5), (7, 3)]));
    assert_eq!(group.reader().partition(1).map(|known| known.start), Ok(5));
    group.clean();
    assert_eq!(offsets(&group, 1, 0), [5, 6, 7, 8]);
    group.enter(&Command::Trim(vec![(1, 4)]));
    group.enter(&Command::Trim(vec![(1, 100)]));
    let mut group = group.restarted();
    group.clean();
    assert_eq!(offsets(&group, 1, 0), []);
    assert_eq!(group.append(1, PLAIN), Ok(9), "no offset is used twice");

    group.enter(&Command::Drop(vec![2]));
    group.clean();
    let mut group = group.copied();
    assert_eq!(offsets(&group, 2, 0), []);
    assert_eq!(group.append(2, PLAIN), Err(Refusal::Deleted));
    assert_eq!(offsets(&group, 1, 0), [9]);
}

#[test]
fn a_start_looks_for_no_records_of_partitions_that_are_clean() {
    let mut group = Group::new();
    (0..9).for_each(|partition| assert!(group.append(partition, PLAIN).is_ok()));
    group.enter(&Command::Drop((0..9).collect()));
    assert!(group.restarted().clean() > 3);
    group.clean();
    assert_eq!(group.restarted().clean(), 0);
    assert_eq!(group.copied().clean(), 0);
    assert_eq!(group.restarted().append(3, PLAIN), Err(Refusal::Deleted));
}

#[test]
fn records_are_found_by_their_time() {
    let mut group = Group::new();
    let batch = |timestamp| Records { timestamp, padding: 300 << 10, ..PLAIN };
    for timestamp in 1..=20 {
        group.append(1, batch(10 * timestamp)).expect("appended");
    }
    let reader = group.reader();
    let partition = reader.partition(1).expect("read");
    let since = |timestamp| {
        let found = reader.batch_since(1, &partition, timestamp).expect("read");
        found.map(|batch| BatchHeader::read(&batch).expect("a batch").base_offset)
    };
    assert_eq!([0, 10, 11, 155, 200].map(since), [0, 0, 1, 15, 19].map(Some));
    assert_eq!(since(201), None);
    let segments = reader.segments(1, 0, 100).expect("read");
    assert_eq!(segments.len(), 5);
    assert_eq!((segments[1].end, segments[1].max_timestamp), (8, 80));
    assert_eq!(segments[4].bytes_until, partition.appended_bytes);
    assert_eq!(reader.segments(1, 9, 1).expect("read"), [segments[2]]);
}

#[test]
fn a_stamped_batch_has_one_time_and_a_right_checksum() {
    let stamped = stamp_append_time(&Records { timestamp: 5, ..PLAIN }.encode(), 77);
    assert_eq!(check_batch(&stamped).map(|header| header.max_timestamp), Ok(77));
}

#[test]
fn batches_that_make_no_sense_are_told_apart() {
    let good = PLAIN.encode();
    let bytes = |at: usize, to: u8| {
        let mut batch = good.to_vec();
        batch[at] = to;
        batch
    };
    let changed = |at, to| check_batch(&bytes(at, to));
    assert_eq!(changed(60, 9), Err(BadBatch::Corrupt));
    assert_eq!(changed(16, 1), Err(BadBatch::OldFormat));
    // A message of format 1 with a short value.
    assert_eq!(check_batch(&bytes(16, 1)[..40]), Err(BadBatch::OldFormat));
    let two = [good.clone(), good.clone()].concat();
    assert!(matches!(check_batch(&two), Err(BadBatch::Invalid(_))));
}

proptest! {
    #[test]
    fn damaged_bytes_are_refused_never_a_panic(at in 0..61_usize, to: u8, cut in 0..62_usize) {
        let mut batch = Records { producer: (4, 0), sequence: 0, ..PLAIN }.encode().to_vec();
        let append = topics::Append { partition: 1, batch: batch.clone().into() };
        let command = Command::Append { appends: vec![append], at_ms: 0 };
        let mut command = store::Proposable::to_bytes(&command).to_vec();
        // Behind the number of the command, the count, the partition and the length.
        command[17 + at] = to;
        let _ = Command::decode(Bytes::from(command));
        batch[at] = to;
        batch.truncate(cut);
        let _ = check_batch(&batch);
    }

    #[test]
    fn damaged_commands_are_refused_never_a_panic(mut bytes: Vec<u8>, kind in 70..=79_u8) {
        bytes.insert(0, kind);
        let _ = Command::decode(Bytes::from(bytes));
    }
}
