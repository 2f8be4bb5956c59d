//! A blocking connection in RESP2 for binary arguments, pipelines, and replies too large to hold.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::ops::RangeInclusive;

use clients::client_access::Stream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime::Runtime;
use tokio::time::timeout;

use super::server::Server;
use crate::failure::{Failure, Result};
use crate::limits::{
    BUFFER_BYTES, CONNECT_TIME, REDIS_TIMEOUT, REPLY_DEPTH_MAX, REPLY_LINE_BYTES_MAX,
    REPLY_TEXT_BYTES_MAX,
};
use crate::transport;
use crate::url::address;

pub(super) const SLOTS: usize = 16_384;

/// Beginnings and parts of errors that time mends, and of those that it does not.
const TRANSIENT: [&str; 8] = [
    "MOVED ",
    "ASK ",
    "TRYAGAIN",
    "CLUSTERDOWN",
    "LOADING",
    "ERR too few members",
    "ERR the write may have taken effect",
    "ERR this node is",
];
const PERMANENT: [&str; 4] = ["NOAUTH", "NOPERM", "WRONGPASS", "OOM"];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Reply {
    Nil,
    Integer(i64),
    Text(Vec<u8>),
    List(Vec<Reply>),
    Error(String),
}

pub(super) struct Connection {
    pub(super) address: String,
    pub(super) input: BufReader<Socket>,
    queued: Vec<u8>,
}

pub(super) struct Socket {
    stream: Box<dyn Stream>,
    runtime: Runtime,
}

/// Slots and their master.
pub(super) struct SlotRange {
    pub(super) slots: RangeInclusive<usize>,
    pub(super) address: String,
}

impl Connection {
    pub(super) fn open(server: &Server, address: &str) -> Result<Connection> {
        let runtime = transport::runtime()?;
        let connect = async {
            transport::secure(&server.access, address, transport::connect(address).await?).await
        };
        let stream = runtime.block_on(async { timeout(CONNECT_TIME, connect).await });
        let stream = stream.unwrap_or_else(|late| Err(transport::cannot_connect(late.into())));
        let socket = Socket { stream: stream.map_err(|failure| failure.of(address))?, runtime };
        let input = BufReader::with_capacity(BUFFER_BYTES, socket);
        let mut connection = Connection { address: address.to_owned(), input, queued: Vec::new() };
        if !server.login.is_empty() {
            let login = server.login.iter().map(String::as_bytes);
            connection.ask(&[&b"AUTH"[..]].into_iter().chain(login).collect::<Vec<_>>())?;
        }
        Ok(connection)
    }

    /// Adds a command to those that [`Connection::flush`] sends. Returns its bytes.
    pub(super) fn queue(&mut self, words: &[&[u8]]) -> usize {
        let before = self.queued.len();
        self.queued.extend(format!("*{}\r\n", words.len()).bytes());
        for word in words {
            write!(self.queued, "${}\r\n", word.len()).expect("a vector takes all");
            self.queued.extend_from_slice(word);
            self.queued.extend_from_slice(b"\r\n");
        }
        self.queued.len() - before
    }

    pub(super) fn flush(&mut self) -> Result<()> {
        let Socket { stream, runtime } = self.input.get_mut();
        let write = async {
            stream.write_all(&self.queued).await?;
            stream.flush().await
        };
        let written = runtime.block_on(async { timeout(REDIS_TIMEOUT, write).await? });
        self.queued.clear();
        written.map_err(|error| self.broken(&error))
    }

    pub(super) fn reply(&mut self) -> Result<Reply> {
        read_reply(&mut self.input, 0).map_err(|error| self.broken(&error))
    }

    /// The next line that is not empty, without its end.
    pub(super) fn line(&mut self) -> Result<String> {
        read_line(&mut self.input).map_err(|error| self.broken(&error))
    }

    /// Runs a command whose reply may be an error.
    pub(super) fn try_ask(&mut self, words: &[&[u8]]) -> Result<Reply> {
        self.queue(words);
        self.flush()?;
        self.reply()
    }

    pub(super) fn ask(&mut self, words: &[&[u8]]) -> Result<Reply> {
        match self.try_ask(words)? {
            Reply::Error(why) => {
                Err(refusal(why).of(format!("{} at {}", words[0].escape_ascii(), self.address)))
            }
            reply => Ok(reply),
        }
    }

    /// The lines of a section of INFO, as names and values.
    pub(super) fn info(&mut self, section: &str) -> Result<Vec<(String, String)>> {
        let reply = self.ask(&[b"INFO", section.as_bytes()])?;
        let text = String::from_utf8_lossy(reply.text());
        let pairs = text.lines().filter_map(|line| line.split_once(':'));
        Ok(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    /// The masters of all slots; `None` if the server is no cluster.
    pub(super) fn slot_ranges(&mut self) -> Result<Option<Vec<SlotRange>>> {
        if !self.info("cluster")?.iter().any(|pair| pair.0 == "cluster_enabled" && pair.1 == "1") {
            return Ok(None);
        }
        let reply = self.ask(&[b"CLUSTER", b"SLOTS"])?;
        let own_host = self.address.rsplit_once(':').map_or("", |(host, _)| host);
        let range = |range: &Reply| {
            let [first, last, master, ..] = range.list() else { return None };
            let [host, port, ..] = master.list() else { return None };
            let host = str::from_utf8(host.text()).ok().filter(|host| !host.is_empty());
            let host = host.unwrap_or(own_host.trim_matches(['[', ']']));
            let [first, last] = [first, last].map(|slot| usize::try_from(slot.integer()?).ok());
            let address = address(host, u16::try_from(port.integer()?).ok()?);
            Some(SlotRange { slots: first?..=last.filter(|last| *last < SLOTS)?, address })
        };
        let ranges: Vec<_> = reply.list().iter().filter_map(range).collect();
        let covered: usize = ranges.iter().map(|range| range.slots.clone().count()).sum();
        if covered != SLOTS {
            let why = format!("its cluster serves {covered} of {SLOTS} slots");
            return Err(Failure::Transient(why).of(&self.address));
        }
        Ok(Some(ranges))
    }

    pub(super) fn broken(&self, error: &io::Error) -> Failure {
        let failure = match error.kind() {
            io::ErrorKind::InvalidData => Failure::Permanent(error.to_string()),
            io::ErrorKind::UnexpectedEof => Failure::Transient("the connection was closed".into()),
            _ => Failure::Transient(error.to_string()),
        };
        failure.of(&self.address)
    }
}

/// Judges the text of an error.
pub(super) fn refusal(why: String) -> Failure {
    let is_among = |list: &[&str]| list.iter().any(|beginning| why.starts_with(beginning));
    match (is_among(&TRANSIENT), is_among(&PERMANENT)) {
        (true, _) => Failure::Transient(why),
        (_, true) => Failure::Permanent(why),
        _ => Failure::Doubtful(why),
    }
}

impl Reply {
    /// Empty for a reply of another type.
    pub(super) fn text(&self) -> &[u8] {
        if let Reply::Text(text) = self { text } else { &[] }
    }

    /// Empty for a reply of another type.
    pub(super) fn list(&self) -> &[Reply] {
        if let Reply::List(list) = self { list } else { &[] }
    }

    pub(super) fn integer(&self) -> Option<i64> {
        if let Reply::Integer(number) = self { Some(*number) } else { None }
    }

    pub(super) fn parsed<T: std::str::FromStr>(&self) -> Option<T> {
        str::from_utf8(self.text()).ok()?.parse().ok()
    }

    /// In a list of names and values in turn.
    pub(super) fn field(&self, name: &str) -> &Reply {
        let found = self.list().as_chunks().0.iter().find(|[key, _]| key.text() == name.as_bytes());
        found.map_or(&Reply::Nil, |[_, value]| value)
    }
}

impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.runtime.block_on(async { timeout(REDIS_TIMEOUT, self.stream.read(buffer)).await? })
    }
}

pub(super) fn malformed() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the reply is not in Redis' protocol")
}

/// A master sends empty lines while it prepares a snapshot.
fn read_line(input: &mut dyn BufRead) -> io::Result<String> {
    loop {
        let mut line = Vec::new();
        input.take(REPLY_LINE_BYTES_MAX).read_until(b'\n', &mut line)?;
        match line.trim_ascii_end() {
            _ if line.len() as u64 == REPLY_LINE_BYTES_MAX => return Err(malformed()),
            _ if !line.ends_with(b"\n") => return Err(io::ErrorKind::UnexpectedEof.into()),
            [] => {}
            line => return Ok(String::from_utf8_lossy(line).into_owned()),
        }
    }
}

fn read_reply(input: &mut dyn BufRead, depth: usize) -> io::Result<Reply> {
    let line = read_line(input)?;
    let (kind, rest) = line.split_at_checked(1).ok_or_else(malformed)?;
    Ok(match (kind, rest.parse::<i64>()) {
        ("+", _) => Reply::Text(rest.into()),
        ("-", _) => Reply::Error(rest.to_owned()),
        (":", Ok(number)) => Reply::Integer(number),
        ("$" | "*", Ok(-1)) => Reply::Nil,
        ("$", Ok(length)) if length.cast_unsigned() <= REPLY_TEXT_BYTES_MAX => {
            let mut text = vec![0; length as usize];
            input.read_exact(&mut text)?;
            input.read_exact(&mut [0; 2])?;
            Reply::Text(text)
        }
        ("*", Ok(count @ 0..)) if depth < REPLY_DEPTH_MAX => Reply::List(
            (0..count).map(|_| read_reply(input, depth + 1)).collect::<io::Result<_>>()?,
        ),
        _ => return Err(malformed()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_is_read_only_if_it_is_whole() {
        let whole = b"*4\r\n$3\r\n\xff\r\n\r\n:-7\r\n$-1\r\n-ERR no\r\n";
        let parts = [Reply::Text(b"\xff\r\n".to_vec()), Reply::Integer(-7), Reply::Nil];
        let parts = [&parts[..], &[Reply::Error("ERR no".to_owned())]].concat();
        assert_eq!(read_reply(&mut &whole[..], 0).expect("it is whole"), Reply::List(parts));
        for length in 0..whole.len() {
            let error = read_reply(&mut &whole[..length], 0).expect_err("its end is missing");
            assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof, "{length} bytes");
        }
    }

    #[test]
    fn a_reply_beyond_a_limit_is_malformed() {
        let (deep, long) = ("*1\r\n".repeat(REPLY_DEPTH_MAX + 1), "+".repeat(70_000));
        for reply in [&deep, &long, "$999999999999\r\n", "$-2\r\n", "HTTP/1.1 400\r\n", "é\r\n"] {
            let error = read_reply(&mut reply.as_bytes(), 0).expect_err("it is refused");
            assert_eq!(error.kind(), io::ErrorKind::InvalidData);
        }
    }
}
