//! A connection to one member that speaks Kafka's protocol.
//!
//! Requests may be sent ahead: the answers come in the same order. Not here: which member to ask
//! (`kafka_routes` for load, `topic_contact` for commands).

use std::fmt;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, ApiKey, CreatePartitionsRequest,
    CreatePartitionsResponse, CreateTopicsRequest, CreateTopicsResponse, DeleteTopicsRequest,
    DeleteTopicsResponse, DescribeConfigsRequest, DescribeConfigsResponse, EndTxnRequest,
    EndTxnResponse, FetchRequest, FetchResponse, FindCoordinatorRequest, FindCoordinatorResponse,
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse, InitProducerIdRequest,
    InitProducerIdResponse, ListOffsetsRequest, ListOffsetsResponse, MetadataRequest,
    MetadataResponse, OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest,
    OffsetFetchResponse, ProduceRequest, ProduceResponse, RequestHeader, ResponseHeader,
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, StrBytes};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::client_access::{ClientAccess, Stream};

/// Time limit for a connection, and for a request and its answer, under load.
pub const ANSWERED_WITHIN: Duration = Duration::from_secs(1);

/// Largest answer.
const ANSWER_BYTES_MAX: usize = 64 << 20;

/// A request, in the version that is used here.
pub trait Call: Encodable + HeaderVersion {
    const KEY: ApiKey;
    const VERSION: i16;
    type Answer: Decodable + HeaderVersion;
}

macro_rules! calls {
    ($($request:ty, $key:ident, $version:literal, $answer:ty;)*) => {
        $(impl Call for $request {
            const KEY: ApiKey = ApiKey::$key;
            const VERSION: i16 = $version;
            type Answer = $answer;
        })*
    };
}

// Later versions name topics by id, or have brokers add partitions to transactions.
calls! {
    ProduceRequest, Produce, 9, ProduceResponse;
    FetchRequest, Fetch, 12, FetchResponse;
    MetadataRequest, Metadata, 10, MetadataResponse;
    CreateTopicsRequest, CreateTopics, 5, CreateTopicsResponse;
    FindCoordinatorRequest, FindCoordinator, 3, FindCoordinatorResponse;
    InitProducerIdRequest, InitProducerId, 4, InitProducerIdResponse;
    AddPartitionsToTxnRequest, AddPartitionsToTxn, 3, AddPartitionsToTxnResponse;
    EndTxnRequest, EndTxn, 3, EndTxnResponse;
    DeleteTopicsRequest, DeleteTopics, 5, DeleteTopicsResponse;
    CreatePartitionsRequest, CreatePartitions, 3, CreatePartitionsResponse;
    IncrementalAlterConfigsRequest, IncrementalAlterConfigs, 1, IncrementalAlterConfigsResponse;
    DescribeConfigsRequest, DescribeConfigs, 4, DescribeConfigsResponse;
    ListOffsetsRequest, ListOffsets, 6, ListOffsetsResponse;
    OffsetCommitRequest, OffsetCommit, 8, OffsetCommitResponse;
    OffsetFetchRequest, OffsetFetch, 7, OffsetFetchResponse;
    SaslHandshakeRequest, SaslHandshake, 1, SaslHandshakeResponse;
    SaslAuthenticateRequest, SaslAuthenticate, 2, SaslAuthenticateResponse;
}

/// Why a request did not succeed, by what the client does next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Failure {
    /// Repeat it, perhaps at another member. It may have taken effect.
    Retry(String),
    /// The member refused it for good.
    Refused(ResponseError),
    /// The answer holds what cannot be there.
    Damaged(String),
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::Retry(why) | Failure::Damaged(why) => f.write_str(why),
            Failure::Refused(error) => error.fmt(f),
        }
    }
}

/// Reads an error code.
pub fn succeeded(code: i16) -> Result<(), Failure> {
    match ResponseError::try_from_code(code) {
        None => Ok(()),
        // An earlier request of the same transaction is under way.
        Some(error) if error.is_retriable() || error == ResponseError::ConcurrentTransactions => {
            Err(Failure::Retry(error.to_string()))
        }
        Some(error) => Err(Failure::Refused(error)),
    }
}

fn retry(error: impl fmt::Display) -> Failure {
    Failure::Retry(error.to_string())
}

#[derive(Debug)]
pub struct KafkaConnection {
    stream: Box<dyn Stream>,
    /// Time limit for a request and its answer.
    answered_within: Duration,
    received: BytesMut,
    /// Numbers of the next request and of the next answer.
    sent: i32,
    answered: i32,
}

impl KafkaConnection {
    /// Connects without TLS and user.
    ///
    /// # Errors
    /// Always [`Failure::Retry`], as those of all methods but [`KafkaConnection::open_by`].
    pub async fn open(address: &str) -> Result<KafkaConnection, Failure> {
        KafkaConnection::connect(&ClientAccess::default(), address, ANSWERED_WITHIN).await
    }

    /// Connects with the TLS settings of `access`, and logs in if there is a user.
    ///
    /// # Errors
    /// [`Failure::Refused`] if the password is wrong.
    pub async fn open_by(
        access: &ClientAccess,
        address: &str,
        answered_within: Duration,
    ) -> Result<KafkaConnection, Failure> {
        let mut connection = KafkaConnection::connect(access, address, answered_within).await?;
        if let Some((name, password)) = access.user() {
            connection.log_in(name, password).await?;
        }
        Ok(connection)
    }

    async fn connect(
        access: &ClientAccess,
        address: &str,
        answered_within: Duration,
    ) -> Result<KafkaConnection, Failure> {
        let connecting = tokio::time::timeout(ANSWERED_WITHIN, access.stream(address));
        let stream = connecting.await.map_err(retry)?.map_err(retry)?;
        let received = BytesMut::new();
        Ok(KafkaConnection { stream, answered_within, received, sent: 0, answered: 0 })
    }

    /// By SASL PLAIN (RFC 4616).
    async fn log_in(&mut self, name: &str, password: &str) -> Result<(), Failure> {
        let mechanism = StrBytes::from_static_str("PLAIN");
        let answer = self.ask(&SaslHandshakeRequest::default().with_mechanism(mechanism)).await?;
        succeeded(answer.error_code)?;
        let message = format!("\0{name}\0{password}").into_bytes();
        let proof = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
        succeeded(self.ask(&proof).await?.error_code)
    }

    /// Sends a request and waits for its answer. No other may be under way.
    pub async fn ask<C: Call>(&mut self, call: &C) -> Result<C::Answer, Failure> {
        assert_eq!(self.sent, self.answered, "the next answer is that of another request");
        self.send(call).await?;
        tokio::time::timeout(self.answered_within, self.receive::<C>()).await.map_err(retry)?
    }

    pub async fn send<C: Call>(&mut self, call: &C) -> Result<(), Failure> {
        let header = RequestHeader::default()
            .with_request_api_key(C::KEY as i16)
            .with_request_api_version(C::VERSION)
            .with_correlation_id(self.sent);
        let mut frame = BytesMut::new();
        frame.put_i32(0);
        header.encode(&mut frame, C::header_version(C::VERSION)).map_err(retry)?;
        call.encode(&mut frame, C::VERSION).map_err(retry)?;
        let length = i32::try_from(frame.len() - 4).map_err(retry)?;
        frame[..4].copy_from_slice(&length.to_be_bytes());
        self.sent += 1;
        let writing = tokio::time::timeout(ANSWERED_WITHIN, self.stream.write_all(&frame));
        writing.await.map_err(retry)?.map_err(retry)
    }

    /// The answer to the oldest request without one. A call that is dropped loses nothing.
    pub async fn receive<C: Call>(&mut self) -> Result<C::Answer, Failure> {
        let mut frame = loop {
            if let Some(frame) = self.next_frame()? {
                break frame;
            }
            if self.stream.read_buf(&mut self.received).await.map_err(retry)? == 0 {
                return Err(retry("the node closed the connection"));
            }
        };
        let header_version = C::Answer::header_version(C::VERSION);
        let header = ResponseHeader::decode(&mut frame, header_version).map_err(retry)?;
        if header.correlation_id != self.answered {
            return Err(retry("the node answered another request"));
        }
        self.answered += 1;
        C::Answer::decode(&mut frame, C::VERSION).map_err(retry)
    }

    fn next_frame(&mut self) -> Result<Option<Bytes>, Failure> {
        let Some(length) = self.received.first_chunk::<4>() else { return Ok(None) };
        let length = usize::try_from(i32::from_be_bytes(*length)).unwrap_or(usize::MAX);
        if length > ANSWER_BYTES_MAX {
            return Err(retry("the node's answer is too long"));
        }
        if self.received.len() < 4 + length {
            return Ok(None);
        }
        Ok(Some(self.received.split_to(4 + length).split_off(4).freeze()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_repeat_what_may_succeed_later() {
        assert_eq!(succeeded(0), Ok(()));
        for later in [6, 7, 51, 56] {
            assert!(matches!(succeeded(later), Err(Failure::Retry(_))), "{later}");
        }
        let stuck = ResponseError::OutOfOrderSequenceNumber;
        assert_eq!(succeeded(45), Err(Failure::Refused(stuck)));
    }
}
