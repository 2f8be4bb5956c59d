//! Startup: what comes before the login. TLS is agreed upon in plain text, and requests to cancel a
//! statement are told apart from sessions.

use crate::limits::STARTUP_BYTES_MAX;
use crate::wire::backend::{self, Severity};
use crate::wire::frontend::Malformed;
use crate::wire::startup_packet::{Startup, StartupPacket};
use bytes::{Bytes, BytesMut};
use node::{Acceptor, SecureStream};
use sql::{Error, state};
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const YES: u8 = b'S';
const NO: u8 = b'N';

/// What a client came for.
pub(crate) enum Arrival {
    /// `end_point` is the channel binding of the TLS handshake.
    Session {
        stream: SecureStream,
        end_point: Option<Arc<[u8]>>,
        startup: Startup,
    },
    Cancel {
        process_id: i32,
        secret: Bytes,
    },
}

/// Why a connection ends before its login.
pub(crate) enum Dismissal {
    /// The client has gone, or never said anything.
    Silent,
    /// The reason, for the log.
    Because(String),
    /// The client is told over this connection.
    Told { stream: SecureStream, why: &'static str },
}

impl From<io::Error> for Dismissal {
    fn from(_: io::Error) -> Dismissal {
        Dismissal::Silent
    }
}

pub(crate) async fn receive(
    mut stream: TcpStream,
    acceptor: &Acceptor,
) -> Result<Arrival, Dismissal> {
    let is_tls_served = matches!(acceptor, Acceptor::Tls(_));
    loop {
        match packet(&mut stream).await? {
            Ok(StartupPacket::Tls) => {
                // What stands behind the question would be taken for the encrypted client's
                // (CVE-2021-23214).
                if stream.try_read(&mut [0]).is_ok() {
                    return Err(Dismissal::Because("it did not wait for the answer".to_owned()));
                }
                if is_tls_served {
                    stream.write_all(&[YES]).await?;
                    return over_tls(stream, acceptor).await;
                }
                stream.write_all(&[NO]).await?;
            }
            Ok(StartupPacket::GssEncryption) => stream.write_all(&[NO]).await?,
            // Older clients send it in plain text, also where sessions use TLS.
            Ok(StartupPacket::Cancel { process_id, secret }) => {
                return Ok(Arrival::Cancel { process_id, secret });
            }
            Ok(StartupPacket::Startup(_)) if is_tls_served => {
                let why = "this server takes only encrypted connections: use sslmode=require";
                return Err(Dismissal::Told { stream: SecureStream::Plain(stream), why });
            }
            Ok(StartupPacket::Startup(startup)) => {
                let stream = SecureStream::Plain(stream);
                return Ok(Arrival::Session { stream, end_point: None, startup });
            }
            Err(Malformed(why)) => {
                return Err(Dismissal::Told { stream: SecureStream::Plain(stream), why });
            }
        }
    }
}

/// Answers as a PostgreSQL server that is starting up. libpq then tries its next host.
pub(crate) async fn turn_away(stream: TcpStream, acceptor: Acceptor, reason: String) {
    let (Ok(Arrival::Session { mut stream, .. }) | Err(Dismissal::Told { mut stream, .. })) =
        receive(stream, &acceptor).await
    else {
        return;
    };
    let error = Error::new(state::CANNOT_CONNECT_NOW, "the database system is starting up");
    let mut out = BytesMut::new();
    backend::put_error(&mut out, Severity::Fatal, &error.detail(reason));
    // The client may have gone.
    drop(stream.write_all(&out).await.and(stream.shutdown().await));
}

async fn over_tls(stream: TcpStream, acceptor: &Acceptor) -> Result<Arrival, Dismissal> {
    let accepted = acceptor.accept_with_end_point(stream).await;
    let (mut stream, end_point) =
        accepted.map_err(|error| Dismissal::Because(error.to_string()))?;
    match packet(&mut stream).await? {
        Ok(StartupPacket::Startup(startup)) => Ok(Arrival::Session { stream, end_point, startup }),
        Ok(StartupPacket::Cancel { process_id, secret }) => {
            Ok(Arrival::Cancel { process_id, secret })
        }
        Ok(_) => Err(Dismissal::Told { stream, why: "the connection is encrypted already" }),
        Err(Malformed(why)) => Err(Dismissal::Told { stream, why }),
    }
}

/// Reads exactly one packet, so that the bytes behind it stay in the socket.
async fn packet(
    stream: &mut (impl AsyncRead + Unpin),
) -> io::Result<Result<StartupPacket, Malformed>> {
    let length = stream.read_u32().await? as usize;
    if !(8..=STARTUP_BYTES_MAX).contains(&length) {
        return Ok(Err(Malformed("invalid length of startup packet")));
    }
    let mut packet = vec![0; length - 4];
    stream.read_exact(&mut packet).await?;
    Ok(StartupPacket::decode(packet.into()))
}
