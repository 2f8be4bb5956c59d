//! Producers and consumers of records.

use crate::client::{ANYONE, Producer, Server, batch, batch_at, fetch, name, produce, values};
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    DeleteRecordsRequest, DeleteTopicsRequest, FetchRequest, InitProducerIdRequest,
    ListOffsetsRequest, MetadataRequest, ProduceRequest,
};
use std::time::{Duration, Instant};

#[test]
fn records_are_read_as_they_were_written() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    assert_eq!(client.create("orders", 1), ResponseError::TopicAlreadyExists.code());
    assert_eq!(client.values("orders", 0), [""; 0]);
    let first = client.produce(produce("orders", batch(ANYONE, &["a", "b"])));
    assert_eq!((first.error_code, first.base_offset), (0, 0));
    let second = client.produce(produce("orders", batch(ANYONE, &["c"])));
    assert_eq!((second.error_code, second.base_offset), (0, 2));
    let mut reader = server.connect();
    assert_eq!(reader.values("orders", 0), ["a", "b", "c"]);
    assert_eq!(reader.values("orders", 2), ["c"]);
    let end = reader.fetch("orders", 3);
    assert_eq!((end.error_code, end.high_watermark), (0, 3));
    for beyond in [4, -1] {
        let code = reader.fetch("orders", beyond).error_code;
        assert_eq!(code, ResponseError::OffsetOutOfRange.code(), "{beyond}");
    }

    // Nobody waits for these answers, and the last request has one.
    let unanswered = produce("orders", batch(ANYONE, &["d"])).with_acks(0);
    let bytes = crate::client::frame(&unanswered, 99);
    std::io::Write::write_all(&mut client.stream, &bytes).expect("it listens");
    let last = client.produce(produce("orders", batch(ANYONE, &["e"])));
    assert_eq!((last.error_code, last.base_offset), (0, 4));
    assert_eq!(reader.values("orders", 3), ["d", "e"]);
}

#[test]
fn a_consumer_that_waits_gets_the_next_record_at_once() {
    let server = Server::start();
    let mut producer = server.with_topic("orders", 1);
    let mut reader = server.connect();
    let begun = Instant::now();
    let patient = |wait| fetch("orders", 0).with_max_wait_ms(wait).with_min_bytes(1);
    assert_eq!(values(&reader.ask(patient(300)).responses[0].partitions[0]), [""; 0]);
    assert!(begun.elapsed() >= Duration::from_millis(300), "it waits for records");
    // Longer than the client waits for its answer.
    reader.send(&patient(600_000));
    std::thread::sleep(Duration::from_millis(200));
    producer.produce(produce("orders", batch(ANYONE, &["a"])));
    let begun = Instant::now();
    let read = reader.receive::<kafka_protocol::messages::FetchRequest>();
    assert_eq!(values(&read.responses[0].partitions[0]), ["a"]);
    assert!(begun.elapsed() < costs::time_limit(Duration::from_secs(10)), "no longer than it must");
}

#[test]
fn a_consumer_that_has_read_everything_still_hears_of_each_change() {
    let server = Server::start();
    let (mut producer, mut reader) = (server.with_topic("orders", 1), server.connect());
    for offset in 0..20 {
        assert_eq!(reader.fetch("orders", offset).high_watermark, offset);
        producer.produce(produce("orders", batch(ANYONE, &["a"])));
        assert_eq!(reader.values("orders", offset), ["a"], "it was acknowledged");
    }
    let partition = DeleteRecordsPartition::default().with_offset(5);
    let topic = DeleteRecordsTopic::default().with_name(name("orders"));
    let topics = vec![topic.with_partitions(vec![partition])];
    producer.ask(DeleteRecordsRequest::default().with_topics(topics).with_timeout_ms(10_000));
    assert_eq!(reader.fetch("orders", 20).log_start_offset, 5);
    reader.send(&fetch("orders", 20).with_max_wait_ms(600_000).with_min_bytes(1));
    let deletion = DeleteTopicsRequest::default().with_topic_names(vec![name("orders")]);
    producer.ask(deletion.with_timeout_ms(10_000));
    assert_ne!(reader.receive::<FetchRequest>().responses[0].partitions[0].error_code, 0);
}

#[test]
fn requests_that_arrive_together_share_entries_and_keep_their_answers() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 50);
    client.produce(produce("orders", batch(ANYONE, &["first"])));
    let request = |number: i32| {
        let mut request = produce("orders", batch(ANYONE, &["a"]));
        // The last partition does not exist, and one request waits for fewer replicas.
        request.topic_data[0].partition_data[0].index = 1 + number % 50;
        request.with_acks(if number == 70 { 1 } else { -1 })
    };
    let before = server.applied();
    client.send_all(&(0..150).map(request).collect::<Vec<_>>());
    for number in 0..150 {
        let answer = client.receive::<ProduceRequest>().responses.remove(0).partition_responses;
        let expected = match number % 50 {
            49 => (ResponseError::UnknownTopicOrPartition.code(), -1),
            _ => (0, i64::from(number / 50)),
        };
        assert_eq!((answer[0].error_code, answer[0].base_offset), expected, "{number}");
        assert_eq!(answer[0].index, 1 + number % 50);
    }
    assert!(server.applied() - before < 20, "{} entries", server.applied() - before);
}

#[test]
fn a_repeated_batch_is_written_once() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    let given = client.ask(InitProducerIdRequest::default().with_transactional_id(None));
    assert_eq!(given.error_code, 0);
    let own = Producer {
        id: given.producer_id.0,
        epoch: given.producer_epoch,
        sequence: 0,
        is_transactional: false,
    };
    let at = |sequence| Producer { sequence, ..own };
    let first = || produce("orders", batch(at(0), &["a", "b"]));
    let second = || produce("orders", batch(at(2), &["c"]));
    assert_eq!(client.produce(first()).base_offset, 0);
    assert_eq!(client.produce(second()).base_offset, 2);
    // The answers were lost, so another connection sends both again.
    let mut client = server.connect();
    for (again, offset) in [(first(), 0), (second(), 2)] {
        let answer = client.produce(again);
        assert_eq!((answer.error_code, answer.base_offset), (0, offset));
    }
    let gap = client.produce(produce("orders", batch(at(4), &["e"])));
    assert_eq!(gap.error_code, ResponseError::OutOfOrderSequenceNumber.code());
    assert_eq!(client.values("orders", 0), ["a", "b", "c"]);

    // A producer sends ahead; the batches keep their order.
    let values: Vec<String> = (3..13).map(|number| number.to_string()).collect();
    for (sequence, value) in (3..).zip(&values) {
        client.send(&produce("orders", batch(at(sequence), &[value])));
    }
    for offset in 3..13 {
        let answer = client.receive::<kafka_protocol::messages::ProduceRequest>();
        assert_eq!(answer.responses[0].partition_responses[0].base_offset, offset);
    }
    assert_eq!(client.values("orders", 3), values);
}

/// The producer numbers its batches for the topic's name, and has no first batch for the new topic.
#[test]
fn a_producer_goes_on_when_its_topic_is_created_again() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    let given = client.ask(InitProducerIdRequest::default().with_transactional_id(None));
    let (id, epoch) = (given.producer_id.0, given.producer_epoch);
    let at = |sequence| Producer { id, epoch, sequence, is_transactional: false };
    for sequence in 0..3 {
        assert_eq!(client.produce(produce("orders", batch(at(sequence), &["a"]))).error_code, 0);
    }
    let delete = DeleteTopicsRequest::default()
        .with_topic_names(vec![name("orders")])
        .with_timeout_ms(10_000);
    assert_eq!(client.ask(delete).responses[0].error_code, 0);
    assert_eq!(client.create("orders", 1), 0);
    for sequence in 3..6 {
        client.send(&produce("orders", batch(at(sequence), &["b"])));
    }
    for offset in 0..3 {
        let answer = client.receive::<ProduceRequest>();
        let answer = &answer.responses[0].partition_responses[0];
        assert_eq!((answer.error_code, answer.base_offset), (0, offset));
    }

    // But nothing overtakes a producer's very first batch.
    let given = client.ask(InitProducerIdRequest::default().with_transactional_id(None));
    let at = |sequence| Producer { id: given.producer_id.0, ..at(sequence) };
    let mut damaged = batch(at(0), &["first"]).to_vec();
    *damaged.last_mut().expect("bytes") ^= 1;
    assert_ne!(client.produce(produce("orders", damaged.into())).error_code, 0);
    let early = client.produce(produce("orders", batch(at(1), &["second"])));
    assert_eq!(early.error_code, ResponseError::OutOfOrderSequenceNumber.code());
}

/// The node hears of a new topic while a producer has two batches under way.
#[test]
fn a_batch_that_came_before_its_topic_is_stored_when_it_comes_again() {
    let server = Server::start();
    let mut client = server.with_topic("other", 1);
    let given = client.ask(InitProducerIdRequest::default().with_transactional_id(None));
    let (id, epoch) = (given.producer_id.0, given.producer_epoch);
    let at = |sequence| Producer { id, epoch, sequence, is_transactional: false };
    let first = || produce("orders", batch(at(0), &["first"]));
    let second = || produce("orders", batch(at(1), &["second"]));
    let unknown = ResponseError::UnknownTopicOrPartition.code();
    assert_eq!(client.produce(first()).error_code, unknown);
    assert_eq!(client.create("orders", 1), 0);
    let early = ResponseError::OutOfOrderSequenceNumber.code();
    assert_eq!(client.produce(second()).error_code, early);
    for (offset, batch) in [(0, first()), (1, second())] {
        let answer = client.produce(batch);
        assert_eq!((answer.error_code, answer.base_offset), (0, offset));
    }
    assert_eq!(client.values("orders", 0), ["first", "second"]);

    // A node that has not seen the refusal takes the second one, and never the first.
    assert_eq!(client.create("payments", 1), 0);
    let taken = client.produce(produce("payments", batch(at(1), &["second"])));
    assert_eq!((taken.error_code, taken.base_offset), (0, 0));
    let late = client.produce(produce("payments", batch(at(0), &["first"])));
    assert_eq!(late.error_code, early);
}

#[test]
fn a_time_limit_counts_only_for_producers_that_wait_for_replicas() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    let hasty = produce("orders", batch(ANYONE, &["a"])).with_acks(1).with_timeout_ms(0);
    assert_eq!(client.produce(hasty).error_code, 0);
}

/// So a consumer looks for lost records before it reads on.
#[test]
fn a_consumer_with_another_leader_epoch_reads_nothing() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    client.produce(produce("orders", batch(ANYONE, &["a"])));
    let asked = MetadataRequestTopic::default().with_name(Some(name("orders")));
    let told = client.ask(MetadataRequest::default().with_topics(Some(vec![asked])));
    let epoch = told.topics[0].partitions[0].leader_epoch;
    let mut read = |epoch| {
        let mut asked = fetch("orders", 0);
        asked.topics[0].partitions[0].current_leader_epoch = epoch;
        client.ask(asked).responses[0].partitions[0].error_code
    };
    let (old, unknown) = (ResponseError::FencedLeaderEpoch, ResponseError::UnknownLeaderEpoch);
    assert_eq!([epoch, epoch - 1, epoch + 1].map(&mut read), [0, old.code(), unknown.code()]);
}

#[test]
#[ignore = "processes"]
fn only_the_first_batch_of_an_answer_may_exceed_its_size() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 2);
    let value = "v".repeat(700);
    for index in 0..2 {
        let mut produce = produce("orders", batch(ANYONE, &[&value]));
        produce.topic_data[0].partition_data[0].index = index;
        assert_eq!(client.produce(produce).error_code, 0);
    }
    let mut sizes = |most: i32| {
        let mut both = fetch("orders", 0).with_max_bytes(most).with_min_bytes(most);
        both.max_wait_ms = 20_000;
        let second = both.topics[0].partitions[0].clone().with_partition(1);
        both.topics[0].partitions.push(second);
        let partitions = client.ask(both).responses.remove(0).partitions;
        partitions.iter().map(|one| one.records.as_ref().map_or(0, |it| it.len())).collect()
    };
    let (one, both): (Vec<usize>, Vec<usize>) = (sizes(1000), sizes(2000));
    assert!(one[0] > 700 && one[1] == 0, "{one:?}");
    assert!(both[0] > 700 && both[1] > 700, "{both:?}");
    assert!(sizes(10)[0] > 700, "readers make progress");
}

/// The answer gave its memory back, and is read again as the client takes it.
#[test]
fn a_slow_consumer_gets_its_records_whole() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    let value = |number: usize| number.to_string().repeat(900_000);
    for number in 0..9 {
        assert_eq!(
            client.produce(produce("orders", batch(ANYONE, &[&value(number)]))).error_code,
            0
        );
    }
    let mut slow = server.connect();
    let mut all = fetch("orders", 0).with_max_bytes(i32::MAX);
    all.topics[0].partitions[0].partition_max_bytes = i32::MAX;
    slow.send(&all);
    std::thread::sleep(Duration::from_millis(1500));
    let read = slow.receive::<FetchRequest>();
    let read = values(&read.responses[0].partitions[0]);
    assert!(read.len() > 7, "{}", read.len());
    assert!(read.iter().enumerate().all(|(number, read)| *read == value(number)));
    assert_eq!(slow.values("orders", 9), [""; 0], "the connection is in order");
}

#[test]
fn what_does_not_exist_or_is_damaged_has_its_error_and_harms_nothing() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    let unknown = ResponseError::UnknownTopicOrPartition.code();
    assert_eq!(client.produce(produce("nowhere", batch(ANYONE, &["a"]))).error_code, unknown);
    assert_eq!(client.fetch("nowhere", 0).error_code, unknown);
    let mut elsewhere = produce("orders", batch(ANYONE, &["a"]));
    elsewhere.topic_data[0].partition_data[0].index = 1;
    assert_eq!(client.produce(elsewhere).error_code, unknown);
    let about = |topic| MetadataRequestTopic::default().with_name(Some(name(topic)));
    let asked = MetadataRequest::default()
        .with_topics(Some(vec![about("nowhere"), about("orders")]))
        .with_allow_auto_topic_creation(false);
    let told = client.ask(asked);
    let codes: Vec<i16> = told.topics.iter().map(|topic| topic.error_code).collect();
    assert_eq!(codes, [unknown, 0]);
    for bad in ["", "a/b", "..", &"a".repeat(250)] {
        assert_eq!(client.create(bad, 1), ResponseError::InvalidTopicException.code(), "{bad}");
    }
    assert_eq!(client.create("none", 0), ResponseError::InvalidPartitions.code());

    let whole = batch(ANYONE, &["a"]);
    let mut damaged = whole.to_vec();
    *damaged.last_mut().expect("bytes") ^= 1;
    let mut old = whole.to_vec();
    old[16] = 1;
    let half = whole.slice(..whole.len() / 2);
    let corrupt = ResponseError::CorruptMessage.code();
    let old_format = ResponseError::UnsupportedForMessageFormat.code();
    for (bytes, expected) in [(damaged, corrupt), (half.to_vec(), corrupt), (old, old_format)] {
        let answer = client.produce(produce("orders", bytes.into()));
        assert_eq!((answer.error_code, answer.base_offset), (expected, -1));
    }
    // The checksum is right, but no consumer could read the record.
    let mut unreadable = whole.to_vec();
    unreadable[61..].fill(0xff);
    let unreadable = topics::stamp_append_time(&unreadable, 1_700_000_000_000);
    let refused = client.produce(produce("orders", unreadable));
    assert_eq!(refused.error_code, ResponseError::InvalidRecord.code());
    let empty = client.produce(produce("orders", bytes::Bytes::new()));
    assert_ne!(empty.error_code, 0);
    assert_eq!(client.produce(produce("orders", whole)).base_offset, 0);
}

#[test]
fn offsets_are_found_by_time_and_records_deleted_before_one() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    client.produce(produce("orders", batch(ANYONE, &["a", "b", "c", "d"])));
    let mut listed = |timestamp| {
        let partition =
            ListOffsetsPartition::default().with_timestamp(timestamp).with_current_leader_epoch(-1);
        let topic =
            ListOffsetsTopic::default().with_name(name("orders")).with_partitions(vec![partition]);
        let asked = ListOffsetsRequest::default().with_topics(vec![topic]);
        let answer = client.ask(asked).topics[0].partitions[0].clone();
        assert_eq!(answer.error_code, 0);
        answer.offset
    };
    assert_eq!([-2, -1, 0, 1_700_000_000_002, i64::MAX].map(&mut listed), [0, 4, 0, 2, -1]);
    assert_eq!(listed(-3), 3, "the newest record");
    let delete = |offset| {
        let partition = DeleteRecordsPartition::default().with_offset(offset);
        let topic = DeleteRecordsTopic::default()
            .with_name(name("orders"))
            .with_partitions(vec![partition]);
        DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000)
    };
    let deleted = client.ask(delete(2)).topics[0].partitions[0].clone();
    assert_eq!((deleted.error_code, deleted.low_watermark), (0, 2));
    let beyond = client.ask(delete(9)).topics[0].partitions[0].error_code;
    assert_eq!(beyond, ResponseError::OffsetOutOfRange.code());
    assert_eq!(client.fetch("orders", 0).error_code, ResponseError::OffsetOutOfRange.code());
    assert!(client.values("orders", 2).ends_with(&["c".to_owned(), "d".to_owned()]));
}

#[test]
fn a_compacted_topic_keeps_the_latest_record_of_each_key() {
    let server = Server::start();
    let mut client = server.connect();
    assert_eq!(client.create_with("latest", 1, &[("cleanup.policy", "compact")]), 0);
    let partition = DeleteRecordsPartition::default().with_offset(0);
    let topic =
        DeleteRecordsTopic::default().with_name(name("latest")).with_partitions(vec![partition]);
    let delete = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000);
    let refused = client.ask(delete).topics[0].partitions[0].error_code;
    assert_eq!(refused, ResponseError::PolicyViolation.code());
}

#[test]
fn a_record_of_the_far_future_is_refused() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    // Microseconds, which clients send by mistake.
    let late = batch_at(1_700_000_000_000_000, ANYONE, &["a"]);
    let code = client.produce(produce("orders", late)).error_code;
    assert_eq!(code, ResponseError::InvalidTimestamp.code());
}

#[test]
fn the_newest_record_need_not_be_the_last_one() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    for time_ms in [1_600_000_000_000, 1_700_000_000_000, 1_500_000_000_000] {
        client.produce(produce("orders", batch_at(time_ms, ANYONE, &["a", "b"])));
    }
    let partition =
        ListOffsetsPartition::default().with_timestamp(-3).with_current_leader_epoch(-1);
    let topic =
        ListOffsetsTopic::default().with_name(name("orders")).with_partitions(vec![partition]);
    let found = client.ask(ListOffsetsRequest::default().with_topics(vec![topic]));
    let found = found.topics[0].partitions[0].clone();
    assert_eq!((found.offset, found.timestamp), (3, 1_700_000_000_001));
}

/// Trap: consumers that began at a time passed over all records of Sarama's producers.
#[test]
fn records_are_found_by_their_own_times_whatever_the_header_of_their_batch_says() {
    const TIME: i64 = 1_700_000_000_000;
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    for said in [-1, TIME] {
        let batch = topics::correct_newest_time(&batch_at(TIME, ANYONE, &["a", "b"]), said);
        assert_eq!(client.produce(produce("orders", batch)).error_code, 0);
    }
    let mut since = |timestamp| {
        let partition =
            ListOffsetsPartition::default().with_timestamp(timestamp).with_current_leader_epoch(-1);
        let topic =
            ListOffsetsTopic::default().with_name(name("orders")).with_partitions(vec![partition]);
        let found = client.ask(ListOffsetsRequest::default().with_topics(vec![topic]));
        found.topics[0].partitions[0].offset
    };
    assert_eq!([0, TIME + 1, TIME + 2, -3].map(&mut since), [0, 1, -1, 1]);
    let mut stored = client.fetch("orders", 0).records.expect("two batches");
    let newest = |batch: &[u8]| topics::BatchHeader::read(batch).map(|one| one.max_timestamp);
    let second = stored.split_off(stored.len() / 2);
    assert_eq!([newest(&stored), newest(&second)], [Ok(TIME + 1); 2]);
    let late = batch_at(1_700_000_000_000_000, ANYONE, &["a"]);
    let late = client.produce(produce("orders", topics::correct_newest_time(&late, TIME)));
    assert_eq!(late.error_code, ResponseError::InvalidTimestamp.code());
}

#[test]
fn producers_learn_the_time_that_the_topic_gives_their_records() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    let own = client.produce(produce("orders", batch(ANYONE, &["a"])));
    assert_eq!(own.log_append_time_ms, -1);
    let stamps = [("message.timestamp.type", "LogAppendTime")];
    assert_eq!(client.create_with("stamped", 1, &stamps), 0);
    let stamped = client.produce(produce("stamped", batch(ANYONE, &["a"])));
    assert!(stamped.log_append_time_ms > 1_700_000_000_000, "{}", stamped.log_append_time_ms);
    let strict = [("message.timestamp.before.max.ms", "60000")];
    assert_eq!(client.create_with("strict", 1, &strict), 0);
    let old = client.produce(produce("strict", batch(ANYONE, &["a"]))).error_code;
    assert_eq!(old, ResponseError::InvalidTimestamp.code());
}

#[test]
fn a_producer_that_wants_no_answers_learns_of_a_failure_by_a_lost_connection() {
    let server = Server::start();
    let mut client = server.connect();
    let lost = produce("nowhere", batch(ANYONE, &["a"])).with_acks(0);
    let bytes = crate::client::frame(&lost, 1);
    std::io::Write::write_all(&mut client.stream, &bytes).expect("it listens");
    assert!(client.is_dismissed());
}

#[test]
fn an_error_code_in_any_answer_counts_as_a_failed_call() {
    let server = Server::start();
    let mut client = server.with_topic("orders", 1);
    let unknown = MetadataRequestTopic::default().with_name(Some(name("unknown")));
    let inquiry = MetadataRequest::default().with_topics(Some(vec![unknown]));
    let answer = client.ask(inquiry.with_allow_auto_topic_creation(false));
    assert_eq!(answer.topics[0].error_code, ResponseError::UnknownTopicOrPartition.code());
    assert_eq!(client.fetch("orders", 0).error_code, 0);
    assert_eq!(server.failed_calls(), [""; 0]);
    assert_eq!(client.fetch("orders", 7).error_code, ResponseError::OffsetOutOfRange.code());
    assert_eq!(client.create("orders", 1), ResponseError::TopicAlreadyExists.code());
    assert_eq!(server.failed_calls(), ["CreateTopics 1", "Fetch 1"]);
}

#[test]
fn a_generous_limit_is_accepted_and_only_a_batch_above_that_of_the_log_is_not() {
    let server = Server::start();
    let mut client = server.connect();
    assert_eq!(client.create_with("events", 1, &[("max.message.bytes", "50000000")]), 0);
    let mut write = |bytes| client.produce(produce("events", batch(ANYONE, &[&"x".repeat(bytes)])));
    let refused = write((16 << 20) - (128 << 10));
    assert_eq!(refused.error_code, ResponseError::MessageTooLarge.code());
    assert!(refused.error_message.is_some_and(|why| why.ends_with("the limit is 16646144")));
    let taken = write(2 << 20);
    assert_eq!((taken.error_code, taken.base_offset), (0, 0));
}
