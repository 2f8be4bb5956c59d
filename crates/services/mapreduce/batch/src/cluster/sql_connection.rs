//! A session of PostgreSQL's simple protocol, with COPY in both directions.

use std::io::{self, ErrorKind, Write};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use clients::client_access::{ClientAccess, Stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use super::scram::{MECHANISM, Scram};
use crate::error::{disconnected, permanent};
use crate::limits::{CHUNK_BYTES, CLUSTER_PATIENCE, MESSAGE_BYTES_MAX};
use crate::random_token;

/// The length and code of the message that asks for TLS.
const TLS_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];
const PROTOCOL_VERSION: u32 = 3 << 16;
const LOGIN_TIME: Duration = Duration::from_secs(15);

pub(crate) struct SqlConnection {
    stream: Box<dyn Stream>,
    received: BytesMut,
}

#[derive(Debug)]
pub(crate) enum SqlError {
    /// The server has refused a statement with this SQLSTATE.
    Refused { code: String, message: String },
    /// The session has ended. Its last statement may have taken effect.
    Broken(io::Error),
}

struct Message {
    kind: u8,
    content: Bytes,
}

impl SqlConnection {
    pub(crate) async fn open(
        access: &ClientAccess,
        address: &str,
        database: &str,
    ) -> Result<SqlConnection, SqlError> {
        let open = async {
            let stream = access.stream_after(address, &TLS_REQUEST).await.map_err(disconnected)?;
            let mut connection = SqlConnection { stream, received: BytesMut::new() };
            connection.log_in(access.user().unwrap_or(("postgres", "")), database).await?;
            Ok(connection)
        };
        let silent = |_| disconnected(format!("{address} does not answer"));
        timeout(LOGIN_TIME, open).await.map_err(silent)?
    }

    /// Runs statements, and returns the number of rows of the last one.
    pub(crate) async fn execute(&mut self, sql: &str) -> Result<u64, SqlError> {
        self.copy(sql, &[], &mut io::sink()).await
    }

    /// The same for a COPY, which reads `input` or writes to `output`.
    pub(crate) async fn copy(
        &mut self,
        sql: &str,
        input: &[u8],
        output: &mut dyn Write,
    ) -> Result<u64, SqlError> {
        self.send(b"Q", &[sql.as_bytes(), b"\0"].concat()).await?;
        let mut outcome = Ok(0);
        loop {
            let Message { kind, content } = self.receive().await?;
            match kind {
                b'Z' => return outcome,
                b'E' => outcome = Err(refusal(&content)),
                b'd' => output.write_all(&content)?,
                b'G' => {
                    self.send(b"d", input).await?;
                    self.send(b"c", &[]).await?;
                }
                b'C' => {
                    let tag = String::from_utf8_lossy(&content);
                    let count = tag.trim_end_matches('\0').rsplit(' ').next();
                    outcome = outcome.map(|_| count.and_then(|it| it.parse().ok()).unwrap_or(0));
                }
                _ => {}
            }
        }
    }

    async fn log_in(&mut self, login: (&str, &str), database: &str) -> Result<(), SqlError> {
        let (user, password) = login;
        let settings = format!("user\0{user}\0database\0{database}\0application_name\0batch\0\0");
        self.send(b"", &[&PROTOCOL_VERSION.to_be_bytes(), settings.as_bytes()].concat()).await?;
        let scram = Scram { user: "", nonce: random_token() + &random_token() };
        let (mut expected, wrong) = (None, || permanent("the server's login is malformed"));
        loop {
            let Message { kind, content } = self.receive().await?;
            match (kind, &content[..]) {
                (b'Z', _) if expected.is_none() => return Ok(()),
                (b'E', _) => return Err(refusal(&content)),
                (b'R', [0, 0, 0, 0]) => {}
                (b'R', [0, 0, 0, 10, ..]) => {
                    let first = scram.first_message();
                    let length = (first.len() as u32).to_be_bytes();
                    let parts = [MECHANISM.as_bytes(), b"\0", &length, first.as_bytes()];
                    self.send(b"p", &parts.concat()).await?;
                }
                (b'R', [0, 0, 0, 11, challenge @ ..]) => {
                    let proof = scram.prove(password, &String::from_utf8_lossy(challenge));
                    let proof = proof.ok_or_else(wrong)?;
                    self.send(b"p", proof.message.as_bytes()).await?;
                    expected = Some(proof.expected_answer.into_bytes());
                }
                (b'R', [0, 0, 0, 12, answer @ ..]) if expected.as_deref() == Some(answer) => {
                    expected = None;
                }
                (b'R' | b'Z', _) => return Err(wrong().into()),
                _ => {}
            }
        }
    }

    async fn send(&mut self, kind: &[u8], content: &[u8]) -> io::Result<()> {
        let frame = [kind, &(content.len() as u32 + 4).to_be_bytes(), content].concat();
        let write = async {
            self.stream.write_all(&frame).await?;
            self.stream.flush().await
        };
        timeout(CLUSTER_PATIENCE, write).await.map_err(disconnected)?.map_err(disconnected)
    }

    async fn receive(&mut self) -> io::Result<Message> {
        loop {
            if let Some(&[kind, ref length @ ..]) = self.received.first_chunk::<5>() {
                let length = u32::from_be_bytes(*length) as usize;
                if !(4..=MESSAGE_BYTES_MAX).contains(&length) {
                    return Err(permanent("the server does not speak PostgreSQL's protocol"));
                }
                if self.received.len() > length {
                    self.received.advance(5);
                    return Ok(Message {
                        kind,
                        content: self.received.split_to(length - 4).into(),
                    });
                }
            }
            self.received.reserve(CHUNK_BYTES);
            let read = timeout(CLUSTER_PATIENCE, self.stream.read_buf(&mut self.received)).await;
            if read.map_err(disconnected)?.map_err(disconnected)? == 0 {
                return Err(disconnected("the member closed the connection"));
            }
        }
    }
}

fn refusal(fields: &[u8]) -> SqlError {
    let field = |name: &[u8]| {
        let found = fields.split(|byte| *byte == 0).find_map(|field| field.strip_prefix(name));
        found.map(|text| String::from_utf8_lossy(text).into_owned())
    };
    let words: Vec<String> = [b"M", b"D"].into_iter().filter_map(|name| field(name)).collect();
    SqlError::Refused { code: field(b"C").unwrap_or_default(), message: words.join("; ") }
}

impl SqlError {
    /// Whether the same statements may succeed later. The classes are those of connections,
    /// conflicts, resources, operators and the system.
    pub(crate) fn is_transient(&self) -> bool {
        match self {
            SqlError::Refused { code, .. } => {
                ["08", "40", "53", "55", "57", "58"].iter().any(|class| code.starts_with(class))
            }
            SqlError::Broken(error) => error.kind() == ErrorKind::NotConnected,
        }
    }
}

impl From<io::Error> for SqlError {
    fn from(error: io::Error) -> SqlError {
        SqlError::Broken(error)
    }
}

impl From<SqlError> for io::Error {
    fn from(error: SqlError) -> io::Error {
        let is_transient = error.is_transient();
        match error {
            SqlError::Broken(error) => error,
            SqlError::Refused { message, .. } if is_transient => disconnected(message),
            SqlError::Refused { message, .. } => permanent(message),
        }
    }
}

/// `TABLE` or `SCHEMA.TABLE`, as it stands in a statement.
pub(crate) fn quoted(table: &str) -> String {
    let names = table.splitn(2, '.').map(|name| format!("\"{}\"", name.replace('"', "\"\"")));
    names.collect::<Vec<_>>().join(".")
}
