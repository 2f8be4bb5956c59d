//! Deliveries of SQL transactions to a keyspace.

use crate::support::{Group, bytes, key};
use keyspace::Delivery;
use keyspace::range::Range;
use keyspace::reply::{KeyspaceError, Outcome, TxnReply};
use store::Proposable;

impl crate::support::Entry for Delivery {
    fn to_bytes(&self) -> bytes::Bytes {
        Proposable::to_bytes(self)
    }
}

fn delivery(number: u64, transactions: &[&[(&str, &str)]]) -> Delivery {
    let write = |(key, value): &(&str, &str)| (bytes(key), bytes(value));
    let writes = |writes: &&[(&str, &str)]| writes.iter().map(write).collect();
    Delivery { number, transactions: transactions.iter().map(writes).collect() }
}

/// The revision afterwards, and whether nothing later was known.
fn deliver(group: &mut Group, delivery: Delivery) -> (i64, bool) {
    match group.enter(delivery) {
        Ok(Outcome::Txn { revision, reply: TxnReply { succeeded, .. } }) => (revision, succeeded),
        other => panic!("a delivery is answered as a transaction: {other:?}"),
    }
}

fn value(group: &Group, name: &str) -> Option<bytes::Bytes> {
    let found = group.range(&Range::of(key(name))).expect("the keys are readable");
    found.pairs.first().map(|pair| pair.value.clone())
}

#[test]
fn a_repeated_delivery_writes_nothing() {
    let mut group = Group::keyspace();
    let first = delivery(5, &[&[("a", "1"), ("b", "1")], &[("a", "2")]]);
    assert_eq!(deliver(&mut group, first.clone()), (3, true), "each transaction has a revision");
    group.put("a", "3");
    assert_eq!(deliver(&mut group, first.clone()), (4, true));
    assert_eq!(value(&group, "a"), Some(bytes("3")));
    assert_eq!(deliver(&mut group, delivery(4, &[&[("a", "4")]])), (4, false), "it is outdated");
    assert_eq!(deliver(&mut group, delivery(6, &[&[("b", "5")]])), (5, true));

    let mut restarted = group.crashed(usize::MAX);
    assert_eq!(deliver(&mut restarted, first.clone()), (5, false));
    let mut copy = Group::unopened(store::MemEngine::new());
    copy.install(&group);
    copy.follow(group.sequence());
    assert_eq!(deliver(&mut copy, first), (5, false), "a snapshot holds the number");
    assert_eq!((value(&copy, "a"), value(&copy, "b")), (Some(bytes("3")), Some(bytes("5"))));
}

#[test]
fn a_key_that_cannot_be_stored_refuses_the_delivery() {
    let mut group = Group::keyspace();
    let long = "k".repeat(keyspace::limits::KEY_BYTES_MAX + 1);
    let refused = group.enter(delivery(1, &[&[("a", "1")], &[(&long, "1")]]));
    assert_eq!(refused, Err(KeyspaceError::KeyTooLong));
    assert_eq!(value(&group, "a"), None);
}
