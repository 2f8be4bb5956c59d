//! Reads messages from a connection. Large ones reserve a share of the node's memory for messages.
//! While others wait for memory, a message that stops arriving loses its share, and its connection
//! ends.

use crate::limits::{
    AHEAD_BYTES, COPY_BYTES, KEPT_BYTES, MESSAGE_BUDGET_BYTES, MESSAGE_BYTES_LEAST,
    MESSAGE_BYTES_MAX, READ_BYTES, SLOWEST_CLIENT, SMALL_BUDGET_BYTES, STALLED_CLIENT,
};
use crate::wire::frontend::{FrontendMessage, Malformed};
use bytes::{Buf, Bytes, BytesMut};
use node::RequestBudget;
use sql::Request;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep_until, timeout_at};

/// The type, and the length of what follows the type.
const HEAD: usize = 5;
const ARRIVAL_CHECK: Duration = RequestBudget::ARRIVAL_CHECK;

pub(crate) struct MessageReader {
    received: BytesMut,
    /// The size of its allocation, of which it may show only the end.
    allocated: usize,
    budget: Arc<RequestBudget>,
    /// All bytes that it has read.
    read_bytes: u64,
    /// The messages of the current request, if it may have to be read again.
    recorded: Vec<Bytes>,
    is_recording: bool,
}

/// A message with its share of the memory.
pub(crate) struct Received {
    pub(crate) message: FrontendMessage,
    pub(crate) memory: Option<OwnedSemaphorePermit>,
}

#[derive(Debug)]
pub(crate) enum ReadError {
    Lost(io::Error),
    Malformed(Malformed),
}

impl From<io::Error> for ReadError {
    fn from(error: io::Error) -> ReadError {
        ReadError::Lost(error)
    }
}

impl From<Malformed> for ReadError {
    fn from(malformed: Malformed) -> ReadError {
        ReadError::Malformed(malformed)
    }
}

/// The memory for the messages of all connections.
pub(crate) fn message_budget() -> RequestBudget {
    let large_bytes = memory::buffer_bytes(MESSAGE_BYTES_LEAST, MESSAGE_BUDGET_BYTES);
    RequestBudget::new(SMALL_BUDGET_BYTES, large_bytes)
}

/// The largest message that a client may send after its login.
pub(crate) fn message_bytes_max(budget: &RequestBudget) -> usize {
    MESSAGE_BYTES_MAX.min(budget.largest_request_bytes())
}

impl MessageReader {
    pub(crate) fn new(budget: Arc<RequestBudget>) -> MessageReader {
        let (received, recorded) = Default::default();
        MessageReader {
            received,
            allocated: 0,
            budget,
            read_bytes: 0,
            recorded,
            is_recording: false,
        }
    }

    /// Must come before a request. If it is recorded, [`MessageReader::put_back`] can undo its
    /// reads.
    pub(crate) fn begin_request(&mut self, is_recorded: bool) {
        self.recorded.clear();
        self.is_recording = is_recorded;
    }

    /// The request is whole. What its COPY reads is not recorded.
    pub(crate) fn end_request(&mut self) {
        self.is_recording = false;
    }

    pub(crate) fn can_put_back(&self) -> bool {
        !self.recorded.is_empty()
    }

    pub(crate) fn put_back(&mut self) {
        let mut received = BytesMut::with_capacity(READ_BYTES);
        self.recorded.drain(..).for_each(|message| received.extend_from_slice(&message));
        received.extend_from_slice(&self.received);
        (self.allocated, self.received) = (received.capacity(), received);
    }

    /// The type of the next message, if it has arrived.
    pub(crate) fn next_kind(&self) -> Option<u8> {
        self.received.first().copied()
    }

    /// Whether all of the next message has arrived, so that [`MessageReader::next`] does not wait.
    pub(crate) fn has_message(&self) -> bool {
        length_of(&self.received, usize::MAX).is_ok_and(|length| self.received.len() > length)
    }

    /// The type and the content of the next short messages that have arrived whole.
    pub(crate) fn arrived(&self) -> impl Iterator<Item = (u8, &[u8])> {
        let mut rest = &self.received[..];
        std::iter::from_fn(move || {
            let message = rest.split_off(..=length_of(rest, AHEAD_BYTES).ok()?)?;
            Some((message[0], &message[HEAD..]))
        })
    }

    /// Takes so many [arrived](MessageReader::arrived) messages of the extended protocol. If one is
    /// malformed, it returns false, and all stay for [`MessageReader::next`].
    pub(crate) fn take_requests(&mut self, count: usize, requests: &mut Vec<Request>) -> bool {
        let bytes = self.arrived().take(count).map(|(_, body)| HEAD + body.len()).sum();
        let (taken, mut start) = (self.received.split_to(bytes).freeze(), 0);
        while let Ok(length) = length_of(&taken[start..], AHEAD_BYTES) {
            let body = taken.slice(start + HEAD..=start + length);
            let Ok(FrontendMessage::Extended(request)) =
                FrontendMessage::decode(taken[start], body)
            else {
                self.received = BytesMut::from(&[&taken[..], &self.received[..]].concat()[..]);
                return false;
            };
            requests.push(request);
            start += 1 + length;
        }
        if self.is_recording && !self.recorded.is_empty() {
            self.recorded.push(taken);
        }
        true
    }

    /// The next message; `None` once the client is gone. What was read of it is kept if the future
    /// is dropped.
    pub(crate) async fn next(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        most: usize,
    ) -> Result<Option<Received>, ReadError> {
        while self.received.len() < HEAD {
            self.make_room();
            if self.read(stream).await? == 0 {
                return Ok(None);
            }
        }
        let length = length_of(&self.received, most)?;
        if self.received.len() > length {
            return Ok(Some(Received { message: self.take(length)?, memory: None }));
        }
        let Some(memory) = Box::pin(self.rest(stream, length)).await? else { return Ok(None) };
        Ok(Some(Received { message: self.take(length)?, memory }))
    }

    /// Reads on until the message is whole. `None` if the client leaves before.
    async fn rest(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        length: usize,
    ) -> Result<Option<Option<OwnedSemaphorePermit>>, ReadError> {
        let budget = Arc::clone(&self.budget);
        let timeout = STALLED_CLIENT + Duration::from_secs((length / SLOWEST_CLIENT) as u64);
        let mut give_up_at = Instant::now() + timeout;
        let mut memory = None;
        let (mut check_at, mut checked) = (Instant::now() + ARRIVAL_CHECK, self.received.len());
        while self.received.len() < 1 + length {
            if memory.is_none() && self.received.len() >= AHEAD_BYTES {
                let reserved = timeout_at(give_up_at, budget.reserve(length)).await;
                memory = Some(reserved.map_err(|_| {
                    Malformed("the server has had no memory for a large message for too long")
                })?);
                // The client could not go on while its message waited.
                (give_up_at, check_at) = (Instant::now() + timeout, Instant::now() + ARRIVAL_CHECK);
            }
            let missing = 1 + length - self.received.len();
            self.reserve(missing.clamp(READ_BYTES, COPY_BYTES));
            tokio::select! {
                read = self.read(stream) => match read? {
                    0 => return Ok(None),
                    _ => continue,
                },
                () = sleep_until(check_at) => {}
            }
            let arrived = self.received.len() - checked;
            if memory.is_some() && budget.has_stalled(length, arrived) {
                return Err(Malformed("a message stopped arriving while others waited").into());
            }
            // libpq sends a COPY in blocks, so it waits for its own input in the middle of a row.
            let may_pause = memory.is_none() && self.received[0] == b'd';
            if may_pause {
                give_up_at = Instant::now() + timeout;
            } else if give_up_at <= Instant::now() {
                return Err(Malformed("a message took too long to arrive").into());
            }
            (check_at, checked) = (Instant::now() + ARRIVAL_CHECK, self.received.len());
        }
        Ok(Some(memory))
    }

    /// Returns once the client has left. Meanwhile it reads ahead, up to a limit, beyond which a
    /// client that leaves is not noticed.
    pub(crate) async fn left(&mut self, stream: &mut (impl AsyncRead + Unpin)) {
        while self.received.len() < AHEAD_BYTES {
            self.make_room();
            if !matches!(self.read(stream).await, Ok(1..)) {
                return;
            }
        }
        std::future::pending().await
    }

    /// The data of further COPY messages that have arrived whole, up to a limit. Clients send one
    /// for each row.
    pub(crate) fn more_copy_data(&mut self, first: Bytes) -> Bytes {
        let next = |received: &BytesMut| {
            let length = length_of(received, COPY_BYTES).ok()?;
            (received.first() == Some(&b'd') && received.len() > length).then_some(length)
        };
        if next(&self.received).is_none() {
            return first;
        }
        let mut data = BytesMut::from(&first[..]);
        while data.len() < COPY_BYTES
            && let Some(length) = next(&self.received)
        {
            data.extend_from_slice(&self.received[HEAD..=length]);
            self.received.advance(1 + length);
        }
        data.freeze()
    }

    /// Clients send many small messages at once. Parameters that a transaction keeps share the
    /// buffer, so the rest of it is used before a new one is allocated.
    fn make_room(&mut self) {
        let spare = self.received.capacity() - self.received.len();
        if !self.received.try_reclaim(READ_BYTES) && spare < READ_BYTES / 4 {
            self.reserve(READ_BYTES);
        }
    }

    fn reserve(&mut self, bytes: usize) {
        self.received.reserve(bytes);
        self.allocated = self.allocated.max(self.received.capacity());
    }

    async fn read(&mut self, stream: &mut (impl AsyncRead + Unpin)) -> io::Result<usize> {
        let bytes = stream.read_buf(&mut self.received).await?;
        self.read_bytes += bytes as u64;
        Ok(bytes)
    }

    /// The bytes of all messages that were taken.
    pub(crate) fn taken_bytes(&self) -> u64 {
        self.read_bytes - self.received.len() as u64
    }

    /// Exchanges what has arrived and was not taken, for a session that leaves or comes back.
    pub(crate) fn replace_unread(&mut self, unread: BytesMut) -> BytesMut {
        (self.read_bytes, self.allocated) = (unread.len() as u64, unread.capacity());
        std::mem::replace(&mut self.received, unread)
    }

    /// What its buffer takes, in bytes.
    pub(crate) fn allocated(&self) -> usize {
        self.allocated
    }

    /// Frees the buffer, unless a message has begun to arrive.
    pub(crate) fn release(&mut self) {
        if self.received.is_empty() {
            (self.received, self.allocated) = (BytesMut::new(), 0);
        }
    }

    fn take(&mut self, length: usize) -> Result<FrontendMessage, Malformed> {
        let mut message = self.received.split_to(1 + length).freeze();
        if length > KEPT_BYTES {
            // What follows would keep the whole buffer.
            self.received = BytesMut::from(&self.received[..]);
        }
        // A large one has a share of the memory, which it gives back once it is answered.
        if self.is_recording && length <= AHEAD_BYTES {
            self.recorded.push(message.clone());
        }
        let kind = message.get_u8();
        message.advance(HEAD - 1);
        FrontendMessage::decode(kind, message)
    }
}

/// The length in the head of a message, which counts itself.
fn length_of(received: &[u8], most: usize) -> Result<usize, Malformed> {
    let Some(length) = received.get(1..HEAD) else { return Err(Malformed("it ends too early")) };
    let length = u32::from_be_bytes(length.try_into().expect("4 bytes")) as usize;
    match length {
        0..4 => Err(Malformed("invalid message length")),
        _ if length > most => Err(Malformed("the message is larger than this server takes")),
        _ => Ok(length),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncWriteExt;

    fn message(kind: u8, body: &[u8]) -> Vec<u8> {
        let length = u32::try_from(body.len() + 4).expect("short");
        [&[kind][..], &length.to_be_bytes(), body].concat()
    }

    #[tokio::test]
    async fn messages_come_in_order_and_the_rows_of_a_copy_together() {
        let sent = [
            message(b'd', b"1\n"),
            message(b'd', b"2\n"),
            message(b'd', b"3\n"),
            message(b'c', b""),
            message(b'Q', b"select 1\0"),
        ];
        let sent = sent.concat();
        let mut stream = &sent[..];
        let mut reader = MessageReader::new(Arc::new(message_budget()));
        let first = reader.next(&mut stream, 99).await.expect("it is right").expect("one came");
        let FrontendMessage::CopyData(first) = first.message else { panic!("it is data") };
        assert_eq!(reader.more_copy_data(first), "1\n2\n3\n");
        assert_eq!(reader.next_kind(), Some(b'c'));
        for expected in ["CopyDone", "Whole(Query { text: \"select 1\" })"] {
            let next = reader.next(&mut stream, 99).await.expect("it is right").expect("one came");
            assert_eq!(format!("{:?}", next.message), expected);
        }
        assert!(reader.next(&mut stream, 99).await.expect("nothing is wrong").is_none());
    }

    /// Trap: each statement of a transaction took a new buffer, which its parameters then kept.
    #[tokio::test]
    async fn small_messages_share_a_buffer_while_they_are_kept() {
        let sent = message(b'd', b"kept");
        let mut reader = MessageReader::new(Arc::new(message_budget()));
        let mut kept = Vec::new();
        for _ in 0..2 {
            let next =
                reader.next(&mut &sent[..], 99).await.expect("it is right").expect("one came");
            let FrontendMessage::CopyData(data) = next.message else { panic!("it is data") };
            kept.push(data);
        }
        assert_eq!(kept[0].as_ptr().wrapping_add(sent.len()), kept[1].as_ptr());
    }

    #[tokio::test]
    async fn a_length_beyond_the_limit_ends_the_connection() {
        for sent in [message(b'Q', &[b'a'; 99]), vec![b'Q', 0, 0, 0, 3], vec![b'Q', 255, 0, 0, 0]] {
            let mut reader = MessageReader::new(Arc::new(message_budget()));
            let next = reader.next(&mut &sent[..], 99).await;
            assert!(matches!(next, Err(ReadError::Malformed(_))));
        }
    }

    #[tokio::test]
    #[ignore = "processes"]
    async fn a_message_that_stops_arriving_holds_up_no_others() {
        let most = 9 << 20;
        // There is memory for one large message.
        let budget = Arc::new(RequestBudget::new(1 << 20, 3 << 20));
        let large = message(b'd', &vec![b'a'; 2 << 20]);
        let (mut client, mut stream) = tokio::io::duplex(4 << 20);
        client.write_all(&large[..1 << 20]).await.expect("there is room");
        let mut stalled = MessageReader::new(Arc::clone(&budget));
        let stalled = tokio::spawn(async move { stalled.next(&mut stream, most).await.err() });
        tokio::time::sleep(ARRIVAL_CHECK + Duration::from_millis(500)).await;
        assert!(!stalled.is_finished(), "nobody waits for its memory");

        let begun = Instant::now();
        for length in [40 << 10, 900 << 10, 2 << 20] {
            let sent = message(b'd', &vec![b'a'; length]);
            let mut reader = MessageReader::new(Arc::clone(&budget));
            let next = reader.next(&mut &sent[..], most).await.expect("it is right");
            assert!(next.is_some());
            let is_small = length <= RequestBudget::SMALL_REQUEST_BYTES;
            assert!(!is_small || !stalled.is_finished(), "it waited for the stalled one");
        }
        assert!(begun.elapsed() < costs::time_limit(2 * ARRIVAL_CHECK), "{:?}", begun.elapsed());
        let error = stalled.await.expect("it ends");
        assert!(matches!(error, Some(ReadError::Malformed(_))), "{error:?}");
    }
}
