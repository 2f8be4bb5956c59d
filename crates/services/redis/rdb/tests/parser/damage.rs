//! Damaged files: none is taken for sound, and none ends the process.

use proptest::prelude::*;
use proptest::sample::Index;
use rdb::{Item, Problem};

use crate::read;
use crate::writer::{Writer, Written};

#[derive(Debug, Clone)]
enum Mutation {
    Set(Index, u8),
    Insert(Index, Vec<u8>),
    Remove(Index, usize),
    Repeat(Index, Index, usize),
}

fn mutation() -> impl Strategy<Value = Mutation> {
    let edges = vec![0, 1, 0x3f, 0x40, 0x7f, 0x80, 0x81, 0xc0, 0xc3, 0xf0, 0xf4, 0xfe, 0xff];
    let huge = [&[0x81][..], &[0xff; 8]].concat();
    prop_oneof![
        (any::<Index>(), any::<u8>()).prop_map(|(at, byte)| Mutation::Set(at, byte)),
        (any::<Index>(), prop::sample::select(edges)).prop_map(|(at, it)| Mutation::Set(at, it)),
        any::<Index>().prop_map(move |at| Mutation::Insert(at, huge.clone())),
        (any::<Index>(), any::<[u8; 3]>()).prop_map(|(at, it)| Mutation::Insert(at, it.to_vec())),
        (any::<Index>(), 1_usize..9).prop_map(|(at, count)| Mutation::Remove(at, count)),
        (any::<[Index; 2]>(), 1_usize..40).prop_map(|([at, to], n)| Mutation::Repeat(at, to, n)),
    ]
}

fn mutate(bytes: &mut Vec<u8>, mutation: Mutation) {
    let length = bytes.len();
    let span = |at: Index, count: usize| at.index(length)..length.min(at.index(length) + count);
    match mutation {
        Mutation::Set(at, byte) => bytes[at.index(length)] = byte,
        Mutation::Insert(at, new) => drop(bytes.splice(span(at, 1), new)),
        Mutation::Remove(at, count) => drop(bytes.splice(span(at, count + 1), [0])),
        Mutation::Repeat(at, to, count) => {
            let copied = bytes[span(at, count)].to_vec();
            drop(bytes.splice(span(to, count), copied));
        }
    }
}

/// What the documentation of the items promises, and their users rely on.
fn assert_promises(items: &[Item]) {
    let (mut count, mut newest) = (0, rdb::Id::default());
    for item in items {
        match item {
            Item::Scored { score, .. } => assert!(!score.is_nan()),
            Item::Entry { id, pairs } => {
                assert!(*id > newest && !pairs.is_empty() && pairs.len().is_multiple_of(2));
                (count, newest) = (count + 1, *id);
            }
            Item::Marks(marks) => {
                assert!(marks.length == count && marks.length <= marks.added);
                assert!(newest.max(marks.deleted) <= marks.last);
            }
            _ => {}
        }
    }
}

proptest! {
    #[test]
    fn a_truncated_file_names_its_offset_and_its_last_key(seed: u64, cut: Index) {
        let Written { bytes, keys, values } = Writer::new(seed).file();
        let cut = cut.index(bytes.len());
        let error = read(&bytes[..cut]).expect_err("its end is missing");
        prop_assert_eq!((error.problem, error.offset), (Problem::Truncated, cut as u64));
        let begun = values.iter().rposition(|value| value.start <= cut);
        prop_assert_eq!(error.key, begun.map(|place| keys[place].0.name.clone()));
        prop_assert_eq!(error.is_in_value, begun.is_some_and(|place| cut < values[place].end));
    }

    #[test]
    fn a_changed_byte_is_found(seed: u64, at: Index, change in 1_u8..) {
        let mut bytes = Writer::new(seed).file().bytes;
        let at = at.index(bytes.len());
        bytes[at] ^= change;
        prop_assert!(read(&bytes).is_err());
    }

    /// Without a checksum, so that the mutations reach every rule.
    #[test]
    fn fuzzed_files_end_in_items_or_an_error(
        seed: u64,
        rounds in prop::collection::vec(prop::collection::vec(mutation(), 1..4), 8),
    ) {
        let mut sound = Writer::new(seed).file().bytes;
        sound.last_chunk_mut::<8>().expect("it has a checksum").fill(0);
        for mutations in rounds {
            let mut bytes = sound.clone();
            mutations.into_iter().for_each(|mutation| mutate(&mut bytes, mutation));
            match read(&bytes) {
                Ok(keys) => keys.iter().for_each(|(_, items)| assert_promises(items)),
                Err(error) => prop_assert!(error.offset <= bytes.len() as u64),
            }
        }
    }
}
