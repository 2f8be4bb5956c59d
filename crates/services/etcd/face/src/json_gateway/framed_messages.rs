//! Reads messages in gRPC's framing: one byte for compression, four for the length.
//!
//! The frames come from our own services, so they are never compressed or too large.

use super::{error_json, json};
use bytes::{Buf, Bytes, BytesMut};
use http_body::Frame;
use prost_reflect::MessageDescriptor;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tonic::body::Body as ReplyBody;
use tonic::codegen::Body;
use tonic::{Code, Status};

const HEADER_BYTES: usize = 5;

pub(super) fn framed(message: &[u8]) -> Vec<u8> {
    let length = u32::try_from(message.len()).expect("requests are bounded");
    [&[0][..], &length.to_be_bytes(), message].concat()
}

/// The messages of a reply, and its final status.
pub(super) struct FramedMessages {
    body: ReplyBody,
    received: BytesMut,
    peeked: Option<Result<Bytes, Status>>,
    ended: bool,
}

impl FramedMessages {
    pub(super) fn new(body: ReplyBody) -> FramedMessages {
        FramedMessages { body, received: BytesMut::new(), peeked: None, ended: false }
    }

    /// Waits for the next message without taking it. Returns the code if the call fails instead.
    pub(super) async fn peek_failure(&mut self) -> Option<Code> {
        self.peeked = std::future::poll_fn(|context| self.poll_next(context)).await;
        self.peeked.as_ref()?.as_ref().err().map(Status::code)
    }

    /// The next message; `None` once the call has ended successfully.
    pub(super) fn poll_next(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Bytes, Status>>> {
        if self.peeked.is_some() {
            return Poll::Ready(self.peeked.take());
        }
        loop {
            if let Some(message) = self.take() {
                return Poll::Ready(Some(Ok(message)));
            }
            if self.ended {
                return Poll::Ready(None);
            }
            let failure = match ready!(Pin::new(&mut self.body).poll_frame(context)) {
                None => {
                    self.ended = true;
                    None
                }
                Some(Err(status)) => Some(status),
                Some(Ok(frame)) => match frame.into_data() {
                    Ok(data) => {
                        self.received.extend_from_slice(&data);
                        None
                    }
                    Err(frame) => frame
                        .trailers_ref()
                        .and_then(Status::from_header_map)
                        .filter(|status| status.code() != Code::Ok),
                },
            };
            if let Some(status) = failure {
                self.ended = true;
                return Poll::Ready(Some(Err(status)));
            }
        }
    }

    fn take(&mut self) -> Option<Bytes> {
        let header = self.received.get(..HEADER_BYTES)?;
        let length = u32::from_be_bytes(header[1..].try_into().expect("four bytes")) as usize;
        if self.received.len() < HEADER_BYTES + length {
            return None;
        }
        self.received.advance(HEADER_BYTES);
        Some(self.received.split_to(length).freeze())
    }
}

/// The messages of a stream as JSON, one in each line.
pub(super) struct JsonLines {
    messages: FramedMessages,
    output: MessageDescriptor,
}

impl JsonLines {
    pub(super) fn new(messages: FramedMessages, output: MessageDescriptor) -> JsonLines {
        JsonLines { messages, output }
    }
}

impl Body for JsonLines {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Some(message) = ready!(self.messages.poll_next(context)) else {
            return Poll::Ready(None);
        };
        let line = match message.and_then(|message| json(&self.output, message)) {
            Ok((text, _)) => [b"{\"result\":", &text[..], b"}\n"].concat(),
            Err(status) => format!("{{\"error\":{}}}\n", error_json(&status)).into_bytes(),
        };
        Poll::Ready(Some(Ok(Frame::data(Bytes::from(line)))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn messages_are_found_however_the_bytes_come() {
        let bytes = [framed(b"one"), framed(b""), framed(b"three")].concat();
        let body = ReplyBody::new(axum::body::Body::from(bytes));
        let mut messages = FramedMessages::new(body);
        for expected in [&b"one"[..], b"", b"three"] {
            let message = std::future::poll_fn(|context| messages.poll_next(context)).await;
            assert_eq!(message.expect("one more").expect("sound"), expected);
        }
        assert!(std::future::poll_fn(|context| messages.poll_next(context)).await.is_none());
    }
}
