//! What operators are told about the producers of a partition.

use crate::support::{Group, PLAIN, Records, TERM};
use topics::{Command, KnownProducer, Producer};

#[test]
fn producers_are_listed_with_their_open_transactions() {
    let mut group = Group::new();
    let producer = Producer { id: 7, epoch: 2 };
    let first = Records { producer: (5, 0), sequence: 0, records: 3, ..PLAIN };
    group.append(1, first).expect("appended");
    group.append(1, Records { sequence: 3, records: 1, ..first }).expect("appended");
    group.enter(&Command::BeginTransaction { producer, term: TERM, partitions: vec![1] });
    let open = Records { producer: (7, 2), sequence: 0, is_transactional: true, ..PLAIN };
    group.append(1, open).expect("appended");
    group.append(2, Records { producer: (6, 0), sequence: 0, ..PLAIN }).expect("appended");
    let reader = group.reader();
    let partition = reader.partition(1).expect("read");
    let producers = reader.producers(1, &partition, 10).expect("read");
    let known = KnownProducer {
        id: 5,
        epoch: 0,
        last_sequence: 3,
        at_ms: 1000,
        coordinator: 0,
        transaction_start: None,
    };
    let open = KnownProducer {
        id: 7,
        epoch: 2,
        last_sequence: 0,
        coordinator: TERM.0,
        transaction_start: Some(4),
        ..known
    };
    assert_eq!(producers, [known, open]);
    assert_eq!(reader.producers(1, &partition, 1).expect("read"), [known]);
}
