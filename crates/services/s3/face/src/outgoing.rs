//! Outgoing: replies, and the bodies that stream to clients.
//!
//! Invariants: a body that cannot be completed breaks its connection, so a client never takes a
//! part for the whole. A large body counts as clients' memory until its last byte is sent, and a
//! client that does not read it is disconnected.

use crate::error_document::{self, Subject};
use crate::front_end::{Connection, Memory};
use crate::limits::{SILENCE, SMALL_REPLY_BYTES};
use crate::refusal::{Refusal, Result};
use crate::wire::head::escape;
use crate::wire::xml::Xml;
use crate::wire::{checksums, dates};
use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use hyper::header::{HeaderName, HeaderValue};
use hyper::{Response, StatusCode};
use s3_files::Expiry;
use s3_files::checksum::Checksum;
use s3_files::exchange::Answer;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::watch;
use tokio::time::timeout;

/// The standard headers of replies, as S3 spells them. Version 1 of AWS's SDK for Java compares
/// their case. Other names stay in lower case, because clients take the keys of metadata from them.
pub(crate) const SPELLED_HEADERS: &[&str] = &[
    "Accept-Ranges",
    "Access-Control-Allow-Credentials",
    "Access-Control-Allow-Headers",
    "Access-Control-Allow-Methods",
    "Access-Control-Allow-Origin",
    "Access-Control-Expose-Headers",
    "Access-Control-Max-Age",
    "Cache-Control",
    "Connection",
    "Content-Disposition",
    "Content-Encoding",
    "Content-Language",
    "Content-Length",
    "Content-Range",
    "Content-Security-Policy",
    "Content-Type",
    "Cross-Origin-Resource-Policy",
    "Date",
    "ETag",
    "Expires",
    "Last-Modified",
    "Location",
    "Vary",
    "X-Content-Type-Options",
];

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
        Reply::document(connection, Xml::document(root, fill).into())
    }

    /// With XML that is written already.
    pub(crate) fn document(connection: &Connection, text: Bytes) -> Result<Reply> {
        let body = if text.len() < SMALL_REPLY_BYTES {
            ReplyBody::whole(text)
        } else {
            let memory = connection.reserve(text.len())?;
            let (outflow, body) = Outflow::new(connection, text.len() as u64);
            outflow.send(vec![text], memory);
            tokio::spawn(outflow.finish());
            body
        };
        Ok(Reply::of(body).with("content-type", "application/xml"))
    }

    pub(crate) fn refusal(
        refusal: &Refusal,
        subject: &Subject,
        request_id: &str,
        host_id: &str,
    ) -> Reply {
        let text = error_document::write(refusal, subject, request_id, host_id);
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

    pub(crate) fn optional(self, name: &str, value: Option<impl AsRef<[u8]>>) -> Reply {
        match value {
            Some(value) => self.with(name, value),
            None => self,
        }
    }

    /// Describes the file that a decision has written.
    pub(crate) fn written(self, answer: &Answer) -> Reply {
        let Some(file) = &answer.file else { return self };
        let reply = self.etag(&file.etag).expiration(answer.expiry.as_ref());
        reply.checksum(file.checksum.as_ref()).checksum_type(file.checksum.as_ref())
    }

    /// Of a file.
    pub(crate) fn expiration(self, expiry: Option<&Expiry>) -> Reply {
        let Some(Expiry { date_ms, rule }) = expiry else { return self };
        let (date, rule) = (dates::http(*date_ms), escape(rule));
        self.with("x-amz-expiration", format!("expiry-date=\"{date}\", rule-id=\"{rule}\""))
    }

    /// Of an upload.
    pub(crate) fn abort_date(self, expiry: Option<&Expiry>) -> Reply {
        let Some(Expiry { date_ms, rule }) = expiry else { return self };
        self.with("x-amz-abort-date", dates::http(*date_ms)).with("x-amz-abort-rule-id", rule)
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
        Poll::Ready(Some(next.map(Frame::data).ok_or("the rest of the object cannot be read")))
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
    /// Bounded by the memory that each piece brings.
    sender: UnboundedSender<Bytes>,
    /// The reads that hyper has not written yet. Each written piece wakes its receivers.
    unwritten: watch::Sender<usize>,
}

/// The pieces of one read keep its memory until the last one is written.
struct Read {
    _memory: Memory,
    unwritten: watch::Sender<usize>,
}

struct Piece {
    bytes: Bytes,
    read: Arc<Read>,
}

impl AsRef<[u8]> for Piece {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Piece {
    fn drop(&mut self) {
        self.read.unwritten.send_modify(|_| {});
    }
}

impl Drop for Read {
    fn drop(&mut self) {
        self.unwritten.send_modify(|reads| *reads -= 1);
    }
}

impl Outflow {
    pub(crate) fn new(connection: &Connection, bytes: u64) -> (Outflow, ReplyBody) {
        let (sender, later) = unbounded_channel();
        let unwritten = watch::Sender::default();
        let outflow = Outflow { connection: connection.clone(), sender, unwritten };
        (outflow, ReplyBody { left: bytes, first: None, later: Some(later) })
    }

    /// Sends the pieces of one read. Returns whether the client is still there.
    pub(crate) fn send(&self, pieces: Vec<Bytes>, memory: Memory) -> bool {
        self.unwritten.send_modify(|reads| *reads += 1);
        let read = Arc::new(Read { _memory: memory, unwritten: self.unwritten.clone() });
        pieces.into_iter().all(|bytes| {
            self.sender.send(Bytes::from_owner(Piece { bytes, read: Arc::clone(&read) })).is_ok()
        })
    }

    /// Waits until at most so many reads are unwritten. Disconnects a client that takes no piece
    /// for too long, and then returns `false`.
    pub(crate) async fn wait_for(&self, reads: usize) -> bool {
        let mut unwritten = self.unwritten.subscribe();
        while *unwritten.borrow_and_update() > reads {
            if timeout(SILENCE, unwritten.changed()).await.is_err() {
                self.connection.disconnect.notify_one();
                return false;
            }
        }
        true
    }

    /// Watches the client until all that was sent is written. An incomplete body fails first.
    pub(crate) async fn finish(mut self) {
        self.sender = unbounded_channel().0;
        self.wait_for(0).await;
    }
}
