//! Bulkhead for large replies: encoded in parts on another thread, and sent as the client reads.
//!
//! Invariant: each part has a share of the memory that the work for all clients may take, until its
//! last byte was sent. A reply without room is refused at once, so that no client waits for slow
//! ones, and a client that takes nothing for a while loses the rest. Small replies are not counted;
//! the number of calls limits them.

use super::limits::{ENCODINGS, LARGE_REPLY_BYTES, REPLY_PART_BYTES, STALLED_READER};
use super::refusal;
use super::streamed_reply::SLOW_READER;
use crate::wire::{mvccpb, pb};
use bytes::{BufMut, Bytes, BytesMut};
use flate2::Compression;
use flate2::write::GzEncoder;
use http_body::Frame;
use memory::{Pool, Share, Shortage};
use prost::Message;
use std::collections::VecDeque;
use std::io::Write;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tonic::body::Body as ReplyBody;
use tonic::codegen::Body;
use tonic::codegen::http::{HeaderMap, HeaderValue, Response};
use tonic::{Response as Reply, Status};

/// A message that can be sent as several ones: their encodings, one after the other, are that of
/// the whole.
pub(super) trait Divisible: Message + Default + Sized + 'static {
    /// Parts of about [`REPLY_PART_BYTES`], at least one.
    fn parts(self) -> Vec<Self>;

    /// The reply with this message, if there is memory for it. Encodes a large one.
    fn encoded(self, memory: &Arc<Pool>) -> Result<Reply<Self>, Shortage> {
        if self.encoded_len() < LARGE_REPLY_BYTES {
            return Ok(Reply::new(self));
        }
        LargeReply::of(memory, self).map(LargeReply::into_reply)
    }
}

/// An encoded message, in parts. It travels with the reply to [`send`].
#[derive(Clone, Debug, Default)]
pub(super) struct LargeReply {
    /// Each is an encoded message too.
    parts: VecDeque<Bytes>,
    bytes: usize,
}

/// Put into a request whose caller takes the [`LargeReply`] out of the reply itself.
#[derive(Clone, Copy, Debug)]
pub(super) struct TakesParts;

/// A part and its memory.
struct Held {
    bytes: Vec<u8>,
    _share: Share,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl LargeReply {
    /// Encodes a whole message.
    fn of<T: Divisible>(memory: &Arc<Pool>, message: T) -> Result<LargeReply, Shortage> {
        let mut reply = LargeReply::default();
        message.parts().into_iter().try_for_each(|part| reply.push(memory, &part))?;
        Ok(reply)
    }

    /// Adds a part.
    pub(super) fn push(&mut self, memory: &Arc<Pool>, part: &impl Message) -> Result<(), Shortage> {
        let bytes = part.encoded_len();
        let share = memory.reserve(bytes)?;
        self.bytes += bytes;
        let held = Held { bytes: part.encode_to_vec(), _share: share };
        self.parts.push_back(Bytes::from_owner(held));
        Ok(())
    }

    /// The reply that carries this one.
    pub(super) fn into_reply<T: Default>(self) -> Reply<T> {
        let mut reply = Reply::new(T::default());
        reply.extensions_mut().insert(self);
        reply
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The size of the largest part.
    pub(super) fn part_bytes(&self) -> usize {
        self.parts.iter().map(Bytes::len).max().unwrap_or(0)
    }

    /// Compresses the whole into one part. Its parts are freed meanwhile.
    fn compressed(self, memory: &Arc<Pool>) -> Result<LargeReply, Status> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::new(GZIP_LEVEL));
        let failed = |error| Status::internal(format!("Error compressing: {error}"));
        for part in self.parts {
            encoder.write_all(&part).map_err(failed)?;
        }
        let part = encoder.finish().map_err(failed)?;
        let (bytes, share) = (part.len(), memory.reserve(part.len()).map_err(no_memory)?);
        let part = Bytes::from_owner(Held { bytes: part, _share: share });
        Ok(LargeReply { parts: [part].into(), bytes })
    }
}

/// As the gRPC library compresses small replies.
const GZIP_LEVEL: u32 = 6;

/// Returns a reply that may be large, if there is memory for it.
///
/// # Errors
/// The memory is taken; the client may try again later.
pub(super) async fn reply<T: Divisible>(
    memory: &Arc<Pool>,
    message: T,
) -> Result<Reply<T>, Status> {
    if message.encoded_len() < LARGE_REPLY_BYTES {
        return Ok(Reply::new(message));
    }
    let memory = Arc::clone(memory);
    elsewhere(move || message.encoded(&memory).map_err(no_memory)).await
}

/// Encodes on another thread. Only a few do at a time, so that other work finds a free one.
pub(super) async fn elsewhere<T: Send + 'static>(
    encode: impl FnOnce() -> Result<T, Status> + Send + 'static,
) -> Result<T, Status> {
    static PLACES: Semaphore = Semaphore::const_new(ENCODINGS);
    let _place = PLACES.acquire().await.expect("it is never closed");
    let encoded = tokio::task::spawn_blocking(encode).await;
    encoded.unwrap_or_else(|error| {
        Err(Status::internal(format!("quorate: the encoding of a reply died: {error}")))
    })
}

/// Names the limit, because an operator can raise it.
pub(super) fn no_memory(shortage: Shortage) -> Status {
    let text = format!("quorate: there is no memory for this answer: {shortage} (clients-mib)");
    Status::resource_exhausted(text)
}

/// Gives a response the body of the large reply that it carries, if any.
pub(super) async fn send(
    memory: &Arc<Pool>,
    mut response: Response<ReplyBody>,
) -> Response<ReplyBody> {
    let Some(mut large) = response.extensions_mut().remove::<LargeReply>() else {
        return response;
    };
    let is_compressed = response.headers().contains_key("grpc-encoding");
    if is_compressed {
        let memory = Arc::clone(memory);
        large = match elsewhere(move || large.compressed(&memory)).await {
            Ok(compressed) => compressed,
            Err(status) => return status.into_http(),
        };
    }
    let Ok(length) = u32::try_from(large.bytes()) else {
        return Status::out_of_range("quorate: the answer is longer than 4 GiB").into_http();
    };
    let mut header = BytesMut::with_capacity(5);
    header.put_u8(is_compressed.into());
    header.put_u32(length);
    let body = GrpcBody { header: Some(header.freeze()), parts: Waiting::new(large), ended: false };
    response.map(|_| ReplyBody::new(body))
}

/// The parts that the client has not taken yet.
pub(super) struct Waiting {
    queue: Arc<Mutex<Queue>>,
    /// Ends with the reply.
    _watch: JoinSet<()>,
}

#[derive(Default)]
struct Queue {
    parts: VecDeque<Bytes>,
    taken: usize,
    is_cut_off: bool,
}

impl Waiting {
    pub(super) fn new(reply: LargeReply) -> Waiting {
        Waiting::patient(STALLED_READER, reply)
    }

    /// Frees the parts if none is taken for so long.
    fn patient(timeout: Duration, reply: LargeReply) -> Waiting {
        let queue = Arc::new(Mutex::new(Queue { parts: reply.parts, ..Queue::default() }));
        let mut watch = JoinSet::new();
        let watched = Arc::clone(&queue);
        watch.spawn(async move {
            let mut before = 0;
            loop {
                tokio::time::sleep(timeout).await;
                let mut queue = lock(&watched);
                if queue.taken == before {
                    queue.is_cut_off = !queue.parts.is_empty();
                    queue.parts.clear();
                    return;
                }
                before = queue.taken;
            }
        });
        Waiting { queue, _watch: watch }
    }

    /// The next part; `None` after the last one.
    pub(super) fn next(&self) -> Option<Result<Bytes, Status>> {
        let mut queue = lock(&self.queue);
        queue.taken += 1;
        match queue.parts.pop_front() {
            None if queue.is_cut_off => Some(Err(refusal::status(SLOW_READER))),
            part => part.map(Ok),
        }
    }
}

fn lock(queue: &Mutex<Queue>) -> MutexGuard<'_, Queue> {
    queue.lock().unwrap_or_else(PoisonError::into_inner)
}

/// One message in gRPC's framing, and the status after it.
struct GrpcBody {
    header: Option<Bytes>,
    parts: Waiting,
    ended: bool,
}

impl Body for GrpcBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if self.ended {
            return Poll::Ready(None);
        }
        let part = self.header.take().map(Ok).or_else(|| self.parts.next());
        Poll::Ready(Some(match part {
            Some(part) => part.map(Frame::data),
            None => {
                self.ended = true;
                let status = ("grpc-status".parse().expect("a name"), HeaderValue::from(0));
                Ok(Frame::trailers(HeaderMap::from_iter([status])))
            }
        }))
    }
}

/// Groups of messages of about [`REPLY_PART_BYTES`], at least one.
fn groups<T: Message>(messages: Vec<T>) -> Vec<Vec<T>> {
    let (mut groups, mut group, mut bytes) = (Vec::new(), Vec::new(), 0);
    for message in messages {
        if bytes >= REPLY_PART_BYTES {
            groups.push(std::mem::take(&mut group));
            bytes = 0;
        }
        bytes += message.encoded_len();
        group.push(message);
    }
    groups.push(group);
    groups
}

impl Divisible for pb::RangeResponse {
    fn parts(mut self) -> Vec<Self> {
        let of = |kvs: Vec<mvccpb::KeyValue>| pb::RangeResponse { kvs, ..Self::default() };
        let mut parts: Vec<Self> = groups(self.kvs).into_iter().map(of).collect();
        if let Some(first) = parts.first_mut() {
            first.header = self.header.take();
        }
        if let Some(last) = parts.last_mut() {
            (last.more, last.count) = (self.more, self.count);
        }
        parts
    }
}

impl Divisible for pb::DeleteRangeResponse {
    fn parts(mut self) -> Vec<Self> {
        let of = |prev_kvs| pb::DeleteRangeResponse { prev_kvs, ..Self::default() };
        let mut parts: Vec<Self> = groups(self.prev_kvs).into_iter().map(of).collect();
        if let Some(first) = parts.first_mut() {
            (first.header, first.deleted) = (self.header.take(), self.deleted);
        }
        parts
    }
}

impl Divisible for pb::TxnResponse {
    fn parts(mut self) -> Vec<Self> {
        let of = |responses| pb::TxnResponse { responses, ..Self::default() };
        let mut parts: Vec<Self> = groups(self.responses).into_iter().map(of).collect();
        if let Some(first) = parts.first_mut() {
            (first.header, first.succeeded) = (self.header.take(), self.succeeded);
        }
        parts
    }
}

impl Divisible for pb::LeaseLeasesResponse {
    fn parts(mut self) -> Vec<Self> {
        let of = |leases| pb::LeaseLeasesResponse { leases, ..Self::default() };
        let mut parts: Vec<Self> = groups(self.leases).into_iter().map(of).collect();
        if let Some(first) = parts.first_mut() {
            first.header = self.header.take();
        }
        parts
    }
}

impl Divisible for pb::LeaseTimeToLiveResponse {
    /// Keys are short, and their requests are rare.
    fn parts(self) -> Vec<Self> {
        vec![self]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;

    fn range(pairs: usize) -> pb::RangeResponse {
        let pair = |number: usize| mvccpb::KeyValue {
            key: Bytes::from(format!("k{number:04}")),
            value: Bytes::from(vec![b'v'; REPLY_PART_BYTES / 2]),
            ..mvccpb::KeyValue::default()
        };
        let header = Some(pb::ResponseHeader { revision: 7, ..pb::ResponseHeader::default() });
        let kvs = (0..pairs).map(pair).collect();
        pb::RangeResponse { header, kvs, more: true, count: 9 }
    }

    fn joined(reply: &LargeReply) -> Vec<u8> {
        reply.parts.iter().flat_map(|part| part.to_vec()).collect()
    }

    #[test]
    fn the_parts_together_are_the_whole() {
        let memory = Arc::new(Pool::new(1 << 30));
        for pairs in [0, 1, 2, 3, 10] {
            let whole = range(pairs);
            let reply = LargeReply::of(&memory, whole.clone()).unwrap();
            assert_eq!(reply.parts.len(), pairs.div_ceil(2).max(1));
            assert!(joined(&reply) == whole.encode_to_vec());
        }
        let leases = vec![pb::LeaseStatus { id: 1 << 60 }; REPLY_PART_BYTES / 8];
        let whole = pb::LeaseLeasesResponse { header: range(0).header, leases };
        let reply = LargeReply::of(&memory, whole.clone()).unwrap();
        assert!(reply.parts.len() > 1 && joined(&reply) == whole.encode_to_vec());
        drop(reply);
        assert_eq!(memory.taken(), 0);
    }

    #[tokio::test]
    async fn a_reply_holds_its_memory_until_its_bytes_are_gone() {
        let bytes = range(2).encoded_len();
        let memory = Arc::new(Pool::new(bytes));
        let large = || async { reply(&memory, range(2)).await };
        let mut first = Response::new(ReplyBody::empty());
        let carried = large().await.unwrap().extensions().get::<LargeReply>().cloned().unwrap();
        first.extensions_mut().insert(carried);
        let mut first = send(&memory, first).await;
        let refused = large().await.expect_err("there is room for one");
        assert_eq!(refused.code(), tonic::Code::ResourceExhausted);
        assert!(refused.message().ends_with("(clients-mib)"), "{refused}");
        assert!(reply(&memory, range(0)).await.is_ok(), "small ones are free");
        let mut frames = Vec::new();
        for _ in 0..2 {
            let frame = poll_fn(|context| Pin::new(first.body_mut()).poll_frame(context)).await;
            frames.push(frame.unwrap().unwrap().into_data().unwrap());
        }
        drop(first);
        assert!(large().await.is_err(), "its bytes wait in the connection");
        assert_eq!(frames[0].len() + frames[1].len(), 5 + bytes);
        drop(frames);
        assert!(large().await.is_ok());
    }

    #[tokio::test]
    async fn a_client_that_takes_nothing_frees_the_memory_and_gets_no_end() {
        let memory = Arc::new(Pool::new(1 << 30));
        let reply = LargeReply::of(&memory, range(4)).unwrap();
        let waiting = Waiting::patient(Duration::from_millis(1), reply);
        assert!(waiting.next().expect("a part").is_ok());
        while memory.taken() > 0 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let end = waiting.next().expect("no end as if it were all").unwrap_err();
        assert!(end.message().contains("too slowly"), "{end}");
    }
}
