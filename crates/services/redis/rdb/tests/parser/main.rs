//! The parser against a second implementation, a writer that draws every encoding from a seed.
//!
//! `PROPTEST_CASES` sets the number of seeds, and `cargo xtask deep import` raises it.

mod damage;
mod writer;

use std::io::{BufReader, Cursor};
use std::ops::ControlFlow::{Break, Continue};

use proptest::prelude::*;
use rdb::limits::{ENTRY_FIELDS_MAX, TEXT_BYTES_MAX};
use rdb::{Error, FileReader, Item, Key, Payload, Problem, Record, checksum, put_length, seal};
use writer::{Writer, Written, listpack};

/// Reads through a buffer of this size, so that every field is split somewhere.
fn reader(bytes: &[u8], buffer: usize) -> Result<FileReader<'_>, Error> {
    FileReader::open(Box::new(BufReader::with_capacity(buffer, Cursor::new(bytes))))
}

fn items(reader: &mut FileReader<'_>) -> Result<Vec<Item>, Error> {
    let mut items = Vec::new();
    reader.value(&mut |item| {
        items.push(item);
        Continue(())
    })?;
    Ok(items)
}

fn keys(reader: &mut FileReader<'_>) -> Result<Vec<(Key, Vec<Item>)>, Error> {
    let mut keys = Vec::new();
    while let Some(record) = reader.next_record()? {
        if let Record::Key(key) = record {
            keys.push((key, items(reader)?));
        }
    }
    Ok(keys)
}

fn read(bytes: &[u8]) -> Result<Vec<(Key, Vec<Item>)>, Error> {
    keys(&mut reader(bytes, 4096)?)
}

/// A file without a checksum.
fn file_of(records: &[u8]) -> Vec<u8> {
    [b"REDIS0014", records, b"\xff\0\0\0\0\0\0\0\0"].concat()
}

proptest! {
    #[test]
    fn a_file_is_read_as_it_was_written(seed: u64, buffer in 1_usize..200) {
        let Written { bytes, keys: written, .. } = Writer::new(seed).file();
        let mut reader = reader(&bytes, buffer)?;
        prop_assert_eq!(keys(&mut reader)?, written);
        prop_assert!(reader.has_checksum());
    }

    #[test]
    fn keys_can_be_left_unread_or_read_again(seed: u64, again: prop::sample::Index) {
        let Written { bytes, keys: written, .. } = Writer::new(seed).file();
        let mut reader = reader(&bytes, 64)?;
        while let Some(record) = reader.next_record()? {
            if matches!(record, Record::Key(key) if key.name.len() % 2 == 0) {
                let stopped = reader.value(&mut |_| Break(())).map_err(|error| error.problem);
                prop_assert_eq!(stopped, Err(Problem::Stopped));
            }
        }
        let again = again.index(written.len());
        reader.return_to(written[again].0.place)?;
        prop_assert_eq!(&keys(&mut reader)?[..], &written[again..]);
    }

    #[test]
    fn a_payload_is_read_as_it_was_written(seed: u64) {
        let (payload, written) = Writer::new(seed).payload();
        let mut found = Vec::new();
        let read = Payload::open(&payload, u64::MAX).expect("it is sealed").value(&mut |item| {
            found.push(item);
            Continue(())
        });
        prop_assert_eq!((read, found), (Ok(()), written));
    }

    #[test]
    fn a_checksum_equals_the_one_computed_bit_by_bit(bytes: Vec<u8>, cut: prop::sample::Index) {
        let bit = |sum: u64, _| sum >> 1 ^ ((sum & 1) * 0x95ac_9329_ac4b_c9b5);
        let simple = bytes.iter().fold(0, |sum, byte| (0..8).fold(sum ^ u64::from(*byte), bit));
        let (first, second) = bytes.split_at(cut.index(bytes.len() + 1));
        prop_assert_eq!(checksum(checksum(0, first), second), simple);
    }
}

#[test]
fn checksums_are_those_of_redis() {
    assert_eq!(checksum(0, b"123456789"), 0xe9c6_d914_c4b8_d9ca);
}

#[test]
fn the_writer_draws_every_type() {
    let kinds: std::collections::BTreeSet<u8> =
        (0..256).map(|seed| Writer::new(seed).payload().0[0]).collect();
    assert!(kinds.into_iter().eq((0..=27).filter(|kind| ![6, 7, 8].contains(kind))));
}

#[test]
fn values_without_items_are_named_and_the_next_key_is_read() {
    let module = b"\x07\x01v\x81\xbd\xe7-\xa2\xbb\x1e\xb4\x00\x02\x02\x05\x01e\x03abcd\x00";
    let array = b"\x1c\x01a\x02\x01\x00\x00\x03\x01q\x01\x02\0\0\0\0\0\0\x0c@";
    let attached = b"\xf3\x01meta\x02\x05\x00\x00\x01m\x01x";
    let found = read(&file_of(&[&module[..], array, attached, b"\x00\x01k\x01x"].concat()));
    let found: Vec<_> = found.expect("it is sound").into_iter().flat_map(|key| key.1).collect();
    let refused = ["it has the module type vectorset", "it is an array"]
        .into_iter()
        .chain(["a module has attached metadata to it"])
        .map(|why| Item::Unsupported(why.to_owned()));
    assert_eq!(found, refused.chain([Item::String(b"x".to_vec())]).collect::<Vec<_>>());
}

#[test]
fn an_unknown_type_names_its_key_and_offset() {
    let error = read(&file_of(b"\x00\x01a\x01x\x63\x04n\xffw\n")).expect_err("99 is no type");
    let why = "type 99 is unknown: the file is corrupt, or from a newer Redis";
    assert_eq!(error.to_string(), format!(r#"key "n\xffw\n", offset 20: {why}"#));
}

#[test]
fn an_append_only_file_is_refused() {
    let error = read(&[&file_of(b"")[..], b"*1\r\n"].concat()).expect_err("commands follow");
    assert!(error.to_string().contains("append-only file"), "{error}");
}

#[test]
#[ignore = "slow"]
fn a_string_above_the_limit_is_passed_over() {
    for (length, is_held) in [(TEXT_BYTES_MAX, true), (TEXT_BYTES_MAX + 1, false)] {
        let mut records = b"\x01\x01l\x02".to_vec();
        put_length(&mut records, length);
        let rest = [records, vec![0; length as usize], b"\x01b\x00\x01k\x01x".to_vec()];
        let found = read(&file_of(&rest.concat())).expect("it is sound");
        let refused = [Item::Unsupported(format!("it has a string of {length} bytes"))];
        assert!(if is_held { found[0].1.len() == 2 } else { found[0].1 == refused });
        assert_eq!(found[1].1, [Item::String(b"x".to_vec())]);
    }
}

#[test]
fn an_entry_with_too_many_fields_is_refused() {
    let header = ["1", "0", &(ENTRY_FIELDS_MAX + 1).to_string()].map(|it| it.as_bytes().to_vec());
    let mut records = b"\x0f\x01s\x01".to_vec();
    rdb::put_text(&mut records, &[1; 16]);
    rdb::put_text(&mut records, &listpack(&header, false));
    let error = read(&file_of(&records)).expect_err("it is above the limit");
    assert!(error.to_string().contains("500001 fields"), "{error}");
}

#[test]
fn a_payload_expands_only_as_far_as_allowed() {
    let payload = seal(b"\x00\xc3\x05\x40\x64\x00a\xe0\x5a\x00".to_vec());
    let read = |limit| Payload::open(&payload, limit).expect("sealed").value(&mut |_| Continue(()));
    assert_eq!(read(100), Ok(()));
    assert!(matches!(read(99), Err(Problem::Unsupported(_))));
}

#[test]
fn an_element_that_just_fills_its_length_has_two_forms() {
    let element = vec![b'x'; 16_383 - 5];
    for pads in [false, true] {
        let mut records = b"\x14\x01s".to_vec();
        rdb::put_text(&mut records, &listpack(&[element.clone(), b"b".to_vec()], pads));
        let found = read(&file_of(&records)).expect("it is sound").remove(0).1;
        assert!(found == [Item::Member(element.clone()), Item::Member(b"b".to_vec())]);
    }
}
