//! A session of PostgreSQL's simple protocol that goes on over several statements.

use std::io::{Error, ErrorKind, Read, Result, Write};
use std::net::TcpStream;
use std::time::Duration;

use crate::running::TIMEOUT;

pub(crate) struct SqlSession {
    stream: TcpStream,
    /// The process id and the secret.
    key: Vec<u8>,
}

/// The rows of a statement, each as `psql -At` shows it, or the code of its error.
pub(crate) type Answer = std::result::Result<Vec<String>, String>;

impl SqlSession {
    pub(crate) fn open(address: &str) -> Result<SqlSession> {
        SqlSession::open_in(address, "postgres")
    }

    pub(crate) fn open_in(address: &str, database: &str) -> Result<SqlSession> {
        let mut stream = TcpStream::connect(address)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        let settings = format!("user\0postgres\0database\0{database}\0\0");
        let login = [&(3_u32 << 16).to_be_bytes()[..], settings.as_bytes()].concat();
        stream.write_all(&(login.len() as u32 + 4).to_be_bytes())?;
        stream.write_all(&login)?;
        let mut session = SqlSession { stream, key: Vec::new() };
        let answer = session.answer()?;
        answer.map_err(|code| Error::new(ErrorKind::ConnectionRefused, code))?;
        Ok(session)
    }

    /// From now on, a later answer counts as a broken connection.
    pub(crate) fn wait_at_most(&self, time: Duration) -> Result<()> {
        self.stream.set_read_timeout(Some(time))
    }

    /// What a client sends on a new connection to cancel this session's statement.
    pub(crate) fn cancel_request(&self) -> Vec<u8> {
        [&16_u32.to_be_bytes()[..], &80_877_102_u32.to_be_bytes(), &self.key].concat()
    }

    /// Fails if the connection breaks.
    pub(crate) fn ask(&mut self, text: &str) -> Result<Answer> {
        let length = (text.len() as u32 + 5).to_be_bytes();
        self.stream.write_all(&[b"Q", &length[..], text.as_bytes(), b"\0"].concat())?;
        self.answer()
    }

    fn answer(&mut self) -> Result<Answer> {
        let mut answer = Ok(Vec::new());
        loop {
            let mut head = [0; 5];
            self.stream.read_exact(&mut head)?;
            let length = u32::from_be_bytes([head[1], head[2], head[3], head[4]]);
            let mut content = vec![0; length as usize - 4];
            self.stream.read_exact(&mut content)?;
            match (head[0], &mut answer) {
                (b'Z', _) => return Ok(answer),
                (b'K', _) => self.key = content,
                (b'E', _) => answer = Err(code(&content)),
                (b'D', Ok(rows)) => rows.push(row(&content)),
                _ => {}
            }
        }
    }
}

fn code(fields: &[u8]) -> String {
    let code = fields.split(|byte| *byte == 0).find_map(|field| field.strip_prefix(b"C"));
    String::from_utf8_lossy(code.expect("errors have a code")).into_owned()
}

fn row(content: &[u8]) -> String {
    let (mut rest, mut columns) = (&content[2..], Vec::new());
    while let Some((length, after)) = rest.split_first_chunk::<4>() {
        let length = usize::try_from(i32::from_be_bytes(*length)).unwrap_or(0);
        columns.push(String::from_utf8_lossy(&after[..length]));
        rest = &after[length..];
    }
    columns.join("|")
}
