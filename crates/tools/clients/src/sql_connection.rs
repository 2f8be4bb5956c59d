//! A session of PostgreSQL's simple protocol (version 3, "Message Flow"), with COPY in both
//! directions. Callers that need other flows write and read its messages themselves.

use std::fmt::{self, Display};
use std::io::{self, BufWriter, ErrorKind, Write};
use std::pin::Pin;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use data_encoding::HEXLOWER;
use md5::{Digest, Md5};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use crate::client_access::{ClientAccess, Stream};
use crate::scram::{MECHANISM, Scram};

/// The length and code of the message that asks for TLS.
pub const TLS_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];
const PROTOCOL_VERSION: u32 = 3 << 16;
/// Largest message from a member.
const MESSAGE_BYTES_MAX: usize = 256 << 20;
/// Bytes that are read or written at once.
const CHUNK_BYTES: usize = 64 << 10;

/// The columns of a row as text. A null is empty.
pub type Row = Vec<String>;

/// Boxed, so that the loop over messages is compiled in this crate, with optimisation.
pub type Pending<'a, T> = Pin<Box<dyn Future<Output = Result<T, SqlError>> + 'a>>;

#[derive(Debug, Clone, Copy)]
pub struct SqlSettings<'a> {
    pub database: &'a str,
    /// The session's `application_name`.
    pub application: &'a str,
    pub login_within: Duration,
    /// Time limit of each read and write, and of a whole [`SqlConnection::query`].
    pub max_wait: Duration,
}

pub struct SqlConnection {
    stream: Box<dyn Stream>,
    received: BytesMut,
    max_wait: Duration,
}

#[derive(Debug)]
pub enum SqlError {
    /// The server has refused a statement with this SQLSTATE.
    Refused { code: String, message: String },
    /// The session has ended. Its last statement may have taken effect.
    Broken(io::Error),
}

pub struct Message {
    pub kind: u8,
    pub content: Bytes,
}

#[derive(Clone, Copy)]
pub struct Login<'a> {
    pub user: &'a str,
    pub password: &'a str,
    /// The other parameters of the startup message, such as `database`.
    pub parameters: &'a [(&'a str, &'a str)],
    pub methods: Methods,
}

/// How a server may ask for the password.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Methods {
    /// Quorate asks in no other way.
    Scram,
    /// Also by MD5 and in the clear, as libpq allows.
    Any,
}

impl SqlConnection {
    /// Logs in as the user of `access`, or else as `postgres`.
    pub fn open<'a>(
        access: &'a ClientAccess,
        address: &'a str,
        settings: SqlSettings<'a>,
    ) -> Pending<'a, SqlConnection> {
        let SqlSettings { database, application, login_within, max_wait } = settings;
        let open = async move {
            let stream = access.stream_after(address, &TLS_REQUEST).await.map_err(disconnected)?;
            let (user, password) = access.user().unwrap_or(("postgres", ""));
            let parameters = &[("database", database), ("application_name", application)];
            let login = Login { user, password, parameters, methods: Methods::Scram };
            SqlConnection::over(stream, login, max_wait).await
        };
        let silent = move |_| disconnected(format!("{address} does not answer"));
        Box::pin(async move { timeout(login_within, open).await.map_err(silent)? })
    }

    /// Logs in on an open connection. `max_wait` limits each read and write.
    pub fn over(
        stream: Box<dyn Stream>,
        login: Login<'_>,
        max_wait: Duration,
    ) -> Pending<'_, SqlConnection> {
        Box::pin(async move {
            let mut connection = SqlConnection { stream, received: BytesMut::new(), max_wait };
            connection.log_in(login).await?;
            Ok(connection)
        })
    }

    /// Runs statements, and returns the rows of all.
    pub fn query<'a>(&'a mut self, sql: &'a str) -> Pending<'a, Vec<Row>> {
        Box::pin(async move {
            let (mut rows, max_wait) = (Vec::new(), self.max_wait);
            let mut take = |kind, content: &[u8]| {
                if kind == b'D' {
                    rows.push(row(content).ok_or_else(|| permanent("a row is malformed"))?);
                }
                Ok(())
            };
            timeout(max_wait, self.run(sql, &[], &mut take)).await.map_err(disconnected)??;
            Ok(rows)
        })
    }

    /// Runs statements, and returns the number of rows of the last one.
    pub async fn execute(&mut self, sql: &str) -> Result<u64, SqlError> {
        self.copy(sql, &[], &mut io::sink()).await
    }

    /// The same for a COPY, which reads `input` or writes to `output`.
    pub fn copy<'a>(
        &'a mut self,
        sql: &'a str,
        input: &'a [u8],
        output: &'a mut dyn Write,
    ) -> Pending<'a, u64> {
        Box::pin(async move {
            let mut output = BufWriter::with_capacity(CHUNK_BYTES, output);
            let mut take = |kind, content: &[u8]| {
                if kind == b'd' { output.write_all(content) } else { Ok(()) }
            };
            let count = self.run(sql, input, &mut take).await?;
            output.flush()?;
            Ok(count)
        })
    }

    /// `take` gets the kind and the content of each message that has a row.
    async fn run(
        &mut self,
        sql: &str,
        input: &[u8],
        take: &mut dyn FnMut(u8, &[u8]) -> io::Result<()>,
    ) -> Result<u64, SqlError> {
        self.send(b"Q", &[sql.as_bytes(), b"\0"].concat()).await?;
        let mut outcome = Ok(0);
        loop {
            let Message { kind, content } = self.receive().await?;
            match kind {
                b'Z' => return outcome,
                b'E' => outcome = Err(refusal(&content)),
                b'd' | b'D' => take(kind, &content)?,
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

    async fn log_in(&mut self, login: Login<'_>) -> Result<(), SqlError> {
        let Login { user, password, parameters, methods } = login;
        let others = parameters.iter().map(|(name, value)| format!("{name}\0{value}\0"));
        let settings = format!("user\0{user}\0{}\0", others.collect::<Vec<_>>().concat());
        self.send(b"", &[&PROTOCOL_VERSION.to_be_bytes(), settings.as_bytes()].concat()).await?;
        let scram = Scram::without_user();
        let (mut expected, wrong) = (None, || permanent("the server's login is unsupported"));
        loop {
            let Message { kind, content } = self.receive().await?;
            match (kind, &content[..]) {
                (b'Z', _) if expected.is_none() => return Ok(()),
                (b'E', _) => return Err(refusal(&content)),
                (b'R', [0, 0, 0, 0]) => {}
                (b'R', [0, 0, 0, 3]) if methods == Methods::Any => {
                    self.send(b"p", format!("{password}\0").as_bytes()).await?;
                }
                (b'R', [0, 0, 0, 5, salt @ ..]) if methods == Methods::Any => {
                    let hash = |parts: [&[u8]; 2]| HEXLOWER.encode(&Md5::digest(parts.concat()));
                    let stored = hash([password.as_bytes(), user.as_bytes()]);
                    let proof = format!("md5{}\0", hash([stored.as_bytes(), salt]));
                    self.send(b"p", proof.as_bytes()).await?;
                }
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
        self.write(&[kind, &(content.len() as u32 + 4).to_be_bytes(), content].concat()).await
    }

    /// Sends whole messages.
    pub async fn write(&mut self, frames: &[u8]) -> io::Result<()> {
        let write = async {
            self.stream.write_all(frames).await?;
            self.stream.flush().await
        };
        timeout(self.max_wait, write).await.map_err(disconnected)?.map_err(disconnected)
    }

    /// Waits for the next message. Nothing is lost if the caller stops waiting.
    pub async fn receive(&mut self) -> io::Result<Message> {
        loop {
            if let Some(message) = self.buffered()? {
                return Ok(message);
            }
            self.received.reserve(CHUNK_BYTES);
            let read = timeout(self.max_wait, self.stream.read_buf(&mut self.received)).await;
            if read.map_err(disconnected)?.map_err(disconnected)? == 0 {
                return Err(disconnected("the server closed the connection"));
            }
        }
    }

    /// The next message, if it has arrived.
    pub fn buffered(&mut self) -> io::Result<Option<Message>> {
        let Some(&[kind, ref length @ ..]) = self.received.first_chunk::<5>() else {
            return Ok(None);
        };
        let length = u32::from_be_bytes(*length) as usize;
        if !(4..=MESSAGE_BYTES_MAX).contains(&length) {
            return Err(permanent(format!(
                "the server does not speak PostgreSQL's protocol, or a row has over {} MiB",
                MESSAGE_BYTES_MAX >> 20
            )));
        }
        Ok((self.received.len() > length).then(|| {
            self.received.advance(5);
            Message { kind, content: self.received.split_to(length - 4).into() }
        }))
    }
}

/// Reads a DataRow.
pub fn row(mut body: &[u8]) -> Option<Row> {
    let mut columns = Vec::new();
    for _ in 0..body.try_get_u16().ok()? {
        let length = usize::try_from(body.try_get_i32().ok()?).unwrap_or(0);
        let (column, rest) = body.split_at_checked(length)?;
        columns.push(String::from_utf8_lossy(column).into_owned());
        body = rest;
    }
    Some(columns)
}

/// An error that another attempt would meet too.
fn permanent(why: impl Display) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, why.to_string())
}

fn disconnected(why: impl Display) -> io::Error {
    io::Error::new(ErrorKind::NotConnected, why.to_string())
}

/// Reads an ErrorResponse or a NoticeResponse.
pub fn refusal(fields: &[u8]) -> SqlError {
    let field = |name: &[u8]| {
        let found = fields.split(|byte| *byte == 0).find_map(|field| field.strip_prefix(name));
        found.map(|text| String::from_utf8_lossy(text).into_owned())
    };
    let words: Vec<String> = [b"M", b"D"].into_iter().filter_map(|name| field(name)).collect();
    SqlError::Refused { code: field(b"C").unwrap_or_default(), message: words.join("; ") }
}

impl SqlError {
    /// Whether the transaction was rolled back in favour of another one.
    pub fn is_conflict(&self) -> bool {
        matches!(self, SqlError::Refused { code, .. } if code == "40001" || code == "40P01")
    }

    /// Whether the same statements may succeed later. The classes are those of connections,
    /// conflicts, resources, operators and the system.
    pub fn is_transient(&self) -> bool {
        match self {
            SqlError::Refused { code, .. } => {
                ["08", "40", "53", "55", "57", "58"].iter().any(|class| code.starts_with(class))
            }
            SqlError::Broken(error) => error.kind() == ErrorKind::NotConnected,
        }
    }
}

impl Display for SqlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SqlError::Refused { code, message } => write!(f, "{code}: {message}"),
            SqlError::Broken(error) => error.fmt(f),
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
pub fn quoted(table: &str) -> String {
    let names = table.splitn(2, '.').map(|name| format!("\"{}\"", name.replace('"', "\"\"")));
    names.collect::<Vec<_>>().join(".")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_is_read_only_if_it_is_whole() {
        let whole = b"\0\x02\xff\xff\xff\xff\0\0\0\x0242";
        assert_eq!(row(whole), Some(vec![String::new(), "42".to_owned()]));
        assert!((0..whole.len()).all(|length| row(&whole[..length]).is_none()));
    }

    #[test]
    fn an_unknown_outcome_is_no_conflict() {
        assert!(refusal(b"SERROR\0C40001\0Mtry again\0\0").is_conflict());
        let unknown = refusal(b"SERROR\0C40003\0Mno contact\0\0");
        assert_eq!((unknown.is_conflict(), &*unknown.to_string()), (false, "40003: no contact"));
    }

    #[tokio::test]
    async fn rows_and_copied_lines_reach_the_caller() {
        let (near, mut far) = tokio::io::duplex(CHUNK_BYTES);
        let (stream, max_wait) = (Box::new(near), Duration::from_secs(60));
        let mut connection = SqlConnection { stream, received: BytesMut::new(), max_wait };
        let ready = b"Z\0\0\0\x05I";
        let answers = [
            &b"D\0\0\0\x0b\0\x01\0\0\0\x017"[..],
            ready,
            b"d\0\0\0\x06a\nC\0\0\0\x0bCOPY 1\0",
            ready,
        ];
        far.write_all(&answers.concat()).await.expect("there is room");
        assert_eq!(connection.query("select 7").await.expect("answered"), [["7"]]);
        let mut lines = Vec::new();
        assert_eq!(connection.copy("copy", &[], &mut lines).await.expect("answered"), 1);
        assert_eq!(lines, b"a\n");
    }
}
