//! Outgoing: replies, and the bodies that stream to clients.
//!
//! Invariants: a body that cannot be completed breaks its connection, so a client never takes a
//! part for the whole. A large body counts as clients' memory until its last byte is sent, and a
//! client that does not read it is disconnected.

use crate::front_end::{Connection, Memory};
use crate::limits::{READS_AHEAD, SILENCE, SMALL_REPLY_BYTES};
use crate::refusal::{Refusal, Result};
use crate::wire::checksums;
use crate::wire::xml::Xml;
use bytes::Bytes;
use files::checksum::Checksum;
use http_body::{Body, Frame, SizeHint};
use hyper::header::{HeaderName, HeaderValue};
use hyper::{Response, StatusCode};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

pub(crate) struct Reply(pub(crate) Response<ReplyBody>);

impl Reply {
    pub(crate) fn empty() -> Reply {
        Reply::of(ReplyBody::whole(Bytes::new()))
    }

    pub(crate) fn of(body: ReplyBody) -> Reply {
        Reply(Response::new(body))
    }

    pub(crate) fn xml(
        connection: &Connection,
        root: &str,
        fill: impl FnOnce(&mut Xml),
    ) -> Result<Reply> {
        let text = Bytes::from(Xml::document(root, fill));
        let body = if text.len() < SMALL_REPLY_BYTES {
            ReplyBody::whole(text)
        } else {
            let (outflow, body) =
                Outflow::new(connection, text.len() as u64, connection.reserve(text.len())?);
            tokio::spawn(async move {
                if outflow.send(vec![text]).await {
                    outflow.finish().await;
                }
            });
            body
        };
        Ok(Reply::of(body).with("content-type", "application/xml"))
    }

    pub(crate) fn refusal(refusal: &Refusal, request_id: &str) -> Reply {
        let text = Xml::document("Error", |xml| {
            xml.text("Code", refusal.code)
                .text("Message", &refusal.text)
                .text("RequestId", request_id);
        });
        let reply = Reply::of(ReplyBody::whole(text.into())).status(refusal.status());
        reply.with("content-type", "application/xml")
    }

    pub(crate) fn status(mut self, status: StatusCode) -> Reply {
        *self.0.status_mut() = status;
        self
    }

    /// Sets a header. One that HTTP cannot carry is left out.
    pub(crate) fn with(mut self, name: &str, value: impl AsRef<[u8]>) -> Reply {
        if let (Ok(name), Ok(value)) =
            (HeaderName::try_from(name), HeaderValue::from_bytes(value.as_ref()))
        {
            self.0.headers_mut().insert(name, value);
        }
        self
    }

    pub(crate) fn etag(self, etag: &str) -> Reply {
        self.with("etag", format!("\"{etag}\""))
    }

    pub(crate) fn checksum(self, checksum: Option<&Checksum>) -> Reply {
        let Some(checksum) = checksum else { return self };
        self.with(&checksums::header_name(checksum.algorithm()), checksums::text(checksum))
    }

    pub(crate) fn checksum_type(self, checksum: Option<&Checksum>) -> Reply {
        let Some(checksum) = checksum else { return self };
        self.with("x-amz-checksum-type", checksums::type_name(checksum.parts > 0))
    }
}

/// A body of a known length.
pub(crate) struct ReplyBody {
    left: u64,
    first: Option<Bytes>,
    later: Option<UnboundedReceiver<Bytes>>,
}

impl ReplyBody {
    pub(crate) fn whole(bytes: Bytes) -> ReplyBody {
        ReplyBody { left: bytes.len() as u64, first: Some(bytes), later: None }
    }
}

impl Body for ReplyBody {
    type Data = Bytes;
    type Error = &'static str;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<std::result::Result<Frame<Bytes>, Self::Error>>> {
        if self.left == 0 {
            return Poll::Ready(None);
        }
        let next = match &mut self.later {
            Some(later) => ready!(later.poll_recv(context)),
            None => self.first.take(),
        };
        self.left -= next.as_ref().map_or(0, |bytes| bytes.len() as u64);
        Poll::Ready(Some(next.map(Frame::data).ok_or("the rest of the file cannot be read")))
    }

    fn is_end_stream(&self) -> bool {
        self.left == 0
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.left)
    }
}

/// Feeds a [`ReplyBody`]. If it is dropped before all bytes are sent, the body fails.
pub(crate) struct Outflow {
    connection: Connection,
    /// Bounded by `room`.
    sender: UnboundedSender<Bytes>,
    room: Arc<Semaphore>,
    _memory: Memory,
}

/// Bytes that keep their room until hyper has written them.
struct Held {
    bytes: Bytes,
    _room: Arc<OwnedSemaphorePermit>,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Outflow {
    pub(crate) fn new(connection: &Connection, bytes: u64, memory: Memory) -> (Outflow, ReplyBody) {
        let (sender, later) = unbounded_channel();
        let room = Arc::new(Semaphore::new(READS_AHEAD as usize));
        let outflow = Outflow { connection: connection.clone(), sender, room, _memory: memory };
        (outflow, ReplyBody { left: bytes, first: None, later: Some(later) })
    }

    /// Returns whether the client is still there.
    pub(crate) async fn send(&self, pieces: Vec<Bytes>) -> bool {
        let Some(room) = self.room(1).await.map(Arc::new) else { return false };
        let held = |bytes| Bytes::from_owner(Held { bytes, _room: Arc::clone(&room) });
        pieces.into_iter().all(|bytes| self.sender.send(held(bytes)).is_ok())
    }

    /// Keeps the memory until all that was sent is written. A body that is incomplete fails first.
    pub(crate) async fn finish(mut self) {
        self.sender = unbounded_channel().0;
        self.room(READS_AHEAD).await;
    }

    async fn room(&self, reads: u32) -> Option<OwnedSemaphorePermit> {
        let room = timeout(SILENCE, Arc::clone(&self.room).acquire_many_owned(reads)).await;
        if room.is_err() {
            self.connection.disconnect.notify_one();
        }
        room.ok()?.ok()
    }
}
