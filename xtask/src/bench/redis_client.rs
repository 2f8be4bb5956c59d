//! A small client of Redis' protocol, for loads that redis-benchmark cannot send: each key exactly
//! once, or a write together with WAIT.

use std::fmt::Write as _;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::ops::Range;

/// Keys that one request of [`RedisClient::fill`] writes.
const FILLED_AT_ONCE: u32 = 500;
/// As long as redis-benchmark's.
const VALUE: &str = "xxx";

pub(super) struct RedisClient {
    stream: BufReader<TcpStream>,
    /// Requests that are not sent yet, and their number.
    queued: (String, usize),
}

impl RedisClient {
    pub(super) fn connect(port: &str) -> Result<RedisClient, String> {
        let stream = TcpStream::connect(format!("127.0.0.1:{port}")).map_err(lost)?;
        stream.set_nodelay(true).map_err(lost)?;
        Ok(RedisClient { stream: BufReader::new(stream), queued: Default::default() })
    }

    /// Writes the keys with these numbers.
    pub(super) fn fill(&mut self, keys: Range<u32>) -> Result<(), String> {
        for first in keys.clone().step_by(FILLED_AT_ONCE as usize) {
            (first..keys.end.min(first + FILLED_AT_ONCE)).for_each(|key| self.queue_set(key));
            self.send()?;
        }
        Ok(())
    }

    pub(super) fn queue_get(&mut self, key: u32) {
        self.queue(&["get", &key_name(key)]);
    }

    pub(super) fn queue_set(&mut self, key: u32) {
        self.queue(&["set", &key_name(key), VALUE]);
    }

    /// Adds a request whose answer is no list.
    pub(super) fn queue(&mut self, arguments: &[&str]) {
        let (text, count) = &mut self.queued;
        write!(text, "*{}\r\n", arguments.len()).expect("a string takes any text");
        for argument in arguments {
            write!(text, "${}\r\n{argument}\r\n", argument.len()).expect("a string takes any text");
        }
        *count += 1;
    }

    /// Sends what is queued, and waits for all answers. An error or a missing key fails it.
    pub(super) fn send(&mut self) -> Result<(), String> {
        let (text, count) = std::mem::take(&mut self.queued);
        self.stream.get_mut().write_all(text.as_bytes()).map_err(lost)?;
        (0..count).try_for_each(|_| take_answer(&mut self.stream))
    }
}

/// What redis-benchmark makes of `key:__rand_int__`.
fn key_name(key: u32) -> String {
    format!("key:{key:012}")
}

/// Values have no line breaks here.
fn take_answer(stream: &mut impl BufRead) -> Result<(), String> {
    let mut line = String::new();
    stream.read_line(&mut line).map_err(lost)?;
    match line.as_bytes() {
        [b'+' | b':', ..] => Ok(()),
        [b'$', b'0'..=b'9', ..] => stream.read_line(&mut line).map(drop).map_err(lost),
        _ => Err(format!("the server has answered {line:?}")),
    }
}

fn lost(error: impl std::fmt::Display) -> String {
    format!("the connection to the server: {error}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_missing_keys_and_the_end_are_no_answers() {
        let mut stream = &b"+OK\r\n$3\r\nxxx\r\n:1\r\n$-1\r\n-ERR no\r\n"[..];
        let answered = [(); 6].map(|()| take_answer(&mut stream).is_ok());
        assert_eq!(answered, [true, true, true, false, false, false]);
    }
}
