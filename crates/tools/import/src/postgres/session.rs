//! A blocking session at either server. Both write every value as the same text, which copies,
//! changes and checksums rely on.

use std::str::FromStr;
use std::time::Duration;

use clients::client_access::Stream;
use clients::sql_connection::{
    Login, Message, Methods, Row, SqlConnection, SqlError, TLS_REQUEST, refusal, row,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::runtime::Runtime;
use tokio::time::timeout;

use super::Import;
use super::conninfo::{Conninfo, Side, Tls};
use crate::failure::{Failure, Result, permanent};
use crate::limits::{BUFFER_BYTES, SQL_TIMEOUT};
use crate::transport::{self, cannot_connect};
use crate::url::address;

const SETTINGS: &str = "set datestyle = 'ISO, MDY'; set intervalstyle = postgres; \
    set extra_float_digits = 3; set timezone = 'UTC'; set bytea_output = hex; \
    set standard_conforming_strings = on; set search_path = ''; set row_security = off; \
    set default_transaction_isolation = 'read committed'; set default_transaction_read_only = off; \
    set statement_timeout = 0; set lock_timeout = 0; set idle_in_transaction_session_timeout = 0";

/// Not every version has them. The probes end the sessions of an importer whose machine has gone.
const OLD_SETTINGS: &str = "select set_config(name, wanted, false) from pg_settings join (values \
    ('idle_session_timeout', '0'), ('transaction_timeout', '0'), ('synchronous_commit', 'local'), \
    ('tcp_keepalives_idle', '10'), ('tcp_keepalives_interval', '10'), \
    ('tcp_keepalives_count', '3'), ('wal_sender_timeout', '5min')) own (name, wanted) using (name) \
    where context = 'user'";

const NEW_SETTINGS: &str = "set idle_session_timeout = 0";

/// No trigger fires and no foreign key is checked: the old server has done both.
pub(super) const AS_REPLICA: &str = "set session_replication_role = replica";

/// Codes in transient classes that time does not mend: a lost slot, a missing file, a violation of
/// the protocol, and a setting that cannot be changed.
const LASTING: [&str; 4] = ["55000", "58P01", "08P01", "55P02"];

pub(super) struct Session {
    connection: SqlConnection,
    runtime: Runtime,
    /// What messages call the server.
    pub(super) title: &'static str,
}

impl Session {
    pub(super) fn open(server: &Conninfo) -> Result<Session> {
        Session::with(server, &[])
    }

    /// It takes the commands of logical replication, and SQL.
    pub(super) fn for_replication(server: &Conninfo) -> Result<Session> {
        Session::with(server, &[("replication", "database")])
    }

    /// Connects to the first host that answers.
    fn with(server: &Conninfo, extra: &[(&str, &str)]) -> Result<Session> {
        let (runtime, side, mut failures) = (transport::runtime()?, server.side, Vec::new());
        let usual = [
            ("database", server.get("dbname")),
            ("application_name", server.get("application_name")),
            ("client_encoding", "UTF8"),
        ];
        let parameters = &[&usual[..], extra].concat();
        for (host, port) in &server.hosts {
            let (user, password) = (server.get("user"), &server.password(host, *port));
            let methods = if side == Side::Old { Methods::Any } else { Methods::Scram };
            let login = Login { user, password, parameters, methods };
            let open = async {
                let stream = connect(host, *port, &server.tls).await?;
                SqlConnection::over(stream, login, SQL_TIMEOUT).await.map_err(judged)
            };
            let opened = runtime.block_on(async { timeout(server.connect_time, open).await });
            let subject = format!("{} at {}", server.title, address(host, *port));
            match opened.unwrap_or_else(|late| Err(cannot_connect(late.into()))) {
                Ok(connection) => {
                    let mut session = Session { connection, runtime, title: server.title };
                    session.execute(SETTINGS)?;
                    session.execute(if side == Side::Old { OLD_SETTINGS } else { NEW_SETTINGS })?;
                    return Ok(session);
                }
                Err(Failure::Transient(why)) => failures.push(format!("{subject}: {why}")),
                Err(failure) => return Err(failure.of(subject)),
            }
        }
        Err(Failure::Transient(failures.join("; ")))
    }

    /// Runs statements, and returns the number of rows of the last one.
    pub(super) fn execute(&mut self, sql: &str) -> Result<u64> {
        let mut count = 0;
        self.run(sql, &mut |message| {
            if message.kind == b'C' {
                count = rows_of(&message);
            }
            Ok(())
        })?;
        Ok(count)
    }

    /// The rows of a query with `N` columns. A null is empty.
    pub(super) fn rows<const N: usize>(&mut self, sql: &str) -> Result<Vec<[String; N]>> {
        let mut rows = Vec::new();
        self.run(sql, &mut |message| {
            if message.kind == b'D' {
                let columns = row(&message.content).and_then(|row: Row| row.try_into().ok());
                rows.push(columns.ok_or_else(|| unexpected("a row"))?);
            }
            Ok(())
        })?;
        Ok(rows)
    }

    /// The only column of the last row.
    pub(super) fn value<T: FromStr>(&mut self, sql: &str) -> Result<T> {
        parsed(&self.rows(sql)?.pop().map(|[value]| value).unwrap_or_default())
    }

    /// `take` gets every message but errors and the last one.
    pub(super) fn run(
        &mut self,
        sql: &str,
        take: &mut dyn FnMut(Message) -> Result<()>,
    ) -> Result<()> {
        self.send(b'Q', &[sql.as_bytes(), b"\0"])?;
        self.results(take)
    }

    /// Reads until the server is ready again. If `take` fails, the session is of no further use.
    pub(super) fn results(&mut self, take: &mut dyn FnMut(Message) -> Result<()>) -> Result<()> {
        let mut outcome = Ok(());
        loop {
            let message = self.receive()?;
            match message.kind {
                b'Z' => return outcome,
                b'E' if outcome.is_ok() => outcome = Err(self.refusal(&message)),
                _ => take(message)?,
            }
        }
    }

    /// Works under a savepoint, and returns why the server has refused that.
    pub(super) fn attempt(
        &mut self,
        work: impl FnOnce(&mut Session) -> Result<()>,
    ) -> Result<Option<String>> {
        self.execute("savepoint attempt")?;
        match work(self) {
            Ok(()) => self.execute("release attempt").map(|_| None),
            Err(Failure::Doubtful(why)) => {
                self.execute("rollback to attempt; release attempt").map(|_| Some(why))
            }
            Err(failure) => Err(failure),
        }
    }

    /// Runs a COPY FROM STDIN.
    pub(super) fn copy_in(&mut self, sql: &str, lines: &[u8]) -> Result<()> {
        let mut frames = Vec::with_capacity(lines.len() + BUFFER_BYTES);
        put_frame(&mut frames, b'Q', &[sql.as_bytes(), b"\0"]);
        // A server that refuses the statement ignores these.
        lines.chunks(BUFFER_BYTES).for_each(|part| put_frame(&mut frames, b'd', &[part]));
        put_frame(&mut frames, b'c', &[]);
        self.write(&frames)?;
        self.results(&mut |_| Ok(()))
    }

    pub(super) fn send(&mut self, kind: u8, parts: &[&[u8]]) -> Result<()> {
        let mut frame = Vec::new();
        put_frame(&mut frame, kind, parts);
        self.write(&frame)
    }

    pub(super) fn write(&mut self, frames: &[u8]) -> Result<()> {
        let written = self.runtime.block_on(self.connection.write(frames));
        written.map_err(|error| self.failure(error.into()))
    }

    pub(super) fn receive(&mut self) -> Result<Message> {
        let received = self.connection.buffered().transpose();
        let received = received.unwrap_or_else(|| self.runtime.block_on(self.connection.receive()));
        received.map_err(|error| self.failure(error.into()))
    }

    pub(super) fn receive_within(&mut self, time: Duration) -> Result<Option<Message>> {
        let received = self.connection.buffered().transpose().or_else(|| {
            self.runtime.block_on(async { timeout(time, self.connection.receive()).await.ok() })
        });
        received.transpose().map_err(|error| self.failure(error.into()))
    }

    /// The failure that an ErrorResponse stands for.
    pub(super) fn refusal(&self, message: &Message) -> Failure {
        self.failure(refusal(&message.content))
    }

    fn failure(&self, error: SqlError) -> Failure {
        judged(error).of(self.title)
    }
}

fn judged(error: SqlError) -> Failure {
    match (error.is_transient(), error) {
        (is_transient, SqlError::Refused { code, message }) => {
            let why = format!("{message} ({code})");
            let is_transient = is_transient && !LASTING.contains(&code.as_str());
            if is_transient { Failure::Transient(why) } else { Failure::Doubtful(why) }
        }
        (true, error) => Failure::Transient(error.to_string()),
        (false, error) => Failure::Permanent(error.to_string()),
    }
}

/// The SQLSTATE at the end of a server's refusal. Empty for other sentences.
pub(super) fn sqlstate(why: &str) -> &str {
    let code = why.strip_suffix(')').and_then(|why| why.rsplit_once(" (")).map(|(_, code)| code);
    code.filter(|code| code.len() == 5).unwrap_or_default()
}

async fn connect(host: &str, port: u16, tls: &Tls) -> Result<Box<dyn Stream>> {
    if host.starts_with('/') {
        let stream = UnixStream::connect(format!("{host}/.s.PGSQL.{port}")).await;
        return Ok(Box::new(stream.map_err(cannot_connect)?));
    }
    let address = address(host, port);
    let mut stream = transport::connect(&address).await?;
    let (Tls::Preferred(access) | Tls::Required(access)) = tls else { return Ok(Box::new(stream)) };
    stream.write_all(&TLS_REQUEST).await.map_err(cannot_connect)?;
    match (stream.read_u8().await.map_err(cannot_connect)?, tls) {
        (b'S', _) => transport::secure(access, &address, stream).await,
        (b'N', Tls::Preferred(_)) => Ok(Box::new(stream)),
        (b'N', _) => permanent("it does not speak TLS, which sslmode requires"),
        (b'E', _) => Err(Failure::Transient("it takes no connections now".to_owned())),
        _ => permanent("it does not speak PostgreSQL's protocol"),
    }
}

pub(super) fn put_frame(out: &mut Vec<u8>, kind: u8, parts: &[&[u8]]) {
    out.push(kind);
    out.extend((4 + parts.iter().map(|part| part.len() as u32).sum::<u32>()).to_be_bytes());
    parts.iter().for_each(|part| out.extend_from_slice(part));
}

/// The number in the tag of a CommandComplete.
pub(super) fn rows_of(message: &Message) -> u64 {
    let tag = String::from_utf8_lossy(&message.content);
    tag.trim_end_matches('\0').rsplit(' ').next().and_then(|it| it.parse().ok()).unwrap_or(0)
}

pub(super) fn parsed<T: FromStr>(text: &str) -> Result<T> {
    text.parse().map_err(|_| unexpected(&format!("the value {text:?}")))
}

pub(super) fn unexpected(what: &str) -> Failure {
    Failure::Permanent(format!("a server has sent {what} of an unexpected form"))
}

pub(super) fn identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

pub(super) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// A session at the new database that is opened when it is needed, and again after a failure.
pub(super) struct Reconnecting<'a> {
    import: &'a Import,
    session: Option<Session>,
}

impl<'a> Reconnecting<'a> {
    pub(super) fn to(import: &'a Import) -> Reconnecting<'a> {
        Reconnecting { import, session: None }
    }

    /// Runs `work` as a replica until it succeeds or fails permanently.
    pub(super) fn run<T>(&mut self, mut work: impl FnMut(&mut Session) -> Result<T>) -> Result<T> {
        crate::failure::retrying(|_| {
            let mut session = self.session.take().map_or_else(|| self.import.writer(), Ok)?;
            let result = work(&mut session)?;
            self.session = Some(session);
            Ok(result)
        })
    }
}
