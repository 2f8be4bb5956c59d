//! Opens connections. They notice a machine that has gone, also during a long statement.

use std::io;
use std::path::Path;

use clients::client_access::{ClientAccess, Stream};
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};

use crate::failure::{Failure, Result};
use crate::limits::PROBE_INTERVAL;

/// Where distributions keep the CAs that they trust.
const SYSTEM_AUTHORITIES: [&str; 3] =
    ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"];

/// Drives one connection on the calling thread.
pub(crate) fn runtime() -> Result<Runtime> {
    let runtime = Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| Failure::Permanent(format!("cannot open a connection: {error}")))
}

pub(crate) async fn connect(address: &str) -> Result<TcpStream> {
    let stream = TcpStream::connect(address).await.map_err(cannot_connect)?;
    let probes = TcpKeepalive::new().with_time(PROBE_INTERVAL).with_interval(PROBE_INTERVAL);
    SockRef::from(&stream).set_tcp_keepalive(&probes.with_retries(3)).map_err(cannot_connect)?;
    stream.set_nodelay(true).map_err(cannot_connect)?;
    Ok(stream)
}

pub(crate) async fn secure(
    access: &ClientAccess,
    address: &str,
    stream: TcpStream,
) -> Result<Box<dyn Stream>> {
    access.secure(address, stream).await.map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData => Failure::Permanent(format!("TLS fails: {error}")),
        _ => cannot_connect(error),
    })
}

pub(crate) fn cannot_connect(error: io::Error) -> Failure {
    Failure::Transient(format!("cannot connect: {error}"))
}

/// Whom a client believes.
pub(crate) enum Trust<'a> {
    Anyone,
    System,
    File(&'a str),
}

/// TLS, with the client's certificate and key if both are given.
pub(crate) fn tls(
    trust: &Trust<'_>,
    cert: Option<&str>,
    key: Option<&str>,
) -> std::result::Result<ClientAccess, String> {
    if cert.is_some() != key.is_some() {
        return Err("a client certificate and its key go together".to_owned());
    }
    let (cert, key) = (cert.map(Path::new), key.map(Path::new));
    let authorities = match trust {
        Trust::Anyone => return ClientAccess::unverified(cert, key),
        Trust::File(path) => Path::new(path),
        Trust::System => (SYSTEM_AUTHORITIES.iter().map(Path::new).find(|path| path.exists()))
            .ok_or("this system has no list of trusted CAs: name a file with the CA")?,
    };
    ClientAccess::read(Some(authorities), cert, key)
}

/// An environment variable that is not empty.
pub(crate) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}
