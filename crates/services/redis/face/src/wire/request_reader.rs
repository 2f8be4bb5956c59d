//! Reads requests: a list of arguments with their lengths, or a line that was typed by hand.
//!
//! A request that has not arrived whole keeps the arguments that have. Large ones take a share of
//! the node's memory for requests as they arrive. While others wait for memory, a request that
//! stops arriving loses its share, and its connection ends.

use crate::limits::{
    ARGUMENT_BYTES, ARGUMENTS_MAX, ARRIVAL_BYTES, ARRIVAL_CHECK, BUDGET_UNIT_BYTES,
    CHEAP_ARGUMENTS_MAX, FREE_BYTES, LINE_BYTES_MAX, PIPELINED_BYTES, PIPELINED_BYTES_MIN,
    PIPELINED_MAX, PIPELINED_SCRIPTS_MAX, READ_AHEAD_UNITS, READ_BYTES, REQUEST_BYTES_MAX,
    SLOWEST_CLIENT, SMALL_BUDGET_UNITS, SMALL_SHARE_BYTES, STALLED_CLIENT, STRANGER_ARGUMENTS_MAX,
    STRANGER_BYTES_MAX, budget_units,
};
use crate::wire::short_request;
use bytes::{Buf, Bytes, BytesMut};
use redis_commands::Command;
use std::collections::VecDeque;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

/// The arguments of a request, with its share of the memory.
#[derive(Debug)]
pub(crate) struct Received {
    pub(crate) arguments: Vec<Bytes>,
    pub(crate) memory: Option<OwnedSemaphorePermit>,
}

impl Received {
    /// Whether more than `gathered` such requests can run together while other clients wait.
    fn is_cheap(&self, gathered: usize) -> bool {
        let command = self.arguments.first().and_then(|name| redis_commands::named(name));
        match command.is_some_and(Command::is_scripting) {
            true => gathered < PIPELINED_SCRIPTS_MAX,
            false => self.arguments.len() <= CHEAP_ARGUMENTS_MAX,
        }
    }
}

#[derive(Debug)]
pub(crate) enum ReadError {
    Lost(io::Error),
    /// The client is told, and the connection ends.
    Malformed(String),
}

impl From<io::Error> for ReadError {
    fn from(error: io::Error) -> ReadError {
        ReadError::Lost(error)
    }
}

fn malformed<T>(why: impl Into<String>) -> Result<T, ReadError> {
    Err(ReadError::Malformed(format!("ERR Protocol error: {}", why.into())))
}

/// The node's memory for requests, in units. Clones share it.
#[derive(Clone)]
pub(crate) struct RequestBudget {
    small: Arc<Semaphore>,
    large: Arc<Semaphore>,
}

impl RequestBudget {
    pub(crate) fn new(large_units: usize) -> RequestBudget {
        let part = |units| Arc::new(Semaphore::new(units));
        RequestBudget { small: part(SMALL_BUDGET_UNITS), large: part(large_units) }
    }

    /// A unit for reading ahead, unless half of all units are taken.
    fn spare_unit(&self) -> Option<OwnedSemaphorePermit> {
        let is_scarce = self.large.available_permits() <= budget_units() / 2;
        if is_scarce { None } else { Arc::clone(&self.large).try_acquire_owned().ok() }
    }
}

/// A request that has begun.
#[derive(Default)]
struct Partial {
    arguments: Vec<Bytes>,
    missing: usize,
    /// Of the arguments so far.
    bytes: usize,
    /// Length of the next argument, once it is known.
    next: Option<usize>,
    /// By then it must have arrived.
    deadline: Option<Instant>,
    /// While it has a share: when its arrival is looked at next, and its bytes at the last look.
    check: Option<(Instant, usize)>,
}

pub(crate) struct RequestReader {
    received: BytesMut,
    partial: Option<Partial>,
    budget: RequestBudget,
    memory: Option<OwnedSemaphorePermit>,
    /// What comes behind `received`, with its share of the memory.
    ahead: VecDeque<(BytesMut, OwnedSemaphorePermit)>,
    /// Before the login, only small requests are read.
    pub(crate) is_stranger: bool,
}

impl RequestReader {
    pub(crate) fn new(budget: RequestBudget) -> RequestReader {
        let (received, partial, memory) = (BytesMut::new(), None, None);
        let ahead = VecDeque::new();
        RequestReader { received, partial, budget, memory, ahead, is_stranger: false }
    }

    /// Waits for the next request; `None` once the client is gone. What was read is kept if the
    /// future is dropped.
    pub(crate) async fn next(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
    ) -> Result<Option<Received>, ReadError> {
        loop {
            if let Some(received) = self.ready()? {
                return Ok(Some(received));
            }
            self.take_memory().await?;
            if let Some((bytes, _share)) = self.ahead.pop_front() {
                self.received.extend_from_slice(&bytes);
                continue;
            }
            self.received.reserve(self.awaited().clamp(READ_BYTES, PART_BYTES));
            let check = self.check_arrival()?;
            let deadline = self.deadline();
            let read = stream.read_buf(&mut self.received);
            let read = match deadline {
                Some(deadline) => {
                    match timeout_at(check.unwrap_or(deadline).min(deadline), read).await {
                        Ok(read) => read?,
                        Err(_) if Instant::now() < deadline => continue,
                        Err(_) => return malformed(TOO_SLOW),
                    }
                }
                None => read.await?,
            };
            if read == 0 {
                return Ok(None);
            }
        }
    }

    /// Adds the first request and those that have arrived behind it, up to a malformed one. What
    /// comes behind a login is read after it. Their writes share one round of replication, so it
    /// also takes what the socket holds, while they are cheap.
    pub(crate) fn add_pipelined(
        &mut self,
        first: Received,
        stream: &mut (impl AsyncRead + Unpin),
        requests: &mut Vec<Received>,
    ) -> Result<(), ReadError> {
        let weight = |received: &Received| received.arguments.iter().map(Bytes::len).sum::<usize>();
        let (mut bytes, mut read, mut checked) = (weight(&first), 0, 0);
        requests.push(first);
        while !self.is_stranger && requests.len() < PIPELINED_MAX && bytes < PIPELINED_BYTES {
            if let Some(next) = self.ready()? {
                bytes += weight(&next);
                requests.push(next);
            } else if bytes >= PIPELINED_BYTES_MIN
                && read < PIPELINED_BYTES
                && requests[checked..].iter().all(|one| one.is_cheap(requests.len()))
                && let Some(more @ 1..) = self.read_arrived(stream, &mut requests[0].memory)
            {
                (read, checked) = (read + more, requests.len());
            } else {
                break;
            }
        }
        Ok(())
    }

    /// Reads without waiting, under a share of the memory. Large requests and a broken connection
    /// are left to [`Self::next`].
    fn read_arrived(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        share: &mut Option<OwnedSemaphorePermit>,
    ) -> Option<usize> {
        if !self.ahead.is_empty() || self.arrived() + self.awaited() > PART_BYTES {
            return None;
        }
        if share.is_none() {
            *share = Some(self.budget.spare_unit()?);
        }
        if self.received.len() == self.received.capacity() {
            self.received.reserve(self.awaited() + READ_BYTES);
        }
        let read = pin!(stream.read_buf(&mut self.received));
        match read.poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(read) => read.ok(),
            Poll::Pending => None,
        }
    }

    /// Reads on while the client takes no answers. Returns false if nothing more comes, or there is
    /// no room for it. What was read is kept if the future is dropped.
    pub(crate) async fn read_ahead(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
    ) -> io::Result<bool> {
        if self.ahead.back().is_none_or(|(bytes, _)| bytes.len() == bytes.capacity()) {
            if self.is_stranger || self.ahead.len() >= READ_AHEAD_UNITS {
                return Ok(false);
            }
            let Some(share) = self.budget.spare_unit() else { return Ok(false) };
            self.ahead.push_back((BytesMut::with_capacity(BUDGET_UNIT_BYTES), share));
        }
        let (bytes, _) = self.ahead.back_mut().expect("there is one with room");
        Ok(stream.read_buf(bytes).await? > 0)
    }

    /// When a request that has begun must have arrived.
    fn deadline(&mut self) -> Option<Instant> {
        let partial = self.partial.as_mut()?;
        Some(*partial.deadline.get_or_insert_with(|| Instant::now() + timeout()))
    }

    /// Ends a request that holds memory and has stopped arriving, while others wait for memory.
    /// Returns when to look again.
    fn check_arrival(&mut self) -> Result<Option<Instant>, ReadError> {
        let (Some(partial), Some(memory)) = (&mut self.partial, &self.memory) else {
            return Ok(None);
        };
        let (now, arrived) = (Instant::now(), partial.bytes + self.received.len());
        match partial.check {
            Some((at, _)) if now < at => {}
            // Requests that wait take all units that become free.
            Some((_, before))
                if arrived < before + ARRIVAL_BYTES
                    && memory.semaphore().available_permits() == 0 =>
            {
                return malformed("the request stopped arriving while others waited");
            }
            _ => partial.check = Some((now + ARRIVAL_CHECK, arrived)),
        }
        Ok(partial.check.map(|(at, _)| at))
    }

    /// Bytes of the request that has begun.
    fn arrived(&self) -> usize {
        self.partial.as_ref().map_or(0, |partial| partial.bytes + self.received.len())
    }

    /// Bytes that the next argument still lacks.
    fn awaited(&self) -> usize {
        let next = self.partial.as_ref().and_then(|partial| partial.next);
        next.map_or(0, |next| (next + 2).saturating_sub(self.received.len()))
    }

    /// Waits for a share of the memory if much of the request has arrived. It gives a smaller one
    /// back first, so that requests do not wait for each other.
    async fn take_memory(&mut self) -> Result<(), ReadError> {
        let arrived = self.arrived();
        let (wanted, part) = if arrived <= FREE_BYTES {
            return Ok(());
        } else if arrived + self.awaited() <= SMALL_SHARE_BYTES {
            (SMALL_SHARE_BYTES, Arc::clone(&self.budget.small))
        } else {
            (REQUEST_BYTES_MAX, Arc::clone(&self.budget.large))
        };
        let units = wanted / BUDGET_UNIT_BYTES;
        if units <= self.memory.as_ref().map_or(0, OwnedSemaphorePermit::num_permits) {
            return Ok(());
        }
        self.memory = None;
        let deadline = self.deadline().expect("a large request has begun");
        let units = u32::try_from(units).expect("a request has a limit");
        if let Some(partial) = &mut self.partial {
            partial.check = None;
        }
        match timeout_at(deadline, part.acquire_many_owned(units)).await {
            Ok(memory) => self.memory = Some(memory.expect("it is never closed")),
            Err(_) => return malformed("too many large requests arrive"),
        }
        Ok(())
    }

    /// The next request, if it has arrived whole.
    fn ready(&mut self) -> Result<Option<Received>, ReadError> {
        if self.partial.is_none()
            && !self.is_stranger
            && let Some(arguments) = short_request::take(&mut self.received)
        {
            return Ok(Some(self.whole(arguments)));
        }
        loop {
            if self.partial.is_none() {
                match self.received.first() {
                    None => return Ok(None),
                    Some(b'*') => match self.begin()? {
                        Some(0) => continue,
                        Some(_) => {}
                        None => return Ok(None),
                    },
                    Some(_) => match self.typed()? {
                        Some(arguments) if arguments.is_empty() => continue,
                        Some(arguments) => return Ok(Some(self.whole(arguments))),
                        None => return Ok(None),
                    },
                }
            }
            return Ok(self.rest()?.map(|arguments| self.whole(arguments)));
        }
    }

    fn whole(&mut self, arguments: Vec<Bytes>) -> Received {
        Received { arguments, memory: self.memory.take() }
    }

    /// Takes a line without its end.
    fn line(&mut self) -> Result<Option<Bytes>, ReadError> {
        let Some(end) = self.received.iter().position(|byte| *byte == b'\n') else {
            return match self.received.len() {
                ..=LINE_BYTES_MAX => Ok(None),
                _ => malformed("too big inline request"),
            };
        };
        let mut line = self.received.split_to(end + 1).freeze();
        line.truncate(end);
        if line.last() == Some(&b'\r') {
            line.truncate(end - 1);
        }
        Ok(Some(line))
    }

    /// Reads the number of arguments.
    fn begin(&mut self) -> Result<Option<usize>, ReadError> {
        let Some(line) = self.line()? else { return Ok(None) };
        let most = if self.is_stranger { STRANGER_ARGUMENTS_MAX } else { ARGUMENTS_MAX };
        let missing = match number(&line[1..]) {
            Some(..=0) => return Ok(Some(0)),
            Some(missing) if missing as usize <= most => missing as usize,
            Some(_) if self.is_stranger => return malformed("unauthenticated multibulk length"),
            _ => return malformed("invalid multibulk length"),
        };
        self.partial = Some(Partial { missing, ..Partial::default() });
        Ok(Some(missing))
    }

    /// Takes the arguments that have arrived, and returns them once they are all there.
    fn rest(&mut self) -> Result<Option<Vec<Bytes>>, ReadError> {
        let Some(mut partial) = self.partial.take() else { return Ok(None) };
        while partial.missing > 0 {
            if partial.next.is_none() {
                let Some(line) = self.line()? else { break };
                partial.next = Some(self.length(&line, partial.bytes)?);
            }
            let length = partial.next.expect("it was just read");
            if self.received.len() < length + 2 {
                break;
            }
            let argument = self.received.split_to(length).freeze();
            self.received.advance(2);
            partial.bytes += length + ARGUMENT_BYTES;
            (partial.missing, partial.next) = (partial.missing - 1, None);
            partial.arguments.push(argument);
        }
        if partial.missing == 0 {
            return Ok(Some(partial.arguments));
        }
        self.partial = Some(partial);
        Ok(None)
    }

    fn length(&self, line: &Bytes, before: usize) -> Result<usize, ReadError> {
        let Some(text) = line.strip_prefix(b"$") else {
            let found = line.first().map_or(' ', |byte| char::from(*byte));
            return malformed(format!("expected '$', got '{}'", found.escape_default()));
        };
        let most = if self.is_stranger { STRANGER_BYTES_MAX } else { REQUEST_BYTES_MAX };
        match number(text).and_then(|length| usize::try_from(length).ok()) {
            Some(length) if before + length <= most => Ok(length),
            Some(_) if self.is_stranger => malformed("unauthenticated bulk length"),
            Some(length) => malformed(format!(
                "invalid bulk length: a request has at most {most} bytes, and this one has {}",
                before + length
            )),
            None => malformed("invalid bulk length"),
        }
    }

    /// A request typed by hand: words, which may stand in quotes.
    fn typed(&mut self) -> Result<Option<Vec<Bytes>>, ReadError> {
        let Some(line) = self.line()? else { return Ok(None) };
        let (mut words, mut word, mut quote) = (Vec::new(), None::<Vec<u8>>, None);
        for byte in line {
            match (quote, byte) {
                (Some(open), byte) if byte == open => quote = None,
                (None, b'"' | b'\'') => {
                    quote = Some(byte);
                    word.get_or_insert_default();
                }
                (None, b' ' | b'\t') => words.extend(word.take()),
                (_, byte) => word.get_or_insert_default().push(byte),
            }
        }
        if quote.is_some() {
            return malformed("unbalanced quotes in request");
        }
        words.extend(word);
        Ok(Some(words.into_iter().map(Bytes::from).collect()))
    }
}

/// Most room that is made at once for an argument that is only promised.
const PART_BYTES: usize = 256 << 10;

const TOO_SLOW: &str = "the request took too long to arrive";

/// For the largest request.
fn timeout() -> Duration {
    STALLED_CLIENT + Duration::from_secs((REQUEST_BYTES_MAX / SLOWEST_CLIENT) as u64)
}

fn number(text: &[u8]) -> Option<i64> {
    std::str::from_utf8(text).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use tokio::io::AsyncWriteExt;

    fn reader() -> RequestReader {
        RequestReader::new(RequestBudget::new(1 << 20))
    }

    fn read(reader: &mut RequestReader, bytes: &[u8]) -> Vec<Vec<Bytes>> {
        reader.received.extend_from_slice(bytes);
        let next = || reader.ready().expect("it is right").map(|request| request.arguments);
        std::iter::from_fn(next).collect()
    }

    #[test]
    fn requests_arrive_in_any_parts() {
        let sent =
            b"*2\r\n$3\r\nGET\r\n$1\r\na\r\nPING\r\n*0\r\n\r\n*1\r\n$0\r\n\r\nset k \"a b\" ''\n";
        let expected: Vec<Vec<Bytes>> = vec![
            vec!["GET".into(), "a".into()],
            vec!["PING".into()],
            vec!["".into()],
            vec!["set".into(), "k".into(), "a b".into(), "".into()],
        ];
        assert_eq!(read(&mut reader(), sent), expected);
        let mut reader = reader();
        let found = sent.iter().flat_map(|byte| read(&mut reader, &[*byte]));
        assert_eq!(found.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn wrong_lengths_are_refused_before_the_bytes_arrive() {
        for sent in [
            "*x\r\n",
            "*9999999\r\n",
            "*1\r\n:1\r\n",
            "*1\r\n$-1\r\n",
            "*1\r\n$99999999\r\n",
            "'\n",
        ] {
            let mut reader = reader();
            reader.received.extend_from_slice(sent.as_bytes());
            assert!(matches!(reader.ready(), Err(ReadError::Malformed(_))), "{sent}");
        }
        let mut reader = reader();
        reader.is_stranger = true;
        reader.received.extend_from_slice(b"*1\r\n$20000\r\n");
        assert!(reader.ready().is_err());
    }

    /// The number of requests in each batch of a pipeline of 250 values of 10 kB.
    async fn batches(mut reader: RequestReader, reads_ahead: bool) -> Vec<usize> {
        let values: Vec<_> = (0..250).map(|number| format!("{number:010000}")).collect();
        let sent: String = values.iter().flat_map(|it| ["*1\r\n$10000\r\n", it, "\r\n"]).collect();
        let (mut stream, mut found, mut batches) = (sent.as_bytes(), Vec::new(), Vec::new());
        while let Some(first) = reader.next(&mut stream).await.expect("it is right") {
            if reads_ahead {
                reader.read_ahead(&mut stream).await.expect("it is right");
            }
            let mut batch = Vec::new();
            reader.add_pipelined(first, &mut stream, &mut batch).expect("it is right");
            batches.push(batch.len());
            found.extend(batch.into_iter().flat_map(|request| request.arguments));
        }
        assert!(found == values, "requests are lost or out of order");
        batches
    }

    #[tokio::test]
    async fn a_pipeline_of_long_values_takes_few_batches_unless_memory_is_scarce() {
        assert_eq!(batches(reader(), false).await, [105, 105, 40]);
        assert_eq!(batches(reader(), true).await[0], 1, "what was read ahead comes first");
        assert!(batches(RequestReader::new(RequestBudget::new(1)), false).await.len() > 50);
    }

    #[tokio::test]
    async fn few_costly_requests_are_gathered_from_the_socket() {
        let scripts = PIPELINED_SCRIPTS_MAX..2 * PIPELINED_SCRIPTS_MAX;
        for (name, word, gathered) in [("EVAL", "xx", scripts), ("SADD", " x", 1..2)] {
            let sent = format!("{name} {}\r\n", word.repeat(5000)).repeat(100);
            let (mut reader, mut stream, mut batch) = (reader(), sent.as_bytes(), Vec::new());
            let first = reader.next(&mut stream).await.expect("it is right").expect("it is whole");
            reader.add_pipelined(first, &mut stream, &mut batch).expect("it is right");
            assert!(gathered.contains(&batch.len()), "{name}: {}", batch.len());
        }
    }

    /// Requests that wait for each other's memory would all end with their timeout.
    #[tokio::test]
    async fn large_requests_take_turns() {
        let budget = RequestBudget::new(REQUEST_BYTES_MAX / BUDGET_UNIT_BYTES + 1);
        let value = vec![b'x'; 3 << 20];
        let sent = [&b"*2\r\n$3\r\nGET\r\n$3145728\r\n"[..], &value, b"\r\n"].concat();
        let read = |budget: RequestBudget, sent: Vec<u8>| async move {
            let request = RequestReader::new(budget).next(&mut &sent[..]).await;
            request.expect("it is right").expect("it has arrived").arguments[1].len()
        };
        let three = [(); 3].map(|()| tokio::spawn(read(budget.clone(), sent.clone())));
        for length in three {
            assert_eq!(length.await.expect("no panic"), 3 << 20);
        }
        assert_eq!(budget.large.available_permits(), REQUEST_BYTES_MAX / BUDGET_UNIT_BYTES + 1);
    }

    #[tokio::test]
    #[ignore = "processes"]
    async fn requests_that_are_announced_or_stop_arriving_hold_up_no_others() {
        let budget = RequestBudget::new(REQUEST_BYTES_MAX / BUDGET_UNIT_BYTES);
        let head = b"*2\r\n$3\r\nGET\r\n$3145728\r\n";
        let begin = async |arrived: usize| {
            let (mut client, mut stream) = tokio::io::duplex(4 << 20);
            let sent = [&head[..], &vec![b'x'; arrived]].concat();
            client.write_all(&sent).await.expect("there is room");
            let mut reader = RequestReader::new(budget.clone());
            (client, tokio::spawn(async move { reader.next(&mut stream).await.is_ok() }))
        };
        let (_announcing, announced) = begin(0).await;
        let (_stalling, stalled) = begin(2 << 20).await;
        while budget.large.available_permits() > 0 {
            tokio::task::yield_now().await;
        }
        let (_sending, whole) = begin((3 << 20) + 2).await;
        assert!(whole.await.expect("no panic") && !stalled.await.expect("no panic"));
        assert!(!announced.is_finished(), "it holds nothing");
    }

    proptest! {
        #[test]
        fn no_bytes_are_a_panic(
            pieces in prop::collection::vec("[*$][-0-9]{1,9}\r?\n?|[\\x00-\\x7f]{0,4}|\r\n", 0..20),
        ) {
            let (bytes, mut reader) = (pieces.concat().into_bytes(), reader());
            reader.received.extend_from_slice(&bytes);
            while let Ok(Some(_)) = reader.ready() {}
        }

        /// Byte by byte, no request takes the short way.
        #[test]
        fn requests_that_arrive_whole_are_read_like_those_in_parts(
            sent in prop::collection::vec(prop::collection::vec("[*$0-9\r\n]{0,12}", 1..20), 1..4),
        ) {
            let argument = |text: &String| format!("${}\r\n{text}\r\n", text.len());
            let request = |all: &Vec<String>| {
                format!("*{}\r\n{}", all.len(), all.iter().map(argument).collect::<String>())
            };
            let (bytes, mut in_parts) = (sent.iter().map(request).collect::<String>(), reader());
            let parts = bytes.bytes().flat_map(|byte| read(&mut in_parts, &[byte]));
            let parts: Vec<_> = parts.collect();
            prop_assert_eq!(&parts, &sent);
            prop_assert_eq!(read(&mut reader(), bytes.as_bytes()), parts);
        }
    }
}
