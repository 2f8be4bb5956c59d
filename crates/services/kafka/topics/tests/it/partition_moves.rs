//! A partition that moves to another group takes its producers along, page by page.

use crate::support::{Group, PLAIN, Records};
use mutants::{ShrunkThresholds, Threshold};
use proptest::prelude::*;
use topics::{Command, KnownProducer, MoveCommand};

const OLD: u64 = 4;
const NEW: u64 = 9;

fn first_batch(producer: i64) -> Records {
    Records { producer: (producer, 0), sequence: 0, ..PLAIN }
}

fn producers(group: &Group, id: u64) -> Vec<KnownProducer> {
    let reader = group.reader();
    reader.producers(id, &reader.partition(id).expect("read"), usize::MAX).expect("read")
}

/// Returns the new group, and in how many pages the producers came.
fn moved(old: &mut Group) -> (Group, usize) {
    old.enter(&Command::Move(MoveCommand::Copy(OLD)));
    old.enter(&Command::Move(MoveCommand::Close(OLD)));
    let (reader, mut new) = (old.reader(), Group::new());
    let copy = reader.copy((OLD, NEW), 0, 1000).expect("read");
    new.enter(&copy.command);
    let (mut from, mut pages) = (0, 0);
    while let Some((page, next)) = reader.introduce(OLD, NEW, from).expect("read") {
        assert!(next > from, "a page makes progress");
        new.enter(&page);
        (from, pages) = (next, pages + 1);
    }
    let (end, forgotten) = (copy.until, reader.partition(OLD).expect("read").forgotten);
    let own = MoveCommand::Own { partition: NEW, from: end, start: 0, end, forgotten, epoch: 0 };
    new.enter(&Command::Move(own));
    (new, pages)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]
    #[test]
    fn the_pages_of_producers_join_to_the_whole(
        ids in prop::collection::btree_set(prop_oneof![0..20i64, 0..i64::MAX], 1..20),
        page_size in 1..7usize,
    ) {
        let _shrunk = ShrunkThresholds::new(&[(Threshold::IntroducedProducers, page_size)].into());
        let mut old = Group::new();
        for id in &ids {
            old.append(OLD, first_batch(*id)).expect("appended");
        }
        for neighbour in [OLD - 1, OLD + 1] {
            old.append(neighbour, first_batch(25)).expect("appended");
        }
        let expected = producers(&old, OLD);
        let (mut new, pages) = moved(&mut old);
        prop_assert_eq!(pages, ids.len().div_ceil(page_size));
        prop_assert_eq!(producers(&new, NEW), expected);
        for (offset, id) in (0..).zip(ids) {
            prop_assert_eq!(new.append(NEW, first_batch(id)), Ok(offset), "a retry is recognised");
        }
    }
}
