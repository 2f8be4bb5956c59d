//! A connection to one member that speaks the second version of Redis' protocol, as far as the load
//! of a chaos run needs it.

use std::time::Duration;

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use crate::client_access::{ClientAccess, Stream};

/// Time limit for a connection, and for a request and its answer.
const ANSWERED_WITHIN: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    Nothing,
    Integer(i64),
    Text(String),
    List(Vec<Answer>),
    /// The text of an error.
    Refused(String),
}

impl Answer {
    pub fn text(self) -> Option<String> {
        match self {
            Answer::Text(text) => Some(text),
            _ => None,
        }
    }
}

#[derive(Debug)]
pub struct RedisConnection {
    stream: Box<dyn Stream>,
    received: BytesMut,
}

impl RedisConnection {
    /// # Errors
    /// One sentence: the member does not answer.
    pub async fn open(address: &str) -> Result<RedisConnection, String> {
        RedisConnection::open_by(&ClientAccess::default(), address).await
    }

    /// Connects with the TLS and login settings of `access`.
    ///
    /// # Errors
    /// One sentence: the member does not answer, or refuses the user.
    pub async fn open_by(access: &ClientAccess, address: &str) -> Result<RedisConnection, String> {
        let connecting = timeout(ANSWERED_WITHIN, access.stream(address));
        let stream = connecting.await.map_err(|_| "no connection in time".to_owned())??;
        let mut connection = RedisConnection { stream, received: BytesMut::new() };
        if let Some((user, password)) = access.user()
            && let Answer::Refused(why) = connection.ask(&["AUTH", user, password]).await?
        {
            return Err(why);
        }
        Ok(connection)
    }

    /// Sends a command, and waits for its answer.
    ///
    /// # Errors
    /// One sentence: it may have taken effect, and the connection is of no further use.
    pub async fn ask(&mut self, words: &[&str]) -> Result<Answer, String> {
        self.send(&[words]).await?;
        self.answer().await
    }

    /// Sends commands at once, without waiting for their answers.
    ///
    /// # Errors
    /// As for `ask`.
    pub async fn send(&mut self, commands: &[&[&str]]) -> Result<(), String> {
        let mut request = String::new();
        for words in commands {
            request += &format!("*{}\r\n", words.len());
            for word in *words {
                request += &format!("${}\r\n{word}\r\n", word.len());
            }
        }
        let sending = timeout(ANSWERED_WITHIN, async {
            self.stream.write_all(request.as_bytes()).await?;
            self.stream.flush().await
        });
        sending.await.map_err(|_| "no answer in time".to_owned())?.map_err(|why| why.to_string())
    }

    /// The answer to the oldest command without one.
    ///
    /// # Errors
    /// As for `ask`.
    pub async fn answer(&mut self) -> Result<Answer, String> {
        let answering = timeout(ANSWERED_WITHIN, self.answer_without_timeout());
        answering.await.map_err(|_| "no answer in time".to_owned())?
    }

    /// As `ask`. If the answer is `MOVED`, it goes on at that node, without a login.
    ///
    /// # Errors
    /// As for `ask`.
    pub async fn ask_following(&mut self, words: &[&str]) -> Result<Answer, String> {
        const REDIRECTS_MAX: usize = 3;
        for _ in 0..REDIRECTS_MAX {
            match self.ask(words).await? {
                Answer::Refused(why) if why.starts_with("MOVED ") => {
                    *self = RedisConnection::open(why.rsplit(' ').next().unwrap_or(&why)).await?;
                }
                answer => return Ok(answer),
            }
        }
        self.ask(words).await
    }

    /// As `answer`, without a time limit. Nothing is lost if the future is dropped.
    ///
    /// # Errors
    /// One sentence: the connection is of no further use.
    pub async fn answer_without_timeout(&mut self) -> Result<Answer, String> {
        loop {
            if let Some((answer, length)) = parse(&self.received)? {
                self.received.advance(length);
                return Ok(answer);
            }
            let read = self.stream.read_buf(&mut self.received).await;
            if read.map_err(|error| error.to_string())? == 0 {
                return Err("the node has closed the connection".to_owned());
            }
        }
    }
}

/// Reads an answer at the beginning, and says how long it is. `None` if its end is missing.
fn parse(bytes: &[u8]) -> Result<Option<(Answer, usize)>, String> {
    let Some(end) = bytes.windows(2).position(|two| two == b"\r\n") else { return Ok(None) };
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let (line, after) = (text(&bytes[1..end.max(1)]), end + 2);
    let number = || line.parse::<i64>().map_err(|_| format!("{line:?} is no number"));
    let answer = match bytes[0] {
        b'+' => Answer::Text(line),
        b'-' => Answer::Refused(line),
        b':' => Answer::Integer(number()?),
        b'$' | b'*' if number()? < 0 => Answer::Nothing,
        b'$' => {
            let length = after + usize::try_from(number()?).unwrap_or_default();
            let found = bytes.get(after..length).filter(|_| bytes.len() >= length + 2);
            return Ok(found.map(|found| (Answer::Text(text(found)), length + 2)));
        }
        b'*' => {
            let (mut elements, mut at) = (Vec::new(), after);
            for _ in 0..number()? {
                let Some((element, length)) = parse(&bytes[at..])? else { return Ok(None) };
                elements.push(element);
                at += length;
            }
            return Ok(Some((Answer::List(elements), at)));
        }
        other => return Err(format!("an answer begins with {other:#x}")),
    };
    Ok(Some((answer, after)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_read_once_it_is_whole() {
        let whole = b"*3\r\n$2\r\nab\r\n:7\r\n$-1\r\n";
        let answer =
            Answer::List(vec![Answer::Text("ab".to_owned()), Answer::Integer(7), Answer::Nothing]);
        assert_eq!(parse(whole), Ok(Some((answer, whole.len()))));
        for length in 0..whole.len() {
            assert_eq!(parse(&whole[..length]), Ok(None), "{length} bytes");
        }
        assert_eq!(parse(b"-ERR no\r\n"), Ok(Some((Answer::Refused("ERR no".to_owned()), 9))));
        assert!(parse(b"?\r\n").is_err());
    }
}
