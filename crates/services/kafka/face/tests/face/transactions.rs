//! Transactions: records and offsets that count together or not at all.

use crate::client::{Client, Producer, Server, TIMEOUT, batch, fetch, name, produce, text, values};
use crate::groups::{commit, commit_code, committed, join, name_member};
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::write_txn_markers_request::{
    WritableTxnMarker, WritableTxnMarkerTopic,
};
use kafka_protocol::messages::*;
use std::time::{Duration, Instant};

pub(crate) const ID: &str = "shop";

/// Repeats a request as long as clients would.
pub(crate) fn until_ready(mut ask: impl FnMut() -> i16) -> i16 {
    loop {
        let code = ask();
        match ResponseError::try_from_code(code) {
            Some(ResponseError::ConcurrentTransactions) => {}
            Some(error) if error.is_retriable() => {}
            _ => return code,
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

pub(crate) fn begin(client: &mut Client) -> Producer {
    begin_with_timeout(client, 60_000)
}

/// Returns the error code.
pub(crate) fn take_over(client: &mut Client) -> i16 {
    let asked = InitProducerIdRequest::default()
        .with_transactional_id(Some(text(ID).into()))
        .with_transaction_timeout_ms(60_000)
        .with_producer_id((-1).into())
        .with_producer_epoch(-1);
    until_ready(|| client.ask(asked.clone()).error_code)
}

fn begin_with_timeout(client: &mut Client, timeout_ms: i32) -> Producer {
    let mut own = None;
    let code = until_ready(|| {
        let asked = InitProducerIdRequest::default()
            .with_transactional_id(Some(text(ID).into()))
            .with_transaction_timeout_ms(timeout_ms)
            .with_producer_id((-1).into())
            .with_producer_epoch(-1);
        let given = client.ask(asked);
        own = Some((given.producer_id.0, given.producer_epoch));
        given.error_code
    });
    assert_eq!(code, 0);
    let (id, epoch) = own.expect("it was answered");
    Producer { id, epoch, sequence: 0, is_transactional: true }
}

pub(crate) fn add_partition(client: &mut Client, own: Producer, topic: &str) -> i16 {
    let topic = AddPartitionsToTxnTopic::default().with_name(name(topic)).with_partitions(vec![0]);
    let add = AddPartitionsToTxnRequest::default()
        .with_v3_and_below_transactional_id(text(ID).into())
        .with_v3_and_below_producer_id(own.id.into())
        .with_v3_and_below_producer_epoch(own.epoch)
        .with_v3_and_below_topics(vec![topic]);
    until_ready(|| {
        let added = client.ask(add.clone());
        added.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
    })
}

pub(crate) fn end(client: &mut Client, own: Producer, is_commit: bool) -> i16 {
    let end = EndTxnRequest::default()
        .with_transactional_id(text(ID).into())
        .with_producer_id(own.id.into())
        .with_producer_epoch(own.epoch)
        .with_committed(is_commit);
    until_ready(|| client.ask(end.clone()).error_code)
}

/// Aborts the transaction in partition 0 of a topic alone, as an operator.
pub(crate) fn abort_in_partition(client: &mut Client, own: Producer, topic: &str) -> i16 {
    let topic =
        WritableTxnMarkerTopic::default().with_name(name(topic)).with_partition_indexes(vec![0]);
    let marker = WritableTxnMarker::default()
        .with_producer_id(own.id.into())
        .with_producer_epoch(own.epoch)
        .with_coordinator_epoch(i32::MAX)
        .with_topics(vec![topic]);
    let written = client.ask(WriteTxnMarkersRequest::default().with_markers(vec![marker]));
    written.markers[0].topics[0].partitions[0].error_code
}

/// Commits an offset of the group in the transaction.
pub(crate) fn commit_offset(client: &mut Client, own: Producer, topic: &str, offset: i64) -> i16 {
    commit_offset_of(client, own, ("", -1), (topic, offset))
}

/// The same for a member of the group, in a generation.
fn commit_offset_of(
    client: &mut Client,
    own: Producer,
    (member, generation): (&str, i32),
    (topic, offset): (&str, i64),
) -> i16 {
    let add = AddOffsetsToTxnRequest::default()
        .with_transactional_id(text(ID).into())
        .with_producer_id(own.id.into())
        .with_producer_epoch(own.epoch)
        .with_group_id(text("readers").into());
    assert_eq!(until_ready(|| client.ask(add.clone()).error_code), 0);
    let commit = offset_commit(own, (member, generation), (topic, offset));
    until_ready(|| client.ask(commit.clone()).topics[0].partitions[0].error_code)
}

fn offset_commit(
    own: Producer,
    (member, generation): (&str, i32),
    (topic, offset): (&str, i64),
) -> TxnOffsetCommitRequest {
    let partition = TxnOffsetCommitRequestPartition::default().with_committed_offset(offset);
    let topic = TxnOffsetCommitRequestTopic::default()
        .with_name(name(topic))
        .with_partitions(vec![partition]);
    TxnOffsetCommitRequest::default()
        .with_transactional_id(text(ID).into())
        .with_group_id(text("readers").into())
        .with_producer_id(own.id.into())
        .with_producer_epoch(own.epoch)
        .with_member_id(text(member))
        .with_generation_id_or_member_epoch(generation)
        .with_topics(vec![topic])
}

/// What a consumer reads that takes only decided records: the values it may see, and the offset up
/// to which all are decided.
pub(crate) fn decided(client: &mut Client, topic: &str) -> (Vec<String>, i64) {
    let read = client.ask(fetch(topic, 0).with_isolation_level(1)).responses.remove(0);
    let read = read.partitions.into_iter().next().expect("a partition");
    assert_eq!(read.error_code, 0);
    (values(&read), read.last_stable_offset)
}

#[test]
fn records_and_offsets_count_once_the_transaction_commits() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    assert_eq!(client.create("payments", 1), 0);
    let own = begin(&mut client);
    let early = client.produce(produce("orders", batch(own, &["early"])));
    assert_eq!(early.error_code, ResponseError::InvalidTxnState.code());
    for topic in ["orders", "payments"] {
        assert_eq!(add_partition(&mut client, own, topic), 0);
        assert_eq!(client.produce(produce(topic, batch(own, &["a", "b"]))).error_code, 0);
    }
    assert_eq!(commit_offset(&mut client, own, "orders", 7), 0);
    let mut reader = server.connect();
    let unstable = ResponseError::UnstableOffsetCommit.code();
    assert_eq!(committed(&mut reader, "orders"), (-1, unstable));
    assert_eq!(decided(&mut reader, "orders"), (vec![], 0));
    assert_eq!(reader.values("orders", 0), ["a", "b"], "some readers do not wait");
    assert_eq!(end(&mut client, own, true), 0);
    assert_eq!(end(&mut client, own, true), 0, "the answer was lost");
    for topic in ["orders", "payments"] {
        assert_eq!(decided(&mut reader, topic), (vec!["a".to_owned(), "b".to_owned()], 3));
    }
    assert_eq!(committed(&mut reader, "orders"), (7, 0));
}

/// Trap: clients repeated a commit of -1 for ever, which means that there is no offset.
#[test]
fn offsets_are_refused_with_codes_that_producers_know() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    let own = begin(&mut client);
    assert_eq!(commit_offset(&mut client, own, "orders", -1), 0);
    begin(&mut client);
    let late = client.ask(offset_commit(own, ("", -1), ("orders", 7)));
    let fenced = ResponseError::InvalidProducerEpoch.code();
    assert_eq!(late.topics[0].partitions[0].error_code, fenced);
}

/// Kafka's producer gives up for good if it hears of the rebalance.
#[test]
fn an_offset_is_taken_while_the_group_shares_out_its_partitions() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    let member = name_member(&mut client);
    let generation = client.ask(join(&member)).generation_id;
    let own = begin(&mut client);
    let commits = |client: &mut Client, generation| {
        commit_offset_of(client, own, (&member, generation), ("orders", 7))
    };
    assert_eq!(commits(&mut client, generation), 0);
    let illegal = ResponseError::IllegalGeneration.code();
    assert_eq!(commits(&mut client, generation + 1), illegal);
    assert_eq!(end(&mut client, own, true), 0);
    assert_eq!(committed(&mut client, "orders"), (7, 0));
}

#[test]
fn a_transaction_holds_back_only_what_it_touches() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    assert_eq!(client.create("payments", 1), 0);
    assert_eq!(commit_code(&mut client, commit("payments", "", -1, 5)), 0);
    let own = begin(&mut client);
    assert_eq!(add_partition(&mut client, own, "orders"), 0);
    assert_eq!(client.produce(produce("orders", batch(own, &["a"]))).error_code, 0);
    assert_eq!(commit_offset(&mut client, own, "orders", 7), 0);
    assert_eq!(committed(&mut client, "payments"), (5, 0));
    // Nor is its record found by its time: it may never have been there.
    let mut listed = |timestamp, isolation_level| {
        let partition =
            ListOffsetsPartition::default().with_timestamp(timestamp).with_current_leader_epoch(-1);
        let topic =
            ListOffsetsTopic::default().with_name(name("orders")).with_partitions(vec![partition]);
        let asked = ListOffsetsRequest::default()
            .with_isolation_level(isolation_level)
            .with_topics(vec![topic]);
        client.ask(asked).topics[0].partitions[0].offset
    };
    assert_eq!([-1, -2, -3, 0].map(|timestamp| listed(timestamp, 1)), [0, 0, -1, -1]);
    assert_eq!([-1, -2, -3, 0].map(|timestamp| listed(timestamp, 0)), [1, 0, 0, 0]);
}

#[test]
fn an_operator_ends_a_transaction_that_hangs() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    let own = begin(&mut client);
    assert_eq!(add_partition(&mut client, own, "orders"), 0);
    assert_eq!(client.produce(produce("orders", batch(own, &["a"]))).error_code, 0);
    let unknown = Producer { id: own.id + 1, ..own };
    let code = abort_in_partition(&mut client, unknown, "orders");
    assert_eq!(code, ResponseError::InvalidProducerIdMapping.code());
    assert_eq!(decided(&mut client, "orders"), (vec![], 0));
    assert_eq!(abort_in_partition(&mut client, own, "orders"), 0);
    assert_eq!(decided(&mut client, "orders").1, 2, "the record and its marker");
    // The producer and its coordinator go on.
    assert_eq!(end(&mut client, own, false), 0);
    assert_eq!(add_partition(&mut client, own, "orders"), 0);
    let next = Producer { sequence: 1, ..own };
    assert_eq!(client.produce(produce("orders", batch(next, &["b"]))).error_code, 0);
    assert_eq!(end(&mut client, own, true), 0);
    assert_eq!(decided(&mut client, "orders").1, 4);
}

#[test]
fn an_aborted_transaction_leaves_nothing_that_counts() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    let own = begin(&mut client);
    assert_eq!(add_partition(&mut client, own, "orders"), 0);
    assert_eq!(client.produce(produce("orders", batch(own, &["a"]))).error_code, 0);
    assert_eq!(commit_offset(&mut client, own, "orders", 7), 0);
    assert_eq!(end(&mut client, own, false), 0);
    assert_eq!(end(&mut client, own, true), ResponseError::InvalidTxnState.code());
    assert_eq!(committed(&mut client, "orders"), (-1, 0));
    let read = client.ask(fetch("orders", 0).with_isolation_level(1));
    let aborted = read.responses[0].partitions[0].aborted_transactions.clone();
    let aborted = aborted.expect("the consumer skips them by this list");
    assert_eq!((aborted[0].producer_id.0, aborted[0].first_offset), (own.id, 0));
}

#[test]
fn a_new_instance_fences_the_old_one_and_aborts_what_it_has_begun() {
    let server = Server::start();
    let (mut client, mut other) = (server.with_topic("orders", 1), server.connect());
    let old = begin(&mut client);
    assert_eq!(add_partition(&mut client, old, "orders"), 0);
    assert_eq!(client.produce(produce("orders", batch(old, &["a"]))).error_code, 0);
    let new = begin(&mut other);
    assert_eq!((new.id, new.epoch > old.epoch), (old.id, true));
    let late = Producer { sequence: 1, ..old };
    let late = client.produce(produce("orders", batch(late, &["late"])));
    assert_eq!(late.error_code, ResponseError::InvalidProducerEpoch.code());
    assert_eq!(end(&mut client, old, true), ResponseError::ProducerFenced.code());
    let (_, stable) = decided(&mut other, "orders");
    assert_eq!(stable, 2, "the record and its marker");
    for (id, epoch) in [(old.id, old.epoch), (old.id + 1, 0)] {
        let asked = InitProducerIdRequest::default()
            .with_transactional_id(Some(text(ID).into()))
            .with_transaction_timeout_ms(60_000)
            .with_producer_id(id.into())
            .with_producer_epoch(epoch);
        let code = until_ready(|| client.ask(asked.clone()).error_code);
        assert_eq!(code, ResponseError::ProducerFenced.code());
    }
    assert_eq!(add_partition(&mut other, new, "orders"), 0);
    assert_eq!(other.produce(produce("orders", batch(new, &["b"]))).error_code, 0);
    assert_eq!(end(&mut other, new, true), 0);
    assert_eq!(decided(&mut other, "orders").1, 4);
}

#[test]
fn a_transaction_that_takes_too_long_is_aborted() {
    let server = Server::start();
    let (mut client, mut reader) = (server.with_topic("orders", 1), server.connect());
    let own = begin_with_timeout(&mut client, 100);
    assert_eq!(add_partition(&mut client, own, "orders"), 0);
    assert_eq!(client.produce(produce("orders", batch(own, &["a"]))).error_code, 0);
    let give_up = Instant::now() + TIMEOUT;
    while decided(&mut reader, "orders").1 < 2 {
        assert!(Instant::now() < give_up, "it stays open");
        std::thread::sleep(Duration::from_millis(20));
    }
    assert_eq!(end(&mut client, own, true), ResponseError::ProducerFenced.code());
}

#[test]
fn the_console_shows_neither_aborted_nor_open_transactions() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    for (value, ending) in [("aborted", Some(false)), ("committed", Some(true)), ("open", None)] {
        let own = begin(&mut client);
        assert_eq!(add_partition(&mut client, own, "orders"), 0);
        assert_eq!(client.produce(produce("orders", batch(own, &[value]))).error_code, 0);
        if let Some(is_commit) = ending {
            assert_eq!(end(&mut client, own, is_commit), 0);
        }
    }
    assert_eq!(server.shown_values("orders"), ["committed"]);
}
