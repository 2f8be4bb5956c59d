//! Log compaction, compared with a list of records that is compacted in the simplest way.

use crate::support::{Group, TERM};
use bytes::{BufMut, Bytes, BytesMut};
use lz4_flex::frame::{BlockSize, FrameEncoder, FrameInfo};
use mutants::{ShrunkThresholds, Threshold};
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::io::{Read, Write};
use topics::{Append, BadBatch, BatchHeader, Command, Compaction, Marker, Outcome, Producer};

const PARTITION: u64 = 1;
/// Several, whose compactions take turns.
const PARTITIONS: [u64; 3] = [3, 7, 8];
const RETENTION_MS: i64 = 100;

type Value = Option<Vec<u8>>;

fn put_varint(out: &mut BytesMut, number: i64) {
    let mut left = (number << 1 ^ number >> 63) as u64;
    while left >= 0x80 {
        out.put_u8(left as u8 | 0x80);
        left >>= 7;
    }
    out.put_u8(left as u8);
}

fn varint(input: &mut &[u8]) -> i64 {
    let mut number = 0_u64;
    for shift in (0..).step_by(7) {
        let byte = input[0];
        *input = &input[1..];
        number |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            break;
        }
    }
    (number >> 1) as i64 ^ -((number & 1) as i64)
}

fn field(input: &mut &[u8]) -> Value {
    let length = usize::try_from(varint(input)).ok()?;
    let (field, rest) = input.split_at(length);
    *input = rest;
    Some(field.to_vec())
}

/// A batch in Kafka's format: of a transaction if there is a producer, compressed with gzip if
/// wanted.
fn batch(records: &[(u8, Value)], producer: Option<(i64, i32)>, is_compressed: bool) -> Bytes {
    let mut body = BytesMut::new();
    for (at, (key, value)) in records.iter().enumerate() {
        let mut one = BytesMut::new();
        one.put_u8(0);
        put_varint(&mut one, 3 * at as i64);
        put_varint(&mut one, at as i64);
        put_varint(&mut one, 1);
        one.put_u8(*key);
        put_varint(&mut one, value.as_ref().map_or(-1, |value| value.len() as i64));
        one.put_slice(value.as_deref().unwrap_or_default());
        put_varint(&mut one, 0);
        put_varint(&mut body, one.len() as i64);
        body.put_slice(&one);
    }
    let mut body = body.to_vec();
    if is_compressed {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(&body).expect("memory");
        body = encoder.finish().expect("memory");
    }
    let (id, sequence) = producer.unwrap_or((-1, -1));
    let mut checked = BytesMut::new();
    checked.put_i16(i16::from(is_compressed) | if producer.is_some() { 16 } else { 0 });
    checked.put_u32(records.len() as u32 - 1);
    checked.put_i64(1000);
    checked.put_i64(1000 + 3 * (records.len() as i64 - 1));
    checked.put_i64(id);
    checked.put_i16(if producer.is_some() { 0 } else { -1 });
    checked.put_i32(sequence);
    checked.put_u32(records.len() as u32);
    checked.put_slice(&body);
    let mut batch = BytesMut::new();
    batch.put_i64(0);
    batch.put_i32(9 + checked.len() as i32);
    batch.put_i32(-1);
    batch.put_u8(2);
    batch.put_u32(crc32c::crc32c(&checked));
    batch.put_slice(&checked);
    assert!(topics::check_batch(&batch).is_ok());
    assert!(topics::check_keys(&batch).is_ok());
    batch.freeze()
}

fn append(group: &mut Group, partition: u64, batch: Bytes) -> u64 {
    let appends = vec![Append { partition, batch }];
    match group.enter(&Command::Append { appends, at_ms: 1000 }) {
        Outcome::Appended(appended) => appended[0].expect("it fits").offset,
        other => panic!("{other:?}"),
    }
}

/// Runs a transaction with one batch. Returns its offset.
fn transact(
    (group, partition): (&mut Group, u64),
    records: &[(u8, Value)],
    (id, sequence): (i64, i32),
    is_commit: bool,
) -> u64 {
    let producer = Producer { id, epoch: 0 };
    let partitions = vec![partition];
    group.enter(&Command::BeginTransaction {
        producer,
        term: TERM,
        partitions: partitions.clone(),
    });
    let offset = append(group, partition, batch(records, Some((id, sequence)), false));
    group.enter(&Command::EndTransaction(Marker {
        producer,
        is_commit,
        coordinator_epoch: 0,
        term: TERM,
        partitions,
        groups: Vec::new(),
        at_ms: 1000,
    }));
    offset
}

fn order(group: &mut Group, partition: u64, at_ms: i64) -> u64 {
    let until = group.reader().last_batch(partition).expect("memory").expect("there are batches");
    let compaction = Compaction { partition, until, delete_retention_ms: RETENTION_MS };
    group.enter(&Command::Compact { compactions: vec![compaction], at_ms });
    until
}

/// All records in the partition, by offset, with their timestamps; and the number of markers.
fn content(group: &Group, partition: u64) -> (BTreeMap<u64, (u8, Value, i64)>, usize) {
    let (mut records, mut markers) = (BTreeMap::new(), 0);
    let end = group.reader().partition(partition).expect("memory").end;
    let fetched = group.reader().fetch(partition, 0, end, usize::MAX).expect("memory");
    for batch in fetched.batches {
        let header = BatchHeader::read(&batch).expect("a header");
        let checksum = u32::from_be_bytes(batch[17..21].try_into().expect("four bytes"));
        assert_eq!((header.bytes, crc32c::crc32c(&batch[21..])), (batch.len(), checksum));
        if header.is_control() {
            markers += 1;
            continue;
        }
        let mut body = batch[61..].to_vec();
        if header.is_compressed() {
            let mut plain = Vec::new();
            flate2::read::GzDecoder::new(&body[..]).read_to_end(&mut plain).expect("gzip");
            body = plain;
        }
        let mut input = &body[..];
        for _ in 0..header.records {
            varint(&mut input);
            input = &input[1..];
            let timestamp = header.base_timestamp + varint(&mut input);
            let offset = header.base_offset + varint(&mut input) as u64;
            let key = field(&mut input).expect("a key")[0];
            let value = field(&mut input);
            assert_eq!(varint(&mut input), 0);
            records.insert(offset, (key, value, timestamp));
        }
        assert!(input.is_empty());
    }
    (records, markers)
}

fn keys(group: &Group) -> Vec<(u64, u8)> {
    content(group, PARTITION).0.into_iter().map(|(offset, (key, _, _))| (offset, key)).collect()
}

fn value(text: &str) -> Value {
    Some(text.as_bytes().to_vec())
}

#[test]
fn tombstones_and_markers_stay_for_a_while() {
    let mut group = Group::new();
    append(
        &mut group,
        PARTITION,
        batch(&[(1, value("a")), (2, value("b")), (1, None)], None, false),
    );
    transact((&mut group, PARTITION), &[(3, value("aborted"))], (7, 0), false);
    transact((&mut group, PARTITION), &[(4, value("committed"))], (7, 1), true);
    append(&mut group, PARTITION, batch(&[(2, value("last"))], None, false));
    let held = |group: &Group| {
        let reader = group.reader();
        let partition = reader.partition(PARTITION).expect("memory");
        reader.held_bytes(PARTITION, &partition).expect("memory")
    };
    let before = held(&group);
    order(&mut group, PARTITION, 5000);
    assert!(group.reader().is_compacting(PARTITION).expect("memory"));
    group.clean();
    assert!(!group.reader().is_compacting(PARTITION).expect("memory"));
    // Key 2 stays at offset 1: its last record is not compacted yet.
    assert_eq!(keys(&group), [(1, 2), (2, 1), (5, 4), (7, 2)]);
    assert_eq!(content(&group, PARTITION).1, 2);
    assert_eq!(content(&group, PARTITION).0[&2], (1, None, 1006), "timestamps do not change");
    assert!(held(&group) < before);
    let aborted = |group: &Group| group.reader().aborted(PARTITION, 0, 8).expect("memory").len();
    assert_eq!(aborted(&group), 1);
    for (at_ms, left) in [(5099, vec![2, 5, 7, 8]), (5100, vec![5, 7, 8, 9])] {
        append(&mut group, PARTITION, batch(&[(9, value("new"))], None, false));
        order(&mut group, PARTITION, at_ms);
        group.clean();
        let offsets: Vec<u64> = keys(&group).into_iter().map(|(offset, _)| offset).collect();
        assert_eq!(offsets, left, "{at_ms}");
    }
    assert_eq!((content(&group, PARTITION).1, aborted(&group)), (0, 0));
    let end = group.reader().partition(PARTITION).expect("memory").end;
    assert_eq!(end, 10, "offsets never change");
}

/// What a client or the leader does.
#[derive(Clone, Debug)]
enum Action {
    Append(Vec<(u8, Value)>, bool),
    Transact(Vec<(u8, Value)>, bool),
    Compact,
    Clean(usize),
    Restart,
}

/// Actions, each with one of several partitions.
fn actions() -> impl Strategy<Value = Vec<(usize, Action)>> {
    let record = (0..6_u8, prop::option::weighted(0.8, prop::collection::vec(any::<u8>(), 0..9)));
    let records = prop::collection::vec(record, 1..6);
    let action = prop_oneof![
        4 => (records.clone(), any::<bool>()).prop_map(|(it, zipped)| Action::Append(it, zipped)),
        2 => (records, any::<bool>()).prop_map(|(it, commits)| Action::Transact(it, commits)),
        2 => Just(Action::Compact),
        2 => (0..4_usize).prop_map(Action::Clean),
        1 => Just(Action::Restart),
    ];
    prop::collection::vec((0..PARTITIONS.len(), action), 1..80)
}

/// What one partition must hold.
#[derive(Default)]
struct Model {
    /// Every record that readers of committed transactions see, before compaction.
    log: BTreeMap<u64, (u8, Value)>,
    sequence: i32,
    /// The records before this offset are compacted.
    until: u64,
}

impl Model {
    fn check(&self, group: &Group, partition: u64) -> Result<(), TestCaseError> {
        let (found, _) = content(group, partition);
        let found: BTreeMap<u64, (u8, Value)> =
            found.into_iter().map(|(offset, (key, value, _))| (offset, (key, value))).collect();
        for (offset, record) in &self.log {
            let mut later = self.log.range(offset + 1..);
            let is_superseded =
                later.any(|(later, (key, _))| *later < self.until && *key == record.0);
            let expected = (!is_superseded).then_some(record);
            prop_assert_eq!(found.get(offset), expected, "{} of {}", offset, partition);
        }
        // Of aborted transactions, only those that were not compacted are left.
        let is_known = |offset: &u64| self.log.contains_key(offset) || *offset >= self.until;
        prop_assert!(found.keys().all(is_known));
        Ok(())
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]
    #[test]
    fn the_last_record_of_each_key_stays_whatever_interrupts_the_work(
        actions in actions(),
        // Few keys make several passes.
        key_bytes in prop_oneof![1..400_usize, Just(usize::MAX)],
    ) {
        let _shrunk = ShrunkThresholds::new(&[(Threshold::CompactedKeyBytes, key_bytes)].into());
        let mut group = Group::new();
        let mut models = PARTITIONS.map(|_| Model::default());
        for (at, action) in actions {
            let (partition, model) = (PARTITIONS[at], &mut models[at]);
            match action {
                Action::Append(records, is_compressed) => {
                    let batch = batch(&records, None, is_compressed);
                    let offset = append(&mut group, partition, batch);
                    model.log.extend((offset..).zip(records));
                }
                Action::Transact(records, is_commit) => {
                    let producer = (7, model.sequence);
                    let offset = transact((&mut group, partition), &records, producer, is_commit);
                    model.sequence += records.len() as i32;
                    if is_commit {
                        model.log.extend((offset..).zip(records));
                    }
                }
                // All tombstones stay, since the time does not pass.
                Action::Compact if !model.log.is_empty() => {
                    model.until = order(&mut group, partition, 5000).max(model.until);
                }
                Action::Compact => {}
                Action::Clean(steps) => {
                    for _ in 0..steps {
                        group.machine.background_step(2).expect("memory does not fail");
                    }
                }
                Action::Restart => group = group.restarted(),
            }
        }
        let copy = &mut group.copied();
        for group in [&mut group, copy] {
            group.clean();
            for (partition, model) in PARTITIONS.into_iter().zip(&models) {
                model.check(group, partition)?;
            }
        }
    }
}

/// Compaction of the second partition is under way when that of the first is ordered.
#[test]
fn a_compaction_that_is_under_way_is_not_continued_in_another_partition() {
    let mut group = Group::new();
    let [first, second, _] = PARTITIONS;
    for key in [1, 2, 3, 1, 2, 3, 9] {
        append(&mut group, second, batch(&[(key, value("second"))], None, false));
    }
    order(&mut group, second, 5000);
    // Six batches are read, and one is rewritten.
    for _ in 0..4 {
        group.machine.background_step(2).expect("memory does not fail");
    }
    for key in [1, 2, 3, 9] {
        append(&mut group, first, batch(&[(key, value("first"))], None, false));
    }
    order(&mut group, first, 5000);
    group.clean();
    let offsets = |partition| content(&group, partition).0.into_keys().collect::<Vec<u64>>();
    assert_eq!(offsets(first), [0, 1, 2, 3], "every key is there once");
    assert_eq!(offsets(second), [3, 4, 5, 6]);
}

/// The batch with another codec and body.
fn with_body(batch: &Bytes, codec: u8, body: &[u8]) -> Bytes {
    let mut batch = BytesMut::from(&batch[..61]);
    batch.put_slice(body);
    let length = batch.len() as u32 - 12;
    batch[8..12].copy_from_slice(&length.to_be_bytes());
    batch[22] = codec;
    let checksum = crc32c::crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&checksum.to_be_bytes());
    batch.freeze()
}

/// Three records have the same 40 KiB of noise. LZ4 stores it once, but gzip looks back 32 KiB.
#[test]
fn a_batch_that_gzip_would_make_too_large_stays_whole() {
    let noise = |mut seed: u64| {
        let mut next = || {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (seed >> 56) as u8
        };
        Some((0..40 << 10).map(|_| next()).collect())
    };
    let records: Vec<(u8, Value)> = (0..33).map(|key| (key, noise(u64::from(key / 3)))).collect();
    let plain = batch(&records, None, false);
    let info = FrameInfo::new().block_size(BlockSize::Max4MB);
    let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
    encoder.write_all(&plain[61..]).expect("memory");
    let zipped = with_body(&plain, 3, &encoder.finish().expect("complete"));
    assert!(zipped.len() < plain.len() / 2);
    let mut group = Group::new();
    append(&mut group, PARTITION, zipped.clone());
    append(&mut group, PARTITION, batch(&[(0, None)], None, false));
    // The second time, nothing in the first batch is newly superseded.
    for at_ms in [5000, 9000, 9000 + RETENTION_MS] {
        append(&mut group, PARTITION, batch(&[(99, value("new"))], None, false));
        order(&mut group, PARTITION, at_ms);
        group.clean();
        let batches = group.reader().fetch(PARTITION, 0, 34, usize::MAX).expect("memory").batches;
        assert_eq!(batches[0].len(), zipped.len());
        assert_eq!(batches.len(), 2, "the tombstone hides the value that is left");
    }
}

#[test]
fn compacted_topics_refuse_records_without_keys_and_those_that_unpack_to_too_much() {
    let plain = batch(&[(1, value("a"))], None, false);
    let check = |codec, body: &[u8]| topics::check_keys(&with_body(&plain, codec, body));
    // Attributes, timestamp, offset, no key, no value, no headers.
    let keyless = [12, 0, 0, 0, 1, 1, 0];
    let expected = BadBatch::Invalid("records of a compacted topic need keys");
    assert_eq!(check(0, &keyless), Err(expected));
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(&vec![0; topics::limits::RECORDS_BYTES_MAX + 1]).expect("memory");
    let bomb = encoder.finish().expect("memory");
    let expected = BadBatch::Invalid("its records take more than 16 MiB uncompressed");
    assert_eq!(check(1, &bomb), Err(expected));
}

#[test]
fn records_that_cannot_be_read_are_found_before_they_are_stored() {
    let sound = batch(&[(1, value("a")), (2, value("b"))], None, false);
    let times = topics::RecordTimes { oldest: 1000, newest: 1003 };
    assert_eq!(topics::check_records(&sound), Ok(Some(times)));
    assert!(topics::check_records(&batch(&[(1, None)], None, true)).is_ok());
    let one = batch(&[(1, value("a"))], None, false);
    let check = |codec, body: &[u8]| topics::check_records(&with_body(&one, codec, body));
    // Length, attributes, timestamp, offset, no key, no value, number of headers.
    assert!(check(0, &[12, 0, 0, 0, 1, 1, 0]).is_ok());
    let name_of_any_bytes = [18, 0, 0, 0, 1, 1, 2, 2, 0xff, 1];
    assert!(check(0, &name_of_any_bytes).is_ok());
    let damaged: [(u8, &[u8]); 7] = [
        (0, &[]),
        (0, &[0xff; 40]),
        (0, &[12, 0, 0, 0, 1, 1, 0, 0]),
        (0, &[12, 0, 0, 0, 1, 1, 2]),
        (0, &[16, 0, 0, 0, 1, 1, 2, 1, 1]),
        (1, &[1, 2, 3]),
        (7, &[12, 0, 0, 0, 1, 1, 0]),
    ];
    for (codec, body) in damaged {
        assert!(matches!(check(codec, body), Err(BadBatch::Invalid(_))), "{codec} {body:?}");
    }
}

#[test]
fn a_time_is_found_within_a_batch() {
    for is_compressed in [false, true] {
        let records = [(1, value("a")), (2, value("b")), (3, value("c"))];
        let batch = batch(&records, None, is_compressed);
        let found = [0, 1000, 1001, 1006, 1007].map(|time| topics::first_since(&batch, time));
        let expected = [Some((0, 1000)), Some((0, 1000)), Some((1, 1003)), Some((2, 1006)), None];
        assert_eq!(found, expected, "{is_compressed}");
        let stamped = topics::stamp_append_time(&batch, 5000);
        let found = [4000, 5001].map(|time| topics::first_since(&stamped, time));
        assert_eq!(found, [Some((0, 5000)), None]);
    }
}

/// As Sarama before 1.45.1 wrote them, and older releases stored them.
#[test]
fn a_time_is_found_in_batches_that_do_not_say_the_newest() {
    let mut group = Group::new();
    for is_compressed in [false, true] {
        let records = [(1, value("a")), (2, value("b"))];
        let silent = topics::correct_newest_time(&batch(&records, None, is_compressed), -1);
        append(&mut group, PARTITION, silent);
    }
    let reader = group.reader();
    let partition = reader.partition(PARTITION).expect("memory");
    let since = |timestamp| {
        let find = |batch: &Bytes| topics::first_since(batch, timestamp);
        reader.find_since(PARTITION, &partition, timestamp, find).expect("memory")
    };
    assert_eq!([0, 1001, 1004].map(since), [Some((0, 1000)), Some((1, 1003)), None]);
}

#[test]
fn a_record_that_is_gone_is_not_found_by_its_time() {
    let mut group = Group::new();
    let records = [(1, value("a")), (2, value("b")), (3, value("c"))];
    append(&mut group, PARTITION, batch(&records, None, false));
    append(&mut group, PARTITION, batch(&[(3, value("d")), (4, value("e"))], None, false));
    append(&mut group, PARTITION, batch(&records, None, false));
    order(&mut group, PARTITION, 5000);
    let reader = group.reader();
    let partition = reader.partition(PARTITION).expect("memory");
    let base = |batch: &Bytes| BatchHeader::read(batch).expect("a header").base_offset;
    let since = |group: &Group, timestamp| {
        let found = group.reader().batch_since(PARTITION, &partition, timestamp);
        found.expect("memory").map(|batch| base(&batch))
    };
    assert_eq!([1003, 1006].map(|timestamp| since(&group, timestamp)), [Some(0), Some(0)]);
    group.clean();
    assert_eq!([1003, 1006].map(|timestamp| since(&group, timestamp)), [Some(0), Some(5)]);
    // A batch without a matching record does not end the search.
    let find = |batch: &Bytes| Some(base(batch)).filter(|base| *base > 0);
    assert_eq!(reader.find_since(PARTITION, &partition, 1003, find), Ok(Some(3)));
}
