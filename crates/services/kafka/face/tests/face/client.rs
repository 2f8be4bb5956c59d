//! A node in the test's process, and a client that sends any bytes.

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::indexmap::IndexMap;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::PartitionProduceResponse;
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, StrBytes};
use kafka_protocol::records::{
    Compression, Record, RecordBatchDecoder, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};
use keyspace::command::{AuthCommand, Command};
use node::{Node, Question, Settings};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};
use store::Caller;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct Server {
    node: Node,
    _root: tempfile::TempDir,
    address: String,
}

impl Server {
    pub(crate) fn start() -> Server {
        let root = tempfile::tempdir_in(env!("CARGO_MANIFEST_DIR")).expect("a directory");
        let text = format!(
            "data-dir = '{}'\netcd = '127.0.0.1:0'\npeer = '127.0.0.1:0'\nadmin = '127.0.0.1:0'\n\
             kafka = '127.0.0.1:0'\nfront-ends = 1\nreserve-mib = 0\ncache-mib = 8\n",
            root.path().join("n1").display(),
        );
        let config = Settings::from_file(&text, "test", kafka::PROTOCOLS).expect("sound").resolve();
        let config = config.expect("consistent");
        let node = Node::start(&config, vec![kafka::service()]);
        let node = node.expect("the node starts");
        let give_up = Instant::now() + TIMEOUT;
        let address = loop {
            let core = node.handle().cluster().expect("the engine works");
            let addresses = core.addresses(node.handle().member_id()).expect("the engine works");
            if let Some(own) = addresses.into_iter().find(|own| own.face == "kafka") {
                break own.address;
            }
            assert!(Instant::now() < give_up, "the node does not say where it listens");
            std::thread::sleep(Duration::from_millis(10));
        };
        Server { node, _root: root, address }
    }

    /// Changes users and roles, one command after the other.
    pub(crate) fn change_accounts(&self, commands: impl IntoIterator<Item = AuthCommand>) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.expect("a runtime");
        for command in commands {
            let (caller, command) = (Some(Caller::Cluster), Command::Auth(command));
            let handle = self.node.handle();
            let written = handle.write_as(caller, clocks::GroupId::KEYSPACE, command, TIMEOUT);
            runtime.block_on(written).expect("it is committed");
        }
    }

    /// The entries of the logs that hold partitions.
    pub(crate) fn applied(&self) -> u64 {
        let groups = self.node.handle().cluster().and_then(|core| core.groups());
        let groups = groups.expect("the engine works").into_values();
        let of_topics = groups.filter(|group| group.kind == topics::CODE);
        of_topics.map(|group| self.node.handle().applied(group.id)).sum()
    }

    /// The calls that have failed, with their counts, as `/metrics` has them.
    pub(crate) fn failed_calls(&self) -> Vec<String> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let text = runtime.expect("a runtime").block_on(self.node.handle().metrics_text());
        let start = "quorate_call_errors_total{protocol=\"kafka\",call=";
        let counts = text.lines().filter_map(|line| line.strip_prefix(start));
        counts
            .filter(|line| !line.ends_with(" 0"))
            .map(|line| line.replace(['"', '}'], ""))
            .collect()
    }

    /// The lag of consumer groups in records, as `/metrics` has it.
    pub(crate) fn lags(&self) -> Vec<String> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let text = runtime.expect("a runtime").block_on(self.node.handle().metrics_text());
        let lags =
            text.lines().filter_map(|line| line.strip_prefix("quorate_consumer_lag_records"));
        lags.map(|line| line.replace(['"', '{', '}'], "")).collect()
    }

    /// The values that the console shows of a topic, from its start.
    pub(crate) fn shown_values(&self, topic: &str) -> Vec<String> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.expect("a runtime");
        let mut question = Question::named("topics.records");
        let parameters = [("topic", topic), ("offset", "0")];
        question.parameters = parameters.map(|(name, value)| (name.into(), value.into())).into();
        let mut values = Vec::new();
        loop {
            let asked = runtime.block_on(self.node.handle().ask_here(question.clone(), None));
            let page = asked.expect("it is readable").answers.remove(0).answer;
            let rows = page["rows"].as_array().into_iter().flatten();
            values.extend(rows.filter_map(|row| Some(row["value"]["text"].as_str()?.to_owned())));
            let Some(next) = page["next"].as_str() else { return values };
            question.parameters.insert("from".to_owned(), next.to_owned());
        }
    }

    pub(crate) fn connect(&self) -> Client {
        let stream = TcpStream::connect(&self.address).expect("it listens");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a time limit");
        stream.set_nodelay(true).expect("an option");
        Client { stream, sent: 0, answered: 0 }
    }

    /// A client, and a topic that it has created.
    pub(crate) fn with_topic(&self, topic: &str, partitions: i32) -> Client {
        let mut client = self.connect();
        assert_eq!(client.create(topic, partitions), 0);
        client
    }
}

/// A request in the version that is used here.
pub(crate) trait Call: Encodable + HeaderVersion {
    const KEY: ApiKey;
    const VERSION: i16;
    type Answer: Decodable + HeaderVersion;
}

macro_rules! calls {
    ($($call:ident $version:literal: $request:ident -> $answer:ident,)*) => {
        $(impl Call for $request {
            const KEY: ApiKey = ApiKey::$call;
            const VERSION: i16 = $version;
            type Answer = $answer;
        })*
    };
}

// The last versions with names of topics, and some old ones.
calls! {
    Produce 9: ProduceRequest -> ProduceResponse,
    Fetch 12: FetchRequest -> FetchResponse,
    ListOffsets 7: ListOffsetsRequest -> ListOffsetsResponse,
    Metadata 9: MetadataRequest -> MetadataResponse,
    OffsetCommit 8: OffsetCommitRequest -> OffsetCommitResponse,
    OffsetFetch 7: OffsetFetchRequest -> OffsetFetchResponse,
    JoinGroup 5: JoinGroupRequest -> JoinGroupResponse,
    Heartbeat 3: HeartbeatRequest -> HeartbeatResponse,
    LeaveGroup 2: LeaveGroupRequest -> LeaveGroupResponse,
    SyncGroup 3: SyncGroupRequest -> SyncGroupResponse,
    SaslHandshake 1: SaslHandshakeRequest -> SaslHandshakeResponse,
    ApiVersions 3: ApiVersionsRequest -> ApiVersionsResponse,
    CreateTopics 5: CreateTopicsRequest -> CreateTopicsResponse,
    DeleteRecords 2: DeleteRecordsRequest -> DeleteRecordsResponse,
    InitProducerId 4: InitProducerIdRequest -> InitProducerIdResponse,
    AddPartitionsToTxn 3: AddPartitionsToTxnRequest -> AddPartitionsToTxnResponse,
    AddOffsetsToTxn 3: AddOffsetsToTxnRequest -> AddOffsetsToTxnResponse,
    EndTxn 3: EndTxnRequest -> EndTxnResponse,
    ConsumerGroupHeartbeat 1:
        ConsumerGroupHeartbeatRequest -> ConsumerGroupHeartbeatResponse,
    ConsumerGroupDescribe 0: ConsumerGroupDescribeRequest -> ConsumerGroupDescribeResponse,
    WriteTxnMarkers 1: WriteTxnMarkersRequest -> WriteTxnMarkersResponse,
    TxnOffsetCommit 3: TxnOffsetCommitRequest -> TxnOffsetCommitResponse,
    SaslAuthenticate 1: SaslAuthenticateRequest -> SaslAuthenticateResponse,
    FindCoordinator 3: FindCoordinatorRequest -> FindCoordinatorResponse,
    DescribeGroups 5: DescribeGroupsRequest -> DescribeGroupsResponse,
    ListGroups 4: ListGroupsRequest -> ListGroupsResponse,
    DescribeConfigs 4: DescribeConfigsRequest -> DescribeConfigsResponse,
    CreatePartitions 3: CreatePartitionsRequest -> CreatePartitionsResponse,
    DescribeCluster 0: DescribeClusterRequest -> DescribeClusterResponse,
    DeleteTopics 5: DeleteTopicsRequest -> DeleteTopicsResponse,
    OffsetForLeaderEpoch 4: OffsetForLeaderEpochRequest -> OffsetForLeaderEpochResponse,
    DescribeLogDirs 4: DescribeLogDirsRequest -> DescribeLogDirsResponse,
    DeleteGroups 2: DeleteGroupsRequest -> DeleteGroupsResponse,
    OffsetDelete 0: OffsetDeleteRequest -> OffsetDeleteResponse,
    AlterConfigs 2: AlterConfigsRequest -> AlterConfigsResponse,
    IncrementalAlterConfigs 1: IncrementalAlterConfigsRequest -> IncrementalAlterConfigsResponse,
    DescribeAcls 3: DescribeAclsRequest -> DescribeAclsResponse,
    CreateAcls 3: CreateAclsRequest -> CreateAclsResponse,
    DeleteAcls 3: DeleteAclsRequest -> DeleteAclsResponse,
    ElectLeaders 2: ElectLeadersRequest -> ElectLeadersResponse,
    ListPartitionReassignments 0:
        ListPartitionReassignmentsRequest -> ListPartitionReassignmentsResponse,
    DescribeProducers 0: DescribeProducersRequest -> DescribeProducersResponse,
    DescribeTransactions 0: DescribeTransactionsRequest -> DescribeTransactionsResponse,
    ListTransactions 1: ListTransactionsRequest -> ListTransactionsResponse,
    DescribeClientQuotas 1: DescribeClientQuotasRequest -> DescribeClientQuotasResponse,
    AlterClientQuotas 1: AlterClientQuotasRequest -> AlterClientQuotasResponse,
    DescribeUserScramCredentials 0:
        DescribeUserScramCredentialsRequest -> DescribeUserScramCredentialsResponse,
}

pub(crate) struct Client {
    pub(crate) stream: TcpStream,
    /// Numbers of the next request and of the next answer.
    sent: i32,
    answered: i32,
}

impl Client {
    pub(crate) fn ask<C: Call>(&mut self, call: C) -> C::Answer {
        self.ask_in(C::VERSION, &call)
    }

    pub(crate) fn ask_in<C: Call>(&mut self, version: i16, call: &C) -> C::Answer {
        self.send_in(version, call);
        self.receive_in::<C>(version)
    }

    pub(crate) fn send<C: Call>(&mut self, call: &C) {
        self.send_in(C::VERSION, call);
    }

    fn send_in<C: Call>(&mut self, version: i16, call: &C) {
        let frame = frame_in(version, call, self.sent);
        self.sent += 1;
        self.stream.write_all(&frame).expect("it listens");
    }

    /// Sends requests so that they arrive together.
    pub(crate) fn send_all<C: Call>(&mut self, calls: &[C]) {
        let frames = calls.iter().zip(self.sent..).flat_map(|(call, number)| frame(call, number));
        self.stream.write_all(&frames.collect::<Vec<u8>>()).expect("it listens");
        self.sent += i32::try_from(calls.len()).expect("they are few");
    }

    /// The answer to the oldest request without one.
    pub(crate) fn receive<C: Call>(&mut self) -> C::Answer {
        self.receive_in::<C>(C::VERSION)
    }

    fn receive_in<C: Call>(&mut self, version: i16) -> C::Answer {
        let mut length = [0; 4];
        self.stream.read_exact(&mut length).expect("an answer comes");
        let mut answer = vec![0; u32::from_be_bytes(length) as usize];
        self.stream.read_exact(&mut answer).expect("it is whole");
        let mut answer = Bytes::from(answer);
        let header = C::Answer::header_version(version);
        let header = ResponseHeader::decode(&mut answer, header).expect("a header");
        assert_eq!(header.correlation_id, self.answered);
        self.answered += 1;
        let read = C::Answer::decode(&mut answer, version).expect("an answer");
        assert!(answer.is_empty(), "{} bytes follow the answer", answer.len());
        read
    }

    /// Whether the server closes the connection without another word.
    pub(crate) fn is_dismissed(&mut self) -> bool {
        let mut rest = Vec::new();
        match self.stream.read_to_end(&mut rest) {
            Ok(_) => rest.is_empty(),
            Err(error) => error.kind() == std::io::ErrorKind::ConnectionReset,
        }
    }

    /// Returns the error code.
    pub(crate) fn create(&mut self, topic: &str, partitions: i32) -> i16 {
        self.create_with(topic, partitions, &[])
    }

    /// With settings, by name.
    pub(crate) fn create_with(
        &mut self,
        topic: &str,
        partitions: i32,
        settings: &[(&str, &str)],
    ) -> i16 {
        let setting = |(name, value): &(&str, &str)| {
            CreatableTopicConfig::default().with_name(text(name)).with_value(Some(text(value)))
        };
        let topic = CreatableTopic::default()
            .with_name(name(topic))
            .with_num_partitions(partitions)
            .with_replication_factor(-1)
            .with_configs(settings.iter().map(setting).collect());
        let created = self.ask(CreateTopicsRequest::default().with_topics(vec![topic]));
        created.topics[0].error_code
    }

    pub(crate) fn produce(&mut self, produce: ProduceRequest) -> PartitionProduceResponse {
        let mut answer = self.ask(produce);
        answer.responses.remove(0).partition_responses.remove(0)
    }

    /// Reads a partition from an offset on, without waiting.
    pub(crate) fn fetch(&mut self, topic: &str, offset: i64) -> PartitionData {
        let mut answer = self.ask(fetch(topic, offset));
        answer.responses.remove(0).partitions.remove(0)
    }

    /// The values that a consumer reads, aborted ones included.
    pub(crate) fn values(&mut self, topic: &str, offset: i64) -> Vec<String> {
        let read = self.fetch(topic, offset);
        assert_eq!(read.error_code, 0);
        values(&read)
    }
}

/// The bytes of a request.
pub(crate) fn frame<C: Call>(call: &C, correlation_id: i32) -> Vec<u8> {
    frame_in(C::VERSION, call, correlation_id)
}

fn frame_in<C: Call>(version: i16, call: &C, correlation_id: i32) -> Vec<u8> {
    let header = RequestHeader::default()
        .with_request_api_key(C::KEY as i16)
        .with_request_api_version(version)
        .with_client_id(Some("test".into()))
        .with_correlation_id(correlation_id);
    let mut frame = BytesMut::new();
    frame.put_i32(0);
    header.encode(&mut frame, C::header_version(version)).expect("a sound header");
    call.encode(&mut frame, version).expect("a sound request");
    let length = u32::try_from(frame.len() - 4).expect("short");
    frame[..4].copy_from_slice(&length.to_be_bytes());
    frame.to_vec()
}

pub(crate) fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

pub(crate) fn name(topic: &str) -> TopicName {
    text(topic).into()
}

/// One instance of a producer, and the number of its next record. -1 stands for none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Producer {
    pub(crate) id: i64,
    pub(crate) epoch: i16,
    pub(crate) sequence: i32,
    pub(crate) is_transactional: bool,
}

pub(crate) const ANYONE: Producer =
    Producer { id: -1, epoch: -1, sequence: -1, is_transactional: false };

/// A batch with these values.
pub(crate) fn batch(producer: Producer, values: &[&str]) -> Bytes {
    batch_at(1_700_000_000_000, producer, values)
}

/// The same, with times from this one on.
pub(crate) fn batch_at(time_ms: i64, producer: Producer, values: &[&str]) -> Bytes {
    let record = |(number, value): (i32, &&str)| Record {
        transactional: producer.is_transactional,
        control: false,
        delete_horizon: false,
        partition_leader_epoch: -1,
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        timestamp_type: TimestampType::Creation,
        offset: number.into(),
        sequence: producer.sequence + number,
        timestamp: time_ms + i64::from(number),
        key: None,
        value: Some(Bytes::copy_from_slice(value.as_bytes())),
        headers: IndexMap::new(),
    };
    let records: Vec<Record> = (0..).zip(values).map(record).collect();
    let options = RecordEncodeOptions { version: 2, compression: Compression::None };
    let mut out = BytesMut::new();
    RecordBatchEncoder::encode(&mut out, &records, &options).expect("sound records");
    out.freeze()
}

/// A request to append a batch to partition 0.
pub(crate) fn produce(topic: &str, batch: Bytes) -> ProduceRequest {
    let partition = PartitionProduceData::default().with_index(0).with_records(Some(batch));
    let topic =
        TopicProduceData::default().with_name(name(topic)).with_partition_data(vec![partition]);
    ProduceRequest::default().with_acks(-1).with_timeout_ms(10_000).with_topic_data(vec![topic])
}

pub(crate) fn fetch(topic: &str, offset: i64) -> FetchRequest {
    let partition = FetchPartition::default()
        .with_fetch_offset(offset)
        .with_current_leader_epoch(-1)
        .with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default().with_topic(name(topic)).with_partitions(vec![partition]);
    FetchRequest::default().with_max_bytes(1 << 20).with_topics(vec![topic])
}

/// The values of all records but markers.
pub(crate) fn values(read: &PartitionData) -> Vec<String> {
    let mut batches = read.records.clone().unwrap_or_default();
    let sets = RecordBatchDecoder::decode_all(&mut batches).expect("sound batches");
    let records = sets.into_iter().flat_map(|set| set.records).filter(|record| !record.control);
    let text = |value: Bytes| String::from_utf8(value.to_vec()).expect("a text");
    records.map(|record| text(record.value.unwrap_or_default())).collect()
}
